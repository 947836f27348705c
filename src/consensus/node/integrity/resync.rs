//! Replaces the state of this replica by a snapshot of another member, while it keeps replicating
//! the log (R34).
//!
//! The engine takes no part, so a resync drops no entry, and the source need not lead. Only the
//! jobs for the Store are paused. `admin::resync` moves the bytes, and drives these steps:
//! 1. [`Step::Pause`]: the Store gets no further job.
//! 2. [`Step::Advance`], on the leader: the log grows beyond the index of the pause.
//! 3. [`Step::Sessions`], on the source, which has taken a snapshot above that index.
//! 4. [`Step::Install`]: once the snapshot's entry is committed here, the log records the snapshot
//!    as being installed and is compacted through it. The Store restores it, and continues with the
//!    paused jobs above it.
//!
//! Invariants:
//! - The snapshot lies above everything that the Store was given. So the applied index never goes
//!   back, and a durable Store that loses the restore in a crash is behind its log and restores
//!   again. No local snapshot has the same file name either.
//! - The log begins at the snapshot before the installation is recorded as finished. So no older
//!   local snapshot fits the log any more, neither as a fallback nor for a peer.
//! - A pause ends as soon as it would hold up the cluster.

use crate::base::zoo::{self, Bug};
use crate::call::reply::Reply;
use crate::consensus::node::core::Core;
use crate::consensus::node::effect::{Effect, Job};
use crate::consensus::node::event::ResyncStep as Step;
use crate::consensus::node::flow::backpressure;
use crate::consensus::node::snapshots::Snapshots;
use crate::error::{Error, Result};
use crate::status::comparison::Difference;
use crate::storage::log::{LogBatch, SnapshotRecord};
use crate::types::sessions::Sessions;
use crate::types::{Index, NodeId, SnapshotMeta};

/// A pause ends if the log neither reaches the received snapshot nor grows for this many election
/// timeouts.
const STALL_TIMEOUTS: u64 = 10;

/// The resync of this node, if one is in progress.
#[derive(Debug, Default)]
pub(in crate::consensus::node) struct Resync(Option<Pause>);

#[derive(Debug)]
struct Pause {
    /// The secret with which this node downloads the snapshot.
    ticket: u64,
    /// The Store has been given no entry above this index.
    index: Index,
    /// Answered when the installation is irrevocable, or the pause ends without one. The pause also
    /// ends if the caller goes away.
    outcome: Reply<()>,
    /// The jobs that are kept from the Store, in order.
    jobs: Vec<Effect>,
    /// The snapshot, once its file is durable here, with its sessions and its source.
    received: Option<(SnapshotMeta, Sessions, NodeId)>,
    /// The last tick at which the resync or the log made progress.
    progress_tick: u64,
    /// The emitted index when the log last made progress.
    progress_index: Index,
}

impl Resync {
    pub(super) fn handle(&mut self, core: &mut Core, step: Step) {
        match step {
            Step::Advance { above, reply } => reply.send(advance(core, above)),
            Step::Sessions { index, reply } => reply.send(sessions_at(core, index)),
            Step::Pause { reply, .. } if self.0.is_some() => {
                reply.send(Err(Error::not_ready("another resync of that node is in progress")));
            }
            Step::Pause { ticket, outcome, reply } => {
                let index = core.store.emitted.max(core.store.floor);
                self.0 = Some(Pause {
                    ticket,
                    index,
                    outcome,
                    jobs: Vec::new(),
                    received: None,
                    progress_tick: core.tick,
                    progress_index: index,
                });
                reply.send(Ok(index));
            }
            Step::Confirm { ticket, reply } => {
                let known = self.with_ticket(ticket).map(drop);
                reply.send(known.ok_or_else(|| Error::not_ready("that node expects no snapshot")));
            }
            Step::Name { source, target } => core.name_source(source, target),
            #[cfg(feature = "groups")]
            Step::Release { replica } => core.soundness.released = replica,
            Step::Install { ticket, meta, sessions, source } => {
                let Some(pause) = self.with_ticket(ticket) else { return };
                pause.received = Some((*meta, *sessions, source));
                pause.progress_tick = core.tick;
            }
        }
    }

    fn with_ticket(&mut self, ticket: u64) -> Option<&mut Pause> {
        self.0.as_mut().filter(|pause| pause.ticket == ticket)
    }

    /// Takes the jobs of this poll away from the Store, and ends the pause if that is due. It must
    /// run after the last job of the poll was queued, and while the engine has no Ready (H8).
    pub(in crate::consensus::node) fn poll(&mut self, core: &mut Core, snapshots: &mut Snapshots) {
        let Some(mut pause) = self.0.take() else { return };
        let is_job = |effect: &mut Effect| matches!(effect, Effect::Store(_));
        pause.jobs.extend(core.store.released.extract_if(.., is_job));
        if core.store.emitted > pause.progress_index {
            pause.progress_tick = core.tick;
            pause.progress_index = core.store.emitted;
        }

        if let Err(error) = pause.check(core, snapshots) {
            slog::info!(core.logger, "a resync is abandoned, and the Store continues";
                "reason" => %error);
            if !zoo::has(Bug::ResyncDropsJobs) {
                core.store.released.append(&mut pause.jobs);
            }
            pause.outcome.send(Err(error));
        } else if let Some((meta, sessions, source)) =
            pause.received.take_if(|(meta, ..)| meta.position.index <= core.store.emitted)
        {
            core.soundness.replaced = (meta.position.index, source);
            install(core, snapshots, meta, sessions, pause.jobs);
            pause.outcome.send(Ok(()));
        } else {
            self.0 = Some(pause);
        }
        core.store.is_paused = self.0.is_some();
    }
}

impl Pause {
    /// Fails if the pause must end without an installation.
    fn check(&self, core: &Core, snapshots: &Snapshots) -> Result<()> {
        if core.stopping {
            return Err(Error::ShuttingDown);
        }
        if self.outcome.is_closed() {
            return Err(Error::not_ready("the download has failed or was cancelled"));
        }
        // A leader replies to a command only after its own Store has applied it (R3).
        if core.is_leader() {
            return Err(Error::not_ready("that node has become the leader"));
        }
        if core.store.installing.is_some() || snapshots.received_percent().is_some() {
            return Err(Error::not_ready("that node is catching up from a snapshot"));
        }
        // Beyond this limit the node would drop appends, although a quorum may need it (R19).
        let bound = core.config.max_apply_lag;
        if core.bytes_emitted_after(core.store.applied) > bound {
            let what = "the log that was written during the transfer (Config::max_apply_lag)";
            return Err(Error::Overloaded { what, bound });
        }

        let Some((meta, sessions, _)) = &self.received else { return Ok(()) };
        let index = meta.position.index;
        if index <= self.index {
            return Err(Error::not_ready("the snapshot of the source is too old"));
        }
        if index > core.store.emitted {
            let deadline = self.progress_tick + STALL_TIMEOUTS * core.limits.election_tick;
            if core.tick > deadline {
                return Err(Error::not_ready("the log of that node does not reach the snapshot"));
            }
            return Ok(());
        }

        let cluster = core.identity.cluster.map(|(cluster, _)| cluster);
        // Sessions that hold data never become blank again (R23).
        let lacks_sessions =
            sessions.is_blank() && !matches!(core.sessions.at_snapshot(index), Ok(None));
        if core.cache().term_at(index) != Some(meta.position.term)
            || cluster != Some(meta.membership.cluster_id)
            || lacks_sessions
        {
            return Err(Error::not_ready("the snapshot of the source does not belong to this log"));
        }
        Ok(())
    }
}

/// The members whose state may replace that of `node`, the best one first.
///
/// # Errors
/// `Invalid` if the replicas differ and no quorum agrees.
pub(crate) fn sources(
    difference: Option<&Difference>,
    node: NodeId,
    leader: NodeId,
) -> Result<Vec<NodeId>> {
    let mut sources = match difference {
        None => vec![leader],
        Some(difference) if difference.majority.is_empty() => {
            return Err(Error::Invalid(format!(
                "{difference}. Decide which member has the right state, and name it as the source \
                 with Mailbox::resync_from, or raftctl resync --from"
            )));
        }
        Some(difference) => difference.majority.clone(),
    };
    // A leader of 0 means that none is known.
    sources.retain(|source| *source != node && *source != 0);
    // The leader comes last, because its snapshot may need a transfer (R41).
    sources.sort_by_key(|source| *source == leader);
    Ok(sources)
}

/// On a leader, returns an index of its log that is higher than `above`. If the log ends at
/// `above`, this appends an empty entry, so that the source can take a snapshot above the pause.
fn advance(core: &mut Core, above: Index) -> Result<Index> {
    // `above` is committed, so a leader whose log is shorter has been deposed.
    if !core.is_leader() || core.stopping || core.last_index() < above {
        return Err(Error::NoLeader);
    }
    if core.last_index() == above {
        if core.disk.refuses_commands() {
            return Err(Error::not_ready("the disk of the leader is nearly full: free some space"));
        }
        core.propose_data(bytes::Bytes::new())?;
    }
    Ok(core.last_index())
}

/// On the source, the sessions that belong to its snapshot at `index` (R23).
fn sessions_at(core: &Core, index: Index) -> Result<Sessions> {
    match core.sessions.at_snapshot(index) {
        Ok(sessions) if index >= core.compacted() => Ok(*sessions.unwrap_or_default()),
        Ok(_) | Err(_) => Err(Error::not_ready("the source has already replaced its snapshot")),
    }
}

/// Makes a snapshot whose entry is committed the start of the log. The Store restores it once that
/// is recorded (R11), in place of the paused `jobs` that it covers.
fn install(
    core: &mut Core,
    snapshots: &mut Snapshots,
    meta: SnapshotMeta,
    sessions: Sessions,
    mut jobs: Vec<Effect>,
) {
    let position = meta.position;
    let index = position.index;
    slog::info!(core.logger, "installing the snapshot of a resync"; "index" => index,
        "bytes" => meta.size);

    core.sessions.insert(index, sessions);
    let snapshot = Some(SnapshotRecord { position, installing: true });
    core.store.apply_barrier = compact(core, index, LogBatch { snapshot, ..LogBatch::default() });
    snapshots.set_newest(&meta);
    core.raw.mut_store().set_snapshot(meta.clone());

    // The install goes right behind the jobs that the snapshot covers. All jobs are held until the
    // batch `apply_barrier`, which records the snapshot, is durable.
    jobs.append(&mut core.store.held);
    let at = if zoo::has(Bug::ResyncCoversLater) { jobs.len() } else { split(&mut jobs, index) };
    jobs.insert(at, Effect::Store(Job::Install { meta: Box::new(meta) }));
    core.store.held = jobs;
    core.store.installing = Some(index);
    core.status_changed = true;
}

/// Returns the position in `jobs` right behind the entry at `index`. Splits its job if necessary.
fn split(jobs: &mut Vec<Effect>, index: Index) -> usize {
    let is_covered = |effect: &Effect| match effect {
        Effect::Store(Job::Apply(entries)) => entries.first().is_some_and(|e| e.index <= index),
        Effect::Store(Job::Replace { index: at, .. }) => *at <= index,
        _ => false,
    };
    let Some(last) = jobs.iter().rposition(is_covered) else { return 0 };

    if let Some(Effect::Store(Job::Apply(entries))) = jobs.get_mut(last) {
        let later = entries.split_off(entries.partition_point(|entry| entry.index <= index));
        if !later.is_empty() {
            jobs.insert(last + 1, Effect::Store(Job::Apply(later)));
        }
    }
    last + 1
}

/// At startup, compacts the log through a snapshot that is being installed. A crash may have come
/// between its record and the compaction.
pub(in crate::consensus::node) fn finish_compaction(core: &mut Core, index: Index) {
    if !core.failed && core.compacted() < index {
        compact(core, index, LogBatch::default());
    }
}

/// Writes `batch`, then compacts the log through `index`. Returns the number of the batch.
fn compact(core: &mut Core, index: Index, mut batch: LogBatch) -> u64 {
    // A crash may leave either start of the log, so the sessions of both are recorded (R23).
    let starts = [core.compacted(), index];
    batch.membership = core.record(&starts);
    let number = core.persist(batch, None);

    backpressure::count_compaction(core, index);
    let through = core.raw.mut_store().compact(index);
    core.sessions.forget_below(index);
    // `keep_snapshot: 0` deletes no file: older snapshots are needed until the batch is durable.
    // The end of the installation deletes them.
    core.out.push(Effect::Compact { through, keep_snapshot: 0 });
    number
}
