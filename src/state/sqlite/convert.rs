//! Moves a state from memory into SQLite.

use std::path::Path;

use super::batch::{Batch, Work};
use super::machine::Machine;
use super::{Sqlite, StateMachine, Transaction, migrate, open_writer};
use crate::error::Result;
use crate::state::typed::database::{self, OldState};
use crate::types::entropy::Entropy;

/// Turns the backup `from` of a state in memory into the new backup `to` for `machine`, from which
/// [`offline::restore_backup`](crate::offline::restore_backup) starts a cluster. The idempotency keys
/// come along, and tokens, the agreed time and the program version continue. See [`manual::databases`](crate::manual::databases).
///
/// `fill` writes the rows into a temporary database beside `to`, which has had all migrations. The
/// rules for the SQL of a command hold. The call blocks, and needs no node.
///
/// # Errors
/// `Invalid` if a file cannot be read or written, if `to` exists, or if `fill` fails or panics.
/// There is then no new backup. `from` is only read.
pub fn convert<M: StateMachine>(
    from: impl AsRef<Path>,
    to: impl AsRef<Path>,
    machine: M,
    fill: impl FnOnce(&mut OldState, &Transaction<'_>) -> Result<()>,
) -> Result<()> {
    database::convert::<Sqlite<M>>(from.as_ref(), to.as_ref(), |directory, old, context| {
        let mut writer = open_writer(directory, Machine::new(machine))?;

        let mut batch = Batch::begin(&mut writer)?.anchored();
        batch.enter(context, Some(Entropy::from_system()?))?;
        batch.migrate(&migrate::up_to(M::MIGRATIONS, u32::MAX), context)?;
        batch.finish(None, false)?;

        // A command never shares the transaction or the connection of a migration.
        let mut batch = Batch::begin(&mut writer)?.anchored();
        batch.enter(context, Some(Entropy::from_system()?))?;
        batch.change(Work::Command { needs: 0 }, context, |_, tx| fill(old, tx))?;
        batch.finish(None, false)?;
        Ok(writer)
    })
}
