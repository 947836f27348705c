//! One machine: its disk, and the node that runs on it, if any.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::clocks::Clock;
use super::plan::{Knob, Plan};
use super::schedule::Time;
use super::slow_snapshots::SlowSnapshot;
use crate::config::Config;
use crate::consensus::node::Node;
use crate::consensus::node::effect::Job;
use crate::consensus::replica::Replica;
use crate::consensus::replica::input::Input;
use crate::consensus::replica::job_queue::JobQueue;
use crate::consensus::replica::suspects::{Cause, Note, Suspects};
use crate::error::Error;
use crate::runtime::cluster::discovery::Search;
use crate::runtime::driver::data_dir::{Opened, Storage};
use crate::runtime::host::addresses::KnownAddresses;
use crate::runtime::host::boot_counters::BootCounters;
use crate::status::Status;
use crate::status::comparison::Replicas;
use crate::storage::log::LogStorage;
use crate::storage::log::wal::{Wal, WalOptions};
use crate::storage::snapshot::dir::SnapshotDir;
use crate::store::Store;
use crate::testing::vfs::FaultyVfs;
use crate::types::{Incarnation, Index, Membership, NodeId, Position, RaftId};

pub(super) const DATA: &str = "/data";
const SNAPSHOTS: &str = "/data/snapshots";

/// A job for the log thread.
#[derive(Debug)]
pub(super) enum LogJob {
    Append { number: u64, batch: crate::storage::log::LogBatch },
    Compact(Position),
}

/// A running node, with everything that a crash ends.
pub(super) struct Running {
    pub(super) replica: Replica,
    pub(super) input: Input,
    pub(super) clock: Clock,
    /// When the timer of the event loop fires next.
    pub(super) timer: Option<Time>,
    /// The snapshot from which the node started instead of the one that its log names.
    pub(super) starts_from: Option<Position>,
    pub(super) raft_id: RaftId,
    pub(super) program_version: u32,
    pub(super) snapshots: SnapshotDir,
    pub(super) boot_counters: BootCounters,
    /// Whether a turn of the event loop is scheduled.
    pub(super) woken: bool,
    pub(super) log: Box<dyn LogStorage>,
    pub(super) log_queue: Vec<LogJob>,
    /// The jobs that the log thread is working on.
    pub(super) writing: Vec<LogJob>,
    /// When the log thread began with them.
    pub(super) writing_since: Time,
    pub(super) store: Box<dyn Store>,
    pub(super) jobs: JobQueue,
    /// The job that the Store is working on.
    pub(super) job: Option<Job>,
    /// When it began with that job.
    pub(super) job_began: Time,
    pub(super) suspects: Suspects,
    /// The index that the Store has applied since the process started.
    pub(super) applied: Index,
    /// How many captured snapshots are being written to disk.
    pub(super) captures: u64,
    pub(super) slow: SlowSnapshot,
    /// The fault to inject into the next call of the Store.
    pub(super) store_fault: Option<StoreFault>,
    /// The membership that determines which peers the node reaches, and where.
    pub(super) view: Option<Membership>,
    /// The addresses that peers have announced.
    pub(super) hints: KnownAddresses,
    /// The addresses that the node was started with.
    pub(super) seeds: Vec<String>,
    /// Decides when the node runs discovery.
    pub(super) search: Search,
    pub(super) next_discovery: Time,
    /// When the node learned that it was removed.
    pub(super) removed: Option<Time>,
    /// The last status that the node has published.
    pub(super) status: Status,
    pub(super) replicas: Replicas,
    /// Whether a clean shutdown has begun.
    pub(super) stopping: bool,
    /// Whether the node was told that its disk is nearly full.
    pub(super) lacks_space: bool,
}

impl Running {
    /// Every job that the node has emitted and the Store has not finished.
    pub(super) fn pending_jobs(&self) -> impl Iterator<Item = &Job> {
        self.job.iter().chain(self.jobs.iter()).chain(self.replica.held_jobs())
    }

    /// Whether the record of a received snapshot is on its way to the disk.
    pub(super) fn is_recording_install(&self) -> bool {
        self.writing.iter().chain(&self.log_queue).any(|job| match job {
            LogJob::Append { batch, .. } => batch.snapshot.is_some_and(|s| s.installing),
            LogJob::Compact(_) => false,
        })
    }
}

/// A fault that is injected into a Store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StoreFault {
    Fail,
    Panic,
}

impl StoreFault {
    /// How the replica must classify this fault.
    pub(super) fn cause(self) -> Cause {
        match self {
            Self::Fail => Cause::Other,
            Self::Panic => Cause::Bug,
        }
    }
}

/// The state of a machine.
#[derive(Default)]
pub(super) enum Life {
    Running(Box<Running>),
    /// No process is running.
    #[default]
    Down,
    /// The machine has an empty disk and asks to join.
    Joining,
    /// The disk was lost or damaged, or the node was removed. The machine comes back with an empty
    /// disk when no other node counts on the old one any more.
    Out,
}

#[derive(Default)]
pub(super) struct Machine {
    pub(super) id: NodeId,
    pub(super) vfs: FaultyVfs,
    pub(super) life: Life,
    /// The number of the current process. Anything that was planned for an earlier process is
    /// dropped.
    pub(super) epoch: u64,
    /// The number of the current disk.
    pub(super) generation: u64,
    /// The raft id that the cluster gave to this disk.
    pub(super) raft_id: Option<RaftId>,
    /// The disk is new, so a durable Store must be empty, too.
    pub(super) wiped: bool,
    /// How often this disk was started.
    pub(super) boots: u64,
    /// An older copy of the disk, with the generation of the disk that was copied.
    pub(super) backup: Option<(u64, FaultyVfs)>,
    /// The disk is such a copy, and no node has noticed it yet.
    pub(super) rolled_back: bool,
    /// The log was sealed and has not been opened since.
    pub(super) sealed: bool,
    /// A full disk has stopped the node, and is still full at the next start.
    pub(super) full: bool,
    /// A bit of the disk has flipped.
    pub(super) rotten: bool,
    /// The disk is lost, and the machine should become a member again with another one.
    pub(super) lost: bool,
    /// The records that the last failure of the Store has left on the disk.
    pub(super) notes: Vec<Note>,
    /// The highest index of a command that any Store has applied from this disk.
    pub(super) ever_applied: Index,
    /// When the last process ended.
    pub(super) ended: Time,
    pub(super) paused_until: Time,
    pub(super) stalled_until: Time,
    pub(super) store_hangs_until: Time,
    /// The length of a tick in microseconds.
    pub(super) tick: Time,
    /// The newest protocol version that its program speaks.
    pub(super) speaks: u32,
    /// The newest protocol version of all programs that it has run.
    pub(super) has_spoken: u32,
}

/// The incarnation of a machine's disk.
pub(super) fn incarnation(id: NodeId, generation: u64) -> Incarnation {
    Incarnation::from_u128(u128::from(id) << 64 | u128::from(generation) << 32 | 0x77)
}

pub(super) fn addr(id: NodeId, moves: u64) -> String {
    format!("n{id}:{}", moves + 1)
}

/// The common configuration of all nodes in a plan.
pub(super) fn config(plan: &Plan) -> Config {
    let dead = Some(plan.get(Knob::RemoveDead));
    Config {
        snapshot_entries: plan.get(Knob::SnapshotEntries),
        snapshot_trailing_entries: plan.get(Knob::Trailing),
        max_size_per_msg: plan.get(Knob::MessageBytes),
        max_inflight_msgs: plan.get(Knob::Inflight) as usize,
        max_apply_lag: plan.get(Knob::ApplyLag),
        auto_promote: plan.get(Knob::AutoPromote) > 0,
        remove_dead_after: dead.filter(|s| *s > 0).map(Duration::from_secs),
        ..Config::default()
    }
}

/// The configuration of one machine. Its limits may differ from those of the others.
pub(super) fn config_of(plan: &Plan, id: NodeId) -> Config {
    let all = config(plan);
    if plan.get(Knob::Unequal) == 0 || id.is_multiple_of(2) {
        return all;
    }
    Config {
        max_size_per_msg: if all.max_size_per_msg > 300 { 1 } else { 65_536 },
        max_inflight_msgs: if all.max_inflight_msgs > 8 { 1 } else { 64 },
        max_entry_size: 1,
        snapshot_entries: all.snapshot_entries * 3,
        snapshot_trailing_entries: 0,
        ..all
    }
}

impl Machine {
    pub(super) fn new(id: NodeId, tick: Time, speaks: u32) -> Self {
        Self { id, wiped: true, tick, speaks, has_spoken: speaks, ..Self::default() }
    }

    pub(super) fn running(&mut self) -> Option<&mut Running> {
        match &mut self.life {
            Life::Running(r) => Some(r),
            Life::Down | Life::Joining | Life::Out => None,
        }
    }

    pub(super) fn process(&self) -> Option<&Running> {
        match &self.life {
            Life::Running(r) => Some(r),
            Life::Down | Life::Joining | Life::Out => None,
        }
    }

    pub(super) fn node(&self) -> Option<&Node> {
        Some(self.process()?.replica.node())
    }

    pub(super) fn is_up(&self) -> bool {
        matches!(self.life, Life::Running(_))
    }

    pub(super) fn leads(&self) -> bool {
        self.node().is_some_and(|n| n.inspect().leads)
    }

    pub(super) fn incarnation(&self) -> Incarnation {
        incarnation(self.id, self.generation)
    }

    /// Opens the log and the snapshots on the disk with the same code as a real node.
    pub(super) fn open(&self, plan: &Plan) -> Result<Opened, Error> {
        Opened::open(self.storage(plan)?, self.id)
    }

    pub(super) fn storage(&self, plan: &Plan) -> Result<Storage, Error> {
        let vfs = Arc::new(self.vfs.clone());
        let segment_size = plan.get(Knob::SegmentKib).max(1) << 10;
        let options = WalOptions { segment_size, prepare_ahead: false };
        let log = Wal::open(vfs.clone(), Path::new(DATA), options)?.speaking(self.speaks);
        let snapshots = SnapshotDir::open(vfs, SNAPSHOTS)?;
        Ok(Storage { log: Box::new(log), snapshots, dir: DATA.into() })
    }
}
