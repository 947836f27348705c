//! One process with a shared log, and the comparison of that log with its model.

use std::path::Path;
use std::sync::Arc;

use super::model::{Call, Model};
use crate::base::rng::Rng;
use crate::error::StorageError;
use crate::storage::log::shared::{Loaded, SharedLog};
use crate::storage::log::wal::{Wal, WalOptions};
use crate::storage::log::{LogStorage, ReadBack, Recovered};
use crate::testing::crash_states::script::identity;
use crate::testing::vfs::FaultyVfs;
use crate::types::Index;

pub(crate) const DIR: &str = "/data/log";

/// A log, and what it has acknowledged.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) vfs: FaultyVfs,
    pub(crate) wal: Wal,
    pub(crate) model: Model,
}

impl Run {
    /// Reads the log, and changes nothing. The model is what was found.
    pub(crate) fn load(vfs: &FaultyVfs, segment_size: u64) -> Result<Self, StorageError> {
        let options = WalOptions { segment_size, prepare_ahead: false };
        let mut wal = Wal::open(Arc::new(vfs.clone()), Path::new(DIR), options)?.for_groups();
        let own = Recovered { identity: None, dropped_tail: None, ..wal.load()? };
        let model = observe(&mut wal, own)?;
        Ok(Self { vfs: vfs.clone(), wal, model })
    }

    /// Reads the log and writes its identity, as a start does.
    pub(crate) fn start(vfs: &FaultyVfs, segment_size: u64) -> Result<Self, StorageError> {
        let mut run = Self::load(vfs, segment_size)?;
        run.wal.identify(&identity(1))?;
        Ok(run)
    }

    /// Makes a call. The model follows if it succeeds.
    pub(crate) fn call(&mut self, call: &Call) -> Result<(), StorageError> {
        match call {
            Call::Append(own, records) => self.wal.append_all(own, records)?,
            Call::Compact(through) => self.wal.compact(*through)?,
            Call::Erase => {
                self.wal.erase();
                self.wal.carry()?;
            }
            Call::Carry => drop(self.wal.carry()?),
        }
        self.model.call(call, |_| {});
        Ok(())
    }

    /// Makes so many random calls.
    pub(crate) fn walk(&mut self, rng: &mut Rng, calls: u64) -> Result<(), String> {
        for _ in 0..calls {
            let call = self.model.random_call(rng);
            // Early erasures would keep the log too small to carry by itself.
            if matches!(call, Call::Erase) && self.wal.usage().carried == 0 {
                continue;
            }
            self.call(&call).map_err(|e| format!("{e}, in {call:?}"))?;
        }
        Ok(())
    }

    /// The states that a crash during this call may leave.
    pub(super) fn allowed(&self, call: &Call) -> Vec<Model> {
        let mut states = vec![self.model.clone()];
        self.model.clone().call(call, |state| states.push(state.clone()));
        states
    }

    /// What the open log returns now.
    pub(super) fn observe(&mut self) -> Result<Model, StorageError> {
        let own = &self.model.own;
        let read = self.wal.read_back(own.compacted.index + 1);
        let entries = read.map_or(Ok(Vec::new()), |read| read())?;
        observe(&mut self.wal, Recovered { entries, ..own.clone() })
    }

    /// Compares the open log with the model.
    pub(crate) fn verify(&mut self, rng: &mut Rng) -> Result<(), String> {
        let found = self.observe().map_err(|e| format!("the open log cannot be read: {e}"))?;
        require(&found, std::slice::from_ref(&self.model))?;
        for (id, (_, Loaded { recovered, .. })) in &self.model.replicas {
            let from = recovered.compacted.index + rng.below(recovered.entries.len() as u64 + 2);
            require_read(self.wal.read_back_of(*id, from), recovered, from)?;
        }
        Ok(())
    }
}

fn observe(wal: &mut Wal, own: Recovered) -> Result<Model, StorageError> {
    let listing = wal.listing();
    let mut model = Model { own, catalogue: listing.catalogue, ..Model::default() };
    for listed in listing.replicas {
        let id = listed.replica;
        let loaded = if listed.is_dropping { Loaded::default() } else { wal.load_replica(id)? };
        model.replicas.insert(id, (listed, loaded));
    }
    Ok(model)
}

fn require_read(read: Option<ReadBack>, log: &Recovered, from: Index) -> Result<(), String> {
    let found = read.map(|read| read()).transpose().map_err(|e| format!("read back: {e}"))?;
    let at = log.entries.iter().position(|entry| entry.index == from);
    if found.as_deref() != at.map(|at| &log.entries[at..]) {
        return Err(format!("other entries were read back from index {from}: {found:?}"));
    }
    Ok(())
}

/// Checks that a state is one of the allowed ones. The error shows how it differs from the first.
pub(super) fn require(found: &Model, allowed: &[Model]) -> Result<(), String> {
    let Some(expected) = allowed.first().filter(|_| !allowed.contains(found)) else {
        return Ok(());
    };
    let mut ids = found.replicas.keys().chain(expected.replicas.keys());
    Err(match ids.find(|id| found.replicas.get(id) != expected.replicas.get(id)) {
        Some(id) => {
            let (found, expected) = (found.replicas.get(id), expected.replicas.get(id));
            format!("group {} differs\n  found {found:?}\n  expected {expected:?}", id.group)
        }
        None if found.own != expected.own => {
            format!("group 0 differs\n  found {:?}\n  expected {:?}", found.own, expected.own)
        }
        None => format!("the catalogue is at {}, not {}", found.catalogue, expected.catalogue),
    })
}
