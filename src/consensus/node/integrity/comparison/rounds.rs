//! Comparisons of whole states: a [`Round`] on the leader, and a [`Task`] on each member.
//!
//! A round appends nothing. Its index is the leader's last one, and every later append and
//! heartbeat names the round. So a member learns of it no later than of a commit above that index,
//! and can stop its Store there.
//!
//! 1. The leader creates a `Round`. Each member that learns of it creates a `Task`.
//! 2. When a member has given its Store exactly the entries up to the index, it queues
//!    `Job::Digest`.
//! 3. The member returns the digest in a heartbeat response, and the leader records it.
//! 4. `Round::finish` groups the members by digest, once each has answered or is *left out*, for
//!    example because it is unreachable or too slow.

use litemap::LiteMap;

use super::verdict::{self, Groups, Sample};
use crate::base::protocol::BARE_DIGESTS;
use crate::base::zoo::{self, Bug};
use crate::call::reply::Reply;
use crate::consensus::node::core::Core;
use crate::consensus::node::effect::{Effect, Job};
use crate::status::comparison::{Comparison, LeftOut};
use crate::types::digest::{RoundId, StateDigest};
use crate::types::{Index, RaftId};

/// After the first member has finished, the others get [`SLOWER`] times as long as it took, plus
/// this many election timeouts.
const GRACE_TIMEOUTS: u64 = 60;
const SLOWER: u64 = 3;
/// A round in which no member finishes ends after this many election timeouts: a day by default.
const LONGEST_TIMEOUTS: u64 = 86_400;
/// An active member that answers no question is left out after this many election timeouts.
const ACKNOWLEDGE_TIMEOUTS: u64 = 2;
/// An urgent round waits this many election timeouts for a Store that has not reached its index.
const URGENT_TIMEOUTS: u64 = 3;

/// This member's part in a round.
#[derive(Debug)]
pub(super) struct Task {
    pub(super) round: RoundId,
    /// Whether the Store has yet to be asked.
    waits: bool,
    /// Whether the Store may leave the round to the followers (R41).
    may_decline: bool,
    /// None until the Store has answered.
    pub(super) result: Option<Result<StateDigest, LeftOut>>,
}

impl Task {
    pub(super) fn new(round: RoundId, may_decline: bool) -> Self {
        Self { round, waits: true, may_decline, result: None }
    }

    /// Whether the Store must be asked once it has been given the entries up to `emitted`.
    pub(super) fn is_due(&self, emitted: Index) -> bool {
        self.waits && emitted >= self.round.index
    }

    /// Asks the Store for its digest, unless it is past the index of the round.
    pub(super) fn start(&mut self, core: &mut Core, emitted: Index) {
        self.waits = false;
        if emitted.max(core.store.floor) == self.round.index || zoo::has(Bug::DigestLate) {
            let Self { round, may_decline, .. } = *self;
            core.queue_for_store(Effect::Store(Job::Digest { round, may_decline }));
        } else {
            self.result = Some(Err(LeftOut::Missed));
        }
    }
}

/// A round that this leader has begun.
#[derive(Debug)]
pub(super) struct Round {
    pub(super) id: RoundId,
    pub(super) started: u64,
    /// The tick at which members without a result are left out as too slow.
    deadline: u64,
    /// A move or a leadership transfer waits for it, so a Store that hangs must not delay it long.
    pub(super) is_urgent: bool,
    /// The Store of the leader has declined, and counts as one without a digest.
    pub(super) is_declined: bool,
    /// The `run` of each report of a changed replay that was known when the round began. The round
    /// can clear only these reports.
    pub(super) replays: Vec<u64>,
    /// The program of each member that has acknowledged the round, and its result once known.
    members: LiteMap<RaftId, (u64, Option<Result<StateDigest, LeftOut>>)>,
    pub(super) callers: Vec<Reply<Comparison>>,
}

impl Round {
    pub(super) fn new(core: &Core, number: u32, callers: Vec<Reply<Comparison>>) -> Self {
        let id = RoundId {
            term: core.term(),
            number,
            index: core.last_index(),
            hashes_blocks: true,
            // The leader chooses, because the members learn of a new version at different times.
            is_bare: core.protocol() >= BARE_DIGESTS,
        };
        let deadline = core.after_timeouts(LONGEST_TIMEOUTS);
        Self {
            id,
            started: core.tick,
            deadline,
            is_urgent: false,
            is_declined: false,
            replays: core.soundness.verdict.changed_replays.iter().map(|r| r.run).collect(),
            members: LiteMap::new(),
            callers,
        }
    }

    pub(super) fn is_known_to(&self, id: RaftId) -> bool {
        self.members.contains_key(&id)
    }

    /// Records a member's acknowledgement of the round, or its result. The first result counts.
    pub(super) fn record(
        &mut self,
        core: &Core,
        id: RaftId,
        program: u64,
        result: Option<Result<StateDigest, LeftOut>>,
    ) {
        if self.members.get(&id).is_none_or(|(_, known)| known.is_none()) {
            self.members.insert(id, (program, result));
        }

        // The first member that finishes shortens the deadline for the others. A leader that has
        // declined does not count, because its answer shows nothing about the time of a digest.
        let has_worked = !(self.is_declined && id == core.raft_id());
        if has_worked && matches!(result, Some(Ok(_) | Err(LeftOut::NoDigest))) {
            let grace = core.after_timeouts(GRACE_TIMEOUTS) + SLOWER * (core.tick - self.started);
            self.deadline = self.deadline.min(grace);
        }
    }

    pub(super) fn has_digest_of(&self, id: RaftId) -> bool {
        self.digest_of(id).is_some()
    }

    pub(super) fn digest_of(&self, id: RaftId) -> Option<u64> {
        let (_, result) = *self.members.get(&id)?;
        Some(result?.ok()?.value)
    }

    /// The groups of equal members and the result for callers, once every member has answered or
    /// is left out. `compares` is whether a member has lately answered a question of the leader.
    pub(super) fn finish(
        &self,
        core: &Core,
        compares: impl Fn(RaftId) -> bool,
    ) -> Option<(Groups, Comparison)> {
        let mut samples = Vec::new();
        let mut left_out = Vec::new();
        for member in core.members().iter().filter(|member| member.has_joined()) {
            match self.outcome(core, member.raft_id, compares(member.raft_id))? {
                Ok(sample) => samples.push(sample),
                Err(reason) => left_out.push((member.node_id, reason)),
            }
        }

        samples.sort_by_key(|sample| core.node_of(sample.id));
        let groups = verdict::group(&samples);
        let omitted = samples.iter().filter(|s| !groups.iter().any(|group| group.contains(&s.id)));
        left_out.extend(omitted.map(|s| (core.node_of(s.id), LeftOut::OtherProgram)));
        left_out.sort_by_key(|(node, _)| *node);

        let nodes = |group: &Vec<RaftId>| group.iter().map(|id| core.node_of(*id)).collect();
        let named = groups.iter().map(nodes).collect();
        let is_partial = self.digests().any(|digest| digest.is_partial);
        let index = self.id.index;
        Some((groups, Comparison { index, groups: named, left_out, is_partial, majority: None }))
    }

    fn digests(&self) -> impl Iterator<Item = StateDigest> {
        self.members.values().filter_map(|(_, result)| (*result)?.ok())
    }

    /// Whether an urgent round has waited long enough for the Store of this member. The round keeps
    /// waiting for a member of the minority, which it may clear, and for a replica that a move
    /// would otherwise delete without a comparison.
    fn passes_over(&self, core: &Core, id: RaftId) -> bool {
        let has_waited = core.tick >= self.started + URGENT_TIMEOUTS * core.limits.election_tick;
        let is_behind = core.applied_by(id).is_some_and(|applied| applied < self.id.index);
        let has_result = self.members.values().any(|(_, result)| result.is_some());
        let is_leaving = id == core.hosting.placement.from;
        let is_needed = (is_leaving || core.is_in_minority(id)) && id != core.soundness.released;
        self.is_urgent && has_waited && is_behind && has_result && !is_needed
    }

    /// The digest of a member, or why it is left out. None while the round still waits for it.
    fn outcome(&self, core: &Core, id: RaftId, compares: bool) -> Option<Result<Sample, LeftOut>> {
        let is_overdue =
            core.tick >= self.started + ACKNOWLEDGE_TIMEOUTS * core.limits.election_tick;
        let is_silent = id != core.raft_id() && !core.is_active(id) && !core.is_new_leader();
        Some(match self.members.get(&id).copied() {
            Some((program, Some(result))) => {
                result.map(|d| Sample { id, program, digest: d.value })
            }
            _ if is_silent => Err(LeftOut::Unreachable),
            _ if is_overdue && !compares => Err(LeftOut::OlderRelease),
            _ if core.tick >= self.deadline || self.passes_over(core, id) => Err(LeftOut::TooSlow),
            Some((_, None)) | None => return None,
        })
    }
}
