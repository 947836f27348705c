//! A [`Machine`] as the [`Store`] of a node, which passes bytes where the state machine has values.
//!
//! This file takes the locks and chooses the path. `entry` applies one entry, and `snapshot`
//! encodes the state.

use std::io::Read as _;
use std::time::SystemTime;

use async_trait::async_trait;
use bytes::Bytes;

use super::codec::{Subject, decode_as, strict};
use super::snapshot::{
    check_state, dropping, encode_state, split_writer, undecodable, write_state,
};
use super::unwritten;
use super::{Codec, Machine, StateMachine, aside, digest, extent, retries, schema};
use crate::base::large_buffer::LargeBuffer;
use crate::base::lock::lock;
use crate::error::{Error, Result};
use crate::store::digest::{
    CommandHasher, DigestView, EncodedState, IN_PLACE, Internals, ReplyDigests,
};
use crate::store::journal::Journal;
use crate::store::stream::{Capture, Snapshot};
use crate::store::{self, Store, consent};
use crate::types::digest::mix;

impl<M: StateMachine, C: Codec> Machine<M, C> {
    /// A clone that also shares what is known about the size of the state.
    fn with_extent(&self) -> Self {
        Self { extent: self.extent.clone(), ..self.clone() }
    }

    /// Calls `StateMachine::view`, which may copy a pointer for each entry.
    async fn view(&self) -> Result<Option<M>> {
        let shared = self.with_extent();
        let view = move || shared.read().map(|state| shared.extent.view(&state.machine));
        aside::run(self.extent.has_view(), view).await?
    }
}

#[async_trait]
impl<M: StateMachine, C: Codec> Store for Machine<M, C> {
    async fn apply_commands(&mut self, batch: &[store::Command<'_>]) -> Vec<Result<Vec<u8>>> {
        let mut replies = Vec::with_capacity(batch.len());
        self.replies.clear();
        self.journal.begin(batch.first().map(|first| first.context.index));

        let shared = self.state.clone();
        // After a long batch, let the waiting queries run before the lock is taken again.
        shared.readers.leave_gap().await;
        let mut writer = shared.readers.writer();
        for entry in batch.chunk_by(is_same_entry) {
            let mut resume = None;
            let failure = loop {
                let state = writer.lock(&shared.lock).await;
                let pause = match self.apply_entry(state, entry, resume, &mut replies) {
                    Ok(Some(pause)) => pause,
                    ended => break ended.err(),
                };
                if let Err(failure) = Box::pin(consent::ask(pause.dropping)).await {
                    break Some(failure);
                }
                resume = Some(pause.done);
            };
            if let Some(failure) = failure {
                replies.push(Err(failure));
                break;
            }
        }
        replies
    }

    async fn query(&self, _query: &[u8]) -> Result<Vec<u8>> {
        Err(Error::rejected(
            "this state machine is read with typed::Handle::read, not with queries",
        ))
    }

    async fn capture(&self) -> Result<Capture> {
        let writer = self.writer.get().copied();
        let view = self.view().await?;
        let backup = lock(&self.read()?.backup).take();
        // A view is a cheap copy from `StateMachine::view`. It is encoded later, while commands are
        // applied.
        if let Some(view) = view {
            return Ok(Capture::checked(None, move |out| {
                let encoded = encode_state::<M, C>(&view)?;
                drop(view);
                write_state::<M, C>(encoded, backup, writer, out)
            }));
        }

        // Without a view, the state is encoded under the lock. Only the check that the bytes decode
        // to the same state runs later.
        let is_large = !extent::is_tiny(&self.read()?.machine);
        let shared = self.with_extent();
        let encode = move || -> Result<_> {
            let state = shared.read()?;
            let encoded = encode_state::<M, C>(&state.machine).map_err(Error::fatal)?;
            shared.extent.set_size(&state.machine, encoded.first().len() as u64);
            Ok(encoded)
        };
        let encoded = aside::run(is_large, encode).await??;
        Ok(Capture::checked(Some(encoded.first().len() as u64), move |out| {
            write_state::<M, C>(encoded, backup, writer, out)
        }))
    }

    async fn digest(&self) -> Result<Option<DigestView>> {
        if let Some(view) = self.view().await? {
            return Ok(Some(DigestView::new(move |hasher| view.feed_digest(hasher))));
        }
        let is_large = !extent::is_tiny(&self.read()?.machine);
        let shared = self.clone();
        let terms = IN_PLACE.try_with(Clone::clone).ok();
        aside::run(is_large, move || digest::in_place(&shared.read()?.machine, terms).map(Some))
            .await?
    }

    fn replies_are_comparable(&self) -> bool {
        true
    }

    fn internals(&self) -> Option<&dyn Internals> {
        Some(self)
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        let capture = self.capture().await?;
        let is_large = capture.size().is_none_or(|size| size > extent::TINY);
        let write = move || -> Result<_> {
            let mut bytes = Vec::new();
            capture.write_to(&mut bytes)?;
            Ok(bytes)
        };
        aside::run(is_large, write).await?
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        self.replace(Bytes::copy_from_slice(snapshot), None, false).await
    }

    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        let bytes = LargeBuffer(snapshot.read_all().await?).share();
        self.replace(bytes, Some(snapshot.index()), !snapshot.is_of_replica()).await
    }

    fn check_snapshot(snapshot: &mut Snapshot) -> Result<()> {
        let mut bytes = Vec::new();
        snapshot.read_to_end(&mut bytes)?;
        let (writer, state) = split_writer(&bytes);
        let (_, dropped) = strict::decode_state::<M, C>(state).map_err(undecodable)?;
        snapshot.dropping = dropping(&dropped, snapshot.index(), writer);
        Ok(())
    }

    fn repeats_are_equal(&self) -> bool {
        false
    }

    fn frees_space(&self) -> fn(&[u8]) -> bool {
        |bytes| {
            decode_as::<M::Command, C>(Subject::Message, bytes).is_ok_and(|c| M::frees_space(&c))
        }
    }

    fn check(message: &[u8]) -> Result<()> {
        let decoded = strict::decode_whole::<M::Command, C>(message);
        decoded.map(drop).map_err(|reason| Error::Rejected(format!("not a command: {reason}")))
    }
}

impl<M: StateMachine, C: Codec> Internals for Machine<M, C> {
    fn schema(&self) -> u64 {
        mix(schema::of::<M>(), schema::of::<M::Reply>())
    }

    fn reply_digests(&self) -> &ReplyDigests {
        &self.replies
    }

    fn dropped_fields(&self) -> Option<String> {
        (!self.dropped.is_empty()).then(|| self.dropped.to_string())
    }

    fn set_writer(&self, version: u32) {
        self.writer.get_or_init(|| version);
    }

    fn has_unwritten_field(&self) -> bool {
        let Some(state) = self.read().ok().filter(|state| extent::is_tiny(&state.machine)) else {
            return false;
        };
        let checked = encode_state::<M, C>(&state.machine).and_then(check_state::<M, C>);
        checked.is_err_and(|reason| unwritten::is_cause_of(&reason))
    }

    fn encoded(&self, limit: u64) -> Option<EncodedState> {
        let state = self.read().ok().filter(|state| extent::may_fit(&state.machine, limit))?;
        let encoded = encode_state::<M, C>(&state.machine).ok();
        drop(state);
        let small = encoded.filter(|encoded| encoded.first().len() as u64 <= limit)?;
        let bytes = check_state::<M, C>(small).ok()?.bytes;
        let encoded = EncodedState { types: schema::of::<M>(), bytes };
        // Otherwise the next program would take a flaw of the encoding for a change.
        self.equals(&encoded)?.then_some(encoded)
    }

    fn equals(&self, other: &EncodedState) -> Option<bool> {
        if other.types != schema::of::<M>() {
            return None;
        }
        let (other, _) = strict::decode_state::<M, C>(&other.bytes).ok()?;
        let hash = |state: &M| digest::in_place(state, None).ok()?.compute().ok();
        Some(hash(&self.read().ok()?.machine)? == hash(&other)?)
    }

    fn next_wake(&self) -> Result<Option<SystemTime>> {
        Ok(self.read()?.deadline())
    }

    fn journal(&self) -> &Journal {
        &self.journal
    }

    #[cfg(feature = "archive")]
    fn claim(&self) -> bool {
        self.state.claimed.set(()).is_ok()
    }

    #[cfg(feature = "archive")]
    fn typed_handle(&self, mailbox: &dyn std::any::Any) -> Option<Box<dyn std::any::Any>> {
        Some(Box::new(self.handle(mailbox.downcast_ref().cloned()?)))
    }

    fn command_hasher(&self) -> Option<CommandHasher> {
        if M::REFUSES_REUSED_KEYS { Some(retries::hasher::<M, C>()) } else { None }
    }

    fn is_slow_to_read(&self) -> bool {
        self.read().is_ok_and(|state| self.extent.is_slow(&state.machine))
    }
}

#[inline]
fn is_same_entry(a: &store::Command<'_>, b: &store::Command<'_>) -> bool {
    a.context.index == b.context.index
}
