//! Holds a replica whose program changes what callers were told, until that is resolved (R57, R77).
//!
//! A *held* replica serves no call, sends no snapshot, keeps its snapshot and its log, and holds
//! the program version back. It still votes and stores the log. Each hold is a report (`replays`)
//! with `holds` set, and has one of three causes:
//!
//! | cause | who finds it |
//! | --- | --- |
//! | A new build has replayed an entry to another reply, or to another state. | this replica, in `integrity::replies` |
//! | The replies and the state differ from those of a voter with an older program. | the leader, in `leader::upgrades` |
//! | The Store would drop a field that has a value. It waits meanwhile. | the Store, through [`Core::on_dropping`] |
//!
//! The operator's consent ends all three. Witnesses can clear only the first two.

use crate::base::internal::ChangedReplay;
use crate::base::zoo::{self, Bug};
use crate::call::reply::Reply;
use crate::consensus::node::core::Core;
use crate::types::digest::mix;
use crate::types::{Index, RaftId};

/// For this many election timeouts, calls wait for a comparison to end a new hold, as it does if a
/// reply was only reworded. Later calls fail at once.
const PATIENT_TIMEOUTS: u64 = 10;

impl Core {
    /// Whether a member is held, as far as this node knows.
    #[inline]
    pub(in crate::consensus::node) fn is_held(&self, id: RaftId) -> bool {
        let replies = &self.soundness.replies;
        (replies.current().is_some() || self.soundness.has_difference()) && self.has_hold(id)
    }

    #[cold]
    fn has_hold(&self, id: RaftId) -> bool {
        // The own report decides, because the verdict of the leader has it only later.
        let known = &self.soundness;
        let report = if id == self.raft_id() {
            known.replies.current()
        } else {
            known.verdict.replay_of(id)
        };
        report.is_some_and(|report| report.holds) && !zoo::has(Bug::ReplayServed)
    }

    /// Whether commands stay in their queue, because the leader is held.
    #[inline]
    pub(in crate::consensus::node) fn has_held_leader(&self) -> bool {
        self.is_held(self.raw.raft.leader_id)
    }

    /// Whether this replica is held, and a call need not wait for the end of that.
    #[inline]
    pub(in crate::consensus::node) fn is_held_for_long(&self) -> bool {
        self.is_held(self.raft_id()) && !self.may_be_released()
    }

    /// Whether a comparison may soon end a hold, or the isolation of a replica with a new state.
    fn may_be_released(&self) -> bool {
        let patience = PATIENT_TIMEOUTS * self.limits.election_tick;
        self.members().len() > 1
            && self.soundness.dropping.is_none()
            && self.tick < self.soundness.held_since + patience
    }

    /// Whether the check of the replay may yet hold this replica.
    #[inline]
    pub(in crate::consensus::node) fn may_be_held(&self) -> bool {
        self.soundness.replies.checks_other_build()
    }

    /// Whether a read waits, because it is about to turn out whether this replica may serve it.
    #[inline]
    pub(in crate::consensus::node) fn delays_reads(&self) -> bool {
        if !self.refuses_calls() {
            return self.may_be_held();
        }
        (self.is_held(self.raft_id()) || self.soundness.may_be_healed) && self.may_be_released()
    }

    /// Whether the settings consent to whatever would hold this replica.
    pub(super) fn accepts_changes(&self) -> bool {
        self.checks.accepts(self.config.program_version)
    }

    /// Takes over the leader's report that this replica differs from an older program.
    pub(super) fn adopt_dispute(&mut self, run: u64) {
        let known = &mut self.soundness;
        let is_own = |report: &&ChangedReplay| report.run == dispute_of(run) && !report.is_cleared;
        let report = known.verdict.changed_replays.iter().find(is_own).cloned();
        let is_held = known.replies.report.as_ref().is_some_and(|own| own.holds);
        if let Some(report) = report.filter(|_| !is_held && !known.has_consented) {
            known.replies.report = Some(Box::new(report));
            self.begin_hold();
        }
    }

    /// The Store would drop these fields of the entry or the snapshot at this index, and waits for
    /// the reply. That names the index up to which it may drop any field.
    pub(in crate::consensus::node::integrity) fn on_dropping(
        &mut self,
        run: u64,
        index: Index,
        fields: String,
        reply: Reply<Index>,
    ) {
        let through = self.soundness.replies.accepted_through;
        let through = if self.accepts_changes() { Index::MAX } else { through };
        if index <= through || zoo::has(Bug::FieldsIgnored) {
            slog::warn!(self.logger, "this program drops fields, and the operator has accepted that";
                "fields" => fields, "index" => index);
            return reply.send(Ok(through));
        }
        if self.stopping {
            return;
        }

        self.soundness.dropping = Some(reply);
        self.soundness.replies.dropping = Some(Box::new(ChangedReplay {
            id: self.raft_id(),
            run: mix(run, index),
            first: index,
            last: index,
            replayed_by: self.config.program_version,
            holds: true,
            dropped: fields,
            ..ChangedReplay::default()
        }));
        self.begin_hold();
    }

    pub(super) fn begin_hold(&mut self) {
        self.soundness.held_since = self.tick;
        slog::error!(self.logger, "this node is held"; "reason" => self.refusal());
        self.record_soon();
    }

    /// The operator accepts what this replica reports now. Returns whether it has reported anything.
    pub(in crate::consensus::node::integrity) fn accept_replay(&mut self) -> bool {
        let Some(report) = self.soundness.replies.current() else { return false };
        slog::warn!(self.logger, "the operator accepts the results of this program";
            "difference" => describe(report));

        let last = self.last_index();
        let known = &mut self.soundness;
        known.has_consented = true;
        if let Some(reply) = known.dropping.take() {
            known.replies.dropping = None;
            known.replies.accepted_through = last;
            reply.send(Ok(last));
        } else if !known.replies.is_checking() {
            // A check that is still running accepts its report when it ends.
            known.replies.accept();
        }
        self.record_soon();
        true
    }

    /// Why this held replica refuses calls, and the ways out, in one line.
    pub(super) fn why_held(&self, report: &ChangedReplay) -> String {
        let way_back = if !report.dropped.is_empty() {
            "If a newer program has written that, upgrade this node. Otherwise start the previous \
             binary, give a renamed field its old name, or declare a removed one as IgnoredAny"
        } else if report.is_of_state {
            "Start the previous binary, which loses nothing, and put the new rule behind a check of \
             Context::program_version"
        } else if self.store.syncs {
            "Start the previous binary and resync this node from one that was never upgraded, or \
             raise Checks::reply_format if replies were only reworded"
        } else {
            "Start the previous binary, which loses nothing, or raise Checks::reply_format if \
             replies were only reworded"
        };
        format!(
            "this node refuses calls, because {}. {way_back}. To accept that acknowledged writes \
             may lose their effect, restart with Checks::accept_changed_replay({}), or run `raftctl \
             accept-replay --yes`{}. In development, you can delete the data directory instead",
            describe(report),
            self.config.program_version,
            self.config.raftctl_hint(),
        )
    }
}

/// The `run` of the leader's report about a member in this run. It differs from that of the
/// member's own report.
pub(super) fn dispute_of(run: u64) -> u64 {
    !run
}

pub(super) fn describe(report: &ChangedReplay) -> String {
    let ChangedReplay { first, last, given_by, replayed_by, dropped, .. } = report;
    let entries = if first == last {
        format!("entry {first}")
    } else {
        format!("some of the entries {first} to {last}")
    };
    let finding = if !dropped.is_empty() {
        format!("does not know fields that hold a value at index {first} ({dropped})")
    } else if report.is_of_state {
        format!("has replayed {entries} to another state than version {given_by} had")
    } else if report.disputed_format.is_some() {
        format!("gives other replies than version {given_by} on a voter, and has another state")
    } else {
        format!("has replayed {entries} to other replies than version {given_by} gave")
    };
    format!("program version {replayed_by} {finding}")
}
