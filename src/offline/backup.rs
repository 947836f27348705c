//! Backups: reads and verifies them, and bootstraps a new cluster from one.
//!
//! A backup is a snapshot file outside of a data directory; `docs/internals/snapshot-format.md` describes it.
//!
//! Invariants:
//! - A file is verified before anything is written. A stream is verified before the snapshot gets
//!   its name.
//! - The log records the snapshot before its file exists, unlike in a running node (R1). So a node
//!   that is started after an interrupted restore is refused, because the file is missing, and does
//!   not bootstrap an empty cluster. A repeated call completes the directory.
//! - The cluster id is written to the identity last.
//! - The new cluster begins above every term and index of earlier ones: see [`numbering`].

use std::fmt;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use super::addresses::check_addr;
use super::{WAL, numbering, random, refuse};
use crate::base::internal::BackupLabel;
use crate::base::pb;
use crate::base::protocol::FLOOR;
use crate::error::{Result, StorageError};
use crate::storage::log::wal::Wal;
use crate::storage::log::{LogBatch, LogStorage, Recovered, SnapshotRecord};
use crate::storage::snapshot::dir::{SnapshotDir, SnapshotWriter};
use crate::storage::snapshot::reader::{Reader, Source};
use crate::storage::snapshot::sequential::BackupReader;
use crate::storage::vfs::Vfs;
use crate::types::sessions::{self, Sessions};
use crate::types::{
    ClusterId, ConfState, HardState, Identity, Incarnation, Index, Member, Membership, NodeId,
    Position, SnapshotMeta, Term, placeholder_addr,
};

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
    /// With many groups, the one that it was taken from, as in `account/shop-17`. A backup of
    /// release 0.3 does not record that.
    pub group: Option<String>,
}

impl Backup {
    pub(crate) fn of(reader: &Reader<impl Source>) -> Self {
        let meta = reader.meta();
        let label = reader.label();
        let group = (label.group != 0).then(|| label.name.clone());
        let Membership { cluster_id: cluster, mut members, .. } = meta.membership.clone();
        // The members of one of many groups have no addresses of their own.
        for member in &mut members {
            if member.addr == placeholder_addr(member.node_id) {
                member.addr.clear();
            }
        }
        Self { cluster, position: meta.position, members, size: meta.size, group }
    }
}

impl fmt::Display for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Position { index, term } = self.position;
        let members = super::listed(self.members.iter().map(|m| m.node_id));
        let group =
            self.group.as_ref().map(|name| format!("group {name:?} of ")).unwrap_or_default();
        write!(
            f,
            "A backup of {group}cluster {} up to log index {index} of term {term}: {} bytes of the \
             Store. Its members were {members}.",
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
            "{} holds the state of log index {} now. Start node {node_id} with it: that is the \
             new cluster {cluster}. Then start the other nodes with empty data directories. The \
             state has {} bytes.",
            dir.display(),
            backup.position.index,
            backup.size
        )
    }
}

/// Creates the data directory of a new cluster from a backup. See [`super::restore_backup`].
pub(super) fn restore<R: Read>(
    vfs: &Arc<dyn Vfs>,
    open: impl FnOnce() -> Result<BackupReader<R>, StorageError>,
    dir: &Path,
    node_id: NodeId,
    addr: &str,
) -> Result<Restored> {
    check_addr(addr).map_err(|reason| refuse(dir, reason))?;
    if node_id == 0 {
        return Err(refuse(dir, "the node id must not be 0"));
    }
    super::require_one_group(&**vfs, dir)?;

    let reader = open()?;
    let mut wal = Wal::open(vfs.clone(), dir, WAL)?;
    let found = wal.load()?;
    let mut identity = restored_identity(dir, &found, node_id)?;
    let backup = Backup::of(&reader);
    let cluster = match interrupted_cluster(&found, &identity) {
        Some(cluster) => cluster,
        None => ClusterId::random().map_err(random)?,
    };

    // The new cluster begins above the backup, and above what an interrupted call has left in this
    // log. The same holds for the term below.
    let known = backup.position.index.max(found.compacted.index);
    let index = numbering::index_above(known, crate::base::system::wall_clock());
    let position = Position { index, term: backup.position.term };
    let mut membership = alone(reader.meta(), &identity, addr, cluster, index);
    membership.protocol = membership.protocol.max(FLOOR);

    let snapshots = SnapshotDir::peek(vfs.clone(), dir.join(SnapshotDir::NAME));
    wal.identify(&identity)?;
    let term = numbering::next_term(position.term.max(found.hard_state.term));
    write_log(&mut wal, position, term, &membership, reader.label())?;
    copy(&snapshots, reader, position, membership)?.finish()?;
    // An interrupted call may have left a snapshot.
    snapshots.retain(index, |_| false)?;

    // The directory belongs to the new cluster only now that it is complete.
    identity.cluster = Some((cluster, RAFT_ID));
    wal.identify(&identity)?;
    wal.close()?;
    Ok(Restored { backup, dir: dir.to_path_buf(), cluster, node_id })
}

/// Begins the log of a cluster whose state is the snapshot at `position`. The snapshot is recorded
/// as `installing`, so that the first start restores it into the Store.
fn write_log(
    wal: &mut Wal,
    position: Position,
    term: Term,
    membership: &Membership,
    label: &BackupLabel,
) -> Result<()> {
    let mut known = Sessions::default();
    // Only a backup that was converted for a database passes on its agreed time and its program
    // version. Any other restore resets both, because it is also the way back from a bad release or
    // a wrong clock.
    if label.is_converted {
        let BackupLabel { time, program, .. } = *label;
        known.record_notes(&pb::Notes { time, program, ..pb::Notes::default() });
    }

    wal.use_protocol(membership.protocol);
    wal.append(&[LogBatch {
        reset: Some(position),
        hard_state: Some(HardState { term, vote: 0, commit: position.index }),
        membership: Some(sessions::record(membership, [(position.index, &known)])),
        snapshot: Some(SnapshotRecord { position, installing: true }),
        ..LogBatch::default()
    }])?;
    Ok(())
}

/// The raft id of the only member.
const RAFT_ID: u64 = 1;

/// The identity for the restored node: a new one, or the one that an interrupted restore has left.
/// Refuses any other directory.
fn restored_identity(dir: &Path, found: &Recovered, node_id: NodeId) -> Result<Identity> {
    match found.identity {
        Some(identity) if identity.cluster.is_none() && identity.node_id == node_id => Ok(identity),
        Some(Identity { node_id: owner, .. }) => {
            let remedy = "choose an empty directory, or move this one away";
            Err(refuse(dir, format!("it belongs to node {owner} already: {remedy}")))
        }
        None => {
            let incarnation = Incarnation::random().map_err(random)?;
            Ok(Identity { node_id, incarnation, cluster: None, boot: 0 })
        }
    }
}

/// The id of the new cluster, if an interrupted restore has already written it to this log.
fn interrupted_cluster(found: &Recovered, identity: &Identity) -> Option<ClusterId> {
    let membership = Membership::decode(found.membership.clone()?).ok()?;
    let own = membership.by_incarnation(identity.node_id, identity.incarnation)?;
    (own.raft_id == RAFT_ID && found.snapshot.is_some()).then_some(membership.cluster_id)
}

/// The membership of a new cluster that holds the state of a backup, with this node as its only
/// member.
fn alone(
    backup: &SnapshotMeta,
    identity: &Identity,
    addr: &str,
    cluster_id: ClusterId,
    index: Index,
) -> Membership {
    let Identity { node_id, incarnation, .. } = *identity;
    let before = backup.membership.by_node(node_id);
    Membership {
        cluster_id,
        index,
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
    }
}

/// Verifies the state and copies it into a snapshot of the new cluster. The snapshot stays a
/// temporary file until the caller finishes the writer.
fn copy(
    snapshots: &SnapshotDir,
    reader: BackupReader<impl Read>,
    position: Position,
    membership: Membership,
) -> Result<SnapshotWriter> {
    snapshots.prepare()?;
    let mut writer = snapshots.create(position, membership)?;
    writer.require_space(reader.meta().size)?;
    for chunk in reader.chunks() {
        writer.write(&chunk?)?;
    }
    Ok(writer)
}
