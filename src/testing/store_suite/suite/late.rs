//! The scenario in which the agreed time moves on to the late timers of a Store.
//!
//! It has few Stores and runs once, because a timer may take long to catch up. Its entries have no
//! idempotency keys, which would expire.

use super::super::replica::Fault;
use super::super::timetable::Timetable;
use super::{Law, Suite};
use crate::store::Store;

/// A snapshot, and the number of entries that it includes.
type Cut = (Vec<u8>, usize);

impl<S: Store, F: FnMut(usize) -> S> Suite<'_, F> {
    /// Leaves the late entries in the script only if it fails, so that `twin` can repeat them.
    pub(super) async fn late(&mut self) -> Result<(), Fault> {
        let early = self.script.entries.len();
        let note = |(law, text)| (law, format!("{text}, after the agreed time has jumped ahead"));
        self.late_lives().await.map_err(note)?;

        self.script.entries.truncate(early);
        self.trace.truncate(early);
        Ok(())
    }

    async fn late_lives(&mut self) -> Result<(), Fault> {
        let cuts = self.append_late_entries().await?;
        self.twin().await?;

        for (snapshot, cut) in cuts.iter().step_by(cuts.len().div_ceil(2)) {
            let mut store = self.restore_new(snapshot, *cut).await?;
            self.same_state(Law::RestoreIsExact, &store, *cut).await?;
            self.go_on(&mut store, *cut, Law::RestoredGoesOn).await?;
        }
        Ok(())
    }

    /// Extends the script and the trace by following the deadlines of a new Store. Returns its
    /// snapshots before the first late entry and after each jump.
    async fn append_late_entries(&mut self) -> Result<Vec<Cut>, Fault> {
        let mut store = self.fresh().await?;
        self.go_on(&mut store, 0, Law::Deterministic).await?;
        let mut cuts = vec![(store.snapshot().await?, self.step())];

        let Some(mut entry) = self.script.entries.last().cloned() else { return Ok(cuts) };
        let mut timetable = Timetable::after(entry.millis);
        let mut commands = self.script.late_commands.iter().cycle();
        while let Some(late) = timetable.next(store.deadline(entry.index)?) {
            let command = if late.is_wake { None } else { commands.next() };
            entry = entry.followed_by(late.millis, command);
            self.at(self.step() + 1);

            self.trace.answers.push(store.one_by_one(&entry).await?);
            self.trace.views.push(store.view(&self.script.queries).await?);
            self.trace.digests.push(store.digest().await?);
            self.script.entries.push(entry.clone());

            if late.is_jump {
                let snapshot = store.snapshot().await?;
                timetable.weigh(snapshot.len());
                cuts.push((snapshot, self.step()));
            }
        }
        Ok(cuts)
    }
}
