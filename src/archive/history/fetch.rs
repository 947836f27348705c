//! Reads and checks all that the lineages of a restore need, and keeps it in a spool for the
//! replays.
//!
//! A *lineage* is the base (backup) of one group and the pieces (runs of entries) after it. One
//! segment holds pieces of many groups, so replaying group by group would download it many times. A
//! restore or a rehearsal therefore first calls `fetch`, which copies the bases, and then chapter
//! by chapter the pieces, to the *spool*, a local file.
//!
//! Invariants:
//! - It makes one request for each object, however many groups have a piece in it.
//! - It holds the list of one chapter in memory, and a few objects.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::{FutureExt, StreamExt, stream};

use super::Reading;
use super::lineage::{self, Lineage};
use super::replay::SPACE_FACTOR;
use super::scratch::Scratch;
use super::spool::{Extent, Run, Spool};
use crate::archive::destination::CONCURRENCY;
use crate::archive::format::{self, Base, Id, Place};
use crate::error::{Error, Result};

/// Why groups cannot be restored, by their names.
pub(super) type Failed<'a> = BTreeMap<&'a str, String>;

/// The pieces that are wanted from one segment, each with the position of its lineage in the list
/// of lineages.
type Wanted = Vec<(usize, Place)>;

impl Reading {
    /// Returns the lineages that can be replayed, and for each other group the reason why it
    /// cannot. If a base is damaged, an older base takes its place.
    pub(super) async fn fetch<'a>(
        &self,
        mut lineages: Vec<Lineage<'a>>,
    ) -> Result<(Vec<Lineage<'a>>, Failed<'a>)> {
        let mut failed = Failed::new();
        for lineage in &lineages {
            note(&mut failed, lineage, self.member.program.version(&lineage.group.name))?;
        }
        lineages.retain(|lineage| !failed.contains_key(&*lineage.group.name));

        let Some(largest) = lineages.iter().max_by_key(|lineage| lineage.base.size) else {
            return Ok((lineages, failed));
        };
        // The spool must leave enough disk space for the replay of the largest base.
        let space = largest.base.size.saturating_mul(SPACE_FACTOR);
        let scratch = Scratch::new(&self.member, &largest.group.name, space).await?;
        let reserve = self.member.root()?.replica.config.disk_reserve;
        let spool = Spool::create(scratch, space.saturating_add(reserve)).await?;

        let mut lineages = self.fetch_bases(&spool, &lineages, &mut failed).await?;
        for number in 0..=self.current.ledger.chapters.len() {
            let chapter = lineage::link_chapter(self, &mut lineages, number).await?;
            self.fetch_chapter(&spool, chapter, &mut lineages, &mut failed).await?;
            lineages.retain(|lineage| !failed.contains_key(&*lineage.group.name));
        }

        for lineage in &lineages {
            note(&mut failed, lineage, self.check_fit(lineage))?;
        }
        lineages.retain(|lineage| !failed.contains_key(&*lineage.group.name));
        Ok((lineages, failed))
    }

    /// Checks the base of each lineage, and copies it to the spool. Returns the lineages that have
    /// one.
    async fn fetch_bases<'a>(
        &self,
        spool: &Arc<Spool>,
        lineages: &[Lineage<'a>],
        failed: &mut Failed<'a>,
    ) -> Result<Vec<Lineage<'a>>> {
        let fetch = |number: usize| {
            self.fetch_base(spool, lineages[number].clone()).map(move |result| (number, result))
        };
        // Unordered, so that the pause after a throttled request does not hold up the others.
        let mut results = stream::iter(0..lineages.len()).map(fetch).buffer_unordered(CONCURRENCY);
        let mut checked = BTreeMap::new();
        while let Some((number, result)) = results.next().await {
            checked.insert(number, note(failed, &lineages[number], result)?);
            self.report(format_args!("checking base {} of {}", checked.len(), lineages.len()));
        }
        Ok(checked.into_values().flatten().collect())
    }

    /// Falls back to another base for as long as the base of the lineage is damaged.
    async fn fetch_base<'a>(
        &self,
        spool: &Arc<Spool>,
        mut lineage: Lineage<'a>,
    ) -> Result<Lineage<'a>> {
        loop {
            match self.fetch_parts(spool, lineage.base).await {
                Err(damage @ Error::Invalid(_)) => {
                    lineage = lineage.with_other_base(self).ok_or(damage)?
                }
                parts => {
                    lineage.copies.parts = parts?;
                    lineage.copies.spool = Some(spool.clone());
                    return Ok(lineage);
                }
            }
        }
    }

    async fn fetch_parts(&self, spool: &Arc<Spool>, base: &Base) -> Result<Vec<Extent>> {
        let mut copies = Vec::new();
        for number in 0..base.parts.len() {
            if number > 0 {
                self.report(format_args!("checking a base: part {number} of {}", base.parts.len()));
            }
            // Bases take at most half of the spool's room, because copies of pieces save more
            // requests. Reading a base again takes one request per 4 MiB, and reading pieces again
            // takes one for each, however small.
            let part = self.part(base, number).await?;
            copies.extend(spool.append(vec![part], spool.room / 2).await?);
        }
        Ok(copies)
    }

    /// Moves the places of the lineages, which are all in this chapter, to the spool.
    async fn fetch_chapter<'a>(
        &self,
        spool: &Arc<Spool>,
        chapter: Id,
        lineages: &mut [Lineage<'a>],
        failed: &mut Failed<'a>,
    ) -> Result<()> {
        let mut segments = BTreeMap::<u64, Wanted>::new();
        for (number, lineage) in lineages.iter_mut().enumerate() {
            for (_, place) in std::mem::take(&mut lineage.places) {
                segments.entry(place.segment).or_default().push((number, place));
            }
        }

        let fetch = |(segment, wanted): (u64, Wanted)| async move {
            (self.fetch_segment(chapter, segment, &wanted).await, segment, wanted)
        };
        let mut results = stream::iter(segments).map(fetch).buffered(CONCURRENCY);
        let mut runs = BTreeMap::<usize, Run>::new();
        while let Some((pieces, segment, wanted)) = results.next().await {
            self.report(format_args!(
                "checking commands: chapter {} of {}, segment {segment}",
                chapter.number, self.current.ledger.id.number
            ));

            let mut data = Vec::new();
            for ((number, _), piece) in wanted.iter().zip(pieces?) {
                let piece = self.checked(piece, None, chapter.number);
                // A damaged piece fails its group, and keeps its position in `data` with no bytes.
                data.push(note(failed, &lineages[*number], piece)?.unwrap_or_default());
            }
            let copies = spool.append(data, spool.room).await?;
            for ((number, place), copy) in wanted.into_iter().zip(copies) {
                let previous = lineages[number].copies.last_run;
                let run = runs.entry(number).or_insert(Run { previous, chapter, ..Run::default() });
                run.places.push(place);
                run.copies.push(copy);
            }
        }

        // The lists of places are written without a limit, because no other copy of them is kept.
        let frames = runs.values().map(format::frame).collect();
        let extents = spool.append(frames, u64::MAX).await?;
        for (number, extent) in runs.into_keys().zip(extents) {
            lineages[number].copies.last_run = extent;
        }
        Ok(())
    }

    /// Returns the data of each piece, or its damage.
    async fn fetch_segment(
        &self,
        chapter: Id,
        segment: u64,
        wanted: &[(usize, Place)],
    ) -> Result<Vec<Result<Bytes>>> {
        let name = chapter.segment(segment);
        let start = wanted.iter().map(|(_, place)| place.offset).min().unwrap_or(0);
        let end = wanted.iter().map(|(_, place)| place.end()).max().unwrap_or(0);
        // The load of the history may have kept the bytes of this segment.
        let known = self.current.data.get(&name).filter(|bytes| bytes.len() as u64 >= end);
        let read = match known {
            Some(bytes) => Ok(bytes.slice(start as usize..)),
            None => self.objects.read(&name, start..end).await,
        };

        if let Err(Error::Invalid(damage)) = &read {
            return Ok(wanted.iter().map(|_| Err(Error::Invalid(damage.clone()))).collect());
        }
        let bytes = read?;
        let path = self.objects.path(&name);
        Ok(wanted.iter().map(|(_, place)| place.data(&path, &bytes, start)).collect())
    }
}

/// Records an `Invalid` as the reason why this group cannot be restored. Returns any other error.
pub(super) fn note<'a, T>(
    failed: &mut Failed<'a>,
    lineage: &Lineage<'a>,
    result: Result<T>,
) -> Result<Option<T>> {
    let Err(Error::Invalid(why)) = result else { return result.map(Some) };
    failed.entry(&lineage.group.name).or_insert(why);
    Ok(None)
}
