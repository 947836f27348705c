//! Turns a database that exists already into a backup.

use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::Arc;

use rusqlite::{Connection, OpenFlags};

use super::{StateMachine, dump, migrate, schema};
use crate::base::protocol::NEWEST;
use crate::error::{Error, Result};
use crate::storage::snapshot::CHUNK;
use crate::storage::snapshot::dir::{SnapshotDir, SnapshotWriter};
use crate::storage::vfs::RealVfs;
use crate::store::stream::BoxError;
use crate::types::{ClusterId, ConfState, Membership, Position};

/// Writes the contents of an ordinary SQLite `database` to the new file `backup`.
/// [`offline::restore_backup`](crate::offline::restore_backup) or `raftctl` then makes that the
/// first state of a cluster. The database is only read, in one transaction.
///
/// `schema_version` is the version of the last of the [`StateMachine::MIGRATIONS`] whose effect the
/// database has already. The cluster runs only the later ones.
///
/// # Errors
/// `Invalid` if a file cannot be read or written, if `backup` exists, or if the database violates a
/// foreign key or uses a reserved name. There is then no new backup.
pub fn import<M: StateMachine>(
    database: impl AsRef<Path>,
    schema_version: u32,
    backup: impl AsRef<Path>,
) -> Result<()> {
    let (database, backup) = (database.as_ref(), backup.as_ref());
    write_backup::<M>(database, schema_version, backup).map_err(|reason| {
        let (database, backup) = (database.display(), backup.display());
        Error::Invalid(format!("cannot import {database} into {backup}: {reason}"))
    })
}

fn write_backup<M: StateMachine>(path: &Path, version: u32, backup: &Path) -> Result<(), BoxError> {
    schema::check_order(M::MIGRATIONS)?;
    let migrations = migrate::up_to(M::MIGRATIONS, version);
    if migrations.last().is_none_or(|(last, _)| *last != version) {
        return Err(format!("MIGRATIONS has no version {version}").into());
    }
    if backup.try_exists()? {
        return Err("that file exists: remove it, or choose another name".into());
    }
    let db = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    M::extend(&db)?;
    db.execute_batch("BEGIN")?;
    if schema::count_reserved(&db)? > 0 {
        return Err("it has tables whose names begin with raftline_, which are reserved".into());
    }
    schema::verify(&db, &[])?;

    let directory = backup.parent().filter(|parent| *parent != Path::new(""));
    let directory = SnapshotDir::peek(Arc::new(RealVfs), directory.unwrap_or(Path::new(".")));
    let membership = Membership {
        cluster_id: ClusterId::random().map_err(|error| error.to_string())?,
        index: 1,
        conf_state: ConfState::default(),
        members: Vec::new(),
        next_raft_id: 1,
        protocol: NEWEST,
    };
    let position = Position { index: 1, term: 1 };
    let mut file = directory.create(position, membership)?;
    let mut out = BufWriter::with_capacity(CHUNK, Body(&mut file));
    dump::write(&db, &migrations, &mut out)?;
    dump::write_end(&mut out)?;
    out.flush()?;
    drop(out);
    file.finish_as(Some(backup.to_owned()))?;
    Ok(())
}

struct Body<'a>(&'a mut SnapshotWriter);

impl Write for Body<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes).map(|()| bytes.len()).map_err(io::Error::other)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
