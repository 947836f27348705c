//! Asks the members about an entry that may be skipped, answers their questions, and records the
//! verdict before it takes effect (R32, R35).
//!
//! A committed command that makes the Store fail would stop every node at each start. The operator
//! *lists* its entry in `Config::skip_apply`. The apply task calls `Failures::settle` before it
//! applies such an entry, or one at which an earlier run has failed. `settle` polls the members
//! until `Skips::decide` gives a *verdict*: the *positions* (numbers within the entry) of the
//! commands to skip. A member's *standing* says whether it has applied the entry, skipped it or
//! failed at it.
//!
//! The questions are requests, not heartbeats: they need no leader, and every member hears every
//! other.

use std::sync::atomic::Ordering;
use std::time::Duration;

use prost::Message as _;
use slog::{info, warn};
use tokio::time::Instant;

use super::Failures;
use super::notes::Note;
use crate::base::lock::lock;
use crate::base::pb::response;
use crate::base::tasks::join_all;
use crate::base::zoo::{self, Bug};
use crate::call::reply::clock::sleep;
use crate::consensus::node::envelope::Decision;
use crate::consensus::replica::outcomes;
use crate::consensus::replica::skip::{ALL, Poll, Positions, SkipVote, Skips, Verdict};
use crate::error::{Error, Leader, Result};
use crate::runtime::driver::applier::Applier;
use crate::runtime::driver::replica_handle::{ReplicaHandle, wrong_receiver};
use crate::runtime::host::peer_request::{self, Question};
use crate::status::alarm::Kind;
use crate::store::skipping::WAKE;
use crate::types::{Index, Member, MemberRole, RaftId};

/// For how many election timeouts a skip waits for members that do not answer. Afterwards a quorum
/// is enough.
const PATIENCE: u32 = 3;

/// Answers a [`Question::Skip`]. None if the node has not started yet.
pub(crate) fn answer(
    replica: &ReplicaHandle,
    index: Index,
    to: RaftId,
    proposed: Option<Decision>,
) -> Option<response::Kind> {
    let (_, me) = replica.view().cluster()?;
    if to != me {
        return Some(response::Kind::Refused(outcomes::refuse(&wrong_receiver(), None)));
    }
    if let Some(decision) = proposed {
        replica.propose_decision(decision);
    }

    // The index is read first: a skip is published before the Store moves past its entry.
    let applied = replica.status.borrow().applied;
    let standing = lock(&replica.failures.skips).as_ref()?.standing(index, applied);
    Some(peer_request::reply(index, standing.encode_to_vec().into()))
}

/// Asks one member what it knows about the entry at `index`. None if the member does not answer the
/// question.
pub(super) async fn ask(
    replica: &ReplicaHandle,
    member: &Member,
    index: Index,
    proposed: Option<Decision>,
    timeout: Duration,
) -> Option<SkipVote> {
    let request = Question::Skip { index, to: member.raft_id, proposed }.encode();
    let member = replica.view().reach(Leader { id: member.node_id, addr: member.addr.clone() });
    let answer = replica.send(&member, request, timeout).await;
    SkipVote::decode(peer_request::reply_in(answer.ok()?)?).ok()
}

/// Asks all other members at once. While `is_patient`, the result names a silent member that the
/// verdict should still wait for.
async fn poll(replica: &ReplicaHandle, skips: &Skips, index: Index, is_patient: bool) -> Poll {
    let view = replica.view();
    let own = view.identity.map_or(0, |identity| identity.node_id);
    let Some(membership) = &view.membership else {
        return Poll { own, voters: vec![own], ..Poll::default() };
    };

    let votes = |m: &&Member| membership.role(m.raft_id) == Some(MemberRole::Voter);
    let voters = membership.members.iter().filter(votes).map(|m| m.node_id).collect();
    let others: Vec<&Member> =
        membership.members.iter().filter(|m| m.node_id != own && m.has_joined()).collect();

    // A member that is down must not delay each entry of a batch by an election timeout.
    let timeout = |other: &Member| {
        if skips.awaits(index, other.node_id) {
            replica.config.election_timeout()
        } else {
            replica.config.heartbeat
        }
    };
    let asked: Vec<_> = others.iter().map(|m| ask(replica, m, index, None, timeout(m))).collect();

    let mut poll = Poll { own, voters, ..Poll::default() };
    for (other, answer) in others.iter().zip(join_all(asked).await) {
        match answer {
            Some(standing) => poll.answers.push((other.node_id, standing)),
            None => poll.silent.push(other.node_id),
        }
    }
    poll.awaited =
        poll.silent.iter().copied().find(|node| is_patient && skips.awaits(index, *node));
    poll
}

/// The position of a command, as log lines show it.
pub(super) fn name_of(position: u32) -> String {
    match position {
        ALL => "all".to_owned(),
        WAKE => "wake".to_owned(),
        command => command.to_string(),
    }
}

impl Failures {
    /// Lets the node answer questions with the current state of `self.skips`.
    pub(super) fn publish_skips(&self) {
        *lock(&self.shared.replica.failures.skips) = Some(self.skips.clone());
    }

    /// Decides which commands of the next entry are skipped, and records them. Returns false if a
    /// snapshot has arrived meanwhile that covers the entry.
    ///
    /// # Errors
    /// `Config` if the setting is refused; `Storage` if a skip cannot be made durable, and nothing
    /// is skipped then; `ShuttingDown` if the node stops before the verdict.
    pub(crate) async fn settle(&mut self, index: Index, is_whole: bool) -> Result<bool> {
        self.shared.watchdog.is_asking.store(!self.skips.is_listed(index), Ordering::Relaxed);
        let verdict = self.verdict(index, is_whole).await;
        self.shared.watchdog.is_asking.store(false, Ordering::Relaxed);
        self.shared.replica.set_alarm(Kind::CommandHangs, None);
        let Some(positions) = verdict? else { return Ok(false) };

        let new = &positions - &self.skips.recorded(index);
        let note = |position: &u32| {
            if is_whole || zoo::has(Bug::NeighboursSkipped) {
                Note::Skipped(index)
            } else {
                Note::SkippedCommand { index, position: *position }
            }
        };
        if positions.is_empty() && self.skips.is_listed(index) {
            // The entry is listed, but no command is known to fail. In a *trial*, the Store gets
            // the entry, to find out whether and where it fails.
            self.skips.begin_trial(index);
            self.publish_skips();
            // If the Store applies the entry, the next start must refuse the setting.
            self.write_notes(Vec::new(), vec![Note::Listed(index)]).await?;
        } else if !new.is_empty() {
            if !zoo::has(Bug::SkipUnrecorded) {
                self.write_notes(new.iter().map(note).collect(), Vec::new()).await?;
            }
            new.iter().for_each(|position| self.skips.record(note(position)));
            self.publish_skips();
        }

        for position in positions {
            let command = name_of(position);
            warn!(self.shared.replica.logger, "a command is skipped by Config::skip_apply, now and at every later start";
                "index" => index, "command" => command);
        }
        Ok(true)
    }

    /// Asks the members until the positions to skip are decided. None if a snapshot covers the
    /// entry. `is_whole` means that the entry cannot be skipped in part.
    async fn verdict(&mut self, index: Index, is_whole: bool) -> Result<Option<Positions>> {
        if let Some(positions) = self.skips.settled(index) {
            return Ok(Some(positions));
        }

        let Applier { replica, queue, .. } = &*self.shared;
        let config = &replica.config;
        let deadline = Instant::now() + config.election_timeout() * PATIENCE;
        let mut logged = None;
        while !queue.covers(index) {
            let poll = poll(replica, &self.skips, index, Instant::now() < deadline).await;
            let reason = match self.skips.decide(index, is_whole, &poll)? {
                Verdict::Skip(positions) => {
                    self.skips.learn(index, &poll);
                    return Ok(Some(positions));
                }
                Verdict::Wait(_) if queue.is_closed() => return Err(Error::ShuttingDown),
                Verdict::Wait(reason) => reason,
            };

            if logged.as_ref() != Some(&reason) {
                self.report_verdict_wait(index, &reason);
                logged = Some(reason);
            }
            sleep(config.heartbeat).await;
        }
        Ok(None)
    }

    /// Logs why the verdict waits. It mentions `Config::skip_apply` only if that lists the entry.
    /// Any other entry may be an acknowledged write, at which a kill or a power cut has interrupted
    /// the last run.
    fn report_verdict_wait(&self, index: Index, reason: &str) {
        let replica = &self.shared.replica;
        if self.skips.is_listed(index) {
            warn!(replica.logger, "waiting for the other members before an entry in Config::skip_apply is skipped. Start \
                every member with the setting"; "index" => index, "reason" => reason);
            // Only `has_hung` is read, so the applied index is given as 0.
            let has_hung = self.skips.standing(index, 0).has_hung;
            let detail = has_hung.then(|| format!("the skip of entry {index} waits: {reason}"));
            replica.set_alarm(Kind::CommandHangs, detail);
        } else if self.suspects.notes.iter().any(|note| matches!(note, Note::Failed { .. })) {
            warn!(replica.logger, "waiting for the other members before the Store retries an entry at which it has \
                failed. The node continues by itself"; "index" => index, "reason" => reason);
        } else {
            info!(replica.logger, "waiting for the other members before an interrupted entry is applied again. The \
                node continues by itself"; "index" => index, "reason" => reason);
        }
    }

    /// Adds and removes notes durably. It waits while disk space or file descriptors are lacking.
    pub(super) async fn write_notes(&self, add: Vec<Note>, remove: Vec<Note>) -> Result<()> {
        let notes = self.notes.clone();
        self.shared.on_disk_with_retry(move || notes.change(&add, &remove)).await
    }
}
