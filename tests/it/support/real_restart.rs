//! The scenario of the real tests that a plain `cargo test` runs. It has no short deadline.

use std::path::Path;

use ::support::certificates::certificates;
use ::support::ports::free_addrs;
use raftline::typed::Replicated;
use raftline::{Config, Handle, Raft, Result, Store};

use super::{Spawn, crash_all, on_disk, stop_all};

/// The election timeout, in default heartbeats. No stall of a thread should reach it.
const ELECTION_TICKS: usize = 50;

/// Runs three nodes as a program does: on threads of their own, on disk, and over gRPC with TLS.
/// Proposes `command` through one of them, crashes and restarts all, and proposes it through another.
/// Returns both replies.
pub(crate) async fn across_a_real_restart<S: Store, M: Replicated>(
    root: &Path,
    node: impl Fn(&str, Config) -> Result<(Raft<S>, Handle<M>)>,
    command: impl Fn() -> M::Command,
) -> [M::Reply; 2] {
    let tls = certificates(&root.join("tls"), "127.0.0.1");
    let addrs = free_addrs(3).unwrap();
    let start = |id: u64| {
        let config = Config {
            tls: Some(tls.clone()),
            heartbeat: Config::default().heartbeat,
            election_tick: ELECTION_TICKS,
            ..on_disk(root.join(id.to_string()))
        };
        let (raft, handle) = node(&addrs[id as usize - 1], config).unwrap();
        (raft.spawn_start(id, &addrs), handle)
    };

    let (nodes, handles): (Vec<_>, Vec<_>) = (1..=3).map(start).unzip();
    let before = handles[1].propose_once("before", command()).await.unwrap();
    crash_all(nodes).await;

    let (nodes, handles): (Vec<_>, Vec<_>) = (1..=3).map(start).unzip();
    let after = handles[2].propose_once("after", command()).await.unwrap();
    stop_all(nodes).await;
    [before, after]
}
