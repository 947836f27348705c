//! Stores that differ, fail, hang and restore slowly on command, and the truth about each of them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::sleep;

use crate::base::lock::lock;
use crate::error::{Error, Result};
use crate::groups::{Replica, StoreFactory};
use crate::storage::log::shared::GroupId;
use crate::store::digest::DigestView;
use crate::store::stream::Capture;
use crate::store::{Command, Store, apply_each};
use crate::types::{Index, NodeId};

pub(in super::super) const KIND: &str = "sample";

/// How a state is wrong; 0 if it is right. The replies show an odd one, and only the digest and
/// queries an even one.
pub(super) type Taint = u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Fails,
    Hangs,
}

/// The truth about one replica. It outlasts a restart, as a database would.
#[derive(Clone, Debug, Default)]
pub(super) struct Truth {
    pub(super) dir: PathBuf,
    pub(super) taint: Taint,
    pub(super) fault: Option<Fault>,
    /// The serial number of the last snapshot of another replica that it has restored.
    pub(super) restored: Option<u64>,
    pub(super) has_failed_to_restore: bool,
}

impl Truth {
    pub(super) fn is_sound(&self) -> bool {
        self.taint == 0 && self.fault.is_none()
    }
}

/// How the Stores of a node restore the snapshot of another replica.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Restores {
    pub(super) time: Duration,
    pub(super) fails: bool,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) replicas: BTreeMap<(GroupId, NodeId), Truth>,
    pub(super) restores: BTreeMap<NodeId, Restores>,
    /// Every Store fails at these commands.
    pub(super) poison: BTreeSet<u64>,
    /// The entries in which a Store has met such a command.
    pub(super) poisoned_entries: BTreeSet<Index>,
    /// The commands that some Store has applied.
    pub(super) applied: BTreeSet<u64>,
    /// The replicas that have restored the snapshot of another, as they were before, and the new taint.
    pub(super) overwritten: Vec<(GroupId, NodeId, Truth, Taint)>,
    /// The directory of the replica that has taken each snapshot.
    snapshots: Vec<PathBuf>,
}

/// Clones share the state.
#[derive(Clone, Debug, Default)]
pub(in super::super) struct Lab(Arc<Mutex<State>>);

impl Lab {
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }

    pub(in super::super) fn factory(&self, node: NodeId) -> impl StoreFactory {
        Factory { lab: self.clone(), node }
    }
}

pub(super) fn encode(numbers: &[u64]) -> Vec<u8> {
    numbers.iter().flat_map(|number| number.to_le_bytes()).collect()
}

pub(super) fn decode<const N: usize>(bytes: &[u8]) -> [u64; N] {
    std::array::from_fn(|at| u64::from_le_bytes(bytes.as_chunks().0[at]))
}

struct Factory {
    lab: Lab,
    node: NodeId,
}

#[async_trait]
impl StoreFactory for Factory {
    type Store = Sample;

    async fn open(&self, replica: &Replica) -> Result<Sample> {
        let (key, dir) = ((replica.id(), self.node), replica.dir().to_owned());
        let mut state = self.lab.state();
        let truth = state.replicas.entry(key).or_default();
        if truth.dir != dir {
            *truth = Truth { dir: dir.clone(), ..Truth::default() };
        }
        if truth.fault == Some(Fault::Fails) {
            return Err(Error::fatal("its data is damaged"));
        }
        Ok(Sample { lab: self.lab.clone(), key, dir, count: 0 })
    }
}

/// Counts its commands. A reply, and the answer to a query, is the count and a taint.
struct Sample {
    lab: Lab,
    key: (GroupId, NodeId),
    dir: PathBuf,
    count: u64,
}

impl Sample {
    /// The default once a later replica has taken the place of this one.
    fn truth(&self) -> Truth {
        let known = self.lab.state().replicas.get(&self.key).cloned();
        known.filter(|truth| truth.dir == self.dir).unwrap_or_default()
    }
}

#[async_trait]
impl Store for Sample {
    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        for command in batch {
            let [number] = decode(command.data);
            let mut state = self.lab.state();
            if state.poison.contains(&number) {
                state.poisoned_entries.insert(command.context.index);
            }
        }
        apply_each(self, batch).await
    }

    async fn apply(&mut self, command: &[u8]) -> Result<Vec<u8>> {
        while self.truth().fault == Some(Fault::Hangs) {
            sleep(Duration::from_millis(200)).await;
        }
        let (Truth { taint, fault, .. }, [number]) = (self.truth(), decode(command));
        let is_poison = self.lab.state().poison.contains(&number);
        if is_poison {
            // So some replicas still run, and retry their calls, when others have failed.
            sleep(Duration::from_millis(self.key.1 % 3 * 700)).await;
        }
        if fault.is_some() || is_poison {
            return Err(Error::fatal("it fails"));
        }
        self.lab.state().applied.insert(number);
        self.count += 1;
        Ok(encode(&[self.count, taint * (taint % 2)]))
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(encode(&[self.count, self.truth().taint]))
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        let taint = self.truth().taint;
        let snapshots = &mut self.lab.state().snapshots;
        snapshots.push(self.dir.clone());
        Ok(encode(&[self.count, taint, snapshots.len() as u64 - 1]))
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        let ([count, taint, serial], before) = (decode(snapshot), self.truth());
        self.count = count;
        let is_own = self.lab.state().snapshots[serial as usize] == self.dir;
        if is_own || before.restored == Some(serial) {
            return Ok(());
        }
        let how = self.lab.state().restores.get(&self.key.1).copied().unwrap_or_default();
        sleep(how.time).await;
        let state = &mut *self.lab.state();
        let truth = state.replicas.get_mut(&self.key).filter(|truth| truth.dir == self.dir);
        let Some(truth) = truth else { return Ok(()) };
        truth.has_failed_to_restore = how.fails;
        if how.fails {
            return Err(Error::fatal("it cannot restore"));
        }
        // The snapshot covers the command at which it hung, so nothing could show that fault now.
        truth.fault.take_if(|fault| *fault == Fault::Hangs);
        (truth.taint, truth.restored) = (taint, Some(serial));
        state.overwritten.push((self.key.0, self.key.1, before, taint));
        Ok(())
    }

    async fn digest(&self) -> Result<Option<DigestView>> {
        Ok(Some(Capture::from(self.query(&[]).await?).into()))
    }

    fn replies_are_comparable(&self) -> bool {
        true
    }
}
