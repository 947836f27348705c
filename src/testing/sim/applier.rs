//! The apply task of each machine with the real Store: it applies, queries, captures and installs
//! in the order in which the node has emitted these jobs.

use std::collections::BTreeSet;
use std::io::Cursor;
use std::time::Duration;

use super::caller::Caller;
use super::comparison;
use super::machine::{Life, StoreFault};
use super::marks::Mark;
use super::plan::Knob;
use super::schedule::{MS, Time};
use super::stopping::Cause;
use super::subject::{DIGEST, mix};
use super::world::{What, World};
use crate::base::rng::Rng;
use crate::consensus::node::effect::{Committed, Job};
use crate::consensus::node::envelope::marked_commands;
use crate::consensus::node::event::{Applied, ComparisonEvent, Event, Read, SnapshotEvent, Work};
use crate::consensus::replica::batch::{Answers, Batch, Panic, answer, examine};
use crate::consensus::replica::job_queue::skip_covered;
use crate::consensus::replica::whole_state::{check_restore, check_sync};
use crate::error::Error;
use crate::runtime::driver::applier::capture::write_snapshot;
use crate::store::Store;
use crate::store::skipping::resumes;
use crate::store::stream::{Capture, Snapshot};
use crate::testing::contain::last_place;
use crate::testing::text::{shown, shown_all};
use crate::types::{Membership, NodeId, Position, SnapshotMeta};

/// The result of a call of the Store, for its node.
type Ended = Result<(), Cause>;

/// A view of a Store that is not on disk yet.
#[derive(Debug)]
pub(super) struct View(Position, Membership, Capture);

impl World {
    pub(super) fn queue_jobs(&mut self, id: NodeId, epoch: u64, jobs: Vec<Job>) {
        let Some(r) = self.alive(id, epoch).filter(|_| !jobs.is_empty()) else { return };
        let expected = r.jobs.iter().count() + jobs.len();
        let mut events = Vec::new();
        let keep_from = r.jobs.push(jobs).finish(|event| events.push(event));
        let is_shorter = r.jobs.iter().count() < expected;
        self.marks.hit_if(Mark::JobsSuperseded, is_shorter);
        events.into_iter().for_each(|event| self.complete(id, epoch, event));
        if let Some(keep_from) = keep_from {
            self.hit(Mark::RestoreSuperseded);
            self.schedule.after(MS, What::Retain(id, epoch, keep_from));
        }
        self.start_store(id);
    }

    fn start_store(&mut self, id: NodeId) {
        self.check_slow_snapshot(id);
        let delay = Self::around(&mut self.chance.disk, self.plan.get(Knob::StoreUs));
        let per_command = if self.faults_stopped { 0 } else { self.plan.get(Knob::CommandUs) };
        let now = self.now();
        let Some(m) = self.machines.get_mut(&id) else { return };
        let earliest = m.store_hangs_until.max(m.paused_until);
        let epoch = m.epoch;
        let Some(r) = m.running().filter(|r| r.job.is_none() && !r.jobs.is_empty()) else { return };
        r.job = r.jobs.pop(&self.config);
        r.job_began = now;
        let commands = match &r.job {
            Some(Job::Apply(entries)) => {
                entries.iter().flat_map(|e| marked_commands(&e.data)).count()
            }
            _ => 0,
        };
        let done = now + delay + per_command * commands as Time;
        if per_command > 0 {
            self.slow_until = self.slow_until.max(done);
        }
        self.schedule.at(done.max(earliest), What::Stored(id, epoch));
    }

    pub(super) fn stored(&mut self, id: NodeId, epoch: u64) {
        let now = self.now();
        let m = self.at(id);
        let until: Time = m.store_hangs_until.max(m.paused_until);
        let Some(r) = self.alive(id, epoch) else { return };
        if until > now {
            return self.schedule.at(until, What::Stored(id, epoch));
        }
        let ended = match r.job.take() {
            Some(Job::Apply(entries)) => self.apply(id, epoch, entries),
            Some(Job::Query(reads)) => self.query(id, reads),
            Some(Job::Capture { position, membership, may_decline }) => {
                self.capture(id, position, *membership, may_decline)
            }
            Some(Job::Install { meta }) => self.install(id, epoch, &meta),
            Some(Job::Sync { position }) => self.sync_store(id, epoch, position),
            Some(Job::Replace { index, backup }) => {
                self.restore_backup(id, epoch, index, backup).map_err(Cause::of_backup)
            }
            Some(Job::Digest { round, may_decline }) => {
                self.digest(id, epoch, round, may_decline);
                Ok(())
            }
            Some(Job::Keep { .. }) => {
                self.complete(id, epoch, Event::Comparison(ComparisonEvent::Kept(true)));
                Ok(())
            }
            Some(Job::Initialize { .. }) => unreachable!("only a hosted group has such an entry"),
            Some(Job::DropBackups { below }) => {
                // NB: if a file cannot be removed, the next start tries again.
                let _ = r.snapshots.drop_backups(below);
                Ok(())
            }
            None => Ok(()),
        };
        match ended {
            Ok(()) => self.start_store(id),
            Err(cause) => self.stopped(id, &cause),
        }
        self.collect(id);
    }

    fn apply(&mut self, id: NodeId, epoch: u64, mut entries: Vec<Committed>) -> Ended {
        let skip = BTreeSet::new();
        let now = self.now();
        let mut rest = entries.as_mut_slice();
        while let Some(first) = rest.first().map(|entry| entry.index) {
            let Some(m) = self.machines.get_mut(&id) else { break };
            let Life::Running(r) = &mut m.life else { break };
            if r.jobs.covers(first) {
                let left = rest.len();
                skip_covered(entries.drain(entries.len() - left..));
                break;
            }
            let resumes = resumes(&*r.store);
            let most = if resumes { 1 } else { r.suspects.batch_len(rest) };
            let allowed = rest.get(..most).unwrap_or_default();
            let mut batch = Batch::new(allowed, &skip, r.applied, 0).map_err(Cause::Node)?;
            batch.mark(&BTreeSet::new(), resumes || r.suspects.splits(first));
            if let Some(notes) = r.suspects.during(first, batch.last) {
                (m.notes, r.suspects.notes) = (notes.clone(), notes);
            }
            // A call without commands cannot make the Store fail.
            let given = !batch.proposals.is_empty();
            let store_fault = if given { r.store_fault.take() } else { None };
            let (counts, last) = (batch.counts.to_vec(), batch.last);
            let took = Duration::from_micros(now - std::mem::replace(&mut r.job_began, now));
            let work = Work { commands: batch.proposals.len(), took };
            let entries = rest.iter().take(counts.len()).map(|entry| entry.index);
            self.oracle.emitted(id, entries, &batch, &mut self.marks);
            self.timers.check(&batch.proposals);
            let answers = match store_fault {
                Some(StoreFault::Panic) => Err(Box::new("injected fault") as Box<_>),
                Some(StoreFault::Fail) => Ok(vec![Err(Error::fatal("injected fault"))]),
                None => {
                    let wrong =
                        self.divergence.as_mut().and_then(|d| d.spoil(id, &batch.proposals));
                    call_store(&self.caller, id, &mut *r.store, &batch, wrong)
                }
            };
            let blame = blame(&batch, &answers);
            let (answers, failure) = examine(&batch.proposals, answers);
            // The replies to the first part of a resumed entry are lost. Later ones show its effect.
            if failure.is_none() && self.divergence.is_none() && !resumes {
                self.oracle.answered(id, &batch, &answers, &mut self.marks);
            }
            drop(batch);
            let failed = failure.as_ref().map(|failed| failed.failure.first);
            answer(rest, &counts, answers, &skip, failed);
            if let Some(failed) = failure {
                let (note, remedy) = r.suspects.failed(failed.failure, r.store.applied().is_some());
                let is_new = failed.failure.first > m.ever_applied;
                assert!(remedy.is_some() || is_new, "node {id} advises to skip an applied entry");
                self.marks.hit_if(Mark::SkipAdvised, remedy.is_none());
                m.notes = vec![note];
                let injected = store_fault.filter(|fault| fault.cause() == failed.failure.cause);
                return Err(Cause::Store(blamed(failed.into_error(remedy), &blame), injected));
            }
            (r.applied, m.ever_applied) = (last, last.max(m.ever_applied));
            if r.suspects.is_cleared_at(last) {
                (m.notes, r.suspects.notes) = (Vec::new(), Vec::new());
            }
            let replied = comparison::replied(m.speaks, &*r.store);
            r.input.completions.extend(replied);
            self.compare_state(id, "after applying commands");
            self.report_deadline(id);
            self.complete(id, epoch, Event::Applied { index: last, batch: work });
            rest = rest.get_mut(counts.len()..).unwrap_or_default();
        }
        Ok(())
    }

    fn query(&mut self, id: NodeId, reads: Vec<Read>) -> Ended {
        let Some(r) = self.machines.get_mut(&id).and_then(|m| m.running()) else { return Ok(()) };
        let index = r.applied;
        for Read { query, reply, .. } in reads {
            let Some(query) = query else {
                reply.send(Ok(Applied { index, data: Vec::new() }));
                continue;
            };
            let data = self.caller.must(id, "query", Some(&query), r.store.query(&query));
            reply.send(data.map(|data| Applied { index, data }));
        }
        Ok(())
    }

    fn capture(
        &mut self,
        id: NodeId,
        position: Position,
        membership: Membership,
        may_decline: bool,
    ) -> Ended {
        let epoch = self.at(id).epoch;
        if self.declines_capture(id, may_decline) {
            self.complete(id, epoch, Event::Snapshot(SnapshotEvent::CaptureDeclined));
            return Ok(());
        }
        self.oracle.captured(position, &membership);
        let delay = Self::around(&mut self.chance.disk, 4 * self.plan.get(Knob::DiskUs))
            + self.capture_pause();
        let Some(r) = self.machines.get_mut(&id).and_then(|m| m.running()) else { return Ok(()) };
        r.applied = r.applied.max(position.index);
        match self.caller.must(id, "capture", None, r.store.capture()) {
            Ok(capture) => {
                r.captures += 1;
                let view = Box::new(View(position, membership, capture));
                self.schedule.after(delay, What::Captured(id, epoch, view));
            }
            Err(e) => self.complete(
                id,
                epoch,
                Event::Snapshot(SnapshotEvent::Failed { reason: e.to_string() }),
            ),
        }
        Ok(())
    }

    fn sync_store(&mut self, id: NodeId, epoch: u64, position: Position) -> Ended {
        let Some(r) = self.machines.get_mut(&id).and_then(|m| m.running()) else { return Ok(()) };
        r.applied = r.applied.max(position.index);
        let synced =
            self.caller.must(id, "sync_through", None, r.store.sync_through(position.index));
        let synced = check_sync(position.index, Ok(synced.map(|done| (done, r.store.applied()))));
        let noted = synced.map_err(|e| Cause::Store(e, None))?.then(|| r.snapshots.mark_in_store());
        let event = match noted {
            None => Event::Snapshot(SnapshotEvent::SyncDeclined),
            Some(Ok(())) => Event::Snapshot(SnapshotEvent::Synced { position }),
            Some(Err(e)) => Event::Snapshot(SnapshotEvent::Failed { reason: e.to_string() }),
        };
        self.complete(id, epoch, event);
        Ok(())
    }

    /// The view is written to disk, after the Store may have applied more. Sometimes it fails in
    /// the middle.
    pub(super) fn captured(&mut self, id: NodeId, epoch: u64, view: Box<View>) {
        let now = self.now();
        let stalled = self.at(id).stalled_until;
        if self.alive(id, epoch).is_none() {
            return;
        }
        if stalled > now {
            return self.schedule.at(stalled, What::Captured(id, epoch, view));
        }
        let View(position, membership, capture) = *view;
        let write = async {
            let mut data = Vec::new();
            capture.write_to(&mut data).map(|()| data)
        };
        let data = self.caller.must(id, "the view that capture has returned", None, write);
        let capture = match data {
            Ok(data) => {
                if self.subject.mixed && self.divergence.is_none() {
                    self.oracle.captured_state(id, position.index, mix(DIGEST, &data));
                }
                match self.fails_snapshot_write(id) {
                    true => half(data),
                    false => data.into(),
                }
            }
            Err(e) => Capture::new(|_| Err(e)),
        };
        let Some(r) = self.alive(id, epoch) else { return };
        r.captures -= 1;
        let event = match write_snapshot(&r.snapshots, position, membership, capture, |_| Ok(())) {
            Ok(meta) => Event::Snapshot(SnapshotEvent::Built { meta: Box::new(meta) }),
            Err(e) => {
                self.hit(Mark::SnapshotFailed);
                Event::Snapshot(SnapshotEvent::Failed { reason: e.to_string() })
            }
        };
        self.complete(id, epoch, event);
    }

    /// Whether writing a snapshot fails. It has its own generator, so other faults are unaffected.
    fn fails_snapshot_write(&self, id: NodeId) -> bool {
        let seed = self.plan.seed ^ self.now().rotate_left(16) ^ id.rotate_left(56);
        !self.faults_stopped && Rng::new(seed).one_in(10)
    }

    fn install(&mut self, id: NodeId, epoch: u64, meta: &SnapshotMeta) -> Ended {
        let index = meta.position.index;
        let Some(r) = self.machines.get_mut(&id).and_then(|m| m.running()) else { return Ok(()) };
        if r.starts_from != Some(meta.position) {
            self.oracle.installs(id, meta);
        }
        let reader = r.snapshots.open_snapshot(meta.position);
        let data = match reader.and_then(|r| r.read_all()) {
            Err(_) if r.jobs.covers(index) => return Ok(()),
            data => data.map_err(|e| Cause::Files(e.into()))?,
        };
        let mut snapshot =
            Snapshot::new(index, data.len() as u64, Cursor::new(data.clone())).of_replica();
        let call = r.store.restore_from(&mut snapshot);
        let restored = self.caller.must(id, "restore", Some(&data), call);
        check_restore(&snapshot, Ok(restored)).map_err(|e| Cause::Store(e.of_snapshot(), None))?;
        r.applied = index;
        if self.subject.mixed && self.divergence.is_none() {
            let restored = self.caller.must(id, "capture", None, state_of(&*r.store));
            let states = [Some(&data), restored.as_ref().ok()];
            self.oracle.restored(id, index, states.map(|s| s.map_or(0, |s| mix(DIGEST, s))));
        }
        self.compare_state(id, "after restoring a snapshot");
        self.report_deadline(id);
        self.note(|| format!("the Store of node {id} restores the snapshot at {index}"));
        self.hit(Mark::SnapshotInstalled);
        self.complete(id, epoch, Event::Installed { index });
        Ok(())
    }
}

/// Applies a batch. `wrong` is the position of a command to replace, and its replacement.
fn call_store(
    caller: &Caller,
    id: NodeId,
    store: &mut dyn Store,
    batch: &Batch<'_>,
    wrong: Option<(usize, Vec<u8>)>,
) -> Result<Answers, Panic> {
    let mut commands = batch.proposals.to_vec();
    if let Some((at, data)) = &wrong {
        commands[*at].data = data;
    }
    let call = store.apply_commands(&commands);
    let called = caller.call(id, "apply_commands", commands.iter().map(|c| c.data), call);
    called.map_err(|panicked| Box::new(panicked.to_string()) as Panic)
}

/// Captures a Store, and writes the view to memory.
pub(super) async fn state_of(store: &dyn Store) -> Result<Vec<u8>, Error> {
    let mut data = Vec::new();
    store.capture().await?.write_to(&mut data)?;
    Ok(data)
}

/// A view that fails after half of its bytes.
fn half(data: Vec<u8>) -> Capture {
    Capture::new(move |out| {
        out.write_all(data.get(..data.len() / 2).unwrap_or_default())?;
        Err("injected fault".into())
    })
}

/// The failure of a Store, with the command that caused it.
fn blamed(error: Error, blame: &str) -> Error {
    match error {
        Error::StoreFailed { index, reason, remedy } => {
            Error::StoreFailed { index, reason: reason + blame, remedy }
        }
        other => other,
    }
}

/// The command at which a Store has failed, as far as that is known.
fn blame(batch: &Batch<'_>, answers: &Result<Answers, Panic>) -> String {
    let is_failure = |a: &Result<_, _>| !matches!(a, Ok(_) | Err(Error::Rejected(_)));
    match answers {
        Err(_) => format!("; the batch was {}", shown_all(batch.proposals.iter().map(|p| p.data))),
        Ok(answers) => {
            let failed = answers.iter().position(is_failure);
            let Some(p) = failed.and_then(|at| batch.proposals.get(at)) else {
                return String::new();
            };
            // The default `apply_commands` has caught the panic.
            let place = last_place().map(|place| format!(" (at {place})")).unwrap_or_default();
            format!("{place}; the command was {}", shown(p.data))
        }
    }
}
