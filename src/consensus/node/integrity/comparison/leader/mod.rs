//! What a leader asks the members, and how their answers change the verdict (R33, R57).
//!
//! 1. [`Leader::question`] builds the question for a heartbeat.
//! 2. [`Leader::on_answer`] records the answer that comes with the response.
//! 3. [`Leader::judge`] updates the verdict from all answers so far, on each tick.
//!
//! None of this state outlasts the term. Only the verdict passes to the next leader.
//!
//! `Comparer` calls all three, and the parent module defines *round*, *origin* and *verdict*. A
//! *report* says that a member's replay after a restart has changed a reply, and `replays` defines
//! the *witnesses* against it.

mod results;
mod upgrades;

use litemap::LiteMap;

use super::history::History;
use super::replies::{Cursor, Poll};
use super::rounds::Round;
use crate::base::internal::{Answer, ChangedReplay, Origin, Question, Range, Verdict, Witness};
use crate::call::reply::Reply;
use crate::consensus::node::core::Core;
use crate::consensus::node::peers::MAX_LISTED;
use crate::error::Error;
use crate::status::comparison::Comparison;
use crate::types::digest::{ReplyDigest, RoundId};
use crate::types::{Index, RaftId, Term};
use upgrades::Evidence;

/// The origin of a member is forgotten after this many election timeouts without an answer.
const SILENT_TIMEOUTS: u64 = 2;

/// What the leader knows about one member, or about itself.
#[derive(Debug, Default)]
struct Member {
    /// The member's program and the source of its state. None if the member has not answered
    /// lately.
    origin: Option<Origin>,
    /// The tick of the last answer.
    answered: u64,
    /// How far its replies have been compared with the leader's.
    cursor: Cursor,
    /// Signs that the member applies commands differently because it runs another program.
    evidence: Evidence,
    /// The tick of the last question.
    asked: Option<u64>,
    /// It has restarted or replaced its state, which has not been compared since.
    is_unchecked: bool,
    /// This field and the next four are copied from the member's last `Answer` (R57).
    is_replaying: bool,
    /// The member's own report.
    changed_replay: Option<Box<ChangedReplay>>,
    /// The reports against which the member is a witness.
    witnesses: Vec<Witness>,
    /// The `run` of each report against which the member is no witness.
    abstentions: Vec<u64>,
    /// In group 0: whether a replica on the member's node has an opposed report (`rollout`).
    has_opposed_replica: Option<bool>,
    /// The first entry of its changed replay whose replies differ from the leader's.
    changed_entry: Option<Index>,
    /// The leader's report that it differs from an older program, until the member has adopted it.
    dispute: Option<Box<ChangedReplay>>,
}

/// The result of a round, and the callers that wait for it.
pub(super) struct Ended {
    pub(super) callers: Vec<Reply<Comparison>>,
    pub(super) comparison: Comparison,
}

/// The state of one term of leadership.
#[derive(Debug, Default)]
pub(super) struct Leader {
    pub(super) term: Term,
    members: LiteMap<RaftId, Member>,
    /// Collects the digests of all members for an entry whose replies have differed.
    poll: Option<Poll>,
    /// The comparison of states that is in progress.
    round: Option<Round>,
    /// How many rounds have begun in this term.
    rounds: u32,
    /// The next round begins at once, and the Store of this leader may not decline it (R41).
    pub(super) takes_part: bool,
    /// A member with another program has given other replies since the last round began.
    pub(super) doubts_upgrade: bool,
    /// The callers that came after the current round began.
    pub(super) callers: Vec<Reply<Comparison>>,
    /// Whether a comparison of states may change a known difference: replies have differed, or a
    /// member is back, has restarted or has replaced its state.
    pub(super) recheck: bool,
    /// The comparison for `recheck` does not begin before this tick.
    pub(super) recheck_after: u64,
    /// Among many groups: the node, which limits how many of its groups compare at a time, lets a
    /// periodic comparison begin.
    pub(super) is_granted: bool,
    /// The tick at which this leader has last changed what is known about a difference.
    pub(super) judged: Option<u64>,
}

impl Member {
    /// Compares the member's digests of `range` with the leader's. Returns the first entry that
    /// differs and the member's digest of it, once the search has narrowed it down.
    ///
    /// A report of a changed replay may name only a range of entries. While the exact entry is
    /// sought, the contents of the replies are compared even between different programs.
    fn find_difference(
        &mut self,
        own: &History,
        range: &Range,
        is_same_program: bool,
    ) -> Option<(Index, ReplyDigest)> {
        let sought = self.changed_replay.as_ref().filter(|report| {
            let is_ahead = report.first.max(self.cursor.checked) < report.last;
            is_ahead && self.changed_entry.is_none()
        });
        let found = self.cursor.on_answer(own, range, is_same_program || sought.is_some())?;
        if sought.is_some_and(|report| (report.first..=report.last).contains(&found.0)) {
            self.changed_entry = Some(found.0);
        }
        Some(found)
    }
}

impl Leader {
    pub(super) fn new(term: Term) -> Self {
        Self { term, ..Self::default() }
    }

    pub(super) fn origin(&self, id: RaftId) -> Option<Origin> {
        self.members.get(&id)?.origin
    }

    /// The question for an append. It names only the running round, and is None once the member has
    /// acknowledged that round.
    pub(super) fn announcement(&self, to: RaftId) -> Option<Question> {
        let round = self.round.as_ref().filter(|round| !round.is_known_to(to))?;
        Some(Question { round: Some(round.id), ..Question::default() })
    }

    /// The question for a heartbeat. Reads cause many heartbeats, so only the first one to a member
    /// in each tick has the full question.
    pub(super) fn question(
        &mut self,
        core: &Core,
        to: RaftId,
        history: Option<&History>,
    ) -> Option<Question> {
        let verdict = &core.soundness.verdict;
        let Member { asked, cursor, origin, .. } = self.members.entry(to).or_default();
        if asked.replace(core.tick) == Some(core.tick) {
            return self.announcement(to);
        }

        // Once replies are known to differ, those of a member on another side are compared only up
        // to `since`, the lowest index of the difference. Only there can an earlier one be found.
        let classes = verdict.class_of(to).zip(verdict.class_of(core.raft_id()));
        let is_known = classes.is_some_and(|(a, b)| a != b)
            && cursor.checked >= verdict.since
            && verdict.differs_in_replies();
        let history = history.filter(|_| origin.is_some() && !is_known);

        Some(Question {
            round: self.round.as_ref().map(|round| round.id),
            range: history.and_then(|history| cursor.question(history, verdict.cleared_at)),
            entry: self.poll.as_ref().filter(|poll| poll.lacks(to)).map_or(0, |poll| poll.index),
            verdict: verdict.is_newer_than(None).then(|| verdict.clone()),
        })
    }

    /// The index of the entry about which the members are being asked; 0: none.
    pub(super) fn polled(&self) -> u64 {
        self.poll.as_ref().map_or(0, |poll| poll.index)
    }

    /// Records the answer of a member, or of the leader itself.
    pub(super) fn on_answer(
        &mut self,
        core: &mut Core,
        from: RaftId,
        answer: &Answer,
        history: Option<&History>,
    ) {
        let origin = answer.origin;
        let own = self.origin(core.raft_id());
        let member = self.members.entry(from).or_default();
        // A late answer may be about a state that the member has replaced since.
        if member.origin.is_some_and(|o| o.run == origin.run && o.replaced_at > origin.replaced_at)
        {
            return;
        }

        member.answered = core.tick;
        member.is_unchecked = answer.is_unchecked;

        let has_new_report = member.changed_replay.as_deref() != answer.changed_replay.as_ref();
        member.is_replaying = answer.is_replaying;
        member.changed_replay = answer.changed_replay.clone().map(Box::new);
        // The member has become a witness against a further report. The round for that report may
        // have ended before the member learned of the report, so another round is needed.
        self.recheck |= self.round.is_none() && answer.witnesses.len() > member.witnesses.len();
        member.witnesses.clone_from(&answer.witnesses);
        member.has_opposed_replica = answer.has_opposed_replica;
        if !answer.is_replaying && member.abstentions != answer.abstentions {
            member.abstentions.clone_from(&answer.abstentions);
            // This keeps a group awake until the verdict holds the new abstentions.
            self.judged = Some(core.tick);
        }

        let is_other_origin = member.origin.replace(origin) != Some(origin);
        let is_held = answer.changed_replay.as_ref().is_some_and(|report| report.holds);
        member.dispute.take_if(|_| is_other_origin || is_held);

        let is_new = is_other_origin || has_new_report;
        if is_new {
            // A restarted member applies old entries again, perhaps with another program.
            member.cursor = Cursor::default();
            member.changed_entry = None;
            self.poll.iter_mut().for_each(|poll| poll.forget(from));
            self.recheck |= core.soundness.has_difference();
            core.status_changed = true;
        }

        // Replies are not compared while either side checks its replay, because the report of that
        // check may explain a difference.
        let is_checked = !answer.is_replaying && !core.soundness.replies.is_checking();
        // If `is_new`, the range answers a question from before the cursor was reset, and is
        // ignored. A differing entry begins a poll of all members about that entry, unless the poll
        // of an earlier entry must be evaluated first.
        if let (Some(range), Some(history), Some(own)) = (&answer.range, history, own)
            && !is_new
            && is_checked
            && let Some((index, digest)) =
                member.find_difference(history, range, own.program == origin.program)
            && !self.poll.as_ref().is_some_and(|poll| poll.precedes(core, index))
        {
            member.cursor.checked = index;
            self.poll.take_if(|poll| poll.index != index);
            let poll = self.poll.get_or_insert_with(|| Poll::new(core, index));
            poll.add(from, origin.program, digest);
        }
        if member.weigh_replies(core, origin, own) {
            self.doubts_upgrade = true;
            core.status_changed = true;
        }

        // The member's digest of the entry that is being polled.
        if let (Some(entry), Some(poll)) = (&answer.entry, &mut self.poll)
            && let [digest] = entry.sums[..]
            && entry.through == poll.index
        {
            poll.add(from, origin.program, ReplyDigest::from_bits(digest));
        }

        if let Some(round) = self.round.as_mut().filter(|round| Some(round.id) == answer.round) {
            round.record(core, from, origin.program, answer.result.map(Into::into));
        }
    }

    /// Whether all replies in `own` have been compared with those of every active member.
    #[cfg(feature = "groups")]
    pub(super) fn has_compared(&self, core: &Core, own: &History) -> bool {
        let is_checked = |m: &Member| m.cursor.checked.max(own.after) >= own.through;
        let others = core.members().iter().map(|m| m.raft_id).filter(|id| *id != core.raft_id());
        let mut active = others.filter(|id| core.is_active(*id));
        self.poll.is_none() && active.all(|id| self.members.get(&id).is_some_and(is_checked))
    }

    #[cfg(feature = "groups")]
    pub(super) fn pass_time(&mut self, ticks: u64) {
        self.members.iter_mut().for_each(|(_, member)| member.answered += ticks);
    }

    pub(super) fn has_round(&self) -> bool {
        self.round.is_some()
    }

    /// The Store of this leader has left the round `id` to the followers (R41).
    pub(super) fn on_declined(&mut self, id: RoundId) {
        self.round.iter_mut().for_each(|round| round.is_declined |= round.id == id);
    }

    /// Whether a member has answered since the verdict last changed.
    pub(super) fn has_informed(&self, id: RaftId) -> bool {
        let is_current =
            |m: &Member| m.origin.is_some() && self.judged.is_none_or(|at| m.answered > at);
        self.members.get(&id).is_some_and(is_current)
    }

    /// Whether a member is unchecked, and has caught up.
    pub(super) fn has_unchecked(&self, core: &Core) -> bool {
        let is_ready = |id| core.is_active(id) && !core.store_lags(id);
        self.members.iter().any(|(id, m)| m.is_unchecked && m.origin.is_some() && is_ready(*id))
    }

    /// Begins a round, unless one is in progress. The caller must pass the returned id to
    /// `Comparer::join`, or the round lacks the leader's own result.
    pub(super) fn begin_round(&mut self, core: &Core, is_urgent: bool) -> Option<RoundId> {
        if self.round.is_some() || !core.is_established_leader() {
            return None;
        }

        self.rounds = self.rounds.wrapping_add(1);
        self.recheck = false;
        self.takes_part = false;
        self.doubts_upgrade = false;

        let round = Round::new(core, self.rounds, std::mem::take(&mut self.callers));
        let round = self.round.insert(round);
        round.is_urgent = is_urgent && round.callers.is_empty();
        Some(round.id)
    }

    /// Updates the verdict from the answers so far. Returns the result of a round that has just
    /// ended. The caller must adopt a changed verdict, and answer the callers of that round.
    pub(super) fn judge(&mut self, core: &Core, verdict: &mut Verdict) -> Option<Ended> {
        let is_member = |id: RaftId| core.members().iter().any(|member| member.raft_id == id);
        let differed = verdict.has_difference();
        self.members.retain(|id, _| is_member(*id));

        // A member that no longer answers may come back with another program.
        let oldest = core.tick.saturating_sub(SILENT_TIMEOUTS * core.limits.election_tick);
        for (_, member) in self.members.iter_mut().filter(|(_, member)| member.answered < oldest) {
            member.origin = None;
        }
        self.callers.retain(|caller| !caller.is_closed());

        // A member that was away when the difference was found may decide the majority. So the
        // members are still asked about the entry at which the replies have differed.
        if self.poll.is_none() && verdict.in_replies {
            self.poll = Some(Poll::new(core, verdict.since));
        }
        self.poll.take_if(|poll| poll.index <= verdict.cleared_at);
        if let Some(poll) = &mut self.poll
            && let Some(groups) = poll.evaluate(core)
        {
            let classes = verdict.classes.len();
            verdict.split(&groups, poll.index, true);
            self.recheck |= verdict.classes.len() > classes;
            verdict.is_unconfirmed |= !differed;
        }

        // The reports of changed replays, and their witnesses (R57, steps 3 and 4).
        self.collect_replays(core, verdict);
        self.count_opposition(core, verdict);

        let mut ended = self.finish_round(core, verdict);
        verdict.changed_replays.retain(|report| is_member(report.id));
        self.trace_copies(core, verdict);
        verdict.prune(is_member);
        verdict.mark_majority(core);
        if verdict.has_difference() && !verdict.is_unconfirmed {
            // Only after a round are the origins of all running members known.
            let is_unexplained = || ended.is_some() && !self.follows_rollout(core, verdict);
            verdict.isolates |= verdict.differs_in_replies() || is_unexplained();
            verdict.mark_serving(core, self.has_one_program(core));
        }
        if differed && !verdict.has_difference() {
            self.poll = None;
        }

        if let Some(Ended { comparison, .. }) = &mut ended {
            comparison.majority = verdict.difference(core).map(|difference| difference.majority);
        }
        ended
    }

    /// Updates the changed replays in the verdict, and clears those that a quorum confirms.
    fn collect_replays(&mut self, core: &Core, verdict: &mut Verdict) {
        let known = self.members.iter().filter(|(_, m)| m.origin.is_some() && !m.is_replaying);
        for (id, member) in known {
            let report = member.dispute.as_deref().or(member.changed_replay.as_deref());
            self.recheck |= verdict.set_replay(*id, report);
        }
        verdict.changed_replays.truncate(MAX_LISTED);

        for report in &mut verdict.changed_replays {
            if let Some(entry) = self.members.get(&report.id).and_then(|m| m.changed_entry) {
                report.first = entry;
                report.last = entry;
            }
            let agrees = |id| self.witness(id, report.run).is_some_and(|w| w.has_same_replies);
            report.is_cleared |= core.is_quorum(agrees);
        }
    }

    /// Updates two lists of members in the verdict: for each report, the members that are no
    /// witness against it, and the nodes that have an opposed replica.
    fn count_opposition(&self, core: &Core, verdict: &mut Verdict) {
        // `answer` returns whether a member belongs in `list`. If it returns None, or the member
        // has not answered lately, the member stays in or out of the list as before.
        let update = |list: &mut Vec<RaftId>, answer: &dyn Fn(&Member) -> Option<bool>| {
            let known = |id: &RaftId| answer(self.members.get(id).filter(|m| m.origin.is_some())?);
            let ids = core.members().iter().map(|member| member.raft_id);
            let listed = ids.filter(|id| known(id).unwrap_or_else(|| list.contains(id)));
            *list = listed.take(MAX_LISTED).collect();
        };

        update(&mut verdict.opposed_nodes, &|member| member.has_opposed_replica);
        for ChangedReplay { run, abstainers, .. } in &mut verdict.changed_replays {
            update(abstainers, &|member| {
                let abstains = member.abstentions.contains(run);
                let witnesses = member.witnesses.iter().any(|witness| witness.run == *run);
                (abstains || witnesses).then_some(abstains)
            });
        }
    }

    /// The answer of a member as a witness against the changed replay that has this `run`.
    fn witness(&self, id: RaftId, run: u64) -> Option<&Witness> {
        self.members.get(&id)?.witnesses.iter().find(|witness| witness.run == run)
    }

    /// While a difference is known, updates the verdict for each member whose state was replaced.
    /// The member moves to the class of its source. It counts towards a majority after a resync,
    /// but not after a snapshot that may have held the difference (R49).
    fn trace_copies(&self, core: &Core, verdict: &mut Verdict) {
        if !verdict.has_difference() {
            return;
        }

        verdict.count_voters(core);
        core.soundness.copied.iter().for_each(|id| verdict.note_copy(*id));
        let trusted = self.trusted_through(core, verdict);

        for (id, origin) in self.members.iter().filter_map(|(id, m)| Some((*id, m.origin?))) {
            let source = match origin.source {
                // 0 means that no resync took place: the state is taken to be the leader's.
                0 => Some(core.raft_id()),
                node => core.members().iter().find(|m| m.node_id == node).map(|m| m.raft_id),
            };

            // Only a resync since this difference began is a decision about it. Without writes, the
            // resync for an earlier difference can have the index `since`, too. All members have
            // agreed after that resync, so `agreed_at` excludes it.
            let is_new = origin.replaced_at >= verdict.since.max(verdict.agreed_at + 1);
            let is_resync = origin.source != 0;
            if is_resync && is_new {
                verdict.note_resync(id, source);
            } else if origin.replaced_at > trusted {
                verdict.note_copy(id);
            }
            verdict.follow(id, origin.replaced_at, source);
        }
    }

    /// The highest index at which a member may have received a snapshot and still count towards a
    /// majority.
    ///
    /// A difference can be older than the comparison that has found it, so a snapshot from before
    /// `since` may already have held it. The limit is therefore usually `agreed_at`, the last index
    /// at which all members were found equal.
    fn trusted_through(&self, core: &Core, verdict: &Verdict) -> Index {
        let before = verdict.since.saturating_sub(1);
        // Every member of a new single group is a copy of the first member, so none of those copies
        // may be struck out. Without periodic comparisons, `agreed_at` is no useful limit either.
        let is_new = verdict.agreed_at == 0 && !core.hosting.is_hosted();
        if is_new || core.checks.compare_every.is_none() {
            return before;
        }

        // The restore of a backup replaces the states of all members at the same index, and must
        // not make all of them copies. So the lowest index of a replacement is trusted too.
        let replaced = self.members.values().filter_map(|member| Some(member.origin?.replaced_at));
        verdict.agreed_at.max(before.min(replaced.min().unwrap_or(0)))
    }

    /// Answers the callers of a node that no longer leads.
    pub(super) fn resign(self, core: &Core) {
        for caller in self.round.into_iter().flat_map(|round| round.callers).chain(self.callers) {
            caller.send(Err(Error::NotLeader { leader: core.leader() }));
        }
    }
}
