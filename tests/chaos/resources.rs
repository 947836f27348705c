//! Samples the resource usage and the role of each node during a run.
//!
//! File descriptors are classified by purpose using `/proc`. Each class has its own limit
//! ([`limits`]), derived from the configuration.
//!
//! Between fork and exec, a new process still shows all descriptors and the memory of this program.
//! So a sample counts only while the process runs the node binary.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use support::client::Client;
use tokio::time::{sleep, timeout};

use crate::clients::PER_NODE;
use crate::cluster::Place;
use crate::machine::Database;
use crate::proxy::Pids;
use crate::replicas::is_alarm;

const BETWEEN: Duration = Duration::from_millis(150);
/// Status timeout. A slower node is paused or busy, and the next sample tries again.
const STATUS: Duration = Duration::from_millis(300);
/// The state code of a listening socket in `/proc/net/tcp`.
const LISTEN: &str = "0A";

/// Resource usage of a node: a sample, the peak over a run, or a limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Peak {
    /// Resident memory in bytes.
    pub(crate) resident: u64,
    /// Bytes of the data directory.
    pub(crate) disk: u64,
    pub(crate) descriptors: Descriptors,
}

/// Open file descriptors, by purpose.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Descriptors {
    /// Connections that other nodes opened.
    pub(crate) raft_in: u64,
    /// Connections to other nodes.
    pub(crate) raft_out: u64,
    /// Connections of HTTP clients.
    pub(crate) http: u64,
    /// Sockets that `/proc/net/tcp` does not list: new ones, reset ones that are not yet closed,
    /// and a few that are not TCP.
    pub(crate) loose: u64,
    /// Files of the data directory, and the log.
    pub(crate) files: u64,
    /// Listeners, and descriptors of the runtime.
    pub(crate) other: u64,
}

/// The resource limits for each node in a cluster of `nodes` nodes.
///
/// A node opens up to four connections per peer: two message lanes, one for forwarded requests, and
/// sometimes one for a snapshot. Outgoing connections may exist in two generations: a broken one
/// that is being closed, and its replacement. Incoming ones may exist in three: a link that
/// delivers late keeps an abandoned one alive, beside the current one and the next. A broken
/// connection briefly counts as `loose`, at worst all of them at once.
///
/// HTTP connections come from the clients (one each), the sampler and status requests. A paused
/// node finds several generations of them in its accept queue. Files are the three standard
/// streams, the lock, the directory, some log segments that are being written, read or removed, and
/// a snapshot to or from each peer.
///
/// The state is a few hundred KiB, a log segment 256 KiB.
///
/// A database also keeps the idempotency keys, and grows while a view is open. SQLite has a WAL of
/// up to 64 MiB, its index, and two files for each connection: those of 16 reads, the writer, a
/// restore, and three views of the library. redb opens its file twice.
pub(crate) fn limits(nodes: usize, database: Option<Database>) -> Peak {
    let (database_mib, database_files) = match database {
        None => (0, 0),
        Some(Database::Sqlite) => (8 + 64, 1 + 2 * (16 + 5)),
        Some(Database::Redb) => (32, 2),
    };
    const PER_PEER: u64 = 2 + 1 + 1;
    let peers = nodes.saturating_sub(1) as u64;
    let (raft_in, raft_out) = (3 * PER_PEER * peers, 2 * PER_PEER * peers);
    let descriptors = Descriptors {
        raft_in,
        raft_out,
        http: 8 * (PER_NODE as u64 + 2),
        loose: 8 + raft_in + raft_out,
        files: 12 + 2 * peers + database_files,
        other: 16,
    };
    Peak { resident: 96 << 20, disk: (8 + database_mib) << 20, descriptors }
}

impl Peak {
    /// The field-wise maximum.
    fn max(self, other: Self) -> Self {
        let (a, b) = (self.descriptors, other.descriptors);
        Self {
            resident: self.resident.max(other.resident),
            disk: self.disk.max(other.disk),
            descriptors: Descriptors {
                raft_in: a.raft_in.max(b.raft_in),
                raft_out: a.raft_out.max(b.raft_out),
                http: a.http.max(b.http),
                loose: a.loose.max(b.loose),
                files: a.files.max(b.files),
                other: a.other.max(b.other),
            },
        }
    }

    /// Whether no field exceeds its limit.
    pub(crate) fn is_within(self, limits: Self) -> bool {
        self.max(limits) == limits
    }
}

impl fmt::Display for Peak {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mib = |bytes: u64| bytes as f64 / f64::from(1 << 20);
        let (resident, disk, d) = (mib(self.resident), mib(self.disk), self.descriptors);
        write!(
            f,
            "{resident:.0} MiB resident, {disk:.1} MiB disk, descriptors: {} from peers, {} to \
             peers, {} http, {} loose, {} files, {} other",
            d.raft_in, d.raft_out, d.http, d.loose, d.files, d.other
        )
    }
}

/// The results of sampling over a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Seen {
    pub(crate) peak: Peak,
    pub(crate) samples: u64,
    /// The observed leader of each term.
    pub(crate) leaders: BTreeMap<u64, u64>,
    /// A description of each observation of two leaders in one term.
    pub(crate) rivals: Vec<String>,
    /// The first health text that reported a difference between replicas.
    pub(crate) difference: Option<String>,
}

impl Seen {
    /// How often leadership went to another node.
    pub(crate) fn leader_changes(&self) -> usize {
        let ids: Vec<_> = self.leaders.values().collect();
        ids.windows(2).filter(|w| w[0] != w[1]).count()
    }
}

/// Samples the nodes until `stop` fires. `program` is the path of their binary.
/// Publishes the number of leader changes in `changes`.
pub(crate) async fn watch(
    nodes: Vec<Place>,
    program: PathBuf,
    pids: Pids,
    changes: Arc<AtomicUsize>,
    mut stop: tokio::sync::oneshot::Receiver<()>,
) -> Seen {
    let mut seen = Seen::default();
    let mut clients: Vec<_> = nodes.iter().map(|n| Client::new(n.http.as_str())).collect();
    while stop.try_recv() == Err(tokio::sync::oneshot::error::TryRecvError::Empty) {
        for (node, client) in nodes.iter().zip(&mut clients) {
            let pid = pids.lock().unwrap_or_else(PoisonError::into_inner).get(&node.id).copied();
            // Dead nodes use only disk space. Paused nodes do not answer the status request.
            if let Some(used) = pid.and_then(|pid| node.sample(pid, &program)) {
                seen.peak = seen.peak.max(used);
                seen.samples += 1;
            }
            seen.peak.disk = seen.peak.disk.max(size(&node.data));
            let Ok(Ok(status)) = timeout(STATUS, client.status()).await else { continue };
            if let Some(health) = status["health"].as_str().filter(|text| is_alarm(text)) {
                seen.difference.get_or_insert_with(|| format!("node {}: {health}", node.id));
            }
            if status["role"] == "leader" {
                let term = status["term"].as_u64().unwrap_or(0);
                let known = *seen.leaders.entry(term).or_insert(node.id);
                if known != node.id {
                    seen.rivals.push(format!("{known} and {} both lead term {term}", node.id));
                }
            }
        }
        changes.store(seen.leader_changes(), Ordering::Relaxed);
        sleep(BETWEEN).await;
    }
    seen
}

impl Place {
    /// Measures memory and descriptors. None unless the process runs the node binary both before
    /// and after the measurement.
    fn sample(&self, pid: u32, program: &Path) -> Option<Peak> {
        let runs = || is_same(Path::new(&format!("/proc/{pid}/exe")), program);
        if !runs() {
            return None;
        }
        let descriptors = self.descriptors(pid)?;
        let used = Peak { resident: resident(pid)?, disk: 0, descriptors };
        runs().then_some(used)
    }

    fn descriptors(&self, pid: u32) -> Option<Descriptors> {
        let open = Path::new(&format!("/proc/{pid}/fd")).read_dir().ok()?;
        let links: Vec<_> = open
            .flatten()
            .filter_map(|d| Some(d.path().read_link().ok()?.to_string_lossy().into_owned()))
            .collect();
        let sockets = sockets(pid)?;
        let (raft, http) = (port(&self.listen), port(&self.http));
        let mut d = Descriptors::default();
        for link in links {
            let inode = link.strip_prefix("socket:[").and_then(|rest| rest.strip_suffix(']'));
            let kind = match inode.map(|inode| sockets.get(inode)) {
                None if link.starts_with('/') => &mut d.files,
                None => &mut d.other,
                Some(None) => &mut d.loose,
                Some(Some(s)) if s.listens => &mut d.other,
                Some(Some(s)) if Some(s.local) == raft => &mut d.raft_in,
                Some(Some(s)) if Some(s.local) == http => &mut d.http,
                Some(Some(s)) if self.peers.iter().any(|p| port(p) == Some(s.remote)) => {
                    &mut d.raft_out
                }
                Some(Some(_)) => &mut d.other,
            };
            *kind += 1;
        }
        Some(d)
    }
}

/// One row of `/proc/net/tcp`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Socket {
    pub(crate) local: u16,
    pub(crate) remote: u16,
    listens: bool,
}

/// The TCP sockets that a process sees, by inode.
pub(crate) fn sockets(pid: u32) -> Option<HashMap<String, Socket>> {
    let table = std::fs::read_to_string(format!("/proc/{pid}/net/tcp")).ok()?;
    let socket = |line: &str| {
        let fields: Vec<_> = line.split_whitespace().collect();
        let port = |n: usize| u16::from_str_radix(fields.get(n)?.rsplit_once(':')?.1, 16).ok();
        let listens = *fields.get(3)? == LISTEN;
        let socket = Socket { local: port(1)?, remote: port(2)?, listens };
        Some(((*fields.get(9)?).to_owned(), socket))
    };
    Some(table.lines().skip(1).filter_map(socket).collect())
}

fn port(addr: &str) -> Option<u16> {
    addr.rsplit_once(':')?.1.parse().ok()
}

fn is_same(one: &Path, other: &Path) -> bool {
    let id = |path: &Path| path.metadata().ok().map(|m| (m.dev(), m.ino()));
    id(one).is_some_and(|one| Some(one) == id(other))
}

fn resident(pid: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    Some(line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()? << 10)
}

/// Total size of the files in a directory, in bytes. Skips files that vanish during the scan.
fn size(dir: &Path) -> u64 {
    let Ok(entries) = dir.read_dir() else { return 0 };
    let sizes = entries.flatten().filter_map(|entry| {
        let kind = entry.file_type().ok()?;
        if kind.is_dir() { Some(size(&entry.path())) } else { Some(entry.metadata().ok()?.len()) }
    });
    sizes.sum()
}
