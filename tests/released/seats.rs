//! A program in redb whose second version changes a rule without a gate. `states_5.rs` writes a
//! directory with it, and the tests read that. Its types and rules must not change.

use std::path::Path;

use raftline::redb::{self, AnyTable, ReadableTable, Redb, TableDefinition};
use raftline::{Config, Context, Handle, Raft, Result};

use super::books::{Task, logger};

pub(crate) const STATE: &str = "changed-replay";
/// The undo copy holds the seats below this number.
pub(crate) const COPIED: u64 = 20;
/// The old rule has sold the seats below this number.
pub(crate) const SOLD: u64 = 60;

const SEATS: TableDefinition<u64, ()> = TableDefinition::new("seats");

/// A command is a seat, and its reply whether that was sold. The numbers are program versions.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Rule {
    /// Sells every seat.
    Old = 1,
    /// Sells only seats with even numbers.
    New = 2,
}

impl redb::StateMachine for Rule {
    type Command = u64;
    type Reply = bool;
    const TABLES: &[&dyn AnyTable] = &[&SEATS];

    fn apply(&self, tx: &redb::Transaction, seat: u64, _: &Context) -> Result<bool> {
        let is_for_sale = *self == Self::Old || seat.is_multiple_of(2);
        Ok(is_for_sale && tx.open_table(SEATS)?.insert(seat, ())?.is_none())
    }
}

impl redb::Queries for Rule {
    type Query = ();
    type Answer = Vec<u64>;

    fn query(&self, tx: &redb::ReadTransaction, (): ()) -> Result<Vec<u64>> {
        tx.open_table(SEATS)?.iter()?.map(|seat| Ok(seat?.0.value())).collect()
    }
}

/// The seats that are sold once the new rule has replayed the commands above the undo copy.
pub(crate) fn after_replay() -> Vec<u64> {
    (0..COPIED).chain((COPIED..SOLD).step_by(2)).collect()
}

/// Starts a cluster of one node on `root/1`, with the program version of the rule.
pub(crate) fn lead(rule: Rule, root: &Path, config: Config) -> Result<(Task, Handle<Redb<Rule>>)> {
    let config = Config { data_dir: Some(root.join("1")), program_version: rule as u32, ..config };
    let (raft, handle) = Raft::redb("127.0.0.1:0", rule, logger(), config)?;
    Ok((Task(raft.mailbox(), tokio::spawn(raft.lead(1))), handle))
}
