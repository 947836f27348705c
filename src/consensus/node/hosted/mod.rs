//! What a node with many groups asks of each replica: whether it may sleep, and to give up memory
//! and log (R42). `crate::consensus::multi_raft` makes the decisions.
//!
//! An idle replica *sleeps*: it gets no ticks, and sends no heartbeats. When it runs again,
//! [`Node::pass_time`] adds the ticks at once. What the heartbeats would have brought meanwhile comes
//! from the *pulses*, which the nodes exchange once for all their groups.
//!
//! The *catalogue* is the state of group 0, which lists the groups and their replicas. To *trim* is
//! to take a snapshot and compact the log early, because all groups share one log. A *hold* is a
//! reason for which the replay of a replica keeps its node from being ready (R57).

pub(crate) mod buffers;
pub(crate) mod deferral;
pub(crate) mod initial;

use super::Node;
use super::flow::lag;
use super::hosting::Placement;
use super::membership::{placement, versions};
use super::snapshots;
use super::successor::{is_good_choice, unfit};
use crate::base::zoo::{self, Bug};
use crate::status::comparison::ReplayHold;
use crate::status::{Level, Role};
use crate::storage::log::LogBatch;
use crate::types::digest::mix;
use crate::types::{Index, Member, MemberRole, Position, RaftId};
use buffers::Buffers;

/// A replica that sleeps with a problem which may pass by itself looks again after this time.
const RECHECK_MILLIS: u64 = 60_000;

impl Node {
    /// Makes this a replica among many. `first` campaigns first, and `seed` orders the others.
    pub(crate) fn set_hosted(&mut self, first: RaftId, seed: u64) {
        self.core.hosting.order = Some((first, seed));
        self.shrink();
    }

    pub(crate) fn set_name(&mut self, name: Box<str>) {
        self.core.hosting.name = name;
    }

    /// Sets what the catalogue wants of the group.
    pub(crate) fn set_placement(&mut self, placement: Placement) {
        if let Some((first, _)) = &mut self.core.hosting.order {
            *first = placement.leader;
        }
        self.core.soundness.on_placement(placement.from);
        self.core.hosting.placement = placement;
    }

    /// All nodes have reached these versions. Returns whether this leader must raise its own.
    pub(crate) fn set_agreed(&mut self, protocol: u32, program: u32) -> bool {
        let agreed = &mut self.core.hosting.agreed;
        agreed.protocol = agreed.protocol.max(protocol);
        agreed.program = agreed.program.max(program);
        self.leads_below_agreed() || (self.is_leader() && versions::is_behind(&self.core))
    }

    /// Group 0 has reached this version of the program. A leader follows before its next command.
    pub(crate) fn set_agreed_program(&mut self, program: u32) {
        let agreed = &mut self.core.hosting.agreed;
        agreed.program = agreed.program.max(program);
    }

    /// The version of the program at the last committed entry.
    pub(crate) fn program_version(&self) -> u32 {
        self.core.sessions.current.program()
    }

    /// Whether this leader has not reached the agreed versions. It ignores the disks, because a
    /// replica that sleeps has no current measurements.
    pub(crate) fn leads_below_agreed(&self) -> bool {
        let core = &self.core;
        let agreed = core.hosting.agreed;
        core.is_leader()
            && (core.protocol() < agreed.protocol
                || core.sessions.current.program() < agreed.program)
    }

    /// Makes this the group 0 of a node with many groups.
    pub(crate) fn set_catalogue(&mut self) {
        self.core.hosting.is_catalogue = true;
    }

    /// Writes the commit index of group 0, if the log lacks it. After a restart without a quorum,
    /// the catalogue lists only the groups that its log knows to be committed (R42).
    pub(crate) fn log_commit(&mut self) {
        // The entries that the commit index covers must be queued for the disk first (H8).
        self.drain();
        let core = &mut self.core;
        if !core.failed && core.commit() > core.logged.commit {
            core.persist_hard_state();
        }
    }

    /// What the replay of this replica asks of its node (R57).
    pub(crate) fn replay_hold(&self) -> Option<ReplayHold> {
        self.core.own_hold()
    }

    /// Sets on group 0 the gravest hold among the other replicas of the node.
    pub(crate) fn set_replay_hold(&mut self, hold: Option<ReplayHold>) {
        let before = std::mem::replace(&mut self.core.hosting.replays, hold);
        self.core.status_changed |= before != hold;
    }

    /// On group 0, whether the nodes that have a replica with an opposed replay are no minority.
    pub(crate) fn has_many_opposed_nodes(&self) -> bool {
        self.core.has_many_opposed_nodes()
    }

    /// Gives a hosted replica the result of [`Node::has_many_opposed_nodes`] on group 0.
    pub(crate) fn set_many_opposed_nodes(&mut self, are_many: bool) {
        let before = std::mem::replace(&mut self.core.hosting.has_many_opposed_nodes, are_many);
        self.core.status_changed |= before != are_many;
    }

    /// Whether replicas of this group are known to differ.
    pub(crate) fn is_divided(&self) -> bool {
        self.core.is_divided()
    }

    /// The preferred leader, unless it is about to be removed; 0: none.
    pub(crate) fn preferred(&self) -> RaftId {
        let hosting = &self.core.hosting;
        let first = hosting.order.map(|(first, _)| first);
        first.filter(|first| *first != hosting.placement.from).unwrap_or(0)
    }

    /// Whether an election has begun here without a transfer, which skips the pre-vote.
    pub(crate) fn has_missed_its_leader(&self) -> bool {
        self.core.role() == Role::PreCandidate
    }

    /// Begins to transfer leadership if that voter can take over now, and returns whether it has.
    pub(crate) fn offer_leadership(&mut self, to: RaftId) -> bool {
        let core = &mut self.core;
        let is_free = !self.leadership.is_transferring() && !core.raw.raft.has_pending_conf();
        let is_needed = snapshots::pins::must_keep_leading(core) || self.comparer.is_comparing();
        let begins =
            core.is_established_leader() && is_free && !is_needed && is_good_choice(core, to);
        if begins {
            self.append_held_if_short();
            self.leadership.begin(&mut self.core, to);
        }
        begins
    }

    /// Transfers leadership to a voter that `may_lead`, because this node stops. Returns whether a
    /// transfer is running.
    pub(crate) fn hand_over(&mut self, may_lead: impl Fn(RaftId) -> bool) -> bool {
        if !self.core.is_leader() || self.leadership.is_transferring() {
            return self.leadership.is_transferring();
        }

        self.append_held();
        let core = &mut self.core;
        let seed = core.hosting.order.map_or(0, |(_, seed)| seed);
        let mut voters = core.incoming_voters().to_vec();
        voters.retain(|id| may_lead(*id));
        // Of equal voters the last one is chosen. Each group has its own order, so leaders spread.
        voters.sort_by_key(|id| mix(seed, *id));
        self.leadership.force_transfer(core, &voters).is_ok()
    }

    /// Takes every durable entry as committed, unless a leader is known. An operator may order that
    /// only if the other replicas are lost for good (R46). Returns the commit index.
    pub(crate) fn commit_log(&mut self) -> Index {
        let raft = &mut self.core.raw.raft;
        if raft.leader_id == 0 {
            let durable = raft.raft_log.persisted;
            raft.raft_log.commit_to(durable);
        }
        self.core.commit()
    }

    /// The commit index and the digests of the last replies, if the log lacks only those. A sleeping
    /// replica writes them, so that it still applies all its writes after a restart without a quorum
    /// (R46), and checks them (R57).
    pub(crate) fn unlogged_commit(&mut self) -> Option<LogBatch> {
        let core = &mut self.core;
        let now = core.hard_state();
        let may_write = (now.term, now.vote) == (core.logged.term, core.logged.vote)
            && now.commit <= core.raw.raft.raft_log.persisted
            && !zoo::has(Bug::CommitUnlogged);
        if !may_write {
            return None;
        }

        let has_replies = core.soundness.flush_replies(self.snapshots.newest());
        let membership = if has_replies { core.record(&[core.compacted()]) } else { None };
        if !has_replies && now.commit <= core.logged.commit {
            return None;
        }
        core.logged = now;
        Some(LogBatch { hard_state: Some(now), membership, ..LogBatch::default() })
    }

    pub(crate) fn set_disk_stalled(&mut self, is_stalled: bool) {
        let before = std::mem::replace(&mut self.core.hosting.disk_stalled, is_stalled);
        self.core.status_changed |= before != is_stalled && !self.core.hosting.is_hosted();
    }

    /// The bytes that wait for the Store or for the disk.
    pub(crate) fn lag(&self) -> u64 {
        lag::backlog(&self.core)
    }

    /// Sets the sum of [`Node::lag`] over all replicas of the node.
    pub(crate) fn set_lag_of_all(&mut self, bytes: u64) {
        self.core.hosting.lag_of_all = bytes;
    }

    /// Sets how many bytes of log may be kept for members that take no entries.
    pub(crate) fn set_straggler_bytes(&mut self, bytes: u64) {
        self.core.hosting.straggler_bytes = bytes;
    }

    /// While this is set, appends take the place of most heartbeats (R43).
    pub(crate) fn set_saves_heartbeats(&mut self, saves: bool) {
        self.core.hosting.saves_heartbeats = saves;
    }

    /// The raft id of the leader; 0 if none is known.
    pub(crate) fn leader_raft_id(&self) -> RaftId {
        self.core.raw.raft.leader_id
    }

    /// For how many ticks the leader has sent nothing. `u64::MAX` if it was never heard.
    pub(crate) fn leader_silence(&self) -> u64 {
        self.core.silent_ticks(self.leader_raft_id()).unwrap_or(u64::MAX)
    }

    /// The ticks since the start, with those that it has slept.
    pub(crate) fn ticks(&self) -> u64 {
        self.core.tick
    }

    pub(crate) fn is_voter(&self) -> bool {
        self.core.member_role() == Some(MemberRole::Voter)
    }

    /// Whether this replica is not known to count towards the quorum of its group yet.
    pub(crate) fn is_catching_up(&self) -> bool {
        let core = &self.core;
        let is_current = self.vitals.leader_health(core) == Some(Level::Healthy);
        // Otherwise its node could be ready for a moment before a changed replay counts (R57).
        let is_checked = !core.soundness.is_checking_replay() && core.is_replay_judged();
        !(is_checked && (core.is_leader() || (self.is_voter() && is_current)))
    }

    /// Whether a message of this member has arrived within the last election timeout.
    pub(crate) fn is_active(&self, id: RaftId) -> bool {
        self.core.is_active(id)
    }

    /// Stops leading, because no quorum has been heard for an election timeout.
    pub(crate) fn step_down(&mut self) {
        let raft = &mut self.core.raw.raft;
        raft.become_follower(raft.term, raft_rs::INVALID_ID);
    }

    /// Writes the membership and a snapshot again, and drops the entries. After that the log needs
    /// none of this replica's older records (R36).
    pub(crate) fn rewrite(&mut self) {
        self.trim();
        let core = &mut self.core;
        if snapshots::readable(core).is_some() && !core.keeps_history() {
            // The file is readable. Marking it as lost makes the policy take a new snapshot.
            core.raw.mut_store().lose_snapshot();
        }
        core.persist_record();
    }

    /// The other members. Before the first snapshot, those that the catalogue lists.
    pub(crate) fn others(&self) -> impl Iterator<Item = RaftId> {
        let core = &self.core;
        let known = if core.membership.is_some() {
            core.members()
        } else {
            &core.hosting.placement.members
        };
        known.iter().map(|member| member.raft_id).filter(|id| *id != core.raft_id())
    }

    /// Whether this replica and the others that satisfy `holds` form a quorum.
    pub(crate) fn is_quorum_with(&self, holds: impl Fn(RaftId) -> bool) -> bool {
        self.core.is_quorum(|id| id == self.core.raft_id() || holds(id))
    }

    /// The current term, and the last index of the log.
    pub(crate) fn position(&self) -> Position {
        Position { index: self.core.last_index(), term: self.core.term() }
    }

    /// Whether nothing waits for a tick: no call, write, Store job, transfer, repair or comparison.
    pub(crate) fn is_idle(&self) -> bool {
        let core = &self.core;
        let store = &core.store;
        self.proposals.is_idle()
            && self.reads.is_idle()
            && !core.pipeline.holds_writes()
            && store.applied >= store.emitted
            && store.installing.is_none()
            && !store.is_paused
            && !self.is_trimming()
            && self.changes.is_idle()
            && self.leadership.is_idle()
            && self.snapshots.is_idle(core)
            && self.scrub.is_idle()
            && self.comparer.is_idle(core)
    }

    /// Whether this replica is idle and has applied its whole log. A leader must also have no
    /// member to change, no timer that is due, and no reason to hand over.
    pub(crate) fn is_quiet(&self) -> bool {
        let core = &self.core;
        if core.store.applied < core.last_index() || !self.has_replayed() || !self.is_idle() {
            return false;
        }
        if !core.is_leader() {
            return true;
        }

        let catches_up = |m: &Member| core.is_learner(m.raft_id) && core.is_active(m.raft_id);
        let own = core.raft_id();
        let may_succeed = |id: &RaftId| *id != own && unfit(core, *id).is_none();
        let must_go = || !core.may_lead(own) || core.disk.refuses_commands();
        let will_hand_over = || must_go() && core.incoming_voters().iter().any(may_succeed);
        core.is_established_leader()
            && !will_hand_over()
            && core.raw.raft.pending_read_count() == 0
            && !core.is_joint()
            && placement::is_reached(core)
            && !versions::is_behind(core)
            && !core.members().iter().any(catches_up)
            && self.timers.remaining(core) != Some(0)
    }

    /// Whether this leader has compared all of its replies with those of the active members (R33).
    pub(crate) fn has_compared_replies(&self) -> bool {
        self.comparer.has_compared_replies(&self.core)
    }

    /// In how many ticks this leader wants to compare the states. None if it does not lead, or is
    /// comparing them.
    pub(crate) fn comparison_due_in(&self) -> Option<u64> {
        self.comparer.due_in(&self.core).filter(|_| !self.is_comparing())
    }

    /// Lets the comparison of [`Node::comparison_due_in`] begin on the next tick.
    pub(crate) fn grant_comparison(&mut self) {
        self.comparer.grant();
    }

    /// Whether this leader compares the states, or is about to.
    pub(crate) fn is_comparing(&self) -> bool {
        self.comparer.is_comparing()
    }

    /// Whether the applied entries in the log are larger than `least` bytes, and than the state.
    pub(crate) fn is_worth_trimming(&self, least: u64) -> bool {
        let applied = self.core.cache().bytes_between(0, self.core.store.applied);
        // The entry with the initial state counts as the state, and not as log.
        let initial = self.initial_bytes();
        let state = self.snapshots.newest_size().max(initial);
        self.may_trim() && applied.saturating_sub(initial) > least.max(state)
    }

    pub(crate) fn may_trim(&self) -> bool {
        !self.is_trimming() && !self.core.keeps_history()
    }

    /// Takes a snapshot, and then drops the applied entries that no active member needs.
    pub(crate) fn trim(&mut self) {
        self.core.hosting.trim_through = self.core.store.applied;
    }

    pub(crate) fn is_trimming(&self) -> bool {
        self.core.hosting.trim_through > self.core.compacted()
    }

    /// Evicts the applied entries from memory, except those that a member is about to get (R28).
    pub(crate) fn unload(&mut self) {
        let core = &self.core;
        let log = &core.raw.raft.raft_log;
        let followers = self.others().filter(|id| core.is_leader() && core.keeps_up(*id));
        let through =
            followers.map(|id| core.matched(id)).fold(log.persisted.min(log.applied), u64::min);
        if core.limits.eviction_window.is_some() {
            self.core.raw.mut_store().unload(through, 0);
        }
    }

    /// Frees what a sleeping replica does not need. The next poll publishes the status. Returns the
    /// time on this node's clock at which it must wake: for a timer of the state, or to look at a
    /// problem again.
    pub(crate) fn fall_asleep(&mut self) -> Option<u64> {
        self.unload();
        let core = &mut self.core;
        core.raw.raft.raft_log.unstable.entries.shrink_to_fit();
        core.raw.mut_store().shrink();
        core.raw.raft.maybe_free_inflight_buffers();
        core.pipeline.shrink();
        self.proposals.shrink();
        self.comparer.shrink();

        self.apply_progress.tick(core);
        core.store.lags = self.apply_progress.lags();
        core.status_changed = true;
        self.vitals.assume_current(core);

        let is_unwell = core.disk.refuses_commands()
            || core.is_disk_stalled()
            || !self.vitals.alarms(core).is_empty();
        let delays =
            self.timers.remaining(core).into_iter().chain(is_unwell.then_some(RECHECK_MILLIS));
        let delays = delays.chain(self.snapshots.file_expires_in(core));
        delays.min().map(|millis| core.clock.saturating_add(millis))
    }

    /// Sets the members that the status calls unreachable. A replica that sleeps without a leader
    /// sends no message that would show it.
    pub(crate) fn set_silent(&mut self, members: Vec<RaftId>) {
        self.core.status_changed |= self.core.hosting.silent != members;
        self.core.hosting.silent = members;
    }

    /// Frees the buffers that this replica has filled outside of a step, when none were lent to it.
    pub(crate) fn shrink(&mut self) {
        self.exchange_buffers(&mut Buffers::default());
    }

    /// This replica has slept for these ticks. `clock_of` estimates the clock of a member's node,
    /// or returns None if that node is silent. Only then does the sleep count as the member's silence.
    pub(crate) fn pass_time(&mut self, ticks: u64, clock_of: impl Fn(RaftId) -> Option<u64>) {
        let core = &mut self.core;
        core.tick += ticks;
        core.hosting.slept_until = core.tick;

        // The answers from before the sleep would pass one check of the quorum, so that a leader
        // whose followers no longer hear it would lead for a second election timeout.
        if core.is_leader() && !zoo::has(Bug::QuorumOutlivesSleep) {
            let raft = &mut core.raw.raft;
            let own = raft.id;
            raft.election_elapsed = 0;
            for (id, member) in raft.mut_prs().iter_mut() {
                member.recent_active = *id == own;
            }
        }

        for (id, peer) in core.peers.iter_mut() {
            let Some(clock) = clock_of(id) else {
                peer.report = None;
                continue;
            };

            // The recorded ticks move forward, so that the sleep does not add to their age.
            if let Some(heard) = &mut peer.heard {
                *heard += ticks;
            }
            if let Some(lap) = &mut peer.lap {
                lap.started += ticks;
                lap.caught_up = lap.caught_up.map(|at| at + ticks);
            }
            if let Some((_, at)) = &mut peer.acknowledged {
                *at += ticks;
            }
            if let Some(received) = &mut peer.report {
                received.report.clock = clock;
                received.clock = core.clock;
                received.tick = core.tick;
            }
        }
        self.comparer.pass_time(ticks);
    }
}
