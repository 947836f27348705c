//! Idempotency keys: applies a command once per key, for a Store whose state is in memory.
//!
//! [`IdempotentStore`] wraps the user's Store. It sees commands in log order, so every replica
//! caches the same keys. It also passes applied commands to the [`Feed`]. Invariant: whether a
//! command is a duplicate depends only on the log, not on how entries are batched or on the Store's
//! replies.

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
use crate::error::legacy::ANSWER_DROPPED;
use crate::error::{Error, Result};
use crate::pb::{self, kept::Answer};
use crate::types::{Incarnation, Index};
use section::{EscapeMagic, read, scan, write};

/// Lifetime of a key, in agreed time. Documented in docs/guarantees.md.
const KEY_TTL: Duration = Duration::from_secs(24 * 3600);
/// Above this many keys, the oldest are evicted early. Documented in docs/guarantees.md.
const MAX_KEYS: usize = 500_000;
/// Above this total size, the oldest replies are evicted; their keys stay. Documented in
/// docs/guarantees.md.
const MAX_REPLY_BYTES: u64 = 64 << 20;
/// From this protocol version on, large keys and replies no longer evict small ones. All replicas
/// must evict alike, so entries of version 2 keep the old rules.
const V3: u32 = 3;
/// Longer keys are stored as hashes, and only longer replies are evicted. [`MAX_KEYS`] of this size
/// take 61 MiB. Documented in docs/guarantees.md.
const SMALL_BYTES: usize = 128;
/// Below [`V3`], the oldest keys are evicted when all keys together exceed this size.
const MAX_KEY_BYTES: u64 = 64 << 20;
const KEY_REUSED: &str = "this idempotency key came before with another command, which was applied. \
    If that command was yours, read the state; otherwise use a new key";
const ANSWERS_UNUSABLE: &str = "the snapshot contains cached replies for idempotency keys, which a \
    Store that persists its own state cannot take over. Run the previous version of the program, \
    wait until a day has passed since the last command with a key, apply another command, and call \
    Mailbox::snapshot_now on every node";

/// The cached keys and their replies, oldest first. Records are numbered consecutively from
/// `first`.
#[derive(Debug, Default)]
struct IdempotencyCache {
    first: u64,
    kept: VecDeque<Arc<pb::Kept>>,
    by_key: HashMap<Bytes, u64>,
    key_bytes: u64,
    /// Total size of the cached replies.
    bytes: u64,
    /// Total size of the replies that are larger than [`SMALL_BYTES`].
    large_bytes: u64,
    /// Eviction cursor: the replies of records below this number are evicted or small.
    dropped: u64,
    /// Whether a retry may have other bytes than the first command with its key.
    ignores_payload: bool,
}

impl IdempotencyCache {
    fn new(ignores_payload: bool) -> Self {
        Self { ignores_payload, ..Self::default() }
    }

    /// Evicts the keys that have expired at the time of `command`. Call it for every entry, not
    /// once per batch: the agreed time can be set back, and replicas batch differently.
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

    /// Stores the reply in the record that [`Self::classify`] created for its key.
    fn record_reply(&mut self, number: u64, reply: &Result<Vec<u8>>, protocol: u32) {
        let answer = match reply {
            Ok(reply) => Answer::Reply(reply.clone().into()),
            Err(Error::Rejected(reason)) => Answer::Rejected(reason.clone()),
            // A fatal error: the node is stopping.
            Err(_) => return,
        };
        let Some(kept) = self.at(number) else { return };
        let filled = pb::Kept { answer: Some(answer), ..pb::Kept::clone(kept) };
        let size = reply_size(&filled);
        *kept = Arc::new(filled);
        self.hold(size);
        self.evict_replies(number, protocol >= V3);
    }

    /// Evicts the oldest replies, but never that of `newest`, until the size limit is met.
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

    /// Decides whether a command is new or a duplicate, and records its key if it is new.
    /// `new_in_batch` maps the record numbers of keys first seen in this batch to their positions
    /// in it.
    fn classify(
        &mut self,
        command: &Command<'_>,
        key: &[u8],
        new_in_batch: &HashMap<u64, usize>,
    ) -> Source {
        let (time, check) = (millis(command), fingerprint(command.data));
        let ignores_payload = self.ignores_payload;
        // A long key may be cached as it is or as a hash, depending on the protocol version of the
        // entry that first had it, so look up both.
        let hashed = (key.len() > SMALL_BYTES).then(|| hashed(key));
        let known = self.by_key.get(key).or_else(|| self.by_key.get(hashed.as_ref()?));
        let Some(&number) = known else {
            let protocol = command.context.protocol;
            let key =
                hashed.filter(|_| protocol >= V3).unwrap_or_else(|| Bytes::copy_from_slice(key));
            let number = self.push(pb::Kept { key, time, check, answer: None }, protocol);
            return Source::Store(Some(number));
        };
        if !self.at(number).is_some_and(|kept| ignores_payload || kept.check == check) {
            return Source::Cached(Err(Error::rejected(KEY_REUSED)));
        }
        // Copy the reply now: a later command of the batch may evict the record.
        let same = new_in_batch.get(&number).copied().map(Source::SameBatch);
        same.unwrap_or_else(|| Source::Cached(self.answer(number)))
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

/// How much a reply of this size adds to [`IdempotencyCache::large_bytes`].
fn large(size: u64) -> u64 {
    if size > SMALL_BYTES as u64 { size } else { 0 }
}

/// The stored form of a long key. The prefix distinguishes it from a short key that is the caller's
/// own hash.
fn hashed(key: &[u8]) -> Bytes {
    [&section::MAGIC[..], &Sha256::digest(key)[..]].concat().into()
}

/// Hashes a command, to detect a reused key. CRC-32 would give the same value for all commands that
/// end with their own CRC-32.
fn fingerprint(command: &[u8]) -> u64 {
    let mut hasher = fnv::FnvHasher::default();
    hasher.write(command);
    hasher.finish()
}

fn millis(command: &Command<'_>) -> u64 {
    let time = command.context.time.duration_since(SystemTime::UNIX_EPOCH);
    time.unwrap_or_default().as_millis() as u64
}

/// Where the reply to a command comes from.
enum Source {
    /// A new command, which the Store applies. Holds the record number of its key, if it has one.
    Store(Option<u64>),
    /// The key is known: the cached reply, or a rejection if the key was reused.
    Cached(Result<Vec<u8>>),
    /// A duplicate of the command at this position in the same batch.
    SameBatch(usize),
}

/// Wraps the user's Store: filters out duplicates by idempotency key, and publishes to the change
/// feed.
#[derive(Debug)]
pub(crate) struct IdempotentStore<S: ?Sized> {
    store: Box<S>,
    cache: IdempotencyCache,
    feed: FeedGuard,
    /// Whether [`Store::applied`] has only returned `None` so far. Some durable Stores return
    /// `None` while they are empty.
    pub(crate) in_memory: Arc<AtomicBool>,
    pub(crate) oldest: Arc<OldestKey>,
}

/// The agreed time of the oldest remembered key, in milliseconds since 1970. 0: there is none.
#[derive(Debug, Default)]
pub(crate) struct OldestKey(AtomicU64);

impl OldestKey {
    /// The age of the oldest key at `now`, or zero if there is none.
    pub(crate) fn age(&self, now: SystemTime) -> Duration {
        let time = Some(self.0.load(Ordering::Relaxed)).filter(|time| *time > 0);
        let now = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        time.map_or(Duration::ZERO, |time| now.saturating_sub(Duration::from_millis(time)))
    }
}

/// Returns the prefix of `batch` whose log entries were applied completely. If a command failed
/// fatally, all commands of its entry are left out.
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

/// Returns the function that validates the snapshots of an [`IdempotentStore`] around `store`.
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
        let cache = IdempotencyCache::new(!store.repeats_are_equal());
        let in_memory = Arc::new(applied.is_none().into());
        Self { store, cache, feed: FeedGuard(feed), in_memory, oldest: Arc::default() }
    }

    /// Publishes the time of the oldest key, and whether the Store has turned out to persist its
    /// own state.
    fn refresh(&self) {
        self.oldest.0.store(self.cache.kept.front().map_or(0, |kept| kept.time), Ordering::Relaxed);
        if self.in_memory.load(Ordering::Relaxed) && self.store.applied().is_some() {
            self.in_memory.store(false, Ordering::Relaxed);
        }
    }

    /// Applies a batch that contains keys. Appends the positions of the duplicates to `repeated`.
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
                    // A fatal error: the node is stopping.
                    _ => return replies,
                },
            };
            replies.push(reply);
        }
        // If the Store returned too many replies, keep the extra ones: the caller detects that bug
        // by counting them.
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
            // This Store does not support keys. Other replicas may skip the command as a duplicate,
            // so stop rather than diverge.
            (Some(command), Some(_)) => vec![Err(Error::StoreFailed {
                index: command.context.index,
                reason: "the command has an idempotency key, which this Store does not support"
                    .to_owned(),
                remedy: "Start a version of the program whose Store::remembers_answers returns true",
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
        self.cache = IdempotencyCache::new(self.cache.ignores_payload);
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
