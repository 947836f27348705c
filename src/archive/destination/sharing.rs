//! Gives new files and folders the group permissions of the folder that the operator has prepared.
//!
//! Nodes may run under different user ids, and each must read what the others write. The operator
//! lets a Unix group write to the root of the archive for that. In any other root, new files are
//! private. `directory.rs` calls this module in each write.
//!
//! It never grants anything to another group or to all users, and changes nothing that existed.
//! Windows needs none of this, because access control lists are inherited.

use std::fs::{self, DirBuilder, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, fchown};
use std::path::Path;

use rustix::fs::{Mode, OFlags};

use crate::storage::vfs::{RealVfs, Vfs};

/// The bits that a folder inherits: read, write and search for the group, and set-group-ID.
const OF_FOLDER: u32 = 0o2070;
/// The bits that a file inherits: read and write for the group.
const OF_FILE: u32 = 0o060;
/// The group may write. An ordinary folder of mode 0755 lacks this, and was not prepared for a group.
const PREPARED: u32 = 0o020;
/// Sticky and writable by all, as `/tmp` is. Such a folder was not prepared for a group.
const PUBLIC: u32 = 0o1002;

/// Durably creates a folder of the archive at `root`, and those above it.
pub(super) fn create_folder(root: &Path, folder: &Path) -> io::Result<()> {
    let Some(parent) = folder.parent().filter(|_| !folder.is_dir()) else { return Ok(()) };
    create_folder(root, parent)?;
    match DirBuilder::new().mode(0o700).create(folder) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists && folder.is_dir() => {}
        Err(error) => return Err(error),
        // Inside the archive the root is the model, because another thread may just have created
        // the parent, and not yet have shared it.
        Ok(()) => share(if parent.starts_with(root) { root } else { parent }, folder)?,
    }
    RealVfs.sync_dir(parent)
}

/// Gives `path` the group of the folder `model`, and what that group may do there, if it may write.
pub(super) fn share(model: &Path, path: &Path) -> io::Result<()> {
    let model = fs::metadata(model)?;
    if model.mode() & PREPARED == 0 || model.mode() & PUBLIC == PUBLIC {
        return Ok(());
    }

    // Another user in the group could have put a symbolic link at `path`, so none is followed.
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = fs::File::from(rustix::fs::open(path, flags, Mode::empty())?);
    let own = file.metadata()?;
    let inherited = model.mode() & if own.is_dir() { OF_FOLDER } else { OF_FILE };

    // This fails if the process is not in the group, or the mount has no modes. The file then stays
    // as it is, and a node that cannot read it reports that.
    if own.gid() == model.gid() || fchown(&file, None, Some(model.gid())).is_ok() {
        let _ = file.set_permissions(Permissions::from_mode(own.mode() | inherited));
    }
    Ok(())
}
