//! Records the programs of the nodes in the catalogue, and passes the versions that all nodes have
//! reached to the replicas (R51).
//!
//! `Config::program_version` and the protocol version are those of group 0, whose members are the
//! nodes. The catalogue adds the kinds and their migrations.

use std::convert::Infallible;
use std::time::Duration;

use slog::debug;
use tokio::time::sleep;

use super::catalogue::propose;
use super::shared::{GroupsState, Settings};
use super::survey::{self, PATIENCE, Question};
use crate::base::protocol::GROUP_IDENTITY;
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::consensus::multi_raft::catalogue::records::{Command, NodeRecord, Program, Programs};
use crate::error::Result;
use crate::storage::log::shared::GroupId;
#[cfg(feature = "sqlite")]
use crate::{
    consensus::node::event::{Database, Event},
    runtime::driver::replica_handle::database::Allowed,
};

/// The most replicas that get new versions in one heartbeat. Each leader among them wakes.
const RAISED_AT_ONCE: usize = 250;

/// A node offers its version only once it has loaded its replicas. In a new cluster, the leader
/// learns of that about this many heartbeats after the catalogue lists the node.
const LOADING_HEARTBEATS: u32 = 4;

impl Settings {
    pub(super) fn program(&self) -> Program {
        let kinds =
            self.kinds.iter().map(|(kind, opener)| (kind.clone(), opener.program_version()));
        Program { kinds: kinds.collect() }
    }
}

impl GroupsState {
    fn records_programs(&self) -> bool {
        self.hub.host.view().protocol() >= GROUP_IDENTITY
    }

    /// Whether an agreement needs this node. One that has never reported may never run.
    fn has_a_say(&self, node: &NodeRecord) -> bool {
        node.zone.is_some() || node.program.is_some() || self.hub.hears(node.raft_id)
    }

    /// Whether the catalogue lists this node without its present program.
    pub(super) fn is_unrecorded(&self, catalogue: &Catalogue) -> bool {
        let (node, own) = (self.node(), self.settings.get().map(Settings::program));
        self.records_programs()
            && catalogue.is_member(node)
            && catalogue.program_of(node) != own.as_ref()
    }

    /// Whether a survey would change the catalogue.
    fn needs_survey(&self) -> bool {
        let (catalogue, hears) =
            (self.catalogue.read(), |n: &NodeRecord| self.hub.hears(n.raft_id));
        let is_new = |node: &NodeRecord| node.program.is_none() && hears(node);
        let may_agree = catalogue.nodes().all(|node| hears(node) || !self.has_a_say(node));
        self.records_programs()
            && (self.is_unrecorded(&catalogue)
                || catalogue.nodes().any(is_new)
                || (may_agree && catalogue.agreement() != *catalogue.agreed()))
    }

    /// Asks the nodes for their programs and records them, unless the catalogue is current.
    pub(super) async fn record_programs(&self) -> Result<()> {
        let _turn = self.recording.lock().await;
        if !self.needs_survey() {
            return Ok(());
        }
        let limit = self.config.election_timeout() * PATIENCE;
        let reports = survey::ask(self, &Question::default(), limit).await;
        let nodes = reports.into_iter().filter_map(|(node, report)| Some((node, report.program?)));
        let mut programs = Programs { nodes: nodes.collect(), whole_at: None };
        self.root.read_index().await?;
        let is_news = {
            let (catalogue, answers) = (self.catalogue.read(), &programs.nodes);
            let is_mute = |n: &NodeRecord| !answers.contains_key(&n.raft_id) && self.has_a_say(n);
            programs.whole_at = (!catalogue.nodes().any(is_mute)).then_some(catalogue.membership());
            answers.iter().any(|(node, program)| catalogue.program_of(*node) != Some(program))
                || (programs.whole_at.is_some() && catalogue.agreement() != *catalogue.agreed())
        };
        if is_news {
            propose(&self.root, Command::Programs(programs)).await?;
            self.root.read_index().await?;
        }
        Ok(())
    }

    /// Why no group of this kind can be created yet, if none can.
    pub(super) fn objection_to_kind(&self, kind: &str) -> Option<String> {
        let catalogue = self.catalogue.read();
        if !self.records_programs() || (catalogue.is_upgraded() && catalogue.admits(kind)) {
            return None;
        }
        let is_awaited = |n: &&NodeRecord| {
            n.program.is_none() || catalogue.lacks(n.raft_id, kind) || !self.hub.hears(n.raft_id)
        };
        let nodes: Vec<_> = catalogue.nodes().filter(is_awaited).map(|n| n.node_id).collect();
        Some(format!(
            "the first group of the kind {kind:?} is created once every node runs a program with \
             that kind: upgrade, start or remove the nodes {nodes:?}"
        ))
    }

    /// Gives a new cluster an election timeout to agree on the version of the program, so that its
    /// first group begins with that.
    pub(super) async fn await_first_version(&self, longest: Duration) {
        let config = &self.config;
        if config.program_version == 0 || self.catalogue.read().last_group() > 0 {
            return;
        }
        let patience = config.election_timeout() + config.heartbeat * LOADING_HEARTBEATS;
        let root = self.root.with_timeout(patience.min(longest));
        // With a node that is silent or has no version, the group begins at 0.
        _ = root.wait_for(|status| status.program_version > 0).await;
    }

    /// The versions of the protocol and the program that all nodes have reached, whatever the kind.
    fn agreed_versions(&self) -> (u32, u32) {
        // A group must not use the new protocol before the catalogue does.
        let is_known = !self.records_programs() || self.catalogue.read().is_upgraded();
        (
            if is_known { self.hub.host.view().protocol() } else { 0 },
            self.root.replica.status.borrow().program_version,
        )
    }

    /// Passes the agreed versions to the replica of this group.
    pub(super) fn pass_versions(&self, group: GroupId) {
        let (protocol, program) = self.agreed_versions();
        let kind = self.catalogue.read().group(group).map(|entry| entry.kind.clone());
        let agreed = |kind: &String| self.catalogue.read().agreed().get(kind).copied();
        let migration = kind.as_ref().and_then(agreed).unwrap_or(0);
        #[cfg(feature = "sqlite")]
        if let Some(hosted) = self.hub.hosted(group) {
            // The catalogue does not know the migrations of a `StoreFactory`.
            let opener = kind.and_then(|kind| self.settings.get()?.kinds.get(&kind));
            let is_known =
                self.records_programs() && opener.is_none_or(|o| o.program_version() > 0);
            let allowed = if is_known { Allowed::UpTo(migration) } else { Allowed::Confirmed };
            hosted.replica.allow_migrations(allowed);
        }
        self.hub.set_agreed(group, (protocol, program.max(migration)));
    }
}

pub(super) async fn record(shared: &GroupsState) -> Infallible {
    // Only the kinds in SQLite have migrations.
    #[cfg(feature = "sqlite")]
    if shared.settings.get().is_some_and(|all| all.program().kinds.values().any(|last| *last > 0)) {
        let database = Database { sqlite: crate::state::sqlite::version(), ..Database::default() };
        shared.root.replica.inbox.complete(Event::Database(database));
    }
    loop {
        if let Err(error) = shared.record_programs().await {
            debug!(shared.hub.host.logger, "the programs are not recorded yet"; "reason" => %error);
        }
        sleep(shared.config.heartbeat * 2).await;
    }
}

/// Passes on each change of the agreed versions. Call it once the catalogue lists every replica of
/// the log. A replica that starts later takes the versions by itself.
pub(super) async fn spread(shared: &GroupsState) -> Infallible {
    let mut passed = None;
    loop {
        let now = Some((shared.agreed_versions(), shared.catalogue.read().agreed().clone()));
        if now != passed {
            let mut groups: Vec<GroupId> = shared.catalogue.read().ids().collect();
            groups.retain(|group| shared.hub.hosted(*group).is_some());
            for some in groups.chunks(RAISED_AT_ONCE) {
                some.iter().for_each(|group| shared.pass_versions(*group));
                sleep(shared.config.heartbeat).await;
            }
            passed = now;
        }
        sleep(shared.config.heartbeat).await;
    }
}
