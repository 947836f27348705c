//! A Store with registers that have compare-and-set, lists that grow, and a counter.
//!
//! Each of its answers ends with a digest of everything that was applied before. So two replicas
//! that differ anywhere give different answers at once (I5).

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use crate::base::lock::lock;
use crate::base::rng::Rng;
use crate::error::{Error, Result};
use crate::store::digest::DigestView;
use crate::store::durable::{Durable, DurableStore, Mark};
use crate::store::stream::{BoxError, Capture, Snapshot};
use crate::store::{Command, Store};
use crate::testing::sim::plan::{Knob, Plan};
use crate::testing::sim::subject::{Act, DIGEST, Op, Subject, as_on_a_node, mix};
use crate::types::NodeId;

/// This Store and its workload, in memory or durable as the plan says.
pub(in crate::testing::sim) fn mixed(plan: &Plan) -> Subject {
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
        command: Box::new(move |rng, op| draw_op(rng, keys, op).encode()),
        query: Box::new(move |rng, _| vec![rng.below(3) as u8, rng.below(keys) as u8]),
        mixed: true,
        is_own: true,
        in_memory: lag == 0,
        canonical: Arc::default(),
    }
}

fn draw_op(rng: &mut Rng, keys: u64, id: u64) -> Op {
    let act = match rng.below(10) {
        0..3 => Act::Put(1 + rng.below(5)),
        3..6 => Act::CompareAndSet { old: rng.below(6), new: 1 + rng.below(5) },
        6 => Act::Delete,
        7 | 8 => Act::Append(id),
        _ => Act::Add(1 + rng.below(3)),
    };
    Op { id, key: rng.below(keys) as u8, act }
}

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
