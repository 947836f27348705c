//! A shared database in redb that appends each command to the list of its group.

use std::collections::BTreeSet;
use std::io::Read;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use raftline::groups::{Batch, Replies, SharedDatabase};
use raftline::{BoxError, Capture, DigestView, Error, Mark, Snapshot};
use redb::{Durability, ReadableDatabase, ReadableTable, TableDefinition, WriteTransaction};
use tokio::sync::watch;

use crate::support::within_limit;

const ROWS: TableDefinition<(u64, u64), &[u8]> = TableDefinition::new("rows");
const MARKS: TableDefinition<u64, &[u8]> = TableDefinition::new("marks");

/// What the database was asked to do, and what the test wants of it.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    /// The calls that have begun, by the name of their method.
    pub(super) calls: Vec<&'static str>,
    /// The commands that were committed.
    pub(super) commands: usize,
    /// The methods that wait at their beginning.
    pub(super) held: BTreeSet<&'static str>,
    pub(super) sync_fails: bool,
}

impl Seen {
    pub(super) fn count(&self, method: &str) -> usize {
        self.calls.iter().filter(|call| **call == method).count()
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Probe(pub(super) Arc<watch::Sender<Seen>>);

impl Probe {
    pub(super) fn seen(&self) -> Seen {
        self.0.borrow().clone()
    }

    pub(super) fn hold(&self, method: &'static str) {
        self.0.send_modify(|seen| _ = seen.held.insert(method));
    }

    pub(super) fn release(&self, method: &str) {
        self.0.send_modify(|seen| _ = seen.held.remove(method));
    }

    pub(super) fn reset(&self) {
        self.0.send_modify(|seen| (seen.calls, seen.commands) = (Vec::new(), 0));
    }

    pub(super) async fn until(&self, wanted: impl FnMut(&Seen) -> bool) {
        within_limit(self.0.subscribe().wait_for(wanted)).await.unwrap();
    }

    pub(super) fn enter(&self, method: &'static str) {
        self.0.send_modify(|seen| seen.calls.push(method));
        let mut seen = self.0.subscribe();
        futures::executor::block_on(seen.wait_for(|seen| !seen.held.contains(method))).unwrap();
    }
}

/// A reply, and the answer to a query, is the length of the list. The commands `reject`, `fail`,
/// `panic` and `fail after the commit` do that, and `invalid` is never proposed.
pub(super) struct Lists {
    db: redb::Database,
    probe: Probe,
}

fn rows_of(group: u64) -> RangeInclusive<(u64, u64)> {
    (group, 0)..=(group, u64::MAX)
}

fn length(
    rows: &impl ReadableTable<(u64, u64), &'static [u8]>,
    group: u64,
) -> Result<u64, BoxError> {
    Ok(rows.range(rows_of(group))?.next_back().transpose()?.map_or(0, |(key, _)| key.value().1))
}

impl Lists {
    pub(super) fn open(path: &Path, probe: Probe) -> Self {
        let db = redb::Database::create(path).unwrap();
        let tx = db.begin_write().unwrap();
        drop((tx.open_table(ROWS).unwrap(), tx.open_table(MARKS).unwrap()));
        tx.commit().unwrap();
        Self { db, probe }
    }

    pub(super) fn length(&self, group: u64) -> Result<u64, BoxError> {
        length(&self.db.begin_read()?.open_table(ROWS)?, group)
    }

    fn write<T>(
        &self,
        write: impl FnOnce(&WriteTransaction) -> Result<T, BoxError>,
    ) -> Result<T, BoxError> {
        let mut tx = self.db.begin_write()?;
        tx.set_durability(Durability::None)?;
        let result = write(&tx)?;
        tx.commit()?;
        Ok(result)
    }
}

fn append(tx: &WriteTransaction, batch: &Batch<'_>) -> Result<Replies, BoxError> {
    tx.open_table(MARKS)?.insert(batch.group, batch.mark.to_bytes().as_slice())?;
    let mut replies = Vec::new();
    for command in batch.commands {
        replies.push(match command.data {
            b"fail" => return Err("failed as asked".into()),
            b"panic" => panic!("panicked as asked"),
            b"reject" => Err("rejected as asked".to_owned()),
            data => {
                let mut rows = tx.open_table(ROWS)?;
                let number = length(&rows, batch.group)? + 1;
                rows.insert((batch.group, number), data)?;
                Ok(number.to_le_bytes().to_vec())
            }
        });
    }
    Ok(replies)
}

impl SharedDatabase for Lists {
    fn mark(&self, group: u64) -> Result<Option<Mark>, BoxError> {
        let marks = self.db.begin_read()?.open_table(MARKS)?;
        marks.get_owned(group)?.map(|mark| Mark::from_bytes(mark.value())).transpose()
    }

    fn apply(&self, batches: &[Batch<'_>]) -> Result<Vec<Replies>, BoxError> {
        self.probe.enter("apply");
        let replies = self.write(|tx| batches.iter().map(|batch| append(tx, batch)).collect())?;
        let commands = || batches.iter().flat_map(|batch| batch.commands);
        self.probe.0.send_modify(|seen| seen.commands += commands().count());
        match commands().any(|command| command.data == b"fail after the commit") {
            true => Err("failed as asked".into()),
            false => Ok(replies),
        }
    }

    fn sync(&self) -> Result<(), BoxError> {
        self.probe.enter("sync");
        if self.probe.seen().sync_fails {
            return Err("failed as asked".into());
        }
        Ok(self.db.begin_write()?.commit()?)
    }

    fn query(&self, group: u64, _: &[u8]) -> Result<Vec<u8>, BoxError> {
        Ok(self.length(group)?.to_le_bytes().to_vec())
    }

    fn capture(&self, group: u64) -> Result<Capture, BoxError> {
        self.probe.enter("capture");
        let rows = self.db.begin_read()?.open_table(ROWS)?;
        Ok(Capture::new(move |out| {
            for row in rows.range_owned(rows_of(group))? {
                out.write_all(row?.1.value())?;
                out.write_all(b"\n")?;
            }
            Ok(())
        }))
    }

    fn digest(&self, group: u64) -> Result<Option<DigestView>, BoxError> {
        Ok(Some(self.capture(group)?.into()))
    }

    fn restore(&self, group: u64, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        self.probe.enter("restore");
        let mut text = String::new();
        snapshot.read_to_string(&mut text)?;
        self.write(|tx| {
            let mut rows = tx.open_table(ROWS)?;
            rows.retain_in(rows_of(group), |_, _| false)?;
            for (number, line) in (1..).zip(text.lines()) {
                rows.insert((group, number), line.as_bytes())?;
            }
            tx.open_table(MARKS)?.insert(group, mark.to_bytes().as_slice())?;
            Ok(())
        })
    }

    fn remove(&self, group: u64) -> Result<(), BoxError> {
        self.probe.enter("remove");
        self.write(|tx| {
            tx.open_table(ROWS)?.retain_in(rows_of(group), |_, _| false)?;
            tx.open_table(MARKS)?.remove(group)?;
            Ok(())
        })
    }

    fn check(command: &[u8]) -> Result<(), BoxError> {
        if command == b"invalid" { Err(Error::reject("invalid as asked").into()) } else { Ok(()) }
    }
}
