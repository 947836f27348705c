//! What a leader knows about the links between the other voters, which they need once it fails (R62).
//!
//! Followers send each other nothing, so the leader asks for the probes of `bridge` once in an
//! election timeout, and more often while one is unanswered. Among many groups only group 0 does.

use crate::consensus::node::core::Core;
use crate::status::alarm::{Alarm, Kind};
use crate::status::quorum::{Link, cut_off};
use crate::types::{MemberRole, RaftId};

/// A link is broken once more probes than this are unanswered, although the leader hears both ends.
const MAX_UNANSWERED: u32 = 4;

/// A link between two voters, and the results of its probes.
#[derive(Clone, Copy, Debug, Default)]
struct Probed {
    /// The lower raft id comes first.
    ends: Link,
    has_answered: bool,
    unanswered: u32,
}

/// The links between the followers of a leader.
#[derive(Debug, Default)]
pub(in crate::consensus::node) struct Mesh {
    /// The links between the active voters.
    links: Vec<Probed>,
    /// The tick of the last probes.
    asked: u64,
}

impl Mesh {
    /// Returns whether the voters must probe now.
    pub(in crate::consensus::node) fn tick(&mut self, core: &mut Core) -> bool {
        self.links = self.current(core);

        let is_new = self.links.iter().any(|link| !link.has_answered && link.unanswered == 0);
        let is_open = self.links.iter().any(|link| link.unanswered > 0);
        let pause = core.limits.election_tick / if is_open { 3 } else { 1 };
        let is_due = is_new || core.tick >= self.asked + pause;
        if !is_due || self.links.is_empty() {
            return false;
        }

        let last_asked = std::mem::replace(&mut self.asked, core.tick);
        for link in &mut self.links {
            // Further probes count against a link only while the leader hears both of its ends. The
            // minimum is None if an end was never heard, and None is below every tick.
            let heard = core.peers[link.ends.0].heard.min(core.peers[link.ends.1].heard);
            if link.unanswered == 0 || heard >= Some(last_asked) {
                core.status_changed |= link.unanswered == MAX_UNANSWERED;
                link.unanswered = link.unanswered.saturating_add(1);
            }
        }
        true
    }

    /// A ping of one voter was answered by the other, so both directions work.
    pub(in crate::consensus::node) fn on_reached(
        &mut self,
        core: &mut Core,
        voter: RaftId,
        other: RaftId,
    ) {
        let ends = (voter.min(other), voter.max(other));
        if let Some(link) = self.links.iter_mut().find(|link| link.ends == ends) {
            core.status_changed |= !link.has_answered || link.unanswered > MAX_UNANSWERED;
            *link = Probed { ends, has_answered: true, unanswered: 0 };
        }
    }

    /// The links that are broken, or whose first probe is still unanswered, by node ids.
    pub(in crate::consensus::node) fn unproven(&self, core: &Core) -> Vec<Link> {
        self.select(core, |link| link.is_broken() || !link.has_answered)
    }

    /// One alarm for each voter that does not count because of its links.
    pub(in crate::consensus::node) fn alarms(&self, core: &Core) -> Vec<Alarm> {
        let broken = self.select(core, |link| link.is_broken());
        let alarm = |node| {
            let own = broken.iter().filter(|link| link.0 == node || link.1 == node);
            let pairs: Vec<String> = own.map(|(a, b)| format!("nodes {a} and {b}")).collect();
            let detail = format!("{} do not reach each other", pairs.join(", and "));
            Alarm { kind: Kind::LinkBroken, node, detail }
        };
        cut_off(&broken).into_iter().map(alarm).collect()
    }

    fn select(&self, core: &Core, is_wanted: impl Fn(&Probed) -> bool) -> Vec<Link> {
        let links = self.current(core).into_iter().filter(is_wanted);
        links.map(|link| (core.node_of(link.ends.0), core.node_of(link.ends.1))).collect()
    }

    /// The links between the voters that take part now, with what is known about each link.
    fn current(&self, core: &Core) -> Vec<Probed> {
        if !core.is_leader() || core.hosting.is_hosted() {
            return Vec::new();
        }

        let voters = core.members().iter().map(|m| m.raft_id).filter(|id| takes_part(core, *id));
        let pairs = voters.clone().flat_map(|a| voters.clone().map(move |b| (a, b)));
        let probed = |ends: Link| {
            let known = self.links.iter().find(|link| link.ends == ends);
            known.copied().unwrap_or(Probed { ends, ..Probed::default() })
        };
        pairs.filter(|(a, b)| a < b).map(probed).collect()
    }
}

impl Probed {
    /// The reports of the two ends do not count, because they also name a voter that has just
    /// stopped or restarted. A link is [`Mesh::unproven`] in the meantime.
    fn is_broken(&self) -> bool {
        self.unanswered > MAX_UNANSWERED
    }
}

/// Whether a member is another voter that this leader hears.
pub(in crate::consensus::node) fn takes_part(core: &Core, id: RaftId) -> bool {
    let role = core.membership.as_ref().and_then(|members| members.role(id));
    id != core.raft_id() && role == Some(MemberRole::Voter) && core.is_active(id)
}
