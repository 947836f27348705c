//! The event loop: waits for input, steps the [`Replica`], and carries out its effects.
//!
//! A write passes through the loop of the leader several times. The proposal makes the replica ask
//! for messages to the followers and for a log write. The responses and the end of that write come
//! back as input. Once a quorum has the entry, the replica asks for a job of the apply task, which
//! replies to the caller.
//!
//! The loop shares a thread with the transport's tasks ([`super::host_thread`]). Invariants:
//! - it awaits only the inbox, until the replica's deadline at the latest (R13), and yields once
//!   between handing messages to the network and waking the log and the Store;
//! - it awaits no effect. But it may write the log *inline*, on its own thread, and then blocks on
//!   the disk. Unless the log is in memory or its last write was instant, it does so only while no
//!   other work is pending (R12: a follower that waits for its disk need not tick).

mod timer;

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use slog::warn;
use tokio::time::Instant;

use super::log_writer::{Close, LogQueue};
use super::metrics::observer::Observer;
#[cfg(feature = "groups")]
use super::multi_raft_io::turn::HostedReplicas;
use super::parts::Parts;
use super::replica_handle::ReplicaHandle;
use crate::base::system;
use crate::base::tasks;
use crate::consensus::node::Node;
use crate::consensus::node::effect::{Effect, Job};
use crate::consensus::node::event::{Event, StoreEvent};
use crate::consensus::replica::input::{Input, Stop};
use crate::consensus::replica::{Now, Replica, Uptime};
use crate::error::Error;
use crate::transport::Transport;
use timer::Timer;

/// The components that carry out effects. Dropping it stops the log writer and the apply task.
/// Queued jobs are still applied, and the log stays unsealed unless it was sealed before.
#[derive(Debug)]
pub(crate) struct Ports {
    pub(super) transport: Arc<dyn Transport>,
    pub(super) log: Arc<LogQueue>,
    pub(super) parts: Parts,
}

impl Drop for Ports {
    fn drop(&mut self) {
        self.log.close(Close::Abandon);
    }
}

/// Owns the replica, so that the Raft state needs no lock.
pub(crate) struct EventLoop {
    replica: Replica,
    /// When the replica started. Its uptime is measured from here.
    started: Instant,
    /// The longest time for which the user's runtime may keep the loop waiting without a warning.
    patience: Duration,
    /// What callers and other tasks share with the loop, such as the inbox and the status.
    handle: Arc<ReplicaHandle>,
    ports: Ports,
    /// The replicas of the hosted groups. None on a node with one group.
    #[cfg(feature = "groups")]
    hosted: Option<Box<HostedReplicas>>,
    /// Derives the metrics from the input and the effects.
    observer: Observer,
    input: Input,
    effects: Vec<Effect>,
    /// Jobs for the Store, held until the network and the log have been given their work.
    jobs: Vec<Job>,
    /// Other tasks on this thread have been given work, and run when the loop yields.
    sent: bool,
    /// With a log that keeps nothing: the number of the last batch, until it is reported as written.
    discarded: Option<u64>,
}

impl EventLoop {
    pub(crate) fn new(node: Node, ports: Ports) -> Self {
        let handle = ports.parts.replica.clone();
        handle.host.start_uptime();
        Self {
            replica: Replica::new(node, &handle.config),
            started: Instant::now(),
            patience: handle.config.election_timeout() / 4,
            observer: Observer::new(handle.metrics()),
            handle,
            ports,
            #[cfg(feature = "groups")]
            hosted: None,
            input: Input::default(),
            effects: Vec::new(),
            jobs: Vec::new(),
            sent: false,
            discarded: None,
        }
    }

    #[cfg(feature = "groups")]
    pub(crate) fn with_hosted(mut self, hosted: Option<Box<HostedReplicas>>) -> Self {
        self.hosted = hosted;
        self
    }

    /// Runs until it is stopped or fails. Reports a failure to the fatal sink.
    pub(crate) async fn run(mut self) {
        let end = self.turns().await;
        #[cfg(feature = "groups")]
        drop(self.hosted.take());
        self.jobs.extend(self.replica.last_jobs());
        self.wake_store();
        let end = end.map_err(|error| self.handle.fatal.report(error));

        // Snapshot transfers must end before the directory lock is released.
        self.ports.parts.snapshotter.close().await;
        let handle = self.handle.clone();
        // If closing the staging area fails, the next start removes the partial backup.
        let _ = tasks::blocking(move || handle.staging.close()).await;

        // A seal tells the next start that the last write is complete, so that damage at the end of
        // the log is not mistaken for a torn write.
        if end == Ok(Stop::Drain) {
            self.ports.log.close(Close::Seal);
        }
    }

    /// Runs turns until the replica stops.
    async fn turns(&mut self) -> Result<Stop, Error> {
        let mut timer = Timer::new(self.started, self.handle.config.own_thread);
        let mut uptime = self.started.elapsed();
        loop {
            let mut now = read_clock(uptime);
            self.step(now)?;

            let mut wrote_log = false;
            // A write that finishes on this thread is reported within the same turn. The report may
            // commit entries and so cause further work, which is why this is a loop. With a log
            // that keeps nothing, a batch counts as written at once (`discarded`). `acknowledge`
            // then reports it before `start_work` is called.
            while self.discarded.is_some() || self.start_work(wrote_log).await? {
                // The write may concern any group, and only a whole turn steps all groups.
                #[cfg(feature = "groups")]
                if self.hosted.is_some() {
                    self.wake_store();
                    break;
                }
                // Only a write to a disk takes long enough to be worth reading the clock again.
                if !self.ports.log.in_memory {
                    now = read_clock(self.started.elapsed());
                }
                self.acknowledge(now)?;
                wrote_log = true;
            }

            // The progress of the Store wakes the loop only if commands wait for it.
            self.handle.inbox.await_store(self.replica.node().awaits_store());
            // Answering a request does not wake the loop, so a graceful stop notices that the last
            // one has finished only at the replica's next deadline.
            let has_callers = self.handle.admission.has_callers();
            uptime = self.started.elapsed();
            if self.replica.is_drained(uptime, has_callers) {
                return Ok(Stop::Drain);
            }

            #[cfg(any(test, feature = "testing"))]
            system::simulation::count_turn();
            uptime = self.wait(&mut timer, uptime).await;
            self.handle.inbox.take(&mut self.input);
            if self.input.stop == Some(Stop::Now) {
                return self.announce_failure(now).map(|()| Stop::Now);
            }
        }
    }

    /// Passes a failure of the Store to the replica, and no other input. That failure may arrive
    /// together with the stop that it causes, and a leader must still send the failing entries to
    /// its followers (R35).
    fn announce_failure(&mut self, now: Now) -> Result<(), Error> {
        self.input
            .completions
            .retain(|event| matches!(event, Event::Store(StoreEvent::Failed { .. })));
        if self.input.completions.is_empty() {
            return Ok(());
        }
        self.replica.complete(now, &mut self.input.completions, &mut self.effects);
        self.carry_out_effects()
    }

    /// Gives all input of this turn to the replica, and carries out the resulting effects.
    fn step(&mut self, now: Now) -> Result<(), Error> {
        #[cfg(feature = "groups")]
        if let Some(hosted) = &mut self.hosted {
            hosted.take_input(now, &mut self.input, self.replica.node_mut());
        }

        self.input.completions.iter().for_each(|event| self.observer.completed(event));
        self.input.messages.iter().for_each(|(from, message)| self.observer.heard(*from, message));
        let has_ticked = self.replica.step(now, &mut self.input, &mut self.effects);
        // A Store that hangs cannot report itself, so the loop checks the apply task.
        if has_ticked {
            self.ports.parts.apply.check_progress();
        }
        self.carry_out_effects()?;
        #[cfg(feature = "groups")]
        if let Some(hosted) = &mut self.hosted {
            self.sent |= hosted.step(now, self.replica.node());
        }
        Ok(())
    }

    /// Reports an inline write to the replica. Other input waits for the next turn, so that the
    /// sockets are read before it.
    fn acknowledge(&mut self, now: Now) -> Result<(), Error> {
        let completions = &mut self.input.completions;
        if let Some(number) = self.discarded.take() {
            completions.push(Event::Persisted { number });
        } else {
            self.handle.inbox.take_completions(completions);
            completions.iter().for_each(|event| self.observer.completed(event));
        }
        self.replica.complete(now, completions, &mut self.effects);
        self.carry_out_effects()
    }

    fn carry_out_effects(&mut self) -> Result<(), Error> {
        if self.effects.is_empty() {
            return Ok(());
        }
        // `carry_out` borrows all of `self`. The list is put back to keep its capacity.
        let mut effects = std::mem::take(&mut self.effects);
        for effect in effects.drain(..) {
            self.observer.ordered(&effect, self.replica.node());
            self.carry_out(effect)?;
        }
        self.effects = effects;

        // This precedes the Store's jobs, so a caller that has seen a restore is not refused (R86).
        let may_await = self.handle.may_await_restore() && !self.handle.is_catalogue();
        if may_await && !self.replica.node().may_await_restore() {
            self.handle.end_wait_for_restore();
        }
        Ok(())
    }

    /// Waits until there is something to do, and returns the uptime then.
    async fn wait(&mut self, timer: &mut Timer, now: Uptime) -> Uptime {
        let until = self.replica.deadline();
        #[cfg(feature = "groups")]
        let until = self.hosted.as_ref().map_or(until, |hosted| until.min(hosted.deadline()));

        // If a tick is due already, the loop first yields, so that the transport can read waiting
        // messages before the tick triggers an election (H15).
        let busy = until <= now;
        let (requests, _) = self.handle.admission.in_flight();
        let is_crowded = requests > 1;
        self.handle.inbox.turn(poll_fn(|cx| timer.poll(until, cx)), busy).await;

        // On its own thread, the loop has no callers to yield to, and no user code delays it.
        if self.handle.config.own_thread {
            return self.started.elapsed();
        }
        // A lone caller has no other requests to share a batch with, and would only be delayed.
        if is_crowded && !busy {
            self.handle.inbox.gather().await;
        }

        let resumed = self.started.elapsed();
        self.warn_if_late(resumed.saturating_sub(until.max(now)));
        resumed
    }

    /// Warns if the user's runtime resumed the loop much later than it was due.
    fn warn_if_late(&self, late: Duration) {
        if late > self.patience {
            warn!(self.handle.logger, "the runtime was blocked or the process was paused, so heartbeats stopped: move \
                code that blocks to spawn_blocking, or set Config::own_thread to true"; "elapsed" => ?late);
        }
    }

    /// Starts the work of a step: the network, then the log, then the Store. The network is first
    /// because waking another thread costs as much as sending to all peers, and the followers'
    /// writes take longer to complete than the leader's own. A follower that writes the log inline
    /// acknowledges it before it wakes the Store. Returns whether it wrote the log inline, and
    /// `wrote_log` is whether this turn has done so before.
    async fn start_work(&mut self, wrote_log: bool) -> Result<bool, Error> {
        let sent = std::mem::take(&mut self.sent);
        let has_log = !self.ports.log.is_void;

        // The tasks of the transport share this thread, and send only when the loop yields.
        if sent && (!self.jobs.is_empty() || (has_log && self.ports.log.is_asleep())) {
            let due = (!self.handle.config.own_thread).then(Instant::now);
            tasks::give_way().await;
            if let Some(due) = due {
                self.warn_if_late(due.elapsed());
            }
        }

        // On a leader, callers wait for these jobs. On a follower, the acknowledgement of the log
        // write is more urgent, because the leader waits for it.
        if self.replica.node().is_leader() || wrote_log || !has_log {
            self.wake_store();
        }
        #[cfg(feature = "groups")]
        if let Some(hosted) = &self.hosted {
            hosted.wake_stores();
        }

        if !has_log {
            return Ok(false);
        }

        // A thread of the caller's runtime must not wait for a disk. Neither must a loop that has
        // messages to send, or whose followers expect heartbeats (R12).
        let may_wait =
            self.handle.config.own_thread && !sent && !self.replica.node().leads_others();
        let wrote = self.ports.log.write_inline(may_wait)?;
        if !wrote {
            self.ports.log.wake();
            self.wake_store();
        }
        Ok(wrote)
    }

    /// Passes the collected jobs to the apply task.
    fn wake_store(&mut self) {
        if self.jobs.is_empty() {
            return;
        }
        // A newer snapshot may supersede a queued restore, whose file is then obsolete.
        if let Some(keep_from) = self.ports.parts.apply.push(self.jobs.drain(..)) {
            self.ports.parts.retain_snapshots(keep_from);
        }
        self.replica.spares().committed.put(self.ports.parts.apply.spare());
    }

    /// Queues the work of an effect. [`EventLoop::start_work`] then wakes the log and the Store.
    fn carry_out(&mut self, effect: Effect) -> Result<(), Error> {
        let ports = &mut self.ports;
        match effect {
            Effect::Send(mut messages) => {
                self.sent = true;
                ports.transport.send_drained(&mut messages);
                // Emptied lists go back to the replica, which saves allocations in the next turn.
                self.replica.spares().messages.put(messages);
            }
            Effect::Persist { number, batch } if ports.log.is_void => {
                self.discarded = Some(number);
                self.replica.spares().entries.put(batch.entries);
            }
            Effect::Persist { number, batch } => {
                // The writer posts `Event::Persisted` with this number once the batch is durable.
                // Until then, the node holds back the messages that depend on the batch (R2).
                let written = ports.log.append(number, batch);
                self.replica.spares().entries.put(written);
            }
            Effect::UseProtocol(version) => ports.log.use_protocol(version),
            Effect::ReadLog { from } => ports.log.read(from),
            Effect::Store(job) => self.jobs.push(job),
            Effect::Compact { through, .. } => {
                ports.log.compact(through);
                ports.parts.carry_out(effect, &ports.log)?;
            }
            Effect::SetPeers(_) => {
                ports.parts.carry_out(effect, &ports.log)?;
                self.set_peers();
            }
            effect => {
                // Tasks on this thread carry out these two effects, so they count as network work.
                self.sent |= matches!(effect, Effect::SendSnapshot { .. } | Effect::Forward { .. });
                ports.parts.carry_out(effect, &ports.log)?;
            }
        }
        Ok(())
    }

    /// Gives the transport the current members. With many groups, this loop's own replica is that of
    /// group 0, whose members are all nodes.
    fn set_peers(&self) {
        let view = self.handle.view();
        let cluster = view.cluster().zip(view.membership.as_ref());
        if cluster.is_some_and(|((_, own_id), membership)| membership.was_removed(own_id)) {
            // This node was removed. `leave::end_when_removed` stops it once its peers know that.
            self.handle.host.departure.notify_one();
        }
        if let Some(peers) = view.peers() {
            self.ports.transport.set_peers(peers);
        }
    }
}

fn read_clock(uptime: Uptime) -> Now {
    Now { uptime, wall_millis: u64::try_from(system::wall_clock().as_millis()).unwrap_or(0) }
}

#[cfg(test)]
mod tests;
