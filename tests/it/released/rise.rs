//! Clusters that have stopped at each protocol version, and are upgraded by a restart of all nodes
//! (R22).

use std::time::Duration;

use raftline::testing::rng::Rng;
use raftline::transport::PROTOCOL;
use raftline::typed::{Codec as _, MessagePack};
use raftline::vfs::{RealVfs, Vfs};
use raftline::{Config, Groups, Mailbox, Token, TypedHandle};
use tokio::time::timeout;

use super::books::Task;
use super::held::{self, POSTS, Script, Stamps, UNIQUE_DAYS, VOTERS};
use super::third::small_segments as config;
use super::{Released, addr, each};
use crate::support::{Calls, assert_fails, pause, within_limit};

/// The lowest protocol version that this release writes.
const FLOOR: u32 = 8;

/// What keeps the members from agreeing on a newer version.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    /// Node 1 has the uncommitted tail, and node 3 lags.
    Absent(u64),
    LowDisk(u64),
}

const FAULTS: [Fault; 4] =
    [Fault::Absent(1), Fault::Absent(2), Fault::Absent(3), Fault::LowDisk(2)];

/// Settings whose reserve is a third more than the disk of the tests has free.
fn with_low_disk() -> Config {
    let free = RealVfs.free_space(&std::env::temp_dir()).unwrap();
    Config { disk_reserve: free / 3 * 4, ..config() }
}

impl Fault {
    /// The nodes that run, with their settings.
    fn nodes(self) -> impl Iterator<Item = (u64, Config)> {
        let present = VOTERS.into_iter().filter(move |id| self != Self::Absent(*id));
        present
            .map(move |id| (id, if self == Self::LowDisk(id) { with_low_disk() } else { config() }))
    }
}

impl Released {
    /// Checks that every acknowledged command has the token that the release gave it, and that new
    /// commands get higher ones.
    async fn stamps_go_on(&self, handle: &impl TypedHandle<State = Stamps>, replica: &Mailbox) {
        let before = handle.query(()).await.unwrap();
        let rows = held::rows(&before);
        assert_eq!(rows[..self.acknowledged], self.rows("stamps"));
        assert!(rows.len() <= self.acknowledged + 1, "{rows:?}");

        let mut tokens: Vec<Token> = before.iter().map(|(_, token)| *token).collect();
        for n in [100, 101] {
            tokens.push(write(handle, n).await);
        }
        assert!(tokens.is_sorted_by(|a, b| a < b), "{tokens:?}");
        assert!(replica.status().await.unwrap().protocol >= FLOOR);
    }
}

/// Repeats a command that a leader with a low disk has refused, before it stepped down.
async fn write(handle: &impl TypedHandle<State = Stamps>, n: usize) -> Token {
    loop {
        match handle.propose(n).await {
            Err(error) if error.is_retryable() => pause().await,
            reply => return reply.unwrap(),
        }
    }
}

async fn crash<T>(nodes: Vec<(Task, T)>) {
    for (task, _) in nodes {
        task.crash().await.unwrap();
    }
}

#[simulated(multi_thread)]
async fn r22_three_voters_of_every_version_rise_and_write_despite_a_fault() {
    for fault in FAULTS {
        let states = (1..=FLOOR).map(|version| Released::held(&format!("voters-{version}")));
        each(states, async |released| {
            let start = |(id, config)| held::voter(&released.network, released.root(), id, config);
            let nodes: Vec<_> = fault.nodes().map(|node| start(node).unwrap()).collect();
            let handle = &nodes[0].1;
            released.stamps_go_on(handle, handle.mailbox()).await;
            crash(nodes).await;
        })
        .await;
    }
}

#[simulated(multi_thread)]
async fn r22_groups_of_every_version_rise_and_write_despite_a_fault() {
    for fault in FAULTS {
        let states = (3..=FLOOR).map(|version| Released::held(&format!("groups-{version}")));
        each(states, async |released| {
            let root = released.root();
            let start =
                |(id, config)| held::host(&released.network, root, id, config, held::stamps);
            let nodes: Vec<_> = fault.nodes().map(|node| start(node).unwrap()).collect();
            let group = nodes[0].1.open("main").await.unwrap();
            group.query(()).await.unwrap();
            released.stamps_go_on(&group, &group.mailbox().unwrap()).await;
            crash(nodes).await;
        })
        .await;
    }
}

/// The catalogue and each group rise on their own, so a crash can leave any of them behind.
#[simulated(multi_thread)]
async fn r22_groups_rise_despite_crashes_and_a_successor_gets_higher_tokens() {
    for seed in 0..12 {
        let rng = &mut Rng::new(seed);
        let released = Released::held(&format!("groups-{}", 3 + seed % 5));
        let start = |id| held::host(&released.network, released.root(), id, config(), held::stamps);
        let mut nodes = Vec::from(VOTERS.map(|id| start(id).unwrap()));
        for _ in 0..6 {
            let first = nodes[0].1.clone();
            let time = Duration::from_millis(1 << rng.below(10));
            // The call only wakes the group. It may well be cut off.
            drop(timeout(time, async { first.open("main").await?.query(()).await }).await);
            let id = 1 + rng.below(3);
            crash(vec![nodes.remove(id as usize - 1)]).await;
            nodes.insert(id as usize - 1, start(id).unwrap());
        }

        let kind = &nodes[0].1;
        let group = kind.open("main").await.unwrap();
        group.query(()).await.unwrap();
        released.stamps_go_on(&group, &group.mailbox().unwrap()).await;
        let last = write(&group, 102).await;
        kind.delete("main").await.unwrap();
        let next = write(&kind.open("main").await.unwrap(), 103).await;
        assert!(next > last, "seed {seed}: {next} follows {last}");
        crash(nodes).await;
    }
}

/// Its first entry does not hold its initial state.
#[simulated(multi_thread)]
async fn r85_a_group_of_version_7_takes_a_snapshot_at_the_rise() {
    let released = Released::held("young-group-7");
    let start = |id| held::host(&released.network, released.root(), id, config(), held::stamps);
    let nodes = Vec::from(VOTERS.map(|id| start(id).unwrap()));
    for (_, kind) in &nodes {
        let group = kind.open("main").await.unwrap();
        assert_eq!(group.query(()).await.unwrap().len(), released.acknowledged);
        group.mailbox().unwrap().until(|status| status.snapshot > 1).await;
    }
    let stamp = nodes[0].1.open("main").await.unwrap().query(()).await.unwrap()[0];
    crash(nodes).await;

    // A deploy with another initial state leaves the group as it is.
    let initial = MessagePack::encode(&[stamp]).unwrap();
    let start = |id| {
        let initial = initial.clone();
        let changed = move |_: &_| MessagePack::decode::<Stamps>(&initial).unwrap();
        let kind = |node: &mut Groups| node.typed("stamps", changed);
        held::host(&released.network, released.root(), id, config(), kind)
    };
    let nodes = Vec::from(VOTERS.map(|id| start(id).unwrap()));
    for (_, kind) in &nodes {
        let group = kind.open("main").await.unwrap();
        assert_eq!(group.query(()).await.unwrap().len(), released.acknowledged);
    }
    crash(nodes).await;
}

/// Otherwise the commands that free space would wait for ever.
#[simulated(multi_thread)]
async fn r22_a_cluster_rises_although_all_disks_are_low_and_goes_on_once_they_are_not() {
    let released = Released::held("voters-4");
    let start = |config: Config| {
        let start = |id| held::voter(&released.network, released.root(), id, config.clone());
        Vec::from(VOTERS.map(|id| start(id).unwrap()))
    };
    let nodes = start(with_low_disk());
    nodes[0].1.mailbox().until(|status| status.protocol == FLOOR).await;
    crash(nodes).await;

    let nodes = start(config());
    nodes[0].1.mailbox().until(|status| status.protocol == PROTOCOL).await;
    within_limit(write(&nodes[0].1, 100)).await;
    crash(nodes).await;
}

#[simulated(multi_thread)]
async fn r22_a_command_names_the_rise_that_it_waits_for() {
    let released = Released::held("words-4");
    let node = released.start_with(1, addr, Stuck, config());
    node.until(|status| status.has_leader()).await;
    let brief = node.with_timeout(Duration::from_millis(200));
    assert_fails(brief.propose("d").await, "still uses protocol version 4");
    assert_eq!(released.needs(1), 4, "the old release can still read the directory");
    node.crash().await;
}

/// A Store that never finishes its replay.
pub(crate) struct Stuck;

#[raftline::async_trait]
impl raftline::Store for Stuck {
    async fn apply(&mut self, _: &[u8]) -> raftline::Result<Vec<u8>> {
        std::future::pending().await
    }

    async fn query(&self, _: &[u8]) -> raftline::Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn snapshot(&self) -> raftline::Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn restore(&mut self, _: &[u8]) -> raftline::Result<()> {
        Ok(())
    }
}

#[simulated(multi_thread)]
async fn r61_an_old_backup_begins_a_cluster_of_one_raft_with_higher_tokens() {
    let states = ["voters-1", "voters-3", "groups-3", "groups-4"].map(Released::held);
    each(states, async |released| {
        released.bootstrap_from(released.backup_of("stamps")).await;
        assert_eq!(released.needs(1), FLOOR);
        let (task, handle) = held::voter(&released.network, released.root(), 1, config()).unwrap();
        let token = handle.propose(100).await.unwrap();

        // The rows also have the tokens that the old cluster gave after its backup.
        let last = released.rows("stamps").pop().unwrap();
        let last: Token = last.split_once(' ').unwrap().1.parse().unwrap();
        assert!(token > last, "{token} follows {last}");
        task.crash().await.unwrap();
    })
    .await;
}

#[simulated(multi_thread)]
async fn a_migration_that_has_failed_under_version_3_runs_again_after_the_rise() {
    let released = Released::held("failed-migration-3");
    let (task, handle) = held::lead(Script::<UNIQUE_DAYS>, released.root(), config()).unwrap();
    let indexes = "SELECT count(*) FROM sqlite_master WHERE name = 'once'";
    while handle.query(indexes.to_owned()).await.unwrap() == 0 {
        pause().await;
    }
    assert_fails(handle.propose("INSERT INTO days VALUES(1)".to_owned()).await, "UNIQUE");
    task.crash().await.unwrap();
}

#[simulated(multi_thread)]
async fn r53_a_migration_that_has_cascaded_under_version_5_does_so_in_its_replay_only() {
    let released = Released::held("cascaded-5");
    let new = tempfile::tempdir().unwrap();
    for (root, posts) in [(released.root(), 0), (new.path(), 1)] {
        let (task, handle) = held::lead(Script::<POSTS>, root, config()).unwrap();
        assert_eq!(handle.query("SELECT count(*) FROM posts".to_owned()).await.unwrap(), posts);
        task.crash().await.unwrap();
    }
}
