//! Elections and transfers: the seeded election timeout, the last contact with each member, and
//! handing over leadership.

use litemap::LiteMap;
use raft_rs::StateRole;

use super::Node;
use super::apply_progress::Storing;
use crate::error::{Error, Leader};
use crate::reply::Reply;
use crate::rng::Rng;
use crate::status::Role;
use crate::types::{Index, MemberRole, NodeId, RaftId, Term};
use crate::zoo::{self, Bug};

/// The term of the founding entry, for which no election is held.
const FOUNDING_TERM: Term = 1;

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
    /// The last index of its log before that.
    inherited: Index,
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

/// A transfer that waits for a voter that can take over.
#[derive(Debug)]
struct Asked {
    to: Target,
    /// At this tick the transfer is refused.
    until: u64,
    reply: Reply<()>,
}

/// Which leader a caller wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Target {
    Voter(RaftId),
    /// The best voter.
    Best,
    /// Any other node.
    Other,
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
            inherited: 0,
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
    pub(crate) fn leader(&self) -> Option<Leader> {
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
            self.leadership.inherited = self.last_index().saturating_sub(1);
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

    /// The last entry that this leader has taken over from earlier ones.
    pub(super) fn inherited(&self) -> Index {
        self.leadership.inherited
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

    /// Hands leadership over and answers when that is done. This node must lead. If the voter cannot take
    /// over now, the transfer waits for up to an election timeout before it begins. Proposals go on
    /// meanwhile, whereas a transfer that fails would stop them for that time.
    pub(super) fn transfer(&mut self, to: Option<NodeId>, reply: Reply<()>) {
        match to.map(|node| self.transfer_target(node)).transpose() {
            Ok(to) => self.ask_transfer(to.map_or(Target::Best, Target::Voter), reply),
            Err(error) => reply.send(Err(error)),
        }
    }

    /// Hands leadership over and answers when another node leads. If a transfer is already running,
    /// waits for it: any other leader satisfies the caller.
    pub(super) fn resign(&mut self, reply: Reply<()>) {
        self.ask_transfer(Target::Other, reply);
    }

    /// As [`Node::resign`], without waiting for a fit voter.
    pub(super) fn hand_over(&mut self, reply: Reply<()>) {
        if self.is_leader()
            && !self.hands_over()
            && let Err(error) = self.begin_transfer_among(self.lasting_voters().to_vec())
        {
            return reply.send(Err(error));
        }
        self.resign(reply);
    }

    fn ask_transfer(&mut self, to: Target, reply: Reply<()>) {
        self.try_transfer(Asked { to, until: self.tick + self.limits.election_tick, reply });
    }

    /// Called on each tick.
    pub(super) fn begin_asked(&mut self) {
        let waiting = std::mem::take(&mut self.leadership.asked).into_iter();
        waiting.filter(|asked| !asked.reply.is_closed()).for_each(|asked| self.try_transfer(asked));
    }

    /// Begins a transfer if its target can take over, and refuses one that has waited for too long.
    fn try_transfer(&mut self, asked: Asked) {
        let target = match (asked.to, &mut self.leadership.transfer) {
            _ if self.raw.raft.state != StateRole::Leader => {
                let done =
                    [Target::Other, Target::Voter(self.raw.raft.leader_id)].contains(&asked.to);
                let leader = self.leader();
                return asked.reply.send(if done {
                    Ok(())
                } else {
                    Err(Error::NotLeader { leader })
                });
            }
            (Target::Other, Some(running)) => return running.resigns.push(asked.reply),
            (Target::Voter(id), _) => id,
            (Target::Best | Target::Other, _) => match self.best_voter(self.lasting_voters()) {
                Ok(best) => best,
                Err(error) => return asked.reply.send(Err(error)),
            },
        };
        match self.unfit(target) {
            Some(unfit) if unfit.may_pass && self.tick < asked.until => {
                return self.leadership.asked.push(asked);
            }
            Some(unfit) => return asked.reply.send(Err(unfit.refusal())),
            None => self.begin_transfer_to(target),
        }
        match &mut self.leadership.transfer {
            Some(t) if asked.to == Target::Other => t.resigns.push(asked.reply),
            Some(t) => t.replies.push(asked.reply),
            None => asked.reply.send(Ok(())),
        }
    }

    /// Begins a transfer to the best of these voters, even if none is fit: this node is about to end or to lose
    /// its vote.
    pub(super) fn begin_transfer_among(&mut self, voters: Vec<RaftId>) -> Result<(), Error> {
        let target = self.best_voter(&voters)?;
        self.begin_transfer_to(target);
        Ok(())
    }

    pub(super) fn begin_transfer_to(&mut self, target: RaftId) {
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
