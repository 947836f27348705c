//! Keeps the alarms and the gauges of the node current. It visits the groups that are unhealthy or
//! moving only after the census or the catalogue has changed, and wakes none.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::Ordering::{Relaxed, Release};

use tokio::time::{Instant, sleep};

use super::promises::{CatchUp, Spare};
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::groups::life;
use crate::groups::shared::{GroupsState, Settings};
use crate::runtime::driver::metrics::ledger::LedgerGauges;
use crate::runtime::driver::multi_raft_io::census;
use crate::status::Level;
use crate::status::alarm::Kind;
use crate::storage::log::shared::GroupId;

/// With this many unhealthy groups, as after a start, they are visited once per election timeout.
const MANY_UNHEALTHY: usize = 1000;

/// A node is ready although some replicas are still starting, if none has started for this many
/// election timeouts. Their Stores may hang.
const LOADING_TIMEOUTS: u32 = 10;

/// Ends the start of the node. `last`: how many replicas were starting, and since when.
fn watch_loading(shared: &GroupsState, last: &mut (usize, Instant)) {
    let (host, census) = (&shared.hub.host, &shared.hub.census);
    if host.is_loading.load(Relaxed) {
        let (knows_all, left) = (census.count(super::STARTING) == 0, census.count(life::STARTING));
        if left != last.0 || !knows_all {
            *last = (left, Instant::now());
        }
        let is_stuck = last.1.elapsed() >= shared.config.election_timeout() * LOADING_TIMEOUTS;
        host.is_loading.store(!(knows_all && (left == 0 || is_stuck)), Release);
    }
}

pub(super) async fn run(shared: &GroupsState, settings: &Settings) -> Infallible {
    let GroupsState { hub, root, catalogue, config, .. } = shared;
    let (of_node, grace) = (root.replica.metrics().node_gauges(), config.election_timeout());
    let tallies = settings.kinds.keys().map(|kind| (kind.as_str(), shared.tally(kind)));
    let kinds: Vec<_> = tallies.map(|(kind, t)| (kind, t.metrics.kind_gauges(), t)).collect();
    let mut ledgers: Vec<_> =
        kinds.iter().map(|(.., t)| (LedgerGauges::new(&t.metrics), &t.counts.ledger)).collect();
    let (mut version, mut sums, mut has_many) = (None, BTreeMap::new(), false);
    let (mut loading, mut summed) = ((0, Instant::now()), Instant::now());
    let mut catch_up = CatchUp::begin(shared);
    let mut spare = Spare::default();
    loop {
        sleep(if has_many { grace } else { config.heartbeat * 2 }).await;
        watch_loading(shared, &mut loading);
        catch_up.watch(shared);
        spare.watch(shared);
        let failed: BTreeMap<&str, String> = shared.failed_kinds().collect();
        for cause in failed.values() {
            hub.census.report(census::ALL, Level::Unavailable, cause.clone());
        }
        let now = Some(catalogue.read().version());
        if hub.census.take_news(grace) || version != now {
            let drafts: Vec<GroupId> = catalogue.read().drafts().map(|entry| entry.id).collect();
            let alarms = hub.census.alarms(grace, &drafts, |id| shared.name_of(id));
            alarms.into_iter().for_each(|(kind, detail)| root.replica.set_alarm(kind, detail));
            let unhealthy = hub.census.unhealthy(grace);
            has_many = unhealthy.len() >= MANY_UNHEALTHY;
            let mut stopped = unhealthy.clone();
            stopped.retain(|id| shared.failed(*id).is_some());
            (version, sums) = (now, sum_by_kind(&catalogue.read(), &unhealthy, &stopped));
        }

        if summed.elapsed() >= grace {
            summed = Instant::now();
            ledgers.iter_mut().for_each(|(gauges, ledger)| gauges.show(ledger));
        }
        let counts = &hub.counts;
        let [total, live, carried] =
            [&counts.log_bytes, &counts.live_bytes, &counts.carried_bytes].map(|n| n.load(Relaxed));
        let is_full = root.replica.alarm(Kind::StoreDiskLow).is_some();
        of_node.show([root.replica.ready().is_ok().into(), is_full.into(), total, live, carried]);
        for (kind, gauges, tally) in &kinds {
            let own = [&tally.counts.replicas, &tally.counts.awake, &tally.counts.leaders];
            let [replicas, awake, leaders] = own.map(|count| count.load(Relaxed));
            let [unhealthy, stopped, groups, moving] = sums.get(*kind).copied().unwrap_or_default();
            let [unhealthy, stopped] = if failed.contains_key(kind) {
                [replicas + stopped; 2]
            } else {
                [unhealthy, stopped]
            };
            gauges.show([replicas, awake, leaders, unhealthy, stopped, groups, moving]);
        }
    }
}

/// For each kind: how many of its groups are among `unhealthy` and `failed`, exist, and move.
fn sum_by_kind(
    catalogue: &Catalogue,
    unhealthy: &[GroupId],
    failed: &[GroupId],
) -> BTreeMap<String, [u64; 4]> {
    let mut sums: BTreeMap<&str, [u64; 4]> =
        catalogue.kinds().map(|(kind, groups)| (kind, [0, 0, groups as u64, 0])).collect();
    let unhealthy = unhealthy.iter().filter_map(|id| Some((catalogue.group(*id)?, 0)));
    let failed = failed.iter().filter_map(|id| Some((catalogue.group(*id)?, 1)));
    for (entry, column) in unhealthy.chain(failed).chain(catalogue.moving().map(|entry| (entry, 3)))
    {
        sums.entry(&entry.kind).or_default()[column] += 1;
    }
    sums.into_iter().map(|(kind, sums)| (kind.to_owned(), sums)).collect()
}
