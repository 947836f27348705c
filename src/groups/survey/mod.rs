//! Asks the nodes about their replicas, and answers them. No question wakes a group: the answers come
//! from the last published statuses, the census and the log.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;

use super::names;
use super::shared::GroupsState;
use crate::base::internal::groups::About;
pub(super) use crate::base::internal::groups::{Question, Report, Row};
use crate::base::lock::lock;
use crate::base::tasks::join_all;
use crate::call::reply::clock;
use crate::consensus::node::event::Freshness;
use crate::error::{Error, Result};
use crate::runtime::driver::multi_raft_io::calls::Call;
use crate::status::Level;
use crate::storage::log::shared::{GroupId, ReplicaId};
use crate::transport::wire::Frame;
use crate::types::RaftId;

const LEVELS: [Level; 4] = [Level::Healthy, Level::Degraded, Level::AtRisk, Level::Unavailable];

impl Row {
    pub(super) fn level(&self) -> Level {
        LEVELS.get(self.level as usize).copied().unwrap_or(Level::Unavailable)
    }
}

/// The reports of the nodes that have answered, by their raft ids in group 0.
pub(super) type Reports = BTreeMap<RaftId, Report>;

/// Asks all nodes that are heard, and waits at most this long.
pub(super) async fn ask(shared: &GroupsState, question: &Question, limit: Duration) -> Reports {
    let nodes: Vec<RaftId> = shared.catalogue.read().nodes().map(|node| node.raft_id).collect();
    let question = Bytes::from(question.encode_to_vec());
    let ask = async |node: RaftId| {
        let call = shared.hub.call(node, 0, Call::Query(question.clone(), Freshness::Linearizable));
        let Frame::Chunk(report) = clock::timeout(limit, call).await?.ok()? else { return None };
        Some((node, Report::decode(report).ok()?))
    };
    join_all(nodes.into_iter().map(ask).collect::<Vec<_>>()).await.into_iter().flatten().collect()
}

pub(super) async fn answer(shared: &GroupsState, question: Bytes) -> Result<Bytes> {
    let question = Question::decode(question).map_err(|e| Error::Invalid(e.to_string()))?;
    let (hub, grace) = (&shared.hub, shared.config.election_timeout());
    let mut report = Report {
        replicas: hub.counts.replicas.load(Relaxed),
        awake: hub.counts.awake.load(Relaxed),
        leaders: shared.leaders(),
        unhealthy: hub.census.unhealthy(grace),
        busiest: lock(&hub.busiest).iter().copied().collect(),
        ..Report::default()
    };
    let failed: BTreeMap<&str, String> = shared.failed_kinds().collect();
    for kind in failed.keys() {
        let catalogue = shared.catalogue.read();
        let own = catalogue.of_kind(kind).filter(|entry| shared.own_replica(entry).is_some());
        report.unhealthy.extend(own.map(|entry| entry.id));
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
            (row.level, row.cause) = (Level::Unavailable as u32, cause.clone());
        }
        if question.reads_log && row.replica != 0 {
            let id = ReplicaId { group, raft_id: row.replica };
            let last =
                hub.read(move |log| Ok(log.load_replica(id)?.recovered.last_position())).await?;
            (row.last_term, row.last_index) = (last.term, last.index);
        }
        if question.retries {
            shared.retry(group, &question.skip);
        }
        report.rows.insert(group, row);
    }
    Ok(report.encode_to_vec().into())
}

fn row(shared: &GroupsState, group: GroupId, grace: Duration) -> Option<Row> {
    let (problem, hosted) = (shared.hub.census.problem(group, grace), shared.hub.hosted(group));
    let has_failed = shared.has_failed(group);
    if problem.is_none() && hosted.is_none() && !has_failed {
        return None;
    }
    let (level, cause) = problem.unwrap_or((Level::Healthy, String::new()));
    let row = Row { has_failed, level: level as u32, cause, ..Row::default() };
    let Some(hosted) = hosted else { return Some(row) };
    let conf = hosted.group.view().membership.as_ref().map(|m| m.conf_state.clone());
    let (conf, status) = (conf.unwrap_or_default(), hosted.group.status.borrow());
    Some(Row {
        replica: hosted.raft_id,
        led_term: if status.is_leader() { status.term } else { 0 },
        applied: status.applied,
        last_index: status.last_index,
        voters: conf.voters,
        outgoing: conf.voters_outgoing,
        ..row
    })
}

#[cfg(test)]
mod released;
