//! Takes the steps of a restore in spare Stores. It never touches a live state.
//!
//! For each group it replays the archived history in one Store, writes a backup of the result, and
//! loads that backup into a second Store. Both must have the same digest. A *lineage* is the base
//! (backup) of one group and the archived entries after it.

use std::fmt;

use futures::{FutureExt, StreamExt, stream};
use serde::Serialize;

use super::fetch::note;
use super::lineage::Lineage;
use super::replay::{Replayed, SPACE_FACTOR};
use super::scratch::Scratch;
use super::{History, Reading};
use crate::archive::format::reason;
use crate::archive::point::Point;
use crate::error::{Error, Result};
use crate::runtime::driver::applier::capture::write_snapshot;
use crate::runtime::driver::data_dir::blocking;
use crate::store::Store;
use crate::types::Position;

/// How many groups are rehearsed at a time. Each takes two of the node's 16 slots for past states.
const CONCURRENCY: usize = 2;

/// What [`History::rehearse`] has found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Rehearsed {
    /// How many states were rebuilt without a problem.
    pub rebuilt: u64,
    /// How many of those were compared by [`Store::digest`]. The others have none.
    pub compared: u64,
    /// One for each state that a restore would not bring back.
    pub problems: Vec<String>,
}

impl fmt::Display for Rehearsed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rebuilt, compared, problems } = self;
        let outcome = if problems.is_empty() { "passed" } else { "FAILED" };
        let all = rebuilt + problems.len() as u64;
        write!(
            f,
            "The rehearsal has {outcome}: {rebuilt} of {all} states rebuilt, {compared} compared \
             by digest. Nothing was replaced."
        )?;
        problems.iter().try_for_each(|problem| write!(f, "\n  - {problem}"))
    }
}

impl History {
    /// Rehearses [`History::restore`] on this node, and replaces nothing. It rebuilds each state in
    /// a spare Store, and compares the replies with the archived ones. A second Store then loads
    /// the backup that the replicas would get, and must have the same [`Store::digest`].
    ///
    /// # Errors
    /// As every call of a [`History`], but a state that cannot be rebuilt is a part of the result.
    #[doc(alias = "dry_run", alias = "drill")]
    pub async fn rehearse(&self, point: Point) -> Result<Rehearsed> {
        self.run(move |reading| async move { reading.rehearse(point).await }).await
    }
}

impl Reading {
    async fn rehearse(&self, point: Point) -> Result<Rehearsed> {
        let (lineages, left_out) = self.lineages(point)?;
        self.check_unmixed(point)?;
        let (lineages, mut failed) = self.fetch(lineages).await?;
        for name in left_out {
            failed.insert(name, format!("its history lacks {point}: see `raftctl history`"));
        }

        let mut found = Rehearsed::default();
        let rehearse = |number: usize| self.rehearse_group(&lineages[number]);
        let mut results =
            stream::iter(0..lineages.len()).map(rehearse).buffered(CONCURRENCY).enumerate();
        while let Some((number, result)) = results.next().await {
            // `note` moves the reason of an `Invalid` to `failed`, and passes any other error on.
            if let Some(is_compared) = note(&mut failed, &lineages[number], result)? {
                found.rebuilt += 1;
                found.compared += u64::from(is_compared);
            }
        }

        for (name, why) in failed {
            found.problems.push(if name.is_empty() { why } else { format!("{name:?}: {why}") });
        }
        Ok(found)
    }

    /// Rebuilds the state of one group, and checks its backup. Returns whether digests were
    /// compared, which is false for a Store without a digest.
    async fn rehearse_group(&self, lineage: &Lineage<'_>) -> Result<bool> {
        let state = self.replay(lineage).await?;
        if !state.store.restores_at_any_index() {
            let reason =
                "a running cluster cannot restore this Store: see Store::restores_at_any_index";
            return Err(Error::Invalid(reason.to_owned()));
        }

        self.report(format_args!("comparing {} with its backup", lineage.group.title()));
        self.compare_with_backup(lineage, state).await.map_err(|error| match error {
            Error::NotReady { .. } | Error::Overloaded { .. } | Error::ShuttingDown => error,
            other => Error::Invalid(format!("the backup of the state fails: {}", reason(other))),
        })
    }

    /// Writes a backup of the state, loads it into a second Store, and compares their digests.
    /// Returns whether the Store has a digest.
    async fn compare_with_backup(&self, lineage: &Lineage<'_>, state: Replayed) -> Result<bool> {
        let (state, rebuilt) = digest(state).await?;
        let position = Position { index: state.index, term: lineage.span.last.term };

        let (state, capture) = state.call(|store| Store::capture(store)).await?;
        let space = capture.size().unwrap_or(lineage.base.size).saturating_mul(SPACE_FACTOR);
        let scratch = Scratch::new(&self.member, &lineage.group.name, space).await?;
        let written = blocking(move || {
            // The whole state is dropped here, before the second Store takes its memory.
            let state = state;
            write_snapshot(
                &scratch.files,
                position,
                state.membership.clone(),
                capture,
                |_| Ok(()),
            )?;
            Ok((scratch.files.open_snapshot(position)?, scratch))
        });
        let (reader, scratch) = written.await?;

        let second = self.load_backup(scratch, reader, lineage.base.time).await?;
        let (_, loaded) = digest(second).await?;
        if loaded != rebuilt {
            let reason = "a Store that loads it has another digest, so its snapshot or its restore \
                loses a part of the state: fix the Store";
            return Err(Error::Invalid(reason.to_owned()));
        }
        Ok(loaded.is_some())
    }
}

/// Computes the digest of the state, if its Store has one, and hands the state back.
async fn digest(state: Replayed) -> Result<(Replayed, Option<u64>)> {
    let (state, view) = state.call(|store| async move { store.digest().await }.boxed()).await?;
    blocking(move || {
        let digest = view.map(|view| view.compute()).transpose();
        Ok((state, digest.map_err(|error| Error::Invalid(format!("it has no digest: {error}")))?))
    })
    .await
}
