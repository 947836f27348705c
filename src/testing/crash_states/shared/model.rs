//! The model of a log that many groups share, and random calls that fit it.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::base::rng::Rng;
use crate::storage::log::shared::{Listed, Loaded, Record, ReplicaId};
use crate::storage::log::{LogBatch, Recovered};
use crate::testing::log_suite::{apply, apply_compaction, random_batch};
use crate::types::{Index, Position};

/// The number of groups besides group 0.
const GROUPS: u64 = 6;
/// The size of the largest entry, in bytes.
const LARGEST: u64 = 400;

/// Everything that the log holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Model {
    pub(crate) own: Recovered,
    pub(crate) catalogue: Index,
    pub(crate) replicas: BTreeMap<ReplicaId, (Listed, Loaded)>,
}

/// One call of the log.
#[derive(Clone, Debug)]
pub(crate) enum Call {
    Append(Vec<LogBatch>, Vec<Record>),
    Compact(Position),
    Carry,
    /// Begins an erasure, if a replica was dropped.
    Erase,
}

impl Model {
    fn record(&mut self, record: &Record) {
        match record.clone() {
            Record::Create { replica, catalogue, about, first } => {
                let mut loaded = Loaded::default();
                apply(&mut loaded.recovered, &first);
                let listed = Listed { replica, about, is_dropping: false };
                self.replicas.insert(replica, (listed, loaded));
                self.catalogue = self.catalogue.max(catalogue);
            }
            Record::Append { replica, batch, file } => {
                let Some((_, loaded)) = self.replicas.get_mut(&replica) else { return };
                let position = |loaded: &Loaded| loaded.recovered.snapshot.map(|s| s.position);
                let before = position(loaded);
                apply(&mut loaded.recovered, &batch);
                let is_same = position(loaded) == before;
                loaded.file = file.or(loaded.file.take().filter(|_| is_same));
            }
            Record::Compact { replica, through } => {
                let Some((_, loaded)) = self.replicas.get_mut(&replica) else { return };
                apply_compaction(&mut loaded.recovered, through);
            }
            Record::Dropping { replica, catalogue } => {
                let Some((listed, loaded)) = self.replicas.get_mut(&replica) else { return };
                (listed.is_dropping, *loaded) = (true, Loaded::default());
                self.catalogue = self.catalogue.max(catalogue);
            }
            Record::Dropped { replica } => drop(self.replicas.remove(&replica)),
        }
    }

    /// Makes the call, and shows `passes` each state on the way.
    pub(crate) fn call(&mut self, call: &Call, mut passes: impl FnMut(&Self)) {
        match call {
            Call::Append(own, records) => {
                for batch in own {
                    apply(&mut self.own, batch);
                    passes(self);
                }
                for record in records {
                    self.record(record);
                    passes(self);
                }
            }
            Call::Compact(through) => {
                apply_compaction(&mut self.own, *through);
                passes(self);
            }
            Call::Carry | Call::Erase => {}
        }
    }

    /// A call that fits. The groups with high numbers are rarely named, so they are carried.
    pub(crate) fn random_call(&self, rng: &mut Rng) -> Call {
        match (rng.below(20), compaction(rng, &self.own)) {
            (0, _) if rng.one_in(8) => return Call::Erase,
            (0, _) => return Call::Carry,
            (1, Some(through)) => return Call::Compact(through),
            _ => {}
        }
        let own = Vec::from_iter(rng.one_in(8).then(|| random_batch(rng, &self.own, LARGEST)));
        let mut after = self.clone();
        let records = (0..rng.below(5)).map(|_| {
            let record = after.random_record(rng);
            after.record(&record);
            record
        });
        Call::Append(own, records.collect())
    }

    fn random_record(&self, rng: &mut Rng) -> Record {
        let is_any = self.replicas.len() < GROUPS as usize / 2 || rng.one_in(12);
        let group = 1 + rng.below(if is_any { GROUPS } else { 2 });
        // Not every record names a higher index than those before it.
        let catalogue = (self.catalogue + rng.below(200)).saturating_sub(50);
        let found = self.replicas.values().find(|(listed, _)| listed.replica.group == group);
        let Some((Listed { replica, is_dropping, .. }, Loaded { recovered, .. })) = found else {
            let replica = ReplicaId { group, raft_id: rng.pick(&[1, 2, 300, u64::MAX]) };
            let first = random_batch(rng, &Recovered::default(), LARGEST);
            return Record::Create { replica, catalogue, about: bytes(rng, 20), first };
        };
        let replica = *replica;
        if *is_dropping {
            return Record::Dropped { replica };
        }
        if rng.one_in(if group > 2 { 6 } else { 150 }) {
            return Record::Dropping { replica, catalogue };
        }
        if let Some(through) = compaction(rng, recovered).filter(|_| rng.one_in(4)) {
            return Record::Compact { replica, through };
        }
        let mut batch = random_batch(rng, recovered, LARGEST);
        if rng.one_in(10) {
            // The same position again, as when a restore has finished.
            batch.snapshot = batch.snapshot.or(recovered.snapshot);
        }
        let file = (batch.snapshot.is_some() && !rng.one_in(3)).then(|| bytes(rng, 100));
        Record::Append { replica, batch, file }
    }
}

fn bytes(rng: &mut Rng, bound: u64) -> Bytes {
    (0..rng.below(bound)).map(|_| rng.next_u64() as u8).collect()
}

/// A position through which this log may be compacted.
fn compaction(rng: &mut Rng, log: &Recovered) -> Option<Position> {
    let Position { index, term } = log.snapshot?.position;
    let index = index.min(log.last_position().index).saturating_sub(rng.below(3));
    Some(Position { index, term })
}
