//! Finds and creates the group of a name through the quorum of the catalogue (R50).
//!
//! Invariant: a group counts as gone only once its deletion is complete. Until then some of its
//! replicas may still take calls.
//!
//! `Kind` comes here if its own copy of the catalogue does not have a name, and a handle does if
//! its group turns out to be gone. A *draft* is a group that holds its name while it is filled from
//! a backup. No caller can reach a draft.

use std::time::Duration;

use super::catalogue::propose;
use super::shared::GroupsState;
use crate::base::zoo::{self, Bug};
use crate::call::reply::clock;
use crate::call::retry::Retry;
use crate::consensus::multi_raft::catalogue::records::{
    Command, Create, Draft, NodeRecord, Refusal,
};
use crate::consensus::multi_raft::pulses::Readiness;
use crate::error::{Error, Result};
use crate::storage::log::shared::GroupId;
use crate::types::RaftId;

const BEING_DELETED: &str =
    "a group with this name is being deleted, and a majority of its replicas has not stopped yet";
const BEING_FILLED: &str =
    "a group with this name is being created from a backup: try again when that has ended";

/// The names of one kind, for one call.
#[derive(Clone, Copy)]
pub(super) struct Directory<'a> {
    pub(super) shared: &'a GroupsState,
    pub(super) kind: &'a str,
    pub(super) timeout: Duration,
}

impl Directory<'_> {
    /// The group with this name, linearizably.
    pub(super) async fn find(&self, name: &str) -> Result<Option<GroupId>> {
        let began = clock::Time::now();
        self.shared.root.with_timeout(self.timeout).read_index().await?;
        let found = {
            let catalogue = self.shared.catalogue.read();
            let entry = catalogue.find(self.kind, name).filter(|entry| entry.draft.is_none());
            entry.map(|entry| (entry.id, entry.is_deleting))
        };
        let Some((id, is_deleting)) = found else { return Ok(None) };
        if !is_deleting {
            return Ok(Some(id));
        }

        // The name is gone only once the deletion is complete (R50).
        let timeout = self.timeout.saturating_sub(began.elapsed());
        Self { timeout, ..*self }.await_deleted(id).await.map(|()| None)
    }

    /// Waits until this node's catalogue no longer lists a group that is being deleted.
    pub(super) async fn await_deleted(&self, id: GroupId) -> Result<()> {
        let catalogue = &self.shared.catalogue;
        let mut versions = self.shared.catalogue.watch();
        let is_listed =
            || catalogue.read().group(id).is_some() && !zoo::has(Bug::GoneWhileDeleting);
        let gone = async { while is_listed() && versions.changed().await.is_ok() {} };
        clock::timeout(self.timeout, gone).await;
        if is_listed() { Err(Error::not_ready(BEING_DELETED)) } else { Ok(()) }
    }

    /// Creates the group with this name unless it exists, and returns its id. It retries until the
    /// timeout. `shards` is the number of shards of the kind if the group is one, and otherwise 0.
    /// With `draft`, a new group is a draft.
    pub(super) async fn create(
        &self,
        name: &str,
        shards: u32,
        draft: Option<Draft>,
    ) -> Result<GroupId> {
        let pause = self.shared.config.heartbeat / 4;
        let mut retry = Retry::on_any_executor(pause).within(self.timeout);
        let call = draft.as_ref().map(|draft| draft.call);

        // The group that has the name now, or the reason why the caller cannot use that group.
        let holder = || {
            let catalogue = self.shared.catalogue.read();
            catalogue.find(self.kind, name).map(|entry| match entry.draft {
                _ if entry.is_deleting => Err(BEING_DELETED),
                Some(_) if entry.draft != call => Err(BEING_FILLED),
                Some(_) | None => Ok(entry.id),
            })
        };

        let mut last_reason = None::<String>;
        loop {
            let root = self.shared.root.with_timeout(retry.remaining());
            // The members are known once this node has caught up.
            match (root.read_index().await, last_reason) {
                (Err(Error::Timeout), Some(reason)) => return Err(Error::not_ready(reason)),
                (read, _) => read?,
            };

            // A restore creates its groups as drafts.
            if draft.is_none() {
                self.shared.check_restored()?;
            }

            let mut refusal = None;
            let mut objection = None;
            let is_free = holder().is_none();
            if is_free {
                self.shared.catalogue.record_nodes(&root).await?;
                // The first group of a kind needs all nodes to have that kind (R51), so their
                // programs are recorded first. A failure can be ignored: the nodes retry it in the
                // background, and the next line objects for as long as it matters.
                clock::timeout(retry.remaining() / 2, self.shared.record_programs()).await;
                objection = self.shared.objection_to_kind(self.kind);
            }

            if is_free && objection.is_none() {
                // These waits let the group begin with the right program version (R51), with known
                // zones, and in a term that the clock has passed (R61). Each takes at most half of
                // the time that is left, and the creation goes on if it ends in vain.
                self.shared.await_first_version(retry.remaining() / 2).await;
                self.await_zones(retry.remaining() / 2).await;
                clock::timeout(retry.remaining() / 2, self.shared.await_floor()).await;

                let create = Create { draft: draft.clone(), ..self.creation(name, shards)? };
                clock::timeout(retry.remaining() / 2, self.shared.await_first_term(&create)).await;
                refusal = propose(&root, Command::Create(create)).await?;

                // The heartbeats of this read also inform the other nodes at once of the commit.
                root.read_index().await?;
            }

            let reason = match (holder(), refusal) {
                (Some(Ok(id)), _) => return Ok(id),
                (Some(Err(reason)), _) => reason,
                (None, Some(Refusal::Full)) => return Err(self.too_many()),
                (None, Some(Refusal::OtherShardCount)) => return Err(self.other_count(shards)),
                (None, Some(Refusal::NoNodes | Refusal::TooFewNodes | Refusal::Outdated)) => {
                    "the members of the cluster are changing"
                }
                (None, Some(Refusal::BeingDeleted) | None) => BEING_DELETED,
            };

            let reason = objection.unwrap_or_else(|| reason.to_owned());
            last_reason = Some(reason.clone());
            if !retry.wait().await {
                return Err(Error::not_ready(reason));
            }
        }
    }

    /// Gives the nodes that have just joined a moment to report their zones. Otherwise the first
    /// groups of a cluster would have to be moved.
    async fn await_zones(&self, longest: Duration) {
        let GroupsState { hub, catalogue, settings, config, .. } = self.shared;
        if settings.get().is_some_and(|settings| !settings.zone.is_empty()) {
            let is_due = |node: &NodeRecord| node.zone.is_none() && hub.hears(node.raft_id);
            let lacks_zone = || catalogue.read().nodes().any(is_due);
            let mut versions = catalogue.watch();
            let known = async { while lacks_zone() && versions.changed().await.is_ok() {} };
            clock::timeout(longest.min(config.election_timeout()), known).await;
        }
    }

    /// Builds the command that creates a group. Its field `silent` lists the nodes that are silent
    /// or have a full disk.
    fn creation(&self, name: &str, shards: u32) -> Result<Create> {
        let GroupsState { hub, settings, .. } = self.shared;
        let settings = settings.get().ok_or(Error::ShuttingDown)?;
        let view = hub.host.view();

        let others = view.peers().into_iter().flat_map(|peers| peers.others);
        let nodes = others.map(|peer| peer.raft_id).chain([self.shared.node()]);
        let is_unfit = |node: &RaftId| match hub.readiness(*node) {
            Some(readiness) => readiness == Readiness::Full && !zoo::has(Bug::FullNodeChosen),
            None => *node != self.shared.node(),
        };
        let silent: Vec<RaftId> = nodes.filter(is_unfit).collect();

        // Refuse the group if this node's disk is short, and no node is fit for a replica. The
        // catalogue would accept the command, but it would use the disk reserve, which is for
        // deletes.
        let own = self.shared.root.replica.status.borrow();
        if own.disk_short && silent.len() >= own.members.len() {
            let free = own.disk_free.unwrap_or(0);
            let reserve = self.shared.config.disk_reserve;
            return Err(Error::DiskFull { node: own.id, free, reserve });
        }

        let clock_term = self.shared.clock_term();
        Ok(Create {
            kind: self.kind.to_owned(),
            name: name.to_owned(),
            replicas: settings.replicas,
            max_replicas: settings.max_replicas,
            shards,
            silent,
            protocol: view.required_protocol(),
            draft: None,
            clock_term,
            begins_at_clock: true,
            unknown_from: view.membership.as_ref().map(|members| members.next_raft_id),
        })
    }

    fn too_many(&self) -> Error {
        let limit = self.shared.settings.get().map_or(0, |settings| settings.max_replicas);
        let reason = format!(
            "a new group would put more than {limit} replicas on a node: delete groups, add nodes, \
             or raise Groups::max_replicas"
        );
        Error::Config { field: "max_replicas", reason }
    }

    fn other_count(&self, shards: u32) -> Error {
        let count = self.shared.catalogue.read().shard_count(self.kind);
        let reason = format!(
            "the kind {:?} was created with another number of shards than {shards}, and that number \
             never changes: pass {count} to Kind::shards",
            self.kind
        );
        Error::Config { field: "shards", reason }
    }
}
