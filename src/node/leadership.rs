//! Elections and transfers: the seeded election timeout, the last contact with each member, and
//! handing over leadership.

use litemap::LiteMap;
use raft_rs::{ProgressState, StateRole};

use super::Node;
use super::storing::Storing;
use crate::error::{Error, Leader};
use crate::reply::Reply;
use crate::rng::Rng;
use crate::status::Role;
use crate::types::{MemberRole, NodeId, RaftId, Term};
use crate::zoo::{self, Bug};

/// The term of the founding entry, for which no election is held.
const FOUNDING_TERM: Term = 1;

/// The reason why leadership cannot be handed over.
const NOBODY: &str = "no other voter is reachable to lead; start one, or add one with add_voter";

/// See the module documentation.
#[derive(Debug)]
pub(super) struct Leadership {
    /// The only source of randomness in a node, so that the same seed repeats a run.
    rng: Rng,
    timeout: usize,
    seen: (Term, StateRole, RaftId),
    heard: LiteMap<RaftId, u64>,
    /// The tick at which this node last became leader.
    led_since: u64,
    /// The tick since which the present leader has been known, or none.
    known_since: u64,
    /// The last other node that this one followed, and the tick at which that ended.
    followed: (RaftId, u64),
    transfer: Option<Transfer>,
    asked: Vec<Asked>,
    /// Whether the Stores keep up. A leader whose Store does not hands over.
    pub(super) storing: Storing,
    pub(super) preferred: super::preference::Preferred,
}

/// A transfer to a voter that cannot take over yet.
#[derive(Debug)]
struct Asked {
    to: RaftId,
    /// At this tick the transfer is refused.
    until: u64,
    reply: Reply<()>,
}

#[derive(Debug)]
struct Transfer {
    to: RaftId,
    deadline: u64,
    replies: Vec<Reply<()>>,
    /// Callers that want this node to stop leading. They accept any other leader.
    resigns: Vec<Reply<()>>,
}

impl Leadership {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            rng: Rng::new(seed),
            timeout: 0,
            seen: (0, StateRole::Follower, 0),
            heard: LiteMap::new(),
            led_since: 0,
            known_since: 0,
            followed: (0, 0),
            transfer: None,
            asked: Vec::new(),
            storing: Storing::default(),
            preferred: Default::default(),
        }
    }
}

impl Node {
    /// The present voters. In a joint configuration, those of both halves.
    pub(super) fn voters(&self) -> Vec<RaftId> {
        let mut all: Vec<RaftId> = self.raw.raft.prs().conf().voters().ids().iter().collect();
        all.sort_unstable();
        all
    }

    /// The node id and the address of the leader.
    pub(super) fn leader(&self) -> Option<Leader> {
        let member = self.membership.as_ref()?.by_raft(self.raw.raft.leader_id)?;
        Some(Leader { id: member.node_id, addr: member.addr.clone() })
    }

    pub(super) fn own_role(&self) -> Option<MemberRole> {
        self.membership.as_ref()?.role(self.raft_id)
    }

    /// Must follow every call of `RawNode`. It replaces the engine's random election timeout by the
    /// seeded one, and notices a change of term, role or leader.
    pub(super) fn settle(&mut self) {
        let raft = &self.raw.raft;
        let now = (raft.term, raft.state, raft.leader_id);
        let changed = now != self.leadership.seen;
        if changed || raft.election_elapsed == 0 || self.leadership.timeout == 0 {
            let base = self.limits.election_tick;
            self.leadership.timeout = (base + self.leadership.rng.below(base)) as usize;
        }
        self.raw.raft.set_randomized_election_timeout(self.leadership.timeout);
        if changed {
            self.leader_changed(now);
        }
    }

    fn leader_changed(&mut self, now: (Term, StateRole, RaftId)) {
        let before = std::mem::replace(&mut self.leadership.seen, now);
        // H4: rounds of an earlier term or leader are never answered.
        self.reads.retry_all();
        self.status_changed = true;
        self.changes.leader_changed(self.tick);
        if (before.1, before.2) != (now.1, now.2) {
            slog::info!(self.logger, "leadership"; "term" => now.0, "role" => %self.role(),
                "leader" => self.node_of(now.2));
        }
        if before.2 != now.2 {
            if before.2 != 0 && before.2 != self.raft_id {
                self.leadership.followed = (before.2, self.tick);
            }
            self.leadership.known_since = self.tick;
            self.leadership.storing.leader_changed();
        }
        if now.1 == StateRole::Leader {
            self.leadership.led_since = self.tick;
            // The engine dropped the transfer when this node stepped down.
            if let Some(t) = self.leadership.transfer.take() {
                fail(t, "this node was elected again");
            }
        } else {
            if zoo::has(Bug::DeposedMeansDropped) {
                self.proposals.decide(0, u64::MAX);
            }
            self.end_transfer(now.2);
        }
    }

    /// Records that a message of this peer arrived.
    pub(super) fn hear(&mut self, from: RaftId) {
        self.leadership.heard.insert(from, self.tick);
    }

    /// How many ticks ago the last message of a peer arrived.
    pub(super) fn silent_ticks(&self, id: RaftId) -> Option<u64> {
        self.leadership.heard.get(&id).map(|at| self.tick - at)
    }

    /// The same, if it says how long the peer is silent. While both followed a third node, it had nothing to say.
    pub(super) fn last_contact(&self, id: RaftId) -> Option<u64> {
        let (leader, until) = self.leadership.followed;
        let tells = id == leader
            || self.heard_at(id) >= Some(until)
            || self.is_reachable(id) != Some(false);
        self.silent_ticks(id).filter(|_| tells)
    }

    /// The tick at which the last message of a peer arrived.
    pub(super) fn heard_at(&self, id: RaftId) -> Option<u64> {
        self.leadership.heard.get(&id).copied()
    }

    /// The tick at which the last message of a peer arrived or this node became leader, whichever
    /// is later: members need not send anything to a node that does not lead.
    pub(super) fn last_sign(&self, id: RaftId) -> u64 {
        self.heard_at(id).unwrap_or(0).max(self.leadership.led_since)
    }

    /// The tick at which this node last became leader.
    pub(super) fn led_since(&self) -> u64 {
        self.leadership.led_since
    }

    /// For how many ticks the present leader has been known, or none.
    pub(super) fn leader_ticks(&self) -> u64 {
        self.tick - self.leadership.known_since
    }

    /// Whether a member is reachable. None if this node cannot tell. A leader hears from all
    /// members, and a follower from its leader. A voter without a leader hears from those that
    /// answer its campaigns, which takes a while.
    pub(super) fn is_reachable(&self, id: RaftId) -> Option<bool> {
        if id == self.raft_id {
            return Some(true);
        }
        let (timeout, leader) = (self.limits.election_tick, self.raw.raft.leader_id);
        let heard = self.heard_at(id);
        let silent = self.tick - heard.unwrap_or(0).max(self.leadership.known_since);
        if leader == self.raft_id || leader == id {
            return Some(silent <= timeout);
        }
        if leader != 0 || self.own_role() != Some(MemberRole::Voter) {
            return None;
        }
        let campaigns = 3 * timeout;
        match heard {
            Some(at) if self.tick - at <= campaigns => Some(true),
            Some(_) | None if silent > campaigns => Some(false),
            Some(_) | None => None,
        }
    }

    /// Whether a message of a member arrived within the last election timeout. Always true for this node.
    pub(super) fn is_heard(&self, id: RaftId) -> bool {
        id == self.raft_id || self.silent_ticks(id).is_some_and(|t| t <= self.limits.election_tick)
    }

    /// Hands leadership over and answers when that is done. This node must lead. If the requested voter
    /// cannot take over now, the transfer waits for up to an election timeout before it begins. Proposals
    /// go on meanwhile, whereas a transfer that fails would stop them for that time.
    pub(super) fn transfer(&mut self, to: Option<NodeId>, reply: Reply<()>) {
        let to = match to.map(|node| self.transfer_target(node)).transpose() {
            Ok(to) => to,
            Err(error) => return reply.send(Err(error)),
        };
        match to.map(|to| (to, self.unfit(to))) {
            Some((to, Some(unfit))) if unfit.may_pass => {
                let until = self.tick + self.limits.election_tick;
                self.leadership.asked.push(Asked { to, until, reply });
            }
            Some((_, Some(unfit))) => reply.send(Err(unfit.refusal())),
            Some((_, None)) | None => self.transfer_now(to, reply),
        }
    }

    fn transfer_now(&mut self, to: Option<RaftId>, reply: Reply<()>) {
        match self.begin_transfer(to) {
            Ok(()) => match &mut self.leadership.transfer {
                Some(t) => t.replies.push(reply),
                None => reply.send(Ok(())),
            },
            Err(error) => reply.send(Err(error)),
        }
    }

    /// Called on each tick: begins transfers whose target can take over now, and refuses those that
    /// have waited for too long.
    pub(super) fn begin_asked(&mut self) {
        for asked in std::mem::take(&mut self.leadership.asked) {
            let unfit = if self.is_leader() { self.unfit(asked.to) } else { None };
            match unfit {
                _ if asked.reply.is_closed() => {}
                _ if !self.is_leader() => {
                    let done = self.raw.raft.leader_id == asked.to;
                    let leader = self.leader();
                    asked.reply.send(if done { Ok(()) } else { Err(Error::NotLeader { leader }) });
                }
                None => self.transfer_now(Some(asked.to), asked.reply),
                Some(unfit) if unfit.may_pass && self.tick < asked.until => {
                    self.leadership.asked.push(asked);
                }
                Some(unfit) => asked.reply.send(Err(unfit.refusal())),
            }
        }
    }

    /// Hands leadership over and answers when another node leads. If a transfer is already running,
    /// waits for it: any other leader satisfies the caller.
    pub(super) fn resign(&mut self, reply: Reply<()>) {
        if !self.is_leader() {
            reply.send(Ok(()));
            return;
        }
        let begun = match self.leadership.transfer {
            Some(_) => Ok(()),
            None => self.begin_transfer(None),
        };
        match (begun, &mut self.leadership.transfer) {
            (Ok(()), Some(t)) => t.resigns.push(reply),
            (Ok(()), None) => reply.send(Err(Error::Membership(NOBODY.to_owned()))),
            (Err(error), _) => reply.send(Err(error)),
        }
    }

    /// Begins a transfer to this voter, or to the best one.
    fn begin_transfer(&mut self, to: Option<RaftId>) -> Result<(), Error> {
        let target = match to {
            Some(target) => target,
            None => {
                let conf = self.membership.as_ref().map(|m| m.conf_state.voters.clone());
                self.best_voter(conf.unwrap_or_default())?
            }
        };
        self.begin_transfer_to(target);
        Ok(())
    }

    /// Begins a transfer to the best of these voters.
    pub(super) fn begin_transfer_among(&mut self, voters: Vec<RaftId>) -> Result<(), Error> {
        let target = self.best_voter(voters)?;
        self.begin_transfer_to(target);
        Ok(())
    }

    fn begin_transfer_to(&mut self, target: RaftId) {
        if target == self.raft_id
            || self.leadership.transfer.as_ref().is_some_and(|t| t.to == target)
        {
            return;
        }
        self.raw.transfer_leader(target);
        let deadline = self.tick + self.limits.election_tick;
        let mut new = Transfer { to: target, deadline, replies: Vec::new(), resigns: Vec::new() };
        if let Some(mut old) = self.leadership.transfer.take() {
            new.resigns.append(&mut old.resigns);
            unknown(old, "another transfer was asked for; the first may still happen");
        }
        self.leadership.transfer = Some(new);
    }

    /// Whether this leader is handing over leadership.
    pub(super) fn hands_over(&self) -> bool {
        self.leadership.transfer.is_some()
    }

    fn transfer_target(&self, node: NodeId) -> Result<RaftId, Error> {
        let m = self.membership.as_ref().ok_or(Error::NoLeader)?;
        let member = m
            .by_node(node)
            .ok_or_else(|| Error::Membership(format!("node {node} is no member")))?;
        if !m.conf_state.voters.contains(&member.raft_id) {
            return Err(Error::Membership(format!("node {node} is a learner and cannot lead")));
        }
        Ok(member.raft_id)
    }

    /// The best voter to take over: one that can do so at once if there is any, then the one with
    /// the longest log. Only voters that are heard from count.
    fn best_voter(&self, voters: Vec<RaftId>) -> Result<RaftId, Error> {
        let prs = self.raw.raft.prs();
        let others = voters.into_iter().filter(|id| *id != self.raft_id);
        others
            .filter(|id| self.is_heard(*id))
            .max_by_key(|id| (self.unfit(*id).is_none(), prs.get(*id).map_or(0, |p| p.matched)))
            .ok_or_else(|| Error::Membership(NOBODY.to_owned()))
    }

    /// The reason why a voter cannot take over now. None if it can.
    fn unfit(&self, id: RaftId) -> Option<Unfit> {
        if id == self.raft_id {
            return None;
        }
        let node = self.node_of(id);
        let progress = self.raw.raft.prs().get(id);
        let matched = progress.map_or(0, |p| p.matched);
        let behind = self.last_index().saturating_sub(matched);
        let timeout = self.limits.election_tick;
        if !self.is_heard(id) {
            let silent = self.tick - self.last_sign(id).min(self.tick);
            let reason = format!(
                "node {node} is not heard from: start it again, or choose a node that runs"
            );
            return Some(Unfit { may_pass: silent <= timeout, reason });
        }
        if progress.is_some_and(|p| p.state == ProgressState::Snapshot) {
            let reason = format!(
                "node {node} is behind the log and receives a snapshot: choose another node, or try \
                 again when it has it"
            );
            return Some(Unfit { may_pass: false, reason });
        }
        if !self.acknowledges(id) {
            let reason = format!(
                "node {node} does not acknowledge new entries, and is {behind} behind: look at its \
                 disk and its Store, or choose another node"
            );
            return Some(Unfit { may_pass: true, reason });
        }
        let reason = format!(
            "the Store of node {node} does not keep up with what is committed: choose another node, or \
             try again when it has caught up"
        );
        self.store_lags(id).then_some(Unfit { may_pass: true, reason })
    }

    /// If a follower has not heard from its leader for so long that any voter would have
    /// campaigned, it no longer has a leader. A learner never campaigns, so without this it would
    /// wait for that leader for ever.
    pub(super) fn forget_silent_leader(&mut self) {
        let leader = self.raw.raft.leader_id;
        let follows = self.raw.raft.state == StateRole::Follower && leader != 0;
        let heard = self.heard_at(leader).unwrap_or(0).max(self.leadership.known_since);
        if follows && self.tick - heard > 2 * self.limits.election_tick {
            self.raw.raft.leader_id = 0;
            self.settle();
        }
    }

    /// Another leader is known, so a running transfer has ended.
    fn end_transfer(&mut self, leader: RaftId) {
        if leader == 0 {
            return;
        }
        if let Some(mut t) = self.leadership.transfer.take() {
            t.resigns.drain(..).for_each(|r| r.send(Ok(())));
            if leader == t.to {
                t.replies.into_iter().for_each(|r| r.send(Ok(())));
            } else {
                fail(t, "another node was elected");
            }
        }
    }

    /// Ends a transfer after an election timeout, when raft-rs gives it up, too.
    pub(super) fn expire_transfer(&mut self) {
        let tick = self.tick;
        if let Some(mut t) = self.leadership.transfer.take_if(|t| tick > t.deadline) {
            if !self.is_leader() {
                // No leader is known yet, but this node no longer leads, as the callers wanted.
                t.resigns.drain(..).for_each(|r| r.send(Ok(())));
            }
            self.raw.raft.abort_leader_transfer();
            // NB: the other node may already have the order to campaign, and may still take over.
            unknown(t, "the other node did not take over within an election timeout; it may still");
        }
    }

    /// The number of members that the first election waits for (`Config::min_members`), or None if
    /// it does not wait. A leader first appends an entry of its term. So if the log holds an entry
    /// of a later term than the founding, there has been an election, even if members have left
    /// since. This also holds after a restart.
    pub(super) fn awaits_members(&self) -> Option<usize> {
        let min = self.limits.min_members;
        let voters = self.membership.as_ref()?.conf_state.voters.len();
        let elected = self.raw.raft.raft_log.last_term() > FOUNDING_TERM;
        (voters < min && !elected).then_some(min)
    }

    /// Whether this node leads and may report it, because its term is durable. The only voter
    /// becomes leader before its term is on disk. If it reported that at once, the same term could
    /// be used again after a crash, and users fence with terms.
    pub(super) fn leads_openly(&self) -> bool {
        let now = self.hard_state();
        let handed_over = (now.term, now.vote) == (self.logged.term, self.logged.vote);
        self.is_leader() && handed_over && !self.pipeline.holds_vote()
    }

    /// Whether other voters wait for messages of this node while its own disk is busy.
    pub(crate) fn leads_others(&self) -> bool {
        self.is_leader() && !self.raw.raft.prs().is_singleton()
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    pub(super) fn role(&self) -> Role {
        match (self.raw.raft.state, self.own_role()) {
            (_, None) => Role::Starting,
            (StateRole::Follower, Some(MemberRole::Learner)) => Role::Learner,
            (StateRole::Follower, Some(MemberRole::Voter)) => Role::Follower,
            (StateRole::PreCandidate, _) => Role::PreCandidate,
            (StateRole::Candidate, _) => Role::Candidate,
            (StateRole::Leader, _) => Role::Leader,
        }
    }
}

/// The reason why a voter cannot take over.
struct Unfit {
    /// Whether the reason may disappear soon.
    may_pass: bool,
    reason: String,
}

impl Unfit {
    fn refusal(self) -> Error {
        Error::Membership(format!("leadership stays where it is: {}", self.reason))
    }
}

fn unknown(t: Transfer, why: &str) {
    for reply in t.replies.into_iter().chain(t.resigns) {
        reply.send(Err(Error::unknown(why)));
    }
}

fn fail(t: Transfer, why: &str) {
    for reply in t.replies.into_iter().chain(t.resigns) {
        reply.send(Err(Error::Membership(format!("leadership was not transferred: {why}"))));
    }
}
