//! Starts, supervises and stops the components of a node, which do all of its IO.
//!
//! `Raft` owns one `Driver`. `Driver::serve` starts the *host*, the thread or task that runs the
//! transport, so that peers get answers while the node still looks for its cluster. `Driver::run`
//! then starts the other components, and waits until the node ends. Its future is the *supervisor*.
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
//!   after the Store is dropped, so that the Store can be opened again;
//! - once the [`Driver`] is dropped, the port is free. So is the directory of a node with its own
//!   thread, unless its disk hangs.

pub(crate) mod applier;
pub(crate) mod data_dir;
pub(crate) mod deferred_wakes;
mod event_loop;
mod host_thread;
pub(crate) mod inbox;
mod log_writer;
pub(crate) mod metrics;
#[cfg(feature = "groups")]
pub(crate) mod multi_raft_io;
mod parts;
pub(crate) mod reachability;
pub(crate) mod replica_handle;
pub(crate) mod requests;
pub(crate) mod resources;
mod scrub;
mod snapshot_transfer;
pub(crate) mod spans;
pub(crate) mod staging;
#[cfg(feature = "groups")]
pub(crate) mod tenures;
#[cfg(test)]
pub(crate) mod tests;
#[cfg(test)]
pub(crate) mod wait_for;

use std::convert::Infallible;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use futures::FutureExt;
use slog::{info, warn};
use tokio::task::JoinHandle;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, timeout};

use crate::base::lock::lock;
use crate::base::system;
use crate::call::reply::{clock, reply};
use crate::consensus::node::event::Event;
use crate::consensus::replica::input::Stop;
use crate::error::{Error, Result};
use crate::runtime::host::caller::Caller;
use crate::runtime::host::{Host, Phase};
use crate::status::Audience;
use crate::status::alarm::Kind;
use crate::store::idempotency::oldest::{OldestKey, early_eviction};
use crate::transport::Transport;
use data_dir::Storage;
use event_loop::{EventLoop, Ports};
use host_thread::{HostThread, Launch};
use log_writer::LogQueue;
use parts::Parts;
pub(crate) use parts::Start;
use replica_handle::{Lifetime, ReplicaHandle, link};
use requests::handler::PeerHandler;
use resources::{Monitor, StoreDisk};
use snapshot_transfer::SendPermits;

/// How long a component that hangs may delay the shutdown, beyond `Config::request_timeout`.
const GRACE: Duration = Duration::from_secs(5);
/// How long dropping a node blocks for its directory's lock. After that, the lock is released in
/// the background.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a node that has stopped waits for its clients to read their last responses.
const CLIENT_LINGER: Duration = Duration::from_secs(1);

/// A leader keeps this many bytes of applied entries in memory for slightly lagging peers (R28).
const WINDOW: u64 = 16 << 20;

/// Stops every component when the supervisor returns or is dropped.
#[derive(Debug)]
pub(crate) struct AbortOnDrop(pub(crate) Arc<ReplicaHandle>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.enter(Phase::Ending);
        self.0.abort();
    }
}

/// The parts of a node that serve peers, also before the node starts.
pub(crate) struct Driver {
    pub(crate) replica: Arc<ReplicaHandle>,
    pub(crate) transport: Arc<dyn Transport>,
    handler: Arc<PeerHandler>,
    pub(crate) lifetime: Arc<Lifetime>,
    thread: Mutex<Option<HostThread>>,
    /// Disconnects once the node's own thread has closed the transport and the log.
    released: Mutex<Option<mpsc::Receiver<()>>>,
}

/// Frees the port and the directory at once, because the program may start the next node right
/// away. It blocks for that, since a dropped future cannot await anything.
impl Drop for Driver {
    fn drop(&mut self) {
        self.transport.stop_listening();
        drop(lock(&self.thread).take());
        if let Some(released) = lock(&self.released).take() {
            // Nothing is ever sent.
            let _ = released.recv_timeout(RELEASE_TIMEOUT);
        }
    }
}

impl Driver {
    pub(crate) fn new(
        replica: Arc<ReplicaHandle>,
        transport: Arc<dyn Transport>,
        handler: PeerHandler,
    ) -> Self {
        let handler = Arc::new(handler);
        let lifetime = Arc::new(Lifetime { replica: replica.clone() });
        Self {
            replica,
            transport,
            handler,
            lifetime,
            thread: Mutex::default(),
            released: Mutex::default(),
        }
    }

    /// Starts the node's host, which serves peers, if it does not run yet.
    pub(crate) fn serve(&self, name: &str) -> Result<Caller> {
        let mut thread = lock(&self.thread);
        if thread.is_none() {
            let transport = self.transport.clone();
            let handler = self.handler.clone();
            let (holds, released) = mpsc::channel();
            // A host in the user's runtime may need the very thread that would wait for it.
            *lock(&self.released) = self.replica.config.own_thread.then_some(released);
            *thread =
                Some(HostThread::start(name, transport, handler, self.lifetime.clone(), holds)?);
        }
        self.replica.host.caller().ok_or(Error::ShuttingDown)
    }

    /// Stops the host of a node that has not started, and waits for it.
    pub(crate) async fn cancel(&self) {
        self.replica.enter(Phase::Ending);
        let Some(thread) = lock(&self.thread).take() else { return };
        thread.cancel().await;
    }

    /// Runs a node that belongs to a cluster, until it stops.
    ///
    /// # Errors
    /// The error that stopped it. A requested shutdown or leave is not an error.
    pub(crate) async fn run(&self, start: Start) -> Result<()> {
        let Some(thread) = lock(&self.thread).take() else { return Err(Error::ShuttingDown) };
        let replica = &self.replica;
        let host = &self.replica.host;
        let _abort = AbortOnDrop(replica.clone());
        let oldest_key = start.store.oldest.clone();

        let (launched, applying, log) = match self.launch(start) {
            Ok(parts) => parts,
            Err(error) => return thread.cancel().map(|()| Err(error)).await,
        };
        let ended = thread.run(launched);
        let result = self.watch(&log, &oldest_key).await;

        replica.enter(Phase::Ending);
        match &result {
            Ok(()) => drain(replica).await,
            Err(_) => replica.abort(),
        }

        if timeout(shutdown_timeout(host), ended).await.is_err() {
            warn!(
                host.logger,
                "shutting down without waiting for the node's threads: they are blocked on the disk"
            );
        }
        if timeout(shutdown_timeout(host), applying).await.is_err() {
            warn!(host.logger, "shutting down without waiting for the Store, which is blocked");
        }
        // The program may exit next. A client that does not read in time loses its responses.
        let _ = timeout(CLIENT_LINGER, replica.serving.closed()).await;

        // Also report a failure during the shutdown.
        let late_failure = |()| host.fatal.wait().now_or_never().map_or(Ok(()), Err);
        match result.and_then(late_failure) {
            Err(Error::Removed { .. }) if host.is_leaving() => Ok(()),
            result => result,
        }
    }

    /// Starts the log thread and the apply task. The caller passes the [`Launch`] to the host.
    fn launch(&self, start: Start) -> Result<(Launch, JoinHandle<()>, Arc<LogQueue>)> {
        #[cfg(feature = "groups")]
        let dir = start.storage.dir.clone();
        let Start { store, boot, storage: Storage { log, snapshots, .. }, origin } = start;
        let replica = &self.replica;
        let transport = self.transport.clone();
        // Only a log that can read entries back lets the node drop applied entries from memory.
        let window = log.reads_back().then_some(WINDOW.max(replica.config.snapshot_trailing_bytes));
        let node = parts::node(replica, (boot, &store, &origin), window, |_| ())?;

        let disk = StoreDisk::of(&store, &snapshots, replica.config.disk_reserve);
        let monitor = Monitor::new(replica.clone(), snapshots.clone(), disk.clone());
        let log = Arc::new(LogQueue::new(log, replica.clone(), Some(monitor)));
        let log_thread = log_writer::spawn(log.clone())
            .map_err(|e| Error::Internal { part: "log writer", reason: e.to_string() })?;

        // If the supervisor is dropped, nothing awaits the apply task. This channel lets the host
        // wait for it anyway.
        let (holds, store_gone) = mpsc::channel();
        let link = link::direct(transport.clone());
        // Group 0 has no separate permits for small snapshots, so both of their limits are 0.
        let parts = Parts::new(replica, (snapshots, disk), link, SendPermits::new(0, 0));
        let applying = parts.apply.start(store, origin, holds.clone());
        let held = holds.clone();
        let applying = tokio::spawn(
            applying.then(|store| applier::release(store.ok().flatten(), held)).boxed(),
        );
        self.handler.snapshots.get_or_init(|| parts.snapshotter.clone());

        #[cfg(feature = "groups")]
        let hosted = multi_raft_io::turn::HostedReplicas::attach(
            replica,
            (&transport, &log),
            dir,
            window.is_some(),
            &holds,
        );
        let ports = Ports { transport, log: log.clone(), parts };
        let main = Box::pin(async move {
            let event_loop = EventLoop::new(node, ports);
            #[cfg(feature = "groups")]
            let event_loop = event_loop.with_hosted(hosted);
            event_loop.run().await;
            Ok(())
        });
        Ok((Launch { main, log_thread, store_gone }, applying, log))
    }

    /// Runs the periodic checks until a fatal error or a request to stop.
    async fn watch(&self, log: &LogQueue, oldest_key: &OldestKey) -> Result<()> {
        let period = self.replica.config.election_timeout();
        // Both intervals share their phase, so that the user's runtime wakes up once for both.
        let start = Instant::now() + period;
        let ticker = || {
            let mut ticker = interval_at(start, period);
            ticker.set_missed_tick_behavior(MissedTickBehavior::Skip);
            ticker
        };
        let migrations = async {
            #[cfg(feature = "sqlite")]
            return self.replica.database.maintain(&tokio::sync::Mutex::default()).await;
            #[cfg(not(feature = "sqlite"))]
            std::future::pending::<Infallible>().await
        };

        tokio::select! {
            biased;
            error = self.replica.fatal.wait() => Err(error),
            () = self.replica.reached(Phase::Stopping) => Ok(()),
            never = self.monitor(log, oldest_key, ticker()) => match never {},
            never = migrations => match never {},
            never = reachability::watch(&self.replica, ticker()) => match never {},
        }
    }

    /// Periodically reports a stalled disk, which a blocked event loop cannot do, a certificate that
    /// needs renewal, and keys that are evicted early. Also updates the gauges, and removes a
    /// partial backup whose upload has timed out.
    async fn monitor(
        &self,
        log: &LogQueue,
        oldest_key: &OldestKey,
        mut ticker: Interval,
    ) -> Infallible {
        let Self { replica, transport, .. } = self;
        // Whether the published status shows a stalled disk.
        let mut reported = false;
        let mut gauges = metrics::gauges::Gauges::new(replica.metrics());
        loop {
            ticker.tick().await;
            let notice = transport.notice().unwrap_or_default();
            replica.host.set_tls_status(notice, transport.plain_is_unneeded());
            replica.refresh_status();
            replica.staging.expire();

            let hangs = log.is_stuck_inline(replica.config.heartbeat);
            if hangs != reported {
                reported = hangs;
                replica.set_status(|status| status.disk_stalled = hangs);
            }
            replica.warn_of_lasting_alarms();

            // With many groups, this is the catalogue, whose alarm is about the keys of the others.
            let now = system::wall_clock();
            if !replica.is_catalogue() {
                let detail = early_eviction(oldest_key.millis_if_full(), now);
                replica.set_alarm(Kind::KeysEvicted, detail);
            }

            // Copy the status, so that its lock is not held while the metrics recorder runs, which
            // could block the event loop.
            let status = replica.status.borrow().clone();
            let level = replica.health(Audience::Program).level;
            gauges.show(&status, level, replica.admission.in_flight(), oldest_key.age(now));
            let replicas = lock(&replica.replicas).clone();
            gauges.show_replicas(&status, &replicas);
        }
    }
}

/// Begins a graceful shutdown: refuses new requests, transfers leadership, and finishes the
/// requests that are still awaited.
async fn drain(replica: &Arc<ReplicaHandle>) {
    replica.inbox.refuse_requests();
    #[cfg(feature = "groups")]
    if let Some(hosted_groups) = replica.hosted_groups.get() {
        hosted_groups.hand_over().await;
    }

    let voters = replica.view().membership.as_ref().map_or(0, |m| m.conf_state.voters.len());
    if replica.leads() && voters > 1 {
        let (reply, waiter) = reply(None);
        replica.inbox.complete(Event::HandOver { reply });
        if let Err(e) = waiter.wait(replica.config.election_timeout() * 2).await {
            // That is usual when all nodes stop together, and otherwise costs one election.
            info!(replica.logger, "leadership could not be handed over"; "reason" => %e);
        }
    }

    replica.inbox.stop(Stop::Drain);
}

/// Waits for the end of a node that was asked to stop. Gives up if the program does not poll the
/// node's future, because only that carries out the shutdown.
pub(crate) async fn await_end(host: &Host) {
    match clock::timeout(shutdown_timeout(host), host.reached(Phase::Ending)).await {
        Some(()) => host.reached(Phase::Ended).await,
        None => warn!(
            host.logger,
            "the node has not stopped, because the future of start, lead or join is not polled; \
             it stops once that is awaited or dropped. Spawn it, or await both with tokio::join!"
        ),
    }
}

/// How long the shutdown waits for each component. One that hangs is then abandoned.
pub(crate) fn shutdown_timeout(host: &Host) -> Duration {
    host.config.request_timeout + GRACE
}
