//! Starts, supervises and stops the components of a node, which do all of its IO.
//!
//! ```text
//! user's runtime   lead/join future (supervisor)   apply task (owns the Store)
//! host             event loop, transport tasks, snapshot transfers
//! log thread       owns the log and the directory's lock
//! ```
//!
//! Invariants:
//! - if any component fails or panics, the node stops, every waiting caller gets a reply, and
//!   `lead` or `join` returns the cause. No panic unwinds into the user's program;
//! - the supervisor never waits without a timeout: a disk or Store that hangs delays the shutdown,
//!   but cannot prevent it;
//! - dropping the supervisor's future also stops every component. The node counts as ended only
//!   after the Store is dropped, so that the Store can be opened again.

pub(crate) mod applier;
pub(crate) mod data_dir;
mod event_loop;
pub(crate) mod group;
pub(crate) mod host_thread;
pub(crate) mod inbox;
mod log_writer;
pub(crate) mod metrics;
mod pace;
pub(crate) mod reachability;
pub(crate) mod requests;
pub(crate) mod resources;
mod snapshot_transfer;
pub(crate) mod spans;
pub(crate) mod staging;
#[cfg(test)]
pub(crate) mod wait_for;

use std::pin::pin;
use std::sync::{Arc, mpsc};
use std::time::{Duration, SystemTime};

use futures::FutureExt;
use futures::future::BoxFuture;
use slog::warn;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, timeout};

use crate::config::{Config, Durability};
use crate::error::{Error, Result};
use crate::host::{Host, Phase};
use crate::node::event::Event;
use crate::node::{Boot, Node};
use crate::replica::input::Stop;
use crate::reply::reply;
use crate::store::Store;
use crate::store::idempotency::OldestKey;
use crate::transport::Transport;
use applier::Applier;
use applier::notes::{Note, Notes};
use data_dir::Storage;
use event_loop::{EventLoop, Ports};
use group::Group;
use host_thread::{HostThread, Launch};
use log_writer::LogQueue;
use requests::forwarder::Forwarder;
use requests::handler::PeerHandler;
use resources::{Monitor, StoreDisk};
use snapshot_transfer::Snapshotter;

/// How long a component that hangs may delay the shutdown, beyond `Config::request_timeout`.
const GRACE: Duration = Duration::from_secs(5);

/// At least this many bytes of applied entries stay in memory, for slightly lagging peers (R28).
const WINDOW: u64 = 16 << 20;

/// Stops every component when the supervisor returns or is dropped.
#[derive(Debug)]
pub(crate) struct AbortOnDrop(pub(crate) Arc<Group>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// What a node is started from.
pub(crate) struct Start<S> {
    pub(crate) group: Arc<Group>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) handler: Arc<PeerHandler>,
    pub(crate) store: S,
    pub(crate) boot: Boot,
    pub(crate) storage: Storage,
    /// The notes of the apply task, and those that earlier runs have left.
    pub(crate) notes: (Notes, Vec<Note>),
    pub(crate) oldest_key: Arc<OldestKey>,
}

/// Runs a node that belongs to a cluster, until it stops.
///
/// # Errors
/// The error that stopped it. A requested shutdown or leave is not an error.
pub(crate) async fn run<S: Store>(start: Start<S>, thread: HostThread) -> Result<()> {
    let group = start.group.clone();
    let _abort = AbortOnDrop(group.clone());
    let transport = start.transport.clone();
    let oldest_key = start.oldest_key.clone();
    let (launched, applying, log) = match launch(start) {
        Ok(parts) => parts,
        Err(e) => return thread.cancel().await.and(Err(e)),
    };
    let ended = thread.run(launched);
    let result = watch(&group, &log, &*transport, &oldest_key).await;
    match &result {
        Ok(()) => drain(&group).await,
        Err(_) => group.abort(),
    }
    join_parts(&group.host, ended, applying).await;
    // Also report a failure during the shutdown.
    let result = result.and_then(|()| group.host.fatal.wait().now_or_never().map_or(Ok(()), Err));
    match result {
        Err(Error::Removed { .. }) if group.host.is_leaving() => Ok(()),
        result => result,
    }
}

/// Starts the log thread and the apply task. The caller passes the [`Launch`] to the host.
fn launch<S: Store>(start: Start<S>) -> Result<(Launch, JoinHandle<()>, Arc<LogQueue>)> {
    let Start { group, transport, handler, store, boot, storage, notes: (notes, found), .. } =
        start;
    let Storage { log, snapshots, dir: _ } = storage;
    let seed = match group.host.config.seed {
        Some(seed) => seed,
        None => data_dir::random_number()?,
    };
    let window = log.reads_back().then_some(WINDOW.max(group.host.config.snapshot_trailing_bytes));
    let queue =
        LogQueue::new(log, group.inbox.clone()).with_reserve(group.host.config.disk_reserve);
    let disk = StoreDisk::of(&store, &snapshots, group.host.config.disk_reserve);
    let queue = queue.monitored(Monitor::new(group.clone(), snapshots.clone(), disk.clone()));
    // Even a quick disk can stall, and a thread of the caller's runtime must not wait for it.
    let is_durable = group.host.config.durability == Durability::Fsync;
    let queue = queue.on_its_thread(is_durable && !group.host.config.own_thread);
    let queue = Arc::new(queue.timed(group.metrics().log_write.clone()));
    let log_thread = log_writer::spawn(queue.clone(), group.host.fatal.clone())
        .map_err(|e| Error::Internal { part: "log writer", reason: e.to_string() })?;
    // A node starts only once, so this cannot fail.
    let _ = group.snapshots.set(snapshots.clone());
    // If the supervisor is dropped, nothing awaits the apply task. This channel lets the host wait
    // for it anyway.
    let (holds, store_gone) = mpsc::channel::<()>();
    let parts = applier::Parts {
        inbox: group.inbox.clone(),
        snapshots: snapshots.clone(),
        disk,
        fatal: group.host.fatal.clone(),
        logger: group.host.logger.clone(),
        holds: holds.clone(),
        metrics: group.metrics().clone(),
    };
    let mut config = group.host.config.clone();
    config.skip_apply.extend(applier::notes::skipped(&found));
    let origin = applier::Origin {
        applied: boot.store_applied.unwrap_or(0),
        last: boot.entries.last().map_or(boot.compacted.index, |entry| entry.index),
        notes,
        found,
        check_snapshot: group.check_snapshot,
    };
    let (apply, applying) = Applier::start(&Handle::current(), store, origin, &config, parts);
    let applying = tokio::spawn(applying.map(move |store| drop((store, holds))).boxed());
    let snapshotter = Snapshotter::new(
        snapshots,
        group.inbox.clone(),
        transport.clone(),
        group.host.logger.clone(),
    );
    let snapshotter = Arc::new(snapshotter.with_rate(group.host.config.snapshot_rate));
    handler.take_snapshots(snapshotter.clone());
    let forwarder = Forwarder::new(group.clone(), transport.clone());
    let ports = Ports::new(transport, queue.clone(), apply, forwarder, snapshotter);
    let main = main(group, config, boot, seed, window, ports);
    Ok((Launch { main, log_thread, store_gone }, applying, queue))
}

/// Builds the node and runs its event loop, on the host.
fn main(
    group: Arc<Group>,
    config: Config,
    boot: Boot,
    seed: u64,
    window: Option<u64>,
    ports: Ports,
) -> BoxFuture<'static, Result<()>> {
    Box::pin(async move {
        let node = Node::new(&config, boot, seed, &group.host.logger)?.with_window(window);
        EventLoop::new(node, group, ports).run().await;
        Ok(())
    })
}

/// Runs the periodic checks until a fatal error or a request to stop.
async fn watch(
    group: &Arc<Group>,
    log: &LogQueue,
    transport: &dyn Transport,
    oldest_key: &OldestKey,
) -> Result<()> {
    let period = group.host.config.election_timeout();
    // Both intervals share their phase, so that the user's runtime wakes up once for both.
    let start = Instant::now() + period;
    let pace = || {
        let mut pace = interval_at(start, period);
        pace.set_missed_tick_behavior(MissedTickBehavior::Skip);
        pace
    };
    let mut reports = pin!(monitor(group, log, transport, oldest_key, pace()));
    let mut calls = pin!(reachability::watch(group, pace()));
    loop {
        tokio::select! {
            biased;
            error = group.host.fatal.wait() => return Err(error),
            () = group.host.reached(Phase::Stopping) => return Ok(()),
            () = &mut reports => {}
            () = &mut calls => {}
        }
    }
}

/// Periodically reports a stalled disk, which a blocked event loop cannot do, and a certificate
/// that needs renewal. Also updates the gauges, and removes a partial backup whose upload has timed
/// out. Never returns.
async fn monitor(
    group: &Group,
    log: &LogQueue,
    transport: &dyn Transport,
    oldest_key: &OldestKey,
    mut pace: Interval,
) {
    let mut reported = false;
    let mut gauges = metrics::gauges::Gauges::new(group.metrics());
    loop {
        pace.tick().await;
        group
            .host
            .set_tls_status(transport.notice().unwrap_or_default(), transport.plain_is_unneeded());
        group.refresh_status();
        group.staging.expire();
        let hangs = log.is_stuck_inline(group.host.config.heartbeat);
        if hangs != reported {
            reported = hangs;
            group.set_disk_stalled(hangs);
        }
        // Copy the status, so that the event loop never waits for the recorder.
        let status = group.status.borrow().clone();
        gauges.show(&status, group.admission.in_flight());
        gauges.show_key_age(oldest_key.age(SystemTime::now()));
    }
}

/// Begins a graceful shutdown: refuses new requests, transfers leadership, and lets the requests in
/// flight finish.
async fn drain(group: &Arc<Group>) {
    group.inbox.refuse_requests();
    if group.leads() && has_other_voters(&group.host) {
        let (reply, waiter) = reply(None);
        group.inbox.complete(Event::HandOver { reply });
        if let Err(e) = waiter.wait(group.host.config.election_timeout() * 2).await {
            warn!(group.host.logger, "leadership could not be handed over"; "reason" => %e);
        }
    }
    group.inbox.stop(Stop::Drain);
}

fn has_other_voters(host: &Host) -> bool {
    host.view().membership.as_ref().is_some_and(|m| m.conf_state.voters.len() > 1)
}

/// How long the shutdown waits for each component.
fn shutdown_timeout(host: &Host) -> Duration {
    host.config.request_timeout + GRACE
}

/// Waits for the components to stop. One that hangs is abandoned with a warning.
async fn join_parts(host: &Host, ended: oneshot::Receiver<()>, applying: JoinHandle<()>) {
    let limit = shutdown_timeout(host);
    if timeout(limit, ended).await.is_err() {
        warn!(
            host.logger,
            "shutting down without the node's threads, which are blocked on the disk"
        );
    }
    if timeout(limit, applying).await.is_err() {
        warn!(host.logger, "shutting down without the Store, which is blocked");
    }
}
