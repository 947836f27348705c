//! Drops old log entries from memory, and reads them back from disk for a peer that lags (R28).
//!
//! The engine reads entries from `LogCache`, a copy of the log in memory, which would otherwise
//! grow until the next compaction. An *evicted* entry is still in the log on disk, and the cache
//! keeps only its term and size. The cache calls that *unloaded*. The *window* is how many bytes of
//! applied entries may stay in memory. It is None if the log cannot read entries back, and then
//! nothing is evicted.
//!
//! `Node` calls `tick` and `poll`. If a peer needs an evicted entry, a leader takes these steps:
//! 1. `read_back_for` emits `Effect::ReadLog`.
//! 2. `on_log_read` puts the entries into the cache for that peer, and lets the engine send them.
//! 3. `tick` frees them once the peer has acknowledged them.
//!
//! Invariants:
//! - Only entries that are durable here and were queued for the Store are evicted.
//! - At most one read is outstanding. A peer gets the next one once it has acknowledged most of the
//!   previous one.
//! - If an entry is corrupt, or reads keep failing or hang, the peer gets a newer snapshot instead,
//!   and this node keeps running.

use std::time::Duration;

use raft_rs::ProgressState;

use super::pins;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::effect::Effect;
use crate::types::{Entry, Index, RaftId};

/// How long reading entries back from disk may keep failing or hang before the peer that needs them
/// gets a snapshot instead.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Only the entries that a peer of this leader lacks may fill the whole window. Of the entries that
/// no peer lacks, and on a follower, `1 / SPARE_SHARE` of the window stays in memory. With those, a
/// follower that becomes leader rarely has to read its disk.
const SPARE_SHARE: u64 = 4;

/// Between ticks, entries are evicted whenever the log has grown by this many bytes. Evicting only
/// on ticks would be too late, because a fast disk can write several windows in one tick.
const STEP: u64 = 1 << 20;

/// When entries are evicted next, and the outstanding read of evicted entries.
#[derive(Debug, Default)]
pub(in crate::consensus::node) struct LogEviction {
    /// `LogCache::total_bytes` at the last eviction.
    evicted_at: u64,
    reading: Option<Reading>,
}

/// A read of evicted entries for a peer, from this index on.
#[derive(Debug)]
struct Reading {
    peer: RaftId,
    from: Index,
    /// The tick of the first attempt to read the entries.
    since: u64,
    /// Why the last attempt failed. None while it is running.
    failure: Option<String>,
}

impl LogEviction {
    /// Evicts old entries, and those that were read back for a peer that no longer needs them.
    pub(in crate::consensus::node) fn tick(&mut self, core: &mut Core) {
        self.retry_read(core);
        self.evict(core);
        for (peer, last) in core.cache().reloaded() {
            let lacks = core.progress(peer).is_some_and(|p| p.matched < last);
            if !(lacks && core.is_leader() && core.is_active(peer)) {
                core.raw.mut_store().release(peer);
            }
        }
    }

    /// Evicts entries if the log grows fast, and reads those back that a peer needs.
    pub(in crate::consensus::node) fn poll(&mut self, core: &mut Core) {
        if core.cache().total_bytes() > self.evicted_at + STEP {
            self.evict(core);
        }
        self.read_back(core);
    }

    fn evict(&mut self, core: &mut Core) {
        self.evicted_at = core.cache().total_bytes();
        let Some(window) = core.limits.eviction_window else { return };

        let log = &core.raw.raft.raft_log;
        // An entry may go once it is durable and queued for the Store, which the engine calls
        // applied.
        let mut through = log.persisted.min(log.applied);
        if zoo::has(Bug::UnloadUnapplied) {
            through = log.persisted;
        }

        // `replicated` is the index up to which no member lacks an entry. A follower sends no
        // entries, so there it equals `through`.
        let members = core.members().iter().filter(|_| core.is_leader());
        let replicated = members.map(|m| core.matched(m.raft_id)).fold(through, Index::min);
        // Each call evicts up to the index, but keeps the given number of bytes below that index.
        core.raw.mut_store().unload(through, window);
        core.raw.mut_store().unload(replicated, window / SPARE_SHARE);
    }

    /// Starts a read for a peer whose next entry is evicted. Until it completes, the engine sends
    /// that peer empty appends, which also reveal whether the peer has lost entries.
    fn read_back(&mut self, core: &mut Core) {
        // Usually there is nothing to read: all evicted entries are compacted or known to be
        // unreadable, or every peer is past them.
        let evicted = core.cache().unloaded_through();
        if !core.is_leader()
            || evicted <= core.cache().gone_through()
            || core.raw.raft.prs().iter().all(|(_, progress)| progress.next_idx > evicted)
        {
            return;
        }

        // The loop counts positions, because `read_back_for` borrows all of `core` mutably.
        for at in 0..core.members().len() {
            if let Some(peer) = core.members().get(at).map(|member| member.raft_id) {
                self.read_back_for(core, peer);
            }
        }
    }

    /// Starts a read if the next entry for this peer is evicted, and the peer is ready for more.
    fn read_back_for(&mut self, core: &mut Core, peer: RaftId) {
        let Some(p) = core.progress(peer) else { return };
        let from = p.next_idx;
        let probing = p.state == ProgressState::Probe;
        if p.state == ProgressState::Snapshot || !core.cache().must_read(from) {
            return;
        }

        // The entries of the next read replace those of the last one in the cache. So the read
        // waits until the unacknowledged entries are at most a quarter of the window.
        let in_flight = if probing { 0 } else { core.cache().bytes_between(p.matched, from - 1) };
        let has_room = core.limits.eviction_window.is_some_and(|window| in_flight * 4 <= window);
        if has_room
            && self.reading.is_none()
            && core.is_active(peer)
            && !pins::withholds_entries(core, peer)
        {
            self.reading = Some(Reading { peer, from, since: core.tick, failure: None });
            core.out.push(Effect::ReadLog { from });
        }
        // In the Probe state, the engine sends one append and then pauses until the response. It
        // pauses only after an append with entries, and this peer gets empty ones. So the pause is
        // set here, and `on_log_read` ends it.
        if probing && let Some(p) = core.raw.raft.mut_prs().get_mut(peer) {
            p.pause();
        }
    }

    /// Reviews the outstanding read on each tick: forgets it if it is no longer needed, gives up
    /// after `READ_TIMEOUT`, and repeats it if it has failed. The cause may be transient, such as a
    /// lack of file descriptors.
    fn retry_read(&mut self, core: &mut Core) {
        let Some(mut reading) = self.reading.take() else { return };
        let from = reading.from;
        let failure = reading.failure.take();
        if !core.is_leader() || !core.cache().must_read(from) || !core.is_active(reading.peer) {
            return;
        }

        if core.time_since(reading.since) > READ_TIMEOUT {
            return reading.give_up(core, failure.as_deref().unwrap_or("the read hangs"));
        }

        if failure.is_some() {
            core.out.push(Effect::ReadLog { from });
        }
        self.reading = Some(reading);
    }

    /// Takes the result of `Effect::ReadLog`, and sends the entries to the peer that waits for
    /// them.
    pub(in crate::consensus::node) fn on_log_read(
        &mut self,
        core: &mut Core,
        from: Index,
        read: Result<Vec<Entry>, String>,
    ) {
        let Some(reading) = self.reading.take_if(|r| r.from == from) else { return };
        if !core.is_leader() || !core.cache().must_read(from) {
            return;
        }

        let peer = reading.peer;
        let emitted = core.store.emitted;
        let reloaded = match read {
            Ok(entries) => core.raw.mut_store().reload(peer, from, entries, emitted),
            Err(reason) => {
                self.reading = Some(Reading { failure: Some(reason), ..reading });
                return;
            }
        };
        if !reloaded {
            return reading.give_up(core, "the entry is damaged or missing");
        }

        let Some(progress) = core.raw.raft.mut_prs().get_mut(peer) else { return };
        progress.resume();
        core.raw.raft.send_append(peer);
    }
}

impl Reading {
    /// Marks all evicted entries as unreadable. The engine then treats them as compacted, and sends
    /// a snapshot to a peer that needs one of them.
    fn give_up(self, core: &mut Core, reason: &str) {
        slog::warn!(core.logger, "log entries cannot be read back from disk, so a peer gets a \
            snapshot instead: check the disk";
            "peer" => core.node_of(self.peer), "index" => self.from, "reason" => reason);
        core.raw.mut_store().lose_unloaded();
    }
}
