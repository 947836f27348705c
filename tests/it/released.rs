//! Compatibility with data directories written by earlier releases (tests/released). The current
//! code must find every acknowledged write in them, and keep running on them.

mod fifth;
mod fourth;
mod pinned;
pub(crate) mod rise;
mod second;
mod sixth;
mod stored;
mod third;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::{FutureExt, join_all};
use raftline::offline::{self, Report};
use raftline::transport::PROTOCOL;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Config, Raft, Status, Store};
use tempfile::TempDir;

use crate::support::{
    Calls, Running, Spawn, assert_contains, config, crash_all, logger, one_cluster,
};
use generator::{Lines, addr, moved};
use stored::{Release, release, releases};

#[path = "../released/archives.rs"]
mod archives;
#[path = "../released/books.rs"]
mod books;
#[expect(dead_code, reason = "it writes the directories; this module only reads them")]
#[path = "../released/generator.rs"]
pub(crate) mod generator;
#[expect(dead_code, reason = "one of its programs only writes a directory")]
#[path = "../released/held.rs"]
pub(crate) mod held;
#[path = "../released/notes.rs"]
mod notes;
#[path = "../released/pins/mod.rs"]
mod pins;
#[path = "../released/pins_4.rs"]
mod pins_4;
#[path = "../released/posts.rs"]
mod posts;
#[path = "../released/seats.rs"]
mod seats;
#[path = "../released/shelves.rs"]
mod shelves;

/// Checks all copies at the same time, because a check mostly waits for elections.
async fn each(copies: impl IntoIterator<Item = Released>, check: impl AsyncFn(Released)) {
    // One type of future, so that `join_all` is compiled once.
    let checks = Vec::from_iter(copies.into_iter().map(|copy| check(copy).boxed_local()));
    join_all(checks).await;
}

/// A copy of the directories of a cluster that was held at an old protocol version.
/// tests/released/README.md describes the states.
pub(crate) fn held_state(state: &str) -> TempDir {
    Released::held(state).copy
}

/// Copies of the directories that one release wrote in one state.
struct Released {
    copy: TempDir,
    /// By node id.
    dirs: BTreeMap<u64, PathBuf>,
    acknowledged: usize,
    network: MemoryNetwork,
}

impl Released {
    /// The directories of every release for this state.
    fn all(state: &str) -> Vec<Self> {
        Self::without(&[], state)
    }

    /// Like [`Self::all`], without the `earlier` releases, which cannot produce this state.
    fn without(earlier: &[&str], state: &str) -> Vec<Self> {
        releases(earlier).iter().map(|release| Self::copy(release, state)).collect()
    }

    /// The directories of a cluster that was held at an old protocol version, from the last release
    /// that has written them.
    fn held(state: &str) -> Self {
        let has_state = |release: &&Release| release.noted("acknowledged", state).is_some();
        Self::copy(releases(&[]).into_iter().rfind(has_state).expect(state), state)
    }

    fn root(&self) -> &Path {
        self.copy.path()
    }

    fn copy(release: &Release, state: &str) -> Self {
        let acknowledged = release.noted("acknowledged", state);
        let acknowledged = acknowledged.unwrap_or_else(|| panic!("{} lacks {state}", release.name));
        let copy = tempfile::tempdir().unwrap();
        release.unpack(state, copy.path());
        let dirs = (1..).map(|id: u64| (id, copy.path().join(id.to_string())));
        let dirs = dirs.take_while(|(_, dir)| dir.exists()).collect();
        Self { copy, dirs, acknowledged, network: MemoryNetwork::new(1) }
    }

    /// Inspects a directory, and asserts that it is undamaged.
    fn report(&self, id: u64) -> Report {
        let report = offline::inspect(&self.dirs[&id]).unwrap();
        assert!(report.is_sound(), "{report}");
        report
    }

    /// Replaces the directory of node 1 by that of a new cluster, which begins with the backup.
    async fn bootstrap_from(&self, backup: PathBuf) {
        let dir = self.dirs[&1].clone();
        offline::inspect_backup(&backup).unwrap();
        fs::remove_dir_all(&dir).unwrap();
        // It waits for the clock, and must not hold up the checks of other releases.
        let restore = move || offline::restore_backup(backup, dir, 1, &addr(1));
        tokio::task::spawn_blocking(restore).await.unwrap().unwrap();
    }

    /// Starts a node with `Raft::start` and the addresses of all nodes.
    fn start(&self, id: u64, place: fn(u64) -> String) -> Running {
        self.start_with(id, place, Lines::default(), config())
    }

    fn start_with(
        &self,
        id: u64,
        place: fn(u64) -> String,
        store: impl Store,
        config: Config,
    ) -> Running {
        let config = Config { data_dir: Some(self.dirs[&id].clone()), ..config };
        let transport = Arc::new(self.network.endpoint(place(id)));
        let raft = Raft::with_transport(transport, place(id), store, logger(), config).unwrap();
        let all: Vec<String> = self.dirs.keys().map(|id| place(*id)).collect();
        raft.spawn_start(id, &all)
    }

    /// The protocol version needed to read this node's log, according to its segment headers
    /// (docs/internals/wal-format.md).
    fn needs(&self, id: u64) -> u32 {
        let files = fs::read_dir(&self.dirs[&id]).unwrap().map(|entry| entry.unwrap().path());
        let segments = files.filter(|path| path.extension().is_some_and(|end| end == "seg"));
        let version = |path: PathBuf| {
            let bytes = fs::read(path).unwrap();
            u32::from_le_bytes(bytes[8..12].try_into().unwrap())
        };
        segments.map(version).max().unwrap()
    }

    fn start_all(&self, place: fn(u64) -> String) -> Vec<Running> {
        self.dirs.keys().map(|id| self.start(*id, place)).collect()
    }

    /// Checks that all nodes hold every acknowledged command, accept new ones, raise the protocol
    /// version, and keep their state across a restart.
    async fn goes_on(&self, nodes: Vec<Running>, place: fn(u64) -> String) {
        let mut expected = lines(&nodes[0]).await;
        // A killed process may have written one more command than it acknowledged.
        let count = expected.len();
        assert!((self.acknowledged..=self.acknowledged + 1).contains(&count), "{count}");
        assert_eq!(expected, numbers(count));
        for node in &nodes {
            let command = format!("from {}", node.status().await.unwrap().id);
            node.put(command.clone()).await;
            expected.push(command);
        }
        for node in &nodes {
            let newest = |s: &Status| s.protocol == PROTOCOL;
            node.until(newest).await;
            assert_eq!(lines(node).await, expected);
        }
        nodes[0].put("newer").await;
        expected.push("newer".to_owned());
        assert_lines(&nodes, &expected).await;
        crash_all(nodes).await;
        // From now on a release with an older protocol version refuses the directories.
        assert!(self.dirs.keys().all(|id| self.needs(*id) == PROTOCOL));
        assert_lines(&self.start_all(place), &expected).await;
    }
}

fn numbers(count: usize) -> Vec<String> {
    (0..count).map(|n| n.to_string()).collect()
}

/// Asserts that each node holds exactly these commands.
async fn assert_lines(nodes: &[Running], expected: &[String]) {
    for node in nodes {
        assert_eq!(lines(node).await, expected, "node {}", node.id);
    }
}

async fn lines(node: &Running) -> Vec<String> {
    let text = String::from_utf8(node.query(Vec::new()).await.unwrap()).unwrap();
    text.lines().map(str::to_owned).collect()
}

#[simulated(multi_thread)]
async fn a_node_goes_on_where_a_release_was_closed_or_killed() {
    for state in ["closed", "killed", "snapshot"] {
        each(Released::all(state), async |released| {
            let log = released.report(1).log;
            assert_eq!(log.sealed, state == "closed");
            assert_eq!(log.snapshot.is_some(), state == "snapshot");
            assert!(log.last.index > log.compacted.index && log.segments.len() > 2, "{state}");
            released.goes_on(released.start_all(addr), addr).await;
        })
        .await;
    }
}

#[simulated(multi_thread)]
async fn a_snapshot_that_a_release_had_not_restored_is_restored() {
    each(Released::all("installing"), async |released| {
        assert!(released.report(2).log.snapshot.unwrap().installing);
        let nodes = released.start_all(addr);
        nodes[0].voters(2).await;
        released.goes_on(nodes, addr).await;
    })
    .await;
}

#[simulated(multi_thread)]
async fn nodes_that_agreed_to_bootstrap_under_a_release_wait_for_the_last_one() {
    each(Released::all("founding"), async |released| {
        let agreed = released.report(1).agreed.unwrap();
        assert_eq!(released.report(2).agreed.as_ref(), Some(&agreed));
        assert!(released.report(3).agreed.is_none());
        let mut nodes = vec![released.start(1, addr), released.start(2, addr)];
        for node in &nodes {
            node.reports(&addr(3)).await;
            assert!(node.status().await.unwrap().cluster_id.is_empty());
        }
        nodes.push(released.start(3, addr));
        // They bootstrap afresh if all of them support a newer protocol version.
        let is_kept = one_cluster(&nodes, 3).await == agreed.cluster_id.to_string();
        assert_eq!(is_kept, agreed.protocol == PROTOCOL);
        released.goes_on(nodes, addr).await;
    })
    .await;
}

#[simulated(multi_thread)]
async fn a_node_that_was_removed_under_a_release_is_refused_again() {
    each(Released::all("removed"), async |released| {
        let stays = released.start(1, addr);
        assert_contains(released.start(2, addr).error().await, &["removed"]);
        assert_eq!(lines(&stays).await.len(), released.acknowledged);
        stays.stop().await;
    })
    .await;
}

#[simulated(multi_thread)]
async fn nodes_find_each_other_where_a_release_noted_that_they_moved() {
    each(Released::all("moved"), async |released| {
        assert_eq!(released.report(1).moved.len(), 2);
        let nodes = released.start_all(moved);
        let known = |s: &Status| {
            s.leader_id != 0 && s.members.iter().all(|m| m.voter && m.addr == moved(m.id))
        };
        for node in &nodes {
            assert_eq!(node.until(known).await.members.len(), 2);
        }
        released.goes_on(nodes, moved).await;
    })
    .await;
}
