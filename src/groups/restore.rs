//! Replaces the state of a group by a backup, from any node (R52).
//!
//! While a replica has a state, this is the restore of a single Raft (R27), coordinated from here.
//! Otherwise the group is *refilled*: the catalogue lists one new replica on this node, which begins
//! with the backup (`life::founder`).
//!
//! `restore_once` chooses between the two, or creates a group that does not exist. In a restore of
//! many groups, it first *claims* the group: it records in the catalogue what it is about to
//! change, so that a resume does not replace the group twice (`restoring::claims`). To *stage* a
//! backup is to check it and keep a copy in the data directory, so that it can be read again.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;

use super::catalogue::propose;
use super::drafts::{Backup, Founding, unreadable};
use super::group::{Group, Target};
use super::kind::{Kind, Untyped};
use super::names;
use super::restoring::replicas::members;
use super::restoring::{Record, Run};
use super::shared::GroupsState;
use super::staged::{Consent, Staged};
use super::survey::{self, Question, Reports};
use crate::admin::chunks::on_thread;
use crate::admin::restore::Restore;
use crate::admin::wire::quoted;
use crate::base::internal::groups::RestoreClaim;
use crate::base::protocol::FLOOR;
use crate::base::zoo::{self, Bug};
use crate::call::reply::clock::Time;
use crate::consensus::multi_raft::catalogue::records::{Command, Entry, Refill};
use crate::error::{Error, Result, StorageError};
use crate::mailbox::Consistency;
use crate::offline::STREAM;
use crate::storage::log::shared::ReplicaId;
use crate::storage::snapshot::sequential::BackupReader;
use crate::storage::vfs::Vfs;
use crate::types::Membership;

/// The Stores may take this many times as long to restore a backup as to receive and check it.
const RESTORE_FACTOR: u32 = 4;

impl<T> Kind<T> {
    /// Replaces the state of a group or a shard by a backup of it. **Every write since the backup is
    /// undone.** The group keeps its id, so its handles stay valid; its tokens keep growing, and its
    /// watchers get `Missed`. A group that does not exist is created, as by [`Kind::create_from`].
    ///
    /// It works on any node, and otherwise as [`Mailbox::restore`](crate::Mailbox::restore): every
    /// replica must run. If instead all were on nodes that are removed, the group begins again with
    /// one replica on this node.
    ///
    /// # Errors
    /// `Invalid` if the file is damaged, is of another cluster or name, or a Store cannot read it;
    /// `NotReady` or `Membership` if a replica does not take it, or the group moves or is created
    /// meanwhile. Only after `Unknown` may the state have been replaced.
    #[doc(alias = "replace", alias = "rollback")]
    pub async fn restore(&self, name: &str, backup: impl AsRef<Path>) -> Result<Group<T>> {
        self.kind.restore_file(name, backup.as_ref(), false).await.map(Group::new)
    }

    /// As [`Kind::restore`], for the backup of any group or `Raft` with this type of state.
    ///
    /// # Errors
    /// As [`Kind::restore`].
    pub async fn restore_foreign(&self, name: &str, backup: impl AsRef<Path>) -> Result<Group<T>> {
        self.kind.restore_file(name, backup.as_ref(), true).await.map(Group::new)
    }

    /// As [`Kind::restore`], for a backup that comes from a reader. It is read on a thread of its own.
    ///
    /// # Errors
    /// As [`Kind::restore`].
    pub async fn restore_from(
        &self,
        name: &str,
        backup: impl Read + Send + 'static,
    ) -> Result<Group<T>> {
        let open = move || BackupReader::new(backup, Path::new(STREAM)).map(Backup::of);
        Box::pin(self.kind.restore(name, Box::new(open), Consent::default())).await.map(Group::new)
    }

    /// As [`Kind::restore_foreign`], for a backup that comes from a reader.
    ///
    /// # Errors
    /// As [`Kind::restore`].
    pub async fn restore_foreign_from(
        &self,
        name: &str,
        backup: impl Read + Send + 'static,
    ) -> Result<Group<T>> {
        let open = move || BackupReader::new(backup, Path::new(STREAM)).map(Backup::of);
        let consent = Consent { foreign: true, ..Consent::default() };
        Box::pin(self.kind.restore(name, Box::new(open), consent)).await.map(Group::new)
    }
}

impl Untyped {
    /// The kind and the name of `KIND/NAME`.
    pub(super) fn of<'a>(
        shared: &Arc<GroupsState>,
        group: &'a str,
        timeout: Duration,
    ) -> Result<(Self, &'a str)> {
        let (kind, name) = names::split(group)?;
        let mut kind = Self::new(shared.clone(), kind, shared.kind(kind)?.check());
        kind.timeout = timeout;
        Ok((kind, name))
    }

    async fn restore_file(&self, name: &str, path: &Path, foreign: bool) -> Result<Target> {
        let path = path.to_owned();
        let open = Box::new(move || BackupReader::open(&path).map(Backup::of));
        Box::pin(self.restore(name, open, Consent { foreign, drop_failed: false })).await
    }

    /// Restores the backup that `open` returns. `open` runs on a thread of its own, so it may
    /// block.
    pub(super) async fn restore(
        &self,
        name: &str,
        open: Box<dyn FnOnce() -> Result<Backup, StorageError> + Send>,
        consent: Consent,
    ) -> Result<Target> {
        names::check_restored(name)?;
        let backup = on_thread("read", open).await?.map_err(|e| unreadable(&e))?;
        self.restore_with(name, backup, consent).await
    }

    pub(super) async fn restore_with(
        &self,
        name: &str,
        backup: Backup,
        consent: Consent,
    ) -> Result<Target> {
        let target = self.restore_once(name, backup, consent, None).await?;
        let target =
            target.ok_or_else(|| Error::not_ready("the group was not restored: try again"))?;

        let record = Record { shared: self.shared.clone(), root: self.root() };
        record.keep(names::full(&self.name, name)).await?;
        Ok(target)
    }

    /// Makes one attempt to restore a group: creates it, refills it, or replaces its state.
    ///
    /// `run` is the restore of many groups to which the attempt belongs, if any. The group is then
    /// claimed before it changes (R60). Returns None if that restore must leave the group as it is,
    /// because an earlier attempt or another call has restored it.
    pub(super) async fn restore_once(
        &self,
        name: &str,
        mut backup: Backup,
        consent: Consent,
        run: Option<&Run>,
    ) -> Result<Option<Target>> {
        // `Some((_, None))` is a group that exists, and in which no working replica has a state.
        let mut found = self.examine(name, &backup, consent).await?;
        if consent.drop_failed && matches!(found, Some((_, None))) {
            // The failed replicas may have the only state that a Store can read. So the backup is
            // tried out before they are dropped (R60).
            let staged = self.stage(backup).await?;
            self.try_out(staged.read().await?).await?;
            backup = staged.read().await?;
            found = self.examine(name, &backup, consent).await?;
        }

        let mut claim =
            RestoreClaim { name: names::full(&self.name, name), ..RestoreClaim::default() };

        // A group that does not exist is created.
        let Some((entry, members)) = found else {
            if let Some(run) = run
                && !run.claim(claim).await?
            {
                return Ok(None);
            }
            let raced = "another call has created the group meanwhile, and nothing was replaced: \
                         restore the backup again";
            let created = self.try_create(name, backup).await?;
            return created.ok_or_else(|| Error::not_ready(raced)).map(Some);
        };

        let target = self.target(entry.id, name).await;
        claim.group = entry.id;

        // If no replica has a state, the group is refilled.
        let Some(members) = members else {
            let is_filled = self.refill(&entry, backup, run.map(|run| (run, claim))).await?;
            return Ok(is_filled.then_some(target));
        };

        if members.protocol < FLOOR {
            // A group of an older version might forget this restore. The read wakes the group, and
            // its leader then raises the version.
            target.read(None, Consistency::Linearizable).await?;
            return Err(Error::not_ready(
                "the group still uses an old protocol version: try again",
            ));
        }

        if let Some(run) = run {
            claim.membership = Some(members.index);
            // An earlier attempt may still commit its restore entry after this check. That entry
            // ends the membership `members`, and this attempt is bound to that membership, so this
            // attempt then fails and the state is replaced only once (R27).
            if run.has_restored(&entry, &target).await? || !run.claim(claim).await? {
                return Ok(None);
            }
        }

        self.replace(&target, members, backup).await?;
        Ok(Some(target))
    }

    /// Checks that the backup could be restored, changes no group, and returns a staged copy of it.
    /// Without `replace`, it checks that the group could be created from the backup.
    pub(super) async fn prepare(
        &self,
        name: &str,
        backup: Backup,
        replace: Option<Consent>,
    ) -> Result<Arc<Staged>> {
        names::check_restored(name)?;
        let Some(consent) = replace else {
            self.check_free(name, &backup).await?;
            return self.stage(backup).await;
        };
        let found = self.examine(name, &backup, consent).await?;
        let staged = self.stage(backup).await?;
        if consent.drop_failed && matches!(found, Some((_, None))) {
            self.try_out(staged.read().await?).await?;
        }
        Ok(staged)
    }

    async fn stage(&self, backup: Backup) -> Result<Arc<Staged>> {
        let check = self.root().replica.backup_check(self.shared.kind(&self.name)?.check_backup());
        let (vfs, folder) = self.shared.staging_folder().await?;
        Staged::write(vfs, folder, self.shared.config.disk_reserve, backup, check).await
    }

    /// Checks the origin of a backup. Returns None if the group does not exist. Otherwise it
    /// returns the group and its [`members`], which are None if no replica has a state.
    async fn examine(
        &self,
        name: &str,
        backup: &Backup,
        Consent { foreign, drop_failed }: Consent,
    ) -> Result<Option<(Entry, Option<Membership>)>> {
        let shared = &*self.shared;
        let root = self.root();
        root.await_protocol(backup.meta.membership.protocol).await?;
        if !foreign && !zoo::has(Bug::OriginUnchecked) {
            root.check_origin(backup, &names::full(&self.name, name))?;
        }

        let id = self.directory().find(name).await?;
        let entry = id.and_then(|id| shared.catalogue.read().group(id).cloned());
        let Some(entry) = entry else { return Ok(None) };

        let reports = shared.survey_members(entry.id, self.timeout).await;
        let members = members(&shared.catalogue.read(), &entry, &reports, drop_failed)?;
        Ok(Some((entry, members)))
    }

    /// Replaces the state of a running group (R27), and waits until the group answers again.
    async fn replace(
        &self,
        target: &Target,
        members: Membership,
        mut backup: Backup,
    ) -> Result<()> {
        self.shared.adopt_backup(target.id, backup.label.group, &mut backup.meta).await?;

        let began = Time::now();
        let restore = self.shared.coordinator(target.id, members)?;
        let index = self.root().coordinate(restore, target.id, backup).await?;

        let allowed = self.timeout + began.elapsed() * (1 + RESTORE_FACTOR);
        loop {
            match target.read(None, Consistency::Linearizable).await {
                Ok(_) => return Ok(()),
                Err(error) if error.is_retryable() && began.elapsed() < allowed => {
                    self.pause().await
                }
                Err(error) => {
                    return Err(Error::unknown(format!(
                        "entry {index} replaces the state, but the group has not answered since \
                         ({error}): see `raftctl status --group {}`",
                        quoted(&names::full(&self.name, &target.name))
                    )));
                }
            }
        }
    }

    /// Begins a group again with one new replica on this node, which takes its state from the
    /// backup. Returns false if the claim is refused.
    async fn refill(
        &self,
        entry: &Entry,
        backup: Backup,
        claim: Option<(&Run, RestoreClaim)>,
    ) -> Result<bool> {
        let shared = &*self.shared;
        let root = self.root();
        let group = entry.id;
        let term = shared.refill_term(group, &backup.meta).await?;
        let mut founding = Founding::begin(&shared.drafts, backup, term)?;
        let call = founding.call;
        let first = founding.position.index;
        let founder = shared.node();

        let next_raft_id = entry.next_raft_id();
        let mut refill = Refill { group, next_raft_id, founder, call, term, restore: 0 };
        if let Some((run, claim)) = claim {
            if !run.claim(RestoreClaim { refill: Some(call), ..claim }).await? {
                return Ok(false);
            }
            refill.restore = run.id;
        }

        propose(&root, Command::Refill(refill)).await?;
        let unconfirmed = |error| Error::unknown(format!("{error}: restore the backup again"));
        root.read_index().await.map_err(unconfirmed)?;

        // Ends if the catalogue has refused this refill, or another one has followed it.
        let replaced = async {
            while shared.catalogue.read().group(group).is_some_and(|e| e.refill == Some(call)) {
                self.pause().await;
            }
        };
        tokio::select! {
            biased;
            () = replaced => Err(Error::not_ready("the replicas of the group have changed: try again")),
            error = self.failure(group, &mut founding) => {
                Err(if matches!(error, Error::ShuttingDown) { unconfirmed(error) } else { error })
            }
            _ = self.restored(group, first) => Ok(true),
        }
    }
}

impl GroupsState {
    /// Asks all nodes for the membership that their replica of this group knows.
    pub(super) async fn survey_members(&self, group: u64, limit: Duration) -> Reports {
        let question = Question { groups: vec![group], lists_members: true, ..Question::default() };
        survey::ask(self, &question, limit).await
    }

    /// Prepares the restore of R27 for a group with these members, coordinated from this node. The
    /// node need not have a replica of the group, so its link has the raft id 0.
    pub(super) fn coordinator(&self, group: u64, members: Membership) -> Result<Restore> {
        let attached = self.hub.attached().now_or_never().ok_or(Error::ShuttingDown)?;
        let link = self.hub.lane(&attached, ReplicaId { group, raft_id: 0 });
        Restore::new(self.root.replica.clone(), members, Some(link))
    }

    pub(super) async fn staging_folder(&self) -> Result<(Arc<dyn Vfs>, PathBuf)> {
        let vfs = self.settings.get().ok_or(Error::ShuttingDown)?.vfs.clone();
        let dir = self.hub.attached().await.dir;
        Ok((vfs.clone(), self.restores.folder(vfs, &dir).await?))
    }
}
