//! The storage that ezraft's guide tells a deployment to write in place of `FileStorage`.
//!
//! It serves reads from memory. Its journal costs the writes and syncs of a durable log, but is
//! never compacted or read back, because no run restarts a node of ezraft.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::path::Path;
use std::sync::Arc;

use ezraft::{EzEntry, EzMeta, EzSnapshot, EzStorage, Loaded, Persist};
use raftline::async_trait;
use serde::Serialize;

use super::Map;

/// Filled with zeros in advance, as raftline's segments are, so that a sync writes no metadata.
const PREALLOCATED_BYTES: u64 = 64 << 20;

/// The default has no journal.
#[derive(Default)]
pub struct Storage {
    meta: EzMeta,
    entries: BTreeMap<u64, EzEntry<Map>>,
    snapshot: Option<EzSnapshot>,
    journal: Option<Journal>,
}

struct Journal {
    file: Arc<File>,
    unwritten: Vec<u8>,
}

impl Storage {
    pub fn with_journal(path: &Path) -> io::Result<Self> {
        let mut file = File::create_new(path)?;
        io::copy(&mut io::repeat(0).take(PREALLOCATED_BYTES), &mut file)?;
        file.sync_all()?;
        file.rewind()?;
        let journal = Journal { file: Arc::new(file), unwritten: Vec::new() };
        Ok(Self { journal: Some(journal), ..Self::default() })
    }
}

#[async_trait]
impl EzStorage<Map> for Storage {
    async fn load(&mut self) -> io::Result<Loaded> {
        Ok(Loaded { meta: self.meta.clone(), snapshot: self.snapshot.clone() })
    }

    async fn persist(&mut self, op: Persist<Map>) -> io::Result<()> {
        if let Some(journal) = &mut self.journal {
            journal.record(&op).await?;
        }
        match op {
            Persist::Meta(meta) => self.meta = meta,
            Persist::LogEntry(entry) => {
                self.entries.insert(entry.log_id.1, entry);
            }
            Persist::Snapshot(snapshot) => self.snapshot = Some(snapshot),
            Persist::DeleteLogs { from, to } => {
                self.entries.retain(|index, _| !(from..to).contains(index));
            }
        }
        Ok(())
    }

    async fn read_logs(&mut self, start: u64, end: u64) -> io::Result<Vec<EzEntry<Map>>> {
        Ok(self.entries.range(start..end).map(|(_, entry)| entry.clone()).collect())
    }
}

impl Journal {
    async fn record(&mut self, op: &Persist<Map>) -> io::Result<()> {
        match op {
            // The guide asks for a sync in every call. But ezraft persists its metadata after each
            // batch of entries and before it acknowledges them, so they can share that sync.
            Persist::LogEntry(entry) => return self.encode(entry),
            Persist::Meta(meta) => self.encode(meta)?,
            Persist::Snapshot(snapshot) => {
                self.encode(&snapshot.meta)?;
                self.unwritten.extend_from_slice(snapshot.snapshot.get_ref());
            }
            Persist::DeleteLogs { from, to } => self.encode(&(from, to))?,
        }
        let mut file = self.file.clone();
        let bytes = std::mem::take(&mut self.unwritten);
        tokio::task::spawn_blocking(move || {
            file.write_all(&bytes)?;
            file.sync_data()
        })
        .await?
    }

    fn encode(&mut self, record: &impl Serialize) -> io::Result<()> {
        postcard::to_io(record, &mut self.unwritten).map(drop).map_err(io::Error::other)
    }
}
