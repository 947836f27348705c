//! The scenarios in which a Store crashes and recovers.

use super::super::replica::{Fault, Replica};
use super::{Law, Suite};
use crate::store::skipping::Handling;
use crate::store::{Command, Store};
use crate::types::Index;

impl<S: Store, F: FnMut(usize) -> S> Suite<'_, F> {
    /// Crashes after random calls, and recovers from the newest snapshot and the log.
    pub(super) async fn crashes_in_memory(&mut self, snapshots: &[Vec<u8>]) -> Result<(), Fault> {
        let mut store = self.fresh().await?;
        let mut kept: Option<usize> = None;
        for n in 0..self.script.entries.len() {
            let answers = store.batch(self.slice(n, n + 1)).await?;
            self.at(n + 1);
            self.same_answers(Law::CrashRecovers, (n, n + 1), &answers)?;
            if self.rng.one_in(3) {
                kept = Some(n + 1);
            }
            if self.rng.one_in(3) {
                continue;
            }
            drop(store);
            store = self.fresh().await?;
            let from = kept.unwrap_or(0);
            if let Some(snapshot) = kept.and_then(|n| snapshots.get(n)) {
                store.restore(snapshot, self.index(from)).await?;
            }
            self.at(n + 1);
            let answers = store.batch(self.slice(from, n + 1)).await?;
            self.same_answers(Law::CrashRecovers, (from, n + 1), &answers)?;
            self.same_state(Law::CrashRecovers, &store, n + 1).await?;
        }
        Ok(())
    }

    /// Drops a durable Store and opens its disk again.
    pub(super) async fn crash(
        &mut self,
        store: Replica<S>,
        given: Index,
    ) -> Result<Replica<S>, Fault> {
        let claimed = store.claimed;
        drop(store);
        self.open_store(claimed, given).await
    }

    /// Crashes after every call, and applies the log above the index that `applied` returns.
    pub(super) async fn crashes_durable(&mut self) -> Result<(), Fault> {
        let mut store = self.fresh().await?;
        store = self.crash(store, 0).await?;
        let mut held = 0;
        while self.step() < self.script.entries.len() {
            let to = self.step() + 1 + self.rng.below(3) as usize;
            self.at(to.min(self.script.entries.len()));
            let given = self.index(self.step());
            let answers = store.batch(self.slice(held, self.step())).await?;
            self.same_answers(Law::CrashRecovers, (held, self.step()), &answers)?;
            store = self.crash(store, given).await?;
            let entries = &self.script.entries;
            held = entries.partition_point(|entry| entry.index <= store.claimed);
            self.same_state(Law::CrashRecovers, &store, held).await?;
        }
        store.batch(self.slice(held, self.step())).await?;
        // The log may end with entries that hold no command.
        let end = self.index(self.step()) + 1;
        store.sync(end).await?;
        if store.claimed == end {
            store = self.crash(store, end).await?;
        }
        self.same_state(Law::CrashRecovers, &store, self.step()).await?;
        if store.store.applied().is_none() {
            let text = "applied is None: this store is not durable, use check".to_owned();
            return Err((Law::AppliedIsTrue, text));
        }
        let store = store.store;
        let splits = store.applied_commands().is_some() && store.allows_split_entries();
        // The library's own databases write their marks themselves.
        let is_due = splits && store.internals().is_none();
        drop(store);
        if is_due { self.crashes_inside_entries().await } else { Ok(()) }
    }

    /// Crashes between any two commands of an entry, and resumes as a node does (R35).
    async fn crashes_inside_entries(&mut self) -> Result<(), Fault> {
        let mut store = self.fresh().await?;
        for (n, entry) in self.script.entries.clone().iter().enumerate() {
            self.at(n + 1);
            let mut answers = Vec::new();
            for (position, command) in (1..).zip(entry.committed()) {
                let is_last = position as usize == entry.commands.len();
                let handling = if is_last { Handling::Alone } else { Handling::Unfinished };
                answers.extend(store.apply(&[Command { handling, position, ..command }]).await?);
                if is_last {
                    break;
                }
                store = self.crash(store, entry.index).await?;
                if store.store.applied_commands() != Some(position) {
                    let text = format!(
                        "the mark of command {position} of entry {} is lost. Write the mark in \
                         every call of apply, also if its index is unchanged, the command is \
                         rejected, or its key is known",
                        entry.index
                    );
                    return Err((Law::CrashRecovers, text));
                }
            }
            self.same_answers(Law::CrashRecovers, (n, n + 1), &answers)?;
            self.same_state(Law::CrashRecovers, &store, n + 1).await?;
        }
        Ok(())
    }
}
