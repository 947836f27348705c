//! The cost of refusals that only an abort can undo.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::UNIX_EPOCH;

use raftline::redb::{AnyTable, StateMachine, Transaction};
use raftline::{Command, Context, Result, Store};

use super::ACCOUNTS;

/// Adds to a total, and is then refused if it has added 0. It counts its calls.
struct Total(Arc<AtomicUsize>);

impl StateMachine for Total {
    type Command = u64;
    type Reply = u64;
    const TABLES: &[&dyn AnyTable] = &[&ACCOUNTS];

    fn apply(&self, tx: &Transaction, amount: u64, _: &Context) -> Result<u64> {
        self.0.fetch_add(1, Ordering::Relaxed);
        let mut table = tx.open_table(ACCOUNTS)?;
        let total = table.pop_first()?.map_or(0, |(_, total)| total.value()) + amount;
        if amount == 0 {
            Err("nothing")?;
        }
        table.insert(0, total)?;
        Ok(total)
    }
}

#[simulated]
async fn no_command_of_an_entry_runs_more_than_twice() {
    let (dir, calls) = (tempfile::tempdir().unwrap(), Arc::<AtomicUsize>::default());
    let mut store = raftline::redb::open(dir.path(), Total(calls.clone())).unwrap();
    let pair = [&[1], &[0]].map(|data| Command::new(data, Context::new(1, UNIX_EPOCH)));
    let replies = store.apply_commands(&pair.repeat(100)).await.into_iter().map(Result::ok);
    assert!(replies.eq((1..=100).flat_map(|total| [Some(vec![total]), None])));
    assert_eq!((calls.load(Ordering::Relaxed), store.applied()), (300, Some(1)));
}
