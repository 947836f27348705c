//! Compares Stores by their digests, for the suite and the simulator.
//!
//! The bytes of a `StateMachine`'s replies and snapshots depend on the iteration order of its
//! `HashMap`s. [`Canonical`] replaces them with the first bytes that it has seen with the same
//! digest, so that every check can compare bytes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use async_trait::async_trait;

use super::text::shown_pair;
use crate::base::lock::lock;
use crate::error::{Error, Result};
use crate::store::digest::{DigestView, Internals, ReplyDigests};
use crate::store::journal::Journal;
use crate::store::stream::{Capture, Snapshot};
use crate::store::{Command, Store};
use crate::types::Index;
use crate::types::digest::mix_bytes;

/// A larger state is compared by its digest alone, and a failure does not show it. A run has
/// thousands of states.
const MAX_STATE_BYTES: usize = 64 << 10;

/// Whether this Store is the adapter of a `StateMachine` in memory.
pub(super) fn is_typed(store: &dyn Store) -> bool {
    store.internals().is_some() && store.applied().is_none()
}

/// Encodes a command as `Handle::propose` does.
#[cfg(feature = "typed")]
#[expect(clippy::panic, reason = "a test suite reports failures by panicking")]
pub(super) fn encoded<M: crate::state::typed::StateMachine>(command: &M::Command) -> Vec<u8> {
    crate::state::typed::encode_command::<M, crate::state::typed::MessagePack>(command)
        .unwrap_or_else(|reason| panic!("a drawn command cannot be encoded: {reason}"))
}

/// The first encoding of each reply and each state of a `StateMachine` in one run.
#[derive(Debug, Default)]
pub(super) struct Canonical {
    /// By log index and digest.
    replies: Mutex<BTreeMap<(Index, u64), Vec<u8>>>,
    /// By digest. None if the state is too large.
    states: Mutex<BTreeMap<u64, Option<Vec<u8>>>>,
}

impl Canonical {
    /// Applies a batch. The replies of any Store but a `StateMachine` are returned unchanged.
    pub(super) async fn apply(
        &self,
        store: &mut dyn Store,
        batch: &[Command<'_>],
    ) -> Vec<Result<Vec<u8>>> {
        if !(is_typed(store) && store.replies_are_comparable()) {
            return store.apply_commands(batch).await;
        }
        let mut replies = Vec::with_capacity(batch.len());
        // One command for each call, because a digest covers all replies of an entry.
        for command in batch.chunks(1) {
            let Some(reply) = store.apply_commands(command).await.pop() else { break };
            let digest = store.internals().and_then(|i| i.reply_digests().entries().last());
            match (reply, digest) {
                (Ok(bytes), Some((index, digest))) => {
                    let mut known = lock(&self.replies);
                    let first = known.entry((*index, digest.to_bits())).or_insert(bytes);
                    replies.push(Ok(first.clone()));
                }
                (reply @ (Ok(_) | Err(Error::Rejected(_))), _) => replies.push(reply),
                (Err(fatal), _) => {
                    replies.push(Err(fatal));
                    break;
                }
            }
        }
        replies
    }

    /// Computes the digest of a Store's state, if it has one. Keeps the state of a `StateMachine`
    /// for [`Self::difference`].
    pub(super) async fn digest(&self, store: &dyn Store) -> Result<Option<u64>> {
        let Some(digest) = digest_of(store).await? else { return Ok(None) };
        if is_typed(store) && !self.knows(digest) {
            let state = Some(store.snapshot().await?).filter(|s| s.len() <= MAX_STATE_BYTES);
            lock(&self.states).insert(digest, state);
        }
        Ok(Some(digest))
    }

    fn knows(&self, digest: u64) -> bool {
        lock(&self.states).contains_key(&digest)
    }

    fn state(&self, digest: u64) -> Option<Vec<u8>> {
        lock(&self.states).get(&digest).cloned().flatten()
    }

    /// Describes how two states differ. None if their digests are equal, or one has no digest.
    pub(super) fn difference(&self, expected: Option<u64>, found: Option<u64>) -> Option<String> {
        let (expected, found) = expected.zip(found).filter(|(a, b)| a != b)?;
        Some(match self.state(expected).zip(self.state(found)) {
            Some((expected, found)) => {
                let (expected, found) = shown_pair(&expected, &found);
                format!("the state has {found} instead of {expected}")
            }
            None if self.knows(found) => "the state differs, and is too large to show".to_owned(),
            None => format!(
                "the digest of the state is {found:016x} instead of {expected:016x}. If the states \
                 are equal, the digest is wrong and would raise false alarms: leave out what is \
                 local, such as the mark, and pass the items of a HashMap to \
                 StateHasher::unordered"
            ),
        })
    }
}

/// Computes the digest of a Store's state, if it has one.
pub(super) async fn digest_of(store: &dyn Store) -> Result<Option<u64>> {
    store.digest().await?.map(DigestView::compute).transpose().map_err(Error::Fatal)
}

/// The adapter of a `StateMachine`, with canonical replies. If the machine takes no queries, it
/// answers each with the whole state, as `Handle::read` shows it, so that the simulator can check
/// reads.
pub(super) struct CanonicalMachine {
    machine: Box<dyn Store>,
    canonical: Arc<Canonical>,
    /// Of the whole batch, which the machine gets in several calls.
    replies: ReplyDigests,
}

impl CanonicalMachine {
    pub(super) fn new(machine: Box<dyn Store>, canonical: Arc<Canonical>) -> Self {
        Self { machine, canonical, replies: ReplyDigests::default() }
    }
}

impl Internals for CanonicalMachine {
    fn schema(&self) -> u64 {
        0
    }

    fn reply_digests(&self) -> &ReplyDigests {
        &self.replies
    }

    fn dropped_fields(&self) -> Option<String> {
        None
    }

    fn next_wake(&self) -> Result<Option<SystemTime>> {
        self.machine.internals().map_or(Ok(None), Internals::next_wake)
    }

    /// The simulator has no change feed.
    fn journal(&self) -> &Journal {
        Journal::NONE
    }
}

#[async_trait]
impl Store for CanonicalMachine {
    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        let replies = self.canonical.apply(&mut *self.machine, batch).await;
        self.replies.clear();
        for (command, reply) in batch.iter().zip(&replies) {
            let content = reply.as_ref().ok().map(|reply| mix_bytes(0, reply));
            self.replies.add(command.context.index, content);
        }
        replies
    }

    fn internals(&self) -> Option<&dyn Internals> {
        Some(self)
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        match self.machine.query(query).await {
            Err(Error::Rejected(_)) => {}
            answer => return answer,
        }
        let digest = self.canonical.digest(&*self.machine).await?.unwrap_or(0);
        Ok(self.canonical.state(digest).unwrap_or_else(|| format!("digest {digest:016x}").into()))
    }

    async fn capture(&self) -> Result<Capture> {
        self.machine.capture().await
    }

    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.machine.restore_from(snapshot).await
    }

    async fn digest(&self) -> Result<Option<DigestView>> {
        self.canonical.digest(&*self.machine).await?;
        self.machine.digest().await
    }

    fn replies_are_comparable(&self) -> bool {
        self.machine.replies_are_comparable()
    }

    fn repeats_are_equal(&self) -> bool {
        self.machine.repeats_are_equal()
    }
}
