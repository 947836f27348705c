//! The log thread of each machine: takes everything that is queued, writes it at once, and reports
//! it.

use super::disk_model::Write;
use super::lasting::Defect;
use super::machine::{Life, LogJob, Machine};
use super::marks::Mark;
use super::plan::Knob;
use super::stopping::Cause;
use super::world::{What, World};
use crate::consensus::node::event::Event;
use crate::error::StorageError;
use crate::storage::log::{LogBatch, LogStorage};
use crate::types::{Index, NodeId};

impl World {
    pub(super) fn log_job(&mut self, id: NodeId, job: LogJob) {
        self.oracle.write_begins(id, &job, &mut self.marks);
        if let LogJob::Append { batch, .. } = &job
            && let Some(node) = self.machines.get(&id).and_then(Machine::node)
        {
            let appended = batch.entries.iter().filter_map(|e| self.oracle.appends(e, node));
            let appended: Vec<_> = appended.collect();
            appended.iter().for_each(|change| self.change_is_appended(id, change));
        }
        let Some(r) = self.at(id).running() else { return };
        r.log_queue.push(job);
        self.start_writing(id);
    }

    /// If the log thread is idle, it takes what is queued.
    fn start_writing(&mut self, id: NodeId) {
        let mut delay = Self::around(&mut self.chance.disk, self.plan.get(Knob::DiskUs));
        if let Some(Defect::SlowSync(time)) = self.defect_of(&[id]) {
            delay = time;
        }
        let now = self.now();
        let m = self.at(id);
        delay += m.stalled_until.saturating_sub(now);
        let epoch = m.epoch;
        let Some(r) = m.running() else { return };
        if !r.writing.is_empty() || r.log_queue.is_empty() {
            return;
        }
        r.writing = std::mem::take(&mut r.log_queue);
        r.writing_since = now;
        self.schedule.after(delay, What::Written(id, epoch));
    }

    /// The log thread finishes its write. The real log is written at this moment.
    pub(super) fn written(&mut self, id: NodeId, epoch: u64) {
        let now = self.now();
        let m = self.at(id);
        let wait = m.paused_until.max(m.stalled_until);
        let Some(r) = self.alive(id, epoch) else { return };
        if wait > now {
            return self.schedule.at(wait, What::Written(id, epoch));
        }
        let jobs = std::mem::take(&mut r.writing);
        let ran = run(&mut *r.log, &jobs);
        self.stats.syncs += 1;
        match ran {
            Ok(last) => {
                let truncated = self.oracle.write_is_done(id, jobs.len());
                self.marks.hit_if(Mark::Truncated, truncated);
                if self.nemesis.crashes_after_write(&mut self.chance.fault) {
                    self.hit(Mark::CrashAfterWrite);
                    self.crash(id, super::life::Crash::Power);
                    return;
                }
                if let Some(number) = last {
                    // The event loop gets the report a little later.
                    self.complete(id, epoch, Event::Persisted { number });
                }
                self.start_writing(id);
            }
            Err(error) => self.stopped(id, &Cause::Files(error.into())),
        }
    }

    /// The real log reads entries back. Until the faults are healed, a few reads fail.
    pub(super) fn read_back(&mut self, id: NodeId, epoch: u64, from: Index) {
        if !self.faults_stopped && self.chance.fault.one_in(16) {
            let damaged = self.chance.fault.one_in(2);
            let read = damaged.then(Vec::new).ok_or("the simulator lets this read fail".to_owned());
            return self.complete(id, epoch, Event::LogRead(from, read));
        }
        let Some(r) = self.alive(id, epoch) else { return };
        let read = r.log.read_back(from).map_or(Ok(Vec::new()), |read| read());
        // The file layer may have an injected fault.
        if from > r.replica.node().inspect().compacted
            && !matches!(read, Err(StorageError::Io { .. }))
        {
            let first = read.iter().flatten().next().map(|entry| (entry.index, Some(entry.term)));
            let expected = Some((from, r.replica.node().term_at(from)));
            assert_eq!(first, expected, "R28: node {id} reads another entry back");
            self.hit(Mark::ReadBack);
        }
        self.complete(id, epoch, Event::LogRead(from, read.map_err(|error| error.to_string())));
    }

    /// Whether a write has been pending for far longer than a node accepts (R12).
    pub(super) fn is_stalled(&self, id: NodeId) -> bool {
        // A paused node does not tick, so it cannot measure the stall.
        let pauses = self.plan.get(Knob::Pause) > 0;
        let Some(m) = self.machines.get(&id).filter(|_| !pauses) else { return false };
        let Life::Running(r) = &m.life else { return false };
        let writes = r.writing.iter().any(|job| match job {
            LogJob::Append { batch, .. } => !batch.is_empty(),
            LogJob::Compact(_) => false,
        });
        writes && r.writing_since + 5 * m.tick < self.now()
    }

    /// The power fails during a write, so only some of the file operations have taken effect.
    pub(super) fn tear_write(&mut self, id: NodeId) {
        let nth = 1 + self.chance.fault.below(4);
        let m = self.at(id);
        let vfs = m.vfs.clone();
        let Some(r) = m.running().filter(|r| !r.writing.is_empty()) else { return };
        vfs.fail_at(nth, crate::testing::vfs::Fault::PowerOff);
        let jobs = std::mem::take(&mut r.writing);
        if run(&mut *r.log, &jobs).is_err() {
            self.hit(Mark::CrashInWrite);
        } else {
            // The write was complete before the power failed.
            vfs.disarm();
            self.oracle.write_is_done(id, jobs.len());
        }
    }

    pub(super) fn retain(&mut self, id: NodeId, epoch: u64, keep: Index) {
        let sending = self.transfers.in_use(id);
        let stalled_until = self.at(id).stalled_until;
        if stalled_until > self.now() {
            return self.schedule.at(stalled_until, What::Retain(id, epoch, keep));
        }
        let Some(r) = self.alive(id, epoch) else { return };
        // NB: if a file cannot be removed, the next compaction tries again.
        let _ = r.snapshots.retain(keep, |index| sending.contains(&index));
    }
}

/// Runs one set of jobs, as the log thread does. Returns the number of the last batch.
pub(super) fn run(log: &mut dyn LogStorage, jobs: &[LogJob]) -> Result<Option<u64>, StorageError> {
    let mut batches: Vec<LogBatch> = Vec::new();
    let mut last = None;
    for job in jobs {
        match job {
            LogJob::Append { number, batch } => {
                last = Some(*number);
                if !batch.is_empty() {
                    batches.push(batch.clone());
                }
            }
            LogJob::Compact(through) => {
                if !batches.is_empty() {
                    log.append(&batches)?;
                    batches.clear();
                }
                log.compact(*through)?;
            }
        }
    }
    if !batches.is_empty() {
        log.append(&batches)?;
    }
    Ok(last)
}

impl From<&LogJob> for Write {
    fn from(job: &LogJob) -> Self {
        match job {
            LogJob::Append { batch, .. } => Self::Batch(batch.clone()),
            LogJob::Compact(through) => Self::Compact(*through),
        }
    }
}
