//! Moves a state from memory into redb.

use std::path::Path;

use super::{Redb, StateMachine, Transaction, backend};
use crate::error::Result;
use crate::state::typed::database::{self, OldState};

/// Turns the backup `from` of a state in memory into the new backup `to` for `machine`, from which
/// [`offline::restore_backup`](crate::offline::restore_backup) starts a cluster. The idempotency keys
/// come along, and tokens, the agreed time and the program version continue. See [`manual::databases`](crate::manual::databases).
///
/// `fill` writes the rows into a temporary database beside `to`. The call blocks, and needs no node.
///
/// A group that `Kind::create_from` makes of the new backup has the time and the program version of
/// its own cluster.
///
/// ```rust,no_run
/// # use raftline::redb::{StateMachine, TableDefinition};
/// # const ACCOUNTS: TableDefinition<&str, u64> = TableDefinition::new("accounts");
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct OldBank {
///     accounts: std::collections::BTreeMap<String, u64>,
/// }
///
/// fn move_to_redb(bank: impl StateMachine) -> raftline::Result<()> {
///     raftline::redb::convert("memory.backup", "redb.backup", bank, |old, tx| {
///         let mut accounts = tx.open_table(ACCOUNTS)?;
///         for (name, held) in old.decode::<OldBank>()?.accounts {
///             accounts.insert(name.as_str(), held)?;
///         }
///         Ok(())
///     })?;
///     raftline::offline::restore_backup("redb.backup", "bank-1", 1, "10.0.0.1:5000").map(drop)
/// }
/// ```
///
/// # Errors
/// `Invalid` if a file cannot be read or written, if `to` exists, or if `fill` fails or panics;
/// also if `machine` has a [`StateMachine::PREDECESSOR`].
/// There is then no new backup. `from` is only read.
pub fn convert<M: StateMachine>(
    from: impl AsRef<Path>,
    to: impl AsRef<Path>,
    machine: M,
    fill: impl FnOnce(&mut OldState, &Transaction) -> Result<()>,
) -> Result<()> {
    database::convert::<Redb<M>>(from.as_ref(), to.as_ref(), |directory, old, _| {
        if M::PREDECESSOR.is_some() {
            return Err("the snapshots of a PREDECESSOR would lose the keys: remove it".into());
        }
        let (_, mut writer) = backend::open(&directory.join("state.redb"), machine)?;
        writer.fill(|tx| fill(old, tx))?;
        Ok(writer)
    })
}
