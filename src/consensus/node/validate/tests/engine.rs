//! The bare engine behind the gate, in every role.
use raft_rs::storage::MemStorage;
use raft_rs::{Config, RawNode};

use super::*;
use crate::consensus::node::conf_change;
use crate::testing::stepped::disk;

pub(super) const NONCE: u64 = 77;
pub(super) const MAX_BYTES: usize = 4 << 10;
/// Raft ids from 4 up to this one belonged to members that were removed.
pub(super) const NEXT_RAFT_ID: RaftId = 8;

/// `RAFTLINE_SEED` repeats a run. CI sets `RAFTLINE_FIRST_SEED`.
pub(super) fn seed() -> u64 {
    let number = |name| std::env::var(name).ok().and_then(|s| s.parse().ok());
    let given = number("RAFTLINE_SEED").or_else(|| number("RAFTLINE_FIRST_SEED"));
    given.unwrap_or_else(|| getrandom::u64().unwrap())
}

pub(super) fn membership() -> Membership {
    Membership { protocol: 1, ..disk::membership(1, disk::voters(&[1, 2, 3]), NEXT_RAFT_ID) }
}

/// An engine and its disk.
pub(super) struct Engine {
    pub(super) node: RawNode<MemStorage>,
    pub(super) storage: MemStorage,
    pub(super) membership: Option<Membership>,
    /// Readys that are not durable yet: the number, the messages to release, and the snapshot to
    /// count as applied.
    pub(super) unsynced: Vec<(u64, Vec<Message>, Option<Index>)>,
    pub(super) sent: Vec<Message>,
    /// The election timeouts of this test. Those of the engine come from a generator without a
    /// seed.
    timeouts: Rng,
    timeout: usize,
    seen: (Term, StateRole),
}

impl Engine {
    /// A member of {1, 2, 3} right after the bootstrap: a snapshot at (1, 1) and entry 2 of term 1.
    pub(super) fn founded(id: RaftId) -> Self {
        let storage = MemStorage::new();
        storage.wl().apply_snapshot(snapshot(2, 1, (1, 1)).take_snapshot()).unwrap();
        storage.wl().append(&[entry(2, 1, b"founded")]).unwrap();
        Self::start(id, storage, 1, Some(membership()))
    }

    /// A node with an empty log that knows no members.
    pub(super) fn joiner(id: RaftId) -> Self {
        Self::start(id, MemStorage::new(), 0, None)
    }

    /// A voter with an empty log that has never been in any term.
    pub(super) fn unborn() -> Self {
        let storage = MemStorage::new_with_conf_state((vec![1, 2, 3], vec![]));
        Self::start(1, storage, 0, Some(membership()))
    }

    fn start(id: RaftId, storage: MemStorage, applied: Index, members: Option<Membership>) -> Self {
        let config = Config {
            id,
            applied,
            election_tick: 10,
            heartbeat_tick: 2,
            check_quorum: true,
            pre_vote: true,
            max_size_per_msg: 1 << 10,
            max_inflight_msgs: 4,
            ..Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let node = RawNode::new(&config, storage.clone(), &logger).unwrap();
        Self {
            node,
            storage,
            membership: members,
            unsynced: Vec::new(),
            sent: Vec::new(),
            timeouts: Rng::new(id),
            timeout: 0,
            seen: (0, StateRole::Follower),
        }
    }

    /// Steps the engine with a message, bypassing the gate, and syncs its disk.
    pub(super) fn after(mut self, m: Message) -> Self {
        self.node.step(m).unwrap();
        self.sync();
        self
    }

    /// A follower of leader 2 in term 2, with entries 2 to 6 and commit index 4.
    pub(super) fn follower() -> Self {
        Self::founded(1).after(Message { commit: 4, ..append(2, 2, (2, 1), &[2; 4]) })
    }

    /// The same follower, asking for pre-votes for term 3.
    pub(super) fn pre_candidate() -> Self {
        let mut e = Self::follower();
        e.node.campaign().unwrap();
        e.sync();
        assert_eq!(e.node.raft.state, StateRole::PreCandidate);
        e
    }

    /// The same node, asking for votes in term 3.
    pub(super) fn candidate() -> Self {
        let e = Self::pre_candidate().after(message(T::MsgRequestPreVoteResponse, 2, 3));
        assert_eq!(e.node.raft.state, StateRole::Candidate);
        e
    }

    /// The leader of term 3. Node 2 has acknowledged entry 7, so it is committed; entry 8 is not.
    pub(super) fn leader() -> Self {
        let mut e = Self::candidate().after(message(T::MsgRequestVoteResponse, 2, 3));
        e.node.step(ack(2, 7)).unwrap();
        e.node.propose(vec![], b"y".to_vec()).unwrap();
        e.sync();
        assert_eq!((e.node.raft.state, e.commit(), e.last()), (StateRole::Leader, 7, 8));
        e
    }

    /// A follower that has accepted this message, and has not synced its disk yet.
    fn unsynced(m: Message) -> Self {
        let mut e = Self::follower();
        e.node.step(m).unwrap();
        e.write();
        e
    }

    /// A follower whose last entries are not durable yet.
    pub(super) fn writing() -> Self {
        Self::unsynced(Message { commit: 6, ..append(2, 2, (6, 2), &[2]) })
    }

    /// A follower that is installing a snapshot whose record is not durable yet.
    pub(super) fn installing() -> Self {
        Self::unsynced(snapshot(2, 2, (20, 2)))
    }

    /// A candidate whose log is not durable yet.
    pub(super) fn hasty() -> Self {
        let mut e = Self::writing();
        e.node.campaign().unwrap();
        e.node.step(message(T::MsgRequestPreVoteResponse, 3, 3)).unwrap();
        assert_eq!(e.node.raft.state, StateRole::Candidate);
        e
    }

    /// The verdict of the gate on a message from the sender that it names.
    pub(super) fn check(&self, mut m: Message) -> Result<(), Reject> {
        let sender = m.from;
        admit(&mut m, sender, &self.view(sender))
    }

    pub(super) fn commit(&self) -> Index {
        self.node.raft.raft_log.committed
    }

    pub(super) fn last(&self) -> Index {
        self.node.raft.raft_log.last_index()
    }

    pub(super) fn view(&self, sender: RaftId) -> GateView<'_> {
        GateView::new(&self.node.raft, sender, self.membership.as_ref(), NONCE, MAX_BYTES)
    }

    /// Writes all Readys to the disk without waiting for it.
    pub(super) fn write(&mut self) {
        while self.node.has_ready() {
            let mut ready = self.node.ready();
            let installs = (!ready.snapshot().is_empty()).then(|| {
                self.storage.wl().apply_snapshot(ready.snapshot().clone()).unwrap();
                ready.snapshot().get_metadata().index
            });
            self.storage.wl().append(ready.entries()).unwrap();
            if let Some(state) = ready.hs() {
                self.storage.wl().set_hardstate(state.clone());
            }
            self.sent.extend(ready.take_messages());
            let held = ready.take_persisted_messages();
            let committed = ready.take_committed_entries();
            self.unsynced.push((ready.number(), held, installs));
            self.node.advance_append_async(ready);
            for e in committed {
                if e.entry_type == EntryType::EntryConfChangeV2 {
                    self.change(&e.data);
                }
                self.node.advance_apply_to(e.index);
            }
        }
        // MemStorage makes snapshots at the commit index of its hard state and with the
        // configuration that was set last. Both must be those of the last applied entry.
        let compacted = self.storage.first_index().unwrap() - 1;
        self.storage.wl().mut_hard_state().commit = self.node.raft.raft_log.applied.max(compacted);
    }

    /// Starts the engine again from its disk.
    pub(super) fn restart(self) -> Self {
        let id = self.node.raft.id;
        let applied = self.storage.rl().hard_state().commit;
        Self::start(id, self.storage, applied, self.membership)
    }

    /// Makes everything durable up to the newest Ready.
    pub(super) fn sync_once(&mut self) {
        for (number, held, installs) in std::mem::take(&mut self.unsynced) {
            self.node.on_persist_ready(number);
            if let Some(index) = installs {
                self.node.advance_apply_to(index);
            }
            self.sent.extend(held);
        }
    }

    /// Writes, syncs and applies until nothing is left to do.
    pub(super) fn sync(&mut self) {
        while self.node.has_ready() || !self.unsynced.is_empty() {
            self.write();
            self.sync_once();
        }
    }

    /// Applies a membership entry as a node does: an impossible change is ignored, and a leader
    /// that is no longer a voter steps down (H1).
    fn change(&mut self, data: &Bytes) {
        let change = conf_change::decode(data).unwrap();
        let Ok(conf) = self.node.apply_conf_change(&change) else { return };
        let raft = &mut self.node.raft;
        if raft.state == StateRole::Leader && !raft.prs().conf().voters().contains(raft.id) {
            raft.become_follower(raft.term, 0);
        }
        self.storage.wl().set_conf_state(conf);
    }

    /// Ticks, unless a node would not tick either: the only voter must not campaign while its log
    /// is not durable (H6b), nor any node that is installing a snapshot (R11).
    pub(super) fn tick(&mut self) {
        let view = self.view(2);
        let sole = self.node.raft.prs().is_singleton();
        let quiet = view.installing || sole && view.persisted < view.last_index;
        if self.node.raft.state == StateRole::Leader || !quiet {
            self.draw_timeout();
            self.node.tick();
        }
    }

    /// Draws the election timeout as a node does. Only a tick reads it.
    fn draw_timeout(&mut self) {
        let now = (self.node.raft.term, self.node.raft.state);
        if now != self.seen || self.node.raft.election_elapsed == 0 || self.timeout == 0 {
            self.timeout = 10 + self.timeouts.below(10) as usize;
        }
        self.seen = now;
        self.node.raft.set_randomized_election_timeout(self.timeout);
    }
}
