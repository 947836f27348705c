//! The Store under test, with the commands and queries for it.
//!
//! [`Subject`] is for any Store. [`mixed`] is the simulator's own one, with registers that have
//! compare-and-set, lists that grow, and a counter. Each of its answers ends with a digest of
//! everything that was applied before. So two replicas that differ anywhere give different answers
//! at once (I5).

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::late::WakeReplies;
use super::plan::{Knob, Plan};
use crate::base::lock::lock;
use crate::base::rng::Rng;
use crate::error::{Error, Result};
#[cfg(feature = "typed")]
use crate::state::typed::{Machine, StateMachine};
use crate::store::digest::DigestView;
use crate::store::durable::{Durable, DurableStore, Mark};
use crate::store::idempotency::IdempotentStore;
use crate::store::stream::{BoxError, Capture, Snapshot};
use crate::store::{Command, Store};
use crate::testing::canonical::{Canonical, CanonicalMachine, is_typed};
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
fn as_on_a_node<S: Store>(store: S) -> Box<dyn Store> {
    Box::new(IdempotentStore::new(Box::new(store), Arc::default()))
}

/// The simulator's own Store and workload for a plan.
pub(super) fn mixed(plan: &Plan) -> Subject {
    let lag = plan.get(Knob::DurableStore);
    let syncs = plan.get(Knob::Syncs) > 0;
    let keys = plan.get(Knob::Keys).max(1);
    let disks: Arc<Mutex<BTreeMap<NodeId, Image>>> = Arc::default();
    let make = move |id: NodeId, wiped: bool| -> Box<dyn Store> {
        if lag == 0 {
            return as_on_a_node(Mixed::default());
        }
        if wiped {
            lock(&disks).remove(&id);
        }
        let image = lock(&disks).get(&id).cloned().unwrap_or_default();
        let disk = Disk { image, disks: disks.clone(), id, lag, syncs, batches: 0 };
        as_on_a_node(Durable::new(disk).expect("invariant: it is in memory"))
    };
    Subject {
        make: Box::new(make),
        command: Box::new(move |rng, op| Op::draw(rng, keys, op).encode()),
        query: Box::new(move |rng, _| vec![rng.below(3) as u8, rng.below(keys) as u8]),
        mixed: true,
        is_own: true,
        in_memory: lag == 0,
        canonical: Arc::default(),
    }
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
    fn draw(rng: &mut Rng, keys: u64, id: u64) -> Self {
        let act = match rng.below(10) {
            0..3 => Act::Put(1 + rng.below(5)),
            3..6 => Act::CompareAndSet { old: rng.below(6), new: 1 + rng.below(5) },
            6 => Act::Delete,
            7 | 8 => Act::Append(id),
            _ => Act::Add(1 + rng.below(3)),
        };
        Self { id, key: rng.below(keys) as u8, act }
    }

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

/// The state machine of the mixed workload.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Mixed {
    registers: BTreeMap<u8, u64>,
    lists: BTreeMap<u8, Vec<u64>>,
    counter: u64,
    digest: u64,
}

impl Mixed {
    fn apply_op(&mut self, bytes: &[u8]) -> Result<Vec<u8>> {
        let Some(op) = Op::decode(bytes) else { return Err(Error::rejected("no command")) };
        self.digest = mix(self.digest ^ DIGEST, bytes);
        let value = match op.act {
            Act::Put(v) => self.registers.insert(op.key, v).unwrap_or(0),
            Act::CompareAndSet { old, new } => {
                let found = self.registers.get(&op.key).copied().unwrap_or(0);
                if found == old {
                    self.registers.insert(op.key, new);
                }
                found
            }
            Act::Delete => match self.registers.remove(&op.key) {
                Some(v) => v,
                None => return Err(Error::rejected(format!("nothing at {}", op.key))),
            },
            Act::Append(v) => {
                let list = self.lists.entry(op.key).or_default();
                list.push(v);
                list.len() as u64
            }
            Act::Add(n) => {
                self.counter += n;
                self.counter
            }
        };
        Ok([value.to_le_bytes(), self.digest.to_le_bytes()].concat())
    }

    fn ask(&self, query: &[u8]) -> Vec<u8> {
        let key = query.get(1).copied().unwrap_or(0);
        match query.first() {
            Some(0) => self.registers.get(&key).copied().unwrap_or(0).to_le_bytes().to_vec(),
            Some(1) => {
                let list = self.lists.get(&key).map_or(&[][..], Vec::as_slice);
                list.iter().flat_map(|v| v.to_le_bytes()).collect()
            }
            _ => self.counter.to_le_bytes().to_vec(),
        }
    }
}

#[async_trait]
impl Store for Mixed {
    async fn apply(&mut self, message: &[u8]) -> Result<Vec<u8>> {
        self.apply_op(message)
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        Ok(self.ask(query))
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(bincode::serialize(self)?)
    }

    async fn digest(&self) -> Result<Option<DigestView>> {
        Ok(Some(self.capture().await?.into()))
    }

    fn replies_are_comparable(&self) -> bool {
        true
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        *self =
            bincode::deserialize(snapshot).map_err(|e| Error::fatal(std::io::Error::other(e)))?;
        Ok(())
    }
}

/// The disk of a durable Store. State, answers and mark are one atomic write.
#[derive(Clone, Debug, Default)]
struct Image {
    state: Mixed,
    /// The answers to commands with a key.
    answers: BTreeMap<Vec<u8>, Result<Vec<u8>, String>>,
    mark: Option<Mark>,
}

/// The same state machine with a disk of its own, which it syncs once in `lag` batches. After a
/// crash, the mark is the one of the last sync.
#[derive(Debug)]
struct Disk {
    image: Image,
    disks: Arc<Mutex<BTreeMap<NodeId, Image>>>,
    id: NodeId,
    lag: u64,
    /// Whether it also syncs when it is asked to.
    syncs: bool,
    batches: u64,
}

impl Disk {
    fn flush(&self) {
        lock(&self.disks).insert(self.id, self.image.clone());
    }
}

impl DurableStore for Disk {
    fn allows_split_entries(&self) -> bool {
        true
    }

    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        Ok(self.image.mark)
    }

    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        let mut answers = Vec::new();
        for command in batch {
            let answer = match command.key.and_then(|key| self.image.answers.get(key)) {
                Some(known) => known.clone(),
                None => match self.image.state.apply_op(command.data) {
                    Err(Error::Rejected(reason)) => Err(reason),
                    answer => Ok(answer?),
                },
            };
            self.image.answers.extend(command.key.map(|key| (key.to_vec(), answer.clone())));
            answers.push(answer);
        }
        self.image.mark = Some(mark);
        self.batches += 1;
        if self.batches.is_multiple_of(self.lag) {
            self.flush();
        }
        Ok(answers)
    }

    fn query(&self, query: &[u8]) -> Result<Vec<u8>, BoxError> {
        Ok(self.image.state.ask(query))
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        let view = (self.image.state.clone(), self.image.answers.clone());
        Ok(Capture::new(move |out| Ok(bincode::serialize_into(out, &view)?)))
    }

    fn digest(&self) -> Result<Option<DigestView>, BoxError> {
        Ok(Some(self.capture()?.into()))
    }

    fn replies_are_comparable(&self) -> bool {
        true
    }

    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        let (state, answers) = bincode::deserialize_from(snapshot)?;
        self.image = Image { state, answers, mark: Some(mark) };
        if !self.syncs {
            self.flush();
        }
        Ok(())
    }

    fn sync_through(&mut self, mark: Mark) -> Result<bool, BoxError> {
        if self.syncs {
            self.image.mark = Some(mark);
            self.flush();
        }
        Ok(self.syncs)
    }

    fn remembers_answers(&self) -> bool {
        true
    }
}
