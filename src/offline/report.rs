//! A report on the contents of a data directory, as values and as text.
//!
//! `inspect.rs` fills a `Report`, and `survey.rs` and `recover.rs` decide from it. `unfinished`
//! recognises an interrupted recovery, for them and for the start of a node.

use std::fmt;
use std::path::PathBuf;

use super::addresses::Moved;
use super::{described, listed};
use crate::error::StorageError;
use crate::storage::log::SnapshotRecord;
use crate::storage::log::wal::SegmentFile;
use crate::types::{
    ClusterId, HardState, Identity, Index, Member, MemberRole, Membership, Position, RaftId,
    SnapshotMeta, Term,
};

/// How many ranges of terms are printed. If there are more, the ones in the middle are left out.
const MAX_TERMS: usize = 8;

/// The contents of a data directory, returned by [`super::inspect`]. `Display` describes them.
#[derive(Debug)]
#[non_exhaustive]
pub struct Report {
    /// The directory.
    pub dir: PathBuf,
    /// The identity of the directory. None if its file is missing or damaged.
    pub identity: Option<Identity>,
    /// The newest membership in the directory.
    pub membership: Option<Membership>,
    /// The membership of a bootstrap to which the node has agreed, if it does not know whether the
    /// bootstrap completed.
    pub agreed: Option<Membership>,
    /// The log.
    pub log: LogReport,
    /// The intact snapshots, newest first.
    pub snapshots: Vec<SnapshotFile>,
    /// The backups of what the Store held before it joined. They are not checked here: use
    /// [`super::inspect_backup`].
    pub kept_contents: Vec<PathBuf>,
    /// The index up to which the Store holds the state in place of a snapshot. Its files are not
    /// checked here.
    pub in_store: Option<Index>,
    /// Whether the state of this node was known to differ from that of a quorum, or its replay had
    /// changed replies. Recover from another directory if there is one.
    pub differs: bool,
    /// The addresses that were set with [`super::set_addresses`].
    pub moved: Vec<Moved>,
    /// With many groups: the replicas besides that of the catalogue, if the log is intact.
    pub groups: Vec<GroupReport>,
    /// All damage, each with its file and a remedy. If this is empty, every checksum is correct,
    /// and a node would start from this directory, given its Store.
    pub damage: Vec<StorageError>,
    /// The program version whose replies a replay has changed.
    pub(super) changed_replay: Option<u32>,
    /// The advice about an undo copy that release 0.5 has left.
    pub(super) undo_copy: Option<String>,
    /// Whether the identity and the log are intact.
    pub(super) has_log: bool,
    /// Whether a node would start from this directory, even if some snapshots are damaged: identity
    /// and log are intact, and the log continues from a snapshot or begins at bootstrap.
    pub(super) starts: bool,
}

/// The replica of a group in a [`Report`]. `Display` prints one line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupReport {
    /// `KIND/NAME`.
    pub name: String,
    /// The id of the group.
    pub id: u64,
    /// Whether it was deleted or has moved away. Then nothing else is known about it.
    pub is_dropped: bool,
    /// As [`LogReport::last`].
    pub last: Position,
    /// As [`Report::in_store`].
    pub in_store: Option<Index>,
    /// As [`Report::differs`].
    pub differs: bool,
    /// Whether [`Report::damage`] has a file of this replica.
    pub is_damaged: bool,
}

impl fmt::Display for GroupReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "group {}, id {}: ", self.name.escape_debug(), self.id)?;
        if self.is_dropped {
            return f.write_str("deleted or moved away; the node removes what is left");
        }
        write!(f, "its log ends at {}", described(self.last))?;
        if let Some(index) = self.in_store {
            write!(f, "; no snapshot, so its Store must hold the state up to index {index}")?;
        }
        if self.differs {
            f.write_str("; ITS STATE DIFFERS")?;
        }
        if self.is_damaged { f.write_str("; DAMAGED") } else { Ok(()) }
    }
}

/// The contents of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogReport {
    /// Whether the whole log could be read. If not, the other fields hold the newest values that
    /// were found in its files.
    pub whole: bool,
    /// The term, the vote and the last known commit index.
    pub hard_state: HardState,
    /// The compaction point: the last entry that was dropped from the log.
    pub compacted: Position,
    /// The last entry, or the compaction point if there are no entries.
    pub last: Position,
    /// The entries, grouped by term.
    pub terms: Vec<TermRange>,
    /// Roughly the size of all entries in bytes.
    pub bytes: u64,
    /// The indices of the entries that change voters or learners, and that the recorded membership
    /// does not include yet.
    pub pending_changes: Vec<Index>,
    /// The indices above the commit index at which entries replace the state by a backup.
    pub pending_restores: Vec<Index>,
    /// The snapshot that the log needs.
    pub snapshot: Option<SnapshotRecord>,
    /// Whether the log was closed by a clean shutdown. Then nothing is missing at its end.
    pub sealed: bool,
    /// Describes the rest of a write that was never acknowledged, which the next start will drop.
    /// None: the log ends with a complete write.
    pub dropped_tail: Option<String>,
    /// If this is the intact log of a `Groups` node: the number of its replicas besides that of the
    /// catalogue. The other fields describe the catalogue.
    pub replicas: Option<usize>,
    /// The files of the log.
    pub segments: Vec<SegmentFile>,
}

/// Consecutive entries of the same term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TermRange {
    /// The term.
    pub term: Term,
    /// The first index.
    pub first: Index,
    /// The last index.
    pub last: Index,
}

/// An intact snapshot file.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SnapshotFile {
    /// The path of the file. The data directory, if it is the small snapshot of a group, which is a
    /// record of the log.
    pub path: PathBuf,
    /// The metadata of the snapshot.
    pub meta: SnapshotMeta,
    /// Whether the log needs this snapshot.
    pub relied: bool,
}

impl Report {
    pub(super) fn of(dir: &std::path::Path) -> Self {
        Self {
            dir: dir.to_path_buf(),
            identity: None,
            membership: None,
            agreed: None,
            log: LogReport::default(),
            snapshots: Vec::new(),
            kept_contents: Vec::new(),
            in_store: None,
            differs: false,
            moved: Vec::new(),
            groups: Vec::new(),
            damage: Vec::new(),
            changed_replay: None,
            undo_copy: None,
            has_log: false,
            starts: false,
        }
    }

    /// Whether nothing is damaged.
    #[doc(alias = "is_intact")]
    pub fn is_sound(&self) -> bool {
        self.damage.is_empty()
    }

    /// The cluster to which the directory belongs, and its raft id there. If a recovery was
    /// interrupted, this is the new cluster.
    pub fn place(&self) -> Option<(ClusterId, RaftId)> {
        self.unfinished().or(self.identity?.cluster)
    }

    /// The new cluster and raft id, if a recovery was interrupted before it updated the identity.
    pub(super) fn unfinished(&self) -> Option<(ClusterId, RaftId)> {
        unfinished(self.identity.as_ref()?, self.membership.as_ref()).ok().flatten()
    }

    fn node_of(&self, id: RaftId) -> String {
        match self.membership.as_ref().and_then(|m| m.by_raft(id)) {
            Some(member) => format!("node {}", member.node_id),
            None => format!("raft id {id}"),
        }
    }

    fn write_identity(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(identity) = self.identity else {
            return writeln!(f, "  no readable identity");
        };
        write!(f, "  node {}", identity.node_id)?;
        match identity.cluster {
            Some((cluster, raft_id)) => writeln!(f, " of cluster {cluster}, raft id {raft_id}")?,
            None => writeln!(f, ", not in a cluster yet")?,
        }
        let times =
            if identity.boot == 1 { "once".into() } else { format!("{} times", identity.boot) };
        writeln!(f, "  incarnation {}, started {times}", identity.incarnation)?;
        if let Some((cluster, _)) = self.unfinished() {
            writeln!(
                f,
                "  A recovery was interrupted: the next start, or another recover, puts it into \
                 cluster {cluster}."
            )?;
        }
        Ok(())
    }

    fn write_membership(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(m) = &self.agreed {
            writeln!(
                f,
                "  it has agreed to bootstrap cluster {} with nodes {}, and does not know whether \
                 that completed: start it to find out",
                m.cluster_id,
                listed(m.members.iter().map(|m| m.node_id))
            )?;
        }

        let Some(m) = &self.membership else { return writeln!(f, "  no membership yet") };
        writeln!(f, "  members as of index {}:", m.index)?;
        let own = self.place().map(|(_, raft_id)| raft_id);
        for Member { node_id, raft_id, addr, .. } in &m.members {
            let role =
                if m.role(*raft_id) == Some(MemberRole::Voter) { "voter" } else { "learner" };
            let here = if own == Some(*raft_id) { "  <- this directory" } else { "" };
            let addr = addr.escape_debug();
            writeln!(f, "    node {node_id:<4} {role:<7}  raft id {raft_id:<4} {addr}{here}")?;
        }

        if !m.conf_state.voters_outgoing.is_empty() {
            let [old, new] = [&m.conf_state.voters_outgoing, &m.conf_state.voters]
                .map(|ids| listed(ids.iter().map(|id| self.node_of(*id))));
            writeln!(
                f,
                "    joint configuration: majorities both of {old} and of {new} are needed"
            )?;
        }
        if !self.log.pending_changes.is_empty() {
            let indices = listed(&self.log.pending_changes);
            writeln!(f, "    changes that this node has not applied yet: at index {indices}")?;
        }
        self.moved.iter().try_for_each(|moved| writeln!(f, "    address override: {moved}"))
    }

    fn write_log(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let log = &self.log;
        let HardState { term, vote, commit } = log.hard_state;
        if !log.whole {
            writeln!(f, "  log: damaged; these are the newest values that its files still hold:")?;
        } else if log.last == log.compacted {
            writeln!(f, "  log: no entries above index {}", log.compacted.index)?;
        } else {
            let first = log.compacted.index + 1;
            let last = log.last.index;
            let count = last - log.compacted.index;
            writeln!(f, "  log: entries {first} to {last}, {count} of them, {} bytes", log.bytes)?;
            self.write_terms(f)?;
        }

        let vote = match vote {
            0 => "has not voted".to_owned(),
            id => format!("voted for {}", self.node_of(id)),
        };
        writeln!(f, "    term {term}, {vote}; known to be committed up to index {commit}")?;
        if let Some(count) = log.replicas {
            writeln!(
                f,
                "    That is the catalogue of `Groups`. Replicas of other groups: {count}"
            )?;
        }

        match (&log.dropped_tail, log.sealed) {
            _ if !log.whole => {}
            (Some(tail), _) => writeln!(
                f,
                "    It was not closed cleanly; the next start drops the unfinished end: {tail}"
            )?,
            (None, true) => writeln!(f, "    It was closed cleanly.")?,
            (None, false) => writeln!(f, "    It was not closed cleanly; nothing is torn.")?,
        }

        for SegmentFile { path, generation, end, records, entries, .. } in &log.segments {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let entries = entries.map(|(from, to)| format!(", entries {from} to {to}"));
            match (generation, entries.unwrap_or_default()) {
                (None, _) => writeln!(f, "    {name}: spare, or without a valid header")?,
                (_, entries) => {
                    writeln!(f, "    {name}: {records} records up to offset {end}{entries}")?
                }
            }
        }
        Ok(())
    }

    fn write_terms(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let terms = &self.log.terms;
        let half = MAX_TERMS / 2;
        let skipped = terms.len().saturating_sub(MAX_TERMS);
        for (i, TermRange { term, first, last }) in terms.iter().enumerate() {
            if skipped > 0 && i == half {
                writeln!(f, "    .. {skipped} more terms ..")?;
            }
            if skipped == 0 || i < half || i >= half + skipped {
                writeln!(f, "    term {term}: {first} to {last}")?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.dir.display())?;
        self.write_identity(f)?;
        self.write_membership(f)?;
        self.write_log(f)?;

        for SnapshotFile { meta, relied, .. } in &self.snapshots {
            let why = if *relied { "the log relies on it" } else { "not needed" };
            let at = described(meta.position);
            let size = meta.size;
            let index = meta.membership.index;
            writeln!(f, "  snapshot at {at}, {size} bytes, membership of index {index}: {why}")?;
        }
        if let Some(index) = self.in_store {
            writeln!(
                f,
                "  the state up to index {index} is in the Store alone: keep its files with this \
                 directory"
            )?;
        }
        if self.log.snapshot.is_some_and(|record| record.installing) {
            writeln!(
                f,
                "    The Store was still restoring a snapshot; the next start repeats that."
            )?;
        }

        if let Some(version) = self.changed_replay {
            writeln!(
                f,
                "  ITS STATE DIFFERS from what callers were told: a replay has changed replies of \
                 program version {version}. See \
                 docs/not-serving.md#a-node-is-held"
            )?;
        } else if self.differs {
            writeln!(
                f,
                "  ITS STATE DIFFERS from that of a quorum: prefer another directory for a recovery"
            )?;
        }

        if let Some(advice) = &self.undo_copy {
            writeln!(f, "  {advice}.")?;
        }
        for path in &self.kept_contents {
            writeln!(
                f,
                "  what the Store held before it joined is in {}: it may be the only copy, and is \
                 not checked here",
                path.display()
            )?;
        }

        self.groups.iter().try_for_each(|group| writeln!(f, "  {group}"))?;
        if self.is_sound() {
            return write!(f, "  Every checksum is right.");
        }
        write!(f, "  DAMAGED:")?;
        self.damage.iter().try_for_each(|damage| write!(f, "\n    {damage}"))
    }
}

/// The cluster and raft id that an interrupted recovery leads to: the log already names the new
/// cluster, but the identity does not. None if no recovery was interrupted.
///
/// # Errors
/// A message that explains why log and identity name different clusters, if no recovery explains
/// it.
pub(crate) fn unfinished(
    identity: &Identity,
    membership: Option<&Membership>,
) -> Result<Option<(ClusterId, RaftId)>, String> {
    let (Some((cluster, _)), Some(m)) = (identity.cluster, membership) else { return Ok(None) };
    if m.cluster_id == cluster {
        return Ok(None);
    }
    match m.by_node(identity.node_id).filter(|known| known.incarnation == identity.incarnation) {
        Some(own) => Ok(Some((m.cluster_id, own.raft_id))),
        None => Err(format!(
            "its log belongs to cluster {}, its identity to cluster {cluster}: files of two \
             directories are mixed. Restore the whole directory from one moment, or let this node \
             join with an empty one, and keep these files until it has caught up",
            m.cluster_id
        )),
    }
}
