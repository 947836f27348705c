//! The answers to commands that came with a key, for a Store whose state is in memory.
//!
//! [`IdempotentStore`] wraps the Store of a node. It is between the log and the Store, so all nodes remember the same
//! keys. It also tells the [`Feed`] what was applied. Invariant: whether a command is answered from memory follows
//! from the log alone, not from how entries are batched, nor from what the Store answers.

mod section;

use std::collections::{HashMap, VecDeque};
use std::hash::Hasher;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use super::feed::Feed;
use super::stream::{Capture, Snapshot};
use super::{Command, SnapshotCheck, Store, panic_text};
use crate::error::{Error, Result};
use crate::pb::{self, kept::Answer};
use crate::types::{Incarnation, Index};
use section::{EscapeMagic, read, scan, write};

/// How long a key is remembered, by the agreed time. In docs/guarantees.md.
const KEY_TTL: Duration = Duration::from_secs(24 * 3600);
/// If there are more keys, the oldest are forgotten earlier. In docs/guarantees.md.
const MAX_KEYS: usize = 500_000;
/// If the answers take more bytes, the oldest ones are dropped. Their keys stay. In docs/guarantees.md.
const MAX_REPLY_BYTES: u64 = 64 << 20;
/// From this protocol version on, the size of a key or an answer does not shorten the life of small ones. Replicas
/// must forget alike, so older entries follow the rules of release 0.2.
const V3: u32 = 3;
/// A longer key is remembered by its hash, and only longer answers are dropped. [`MAX_KEYS`] of this size take
/// 61 MiB. In docs/guarantees.md.
const SMALL_BYTES: usize = 128;
/// Below [`V3`], the oldest keys are forgotten if all take more bytes than this.
const MAX_KEY_BYTES: u64 = 64 << 20;
const KEY_REUSED: &str = "this key came before with another command, which was applied. If that was yours, read the \
    state; else use a new key";
const ANSWERS_UNUSABLE: &str = "the snapshot holds answers to commands with a key, which a Store that is durable by \
    itself cannot take over. With the earlier version of the program, wait until a day has passed since the last such \
    command, apply another command, and call Mailbox::snapshot_now on every node";
/// The mailbox tells the caller of it as [`Error::ReplyLost`].
pub(crate) const ANSWER_DROPPED: &str = "the command with this key was applied before, and its answer is no longer known: read the state";

/// The remembered keys, oldest first. Each has a number; the oldest has `first`.
#[derive(Debug, Default)]
struct IdempotencyCache {
    first: u64,
    kept: VecDeque<Arc<pb::Kept>>,
    by_key: HashMap<Bytes, u64>,
    key_bytes: u64,
    /// The size of all answers.
    bytes: u64,
    /// The size of those that are larger than [`SMALL_BYTES`].
    large_bytes: u64,
    /// The answers below this number were dropped, or are small.
    dropped: u64,
    /// Whether a command may have other bytes when it comes again.
    ignores_payload: bool,
}

impl IdempotencyCache {
    /// Forgets what is too old at the time of this command. It must see every entry: the agreed time can be set back,
    /// and the batches of replicas differ.
    fn expire(&mut self, command: &Command<'_>) {
        let Some(newest) = self.kept.back() else { return };
        let now = millis(command);
        if newest.time > now && command.context.protocol >= V3 {
            for kept in self.kept.iter_mut().rev().take_while(|kept| kept.time > now) {
                Arc::make_mut(kept).time = now;
            }
        }
        let oldest = now.saturating_sub(KEY_TTL.as_millis() as u64);
        while self.kept.front().is_some_and(|kept| kept.time < oldest) {
            self.evict_oldest();
        }
    }

    fn evict_oldest(&mut self) {
        if let Some(kept) = self.kept.pop_front() {
            self.release(reply_size(&kept));
            self.key_bytes -= kept.key.len() as u64;
            self.by_key.remove(&kept.key);
            self.first += 1;
        }
    }

    fn hold(&mut self, size: u64) {
        self.bytes += size;
        self.large_bytes += large(size);
    }

    fn release(&mut self, size: u64) {
        self.bytes -= size;
        self.large_bytes -= large(size);
    }

    fn push(&mut self, kept: pb::Kept, protocol: u32) -> u64 {
        let number = self.first + self.kept.len() as u64;
        self.hold(reply_size(&kept));
        self.key_bytes += kept.key.len() as u64;
        self.by_key.insert(kept.key.clone(), number);
        self.kept.push_back(Arc::new(kept));
        while self.kept.len() > MAX_KEYS || (protocol < V3 && self.key_bytes > MAX_KEY_BYTES) {
            self.evict_oldest();
        }
        number
    }

    fn at(&mut self, number: u64) -> Option<&mut Arc<pb::Kept>> {
        self.kept.get_mut(usize::try_from(number.checked_sub(self.first)?).ok()?)
    }

    /// Notes the answer to a command whose key was pushed before.
    fn record_reply(&mut self, number: u64, reply: &Result<Vec<u8>>, protocol: u32) {
        let answer = match reply {
            Ok(reply) => Answer::Reply(reply.clone().into()),
            Err(Error::Rejected(reason)) => Answer::Rejected(reason.clone()),
            // The node ends.
            Err(_) => return,
        };
        let Some(kept) = self.at(number) else { return };
        let filled = pb::Kept { answer: Some(answer), ..pb::Kept::clone(kept) };
        let size = reply_size(&filled);
        *kept = Arc::new(filled);
        self.hold(size);
        self.evict_replies(number, protocol >= V3);
    }

    /// Drops the oldest answers, but not this one, until the others fit.
    fn evict_replies(&mut self, newest: u64, keeps_small: bool) {
        self.dropped = self.dropped.max(self.first);
        let counted = |all: &Self| if keeps_small { all.large_bytes } else { all.bytes };
        while counted(self) > MAX_REPLY_BYTES && self.dropped < newest {
            let number = self.dropped;
            self.dropped += 1;
            let Some(kept) = self.at(number) else { return };
            let size = reply_size(kept);
            if large(size) > 0 || !keeps_small {
                *kept = Arc::new(pb::Kept { answer: None, ..pb::Kept::clone(kept) });
                self.release(size);
            }
        }
    }

    /// What is to be done with a command, at its place in the log. `begun`: the numbers and places of the keys that are
    /// new in its batch.
    fn classify(
        &mut self,
        command: &Command<'_>,
        key: &[u8],
        new_in_batch: &HashMap<u64, usize>,
    ) -> Source {
        let (time, check) = (millis(command), fingerprint(command.data));
        let ignores_payload = self.ignores_payload;
        // A long key may be known in either form, whatever the version of this entry.
        let hashed = (key.len() > SMALL_BYTES).then(|| hashed(key));
        let known = self.by_key.get(key).or_else(|| self.by_key.get(hashed.as_ref()?));
        match known.copied() {
            None => {
                let protocol = command.context.protocol;
                let key = hashed
                    .filter(|_| protocol >= V3)
                    .unwrap_or_else(|| Bytes::copy_from_slice(key));
                Source::Store(Some(
                    self.push(pb::Kept { key, time, check, answer: None }, protocol),
                ))
            }
            Some(number)
                if self.at(number).is_some_and(|kept| ignores_payload || kept.check == check) =>
            {
                // NB: a later command of the batch may make it too old.
                let same = new_in_batch.get(&number).copied().map(Source::SameBatch);
                same.unwrap_or_else(|| Source::Cached(self.answer(number)))
            }
            Some(_) => Source::Cached(Err(Error::rejected(KEY_REUSED))),
        }
    }

    fn answer(&mut self, number: u64) -> Result<Vec<u8>> {
        match self.at(number).and_then(|kept| kept.answer.as_ref()) {
            Some(Answer::Reply(reply)) => Ok(reply.to_vec()),
            Some(Answer::Rejected(reason)) => Err(Error::Rejected(reason.clone())),
            None => Err(Error::rejected(ANSWER_DROPPED)),
        }
    }
}

fn reply_size(kept: &pb::Kept) -> u64 {
    match &kept.answer {
        Some(Answer::Reply(reply)) => reply.len() as u64,
        Some(Answer::Rejected(reason)) => reason.len() as u64,
        None => 0,
    }
}

/// What an answer of this size adds to [`IdempotencyCache::large_bytes`].
fn large(size: u64) -> u64 {
    if size > SMALL_BYTES as u64 { size } else { 0 }
}

/// What is remembered of a long key. The prefix keeps it apart from a short key that is a caller's own hash.
fn hashed(key: &[u8]) -> Bytes {
    [&section::MAGIC[..], &Sha256::digest(key)[..]].concat().into()
}

/// NB: no CRC-32, which is the same for all commands that end with their own.
fn fingerprint(command: &[u8]) -> u64 {
    let mut hasher = fnv::FnvHasher::default();
    hasher.write(command);
    hasher.finish()
}

fn millis(command: &Command<'_>) -> u64 {
    let time = command.context.time.duration_since(SystemTime::UNIX_EPOCH);
    time.unwrap_or_default().as_millis() as u64
}

/// Where the answer to a command comes from.
enum Source {
    /// The Store applies it. The number is that of its key.
    Store(Option<u64>),
    /// It came before.
    Cached(Result<Vec<u8>>),
    /// It came before in the same batch, at this place.
    SameBatch(usize),
}

/// See the module documentation.
#[derive(Debug)]
pub(crate) struct IdempotentStore<S: ?Sized> {
    store: Box<S>,
    cache: IdempotencyCache,
    feed: FeedGuard,
    /// Whether the Store says that its state lives in memory. Some durable ones do so while they are empty.
    pub(crate) in_memory: Arc<AtomicBool>,
    pub(crate) oldest: Arc<OldestKey>,
}

/// The agreed time of the oldest remembered key, in milliseconds since 1970. 0: there is none.
#[derive(Debug, Default)]
pub(crate) struct OldestKey(AtomicU64);

impl OldestKey {
    /// Its age at this time. Zero without a key.
    pub(crate) fn age(&self, now: SystemTime) -> Duration {
        let time = Some(self.0.load(Ordering::Relaxed)).filter(|time| *time > 0);
        let now = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        time.map_or(Duration::ZERO, |time| now.saturating_sub(Duration::from_millis(time)))
    }
}

/// The commands of the entries that count as applied. After a failure, no part of its entry does.
fn whole_entries<'a, 'b>(
    batch: &'a [Command<'b>],
    replies: &[Result<Vec<u8>>],
) -> &'a [Command<'b>] {
    let failed = replies.iter().position(|r| !matches!(r, Ok(_) | Err(Error::Rejected(_))));
    match failed.and_then(|at| batch.get(at)) {
        Some(failed) => {
            batch.split_at(batch.partition_point(|c| c.context.index < failed.context.index)).0
        }
        None if replies.len() == batch.len() => batch,
        None => &[],
    }
}

/// The check for the snapshots that a [`IdempotentStore`] around this Store writes.
pub(crate) fn snapshot_check<S: Store>(store: &S) -> SnapshotCheck {
    match store.applied() {
        Some(_) => |snapshot| check_snapshot(snapshot, true, S::check_snapshot),
        None => |snapshot| check_snapshot(snapshot, false, S::check_snapshot),
    }
}

fn check_snapshot(snapshot: &mut Snapshot, is_durable: bool, state: SnapshotCheck) -> Result<()> {
    let mut has_answers = false;
    let bytes = snapshot.read_here(|body| scan(body, |_| has_answers = true))?;
    if is_durable && has_answers {
        return Err(Error::fatal(ANSWERS_UNUSABLE));
    }
    snapshot.exclude_prefix(bytes);
    catch_unwind(AssertUnwindSafe(|| state(snapshot))).unwrap_or_else(|panic| {
        Err(Error::fatal(format!("check_snapshot panicked: {}", panic_text(&*panic))))
    })?;
    snapshot.failure().map_or(Ok(()), |reason| Err(Error::fatal(reason)))
}

/// Closes the feed when the Store is dropped.
#[derive(Debug)]
struct FeedGuard(Arc<Feed>);

impl Drop for FeedGuard {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl<S: Store + ?Sized> IdempotentStore<S> {
    pub(crate) fn new(store: Box<S>, feed: Arc<Feed>) -> Self {
        let applied = store.applied();
        feed.restored(applied.unwrap_or(0));
        let cache = IdempotencyCache {
            ignores_payload: !store.repeats_are_equal(),
            ..IdempotencyCache::default()
        };
        Self {
            store,
            cache,
            feed: FeedGuard(feed),
            in_memory: Arc::new(applied.is_none().into()),
            oldest: Arc::default(),
        }
    }

    /// Publishes the oldest key, and whether the Store has turned out to be durable by itself.
    fn refresh(&self) {
        self.oldest.0.store(self.cache.kept.front().map_or(0, |kept| kept.time), Ordering::Relaxed);
        if self.in_memory.load(Ordering::Relaxed) && self.store.applied().is_some() {
            self.in_memory.store(false, Ordering::Relaxed);
        }
    }

    /// Applies commands of which some have a key. Notes the places of those that the Store has not seen.
    async fn apply_keyed(
        &mut self,
        batch: &[Command<'_>],
        repeated: &mut Vec<usize>,
    ) -> Vec<Result<Vec<u8>>> {
        let (mut sources, mut firsts) = (Vec::with_capacity(batch.len()), Vec::new());
        let mut new_in_batch = HashMap::new();
        for (position, command) in batch.iter().enumerate() {
            self.cache.expire(command);
            let source = match command.key {
                Some(key) => self.cache.classify(command, key, &new_in_batch),
                None => Source::Store(None),
            };
            match source {
                Source::Store(number) => {
                    firsts.push(Command { key: None, ..*command });
                    new_in_batch.extend(number.map(|number| (number, position)));
                }
                Source::Cached(_) | Source::SameBatch(_) => repeated.push(position),
            }
            sources.push(source);
        }
        let given = match firsts.is_empty() {
            true => Vec::new(),
            false => self.store.apply_commands(&firsts).await,
        };
        let mut given = given.into_iter();
        let mut replies = Vec::with_capacity(batch.len());
        for (source, command) in sources.into_iter().zip(batch) {
            let reply = match source {
                Source::Store(number) => {
                    let Some(reply) = given.next() else { return replies };
                    if let Some(number) = number {
                        self.cache.record_reply(number, &reply, command.context.protocol);
                    }
                    reply
                }
                Source::Cached(answer) => answer,
                Source::SameBatch(first) => match replies.get(first) {
                    Some(Ok(reply)) => Ok(Vec::clone(reply)),
                    Some(Err(Error::Rejected(reason))) => Err(Error::Rejected(reason.clone())),
                    // The node ends.
                    _ => return replies,
                },
            };
            replies.push(reply);
        }
        // NB: too many answers are an error of the Store, which the caller finds by their number.
        replies.extend(given);
        replies
    }
}

#[async_trait]
impl<S: Store + ?Sized> Store for IdempotentStore<S> {
    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        let mut repeated = Vec::new();
        let keyed = batch.iter().find(|c| c.key.is_some());
        let replies = match (keyed, keyed.and_then(|_| self.store.applied())) {
            (None, _) => self.store.apply_commands(batch).await,
            (Some(_), None) => self.apply_keyed(batch, &mut repeated).await,
            (Some(_), Some(_)) if self.store.remembers_answers() => {
                self.store.apply_commands(batch).await
            }
            // Others may remember them: this replica must not become different.
            (Some(command), Some(_)) => vec![Err(Error::StoreFailed {
                index: command.context.index,
                reason: "the command has a key, and this Store remembers no answers".to_owned(),
                remedy: "Start the version of the program whose Store does (Store::remembers_answers)",
            })],
        };
        if keyed.is_none() && !self.cache.kept.is_empty() {
            let entries = batch.chunk_by(|a, b| a.context.index == b.context.index);
            entries.filter_map(<[_]>::first).for_each(|command| self.cache.expire(command));
        }
        let whole = whole_entries(batch, &replies);
        if whole.len() == batch.len() {
            self.refresh();
        }
        self.feed.0.push(whole, &replies, &repeated);
        replies
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        self.store.query(query).await
    }

    async fn capture(&self) -> Result<Capture> {
        let capture = self.store.capture().await?;
        if self.cache.kept.is_empty() {
            return Ok(capture.wrap(0, |capture, out| {
                let mut out = EscapeMagic::new(out);
                capture.write_to(&mut out)?;
                Ok(out.finish()?)
            }));
        }
        let kept: Vec<_> = self.cache.kept.iter().cloned().collect();
        Ok(capture.wrap(self.cache.bytes + self.cache.key_bytes, move |capture, out| {
            write(&kept, out)?;
            capture.write_to(out)
        }))
    }

    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        let (kept, bytes) = snapshot.read_with(read).await?;
        if self.store.applied().is_some() && !kept.is_empty() {
            return Err(Error::fatal(ANSWERS_UNUSABLE));
        }
        snapshot.exclude_prefix(bytes);
        self.cache = IdempotencyCache {
            ignores_payload: self.cache.ignores_payload,
            ..IdempotencyCache::default()
        };
        for kept in kept {
            self.cache.push(kept, V3);
        }
        self.store.restore_from(snapshot).await?;
        self.refresh();
        self.feed.0.restored(snapshot.index());
        Ok(())
    }

    fn applied(&self) -> Option<Index> {
        self.store.applied()
    }

    async fn sync_through(&mut self, index: Index) -> Result<bool> {
        self.store.sync_through(index).await
    }

    fn restores_at_any_index(&self) -> bool {
        self.store.restores_at_any_index()
    }

    fn remembers_answers(&self) -> bool {
        self.store.remembers_answers()
    }

    async fn belongs_to(&mut self, directory: Incarnation) -> Result<()> {
        self.store.belongs_to(directory).await
    }

    fn blocks(&self) -> bool {
        self.store.blocks()
    }

    fn disk_path(&self) -> Option<std::path::PathBuf> {
        self.store.disk_path()
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
