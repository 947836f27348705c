//! Keeps the catalogue's record of the nodes current, and on its leader proposes what the planner
//! wants (R45). The planner runs after the catalogue or the condition of a node has changed, and
//! periodically while a group moves or a replica is not sound. It always gets a new survey (R49).
//!
//! The *planner* decides which replicas move where (`consensus::multi_raft::planner`). Its input is
//! the catalogue and a `Situation`. That holds the *condition* of each node, such as steady or
//! lost, and the *flaws* of the replicas, which a *survey* of all nodes finds. `reconcile` calls
//! `run` on every node.

use std::convert::Infallible;
use std::sync::Arc;

use slog::{debug, info};
use tokio::time::{Instant, sleep};

use super::catalogue::propose;
use super::conditions::Patience;
use super::recent::Surveyed;
use super::shared::{GroupsState, Settings};
use super::{rollout, survey};
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::consensus::multi_raft::catalogue::records::{Command, Entry, Zone};
use crate::consensus::multi_raft::node_of;
use crate::consensus::multi_raft::planner::{self, Condition, Flaws, MAX_MOVES, Situation};
use crate::consensus::multi_raft::pulses::STEADY_TIMEOUTS;
use crate::error::Result;
use crate::runtime::driver::data_dir::blocking;
use crate::status::Level;
use crate::types::RaftId;

/// A move is overdue after this many election timeouts.
const OVERDUE_TIMEOUTS: u32 = 60;
/// A node on which a new replica has failed is not tried again for this many election timeouts.
const SHUN_TIMEOUTS: u32 = 300;
/// The same for a new replica that differs. The time is shorter, because the source of its snapshot
/// is a more likely cause than its node.
const DOUBT_TIMEOUTS: u32 = 30;

impl GroupsState {
    /// The input of the planner on this node, without the flaws of the replicas.
    pub(super) fn situation(&self) -> Situation {
        let max_replicas = self.settings.get().map_or(0, |settings| settings.max_replicas);
        let nodes = self.conditions.get();
        let overdue = self.conditions.overdue();
        let flaws = Flaws::default();
        let shunned = self.conditions.shunned();
        Situation { nodes, max_replicas, overdue, flaws, shunned }
    }

    /// The whole input of the planner. A node that has not reported its replicas counts as silent.
    pub(super) async fn survey_situation(&self) -> Situation {
        let Surveyed { nodes, flaws, .. } = survey::ask_flaws(self).await;

        // A node on which the new replica of a move is broken is not chosen again for a while.
        for entry in self.catalogue.read().moving() {
            let new = entry.moving.as_ref().map(|moving| moving.to);
            if let Some(new) = new.filter(|new| flaws.is_broken(entry.id, *new)) {
                let has_failed = flaws.failed.contains(&(entry.id, new));
                let timeouts = if has_failed { SHUN_TIMEOUTS } else { DOUBT_TIMEOUTS };
                let time = self.config.election_timeout() * timeouts;
                self.conditions.shun(entry.id, node_of(new), time);
            }
        }

        let mut situation = Situation { flaws, ..self.situation() };
        for (node, condition) in &mut situation.nodes {
            if !nodes.contains(node) {
                // Conditions are ordered from best to worst, so a lost node stays lost.
                *condition = Condition::Silent.max(*condition);
            }
        }
        situation
    }
}

/// A problem of a group that none of its replicas reports. `nodes` is the number of nodes that may
/// have replicas.
pub(super) fn unreported(
    entry: &Entry,
    situation: &Situation,
    nodes: usize,
) -> Option<(Level, &'static str)> {
    let count = entry.replicas.len();
    let lacks_quorum =
        |all: &[RaftId]| 2 * all.iter().filter(|id| situation.hears(**id)).count() <= all.len();

    if !entry.is_visible() {
        None
    } else if !entry.replicas.iter().any(|replica| situation.hears(*replica)) {
        Some((Level::Unavailable, "no node with one of its replicas is heard"))
    } else if entry.moving.is_some() && lacks_quorum(&entry.configurations()[0]) {
        // The two replicas of a move report nothing, and may be the only ones that are heard.
        Some((Level::Unavailable, "it is moving, and a majority of its replicas is silent"))
    } else if count < nodes.min(entry.wanted as usize) {
        let level = if count < 3 { Level::AtRisk } else { Level::Degraded };
        Some((level, "it has too few replicas"))
    } else {
        None
    }
}

pub(super) async fn run(shared: &Arc<GroupsState>, settings: &Settings) -> Infallible {
    tokio::select! {
        biased;
        never = watch_nodes(shared, settings) => never,
        never = rollout::record(shared) => never,
        never = rollout::limit_first_wait(shared) => never,
        never = report_zone(shared, settings) => never,
        never = lead(shared) => never,
        never = survey_on_demand(shared) => never,
    }
}

async fn survey_on_demand(shared: &GroupsState) -> Infallible {
    loop {
        shared.surveyed.wanted().await;
        shared.surveyed.renew(survey::ask_flaws(shared)).await;
    }
}

/// Keeps the conditions of the nodes, and the ages of the moves, current.
async fn watch_nodes(shared: &GroupsState, settings: &Settings) -> Infallible {
    let GroupsState { hub, catalogue, config, conditions, .. } = shared;
    let steady_after = config.election_timeout() * STEADY_TIMEOUTS;
    let patience = Patience { steady_after, repair_after: settings.repair_after };
    loop {
        sleep(config.heartbeat * 2).await;
        let catalogue = catalogue.read();
        let members = catalogue.nodes().map(|node| (node.raft_id, hub.readiness(node.raft_id)));
        conditions.update(members, config.heartbeat * 2, patience);

        let moves =
            catalogue.moving().filter_map(|e| e.moving.as_ref().map(|m| (e.id, m.from.max(m.to))));
        conditions.age(moves, config.heartbeat * 2, config.election_timeout() * OVERDUE_TIMEOUTS);
    }
}

/// Records the zone of this node in the catalogue.
async fn report_zone(shared: &GroupsState, settings: &Settings) -> Infallible {
    let node = shared.node();
    let mut versions = shared.catalogue.watch();
    let is_due = |catalogue: &Catalogue| {
        // The planner uses a node once it has a zone, and must know its kinds by then.
        catalogue.nodes().any(|n| n.raft_id == node && n.zone.as_ref() != Some(&settings.zone))
            && !shared.is_unrecorded(catalogue)
    };
    loop {
        if !is_due(&shared.catalogue.read()) {
            // The sender lives in `shared`, so the wait cannot fail.
            let _ = versions.changed().await;
            continue;
        }
        let zone = Zone { node, zone: settings.zone.clone() };
        if let Err(error) = propose(&shared.root, Command::Zone(zone)).await {
            debug!(shared.hub.host.logger, "the zone is not recorded yet"; "reason" => %error);
        }
        sleep(shared.config.heartbeat * 2).await;
    }
}

/// Runs the planner while this node leads the catalogue.
async fn lead(shared: &Arc<GroupsState>) -> Infallible {
    let GroupsState { hub, root, catalogue, config, .. } = &**shared;
    // The last input of the planner, and when the planner runs again although that has not changed.
    let mut planned = None;
    let mut replan_at = None::<Instant>;
    loop {
        if root.replica.leads() {
            let recorded = catalogue.record_nodes(root).await;
            let input = Some((catalogue.read().version(), shared.situation()));

            let mut steered = Ok(());
            if input != planned || replan_at.is_some_and(|at| at <= Instant::now()) {
                let situation = shared.survey_situation().await;
                // `survey_situation` turns a node that has not answered into a silent one. So the
                // conditions are unchanged only if every node that is heard has answered.
                let have_all_answered =
                    input.iter().all(|(_, heard)| heard.nodes == situation.nodes);
                let is_calm = have_all_answered && situation.flaws.is_empty();
                let is_at_rest = is_calm && catalogue.read().moving().next().is_none();
                replan_at = (!is_at_rest).then(|| Instant::now() + config.election_timeout());
                steered = steer(shared, situation).await;
            }

            match recorded.and(steered) {
                Ok(()) => planned = input,
                Err(error) => {
                    debug!(hub.host.logger, "the catalogue is not current"; "reason" => %error)
                }
            }
        } else {
            planned = None;
            hub.census.set_unreported(Vec::new());
        }
        sleep(config.heartbeat * 2).await;
    }
}

/// Runs the planner once, and proposes its steps.
async fn steer(shared: &Arc<GroupsState>, situation: Situation) -> Result<()> {
    let local = shared.catalogue.clone();
    // The planner visits every group, which takes too long for an async task.
    let (plan, problems) = blocking(move || {
        let catalogue = local.read();
        let nodes = catalogue.active().count();
        let problem = |e: &Entry| unreported(e, &situation, nodes).map(|(l, why)| (e.id, l, why));
        let problems: Vec<_> = catalogue.entries().filter_map(problem).collect();
        Ok((planner::plan(&catalogue, &situation, MAX_MOVES).command(&catalogue), problems))
    })
    .await?;
    shared.hub.census.set_unreported(problems);

    let Some(plan) = plan else { return Ok(()) };
    let moves = plan.moves.len() + plan.repairs.len();
    let cancels = plan.cancels.len();
    let leaders = plan.leaders.len();
    // None: the catalogue has not refused the plan.
    if propose(&shared.root, Command::Plan(plan)).await?.is_none() {
        info!(shared.hub.host.logger, "the planner is placing groups"; "moves" => moves,
            "cancelled" => cancels, "leaders" => leaders);
    }
    Ok(())
}
