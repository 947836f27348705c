//! How nodes stop by themselves or are shut down. Checks that a fault explains every failure, and
//! that a start fails only because of a damaged disk.

use super::disk::run;
use super::machine::{Life, StoreFault};
use super::marks::Mark;
use super::plan::Knob;
use super::schedule::{MS, Time};
use super::world::{What, World};
use crate::call::reply::reply;
use crate::consensus::node::event::Event;
use crate::consensus::replica::input::Stop;
use crate::error::{Error, StorageError};
use crate::runtime::cluster::leave::Inquiry;
use crate::storage::vfs::is_full;
use crate::testing::vfs::Fault;
use crate::testing::vfs::state::os_error;
use crate::types::NodeId;

/// Why a node stops.
pub(super) enum Cause {
    /// A file could not be written or read.
    Files(Error),
    /// The backup that a committed entry restores is missing or damaged.
    BackupLost(Error),
    /// The Store failed. Also contains the injected fault, if that caused the failure.
    Store(Error, Option<StoreFault>),
    /// The node itself found the error.
    Node(Error),
}

/// Why a node does not start.
pub(super) enum Refusal {
    /// Opening the disk or creating the node fails.
    Files(Error),
    /// The oracle expects other contents on the disk. `explained` is set if the damage is in the
    /// last write, where it looks like a write that a power loss has torn.
    Contents { what: String, explained: bool },
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        Self::Files(error)
    }
}

impl Cause {
    /// Classifies a failure that occurred during the restore of a backup.
    pub(super) fn of_backup(self) -> Self {
        match self {
            Self::Files(e @ Error::Storage(StorageError::Corrupt { .. })) => Self::BackupLost(e),
            other => other,
        }
    }

    fn error(&self) -> &Error {
        match self {
            Self::Files(e) | Self::BackupLost(e) | Self::Store(e, _) | Self::Node(e) => e,
        }
    }

    /// The error as text, without the remedy, which is for real nodes.
    fn reason(&self) -> String {
        match self.error() {
            Error::StoreFailed { index, reason, .. } => {
                format!("its Store failed at index {index}: {reason}")
            }
            error => error.to_string(),
        }
    }

    /// The fault that explains this failure. None if no fault was planned for this disk or Store.
    fn explained(&self, armed: Option<Knob>) -> Option<Mark> {
        match self {
            Self::Files(Error::Storage(StorageError::Io { source, .. })) => match armed? {
                Knob::DiskFull => is_full(source).then_some(Mark::DiskFullStops),
                Knob::DiskError => (source.raw_os_error() == os_error(Fault::Io).raw_os_error())
                    .then_some(Mark::DiskErrorStops),
                _ => None,
            },
            Self::Store(_, Some(StoreFault::Fail)) => Some(Mark::StoreErrorStops),
            Self::Store(_, Some(StoreFault::Panic)) => Some(Mark::StorePanicStops),
            Self::Files(_) | Self::BackupLost(_) | Self::Store(_, None) | Self::Node(_) => None,
        }
    }

    fn is_damage(&self) -> bool {
        matches!(self, Self::Files(Error::Storage(StorageError::Corrupt { .. })))
    }

    /// Whether the disk lacks entries or a backup that the node has acknowledged. A running node
    /// fails with `Contract` only if its log lacks such entries (H10).
    fn is_acknowledged_loss(&self) -> bool {
        matches!(self, Self::BackupLost(_) | Self::Node(Error::Storage(StorageError::Contract(_))))
    }
}

impl World {
    /// A node has stopped by itself because of a failure, so its process ends.
    pub(super) fn stopped(&mut self, id: NodeId, cause: &Cause) {
        let reason = cause.reason();
        self.note(|| format!("node {id} stops: {reason}"));
        if self.at(id).rolled_back && cause.is_acknowledged_loss() {
            // A heartbeat or an entry of the leader has shown that the copy is incomplete.
            return self.replace_rolled_back_disk(id);
        }
        if matches!(cause, Cause::Node(error) if self.stops_at_newer_entry(id, error)) {
            return;
        }
        // An unused cluster takes the program version of the members that answer (R22).
        if matches!(cause, Cause::Node(Error::Config { field: "program_version", .. }))
            && let Some(running) = self.machines[&id].process()
            && running.program_version < self.oracle.raises.before_use()
        {
            self.at(id).vfs = self.at(id).vfs.duplicate();
            self.end_process(id);
            return self.restart_later(id);
        }
        let armed = self.nemesis.armed.get(&id).copied();
        let fault = cause.explained(armed);
        let rotten = self.nemesis.rotten.contains(&id) && cause.is_damage();
        assert!(
            fault.is_some() || rotten,
            "node {id} stops without a fault that explains it (armed: {armed:?}): {reason}"
        );
        let m = self.at(id);
        m.vfs = m.vfs.duplicate();
        m.full = matches!(fault, Some(Mark::DiskFullStops));
        self.end_process(id);
        if let Some(mark) = fault {
            self.hit(mark);
            self.restart_later(id);
        } else {
            self.hit(Mark::RotRefused);
            self.lose_disk(id);
        }
    }

    /// A node does not start. Only a flipped bit can explain that.
    pub(super) fn refused_start(&mut self, id: NodeId, refusal: &Refusal) {
        if let Refusal::Files(error) = refusal
            && self.needs_upgrade(id, error)
        {
            return;
        }
        let (what, explained) = match refusal {
            Refusal::Files(e @ Error::Storage(storage)) => {
                use StorageError::{Corrupt, Foreign, StoreLost};
                (
                    e.to_string(),
                    matches!(storage, Corrupt { .. } | Foreign { .. } | StoreLost { .. }),
                )
            }
            Refusal::Files(e) => (e.to_string(), matches!(e, Error::DataDir { .. })),
            Refusal::Contents { what, explained } => (what.clone(), *explained),
        };
        // An older copy of a disk comes with an empty Store.
        let store_lost =
            matches!(refusal, Refusal::Files(Error::Storage(StorageError::StoreLost { .. })));
        if self.at(id).rolled_back && store_lost {
            return self.replace_rolled_back_disk(id);
        }
        let rotten = self.nemesis.rotten.contains(&id);
        assert!(rotten && explained, "node {id} refuses to start (rotten: {rotten}): {what}");
        let refused = matches!(refusal, Refusal::Files(_));
        self.hit(if refused { Mark::RotRefused } else { Mark::RotCostsLast });
        self.note(|| format!("node {id}: its disk is damaged: {what}"));
        // NB: the last write is lost without an error. This disk must never rejoin the cluster.
        self.lose_disk(id);
    }

    /// Begins a clean shutdown of a node.
    pub(super) fn shut_down(&mut self) {
        let Some(id) = self.leader_or_any() else { return };
        let epoch = self.at(id).epoch;
        if self.chance.fault.one_in(2) {
            return self.drain(id, epoch);
        }
        // The handover may be complete by then, or not.
        let delay = self.chance.fault.below(100 * MS);
        self.complete(id, epoch, Event::HandOver { reply: reply(None).0 });
        self.schedule.after(delay, What::Drain(id, epoch));
    }

    pub(super) fn drain(&mut self, id: NodeId, epoch: u64) {
        let faults_stopped = self.faults_stopped;
        if let Some(r) = self.alive(id, epoch).filter(|_| !faults_stopped) {
            (r.stopping, r.input.stop) = (true, Some(Stop::Drain));
            self.wake(id);
        }
    }

    /// Ends a node that is shutting down when every call is answered or its time is over.
    pub(super) fn end_drained(&mut self, id: NodeId, epoch: u64) {
        let now = self.now();
        if !self.alive(id, epoch).is_some_and(|r| r.stopping) {
            return;
        }
        let busy = self.clients.asks(id) || self.churn.asks(id) || self.serves_calls(id);
        if !self.alive(id, epoch).is_some_and(|r| r.replica.is_drained(r.clock.uptime(now), busy)) {
            return;
        }
        self.marks.hit_if(Mark::ShutDownBusy, busy);
        self.seal(id);
    }

    /// The last job of the log thread: writes what is queued, and seals the log. Everything must be
    /// there when the log is opened again, even after a power loss.
    pub(super) fn seal(&mut self, id: NodeId) {
        let leads = self.at(id).leads();
        let Some(r) = self.at(id).running() else { return };
        let mut jobs = std::mem::take(&mut r.writing);
        jobs.append(&mut r.log_queue);
        let ran = run(&mut *r.log, &jobs).and_then(|_| r.log.close());
        if let Err(error) = ran {
            return self.stopped(id, &Cause::Files(error.into()));
        }
        self.oracle.write_is_done(id, jobs.len());
        let how = self.draw_crash();
        self.crash_disk(id, how);
        self.note(|| format!("node {id} has shut down; then {how:?}"));
        self.end_process(id);
        self.at(id).sealed = true;
        self.hit(if leads { Mark::ShutDownLeader } else { Mark::ShutDownFollower });
        self.restart_later(id);
    }

    /// A removed node stays until the others know of the removal, then ends. It uses the driver's
    /// rule.
    pub(super) fn depart(&mut self, id: NodeId, epoch: u64) {
        let now = self.now();
        let (pause, election) = (self.config.heartbeat, self.config.election_timeout());
        let [pause, election] = [pause, election].map(|d| d.as_micros() as Time);
        let Some(r) = self.alive(id, epoch) else { return };
        let (Some(view), me) = (r.view.clone(), r.raft_id) else { return };
        let late = r.removed.is_some_and(|since| now >= since + 2 * election);
        let mut inquiry = Inquiry::new(me, view, r.hints.clone());
        loop {
            let addrs = inquiry.ask();
            if addrs.is_empty() {
                break;
            }
            let others: Vec<NodeId> = addrs.iter().filter_map(|a| self.listener(a)).collect();
            for at in others {
                let heard = self.net.is_open(id, at);
                let view = self.at(at).running().filter(|_| heard).and_then(|r| r.view.clone());
                view.into_iter().for_each(|theirs| inquiry.record(at, theirs));
            }
        }
        let knowing = inquiry.end();
        self.marks.hit_if(Mark::LingersForOthers, !knowing.is_enough(true));
        if knowing.is_enough(late) {
            self.marks.hit_if(Mark::LeavesBeforeAll, !knowing.is_enough(false));
            self.end_process(id);
            self.at(id).life = Life::Out;
        } else {
            let pause = if late { election } else { pause };
            self.schedule.after(pause, What::Depart(id, epoch));
        }
    }

    /// Checks that a reopened log has lost nothing if it was sealed.
    pub(super) fn check_seal(
        &mut self,
        id: NodeId,
        sealed: bool,
        survived: usize,
        tail: Option<&str>,
    ) {
        if sealed {
            assert_eq!(survived, 0, "node {id}: its log was sealed with writes under way");
            // If a bit in the seal itself has flipped, the log looks like after a crash. Nothing
            // else may cause that.
            let seal_gone = self.nemesis.rotten.contains(&id) && tail.is_some();
            assert!(seal_gone || tail.is_none(), "node {id}: {tail:?} is gone from its sealed log");
            self.hit(Mark::SealedReopened);
        }
    }
}
