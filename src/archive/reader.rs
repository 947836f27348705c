//! Reads the objects of one cluster, and checks each before it is used.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures::{StreamExt, stream};
use prost::Message;

use super::destination::{CONCURRENCY, Objects};
use super::format::{self, Base, Contents, Entries, Entry, Id, LEDGERS, Ledger, Place, Segment};
use crate::error::{Error, Result};

/// The first request for a record reads this many bytes. A longer one takes a second request.
const FIRST_READ: u64 = 16 << 10;

/// The history of one cluster, up to its last segment.
#[derive(Default)]
pub(super) struct Current {
    pub(super) ledger: Ledger,
    /// Of the chapter that has not ended.
    pub(super) contents: Contents,
    pub(super) segments: u64,
    /// The object at which it ends early, because that is missing or damaged.
    pub(super) damage: Option<String>,
    /// The highest number of a chapter, also of one whose ledger is lost.
    pub(super) number: u64,
}

impl Objects {
    pub(super) async fn ledgers(&self) -> Result<BTreeSet<Id>> {
        Ok(self.list(LEDGERS).await?.iter().filter_map(|name| Id::parse(name)).collect())
    }

    /// The history is empty if the cluster has written nothing.
    pub(super) async fn load(&self) -> Result<Current> {
        let mut current = Current::default();
        // Listed first, because a ledger is written before its segments.
        let chapters = self.list(format::SEGMENTS).await?;
        let mut ledgers = self.ledgers().await?;
        ledgers.extend(chapters.iter().filter_map(|name| Id::parse(name)).max());
        current.number = ledgers.iter().map(|id| id.number).max().unwrap_or(0);
        for id in ledgers.into_iter().rev() {
            match self.record(&id.ledger()).await {
                Ok((ledger, _)) => return self.add_segments(Current { ledger, ..current }).await,
                Err(Error::Invalid(damage)) => _ = current.damage.get_or_insert(damage),
                Err(error) => return Err(error),
            }
        }
        Ok(current)
    }

    async fn add_segments(&self, mut current: Current) -> Result<Current> {
        let id = current.ledger.id;
        let (names, prefix) = (self.list(&id.segments()).await?, format!("{id}_"));
        let numbers =
            names.iter().filter_map(|name| name.strip_prefix(&prefix)?.parse::<u64>().ok());
        let count = numbers.max().map_or(0, |last| last.saturating_add(1));
        let read = |number| async move { self.record::<Segment>(&id.segment(number)).await };
        let mut segments = stream::iter(0..count).map(read).buffered(CONCURRENCY);
        while let Some(read) = segments.next().await {
            let (segment, length) = match read {
                Err(Error::Invalid(damage)) => {
                    return Ok(Current { damage: Some(damage), ..current });
                }
                read => read?,
            };
            current.ledger.add(&segment);
            current.contents.add(current.segments, &segment.pieces, length);
            current.segments += 1;
        }
        Ok(current)
    }

    /// The record at the start of an object, and the length of its frame.
    pub(super) async fn record<T: Message + Default>(&self, name: &str) -> Result<(T, u64)> {
        let mut bytes = self.get(name, 0..FIRST_READ).await?;
        let length = format::frame_len(&bytes).unwrap_or(0);
        if length > FIRST_READ {
            bytes = self.get(name, 0..length).await?;
        }
        Ok((format::unframe(&self.path(name), &bytes)?, length))
    }

    pub(super) async fn part(&self, base: &Base, number: usize) -> Result<Bytes> {
        let name = base.id.part(number, base.parts[number]);
        let bytes = self.get(&name, 0..u64::MAX).await?;
        format::check(&self.path(&name), &bytes, base.parts[number]).map(|()| bytes)
    }

    pub(super) async fn entries(&self, chapter: Id, place: Place) -> Result<Vec<Entry>> {
        let (Place { piece, offset, .. }, name) = (place, chapter.segment(place.segment));
        let bytes = self.get(&name, offset..offset.saturating_add(piece.size)).await?;
        format::check(&self.path(&name), &bytes, piece.crc32)?;
        Ok(Entries::decode(bytes).map_err(|e| format::damaged(&self.path(&name), e))?.entries)
    }
}
