//! The state of the faulty file system: its disk, its open files and its faults.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use super::Fault;
use super::disk::{Disk, Op};

/// A kind of call that can be made to fail every time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failing {
    Open,
    Write,
    Sync,
    Rename,
    SyncDir,
    /// Every call that needs a new file descriptor, with `EMFILE`.
    Descriptor,
}

/// How much of a call takes effect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Whole,
    /// A write stores half of its data. A sync makes nothing durable.
    Half,
    /// A sync makes nothing durable.
    Undurable,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) disk: Disk,
    /// Disk size in bytes. None means unlimited.
    pub(crate) capacity: Option<u64>,
    /// The changes so far, if they are recorded.
    pub(crate) ops: Option<Vec<Op>>,
    /// Changes of this [`Op::kind`] are reported as done, but are not made.
    pub(crate) lie: Option<&'static str>,
    pub(crate) failing: Option<Failing>,
    pub(crate) fail_next_sync: bool,
    pub(crate) writes_blocked: bool,
    /// Maximum number of bytes that one read returns. None means unlimited.
    pub(crate) max_read: Option<usize>,
    /// The bytes for which eviction from the page cache was requested.
    pub(crate) evicted: u64,
    pub(super) calls: u64,
    /// The number of the call that fails, and how.
    pub(super) planned: Option<(u64, Fault)>,
    powered_off: bool,
    /// The number of handles of each open file.
    handles: BTreeMap<usize, usize>,
    pub(super) locked: BTreeSet<usize>,
    /// On Windows: the open files that are removed when their last handle is closed.
    delete_pending: BTreeMap<usize, Arc<Path>>,
}

pub(super) fn missing(path: &Path) -> io::Error {
    io::Error::new(ErrorKind::NotFound, format!("no file {}", path.display()))
}

pub(super) fn denied(reason: &str) -> io::Error {
    io::Error::new(ErrorKind::PermissionDenied, reason)
}

/// The operating system's error for a failed device or a full disk.
pub(crate) fn os_error(fault: Fault) -> io::Error {
    let (io, full) = if cfg!(windows) { (1117, 112) } else { (5, 28) };
    io::Error::from_raw_os_error(if fault == Fault::Full { full } else { io })
}

impl State {
    /// Counts a call of these kinds, and runs as much of it as its fault allows.
    pub(super) fn call<T>(
        &mut self,
        kinds: &[Failing],
        run: impl FnOnce(&mut Self, Effect) -> io::Result<T>,
    ) -> io::Result<T> {
        match self.failing.filter(|kind| kinds.contains(kind)) {
            Some(Failing::Descriptor) => return Err(crate::storage::vfs::out_of_files()),
            Some(kind) => {
                return Err(io::Error::other(format!("the test's disk fails at {kind:?}")));
            }
            None => self.calls += 1,
        }
        if self.powered_off {
            return Err(os_error(Fault::Io));
        }
        let Some((_, fault)) = self.planned.filter(|(at, _)| *at == self.calls) else {
            return run(self, Effect::Whole);
        };
        match fault {
            Fault::Io | Fault::Full => {}
            Fault::Short => drop(run(self, Effect::Half)),
            Fault::PowerOff => {
                drop(run(self, Effect::Undurable));
                self.powered_off = true;
            }
        }
        Err(os_error(fault))
    }

    pub(super) fn apply(&mut self, op: Op) {
        if self.lie != Some(op.kind()) {
            self.disk.apply(&op);
            if let Some(ops) = &mut self.ops {
                ops.push(op);
            }
        }
    }

    pub(super) fn free_space(&self) -> Option<u64> {
        self.capacity.map(|capacity| capacity.saturating_sub(self.disk.used()))
    }

    pub(super) fn require_dir(&self, dir: &Path) -> io::Result<()> {
        if self.disk.has_dir(dir) { Ok(()) } else { Err(missing(dir)) }
    }

    /// The file with this name, if there is one in an existing directory.
    pub(super) fn lookup(&self, path: &Path) -> io::Result<Option<usize>> {
        match self.disk.find(path) {
            Some(file) if self.delete_pending.contains_key(&file) => {
                Err(denied("the file was removed, but is still open"))
            }
            Some(file) => Ok(Some(file)),
            None => path.parent().map_or(Ok(()), |dir| self.require_dir(dir)).map(|()| None),
        }
    }

    pub(super) fn existing(&self, path: &Path) -> io::Result<usize> {
        self.lookup(path)?.ok_or_else(|| missing(path))
    }

    pub(super) fn create(&mut self, path: &Path) -> io::Result<usize> {
        self.apply(Op::Create(path.into()));
        self.existing(path)
    }

    /// Whether an open handle keeps the name of this file from being removed or replaced.
    pub(super) fn is_pinned(&self, file: usize) -> bool {
        self.disk.windows && self.handles.contains_key(&file)
    }

    pub(super) fn remove(&mut self, path: &Path) -> io::Result<()> {
        let file = self.existing(path)?;
        if self.is_pinned(file) {
            self.delete_pending.insert(file, path.into());
        } else {
            self.apply(Op::Remove(path.into()));
        }
        Ok(())
    }

    pub(super) fn open_handle(&mut self, file: usize) {
        *self.handles.entry(file).or_default() += 1;
    }

    pub(super) fn close_handle(&mut self, file: usize) {
        if let Some(count @ 2..) = self.handles.remove(&file) {
            self.handles.insert(file, count - 1);
        } else if !self.powered_off
            && let Some(path) = self.delete_pending.remove(&file)
        {
            self.apply(Op::Remove(path));
        }
    }

    /// The disk after the process has ended, which closes all handles.
    pub(super) fn disk_after_exit(&self) -> Disk {
        let mut disk = self.disk.clone();
        self.delete_pending.values().for_each(|path| disk.apply(&Op::Remove(path.clone())));
        disk
    }
}
