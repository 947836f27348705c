//! Evicts applied log entries from memory, so that memory follows the state and not the log (R28).
//!
//! A node evicts entries only if its log can read them back, which a leader does for a peer that
//! needs them. Invariants:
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

/// The eviction window is for the entries that a leader's peers lack. Of the other entries,
/// `1 / SPARE_SHARE` of the window stays in memory, so that a new leader rarely needs its disk.
const SPARE_SHARE: u64 = 4;

/// Between ticks, entries are evicted whenever the log has grown by this many bytes. A fast disk
/// takes several windows in one tick.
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
        let mut through = log.persisted.min(log.applied);
        if zoo::has(Bug::UnloadUnapplied) {
            through = log.persisted;
        }

        let members = core.members().iter().filter(|_| core.is_leader());
        let replicated = members.map(|m| core.matched(m.raft_id)).fold(through, Index::min);
        core.raw.mut_store().unload(through, window);
        core.raw.mut_store().unload(replicated, window / SPARE_SHARE);
    }

    /// Starts a read for a peer whose next entry is evicted. Until it completes, the engine sends
    /// that peer empty appends, which also reveal whether the peer has lost entries.
    fn read_back(&mut self, core: &mut Core) {
        let evicted = core.cache().unloaded_through();
        if !core.is_leader()
            || evicted <= core.cache().gone_through()
            || core.raw.raft.prs().iter().all(|(_, progress)| progress.next_idx > evicted)
        {
            return;
        }

        for at in 0..core.members().len() {
            if let Some(peer) = core.members().get(at).map(|member| member.raft_id) {
                self.read_back_for(core, peer);
            }
        }
    }

    fn read_back_for(&mut self, core: &mut Core, peer: RaftId) {
        let Some(p) = core.progress(peer) else { return };
        let from = p.next_idx;
        let probing = p.state == ProgressState::Probe;
        if p.state == ProgressState::Snapshot || !core.cache().must_read(from) {
            return;
        }

        let in_flight = if probing { 0 } else { core.cache().bytes_between(p.matched, from - 1) };
        if Some(in_flight * 4) <= core.limits.eviction_window
            && self.reading.is_none()
            && core.is_active(peer)
            && !pins::withholds_entries(core, peer)
        {
            self.reading = Some(Reading { peer, from, since: core.tick, failure: None });
            core.out.push(Effect::ReadLog { from });
        }
        // Pause the probe here: the engine does so only after sending entries, and it sent none.
        if probing && let Some(p) = core.raw.raft.mut_prs().get_mut(peer) {
            p.pause();
        }
    }

    /// Retries a failed read. The cause may be transient, such as a lack of file descriptors.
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
    fn give_up(self, core: &mut Core, reason: &str) {
        slog::warn!(core.logger, "log entries cannot be read back from disk, so a peer gets a \
            snapshot instead: check the disk";
            "peer" => core.node_of(self.peer), "index" => self.from, "reason" => reason);
        core.raw.mut_store().lose_unloaded();
    }
}
