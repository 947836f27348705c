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
use crate::runtime::cluster::join;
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

/// If the initial contents are unknown, health reports only a backup of more bytes than this, because
/// the snapshot of an empty database may have several pages.
const MAX_EMPTY: u64 = 64 << 10;
/// How often a node checks whether the backups that it reports still exist.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// What the data directory does with the contents of the Store.
#[derive(Clone, Copy, Debug)]
enum Fate {
    /// They become the initial contents of a new cluster.
    Initial { is_alone: bool },
    /// The first snapshot of the leader replaces them. A member has reported this standing.
    Joins(Standing),
    /// This snapshot replaces them. It `is_initial` at the first start after a restore.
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
                None => Fate::Joins(join::find_standing(&cx).await),
            };
            Self { replica: cx.replica, vfs, dir, snapshots, fate }
        }
    }

    /// Checks the contents of the Store or keeps a copy, and records the initial contents.
    /// `recorded` is what the data directory knows about those so far.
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

        let mut is_kept = false;
        let founding = match self.fate {
            Fate::Initial { .. } => Some(Founding { initial: recorded.initial.or(own) }),
            Fate::Joins(Standing { initial, own: supplied, .. }) => {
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
                // A state in memory is restored at every start, and its program supplies it again.
                let at_stake = own.filter(|_| is_durable);
                self.keep(store, at_stake, [recorded.initial, Some(restored)]).await?;
                let initial = recorded.initial.or(Some(restored));
                is_initial.then_some(Founding { initial })
            }
            Fate::Restores { .. } | Fate::Replays => None,
        };

        // `kept_state` resets a state in memory once the log has entries.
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
            view.standing.own = own.filter(|_| !is_durable && !is_kept);
            view.standing.is_settled = true;
        });
        Ok(())
    }

    /// Measures a Store for which the first measurement has given no contents. A Store may need
    /// `belongs_to` before it can be read. One in memory may also stay unread, because its program
    /// supplies the contents.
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

        let differs = if own.program == initial.program {
            // Without a digest, the snapshots of one state may differ in order.
            let has_digest = own.digest != own.hash;
            own.size != initial.size || has_digest
        } else {
            own.size == 0 || own.size.abs_diff(initial.size) > Contents::MARGIN
        };
        if own.equals(&initial) || own.size.max(initial.size) == 0 || !differs {
            return Ok(());
        }

        // The cluster may have begun empty, before its program implemented `holds_no_data`.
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

    /// Writes the contents to a backup, unless they equal one of the `usual` ones, which the
    /// cluster has too. Returns whether they differ.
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

        // A few more bytes in a database may be the only copy of a row. A state in memory comes
        // from its program, which may put a host name into it.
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
