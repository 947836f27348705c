//! The kinds of a node as its service for clients calls them: in bytes, and by the id of a group.
//!
//! A client opens a group by its name once, and then sends the id with each call. A *lookup* in
//! this node's catalogue can be stale, and name a group that is deleted. So the id is either
//! confirmed first, or comes with the number of deletion *notices* that this node had received, by
//! which the node can later judge the lookup (R50, `lookup`).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::factory::Opener;
pub(crate) use super::group::Poller;
use super::group::Target;
pub(crate) use super::names::of_shard as shard_name;
use super::{Group, Groups, Kind, Raw, invalid, names};
use crate::base::lock::lock;
use crate::call::reply::clock::{self, Time};
use crate::consensus::node::envelope::KeyUse;
use crate::error::{Error, Result};
use crate::mailbox::{Answer, Consistency};
use crate::state::typed::remote::Encoded;
use crate::state::typed::served::ValueTypes;
use crate::storage::log::shared::GroupId;
use crate::store::cursor::{Cursor, Date};

/// A kind that clients may call, whatever the type of its state.
pub(crate) struct ServedKind {
    pub(crate) kind: Kind<Raw>,
    opener: Arc<dyn Opener>,
}

/// A group for one call of a client.
pub(crate) struct ServedGroup(Target);

impl Groups {
    /// # Errors
    /// `Config` if no such kind is registered.
    pub(crate) fn served(&self, kind: &str) -> Result<ServedKind> {
        let opener = self.settings.kinds.get(kind).cloned().ok_or_else(|| {
            invalid("kinds", format!("{kind:?} is not registered: do that before serve_clients"))
        })?;
        Ok(ServedKind { kind: Kind::new(self.shared.clone(), kind, opener.check()), opener })
    }
}

impl ServedKind {
    /// The same kind, with this timeout for each call.
    pub(crate) fn within(&self, timeout: Duration) -> Self {
        Self { kind: self.kind.with_timeout(timeout), opener: self.opener.clone() }
    }

    /// The version of the program that the replicas of this kind have on this node.
    pub(crate) fn program_version(&self) -> u32 {
        self.kind.kind.shared.config.program_version.max(self.opener.program_version())
    }

    pub(crate) fn types(&self) -> ValueTypes {
        self.opener.types()
    }

    pub(crate) fn no_such_group(&self, name: &str) -> Error {
        self.kind.kind.no_such_group(name)
    }

    /// Opens a shard. Shards cannot be deleted, so a client must not choose their number.
    pub(crate) async fn shard(&self, number: u32, count: u32) -> Result<Group<Raw>> {
        let kind = &self.kind.kind;
        if !lock(&kind.shared.shard_counts).contains(&(kind.name.clone(), count)) {
            return Err(Error::Invalid(format!(
                "correct the number of shards, or call Kind::shards({count}) in the program of \
                 every node: this node has not divided {:?} into that many",
                kind.name
            )));
        }
        self.kind.shards(count).shard(number).await
    }

    /// The id of the group that a handle's name has now. A client keeps it, so it must not be
    /// stale. A linearizable read of the group confirms it. If that takes longer than a heartbeat,
    /// the catalogue is asked too, so the call works while either of the two has a quorum.
    pub(crate) async fn confirmed(&self, group: &Group<Raw>) -> Result<GroupId> {
        let kind = &self.kind.kind;
        let target = &group.target;
        let Some(lookup) = &target.lookup else { return Ok(target.id) };

        let by_catalogue = async {
            clock::sleep(kind.shared.config.heartbeat).await;
            match kind.directory().find(&target.name).await? {
                None if lookup.creates => kind.directory().create(&target.name, 0, None).await,
                found => found.ok_or_else(|| target.no_such_group()),
            }
        };

        tokio::select! {
            biased;
            Ok(_) = target.read(None, Consistency::Linearizable) => Ok(group.id()),
            found = by_catalogue => found,
        }
    }

    /// The number of notices before the local lookup of a handle, which a client keeps in place of
    /// the lookup (R50). None if the id of the group must be confirmed instead.
    pub(crate) fn notices_before(&self, group: &Group<Raw>) -> Option<u64> {
        let target = &group.target;
        // A node without a leader may be cut off, and have missed a deletion.
        if !target.shared.root.replica.status.borrow().has_leader() {
            return None;
        }
        target.shared.notices.unannounced(target.id, target.lookup.as_deref()?)
    }

    /// Whether a group is known to have existed after a lookup that followed this many notices.
    pub(crate) fn has_outlived(&self, id: GroupId, notices: u64) -> bool {
        self.kind.kind.shared.notices.has_outlived_notices(id, notices)
    }

    /// For how long a local lookup may be repeated if its group is gone.
    pub(crate) fn lookup_lifetime(&self) -> Duration {
        self.kind.kind.shared.config.request_timeout
    }

    /// The date for the cursors of this group (R81).
    pub(crate) fn date_of(&self, id: GroupId) -> Date {
        self.kind.kind.shared.date_of(id)
    }

    /// Looks a name up linearizably. Its group may be being deleted already.
    pub(crate) async fn find_to_delete(&self, name: &str) -> Result<Option<GroupId>> {
        self.kind.kind.await_service().await?;
        self.kind.kind.find_to_delete(name).await
    }

    /// Deletes this group unless it is gone. A later one with the same name stays.
    pub(crate) async fn delete(&self, name: &str, id: GroupId) -> Result<()> {
        self.kind.kind.await_service().await?;
        self.kind.kind.delete(name, Some(id)).await
    }

    /// The group with this id, with the rest of the timeout. It must be of this kind, so an id gives
    /// no access to a kind that is not served.
    pub(crate) async fn group(&self, name: &str, id: GroupId) -> Result<ServedGroup> {
        let kind = &self.kind.kind;
        let began = Time::now();
        kind.shared.await_restored(kind.timeout).await?;
        if kind.find(name) != Some(id) {
            names::check(name)?;
            kind.await_service().await?;

            // The client may have the id from a node whose catalogue is further ahead.
            let found = kind.directory().find(name).await?;
            found.filter(|found| *found == id).ok_or_else(|| kind.no_such_group(name))?;
        }

        let target = kind.target(id, name).await;
        Ok(ServedGroup(Target { timeout: kind.timeout.saturating_sub(began.elapsed()), ..target }))
    }
}

impl ServedGroup {
    /// As [`Mailbox::propose_since`](crate::Mailbox::propose_since).
    pub(crate) async fn propose(
        &self,
        key: &[u8],
        used: KeyUse,
        command: Encoded,
    ) -> Result<Answer> {
        self.0.propose(Some((key, used)), command).await
    }

    /// Answers a query. Without one, it returns only an index.
    pub(crate) async fn read(
        &self,
        query: Option<Bytes>,
        consistency: Consistency,
    ) -> Result<Answer> {
        self.0.read(query, consistency).await
    }

    pub(crate) fn changes(self, after: Cursor) -> Poller {
        Poller::new(self.0, after)
    }
}
