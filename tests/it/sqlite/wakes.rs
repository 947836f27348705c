//! Wakes that are refused, or fail.

use std::time::{SystemTime, UNIX_EPOCH};

use raftline::sqlite::{self, StateMachine, Transaction};
use raftline::{Command, Context, Error, Raft, Result, Store};

use super::{NOW, encode, run};
use crate::support::{ANY_PORT, Calls, Spawn, assert_contains, assert_err, logger, on_disk};

/// Each row of `orders` is a script that is due at once.
struct Orders;

impl StateMachine for Orders {
    type Command = String;
    type Reply = String;
    const MIGRATIONS: &[(u32, &str)] = &[(
        1,
        "CREATE TABLE orders(script);
         CREATE TABLE account(balance CHECK (balance >= 0));
         INSERT INTO account VALUES(0)",
    )];

    fn apply(&self, tx: &Transaction, script: String, _: &Context) -> Result<String> {
        run(tx, &script)
    }

    fn next_wake(&self, tx: &Transaction) -> Result<Option<SystemTime>> {
        Ok((!run(tx, "SELECT 1 FROM orders")?.is_empty()).then_some(UNIX_EPOCH))
    }

    fn wake(&self, tx: &Transaction, _: &Context) -> Result<Option<String>> {
        match run(tx, "DELETE FROM orders RETURNING script")?.as_str() {
            "fail" => Err(Error::fatal("as asked")),
            script => run(tx, script).map(Some),
        }
    }
}

/// Applies an entry for each script, in batches of this size. Returns the last reply.
async fn apply(scripts: &[&str], size: usize) -> Result<Vec<u8>> {
    let dir = tempfile::tempdir().unwrap();
    let mut store = sqlite::open_migrated(dir.path(), Orders).unwrap();
    let data: Vec<_> = scripts.iter().map(|script| encode(script)).collect();
    let command = |(index, data)| Command::new(data, Context::new(index, UNIX_EPOCH + NOW));
    let commands: Vec<_> = (1..).zip(data.iter().map(Vec::as_slice)).map(command).collect();
    let mut last = Vec::new();
    for batch in commands.chunks(size) {
        for reply in store.apply_commands(batch).await {
            last = reply?;
        }
    }
    Ok(last)
}

#[simulated]
async fn r38_a_refused_wake_is_undone_and_runs_again_however_entries_are_batched() {
    let state = "SELECT count(*) FROM orders; SELECT * FROM account";
    for conflict in ["ABORT", "ROLLBACK"] {
        let order = format!(
            "INSERT INTO orders VALUES('UPDATE OR {conflict} account SET balance = balance - 5')"
        );
        let scripts = [&order, state, "UPDATE account SET balance = 7", state];
        for size in 1..=4 {
            assert_eq!(apply(&scripts[..2], size).await.unwrap(), encode("1 0"));
            assert_eq!(apply(&scripts, size).await.unwrap(), encode("0 2"));
        }
    }
}

#[simulated]
async fn r38_a_wake_that_fails_stops_the_node() {
    let failed = apply(&["INSERT INTO orders VALUES('fail')", "SELECT 1"], 1).await;
    assert_contains(assert_err!(failed, Error::StoreFailed { index: 2, .. }), &["as asked"]);
}

#[simulated(multi_thread)]
async fn r38_health_names_a_refused_wake_until_a_command_removes_the_cause() {
    let dir = tempfile::tempdir().unwrap();
    let (raft, handle) = Raft::sqlite(ANY_PORT, Orders, logger(), on_disk(dir.path())).unwrap();
    let node = raft.spawn_start(1, &[]);
    let order = "INSERT INTO orders VALUES('UPDATE account SET balance = balance - 5')";
    for repair in ["UPDATE account SET balance = 5", "DELETE FROM orders"] {
        handle.propose(order.to_owned()).await.unwrap();
        // A slow disk can put the node at risk for a moment.
        let is_refused =
            |health: &str| health.contains("degraded") && health.contains("wake-refused");
        assert_contains(node.until(|status| is_refused(&status.health)).await.health, &["CHECK"]);
        handle.propose(repair.to_owned()).await.unwrap();
        node.until(|status| status.health.starts_with("healthy")).await;
    }
    node.stop().await;
}

#[simulated(multi_thread)]
async fn r53_health_names_a_refused_next_wake_also_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    for is_first in [true, false] {
        let (raft, handle) =
            Raft::sqlite(ANY_PORT, super::Program::<1>, logger(), on_disk(dir.path())).unwrap();
        let node = raft.spawn_start(1, &[]);
        if is_first {
            handle.propose("INSERT INTO timers VALUES(-1)".to_owned()).await.unwrap();
        }
        assert_contains(node.reports("wake-refused").await.health, &["next_wake", "-1"]);
        if !is_first {
            handle.propose("DELETE FROM timers".to_owned()).await.unwrap();
            node.until(|status| status.health.starts_with("healthy")).await;
        }
        node.stop().await;
    }
}
