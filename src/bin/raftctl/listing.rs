//! Lists the groups of a cluster, runs work on each of them, and chooses the replica to ask.
//!
//! The commands for a cluster with many groups use these functions. A *holder* is a replica that
//! runs, and so can answer a request about the state of its group.

use futures::{StreamExt, stream};
use raftline::admin_wire::{GroupStatus, OnGroups, Page, ReplicaState, ReplicaStatus, Selection};
use raftline::{BoxError, NodeId};
use serde_json::Value;

use super::answers::Reply;
use super::connection::Connection;

/// The most groups in one request.
const PAGE: usize = 2000;
/// How many groups a command for all of them works on at a time. The others wait.
pub(crate) const CONCURRENT: usize = 16;

/// The replicas that can be asked, the best first. Among those that have not diverged, the best is
/// that of the connected node if it votes and the group has a leader, then the leader, then the
/// most advanced one.
pub(crate) fn holders<'a>(node: &Connection, group: &'a GroupStatus) -> Vec<&'a ReplicaStatus> {
    // A replica that does not run reports 0 as its last index.
    let mut all: Vec<_> = group.replicas.iter().filter(|r| r.last_index > 0).collect();
    all.sort_by_key(|r| {
        let is_near = r.node == node.id() && r.state == ReplicaState::Voter;
        let leads = Some(r.node) == group.leader;
        // The fields are compared from left to right, and true sorts after false. So the best
        // replica comes last, until the list is reversed.
        (!r.differs, is_near && group.leader.is_some(), leads, r.applied, r.last_index)
    });
    all.into_iter().rev().collect()
}

/// The node of the best of the [`holders`].
pub(crate) fn holder(node: &Connection, group: &GroupStatus) -> Result<NodeId, BoxError> {
    let none = "none of its replicas runs on a node that answers";
    Ok(holders(node, group).first().ok_or(none)?.node)
}

/// Fetches at most `limit` groups of a selection, page by page, beginning after the group named
/// `after`. An empty `after` begins with the first group. Returns the groups, the same groups as
/// JSON, and the number of further groups in the selection.
pub(crate) async fn pages(
    node: &Connection,
    which: Selection,
    after: &str,
    limit: usize,
) -> Result<(Vec<GroupStatus>, Vec<Value>, usize), BoxError> {
    let mut groups: Vec<GroupStatus> = Vec::new();
    let mut facts = Vec::new();
    loop {
        let after = groups.last().map_or(after, |last| &last.name);
        let next = OnGroups::List(which, PAGE.min(limit - groups.len()) as u64, after.into());
        let page: Page<Reply<GroupStatus>> = node.on_groups(next).await?;

        let further = page.count.saturating_sub(page.groups.len());
        for reply in page.groups {
            groups.push(reply.answer);
            facts.push(reply.facts);
        }
        if further == 0 || groups.len() >= limit {
            return Ok((groups, facts, further));
        }
    }
}

/// All groups of a selection, except those that are being deleted.
pub(crate) async fn listed(node: &Connection, of: Selection) -> Result<Vec<GroupStatus>, BoxError> {
    let (groups, ..) = pages(node, of, "", usize::MAX).await?;
    Ok(groups.into_iter().filter(|group| !group.is_deleting).collect())
}

/// Runs `work`, which must be safe to repeat, for each group. Returns the names and the results, in
/// any order and without the groups that were deleted meanwhile.
pub(crate) async fn each<'a, T>(
    node: &Connection,
    groups: &'a [GroupStatus],
    work: impl AsyncFn(&GroupStatus) -> Result<T, BoxError>,
) -> Vec<(&'a str, Result<T, BoxError>)> {
    let is_deleted = async |id| node.on_groups(OnGroups::IsDeleted(id)).await.unwrap_or(false);
    let one = async |group: &'a GroupStatus| {
        let mut result = work(group).await;
        // Since it was listed, the group may have moved, elected a leader, or been deleted. So
        // after a failure, fetch its status again, and repeat the work once.
        if result.is_err() {
            match node.on_groups::<GroupStatus>(OnGroups::Group(group.name.as_str().into())).await {
                Ok(now) if now.is_deleting => return None,
                Ok(now) => result = work(&now).await,
                Err(_) if is_deleted(group.id).await => return None,
                Err(_) => {}
            }
        }
        Some((group.name.as_str(), result))
    };

    let all: Vec<_> = stream::iter(groups).map(one).buffer_unordered(CONCURRENT).collect().await;
    all.into_iter().flatten().collect()
}
