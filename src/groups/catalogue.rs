//! This node's replica of the catalogue: the Store of group 0, and the calls that change it.
//!
//! The *catalogue* lists the nodes, the groups, and where their replicas are. Its rules are in
//! `consensus::multi_raft::catalogue`. The apply task of group 0 changes it through
//! `CatalogueStore`, and the rest of `groups` reads it directly through `LocalCatalogue`. Such a
//! read may be stale, unless it follows a `read_index` of group 0, whose Mailbox is called `root`.

use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};

use async_trait::async_trait;
use prost::Message as _;

use crate::base::lock::lock;
use crate::base::watch;
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::consensus::multi_raft::catalogue::records::{
    Command, NodeRecord, Nodes, Proposal, Refusal, State,
};
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::storage::log::shared::GroupId;
use crate::store::Store;
use crate::store::digest::DigestView;
use crate::store::stream::Capture;
use crate::types::Member;

/// Precedes every command, so that the bytes of a program are never taken for one.
const MAGIC: &[u8] = b"\xffcatalogue";

/// The catalogue as far as this node has applied it.
#[derive(Debug, Default)]
pub(super) struct LocalCatalogue {
    catalogue: RwLock<Catalogue>,
    /// The groups that have changed since `reconcile` last called `take_changed`.
    changed: Mutex<Vec<GroupId>>,
    version: watch::Sender<u64>,
}

impl LocalCatalogue {
    pub(super) fn read(&self) -> RwLockReadGuard<'_, Catalogue> {
        self.catalogue.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Subscribes to the version of the catalogue, which is sent after each change is visible.
    pub(super) fn watch(&self) -> watch::Receiver<u64> {
        self.version.subscribe()
    }

    pub(super) fn take_changed(&self) -> Vec<GroupId> {
        std::mem::take(&mut *lock(&self.changed))
    }

    fn change<T>(&self, change: impl FnOnce(&mut Catalogue, &mut Vec<GroupId>) -> T) -> T {
        let mut catalogue = self.catalogue.write().unwrap_or_else(PoisonError::into_inner);
        let result = change(&mut catalogue, &mut lock(&self.changed));
        let version = catalogue.version();
        drop(catalogue);
        self.version.send_replace(version);
        result
    }

    /// Records the members of group 0 in the catalogue, unless it knows them.
    pub(super) async fn record_nodes(&self, root: &Mailbox) -> Result<()> {
        let view = root.replica.view();
        let known = self.read().membership();
        // While a directory is being replaced, both the old and the new one are members.
        let Some(membership) =
            view.membership.as_ref().filter(|m| m.index > known && !m.is_joint())
        else {
            return Ok(());
        };

        let record = |member: &Member| NodeRecord {
            raft_id: member.raft_id,
            node_id: member.node_id,
            incarnation: member.incarnation.to_bytes().to_vec(),
            is_voter: membership.conf_state.voters.contains(&member.raft_id),
            ..NodeRecord::default()
        };
        let joined = membership.members.iter().filter(|member| member.has_joined());
        let nodes = joined.map(record).collect();
        propose(root, Command::Nodes(Nodes { membership: membership.index, nodes })).await.map(drop)
    }
}

/// Applies a command to the catalogue. Returns why it was refused, if it was.
///
/// A lost reply also returns None, so a caller that depends on the effect must read the catalogue.
pub(super) async fn propose(root: &Mailbox, command: Command) -> Result<Option<Refusal>> {
    let encoded = Proposal { command: Some(command) }.encode_to_vec();
    match root.propose([MAGIC, &encoded].concat()).await {
        // The reply is empty, or has the code of a refusal in one byte.
        Ok(reply) => Ok(reply.first().and_then(|code| Refusal::try_from(i32::from(*code)).ok())),
        // Every caller looks at the catalogue afterwards.
        Err(Error::ReplyLost { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

fn decode(bytes: &[u8]) -> Option<Command> {
    Proposal::decode(bytes.strip_prefix(MAGIC)?).ok()?.command
}

const NOT_FOR_PROGRAMS: &str = "the Mailbox of Groups takes no commands and no queries: open a \
    group of a Kind, and call that";

/// The Store of group 0.
#[derive(Debug)]
pub(super) struct CatalogueStore(pub(super) Arc<LocalCatalogue>);

#[async_trait]
impl Store for CatalogueStore {
    async fn apply(&mut self, command: &[u8]) -> Result<Vec<u8>> {
        let unknown = "a newer release has written a command of the catalogue: upgrade this node";
        let command = decode(command).ok_or_else(|| Error::fatal(unknown))?;
        let refusal = self.0.change(|catalogue, changed| catalogue.apply(command, changed)).err();
        Ok(Vec::from_iter(refusal.map(|refusal| refusal as u8)))
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Err(Error::rejected(NOT_FOR_PROGRAMS))
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(self.0.read().to_state().encode_to_vec())
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        let restored = Catalogue::from_state(State::decode(snapshot).map_err(Error::fatal)?);
        self.0.change(|catalogue, changed| {
            changed.extend(catalogue.ids().chain(restored.ids()));
            *catalogue = restored;
        });
        Ok(())
    }

    async fn digest(&self) -> Result<Option<DigestView>> {
        Ok(Some(Capture::from(self.snapshot().await?).into()))
    }

    fn replies_are_comparable(&self) -> bool {
        true
    }

    /// An older catalogue would make every node drop the groups that it does not list.
    fn restores_at_any_index(&self) -> bool {
        false
    }

    fn check(command: &[u8]) -> Result<()> {
        decode(command).map(drop).ok_or_else(|| Error::rejected(NOT_FOR_PROGRAMS))
    }
}
