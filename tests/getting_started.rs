//! The example `hash_store` works: its own code, three nodes in this process.
#![expect(clippy::unwrap_used, reason = "tests")]

#[path = "../examples/hash_store.rs"]
mod hash_store;

use std::time::Duration;

use bincode::{deserialize, serialize};
use hash_store::{HashStore, Message, Options, config, start};
use raftline::{Config, Mailbox, Role};
use slog::Logger;
// The attribute of the test looks for `crate::support::harness`.
extern crate support;

struct Program {
    running: tokio::task::JoinHandle<raftline::Result<()>>,
    mailbox: Mailbox,
    store: HashStore,
}

async fn run(id: u64, addrs: &[String], dir: &std::path::Path) -> Program {
    let own = addrs[id as usize - 1].clone();
    let peer_addrs = addrs.iter().filter(|a| **a != own).cloned().collect();
    let access = hash_store::access::Access::default();
    let options = Options {
        id,
        raft_laddr: own,
        peer_addrs,
        web_server: None,
        data_dir: None,
        insecure: false,
        access,
    };
    let store = HashStore::default();
    // Only a hang reaches this deadline, even on a machine that is starved of processor time.
    let request_timeout = Duration::from_secs(120);
    let data_dir = Some(dir.join(id.to_string()));
    let cfg = Config { data_dir, request_timeout, election_tick: 50, ..config() };
    let logger = Logger::root(slog::Discard, slog::o!());
    let (running, mailbox) = start(&options, store.clone(), logger, cfg).await.unwrap();
    Program { running, mailbox, store }
}

fn insert(key: &str, value: &str) -> Vec<u8> {
    serialize(&Message::Insert { key: key.to_owned(), value: value.to_owned() }).unwrap()
}

async fn read(mailbox: &Mailbox, key: &str) -> Option<String> {
    let query = serialize(&Message::Get { key: key.to_owned() }).unwrap();
    deserialize(&mailbox.query(query).await.unwrap()).unwrap()
}

/// A write through any of three nodes is read from each of them, also after one has left and
/// after the rest was started again.
#[test_attributes::real(sockets, multi_thread, always)]
async fn the_getting_started_program_replicates_leaves_and_resumes() {
    let dir = tempfile::tempdir().unwrap();
    let addrs = support::ports::free_addrs(3).unwrap();
    let mut nodes = Vec::new();
    for id in 1..=3 {
        nodes.push(run(id, &addrs, dir.path()).await);
    }
    for (id, node) in (1..).zip(&nodes) {
        // The first write through a node waits until it belongs to the cluster.
        let reply = node.mailbox.send(insert(&id.to_string(), "v")).await.unwrap();
        assert_eq!(deserialize::<String>(&reply).unwrap(), "v");
    }
    for node in &nodes {
        for key in ["1", "2", "3"] {
            assert_eq!(read(&node.mailbox, key).await.as_deref(), Some("v"));
            assert_eq!(node.store.get(key).as_deref(), Some("v"), "the read was served locally");
        }
    }
    let rejected = nodes[1].mailbox.send_proposal(vec![1, 2]).await.unwrap_err();
    assert!(matches!(rejected, raftline::Error::Rejected(_)), "{rejected}");

    let left = nodes.pop().unwrap();
    left.mailbox.leave().await.unwrap();
    left.running.await.unwrap().unwrap();
    let status = nodes[0].mailbox.status().await.unwrap();
    assert_eq!(status.members.iter().map(|m| m.id).collect::<Vec<_>>(), [1, 2]);
    assert_ne!(status.role, Role::Starting);

    for node in nodes {
        node.mailbox.shutdown().await.unwrap();
        node.running.await.unwrap().unwrap();
    }
    // One after the other, as a person starts them: the first finds nobody, and the second finds
    // a member that waits for it. On a directory with data both resume.
    let first = run(1, &addrs, dir.path()).await;
    first.mailbox.wait_for(|s| s.role != Role::Starting).await.unwrap();
    let again = [first, run(2, &addrs, dir.path()).await];
    for node in &again {
        assert_eq!(read(&node.mailbox, "3").await.as_deref(), Some("v"));
    }
    for node in again {
        node.mailbox.shutdown().await.unwrap();
        node.running.await.unwrap().unwrap();
    }
}

#[test]
fn the_manual_lists_every_setting() {
    let config = format!("{:#?}\n{:#?}", Config::default(), raftline::Checks::default());
    let mut fields: Vec<_> = config.lines().filter_map(|l| l.trim().split_once(':')).collect();
    let page = include_str!("../docs/settings.md");
    // The later tables have the fields of `service::Settings`.
    let (page, _) = page.split_once("## HTTP connections").unwrap();
    assert_eq!(page.lines().filter(|line| line.starts_with("| `")).count(), fields.len());
    fields.retain(|(name, _)| !page.contains(&format!("\n| `{name}` |")));
    assert_eq!(fields, [], "missing from docs/settings.md");
}
