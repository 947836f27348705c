//! A `StateMachine` as a Store that answers its [`Queries`], for the suite and the simulator.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;

use crate::base::lock::lock;
use crate::base::rng::Rng;
use crate::error::Result;
use crate::state::typed::{Codec, Machine, MessagePack, Queries};
use crate::store::digest::{DigestView, Internals};
use crate::store::stream::{Capture, Snapshot};
use crate::store::{Command, Store};

/// The first encoding of each answer, by its digest. All replicas of a check share it, so that the
/// order of a `HashMap` in an answer is no difference.
pub(super) type Answers = Arc<Mutex<BTreeMap<u64, Vec<u8>>>>;

/// Does what its [`Machine`] does, which itself rejects every query.
pub(super) struct Answering<M> {
    machine: Machine<M>,
    answers: Answers,
}

impl<M: Queries> Answering<M> {
    pub(super) fn new(state: M, answers: &Answers) -> Self {
        Self { machine: Machine::new(state), answers: answers.clone() }
    }
}

/// Turns a function that draws queries into one that draws their bytes.
#[expect(clippy::panic, reason = "a test suite reports failures by panicking")]
pub(super) fn encoding<M: Queries>(
    mut query: impl FnMut(&mut Rng) -> M::Query,
) -> impl FnMut(&mut Rng) -> Vec<u8> {
    move |rng| {
        MessagePack::encode(&query(rng))
            .unwrap_or_else(|reason| panic!("a drawn query cannot be encoded: {reason}"))
    }
}

#[async_trait]
impl<M: Queries> Store for Answering<M> {
    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        let (answer, digest) = self.machine.answer_encoded(query)?;
        Ok(lock(&self.answers).entry(digest).or_insert(answer).clone())
    }

    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        self.machine.apply_commands(batch).await
    }

    async fn capture(&self) -> Result<Capture> {
        self.machine.capture().await
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        self.machine.snapshot().await
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        self.machine.restore(snapshot).await
    }

    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.machine.restore_from(snapshot).await
    }

    async fn digest(&self) -> Result<Option<DigestView>> {
        self.machine.digest().await
    }

    fn internals(&self) -> Option<&dyn Internals> {
        self.machine.internals()
    }

    fn replies_are_comparable(&self) -> bool {
        self.machine.replies_are_comparable()
    }

    fn repeats_are_equal(&self) -> bool {
        self.machine.repeats_are_equal()
    }

    fn frees_space(&self) -> fn(&[u8]) -> bool {
        self.machine.frees_space()
    }

    fn check(message: &[u8]) -> Result<()> {
        Machine::<M>::check(message)
    }

    fn check_snapshot(snapshot: &mut Snapshot) -> Result<()> {
        Machine::<M>::check_snapshot(snapshot)
    }
}
