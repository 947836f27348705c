//! A running node finds its damaged files and replaces them (R36).

use std::fs;
use std::io::{Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::join_all;
use metrics_exporter_prometheus::PrometheusBuilder;
use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Checks, Config, Error, Raft, Result, Store, async_trait, offline};
use slog::Level;

use crate::durable::Disk;
use crate::support::{
    Calls, Journal, Lines, Running, Spawn, addrs, assert_contains, crash_all, on_disk, one_cluster,
};

const SEGMENT: usize = 64 << 10;
const MARKER: &[u8] = b"a byte of this command flips";
const REPLACED: &str = "a damaged file was replaced";
const VERIFIED: &str = "files verified";

fn continuous(rate: u64) -> Checks {
    Checks::default().scrub_every(Duration::ZERO).scrub_rate(rate)
}

fn small_segments(dir: &Path) -> Config {
    Config { log_segment_size: SEGMENT as u64, ..on_disk(dir) }
}

fn start(store: impl Store, config: Config, checks: Checks) -> (Running, Lines) {
    let (lines, transport) = (Lines::default(), Arc::new(MemoryNetwork::new(1).endpoint(addr(1))));
    let raft = Raft::with_transport(transport, addr(1), store, lines.logger(), config).unwrap();
    (raft.with_checks(checks).spawn_lead(1), lines)
}

/// The file in this directory that holds [`MARKER`], and the offset of the marker.
fn marked(dir: &Path) -> (PathBuf, usize) {
    let find = |path: PathBuf| {
        let at = fs::read(&path).ok()?.windows(MARKER.len()).position(|bytes| bytes == MARKER)?;
        Some((path, at))
    };
    fs::read_dir(dir).unwrap().find_map(|file| find(file.unwrap().path())).unwrap()
}

fn flip((path, at): &(PathBuf, usize)) {
    let byte = fs::read(path).unwrap()[*at];
    let mut file = fs::File::options().write(true).open(path).unwrap();
    file.seek(SeekFrom::Start(*at as u64)).unwrap();
    file.write_all(&[!byte]).unwrap();
}

#[derive(Clone, Copy, Debug)]
enum Damage {
    Identity,
    OpenSegment,
    ClosedSegment,
    InitialSnapshot,
    Snapshot,
    MissingSnapshot,
    OlderSnapshot,
    /// A file above the newest snapshot, as after a crash before its record was written.
    LaterSnapshot,
}

/// Damages a file of an idle cluster of one, waits for the repair, and kills and restarts the node.
async fn survives<S: Store>(damage: Damage, store: impl Fn() -> S) {
    let temp = tempfile::tempdir().unwrap();
    let (dir, snapshots) = (temp.path(), temp.path().join("snapshots"));
    let (node, lines) = start(store(), small_segments(dir), continuous(0));
    node.put(MARKER).await;
    match damage {
        Damage::Identity => flip(&(dir.join("identity"), 20)),
        Damage::InitialSnapshot => {
            flip(&(snapshots.join("snapshot-00000000000000000001-1.snap"), 20));
            // The first pass may have begun too early. The third follows the report of the second.
            let passes = lines.count(Level::Info, VERIFIED) + 3;
            lines.until_count(Level::Info, VERIFIED, passes).await;
            assert!(lines.has(Level::Error, "a file is damaged"), "no pass has read the file");
        }
        Damage::LaterSnapshot => {
            node.snapshot_now().await.unwrap();
            node.put("more").await;
            let status = node.status().await.unwrap();
            node.put("even more").await;
            let name = format!("snapshot-{:020}-{}.snap", status.last_index, status.term);
            fs::write(snapshots.join(name), "not a snapshot").unwrap();
        }
        Damage::OpenSegment => flip(&marked(dir)),
        Damage::ClosedSegment => {
            node.put(vec![0; SEGMENT]).await;
            flip(&marked(dir));
        }
        Damage::Snapshot | Damage::MissingSnapshot | Damage::OlderSnapshot => {
            node.snapshot_now().await.unwrap();
            let file = marked(&snapshots);
            if let Damage::OlderSnapshot = damage {
                node.put("more").await;
                node.snapshot_now().await.unwrap();
            }
            match damage {
                Damage::MissingSnapshot => fs::remove_file(file.0).unwrap(),
                _ => flip(&file),
            }
        }
    }
    let count = node.count().await;
    lines.until(Level::Info, REPLACED).await;
    assert!(lines.has(Level::Error, "a file is damaged"), "{damage:?}");
    node.until(|status| !status.health.contains("file-damaged")).await;
    node.crash().await;
    let report = offline::inspect(dir).unwrap();
    assert!(report.damage.is_empty(), "{damage:?}: {report}");
    let (node, _) = start(store(), small_segments(dir), Checks::default());
    assert_eq!(node.count().await, count, "{damage:?}");
    node.stop().await;
}

#[simulated(multi_thread)]
async fn r36_a_cluster_of_one_replaces_each_kind_of_file() {
    use Damage as D;
    let log = [D::Identity, D::OpenSegment, D::ClosedSegment];
    let snapshots = [D::InitialSnapshot, D::Snapshot, D::MissingSnapshot, D::OlderSnapshot];
    let all = log.into_iter().chain(snapshots).chain([D::LaterSnapshot]);
    join_all(all.map(|damage| survives(damage, Journal::default))).await;
}

#[simulated(multi_thread)]
async fn r36_a_store_in_a_database_replaces_its_files() {
    let cases = [
        (Damage::Identity, Disk::syncing()),
        (Damage::OpenSegment, Disk::syncing()),
        (Damage::ClosedSegment, Disk::syncing()),
        (Damage::Snapshot, Disk::default()),
    ];
    join_all(cases.iter().map(|(damage, disk)| survives(*damage, || disk.open()))).await;
    assert_eq!(cases[1].1.captures(), 1, "only at the first start: a sync compacts the log");
}

/// Damages the same kind of file on the leader and on a follower, while the third member is down.
/// That one then needs a snapshot of a repaired node.
async fn three_survive(is_snapshot: bool) {
    let (root, network) = (tempfile::tempdir().unwrap(), MemoryNetwork::new(1));
    let dir = |id: u64| root.path().join(id.to_string());
    let logs: [Lines; 3] = Default::default();
    let start = |id: u64| {
        let config = Config { snapshot_trailing_entries: 0, ..small_segments(&dir(id)) };
        let (transport, logger) = (network.endpoint(addr(id)), logs[id as usize - 1].logger());
        let store = Journal::default();
        let raft = Raft::with_transport(Arc::new(transport), addr(id), store, logger, config);
        raft.unwrap().with_checks(continuous(0)).spawn_start(id, &addrs(3))
    };
    let [one, two, three] = [1, 2, 3].map(start);
    one_cluster([&one, &two, &three], 3).await;
    three.stop().await;
    one.put(MARKER).await;
    for node in [&one, &two] {
        assert_eq!(node.count().await, 1);
        if is_snapshot {
            node.snapshot_now().await.unwrap();
        }
        flip(&marked(&dir(node.id).join(if is_snapshot { "snapshots" } else { "" })));
    }
    for log in &logs[..2] {
        log.until(Level::Info, REPLACED).await;
    }
    two.put("more").await;
    let three = start(3);
    assert_eq!(three.query("0".into()).await.unwrap(), MARKER);
    assert!(!logs[2].has(Level::Error, "damaged"));
    crash_all([one, two, three]).await;
    for id in 1..=3 {
        let report = offline::inspect(dir(id)).unwrap();
        assert!(report.damage.is_empty(), "{report}");
    }
    let nodes = [1, 2, 3].map(start);
    for node in &nodes {
        assert_eq!(node.count().await, 2);
    }
    crash_all(nodes).await;
}

#[simulated(multi_thread)]
async fn r36_a_leader_and_a_follower_replace_their_files_while_a_member_is_down() {
    join_all([false, true].map(three_survive)).await;
}

/// A Store whose snapshots fail while the flag is set.
struct Failing(Arc<AtomicBool>);

#[async_trait]
impl Store for Failing {
    async fn apply(&mut self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        match self.0.load(Ordering::SeqCst) {
            true => Err(Error::fatal("no snapshot today")),
            false => Ok(MARKER.to_vec()),
        }
    }

    async fn restore(&mut self, _: &[u8]) -> Result<()> {
        Ok(())
    }
}

/// The runtime has one thread, so the node registers with the recorder of this test.
#[simulated]
async fn r36_health_reports_damage_until_the_repair_succeeds() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _installed = metrics::set_default_local_recorder(&recorder);
    let (dir, fails) = (tempfile::tempdir().unwrap(), Arc::new(AtomicBool::new(false)));
    let (node, lines) = start(Failing(fails.clone()), small_segments(dir.path()), continuous(0));
    node.put("a").await;
    node.snapshot_now().await.unwrap();
    fails.store(true, Ordering::SeqCst);
    let file = marked(&dir.path().join("snapshots"));
    flip(&file);
    let status = node.reports("no snapshot today").await;
    assert_contains(status.health, &["degraded", "file-damaged", &file.0.display().to_string()]);
    assert!(!lines.has(Level::Info, REPLACED));
    fails.store(false, Ordering::SeqCst);
    node.until(|status| status.health.starts_with("healthy")).await;
    assert_eq!(marked(&dir.path().join("snapshots")), file);
    assert_contains(recorder.handle().render(), &["raftline_damaged_files_total{node=\"1\"} 1\n"]);
    node.stop().await;
}

/// At the low rate, most files are reused or deleted while they are read.
#[real(threads, multi_thread)]
async fn r36_a_busy_node_reports_no_damage() {
    let run = |rate| async move {
        let (dir, disk) = (tempfile::tempdir().unwrap(), Disk::default());
        let config = small_segments(dir.path());
        let config = Config { snapshot_entries: 8, snapshot_trailing_entries: 0, ..config };
        let (node, lines) = start(disk.open(), config, continuous(rate));
        let mut writes = 0;
        while writes < 100 || !lines.has(Level::Info, VERIFIED) {
            node.put(vec![writes as u8; SEGMENT / 5]).await;
            writes += 1;
        }
        node.stop().await;
        assert!(!lines.has(Level::Error, ""), "rate {rate}");
    };
    join_all([0, 1 << 20].map(run)).await;
}
