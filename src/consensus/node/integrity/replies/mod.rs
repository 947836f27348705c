//! Remembers the replies that this replica has given, and checks a replay against them (R57).
//!
//! After a restart, the Store *replays* entries that it has applied before. A new program with
//! another rule in `apply` may then give other results than the callers got. A *run* lasts from one
//! start of the node to the next. `Comparer` passes in the digests of the Store's replies.
//!
//! A *stretch* is the digest of the replies to a range of entries (`stretches`). The stretches are
//! part of the membership record, so every log stores them, also one that many groups share. These
//! are the first three steps of R57:
//!
//! 1. Record: [`Replies::on_replied`] adds a stretch for each entry, and [`Replies::for_record`]
//!    returns the stretches for the log.
//! 2. Check: after a restart, [`Replies::start`] picks the recorded stretches that the Store will
//!    replay. [`Replies::on_applied`] compares each of them once its last entry is applied.
//! 3. Report: the first stretch that differs begins a report. `comparison` passes that to the other
//!    members, which may clear it.
//!
//! Equal replies, such as `Ok(())`, can hide another state. So the check may also wait for the Store
//! to compare its state with the *copy* that a graceful stop has kept ([`Replies::on_other_state`]).
//!
//! Invariants:
//! - The record keeps the digests of earlier runs until the replay has matched them, or its report
//!   has ended. So every restart finds the difference again.
//! - A report that no replay can find again, because a database or a snapshot holds the result,
//!   stays in the record.
//! - A held replica adds no reply to the record, because no caller gets one. The old program
//!   would otherwise find that *it* has changed those replies.

mod stretches;

use crate::base::internal::{ChangedReplay, Range, RecordExtension, ReplyStretch};
use crate::base::zoo::{self, Bug};
use crate::types::Index;
use crate::types::digest::ReplyDigest;

/// Stretches are merged whenever there are this many, and before they are recorded.
const MERGE_AT: usize = 256;

/// The replies of earlier runs, and those of this one.
#[derive(Debug, Default)]
pub(super) struct Replies {
    /// The template for new stretches: empty, with the version, the format and the build of this
    /// program. None before `start`, and if this replica does not record its replies.
    blank: Option<ReplyStretch>,
    /// The recorded stretches of earlier runs: the replies that callers were given. Empty once the
    /// replay has matched them, or its report has ended.
    given: Vec<ReplyStretch>,
    /// The stretches of this run.
    own: Vec<ReplyStretch>,
    /// Identifies the executable.
    pub(super) build: u32,
    /// Advice about an undo copy of release 0.5, which the alarm of a changed replay includes.
    pub(super) undo_copy: Option<Box<str>>,
    /// Some while the replay is being checked.
    check: Option<Box<Check>>,
    /// The changed replay that this member reports.
    pub(super) report: Option<Box<ChangedReplay>>,
    /// The report of the fields that the Store waits to drop (R77).
    pub(super) dropping: Option<Box<ChangedReplay>>,
    /// Up to this index, the operator has accepted that fields are dropped.
    pub(super) accepted_through: Index,
    /// The build in the record. Another one may drop other fields, and so must ask again.
    accepted_build: u32,
    /// The index of the copy that another build or version has kept, or 0.
    pub(super) copy: Index,
    /// The copies up to this index are out of date, because another state was accepted.
    accepted_copy: Index,
    /// The last entry whose replies a caller may have got.
    shown_through: Index,
    /// Up to this index, the replies are recorded already, or will not be replayed.
    covered: Index,
    /// The program version in the record. [`Replies::start`] replaces it by that of this run.
    program_version: u32,
    /// Up to this index, the state has the results of earlier versions, or accepted results.
    pub(super) inherited_through: Index,
    /// The indices of the last two snapshots, the older one first. A replay may begin at either, so
    /// no stretch is merged across them.
    cuts: [Index; 2],
    /// Whether the record lacks a reply or a report.
    is_unrecorded: bool,
    /// The first tick at which `is_unrecorded` was seen to be set.
    unrecorded_since: Option<u64>,
}

/// The progress of the check.
#[derive(Debug)]
struct Check {
    /// The position in `given` of the stretch that is being replayed, and its new replies.
    position: usize,
    replayed: ReplyStretch,
    /// The report in the making. Its `replayed` is None until a stretch has differed.
    report: ChangedReplay,
    /// The digest of the new replies in the range `report.replayed`.
    sum: ReplyDigest,
    /// Whether another build or program version has given any of the replies.
    is_of_other_build: bool,
    /// An earlier run has reported a change up to this index without a hold, and has served its
    /// result. So the same change causes no hold now.
    served_through: Index,
    /// The index at which the Store compares its state with the copy, or 0.
    copy: Index,
    /// If the two differ: the first replayed entry, and the version that has kept the copy.
    other_state: Option<(Index, u32)>,
}

/// What a run begins with.
pub(super) struct Start {
    /// The Store replays the entries above `floor`, at least up to `commit`.
    pub(super) floor: Index,
    pub(super) commit: Index,
    pub(super) format: u32,
    /// Identifies the member, the run and the program.
    pub(super) report: ChangedReplay,
}

impl Replies {
    /// Reads what the last run has recorded. No reply is added or checked before [`Replies::start`].
    pub(super) fn recorded(record: RecordExtension) -> Self {
        Self {
            given: record.replies,
            report: record.changed_replay.map(Box::new),
            program_version: record.program_version,
            inherited_through: record.inherited_through,
            accepted_through: record.accepted_through,
            accepted_build: record.accepted_build,
            accepted_copy: record.accepted_copy,
            ..Self::default()
        }
    }

    /// Begins the check of the replay (step 2). Call it once, before the Store applies anything.
    pub(super) fn start(&mut self, Start { floor, commit, format, report }: Start) {
        let report = ChangedReplay { build: self.build, ..report };
        let version = report.replayed_by;
        let blank = ReplyStretch { version, format, build: self.build, ..ReplyStretch::default() };

        // Only a stretch that the Store replays completely can be compared. The others are dropped:
        // those at or across the floor, where a database resumes, and those beyond the commit
        // index.
        let mut end = floor;
        self.given.retain(|stretch| {
            let is_replayed =
                end < stretch.first && stretch.first <= stretch.last && stretch.last <= commit;
            if is_replayed {
                end = stretch.last;
            }
            is_replayed && !zoo::has(Bug::ReplayUnchecked)
        });
        stretches::merge(&mut self.given, &[]);

        self.blank = Some(blank);
        self.covered = end;
        self.shown_through = end;
        if std::mem::replace(&mut self.program_version, blank.version) != blank.version {
            self.inherited_through = end;
            self.accepted_through = 0;
        }
        if std::mem::replace(&mut self.accepted_build, self.build) != self.build {
            self.accepted_through = 0;
        }

        // An old report is dropped if this replay covers its entry, because the check then decides.
        let is_found_again = |old: &ChangedReplay| self.given.iter().any(|s| s.first <= old.first);
        let served = self.report.take_if(|old| is_found_again(old)).filter(|old| !old.holds);
        let served_through =
            served.map_or(0, |old| old.replayed.map_or(end, |range| range.through));
        // With a new format, the program says that it has only reworded the disputed replies.
        self.report.take_if(|old| old.disputed_format.is_some_and(|old| old != format));
        // A recovery may have given this directory another raft id.
        self.report.iter_mut().for_each(|old| old.id = report.id);

        let has_copy = self.copy > floor.max(self.accepted_copy) && !zoo::has(Bug::StateUnchecked);
        let check = Check {
            position: 0,
            replayed: blank,
            report,
            sum: ReplyDigest::default(),
            is_of_other_build: has_copy || self.given.iter().any(|stretch| !stretch.is_by(blank)),
            served_through,
            copy: if has_copy { self.copy } else { 0 },
            other_state: None,
        };
        self.check = (has_copy || !self.given.is_empty()).then(|| Box::new(check));
    }

    /// The replay from the entry `first` on has led to another state than the copy of this version.
    /// The caller must report that before [`Replies::on_applied`] covers the copy.
    pub(super) fn on_other_state(&mut self, first: Index, version: u32) {
        if let Some(check) = self.check.as_mut().filter(|check| check.copy > 0) {
            check.other_state = Some((first, version));
        }
    }

    #[inline]
    pub(super) fn is_checking(&self) -> bool {
        self.check.is_some()
    }

    #[inline]
    pub(super) fn checks_other_build(&self) -> bool {
        self.check.as_ref().is_some_and(|check| check.is_of_other_build)
    }

    /// What this member reports to the others.
    #[inline]
    pub(super) fn current(&self) -> Option<&ChangedReplay> {
        self.dropping.as_deref().or(self.report.as_deref())
    }

    /// Whether callers get no reply of this Store now.
    #[inline]
    fn withholds(&self) -> bool {
        self.checks_other_build() || self.report.as_ref().is_some_and(|report| report.holds)
    }

    /// Takes the digest of the replies to one entry (step 1). The caller must keep the log's order.
    #[inline]
    pub(super) fn on_replied(&mut self, index: Index, digest: ReplyDigest) {
        let Some(stretch) = self.blank.map(|blank| blank.for_entry(index, digest)) else { return };
        if self.is_checking() {
            self.add_replayed(stretch);
        }
        self.own.push(stretch);
        if !self.withholds() {
            self.shown_through = self.shown_through.max(index);
            self.is_unrecorded |= index > self.covered;
        }
        if self.own.len() >= MERGE_AT {
            self.merge();
        }
    }

    /// Compares the stretches that the Store has replayed completely (step 2). Returns whether the
    /// check has just ended. The caller must then call `Core::on_replay_checked`.
    pub(super) fn on_applied(&mut self, index: Index) -> bool {
        self.compare_through(index);
        let is_done =
            |check: &mut Box<Check>| check.position == self.given.len() && index >= check.copy;
        let Some(check) = self.check.take_if(is_done) else { return false };

        let Check { mut report, sum, copy, other_state, .. } = *check;
        let has_other_replies = report.replayed.is_some();
        report.replayed.iter_mut().for_each(|range| range.sums = vec![sum.to_bits()]);
        if let Some((first, given_by)) = other_state {
            if !has_other_replies {
                report = ChangedReplay { first, last: copy, given_by, is_of_state: true, ..report };
            }
            // Equal replies of a witness must not clear this report.
            report = ChangedReplay { replayed: None, is_same_build: false, holds: true, ..report };
        } else if !has_other_replies {
            self.given = Vec::new();
            return true;
        }

        let report = match self.report.take() {
            Some(earlier) if has_other_replies || earlier.holds => combine(*earlier, report),
            Some(_) | None => report,
        };
        self.report = Some(Box::new(report));
        true
    }

    /// Ends the report (step 6). The replies of this run count as given from now on. The caller
    /// must write the record, or the next start finds the difference again.
    pub(super) fn accept(&mut self) {
        self.given = Vec::new();
        self.report = None;
        self.inherited_through = self.covered;
        self.accepted_copy = self.accepted_copy.max(self.copy);
    }

    /// The state at this index is that of a peer or a backup, so earlier replies no longer matter.
    pub(super) fn on_replaced(&mut self, index: Index) {
        self.covered = self.covered.max(index);
        self.given.retain(|stretch| stretch.first > index);
        self.report.take_if(|report| report.first <= index);

        if let Some((check, blank)) = self.check.as_mut().zip(self.blank) {
            check.position = 0;
            check.replayed = blank;
            check.report.replayed = None;
            check.report.holds = false;
            check.sum = ReplyDigest::default();
            if index >= check.copy {
                check.copy = 0;
                check.other_state = None;
            }
        }
        self.check.take_if(|check| self.given.is_empty() && check.copy == 0);
    }

    /// A snapshot or a checkpoint begins at this index, and so may the next replay.
    pub(super) fn cut_at(&mut self, index: Index) {
        self.cuts = [self.cuts[1], index];
    }

    /// For how many ticks the record has lacked a reply, counted from the first call that has seen
    /// the lack. None if the record is complete.
    pub(super) fn unrecorded_ticks(&mut self, tick: u64) -> Option<u64> {
        self.is_unrecorded.then(|| tick - *self.unrecorded_since.get_or_insert(tick))
    }

    /// Drops the stretches that the snapshot at this index covers. Returns whether the record lacks
    /// a reply. The caller must then write the record.
    pub(super) fn flush(&mut self, snapshot: Index) -> bool {
        self.own.retain(|stretch| stretch.last > snapshot);
        self.merge();
        self.own.shrink_to_fit();
        self.unrecorded_since = None;
        std::mem::take(&mut self.is_unrecorded)
    }

    /// What the membership record must hold: the stretches of earlier runs, then the later ones of
    /// this run, and the report.
    pub(super) fn for_record(&self) -> RecordExtension {
        let later = self.own.iter().filter(|stretch| stretch.first > self.given_through());
        let later = later.filter(|stretch| !self.withholds() || stretch.last <= self.shown_through);
        let mut later = Vec::from_iter(later.copied());
        stretches::merge(&mut later, &self.all_cuts());

        // A database may commit the changed entry long before the check ends. After a crash it
        // would not replay that entry again, so the unfinished report is recorded too.
        let early = self.check.as_ref().map(|check| &check.report).filter(|r| r.replayed.is_some());
        RecordExtension {
            replies: [&self.given[..], &later].concat(),
            // The copy stays while the replica is held, so every start compares with it anew.
            changed_replay: self.report.as_deref().filter(|r| !r.is_of_state).or(early).cloned(),
            accepted_copy: self.accepted_copy,
            program_version: self.program_version,
            inherited_through: self.inherited_through,
            accepted_through: self.accepted_through,
            accepted_build: if self.accepted_through > 0 { self.accepted_build } else { 0 },
            ..RecordExtension::default()
        }
    }

    fn given_through(&self) -> Index {
        self.given.last().map_or(0, |stretch| stretch.last)
    }

    /// The indices across which no stretch may be merged.
    fn all_cuts(&self) -> [Index; 4] {
        [self.cuts[0], self.cuts[1], self.covered, self.shown_through]
    }

    #[cold]
    fn merge(&mut self) {
        let cuts = self.all_cuts();
        stretches::merge(&mut self.own, &cuts);
    }

    /// Adds the stretch of one replayed entry to the check, if a recorded stretch includes that
    /// entry.
    #[cold]
    fn add_replayed(&mut self, entry: ReplyStretch) {
        self.compare_through(entry.first.saturating_sub(1));
        if let Some(check) = &mut self.check
            && self.given.get(check.position).is_some_and(|given| given.first <= entry.first)
        {
            check.replayed.absorb(entry);
        }
    }

    /// Compares the stretches that end at or below this index.
    fn compare_through(&mut self, index: Index) {
        let Some((check, blank)) = self.check.as_mut().zip(self.blank) else { return };
        while let Some(given) =
            self.given.get(check.position).filter(|stretch| stretch.last <= index)
        {
            let replayed = std::mem::replace(&mut check.replayed, blank);
            let report = &mut check.report;
            let is_changed = !given.matches(replayed);

            // The first stretch that differs names the entry (step 3).
            if is_changed && report.replayed.is_none() {
                report.is_same_build = true;
                let entry = given.locate(replayed);
                report.first = entry.unwrap_or(given.first);
                report.last = entry.unwrap_or(given.last);
                report.given_by = given.version;
                self.is_unrecorded = true;
                report.replayed = Some(Range { after: given.first - 1, ..Range::default() });
            }
            if is_changed && !given.is_by(blank) {
                report.is_same_build = false;
                report.holds |= given.last > check.served_through;
            }

            // Witnesses compare their replies from that stretch to the end of the replay (step 4).
            if let Some(range) = &mut report.replayed {
                range.through = given.last;
                check.sum = check.sum.plus(replayed.digest());
            }
            check.position += 1;
        }
    }
}

/// Chooses the report to keep if the state results from two changed replays. The later report wins
/// if it comes from a new deploy, so that each rollout is judged by its own report. The earlier one
/// stays after a restart of the same build, or after a return to an older version.
fn combine(earlier: ChangedReplay, later: ChangedReplay) -> ChangedReplay {
    let is_next_deploy =
        !later.is_same_build && (earlier.is_same_build || earlier.replayed_by <= later.replayed_by);
    let holds = earlier.holds || later.holds;
    let kept = if is_next_deploy && !later.is_of_state { later } else { earlier };
    // The replies to the earlier entries are gone, so equal replies could not vouch for both
    // changes. Without `replayed`, only an equal state clears the report.
    ChangedReplay { replayed: None, holds, ..kept }
}
