//! Machines that run an earlier release. They are upgraded, sometimes go back, join late, or stay
//! as they are (R22). Their cluster may begin at a version that none of them writes, as after a
//! restart of all nodes on old data.
//!
//! A machine with an earlier release speaks the protocol versions of that release: it cannot read
//! newer entries, and its log refuses newer files. In everything else it behaves like the current
//! release.

use std::collections::BTreeSet;

use super::life::Crash;
use super::machine::Machine;
use super::marks::Mark;
use super::nemesis::is_in_cluster;
use super::plan::Knob;
use super::world::World;
use crate::base::protocol::{self, FLOOR, NEWEST, OLDEST};
use crate::error::{Error, StorageError};
use crate::types::{Membership, NodeId};

impl World {
    /// The protocol version with which the cluster is bootstrapped.
    pub(super) fn first_protocol(&self) -> u32 {
        match self.plan.get(Knob::Old) {
            0 => NEWEST,
            _ => self.plan.get(Knob::Oldest).clamp(OLDEST.into(), FLOOR.into()) as u32,
        }
    }

    /// A random protocol version from `low` to `high`, both included.
    fn draw_version(&mut self, low: u32, high: u32) -> u32 {
        if low < high { low + self.chance.fault.below((high - low + 1).into()) as u32 } else { low }
    }

    /// The protocol version that the program of a new machine speaks.
    pub(super) fn draw_release(&mut self) -> u32 {
        let old = self.plan.get(Knob::Old);
        let is_old = old > 0 && self.chance.fault.below(100) < old;
        if is_old { self.draw_version(FLOOR, NEWEST - 1) } else { NEWEST }
    }

    /// The newest release that a machine is meant to run. In a cluster that stays mixed, every
    /// second machine keeps the newest one that it has run so far.
    pub(super) fn last_release(&self, id: NodeId) -> u32 {
        let stays = self.plan.get(Knob::StayMixed) > 0 && !id.is_multiple_of(2);
        if stays { self.machines[&id].has_spoken } else { NEWEST }
    }

    /// A machine is started with another release.
    pub(super) fn change_release(&mut self) {
        let ids = self.ids(is_in_cluster);
        if ids.is_empty() {
            return;
        }
        let id = self.chance.fault.pick(&ids);
        let (speaks, last) = (self.at(id).speaks, self.last_release(id));
        let version = if speaks < last {
            self.draw_version(speaks + 1, last)
        } else if speaks > FLOOR && self.chance.fault.one_in(3) {
            self.draw_version(FLOOR, speaks - 1)
        } else {
            return;
        };
        self.crash(id, Crash::Kill);
        self.install_release(id, version);
    }

    /// Sometimes a node goes back to the earlier release when it has committed an increase of the
    /// protocol version, and has not recorded it yet.
    pub(super) fn downgrade_during_raise(&mut self, id: NodeId, epoch: u64) {
        if self.faults_stopped || self.plan.get(Knob::Upgrade) == 0 {
            return;
        }
        let members = self.alive(id, epoch).and_then(|r| r.replica.node().members());
        let Some((index, used)) = members.map(|m| (m.index, m.protocol)) else { return };
        let before = self.oracle.memberships.range(..index).next_back();
        let before = before.map_or(used, |(_, m)| m.protocol);
        if before < used && self.oracle.membership_record(id) < index && self.chance.fault.one_in(3)
        {
            self.crash(id, Crash::Kill);
            self.marks.hit_if(Mark::CrashInRise, before < FLOOR);
            self.install_release(id, before.max(FLOOR));
        }
    }

    /// The next start of a machine is that of the release with this protocol version.
    pub(super) fn install_release(&mut self, id: NodeId, version: u32) {
        let m = self.at(id);
        (m.speaks, m.has_spoken) = (version, m.has_spoken.max(version));
        self.note(|| format!("node {id} gets the release with protocol version {version}"));
    }

    /// A machine that went back to an earlier release needs the later one again. No other machine
    /// may need one.
    fn undo_downgrade(&mut self, id: NodeId, why: &str) {
        let Machine { speaks, has_spoken, .. } = *self.at(id);
        assert!(speaks < has_spoken, "R22: node {id} never ran a later release, and {why}");
        self.install_release(id, has_spoken);
    }

    /// Whether a start was refused because an old release cannot read the disk. The later one is
    /// started instead.
    pub(super) fn needs_upgrade(&mut self, id: NodeId, error: &Error) -> bool {
        let is_foreign = |e: &Error| matches!(e, Error::Storage(StorageError::Foreign { .. }));
        let m = &self.machines[&id];
        if !is_foreign(error) || m.speaks == NEWEST {
            return false;
        }
        let upgraded = Machine { vfs: m.vfs.duplicate(), ..Machine::new(id, m.tick, NEWEST) };
        if upgraded.open(&self.plan).is_err_and(|e| is_foreign(&e)) {
            return false;
        }
        self.hit(Mark::OldRefused);
        self.undo_downgrade(id, "cannot read its disk");
        self.restart_later(id);
        true
    }

    /// Whether a node of an old release has stopped at an entry that it cannot read. That may only
    /// happen after a downgrade.
    pub(super) fn stops_at_newer_entry(&mut self, id: NodeId, error: &Error) -> bool {
        let Error::StoreFailed { index, .. } = error else { return false };
        let m = &self.machines[&id];
        let entry = m.node().and_then(|node| node.entry_at(*index));
        if entry.is_none_or(|(_, data)| protocol::of_entry(&data) <= m.speaks) {
            return false;
        }
        self.undo_downgrade(id, "gets a newer entry");
        self.hit(Mark::OldStops);
        let m = self.at(id);
        m.vfs = m.vfs.duplicate();
        self.end_process(id);
        self.restart_later(id);
        true
    }

    /// Whether two nodes refuse each other, because one of them is too old for the cluster. It is
    /// upgraded.
    pub(super) fn is_too_old(&mut self, a: NodeId, b: NodeId) -> bool {
        for (old, by) in [(a, b), (b, a)] {
            let raft_id = self.at(old).raft_id;
            let members = self.at(by).running().and_then(|r| r.replica.node().members());
            // A removed node is refused for its removal, whatever its version.
            let members = members.filter(|m| raft_id.is_some_and(|id| !m.was_removed(id)));
            let used = members.map_or(OLDEST, |m| m.protocol);
            if self.at(old).speaks < used {
                self.hit(Mark::OldRefused);
                self.crash(old, Crash::Kill);
                self.undo_downgrade(old, "is shut out");
                return true;
            }
        }
        false
    }

    /// Whether the cluster uses the newest version that all its members speak. One that is down for
    /// good holds the version back, but not below `FLOOR`.
    pub(super) fn uses_newest_common_protocol(&self, members: &Membership) -> bool {
        let holds_back = |id: NodeId| {
            self.machines.get(&id).is_none_or(|m| !m.is_up() || m.speaks <= members.protocol)
        };
        members.protocol >= FLOOR
            && members.members.iter().any(|m| m.has_joined() && holds_back(m.node_id))
    }

    /// Notes the releases of the members that have just answered a write and a read in the healed
    /// cluster.
    pub(super) fn mark_releases(&mut self, ids: &[NodeId]) {
        let spoken: BTreeSet<u32> = ids.iter().map(|id| self.machines[id].speaks).collect();
        self.marks.hit_if(Mark::Mixed, spoken.len() > 1);
    }
}
