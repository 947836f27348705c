//! Hooks for a state machine that replaces a hand-written `DurableStore` on redb.

use std::io::{BufRead, Write};

use redb::{ReadTransaction, TableDefinition};

use super::{Rows, Transaction};
use crate::store::Command;
use crate::store::stream::BoxError;

/// The formats and rules of a hand-written [`DurableStore`](crate::DurableStore) that a
/// [`StateMachine`](super::StateMachine) replaces. With it, the new program opens the old
/// directories and backups, and runs beside old members. A new program does not need it.
///
/// While old members may run, write old snapshots and keep keys in the old way. Decide that from
/// the tables, so that every replica switches at the same command. `examples/jobs/first.rs` does.
///
/// Any error of a method stops the node, or fails the snapshot.
#[expect(clippy::missing_errors_doc, reason = "the trait documents them")]
pub trait Predecessor {
    /// The name of the database file.
    fn file_name(&self) -> &str;

    /// The table of the [`Mark`](crate::Mark). Do not list it in `TABLES`.
    fn mark_table(&self) -> TableDefinition<'static, (), &'static [u8]>;

    /// Reads a snapshot or a backup that is not in the library's format.
    fn read_snapshot(&self, input: &mut dyn BufRead, rows: &mut Rows<'_>) -> Result<(), BoxError>;

    /// Writes a snapshot in the old format and returns true, or writes nothing and returns false.
    /// The old format lacks the keys that the library remembers.
    fn write_snapshot(&self, tx: &ReadTransaction, out: &mut dyn Write) -> Result<bool, BoxError> {
        let _ = (tx, out);
        Ok(false)
    }

    /// Returns the reply or the refusal that the old tables hold for the idempotency key of this
    /// command. The library asks before it looks at its own keys.
    fn recall(
        &self,
        tx: &Transaction,
        command: &Command<'_>,
    ) -> Result<Option<Result<Vec<u8>, String>>, BoxError> {
        let _ = (tx, command);
        Ok(None)
    }

    /// Stores the outcome of a command with a new key in the old tables, and returns true. If it
    /// returns false, the library stores it.
    fn remember(
        &self,
        tx: &Transaction,
        command: &Command<'_>,
        outcome: &Result<Vec<u8>, String>,
    ) -> Result<bool, BoxError> {
        let _ = (tx, command, outcome);
        Ok(false)
    }

    /// As [`Store::repeats_are_equal`](crate::Store::repeats_are_equal), for the keys that the
    /// library stores. The default is false, so that commands are compared by their values.
    fn repeats_are_equal(&self) -> bool {
        false
    }

    /// Called when a backup replaces the state of the running cluster, in the same transaction. It
    /// can keep what must not go back, such as a counter of ids. A new program uses
    /// [`Context::token`](crate::Context::token) instead.
    fn restored_backup(&self, old: &ReadTransaction, new: &Transaction) -> Result<(), BoxError> {
        let _ = (old, new);
        Ok(())
    }
}
