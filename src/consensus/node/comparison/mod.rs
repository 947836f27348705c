//! Compares the replicas: their replies as they go, and their whole states from time to time (R33).
//!
//! The leader asks in its heartbeats, and members answer in their responses. Nothing is appended to
//! the log, and older releases ignore the questions. This file is a member's side; the rest is in
//! submodules:
//! - `history`: the digests of this Store's recent replies.
//! - `leader`, `replies`, `rounds`: the leader's questions, about replies and about states.
//! - `verdict`: which members are known to differ.
//! - `wire`: the messages.
//!
//! Invariant: a difference changes nothing but the status, unless `Checks::isolate_minority` is set.

mod history;
mod leader;
mod replies;
mod rounds;
mod verdict;
pub(crate) mod wire;

use std::time::Duration;

use super::core::Core;
use super::effect::Effect;
use super::event::Digested;
use crate::base::internal::{Answer, Origin, Question, Verdict};
use crate::base::protocol::Release;
use crate::base::zoo::{self, Bug};
use crate::call::reply::Reply;
use crate::error::Error;
use crate::status::alarm::{Alarm, Kind};
use crate::status::comparison::{Comparison, LeftOut, Replicas};
use crate::types::digest::{Program, ReplyDigest, RoundId};
use crate::types::{Index, MessageType, NodeId, RaftId};
use history::History;
use leader::Leader;
use rounds::Task;

/// The first periodic comparison comes this soon after a start: a verdict does not survive the
/// restart of all members.
const FIRST_ROUND: Duration = Duration::from_secs(60);

/// This node's part in comparing the replicas.
#[derive(Debug)]
pub(super) struct Comparer {
    origin: Origin,
    /// None if the replies of this Store are not comparable.
    history: Option<History>,
    /// The index of the node's own snapshot, until the Store has restored it at startup.
    own_snapshot: Option<Index>,
    /// The index and the source of the snapshot that a resync has received.
    resync: Option<(Index, NodeId)>,
    /// The leader's question, until the next heartbeat response answers it.
    question: Option<Question>,
    /// The latest round that this node knows of, and the tick at which it learned of it.
    task: Option<(Task, u64)>,
    /// Why the Store failed to compute its last digest.
    failure: Option<String>,
    verdict: Verdict,
    leader: Option<Leader>,
    /// The results for callers, until the status is published.
    pub(super) finished: Vec<Effect>,
}

impl Comparer {
    pub(super) fn new(run: u64, own_snapshot: Option<Index>) -> Self {
        Self {
            origin: Origin { program: 0, release: Release::OWN.0, run, replaced_at: 0, source: 0 },
            history: None,
            own_snapshot,
            resync: None,
            question: None,
            task: None,
            failure: None,
            verdict: Verdict::default(),
            leader: None,
            finished: Vec::new(),
        }
    }

    /// Describes the program, before the Store has applied anything.
    pub(super) fn set_program(&mut self, core: &Core, program: Program) {
        self.origin.program = program.id;
        let floor = if zoo::has(Bug::HistoryFromZero) { 0 } else { core.store.floor };
        self.history =
            program.compares_replies.then(|| History::at(floor + u64::from(program.resumes)));
    }

    pub(super) fn on_replied(&mut self, index: Index, digest: ReplyDigest) {
        self.history.iter_mut().for_each(|history| history.push(index, digest));
    }

    pub(super) fn on_applied(&mut self, index: Index) {
        self.history.iter_mut().for_each(|history| history.through = index);
    }

    /// The Store has restored a snapshot.
    pub(super) fn on_installed(&mut self, index: Index) {
        if !zoo::has(Bug::HistoryOutlivesRestore) {
            self.history.iter_mut().for_each(|history| *history = History::at(index));
        }
        if self.own_snapshot.take() != Some(index) {
            self.on_replaced(index);
        }
    }

    /// A resync has received a snapshot from this member, which need not be the leader.
    pub(super) fn expect_snapshot(&mut self, index: Index, source: NodeId) {
        self.resync = Some((index, source));
    }

    /// The state at this index does not come from this node's earlier state.
    pub(super) fn on_replaced(&mut self, index: Index) {
        if index > self.origin.replaced_at {
            let source = self.resync.take_if(|(at, _)| *at == index).map_or(0, |(_, node)| node);
            (self.origin.replaced_at, self.origin.source) = (index, source);
        }
    }

    /// Whether the Store must compute a digest once it has been given the entries up to `emitted`.
    pub(super) fn is_due(&self, emitted: Index) -> bool {
        self.task.as_ref().is_some_and(|(task, _)| task.is_due(emitted))
    }

    /// Asks the Store for its digest, if that [is due](Self::is_due).
    pub(super) fn digest_at(&mut self, core: &mut Core, emitted: Index) {
        if let Some((task, _)) = self.task.as_mut().filter(|(task, _)| task.is_due(emitted)) {
            task.start(core, emitted);
        }
    }

    pub(super) fn on_digested(&mut self, core: &mut Core, round: RoundId, digested: Digested) {
        let Some((task, _)) = self.task.as_mut().filter(|(task, _)| task.round == round) else {
            return;
        };
        let (result, failure) = match digested {
            Digested::Digest(digest) => (Ok(digest), None),
            Digested::Unsupported => (Err(LeftOut::NoDigest), None),
            Digested::Superseded => (Err(LeftOut::Missed), self.failure.take()),
            Digested::Failed(reason) => {
                slog::warn!(core.logger, "the Store cannot compute the digest of its state";
                    "index" => round.index, "error" => &reason);
                (Err(LeftOut::Failed), Some(reason))
            }
        };
        (task.result, self.failure, core.status_changed) = (Some(result), failure, true);
        self.lead(core);
    }

    /// Whether this node leads a comparison of states.
    pub(super) fn is_comparing(&self) -> bool {
        self.leader.as_ref().is_some_and(Leader::has_round)
    }

    /// Whether no comparison of states is running or asked for.
    #[cfg(feature = "groups")]
    pub(super) fn is_idle(&self) -> bool {
        self.task.as_ref().is_none_or(|(task, _)| task.result.is_some())
            && self.leader.as_ref().is_none_or(|leader| !leader.has_round() && !leader.recheck)
    }

    /// Whether this leader has compared all of its replies with those of the active members.
    #[cfg(feature = "groups")]
    pub(super) fn has_compared_replies(&self, core: &Core) -> bool {
        let both = self.leader.as_ref().zip(self.history.as_ref());
        both.is_none_or(|(leader, history)| leader.has_compared(core, history))
    }

    /// The replica has slept for these ticks, which do not count as silence of the members.
    #[cfg(feature = "groups")]
    pub(super) fn pass_time(&mut self, ticks: u64) {
        self.leader.iter_mut().for_each(|leader| leader.pass_time(ticks));
    }

    #[cfg(feature = "groups")]
    pub(super) fn shrink(&mut self) {
        self.history.iter_mut().for_each(History::shrink);
    }

    /// A caller asks for a comparison of states.
    pub(super) fn request(&mut self, core: &mut Core, reply: Reply<Comparison>) {
        let Some(leader) = &mut self.leader else {
            return reply.send(Err(Error::NotLeader { leader: core.leader() }));
        };
        leader.callers.push(reply);
        self.lead(core);
    }

    pub(super) fn on_role_change(&mut self, core: &Core) {
        let term = (core.is_leader() && !core.stopping).then(|| core.term());
        if let Some(former) = self.leader.take_if(|leader| Some(leader.term) != term) {
            former.resign(core);
        }
        self.leader = self.leader.take().or(term.map(Leader::new));
    }

    /// Answers the callers, so that a comparison does not delay the shutdown.
    pub(super) fn stop(&mut self, core: &Core) {
        self.leader.take().into_iter().for_each(|leader| leader.resign(core));
    }

    pub(super) fn tick(&mut self, core: &mut Core) {
        self.lead(core);
        // The membership decides which class is a quorum.
        core.minority = self.verdict.minority(core);
    }

    /// What a leader asks in an outgoing message.
    pub(super) fn question(
        &mut self,
        core: &Core,
        to: RaftId,
        kind: MessageType,
    ) -> Option<Question> {
        let leader = self.leader.as_mut()?;
        match kind {
            MessageType::MsgAppend => leader.announcement(to),
            MessageType::MsgHeartbeat => {
                leader.question(core, to, self.history.as_ref(), &self.verdict)
            }
            _ => None,
        }
    }

    /// Takes a question of the current leader. Only that of a heartbeat is answered.
    pub(super) fn on_question(&mut self, core: &mut Core, question: Question, kind: MessageType) {
        if let Some(round) = question.round.filter(|round| round.term == core.term()) {
            self.join(core, round);
        }
        if let Some(verdict) = &question.verdict {
            self.adopt(core, verdict);
        }
        if kind == MessageType::MsgHeartbeat {
            self.question = Some(question);
        }
    }

    /// The answer for a heartbeat response, if a question is open.
    pub(super) fn take_answer(&mut self) -> Option<Answer> {
        self.question.take().map(|question| self.answer(&question))
    }

    pub(super) fn on_answer(&mut self, core: &mut Core, from: RaftId, answer: &Answer) {
        if let Some(verdict) = &answer.verdict {
            self.adopt(core, verdict);
        }
        if let Some(leader) = &mut self.leader {
            leader.on_answer(core, from, answer, self.history.as_ref(), &self.verdict);
        }
    }

    /// The error of a read on a node that is isolated.
    pub(super) fn refusal(&self, core: &Core) -> Error {
        let difference = self.verdict.difference(core).map(|d| d.to_string()).unwrap_or_default();
        Error::NotReady { reason: format!("{ISOLATED} ({difference}): read through another node") }
    }

    pub(super) fn alarms(&self, core: &Core) -> Vec<Alarm> {
        let own =
            |kind, detail: &str| Alarm { kind, node: core.identity.node_id, detail: detail.into() };
        let difference = self.verdict.difference(core).map(|difference| {
            let (kind, node) = match (&difference.majority[..], &difference.others.concat()[..]) {
                ([], _) => (Kind::NoQuorumAgrees, 0),
                (_, [node]) => (Kind::ReplicaDiffers, *node),
                _ => (Kind::ReplicaDiffers, 0),
            };
            Alarm { kind, node, detail: difference.to_string() }
        });
        let isolated = core.is_isolated(core.raft_id()).then(|| own(Kind::Isolated, ISOLATED));
        let failure = self.failure.as_ref().map(|reason| own(Kind::DigestFails, reason));
        [difference, isolated, failure].into_iter().flatten().collect()
    }

    pub(super) fn replicas(&self, core: &Core) -> Replicas {
        let origin = |id| match id == core.raft_id() {
            true => Some(self.origin),
            false => self.leader.as_ref()?.origin(id),
        };
        let releases = core.members().iter();
        let releases =
            releases.filter_map(|m| Some((m.node_id, Release(origin(m.raft_id)?.release))));
        Replicas {
            difference: self.verdict.difference(core),
            compared_at: self.verdict.compared_at,
            compared_millis: self.verdict.compared_millis,
            is_isolated: core.is_isolated(core.raft_id()),
            releases: releases.collect(),
        }
    }

    fn answer(&self, question: &Question) -> Answer {
        let (history, task) = (self.history.as_ref(), self.task.as_ref().map(|(task, _)| task));
        let entry = question.entry.checked_sub(1).map(|after| (after, question.entry));
        let is_newer = self.verdict.is_newer_than(question.verdict.as_ref());
        Answer {
            origin: self.origin,
            range: history.zip(question.range.as_ref()).map(|(h, r)| h.answer(r.after, r.through)),
            entry: history.zip(entry).map(|(h, (after, through))| h.answer(after, through)),
            round: task.map(|task| task.round),
            result: task.and_then(|task| task.result).map(Into::into),
            verdict: is_newer.then(|| self.verdict.clone()),
        }
    }

    fn join(&mut self, core: &mut Core, round: RoundId) {
        if self.task.as_ref().is_none_or(|(task, _)| task.round < round) {
            self.task = Some((Task::new(round), core.tick));
        }
    }

    /// The leader's work: answers its own question, judges, and begins the next round.
    fn lead(&mut self, core: &mut Core) {
        let Some(mut leader) = self.leader.take() else { return };
        let own = self.answer(&Question { entry: leader.polled(), ..Question::default() });
        leader.on_answer(core, core.raft_id(), &own, None, &self.verdict);
        let mut verdict = self.verdict.clone();
        let finished = leader.judge(core, &mut verdict);
        if verdict != self.verdict {
            (verdict.term, verdict.serial) = (core.term(), verdict.serial.saturating_add(1));
            self.adopt(core, &verdict);
        }
        if let Some((callers, comparison)) = finished {
            slog::debug!(core.logger, "compared the replicas"; "result" => ?comparison);
            let answer = |caller| Effect::Compared(caller, Box::new(comparison.clone()));
            self.finished.extend(callers.into_iter().map(answer));
        }
        let is_wanted = !leader.callers.is_empty() || leader.recheck || self.is_round_due(core);
        if is_wanted && let Some(round) = leader.begin_round(core) {
            self.join(core, round);
        }
        self.leader = Some(leader);
    }

    fn is_round_due(&self, core: &Core) -> bool {
        let Some(period) = core.checks.compare_every else { return false };
        let (last, period) = match &self.task {
            Some((_, tick)) => (*tick, period),
            None => (0, period.min(FIRST_ROUND)),
        };
        core.members().len() > 1 && core.tick - last >= core.config.ticks(period)
    }

    fn adopt(&mut self, core: &mut Core, verdict: &Verdict) {
        let is_valid = verdict.term <= core.term() && verdict.is_within_limit();
        if !is_valid || !verdict.is_newer_than(Some(&self.verdict)) {
            return;
        }
        let before = std::mem::replace(&mut self.verdict, verdict.clone()).difference(core);
        (core.minority, core.status_changed) = (verdict.minority(core), true);
        match verdict.difference(core) {
            now if now == before => {}
            Some(now) => {
                slog::warn!(core.logger, "the replicas differ: see the health of this node";
                "difference" => %now)
            }
            None => slog::info!(core.logger, "the replicas no longer differ"),
        }
    }
}

const ISOLATED: &str = "this node refuses reads, because its state differs from that of a quorum";
