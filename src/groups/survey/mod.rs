//! Asks the nodes about their replicas, and answers such questions for this node.
//!
//! A *survey* sends one [`Question`] to all nodes. Each responds with a [`Report`], which has a
//! [`Row`] for each replica that it describes. No question wakes a group: the answers come from the
//! last published statuses, the log, and the *census*, which lists the problems of a node's
//! replicas.
//!
//! A *flaw* makes a replica unsound: it has failed, is not ready, or differs (R49). A *lapse* is
//! any other reason why it may not help a quorum, such as being behind (R62).
//! `proto/internal_groups.proto` describes the fields of the three messages.

mod blocked;
mod damage;
mod quorums;

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;

use super::names;
use super::recent::Surveyed;
use super::shared::GroupsState;
use crate::base::internal::groups::About;
pub(super) use crate::base::internal::groups::{Question, Report, Row};
use crate::base::lock::lock;
use crate::base::tasks::join_all;
use crate::base::zoo::{self, Bug};
use crate::call::reply::clock;
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::consensus::multi_raft::catalogue::records::Entry;
use crate::consensus::node::event::{Event, Freshness, ResyncStep};
use crate::error::{Error, Result};
use crate::runtime::driver::multi_raft_io::calls::Call;
use crate::runtime::driver::multi_raft_io::census::ALL;
use crate::status::alarm;
use crate::status::{Level, Status, StoreState, Uncompared, has_caught_up};
use crate::storage::log::shared::{GroupId, ReplicaId};
use crate::transport::wire::Frame;
use crate::types::RaftId;
pub(super) use blocked::blocking_node;
pub(super) use quorums::{Quorums, limit_spare};

const LEVELS: [Level; 4] = [Level::Healthy, Level::Degraded, Level::AtRisk, Level::Unavailable];

/// A node that has not answered within this many election timeouts counts as silent.
pub(super) const PATIENCE: u32 = 3;

impl Row {
    pub(super) fn level(&self) -> Level {
        LEVELS.get(self.level as usize).copied().unwrap_or(Level::Unavailable)
    }

    /// Whether the row can be about this replica. It may instead be about an earlier replica of the
    /// group on the same node, which is being dropped.
    pub(super) fn is_of(&self, replica: RaftId) -> bool {
        // `self.replica` is 0 unless a replica runs, and `self.failed` is 0 unless one has failed.
        [0, replica].contains(&self.replica) && [0, replica].contains(&self.failed)
    }

    fn has_flaw(&self) -> bool {
        self.has_failed || self.is_unready || self.is_disputed || !self.differing.is_empty()
    }

    fn has_lapse(&self) -> bool {
        self.is_behind || self.is_stuck || !self.lagging.is_empty()
    }
}

/// The reports of the nodes that have answered, by their raft ids in group 0.
pub(super) type Reports = BTreeMap<RaftId, Report>;

/// Asks all nodes that are heard, and waits at most this long.
pub(super) async fn ask(shared: &GroupsState, question: &Question, limit: Duration) -> Reports {
    let nodes: Vec<RaftId> = shared.catalogue.read().nodes().map(|node| node.raft_id).collect();
    let call = |node: RaftId, question: Question| async move {
        // A query to group 0 is a survey: the receiving node passes it to `answer`.
        let call = Call::Query(question.encode_to_vec().into(), Freshness::Linearizable, None);
        let call = shared.hub.call(node, 0, call);
        let Frame::Chunk(report) = clock::timeout(limit, call).await?.ok()? else { return None };
        Report::decode(report).ok()
    };

    let ask = async |node: RaftId| Some((node, call(node, question.clone()).await?));
    join_all(nodes.into_iter().map(ask).collect::<Vec<_>>()).await.into_iter().flatten().collect()
}

/// Asks all nodes which replicas are not sound.
pub(super) async fn ask_flaws(shared: &GroupsState) -> Surveyed {
    let question = Question { lists_flaws: true, ..Question::default() };
    let reports = ask(shared, &question, shared.config.election_timeout() * PATIENCE).await;
    flaws_in(&shared.catalogue.read(), &reports)
}

/// The flaws that the rows of these reports show.
pub(super) fn flaws_in(catalogue: &Catalogue, reports: &Reports) -> Surveyed {
    let Surveyed { mut nodes, mut flaws, .. } = Surveyed::default();
    for (node, report) in reports {
        // A row for `ALL` means that the node does not know its replicas yet.
        if !report.rows.contains_key(&ALL) {
            nodes.insert(*node);
        }

        for (group, row) in report.rows.iter().filter(|_| !zoo::has(Bug::FlawsUnasked)) {
            let Some(entry) = catalogue.group(*group) else { continue };
            let Some(own) = entry.replica_on(*node).filter(|id| row.is_of(*id)) else { continue };

            if row.has_failed {
                flaws.failed.insert((*group, own));
            }
            if row.is_unready {
                flaws.unready.insert((*group, own));
            }
            let differing = row.differing.iter().filter(|id| entry.replicas.contains(id));
            flaws.differing.extend(differing.map(|id| (*group, *id)));
            if row.is_disputed {
                flaws.disputed.insert(*group);
            }
        }
    }
    Surveyed { nodes, flaws, lapses: quorums::lapses_in(catalogue, reports) }
}

/// Answers a question about the replicas of this node. Some questions also carry an order, such as
/// to retry a replica that has failed.
pub(super) async fn answer(shared: &GroupsState, question: Bytes) -> Result<Bytes> {
    let question = Question::decode(question).map_err(|e| Error::Invalid(e.to_string()))?;
    // This is no question, but the notice that a group is about to be deleted (`lookup`).
    if question.deletes != 0 {
        return shared.confirm_lookups(question.deletes).await.map(|()| Bytes::new());
    }

    let hub = &shared.hub;
    let grace = shared.config.election_timeout();
    let mut report = Report {
        replicas: hub.counts.replicas.load(Relaxed),
        awake: hub.counts.awake.load(Relaxed),
        leaders: shared.leaders(),
        unhealthy: hub.census.unhealthy(grace),
        busiest: lock(&hub.busiest).iter().copied().collect(),
        program: shared.program(&shared.catalogue.read()),
        ..Report::default()
    };
    report.silent.extend(shared.catalogue.read().nodes().map(|node| node.raft_id));
    report.silent.retain(|node| !hub.hears(*node));

    // The sleeping replicas of a kind do not notice that its shared database has failed.
    let failed: BTreeMap<&str, String> = shared.failed_kinds().collect();
    for kind in failed.keys() {
        let catalogue = shared.catalogue.read();
        let own = catalogue.of_kind(kind).filter(|entry| shared.own_replica(entry).is_some());
        report.unhealthy.extend(own.map(|entry| entry.id));
    }

    if question.lists_flaws {
        report.rows = flawed_rows(shared, &failed, &report.unhealthy);
        report.catalogue = Some(catalogue_row(shared));
    }

    if let Some(last) = question.last_group {
        let listing = hub.read(|log| Ok(log.listing())).await?.replicas.into_iter();
        for listed in listing.filter(|listed| listed.replica.group > last && !listed.is_dropping) {
            let about = About::decode(listed.about).map_err(|e| Error::Invalid(e.to_string()))?;
            report.newer.insert(listed.replica.group, names::full(&about.kind, &about.name));
        }
    }

    for group in question.groups {
        let Some(mut row) = row(shared, group, grace) else { continue };
        if let Some(cause) = shared.catalogue.read().group(group).and_then(|e| failed.get(&*e.kind))
        {
            row.level = Level::Unavailable as u32;
            row.cause = cause.clone();
        }

        if question.reads_log && row.replica != 0 {
            let id = ReplicaId { group, raft_id: row.replica };
            let last =
                hub.read(move |log| Ok(log.load_replica(id)?.recovered.last_position())).await?;
            row.last_term = last.term;
            row.last_index = last.index;
        }
        if let Some(hosted) = hub.hosted(group).filter(|_| question.lists_members) {
            row.refuses_backups = !hosted.replica.staging.store_takes_it;
            row.membership =
                hosted.replica.view().membership.iter().flat_map(|m| m.encode()).collect();
        }

        if row.is_damaged && row.replica == question.probes {
            damage::probe(shared, group, &mut row).await;
        }
        if question.retries {
            shared.retry(group, &question.skip);
            if let Some(hosted) = hub.hosted(group) {
                row.has_failed |= hosted.replica.retry(&question.skip);
            }
        }
        if let Some(hosted) = hub.hosted(group).filter(|_| question.releases != 0) {
            let release = ResyncStep::Release { replica: question.releases };
            hosted.replica.inbox.complete(Event::Resync(release));
        }
        report.rows.insert(group, row);
    }
    Ok(report.encode_to_vec().into())
}

/// The rows that show a flaw, without their other fields. A row for [`ALL`] means that the node does
/// not know its replicas yet.
fn flawed_rows(
    shared: &GroupsState,
    failed_kinds: &BTreeMap<&str, String>,
    unhealthy: &[GroupId],
) -> BTreeMap<GroupId, Row> {
    let has_failed_kind = |group| {
        let kind = |e: &Entry| failed_kinds.contains_key(&*e.kind);
        shared.catalogue.read().group(group).is_some_and(kind)
    };
    let flawed = |group: GroupId| {
        let whole = row(shared, group, Duration::ZERO)?;
        let row = Row {
            replica: whole.replica,
            failed: whole.failed,
            has_failed: whole.failed != 0 || has_failed_kind(group),
            is_unready: whole.is_unready,
            differing: whole.differing,
            is_disputed: whole.is_disputed,
            is_behind: whole.is_behind,
            is_stuck: whole.is_stuck,
            lagging: whole.lagging,
            waits_for: whole.waits_for,
            ..Row::default()
        };
        (row.has_flaw() || row.has_lapse()).then_some((group, row))
    };

    let mut groups = [&shared.hub.census.troubled(), unhealthy].concat();
    // The census also reports a failed shared database under `ALL`. That must not look like a node
    // that does not know its replicas.
    groups.retain(|group| *group != ALL || failed_kinds.is_empty());
    groups.into_iter().filter_map(flawed).collect()
}

/// Describes the replica of this group on this node. None if the node knows nothing about one.
fn row(shared: &GroupsState, group: GroupId, grace: Duration) -> Option<Row> {
    let problem = shared.hub.census.problem(group, grace);
    let hosted = shared.hub.hosted(group);
    let failed = shared.failed(group);
    let has_failed = failed.is_some();
    let failed = failed.unwrap_or(0);
    if problem.is_none() && hosted.is_none() && !has_failed {
        return None;
    }

    let (level, cause) = problem.unwrap_or((Level::Healthy, String::new()));
    let row = Row { has_failed, failed, level: level as u32, cause, ..Row::default() };
    let Some(hosted) = hosted else {
        let is_stuck = !shared.hub.host.is_loading.load(Relaxed);
        return Some(Row { is_unready: !has_failed, is_stuck, ..row });
    };

    let is_behind = shared.hub.census.is_behind(group);
    let cause = row.cause + &hosted.replica.database_details();
    let known = lock(&hosted.replica.replicas).clone();
    let view = hosted.replica.view();
    let conf = view.membership.as_ref().map(|m| m.conf_state.clone()).unwrap_or_default();
    let timeout = shared.config.election_timeout();
    let stays_behind = is_behind && shared.hub.census.problem(group, timeout).is_some();
    let status = hosted.replica.status.borrow();
    let lacks_entries = stays_behind && status.store == StoreState::Current && !status.is_leader();
    let leader = view.membership.as_ref().and_then(|m| m.by_node(status.leader_id));
    let Row { is_behind, is_stuck, lagging, .. } = progress(&status, is_behind);
    let alarms = hosted.replica.alarms(&status);
    let withheld = alarms.iter().find(|alarm| alarm.kind == alarm::Kind::SnapshotWithheld);

    Some(Row {
        cause,
        is_behind,
        is_stuck,
        lagging,
        waits_for: leader.filter(|_| lacks_entries).map_or(0, |leader| leader.raft_id),
        withheld_from: withheld.map_or(0, |alarm| alarm.node),
        lacks_digest: known.uncompared == Some(Uncompared::NoDigest),
        replica: hosted.raft_id,
        led_term: if status.is_leader() { status.term } else { 0 },
        applied: status.applied,
        last_index: status.last_index,
        is_unready: conf.voters.is_empty()
            || matches!(status.store, StoreState::Restoring | StoreState::Hanging),
        is_damaged: damage::is_suspected(&hosted.replica, &status),
        is_disputed: known.difference.is_some_and(|difference| difference.majority.is_empty()),
        differing: known.minority,
        compared_at: known.compared_at,
        restored_at: known.restored_at,
        is_partial: known.is_partial,
        voters: conf.voters,
        outgoing: conf.voters_outgoing,
        ..row
    })
}

fn catalogue_row(shared: &GroupsState) -> Row {
    let root = &shared.root.replica;
    let is_behind = lock(&root.replicas).is_catching_up;
    progress(&root.status.borrow(), is_behind)
}

/// The fields of a row that say which replicas have not caught up. A leader leaves out the members
/// that it does not hear, or one silent node would cause a row for each of its groups.
fn progress(status: &Status, is_behind: bool) -> Row {
    let heard = status.members.iter().filter(|m| status.is_leader() && m.reachable == Some(true));
    Row {
        is_behind: is_behind || !status.has_leader() || status.store != StoreState::Current,
        is_stuck: status.store == StoreState::Hanging,
        lagging: heard.filter(|m| !has_caught_up(m)).map(|m| m.id).collect(),
        ..Row::default()
    }
}

#[cfg(test)]
mod released;
