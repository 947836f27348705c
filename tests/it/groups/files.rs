//! The files of groups: the offline tools, the background check, erasure, and the rates of a node.

use std::fs;
use std::io::{Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::FutureExt;
use futures::future::{join_all, try_join_all};
use raftline::groups::{Group, Kind, Raw, Stats};
use raftline::testing::cluster::Cluster;
use raftline::testing::{advance_wall_clock, paced_bytes};
use raftline::{
    Capture, Checks, Config, Context, Groups, Queries, Result, StateMachine, Store, async_trait,
    offline,
};
use serde::{Deserialize, Serialize};
use slog::Level::{Error, Info, Warning};
use tempfile::TempDir;
use tokio::sync::RwLock;

use super::append;
use super::nodes::{SEGMENT, copies};
use crate::raftctl::raftctl;
use crate::support::{
    ANY_PORT, Calls, Journal, Lines, Running, assert_contains, assert_fails, config, logger,
    on_disk, sized, within_limit,
};

const SECRET: &str = "the data of a tenant";
const VERIFIED: &str = "files verified";
/// A snapshot of this size is a file, and not a record of the log.
const LARGE: usize = 40_000;

/// Replies with the agreed time.
#[derive(Serialize, Deserialize)]
struct Clock(u8);

impl StateMachine for Clock {
    type Command = ();
    type Reply = SystemTime;
    fn apply(&mut self, (): (), context: &Context) -> SystemTime {
        context.time
    }
}

impl Queries for Clock {
    type Query = ();
    type Answer = ();
    fn query(&self, (): ()) {}
}

/// A cluster of one node, which verifies its files continuously.
struct Node {
    running: Running,
    journals: Kind<Raw>,
    clocks: Kind<Clock>,
    stats: Stats,
    lines: Lines,
}

impl Node {
    fn start(config: Config, adapt: fn(Groups) -> Groups) -> Self {
        let lines = Lines::default();
        let config = Config { log_segment_size: SEGMENT, admin_without_tls: true, ..config };
        let checks = Checks::default().scrub_every(Duration::ZERO).compare_every(None);
        let node = Groups::new(ANY_PORT, lines.logger(), config).unwrap();
        let mut node = adapt(node.replicas(1).with_checks(checks));
        let journals = node.stores("journal", copies(Journal::default()));
        let clocks = node.typed("clock", |_| Clock(0));
        let (mailbox, stats) = (node.mailbox(), node.stats());
        let addr = node.listen_addr().unwrap().to_owned();
        let task = tokio::spawn(node.start(1, [""; 0]));
        Self { running: Running { id: 1, addr, mailbox, task }, journals, clocks, stats, lines }
    }

    /// Creates a group with one command, and a snapshot of it.
    async fn fill(&self, name: &str, command: impl Into<Vec<u8>>) -> Group<Raw> {
        let group = self.journals.open(name).await.unwrap();
        append(&group, "first", command).await;
        group.mailbox().unwrap().snapshot_now().await.unwrap();
        group
    }

    /// Checks a condition after each pass over the files. A pass writes nothing.
    async fn until(&self, mut holds: impl FnMut() -> bool) {
        let passes = async {
            while !holds() {
                self.lines.until_count(Info, VERIFIED, self.lines.count(Info, VERIFIED) + 1).await;
            }
        };
        within_limit(passes).await;
    }
}

fn large_secret() -> String {
    SECRET.repeat(LARGE / SECRET.len())
}

/// The files below `path` that hold [`SECRET`].
fn with_secret(path: &Path) -> Vec<PathBuf> {
    if let Ok(dir) = fs::read_dir(path) {
        return dir.flatten().flat_map(|entry| with_secret(&entry.path())).collect();
    }
    let holds = String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).contains(SECRET);
    Vec::from_iter(holds.then(|| path.to_owned()))
}

fn damage_snapshot(dir: &Path) {
    let path = with_secret(&dir.join("groups")).into_iter().max().unwrap();
    let mut file = fs::File::options().write(true).open(path).unwrap();
    file.seek(SeekFrom::End(-1000)).unwrap();
    file.write_all(b"#").unwrap();
}

fn remove_snapshots(dir: &Path) {
    fs::remove_dir_all(dir.join("groups")).unwrap();
}

fn without_trailing_entries(dir: &TempDir) -> Config {
    Config { snapshot_trailing_entries: 0, ..on_disk(dir) }
}

#[real(processes)]
async fn inspect_names_the_group_whose_snapshot_is_damaged_or_missing() {
    let dir = TempDir::new().unwrap();
    let node = Node::start(without_trailing_entries(&dir), |node| node);
    node.fill("large", large_secret()).await;
    node.fill("small", "x").await;
    node.until(|| node.stats.awake() == 0).await;
    let at = node.running.stop().await;
    assert_eq!(
        raftctl(dir.path(), &at, "inspect .", 0).await["groups"][1]["name"],
        "journal/small"
    );

    for (harm, what) in [(damage_snapshot as fn(&Path), "checksum"), (remove_snapshots, "missing")]
    {
        harm(dir.path());
        let all = raftctl(dir.path(), &at, "inspect .", 3).await;
        assert_contains(&all["damage"], &["journal/large", what, "raftctl resync"]);
        assert!(all["groups"][0]["is_damaged"] == true && all["groups"][1]["is_damaged"] == false);
        raftctl(dir.path(), &at, "inspect . --group journal/large", 3).await;
        raftctl(dir.path(), &at, "inspect . --group catalogue", 0).await;
        let small = offline::inspect_group(&dir, "journal/small").unwrap();
        assert!(small.is_sound() && small.snapshots[0].relied, "{small}");
    }
}

#[real(processes)]
async fn entries_prints_the_log_of_the_group_that_has_the_name_now() {
    let dir = TempDir::new().unwrap();
    let node = Node::start(on_disk(&dir), |node| node);
    append(&node.journals.open("a").await.unwrap(), "k", "old").await;
    node.journals.delete("a").await.unwrap();
    let index = node.journals.open("a").await.unwrap().propose_indexed("new").await.unwrap().index;
    append(&node.journals.open("b").await.unwrap(), "k", "other").await;
    let at = node.running.stop().await;

    let line = format!("entries . --group journal/a --from {index} --to {index}");
    assert_eq!(raftctl(dir.path(), &at, &line, 0).await["commands"][0]["data"]["text"], "new");
    assert!(offline::group_entries(&dir, "catalogue", ..).unwrap().count() > 3);
    assert_fails(offline::group_entries(&dir, "journal/c", ..), "no replica of \"journal/c\"");
    assert_fails(offline::entries(&dir, ..), "--group");
}

#[simulated]
async fn r36_a_sleeping_group_replaces_its_snapshot_and_only_damage_wakes_it() {
    let remove_file = |dir: &Path| {
        fs::remove_file(with_secret(&dir.join("groups")).into_iter().max().unwrap()).unwrap();
    };
    for harm in [damage_snapshot as fn(&Path), remove_file] {
        let dir = TempDir::new().unwrap();
        let node = Node::start(without_trailing_entries(&dir), |node| node);
        node.fill("a", large_secret()).await;
        node.fill("small", "x").await;
        let mut passes_asleep = 0;
        node.until(|| {
            passes_asleep = if node.stats.awake() == 0 { passes_asleep + 1 } else { 0 };
            passes_asleep == 10
        })
        .await;
        harm(dir.path());
        node.lines.until(Warning, "a damaged file was replaced").await;
        node.until(|| node.stats.awake() == 0).await;
        assert_eq!(node.lines.count(Error, "a file is damaged"), 1);
        node.running.crash().await;

        let node = Node::start(on_disk(&dir), |node| node);
        let group = node.journals.open("a").await.unwrap();
        assert_eq!(group.query("0").await.unwrap(), large_secret().as_bytes());
        node.running.stop().await;
    }
}

#[simulated]
async fn a_deleted_group_leaves_every_file_of_an_idle_node_also_after_a_crash() {
    let soon: fn(Groups) -> Groups = |node| node.erase_within(Duration::from_secs(2));
    for crashes in [false, true] {
        let dir = TempDir::new().unwrap();
        let mut node = Node::start(on_disk(&dir), if crashes { |node| node } else { soon });
        let kept = node.fill("kept", "x").await;
        let large = node.fill("large", large_secret()).await;
        node.fill("small", SECRET).await;
        // What replicas leave behind that move away after a resync.
        let [stays, _] = [(kept.id(), "x"), (large.id(), SECRET)].map(|(id, state)| {
            let path = dir.path().join(format!("groups/{id}-77/before-resync-2-00000001.snap"));
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, state).unwrap();
            path
        });
        node.journals.delete("large").await.unwrap();
        node.journals.delete("small").await.unwrap();
        if crashes {
            node.running.crash().await;
            assert!(with_secret(dir.path()).len() > 1);
            node = Node::start(on_disk(&dir), soon);
        }
        node.until(|| with_secret(dir.path()).is_empty()).await;
        node.running.crash().await;
        assert!(stays.exists());

        let node = Node::start(on_disk(&dir), soon);
        assert_eq!(node.journals.open("kept").await.unwrap().query("0").await.unwrap(), b"x");
        node.running.stop().await;
    }
}

#[real(processes)]
async fn reset_time_sets_the_time_of_one_group_or_of_all_back() {
    const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
    let times = async |node: &Node| {
        let time = async |name| node.clocks.open(name).await.unwrap().propose(()).await.unwrap();
        [time("a").await, time("b").await]
    };
    // Only a node on this thread sees the wrong clock.
    advance_wall_clock(YEAR);
    let dir = TempDir::new().unwrap();
    let node = Node::start(Config { own_thread: false, ..on_disk(&dir) }, |node| node);
    let limit = times(&node).await[0] - YEAR / 2;
    node.running.stop().await;

    let node = Node::start(Config { own_thread: true, ..on_disk(&dir) }, |node| node);
    let are_ahead = async || times(&node).await.map(|time| time > limit);
    assert_eq!(are_ahead().await, [true, true]);
    // The node has another port now, which raftctl takes from the members.
    node.running.until(|status| status.members[0].addr == node.running.addr).await;
    raftctl(dir.path(), &node.running.addr, "reset-time --group clock/a", 0).await;
    assert_eq!(are_ahead().await, [false, true]);
    raftctl(dir.path(), &node.running.addr, "reset-time", 0).await;
    assert_eq!(are_ahead().await, [false, false]);
    node.running.stop().await;
}

/// Each of its views holds a reference to `views`, and is written only while `gate` is open.
#[derive(Clone, Default)]
struct Viewed {
    #[expect(clippy::redundant_allocation, reason = "the inner one counts only the views")]
    views: Arc<Arc<()>>,
    gate: Arc<RwLock<()>>,
}

#[async_trait]
impl Store for Viewed {
    async fn apply(&mut self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn restore(&mut self, _: &[u8]) -> Result<()> {
        Ok(())
    }

    async fn capture(&self) -> Result<Capture> {
        let (view, gate) = (Arc::clone(&*self.views), self.gate.clone());
        Ok(Capture::new(move |out| {
            drop((gate.blocking_read(), view));
            Ok(out.write_all(&vec![7; LARGE])?)
        }))
    }
}

#[real(threads)]
async fn all_groups_of_a_node_share_its_capture_rate_and_wait_for_it_without_a_view() {
    let (dir, store, count) = (TempDir::new().unwrap(), Viewed::default(), 40);
    let config = Config { capture_rate: 8 << 20, ..on_disk(&dir) };
    let mut node = Groups::new(ANY_PORT, logger(), config).unwrap();
    let (kind, root) = (node.stores("k", copies(store.clone())), node.mailbox());
    let program = async {
        let open = async |n: usize| kind.open(&n.to_string()).await.unwrap();
        let groups = join_all((0..count).map(open)).await;
        let write = async || try_join_all(groups.iter().map(|group| group.propose("x"))).await;
        write().await?;
        let closed = store.gate.write().await;
        write().await?;
        let replicas = Vec::from_iter(groups.iter().map(|group| group.mailbox().unwrap()));
        let mut snapshots = Vec::from_iter(replicas.iter().map(|r| Box::pin(r.snapshot_now())));
        for snapshot in &mut snapshots {
            assert!(tokio::task::unconstrained(snapshot).now_or_never().is_none());
        }
        // These commands are behind the captures in the queue of each Store.
        write().await?;
        let views = Arc::strong_count(&*store.views) - 1;
        assert!((1..=16).contains(&views), "{views} views");
        drop(closed);
        try_join_all(snapshots).await?;
        assert!(paced_bytes(&root).0 >= count * LARGE);
        Ok(())
    };
    node.start_with(1, [""; 0], program).await.unwrap();
}

#[simulated(multi_thread)]
async fn all_groups_of_a_node_share_its_snapshot_rate() {
    let (count, size, snapshot_rate) = (sized(6, 20), 2000, 1 << 20);
    let config = Config { snapshot_rate, ..config() };
    let mut cluster = Cluster::groups(1, config, |_, mut groups| {
        let kind = groups.stores("journal", copies(Journal::default()));
        (groups, kind)
    });
    cluster.start(3).await.unwrap();
    for n in 0..count {
        let group = cluster.handle(1).unwrap().open(&n.to_string()).await.unwrap();
        append(&group, "k", vec![7; size]).await;
    }
    cluster.stop(3).await.unwrap();
    cluster.wipe(3).unwrap();
    let wiped = cluster.restart(3).unwrap();
    wiped.until(|status| status.health().level == raftline::Level::Healthy).await;
    let sent = |id| paced_bytes(&cluster.mailbox(id).unwrap()).1;
    assert!(sent(1) + sent(2) >= count * size, "{} and {} bytes", sent(1), sent(2));
    for id in cluster.running() {
        cluster.stop(id).await.unwrap();
    }
}
