//! Protects what a Store holds before the log has changed it (R48). Every start passes here.
//!
//! The *contents* are the state that a Store holds before it has applied an entry, such as an
//! existing database. The *initial contents* are those to which the cluster applied its first
//! command.
//!
//! Invariants:
//! - The contents are measured before the node decides on a bootstrap, so that the largest win.
//! - Contents that a snapshot will replace are durable as a backup before the node can receive or
//!   restore one, unless they equal the initial contents of the cluster.
//! - A durable Store gets the first command only on top of the initial contents.
//!
//! For example, three nodes bootstrap a cluster. Node 1 has an existing database, node 2 an empty
//! one, and node 3 a smaller database with other rows. The contents of node 1 become the initial
//! contents, and its snapshot replaces the other two databases. Node 3 first writes its database to
//! a backup, which its health then names. Node 2 has nothing to keep.
//!
//! `unstarted.rs` directs the steps:
//!
//! 1. It *measures* the contents: `fingerprint::measure` gives their size and hashes, a `Contents`.
//! 2. Once the directory belongs to a cluster, `Arrival::new` finds out what will happen to them.
//! 3. `Arrival::settle` backs them up or checks them, and records the initial contents.
//! 4. `report` raises an alarm while such a backup exists.
//!
//! A node's *standing* is what it tells its peers about its own and the initial contents. A Store
//! is *durable* if it keeps its state across restarts, which it shows by returning Some from
//! `Store::applied`.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use slog::warn;
use tokio::time::timeout;

use super::fingerprint;
use crate::base::tasks;
use crate::base::zoo::{self, Bug};
use crate::config::Durability;
use crate::consensus::node::Boot;
use crate::error::{Error, Result};
use crate::offline::numbering;
use crate::runtime::cluster::context::Context;
use crate::runtime::cluster::inquiry;
use crate::runtime::driver::applier::capture::write_view;
use crate::runtime::driver::data_dir::founding::Founding;
use crate::runtime::driver::data_dir::{BOOTSTRAP, Storage, blocking};
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::host::Phase;
use crate::runtime::host::standing::{Contents, Standing};
use crate::status::alarm::Kind;
use crate::storage::snapshot::dir::SnapshotDir;
use crate::storage::vfs::Vfs;
use crate::store::stream::Missing;
use crate::store::{Store, digest};
use crate::types::Position;

/// If there are no contents to compare with, a backup counts as *larger*, which degrades the
/// health, only above this many bytes. The snapshot of an empty database may have several pages.
const MAX_EMPTY: u64 = 64 << 10;
/// How often a node checks whether the backups that it reports still exist.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// What the data directory does with the contents of the Store.
#[derive(Clone, Copy, Debug)]
enum Fate {
    /// They become the initial contents of a new cluster. `is_alone`: it has no other member.
    Initial { is_alone: bool },
    /// The first snapshot of the leader replaces them. A member has reported this standing.
    Joins(Standing),
    /// The snapshot at `position` in this directory replaces them. `is_initial` is true at the
    /// first start after an offline restore, when that snapshot holds the initial contents.
    Restores { position: Position, is_initial: bool },
    /// The log is applied on top of them.
    Replays,
}

/// A start whose directory belongs to a cluster, and whose Store is still untouched.
pub(super) struct Arrival {
    replica: Arc<ReplicaHandle>,
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
    snapshots: SnapshotDir,
    fate: Fate,
}

impl Arrival {
    /// Determines the [`Fate`] of the contents. A node without a log asks the members for the
    /// initial contents.
    pub(super) fn new(
        cx: &Context,
        boot: &Boot,
        storage: &Storage,
        vfs: Arc<dyn Vfs>,
    ) -> impl Future<Output = Self> + use<> {
        let fate = boot.membership.as_ref().map(|m| fate_in_log(boot, m.members.len() == 1));
        let cx = cx.clone();
        let dir = storage.dir.clone();
        let snapshots = storage.snapshots.clone();
        async move {
            let fate = match fate {
                Some(fate) => fate,
                None => Fate::Joins(inquiry::find_standing(&cx).await),
            };
            Self { replica: cx.replica, vfs, dir, snapshots, fate }
        }
    }

    /// Backs up the contents of the Store if a snapshot will replace them, or checks them if the
    /// log will be applied on top of them. Then records the initial contents, on disk and in the
    /// standing.
    ///
    /// `measured` is the result of the first measurement, or None if that has failed or the Store
    /// has applied entries. `recorded` is what the data directory knows about the initial contents
    /// so far.
    ///
    /// # Errors
    /// `DataDir` if the contents do not fit the log, or cannot be kept; `Storage`. The Store is
    /// unchanged.
    pub(super) async fn settle<S: Store>(
        self,
        store: &S,
        measured: Option<Contents>,
        recorded: Founding,
    ) -> Result<()> {
        let is_durable = store.applied().is_some();
        let own = match measured {
            None => self.measure_again(store).await?,
            measured => measured,
        };

        // `founding` is the record of the initial contents to write, or None to leave it as it is.
        let mut is_kept = false;
        let founding = match self.fate {
            Fate::Initial { .. } => Some(Founding { initial: recorded.initial.or(own) }),
            Fate::Joins(Standing { initial, own: supplied, .. }) => {
                // `supplied` are the contents that the member's program gives its Store at every
                // start.
                is_kept = self.keep(store, own, [initial, supplied]).await?;
                Some(Founding { initial })
            }
            Fate::Restores { position, is_initial }
                if is_initial || is_durable && own.is_some() =>
            {
                let program = digest::program(self.replica.config.program_version, store).id;
                let snapshots = self.snapshots.clone();
                let read = move || fingerprint::of_file(&snapshots, position);
                let restored = blocking(read).await?.contents(program);
                // Only a durable Store needs a backup. A state in memory is replaced by the
                // snapshot at every start, and its program supplies the same contents again.
                let at_stake = own.filter(|_| is_durable);
                self.keep(store, at_stake, [recorded.initial, Some(restored)]).await?;
                let initial = recorded.initial.or(Some(restored));
                is_initial.then_some(Founding { initial })
            }
            Fate::Restores { .. } | Fate::Replays => None,
        };

        // A state in memory needs no check before a replay, because `kept_state` has reset it to
        // its initial state. In a new cluster, it is checked only if there are other members.
        let needs_check = match self.fate {
            Fate::Initial { is_alone } => is_durable || !is_alone,
            Fate::Replays => is_durable,
            Fate::Joins(_) | Fate::Restores { .. } => false,
        };
        if needs_check {
            self.check(store, own, recorded.initial).await?;
        }

        let Self { replica, vfs, dir, .. } = self;
        if let Some(founding) = founding {
            blocking(move || Ok(founding.write(&*vfs, &dir)?)).await?;
        }
        replica.update_view(|view| {
            view.standing.initial = founding.unwrap_or(recorded).initial;
            // From now on, the node reports its own contents only if its program supplies them at
            // every start, and they have not been set aside as different from the cluster's.
            view.standing.own = own.filter(|_| !is_durable && !is_kept);
            view.standing.is_settled = true;
        });
        Ok(())
    }

    /// Measures a Store for which the first measurement has given no contents. That may work now,
    /// because some Stores can be read only after `Store::belongs_to`, which has been called since.
    ///
    /// A failure stops the start only if a snapshot is going to replace a durable Store, whose data
    /// would be lost. It is ignored for a state in memory, whose program supplies the contents, and
    /// for a Store that implements no snapshots (`Missing`).
    async fn measure_again<S: Store>(&self, store: &S) -> Result<Option<Contents>> {
        let is_at_stake = store.applied().is_some()
            && matches!(self.fate, Fate::Joins(_) | Fate::Restores { .. });
        match fingerprint::measure(store, self.replica.config.program_version).await {
            Err(error) if is_at_stake && !Missing::is_in(&error) => {
                Err(self.cannot_keep(format_args!(
                    "{error}. If the Store is empty, return true from its holds_no_data, or let its \
                     capture work before the first write"
                )))
            }
            measured => Ok(measured.unwrap_or_default()),
        }
    }

    /// Refuses contents that are known to differ from those on which the log builds.
    async fn check<S: Store>(
        &self,
        store: &S,
        own: Option<Contents>,
        initial: Option<Contents>,
    ) -> Result<()> {
        let Some((own, initial)) = own.zip(initial) else { return Ok(()) };

        // Unequal hashes alone prove no difference, so `differs` needs more evidence. Between two
        // programs only the sizes are compared, and loosely, because the format may have changed.
        let differs = if own.program == initial.program {
            // Without a digest, two snapshots of one state may differ in order, so only another
            // size counts. For a Store without a digest, the field `digest` repeats the hash.
            let has_digest = own.digest != own.hash;
            own.size != initial.size || has_digest
        } else {
            own.size == 0 || own.size.abs_diff(initial.size) > Contents::MARGIN
        };
        if own.equals(&initial) || own.size.max(initial.size) == 0 || !differs {
            return Ok(());
        }

        // A Store that `holds_no_data` gets the size 0 without a snapshot. The cluster may have
        // begun just as empty, but before its program had that method, and so have recorded the
        // size of a real snapshot. Measure in that way too before refusing.
        if own.size == 0 {
            let measured = fingerprint::of_state(store, own.program).await;
            if measured.is_ok_and(|measured| measured.equals(&initial)) {
                return Ok(());
            }
        }

        let reason = format!(
            "the Store has applied no entry, but does not hold the contents with which this \
             cluster began: its snapshot has {} bytes, and theirs had {}. Put back the Store that \
             belongs to this directory. If other members run, you can empty the directory \
             instead: the node then takes their state. To bring data into a cluster, import it: \
             docs/coming-from.md#bring-your-data. If only the format of the snapshots has \
             changed, delete the file {}",
            own.size,
            initial.size,
            Founding::file_name(initial)
        );
        Err(Error::DataDir { dir: self.dir.clone(), reason })
    }

    /// Writes the contents to a backup, unless they are empty, or equal one of the `usual`
    /// contents, which the cluster has too. Returns true if they are neither. A volatile node
    /// writes no backup: it warns, or fails if its Store is durable and holds more than the usual
    /// contents.
    async fn keep<S: Store>(
        &self,
        store: &S,
        measured: Option<Contents>,
        usual: [Option<Contents>; 2],
    ) -> Result<bool> {
        let replica = &self.replica;
        // The catalogue of many groups always begins empty.
        let is_single_raft = || replica.host.mark() == 0;
        let measured = measured.filter(|measured| measured.size > 0 && is_single_raft());
        let Some(contents) = measured else { return Ok(false) };
        if usual.iter().flatten().any(|u| u.equals(&contents)) || zoo::has(Bug::ContentsUnkept) {
            return Ok(false);
        }

        // Decide whether the contents are larger than all usual ones, which makes the alarm more
        // severe. A database of the same program is compared exactly, because a few more bytes may
        // be the only copy of a row. Other contents get a margin: a state in memory comes from its
        // program, which may put a host name into it.
        let is_exact = |u: &Contents| store.applied().is_some() && u.program == contents.program;
        let margin = |u: &Contents| if is_exact(u) { 0 } else { Contents::MARGIN };
        let limit = usual.iter().flatten().map(|u| u.size.saturating_add(margin(u))).max();
        let is_larger = contents.size > limit.unwrap_or(MAX_EMPTY);

        if replica.config.durability == Durability::Volatile {
            if contents.size > limit.unwrap_or(Contents::MARGIN) && store.applied().is_some() {
                return Err(self.cannot_keep("a node with Durability::Volatile writes no files"));
            }
            warn!(replica.logger, "the state of the cluster replaces the contents with which the Store \
                has begun; a volatile node keeps no backup"; "bytes" => contents.size);
            return Ok(true);
        }

        let membership = replica.view().membership.clone().ok_or(Error::ShuttingDown)?;
        let position = Position { index: membership.index, ..BOOTSTRAP };
        let capture = fingerprint::capture(store).await.map_err(|e| self.cannot_keep(e))?;
        let snapshots = self.snapshots.clone();
        let write = move || {
            let writer = write_view(&snapshots, position, membership, capture, |_| Ok(()))?;
            Ok(snapshots.keep_contents(writer, contents.size, contents.digest, is_larger)?)
        };
        match blocking(write).await {
            Ok(()) => Ok(true),
            Err(error @ Error::Storage(_)) => {
                warn!(replica.logger, "{}", self.cannot_keep(&error));
                Err(error)
            }
            Err(error) => Err(self.cannot_keep(error)),
        }
    }

    fn cannot_keep(&self, cause: impl std::fmt::Display) -> Error {
        let reason = format!(
            "the state of the cluster would replace the contents of the Store, and they cannot be \
             kept as a backup: {cause}. Fix the cause, or move the files of the Store away. The \
             Store was not changed"
        );
        Error::DataDir { dir: self.dir.clone(), reason }
    }
}

/// The fate of the contents in a directory that has a log.
fn fate_in_log(boot: &Boot, is_alone: bool) -> Fate {
    let is_unused = boot.entries.is_empty();
    let held = boot.store_applied.unwrap_or(0);
    match &boot.snapshot {
        Some((record, _)) if record.is_needed(held, boot.compacted) => {
            // An offline restore leaves a term that elections alone never reach, a snapshot that is
            // still to be installed, no entries, and a single member.
            let is_restored = record.installing && numbering::is_raised(boot.hard_state.term);
            let is_initial = is_restored && is_unused && is_alone;
            Fate::Restores { position: record.position, is_initial }
        }
        None if is_unused && boot.compacted == BOOTSTRAP => Fate::Initial { is_alone },
        Some(_) | None => Fate::Replays,
    }
}

/// Names the backups of replaced contents in the status, until the operator has moved them away.
pub(super) async fn report(replica: Arc<ReplicaHandle>, snapshots: SnapshotDir) -> Result<()> {
    if !raise_alarms(&replica, &snapshots).await? {
        return Ok(());
    }
    tasks::spawn(async move {
        while timeout(REPORT_INTERVAL, replica.reached(Phase::Stopping)).await.is_err() {
            // After an error, the alarms stay as they are.
            if matches!(raise_alarms(&replica, &snapshots).await, Ok(false)) {
                return;
            }
        }
    });
    Ok(())
}

/// Raises or clears the alarms about kept contents. Returns whether there is a backup.
async fn raise_alarms(replica: &ReplicaHandle, snapshots: &SnapshotDir) -> Result<bool> {
    let snapshots = snapshots.clone();
    let kept = blocking(move || Ok(snapshots.kept_contents()?)).await?;
    for (kind, is_larger) in [(Kind::ContentsKept, false), (Kind::ContentsReplaced, true)] {
        let path =
            kept.iter().find(|(_, larger)| *larger == is_larger).map(|(path, _)| path.display());
        // Larger contents may be the only copy of some data.
        let hint = if is_larger { "" } else { " (if it was empty, implement holds_no_data)" };
        let detail =
            path.map(|path| format!("what the Store held before it joined is in {path}{hint}"));
        replica.set_alarm(kind, detail);
    }
    Ok(!kept.is_empty())
}
