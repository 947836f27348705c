//! A file system that can fail and crash.
//!
//! [`FaultyVfs`] keeps two states: what a process sees, and what the disk would hold. Bytes are
//! durable after `sync_data` of their file, and names after `sync_dir` of their directory.
//! [`FaultyVfs::crash`] returns the file system that a machine may find after a power loss. Each
//! sector of 512 bytes with unsynced data is kept, lost, zeroed, garbage or torn, and each unsynced
//! name exists or not, as a seed decides. Any call can be made to fail, and the size of the disk
//! can be limited ([`FaultyVfs::leave_room`]). [`FaultyVfs::windows`] follows the rules of Windows
//! for open files, on any system.
//!
//! Bytes next to an unsynced write stay unchanged, even in the same sector (SQLite calls this
//! power-safe overwrite). A log that appends within sectors relies on this, and disks promise it.

mod calls;
pub(crate) mod disk;
pub(crate) mod state;

use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};

use self::disk::{Choice, Disk};
use self::state::{Failing, State};
use crate::base::lock::lock;
use crate::base::rng::Rng;

/// How a call fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// An IO error. The call has no effect.
    Io,
    /// The disk is full. The call has no effect.
    Full,
    /// An IO error with a partial effect. A write stores half of its data. A sync makes nothing
    /// durable, and no later sync makes that data durable either. Any other call has its full
    /// effect but returns the error.
    Short,
    /// The power fails. This call takes effect without being durable, and every later call fails.
    PowerOff,
}

/// What happens to unsynced data in a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashStyle {
    /// All of it is on the disk.
    KeepAll,
    /// None of it is on the disk.
    LoseAll,
    /// This seed decides for each sector and each name.
    Seeded(u64),
}

/// An in-memory file system with fault injection. Clones share the same files and faults.
#[derive(Clone, Debug, Default)]
pub struct FaultyVfs {
    state: Arc<Mutex<State>>,
    /// Notified when [`State::writes_blocked`] changes.
    pub(crate) unblocked: Arc<Condvar>,
}

impl FaultyVfs {
    /// The constructors for both kinds of system.
    #[cfg(test)]
    pub(crate) const SYSTEMS: [fn() -> Self; 2] = [Self::new, Self::windows];

    /// An empty file system without faults, which treats open files as Unix does.
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty file system without faults, which treats open files as the strictest file systems
    /// of Windows do:
    ///
    /// - A removed file keeps its name and its space until its last handle is closed. Until then,
    ///   every call with that name fails with `PermissionDenied`, and a crash undoes the removal.
    /// - A rename over an open file fails with `PermissionDenied`.
    /// - A locked file cannot be read or written.
    /// - `exchange` is not supported.
    pub fn windows() -> Self {
        let vfs = Self::new();
        vfs.state().disk.windows = true;
        vfs
    }

    /// A file system without faults on this disk.
    pub(crate) fn on(disk: Disk) -> Self {
        let vfs = Self::new();
        vfs.state().disk = disk;
        vfs
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// The number of calls so far.
    pub fn calls(&self) -> u64 {
        self.state().calls
    }

    /// Makes the `nth` call from now on fail; 1 is the next call.
    pub fn fail_at(&self, nth: u64, fault: Fault) {
        let mut state = self.state();
        state.planned = Some((state.calls + nth, fault));
    }

    /// Limits the free space to this many bytes, also after a power loss. None removes the limit.
    #[doc(alias = "set_free_space")]
    pub fn leave_room(&self, bytes: Option<u64>) {
        let mut state = self.state();
        state.capacity = bytes.map(|bytes| state.disk.used().saturating_add(bytes));
    }

    /// While this is set, every call that needs a new file descriptor fails with `EMFILE`. Open
    /// files keep working.
    pub fn set_out_of_files(&self, out_of_files: bool) {
        self.state().failing = out_of_files.then_some(Failing::Descriptor);
    }

    /// Cancels a planned failure that has not happened yet.
    pub fn disarm(&self) {
        self.state().planned = None;
    }

    /// The file system after a power loss at this moment. This one stays unchanged.
    #[must_use]
    pub fn crash(&self, style: CrashStyle) -> Self {
        self.derive(|State { disk, .. }| match style {
            CrashStyle::KeepAll => disk.flushed(),
            CrashStyle::LoseAll => disk.crash(&Choice::default()),
            CrashStyle::Seeded(seed) => disk.crash(&disk.random_choice(&mut Rng::new(seed))),
        })
    }

    /// An independent copy with the same files, including unsynced data, but without locks and
    /// faults. This is what the next process finds after this one was killed.
    #[must_use]
    pub fn duplicate(&self) -> Self {
        self.derive(State::disk_after_exit)
    }

    /// The same as [`FaultyVfs::duplicate`], but everything in the copy is durable.
    #[must_use]
    pub fn fork(&self) -> Self {
        self.derive(|state| state.disk_after_exit().flushed())
    }

    /// A new file system of the same size on another disk.
    fn derive(&self, disk: impl FnOnce(&State) -> Disk) -> Self {
        let state = self.state();
        let copy = Self::on(disk(&state));
        copy.state().capacity = state.capacity;
        copy
    }

    /// The bytes of a file as a process sees them.
    pub fn contents(&self, path: &Path) -> Option<Vec<u8>> {
        self.state().disk.contents(path).map(<[u8]>::to_vec)
    }

    /// Replaces the bytes of a file durably. Creates the file if necessary.
    pub fn set_contents(&self, path: &Path, bytes: Vec<u8>) {
        self.state().disk.put(path, bytes);
    }
}

#[cfg(test)]
mod tests;
