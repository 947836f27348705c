//! Keeps a long log out of memory while a large state is written, sent and restored (R28).
//!
//! A node whose Store syncs *unloads* old entries. A leader reads them back from its log for a peer that needs them.
//! Invariants:
//! - Only entries that are durable here and were given to the Store are unloaded.
//! - The node waits for one read at a time. A peer gets the next one when it has acknowledged most of the last.
//! - If an entry is damaged, or reads fail or hang for a while, the peer gets a newer snapshot. The node goes on.

use std::time::Duration;

use raft_rs::ProgressState;

use super::Node;
use super::effect::Effect;
use crate::types::{Entry, Index, RaftId};
use crate::zoo::{self, Bug};

/// How long reads may fail or hang.
const PATIENCE: Duration = Duration::from_secs(10);

/// See the module documentation.
#[derive(Debug, Default)]
pub(super) struct Unloading {
    /// So many bytes of applied entries stay in memory. None: all, because the log cannot read them back.
    window: Option<u64>,
    reading: Option<Reading>,
}

/// A read that has not succeeded yet.
#[derive(Debug)]
struct Reading {
    peer: RaftId,
    from: Index,
    /// The tick of the first try.
    since: u64,
    /// Why the last try has failed. None: it runs.
    failure: Option<String>,
}

impl Node {
    /// If the log can read entries back: how many bytes of them stay in memory.
    pub(crate) fn with_window(mut self, window: Option<u64>) -> Self {
        self.unloading.window = window;
        self
    }

    /// None: this node unloads nothing.
    pub(super) fn window(&self) -> Option<u64> {
        self.unloading.window.filter(|_| self.may_sync())
    }

    /// Called on each tick: frees old entries, and those that were read back and have served.
    pub(super) fn unload(&mut self) {
        self.watch_read();
        if let Some(window) = self.window() {
            let log = &self.raw.raft.raft_log;
            let through = if zoo::has(Bug::UnloadUnapplied) {
                log.persisted
            } else {
                log.persisted.min(log.applied)
            };
            self.raw.mut_store().unload(through, window);
        }
        for (peer, last) in self.cache().reloaded() {
            let lacks = self.raw.raft.prs().get(peer).is_some_and(|p| p.matched < last);
            if !(lacks && self.is_leader() && self.is_heard(peer)) {
                self.raw.mut_store().release(peer);
            }
        }
    }

    /// Orders a read for a peer whose next entry is unloaded. Until then the engine sends it empty appends, by which
    /// it also finds out what the peer has lost.
    pub(super) fn read_back(&mut self) {
        let cache = self.cache();
        if !self.is_leader() || cache.unloaded_through() <= cache.gone_through() {
            return;
        }
        for at in 0..self.membership.as_ref().map_or(0, |m| m.members.len()) {
            if let Some(member) = self.membership.as_ref().and_then(|m| m.members.get(at)) {
                self.read_back_for(member.raft_id);
            }
        }
    }

    fn read_back_for(&mut self, peer: RaftId) {
        let Some(p) = self.raw.raft.prs().get(peer) else { return };
        let (from, probes) = (p.next_idx, p.state == ProgressState::Probe);
        if p.state == ProgressState::Snapshot || !self.cache().must_read(from) {
            return;
        }
        let in_flight = if probes { 0 } else { self.cache().bytes_between(p.matched, from - 1) };
        let has_room = Some(in_flight * 4) <= self.unloading.window;
        if has_room
            && self.unloading.reading.is_none()
            && self.is_heard(peer)
            && !self.holds_back(peer)
        {
            self.unloading.reading = Some(Reading { peer, from, since: self.tick, failure: None });
            self.out.push(Effect::ReadLog { from });
        }
        // The engine pauses a probe only after it has sent entries.
        if probes && let Some(p) = self.raw.raft.mut_prs().get_mut(peer) {
            p.pause();
        }
    }

    /// Repeats a read that has failed, because the cause may pass, as a lack of file descriptors does.
    fn watch_read(&mut self) {
        let Some(mut reading) = self.unloading.reading.take() else { return };
        let (from, failure) = (reading.from, reading.failure.take());
        if !self.is_leader() || !self.cache().must_read(from) || !self.is_heard(reading.peer) {
            return;
        }
        if self.time_since(reading.since) > PATIENCE {
            return self.give_up_read(&reading, failure.as_deref().unwrap_or("the read hangs"));
        }
        self.out.extend(failure.map(|_| Effect::ReadLog { from }));
        self.unloading.reading = Some(reading);
    }

    pub(super) fn on_log_read(&mut self, from: Index, read: Result<Vec<Entry>, String>) {
        let Some(reading) = self.unloading.reading.take_if(|r| r.from == from) else { return };
        if !self.is_leader() || !self.cache().must_read(from) {
            return;
        }
        let (peer, emitted) = (reading.peer, self.emitted);
        match read.map(|entries| self.raw.mut_store().reload(peer, from, entries, emitted)) {
            Ok(true) => {
                let Some(progress) = self.raw.raft.mut_prs().get_mut(peer) else { return };
                progress.resume();
                self.raw.raft.send_append(peer);
            }
            Ok(false) => self.give_up_read(&reading, "the entry is damaged or missing"),
            Err(reason) => {
                self.unloading.reading = Some(Reading { failure: Some(reason), ..reading })
            }
        }
    }

    fn give_up_read(&mut self, reading: &Reading, reason: &str) {
        slog::warn!(self.logger, "entries of the log cannot be read back, so a peer gets a snapshot: check the disk";
            "peer" => self.node_of(reading.peer), "index" => reading.from, "reason" => reason);
        self.raw.mut_store().lose_unloaded();
    }
}
