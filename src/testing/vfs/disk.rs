//! The model of a disk: what a process reads, what is durable, and every state in between that a
//! power loss may leave.
//!
//! A [`Disk`] is a value that is cheap to clone, and each [`Op`] changes it. The state after a
//! crash depends only on the disk and a [`Choice`].
//!
//! Invariants:
//! - Bytes next to an unsynced write stay unchanged, even in the same sector (power-safe overwrite,
//!   as `docs/internals/wal-format.md` assumes).
//! - Data that a failed sync covered becomes durable only after it is written and synced again.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use crate::base::rng::Rng;

/// The unit that a disk normally writes completely or not at all, in bytes.
const SECTOR: usize = 512;

/// One change of the disk.
#[derive(Clone, Debug)]
pub(crate) enum Op {
    Create(Arc<Path>),
    Write(usize, usize, Bytes),
    SetLen(usize, usize),
    Sync(usize),
    /// A failed sync: the kernel marks the pages clean, but they are not on disk.
    FailedSync(usize),
    Rename(Arc<Path>, Arc<Path>),
    Exchange(Arc<Path>, Arc<Path>),
    Remove(Arc<Path>),
    SyncDir(PathBuf),
}

impl Op {
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Create(_) => "create",
            Self::Write(..) => "write",
            Self::SetLen(..) => "set length",
            Self::Sync(_) => "sync",
            Self::FailedSync(_) => "failed sync",
            Self::Rename(..) => "rename",
            Self::Exchange(..) => "exchange",
            Self::Remove(_) => "remove",
            Self::SyncDir(_) => "sync directory",
        }
    }
}

/// The outcome of a write for the part of one sector that it covered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(any(test, feature = "internal")), expect(dead_code, reason = "for crash states"))]
pub(crate) enum Fate {
    Kept,
    /// The old data remains: zeros, or data from an earlier use of the file.
    Lost,
    Zero,
    Garbage,
    /// New data up to this offset, old data after it.
    Torn(u16),
    /// Old data up to this offset, new data after it.
    TornFront(u16),
    /// One bit is wrong.
    Flip(u16),
}

/// The outcome of one power loss: which of the unsynced changes survive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Choice {
    /// For each unsynced creation, rename or removal, in order: whether it happened.
    pub(crate) names: Vec<bool>,
    /// For each file whose length is not durable: which of its possible lengths it has.
    pub(crate) lengths: Vec<usize>,
    /// For each unsynced part of a sector, in order: its outcome.
    pub(crate) fates: Vec<Fate>,
}

/// The part of one write that lies in one sector.
#[derive(Clone, Debug)]
struct Unit {
    start: usize,
    data: Bytes,
    /// Whether a sync of it failed, so that later syncs skip it.
    skipped: bool,
}

#[derive(Clone, Debug, Default)]
struct File {
    seen: Arc<Vec<u8>>,
    durable: Arc<Vec<u8>>,
    /// The parts that are not durable, in the order in which they were written.
    units: Vec<Unit>,
    /// The lengths since the last sync. The first is the durable one.
    lengths: Vec<usize>,
}

impl File {
    fn durable(bytes: Arc<Vec<u8>>) -> Self {
        let lengths = vec![bytes.len()];
        Self { seen: bytes.clone(), durable: bytes, units: Vec::new(), lengths }
    }

    fn write(&mut self, offset: usize, data: &Bytes) {
        let end = offset + data.len();
        let seen = Arc::make_mut(&mut self.seen);
        if seen.len() < end {
            resize(seen, end);
        }
        seen[offset..end].copy_from_slice(data);
        self.mark_dirty(offset, data);
    }

    /// Until the next sync, a crash may leave anything between the old and the new end.
    fn set_len(&mut self, len: usize) {
        let old = self.seen.len();
        resize(Arc::make_mut(&mut self.seen), len);
        self.mark_dirty(old.min(len), &vec![0; old.abs_diff(len)].into());
    }

    fn mark_dirty(&mut self, offset: usize, data: &Bytes) {
        let end = offset + data.len();
        // A sector that is written again goes to disk as a whole, even after a failed sync.
        let sectors = offset / SECTOR..end.div_ceil(SECTOR);
        for unit in &mut self.units {
            unit.skipped &= data.is_empty() || !sectors.contains(&(unit.start / SECTOR));
        }
        let mut at = offset;
        while at < end {
            let next = end.min((at / SECTOR + 1) * SECTOR);
            let data = data.slice(at - offset..next - offset);
            self.units.push(Unit { start: at, data, skipped: false });
            at = next;
        }
        if self.lengths.last() != Some(&self.seen.len()) {
            self.lengths.push(self.seen.len());
        }
    }

    fn sync(&mut self) {
        let durable = Arc::make_mut(&mut self.durable);
        durable.truncate(self.lengths.iter().copied().min().unwrap_or(0));
        resize(durable, self.seen.len());
        for unit in self.units.extract_if(.., |unit| !unit.skipped) {
            let range = unit.start..self.seen.len().min(unit.start + unit.data.len());
            if let Some(seen) = self.seen.get(range.clone()) {
                durable[range].copy_from_slice(seen);
            }
        }
        self.lengths = vec![self.seen.len()];
    }
}

/// [`Vec::resize`], which is slow in unoptimized builds.
fn resize(bytes: &mut Vec<u8>, len: usize) {
    bytes.truncate(len);
    bytes.extend_from_slice(&vec![0; len - bytes.len()]);
}

/// Applies the outcome of a write to the bytes of a file.
fn apply_fate(bytes: &mut [u8], unit: &Unit, fate: Fate) {
    let Some(place) = bytes.get_mut(unit.start..) else { return };
    let length = place.len().min(unit.data.len());
    let (place, data) = (&mut place[..length], &unit.data[..length]);
    match fate {
        Fate::Lost => {}
        Fate::Kept => place.copy_from_slice(data),
        Fate::Zero => place.fill(0),
        Fate::Garbage => {
            // The garbage depends only on the offset, so that equal states stay equal.
            let mut rng = Rng::new(unit.start as u64 + 1);
            place.fill_with(|| rng.next_u64() as u8);
        }
        Fate::Torn(at) => {
            let at = usize::from(at).min(length);
            place[..at].copy_from_slice(&data[..at]);
        }
        Fate::TornFront(at) => {
            let at = usize::from(at).min(length);
            place[at..].copy_from_slice(&data[at..]);
        }
        Fate::Flip(bit) => {
            place.copy_from_slice(data);
            let bit = usize::from(bit) % (length * 8).max(1);
            if let Some(byte) = place.get_mut(bit / 8) {
                *byte ^= 1 << (bit % 8);
            }
        }
    }
}

type Names = BTreeMap<Arc<Path>, usize>;

#[derive(Clone, Debug)]
enum NameChange {
    Link(Arc<Path>, usize),
    Unlink(Arc<Path>),
    Rename(Arc<Path>, Arc<Path>, usize),
    Exchange(Arc<Path>, Arc<Path>),
}

impl NameChange {
    fn apply(&self, names: &mut Names) {
        match self {
            Self::Link(path, file) => {
                names.insert(path.clone(), *file);
            }
            Self::Unlink(path) => {
                names.remove(path);
            }
            Self::Rename(from, to, file) => {
                names.remove(from);
                names.insert(to.clone(), *file);
            }
            Self::Exchange(one, other) => {
                if let (Some(a), Some(b)) = (names.get(one).copied(), names.get(other).copied()) {
                    names.insert(one.clone(), b);
                    names.insert(other.clone(), a);
                }
            }
        }
    }

    fn is_in(&self, dir: &Path) -> bool {
        let (Self::Link(path, _)
        | Self::Unlink(path)
        | Self::Rename(_, path, _)
        | Self::Exchange(_, path)) = self;
        path.parent() == Some(dir)
    }
}

/// The files and names of a file system, each in its visible and its durable state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Disk {
    files: Vec<File>,
    names: Names,
    durable_names: Names,
    unsynced: Vec<NameChange>,
    /// Always durable, because they are created once, long before anything else happens.
    directories: Arc<BTreeSet<PathBuf>>,
    /// Whether the file system on it follows the rules of Windows.
    pub(crate) windows: bool,
}

impl Disk {
    pub(crate) fn make_dirs(&mut self, dir: &Path) {
        if !self.directories.contains(dir) {
            let directories = Arc::make_mut(&mut self.directories);
            directories.extend(dir.ancestors().map(Path::to_path_buf));
        }
    }

    pub(crate) fn has_dir(&self, dir: &Path) -> bool {
        self.directories.contains(dir)
    }

    /// Removes an empty directory. Returns whether there was one.
    pub(crate) fn remove_dir(&mut self, dir: &Path) -> bool {
        let mut inside =
            self.names.keys().map(|path| &**path).chain(self.directories.iter().map(|d| &**d));
        let is_empty = inside.all(|path| path.parent() != Some(dir));
        is_empty && Arc::make_mut(&mut self.directories).remove(dir)
    }

    pub(crate) fn find(&self, path: &Path) -> Option<usize> {
        self.names.get(path).copied()
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &Arc<Path>> {
        self.names.keys()
    }

    /// The bytes of a file as a process sees them.
    pub(crate) fn bytes(&self, file: usize) -> &[u8] {
        self.files.get(file).map_or(&[], |f| f.seen.as_slice())
    }

    /// The bytes of the file with this name.
    pub(crate) fn contents(&self, path: &Path) -> Option<&[u8]> {
        self.find(path).map(|file| self.bytes(file))
    }

    /// Replaces the bytes of a file durably. Creates the file if necessary.
    pub(crate) fn put(&mut self, path: &Path, bytes: Vec<u8>) {
        let file = self.find(path).unwrap_or_else(|| {
            self.files.push(File::default());
            self.files.len() - 1
        });
        self.files[file] = File::durable(Arc::new(bytes));
        self.names.insert(path.into(), file);
        self.durable_names.insert(path.into(), file);
    }

    /// The size of all files together, in bytes.
    pub(crate) fn used(&self) -> u64 {
        self.names.values().map(|file| self.bytes(*file).len() as u64).sum()
    }

    fn change(&mut self, change: NameChange) {
        change.apply(&mut self.names);
        self.unsynced.push(change);
    }

    pub(crate) fn apply(&mut self, op: &Op) {
        match op {
            Op::Create(path) => {
                self.files.push(File::durable(Arc::default()));
                self.change(NameChange::Link(path.clone(), self.files.len() - 1));
            }
            Op::Write(file, offset, data) => self.files[*file].write(*offset, data),
            Op::SetLen(file, len) => self.files[*file].set_len(*len),
            Op::Sync(file) => self.files[*file].sync(),
            Op::FailedSync(file) => {
                self.files[*file].units.iter_mut().for_each(|unit| unit.skipped = true);
            }
            Op::Rename(from, to) => {
                if let Some(file) = self.find(from) {
                    self.change(NameChange::Rename(from.clone(), to.clone(), file));
                }
            }
            Op::Exchange(one, other) => {
                self.change(NameChange::Exchange(one.clone(), other.clone()));
            }
            Op::Remove(path) => self.change(NameChange::Unlink(path.clone())),
            Op::SyncDir(dir) => {
                let durable = &mut self.durable_names;
                self.unsynced.retain(|change| {
                    let synced = change.is_in(dir);
                    if synced {
                        change.apply(durable);
                    }
                    !synced
                });
            }
        }
    }

    /// How many creations, renames and removals are not durable.
    #[cfg(any(test, feature = "internal"))]
    pub(crate) fn loose_names(&self) -> usize {
        self.unsynced.len()
    }

    /// For each file whose length is not durable: how many lengths it may have.
    #[cfg(any(test, feature = "internal"))]
    pub(crate) fn loose_lengths(&self) -> Vec<usize> {
        self.files.iter().map(|f| f.lengths.len()).filter(|n| *n > 1).collect()
    }

    /// The lengths of the parts of sectors that are not durable.
    #[cfg(any(test, feature = "internal"))]
    pub(crate) fn loose_sectors(&self) -> Vec<usize> {
        self.files.iter().flat_map(|f| f.units.iter().map(|u| u.data.len())).collect()
    }

    /// One random outcome of a power loss.
    pub(crate) fn random_choice(&self, rng: &mut Rng) -> Choice {
        let names = self.unsynced.iter().map(|_| rng.one_in(2)).collect();
        let mut choice = Choice { names, ..Choice::default() };
        for file in &self.files {
            if let count @ 2.. = file.lengths.len() {
                choice.lengths.push(count - 1 - rng.below(count as u64) as usize);
            }
            choice.fates.extend(file.units.iter().map(|unit| match rng.below(8) {
                0..=2 => Fate::Kept,
                3 | 4 => Fate::Lost,
                5 => Fate::Zero,
                6 => Fate::Garbage,
                _ => Fate::Torn(rng.below(unit.data.len() as u64 + 1) as u16),
            }));
        }
        choice
    }

    /// The disk after everything that a process sees has become durable.
    pub(crate) fn flushed(&self) -> Self {
        self.with_only(self.names.clone(), |file| self.files[file].seen.clone())
    }

    /// The disk after a power loss. The default choice loses everything that is not durable.
    pub(crate) fn crash(&self, choice: &Choice) -> Self {
        let mut names = self.durable_names.clone();
        for (change, kept) in self.unsynced.iter().zip(&choice.names) {
            if *kept {
                change.apply(&mut names);
            }
        }
        let (mut lengths, mut fates) = (choice.lengths.iter(), choice.fates.iter());
        let mut survivors = Vec::with_capacity(self.files.len());
        for file in &self.files {
            let mut length = file.lengths.first().copied().unwrap_or(0);
            if file.lengths.len() > 1 {
                let pick = lengths.next().copied().unwrap_or(0);
                length = file.lengths.get(pick).copied().unwrap_or(length);
            }
            let mut bytes = file.durable.clone();
            if !file.units.is_empty() || length != bytes.len() {
                let bytes = Arc::make_mut(&mut bytes);
                resize(bytes, length);
                for unit in &file.units {
                    apply_fate(bytes, unit, fates.next().copied().unwrap_or(Fate::Lost));
                }
            }
            survivors.push(bytes);
        }
        self.with_only(names, |file| survivors[file].clone())
    }

    /// A disk with the same directories and only these files, all of them durable.
    fn with_only(&self, names: Names, bytes: impl Fn(usize) -> Arc<Vec<u8>>) -> Self {
        let (directories, windows) = (self.directories.clone(), self.windows);
        let mut after = Self { directories, windows, ..Self::default() };
        for (path, file) in names {
            after.files.push(File::durable(bytes(file)));
            after.names.insert(path, after.files.len() - 1);
        }
        after.durable_names = after.names.clone();
        after
    }
}
