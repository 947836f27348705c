//! A log in memory, for `Durability::Volatile` and for tests. It does not survive the process.
//!
//! Clones share their entries. To test a restart, load a clone.

use std::sync::{Arc, Mutex};

use super::{LogBatch, LogStorage, Recovered, check_compaction};
use crate::base::lock::lock;
use crate::error::StorageError;
use crate::types::{Identity, Index, Position};

/// The log in memory.
#[derive(Clone, Debug, Default)]
pub struct MemoryLog {
    /// Each change is checked before it begins, so it never fails half way.
    held: Arc<Mutex<Recovered>>,
}

impl MemoryLog {
    /// An empty log.
    pub fn new() -> Self {
        Self::default()
    }
}

/// How many entries lie above `compacted`, up to and including `index`.
fn count(compacted: Position, index: Index) -> usize {
    usize::try_from(index.saturating_sub(compacted.index)).unwrap_or(usize::MAX)
}

fn apply(held: &mut Recovered, batch: &LogBatch) {
    if let Some(position) = batch.reset {
        held.entries.clear();
        held.compacted = position;
    }
    if let Some(first) = batch.entries.first() {
        held.entries.truncate(count(held.compacted, first.index - 1));
        held.entries.extend(batch.entries.iter().cloned());
    }
    held.hard_state = batch.hard_state.unwrap_or(held.hard_state);
    if batch.membership.is_some() {
        held.membership.clone_from(&batch.membership);
    }
    held.snapshot = batch.snapshot.or(held.snapshot);
}

impl LogStorage for MemoryLog {
    fn is_local(&self) -> bool {
        true
    }

    fn is_in_memory(&self) -> bool {
        true
    }

    /// Only a clone of this log could load the entries again.
    fn is_void(&self) -> bool {
        Arc::strong_count(&self.held) == 1
    }

    fn load(&mut self) -> Result<Recovered, StorageError> {
        Ok(lock(&self.held).clone())
    }

    fn identify(&mut self, identity: &Identity) -> Result<(), StorageError> {
        lock(&self.held).identity = Some(*identity);
        Ok(())
    }

    fn append(&mut self, batches: &[LogBatch]) -> Result<(), StorageError> {
        let mut held = lock(&self.held);
        let bounds = (held.compacted, held.last_position().index);
        batches.iter().try_fold(bounds, |bounds, batch| batch.check(bounds))?;
        for batch in batches {
            apply(&mut held, batch);
        }
        Ok(())
    }

    fn compact(&mut self, through: Position) -> Result<(), StorageError> {
        let mut held = lock(&self.held);
        if through.index <= held.compacted.index {
            return Ok(());
        }
        check_compaction(through.index, held.snapshot, held.last_position().index)?;
        let dropped = count(held.compacted, through.index);
        held.entries.drain(..dropped);
        held.compacted = through;
        Ok(())
    }

    fn close(&mut self) -> Result<(), StorageError> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::log_suite;

    #[test]
    fn conforms() {
        let log = MemoryLog::new();
        log_suite::run(|| Box::new(log.clone()));
    }
}
