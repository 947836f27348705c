//! The commands that show and change where the replicas are.
//!
//! `groups::run` calls them. The *planner* runs on the leader of the catalogue, the group that
//! lists all other groups, and decides which replicas move. To *drain* a node is to move all
//! replicas off it.

use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

use raftline::admin_wire::{Command, GroupStatus, OnGroups, ReplicaStatus, Selection};
use raftline::{BoxError, NodeId};
use serde_json::{Value, json};

use super::super::answers::{Plan, Reply};
use super::super::at_rest::{NEEDS_ATTENTION, Output};
use super::super::connection::{Connection, SLOW_TIMEOUT};
use super::super::group_tables;
use super::super::listing::pages;
use super::super::output::{done, unconfirmed};
use super::super::text::{counted, plain};
use super::change;

/// Fetches the plan from the leader of the catalogue, because another node may not know which nodes
/// have recently been full or have failed. If the leader does not answer, it asks the connected
/// node. Returns the plan, and a caveat to print in that case; otherwise the caveat is empty.
async fn ask_planner(node: &Connection) -> Result<(Reply<Plan>, &'static str), BoxError> {
    if let Some(leader) = &node.overview.leader
        && let Ok(plan) = node.to(leader.status.id).on_groups(OnGroups::Plan).await
    {
        return Ok((plan, ""));
    }
    let doubt = "\nThe leader does not answer, so this is the view of another node.";
    Ok((node.on_groups(OnGroups::Plan).await?, doubt))
}

pub(super) async fn plan(node: &Connection) -> Result<Output, BoxError> {
    let (Reply { answer: plan, facts }, doubt) = ask_planner(node).await?;
    Ok(Output { code: 0, text: group_tables::plan(&plan) + doubt, facts })
}

/// Asks whether writes would continue without the node `id`. With `restart`, the node will come
/// back with its data.
pub(super) async fn may_stop(
    node: &Connection,
    id: NodeId,
    restart: bool,
) -> Result<Output, BoxError> {
    // False: the receiver need not lead, and may pass the question on. An empty answer means yes.
    let reason = node.send(&Command::MayStop(id, restart, false)).await?;
    let objection = (!reason.is_empty()).then(|| String::from_utf8_lossy(&reason).into_owned());

    let (code, text) = match &objection {
        None if restart => (0, format!("Node {id} may be restarted now, with its data.")),
        None => (0, format!("Node {id} may be stopped or wiped now.")),
        Some(reason) => (NEEDS_ATTENTION, format!("NO: {}.", plain(reason))),
    };
    Ok(Output { code, text, facts: json!({ "may_stop": code == 0, "reason": objection }) })
}

pub(super) async fn set_replicas(
    node: &Connection,
    kind: String,
    count: u32,
    yes: bool,
) -> Result<Output, BoxError> {
    // Ask only on a terminal. Elsewhere `unconfirmed` would refuse, and break the scripts that were
    // written before this command had `--yes`.
    if !yes && io::stdin().is_terminal() {
        let prefix = format!("{kind}/");
        let (groups, ..) = pages(node, Selection::All, &prefix, usize::MAX).await?;
        let loses =
            |g: &GroupStatus| g.name.starts_with(&prefix) && g.replicas.len() > count as usize;
        let kept = counted(count, "replica", "replicas");
        let loss = format!("delete all but {kept} of every group of {}", plain(&kind));
        if groups.iter().any(loses)
            && let Some(refusal) = unconfirmed(&loss)?
        {
            return Ok(refusal);
        }
    }

    let text = "The number is set. `plan` shows the moves.";
    change(node, OnGroups::Replicas(count, kind.into()), text).await
}

pub(super) async fn move_replica(
    node: &Connection,
    group: &str,
    from: NodeId,
    to: NodeId,
    yes: bool,
) -> Result<Output, BoxError> {
    let status: GroupStatus = node.on_groups(OnGroups::Group(group.into())).await?;
    // A move deletes the replica on `from`. If the replicas differ, that may be the only correct
    // one.
    let may_be_right = |r: &ReplicaStatus| r.node == from && (r.differs || status.is_disputed);
    let loss = format!(
        "delete the state of node {from}, which differs from others and may be the right one \
         (`resync` keeps a backup of it, and `move` does not)"
    );
    let asks = !yes && status.replicas.iter().any(may_be_right);
    if asks && let Some(refusal) = unconfirmed(&loss)? {
        return Ok(refusal);
    }

    let text = "The replica is moved. The group stays pinned until `unpin`.";
    change(node, OnGroups::Move(from, to, group.into()), text).await
}

/// Starts the drain of a node, and waits until it has no replicas. The wait ends early at the
/// timeout, or if the planner has no move at all in progress or planned. The drain then continues
/// in the cluster.
pub(super) async fn drain(node: &Connection, id: NodeId) -> Result<Output, BoxError> {
    const POLL: Duration = Duration::from_millis(250);
    /// After this long without progress, raftctl asks whether the planner still has steps to take.
    const STUCK: Duration = Duration::from_secs(10);

    let began = Instant::now();
    let limit = Duration::from_secs(node.timeout.unwrap_or(SLOW_TIMEOUT).into());
    node.on_groups::<Value>(OnGroups::Drain(id)).await?;

    let mut last_left = 0;
    let mut changed = began;
    loop {
        let left: u64 = node.on_groups(OnGroups::Left(id)).await?;
        if left == 0 {
            return Ok(done("The node has no replicas, and gets none until `undrain`."));
        }

        if left != last_left {
            last_left = left;
            changed = Instant::now();
            if io::stderr().is_terminal() {
                writeln!(
                    io::stderr(),
                    "node {id} has {} left",
                    counted(left, "replica", "replicas")
                )?;
            }
        }

        if changed.elapsed() > STUCK || began.elapsed() > limit {
            let (reply, _) = ask_planner(node).await?;
            let plan = reply.answer;
            let is_stuck = plan.moving.is_empty() && plan.steps.is_empty();
            if is_stuck || began.elapsed() > limit {
                let replicas = counted(left, "replica", "replicas");
                let text = format!("Node {id} still has {replicas}. Its drain goes on by itself.");
                let facts = json!({ "done": false, "left": left, "waiting": plan.waiting });
                let text = format!("{text}\n{}", group_tables::plan(&plan));
                return Ok(Output { code: NEEDS_ATTENTION, text, facts });
            }
            changed = Instant::now();
        }
        tokio::time::sleep(POLL).await;
    }
}
