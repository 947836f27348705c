//! Records the programs of the nodes in the catalogue, and passes the versions that all nodes have
//! reached to the replicas (R51).
//!
//! During a rollout the nodes run different programs, and no group may use what only some of them
//! know. The protocol version and `Config::program_version` come from group 0, whose members are
//! the nodes. The kinds and their migrations come from the catalogue, in three steps:
//!
//! 1. A node asks all nodes for their *program*: its kinds, each with its last migration.
//! 2. The catalogue records the answers. Only if all nodes have answered does it compute a new
//!    *agreement*: the kinds and migrations that groups may use.
//! 3. Each node passes the agreed versions to its replicas.

use std::convert::Infallible;
use std::time::Duration;

use slog::debug;
use tokio::time::sleep;

use super::catalogue::propose;
use super::shared::GroupsState;
use super::survey::{self, PATIENCE, Question};
use crate::base::protocol::FLOOR;
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::consensus::multi_raft::catalogue::records::{Command, NodeRecord, Program, Programs};
use crate::consensus::node::event::Event;
use crate::error::Result;
use crate::storage::log::shared::GroupId;
#[cfg(feature = "sqlite")]
use crate::{consensus::node::event::Database, runtime::driver::replica_handle::database::Allowed};

/// The most replicas that get new versions in one heartbeat. Each leader among them wakes up.
const RAISED_AT_ONCE: usize = 250;

/// A node offers its version only once it has loaded its replicas. In a new cluster, the leader
/// learns of that about this many heartbeats after the catalogue lists the node.
const LOADING_HEARTBEATS: u32 = 4;

impl GroupsState {
    /// The kinds that this node has registered, each with the last migration that it offers.
    /// `Config::max_program_version` holds back neither the first one nor one that is agreed.
    pub(super) fn program(&self, catalogue: &Catalogue) -> Option<Program> {
        let cap = self.config.max_program_version.unwrap_or(u32::MAX);
        let kinds = self.settings.get()?.kinds.iter().map(|(kind, opener)| {
            let limit = catalogue.agreed().get(kind).map_or(cap, |agreed| cap.max(*agreed));
            let all = opener.migrations();
            let offered = all.iter().rfind(|number| **number <= limit).or(all.first());
            (kind.clone(), offered.copied().unwrap_or(0))
        });
        Some(Program { kinds: kinds.collect() })
    }

    /// Whether an agreement needs the answer of this node. A silent node that has never reported
    /// its zone or its program is left out, because it may never run.
    fn must_answer(&self, node: &NodeRecord) -> bool {
        node.zone.is_some() || node.program.is_some() || self.hub.hears(node.raft_id)
    }

    /// Whether the catalogue lists the local node, but not the program that the node runs now.
    pub(super) fn is_unrecorded(&self, catalogue: &Catalogue) -> bool {
        let node = self.node();
        let own_program = self.program(catalogue);
        catalogue.is_member(node) && catalogue.program_of(node) != own_program.as_ref()
    }

    /// Whether a survey would change the catalogue.
    fn needs_survey(&self) -> bool {
        let catalogue = self.catalogue.read();
        let is_heard = |node: &NodeRecord| self.hub.hears(node.raft_id);
        let is_new = |node: &NodeRecord| node.program.is_none() && is_heard(node);
        let may_agree = catalogue.nodes().all(|node| is_heard(node) || !self.must_answer(node));

        self.is_unrecorded(&catalogue)
            || catalogue.nodes().any(is_new)
            || (may_agree && catalogue.agreement() != *catalogue.agreed())
    }

    /// Asks the nodes for their programs and records them, unless the catalogue is current.
    pub(super) async fn record_programs(&self) -> Result<()> {
        let _guard = self.recording.lock().await;
        if !self.needs_survey() {
            return Ok(());
        }

        let limit = self.config.election_timeout() * PATIENCE;
        let reports = survey::ask(self, &Question::default(), limit).await;
        let nodes = reports.into_iter().filter_map(|(node, report)| Some((node, report.program?)));
        let mut programs = Programs { nodes: nodes.collect(), whole_at: None };

        self.root.read_index().await?;
        let changes_catalogue = {
            let catalogue = self.catalogue.read();
            let answers = &programs.nodes;
            let is_missing =
                |node: &NodeRecord| !answers.contains_key(&node.raft_id) && self.must_answer(node);
            let have_all_answered = !catalogue.nodes().any(is_missing);

            // The catalogue computes a new agreement only if it still has this membership when it
            // applies the command.
            programs.whole_at = have_all_answered.then_some(catalogue.membership());

            let has_new_program =
                answers.iter().any(|(node, program)| catalogue.program_of(*node) != Some(program));
            has_new_program || (have_all_answered && catalogue.agreement() != *catalogue.agreed())
        };

        if changes_catalogue {
            propose(&self.root, Command::Programs(programs)).await?;
            self.root.read_index().await?;
        }
        Ok(())
    }

    /// Returns the reason if no group of this kind can be created yet. The first group of a kind
    /// needs the agreement of all nodes (R51).
    pub(super) fn objection_to_kind(&self, kind: &str) -> Option<String> {
        let catalogue = self.catalogue.read();
        if catalogue.is_upgraded() && catalogue.admits(kind) {
            return None;
        }

        let is_awaited = |node: &&NodeRecord| {
            node.program.is_none()
                || catalogue.lacks(node.raft_id, kind)
                || !self.hub.hears(node.raft_id)
        };
        let nodes: Vec<_> = catalogue.nodes().filter(is_awaited).map(|n| n.node_id).collect();
        Some(format!(
            "the first group of the kind {kind:?} is created once every node runs a program with \
             that kind: upgrade, start or remove the nodes {nodes:?}"
        ))
    }

    /// Whether this program has a version, and the cluster has neither one nor ever had a group.
    fn lacks_first_version(&self) -> bool {
        self.config.offered_version(0) > 0
            && self.root.replica.status.borrow().program_version == 0
            && self.catalogue.read().last_group() == 0
    }

    /// Gives a new cluster time to agree on the version of the program, so that its first group
    /// begins with that version. It waits at most for `longest`.
    pub(super) async fn await_first_version(&self, longest: Duration) {
        if !self.lacks_first_version() {
            return;
        }

        // The leader waits for a silent node during the first of the two election timeouts.
        let config = &self.config;
        let patience = config.election_timeout() * 2 + config.heartbeat * LOADING_HEARTBEATS;
        let root = self.root.with_timeout(patience.min(longest));
        // If a node has no version, the wait times out and the group begins at 0.
        _ = root.wait_for(|status| status.program_version > 0).await;
    }

    /// The protocol version and the program version that all nodes have reached. Both hold for
    /// every kind.
    fn agreed_versions(&self) -> (u32, u32) {
        // A group must not rise before the catalogue records terms, or its tokens could fall after
        // a delete (R50). The version 0 lets no group rise.
        let protocol = self.hub.host.view().protocol();
        let is_ready = protocol >= FLOOR && self.catalogue.read().is_upgraded();
        let protocol = if is_ready { protocol } else { 0 };
        let program = self.root.replica.status.borrow().program_version;
        (protocol, program)
    }

    /// Passes the agreed versions to the replica of this group.
    pub(super) fn pass_versions(&self, group: GroupId) {
        let (protocol, program) = self.agreed_versions();
        let kind = self.catalogue.read().group(group).map(|entry| entry.kind.clone());
        let agreed_migration = |kind: &String| self.catalogue.read().agreed().get(kind).copied();
        let migration = kind.as_ref().and_then(agreed_migration).unwrap_or(0);

        #[cfg(feature = "sqlite")]
        if let Some(hosted) = self.hub.hosted(group) {
            // The catalogue does not know the migrations of a `StoreFactory`, so the members of
            // such a group must confirm them.
            let opener = kind.and_then(|kind| self.settings.get()?.kinds.get(&kind));
            let is_known = opener.is_none_or(|o| o.program_version() > 0);
            let allowed = if is_known { Allowed::UpTo(migration) } else { Allowed::Confirmed };
            hosted.replica.allow_migrations(allowed);
        }

        self.hub.set_agreed(group, (protocol, program.max(migration)));
    }
}

/// Keeps a silent node from holding a new cluster at version 0 of the program for longer than an
/// election timeout. The replica of the catalogue cannot tell whether there has been a group.
pub(super) async fn limit_first_wait(shared: &GroupsState) -> Infallible {
    let replica = &shared.root.replica;
    while shared.lacks_first_version() {
        if !replica.leads() {
            sleep(shared.config.heartbeat).await;
            continue;
        }
        sleep(shared.config.election_timeout()).await;

        // After the read, the local catalogue has every group that was created before it.
        while replica.leads() && shared.lacks_first_version() {
            if shared.root.read_index().await.is_ok() && shared.lacks_first_version() {
                replica.inbox.complete(Event::NoGroupYet);
            }
            sleep(shared.config.heartbeat * 2).await;
        }
    }
    std::future::pending().await
}

/// Keeps the programs in the catalogue current, for as long as the node runs.
pub(super) async fn record(shared: &GroupsState) -> Infallible {
    // If a kind has migrations, group 0 gets the version of the SQLite library. Only the kinds in
    // SQLite have migrations.
    #[cfg(feature = "sqlite")]
    if shared
        .settings
        .get()
        .is_some_and(|all| all.kinds.values().any(|kind| kind.program_version() > 0))
    {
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

/// Passes each change of the agreed versions to the replicas that run on this node. Call it only
/// once the catalogue lists every replica of the log. A replica that starts later takes the
/// versions by itself.
pub(super) async fn spread(shared: &GroupsState) -> Infallible {
    let mut passed = None;
    loop {
        let versions = shared.agreed_versions();
        let migrations = shared.catalogue.read().agreed().clone();
        let current = Some((versions, migrations));

        if current != passed {
            let mut groups: Vec<GroupId> = shared.catalogue.read().ids().collect();
            groups.retain(|group| shared.hub.hosted(*group).is_some());
            for batch in groups.chunks(RAISED_AT_ONCE) {
                for group in batch {
                    shared.pass_versions(*group);
                }
                sleep(shared.config.heartbeat).await;
            }
            passed = current;
        }
        sleep(shared.config.heartbeat).await;
    }
}
