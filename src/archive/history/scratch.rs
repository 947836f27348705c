//! The directory and the Store in which a past state is rebuilt.
//!
//! A node has a fixed number of *slots*, each with a folder `replay-N` in its data directory. A
//! `Scratch` occupies one slot. A replay, a rehearsal and the spool of a restore each create one.
//!
//! Invariant: a slot is free again only after its Store has been dropped, and its data deleted.

use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

use futures::FutureExt;
use slog::warn;
use tokio::time::timeout;

use crate::archive::destination::directory::or_absent;
use crate::archive::member::{MAX_PAST_STATES, Member, Started};
use crate::archive::program::Site;
use crate::base::system;
use crate::error::{Error, Result, StorageError};
use crate::runtime::driver::data_dir::blocking;
use crate::storage::snapshot::dir::SnapshotDir;
use crate::storage::vfs::{Vfs, remove_all};

/// The folder of a slot in the data directory is named by this prefix and the slot's number.
const PREFIX: &str = "replay-";
/// The folder of the Store in it.
const STORE: &str = "store";

/// A place for one past state. Dropping it frees the place.
struct Slot {
    member: Arc<Member>,
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
    number: usize,
}

impl Slot {
    /// None if no slot that `fits` is free.
    fn take(member: &Arc<Member>, fits: impl Fn(usize) -> bool) -> Result<Option<Self>> {
        let root = member.root()?;
        let vfs = member.started.get().ok_or(Error::NoLeader)?.vfs.clone();
        // The path of any snapshot file shows where the data directory is: the folder of a slot
        // lies beside the folder of the snapshots.
        let snapshot =
            root.replica.snapshots.get().ok_or(Error::NoLeader)?.path(Default::default());

        let mut taken = None;
        member.slots.send_if_modified(|slots| {
            taken = (0..slots.len()).find(|n| fits(*n) && !slots[*n]);
            if let Some(number) = taken {
                slots[number] = true;
            }
            // Notify no receiver. They wait only for a slot that becomes free.
            false
        });

        let dir = |number| {
            snapshot.parent().unwrap_or(&snapshot).with_file_name(format!("{PREFIX}{number}"))
        };
        Ok(taken.map(|number| Self { member: member.clone(), vfs, dir: dir(number), number }))
    }

    async fn remove_files(&self) -> Result<()> {
        let vfs = self.vfs.clone();
        let dir = self.dir.clone();
        let remove = move || -> io::Result<()> {
            or_absent(remove_all(&*vfs, &dir, |_| true))?;
            // A Store writes real files, whatever the file layer is.
            if system::is_scenario() { Ok(()) } else { or_absent(fs::remove_dir_all(&dir)) }
        };
        Ok(blocking(move || Ok(remove())).await?.map_err(StorageError::io("remove", &self.dir))?)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.member.slots.send_modify(|slots| slots[self.number] = false);
    }
}

/// Removes the files that a crash during a replay has left.
pub(in crate::archive) async fn remove_leftovers(member: &Arc<Member>) -> Result<()> {
    for number in 0..MAX_PAST_STATES {
        if let Some(slot) = Slot::take(member, |other| other == number)? {
            slot.remove_files().await?;
        }
    }
    Ok(())
}

/// The directory of one past state. Dropping it deletes the data, so it must outlive its Store.
pub(super) struct Scratch {
    pub(super) site: Site,
    pub(super) files: SnapshotDir,
    pub(super) vfs: Arc<dyn Vfs>,
    /// None only in `drop`, which moves the slot to the task that deletes the data.
    slot: Option<Slot>,
}

impl Scratch {
    /// Waits for a free slot, and empties it for the group with this name. Fails if no slot is
    /// freed within the timeout, or if the disk lacks `space` free bytes beyond its reserve.
    pub(super) async fn new(member: &Arc<Member>, name: &str, space: u64) -> Result<Arc<Self>> {
        let root = member.root()?;
        let mut freed = member.slots.subscribe();
        let slot = loop {
            if let Some(slot) = Slot::take(member, |_| true)? {
                break slot;
            }
            let what = "the number of open past states";
            let bound = MAX_PAST_STATES as u64;
            timeout(root.timeout(), freed.changed().map(drop))
                .await
                .map_err(|_| Error::Overloaded { what, bound })?;
        };

        let site =
            Site { name: name.to_owned(), dir: slot.dir.join(STORE), slot: slot.number as u64 };
        member.program.delete(&site).await?;
        slot.remove_files().await?;

        let vfs = slot.vfs.clone();
        let reserve = root.replica.config.disk_reserve;
        let files = SnapshotDir::peek(vfs.clone(), &slot.dir).with_reserve(reserve);
        let scratch = Arc::new(Self { site, files, vfs, slot: Some(slot) });
        blocking(move || {
            let dir = &scratch.site.dir;
            scratch.vfs.create_dir_all(dir).map_err(StorageError::io("create directory", dir))?;
            match scratch.files.free_space().filter(|free| free.saturating_sub(reserve) < space) {
                None => Ok(scratch),
                Some(free) => Err(Error::not_ready(format!(
                    "the replay needs {space} bytes beyond disk_reserve, and {free} are free: \
                         free some space, or use another node"
                ))),
            }
        })
        .await
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let site = self.site.clone();
        let Some(slot) = self.slot.take() else { return };
        let member = slot.member.clone();
        let Ok(root) = member.root() else { return };
        let Some(Started { runtime, .. }) = member.started.get() else { return };

        // `Member::spawn` cancels the deletion when the node stops. The directory may then belong
        // to the node's next run, which removes the leftovers itself.
        let delete = member.spawn(Box::pin(async move {
            let deleted = slot.member.program.delete(&site).await;
            slot.remove_files().await.and(deleted)
        }));
        runtime.spawn(FutureExt::boxed(async move {
            match async { delete?.await }.await {
                Ok(()) | Err(Error::ShuttingDown) => {}
                Err(error) => warn!(root.replica.logger, "cannot delete the data of a replay"; "error" => %error),
            }
        }));
    }
}
