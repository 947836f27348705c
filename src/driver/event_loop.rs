//! The event loop: world in, node, world out.
//!
//! It takes turns with the tasks of the transport ([`super::host`]). Invariants:
//! - it awaits the inbox alone, which ends at the tick at the latest (R13), and yields once
//!   between what it hands to the network and its wake-ups of the log and the Store;
//! - per turn: completions, messages, requests, and last at most one tick, if due (H15); but for
//!   those that were overdue before the messages came ([`Ticks`]);
//! - every effect is dispatched, none is awaited: network and Store are elsewhere, and the disk,
//!   but for what it does at once while nothing else waits (R12: a non-leader that waits for its
//!   disk need not tick);
//! - requests beyond a turn's budget wait here, in order, bounded by their permits.

mod ticks;
mod timer;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use slog::warn;
use tokio::time::Instant;

use super::applier::Applier;
use super::inbox::{Classes, Stop};
use super::log_writer::{Close, LogQueue};
use super::metrics::observer::Observer;
use super::requests::forwarder::Forwarder;
use super::shared::Shared;
use super::snapshot_transfer::Snapshotter;
use crate::error::Error;
use crate::node::Node;
use crate::node::effect::{Committed, Effect, Job};
use crate::node::event::Event;
use crate::reply::Reply;
use crate::tasks;
use crate::transport::Transport;
use crate::types::Membership;
use ticks::Ticks;
use timer::Timer;

/// Requests that the node takes in one turn; the rest waits for the next.
const REQUESTS_PER_TURN: usize = 8192;

/// How long a follower may keep what is committed from its Store when nobody asks it: to wake
/// the Store's runtime costs more than the rest of a small write.
const UNASKED: Duration = Duration::from_millis(2);
/// Bytes of entries that it does not keep. The Store applies so few while the leader answers its callers; more would
/// delay the next acknowledgement.
const MUCH: usize = 4 << 10;

/// Where effects go. Dropping it ends the log and the apply task: what that was given is applied,
/// and the log is left unsealed unless it was sealed before.
#[derive(Debug)]
pub(crate) struct Ports {
    transport: Arc<dyn Transport>,
    log: Arc<LogQueue>,
    apply: Applier,
    forwarder: Forwarder,
    snapshotter: Arc<Snapshotter>,
}

impl Ports {
    pub(crate) fn new(
        transport: Arc<dyn Transport>,
        log: Arc<LogQueue>,
        apply: Applier,
        forwarder: Forwarder,
        snapshotter: Arc<Snapshotter>,
    ) -> Self {
        Self { transport, log, apply, forwarder, snapshotter }
    }
}

impl Drop for Ports {
    fn drop(&mut self) {
        self.log.close(Close::Abandon);
        self.apply.finish();
    }
}

/// Owns the node.
pub(crate) struct EventLoop {
    node: Node,
    shared: Arc<Shared>,
    ports: Ports,
    ticks: Ticks,
    observer: Observer,
    taken: Classes,
    backlog: VecDeque<Event>,
    effects: Vec<Effect>,
    drain_until: Option<Instant>,
    /// Jobs that the Store was not woken for yet, in order.
    for_store: Vec<Job>,
    /// When it will be at the latest.
    store_due: Option<Instant>,
    /// Nothing was given to the Store yet.
    untouched: bool,
    /// This thread has written the log in the last turn: they were not offered to the Store.
    kept: bool,
    /// The last turn began without a look at the sockets.
    hurried: bool,
    /// Something was handed to tasks of this runtime, which wait for this one.
    sent: bool,
}

impl EventLoop {
    pub(crate) fn new(node: Node, shared: Arc<Shared>, ports: Ports) -> Self {
        let ticks = Ticks::new(shared.config.heartbeat, Instant::now());
        Self {
            observer: Observer::new(shared.metrics()),
            node,
            shared,
            ports,
            ticks,
            taken: Classes::default(),
            backlog: VecDeque::new(),
            effects: Vec::new(),
            drain_until: None,
            for_store: Vec::new(),
            store_due: None,
            untouched: true,
            kept: false,
            hurried: false,
            sent: false,
        }
    }

    /// Runs until it is told to stop, or cannot go on, which it reports.
    pub(crate) async fn run(mut self) {
        let end = self.turns().await;
        self.wake_store();
        let end = end.map_err(|error| self.shared.fatal.report(error));
        // A transfer must not touch the disk once the directory's lock is gone.
        self.ports.snapshotter.close().await;
        let shared = self.shared.clone();
        // If this fails, the next start removes the partial backup.
        let _ = tasks::blocking(move || shared.staging.close()).await;
        if end == Ok(Stop::Drain) {
            self.ports.log.close(Close::Seal);
        }
    }

    /// Turn after turn, until the order to stop was carried out.
    async fn turns(&mut self) -> Result<Stop, Error> {
        self.dispatch()?;
        self.follow_up().await?;
        let mut timer = Timer::new(self.shared.config.own_thread);
        loop {
            self.wait(&mut timer).await;
            self.shared.inbox.take(&mut self.taken);
            match self.taken.stop {
                Some(Stop::Now) => return Ok(Stop::Now),
                Some(Stop::Drain) => self.drain(),
                None => {}
            }
            self.node.set_clock(now_in_millis());
            self.feed_completions();
            self.overdue_ticks()?;
            self.feed();
            self.dispatch()?;
            // NB: before a write that takes long, or the tick would come before what the peers sent
            // meanwhile (H15).
            let tick = self.ticks.is_due(Instant::now(), self.node.is_leader());
            self.follow_up().await?;
            if tick {
                self.ports.apply.look();
                self.node.handle(Event::Tick);
                self.dispatch()?;
                self.follow_up().await?;
            }
            if self.node.has_replayed() {
                self.shared.inbox.end_replay();
            }
            if self.is_drained() {
                return Ok(Stop::Drain);
            }
        }
    }

    /// Waits until there is something to do.
    async fn wait(&mut self, timer: &mut Timer) {
        let tick = self.ticks.timer(self.node.is_leader());
        let until = self.store_due.into_iter().chain(self.drain_until).fold(tick, Instant::min);
        // If a tick is due already, the loop first yields, so that the transport reads its sockets (H15).
        let now = Instant::now();
        let busy = !self.backlog.is_empty() || until <= now;
        // The loop acknowledges its own write at once. It reads the sockets before every second turn at least.
        self.hurried = self.kept && !busy && !self.hurried;
        if self.hurried {
            return;
        }
        let is_crowded = self.shared.admission.in_flight().0 > 1;
        self.shared.inbox.turn(timer.sleep_until(until), busy).await;
        if self.shared.config.own_thread {
            return;
        }
        if is_crowded && !busy {
            self.shared.inbox.gather().await;
        }
        self.warn_if_late(until.max(now));
    }

    /// Tells if the caller's runtime has kept the loop waiting for long after this time.
    fn warn_if_late(&self, due: Instant) {
        let late = due.elapsed();
        if late > self.shared.config.election_timeout() / 4 {
            warn!(self.shared.logger, "the runtime was blocked or the process was paused, so heartbeats stopped: move \
                code that blocks to spawn_blocking, or set Config::own_thread to true"; "elapsed" => ?late);
        }
    }

    /// After a dispatch: the network, then the log, then the Store. A wake-up of another thread
    /// costs as much as sending to all peers; and a leader's own disk is nearer than theirs. What a
    /// follower has written itself is acknowledged first, in the turn that follows at once.
    async fn follow_up(&mut self) -> Result<(), Error> {
        let sent = std::mem::take(&mut self.sent);
        if sent && (self.ports.log.is_asleep() || !self.for_store.is_empty()) {
            let due = (!self.shared.config.own_thread).then(Instant::now);
            tasks::give_way().await;
            if let Some(due) = due {
                self.warn_if_late(due);
            }
        }
        if self.node.is_leader() || self.kept || self.is_store_due() {
            self.offer_to_store();
        }
        // A thread of the caller's runtime must not wait for a disk.
        let may_wait = self.shared.config.own_thread && !sent && !self.node.leads_others();
        self.kept = self.ports.log.write_here(may_wait)?;
        if !self.kept {
            self.ports.log.wake();
            self.offer_to_store();
        }
        Ok(())
    }

    /// Wakes the Store where somebody waits for it, and on a follower otherwise a moment later, for
    /// whatever has come until then.
    fn offer_to_store(&mut self) {
        let weighs = |job: &Job| match job {
            Job::Apply(entries) => entries.iter().map(weight).sum(),
            Job::Query(_)
            | Job::Capture { .. }
            | Job::Install { .. }
            | Job::Sync { .. }
            | Job::Replace { .. } => MUCH,
            Job::DropBackups { .. } => 0,
        };
        let much = || self.for_store.iter().map(weighs).sum::<usize>() >= MUCH;
        if self.node.is_leader() || much() || self.is_store_due() {
            self.wake_store();
        }
    }

    /// Whether jobs have been kept from the Store for long enough.
    fn is_store_due(&mut self) -> bool {
        if self.for_store.is_empty() || self.waits_for_snapshot() {
            return false;
        }
        let now = Instant::now();
        now >= *self.store_due.get_or_insert(now + UNASKED)
    }

    /// Whether the snapshot that a Store restores first is kept from it, because a newer one may come.
    /// Whoever asks the Store is not kept waiting.
    fn waits_for_snapshot(&mut self) -> bool {
        let installs =
            self.for_store.iter().filter(|job| matches!(job, Job::Install { .. })).count();
        let asked = self.for_store.iter().any(|job| matches!(job, Job::Query(_)));
        self.untouched = self.untouched && installs == 1 && !asked && self.node.may_get_snapshot();
        self.untouched
    }

    fn wake_store(&mut self) {
        self.store_due = None;
        if self.for_store.is_empty() || self.waits_for_snapshot() {
            return;
        }
        let newest = self.for_store.iter().rev().find_map(|job| match job {
            Job::Install { meta } => Some(meta.position.index),
            Job::Apply(_)
            | Job::Query(_)
            | Job::Capture { .. }
            | Job::Sync { .. }
            | Job::Replace { .. }
            | Job::DropBackups { .. } => None,
        });
        let replaced = self.ports.apply.push(self.for_store.drain(..));
        // The record of this one is durable: nobody needs the file of the other any more.
        if let Some(index) = newest.filter(|_| replaced) {
            self.ports.snapshotter.retain(index);
        }
    }

    fn feed_completions(&mut self) {
        for event in self.taken.completions.drain(..) {
            self.observer.completed(&event);
            self.node.handle(event);
        }
    }

    /// Ticks that were left to the messages of this turn count before them, as if they had come when
    /// they were due.
    fn overdue_ticks(&mut self) -> Result<(), Error> {
        if self.taken.messages.is_empty() {
            return Ok(());
        }
        for _ in 0..self.ticks.overdue(Instant::now(), self.node.is_leader()) {
            self.ports.apply.look();
            self.dispatch()?;
            self.node.handle(Event::Tick);
            self.dispatch()?;
        }
        Ok(())
    }

    fn feed(&mut self) {
        for (from, message) in self.taken.messages.drain(..) {
            self.observer.heard(from, &message);
            self.node.handle(Event::Message { from, message });
        }
        let older = self.backlog.len().min(REQUESTS_PER_TURN);
        self.backlog.drain(..older).for_each(|event| self.node.handle(event));
        let budget = self.taken.requests.len().min(REQUESTS_PER_TURN - older);
        self.backlog.extend(self.taken.requests.drain(budget..));
        self.taken.requests.drain(..).for_each(|event| self.node.handle(event));
    }

    fn drain(&mut self) {
        self.node.handle(Event::Stop);
        self.drain_until.get_or_insert(Instant::now() + self.shared.config.request_timeout);
    }

    /// Whether a drain is over. Looked at once per turn: answers free permits without waking the
    /// loop, which wakes up by itself at the deadline.
    fn is_drained(&self) -> bool {
        let Some(until) = self.drain_until else { return false };
        self.shared.admission.in_flight().0 == 0 || Instant::now() >= until
    }

    fn dispatch(&mut self) -> Result<(), Error> {
        self.node.poll(&mut self.effects);
        let mut effects = std::mem::take(&mut self.effects);
        for effect in effects.drain(..) {
            self.observer.ordered(&effect, &self.node);
            self.carry_out(effect)?;
        }
        self.effects = effects;
        Ok(())
    }

    fn carry_out(&mut self, effect: Effect) -> Result<(), Error> {
        let ports = &self.ports;
        match effect {
            Effect::Send(messages) => {
                self.sent = true;
                ports.transport.send(messages);
            }
            Effect::Persist { number, batch } => ports.log.append(number, batch),
            Effect::UseProtocol(version) => ports.log.use_protocol(version),
            Effect::ReadLog { from } => ports.log.read(from),
            Effect::Store(job) => self.for_store.push(job),
            Effect::SendSnapshot { to, message } => {
                self.sent = true;
                ports.snapshotter.send(to, message);
            }
            Effect::Compact { through, keep_snapshot } => {
                ports.log.compact(through);
                ports.snapshotter.retain(keep_snapshot);
            }
            Effect::DropSnapshots(obsolete) => ports.snapshotter.remove(obsolete),
            Effect::Forward { leader, work } => {
                self.sent = true;
                let leader = self.shared.view().reach(leader);
                ports.forwarder.forward(leader, work);
            }
            Effect::SetPeers(membership) => self.set_peers(membership),
            // Completed under the lock, so that nothing is lost that another task says meanwhile.
            Effect::Publish(status) => self.shared.status.send_modify(|s| {
                *s = *status;
                self.shared.complete(s);
            }),
            Effect::Fatal(error) => return Err(error),
        }
        Ok(())
    }

    fn set_peers(&mut self, membership: Membership) {
        let identity = self.shared.view().identity;
        let me = identity.and_then(|i| i.cluster).map(|(_, me)| me);
        if me.is_some_and(|me| membership.was_removed(me)) {
            self.shared.departure.notify_one();
        }
        self.shared.update_view(|view| {
            view.said += 1;
            view.addresses.settle(&membership);
            view.membership = Some(membership);
        });
        if let Some(peers) = self.shared.view().peers() {
            self.ports.transport.set_peers(peers);
        }
    }
}

/// The clock of this machine, in milliseconds since 1970.
fn now_in_millis() -> u64 {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(0)
}

/// Bytes of an entry, or as many as are not kept, when somebody waits for it. A caller whose command went to
/// the leader usually has its answer from there.
fn weight(entry: &Committed) -> usize {
    if entry.replies.iter().all(Reply::is_twin) { entry.data.len() } else { MUCH }
}

#[cfg(test)]
mod tests;
