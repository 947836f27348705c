//! Takes Readys from the engine, and continues when their batches are durable.

use bytes::Bytes;
use raft_rs::eraftpb;

use super::Node;
use super::effect::{Committed, Effect, Job};
use super::envelope::{self, Envelope};
use super::event::Applied;
use super::pipeline::{Pending, Released};
use crate::error::{Error, StorageError};
use crate::log::cache::ENTRY_OVERHEAD;
use crate::log::{LogBatch, SnapshotRecord};
use crate::pb;
use crate::protocol::{OLDEST, of_entry};
use crate::types::sessions::{self, Sessions};
use crate::types::{
    BackupId, Entry, EntryKind, HardState, Index, Message, NodeId, Position, RaftId, SnapshotMeta,
};
use crate::zoo::{self, Bug};

/// What a committed entry has brought.
#[derive(Default)]
struct Folded {
    /// Whether the membership changed.
    changed: bool,
    commands: Bytes,
    notes: pb::Notes,
    backup: Option<BackupId>,
    /// The entry has no commands, and its caller waits for the commit.
    is_order: bool,
}

impl Node {
    /// Takes one Ready, in this order:
    /// 1. The engine's storage gets the snapshot and the entries (R9: only between calls of the engine).
    /// 2. The engine advances without waiting for the disk.
    /// 3. Committed entries are handled: membership changes go to the engine first (R6), commands to the
    ///    Store.
    /// 4. The leader's messages leave, unless the term or the vote is not durable yet (R2, H6).
    /// 5. The batch goes to the disk. All other messages wait for it.
    pub(super) fn take_ready(&mut self) {
        if zoo::has(Bug::CommitAhead) {
            let hard_state = Some(self.hard_state());
            self.persist_own(LogBatch { hard_state, ..LogBatch::default() }, None);
        }
        let mut rd = self.raw.ready();
        let (number, ready) = (self.pipeline.next_number(), rd.number());
        let mut batch = LogBatch::default();
        let mut install = None;
        if !rd.snapshot().is_empty() {
            install = self.take_incoming(rd.snapshot());
            let Some((meta, sessions)) = &install else {
                return self.fail(internal("a snapshot appeared that nobody sent"));
            };
            fold_snapshot(&mut batch, meta, sessions);
            self.raw.mut_store().reset(meta.position);
            self.raw.mut_store().set_snapshot(meta.clone());
        }
        let entries = rd.take_entries();
        let overwrites = || entries.first().is_some_and(|e| e.index <= self.cache().last());
        if zoo::has(Bug::OverwriteMeansDropped) && overwrites() {
            self.proposals.decide(0, Index::MAX);
        }
        batch.entries = entries.iter().map(Entry::from).collect();
        self.raw.mut_store().append(entries);
        let leader_messages = rd.take_messages();
        let persisted_messages = rd.take_persisted_messages();
        let committed = rd.take_committed_entries();
        let answers = rd.take_read_states();
        self.raw.advance_append_async(rd);
        if zoo::has(Bug::CountUnsynced) {
            self.raw.on_persist_ready(ready);
        }

        let install = install.map(|(meta, sessions)| {
            self.adopt_snapshot(&meta, sessions, number);
            meta
        });
        self.emit(committed, number, &mut batch);
        for answer in answers {
            if let Some(context) = super::context::ReadContext::decode(&answer.request_ctx) {
                self.reads.answered(&context, answer.index, self.tick);
                self.answers_confirmed(&context);
            }
        }
        let vote = self.log_hard_state(&mut batch) || install.is_some();
        let mut messages = wrap(persisted_messages);
        if (vote || self.pipeline.holds_vote()) && !zoo::has(Bug::NewTermAtOnce) {
            messages.extend(wrap(leader_messages));
        } else {
            self.route(wrap(leader_messages));
        }
        self.persist(
            batch,
            Pending {
                number,
                ready,
                writes: false,
                first: None,
                vote,
                tick: self.tick,
                behind: 0,
                bytes: 0,
                messages,
                install,
                built: None,
            },
        );
    }

    /// Adds the hard state to a batch if it must be written. A new term or vote is always written;
    /// a new commit index only if the batch writes something else as well (R4). Returns whether the
    /// term or the vote has changed.
    fn log_hard_state(&mut self, batch: &mut LogBatch) -> bool {
        let now = self.hard_state();
        let vote = (now.term, now.vote) != (self.logged.term, self.logged.vote);
        if vote || (!batch.is_empty() && now != self.logged) {
            batch.hard_state = Some(now);
            self.logged = now;
        }
        vote
    }

    /// Queues a batch for the disk and sends the messages that need not wait for it.
    fn persist(&mut self, batch: LogBatch, mut pending: Pending) {
        pending.writes = !batch.is_empty();
        let entry = batch.entries.first().map(|e| e.index);
        pending.first = if batch.reset.is_some() { Some(0) } else { entry };
        pending.bytes = batch.entries.iter().map(|e| e.data.len() as u64 + ENTRY_OVERHEAD).sum();
        let number = pending.number;
        let released = self.pipeline.push(pending);
        self.release(released);
        if !batch.is_empty() {
            self.tell_log_version();
            self.out.push(Effect::Persist { number, batch });
        }
    }

    /// Queues a batch that does not come from a Ready. Returns its number.
    pub(super) fn persist_own(&mut self, mut batch: LogBatch, built: Option<SnapshotMeta>) -> u64 {
        // H6: this batch may write a new term before the node has taken the Ready that belongs to it.
        let now = self.hard_state();
        let vote = (now.term, now.vote) != (self.logged.term, self.logged.vote);
        if batch.hard_state.is_none() {
            self.log_hard_state(&mut batch);
        }
        self.logged = batch.hard_state.unwrap_or(self.logged);
        let number = self.pipeline.next_number();
        let tick = self.tick;
        self.persist(
            batch,
            Pending {
                number,
                ready: 0,
                writes: true,
                first: None,
                vote,
                tick,
                behind: 0,
                bytes: 0,
                messages: Vec::new(),
                install: None,
                built,
            },
        );
        number
    }

    /// The disk reports every batch up to this number as durable.
    pub(super) fn on_persisted(&mut self, number: u64) {
        let told = self.leads_openly();
        let released = self.pipeline.persisted(number, self.tick);
        self.release(released);
        self.status_changed |= told != self.leads_openly();
    }

    /// Does everything that waited for durability. The engine is told before any message leaves.
    fn release(&mut self, released: Released) {
        if released.ready > 0 {
            let installed = released.install.as_ref().map_or(0, |m| m.position.index);
            self.engine_persisted(released.ready, installed);
        }
        if let Some(meta) = released.install {
            // R11: this must happen in the same turn, or the engine panics at the next campaign.
            self.raw.advance_apply_to(meta.position.index);
        }
        if let Some(meta) = released.built {
            self.snapshot_recorded(meta);
        }
        if self.gate <= self.pipeline.durable() {
            self.for_store.append(&mut self.held);
        }
        self.route(released.messages);
    }

    /// Tells the engine what is durable. The engine knows an entry by its index and term. If an
    /// entry is written, replaced, and written again, the engine takes it for durable after the
    /// first write, although the disk will still drop it and write it again (H16). So only entries
    /// before the first one that a pending write touches count as durable.
    fn engine_persisted(&mut self, ready: u64, installed: Index) {
        let before = self.raw.raft.raft_log.persisted.max(installed);
        self.raw.on_persist_ready(ready);
        if let Some(first) = self.pipeline.first_unsynced() {
            let log = &mut self.raw.raft.raft_log;
            log.persisted = log.persisted.min(before.max(first.saturating_sub(1)));
        }
    }

    /// Sends messages. Snapshots go on a stream of their own. A leader whose disk is stalled sends
    /// no appends, heartbeats or snapshots (R12).
    fn route(&mut self, mut messages: Vec<Message>) {
        use eraftpb::MessageType as T;
        if messages.is_empty() {
            return;
        }
        let silent = self.is_leader() && self.stalled() && !zoo::has(Bug::SendWhileStalled);
        messages.retain_mut(|message| {
            self.add_aside(message);
            self.add_vitals(message);
            match message.inner.get_msg_type() {
                T::MsgAppend | T::MsgHeartbeat | T::MsgSnapshot if silent => false,
                T::MsgAppend if self.holds_back(message.to()) => false,
                T::MsgAppend => {
                    self.thin_out_probe(message);
                    true
                }
                T::MsgSnapshot => {
                    self.send_snapshot(message.clone());
                    false
                }
                // All other types are small protocol messages.
                _ => true,
            }
        });
        if !messages.is_empty() {
            self.out.push(Effect::Send(messages));
        }
    }

    /// Handles committed entries in order: applies membership changes and queues commands for the Store.
    fn emit(&mut self, committed: Vec<eraftpb::Entry>, number: u64, batch: &mut LogBatch) {
        let Some(last) = committed.last().map(|e| e.index) else { return };
        let mut items = Vec::with_capacity(committed.len());
        for entry in committed {
            let entry = Entry::from(&entry);
            let position = Position { index: entry.index, term: entry.term };
            let proposals = self.proposals.decide(position.term, position.index);
            let known = self.membership.as_ref().map_or(0, |m| m.index);
            let folded = match self.fold_entry(&entry, known) {
                Ok(folded) => folded,
                Err(error) => return self.fail(error),
            };
            let Folded { changed, commands, notes, backup, is_order } = folded;
            let (data, mut replies) = self.judge_commands(commands, &notes, proposals);
            let time = self.pass_entry(&entry, &notes, &data);
            if changed {
                // R7: the Store gets this index only after the membership record is durable.
                self.queue_apply(std::mem::take(&mut items));
                if !zoo::has(Bug::TellStoreFirst) {
                    self.gate = number;
                }
                if !zoo::has(Bug::MembershipUnrecorded) {
                    batch.membership = self.membership.as_ref().map(|m| self.record(m));
                }
                if backup.is_none() {
                    self.log_members(position);
                }
                self.membership_changed();
            }
            // An address does not affect votes, so an address change need not wait until others know of it.
            let votes = entry.kind != EntryKind::Normal;
            let late = self.tick + if votes { self.limits.election_tick } else { 0 };
            let members = self.membership.as_ref().filter(|_| changed);
            self.changes.decide(position, members, number, late);
            let Position { index, term } = position;
            if let Some(reply) = replies.pop_if(|_| is_order) {
                reply.send(Ok(Applied { index, data: Vec::new() }));
            }
            if index <= self.store_floor && !zoo::has(Bug::ApplyAgain) {
                continue;
            }
            let skipped = zoo::has(Bug::BackupNotReplayed) && !changed;
            match backup.filter(|backup| backup.names_a_file() && !skipped) {
                Some(backup) => {
                    self.queue_apply(std::mem::take(&mut items));
                    self.fifo(Effect::Store(Job::Replace { index, backup }));
                }
                None => {
                    let protocol = if data.is_empty() { OLDEST } else { of_entry(&entry.data) };
                    items.push(Committed { index, term, time, protocol, data, replies });
                }
            }
        }
        let given = if zoo::has(Bug::CountUncommitted) { self.last_index() } else { last };
        self.emitted = self.emitted.max(given);
        self.queue_apply(items);
        self.raw.advance_apply_to(last);
    }

    /// Handles one committed entry.
    fn fold_entry(&mut self, entry: &Entry, known: Index) -> Result<Folded, Error> {
        let is_new = entry.index > known || zoo::has(Bug::ChangeTwice);
        let members = |changed| Ok(Folded { changed, ..Folded::default() });
        match entry.kind {
            EntryKind::ConfChangeV2 | EntryKind::ConfChange => {
                members(is_new && self.apply_conf_change(entry))
            }
            EntryKind::Normal => match envelope::read(&entry.data, self.limits.speaks) {
                Ok(Envelope::Empty) => members(false),
                Ok(Envelope::Commands(commands, notes)) => {
                    self.check_program(notes.program)?;
                    Ok(Folded { commands, notes, ..Folded::default() })
                }
                Ok(Envelope::Membership(body)) => {
                    members(is_new && self.apply_address_change(&body, entry.index))
                }
                Ok(Envelope::Raise(version)) => {
                    members(is_new && self.apply_raise(version, entry.index))
                }
                Ok(Envelope::Replace(backup)) => {
                    let changed = self.apply_replacement(entry.index, backup);
                    Ok(Folded {
                        changed,
                        backup: Some(backup),
                        is_order: true,
                        ..Folded::default()
                    })
                }
                Ok(Envelope::Time(millis)) => {
                    self.once.set_time(millis);
                    Ok(Folded { is_order: true, ..Folded::default() })
                }
                Err(reason) => Err(Error::StoreFailed {
                    index: entry.index,
                    reason,
                    remedy: "Nothing is lost: its data directory stays",
                }),
            },
        }
    }

    fn log_members(&self, at: Position) {
        let Some(m) = &self.membership else { return };
        // The log names members by node id, because operators do not know raft ids.
        let nodes = |ids: &[RaftId]| {
            let mut nodes: Vec<NodeId> = ids.iter().map(|id| self.node_of(*id)).collect();
            nodes.sort_unstable();
            nodes
        };
        slog::info!(self.logger, "membership changed"; "index" => at.index,
            "voters" => ?nodes(&m.conf_state.voters), "learners" => ?nodes(&m.conf_state.learners));
    }

    fn membership_changed(&mut self) {
        let Some(m) = self.membership.clone() else { return };
        // Peers learn the new membership only after it is durable here: a removed node may stop as
        // soon as they know.
        if zoo::has(Bug::TellPeersFirst) {
            self.out.push(Effect::SetPeers(m));
        } else {
            self.fifo(Effect::SetPeers(m));
        }
        self.status_changed = true;
    }

    fn queue_apply(&mut self, items: Vec<Committed>) {
        if !items.is_empty() {
            self.fifo(Effect::Store(Job::Apply(items)));
        }
    }

    fn take_incoming(&mut self, snapshot: &eraftpb::Snapshot) -> Option<(SnapshotMeta, Sessions)> {
        let index = snapshot.get_metadata().index;
        self.incoming.take().filter(|(m, _)| m.position.index == index)
    }

    /// Replaces everything up to the snapshot's index by the snapshot. The Store restores it once
    /// its record is durable, before any later entry or read.
    fn adopt_snapshot(&mut self, meta: &SnapshotMeta, sessions: Sessions, number: u64) {
        if let Err(error) = self.check_program(sessions.program()) {
            return self.fail(error);
        }
        let index = meta.position.index;
        self.gate = if zoo::has(Bug::RestoreUnrecorded) { 0 } else { number };
        self.fifo(Effect::Store(Job::Install { meta: meta.clone() }));
        slog::info!(self.logger, "installing snapshot"; "index" => index, "bytes" => meta.size);
        self.installing = Some(index);
        if !zoo::has(Bug::InstallUncounted) {
            self.emitted = index;
        }
        self.store_floor = index;
        self.snapshots.resume(meta);
        self.adopt_sessions(meta, sessions);
        self.proposals.covered(meta.position, self.once.sessions());
        self.changes.covered(meta.position, &meta.membership);
        self.membership = Some(meta.membership.clone());
        self.fifo(Effect::SetPeers(meta.membership.clone()));
        self.status_changed = true;
    }

    /// The Store has restored a snapshot. Records that, so that a restart does not restore it again.
    pub(super) fn on_installed(&mut self, index: Index) {
        self.store_applied = self.store_applied.max(index);
        if self.installing != Some(index) {
            return;
        }
        self.installing = None;
        let position = self.cache().snapshot_meta().map(|m| m.position);
        if let Some(position) = position.filter(|p| p.index == index) {
            let record = SnapshotRecord { position, installing: false };
            self.persist_own(LogBatch { snapshot: Some(record), ..LogBatch::default() }, None);
            // If the log begins before this snapshot, it is not compacted: should this snapshot be
            // damaged, an older one and the log can replace it.
            if self.cache().compacted() == position {
                self.out.push(Effect::Compact { through: position, keep_snapshot: index });
            }
        }
    }
}

fn fold_snapshot(batch: &mut LogBatch, meta: &SnapshotMeta, sessions: &Sessions) {
    batch.reset = Some(meta.position);
    let known = [(meta.position.index, sessions)];
    batch.membership = Some(sessions::record(&meta.membership, known));
    batch.snapshot = Some(SnapshotRecord { position: meta.position, installing: true });
}

fn wrap(messages: Vec<eraftpb::Message>) -> Vec<Message> {
    messages.into_iter().map(Message::new).collect()
}

fn internal(reason: &str) -> Error {
    Error::Internal { part: "node", reason: reason.to_owned() }
}

/// Checks that a loaded hard state and log fit together.
pub(super) fn check_loaded(hs: &HardState, last: Position, commit: Index) -> Result<(), Error> {
    if commit > last.index {
        return Err(Error::Storage(StorageError::Contract(format!(
            "the log ends at index {}, but index {commit} is known to be committed: the log is \
             behind the state. Restore the whole data directory from one moment, or remove this \
             node from the cluster and let it join again empty",
            last.index
        ))));
    }
    if last.term > hs.term {
        return Err(Error::Storage(StorageError::Contract(format!(
            "the log holds term {}, but the recorded term is {}: the data directory is damaged. \
             Remove this node from the cluster and let it join again empty",
            last.term, hs.term
        ))));
    }
    Ok(())
}
