//! Reads a data directory into the boot record of a node, and writes the records of a bootstrap.
//!
//! A start calls `Opened::read`, then `check` with the Store's applied index, and `count`. An empty
//! directory then gets a cluster through `agree` and `bootstrap`, or through `belong` after a join.
//! Last, `into_boot` yields the `Boot` from which the node is built. The *boot counter* is the
//! number of starts of the directory, by which peers detect an older copy of it.
//!
//! Every call blocks on the disk; the caller keeps it off the runtimes. Invariants:
//! - nothing is written before it is certain that the node can start on what is there;
//! - the identity of a member is durable before anything is sent in its name, and its boot counter
//!   grows at each start;
//! - a directory belongs to one node id forever, and to one cluster once it has one;
//! - a bootstrap writes its record before the identity that names the cluster, so one that is
//!   interrupted in between has acknowledged nothing;
//! - a record that was agreed to, but is not in effect, has index 0, and does not count as a
//!   membership.

pub(crate) mod founding;

use std::path::PathBuf;
use std::sync::Arc;

use crate::base::protocol;
use crate::base::tasks;
use crate::consensus::node::Boot;
use crate::consensus::node::envelope::{self, Envelope};
use crate::consensus::node::integrity::soundness;
use crate::error::{Error, Result, StorageError};
use crate::offline;
use crate::runtime::driver::replica_handle::Lifetime;
use crate::storage::log::{LogBatch, LogStorage, Overhead, Recovered};
use crate::storage::snapshot::dir::SnapshotDir;
use crate::storage::snapshot::dir::recovery_point::{self, RecoveryPoint};
use crate::types::sessions::{self, Sessions};
use crate::types::{
    ClusterId, Entry, EntryKind, HardState, Identity, Incarnation, Index, Membership, NodeId,
    Position, RaftId,
};
use founding::Founding;

/// The log position of a newly bootstrapped cluster. Its first entry follows this position.
pub(crate) const BOOTSTRAP: Position = Position { index: 1, term: 1 };

const FIRST_HARD_STATE: HardState =
    HardState { term: BOOTSTRAP.term, vote: 0, commit: BOOTSTRAP.index };

/// The batch with which the log of an initial member begins.
pub(crate) fn bootstrap_batch(record: &Membership) -> LogBatch {
    LogBatch {
        reset: Some(BOOTSTRAP),
        hard_state: Some(FIRST_HARD_STATE),
        membership: Some(record.encode()),
        ..LogBatch::default()
    }
}

/// The durable storage of a node.
#[derive(Debug)]
pub(crate) struct Storage {
    pub(crate) log: Box<dyn LogStorage>,
    pub(crate) snapshots: SnapshotDir,
    /// The path of the data directory, for error messages.
    pub(crate) dir: PathBuf,
}

impl Storage {
    /// Builds the error with which a start refuses to use this data directory.
    pub(crate) fn refuse(&self, reason: impl Into<String>) -> Error {
        Error::DataDir { dir: self.dir.clone(), reason: reason.into() }
    }
}

/// A data directory, with the state that was loaded from it at startup.
#[derive(Debug)]
pub(crate) struct Opened {
    pub(crate) storage: Storage,
    pub(crate) recovered: Recovered,
    overhead: Overhead,
    /// The identity of the directory. Its boot counter includes this start.
    pub(crate) identity: Identity,
    /// If this node was removed and has rejoined as a new member: the incarnation (the random id of
    /// the directory) that it had originally (R25).
    pub(crate) first: Option<Incarnation>,
    pub(crate) founding: Founding,
    /// The snapshot, if any, from which the Store recovers, as found by [`Opened::check`].
    reach: Option<RecoveryPoint>,
    /// Keeps the node from counting as ended while the log still locks the directory. NB: must be
    /// dropped after `storage`.
    pub(crate) lifetime: Option<Arc<Lifetime>>,
}

impl Opened {
    /// Reads the directory, checks that it is this node's, and counts the start.
    ///
    /// # Errors
    /// Those of the log; `DataDir` when it belongs to another node.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn open(storage: Storage, node_id: NodeId) -> Result<Self> {
        let mut opened = Self::read(storage, node_id)?;
        opened.count()?;
        Ok(opened)
    }

    /// Reads the directory, and checks that it is this node's. An empty directory gets a new
    /// identity. The boot counter is raised only in memory, until `count` writes it.
    ///
    /// # Errors
    /// Those of the log; `DataDir` when it belongs to another node.
    pub(crate) fn read(mut storage: Storage, node_id: NodeId) -> Result<Self> {
        let recovered = storage.log.load()?;
        let mut identity = match recovered.identity {
            Some(identity) => identity,
            None if holds_data(&recovered) => {
                let reason =
                    "the log has entries but no identity; check that this is a raftline directory";
                return Err(storage.refuse(reason));
            }
            None => Identity {
                node_id,
                incarnation: Incarnation::random().map_err(random_failed)?,
                cluster: None,
                boot: 0,
            },
        };

        if identity.node_id != node_id {
            let found = identity.node_id;
            let reason =
                format!("it belongs to node {found}, not {node_id}; correct the id or the path");
            return Err(storage.refuse(reason));
        }

        identity.boot += 1;
        let mut opened = Self::of(storage, recovered, identity);
        opened.finish_recovery()?;
        Ok(opened)
    }

    /// A directory whose log has been read.
    pub(crate) fn of(mut storage: Storage, recovered: Recovered, identity: Identity) -> Self {
        let founding = Founding::default();
        let overhead = storage.log.take_overhead();
        Self {
            storage,
            recovered,
            overhead,
            identity,
            first: None,
            founding,
            reach: None,
            lifetime: None,
        }
    }

    /// Checks, before anything is written, that a node can start here with a Store that has applied
    /// this much. If a snapshot is damaged or missing and the node can start without it, returns
    /// its error, and what the node starts from instead.
    ///
    /// # Errors
    /// `DataDir` when log and Store do not belong together; `Storage` when the state that the log
    /// continues from is damaged, and no other snapshot can replace it.
    pub(crate) fn check(
        &mut self,
        store_applied: Option<Index>,
    ) -> Result<Option<(&StorageError, String)>> {
        let held = self.held(store_applied)?.unwrap_or(0);
        let membership = self.membership()?;
        let log = &self.recovered;

        // The Store must not be ahead of the log.
        let last = log.entries.last().map_or(log.compacted.index, |e| e.index);
        if held > last {
            let in_store =
                log.snapshot.is_some_and(|record| self.storage.snapshots.is_in_store(record));
            return Err(self.storage.refuse(ahead(held, last, in_store)));
        }

        // The log must hold every entry that is known to be committed.
        let raft_id = self.identity.cluster.map_or(0, |(_, raft_id)| raft_id);
        let remedy = recovery_point::remedy(membership.as_ref(), raft_id);
        let known = log.hard_state.commit.max(membership.map_or(0, |m| m.index));
        if known > last || log.entries.last().is_some_and(|e| e.term > log.hard_state.term) {
            let reason = format!(
                "its log ends at index {last}, but index {known} is known to be committed, in \
                 term {}: a part of the log is missing. {remedy}",
                log.hard_state.term
            );
            return Err(self.storage.refuse(reason));
        }

        // The log must continue from the Store's own state, or from a snapshot.
        let found = recovery_point::find(&self.storage.snapshots, log, held);
        let found = found.map_err(|damage| recovery_point::with_remedy(damage, remedy))?;
        let found = self.reach.insert(found);
        Ok(found.lost.as_ref().map(|damage| (damage, found.fallback(held))))
    }

    /// The incarnation (the random id of this directory) that a durable Store knows: the original
    /// one, even if the node has since rejoined as a new member.
    pub(crate) fn known_as(&self) -> Incarnation {
        self.first.unwrap_or(self.identity.incarnation)
    }

    /// Writes the identity, which makes the new boot counter durable. Only then may the node send
    /// messages.
    ///
    /// # Errors
    /// Those of the log.
    pub(crate) fn count(&mut self) -> Result<()> {
        Ok(self.storage.log.identify(&self.identity)?)
    }

    /// Completes an offline recovery that was interrupted before it wrote the identity file: takes
    /// the cluster id and raft id from the membership in the log.
    fn finish_recovery(&mut self) -> Result<()> {
        let membership = self.membership()?;
        let found = offline::unfinished(&self.identity, membership.as_ref());
        if let Some(place) = found.map_err(|reason| self.storage.refuse(reason))? {
            self.identity.cluster = Some(place);
        }
        Ok(())
    }

    /// Makes this directory an initial member of the cluster that this record describes. The log of
    /// a learner stays empty, so that it begins with a snapshot of the leader (R48).
    ///
    /// # Errors
    /// Those of the log; `DataDir` when the record does not name this directory.
    pub(crate) fn bootstrap(&mut self, record: &Membership) -> Result<()> {
        let incarnation = self.identity.incarnation;
        let own = record.members.iter().find(|m| m.incarnation == incarnation);
        let Some(raft_id) = own.map(|m| m.raft_id) else {
            return Err(self.storage.refuse(
                "this directory was copied from another node (the bootstrap record does not name \
                 it); empty it",
            ));
        };

        let votes = record.conf_state.voters.contains(&raft_id);
        if votes && self.membership()?.as_ref() != Some(record) {
            self.storage.log.use_protocol(record.protocol);
            self.storage.log.append(&[bootstrap_batch(record)])?;
            self.recovered.compacted = BOOTSTRAP;
            self.recovered.hard_state = FIRST_HARD_STATE;
            self.recovered.membership = Some(record.encode());
        }
        self.belong(record.cluster_id, raft_id)
    }

    /// The record of a bootstrap that was interrupted before the identity was written.
    ///
    /// # Errors
    /// `DataDir` when the record does not decode.
    pub(crate) fn interrupted_bootstrap(&self) -> Result<Option<Membership>> {
        if self.identity.cluster.is_some() {
            return Ok(None);
        }
        self.membership()
    }

    /// Whether the log reaches back to the bootstrap, and no entry in it changes the state.
    pub(crate) fn has_no_writes(&self) -> bool {
        let is_write = |entry: &Entry| match envelope::read(&entry.data, protocol::NEWEST) {
            Ok(Envelope::Commands(body, _)) => !body.is_empty(),
            Ok(Envelope::Replace(_) | Envelope::Wake(_) | Envelope::Initial(_)) | Err(_) => true,
            Ok(
                Envelope::Empty
                | Envelope::Membership(_)
                | Envelope::Raise(_)
                | Envelope::Time(_)
                | Envelope::Decision(_),
            ) => false,
        };
        let mut entries = self.recovered.entries.iter().filter(|e| e.kind == EntryKind::Normal);
        self.recovered.compacted == BOOTSTRAP && !entries.any(is_write)
    }

    /// The initial membership that this node has agreed to bootstrap with, if it has not taken
    /// effect here yet.
    ///
    /// # Errors
    /// `DataDir` when the record does not decode.
    pub(crate) fn agreed(&self) -> Result<Option<Membership>> {
        // `agree` stores the record with the index 0. The caller gets it with its real index.
        let agreed = self.record()?.filter(|m| m.index < BOOTSTRAP.index);
        Ok(agreed.map(|m| Membership { index: BOOTSTRAP.index, ..m }))
    }

    /// Durably records that this node agrees to bootstrap with this initial membership. None
    /// withdraws the agreement.
    ///
    /// # Errors
    /// Those of the log.
    pub(crate) fn agree(&mut self, record: Option<&Membership>) -> Result<()> {
        let agreed = record.map(|record| Membership { index: 0, ..record.clone() }.encode());
        // Empty bytes erase the stored record.
        let membership = Some(agreed.unwrap_or_default());
        let batch = LogBatch { membership: membership.clone(), ..LogBatch::default() };
        self.storage.log.append(&[batch])?;
        self.recovered.membership = membership;
        Ok(())
    }

    /// Makes it durable that this directory belongs to a cluster, under this raft id.
    ///
    /// # Errors
    /// Those of the log.
    pub(crate) fn belong(&mut self, cluster: ClusterId, raft_id: RaftId) -> Result<()> {
        self.identity.cluster = Some((cluster, raft_id));
        self.count()
    }

    /// The newest membership that this directory holds.
    ///
    /// # Errors
    /// `DataDir` when the record does not decode.
    pub(crate) fn membership(&self) -> Result<Option<Membership>> {
        Ok(self.record()?.filter(|m| m.index >= BOOTSTRAP.index))
    }

    /// The effective applied index of a Store; None for a Store in memory. If the Store is behind
    /// the start of the log but no entry in that gap holds a command, it counts as having reached
    /// the start of the log.
    fn held(&self, store_applied: Option<Index>) -> Result<Option<Index>> {
        let Some(applied) = store_applied else { return Ok(None) };
        let begin = self.recovered.compacted.index;
        // This node has rejoined after a removal, and its Store still holds the old state. Treat
        // the Store as empty: the first snapshot replaces that state.
        if self.first.is_some() && begin == 0 {
            return Ok(Some(0));
        }

        let is_whole = applied < begin && self.sessions()?.lacks_nothing(applied);
        Ok(Some(if is_whole { begin } else { applied }))
    }

    /// The sessions, which deduplicate proposals, as of the entry where the log begins.
    fn sessions(&self) -> Result<Sessions> {
        let record = self.recovered.membership.clone().unwrap_or_default();
        sessions::recorded(record, self.recovered.compacted.index)
            .map_err(|reason| self.storage.refuse(format!("invalid membership record: {reason}")))
    }

    /// Decodes the membership record of the log, whether it is in effect or only agreed to.
    fn record(&self) -> Result<Option<Membership>> {
        let record = self.recovered.membership.clone().filter(|bytes| !bytes.is_empty());
        let Some(record) = record else { return Ok(None) };
        Membership::decode(record).map(Some).map_err(|reason| {
            self.storage.refuse(format!(
                "its membership record does not decode ({reason}); it was written by a newer \
                 release: upgrade this node, or start it with an empty directory"
            ))
        })
    }

    /// Splits this into the state that the node starts from, and the storage for the driver.
    ///
    /// # Errors
    /// Those of [`Opened::check`].
    pub(crate) fn into_boot(mut self, store_applied: Option<Index>) -> Result<(Boot, Storage)> {
        if self.reach.is_none() {
            self.check(store_applied)?;
        }
        let RecoveryPoint { snapshot, lost } = self.reach.take().unwrap_or_default();
        let store_applied = self.held(store_applied)?;
        let membership = self.membership()?;
        let sessions = self.sessions()?;

        let mut log = self.recovered;
        let soundness = soundness::extension(log.membership.as_deref().unwrap_or_default());
        if let Some(record) = log.snapshot {
            // A snapshot holds only committed entries.
            log.hard_state.commit = log.hard_state.commit.max(record.position.index);
        }

        let boot = Boot {
            identity: self.identity,
            hard_state: log.hard_state,
            compacted: log.compacted,
            entries: log.entries,
            overhead: self.overhead,
            membership,
            snapshot,
            snapshot_lost: lost.is_some(),
            store_applied,
            dropped_tail: log.dropped_tail,
            sessions,
            soundness,
            speaks: protocol::NEWEST,
            token: random_number()?,
        };
        Ok((boot, self.storage))
    }
}

/// The error text for a Store that has applied more than the log holds, and so does not belong to
/// this directory.
fn ahead(held: Index, last: Index, in_store: bool) -> String {
    let (what, back) = match last {
        0 => (
            "it holds no log".to_owned(),
            "the directory was lost, or its volume is not mounted. Mount the volume, or put the \
             directory back",
        ),
        last if in_store => (
            format!("its log ends at index {last}"),
            "the data directory and the Store do not belong together. Only the Store holds the \
             state, so restore both from copies that were taken at the same time",
        ),
        last => (
            format!("its log ends at index {last}"),
            "the data directory and the Store do not belong together, or the directory is an older \
             copy. Put the directory back that belongs to this Store. If the directory is the \
             right one, because it was restored from a backup or belongs to a newer cluster, \
             keep a copy of the Store, and empty the Store alone",
        ),
    };
    format!(
        "{what}, but the Store has applied entries up to index {held} (Store::applied): {back}. \
         If the right directory is permanently lost and other members have the data, empty both \
         the directory and the Store, by moving their files away: then this node takes the state \
         from those members. Otherwise the Store is the last copy: keep it, and import it into a \
         new cluster (docs/coming-from.md#bring-your-data). Nothing was changed"
    )
}

/// Runs work that waits for the disk away from the runtime's own threads.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    tasks::blocking(work).await.map_err(|reason| Error::Internal { part: "start", reason })?
}

fn holds_data(recovered: &Recovered) -> bool {
    !recovered.entries.is_empty()
        || recovered.membership.is_some()
        || recovered.snapshot.is_some()
        || recovered.hard_state != HardState::default()
}

pub(crate) fn random_failed(e: std::io::Error) -> Error {
    Error::Internal { part: "random generator", reason: e.to_string() }
}

/// A number from the random generator of the operating system.
///
/// # Errors
/// When the operating system's random generator fails.
pub(crate) fn random_number() -> Result<u64> {
    crate::base::system::random().map_err(random_failed)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
