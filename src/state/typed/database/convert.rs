//! Turns the backup of a state in memory into one of a database, through a temporary database.
//!
//! `sqlite::convert` and `redb::convert` call `convert`. It lets the program fill the database from
//! the old state, adds the idempotency keys, and writes a snapshot of the result as the new backup.
//!
//! Invariants:
//! - The new backup has every key, the position, the agreed time and the program version of the old.
//! - A reply is kept only if its encoding is known. MessagePack might decode another as a wrong value.

use std::fmt;
use std::io::{self, Read};
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::keys::Keys;
use super::{Backend, Transaction, View, Writer};
use crate::base::internal::BackupLabel;
use crate::base::system::wall_clock;
use crate::error::{Error, Result};
use crate::import::{NewBackup, contained, failed};
use crate::state::typed::{MessagePack, value};
use crate::storage::snapshot::sequential::BackupReader;
use crate::store::Context;
use crate::store::durable::Marks;
use crate::store::idempotency::exported::{self, Exported};
use crate::store::stream::{BoxError, Snapshot};
use crate::types::{Membership, Position};

/// The state in a backup that `sqlite::convert` or `redb::convert` moves into a database.
///
/// For a `StateMachine`, call [`OldState::decode`]. For a [`Store`](crate::Store) of bytes or another
/// codec, [`Read`] streams what it has written into its snapshot; also call
/// [`OldState::convert_replies`]. Without one of these two calls the idempotency keys lose their
/// replies: a retry is not applied, and gets [`Error::ReplyLost`].
pub struct OldState {
    snapshot: Snapshot,
    keys: Vec<Exported>,
    /// Whether the remembered replies are known to be in the encoding of the new state machine.
    keeps_replies: bool,
}

impl OldState {
    /// Reads the whole state of a `StateMachine` with the default codec. `T` needs only its fields.
    /// The remembered replies stay as they are, so the new `Reply` should decode those of the old.
    ///
    /// # Errors
    /// `Invalid` if the backup holds another type, or has a field that `T` lacks.
    pub fn decode<T: Serialize + DeserializeOwned>(&mut self) -> Result<T> {
        let mut bytes = Vec::new();
        self.read_to_end(&mut bytes)?;
        let state = value::decode::<T, MessagePack>(&bytes).map_err(|reason| {
            Error::Invalid(format!(
                "the backup cannot be read as {} ({reason}): use the type of the state in memory \
                 that it was taken from",
                std::any::type_name::<T>()
            ))
        })?;
        self.keeps_replies = true;
        Ok(state)
    }

    /// Replaces the bytes of each remembered reply. `convert` returns the new `Reply`, encoded with
    /// the [`Codec`](crate::typed::Codec) of the database. Rejections stay as they are.
    ///
    /// # Errors
    /// The first error of `convert`.
    pub fn convert_replies(
        &mut self,
        mut convert: impl FnMut(&[u8]) -> Result<Vec<u8>, BoxError>,
    ) -> Result<()> {
        self.keeps_replies = false;
        for reply in self.keys.iter_mut().filter_map(|key| key.outcome.as_mut()?.as_mut().ok()) {
            *reply = convert(reply)?;
        }
        self.keeps_replies = true;
        Ok(())
    }

    /// Returns the keys, once the whole backup has passed its checksum.
    fn finish(mut self) -> Result<Vec<Exported>, BoxError> {
        io::copy(&mut self.snapshot, &mut io::sink())?;
        if let Some(failure) = self.snapshot.failure() {
            return Err(failure.into());
        }

        // A reply in an unknown encoding is dropped, but its key stays. A rejection is a text, and
        // is always kept.
        for key in &mut self.keys {
            key.outcome.take_if(|outcome| outcome.is_ok() && !self.keeps_replies);
        }
        Ok(self.keys)
    }
}

impl Read for OldState {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        self.snapshot.read(buf)
    }
}

impl fmt::Debug for OldState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OldState").field("keys", &self.keys.len()).finish_non_exhaustive()
    }
}

/// `fill` creates a database in an empty directory, and commits the program's rows to it.
pub(crate) fn convert<T: Backend>(
    from: &Path,
    to: &Path,
    fill: impl FnOnce(&Path, &mut OldState, &Context) -> Result<T::Writer, BoxError>,
) -> Result<()> {
    let convert = || {
        let (backup, mut snapshot) = begin(from, to)?;
        let (keys, horizon) = exported::read(&mut snapshot)?;
        let mut old = OldState { snapshot, keys, keeps_replies: false };

        let Position { index, term } = backup.position;
        let now = backup.label.time.max(wall_clock().as_millis() as u64);
        let context = Context::at(index, term, now).with_program_version(backup.label.program);
        let mut writer = fill(&backup.scratch, &mut old, &context)?;

        let mut tx = writer.begin()?;
        Keys::adopt(&mut tx, old.finish()?, horizon)?;
        // Any mark will do, because no snapshot holds it.
        tx.commit(Marks::new(None).through(0), false)?;

        let view = writer.freeze()?;
        backup.write(|out| view.write_snapshot(out), T::check_snapshot)
    };
    contained(convert).map_err(|reason| failed(from.display(), to, &reason))
}

/// Begins the new backup where the old one ends, and returns it with the body of the old one.
fn begin(from: &Path, to: &Path) -> Result<(NewBackup, Snapshot), BoxError> {
    let mut backup = NewBackup::begin(to)?;
    let reader = BackupReader::open(from)?;
    let old = reader.meta().clone();

    // With an id of its own, the old cluster does not mistake it for one of its backups.
    let Membership { cluster_id, protocol, .. } = backup.membership;
    backup.membership = Membership { cluster_id, protocol, ..old.membership };
    backup.position = old.position;
    backup.label = BackupLabel { is_converted: true, ..reader.label().clone() };
    Ok((backup, Snapshot::new(old.position.index, old.size, reader.into_body())))
}
