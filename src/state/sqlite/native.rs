//! The calls of SQLite's C interface that rusqlite lacks. No other module has unsafe code.
//!
//! It changes no setting of the process, so the host program's own connections are unaffected.
//!
//! A *VFS* is SQLite's interface to the file system. The one here wraps that of the platform. It
//! puts temporary files beside the database, lets [`Space`] and [`Frames`] refuse a write, and
//! notes each failure of a file, even one that SQLite or the program then discards. It also keeps
//! the start of a savepoint's journal in memory, and empties the WAL where SQLite would delete it.
//!
//! `readers` opens each connection through `open_with`. SQLite allocates the memory of each open
//! file. The VFS asks for more than the platform needs, and keeps a `Tail` behind the platform's
//! part. The tail has the wrapped methods, which SQLite then calls in place of the platform's.
//!
//! Invariants:
//! - Each connection has a VFS of its own, which is never the default, and outlives its files.
//! - No callback panics.
//! - A lack of space has the code `SQLITE_FULL`, unless a sync reports it.
#![expect(unsafe_code, reason = "rusqlite has no safe call for a VFS or for sqlite3_db_status")]

use std::cell::Cell;
use std::collections::VecDeque;
use std::ffi::{CStr, CString, c_char, c_int, c_uint, c_void};
use std::path::{Path, PathBuf};
use std::ptr::null_mut;
use std::sync::Arc;
use std::{fs, io};

use rusqlite::ffi::{self, sqlite3_file, sqlite3_io_methods, sqlite3_vfs};
use rusqlite::functions::FunctionFlags;
use rusqlite::{Connection, Error, OpenFlags, Result};

use super::checksums::Frames;
use super::journal::{self, Head};
use super::space::{Role, Space};
use crate::storage::vfs::is_full;

/// The room for the path of a temporary file, in bytes. SQLite opens no database with a longer one.
const MAX_PATH: usize = 1100;
/// SQLite expects this many zeros before and after the name of a file.
const PADDING: usize = 4;
/// How many statements [`tracing`] keeps. It drops the oldest.
const MAX_TRACED: usize = 8;

thread_local! {
    // SQLite runs the callbacks on the thread of the statement. They leave their findings here, for
    // `take_io_failure`, `take_lacks_checksums` and `take_wal_pages`.
    static IO_FAILURE: Cell<Option<c_int>> = const { Cell::new(None) };
    static LACKS_CHECKSUMS: Cell<bool> = const { Cell::new(false) };
    static WAL_PAGES: Cell<u32> = const { Cell::new(0) };
}

/// The VFS of the platform, with another `xOpen` and `xDelete`. Its other methods use only the
/// copied fields.
#[repr(C)]
struct Vfs {
    methods: sqlite3_vfs,
    platform: *mut sqlite3_vfs,
    name: CString,
    /// The path of a temporary file, without its random end.
    prefix: Vec<u8>,
    site: Site,
}

/// The part of a [`Vfs`] that its files use. SQLite changes the rest from other threads.
struct Site {
    directory: PathBuf,
    space: Option<Arc<Space>>,
}

/// Where the index of the WAL is. The first connection of the process decides that for all.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WalIndex {
    File,
    /// It takes no disk space, but locks other programs out. Windows uses the file anyway.
    Memory,
}

/// The library's part of an open file, which follows the platform's part in memory. `methods` comes
/// first, so the file's `pMethods` also points to this struct.
#[repr(C)]
struct Tail {
    methods: sqlite3_io_methods,
    platform: *const sqlite3_io_methods,
    site: *const Site,
    role: Role,
    frames: Frames,
    path: [u8; MAX_PATH],
}

/// Owns a [`Vfs`] that SQLite knows.
struct Registered(*mut Vfs);

// SAFETY: only SQLite changes the VFS, under a global mutex.
unsafe impl Send for Registered {}
// SAFETY: a shared reference gives no access.
unsafe impl Sync for Registered {}

impl Drop for Registered {
    fn drop(&mut self) {
        // SAFETY: the pointer is from `Box::into_raw`, and the connection has closed its files.
        unsafe {
            ffi::sqlite3_vfs_unregister(self.0.cast());
            drop(Box::from_raw(self.0));
        }
    }
}

/// Opens a database whose journals, sorts and temporary tables are in `directory`. With an empty
/// `path`, the database itself is such a file.
pub(super) fn open(path: &Path, flags: OpenFlags, directory: &Path) -> Result<Connection> {
    open_with(path, flags, directory, None, WalIndex::File)
}

/// As [`open`], and `space` decides on each write.
pub(super) fn open_with(
    path: &Path,
    flags: OpenFlags,
    directory: &Path,
    space: Option<Arc<Space>>,
    index: WalIndex,
) -> Result<Connection> {
    let name = format!("raftline_{}", random().ok_or_else(|| failure(ffi::SQLITE_CANTOPEN))?);
    let vfs = Arc::new(register(&name, directory, space, index)?);
    // SQLite would let everybody read a new file, and gives its other files the mode of this one.
    // If the file exists or cannot be created, SQLite finds that too.
    #[cfg(unix)]
    if flags.contains(OpenFlags::SQLITE_OPEN_CREATE) && path.has_root() {
        use std::os::unix::fs::OpenOptionsExt as _;
        drop(fs::File::options().write(true).create_new(true).mode(0o600).open(path));
    }
    let db = Connection::open_with_flags_and_vfs(path, flags, name.as_str())?;

    // The VFS must outlive the files of the connection. SQLite drops the SQL functions of a
    // connection after its files, so a function that is never called owns the VFS. Its body only
    // serves to capture `kept`.
    let kept = vfs.clone();
    db.create_scalar_function(name.as_str(), 0, FunctionFlags::SQLITE_UTF8, move |_| {
        Ok(Arc::strong_count(&kept) > 0)
    })?;

    db.execute_batch("PRAGMA temp_store = FILE")?;
    Ok(db)
}

/// Registers a copy of the platform's VFS under `name`, with [`open_file`] and
/// [`delete_file`].
fn register(
    name: &str,
    directory: &Path,
    space: Option<Arc<Space>>,
    index: WalIndex,
) -> Result<Registered> {
    let prefix = std::path::absolute(directory.join("temporary-"))
        .map_err(|_| Error::InvalidPath(directory.to_owned()))?;
    let prefix = prefix.into_os_string().into_encoded_bytes();
    let name = CString::new(name)?;
    let site = Site { directory: directory.to_owned(), space };
    let platform = match index {
        _ if cfg!(windows) => c"win32",
        WalIndex::File => c"unix",
        WalIndex::Memory => c"unix-excl",
    };

    // SAFETY: the VFS of the platform is static. Ours stays at its address until it is
    // unregistered, as does its name. The mutex guards the link in the VFS that is copied.
    unsafe {
        let platform = ffi::sqlite3_vfs_find(platform.as_ptr());
        if platform.is_null() {
            return Err(failure(ffi::SQLITE_CANTOPEN));
        }
        let mutex = ffi::sqlite3_mutex_alloc(ffi::SQLITE_MUTEX_STATIC_MASTER);
        ffi::sqlite3_mutex_enter(mutex);
        let mut methods = *platform;
        ffi::sqlite3_mutex_leave(mutex);

        methods.szOsFile = (tail_offset(methods.szOsFile) + size_of::<Tail>()) as c_int;
        methods.xOpen = Some(open_file);
        methods.xDelete = Some(delete_file);
        let vfs = Vfs { methods, platform, name, prefix, site };
        let vfs = Registered(Box::into_raw(Box::new(vfs)));
        (*vfs.0).methods.zName = (*vfs.0).name.as_ptr();
        // The 0 keeps it from becoming the default VFS.
        check(ffi::sqlite3_vfs_register(vfs.0.cast(), 0)).map(|()| vfs)
    }
}

/// Where the `Tail` begins in the memory of a file: behind the platform's part, and aligned.
fn tail_offset(platform_size: c_int) -> usize {
    (platform_size as usize).next_multiple_of(align_of::<Tail>())
}

fn random() -> Option<String> {
    getrandom::u64().ok().map(|number| format!("{number:016x}"))
}

fn temporary_path(prefix: &[u8]) -> Option<[u8; MAX_PATH]> {
    let padded = [&[0; PADDING], prefix, random()?.as_bytes(), &[0; PADDING]].concat();
    let mut path = [0; MAX_PATH];
    path.get_mut(..padded.len())?.copy_from_slice(&padded);
    Some(path)
}

/// Replaces a method of a file by one that also notes its failure.
macro_rules! watch {
    ($methods:ident.$method:ident($($argument:ident: $type:ty),*)) => {{
        unsafe extern "C" fn watched(file: *mut sqlite3_file, $($argument: $type),*) -> c_int {
            // SAFETY: SQLite has found this function in `pMethods`, which is the start of a `Tail`.
            unsafe {
                let tail = (*file).pMethods.cast::<Tail>();
                let method = (*(*tail).platform).$method;
                let code = method.map_or(ffi::SQLITE_IOERR, |method| method(file, $($argument),*));
                (*(*tail).site).noted((*tail).role, code)
            }
        }
        if $methods.$method.is_some() {
            $methods.$method = Some(watched);
        }
    }};
}

/// Returns the platform's methods of a file, with those that can fail replaced by wrappers.
fn watching(mut methods: sqlite3_io_methods) -> sqlite3_io_methods {
    watch!(methods.xRead(bytes: *mut c_void, length: c_int, offset: i64));
    watch!(methods.xSync(flags: c_int));
    watch!(methods.xFileSize(size: *mut i64));
    watch!(methods.xShmMap(page: c_int, size: c_int, extend: c_int, mapped: *mut *mut c_void));
    methods.xWrite = Some(write_file);
    methods.xTruncate = Some(truncate_file);
    methods.xFileControl = Some(control_file);
    methods.xClose = Some(close_file);
    methods
}

/// # Safety
/// `file` must be from `open_file`, and the result must not outlive SQLite's call of its method.
unsafe fn parts<'a>(file: *mut sqlite3_file) -> (&'a Site, &'a sqlite3_io_methods, &'a mut Role) {
    // SAFETY: `pMethods` is the start of a `Tail`, and one thread uses a file at a time.
    unsafe {
        let tail = (*file).pMethods.cast::<Tail>().cast_mut();
        (&*(*tail).site, &*(*tail).platform, &mut (*tail).role)
    }
}

unsafe extern "C" fn write_file(
    file: *mut sqlite3_file,
    bytes: *const c_void,
    length: c_int,
    offset: i64,
) -> c_int {
    // SAFETY: SQLite has found this function in the methods of `file`, and passes `length` bytes.
    unsafe {
        let (site, platform, role) = parts(file);
        let data = std::slice::from_raw_parts(bytes.cast(), length as usize);
        let frames = &mut (*(*file).pMethods.cast::<Tail>().cast_mut()).frames;
        if *role == Role::Wal && !frames.admit(offset.unsigned_abs(), data) {
            LACKS_CHECKSUMS.set(true);
            return ffi::SQLITE_IOERR_WRITE;
        }

        let code = match &site.space {
            Some(space) if !space.on_write(role, offset.unsigned_abs(), data) => ffi::SQLITE_FULL,
            _ => platform
                .xWrite
                .map_or(ffi::SQLITE_IOERR, |write| write(file, bytes, length, offset)),
        };
        site.noted(*role, code)
    }
}

unsafe extern "C" fn truncate_file(file: *mut sqlite3_file, size: i64) -> c_int {
    // SAFETY: SQLite has found this function in the methods of `file`.
    unsafe {
        let (site, platform, role) = parts(file);
        let code = platform.xTruncate.map_or(ffi::SQLITE_IOERR, |truncate| truncate(file, size));
        let code = site.noted(*role, code);
        if let Some(space) = &site.space {
            space.on_release(role, size.unsigned_abs());
        }
        code
    }
}

unsafe extern "C" fn control_file(
    file: *mut sqlite3_file,
    request: c_int,
    argument: *mut c_void,
) -> c_int {
    // SAFETY: SQLite has found this function in the methods of `file`.
    unsafe {
        let (site, platform, role) = parts(file);
        // With this hint, a sort would take its space in advance, and `Space` could not refuse it.
        let is_metered = site.space.is_some() && matches!(role, Role::Temporary { .. });
        if request == ffi::SQLITE_FCNTL_SIZE_HINT && is_metered {
            return ffi::SQLITE_OK;
        }
        platform
            .xFileControl
            .map_or(ffi::SQLITE_NOTFOUND, |control| control(file, request, argument))
    }
}

unsafe extern "C" fn close_file(file: *mut sqlite3_file) -> c_int {
    // SAFETY: SQLite has found this function in the methods of `file`.
    unsafe {
        let (site, platform, role) = parts(file);
        if let Some(space) = &site.space {
            space.on_release(role, 0);
        }
        platform.xClose.map_or(ffi::SQLITE_OK, |close| close(file))
    }
}

/// Deletes a file through the platform's VFS, but only empties the WAL of a writer.
///
/// A directory may be copied while its node runs, and again after the stop. If the stop deleted the
/// WAL, the old one would stay in the copy, and SQLite would lay its pages over the newer database.
/// `SQLITE_FCNTL_PERSIST_WAL` would also keep the index of the WAL, which on btrfs must be created
/// anew: see `writer::index`.
unsafe extern "C" fn delete_file(vfs: *mut sqlite3_vfs, path: *const c_char, sync: c_int) -> c_int {
    // SAFETY: `vfs` is the start of a `Vfs`, and `path` ends with a zero.
    unsafe {
        let platform = (*vfs.cast::<Vfs>()).platform;
        match &(*vfs.cast::<Vfs>()).site.space {
            Some(space) if CStr::from_ptr(path).to_bytes().ends_with(b"-wal") => {
                let emptied = fs::File::options().write(true).truncate(true).open(space.wal_path());
                emptied.map_or(ffi::SQLITE_IOERR_DELETE, |_| ffi::SQLITE_OK)
            }
            _ => (*platform).xDelete.map_or(ffi::SQLITE_OK, |delete| delete(platform, path, sync)),
        }
    }
}

/// Opens a file through the platform's VFS, and wraps its methods. SQLite passes no `path` for a
/// temporary file.
unsafe extern "C" fn open_file(
    vfs: *mut sqlite3_vfs,
    mut path: *const c_char,
    file: *mut sqlite3_file,
    flags: c_int,
    opened_as: *mut c_int,
) -> c_int {
    // SAFETY: `vfs` is the start of a `Vfs`. `file` has `szOsFile` aligned bytes, which stay at
    // their address until the file is closed, as its methods and its path must.
    unsafe {
        if path.is_null() && flags & ffi::SQLITE_OPEN_SUBJOURNAL != 0 {
            if let Some(opened_as) = opened_as.as_mut() {
                *opened_as = flags;
            }
            return open_journal(vfs, file, flags);
        }

        let platform = (*vfs.cast::<Vfs>()).platform;
        let prefix = &(*vfs.cast::<Vfs>()).prefix;
        let tail = file.byte_add(tail_offset((*platform).szOsFile)).cast::<Tail>();
        (*file).pMethods = std::ptr::null();

        let role = if path.is_null() {
            Role::Temporary { length: 0 }
        } else if flags & ffi::SQLITE_OPEN_WAL == 0 {
            Role::Database
        } else {
            Role::Wal
        };
        let site = &(*vfs.cast::<Vfs>()).site;
        (*tail).site = site;
        (*tail).role = role;
        (*tail).frames = Frames::default();

        let noted = |code| site.noted(role, code);
        if path.is_null() {
            let Some(own) = temporary_path(prefix) else { return noted(ffi::SQLITE_CANTOPEN) };
            (*tail).path = own;
            path = (&raw const (*tail).path).byte_add(PADDING).cast();
        }

        let Some(open) = (*platform).xOpen else { return noted(ffi::SQLITE_CANTOPEN) };
        let waiting = site.space.as_ref().filter(|space| space.descriptors.has_waiter());
        let mut mode = 0;
        let code = match waiting {
            None => open(platform, path, file, flags, &mut mode),
            Some(space) => {
                let opened = space.descriptors.retry(|| {
                    let code = open(platform, path, file, flags, &mut mode);
                    let cause = io::Error::last_os_error();
                    // SQLite may open the file only for reading although writing was asked for, as
                    // when it reuses the descriptor of a closed reader. That counts as a failed
                    // open.
                    let is_demoted = mode & !flags & ffi::SQLITE_OPEN_READONLY != 0;
                    if code != ffi::SQLITE_CANTOPEN && !(code == ffi::SQLITE_OK && is_demoted) {
                        return Ok(code);
                    }
                    if let Some(close) = (*file).pMethods.as_ref().and_then(|own| own.xClose) {
                        close(file);
                    }
                    (*file).pMethods = std::ptr::null();
                    Err(cause)
                });
                opened.unwrap_or(ffi::SQLITE_CANTOPEN)
            }
        };

        if let Some(opened_as) = opened_as.as_mut() {
            *opened_as = mode;
        }
        if let Some(methods) = (*file).pMethods.as_ref() {
            (*tail).platform = methods;
            (*tail).methods = watching(*methods);
            (*file).pMethods = tail.cast();
        }
        noted(code)
    }
}

/// The journal of a savepoint, as an open file. It lies in the memory that SQLite has allocated.
#[repr(C)]
struct Journal {
    file: sqlite3_file,
    vfs: *mut sqlite3_vfs,
    flags: c_int,
    head: Head,
    /// The memory of the temporary file for the bytes after the head. Empty until one is written.
    rest: Vec<u64>,
}

const _: () = assert!(size_of::<Journal>() <= size_of::<Tail>());

/// SQLite calls no other method of such a journal, and its own journal in memory has no others.
static JOURNAL_METHODS: sqlite3_io_methods = sqlite3_io_methods {
    iVersion: 1,
    xClose: Some(close_journal),
    xRead: Some(read_journal),
    xWrite: Some(write_journal),
    xTruncate: Some(truncate_journal),
    xSync: Some(sync_journal),
    xFileSize: Some(measure_journal),
    // SAFETY: the other fields are optional pointers to functions.
    ..unsafe { std::mem::zeroed() }
};

impl Journal {
    /// The temporary file and its methods, if it is open.
    fn rest(&mut self) -> Option<(*mut sqlite3_file, sqlite3_io_methods)> {
        if self.rest.is_empty() {
            return None;
        }
        let file = self.rest.as_mut_ptr().cast::<sqlite3_file>();
        // SAFETY: the memory holds a file from `open_file`, whose methods are null or valid.
        unsafe { (*file).pMethods.as_ref().map(|methods| (file, *methods)) }
    }

    fn open_rest(&mut self) -> c_int {
        let flags = (self.flags & !ffi::SQLITE_OPEN_SUBJOURNAL) | ffi::SQLITE_OPEN_TEMP_JOURNAL;
        // SAFETY: the VFS outlives its files. The memory has `szOsFile` aligned bytes, which stay
        // at their address until `close_rest`.
        let code = unsafe {
            self.rest = vec![0; ((*self.vfs).szOsFile as usize).div_ceil(size_of::<u64>())];
            open_file(self.vfs, std::ptr::null(), self.rest.as_mut_ptr().cast(), flags, null_mut())
        };
        if code != ffi::SQLITE_OK {
            self.close_rest();
        }
        code
    }

    fn close_rest(&mut self) -> c_int {
        let code = match self.rest() {
            // SAFETY: the file is open, and its memory is freed only afterwards.
            Some((file, sqlite3_io_methods { xClose: Some(close), .. })) => unsafe { close(file) },
            _ => ffi::SQLITE_OK,
        };
        self.rest = Vec::new();
        code
    }
}

/// # Safety
/// `file` must have the `szOsFile` aligned bytes of `vfs`, which must be the start of a `Vfs`.
unsafe fn open_journal(vfs: *mut sqlite3_vfs, file: *mut sqlite3_file, flags: c_int) -> c_int {
    let open = sqlite3_file { pMethods: &raw const JOURNAL_METHODS };
    let journal = Journal { file: open, vfs, flags, head: Head::default(), rest: Vec::new() };
    // SAFETY: the memory has room for a `Tail`, and so for a `Journal`.
    unsafe { file.cast::<Journal>().write(journal) };
    ffi::SQLITE_OK
}

unsafe extern "C" fn write_journal(
    file: *mut sqlite3_file,
    bytes: *const c_void,
    length: c_int,
    offset: i64,
) -> c_int {
    // SAFETY: SQLite has found this function in the methods of `file`, and passes `length` bytes.
    unsafe {
        let journal = &mut *file.cast::<Journal>();
        let bytes = std::slice::from_raw_parts(bytes.cast(), length as usize);
        let bytes = journal.head.write(offset.unsigned_abs(), bytes);
        if bytes.is_empty() {
            return ffi::SQLITE_OK;
        }

        let opened = if journal.rest.is_empty() { journal.open_rest() } else { ffi::SQLITE_OK };
        match journal.rest() {
            Some((rest, _)) => write_file(
                rest,
                bytes.as_ptr().cast(),
                bytes.len() as c_int,
                journal::beyond(offset),
            ),
            None => opened,
        }
    }
}

unsafe extern "C" fn read_journal(
    file: *mut sqlite3_file,
    buffer: *mut c_void,
    length: c_int,
    offset: i64,
) -> c_int {
    // SAFETY: SQLite has found this function in the methods of `file`, and passes room for `length`
    // bytes. They are initialised before they become a slice.
    unsafe {
        let journal = &mut *file.cast::<Journal>();
        buffer.cast::<u8>().write_bytes(0, length as usize);
        let buffer = std::slice::from_raw_parts_mut(buffer.cast(), length as usize);
        let buffer = journal.head.read(offset.unsigned_abs(), buffer);
        match journal.rest() {
            _ if buffer.is_empty() => ffi::SQLITE_OK,
            Some((rest, sqlite3_io_methods { xRead: Some(read), .. })) => read(
                rest,
                buffer.as_mut_ptr().cast(),
                buffer.len() as c_int,
                journal::beyond(offset),
            ),
            _ => ffi::SQLITE_IOERR_SHORT_READ,
        }
    }
}

unsafe extern "C" fn truncate_journal(file: *mut sqlite3_file, size: i64) -> c_int {
    // SAFETY: SQLite has found this function in the methods of `file`.
    unsafe {
        let journal = &mut *file.cast::<Journal>();
        journal.head.truncate(size.unsigned_abs());
        match (journal.rest(), journal::beyond(size)) {
            (Some((rest, _)), size @ 1..) => truncate_file(rest, size),
            _ => journal.close_rest(),
        }
    }
}

/// No recovery reads the journal of a savepoint.
extern "C" fn sync_journal(_: *mut sqlite3_file, _: c_int) -> c_int {
    ffi::SQLITE_OK
}

unsafe extern "C" fn measure_journal(file: *mut sqlite3_file, size: *mut i64) -> c_int {
    // SAFETY: SQLite has found this function in the methods of `file`, and passes room for the size.
    unsafe {
        let journal = &mut *file.cast::<Journal>();
        let mut of_rest = 0;
        let code = match journal.rest() {
            Some((rest, sqlite3_io_methods { xFileSize: Some(measure), .. })) => {
                measure(rest, &mut of_rest)
            }
            _ => ffi::SQLITE_OK,
        };
        size.write(journal.head.length() as i64 + of_rest);
        code
    }
}

unsafe extern "C" fn close_journal(file: *mut sqlite3_file) -> c_int {
    // SAFETY: SQLite has found this function in the methods of `file`, and does not use the file
    // again. So the journal can be moved out of its memory, and dropped.
    unsafe { file.cast::<Journal>().read() }.close_rest()
}

impl Site {
    /// Records a failure, and returns the code for SQLite: `SQLITE_FULL` if the cause is a lack of
    /// space. Call it right after the platform's method, while `errno` is still from that method.
    fn noted(&self, role: Role, code: c_int) -> c_int {
        let is_late = || self.space.as_ref().is_some_and(|space| space.is_late(role));
        let lacks_space = match code {
            ffi::SQLITE_OK | ffi::SQLITE_IOERR_SHORT_READ => return code,
            // This truncates a temporary file after the transaction has been committed. On a
            // copy-on-write file system, even that needs space. It only drops obsolete bytes, so
            // whatever the cause, its failure must not fail the commit.
            ffi::SQLITE_IOERR_TRUNCATE if is_late() => return ffi::SQLITE_OK,
            ffi::SQLITE_IOERR_WRITE
            | ffi::SQLITE_IOERR_TRUNCATE
            | ffi::SQLITE_IOERR_SHMOPEN
            | ffi::SQLITE_IOERR_SHMSIZE => is_full(&io::Error::last_os_error()),
            // After a failed open, SQLite tries to open the file for reading, which overwrites
            // `errno`. So a probe file shows whether the disk is full.
            ffi::SQLITE_CANTOPEN => {
                let probe = self.directory.join("temporary-probe");
                let probed = fs::write(&probe, []).and_then(|()| fs::remove_file(&probe));
                probed.is_err_and(|error| is_full(&error))
            }
            _ => false,
        };

        let code = if lacks_space { ffi::SQLITE_FULL } else { code };
        IO_FAILURE.set(Some(code));
        if let Some(space) = &self.space {
            space.on_failure(role, code);
        }
        code
    }
}

/// The last failure of a file on this thread, since the previous call.
pub(super) fn take_io_failure() -> Option<Error> {
    IO_FAILURE.take().map(failure)
}

/// Whether [`Frames`] has refused a commit on this thread, since the previous call.
pub(super) fn take_lacks_checksums() -> bool {
    LACKS_CHECKSUMS.take()
}

/// Whether SQLite's count of violated deferred foreign keys is above zero.
pub(super) fn has_violations(db: &Connection) -> Result<bool> {
    let counter = ffi::SQLITE_DBSTATUS_DEFERRED_FKS;
    let mut current = 0;
    let mut highest = 0;
    // SAFETY: the connection is open, and no other thread has it.
    check(unsafe { ffi::sqlite3_db_status(db.handle(), counter, &mut current, &mut highest, 0) })?;
    Ok(current > 0)
}

pub(super) fn reset_last_rowid(db: &Connection) {
    // Every supported SQLite has it, but the bindings of older versions of rusqlite do not.
    unsafe extern "C" {
        fn sqlite3_set_last_insert_rowid(db: *mut ffi::sqlite3, rowid: i64);
    }
    // SAFETY: the connection is open, and no other thread has it.
    unsafe { sqlite3_set_last_insert_rowid(db.handle(), 0) };
}

/// Records the size of the WAL after each commit, for [`take_wal_pages`]. This hook replaces
/// SQLite's own, so it also turns the automatic checkpoints of the connection off.
pub(super) fn watch_wal(db: &Connection) {
    extern "C" fn note(
        _: *mut c_void,
        _: *mut ffi::sqlite3,
        _: *const c_char,
        pages: c_int,
    ) -> c_int {
        WAL_PAGES.set(pages.unsigned_abs());
        ffi::SQLITE_OK
    }
    // SAFETY: the connection is open, and no other thread has it.
    unsafe { ffi::sqlite3_wal_hook(db.handle(), Some(note), null_mut()) };
}

/// The pages in the WAL after the last commit on this thread. 0 if none has written since the
/// previous call.
pub(super) fn take_wal_pages() -> u32 {
    WAL_PAGES.take()
}

/// Syncs the file of a database. Closing a descriptor of our own would release SQLite's locks.
pub(super) fn sync(db: &Connection) -> Result<()> {
    let mut file = null_mut::<sqlite3_file>();
    let request = ffi::SQLITE_FCNTL_FILE_POINTER;
    // SAFETY: the connection is open, no other thread has it, and its file lives as long as it does.
    unsafe {
        let out = (&raw mut file).cast();
        check(ffi::sqlite3_file_control(db.handle(), c"main".as_ptr(), request, out))?;
        let sync = file.as_ref().and_then(|file| file.pMethods.as_ref()?.xSync);
        check(sync.map_or(ffi::SQLITE_MISUSE, |sync| sync(file, ffi::SQLITE_SYNC_NORMAL)))
    }
}

type Traced = Cell<VecDeque<String>>;

/// Runs `work`. Also returns the last statements that it has started, with their bound values.
pub(super) fn tracing<T>(db: &Connection, work: impl FnOnce() -> T) -> (T, VecDeque<String>) {
    struct Stop<'a>(&'a Connection);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            // SAFETY: the connection is open, and no other thread has it.
            unsafe { ffi::sqlite3_trace_v2(self.0.handle(), 0, None, null_mut()) };
        }
    }

    let traced = Traced::default();
    let _stop = Stop(db);
    let context = (&raw const traced).cast_mut().cast();
    // SAFETY: `_stop` removes the callback before `traced` is dropped, also after a panic.
    unsafe {
        ffi::sqlite3_trace_v2(db.handle(), ffi::SQLITE_TRACE_STMT as _, Some(trace), context)
    };
    (work(), traced.take())
}

unsafe extern "C" fn trace(
    _: c_uint,
    traced: *mut c_void,
    statement: *mut c_void,
    text: *mut c_void,
) -> c_int {
    // SAFETY: for this event SQLite passes the context from `tracing` and a running statement. The
    // expanded text is ours to free.
    unsafe {
        // Triggers and the statements of modules come with another text.
        let is_direct = ffi::sqlite3_sql(statement.cast()) == text.cast_const().cast();
        let sql = if is_direct { ffi::sqlite3_expanded_sql(statement.cast()) } else { null_mut() };
        if !sql.is_null() {
            let traced = &*traced.cast::<Traced>();
            let mut all = traced.take();
            all.truncate(MAX_TRACED - 1);
            all.push_front(CStr::from_ptr(sql).to_string_lossy().into_owned());
            traced.set(all);
            ffi::sqlite3_free(sql.cast());
        }
    }
    0
}

fn check(code: c_int) -> Result<()> {
    if code == ffi::SQLITE_OK { Ok(()) } else { Err(failure(code)) }
}

fn failure(code: c_int) -> Error {
    Error::SqliteFailure(ffi::Error::new(code), None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::space::lacks_space;

    #[test]
    fn a_temporary_file_is_not_fatal_after_the_commit_frame() {
        let space = Space::new("state.db".into());
        let site = Site { directory: PathBuf::new(), space: Some(space.clone()) };
        let journal = Role::Temporary { length: 512 };
        let commit_frame = [1; 24];
        assert!(space.on_write(&mut Role::Wal, 32, &commit_frame));
        assert_eq!(site.noted(journal, ffi::SQLITE_IOERR_TRUNCATE), ffi::SQLITE_OK);
        assert!(space.check().is_ok());
        // The index of the WAL does not fit, and neither does the rollback of a temporary table.
        space.on_failure(Role::Database, ffi::SQLITE_FULL);
        space.on_failure(journal, ffi::SQLITE_FULL);
        assert!(space.check().is_err_and(|error| lacks_space(&error)));
    }
}
