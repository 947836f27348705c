//! Reads the objects of one cluster, and checks each before it is used.
//!
//! The archiver and every call of `History` begin with `Objects::load`. It reads the newest
//! *ledger*, which describes the history up to the start of the open chapter. It then applies the
//! *segments* of that chapter, one for each round of the archiver. The result is a `Current`.
//!
//! `Invalid` means damage: an object is missing, fails its checksum, or stays unreadable while
//! others can be read. `NotReady` means that the destination fails.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use futures::{FutureExt, StreamExt, stream};
use prost::Message;

use super::destination::{CONCURRENCY, Objects};
use super::format::{self, Base, Contents, Entries, Entry, Id, LEDGERS, Ledger, Place, Segment};
use crate::error::{Error, Result};

/// The first request for the head of a segment reads this many bytes. A longer one takes a second request.
const FIRST_READ: u64 = 16 << 10;
/// [`Objects::load_with_data`] keeps at most this many bytes, in equal shares for the segments.
const MAX_DATA: u64 = 64 << 20;
/// After a failure, an object is read in slices of this size, so that a timeout on a slow link does
/// not count as damage.
const SLICE: u64 = 256 << 10;
/// If an object cannot be read, another one is read as a *control*, to see that the destination
/// works. This many objects of each folder are tried before the whole destination counts as
/// failing.
const CONTROLS: usize = 2;

/// Why an object cannot be used.
enum Failure {
    /// Damage that may only be this node's, as with a missing permission.
    Unreadable(String),
    Failed(Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl Failure {
    fn into_error(self) -> Error {
        match self {
            Self::Unreadable(damage) => Error::Invalid(damage),
            Self::Failed(error) => error,
        }
    }
}

/// The history of one cluster, up to its last segment.
#[derive(Default)]
pub(super) struct Current {
    pub(super) ledger: Ledger,
    /// The places of the pieces of the chapter that has not ended.
    pub(super) contents: Contents,
    /// The number of segments in that chapter.
    pub(super) segments: u64,
    /// The object at which the history ends early, because that object is missing or damaged.
    pub(super) damage: Option<String>,
    /// The damage of an object that it has skipped, and that another node may be able to read.
    pub(super) unreadable: Option<String>,
    /// The highest number of a chapter, also of one whose ledger is lost.
    pub(super) number: u64,
    /// The first bytes of its segments, by name, if they were asked for. They are not checked yet.
    pub(super) data: BTreeMap<String, Bytes>,
}

impl Current {
    /// Returns the text of the damage, so that the load can go on without that object. Also records
    /// it if only this node may be unable to read the object. Fails if the whole destination does.
    fn skip(&mut self, failure: Failure) -> Result<String> {
        match failure {
            Failure::Unreadable(damage) => Ok(self.unreadable.insert(damage).clone()),
            Failure::Failed(Error::Invalid(damage)) => Ok(damage),
            Failure::Failed(error) => Err(error),
        }
    }
}

impl Place {
    pub(super) fn end(&self) -> u64 {
        self.offset.saturating_add(self.piece.size)
    }

    /// The checked data of the piece, out of the bytes of its segment from `start` on.
    pub(super) fn data(&self, path: &str, bytes: &Bytes, start: u64) -> Result<Bytes> {
        let at = |offset: u64| offset.saturating_sub(start).min(bytes.len() as u64) as usize;
        let data = bytes.slice(at(self.offset)..at(self.end()));
        format::check(path, &data, self.piece.crc32).map(|()| data)
    }
}

impl Objects {
    pub(super) async fn ledgers(&self) -> Result<BTreeSet<Id>> {
        Ok(self.list(LEDGERS).await?.iter().filter_map(|name| Id::parse(name)).collect())
    }

    /// The history is empty if the cluster has written nothing.
    pub(super) async fn load(&self) -> Result<Current> {
        self.reload(Current::default()).await
    }

    /// As [`Objects::load`], but it does not read again what an earlier result has.
    pub(super) async fn reload(&self, known: Current) -> Result<Current> {
        self.load_after(known, 0).await
    }

    /// As [`Objects::load`], for a caller that will need the commands of the last chapter too.
    pub(super) async fn load_with_data(&self) -> Result<Current> {
        self.load_after(Current::default(), MAX_DATA).await
    }

    /// Reads the newest intact ledger and its segments. Keeps up to `max_data` bytes of their data.
    async fn load_after(&self, known: Current, max_data: u64) -> Result<Current> {
        let mut current = Current::default();
        // The newest folder of segments names a ledger too, so the loss of that ledger is noticed.
        // The folders are listed first: a ledger is written before its segments, so the list of
        // ledgers then has it, unless it is lost.
        let chapters = self.list(format::SEGMENTS).await?;
        let mut ledgers = self.ledgers().await?;
        ledgers.extend(chapters.iter().filter_map(|name| Id::parse(name)).max());
        current.number = ledgers.iter().map(|id| id.number).max().unwrap_or(0);

        // The chapter is still the same, so only its new segments must be read.
        if known.damage.is_none() && ledgers.last() == Some(&known.ledger.id) {
            return self.add_segments(Current { number: current.number, ..known }, max_data).await;
        }

        for id in ledgers.into_iter().rev() {
            match self.head(&id.ledger(), u64::MAX).await {
                Ok((ledger, ..)) => {
                    return self.add_segments(Current { ledger, ..current }, max_data).await;
                }
                Err(failure) => {
                    let damage = current.skip(failure)?;
                    current.damage.get_or_insert(damage);
                }
            }
        }
        Ok(current)
    }

    /// Applies the segments of the open chapter that `current` lacks, up to the first damaged one.
    async fn add_segments(&self, mut current: Current, max_data: u64) -> Result<Current> {
        let id = current.ledger.id;
        let names = self.list(&id.segments()).await?;
        let prefix = format!("{id}_");
        let numbers =
            names.iter().filter_map(|name| name.strip_prefix(&prefix)?.parse::<u64>().ok());
        // The count comes from the highest number, so a missing segment is noticed as damage.
        let count = numbers.max().map_or(0, |last| last.saturating_add(1));
        let share = max_data / count.max(1);

        let read = |number| async move { self.head::<Segment>(&id.segment(number), share).await };
        let mut segments = stream::iter(current.segments..count).map(read).buffered(CONCURRENCY);
        while let Some(read) = segments.next().await {
            let (segment, length, bytes) = match read {
                Ok(head) => head,
                Err(failure) => {
                    let damage = current.skip(failure)?;
                    return Ok(Current { damage: Some(damage), ..current });
                }
            };

            current.ledger.add(&segment);
            current.contents.add(current.segments, &segment.pieces, length);
            if bytes.len() as u64 <= share {
                current.data.insert(id.segment(current.segments), bytes);
            }
            current.segments += 1;
        }
        Ok(current)
    }

    /// Reads the record at the start of an object. Returns it, the length of its frame, and the
    /// bytes that were read. Those include the first `ahead` bytes, if the object has that many.
    async fn head<T: Message + Default>(
        &self,
        name: &str,
        ahead: u64,
    ) -> Result<(T, u64, Bytes), Failure> {
        let first = ahead.max(FIRST_READ);
        let mut bytes = self.try_read(name, 0..first).await?;
        let length = format::frame_len(&bytes).unwrap_or(0);
        if length > first {
            bytes = self.try_read(name, 0..length).await?;
        }
        Ok((format::unframe(&self.path(name), &bytes)?, length, bytes))
    }

    /// The record that an object consists of, and its size.
    pub(super) async fn record<T: Message + Default>(&self, name: &str) -> Result<(T, u64)> {
        let bytes = self.read(name, 0..u64::MAX).await?;
        Ok((format::unframe(&self.path(name), &bytes)?, bytes.len() as u64))
    }

    pub(super) async fn part(&self, base: &Base, number: usize) -> Result<Bytes> {
        let name = base.id.part(number, base.parts[number]);
        let bytes = self.read(&name, 0..u64::MAX).await?;
        format::check(&self.path(&name), &bytes, base.parts[number]).map(|()| bytes)
    }

    pub(super) async fn entries(&self, chapter: Id, place: Place) -> Result<Vec<Entry>> {
        let name = chapter.segment(place.segment);
        let path = self.path(&name);
        let bytes = self.read(&name, place.offset..place.end()).await?;
        let entries = Entries::decode(place.data(&path, &bytes, place.offset)?);
        Ok(entries.map_err(|error| format::damaged(&path, error))?.entries)
    }

    /// Checks a segment, and those of these places that are in it. Returns its size.
    pub(super) async fn segment(&self, chapter: Id, number: u64, places: &[Place]) -> Result<u64> {
        let name = chapter.segment(number);
        let path = self.path(&name);
        let bytes = self.read(&name, 0..u64::MAX).await?;
        format::unframe::<Segment>(&path, &bytes)?;
        for place in places.iter().filter(|place| place.segment == number) {
            place.data(&path, &bytes, 0)?;
        }
        Ok(bytes.len() as u64)
    }

    /// As [`Objects::get`], but an object that stays unreadable counts as damaged. To tell that
    /// from an outage, it reads a control, then the object again with all retries, and then the
    /// control again. Only if both reads of the control succeed is the failure damage.
    pub(super) async fn read(&self, name: &str, range: Range<u64>) -> Result<Bytes> {
        self.try_read(name, range).await.map_err(Failure::into_error)
    }

    async fn try_read(&self, name: &str, range: Range<u64>) -> Result<Bytes, Failure> {
        let first = self.get(name, range.clone()).await.map_err(Failure::Failed);
        if !matches!(first, Err(Failure::Failed(Error::NotReady { .. }))) {
            return first;
        }

        let Ok(Some(control)) = self.readable_beside(name).boxed().await else { return first };
        let second = self.patient().read_slices(name, range).boxed().await;
        let Err(Error::NotReady { reason, .. }) = second else {
            return second.map_err(Failure::Failed);
        };

        match self.get(&control, 0..1).await {
            Ok(_) => {
                let reason = format!("it stays unreadable, while others can be read ({reason})");
                Err(Failure::Unreadable(format::reason(format::damaged(&self.path(name), reason))))
            }
            Err(_) => Err(Error::not_ready(reason).into()),
        }
    }

    async fn read_slices(&self, name: &str, mut range: Range<u64>) -> Result<Bytes> {
        let mut all = Vec::new();
        while !range.is_empty() {
            let end = range.end.min(range.start.saturating_add(SLICE));
            let slice = self.get(name, range.start..end).await?;
            all.extend_from_slice(&slice);
            if (slice.len() as u64) < SLICE {
                break;
            }
            range.start = end;
        }
        Ok(all.into())
    }

    /// Another object that can be read now. The newest are tried, which are the last to expire or
    /// to move to cold storage.
    async fn readable_beside(&self, name: &str) -> Result<Option<String>> {
        for folder in [LEDGERS, format::BASES] {
            let mut others = BTreeSet::new();
            for other in self.list(folder).await? {
                let id = Id::parse(&other).or_else(|| Id::of_numbered(&other));
                others.extend(id.map(|id| (id.time, format!("{folder}/{other}"))));
            }
            others.retain(|(_, other)| other != name);
            for (_, other) in others.into_iter().rev().take(CONTROLS) {
                if self.get(&other, 0..1).await.is_ok() {
                    return Ok(Some(other));
                }
            }
        }
        Ok(None)
    }
}
