//! Bootstraps a new cluster from the data directory of one member, after the majority of the old
//! cluster was lost.
//!
//! This takes two writes. The first is one atomic batch of the log. It holds the new membership, in
//! which this node is the only voter, and a hard state that commits the whole log. The second write
//! puts the new cluster into the identity. The batch is the commit point: before it, the directory
//! belongs to the old cluster. If the process ends after it, the membership names another cluster
//! than the identity. The next start, or the next `recover`, then writes the identity.
//!
//! Invariants:
//! - Nothing is written unless the log is intact and some state of the Store fits it, as at a
//!   start.
//! - The new raft id is higher than any that the directory records, so that no member of the old
//!   cluster is taken for a member of the new one.
//! - The index of the new membership is that of the last entry, so that no older membership change
//!   in the log is applied again.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use prost::Message as _;

use super::addresses::check_addr;
use super::report::{Report, unfinished};
use super::survey::{Survey, nodes};
use super::{WAL, described, inspect, numbering, random, refuse};
use crate::base::{pb, protocol};
use crate::consensus::node::integrity::soundness;
use crate::error::Result;
use crate::storage::log::wal::{Wal, rejoin};
use crate::storage::log::{LogBatch, LogStorage, Recovered as Log};
use crate::storage::vfs::Vfs;
use crate::types::sessions;
use crate::types::{
    ClusterId, ConfState, EntryKind, HardState, Identity, Member, Membership, NodeId, Position,
    RaftId,
};

const REMOVED: &str =
    "its node is no member of the cluster any more; recover from the directory of a member";

/// Options for [`super::recover`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoverOptions {
    /// The other data directories that are left of the cluster. They are only read, to check that
    /// the most advanced one was chosen and that the majority is really lost.
    pub others: Vec<PathBuf>,
    /// The new address of the node. None: the address stays.
    pub addr: Option<String>,
    /// Recover even if a majority of the directories exists, if another directory is more advanced,
    /// if this one differs and another does not, or if no snapshot is left from which the log
    /// continues. In the last case the node's own Store must hold the missing state.
    pub force: bool,
}

/// What [`super::recover`] is going to do. `Display` describes it, including possible losses.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Plan {
    /// The directory.
    pub dir: PathBuf,
    /// The node. It keeps its node id.
    pub node_id: NodeId,
    /// The cluster to which the node belongs before the recovery.
    pub cluster: ClusterId,
    /// The last entry in its log.
    pub last: Position,
    /// The members that will not be part of the new cluster.
    pub dismissed: Vec<NodeId>,
    /// Which writes may be lost, and which may take effect late.
    pub losses: Vec<String>,
    /// An earlier recovery was interrupted. It is only completed, and the options have no effect.
    pub unfinished: bool,
}

/// What [`super::recover`] has done. `Display` describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Recovered {
    /// The plan that was carried out.
    pub plan: Plan,
    /// The new cluster.
    pub cluster: ClusterId,
    /// The node's raft id in it.
    pub raft_id: RaftId,
}

/// Plans a recovery, for [`super::plan_recovery`]. `lost` is the identity to use if the identity
/// file is missing or damaged.
pub(super) fn plan(
    vfs: &Arc<dyn Vfs>,
    dir: &Path,
    lost: Option<Identity>,
    options: &RecoverOptions,
) -> Result<Plan> {
    if let Some(addr) = &options.addr {
        check_addr(addr).map_err(|reason| refuse(dir, reason))?;
    }
    super::require_one_group(&**vfs, dir)?;

    let mut report = inspect::inspect(vfs, dir, lost)?;
    // With `force`, the user asserts that the Store holds the state that the snapshots lack.
    report.starts |= options.force && report.has_log;
    let (identity, cluster, membership) = usable(&report).map_err(|reason| refuse(dir, reason))?;
    // Some if an interrupted recovery has written its batch, but not the identity.
    let found = unfinished(identity, Some(membership)).map_err(|reason| refuse(dir, reason))?;

    let members = membership.members.iter().map(|m| m.node_id);
    let mut plan = Plan {
        dir: dir.to_path_buf(),
        node_id: identity.node_id,
        cluster,
        last: report.log.last,
        dismissed: members.filter(|id| *id != identity.node_id).collect(),
        losses: Vec::new(),
        unfinished: found.is_some(),
    };
    if plan.unfinished {
        return Ok(plan);
    }

    // This directory is the first of the survey.
    let mut reports = vec![report];
    for other in &options.others {
        super::require_one_group(&**vfs, other)?;
        // `others` may name this directory again, which then needs the same rebuilt identity.
        reports.push(inspect::inspect(vfs, other, lost.filter(|_| other == dir))?);
    }
    let survey = Survey::of(reports);
    check_losses(&survey, options.force).map_err(|reason| refuse(dir, reason))?;
    plan.losses = survey.losses(0);
    Ok(plan)
}

/// The identity, the cluster and the membership of a directory, or why no node could start from it.
fn usable(report: &Report) -> Result<(&Identity, ClusterId, &Membership), String> {
    if let Some(damage) = report.damage.first().filter(|_| !report.starts) {
        let forced = format!(
            ". If its Store keeps its state on disk, and has applied index {} or more, use \
             --force (RecoverOptions::force)",
            report.log.compacted.index
        );
        return Err(format!(
            "put back an intact copy, or recover from another directory if there is one; this \
             one is damaged: {damage}{}",
            if report.has_log { &forced } else { "" }
        ));
    }

    let identity = report.identity.as_ref().ok_or("it has no identity file; check the path")?;
    let (cluster, _) =
        identity.cluster.ok_or("it belongs to no cluster yet: there is nothing to recover")?;
    let membership = report.membership.as_ref().ok_or(
        "its node has joined a cluster and received nothing of it yet: there is nothing to \
         recover. Choose the directory of another member",
    )?;
    Ok((identity, cluster, membership))
}

/// Refuses a recovery from the first directory of the survey if it would lose more than necessary.
fn check_losses(survey: &Survey, force: bool) -> Result<(), String> {
    if let Some(conflict) = survey.conflicts.first() {
        return Err(conflict.clone());
    }
    let best = survey.best.and_then(|best| survey.reports.get(best)).ok_or(REMOVED)?;
    // The newest membership of all directories must still have this node.
    if let Some((_, raft_id)) = survey.reports.first().and_then(Report::place) {
        survey.membership.as_ref().and_then(|m| m.by_raft(raft_id)).ok_or(REMOVED)?;
    }

    if survey.has_majority() && !force {
        let present = survey.voters(|quorum| &quorum.present);
        let them = if present.len() == 1 { "it" } else { "them" };
        return Err(format!(
            "{} can elect a leader without the others: start {them}, and nothing is lost. To \
             recover from this directory anyway, use --force (RecoverOptions::force)",
            nodes(&present)
        ));
    }

    if survey.reports.first().is_some_and(|own| own.differs) && !best.differs && !force {
        return Err(format!(
            "its state differs from that of a quorum: recover from {}, or use --force \
             (RecoverOptions::force) if this state is the right one",
            best.dir.display()
        ));
    }

    if !survey.is_best(0) && !force {
        let last = described(best.log.last);
        let best = best.dir.display();
        return Err(format!(
            "{best} is more advanced: its log ends at {last}. Recover from that one, or use \
             --force (RecoverOptions::force) and lose the entries that this one lacks"
        ));
    }
    Ok(())
}

/// Makes the node of this directory the only voter of a new cluster. See [`super::recover`].
pub(super) fn recover(
    vfs: &Arc<dyn Vfs>,
    dir: &Path,
    options: &RecoverOptions,
) -> Result<Recovered> {
    let plan = plan(vfs, dir, None, options)?;

    let mut wal = Wal::open(vfs.clone(), dir, WAL)?;
    let log = wal.load()?;
    // Read again, because now the lock is held until the end.
    let record = log.membership.clone().map(Membership::decode);
    let (Some(identity), Some(Ok(membership))) = (log.identity, record) else {
        return Err(refuse(dir, "it changed during the recovery; retry"));
    };
    let found = unfinished(&identity, Some(&membership)).map_err(|reason| refuse(dir, reason))?;

    // Cancel an unfinished rejoin. Otherwise the next start would complete it and delete the log,
    // which is now the last copy (R25).
    rejoin::cancel(&**vfs, dir)?;

    let (cluster, raft_id) = match found {
        Some(place) => place,
        None => {
            write_new_cluster(&mut wal, dir, &log, &identity, &membership, options.addr.clone())?
        }
    };
    wal.identify(&Identity { cluster: Some((cluster, raft_id)), ..identity })?;
    wal.close()?;
    Ok(Recovered { plan, cluster, raft_id })
}

/// Writes the batch that makes this node the only voter of a new cluster.
fn write_new_cluster(
    wal: &mut Wal,
    dir: &Path,
    log: &Log,
    identity: &Identity,
    old: &Membership,
    addr: Option<String>,
) -> Result<(ClusterId, RaftId)> {
    let own = identity.cluster.and_then(|(_, id)| old.by_raft(id));
    let own = own.ok_or_else(|| refuse(dir, REMOVED))?;
    let raft_id = highest_raft_id(log, old) + 1;
    let cluster_id = ClusterId::random().map_err(random)?;
    let last = log.last_position();
    let addr = addr.unwrap_or_else(|| own.addr.clone());
    let membership = Membership {
        cluster_id,
        index: last.index,
        conf_state: ConfState { voters: vec![raft_id], ..ConfState::default() },
        members: vec![Member { raft_id, addr, learner_only: false, ..own.clone() }],
        next_raft_id: raft_id + 1,
        protocol: newest_protocol(log, old),
    };
    wal.use_protocol(membership.protocol);

    // The membership record also holds the sessions as of the start of the log, and what is known
    // about the soundness of this replica. The new record takes both from the old one.
    let begin = log.compacted.index;
    let mut sessions = sessions::recorded(log.membership.clone().unwrap_or_default(), begin)
        .map_err(|reason| refuse(dir, reason))?;

    let term = numbering::next_term(log.hard_state.term.max(last.term));
    sessions.recovered_in = term;
    let record = sessions::record(&membership, [(begin, &sessions)]);
    wal.append(&[LogBatch {
        hard_state: Some(HardState { term, vote: 0, commit: last.index }),
        membership: Some(soundness::recovered(
            record,
            log.membership.as_deref().unwrap_or_default(),
        )),
        ..LogBatch::default()
    }])?;
    Ok((cluster_id, raft_id))
}

/// The newest protocol version that something in the log needs. An entry that raised the version
/// may not have been applied yet.
fn newest_protocol(log: &Log, membership: &Membership) -> u32 {
    let entries = log.entries.iter().filter(|e| e.kind == EntryKind::Normal);
    let needed = entries.map(|e| protocol::of_entry(&e.data)).max();
    membership.protocol.max(needed.unwrap_or(protocol::OLDEST))
}

/// The highest raft id that a directory records. Membership changes in the log that were not
/// applied may have allocated more ids than the membership records.
fn highest_raft_id(log: &Log, membership: &Membership) -> RaftId {
    let changes = log.entries.iter().filter(|e| e.kind != EntryKind::Normal);
    let changes = changes.filter_map(|e| pb::MembershipChange::decode(e.context.clone()).ok());
    let handed_out = changes.flat_map(|change| {
        let members = change.upsert.into_iter().map(|m| m.raft_id);
        members.chain([change.next_raft_id.saturating_sub(1)])
    });
    let known = membership.members.iter().map(|m| m.raft_id);
    let known = known.chain([membership.next_raft_id.saturating_sub(1)]);
    // No real id is near this limit. A damaged one must not cause an overflow.
    handed_out.chain(known).filter(|id| *id < 1 << 62).max().unwrap_or(0)
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node_id, cluster, last, .. } = self;
        let dir = self.dir.display();
        let end = described(*last);
        if self.unfinished {
            return write!(
                f,
                "{dir}: a recovery of node {node_id} was interrupted; this call only completes it."
            );
        }
        writeln!(
            f,
            "Node {node_id} leaves cluster {cluster} and bootstraps a new one from {dir}, with its \
             state and its log up to {end}."
        )?;
        if !self.dismissed.is_empty() {
            writeln!(
                f,
                "Not part of it: {}. They stay in the old cluster; to join the new one, each \
                 needs an empty data directory.",
                nodes(&self.dismissed)
            )?;
        }
        writeln!(
            f,
            "Log indices above {} will be reused: reset programs that store a bare log index. \
             A change feed reports the loss to a reader that has stored a cursor.",
            last.index
        )?;

        write!(f, "WHAT MAY BE LOST, AND WHAT MAY COME BACK:")?;
        if self.losses.is_empty() {
            write!(f, "\n  - nothing known")?;
        }
        self.losses.iter().try_for_each(|loss| write!(f, "\n  - {loss}"))
    }
}

impl fmt::Display for Recovered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.plan)?;
        write!(
            f,
            "Done: node {} is the only voter of cluster {}, under raft id {}. Start it, then let \
             the others join with empty data directories.",
            self.plan.node_id, self.cluster, self.raft_id
        )
    }
}
