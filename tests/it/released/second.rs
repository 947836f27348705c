//! Compatibility with data stored since 0.2.0: idempotency keys, typed states, Stores that sync,
//! and backups.

use std::path::PathBuf;

use ::support::jobs::store::Jobs;
use raftline::transport::PROTOCOL;
use raftline::typed::{Handle, Machine};
use raftline::{Config, Context, StateMachine};
use serde_json::Value;

use super::generator::{COMMANDS, addr};
use super::{Released, assert_lines, each, lines, numbers};
use crate::support::{Calls, Running, config, crash_all};
use stores::{BACKED_UP, Host, PROGRAM, Registry, Synced, key};

#[path = "../../released/stores.rs"]
mod stores;

fn all(state: &str) -> Vec<Released> {
    Released::without(&["0.1.0"], state)
}

impl Released {
    fn backup(&self) -> PathBuf {
        self.copy.path().join("backup")
    }

    fn start_typed(&self) -> (Running, Handle<Registry>) {
        let machine = Machine::new(Registry::default());
        let config = Config { program_version: PROGRAM, ..config() };
        let node = self.start_with(1, addr, machine.clone(), config);
        let handle = machine.handle(node.mailbox.clone());
        (node, handle)
    }

    fn start_jobs(&self) -> Running {
        self.start_with(1, addr, Jobs::open(&self.dirs[&1].join("jobs")).unwrap(), config())
    }
}

async fn rises(node: &Running) {
    node.until(|s| s.protocol == PROTOCOL).await;
}

/// The log repeats a short and a long idempotency key whose first use is only in the snapshot.
#[simulated(multi_thread)]
async fn commands_that_a_release_got_twice_under_a_key_count_once() {
    each(all("keys"), async |released| {
        assert!(released.report(1).log.snapshot.is_some());
        assert!(released.needs(1) >= 2);
        released.goes_on(released.start_all(addr), addr).await;
    })
    .await;
}

#[simulated(multi_thread)]
async fn a_backup_that_a_release_restored_or_began_to_restore_is_the_state() {
    for state in ["restored", "restoring", "reborn"] {
        each(all(state), async |released| {
            released.report(1);
            let nodes = released.start_all(addr);
            assert_lines(&nodes, &numbers(released.acknowledged)).await;
            released.goes_on(nodes, addr).await;
        })
        .await;
    }
}

#[simulated(multi_thread)]
async fn a_backup_of_a_release_is_restored_online_and_offline() {
    each(["keys", "restored"].into_iter().flat_map(all), async |released| {
        let nodes = released.start_all(addr);
        for node in &nodes {
            rises(node).await;
        }
        nodes[0].restore(released.backup()).await.unwrap();
        assert_lines(&nodes, &numbers(BACKED_UP)).await;
        crash_all(nodes).await;
        released.bootstrap_from(released.backup()).await;
        let node = released.start(1, addr);
        assert_eq!(lines(&node).await, numbers(BACKED_UP));
        node.stop().await;
    })
    .await;
}

/// Asserts that the state is the result of the first `count` commands.
async fn assert_hosts(handle: &Handle<Registry>, count: usize) {
    let mut expected = Registry::default();
    for n in 0..count {
        expected.apply(Host::new(n), &Context::new(1, std::time::UNIX_EPOCH));
    }
    handle.read(|found| assert_eq!(*found, expected)).await.unwrap();
}

#[simulated(multi_thread)]
async fn a_typed_state_of_a_release_is_read_from_snapshot_log_and_backup() {
    each(all("typed"), async |released| {
        assert!(released.report(1).log.snapshot.is_some());
        let (node, handle) = released.start_typed();
        assert_hosts(&handle, COMMANDS).await;
        assert_eq!(node.status().await.unwrap().program_version, PROGRAM);
        rises(&node).await;
        let propose = || handle.propose_once(key(COMMANDS), Host::new(COMMANDS));
        assert_eq!(propose().await.unwrap(), propose().await.unwrap());
        node.crash().await;

        // The old snapshot, and entries of both releases above it.
        let (node, handle) = released.start_typed();
        assert_hosts(&handle, COMMANDS + 1).await;
        node.snapshot_now().await.unwrap();
        node.crash().await;

        let (node, handle) = released.start_typed();
        assert_hosts(&handle, COMMANDS + 1).await;
        node.restore(released.backup()).await.unwrap();
        assert_hosts(&handle, BACKED_UP).await;
        node.stop().await;

        released.bootstrap_from(released.backup()).await;
        let (node, handle) = released.start_typed();
        assert_hosts(&handle, BACKED_UP).await;
        node.stop().await;
    })
    .await;
}

#[simulated(multi_thread)]
async fn a_store_that_a_release_synced_goes_on_without_a_snapshot_file() {
    each(all("synced"), async |released| {
        assert!(released.report(1).log.compacted.index > 1);
        let dir = &released.dirs[&1];
        let start = || released.start_with(1, addr, Synced::open(dir).unwrap(), config());
        let node = start();
        assert_eq!(lines(&node).await, numbers(COMMANDS));
        rises(&node).await;
        node.put(COMMANDS.to_string()).await;
        node.crash().await;
        let node = start();
        assert_eq!(lines(&node).await, numbers(COMMANDS + 1));
        node.stop().await;
    })
    .await;
}

/// All jobs, which must be those of the first `count` commands.
async fn jobs(node: &Running, count: usize) -> Vec<Value> {
    let page = node.query(b"0".to_vec()).await.unwrap();
    let jobs: Vec<Value> = serde_json::from_slice(&page).unwrap();
    let texts: Vec<_> = jobs.iter().map(|job| job["text"].as_str().unwrap()).collect();
    assert_eq!(texts, numbers(count));
    assert!(jobs.iter().zip(1..=COMMANDS).all(|(job, id)| job["id"] == id), "{jobs:?}");
    jobs
}

#[simulated(multi_thread)]
async fn the_jobs_example_reads_the_database_and_the_backup_of_a_release() {
    each(all("jobs"), async |released| {
        let node = released.start_jobs();
        let first = jobs(&node, COMMANDS).await.remove(0);
        assert_eq!(first["lease"], 1);
        rises(&node).await;
        node.put(format!(r#"{{"Enqueue":{{"text":"{COMMANDS}"}}}}"#)).await;
        node.crash().await;

        let node = released.start_jobs();
        jobs(&node, COMMANDS + 1).await;
        // The lease from before the upgrade is valid.
        node.put(r#"{"Finish":{"id":1,"lease":1}}"#).await;
        node.restore(released.backup()).await.unwrap();
        jobs(&node, BACKED_UP).await;
        node.stop().await;

        released.bootstrap_from(released.backup()).await;
        let node = released.start_jobs();
        jobs(&node, BACKED_UP).await;
        node.stop().await;
    })
    .await;
}
