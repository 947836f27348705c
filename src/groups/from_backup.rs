//! Creates a group from a backup.
//!
//! 1. The catalogue lists a *draft*, with this node as its only founder.
//! 2. The founder begins with the backup as its snapshot, and its Store restores that (`life::founder`).
//! 3. The other replicas start empty, restore a snapshot from the founder, and become voters.
//! 4. The catalogue publishes the draft.
//!
//! Invariant: no caller reaches a draft, and it is published only after a majority of its replicas
//! has the state. So a draft can be discarded at any step (`reconcile::sweep`). A replica
//! whose node is down votes only after it is back.

use std::path::Path;
use std::time::Duration;

use super::catalogue::propose;
use super::drafts::{Backup, Founding, unreadable};
use super::group::{Group, Target};
use super::kind::{Kind, Untyped};
use super::names;
use crate::admin::chunks::on_thread;
use crate::base::protocol::GROUP_IDENTITY;
use crate::base::tasks::join_all;
use crate::call::reply::clock::{self, Time};
use crate::config::LONGEST_TIMEOUT;
use crate::consensus::multi_raft::catalogue::records::{Command, Draft};
use crate::consensus::multi_raft::node_of;
use crate::consensus::node::event::Freshness;
use crate::error::{Error, Result, StorageError};
use crate::mailbox::Mailbox;
use crate::runtime::host::Phase;
use crate::storage::log::shared::GroupId;
use crate::storage::snapshot::sequential::BackupReader;
use crate::types::{Index, RaftId, SnapshotMeta};

/// The call gives up if the state reaches the other nodes more slowly than this, in bytes a second,
/// or than half of `Config::snapshot_rate`. The call cannot tell a slower transfer from a replica
/// that has failed.
const SLOWEST_RATE: u64 = 1 << 20;

impl<T> Kind<T> {
    /// Creates a group with the state in a backup file, which [`Mailbox::backup`] has written for a
    /// [`Raft`](crate::Raft) or for one group, in any cluster. The group also remembers the
    /// idempotency keys of the backup. Its terms and log indices begin above those of the source.
    ///
    /// This node gets a replica. The group appears only when its Store, and a majority of all
    /// replicas, have restored the state. Until then [`Kind::get`] and [`Kind::list`] do not show it,
    /// and [`Kind::open`] waits. The timeout does not run while this node reads and restores the
    /// file. The others get twice that time more, and a second for each MiB.
    ///
    /// It is safe to repeat, on any node. If the group was created from the same backup before, it
    /// is returned as it is now, with all later writes.
    ///
    /// # Errors
    /// `Invalid` if the file is damaged, the Store of this kind cannot restore it, or the name
    /// belongs to a group of another origin; `NotReady` if no majority of the replicas
    /// restores it in time; otherwise as [`Kind::open`]. Only after `Unknown` may the group exist.
    ///
    /// # Cancel safety
    /// If the future is dropped or this node crashes, the group either appears whole, or is removed
    /// and its name is free again.
    #[doc(alias = "import")]
    pub async fn create_from(&self, name: &str, backup: impl AsRef<Path>) -> Result<Group<T>> {
        names::check_new(name)?;
        self.kind.await_service().await?;
        let path = backup.as_ref().to_owned();
        let open = Box::new(move || BackupReader::open(&path).map(Backup::of));
        Box::pin(self.kind.create_from(name, open)).await.map(Group::new)
    }
}

impl Untyped {
    /// Creates a group from the backup that `open` returns. `open` runs on a thread of its own, so
    /// it may block. The name may be that of a shard.
    pub(super) async fn create_from(
        &self,
        name: &str,
        open: Box<dyn FnOnce() -> Result<Backup, StorageError> + Send>,
    ) -> Result<Target> {
        names::check_restored(name)?;
        self.create_with(name, on_thread("read", open).await?.map_err(|e| unreadable(&e))?).await
    }

    pub(super) async fn create_with(&self, name: &str, backup: Backup) -> Result<Target> {
        self.try_create(name, backup).await?.ok_or_else(|| self.taken(name))
    }

    fn taken(&self, name: &str) -> Error {
        Error::Invalid(format!(
            "the group {:?} exists, and was not created from this backup: choose another name, or \
             replace its state with Kind::restore or `raftctl restore --replace`",
            names::full(&self.name, name)
        ))
    }

    /// Fails if the name belongs to a group of another origin.
    pub(super) async fn check_free(&self, name: &str, backup: &Backup) -> Result<()> {
        let id = self.directory().find(name).await?;
        let catalogue = self.shared.catalogue.read();
        match id.and_then(|id| catalogue.group(id)) {
            Some(entry) if entry.source != source_of(backup) => Err(self.taken(name)),
            _ => Ok(()),
        }
    }

    /// Checks that a Store of this kind can restore the backup, in a draft that is never published.
    /// The draft has a name of its own, because a factory may choose the files of a Store by the
    /// name.
    pub(super) async fn try_out(&self, backup: Backup) -> Result<()> {
        let source = source_of(&backup);
        let term = backup.meta.position.term;
        let mut founding = Founding::begin(&self.shared.drafts, backup, term)?;
        let name = format!("trial-{:016x}", founding.call);
        let draft = Draft { founder: self.shared.node(), call: founding.call, source, term };
        let id = self.directory().create(&name, 0, Some(draft)).await?;

        let first = founding.position.index;
        tokio::select! {
            biased;
            error = self.failure(id, &mut founding) => Err(error),
            _ = self.restored(id, first) => Ok(()),
        }
    }

    /// Creates a group from a backup, in the steps that the module lists. Returns None if the name
    /// belongs to a group of another origin.
    pub(super) async fn try_create(&self, name: &str, backup: Backup) -> Result<Option<Target>> {
        let shards = names::check_restored(name)?;
        let meta = backup.meta.clone();
        let shared = &*self.shared;
        self.root().await_protocol(meta.membership.protocol).await?;
        // This node has its raft id once it has caught up.
        self.root().read_index().await?;

        // Step 1: list the draft.
        let source = source_of(&backup);
        let term = shared.first_term(&meta).await?;
        let mut founding = Founding::begin(&shared.drafts, backup, term)?;
        let draft =
            Draft { founder: shared.node(), call: founding.call, source: source.clone(), term };
        let id = self.directory().create(name, shards, Some(draft)).await?;

        // If the name belongs to a published group, this call is either a repeat or a conflict.
        let found =
            shared.catalogue.read().group(id).map(|e| (e.draft.is_some(), e.source == source));
        let (is_draft, is_same_backup) = found.ok_or_else(discarded)?;
        if !is_draft {
            if !is_same_backup {
                return Ok(None);
            }
            return Ok(Some(self.target(id, name).await));
        }

        // Steps 2 and 3: wait for the founder, and then for the other replicas.
        let first = founding.position.index;
        let filled = async {
            let began = Time::now();
            let founder = self.restored(id, first).await;

            // The time for the transfers is the size of the state at the slowest accepted rate,
            // plus twice what the founder has needed. A `snapshot_rate` of 0 sets no limit.
            let rate = Some(shared.config.snapshot_rate / 2).filter(|rate| *rate > 0);
            let seconds = meta.size / rate.unwrap_or(u64::MAX).min(SLOWEST_RATE);
            // The calls on this node share its rate.
            let seconds = seconds.saturating_mul(shared.drafts.count() as u64);
            let allowed = Duration::from_secs(seconds).saturating_add(began.elapsed() * 2);
            self.spread(&self.target(id, name).await, &founder, allowed).await
        };
        tokio::select! {
            biased;
            error = self.failure(id, &mut founding) => return Err(error),
            filled = filled => filled?,
        }

        // Step 4: make the group visible.
        self.publish(id).await?;
        Ok(Some(self.target(id, name).await))
    }

    /// Waits until the draft has failed or is gone, or the node stops.
    pub(super) async fn failure(&self, id: GroupId, founding: &mut Founding<'_>) -> Error {
        loop {
            if self.shared.hub.host.phase() >= Phase::Stopping {
                return Error::ShuttingDown;
            }
            if let Ok(error) = founding.failures.try_recv() {
                return error;
            }
            if !self.shared.exists(id) {
                return discarded();
            }
            self.pause().await;
        }
    }

    /// Waits until the founder has restored its snapshot at this index, and has applied its first
    /// entry as the leader. Returns the founder's Mailbox. It never returns if the founder fails,
    /// so callers race it against [`Untyped::failure`].
    pub(super) async fn restored(&self, id: GroupId, index: Index) -> Mailbox {
        loop {
            if let Some(hosted) = self.shared.hub.hosted(id) {
                let mailbox = Mailbox::new(hosted.replica.clone()).with_timeout(LONGEST_TIMEOUT);
                if mailbox.read_now(None, Freshness::AtLeast(index.saturating_add(1))).await.is_ok()
                {
                    return mailbox;
                }
            }
            self.pause().await;
        }
    }

    /// Waits until a majority of the replicas is *ready*: it votes, and its Store answers a read.
    ///
    /// It then also waits for the other replicas whose nodes are heard, until twice the time that
    /// the majority has taken, plus the timeout.
    ///
    /// Without a ready majority, it fails one timeout after the earlier of two moments: the end of
    /// `allowed`, which is the time for the transfers, and the last time that a majority was ready
    /// or heard.
    async fn spread(&self, draft: &Target, founder: &Mailbox, allowed: Duration) -> Result<()> {
        let shared = &self.shared;
        let began = Time::now();
        // When a majority was first ready, and when a majority was last ready or heard. Both count
        // from `began`.
        let mut first_ready_at = None;
        let mut last_reachable_at = Duration::ZERO;
        let mut ready = vec![shared.node()];
        loop {
            // Taken before the reads, so that a read which hangs does not use up the time of a
            // later voter.
            let now = began.elapsed();

            let members = founder.replica.view().membership.clone();
            let mut voters = members.map(|m| m.conf_state.voters).unwrap_or_default();
            voters.retain(|id| !ready.contains(id));
            // A replica votes once it has stored the snapshot, which its Store may still refuse.
            let served = join_all(voters.iter().map(|id| draft.is_served_by(node_of(*id)))).await;
            let answered = voters.into_iter().zip(served).filter(|(_, is_served)| *is_served);
            ready.extend(answered.map(|(id, _)| id));

            let listed = shared.catalogue.read().group(draft.id).map(|e| e.replicas.clone());
            let listed = listed.ok_or_else(discarded)?;
            let lacking: Vec<RaftId> =
                listed.iter().copied().filter(|id| !ready.contains(id)).collect();
            let silent = lacking.iter().filter(|id| !shared.hub.hears(node_of(**id))).count();
            let is_minority = |count: usize| 2 * count < listed.len();

            if is_minority(silent) {
                last_reachable_at = now;
            }
            if is_minority(lacking.len()) {
                let took = *first_ready_at.get_or_insert(now);
                if silent == lacking.len() || now > took * 2 + self.timeout {
                    return Ok(());
                }
            } else if now > last_reachable_at.min(allowed) + self.timeout {
                let members = shared.catalogue.read().members(&lacking);
                let nodes: Vec<_> = members.iter().map(|member| member.node_id).collect();
                return Err(Error::not_ready(format!(
                    "the nodes {nodes:?} have not restored the backup, so no group was created: \
                     start them or read their logs, and call create_from again"
                )));
            }
            self.pause().await;
        }
    }

    async fn publish(&self, id: GroupId) -> Result<()> {
        let root = self.root();
        propose(&root, Command::Publish(id)).await?;
        root.read_index().await.map_err(|error| {
            Error::unknown(format!(
                "the new group is unconfirmed ({error}): call create_from again"
            ))
        })?;

        let gone = "the new group was deleted, or removed before it was finished: call create_from \
                    again if it is still needed";
        if self.shared.exists(id) { Ok(()) } else { Err(Error::unknown(gone)) }
    }

    pub(super) async fn pause(&self) {
        clock::sleep(self.shared.config.heartbeat / 4).await;
    }
}

fn discarded() -> Error {
    Error::not_ready(
        "the unfinished group was removed, because the other nodes did not hear this one: call \
         create_from again",
    )
}

/// The bytes that identify a backup, by which a repeated call recognises its group.
fn source_of(Backup { meta, label, .. }: &Backup) -> Vec<u8> {
    let SnapshotMeta { position, membership, size, crc32 } = meta;

    // The checksum is the same for all states that end with a CRC-32 of their own, so the id of the
    // group is added. A backup below protocol version 4 goes without it, because a catalogue stores
    // the result, and a repeated call must compute the same bytes.
    let group =
        if membership.protocol < GROUP_IDENTITY { &[][..] } else { &label.group.to_le_bytes()[..] };
    let numbers = [position.index, position.term, *size, u64::from(*crc32)].map(u64::to_le_bytes);
    [&membership.cluster_id.to_bytes()[..], numbers.as_flattened(), group].concat()
}
