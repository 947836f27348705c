//! The calls of the faulty file system and of its open files.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::Path;
use std::sync::PoisonError;

use bytes::Bytes;

use super::disk::Op;
use super::state::{Effect, Failing, State, denied, os_error};
use super::{Fault, FaultyVfs};
use crate::storage::vfs::{OpenMode, Vfs, VfsFile, VfsLock};

/// An open file, or a lock.
#[derive(Debug)]
struct Handle {
    vfs: FaultyVfs,
    file: usize,
    writable: bool,
    is_lock: bool,
}

impl Vfs for FaultyVfs {
    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.state().call(&[], |state, _| {
            state.disk.make_dirs(dir);
            Ok(())
        })
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.state().call(&[Failing::Descriptor], |state, _| {
            state.require_dir(dir)?;
            let inside = state.disk.paths().filter(|path| path.parent() == Some(dir));
            Ok(inside.filter_map(|path| Some(path.file_name()?.to_string_lossy().into())).collect())
        })
    }

    fn list_dirs(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.state().call(&[Failing::Descriptor], |state, _| {
            let mut names = std::collections::BTreeSet::new();
            for path in state.disk.paths() {
                let inside = path.ancestors().skip(1).find(|above| above.parent() == Some(dir));
                let name = inside.and_then(Path::file_name);
                names.extend(name.map(|name| name.to_string_lossy().into_owned()));
            }
            Ok(names.into_iter().collect())
        })
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn VfsFile>> {
        let mut state = self.state();
        let file = state.call(&[Failing::Descriptor, Failing::Open], |state, _| match mode {
            OpenMode::Read | OpenMode::Write => state.existing(path),
            OpenMode::Create if state.lookup(path)?.is_none() => state.create(path),
            OpenMode::Create => Err(ErrorKind::AlreadyExists.into()),
        })?;
        state.open_handle(file);
        let writable = mode != OpenMode::Read;
        Ok(Box::new(Handle { vfs: self.clone(), file, writable, is_lock: false }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.state().call(&[Failing::Rename], |state, _| {
            state.existing(from)?;
            if state.lookup(to)?.is_some_and(|file| state.is_pinned(file)) {
                return Err(denied("an open file cannot be replaced"));
            }
            state.apply(Op::Rename(from.into(), to.into()));
            Ok(())
        })
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.state().call(&[], |state, _| state.remove(path))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.state().call(&[Failing::Descriptor, Failing::SyncDir], |state, effect| {
            state.require_dir(dir)?;
            if effect == Effect::Whole {
                state.apply(Op::SyncDir(dir.into()));
            }
            Ok(())
        })
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn VfsLock>>> {
        let mut state = self.state();
        let file = state.call(&[Failing::Descriptor], |state, _| {
            state.lookup(path)?.map_or_else(|| state.create(path), Ok)
        })?;
        if !state.locked.insert(file) {
            return Ok(None);
        }
        state.open_handle(file);
        Ok(Some(Box::new(Handle { vfs: self.clone(), file, writable: false, is_lock: true })))
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        let mut state = self.state();
        if state.disk.windows {
            return Err(ErrorKind::Unsupported.into());
        }
        state.call(&[], |state, _| {
            state.existing(one).and(state.existing(other))?;
            state.apply(Op::Exchange(one.into(), other.into()));
            Ok(())
        })
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        self.state().call(&[], |state, _| {
            state.require_dir(dir)?;
            state.disk.remove_dir(dir).then_some(()).ok_or(ErrorKind::DirectoryNotEmpty.into())
        })
    }

    fn free_space(&self, _: &Path) -> Option<u64> {
        self.state().free_space()
    }
}

fn position(offset: u64) -> io::Result<usize> {
    usize::try_from(offset).map_err(|_| ErrorKind::InvalidInput.into())
}

impl Handle {
    fn check_access(&self, state: &State, writes: bool) -> io::Result<()> {
        if writes && !self.writable {
            return Err(denied("the file is open for reading only"));
        }
        if state.disk.windows && state.locked.contains(&self.file) {
            return Err(denied("the file is locked"));
        }
        Ok(())
    }
}

impl VfsLock for Handle {}

impl Drop for Handle {
    fn drop(&mut self) {
        let mut state = self.vfs.state();
        if self.is_lock {
            state.locked.remove(&self.file);
        }
        state.close_handle(self.file);
    }
}

impl VfsFile for Handle {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.vfs.state().call(&[], |state, _| {
            self.check_access(state, false)?;
            let rest = state.disk.bytes(self.file).get(position(offset)?..).unwrap_or_default();
            let n = rest.len().min(buf.len()).min(state.max_read.unwrap_or(usize::MAX));
            buf[..n].copy_from_slice(&rest[..n]);
            Ok(n)
        })
    }

    fn write_all_at(&mut self, buf: &[u8], offset: u64) -> io::Result<()> {
        let waited = self.vfs.unblocked.wait_while(self.vfs.state(), |state| state.writes_blocked);
        waited.unwrap_or_else(PoisonError::into_inner).call(&[Failing::Write], |state, effect| {
            self.check_access(state, true)?;
            let buf = if effect == Effect::Half { &buf[..buf.len() / 2] } else { buf };
            let start = position(offset)?;
            let end = start.checked_add(buf.len()).ok_or(ErrorKind::InvalidInput)?;
            // As much as fits is written. A gap before the data takes space, too.
            let growth = end.saturating_sub(state.disk.bytes(self.file).len()) as u64;
            let excess = state.free_space().map_or(0, |free| growth.saturating_sub(free));
            let fits = buf.len().saturating_sub(position(excess)?);
            if fits > 0 {
                state.apply(Op::Write(self.file, start, Bytes::copy_from_slice(&buf[..fits])));
            }
            if excess == 0 { Ok(()) } else { Err(os_error(Fault::Full)) }
        })
    }

    fn sync_data(&mut self) -> io::Result<()> {
        self.vfs.state().call(&[Failing::Sync], |state, effect| {
            if std::mem::take(&mut state.fail_next_sync) || effect != Effect::Whole {
                state.apply(Op::FailedSync(self.file));
                return Err(os_error(Fault::Io));
            }
            state.apply(Op::Sync(self.file));
            Ok(())
        })
    }

    fn len(&self) -> io::Result<u64> {
        self.vfs.state().call(&[], |state, _| Ok(state.disk.bytes(self.file).len() as u64))
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.vfs.state().call(&[], |state, _| {
            self.check_access(state, true)?;
            state.apply(Op::SetLen(self.file, position(len)?));
            Ok(())
        })
    }

    fn evict(&self, bytes: Range<u64>) {
        self.vfs.state().evicted += bytes.end.saturating_sub(bytes.start);
    }
}
