//! A file system that can fail and crash.
//!
//! [`FaultyVfs`] keeps two states: what a process sees, and what the disk would hold. Bytes are
//! durable after `sync_data` of their file, and names after `sync_dir` of their directory.
//! [`FaultyVfs::crash`] returns the file system that a machine may find after a power loss. Each
//! sector of 512 bytes with unsynced data is kept, lost, zeroed, garbage or torn, and each unsynced
//! name exists or not, as a seed decides. Any call can be made to fail, and the size of the disk
//! can be limited ([`FaultyVfs::leave_room`]).
//!
//! Bytes next to an unsynced write stay unchanged, even in the same sector (SQLite calls this
//! power-safe overwrite). A log that appends within sectors relies on this, and disks promise it.

pub(crate) mod disk;
mod file;
mod inode;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use self::file::{FaultyFile, FaultyLock};
use self::inode::Inode;
use crate::lock::lock;
use crate::rng::Rng;
use crate::vfs::{OpenMode, Vfs, VfsFile, VfsLock};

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

/// What can happen to unsynced data in a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashStyle {
    /// All of it is on the disk.
    KeepAll,
    /// None of it is on the disk.
    LoseAll,
    /// This seed decides for each sector and each name.
    Seeded(u64),
}

/// A file system with faults. Clones share everything.
#[derive(Clone, Debug, Default)]
pub struct FaultyVfs {
    disk: Arc<Mutex<Disk>>,
}

#[derive(Debug, Default)]
struct Disk {
    inodes: Vec<Inode>,
    names: BTreeMap<PathBuf, usize>,
    durable_names: BTreeMap<PathBuf, usize>,
    /// Creations, renames and removals since the last sync of their directory, in order.
    unsynced: Vec<NameChange>,
    /// Always durable, because directories are created once, long before anything else happens.
    directories: BTreeSet<PathBuf>,
    locks: BTreeSet<PathBuf>,
    calls: u64,
    fail: Option<(u64, Fault)>,
    off: bool,
    /// How many bytes all files together may take. None: any number.
    capacity: Option<u64>,
    /// Whether every call that needs a file descriptor fails.
    out_of_files: bool,
}

#[derive(Clone, Debug)]
enum NameChange {
    Link(PathBuf, usize),
    Unlink(PathBuf),
    Rename(PathBuf, PathBuf, usize),
    Exchange(PathBuf, PathBuf),
}

impl NameChange {
    fn is_in(&self, dir: &Path) -> bool {
        let (Self::Link(path, _)
        | Self::Unlink(path)
        | Self::Rename(_, path, _)
        | Self::Exchange(_, path)) = self;
        path.parent() == Some(dir)
    }

    fn apply(&self, names: &mut BTreeMap<PathBuf, usize>) {
        match self {
            Self::Link(path, inode) => {
                names.insert(path.clone(), *inode);
            }
            Self::Unlink(path) => {
                names.remove(path);
            }
            Self::Rename(from, to, inode) => {
                names.remove(from);
                names.insert(to.clone(), *inode);
            }
            Self::Exchange(one, other) => {
                if let (Some(a), Some(b)) = (names.get(one).copied(), names.get(other).copied()) {
                    names.insert(one.clone(), b);
                    names.insert(other.clone(), a);
                }
            }
        }
    }
}

fn missing(path: &Path) -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, format!("no file {}", path.display()))
}

/// The operating system's error for a failed device or a full disk.
fn os_error(fault: Fault) -> io::Error {
    let (io, full) = if cfg!(windows) { (1117, 112) } else { (5, 28) };
    io::Error::from_raw_os_error(if fault == Fault::Full { full } else { io })
}

/// How much of a call takes effect, and the error that it returns.
struct Verdict {
    effect: Effect,
    error: Option<io::Error>,
}

#[derive(PartialEq, Eq)]
enum Effect {
    Whole,
    Half,
    Undurable,
    None,
}

impl Disk {
    /// Counts a call and decides whether it fails.
    fn call(&mut self) -> Verdict {
        self.calls += 1;
        if self.off {
            return Verdict { effect: Effect::None, error: Some(os_error(Fault::Io)) };
        }
        let Some((_, fault)) = self.fail.filter(|(at, _)| *at == self.calls) else {
            return Verdict { effect: Effect::Whole, error: None };
        };
        let effect = match fault {
            Fault::Io | Fault::Full => Effect::None,
            Fault::Short => Effect::Half,
            Fault::PowerOff => {
                self.off = true;
                Effect::Undurable
            }
        };
        Verdict { effect, error: Some(os_error(fault)) }
    }

    fn require_parent(&self, path: &Path) -> io::Result<()> {
        match path.parent() {
            Some(dir) if !self.directories.contains(dir) => Err(missing(dir)),
            Some(_) | None => Ok(()),
        }
    }

    fn change(&mut self, change: NameChange) {
        change.apply(&mut self.names);
        self.unsynced.push(change);
    }

    fn free(&self) -> Option<u64> {
        let length = |inode: &usize| self.inodes.get(*inode).map_or(0, |i| i.seen.len() as u64);
        let used = self.names.values().map(length).sum();
        self.capacity.map(|capacity| capacity.saturating_sub(used))
    }
}

impl FaultyVfs {
    /// An empty file system without faults.
    pub fn new() -> Self {
        Self::default()
    }

    fn disk(&self) -> MutexGuard<'_, Disk> {
        lock(&self.disk)
    }

    /// The number of calls so far.
    pub fn calls(&self) -> u64 {
        self.disk().calls
    }

    /// Makes the `nth` call from now on fail; 1 is the next call.
    pub fn fail_at(&self, nth: u64, fault: Fault) {
        let mut disk = self.disk();
        disk.fail = Some((disk.calls + nth, fault));
    }

    /// Leaves room for this many more bytes. This also applies to the file system after a power
    /// loss. None: for any number.
    pub fn leave_room(&self, bytes: Option<u64>) {
        let mut disk = self.disk();
        disk.capacity = Some(u64::MAX);
        let used = disk.free().map_or(0, |free| u64::MAX - free);
        disk.capacity = bytes.map(|bytes| used.saturating_add(bytes));
    }

    /// While this is set, every call that needs a new file descriptor fails with `EMFILE`. Open files keep working.
    pub fn set_out_of_files(&self, out_of_files: bool) {
        self.disk().out_of_files = out_of_files;
    }

    fn require_descriptor(&self) -> io::Result<()> {
        if self.disk().out_of_files { Err(crate::vfs::out_of_files()) } else { Ok(()) }
    }

    /// Cancels a planned failure that has not happened yet.
    pub fn disarm(&self) {
        self.disk().fail = None;
    }

    /// The file system after a power loss at this moment. This one stays unchanged.
    #[must_use]
    pub fn crash(&self, style: CrashStyle) -> Self {
        let disk = self.disk();
        let mut rng = Rng::new(match style {
            CrashStyle::Seeded(seed) => seed,
            CrashStyle::KeepAll | CrashStyle::LoseAll => 0,
        });
        let mut names = disk.durable_names.clone();
        for change in &disk.unsynced {
            let kept = match style {
                CrashStyle::KeepAll => true,
                CrashStyle::LoseAll => false,
                CrashStyle::Seeded(_) => rng.one_in(2),
            };
            if kept {
                change.apply(&mut names);
            }
        }
        let settle = |inode: &Inode| {
            let bytes = inode.crash(style, &mut rng);
            Inode { seen: bytes.clone(), durable: bytes, ..Inode::default() }
        };
        let after = Disk {
            inodes: disk.inodes.iter().map(settle).collect(),
            durable_names: names.clone(),
            names,
            directories: disk.directories.clone(),
            capacity: disk.capacity,
            ..Disk::default()
        };
        Self { disk: Arc::new(Mutex::new(after)) }
    }

    /// An independent copy with the same files, including unsynced data, but without locks and faults.
    #[must_use]
    pub fn duplicate(&self) -> Self {
        let disk = self.disk();
        let copy = Disk {
            inodes: disk.inodes.clone(),
            names: disk.names.clone(),
            durable_names: disk.durable_names.clone(),
            unsynced: disk.unsynced.clone(),
            directories: disk.directories.clone(),
            capacity: disk.capacity,
            ..Disk::default()
        };
        Self { disk: Arc::new(Mutex::new(copy)) }
    }

    /// An independent copy in which everything is durable, without locks and faults. This is what
    /// the next process finds after this one has ended.
    #[must_use]
    pub fn fork(&self) -> Self {
        self.crash(CrashStyle::KeepAll)
    }

    /// The bytes of a file as a process sees them.
    pub fn contents(&self, path: &Path) -> Option<Vec<u8>> {
        let disk = self.disk();
        disk.names.get(path).and_then(|i| disk.inodes.get(*i)).map(|i| i.seen.clone())
    }

    /// Replaces the bytes of a file durably. Creates the file if necessary.
    pub fn set_contents(&self, path: &Path, bytes: Vec<u8>) {
        let mut disk = self.disk();
        let inode = Inode { seen: bytes.clone(), durable: bytes, ..Inode::default() };
        disk.inodes.push(inode);
        let number = disk.inodes.len() - 1;
        disk.names.insert(path.to_path_buf(), number);
        disk.durable_names.insert(path.to_path_buf(), number);
    }

    fn run<T>(&self, effect: impl FnOnce(&mut Disk, &Effect) -> io::Result<T>) -> io::Result<T> {
        let mut disk = self.disk();
        let verdict = disk.call();
        if verdict.effect == Effect::None {
            return Err(verdict.error.unwrap_or_else(|| os_error(Fault::Io)));
        }
        let done = effect(&mut disk, &verdict.effect);
        verdict.error.map_or(done, Err)
    }
}

impl Vfs for FaultyVfs {
    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.run(|disk, _| {
            disk.directories.extend(dir.ancestors().map(Path::to_path_buf));
            Ok(())
        })
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.require_descriptor()?;
        self.run(|disk, _| {
            if !disk.directories.contains(dir) {
                return Err(missing(dir));
            }
            let inside = disk.names.keys().filter(|p| p.parent() == Some(dir));
            let names = inside.filter_map(|p| p.file_name());
            Ok(names.map(|n| n.to_string_lossy().into_owned()).collect())
        })
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn VfsFile>> {
        self.require_descriptor()?;
        let inode = self.run(|disk, _| match (mode, disk.names.get(path)) {
            (OpenMode::Read | OpenMode::Write, Some(inode)) => Ok(*inode),
            (OpenMode::Read | OpenMode::Write, None) => Err(missing(path)),
            (OpenMode::Create, Some(_)) => Err(io::ErrorKind::AlreadyExists.into()),
            (OpenMode::Create, None) => {
                disk.require_parent(path)?;
                disk.inodes.push(Inode::default());
                let inode = disk.inodes.len() - 1;
                disk.change(NameChange::Link(path.to_path_buf(), inode));
                Ok(inode)
            }
        })?;
        let writable = mode != OpenMode::Read;
        Ok(Box::new(FaultyFile { vfs: self.clone(), inode, writable }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.run(|disk, _| {
            disk.require_parent(to)?;
            let inode = *disk.names.get(from).ok_or_else(|| missing(from))?;
            disk.change(NameChange::Rename(from.to_path_buf(), to.to_path_buf(), inode));
            Ok(())
        })
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.run(|disk, _| {
            if !disk.names.contains_key(path) {
                return Err(missing(path));
            }
            disk.change(NameChange::Unlink(path.to_path_buf()));
            Ok(())
        })
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.require_descriptor()?;
        self.run(|disk, effect| {
            if !disk.directories.contains(dir) {
                return Err(missing(dir));
            }
            if *effect == Effect::Whole {
                let (synced, rest) =
                    std::mem::take(&mut disk.unsynced).into_iter().partition(|c| c.is_in(dir));
                disk.unsynced = rest;
                let synced: Vec<NameChange> = synced;
                synced.iter().for_each(|change| change.apply(&mut disk.durable_names));
            }
            Ok(())
        })
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn VfsLock>>> {
        self.require_descriptor()?;
        let locked = self.run(|disk, effect| {
            disk.require_parent(path)?;
            if !disk.names.contains_key(path) {
                disk.inodes.push(Inode::default());
                let inode = disk.inodes.len() - 1;
                disk.change(NameChange::Link(path.to_path_buf(), inode));
            }
            // If the call fails, its caller gets no guard that could release the lock.
            Ok(*effect == Effect::Whole && disk.locks.insert(path.to_path_buf()))
        })?;
        let path = path.to_path_buf();
        Ok(locked.then(|| Box::new(FaultyLock { vfs: self.clone(), path }) as Box<dyn VfsLock>))
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        self.run(|disk, _| {
            for path in [one, other] {
                disk.names.get(path).ok_or_else(|| missing(path))?;
            }
            disk.change(NameChange::Exchange(one.to_path_buf(), other.to_path_buf()));
            Ok(())
        })
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        self.run(|disk, _| {
            let mut inside = disk.names.keys().chain(&disk.directories);
            if inside.any(|path| path.parent() == Some(dir)) {
                return Err(io::ErrorKind::DirectoryNotEmpty.into());
            }
            if disk.directories.remove(dir) { Ok(()) } else { Err(missing(dir)) }
        })
    }

    fn free_space(&self, _: &Path) -> Option<u64> {
        self.disk().free()
    }
}

#[cfg(test)]
mod tests;
