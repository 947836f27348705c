//! The node makes all decisions and does no IO: it takes events and returns effects.
//!
//! `Node` is a plain value without a task, clock, file or socket. `Event::Tick` is its time, and a
//! seed its only source of chance. The simulator and the real driver run the same code.
//!
//! The node must never wait, read a clock or look into a command or a query. Between `ready()` and
//! `advance_append_async()` it must not call the engine, except for the engine's storage (H14, R9).
//!
//! `handle` passes one event to the engine. `poll` proposes what is queued, takes every Ready, and
//! returns the effects in the order in which the driver must carry them out.

mod apply_progress;
mod clocks;
pub(crate) mod conf_change;
pub(crate) mod context;
pub(crate) mod disk_space;
pub(crate) mod effect;
pub(crate) mod envelope;
pub(crate) mod event;
#[cfg(any(test, feature = "testing"))]
pub(crate) mod inspect;
mod leadership;
mod limits;
mod log_eviction;
mod membership;
mod messages;
mod on_demand;
mod pipeline;
mod preference;
mod probe_throttle;
mod proposals;
mod reads;
mod ready;
mod replay;
mod report;
pub(crate) mod sessions;
pub(crate) mod snapshots;
mod start;
mod successor;
#[cfg(test)]
mod tests;
mod validate;
mod vitals;

use raft_rs::RawNode;

use crate::error::Error;
use crate::log::cache::LogCache;
use crate::log::{LogBatch, Room};
use crate::status::{Role, Status};
use crate::types::sessions::Sessions;
use crate::types::{HardState, Identity, Index, Membership, RaftId, SnapshotMeta};
use crate::zoo::{self, Bug};
use effect::{Effect, Forward, Job};
use event::Event;
use limits::Limits;
pub(crate) use membership::versions;
pub(crate) use start::Boot;

/// The state of a node. See the module documentation.
pub(crate) struct Node {
    raw: RawNode<LogCache>,
    logger: slog::Logger,
    limits: Limits,
    identity: Identity,
    raft_id: RaftId,
    membership: Option<Membership>,
    /// Ticks since the start.
    tick: u64,
    /// What the clock of the machine says, in milliseconds since 1970.
    clock: u64,
    reports: vitals::Reports,
    replay: replay::Replay,
    /// The hard state that the last batch for the log contained.
    logged: HardState,
    pipeline: pipeline::Pipeline,
    proposals: proposals::Proposals,
    once: sessions::Once,
    reads: reads::Reads,
    changes: membership::Changes,
    probes: probe_throttle::Probes,
    snapshots: snapshots::Snapshots,
    unloading: log_eviction::Unloading,
    leadership: leadership::Leadership,
    /// The last index given to the Store's queue, or known to be in the Store.
    emitted: Index,
    /// The Store already holds everything up to this index, so it is not given these entries again.
    store_floor: Index,
    /// The highest index that the Store has reported as applied.
    store_applied: Index,
    /// The snapshot that the Store is restoring.
    installing: Option<Index>,
    /// The metadata of a `MsgSnapshot` that the engine was given; the next Ready contains the snapshot.
    incoming: Option<(SnapshotMeta, Sessions)>,
    /// The number of a batch. Effects for the Store wait in `held` until that batch is durable (R7).
    gate: u64,
    held: Vec<Effect>,
    /// Effects for the Store. `poll` returns them last, so that waking the Store does not delay
    /// network and disk.
    for_store: Vec<Effect>,
    out: Vec<Effect>,
    /// The free space of the log or of the Store, whichever is less.
    room: Room,
    measured: disk_space::Measured,
    /// The size of the largest command refused lately for lack of disk space, and the tick at which this node
    /// forgets it.
    lacked: (u64, u64),
    stopping: bool,
    failed: bool,
    /// Up to where this log is known to equal the log of the present leader.
    agreed: messages::Agreed,
    /// Up to where that leader says so.
    counted: messages::Agreed,
    refused_messages: u64,
    dropped_tail: String,
    status_changed: bool,
    /// Commit, last index, applied and refused messages at the last tick.
    progress: (Index, Index, Index, u64),
    published: Status,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node")
            .field("identity", &self.identity)
            .field("term", &self.raw.raft.term)
            .field("role", &self.raw.raft.state)
            .field("emitted", &self.emitted)
            .finish_non_exhaustive()
    }
}

impl Node {
    /// The driver reads its clock before each turn.
    pub(crate) fn set_clock(&mut self, millis: u64) {
        self.clock = millis;
    }

    /// Takes one event. [`Node::poll`] returns its effects.
    pub(crate) fn handle(&mut self, event: Event) {
        // These events write the hard state. The entries up to its commit index must be written
        // first: after a crash in between, the log would end before the commit index (H8).
        if matches!(
            event,
            Event::Installed { .. }
                | Event::SnapshotBuilt { .. }
                | Event::Synced { .. }
                | Event::Stop
        ) {
            self.drain();
        }
        if self.failed {
            return;
        }
        match event {
            Event::Tick => self.on_tick(),
            Event::Message { from, message } => {
                self.on_message(from, message);
                self.drain_much();
            }
            Event::Unreachable { peer } => self.raw.report_unreachable(peer),
            Event::Persisted { number } => self.on_persisted(number),
            Event::Applied { index } => self.store_applied = self.store_applied.max(index),
            Event::Installed { index } => self.on_installed(index),
            Event::SnapshotBuilt { meta } => self.snapshot_built(meta),
            Event::SnapshotFailed { reason } => self.snapshot_failed(reason),
            Event::Synced { position } => self.on_synced(position),
            Event::SyncDeclined => self.sync_declined(),
            Event::LogRead(from, read) => self.on_log_read(from, read),
            Event::Room(room) => self.on_room(room),
            Event::Resources(resources) => self.on_resources(resources),
            Event::SnapshotSent { to, how } => self.snapshot_sent(to, how),
            Event::SnapshotProgress { to, percent } => self.snapshot_progress(to, percent),
            Event::SnapshotComes { from, percent } => self.snapshot_comes(from, percent),
            Event::CaptureReplaced => self.capture_ended(),
            Event::Status { reply } => reply.send(Ok(self.status())),
            Event::Stop => self.on_stop(),
            // A stopping node drops the requests below. Dropping a request answers its caller.
            Event::Propose(proposal) => self.on_propose(proposal),
            Event::ProposeAll(all) => all.into_iter().for_each(|p| self.on_propose(p)),
            Event::Read(read) if !self.stopping => {
                if let Some(now) = self.reads.push(read, self.emitted) {
                    self.fifo(Effect::Store(Job::Query(vec![now])));
                }
            }
            Event::Change { change, reply } if !self.stopping => {
                self.changes.push(change, reply, self.tick);
            }
            Event::Transfer { to, reply } => self.on_transfer(to, reply),
            Event::Resign { reply } => self.resign(reply),
            Event::HandOver { reply } => self.hand_over(reply),
            Event::ResetTime { reply } if !self.stopping => self.reset_time(reply),
            Event::Links(links) => self.reports.links = links,
            Event::Snapshot { reply } if !self.stopping => self.ask_for_snapshot(reply),
            Event::ReplaceState { backup, reply } if !self.stopping => {
                self.replace_state(backup, reply)
            }
            Event::RaiseTerm { term } => self.raise_term(term),
            Event::SnapshotUnreadable { position } => self.lose_snapshot(position),
            Event::Read(_)
            | Event::Change { .. }
            | Event::Snapshot { .. }
            | Event::ResetTime { .. }
            | Event::ReplaceState { .. } => {}
        }
        self.settle();
    }

    /// Does all work that is due and appends the effects to `out`, in order.
    pub(crate) fn poll(&mut self, out: &mut Vec<Effect>) {
        if !self.failed {
            self.follow_replay();
            self.route_requests();
            self.propose_queued();
            self.start_change();
            self.ask_for_answers();
            self.ask_reads();
            self.drain();
            self.finish_sync();
            self.compact();
            self.read_back();
            self.drop_backups();
            self.answer_spread();
            self.serve_reads();
            self.maybe_capture();
            if self.status_changed {
                self.publish();
            }
        }
        self.pipeline.hand_over();
        out.append(&mut self.out);
        out.append(&mut self.for_store);
    }

    /// Takes every Ready that the engine has.
    fn drain(&mut self) {
        while !self.failed && self.raw.has_ready() {
            self.take_ready();
            self.settle();
        }
    }

    /// Takes every Ready as soon as the new entries fill a batch. So a backlog is written and sent
    /// in pieces: disk and network work at the same time, and the disk shows progress (R12).
    fn drain_much(&mut self) {
        if self.raw.raft.raft_log.unstable.entries_size as u64 >= self.limits.max_batch {
            self.settle();
            self.drain();
        }
    }

    fn on_tick(&mut self) {
        self.tick += 1;
        if self.may_tick() {
            self.raw.tick();
            self.settle();
        }
        // The engine's buffer of unstable entries never shrinks by itself.
        let unstable = &mut self.raw.raft.raft_log.unstable.entries;
        if unstable.is_empty() && unstable.capacity() > 1024 {
            unstable.shrink_to_fit();
        }
        self.proposals.sweep();
        self.replay.held.retain(|proposal| !proposal.reply.is_closed());
        self.reads.sweep();
        // A leader drops a ReadIndex round that arrives before its first commit. So late rounds are
        // repeated.
        let reads_late = self.reads.retry_late(self.tick);
        let changes_late = self.changes.sweep(self.tick, &self.reads.timeout);
        if reads_late || changes_late {
            self.reads.timeout.grow();
        }
        self.expire_transfer();
        self.begin_asked();
        self.forget_silent_leader();
        self.watch_transfers();
        self.unload();
        self.tend_members();
        self.watch_store();
        self.follow_weights();
        self.expire_vitals();
        self.watch_clocks();
        self.notice_progress();
    }

    /// Whether the engine may count this tick. A leader always ticks, so that check-quorum can
    /// depose it. Any other node does not tick, and so does not campaign, in these cases: its disk
    /// is stalled (R12); it is the only voter and has unsynced entries (H6b); a snapshot is not
    /// durable yet (R11); or the cluster has too few members for its first election.
    fn may_tick(&self) -> bool {
        let campaigns = matches!(self.role(), Role::PreCandidate | Role::Candidate);
        if zoo::has(Bug::CandidateWaits) && campaigns {
            return false;
        }
        let sole = self.raw.raft.prs().is_singleton() && self.pipeline.holds_writes();
        let hold = self.stalled()
            || sole
            || self.pipeline.holds_install()
            || self.awaits_members().is_some();
        self.is_leader() || !hold || zoo::has(Bug::TickAlways)
    }

    /// Whether the disk is stalled (R12): it has a pending write and has completed nothing for
    /// longer than a heartbeat interval; or each write takes that long, and the disk is so far
    /// behind that another leader would do better.
    fn stalled(&self) -> bool {
        let Limits { heartbeat_tick: each, election_tick, .. } = self.limits;
        let alone = || self.raw.raft.prs().is_singleton();
        self.pipeline.stalled_for(self.tick) > each
            || (self.pipeline.crawls(self.tick, 4 * election_tick, each) && !alone())
    }

    /// The size of the entries that the Store has not applied yet, in bytes (R19).
    pub(crate) fn apply_lag(&self) -> u64 {
        self.cache().bytes_between(self.store_applied, self.last_index())
    }

    /// Forwards queued requests to the leader if another node leads. Without a leader they stay queued.
    fn route_requests(&mut self) {
        if self.is_leader() || !(self.proposals.has_queued() || self.changes.has_queued()) {
            return;
        }
        let Some(leader) = self.leader() else { return };
        let proposals = self.proposals.send_away(self.protocol() >= envelope::V2);
        if !proposals.is_empty() {
            let work = Forward::Propose(proposals);
            self.out.push(Effect::Forward { leader: leader.clone(), work });
        }
        for (change, reply) in self.changes.take_queued() {
            let work = Forward::Change { change, reply };
            self.out.push(Effect::Forward { leader: leader.clone(), work });
        }
    }

    fn ask_reads(&mut self) {
        // H4: the engine drops a ReadIndex request that it cannot answer yet, so the node does not
        // ask before.
        let can = if self.is_leader() {
            self.raw.raft.commit_to_current_term()
        } else {
            self.raw.raft.leader_id != 0 && self.membership.is_some()
        };
        if !can {
            return;
        }
        while let Some(context) = self.reads.ask(self.tick) {
            if zoo::has(Bug::ReadUnconfirmed) && self.is_leader() {
                self.reads.answered(&context, self.raw.raft.raft_log.committed, self.tick);
                continue;
            }
            self.raw.read_index(context.encode().to_vec());
        }
    }

    fn serve_reads(&mut self) {
        let commit = self.raw.raft.raft_log.committed;
        let given = if zoo::has(Bug::ReadAtCommit) { commit } else { self.emitted };
        let reads = self.reads.take_ready(given);
        if !reads.is_empty() {
            self.fifo(Effect::Store(Job::Query(reads)));
        }
    }

    fn on_transfer(&mut self, to: Option<u64>, reply: crate::reply::Reply<()>) {
        let already = to.is_some() && self.leader().map(|l| l.id) == to;
        if already {
            reply.send(Ok(()));
        } else if self.is_leader() {
            self.transfer(to, reply);
        } else if let Some(leader) = self.leader() {
            self.out.push(Effect::Forward { leader, work: Forward::Transfer { to, reply } });
        } else {
            reply.send(Err(Error::NoLeader));
        }
    }

    /// Refuses new requests, and writes the commit index before the log is closed (R4).
    fn on_stop(&mut self) {
        self.stopping = true;
        self.proposals.abandon_all();
        self.replay.held.clear();
        self.changes.stop();
        self.reads.clear();
        self.refuse_snapshot("this node ends");
        let now = self.hard_state();
        if now != self.logged {
            self.persist_own(LogBatch { hard_state: Some(now), ..LogBatch::default() }, None);
        }
    }

    /// Reports a fatal error once. After that the node does nothing more.
    fn fail(&mut self, error: Error) {
        if !self.failed {
            self.failed = true;
            slog::error!(self.logger, "the node stops"; "reason" => %error);
            self.out.push(Effect::Fatal(error));
        }
    }

    /// Queues an effect for the Store, in order. If a membership record that must be durable first
    /// is not durable yet, the effect waits (R7).
    fn fifo(&mut self, effect: Effect) {
        let overtakes =
            zoo::has(Bug::ReadOvertakes) && matches!(effect, Effect::Store(Job::Query(_)));
        if self.gate > self.pipeline.durable() && !overtakes {
            self.held.push(effect);
        } else {
            self.for_store.push(effect);
        }
    }

    fn cache(&self) -> &LogCache {
        self.raw.store()
    }

    fn last_index(&self) -> Index {
        self.raw.raft.raft_log.last_index()
    }

    fn hard_state(&self) -> HardState {
        let hs = self.raw.raft.hard_state();
        HardState { term: hs.term, vote: hs.vote, commit: hs.commit }
    }
}
