//! Opens, finds, lists and deletes the groups of one kind.
//!
//! A name is looked up in this node's replica of the catalogue. Only before a name counts as unknown
//! is the catalogue read linearizably.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use super::catalogue::propose;
use super::directory::Directory;
use super::group::{Group, Target};
use super::names;
use super::shared::GroupsState;
use super::survey::{self, Question};
use crate::base::lock::lock;
use crate::call::reply::clock;
use crate::config::LONGEST_TIMEOUT;
use crate::consensus::multi_raft::catalogue::records::Command;
use crate::consensus::node::event::Freshness;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::runtime::driver::replica_handle::Check;
use crate::storage::log::shared::GroupId;

/// The groups that have the same type of state. Cheap to clone, and usable on any executor.
///
/// `T` is the [`StateMachine`](crate::StateMachine), `Sqlite<M>` or `Redb<M>` for one in a database,
/// or [`Raw`](super::Raw) for a Store of bytes. Calls work before the node starts: they wait until
/// their deadline.
pub struct Kind<T> {
    pub(super) kind: Untyped,
    state: PhantomData<fn() -> T>,
}

impl<T> Clone for Kind<T> {
    fn clone(&self) -> Self {
        Self { kind: self.kind.clone(), state: PhantomData }
    }
}

impl<T> fmt::Debug for Kind<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Kind").field(&self.kind.name).finish()
    }
}

impl<T> Kind<T> {
    pub(super) fn new(shared: Arc<GroupsState>, name: &str, check: Check) -> Self {
        Self { kind: Untyped::new(shared, name, check), state: PhantomData }
    }

    /// The same kind with another timeout than `Config::request_timeout`, also for its groups.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        let timeout = timeout.min(LONGEST_TIMEOUT);
        Self { kind: Untyped { timeout, ..self.kind.clone() }, state: PhantomData }
    }

    /// Opens the group with this name, and creates it if it does not exist. The catalogue puts the
    /// replicas of a new group in different zones, on the nodes with the fewest replicas. Opening a
    /// known group contacts no other node and wakes nothing, so there is no need to keep the handle.
    ///
    /// A name has 1 to 256 bytes, no control characters, and does not begin with `#`.
    ///
    /// This node may not know yet that the group was deleted. The first call of the handle finds
    /// that out, and opens the name again: see [`Group`].
    ///
    /// # Errors
    /// `Invalid` for a bad name; `Config` if a node would exceed
    /// [`Groups::max_replicas`](super::Groups::max_replicas); those of [`Mailbox::propose`] if the
    /// group is new and the catalogue has no quorum; `NotReady` if [`Kind::create_from`] is still
    /// filling it at the deadline, or if it is the first of its kind and a node lacks that kind. It
    /// is always safe to call it again.
    pub async fn open(&self, name: &str) -> Result<Group<T>> {
        names::check_new(name)?;
        self.kind.open(name, 0).await.map(Group::new)
    }

    /// The group with this name, or None if there is none. It creates nothing.
    ///
    /// # Errors
    /// `Invalid` for a bad name; those of [`Mailbox::read_index`] if the name is not known here and
    /// the catalogue has no quorum; `NotReady` if the group is still being deleted at the deadline,
    /// because some of its replicas may still take calls.
    pub async fn get(&self, name: &str) -> Result<Option<Group<T>>> {
        Ok(self.kind.get(name).await?.map(Group::new))
    }

    /// The names of all groups of this kind, in order. Those of shards begin with `#`. A group is
    /// listed until its deletion is complete.
    ///
    /// # Errors
    /// Those of [`Mailbox::read_index`].
    pub async fn list(&self) -> Result<Vec<String>> {
        let Untyped { shared, name, .. } = &self.kind;
        self.kind.await_service().await?;
        let catalogue = shared.catalogue.read();
        Ok(catalogue.of_kind(name).filter(|e| e.draft.is_none()).map(|e| e.name.clone()).collect())
    }

    /// Deletes a group with all its data, for good. When this returns, no write to it can succeed any
    /// more, and its name is free. Each node then drops the Store and removes the files; one that is
    /// down does so after its next start.
    ///
    /// # Errors
    /// `NoSuchGroup`; `Invalid` for a shard; `Unknown` if a majority of its replicas has not stopped
    /// in time: the deletion goes on by itself. Otherwise those of [`Mailbox::propose`].
    pub async fn delete(&self, name: &str) -> Result<()> {
        self.kind.await_service().await?;
        self.kind.delete(name, None).await
    }

    /// A fixed number of groups of this kind, over which keys are spread by their hash. The first
    /// shard that is opened fixes the number for the life of the cluster. Clients can open
    /// shards only of a number that the node's program has passed here.
    pub fn shards(&self, count: u32) -> Shards<T> {
        lock(&self.kind.shared.shard_counts).insert((self.kind.name.clone(), count));
        Shards { kind: self.clone(), count }
    }
}

/// A fixed number of groups, of which each key belongs to one. Cheap to clone.
pub struct Shards<T> {
    kind: Kind<T>,
    count: u32,
}

impl<T> Clone for Shards<T> {
    fn clone(&self) -> Self {
        Self { kind: self.kind.clone(), count: self.count }
    }
}

impl<T> fmt::Debug for Shards<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shards").field("kind", &self.kind).field("count", &self.count).finish()
    }
}

impl<T> Shards<T> {
    /// The shard of this key. It is the same on every node and in every release.
    ///
    /// # Errors
    /// As [`Shards::shard`].
    pub async fn of(&self, key: impl AsRef<[u8]>) -> Result<Group<T>> {
        self.shard(names::shard_of(key.as_ref(), self.count)).await
    }

    /// The name of the shard of this key, such as `#3-of-4`. It creates nothing.
    pub fn name_of(&self, key: impl AsRef<[u8]>) -> String {
        names::of_shard(names::shard_of(key.as_ref(), self.count), self.count)
    }

    /// The shard with this number, which counts from 0. It is created when it is first opened.
    ///
    /// # Errors
    /// As [`Kind::open`]; `Invalid` if there is no such shard; `Config` if the kind has another
    /// number of shards.
    pub async fn shard(&self, number: u32) -> Result<Group<T>> {
        let count = self.count;
        names::check_shard(number, count)?;
        self.kind.kind.open(&names::of_shard(number, count), count).await.map(Group::new)
    }
}

/// A kind without the type of its state, so that its code is built only once.
#[derive(Clone)]
pub(super) struct Untyped {
    pub(super) shared: Arc<GroupsState>,
    pub(super) name: Arc<str>,
    check: Check,
    pub(super) timeout: Duration,
}

impl Untyped {
    pub(super) fn new(shared: Arc<GroupsState>, name: &str, check: Check) -> Self {
        let timeout = shared.config.request_timeout;
        Self { shared, name: name.into(), check, timeout }
    }

    pub(super) fn root(&self) -> Mailbox {
        self.shared.root.with_timeout(self.timeout)
    }

    /// Looks a name up in this node's catalogue, which may be stale.
    pub(super) fn find(&self, name: &str) -> Option<GroupId> {
        let catalogue = self.shared.catalogue.read();
        catalogue.find(&self.name, name).filter(|entry| entry.is_visible()).map(|entry| entry.id)
    }

    /// Reads the catalogue linearizably, and fails if a restore is due or unfinished (R86).
    pub(super) async fn await_service(&self) -> Result<()> {
        self.shared.await_service(self.timeout).await?;
        self.root().read_index().await?;
        self.shared.check_restored()
    }

    /// As [`Untyped::find`], but after a start it waits until the own log has been applied.
    async fn find_locally(&self, name: &str) -> Result<Option<GroupId>> {
        self.shared.await_restored(self.timeout).await?;
        if let Some(id) = self.find(name) {
            return Ok(Some(id));
        }
        let root = self.root();
        root.explain(root.read(None, Freshness::QUEUED).await)?;
        Ok(self.find(name))
    }

    pub(super) fn directory(&self) -> Directory<'_> {
        Directory { shared: &self.shared, kind: &self.name, timeout: self.timeout }
    }

    /// Looks a name up in this node's catalogue, which may be stale (`lookup`). `creates` is true
    /// if the call is `open`.
    async fn known(&self, name: &str, creates: bool) -> Result<Option<Target>> {
        // No shard is ever deleted.
        let lookup =
            (!names::is_shard(name)).then(|| Arc::new(self.shared.notices.lookup(creates)));
        let Some(id) = self.find_locally(name).await? else { return Ok(None) };
        Ok(Some(Target { lookup, ..self.target(id, name).await }))
    }

    /// `shards` is the number of shards of the kind if the group is one, and otherwise 0.
    async fn open(&self, name: &str, shards: u32) -> Result<Target> {
        if let Some(known) = self.known(name, true).await? {
            return Ok(known);
        }
        Box::pin(self.shared.await_service(self.timeout)).await?;
        let id = Box::pin(self.directory().create(name, shards, None)).await?;
        Ok(self.target(id, name).await)
    }

    async fn get(&self, name: &str) -> Result<Option<Target>> {
        names::check(name)?;
        if let Some(known) = self.known(name, false).await? {
            return Ok(Some(known));
        }
        Box::pin(self.shared.await_service(self.timeout)).await?;
        let found = Box::pin(self.directory().find(name)).await?;
        self.shared.check_restored()?;
        let Some(id) = found else { return Ok(None) };
        Ok(Some(self.target(id, name).await))
    }

    /// The handle of a group. It waits for a replica that is starting on this node. If that takes
    /// too long, the handle's calls go to other nodes.
    pub(super) async fn target(&self, id: GroupId, name: &str) -> Target {
        if let Some(arrival) = self.shared.arrival(id) {
            clock::timeout(self.timeout / 2, arrival).await;
        }
        let Self { shared, name: kind, check, timeout } = self.clone();
        Target {
            shared,
            id,
            kind,
            name: name.into(),
            check,
            timeout,
            lookup: None,
            binding: <_>::default(),
        }
    }

    pub(super) fn no_such_group(&self, name: &str) -> Error {
        Error::NoSuchGroup { name: names::full(&self.name, name) }
    }

    /// Looks a name up linearizably. Its group may be being deleted already.
    pub(super) async fn find_to_delete(&self, name: &str) -> Result<Option<GroupId>> {
        names::check(name)?;
        if names::is_shard(name) {
            return Err(Error::Invalid(format!(
                "{name:?} is the name of a shard, which cannot be deleted: its keys would be lost"
            )));
        }
        self.root().read_index().await?;
        let catalogue = self.shared.catalogue.read();
        Ok(catalogue.find(&self.name, name).filter(|e| e.draft.is_none()).map(|entry| entry.id))
    }

    /// Deletes the group with this name. With `only`, it deletes no group with another id, and
    /// succeeds if the group with that id is gone.
    pub(super) async fn delete(&self, name: &str, only: Option<GroupId>) -> Result<()> {
        let began = clock::Time::now();
        let catalogue = &self.shared.catalogue;
        let time_left = || self.timeout.saturating_sub(began.elapsed());
        let root = || self.shared.root.with_timeout(time_left());

        let own_notice = self.shared.notices.receive();
        let id = self.find_to_delete(name).await?;
        if only.is_some() && id != only {
            return Ok(());
        }
        let id = id.ok_or_else(|| self.no_such_group(name))?;

        // The handles that have looked the group up so far must end with it. So this node and the
        // others get a notice before the deletion begins (R50).
        self.shared.notices.confirm(id, own_notice);
        let notice = Question { deletes: id, ..Question::default() };
        survey::ask(
            &self.shared,
            &notice,
            self.shared.config.election_timeout().min(time_left() / 4),
        )
        .await;

        propose(&root(), Command::Delete(id)).await?;
        let mut versions = catalogue.watch();
        let gone = async {
            // The heartbeats of this read inform the other nodes of the commit at once. If the read
            // fails, the next regular heartbeats do.
            let _ = root().read_index().await;
            while catalogue.read().group(id).is_some() && versions.changed().await.is_ok() {}
        };
        clock::timeout(time_left(), gone).await.ok_or_else(|| {
            Error::unknown(
                "the group is being deleted, and a majority of its replicas has not stopped yet. \
                 The deletion goes on by itself",
            )
        })
    }
}
