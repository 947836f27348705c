//! What the oracle knows about the members: every membership that was in force, every change that a
//! log may still bring into force, and which disk is in which machine.

use std::collections::{BTreeMap, BTreeSet};

use super::disk_model::{Contents, DiskModel};
use super::machine::Machine;
use super::marks::{Mark, Marks};
use super::oracle::Oracle;
use super::plan::Knob;
use super::schedule::Time;
use super::world::World;
use crate::base::pb;
use crate::base::protocol::{self, FLOOR, NEWEST};
use crate::consensus::node::Node;
use crate::consensus::node::envelope::{self, Envelope};
use crate::consensus::node::event::Change;
use crate::types::{
    ConfState, Entry, EntryKind, Incarnation, Index, Member, MemberRole, Membership, NodeId,
    RaftId, Term,
};

/// How raft numbers the entries that change the configuration.
const CONF_CHANGE_V2: u8 = 2;
/// How raft numbers the steps of a change. Any other number removes a member.
const ADD_VOTER: u32 = 0;
const ADD_LEARNER: u32 = 2;
/// The incarnation of a member that was added but has not joined.
const EXPECTED: Incarnation = Incarnation::from_u128(0);

/// The index in a `pb::Membership`. The rest costs too much to decode at every apply.
#[derive(prost::Message)]
struct Recorded {
    #[prost(uint64, tag = "2")]
    index: Index,
}

/// The entries that change the configuration, in any log.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// For each entry that a leader has appended: the configuration to which it leads.
    appended: BTreeMap<(Index, Term), ConfState>,
    /// The committed entries. False if the entry only leaves a joint configuration.
    committed: BTreeMap<Index, bool>,
    /// Joint configurations whose leader crashed before they were left.
    orphans: BTreeSet<Index>,
    /// Machines whose promotion was requested.
    pub(super) promoted: BTreeSet<NodeId>,
    /// Machines whose removal was requested and may still happen.
    pub(super) removed: BTreeSet<NodeId>,
    /// Machines whose vote a request may still take away, with the time of the first such request.
    pub(super) unseated: BTreeMap<NodeId, Time>,
}

impl Ledger {
    pub(super) fn commits(&mut self, index: Index, kind: u8, data: &[u8]) {
        if kind == CONF_CHANGE_V2 {
            self.committed.insert(index, !data.is_empty());
        }
    }

    /// The number of committed changes. A joint change counts once.
    pub(super) fn changes(&self) -> u64 {
        self.committed.values().filter(|whole| **whole).count() as u64
    }
}

impl Oracle {
    /// A node writes an entry. The first node that writes a change is the leader that appended it,
    /// and this leader counts votes by the configuration before the change. Returns the
    /// configurations before and after, if the change is new.
    pub(super) fn appends(&mut self, entry: &Entry, node: &Node) -> Option<[ConfState; 2]> {
        let at = (entry.index, entry.term);
        if entry.kind == EntryKind::Normal
            && let Ok(Envelope::Commands(..) | Envelope::Wake(_)) =
                envelope::read(&entry.data, NEWEST)
        {
            let version = protocol::of_entry(&entry.data);
            assert!(version >= FLOOR, "R22: entry {} has protocol version {version}", entry.index);
        }

        if entry.kind != EntryKind::ConfChangeV2 || self.ledger.appended.contains_key(&at) {
            return None;
        }
        let change: pb::ConfChangeV2 =
            prost::Message::decode(entry.data.clone()).expect("invariant: a leader encodes it");
        let base = node.conf();
        let next = after(&base, &change);
        self.ledger.appended.insert(at, next.clone());
        Some([base, next])
    }

    /// Whether a learner may have caught up: its disk must hold the entry by which its directory
    /// became a member. An older copy of a disk may have been restored since then.
    pub(super) fn may_have_caught_up(&self, learner: RaftId) -> bool {
        let joined = |m: &&Membership| m.by_raft(learner).is_some_and(Member::has_joined);
        let since = self.memberships.values().find(joined).map_or(0, |m| m.index);
        // A member that has just lost its disk had caught up with that disk.
        self.contents_of(learner).any(|contents| contents.last_index() >= since)
            || self.has_rollback
    }

    /// The configurations that a log or a message may still bring into force.
    pub(super) fn possible(&self) -> impl Iterator<Item = &ConfState> {
        let last = self.last_committed();
        let newest = self.memberships.last_key_value().map_or(0, |(index, _)| *index);
        let open = move |index: Index, term| match self.committed.get(&index) {
            Some(entry) => entry.term == term,
            None => index > last,
        };
        let above = self.ledger.appended.range((newest + 1, 0)..);
        above.filter(move |((index, term), _)| open(*index, *term)).map(|(_, conf)| conf)
    }

    /// Whether a node knows a committed change whose record is not on its disk yet.
    pub(super) fn is_between_commit_and_apply(&self, id: NodeId, commit: Index) -> bool {
        let newest = self.ledger.committed.range(..=commit).next_back();
        newest.is_some_and(|(index, _)| self.membership_record(id) < *index)
    }

    /// A leader crashes.
    pub(super) fn leader_crashes(&mut self, members: Option<&Membership>) {
        if let Some(m) = members.filter(|m| m.is_joint()) {
            self.ledger.orphans.insert(m.index);
        }
    }

    /// I13: a membership with the same index is the same on every node, and is the one to which its
    /// entry leads. Raft ids are never used again.
    pub(super) fn membership(&mut self, m: &Membership, marks: &mut Marks) {
        for member in &m.members {
            let name = (member.node_id, member.incarnation);
            let known = self.names.entry(member.raft_id).or_insert(name);
            if *known == (member.node_id, EXPECTED) {
                *known = name;
            }
            // A membership from before the directory joined still has no incarnation for it.
            let same = *known == name || name == (known.0, EXPECTED);
            assert!(same, "I13: raft id {} is used again", member.raft_id);
        }
        if let Some(known) = self.memberships.get(&m.index) {
            assert_eq!(known, m, "I13: two memberships at index {}", m.index);
            return;
        }
        self.require_fold(m);
        if let Some((_, before)) = self.memberships.range(..m.index).next_back() {
            let index = m.index;
            assert!(m.protocol >= before.protocol, "R22: the protocol version falls at {index}");
            marks.hit_if(Mark::VersionRaised, m.protocol > before.protocol);
            self.ledger.mark(before, m, marks);
            let term = |index: Index| self.committed.get(&index).map(|e| e.term);
            let inherited = term(before.index) != term(m.index)
                && !m.is_joint()
                && self.ledger.orphans.remove(&before.index);
            marks.hit_if(Mark::JointInherited, inherited);
        }
        self.memberships.insert(m.index, m.clone());
    }

    fn require_fold(&self, m: &Membership) {
        let term = self.committed.get(&m.index).map(|e| e.term);
        let leads_to = term.and_then(|term| self.ledger.appended.get(&(m.index, term)));
        if let Some(conf) = leads_to {
            let found = &m.conf_state;
            assert_eq!(found, conf, "I13: the change at {} leads elsewhere", m.index);
        }
    }

    /// The durable contents of a member's disk, including one that it has lost.
    pub(super) fn contents_of(&self, raft_id: RaftId) -> impl Iterator<Item = &Contents> {
        self.disk_of(raft_id).map(|d| &d.durable).into_iter().chain(self.discarded.get(&raft_id))
    }

    /// The membership on the disk of a machine.
    pub(super) fn durable_membership(&self, id: NodeId) -> Option<Membership> {
        Membership::decode(self.disks.get(&id)?.durable.membership.clone()?).ok()
    }

    /// The index of the durable membership record.
    pub(super) fn membership_record(&self, id: NodeId) -> Index {
        let record = self.disks.get(&id).and_then(|d| d.durable.membership.clone());
        record.and_then(|r| prost::Message::decode(r).ok()).map_or(0, |m: Recorded| m.index)
    }

    /// Whether a majority of the voters in the newest membership has the removal of this member on
    /// disk. Before that, its vote may still be needed.
    pub(super) fn knows_removal(&self, raft_id: RaftId) -> bool {
        let Some((_, newest)) = self.memberships.last_key_value() else { return false };
        let knows = |voter: &&RaftId| {
            let record = self.disk_of(**voter).and_then(|d| d.durable.membership.clone());
            record.and_then(|r| Membership::decode(r).ok()).is_some_and(|m| m.was_removed(raft_id))
        };
        let voters = &newest.conf_state.voters;
        newest.was_removed(raft_id) && voters.iter().filter(knows).count() > voters.len() / 2
    }

    /// The disk of a member. None if its machine has lost it, because the disk there now belongs to
    /// another member.
    pub(super) fn disk_of(&self, raft_id: RaftId) -> Option<&DiskModel> {
        let (home, incarnation) = self.names.get(&raft_id)?;
        let there = self.incarnations.get(home) == Some(incarnation);
        self.disks.get(home).filter(|_| there)
    }

    /// Gives a machine another disk. The contents of the old disk still count for its old member.
    /// That member never votes again, but every majority without it overlaps with those to which it
    /// belonged.
    pub(super) fn new_disk(&mut self, id: NodeId, incarnation: Incarnation) {
        let before = self.incarnations.insert(id, incarnation);
        let old = self.disks.remove(&id);
        let named = |name: &(NodeId, Incarnation)| Some(name.1) == before && name.0 == id;
        // A directory that was removed before it learned its raft id was admitted again under
        // another one.
        let lost = self.names.iter().filter(|(_, name)| named(name)).map(|(raft_id, _)| *raft_id);
        if let Some(old) = old {
            for raft_id in lost {
                self.discarded.entry(raft_id).or_insert_with(|| old.durable.clone());
            }
        }
        self.last.remove(&id);
    }
}

impl World {
    /// Remembers when a machine was first asked to give up its vote.
    pub(super) fn record_unseated(&mut self, change: &Change) {
        let now = self.now();
        let is_unseated = |id: &&NodeId| {
            if let Change::SetMembers { voters, .. } = change {
                return !voters.contains(id);
            }
            matches!(change, Change::Remove { node_id } | Change::Demote { node_id }
                | Change::Leave { node_id, .. } | Change::Replace { old: node_id, .. }
                if node_id == *id)
        };
        for id in self.machines.keys().filter(is_unseated) {
            self.oracle.ledger.unseated.entry(*id).or_insert(now);
        }
    }

    /// The earliest time at which this change may have been requested. None if it takes no vote
    /// away, or if a leader or a joining directory may have caused it.
    fn requested_at(&self, base: &ConfState, next: &ConfState) -> Option<Time> {
        let admits = next.learners.iter().any(|id| !base.contains(*id));
        if admits || self.plan.get(Knob::RemoveDead) > 0 {
            return None;
        }
        let requested = |voter: &RaftId| {
            let (node, _) = self.oracle.names.get(voter)?;
            self.oracle.ledger.unseated.get(node).copied()
        };
        base.voters.iter().filter(|voter| !next.voters.contains(voter)).map(requested).min()?
    }

    /// R17: a leader appends a change only if a majority of the new voters was reachable a moment
    /// ago, and still ran at the request if that takes a vote away. It promotes no learner that
    /// cannot have caught up.
    pub(super) fn change_is_appended(&self, id: NodeId, [base, next]: &[ConfState; 2]) {
        let promoted = |v: &&RaftId| base.learners.contains(v);
        for learner in next.voters.iter().filter(promoted) {
            let fit = self.oracle.may_have_caught_up(*learner);
            assert!(fit, "R17: node {id} promotes {learner}, which has not caught up");
        }
        // A paused leader does not tick, so it cannot measure the silence.
        let leaves =
            base.voters_outgoing != next.voters_outgoing && next.voters_outgoing.is_empty();
        if leaves || base.voters == next.voters || self.plan.get(Knob::Pause) > 0 {
            return;
        }
        let timeout = 4 * self.election_timeout();
        let requested = self.requested_at(base, next).unwrap_or(0);
        let there = |v: &&RaftId| {
            let home = self.net.homes.get(*v).and_then(|home| self.machines.get(home));
            let up = |m: &Machine| m.is_up() && m.raft_id == Some(**v);
            home.is_some_and(|m| up(m) || (m.ended + timeout > self.now() && m.ended >= requested))
        };
        let count = next.voters.iter().filter(there).count();
        assert!(
            count > next.voters.len() / 2,
            "R17: node {id} appends a change to {next:?}, of whose voters {count} are there"
        );
    }
}

impl Ledger {
    /// Marks the situations that have occurred between two memberships.
    fn mark(&self, before: &Membership, m: &Membership, marks: &mut Marks) {
        let (old, new) = (&before.conf_state.voters, &m.conf_state.voters);
        marks.hit_if(Mark::JointEntered, !before.is_joint() && m.is_joint());
        marks.hit_if(Mark::JointLeft, before.is_joint() && !m.is_joint());
        let node = |m: &Membership, v: &RaftId| m.by_raft(*v).map(|member| member.node_id);
        let mut gone = old.iter().filter(|v| !new.contains(v)).peekable();
        marks.hit_if(Mark::VoterRemoved, gone.peek().is_some());
        let by_itself = |v: &&RaftId| {
            let id = node(before, v);
            id.is_some_and(|id| !self.removed.contains(&id) && m.by_node(id).is_none())
        };
        marks.hit_if(Mark::DeadRemoved, gone.any(|v| by_itself(&v)));
        let promoted = |v: &&RaftId| before.role(**v) == Some(MemberRole::Learner);
        let ending: Vec<&RaftId> = new.iter().filter(promoted).collect();
        marks.hit_if(Mark::Promoted, !ending.is_empty());
        let asked = |v: &RaftId| node(m, v).is_some_and(|id| self.promoted.contains(&id));
        marks.hit_if(Mark::AutoPromoted, ending.into_iter().any(|v| !asked(v)));
        let was = |n: &Member| before.by_raft(n.raft_id);
        let moved = |n: &Member| was(n).is_some_and(|o| o.addr != n.addr);
        marks.hit_if(Mark::AddressChanged, m.members.iter().any(moved));
        let joined = |n: &Member| n.has_joined() && was(n).is_some_and(|o| !o.has_joined());
        marks.hit_if(Mark::ExpectedJoins, m.members.iter().any(joined));
        let anew = |n: &Member| {
            was(n).is_none() && before.by_node(n.node_id).is_some_and(Member::has_joined)
        };
        marks.hit_if(Mark::Readmitted, m.members.iter().any(anew));
    }
}

/// The configuration after a change, by the raft thesis (4.3) and as the engine does it.
fn after(base: &ConfState, change: &pb::ConfChangeV2) -> ConfState {
    let set = |ids: &[RaftId]| ids.iter().copied().collect::<BTreeSet<RaftId>>();
    let (mut voters, mut learners) = (set(&base.voters), set(&base.learners));
    let mut learners_next = BTreeSet::new();
    let steps = &change.changes;
    let outgoing = if steps.len() > 1 { set(&base.voters) } else { BTreeSet::new() };
    if steps.is_empty() {
        learners.extend(&base.learners_next);
    }
    for step in steps {
        let id = step.node_id;
        voters.remove(&id);
        learners.remove(&id);
        match step.change_type {
            ADD_VOTER => voters.insert(id),
            ADD_LEARNER if outgoing.contains(&id) => learners_next.insert(id),
            ADD_LEARNER => learners.insert(id),
            _ => true,
        };
    }
    let list = |ids: BTreeSet<RaftId>| ids.into_iter().collect();
    ConfState {
        voters: list(voters),
        learners: list(learners),
        voters_outgoing: list(outgoing),
        learners_next: list(learners_next),
        auto_leave: false,
    }
}
