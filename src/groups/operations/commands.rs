//! Executes the commands of `raftctl` about groups, and answers in JSON.
//!
//! A command is a line of words, of which the first is its timeout in seconds. After the line comes
//! the name of a group or a kind, or a chunk of a backup. So no name needs quoting.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use slog::info;

use crate::admin::overview::json;
use crate::admin::remote::transfer::{download, upload};
use crate::admin::remote::{number, read_only, replicas, unknown};
use crate::base::logger::ALWAYS;
use crate::consensus::multi_raft::catalogue::records::NodeRecord;
use crate::consensus::node::event::Freshness;
use crate::error::{Error, Result};
use crate::groups::cluster::{Cluster, GroupStatus, NodeStatus, Selection};
use crate::groups::drafts::Backup;
use crate::groups::kind::{Untyped, not_ready};
use crate::groups::names;
use crate::groups::survey::{self, Question};
use crate::mailbox::Mailbox;
use crate::offline::STREAM;
use crate::storage::log::shared::GroupId;
use crate::storage::snapshot::sequential::BackupReader;
use crate::types::{Index, NodeId};

/// The most groups in one answer, and in each list of the summary.
const MAX_PAGE: usize = 5000;
const SHOWN: usize = 10;

/// The groups on the status page.
#[derive(Serialize)]
struct Summary {
    nodes: Vec<NodeStatus>,
    groups: usize,
    unhealthy: Page,
    moving: Page,
    busiest: Page,
}

/// The first groups of a selection, and how many it has.
#[derive(Serialize)]
struct Page {
    count: usize,
    groups: Vec<GroupStatus>,
}

/// A group that only the logs of the nodes know, because this node's catalogue is behind.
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

pub(super) async fn execute(cluster: Cluster, order: &[u8], may_act: bool) -> Result<Bytes> {
    let mut parts = order.splitn(2, |byte| *byte == b'\n');
    let line = std::str::from_utf8(parts.next().unwrap_or_default()).map_err(|_| unknown())?;
    let (words, rest): (Vec<&str>, _) =
        (line.split(' ').collect(), parts.next().unwrap_or_default());
    let [seconds, ref words @ ..] = words[..] else { return Err(unknown()) };
    let cluster = cluster.with_timeout(Duration::from_secs(number(seconds)?));
    let transfers = &cluster.shared.transfers;
    let name = || std::str::from_utf8(rest).map_err(|_| unknown());
    Ok(Bytes::from(match *words {
        ["summary"] => json(&summary(&cluster).await),
        ["list", which, limit] => json(&list(&cluster, which, name()?, number(limit)?).await?),
        ["group"] => json(&cluster.group(name()?).await?),
        ["plan"] => json(&cluster.plan().await?),
        ["newer"] => json(&newer(&cluster).await?),
        ["longest-log", id] => json(&longest_log(&cluster, number(id)?).await?),
        ["catch-up"] => {
            json(&cluster.shared.root.with_timeout(cluster.timeout).read_index().await?)
        }
        ["is-deleted", id] => {
            let id = number(id)?;
            let was_listed = id <= cluster.shared.catalogue.read().last_group();
            json(&(was_listed && !cluster.shared.exists(id)))
        }
        ["left", node] => json(&cluster.left_on(number(node)?)?),
        _ if !may_act => return Err(read_only()),
        ["piece", id] => return transfers.next_piece(number(id)?).await,
        ["upload", id] => {
            return transfers.exchange(number(id)?, Bytes::copy_from_slice(rest)).await;
        }
        ["survivor"] => {
            let planned = cluster.plan_recovery(name()?).await?;
            json(&planned.map(|(_, id)| cluster.shared.catalogue.read().node_id_of(id)))
        }
        _ => act(&cluster, words, name()?).await?,
    }))
}

async fn act(cluster: &Cluster, words: &[&str], name: &str) -> Result<String> {
    let shown: String = format!("{} {name}", words.join(" ")).chars().take(512).collect();
    info!(cluster.shared.hub.host.logger, #ALWAYS, "executing a raftctl command"; "order" => ?shown);
    match *words {
        ["undrain", node] => cluster.undrain(number(node)?).await?,
        ["force-remove", node] => cluster.force_remove(number(node)?).await?,
        ["replicas", count] => cluster.set_replicas(name, number(count)?).await?,
        ["move", from, to] => cluster.move_replica(name, number(from)?, number(to)?).await?,
        ["prefer", node] => cluster.prefer_leader(name, number(node)?).await?,
        ["unpin"] => cluster.unpin(name).await?,
        ["delete"] => {
            let (kind, name) = kind_of(cluster, name)?;
            kind.delete(name, None).await?;
        }
        ["drain", node] => cluster.begin_drain(number(node)?).await?,
        ["backup", id, ref stale @ ..] => {
            return Ok(json(&begin_backup(cluster, number(id)?, stale == ["stale"])?));
        }
        ["commit-log", id] => {
            let mailbox = replica(cluster, number(id)?)?;
            let index = cluster.shared.hub.commit_log(number(id)?).await.ok_or_else(|| {
                not_ready("a quorum of its nodes is heard: try again once it has a leader")
            })?;
            mailbox.read(None, Freshness::AtLeast(index)).await?;
        }
        ["restore"] => return Ok(json(&begin_restore(cluster, name)?)),
        ["recover"] => return Ok(json(&cluster.recover(name).await?)),
        ["retry", ref skip @ ..] => {
            let skip: Vec<Index> = skip.iter().map(|index| number(index)).collect::<Result<_>>()?;
            return Ok(json(&cluster.retry(name, &skip).await?));
        }
        ["compare"] => return replicas::compare(&replica(cluster, cluster.entry(name)?.id)?).await,
        ["snapshot"] => {
            return Ok(json(&replica(cluster, cluster.entry(name)?.id)?.snapshot_now().await?));
        }
        _ => return Err(unknown()),
    }
    Ok(json(&true))
}

async fn summary(cluster: &Cluster) -> Summary {
    let reports = cluster.ask(Question::default()).await;
    let selected = [Selection::Unhealthy, Selection::Moving, Selection::Busiest]
        .map(|which| cluster.select(which, &reports, ""));
    let shown = selected.iter().flat_map(|groups| groups.iter().take(SHOWN)).copied();
    let statuses = cluster.describe(shown.collect()).await;
    let [unhealthy, moving, busiest] = selected.map(|ids| {
        let status = |id: &GroupId| statuses.iter().find(|status| status.id == *id).cloned();
        Page { count: ids.len(), groups: ids.iter().take(SHOWN).filter_map(status).collect() }
    });
    let groups = cluster.shared.catalogue.read().entries().filter(|e| e.is_visible()).count();
    Summary { nodes: cluster.nodes_in(&reports), groups, unhealthy, moving, busiest }
}

async fn list(cluster: &Cluster, which: &str, after: &str, limit: usize) -> Result<Page> {
    let which = match which {
        "all" => Selection::All,
        "unhealthy" => Selection::Unhealthy,
        "moving" => Selection::Moving,
        "busiest" => Selection::Busiest,
        _ => return Err(unknown()),
    };
    let mut ids = cluster.select(which, &cluster.ask(Question::default()).await, after);
    let further = ids.len().saturating_sub(limit.min(MAX_PAGE));
    ids.truncate(ids.len() - further);
    // A group may be deleted meanwhile. The count must still show whether there is another page.
    let groups = cluster.describe(ids).await;
    Ok(Page { count: groups.len() + further, groups })
}

/// The groups that a list may lack without a quorum. Fails unless all nodes that are heard answer.
async fn newer(cluster: &Cluster) -> Result<Vec<Newer>> {
    let shared = &cluster.shared;
    // This returns once the node has replayed its log.
    shared.root.with_timeout(cluster.timeout).read(None, Freshness::Stale).await?;
    if !shared.catalogue.read().is_member(shared.node()) {
        return Err(not_ready("this node has no catalogue: name one that has its data with --at"));
    }
    let ask = async |question| {
        let reports = survey::ask(shared, &question, cluster.timeout).await;
        let is_mute =
            |n: &&NodeRecord| shared.hub.hears(n.raft_id) && !reports.contains_key(&n.raft_id);
        let mute = shared.catalogue.read().nodes().find(is_mute).map(|node| node.node_id);
        mute.map_or(Ok(reports), |id| {
            Err(not_ready(format!("node {id} is still starting: try again")))
        })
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

/// The node whose replica of this group has the most advanced log, as an election would judge it.
async fn longest_log(cluster: &Cluster, group: GroupId) -> Result<NodeId> {
    let question = Question { groups: vec![group], reads_log: true, ..Question::default() };
    let reports = cluster.ask(question).await;
    let rows = reports.iter().filter_map(|(node, report)| Some((*node, report.rows.get(&group)?)));
    let best = rows
        .filter(|(_, row)| !row.voters.is_empty())
        .max_by_key(|(_, r)| (r.last_term, r.last_index));
    let (node, _) =
        best.ok_or_else(|| not_ready("none of its replicas runs on a node that answers"))?;
    Ok(cluster.shared.catalogue.read().node_id_of(node))
}

/// Begins a download. One that `is_stale` needs no quorum.
fn begin_backup(cluster: &Cluster, group: GroupId, is_stale: bool) -> Result<u64> {
    let mailbox = replica(cluster, group)?;
    let open = async move {
        if is_stale { mailbox.open_newest_snapshot().await } else { mailbox.open_backup().await }
    };
    cluster.shared.transfers.begin(&cluster.shared.root, |requests| download(open, requests))
}

/// Begins an upload that creates this group. Its last answer is the id of the group.
fn begin_restore(cluster: &Cluster, group: &str) -> Result<u64> {
    let (kind, name) = kind_of(cluster, group)?;
    let name = name.to_owned();
    let restore = move |file: Box<dyn Read + Send>| async move {
        let open = move || BackupReader::new(file, Path::new(STREAM)).map(Backup::of);
        Ok(kind.create_from(&name, Box::new(open)).await?.id)
    };
    cluster.shared.transfers.begin(&cluster.shared.root, |requests| upload(restore, requests))
}

fn kind_of<'a>(cluster: &Cluster, group: &'a str) -> Result<(Untyped, &'a str)> {
    let (shared, (kind, name)) = (&cluster.shared, names::split(group)?);
    let mut kind = Untyped::new(shared.clone(), kind, shared.kind(kind)?.check());
    kind.timeout = cluster.timeout;
    Ok((kind, name))
}

/// The Mailbox of the replica on this node.
fn replica(cluster: &Cluster, group: GroupId) -> Result<Mailbox> {
    let not_here = || Error::NotHere { name: cluster.shared.name_of(group) };
    let hosted = cluster.shared.hub.hosted(group).ok_or_else(not_here)?;
    Ok(Mailbox::new(hosted.group.clone()).with_timeout(cluster.timeout))
}
