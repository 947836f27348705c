//! The Store under test, with the commands and queries for it.
//!
//! [`Subject`] is for any Store. [`Op`] is a command of the simulator's own one, which some checks
//! decode.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::late::WakeReplies;
use crate::base::rng::Rng;
#[cfg(feature = "typed")]
use crate::state::typed::{Machine, Queries, StateMachine};
use crate::store::Store;
use crate::store::idempotency::IdempotentStore;
use crate::testing::canonical::{Canonical, CanonicalMachine, is_typed};
#[cfg(feature = "typed")]
use crate::testing::queries::{Answering, Answers, encoding};
use crate::testing::text::{note_command, note_state_machine};
use crate::types::NodeId;

/// Creates the Store of a machine at its start. `wiped` means that the disk is new, so a durable
/// Store must be empty, too. Machine 0 is the reference replica.
type Make = Box<dyn Fn(NodeId, bool) -> Box<dyn Store> + Send>;
/// Generates the bytes of the operation with this number.
type Draw = Box<dyn FnMut(&mut Rng, u64) -> Vec<u8> + Send>;

/// A Store and its workload.
pub struct Subject {
    pub(super) make: Make,
    pub(super) command: Draw,
    pub(super) query: Draw,
    /// Whether this is the simulator's own Store, whose answers can also be checked without
    /// indices.
    pub(super) mixed: bool,
    /// Whether this is one of the simulator's own Stores, which test the library and not a user's
    /// code.
    pub(super) is_own: bool,
    /// Whether the user has declared that the state is in memory.
    pub(super) in_memory: bool,
    pub(super) canonical: Arc<Canonical>,
}

impl fmt::Debug for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subject").finish_non_exhaustive()
    }
}

impl Subject {
    /// A [`StateMachine`]. `make` creates its initial state, and `command` draws a command. Reads
    /// see the whole state. States and replies are compared by their digests.
    ///
    /// For another codec, pass a [`Machine`] to [`Subject::new`], with any query.
    #[cfg(feature = "typed")]
    pub fn typed<M: StateMachine>(
        make: impl Fn() -> M + Send + 'static,
        mut command: impl FnMut(&mut Rng) -> M::Command + Send + 'static,
    ) -> Self {
        let command = move |rng: &mut Rng| crate::testing::canonical::encoded::<M>(&command(rng));
        Self::new(move || Machine::<M>::new(make()), command, |_| b"the state".to_vec())
    }

    /// As [`Subject::typed`], but a read is one of the [`Queries`] that `query` draws. Its answer is
    /// compared like a reply.
    #[cfg(feature = "typed")]
    pub fn typed_queries<M: Queries>(
        make: impl Fn() -> M + Send + 'static,
        mut command: impl FnMut(&mut Rng) -> M::Command + Send + 'static,
        query: impl FnMut(&mut Rng) -> M::Query + Send + 'static,
    ) -> Self {
        let answers = Answers::default();
        let command = move |rng: &mut Rng| crate::testing::canonical::encoded::<M>(&command(rng));
        Self::new(move || Answering::new(make(), &answers), command, encoding::<M>(query))
    }

    /// A Store in memory. `make` creates an empty one, which is then filled from snapshot and log.
    /// `command` and `query` draw the bytes that clients send.
    pub fn new<S: Store>(
        make: impl Fn() -> S + Send + 'static,
        command: impl FnMut(&mut Rng) -> Vec<u8> + Send + 'static,
        query: impl FnMut(&mut Rng) -> Vec<u8> + Send + 'static,
    ) -> Self {
        Self { in_memory: true, ..Self::durable(move |_, _| make(), command, query) }
    }

    /// A durable Store, whose `Store::applied` returns Some. `open` returns the Store of a machine
    /// as its disk would hold it after a crash, or an empty one if `wiped` is set. Machine 0 is a
    /// replica for comparisons, and is always opened with `wiped`.
    ///
    /// If its `remembers_answers` is true, writes get idempotency keys in every plan. It must
    /// remember a key for at least a minute of agreed time.
    pub fn durable<S: Store>(
        open: impl Fn(NodeId, bool) -> S + Send + 'static,
        mut command: impl FnMut(&mut Rng) -> Vec<u8> + Send + 'static,
        mut query: impl FnMut(&mut Rng) -> Vec<u8> + Send + 'static,
    ) -> Self {
        let canonical = Arc::<Canonical>::default();
        let shared = canonical.clone();
        let make = move |id, wiped| {
            let store = open(id, wiped);
            if !is_typed(&store) {
                return as_on_a_node(store);
            }
            note_state_machine();
            let machine = Box::new(WakeReplies(Box::new(store)));
            as_on_a_node(CanonicalMachine::new(machine, shared.clone()))
        };
        let command = move |rng: &mut Rng, _| {
            let command = command(rng);
            note_command(&command);
            command
        };
        Self {
            make: Box::new(make),
            command: Box::new(command),
            query: Box::new(move |rng, _| query(rng)),
            mixed: false,
            is_own: false,
            in_memory: false,
            canonical,
        }
    }
}

/// Wraps a Store as a real node does, for idempotency keys and the digests of replies.
pub(super) fn as_on_a_node<S: Store>(store: S) -> Box<dyn Store> {
    Box::new(IdempotentStore::new(Box::new(store), Arc::default()))
}

/// A command of the mixed workload. `id` makes every command different.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Op {
    pub(super) id: u64,
    pub(super) key: u8,
    pub(super) act: Act,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) enum Act {
    Put(u64),
    CompareAndSet { old: u64, new: u64 },
    Delete,
    Append(u64),
    Add(u64),
}

impl Op {
    pub(super) fn encode(&self) -> Vec<u8> {
        bincode::serialize(self).expect("invariant: plain numbers serialise")
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        bincode::deserialize(bytes).ok()
    }
}

/// Mixes bytes into a digest (FNV-1a).
pub(super) fn mix(mut digest: u64, bytes: &[u8]) -> u64 {
    for byte in bytes {
        digest = (digest ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
    }
    digest
}

pub(super) const DIGEST: u64 = 0xcbf2_9ce4_8422_2325;
