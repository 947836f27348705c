//! Executes the commands of `raftctl` about groups, and answers in JSON.
//!
//! `admin` has decoded the command, and calls `execute` through `Operations`. Most commands are one
//! call of `Cluster`. A *survey* (`ask`) collects a *row* about each replica from the nodes.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;

use bytes::Bytes;
use serde::Serialize;

use crate::admin::overview::json;
use crate::admin::remote::state;
use crate::admin::remote::transfer::upload;
use crate::admin::wire::{OnGroups, OnState, Page, Summary};
use crate::consensus::multi_raft::catalogue::records::NodeRecord;
use crate::consensus::node::event::Freshness;
use crate::error::{Error, Result};
use crate::groups::cluster::{Cluster, Selection};
use crate::groups::drafts::Backup;
use crate::groups::kind::Untyped;
use crate::groups::names;
use crate::groups::restoring::{Record, uploads};
use crate::groups::staged::Consent;
use crate::groups::survey::{self, Question};
use crate::mailbox::Mailbox;
use crate::offline::STREAM;
use crate::status::public::without_reason;
use crate::storage::log::shared::GroupId;
use crate::storage::snapshot::sequential::BackupReader;
use crate::types::{Index, NodeId};

/// The most groups in one answer.
const MAX_PAGE: u64 = 5000;
/// The most groups in each list of the summary.
const SHOWN: usize = 10;

/// A group that only the logs of the nodes know, because this node's catalogue is behind. raftctl
/// reads it as a `GroupStatus`, so the fields have the same names.
#[derive(Serialize)]
struct Newer {
    name: String,
    id: GroupId,
    replicas: Vec<Survivor>,
}

#[derive(Serialize)]
struct Survivor {
    node: NodeId,
    applied: Index,
    last_index: Index,
}

pub(super) async fn execute(cluster: &Cluster, command: OnGroups) -> Result<Bytes> {
    use OnGroups as C;
    let shared = &cluster.shared;
    let done = |()| json(&true);
    let on_state = |command, replica| {
        state::execute(command, replica, cluster.timeout, &shared.root, &shared.transfers)
    };

    Ok(Bytes::from(match command {
        C::Summary => json(&summary(cluster, str::to_owned).await),
        C::PublicSummary => json(&summary(cluster, without_reason).await),
        C::List(which, limit, after) => json(&list(cluster, which, &after, limit).await),
        C::Group(group) => json(&cluster.group(&group).await?),
        C::Plan => json(&cluster.plan().await?),
        C::Newer => json(&newer(cluster).await?),
        C::LongestLog(id) => json(&longest_log(cluster, id).await?),
        C::CatchUp => json(&shared.root.with_timeout(cluster.timeout).read_index().await?),
        C::IsDeleted(id) => {
            let was_listed = id <= shared.catalogue.read().last_group();
            json(&(was_listed && !shared.exists(id)))
        }
        C::Left(node) => json(&cluster.left_on(node)?),
        C::MayStop(node) => match cluster.may_stop(node).await {
            Err(Error::NotReady { reason, .. }) => json(&Some(reason)),
            answer => answer.map(|()| json(&None::<String>))?,
        },
        C::Piece(id) => return shared.transfers.next_piece(id).await,
        C::Upload(id, chunk) => return shared.transfers.exchange(id, chunk).await,
        C::Survivor(group) => {
            let planned = cluster.plan_recovery(&group).await?;
            json(&planned.map(|(_, id)| shared.catalogue.read().node_id_of(id)))
        }
        C::Recover(group) => json(&cluster.recover(&group).await?),
        C::Drain(node) => cluster.begin_drain(node).await.map(done)?,
        C::Undrain(node) => cluster.undrain(node).await.map(done)?,
        C::ForceRemove(node) => cluster.force_remove(node).await.map(done)?,
        C::Replicas(count, kind) => cluster.set_replicas(&kind, count).await.map(done)?,
        C::Move(from, to, group) => cluster.move_replica(&group, from, to).await.map(done)?,
        C::Prefer(node, group) => cluster.prefer_leader(&group, node).await.map(done)?,
        C::Unpin(group) => cluster.unpin(&group).await.map(done)?,
        C::Delete(group) => {
            let (kind, name) = Untyped::of(shared, &group, cluster.timeout)?;
            kind.delete(name, None).await.map(drop).map(done)?
        }
        C::Backup(id, stale) => on_state(OnState::Backup(stale), replica(cluster, id)?).await?,
        C::CommitLog(id) => {
            let mailbox = replica(cluster, id)?.with_timeout(cluster.timeout);
            let index = shared.hub.commit_log(id).await.ok_or_else(|| {
                Error::not_ready("a quorum of its nodes is heard: try again once it has a leader")
            })?;
            mailbox.read_now(None, Freshness::AtLeast(index)).await.map(drop).map(done)?
        }
        C::Restore(group) => json(&begin_restore(cluster, &group, None)?),
        C::Replace(foreign, drop_failed, group) => {
            json(&begin_restore(cluster, &group, Some(Consent { foreign, drop_failed }))?)
        }
        C::Restoring(command) => {
            let root = shared.root.with_timeout(cluster.timeout);
            uploads::execute(Record { shared: shared.clone(), root }, command).await?
        }
        C::Retry(skip, group) => json(&cluster.retry(&group, &skip).await?),
        C::CompareCatalogue => on_state(OnState::Compare, shared.root.clone()).await?,
        C::State(command, group) => {
            on_state(command, replica(cluster, cluster.entry(&group)?.id)?).await?
        }
    }))
}

async fn summary(cluster: &Cluster, word: fn(&str) -> String) -> Summary {
    let reports = cluster.ask(Question::default()).await;
    let selected = [Selection::Unhealthy, Selection::Moving, Selection::Busiest]
        .map(|which| cluster.select(which, &reports, ""));

    let shown = selected.iter().flat_map(|groups| groups.iter().take(SHOWN)).copied();
    let mut statuses = cluster.describe(shown.collect()).await;
    statuses.iter_mut().for_each(|status| status.cause = word(&status.cause));
    let [unhealthy, moving, busiest] = selected.map(|ids| {
        let status = |id: &GroupId| statuses.iter().find(|status| status.id == *id).cloned();
        Page { count: ids.len(), groups: ids.iter().take(SHOWN).filter_map(status).collect() }
    });

    let groups = cluster.shared.catalogue.read().entries().filter(|e| e.is_visible()).count();
    Summary { nodes: cluster.nodes_in(&reports), groups, unhealthy, moving, busiest }
}

async fn list(cluster: &Cluster, which: Selection, after: &str, limit: u64) -> Page {
    let mut ids = cluster.select(which, &cluster.ask(Question::default()).await, after);
    let further = ids.len().saturating_sub(limit.min(MAX_PAGE) as usize);
    ids.truncate(ids.len() - further);
    // A group may be deleted meanwhile. The count must still show whether there is another page.
    let groups = cluster.describe(ids).await;
    Page { count: groups.len() + further, groups }
}

/// The groups that this node's catalogue may lack while it has no quorum. Fails unless all nodes
/// that are heard answer.
async fn newer(cluster: &Cluster) -> Result<Vec<Newer>> {
    let shared = &cluster.shared;
    // This returns once the node has replayed its log.
    shared.root.with_timeout(cluster.timeout).read(None, Freshness::QUEUED).await?;
    if !shared.catalogue.read().is_member(shared.node()) {
        return Err(Error::not_ready(
            "this node has no catalogue: name one that has its data with --at",
        ));
    }

    let ask = async |question| {
        let reports = survey::ask(shared, &question, cluster.timeout).await;
        let is_mute =
            |n: &&NodeRecord| shared.hub.hears(n.raft_id) && !reports.contains_key(&n.raft_id);
        let mute = shared.catalogue.read().nodes().find(is_mute).map(|node| node.node_id);
        match mute {
            None => Ok(reports),
            Some(id) => Err(Error::not_ready(format!("node {id} is still starting: try again"))),
        }
    };

    let (last_group, mut names) = {
        let catalogue = shared.catalogue.read();
        // A draft may have been published.
        let drafts = catalogue.drafts().map(|e| (e.id, names::full(&e.kind, &e.name)));
        (Some(catalogue.last_group()), drafts.collect::<BTreeMap<GroupId, String>>())
    };
    let reports = ask(Question { last_group, ..Question::default() }).await?;
    names.extend(reports.into_values().flat_map(|report| report.newer));
    let reports =
        ask(Question { groups: names.keys().copied().collect(), ..Question::default() }).await?;

    let catalogue = cluster.shared.catalogue.read();
    let newer = |(id, name)| {
        let rows = reports.iter().filter_map(|(node, report)| Some((*node, report.rows.get(&id)?)));
        let replicas = rows.map(|(node, row)| Survivor {
            node: catalogue.node_id_of(node),
            applied: row.applied,
            last_index: row.last_index,
        });
        Newer { name, id, replicas: replicas.collect() }
    };
    Ok(names.into_iter().map(newer).collect())
}

/// The node whose replica of this group has the most advanced log, as an election would judge it. One
/// that differs comes last.
async fn longest_log(cluster: &Cluster, group: GroupId) -> Result<NodeId> {
    let question = Question { groups: vec![group], reads_log: true, ..Question::default() };
    let reports = cluster.ask(question).await;

    let rows = reports.iter().filter_map(|(node, report)| Some((*node, report.rows.get(&group)?)));
    let differs = |id| rows.clone().any(|(_, row)| row.differing.contains(&id));
    // A replica without voters is empty. In the key, `true` is greater, so a replica that agrees
    // wins over any that differs.
    let best = rows
        .clone()
        .filter(|(_, row)| !row.voters.is_empty())
        .max_by_key(|(_, r)| (!differs(r.replica), r.last_term, r.last_index));
    let (node, _) =
        best.ok_or_else(|| Error::not_ready("none of its replicas runs on a node that answers"))?;
    Ok(cluster.shared.catalogue.read().node_id_of(node))
}

/// Begins an upload that creates this group. Its last answer is the id of the group. With
/// `replace` it may replace a state.
fn begin_restore(cluster: &Cluster, group: &str, replace: Option<Consent>) -> Result<u64> {
    let (kind, name) = Untyped::of(&cluster.shared, group, cluster.timeout)?;
    let name = name.to_owned();
    let restore = move |file: Box<dyn Read + Send>| async move {
        let open = move || BackupReader::new(file, Path::new(STREAM)).map(Backup::of);
        let restored = match replace {
            Some(consent) => kind.restore(&name, Box::new(open), consent).await,
            None => kind.create_from(&name, Box::new(open)).await,
        };
        Ok(restored?.id)
    };
    cluster.shared.transfers.begin(&cluster.shared.root, |requests| upload(restore, requests))
}

/// The Mailbox of the replica on this node.
fn replica(cluster: &Cluster, group: GroupId) -> Result<Mailbox> {
    let not_here = || Error::NotHere { name: cluster.shared.name_of(group) };
    let hosted = cluster.shared.hub.hosted(group).ok_or_else(not_here)?;
    Ok(Mailbox::new(hosted.replica.clone()))
}
