//! The protocol version of the cluster, and the version of the user's program: when the leader raises them.
//!
//! Invariants:
//! - The version rises only if every member that has joined was heard within an election timeout, and has
//!   said in its last answer to a heartbeat that it reads the new version.
//! - An entry raises it, which older releases refuse to apply ([`envelope::raise`]). So a member that goes
//!   back to an older release at this very moment stops, and says which release it needs.
//! - A leader uses a version only after it has applied the entry that raised it. So everything of a
//!   version stands above that entry in the log.
//! - The version of the program rises in the same way, by an entry without commands.

use litemap::LiteMap;

use super::super::effect::Effect;
use super::super::envelope::{Packer, V2};
use super::super::{Node, envelope, proposals};
use crate::error::Error;
use crate::pb;
use crate::protocol::{OLDEST, or_oldest};
use crate::types::{Index, RaftId};
use crate::zoo::{self, Bug};

/// See the module documentation.
#[derive(Debug, Default)]
pub(super) struct Versions {
    /// The newest version that each member reads, as it has told this leader.
    read: LiteMap<RaftId, u32>,
    /// The version of the user's program that each member runs.
    programs: LiteMap<RaftId, u32>,
    /// The version of the program that this leader has proposed.
    proposed: u32,
    /// The version that the log knows.
    log: u32,
}

impl Versions {
    /// Forgets what members have said: this node begins to lead, or no longer leads.
    pub(super) fn leader_changed(&mut self) {
        self.read.clear();
        self.programs.clear();
        self.proposed = 0;
    }
}

impl Node {
    /// The protocol version that the cluster uses, as far as this node has applied.
    pub(in crate::node) fn protocol(&self) -> u32 {
        self.membership.as_ref().map_or(OLDEST, |m| m.protocol)
    }

    /// A member has told this leader the newest version that it reads, and the version of its program. 0: it runs
    /// release 0.1.
    pub(in crate::node) fn note_versions(&mut self, from: RaftId, newest: u32, program: u32) {
        let versions = &mut self.changes.versions;
        let before = versions.read.insert(from, or_oldest(newest));
        let ran = versions.programs.insert(from, program);
        self.status_changed |= (before, ran) != (Some(or_oldest(newest)), Some(program));
    }

    /// On the leader, the version of the user's program that a member runs. None if the member has not told it.
    pub(in crate::node) fn runs_program(&self, id: RaftId) -> Option<u32> {
        let own = (id == self.raft_id).then_some(self.limits.program);
        own.or_else(|| self.changes.versions.programs.get(&id).copied())
            .filter(|_| self.is_leader())
    }

    /// On the leader, the newest version that a member reads. None if the member has not told it.
    pub(in crate::node) fn reads_version(&self, id: RaftId) -> Option<u32> {
        let own = (id == self.raft_id).then_some(self.limits.protocol);
        own.or_else(|| self.changes.versions.read.get(&id).copied()).filter(|_| self.is_leader())
    }

    /// Forgets what silent members have said: they may come back with another program. Called on each tick of a
    /// leader, before the versions are raised.
    pub(super) fn forget_silent_versions(&mut self) {
        let told = self.changes.versions.read.keys().copied();
        let silent: Vec<RaftId> = told.filter(|id| !self.is_heard(*id)).collect();
        for id in silent {
            self.changes.versions.read.remove(&id);
            self.changes.versions.programs.remove(&id);
        }
    }

    /// Raises the version if every member can read a newer one. Called on each tick of a leader.
    pub(super) fn raise_protocol(&mut self) {
        if self.limits.protocol <= self.protocol() || !self.may_change() || self.is_joint() {
            return;
        }
        if !self.has_replayed() {
            return;
        }
        // The entry makes each log begin a new file.
        let full = self.lacks_room()
            || self
                .membership
                .iter()
                .flat_map(|m| &m.members)
                .any(|m| self.disk_is_short(m.raft_id));
        let Some(version) = self.common_version().filter(|v| *v > self.protocol() && !full) else {
            return;
        };
        let raised = self.propose_entries(vec![proposals::entry(envelope::raise(version))]);
        match raised {
            Ok(()) => self.await_own_change(),
            Err(error) => slog::warn!(self.logger, "cannot raise the protocol version yet";
                "version" => version, "reason" => %error),
        }
    }

    /// Raises the version of the user's program if every member runs a newer one.
    pub(super) fn raise_program(&mut self) {
        let known = self.once.sessions().program().max(self.changes.versions.proposed);
        if self.limits.program <= known || self.protocol() < V2 || self.lacks_room() {
            return;
        }
        // A node that is joining may run an older program.
        if !self.may_change() || !self.has_replayed() {
            return;
        }
        let common = self.common(|id| self.runs_program(id));
        let Some(program) = common.filter(|version| *version > known) else { return };
        let notes = pb::Notes { program, ..pb::Notes::default() };
        let data = Packer::new(self.protocol(), 0).finish(&notes);
        if self.propose_entries(vec![proposals::entry(data)]).is_ok() {
            self.changes.versions.proposed = program;
        }
    }

    /// Refuses to go on beside programs that may propose what this one does not know.
    pub(in crate::node) fn check_program(&self, version: u32) -> Result<(), Error> {
        match self.limits.program {
            own if own < version => Err(too_old(own, version)),
            _ => Ok(()),
        }
    }

    /// The newest version that every member reads. None if that is not known of all.
    fn common_version(&self) -> Option<u32> {
        if zoo::has(Bug::RaisedTooEarly) {
            let members = &self.membership.as_ref()?.members;
            return members.iter().filter_map(|m| self.reads_version(m.raft_id)).max();
        }
        self.common(|id| self.reads_version(id))
    }

    /// The lowest version of all members. None if it is not known of all, or one of them is silent.
    fn common(&self, of: impl Fn(RaftId) -> Option<u32>) -> Option<u32> {
        let members = &self.membership.as_ref()?.members;
        let joined = members.iter().filter(|m| m.has_joined()).map(|m| m.raft_id);
        let told = joined.map(|id| of(id).filter(|_| self.is_heard(id)));
        told.collect::<Option<Vec<u32>>>()?.into_iter().min()
    }

    /// An entry that raises the version was committed. Returns whether the membership changed.
    pub(in crate::node) fn apply_raise(&mut self, version: u32, index: Index) -> bool {
        let Some(m) = &mut self.membership else { return false };
        slog::info!(self.logger, "the cluster uses a newer protocol version from now on: earlier releases \
            cannot run its members any more"; "version" => version, "before" => m.protocol);
        m.index = index;
        m.protocol = m.protocol.max(version);
        true
    }

    /// Tells the log the version before the first batch in which something of this version may stand.
    pub(in crate::node) fn tell_log_version(&mut self) {
        let now = self.protocol();
        let before = std::mem::replace(&mut self.changes.versions.log, now);
        if now > before.max(OLDEST) && !zoo::has(Bug::LogVersionUntold) {
            self.out.push(Effect::UseProtocol(now));
        }
    }
}

/// The error of a program that is too old for its cluster.
pub(crate) fn too_old(own: u32, version: u32) -> Error {
    Error::Config {
        field: "program_version",
        reason: format!(
            "every member of this cluster runs version {version} of the program or a newer one, and this node runs \
             version {own}: start a newer version of the program. The data directory stays as it is"
        ),
    }
}
