//! The directory of one hosted replica, which exists on the disk only once it needs a real file.
//!
//! A node may have thousands of replicas with tiny states, and a snapshot file costs two syncs of
//! its own. So `Files`, the file layer under the replica's `SnapshotDir`, keeps a snapshot of up to
//! 32 KiB in memory. The event loop fetches those bytes with `Files::in_memory`, and writes them
//! into the shared log together with the record that names the snapshot. A start gives them back
//! with `Files::put`. A snapshot that grows larger, and any other file, goes to the disk.
//!
//! A sync of a small snapshot therefore does nothing. That is safe, because the node only needs
//! that the record is never durable without the snapshot (R10, R11).

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;

use crate::base::lock::lock;
use crate::storage::log::shared::{MAX_SMALL_SNAPSHOT, ReplicaId};
use crate::storage::snapshot::dir::SnapshotDir;
use crate::storage::snapshot::dir::is_snapshot_name;
use crate::storage::vfs::{self, OpenMode, Vfs, VfsFile, VfsLock};

type Content = Arc<Mutex<Vec<u8>>>;

/// A file layer for the one directory of a replica.
#[derive(Debug)]
pub(crate) struct Files(Arc<Directory>);

#[derive(Debug)]
struct Directory {
    disk: Arc<dyn Vfs>,
    path: PathBuf,
    exists: AtomicBool,
    /// Counts the calls that may have created, renamed or removed a file on the disk.
    changes: AtomicU64,
    /// The value of `changes` that the last sync of the directory has made durable.
    synced: AtomicU64,
    /// The snapshots that are in memory, by their paths.
    small: Mutex<Vec<(PathBuf, Content)>>,
}

impl Files {
    /// The directory of a replica inside this data directory. It looks at the disk.
    ///
    /// # Errors
    /// Those of the file system.
    pub(crate) fn open(disk: Arc<dyn Vfs>, data_dir: &Path, id: ReplicaId) -> io::Result<Self> {
        let path = Self::path_of(data_dir, id);
        let exists = match disk.list(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => false,
            listed => listed.map(|_| true)?,
        };

        Ok(Self(Arc::new(Directory {
            disk,
            path,
            exists: AtomicBool::new(exists),
            // An earlier process may have left a change that is not durable.
            changes: AtomicU64::new(1),
            synced: AtomicU64::new(0),
            small: Mutex::default(),
        })))
    }

    pub(crate) fn path_of(data_dir: &Path, id: ReplicaId) -> PathBuf {
        id.dir(data_dir)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0.path
    }

    /// Whether any call may wait for the disk.
    pub(crate) fn has_directory(&self) -> bool {
        self.0.exists.load(Ordering::Acquire)
    }

    /// Creates the directory on the disk, if it does not exist.
    ///
    /// # Errors
    /// Those of the file system.
    pub(crate) fn create(&self) -> io::Result<()> {
        self.0.create()
    }

    /// Durably removes the directory and its files. With `keeps_backups`, those of replaced states
    /// stay, because each may be the last copy of its side (R49).
    ///
    /// # Errors
    /// Those of the file system.
    pub(crate) fn destroy(&self, keeps_backups: bool) -> io::Result<()> {
        let Directory { disk, path, .. } = &*self.0;
        if !self.has_directory() {
            return Ok(());
        }

        let stays = |name: &str| keeps_backups && SnapshotDir::is_replaced_state(Path::new(name));
        vfs::remove_all(&**disk, path, |name| !stays(name))?;
        if !disk.list(path)?.is_empty() {
            return disk.sync_dir(path);
        }

        disk.remove_dir(path)?;
        path.parent().map_or(Ok(()), |parent| disk.sync_dir(parent))
    }

    /// The bytes of a file, if it is in memory.
    pub(crate) fn in_memory(&self, path: &Path) -> Option<Bytes> {
        Some(Bytes::copy_from_slice(&lock(&*self.0.find(path)?)))
    }

    /// Adds a file that the log has held.
    pub(crate) fn put(&self, path: PathBuf, bytes: Bytes) {
        self.0.put(path, Arc::new(Mutex::new(bytes.into())));
    }
}

impl Directory {
    fn create(&self) -> io::Result<()> {
        self.disk.create_dir_all(&self.path)?;
        self.exists.store(true, Ordering::Release);
        Ok(())
    }

    /// Counts a call that may have changed a name on the disk, and returns its result.
    fn changed<T>(&self, result: io::Result<T>) -> io::Result<T> {
        self.changes.fetch_add(1, Ordering::AcqRel);
        result
    }

    fn find(&self, path: &Path) -> Option<Content> {
        lock(&self.small).iter().find(|(name, _)| name == path).map(|(_, content)| content.clone())
    }

    fn take(&self, path: &Path) -> Option<Content> {
        lock(&self.small)
            .extract_if(.., |(name, _)| name == path)
            .next()
            .map(|(_, content)| content)
    }

    fn put(&self, path: PathBuf, content: Content) {
        let mut small = lock(&self.small);
        small.retain(|(name, _)| *name != path);
        small.reserve_exact(1);
        small.push((path, content));
    }
}

impl Vfs for Files {
    fn create_dir_all(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = if self.has_directory() { self.0.disk.list(dir)? } else { Vec::new() };
        let small = lock(&self.0.small);
        names.extend(
            small.iter().filter_map(|(path, _)| Some(path.file_name()?.to_str()?.to_owned())),
        );
        names.sort();
        names.dedup();
        Ok(names)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn VfsFile>> {
        let is_snapshot =
            path.file_name().and_then(|name| name.to_str()).is_some_and(is_snapshot_name);
        let content = match (mode, self.0.find(path)) {
            (OpenMode::Create, Some(_)) => return Err(ErrorKind::AlreadyExists.into()),
            (OpenMode::Read | OpenMode::Write, Some(content)) => content,
            (OpenMode::Create, None) if is_snapshot => {
                let content = Content::default();
                self.0.put(path.to_owned(), content.clone());
                content
            }
            (OpenMode::Create, None) => {
                return self.create().and_then(|()| self.0.changed(self.0.disk.open(path, mode)));
            }
            (OpenMode::Read | OpenMode::Write, None) if self.has_directory() => {
                return self.0.disk.open(path, mode);
            }
            (OpenMode::Read | OpenMode::Write, None) => return Err(ErrorKind::NotFound.into()),
        };
        Ok(Box::new(SmallFile { dir: self.0.clone(), path: path.to_owned(), content, large: None }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        match self.0.take(from) {
            // No record of the log holds this file, and it must outlast a restart.
            Some(content) if SnapshotDir::is_backup(to) => {
                let mut file =
                    self.create().and_then(|()| self.0.disk.open(from, OpenMode::Create))?;
                self.0.changed(file.write_all_at(&lock(&content), 0))?;
                file.sync_data()?;
                drop(file);
                self.0.changed(self.0.disk.rename(from, to))?;
            }
            Some(content) => {
                lock(&content).shrink_to_fit();
                self.0.put(to.to_owned(), content);
            }
            None => {
                self.0.changed(self.0.disk.rename(from, to))?;
                self.0.take(to);
            }
        }
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let was_small = self.0.take(path).is_some();
        let on_disk = if self.has_directory() {
            self.0.disk.remove(path)
        } else {
            Err(ErrorKind::NotFound.into())
        };
        match on_disk {
            Err(error) if was_small && error.kind() == ErrorKind::NotFound => Ok(()),
            other => self.0.changed(other),
        }
    }

    /// Does nothing if only snapshots in memory have changed since the last sync.
    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let Directory { disk, changes, synced, .. } = &*self.0;
        let seen = changes.load(Ordering::Acquire);
        if self.has_directory() && synced.load(Ordering::Acquire) < seen {
            disk.sync_dir(dir)?;
            synced.fetch_max(seen, Ordering::AcqRel);
        }
        Ok(())
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn VfsLock>>> {
        self.0.disk.lock(path)
    }

    fn free_space(&self, _: &Path) -> Option<u64> {
        // The replica's directory may not exist, so measure the data directory, two levels above
        // it.
        self.0.disk.free_space(self.0.path.parent()?.parent()?)
    }

    fn read_uncached(&self, path: &Path, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        let Some(content) = self.0.find(path) else {
            return self.0.disk.read_uncached(path, offset, count);
        };
        let offset = usize::try_from(offset).unwrap_or(usize::MAX);
        Ok(lock(&content).iter().skip(offset).take(count).copied().collect())
    }

    fn is_in_memory(&self) -> bool {
        !self.has_directory()
    }
}

/// A snapshot in memory, which moves to the disk when it grows too large.
#[derive(Debug)]
struct SmallFile {
    dir: Arc<Directory>,
    path: PathBuf,
    content: Content,
    /// The file on the disk, once the snapshot has moved there. `content` is then empty.
    large: Option<Box<dyn VfsFile>>,
}

impl SmallFile {
    /// Moves the snapshot to the disk if `len` bytes are too many for memory. Returns the file on
    /// the disk, or `Err(len)` if the snapshot stays in memory.
    fn fitting(&mut self, len: u64) -> io::Result<Result<&mut Box<dyn VfsFile>, usize>> {
        let small = usize::try_from(len).ok().filter(|len| *len <= MAX_SMALL_SNAPSHOT);
        if self.large.is_none() && small.is_none() {
            self.dir.create()?;
            let mut file = self.dir.changed(self.dir.disk.open(&self.path, OpenMode::Create))?;
            self.dir.take(&self.path);
            file.write_all_at(&std::mem::take(&mut *lock(&self.content)), 0)?;
            self.large = Some(file);
        }
        Ok(self.large.as_mut().ok_or(small.unwrap_or(0)))
    }
}

impl VfsFile for SmallFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        if let Some(file) = &self.large {
            return file.read_at(buf, offset);
        }
        let content = lock(&self.content);
        let rest = usize::try_from(offset).ok().and_then(|offset| content.get(offset..));
        io::Read::read(&mut rest.unwrap_or_default(), buf)
    }

    fn write_all_at(&mut self, buf: &[u8], offset: u64) -> io::Result<()> {
        let end = match self.fitting(offset.saturating_add(buf.len() as u64))? {
            Ok(file) => return file.write_all_at(buf, offset),
            Err(end) => end,
        };

        let mut content = lock(&self.content);
        let len = content.len().max(end);
        content.resize(len, 0);
        content[end - buf.len()..end].copy_from_slice(buf);
        Ok(())
    }

    /// Syncs nothing while the snapshot is in memory. Its bytes become durable with its log record.
    fn sync_data(&mut self) -> io::Result<()> {
        self.large.as_mut().map_or(Ok(()), |file| file.sync_data())
    }

    fn len(&self) -> io::Result<u64> {
        self.large.as_ref().map_or_else(|| Ok(lock(&self.content).len() as u64), |file| file.len())
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        match self.fitting(len)? {
            Ok(file) => file.set_len(len)?,
            Err(len) => lock(&self.content).resize(len, 0),
        }
        Ok(())
    }

    fn evict(&self, bytes: std::ops::Range<u64>) {
        self.large.iter().for_each(|file| file.evict(bytes.clone()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::vfs::FaultyVfs;
    use crate::types::Position;

    #[test]
    fn a_directory_is_synced_only_after_a_change_on_the_disk() -> io::Result<()> {
        let (disk, id) = (FaultyVfs::new(), ReplicaId { group: 1, raft_id: 1 });
        let files = Arc::new(Files::open(Arc::new(disk.clone()), Path::new("/data"), id)?);
        files.create()?;
        let syncs = || {
            let before = disk.calls();
            files.sync_dir(files.path()).map(|()| disk.calls() > before)
        };
        assert_eq!([syncs()?, syncs()?], [true, false]);

        let snapshots = SnapshotDir::peek(files.clone(), files.path());
        let [old, new] = [2, 3].map(|index| snapshots.path(Position { index, term: 1 }));
        files.open(&old, OpenMode::Create)?.write_all_at(b"small", 0)?;
        files.rename(&old, &new)?;
        files.remove(&new)?;
        assert!(!syncs()?);

        files.open(&old, OpenMode::Create)?.set_len(MAX_SMALL_SNAPSHOT as u64 + 1)?;
        assert!(syncs()?);
        files.rename(&old, &new)?;
        assert!(syncs()?);
        files.remove(&new)?;
        assert!(syncs()?);
        files.open(&files.path().join("skipped-7"), OpenMode::Create)?;
        assert!(syncs()?);
        Ok(())
    }

    #[test]
    fn the_small_state_that_a_resync_replaces_stays_on_the_disk() -> io::Result<()> {
        let (disk, id) = (FaultyVfs::new(), ReplicaId { group: 1, raft_id: 1 });
        let files = Arc::new(Files::open(Arc::new(disk.clone()), Path::new("/data"), id)?);
        let small =
            SnapshotDir::peek(files.clone(), files.path()).path(Position { index: 2, term: 1 });
        files.open(&small, OpenMode::Create)?.write_all_at(b"small", 0)?;
        assert!(files.is_in_memory());
        let kept = files.path().join("before-resync-2-00000001.snap");
        files.rename(&small, &kept)?;
        assert_eq!(disk.open(&kept, OpenMode::Read)?.len()?, 5);
        files.open(&files.path().join("skipped-7"), OpenMode::Create)?;
        files.destroy(true)?;
        assert_eq!(disk.list(files.path())?, ["before-resync-2-00000001.snap"]);
        files.destroy(false)?;
        assert!(disk.list(files.path()).is_err());
        Ok(())
    }
}
