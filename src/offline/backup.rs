//! Backups: reads and verifies them, and founds a new cluster from one.
//!
//! A backup is a snapshot file outside of a data directory; `docs/snapshot-format.md` describes it.
//!
//! Invariants:
//! - The whole backup is verified before anything is written.
//! - The log names the snapshot before its file is there, unlike in a running node (R1). So a node that is started
//!   after an interrupted restore is refused, because the file is missing, and does not begin an empty cluster. A
//!   repeated call completes the directory.
//! - The identity names the cluster last.
//! - A later restore begins at a higher term, so that fencing tokens of an earlier one stay lower.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;

use super::addresses::check_addr;
use super::recover::{TERM_STEP, WAL};
use super::refuse;
use crate::error::{Error, Result};
use crate::log::wal::Wal;
use crate::log::{LogBatch, LogStorage, Recovered, SnapshotRecord};
use crate::snapshot::SnapshotReader;
use crate::snapshot::dir::SnapshotDir;
use crate::types::{
    ClusterId, ConfState, HardState, Identity, Incarnation, Member, Membership, NodeId, Position,
    SnapshotMeta, Term,
};
use crate::vfs::Vfs;

/// How much is copied at a time, in bytes.
const CHUNK: usize = 256 << 10;

/// What a backup holds. `Display` describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Backup {
    /// The cluster that it was taken from.
    pub cluster: ClusterId,
    /// The last log entry whose effect is in it.
    pub position: Position,
    /// The members at that moment, by node id.
    pub members: Vec<Member>,
    /// The size of the Store's data in bytes.
    pub size: u64,
}

impl Backup {
    pub(crate) fn of(meta: &SnapshotMeta) -> Self {
        let SnapshotMeta { position, membership, size, .. } = meta;
        Self {
            cluster: membership.cluster_id,
            position: *position,
            members: membership.members.clone(),
            size: *size,
        }
    }
}

impl fmt::Display for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Position { index, term } = self.position;
        let members = super::listed(self.members.iter().map(|m| m.node_id));
        write!(
            f,
            "A backup of cluster {} up to log index {index} of term {term}: {} bytes of the Store. Its members \
             were {members}.",
            self.cluster, self.size
        )
    }
}

/// What [`super::restore_backup`] has done. `Display` describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Restored {
    /// The backup.
    pub backup: Backup,
    /// The new data directory.
    pub dir: PathBuf,
    /// The new cluster.
    pub cluster: ClusterId,
    /// Its only member so far.
    pub node_id: NodeId,
}

impl fmt::Display for Restored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { backup, dir, cluster, node_id } = self;
        write!(
            f,
            "{} holds the state of log index {} now. Start node {node_id} with it: that is the new cluster \
             {cluster}. Then start the other nodes with empty data directories.",
            dir.display(),
            backup.position.index
        )
    }
}

/// See [`super::inspect_backup`].
pub(super) fn inspect(vfs: &Arc<dyn Vfs>, path: &Path) -> Result<Backup> {
    let reader = SnapshotReader::of_backup(&**vfs, path)?;
    Ok(Backup::of(reader.meta()))
}

/// See [`super::restore_backup`].
pub(super) fn restore(
    vfs: &Arc<dyn Vfs>,
    path: &Path,
    dir: &Path,
    node_id: NodeId,
    addr: &str,
) -> Result<Restored> {
    check_addr(addr).map_err(|reason| refuse(dir, reason))?;
    if node_id == 0 {
        return Err(refuse(dir, "a node id is a number above 0"));
    }
    let reader = SnapshotReader::of_backup(&**vfs, path)?;
    let mut wal = Wal::open(vfs.clone(), dir, WAL)?;
    let found = wal.load()?;
    let mut identity = begun(dir, &found, node_id)?;
    let (backup, position) = (Backup::of(reader.meta()), reader.meta().position);
    let membership = match written(&found, &identity, position) {
        Some(membership) => membership,
        None => {
            let membership = alone(reader.meta(), &identity, addr)?;
            wal.identify(&identity)?;
            write_log(&mut wal, position, &membership)?;
            membership
        }
    };
    let cluster = membership.cluster_id;
    write_snapshot(vfs, dir, reader, membership)?;
    identity.cluster = Some((cluster, RAFT_ID));
    wal.identify(&identity)?;
    wal.close()?;
    Ok(Restored { backup, dir: dir.to_path_buf(), cluster, node_id })
}

/// Begins the log of a cluster that has this state.
fn write_log(wal: &mut Wal, position: Position, membership: &Membership) -> Result<()> {
    let term = position.term.saturating_add(TERM_STEP).max(seconds());
    wal.use_protocol(membership.protocol);
    wal.append(&[LogBatch {
        reset: Some(position),
        hard_state: Some(HardState { term, vote: 0, commit: position.index }),
        membership: Some(membership.encode()),
        snapshot: Some(SnapshotRecord { position, installing: true }),
        ..LogBatch::default()
    }])?;
    Ok(())
}

/// The raft id of the only member.
const RAFT_ID: u64 = 1;

/// The identity of an empty directory, or of one in which an earlier call was interrupted.
fn begun(dir: &Path, found: &Recovered, node_id: NodeId) -> Result<Identity> {
    match found.identity {
        Some(identity) if identity.cluster.is_none() && identity.node_id == node_id => Ok(identity),
        Some(identity) => Err(refuse(
            dir,
            format!(
                "it belongs to node {} already: choose an empty directory, or move this one away",
                identity.node_id
            ),
        )),
        None => Ok(Identity {
            node_id,
            incarnation: Incarnation::random().map_err(random)?,
            cluster: None,
            boot: 0,
        }),
    }
}

/// The membership that an earlier call has written for this directory, if it has.
fn written(found: &Recovered, identity: &Identity, position: Position) -> Option<Membership> {
    let membership = Membership::decode(found.membership.clone()?).ok()?;
    let own = membership.by_incarnation(identity.node_id, identity.incarnation)?;
    (own.raft_id == RAFT_ID && membership.index == position.index).then_some(membership)
}

/// Seconds since 1970, as a term that grows from one restore to the next. No cluster holds an election each second.
fn seconds() -> Term {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

/// The membership of a new cluster that holds the state of a backup, with this node alone.
fn alone(backup: &SnapshotMeta, identity: &Identity, addr: &str) -> Result<Membership> {
    let Identity { node_id, incarnation, .. } = *identity;
    let before = backup.membership.by_node(node_id);
    Ok(Membership {
        cluster_id: ClusterId::random().map_err(random)?,
        index: backup.position.index,
        conf_state: ConfState { voters: vec![RAFT_ID], ..ConfState::default() },
        members: vec![Member {
            node_id,
            raft_id: RAFT_ID,
            incarnation,
            addr: addr.to_owned(),
            metadata: before.map_or_else(Bytes::new, |m| m.metadata.clone()),
            learner_only: false,
        }],
        next_raft_id: RAFT_ID + 1,
        protocol: backup.membership.protocol,
    })
}

/// Writes the state as a snapshot of the new cluster.
fn write_snapshot(
    vfs: &Arc<dyn Vfs>,
    dir: &Path,
    mut reader: SnapshotReader,
    membership: Membership,
) -> Result<()> {
    let snapshots = SnapshotDir::peek(vfs.clone(), dir.join(SnapshotDir::NAME));
    snapshots.prepare()?;
    let mut writer = snapshots.create(reader.meta().position, membership)?;
    writer.require_room(reader.meta().size)?;
    while let Some(chunk) = reader.next_chunk(CHUNK)? {
        writer.write(&chunk)?;
    }
    writer.finish()?;
    Ok(())
}

fn random(e: std::io::Error) -> Error {
    Error::Internal { part: "random generator", reason: e.to_string() }
}
