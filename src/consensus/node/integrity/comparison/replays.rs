//! What the cluster does about a member whose replay has changed a reply (R57).
//!
//! After a restart, the Store *replays* entries that it has applied before. If it now gives other
//! replies, `integrity::replies` makes a *report*. A *witness* against that report is a member
//! whose state does not result from the changed replay. The steps of R57 are in these places:
//!
//! | step | where |
//! | --- | --- |
//! | 1. record | [`Core::schedule_replies`] |
//! | 2. check | [`Core::start_replay_check`] |
//! | 3. report | [`Core::on_replay_checked`], [`Verdict::set_replay`] |
//! | 4. ask for witnesses | [`Core::witnesses`], [`Core::abstentions`] |
//! | 5. stop the rollout | `hold`, `rollout`, [`Core::sides`] |
//! | 6. end the report | [`Core::accept_cleared_replay`] |
//!
//! A report is identified by its `run`, a number that changes with each restart of its member. It
//! is *open* until witnesses *clear* it, by showing that the replayed state is right. `rollout`
//! defines *opposed*. The *classes* of the verdict are the sets of members with equal states.
//!
//! The verdict lists the reports beside its classes, and [`Core::sides`] combines the two. So a
//! report that ends leaves no trace in the classes. Invariants:
//! - A member with a report counts towards no majority, until all members are found equal.
//! - A member whose report is opposed (`rollout`) differs from all other members.
//! - Only witnesses clear a report: one by an equal state, or a quorum by equal replies.

use std::borrow::Cow;
use std::time::Duration;

use super::history::History;
use super::hold::describe;
use crate::base::internal::{ChangedReplay, Class, Placed, Verdict, Witness};
use crate::config::Durability;
use crate::consensus::node::core::Core;
use crate::consensus::node::integrity::replies::{Replies, Start};
use crate::status::alarm::{Alarm, Kind};
use crate::status::comparison::{CopyAtStop, Difference};
use crate::types::{Index, RaftId};

/// The digest of a reply is written to the log after this time, together with those that have
/// followed it. R57 promises one second, and the rest is left for the next tick and the disk.
const RECORD_AFTER: Duration = Duration::from_millis(700);

impl Verdict {
    /// The report of a member, unless it is cleared.
    pub(super) fn replay_of(&self, id: RaftId) -> Option<&ChangedReplay> {
        self.open_replays().find(|report| report.id == id)
    }

    pub(super) fn open_replays(&self) -> impl Iterator<Item = &ChangedReplay> {
        self.changed_replays.iter().filter(|report| !report.is_cleared)
    }

    /// Records what a member reports now. Returns whether that is a new report.
    pub(super) fn set_replay(&mut self, id: RaftId, report: Option<&ChangedReplay>) -> bool {
        let run = report.map(|report| report.run);
        // A known report of the same run is kept, because the leader may have added to it.
        self.changed_replays.retain(|known| known.id != id || Some(known.run) == run);
        let new = report.filter(|_| self.changed_replays.iter().all(|known| known.id != id));
        self.changed_replays.extend(new.map(|report| ChangedReplay { id, ..report.clone() }));
        new.is_some()
    }
}

impl Core {
    /// The verdict, in which the members with an opposed replay have classes of their own.
    pub(super) fn sides(&self) -> Cow<'_, Verdict> {
        let verdict = &self.soundness.verdict;
        let Some(since) = self.opposed_replays().map(|report| report.first).min() else {
            return Cow::Borrowed(verdict);
        };

        let has_report = |member: &Placed| self.has_opposed_replay(member.id);
        let changed_replays = self.opposed_replays().cloned().collect();
        let mut sides = Verdict { changed_replays, ..verdict.clone() };
        sides.note_difference(since, true);

        // Members without a class get a common one. If the verdict already has a difference, their
        // side is unknown, so only those with a report are added.
        let all = self.members().iter().map(|member| Placed { id: member.raft_id, seen_at: since });
        let unplaced = all.filter(|member| verdict.class_of(member.id).is_none());
        let members = unplaced.filter(|m| has_report(m) || !verdict.has_difference()).collect();
        sides.classes.push(Class { members, ..Class::default() });

        // Each class then splits into the members with a report and the others.
        for class in std::mem::take(&mut sides.classes) {
            let (changed, members) = class.members.into_iter().partition(has_report);
            sides.classes.push(Class { members, ..class });
            sides.classes.push(Class { members: changed, ..Class::default() });
        }
        // No member has left. This only drops the empty classes.
        sides.prune(|_| true);
        Cow::Owned(sides)
    }

    /// Begins the check of the entries above `floor`. Call it before the Store has applied anything.
    pub(super) fn start_replay_check(&mut self, run: u64, floor: Index) {
        // The catalogue is no part of the program.
        let applies = self.config.durability != Durability::Volatile && !self.hosting.is_catalogue;
        if !applies {
            self.soundness.replies = Replies::default();
            return;
        }

        let replayed_by = self.config.program_version;
        let report = ChangedReplay { id: self.raft_id(), run, replayed_by, ..Default::default() };
        let format = self.checks.reply_format;
        let start = Start { floor, commit: self.commit(), format, report };
        self.soundness.replies.start(start);
        // `replaced.0` is the index at which a snapshot or a backup has last replaced the state.
        self.soundness.replies.on_replaced(self.soundness.replaced.0);
        if !self.soundness.replies.is_checking() {
            self.on_replay_checked();
        }
    }

    /// The check has ended. If it has found a changed reply, this logs and records the report, or
    /// ends the report at once if the operator has consented.
    #[cold]
    pub(super) fn on_replay_checked(&mut self) {
        self.status_changed = true;
        let Some(report) = &self.soundness.replies.report else { return };
        if self.accepts_changes() || self.soundness.has_consented {
            slog::warn!(self.logger, "the replay has changed results, and the settings accept that";
                "difference" => describe(report));
            self.soundness.replies.accept();
        } else if report.holds {
            self.begin_hold();
        } else {
            slog::warn!(self.logger, "the replay has changed results: see the health of this node";
                "difference" => describe(report));
        }
        self.record_soon();
    }

    /// Ends the own report, if the verdict has cleared it.
    pub(super) fn accept_cleared_replay(&mut self) {
        let is_cleared = self.judged_replay().is_some_and(|report| report.is_cleared);
        if is_cleared && !self.soundness.replies.is_checking() {
            slog::info!(self.logger, "other members confirm the result of the replay");
            self.soundness.replies.accept();
            self.record_soon();
        }
    }

    /// Whether the verdict agrees with this member about its report, or about having none. Also
    /// true if there is no leader, because the verdict cannot change then.
    #[cfg(feature = "groups")]
    pub(in crate::consensus::node) fn is_replay_judged(&self) -> bool {
        let own = self.soundness.replies.current().map(|report| report.run);
        own == self.soundness.verdict.replay_of(self.raft_id()).map(|report| report.run)
            || self.raw.raft.leader_id == 0
    }

    /// The own report, as the verdict has it.
    fn judged_replay(&self) -> Option<&ChangedReplay> {
        let own = self.soundness.replies.current()?;
        self.soundness.verdict.changed_replays.iter().find(|report| report.run == own.run)
    }

    /// The own report, with what the leader has added to it.
    pub(super) fn own_replay(&self) -> Option<&ChangedReplay> {
        self.judged_replay().or(self.soundness.replies.current())
    }

    /// Lets the next poll record the digests of the last replies, if that is due. `snapshot` is the
    /// index of the newest snapshot.
    pub(in crate::consensus::node) fn schedule_replies(&mut self, snapshot: Index) {
        let waited = self.soundness.replies.unrecorded_ticks(self.tick);
        let is_early = waited.is_some_and(|ticks| ticks + 1 < self.config.ticks(RECORD_AFTER));
        if (is_early || self.disk.space.is_critical()) && !self.stopping {
            return;
        }
        if waited.is_some() && self.soundness.replies.flush(snapshot) {
            self.record_soon();
        }
    }

    /// What a graceful stop does with the copy of the state, by which the next build checks its replay.
    pub(super) fn copy_at_stop(&self, difference: Option<&Difference>) -> CopyAtStop {
        let own = self.identity.node_id;
        if self.soundness.replies.is_checking() || self.keeps_history() {
            CopyAtStop::Stays
        } else if difference.is_some_and(|difference| !difference.majority.contains(&own)) {
            CopyAtStop::Goes
        } else {
            CopyAtStop::IsRenewed
        }
    }

    pub(super) fn record_soon(&mut self) {
        self.soundness.is_changed = true;
        self.status_changed = true;
    }

    /// Whether the state of this member is independent of the replay that another one reports.
    fn is_witness(&self, report: &ChangedReplay) -> bool {
        let replies = &self.soundness.replies;
        let is_sound =
            !replies.is_checking() && self.own_replay().is_none_or(|own| own.precedes(report));
        // If the report comes from an upgrade, and this member is upgraded too, it may have applied
        // the entry under the new rule without noticing. It is then a witness only if its state has
        // the result of that entry from an earlier version.
        let is_upgraded =
            report.given_by < report.replayed_by && report.given_by < self.config.program_version;
        // Equal states do not show that a dropped field is needless: a digest may leave it out.
        let can_be_cleared = report.dropped.is_empty();
        can_be_cleared && is_sound && (!is_upgraded || report.last <= replies.inherited_through)
    }

    /// The `run` of each open report for which this member is no witness.
    pub(super) fn abstentions(&self) -> Vec<u64> {
        let reports = self.soundness.verdict.open_replays();
        reports.filter(|report| !self.is_witness(report)).map(|report| report.run).collect()
    }

    /// The reports for which this member is a witness.
    pub(super) fn witnesses(&self, history: Option<&History>) -> Vec<Witness> {
        let witness = |report: &ChangedReplay| {
            let has_same_replies = history.zip(report.replayed.as_ref()).is_some_and(|(own, r)| {
                own.sum(r.after, r.through).is_some_and(|sum| r.sums == [sum.to_bits()])
            });
            Witness { run: report.run, has_same_replies }
        };
        let reports = self.soundness.verdict.open_replays();
        reports.filter(|report| self.is_witness(report)).map(witness).collect()
    }

    /// One alarm for all reports. Every member words it alike, so that it can be shown once.
    pub(super) fn replay_alarm(&self) -> Option<Alarm> {
        let others = self.soundness.verdict.open_replays().filter(|r| r.id != self.raft_id());
        let mut reports = Vec::from_iter(others.chain(self.own_replay()));
        reports.sort_by_key(|report| (!self.is_opposed(report), !report.holds, report.id));
        let (report, others) = reports.split_first()?;

        let node = self.node_of(report.id);
        let mut detail = format!("on node {node}, {}", describe(report));
        detail.extend(others.iter().map(|r| format!(", also on node {}", self.node_of(r.id))));
        if !self.is_opposed(report) {
            detail +=
                if report.holds { ". Such a replica is held" } else { ". All nodes keep serving" };
        } else if self.stops_rollout(report) {
            detail += &format!(". A quorum has the earlier results, so node {node} is not ready");
        } else {
            detail += ". A quorum of its group has the earlier results, so resync that replica";
        }
        detail.extend(self.soundness.replies.undo_copy.iter().map(|advice| format!(". {advice}")));
        Some(Alarm { kind: Kind::ReplayDiffers, node, detail })
    }
}
