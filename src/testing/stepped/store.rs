//! A Store whose state is the list of commands that it has applied.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Machine;
use super::disk::File;
use crate::consensus::node::effect::{Committed, Job};
use crate::consensus::node::envelope::{self, Envelope};
use crate::consensus::node::event::Work;
use crate::consensus::node::event::{
    Applied, ComparisonEvent, Digested, Event, Freshness, Read, SnapshotEvent,
};
use crate::consensus::replica::batch::{self, Batch};
use crate::types::digest::{StateDigest, mix_bytes};
use crate::types::{EntryKind, Index, Membership, Position, SnapshotMeta};

#[derive(Debug, Default)]
pub(crate) struct Store {
    pub(crate) state: Vec<String>,
    /// The states that were kept as backups.
    pub(crate) kept: Vec<Vec<String>>,
    pub(crate) applied: Index,
    /// Whether it accepts `Job::Sync`.
    pub(crate) syncs: bool,
    pub(crate) captures_fail: bool,
    pub(crate) digests_fail: bool,
    /// Whether it declines the snapshots and digests that it may decline.
    pub(crate) is_slow: bool,
    pub(crate) hashed_as_leader: u32,
    /// If set, its replies are compared, with these settings.
    pub(crate) checks: Option<crate::config::Checks>,
    /// The time that it reports for each command. If that is zero, it reports no batches.
    pub(crate) per_command: Duration,
    /// What it adds to that for each batch.
    pub(crate) per_batch: Duration,
    /// Identifies the executable.
    pub(crate) build: u32,
    /// A command that it refuses, and one to which it replies in other words.
    pub(crate) refused: &'static str,
    pub(crate) reworded: &'static str,
    /// Whether its state and its applied index survive a crash.
    durable: bool,
    /// The index that an empty Store counts as: 1 after a bootstrap, which no Store applies.
    base: Index,
}

impl Store {
    pub(super) fn new(durable: bool) -> Self {
        Self { durable, ..Self::default() }
    }

    /// Returns what `Store::applied` reports at startup.
    pub(super) fn start(&mut self, compacted: Index) -> Option<Index> {
        self.base = compacted.min(1);
        self.durable.then_some(self.applied)
    }

    pub(super) fn crash(&mut self) {
        if !self.durable {
            (self.state, self.applied) = Default::default();
        }
    }

    fn index(&self) -> Index {
        self.applied.max(self.base)
    }

    fn query(&self, Read { freshness, reply, .. }: Read) {
        let index = self.index();
        if let Freshness::AtLeast(at) = freshness {
            assert!(at <= index, "R15: read at {index}, not {at}");
        }
        reply.send(Ok(Applied { index, data: self.state.join(" ").into_bytes() }));
    }
}

impl Machine {
    /// Runs a job that the test has taken from [`Machine::jobs`], and queues its completion.
    pub(crate) fn run_job(&mut self, job: Job) {
        let event = match job {
            Job::Apply(entries) => self.apply(entries),
            Job::Query(reads) => return reads.into_iter().for_each(|read| self.store.query(read)),
            Job::Capture { may_decline: true, .. } if self.store.is_slow => {
                Event::Snapshot(SnapshotEvent::CaptureDeclined)
            }
            Job::Capture { position, membership, .. } => self.capture(position, *membership),
            Job::Install { meta } => self.install(meta.position),
            Job::Sync { position } if self.store.syncs => {
                self.disk.synced = position.index;
                Event::Snapshot(SnapshotEvent::Synced { position })
            }
            Job::Sync { .. } => Event::Snapshot(SnapshotEvent::SyncDeclined),
            Job::Replace { index, .. } | Job::Initialize { index, .. } => {
                self.store.applied = index;
                Event::Applied { index, batch: Work::default() }
            }
            Job::Digest { round, may_decline: true } if self.store.is_slow => {
                Event::Comparison(ComparisonEvent::Digested { round, digested: Digested::Declined })
            }
            Job::Digest { round, .. } if self.store.digests_fail => {
                Event::Comparison(ComparisonEvent::Digested {
                    round,
                    digested: Digested::Failed("injected failure".to_owned()),
                })
            }
            Job::Digest { round, .. } => {
                self.store.hashed_as_leader +=
                    u32::from(self.node().is_some_and(|n| n.is_leader()));
                let value = mix_bytes(0, self.store.state.join(" ").as_bytes());
                let digested = Digested::Digest(StateDigest { value, is_partial: false });
                Event::Comparison(ComparisonEvent::Digested { round, digested })
            }
            Job::Keep { .. } => {
                self.store.kept.push(self.store.state.clone());
                Event::Comparison(ComparisonEvent::Kept(true))
            }
            Job::DropBackups { .. } => return,
        };
        self.push(event);
    }

    fn apply(&mut self, mut entries: Vec<Committed>) -> Event {
        let commands =
            entries.iter().flat_map(|entry| envelope::marked_commands(&entry.data)).count();
        for (next, entry) in (self.store.index() + 1..).zip(&entries) {
            assert_eq!(entry.index, next, "R8: applied out of order");
            self.check_logged(entry);
        }
        let skip = BTreeSet::from_iter(self.config.skip_apply.iter().copied());
        while !entries.is_empty() {
            let batch = Batch::new(&entries, &skip, self.store.applied, 0);
            let Batch { proposals, counts, last, .. } = batch.unwrap_or_else(|e| panic!("R8: {e}"));
            let commands = proposals.iter().map(|p| String::from_utf8_lossy(p.data).into_owned());
            let mut digests = crate::store::digest::ReplyDigests::default();
            for (command, proposal) in commands.zip(&proposals) {
                let is_refused = !command.is_empty() && command == self.store.refused;
                let reply = is_refused || command == self.store.reworded;
                digests.add(proposal.context.index, Some(reply.into()));
                self.store.state.extend((!is_refused).then_some(command));
            }
            if self.store.checks.is_some() {
                for &(index, digest) in digests.entries() {
                    self.push(Event::Comparison(ComparisonEvent::Replied { index, digest }));
                }
            }
            self.store.applied = last;
            let answers = proposals.iter().map(|_| Ok(Vec::new())).collect();
            drop(proposals);
            batch::answer(&mut entries, &counts, answers, &skip, None);
            entries.drain(..counts.len());
        }
        let took = self.store.per_batch + self.store.per_command * commands as u32;
        let batch = if took.is_zero() { Work::default() } else { Work { commands, took } };
        Event::Applied { index: self.store.applied, batch }
    }

    /// R3, H16: checks that the entry is durable, stays so, and holds these commands.
    fn check_logged(&self, Committed { index, data, .. }: &Committed) {
        assert!(*index <= self.disk.durable.last_index(), "R3: {index} is not durable");
        assert!(!self.disk.will_replace(*index), "R3: a pending write replaces {index}");
        let Some(entry) = self.disk.durable.entry(*index) else { return };
        let (body, notes) = match (entry.kind, envelope::open(&entry.data)) {
            (EntryKind::Normal, Ok(Envelope::Commands(body, notes))) => (body, notes),
            _ => Default::default(),
        };
        // Duplicate commands are left out.
        let is_logged = *data == body || (!notes.runs.is_empty() && data.len() < body.len());
        assert!(is_logged, "the Store is given something else than the log holds at {index}");
    }

    fn capture(&mut self, position: Position, membership: Membership) -> Event {
        assert_eq!(position.index, self.store.index(), "a snapshot of another index");
        assert!(membership.index <= position.index, "a snapshot with a newer membership");
        if self.store.captures_fail {
            return Event::Snapshot(SnapshotEvent::Failed {
                reason: "injected failure".to_owned(),
            });
        }
        let body = self.store.state.clone();
        let size = body.concat().len() as u64;
        let meta = SnapshotMeta { position, membership, size, crc32: 0 };
        self.disk.add_file(File { meta: meta.clone(), body });
        Event::Snapshot(SnapshotEvent::Built { meta: Box::new(meta) })
    }

    fn install(&mut self, position: Position) -> Event {
        let recorded = self.disk.durable.snapshot.map_or(0, |record| record.position.index);
        assert!(recorded >= position.index, "R11: installed before its record is durable");
        let Some(file) = self.disk.file(position) else { panic!("R10: {position:?} is gone") };
        // After a crash this may set the Store back: it restores the snapshot again as long as the
        // record marks the installation as unfinished.
        (self.store.state, self.store.applied) = (file.body.clone(), position.index);
        Event::Installed { index: position.index }
    }
}
