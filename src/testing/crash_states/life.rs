//! One process on a data directory. It runs steps on the real log and the real snapshot files, and
//! records what a crash may leave at each moment.

use std::path::Path;
use std::sync::Arc;

use super::script::{Step, identity};
use crate::error::StorageError;
use crate::storage::log::wal::{Wal, WalOptions};
use crate::storage::log::{LogBatch, LogStorage, Recovered};
use crate::storage::snapshot::SnapshotReader;
use crate::storage::snapshot::dir::SnapshotDir;
use crate::storage::vfs::{self, Vfs};
use crate::testing::log_suite::{apply, apply_compaction, record};
use crate::testing::vfs::FaultyVfs;
use crate::types::{BackupId, ConfState, Index, Membership, Position, SnapshotMeta};

pub(super) const LOG_DIR: &str = "/data/log";
pub(super) const SNAPSHOT_DIR: &str = "/data/snapshots";
const BACKUP: BackupId = BackupId { membership: 1, number: 7 };
/// The log position of the backup.
const BACKED_UP: Position = Position { index: 20, term: 1 };

/// What recovery may find after a crash.
#[derive(Clone, Debug, Default)]
pub(super) struct Allowed {
    /// The states in which the log may be: first the last acknowledged one, then those that the
    /// running call passes through.
    pub(super) logs: Vec<Recovered>,
    /// The snapshots that must exist.
    pub(super) kept: Vec<Position>,
    /// The snapshots that may exist. If they do, they must be intact.
    pub(super) written: Vec<Position>,
    /// Whether the marker file [`SnapshotDir::IN_STORE`] must exist.
    pub(super) noted: bool,
    /// Whether [`BACKUP`] must exist. If it does, it must be intact.
    pub(super) backup: bool,
}

impl Allowed {
    pub(super) fn nothing() -> Self {
        Self { logs: vec![Recovered::default()], ..Self::default() }
    }

    /// The last acknowledged state of the log.
    pub(super) fn log(&self) -> &Recovered {
        &self.logs[0]
    }

    /// Whether no call is running.
    pub(super) fn is_idle(&self) -> bool {
        self.logs.len() == 1
    }

    /// The allowed states after recovery has found this log.
    pub(super) fn with_log(&self, found: Recovered) -> Self {
        Self { logs: vec![found], kept: self.kept.clone(), written: self.written.clone(), ..*self }
    }

    /// Checks that recovery may find this log. Returns what is wrong otherwise.
    pub(super) fn check(&self, found: &Recovered) -> Result<(), String> {
        if self.logs.contains(found) {
            return Ok(());
        }
        let acknowledged = self.log();
        let reached = |r: &Recovered| r.compacted.index + r.entries.len() as u64;
        let newest = self.logs.iter().map(reached).max().unwrap_or(0);
        let vote = |r: &Recovered| (r.hard_state.term, r.hard_state.vote);
        let votes: Vec<_> = self.logs.iter().map(vote).collect();
        let verdict = if found.identity != acknowledged.identity && self.is_idle() {
            "the identity regressed"
        } else if found.hard_state.term < acknowledged.hard_state.term {
            "the term regressed"
        } else if !votes.contains(&vote(found)) {
            "the vote changed"
        } else if found.compacted.index < acknowledged.compacted.index {
            "what was compacted came back"
        } else if reached(found) > newest {
            "what was truncated came back"
        } else if self.is_idle() && reached(found) < reached(acknowledged) {
            "what was acknowledged is lost"
        } else {
            "it is not a prefix of what was written"
        };
        Err(format!("{verdict}: found {found:?}, allowed {:?}", self.logs))
    }
}

/// The data of the snapshot at a position.
pub(super) fn body(position: Position) -> Vec<u8> {
    let length = 100 + position.index * 37 % 1400;
    (0..length).map(|i| (i * 7 + position.index + position.term) as u8).collect()
}

fn members() -> Membership {
    Membership {
        cluster_id: crate::types::ClusterId::from_u128(7),
        index: 1,
        conf_state: ConfState { voters: vec![1], ..ConfState::default() },
        members: Vec::new(),
        next_raft_id: 2,
        protocol: 1,
    }
}

/// Why a process ended.
#[derive(Debug)]
pub(super) enum End {
    Failed(StorageError),
    Wrong(String),
}

impl From<StorageError> for End {
    fn from(error: StorageError) -> Self {
        Self::Failed(error)
    }
}

impl End {
    pub(super) fn describe(self) -> String {
        match self {
            Self::Failed(error) => format!("refused: {error}"),
            Self::Wrong(what) => what,
        }
    }
}

fn open_log(vfs: &FaultyVfs, segment_size: u64) -> Result<Wal, StorageError> {
    // Without the thread, the order of the calls is the same in every run.
    let options = WalOptions { segment_size, prepare_ahead: false };
    Wal::open(Arc::new(vfs.clone()), Path::new(LOG_DIR), options)
}

/// Recovers a log. Returns its contents, and a note about what was dropped.
pub(super) fn load(
    vfs: &FaultyVfs,
    segment: u64,
) -> Result<(Recovered, Option<String>), StorageError> {
    let mut wal = open_log(vfs, segment)?;
    let mut found = wal.load()?;
    if let Some(identity) = &found.identity {
        wal.identify(identity)?;
    }
    let tail = found.dropped_tail.take();
    Ok((found, tail))
}

/// One process.
pub(super) struct Life {
    vfs: FaultyVfs,
    /// Whether steps may fill the disk or make it fail.
    pub(super) injects_faults: bool,
    /// The snapshots that are being sent.
    readers: Vec<SnapshotReader>,
    segment: u64,
    pub(super) wal: Option<Wal>,
    pub(super) allowed: Allowed,
    /// Each value of `allowed`, with the number of recorded disk operations from which it applies.
    pub(super) marks: Vec<(usize, Arc<Allowed>)>,
    /// Describes the log tail that the last recovery dropped, if any.
    pub(super) tail: Option<String>,
    /// Starts on a full disk: how many succeeded, and how many were refused.
    pub(super) full: [u64; 2],
}

impl Life {
    pub(super) fn new(vfs: &FaultyVfs, segment: u64, allowed: Allowed) -> Self {
        let (readers, wal, marks, tail, full) = Default::default();
        let vfs = vfs.clone();
        Self { vfs, injects_faults: true, readers, segment, wal, allowed, marks, tail, full }
    }

    fn mark(&mut self) {
        self.marks.push((self.vfs.recorded(), Arc::new(self.allowed.clone())));
    }

    /// Ends the process, which closes its files.
    fn exit(&mut self) {
        self.wal = None;
        self.readers.clear();
    }

    /// Starts the process: recovers the log, and checks it and all snapshots.
    pub(super) fn open(&mut self) -> Result<(), End> {
        self.exit();
        self.mark();
        let wal = self.wal.insert(open_log(&self.vfs, self.segment)?);
        let mut found = wal.load()?;
        self.tail = found.dropped_tail.take();
        self.allowed.check(&found).map_err(End::Wrong)?;
        // Once the start has written the identity, the recovered state is durable, and others may
        // rely on it.
        if let Some(identity) = &found.identity {
            wal.identify(identity)?;
        }
        self.allowed = self.allowed.with_log(found);
        self.mark();
        if !self.allowed.written.is_empty() {
            self.check_snapshots()?;
        }
        Ok(())
    }

    /// Seals the log.
    pub(super) fn close(&mut self) -> Result<(), End> {
        self.call(vec![self.allowed.log().clone()], LogStorage::close)
    }

    fn snapshots(&self) -> Result<SnapshotDir, StorageError> {
        SnapshotDir::open(Arc::new(self.vfs.clone()), SNAPSHOT_DIR)
    }

    fn check_snapshots(&self) -> Result<(), End> {
        let dir = self.snapshots()?;
        let mut names = self
            .vfs
            .list(Path::new(SNAPSHOT_DIR))
            .map_err(|source| StorageError::Io { op: "list", path: SNAPSHOT_DIR.into(), source })?;
        for position in &self.allowed.written {
            let name = format!("snapshot-{:020}-{}.snap", position.index, position.term);
            let Some(place) = names.iter().position(|n| *n == name) else {
                if self.allowed.kept.contains(position) {
                    return Err(End::Wrong(format!("{name} is lost")));
                }
                continue;
            };
            names.swap_remove(place);
            let bytes = dir.open_snapshot(*position)?.read_all()?;
            if bytes != body(*position) {
                return Err(End::Wrong(format!("{name} holds other bytes")));
            }
        }
        let mut has = |name: &str| names.extract_if(.., |n| n.starts_with(name)).count() > 0;
        if !has(SnapshotDir::IN_STORE) && self.allowed.noted {
            return Err(End::Wrong(format!("{} is lost", SnapshotDir::IN_STORE)));
        }
        if (has("backup-") || self.allowed.backup)
            && dir.open_backup(BACKUP)?.read_all()? != body(BACKED_UP)
        {
            return Err(End::Wrong("the backup holds other bytes".to_owned()));
        }
        if names.is_empty() { Ok(()) } else { Err(End::Wrong(format!("left over: {names:?}"))) }
    }

    fn wal(&mut self) -> Result<&mut Wal, StorageError> {
        self.wal.as_mut().ok_or_else(|| StorageError::Contract("no log is open".to_owned()))
    }

    /// Makes a call of the log. Until it returns, recovery may find any of these states.
    fn call(
        &mut self,
        states: Vec<Recovered>,
        run: impl FnOnce(&mut Wal) -> Result<(), StorageError>,
    ) -> Result<(), End> {
        let Some(after) = states.last().cloned() else { return Ok(()) };
        self.allowed.logs.extend(states);
        self.mark();
        run(self.wal()?)?;
        self.allowed = self.allowed.with_log(after);
        self.mark();
        Ok(())
    }

    fn append(&mut self, batches: &[LogBatch]) -> Result<(), End> {
        let mut model = self.allowed.log().clone();
        let states = batches.iter().map(|batch| {
            apply(&mut model, batch);
            model.clone()
        });
        let states = states.collect();
        self.call(states, |wal| wal.append(batches))
    }

    pub(super) fn run(&mut self, step: &Step) -> Result<(), End> {
        let mut after = self.allowed.log().clone();
        match step {
            Step::Identify(boot) => {
                let known = identity(*boot);
                after.identity = Some(known);
                self.call(vec![after], |wal| wal.identify(&known))
            }
            Step::Append(batches) => self.append(batches),
            Step::Compact(through) => {
                apply_compaction(&mut after, *through);
                self.call(vec![after], |wal| wal.compact(*through))
            }
            Step::Snapshot(position) => {
                self.snapshot(*position, false)?;
                self.append(&[record(*position, false)])
            }
            Step::Receive(position) => {
                self.snapshot(*position, true)?;
                self.append(&[record(*position, true)])
            }
            Step::Send(position) => {
                let reader = self.snapshots()?.open_snapshot(*position)?;
                self.readers.push(reader);
                Ok(())
            }
            Step::Synced(position) => {
                self.snapshots()?.mark_in_store()?;
                self.allowed.noted = true;
                self.append(&[record(*position, false)])
            }
            Step::Backup => self.backup(),
            Step::DropBackup => {
                self.allowed.backup = false;
                self.mark();
                Ok(self.snapshots()?.drop_backups(BACKUP.membership + 1)?)
            }
            Step::Retain(from) => self.retain(*from),
            Step::Close => {
                self.close()?;
                self.open()
            }
            Step::Reopen => self.open(),
            Step::LimitSpace(bytes) => {
                self.vfs.leave_room(self.injects_faults.then_some(*bytes));
                Ok(())
            }
            Step::FailSync => {
                self.vfs.state().fail_next_sync = self.injects_faults;
                Ok(())
            }
        }
    }

    fn snapshot(&mut self, position: Position, received: bool) -> Result<(), End> {
        let body = body(position);
        let (size, crc32) = (body.len() as u64, crc32fast::hash(&body));
        if !self.allowed.written.contains(&position) {
            self.allowed.written.push(position);
            self.mark();
        }
        let dir = self.snapshots()?;
        let mut writer = match received {
            true => dir.receive(SnapshotMeta { position, membership: members(), size, crc32 })?,
            false => dir.create(position, members())?,
        };
        for piece in body.chunks(500) {
            writer.write(piece)?;
        }
        writer.finish()?;
        if !self.allowed.kept.contains(&position) {
            self.allowed.kept.push(position);
        }
        self.mark();
        Ok(())
    }

    fn backup(&mut self) -> Result<(), End> {
        let dir = self.snapshots()?;
        let mut writer = dir.create(BACKED_UP, members())?;
        writer.write(&body(BACKED_UP))?;
        dir.keep_backup(BACKUP, writer)?;
        self.allowed.backup = true;
        self.mark();
        Ok(())
    }

    fn retain(&mut self, from: Index) -> Result<(), End> {
        self.allowed.kept.retain(|p| p.index >= from);
        self.mark();
        self.snapshots()?.retain(from, |_| false)?;
        Ok(())
    }

    /// Starts the next process. If it finds no free space, it must leave everything unchanged.
    fn open_again(&mut self) -> Result<Result<(), End>, String> {
        self.exit();
        let disk = |life: &Self| life.vfs.disk().fingerprint();
        let is_full = self.vfs.is_limited();
        let before = disk(self);
        let opened = self.open();
        match &opened {
            Err(End::Failed(StorageError::Io { source, .. })) if vfs::is_full(source) => {
                self.wal = None;
                self.full[1] += 1;
                if disk(self) != before {
                    return Err(format!(
                        "a start without free space left something behind: {source}"
                    ));
                }
            }
            Ok(()) => self.full[0] += u64::from(is_full),
            Err(_) => {}
        }
        Ok(opened)
    }

    /// Runs a step on a disk that may be full or fail. After an error the process ends, and the
    /// next one finds the page cache unchanged.
    pub(super) fn live_through(&mut self, step: &Step) -> Result<(), String> {
        let hostile = self.vfs.is_limited() || self.vfs.state().fail_next_sync;
        let error = match self.run(step) {
            Ok(()) => return Ok(()),
            Err(End::Failed(error @ StorageError::Io { .. })) if hostile => error,
            Err(end) => return Err(format!("{step:?}: {}", end.describe())),
        };
        // First with the fault, then without it.
        let first = self.open_again()?;
        self.vfs.leave_room(None);
        self.vfs.state().fail_next_sync = false;
        match first {
            Ok(()) => Ok(()),
            Err(End::Failed(StorageError::Io { .. })) => {
                self.open().map_err(|end| format!("after {error}: {}", end.describe()))
            }
            Err(end) => Err(format!("after {error}: {}", end.describe())),
        }
    }
}
