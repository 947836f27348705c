//! The entries that the replicas of a node have applied, until they are archived.
//!
//! The applier adds each entry through `service.rs`. The archiver learns of new entries from
//! `Tail::offer`, and gets them from `Tail::piece`. Once it has written them, `Tails::release`
//! drops them. A *mark* is the term and the index of an entry. An entry with empty data has no
//! commands.
//!
//! Invariants (R55):
//! - A tail outlives its replica, so a move or a deletion loses nothing.
//! - All tails together stay within their limit. Beyond it, the oldest entries are dropped.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Weak};

use crate::archive::format::{Entry, Mark, Offer, Piece, Want};
use crate::base::lock::lock;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::status::Role;
use crate::status::gate;
use crate::types::Index;

/// Once all tails together exceed three quarters of the limit, a tail may keep only the limit
/// divided by this: 1 MiB of 64 MiB. So the last quarter is for quiet groups, and a busy group
/// causes no gap in them.
const SMALL_SHARE: usize = 64;

struct Kept {
    entry: Entry,
    /// If this entry has replaced the state by a backup: the time of that. Otherwise 0.
    replaced_at: u64,
}

impl Kept {
    fn size(&self) -> usize {
        size_of::<Self>() + self.entry.data.len() + self.entry.entropy.len()
    }
}

/// The *tail* of a group: the applied entries that this node keeps for the archiver.
#[derive(Default)]
pub(super) struct Tail {
    pub(super) replica: Weak<ReplicaHandle>,
    /// The agreed time of the last command.
    pub(super) time: u64,
    /// An earlier run may have applied the entries up to this index.
    replayed: Index,
    /// The last entry that the replica has applied or got in a snapshot.
    last: Mark,
    kept: VecDeque<Kept>,
    bytes: usize,
}

impl Tail {
    /// Drops the oldest entry. Returns the bytes that it has freed.
    fn pop(&mut self) -> usize {
        let size = self.kept.pop_front().map_or(0, |kept| kept.size());
        self.bytes -= size;
        size
    }

    /// What this node reports about the group in a poll.
    pub(super) fn offer(&self) -> Offer {
        let offer = Offer { last: self.last, ..Offer::default() };
        let Some(replica) = self.replica.upgrade() else { return offer };
        let differs = replica.admit(gate::Call::Source).is_err();
        let status = replica.status.borrow();
        let leads = status.role == Role::Leader && status.term == self.last.term;
        Offer { leads, differs, is_running: status.role != Role::Stopped, ..offer }
    }

    /// The next consecutive entries after `want.after`, up to about `limit` bytes, as a *piece* and
    /// those of its entries that have commands. None if there is nothing new, or if the entries
    /// would follow a gap that is not accepted.
    pub(super) fn piece(
        &self,
        want: Want,
        accepts_gap: bool,
        limit: usize,
    ) -> Option<(Piece, Vec<Entry>)> {
        let first = self.kept.partition_point(|kept| kept.entry.mark <= want.after);
        let next = self.kept.get(first).map(|kept| kept.entry.mark);
        // A piece starts at the index before its first entry. If no entry is kept, as after a
        // snapshot, the piece is empty, and only moves the history to `self.last`.
        let start = next.map_or(self.last, |next| Mark { index: next.index - 1, ..next });
        if self.last <= want.after || !(accepts_gap || start.index == want.after.index) {
            return None;
        }

        let program_version =
            self.replica.upgrade().map_or(0, |r| r.status.borrow().program_version);
        let group = want.group;
        let last = start;
        let mut piece = Piece { group, start, last, program_version, ..Piece::default() };
        // After a gap, the archiver must learn whether a restore lies in it.
        if start.index != want.after.index {
            piece.restored_at = self.replica.upgrade().map_or(0, |r| lock(&r.replicas).restored_at);
        }

        let mut entries = Vec::new();
        let mut bytes = 0;
        for kept @ Kept { entry, replaced_at } in self.kept.range(first..) {
            bytes += kept.size();
            // A piece ends before a missing entry, before an entry whose time has fallen, and after
            // a restore. The size limit does not apply to its first entry.
            let is_setback = !entry.data.is_empty() && entry.time < piece.last_time;
            let is_full = (bytes > limit && piece.last != start) || piece.replaced_at > 0;
            if entry.mark.index != piece.last.index + 1 || is_setback || is_full {
                break;
            }

            piece.last = entry.mark;
            piece.replaced_at = *replaced_at;
            if !entry.data.is_empty() {
                piece.changed = entry.mark.index;
                piece.last_time = entry.time;
                // The version from the status may be out of date, or 0 if the replica has ended.
                piece.program_version = piece.program_version.max(entry.program);
                entries.push(entry.clone());
            }
        }
        piece.first_time = entries.first().map_or(0, |first| first.time);
        Some((piece, entries))
    }
}

/// The tails of all groups on this node.
#[derive(Default)]
pub(in crate::archive) struct Tails {
    pub(super) all: BTreeMap<u64, Tail>,
    /// The groups with entries that are not known to be archived.
    pub(in crate::archive) pending: BTreeSet<u64>,
    /// The groups whose Stores would refuse a restore.
    unfit: BTreeSet<u64>,
    /// Whether a replica of this node has restored a backup in this run.
    pub(in crate::archive) has_replaced: bool,
    /// The last entry that group 0 has applied, even if it is a catalogue and has no tail.
    pub(in crate::archive) applied: Mark,
    /// The first entry in the term of `applied` that group 0 has applied in this run.
    pub(in crate::archive) term_start: Mark,
    pub(super) bytes: usize,
    limit: usize,
}

impl Tails {
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, ..Self::default() }
    }

    /// Registers a replica that has started. An earlier run may have applied the entries up to
    /// `replayed`.
    pub(in crate::archive) fn start(&mut self, replica: &Arc<ReplicaHandle>, replayed: Index) {
        let tail = self.all.entry(replica.group_id).or_default();
        tail.replica = Arc::downgrade(replica);
        tail.replayed = replayed;
        if !replica.takes_backups() {
            self.unfit.insert(replica.group_id);
        }
    }

    /// Names a running Store that would refuse a restore. Some Stores show that only after their
    /// first command, so this checks the groups in `pending`. Call it before `release` removes
    /// groups from there.
    pub(super) fn unfit_store(&mut self) -> Option<String> {
        let unfit = |group: &u64| {
            let replica = self.all.get(group)?.replica.upgrade()?;
            let is_unfit =
                !replica.takes_backups() && replica.status.borrow().role != Role::Stopped;
            is_unfit.then_some(replica)
        };
        self.unfit.extend(self.pending.iter().filter(|group| unfit(group).is_some()));

        // Return the first group that is still unfit, and forget the ones before it.
        let replica = loop {
            match unfit(self.unfit.first()?) {
                Some(replica) => break replica,
                None => self.unfit.pop_first(),
            };
        };

        let owner = if replica.is_hosted() {
            format!("the group {:?}", replica.name.to_string())
        } else {
            format!("node {}", replica.status.borrow().id)
        };
        Some(format!(
            "the Store of {owner} would refuse every restore: change the program as \
             Store::restores_at_any_index describes. The existing archive can then be restored"
        ))
    }

    /// Records that the replica has reached this mark. None if the group has no tail, or if the tail
    /// had reached the mark before.
    fn advance(&mut self, group: u64, mark: Mark) -> Option<&mut Tail> {
        let tail = self.all.get_mut(&group).filter(|tail| tail.last < mark)?;
        self.pending.insert(group);
        tail.last = mark;
        Some(tail)
    }

    /// Keeps an entry that a Store has applied.
    pub(in crate::archive) fn push(&mut self, group: u64, entry: Entry) {
        if group == 0 {
            self.applied = entry.mark;
            if entry.mark.term > self.term_start.term {
                self.term_start = entry.mark;
            }
        }
        self.keep(group, Kept { entry, replaced_at: 0 });
    }

    fn keep(&mut self, group: u64, kept: Kept) {
        let limit = self.limit;
        let mut all = self.bytes + kept.size();
        let Some(tail) = self.advance(group, kept.entry.mark) else { return };

        if !kept.entry.data.is_empty() {
            tail.time = kept.entry.time;
        }
        tail.bytes += kept.size();
        tail.kept.push_back(kept);

        // Only the tail that has grown loses entries, oldest first. That may include the new one.
        while all > limit || (all > limit / 4 * 3 && tail.bytes > limit / SMALL_SHARE) {
            all -= tail.pop();
        }
        self.bytes = all;
    }

    /// The replica has got the state at this mark as a snapshot.
    pub(in crate::archive) fn install(&mut self, group: u64, mark: Mark) {
        self.advance(group, mark);
    }

    /// The entry at this index restores a backup now.
    pub(in crate::archive) fn replace(&mut self, group: u64, index: Index, now: u64) {
        self.has_replaced = true;
        let Some(tail) = self.all.get(&group) else { return };
        // Such an entry is never the first of its term, so it has the term of the entry before it.
        let mark = Mark { index, ..tail.last };
        if index > tail.replayed && index == tail.last.index + 1 {
            self.keep(group, Kept { entry: Entry { mark, ..Entry::default() }, replaced_at: now });
        } else {
            // The entry may be replayed after a restart, so that `now` is not the time of the
            // restore, or it does not follow the tail. It is not kept, and so counts as a gap.
            self.install(group, mark);
        }
    }

    /// Drops the entries up to the archived mark of each group, and the tails that have neither a
    /// replica nor pending entries.
    pub(super) fn release(&mut self, archived: &BTreeMap<u64, Mark>) {
        for (group, mark) in archived {
            let Some(tail) = self.all.get_mut(group) else { continue };
            while tail.kept.front().is_some_and(|kept| kept.entry.mark <= *mark) {
                self.bytes -= tail.pop();
            }
            if tail.last <= *mark {
                tail.kept.shrink_to_fit();
                self.pending.remove(group);
            }
        }
        self.all
            .retain(|group, tail| tail.replica.strong_count() > 0 || self.pending.contains(group));
    }
}

#[test]
fn r55_a_busy_group_loses_only_its_own_oldest_entries() {
    let mut tails = Tails::new(100_000);
    tails.all.extend([1, 2].map(|group| (group, Tail::default())));
    let entry = |index| Entry {
        mark: Mark { term: 1, index },
        data: vec![0; 500].into(),
        ..Entry::default()
    };
    (1..=1000).for_each(|index| tails.push(1, entry(index)));
    (1..=2).for_each(|index| tails.push(2, entry(index)));
    let last = |group, accepts_gap| {
        let want = Want { group, after: Mark::default() };
        tails.all[&group].piece(want, accepts_gap, usize::MAX).map(|(piece, _)| piece.last.index)
    };
    assert_eq!([last(1, false), last(1, true), last(2, false)], [None, Some(1000), Some(2)]);
    assert!(tails.bytes <= 100_000);
}
