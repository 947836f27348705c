//! The calls of typed states whose [instructions](crate::instructions) `guard` counts: a hundred
//! callers at a time, so that the cost of each call shows, and not that of a batch.

use std::time::Duration;

use futures::future::try_join_all;
use raftline::sqlite::{self, Transaction};
use raftline::{Client, Config, Context, Durability, Queries, Raft, Result, StateMachine};
use serde::{Deserialize, Serialize};
use tokio::time::advance;

use crate::instructions::{CALLS, in_real_time, measure, run, start};

const CALLERS: usize = 100;

#[derive(Serialize, Deserialize)]
enum Put {
    Text { key: u32, value: String },
    Bytes { key: u32, value: Vec<u8> },
}

#[derive(Serialize, Deserialize)]
struct Forgetful;

impl StateMachine for Forgetful {
    type Command = Put;
    type Reply = ();

    fn apply(&mut self, put: Put, _: &Context) {
        std::hint::black_box(put);
    }
}

impl Queries for Forgetful {
    type Query = ();
    type Answer = ();

    fn query(&self, (): ()) {}
}

struct Table;

impl sqlite::StateMachine for Table {
    type Command = (u32, String);
    type Reply = usize;
    const MIGRATIONS: &[(u32, &str)] = &[(1, "CREATE TABLE kv(key INTEGER PRIMARY KEY, value)")];

    fn apply(&self, tx: &Transaction<'_>, row: Self::Command, _: &Context) -> Result<usize> {
        Ok(tx.execute("REPLACE INTO kv VALUES(?, ?)", row)?)
    }
}

/// The run under valgrind, in the order of the bounds in `guard`.
pub(crate) fn typed_calls() {
    run(|dir| async move {
        let typed = |addr: &str, logger, config| {
            let (raft, handle) = Raft::typed(addr, Forgetful, logger, config).unwrap();
            let port = handle.serve_clients("127.0.0.1:0", Default::default()).unwrap();
            (raft, (handle, port.to_string()))
        };
        let [(_, (leader, port)), (_, (follower, _)), _] = start(&dir.join("typed"), typed).await;
        let client = Client::<Forgetful>::new([port], None).unwrap();
        let text = |key| Put::Text { key, value: "x".repeat(128) };
        count(|key| leader.propose(text(key))).await;
        count(|key| follower.propose(text(key))).await;
        count(|key| client.propose(text(key))).await;
        count(|key| leader.propose(Put::Bytes { key, value: vec![200; 16 << 10] })).await;

        let table = |addr: &str, logger, config| {
            let config = Config { durability: Durability::Fsync, ..config };
            Raft::sqlite(addr, Table, logger, config).unwrap()
        };
        let [(_, table), ..] = start(&dir.join("sqlite"), table).await;
        count(|key| table.propose((key, "x".repeat(128)))).await;
        let sql = "SELECT value FROM kv WHERE key = ?";
        count(|key| {
            table.read(move |tx| Ok(tx.query_row(sql, [key], |row| row.get::<_, String>(0))?))
        })
        .await;
    });
}

async fn count<T, F: Future<Output = Result<T>>>(call: impl Fn(u32) -> F) {
    let round = || try_join_all((0..CALLERS as u32).map(&call));
    in_real_time(round()).await.unwrap();
    measure(async {
        for _ in 0..CALLS / CALLERS {
            round().await.unwrap();
            advance(Duration::from_millis(1)).await;
        }
    })
    .await;
}
