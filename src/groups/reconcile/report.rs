//! Keeps the alarms and the gauges of the node current. It visits the groups that are unhealthy or
//! moving only after the census or the catalogue has changed, and wakes none.
//!
//! The *census* lists the problems of this node's replicas, and a problem is reported once it has
//! lasted for the *grace* period. A *tally* holds the metrics and counts of one kind. A node is
//! *loading* from its start until its replicas have started.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::Ordering::{Relaxed, Release};

use tokio::time::{Instant, sleep};

use super::promises::{CatchUp, Spare};
use crate::base::system::wall_clock;
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::groups::life;
use crate::groups::shared::{GroupsState, Settings};
use crate::runtime::driver::metrics::ledger::LedgerGauges;
use crate::runtime::driver::multi_raft_io::census;
use crate::status::Level;
use crate::status::alarm::Kind;
use crate::status::public::without_reason;
use crate::storage::log::shared::GroupId;
use crate::store::idempotency::oldest::early_eviction;

/// With this many unhealthy groups, as after a start, they are visited once per election timeout.
const MANY_UNHEALTHY: usize = 1000;

/// A node is ready although some replicas are still starting, if none has started for this many
/// election timeouts. Their Stores may hang.
const LOADING_TIMEOUTS: u32 = 10;

/// How many replicas were starting when last counted, and since when that number is unchanged.
struct Loading {
    starting: usize,
    since: Instant,
}

/// Ends the loading of the node once all its replicas have started, or the rest seem to hang.
fn watch_loading(shared: &GroupsState, loading: &mut Loading) {
    let host = &shared.hub.host;
    if !host.is_loading.load(Relaxed) {
        return;
    }

    let census = &shared.hub.census;
    // The census counts problems by their text. The first text stays until the node knows which
    // replicas it has, and each replica has the second one until it has started.
    let knows_all = census.count(super::STARTING) == 0;
    let starting = census.count(life::STARTING);
    if starting != loading.starting || !knows_all {
        *loading = Loading { starting, since: Instant::now() };
    }

    let is_stuck = loading.since.elapsed() >= shared.config.election_timeout() * LOADING_TIMEOUTS;
    let is_loaded = knows_all && (starting == 0 || is_stuck);
    host.is_loading.store(!is_loaded, Release);
}

pub(super) async fn run(shared: &GroupsState, settings: &Settings) -> Infallible {
    let GroupsState { hub, root, catalogue, config, .. } = shared;
    let node_gauges = root.replica.metrics().node_gauges();
    let grace = config.election_timeout();
    let tallies = settings.kinds.keys().map(|kind| (kind.as_str(), shared.tally(kind)));
    let kinds: Vec<_> = tallies.map(|(kind, t)| (kind, t.metrics.kind_gauges(), t)).collect();
    let mut ledgers: Vec<_> =
        kinds.iter().map(|(.., t)| (LedgerGauges::new(&t.metrics), &t.counts.ledger)).collect();

    let mut version = None;
    let mut sums = BTreeMap::new();
    let mut has_many_unhealthy = false;
    let mut loading = Loading { starting: 0, since: Instant::now() };
    let mut ledgers_shown_at = Instant::now();
    let mut catch_up = CatchUp::begin(shared);
    let mut spare = Spare::default();
    loop {
        sleep(if has_many_unhealthy { grace } else { config.heartbeat * 2 }).await;
        watch_loading(shared, &mut loading);
        catch_up.watch(shared);
        spare.watch(shared);

        let failed: BTreeMap<&str, String> = shared.failed_kinds().collect();
        for cause in failed.values() {
            hub.census.report(census::ALL, Level::Unavailable, cause.clone());
        }

        let current = Some(catalogue.read().version());
        if hub.census.take_news(grace) || version != current {
            let drafts: Vec<GroupId> = catalogue.read().drafts().map(|entry| entry.id).collect();
            let alarms = |word| hub.census.alarms(grace, &drafts, |id| shared.name_of(id), word);
            for (kind, detail) in alarms(without_reason) {
                root.replica.set_public_detail(kind, detail);
            }
            for (kind, detail) in alarms(str::to_owned) {
                root.replica.set_alarm(kind, detail);
            }

            let unhealthy = hub.census.unhealthy(grace);
            has_many_unhealthy = unhealthy.len() >= MANY_UNHEALTHY;
            let mut stopped = unhealthy.clone();
            stopped.retain(|id| shared.failed(*id).is_some());
            sums = sum_by_kind(&catalogue.read(), &unhealthy, &stopped);
            version = current;
        }

        if ledgers_shown_at.elapsed() >= grace {
            ledgers_shown_at = Instant::now();
            ledgers.iter_mut().for_each(|(gauges, ledger)| gauges.show(ledger));

            let evicts_early = |((kind, ..), (gauges, _)): (&(&str, _, _), &(LedgerGauges, _))| {
                let detail = early_eviction(gauges.keys_since(), wall_clock())?;
                Some(format!("in a group of the kind {kind}, {detail}"))
            };
            let detail = kinds.iter().zip(&ledgers).find_map(evicts_early);
            root.replica.set_alarm(Kind::KeysEvicted, detail);
        }

        let counts = &hub.counts;
        let total = counts.log_bytes.load(Relaxed);
        let live = counts.live_bytes.load(Relaxed);
        let carried = counts.carried_bytes.load(Relaxed);
        let is_full = root.replica.alarm(Kind::StoreDiskLow).is_some();
        node_gauges.show([
            root.replica.ready().is_ok().into(),
            is_full.into(),
            total,
            live,
            carried,
        ]);

        for (kind, gauges, tally) in &kinds {
            let replicas = tally.counts.replicas.load(Relaxed);
            let awake = tally.counts.awake.load(Relaxed);
            let leaders = tally.counts.leaders.load(Relaxed);
            let KindSums { mut unhealthy, mut stopped, groups, moving } =
                sums.get(*kind).copied().unwrap_or_default();
            // If the shared database of a kind has failed, all its replicas count as stopped.
            if failed.contains_key(kind) {
                stopped += replicas;
                unhealthy = stopped;
            }
            gauges.show([replicas, awake, leaders, unhealthy, stopped, groups, moving]);
        }
    }
}

/// How many groups of one kind are unhealthy here, have stopped here, exist, and are moving.
#[derive(Clone, Copy, Default)]
struct KindSums {
    unhealthy: u64,
    stopped: u64,
    groups: u64,
    moving: u64,
}

fn sum_by_kind(
    catalogue: &Catalogue,
    unhealthy: &[GroupId],
    stopped: &[GroupId],
) -> BTreeMap<String, KindSums> {
    let mut sums: BTreeMap<&str, KindSums> = catalogue
        .kinds()
        .map(|(kind, groups)| (kind, KindSums { groups: groups as u64, ..KindSums::default() }))
        .collect();

    for entry in unhealthy.iter().filter_map(|id| catalogue.group(*id)) {
        sums.entry(&entry.kind).or_default().unhealthy += 1;
    }
    for entry in stopped.iter().filter_map(|id| catalogue.group(*id)) {
        sums.entry(&entry.kind).or_default().stopped += 1;
    }
    for entry in catalogue.moving() {
        sums.entry(&entry.kind).or_default().moving += 1;
    }

    sums.into_iter().map(|(kind, sums)| (kind.to_owned(), sums)).collect()
}
