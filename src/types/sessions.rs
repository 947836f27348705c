//! The replicated state for deduplication: which commands have been applied. It also holds the
//! agreed time, and the version of the user's program that every member runs.
//!
//! A *session* lasts from the start of a node to its stop. It assigns sequence numbers to the
//! commands of its callers, and retries a command under the same number if the outcome is unknown.
//! Every replica records the numbers that it has applied. Invariants:
//! - This state is derived from the log alone, so it is identical on all replicas at the same
//!   index. Only `restored_at` may lack a restore from before protocol version 5. `recovered_in`
//!   is also written by a recovery, whose replica is the source of all later ones, and lacks the
//!   restores that a release before 0.10 has applied.
//! - Once a later session of a member is known, commands of an earlier one are refused. So are
//!   commands of a removed member.
//! - A number below `settled` is never retried, so it is not recorded.
//!
//! The node calls `Sessions::apply` for each *run* in a committed entry: commands of one session
//! with consecutive numbers. The *origin* of a session is the raft id of its member. With each run,
//! the session sends `settled`, the number below which it will retry nothing.
//!
//! Example: a session has `settled` = 5, and its commands 5, 6 and 9 are applied, which is stored
//! as the ranges `5..7` and `9..10`. Another command 6 is refused as `Repeated`, and 4 as `Late`.
//! Command 7 is applied, and the first range becomes `5..8`.

use std::ops::Range;

use bytes::Bytes;
use litemap::{Entry, LiteMap};
use prost::Message as _;

use super::{Index, Membership, RaftId, Term};
use crate::base::pb;
use crate::base::zoo::{self, Bug};

/// The maximum number of gaps between the applied sequence numbers of a session. Only commands in
/// flight leave gaps. Above the limit, the commands of the oldest gap are refused if they arrive.
const MAX_GAPS: usize = 1024;
/// How many removed members are remembered, in order to refuse their commands. A few suffice: such
/// a command can only appear in the log shortly after the removal.
const MAX_REMOVED: usize = 256;
/// The boot counter of a removed member, which is higher than any real one.
const REMOVED: u64 = u64::MAX;
/// No member has this raft id. `restored_at` is stored as the `start` of a session with this origin.
const LAST_RESTORE: RaftId = 0;
/// The largest valid sequence number or id; a larger one means corruption. It leaves room to add a
/// count without overflow.
const MAX_NUMBER: u64 = 1 << 62;

/// Identifies a session: one run of one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SessionId {
    pub(crate) origin: RaftId,
    /// The boot counter of its data directory.
    pub(crate) start: u64,
    /// A random number, because a directory that was restored from a copy may repeat a boot
    /// counter.
    pub(crate) token: u64,
}

/// The data that a session attaches to its commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sender {
    pub(crate) session: SessionId,
    /// The session never retries a command below this number.
    pub(crate) settled: u64,
}

/// Whether a `Run`, which describes commands with consecutive sequence numbers, is well-formed.
pub(crate) fn is_possible(run: &pb::Run) -> bool {
    let largest = [run.origin, run.start, run.settled, run.first].into_iter().max();
    // Origin 0 marks commands that are never retried, and their numbers are not checked.
    run.origin == 0 || largest <= Some(MAX_NUMBER) && run.first > 0 && run.settled <= run.first
}

/// Why a command is not applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// It was applied before.
    Repeated,
    /// It is too old to check for a duplicate: its session has ended, or its sequence number is
    /// below `settled`, where applied numbers are no longer recorded.
    Late,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Session {
    /// With `token`, identifies the newest known session of the member, as in `SessionId`.
    start: u64,
    token: u64,
    settled: u64,
    /// The applied sequence numbers from `settled` on, as sorted ranges that neither overlap nor
    /// touch.
    applied: Vec<Range<u64>>,
}

/// The deduplication sessions of all members, and other replicated state that is derived from the
/// metadata of entries (`pb::Notes`), such as the agreed time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sessions {
    by_origin: LiteMap<RaftId, Session>,
    /// The agreed time, in milliseconds since 1970.
    time: u64,
    /// Every member runs this version of the user's program, or a newer one.
    program: u32,
    /// Whether a command with an idempotency key was ever committed.
    keyed: bool,
    /// The index of the last entry that held a command for the Store. None: unknown.
    last_command: Option<Index>,
    /// The index of the last entry that has restored a backup, or 0 (R60).
    pub(crate) restored_at: Index,
    /// The term in which the last recovery or restore has continued the log, or 0 (R81).
    pub(crate) recovered_in: Term,
}

impl Sessions {
    /// Whether nothing has been recorded, as under protocol version 1. `last_command` and
    /// `restored_at` do not count.
    pub(crate) fn is_blank(&self) -> bool {
        let Self { last_command, restored_at, .. } = *self;
        *self == Self { last_command, restored_at, ..Self::default() }
    }

    /// Takes the time, program version and key flag from the metadata of a committed entry. The
    /// agreed time and the version never decrease here.
    pub(crate) fn record_notes(&mut self, notes: &pb::Notes) {
        self.time = self.time.max(notes.time);
        self.program = self.program.max(notes.program);
        self.keyed |= notes.keyed;
    }

    /// The agreed time.
    pub(crate) fn time(&self) -> u64 {
        self.time
    }

    /// Sets the agreed time, also to an earlier value. The minimum is 1: with 0, this state could
    /// look as if nothing had been recorded ([`Self::is_blank`]), and would then not be saved.
    pub(crate) fn set_time(&mut self, time: u64) {
        self.time = time.max(1);
    }

    /// Records that the entry at `index` holds a command for the Store.
    pub(crate) fn record_command(&mut self, index: Index) {
        self.last_command = Some(index);
    }

    /// Whether a Store that has applied the log up to `held` has every command, because no later
    /// entry holds one.
    pub(crate) fn lacks_nothing(&self, held: Index) -> bool {
        self.last_command.is_some_and(|last| held >= last)
    }

    /// Whether no command is known since the bootstrap or the last restore.
    pub(crate) fn awaits_first_command(&self) -> bool {
        self.last_command.is_none_or(|last| last <= self.restored_at)
    }

    /// Whether no command and no restore is known, and the agreed time has not begun.
    pub(crate) fn is_unused(&self) -> bool {
        self.time == 0 && self.restored_at == 0 && self.last_command.is_none_or(|last| last == 0)
    }

    pub(crate) fn is_keyed(&self) -> bool {
        self.keyed
    }

    pub(crate) fn program(&self) -> u32 {
        self.program
    }

    /// Records commands with consecutive sequence numbers as applied. Calls `refuse` with the
    /// offset of each command that must not be applied, because it is a duplicate or too old.
    pub(crate) fn apply(&mut self, run: &pb::Run, mut refuse: impl FnMut(usize, Refusal)) {
        let pb::Run { start, token, settled, .. } = *run;
        let fresh = Session { start, token, settled, applied: Vec::new() };
        let session = match self.by_origin.entry(run.origin) {
            Entry::Vacant(slot) => slot.insert(fresh),
            Entry::Occupied(slot) => {
                let known = slot.into_mut();
                if known.start < run.start && !zoo::has(Bug::SessionGoesOn) {
                    *known = fresh;
                }
                known
            }
        };

        // The run is from an earlier session, or from another one with the same boot counter.
        let ended = (session.start, session.token) != (run.start, run.token);
        if ended && !zoo::has(Bug::SessionGoesOn) {
            (0..run.count as usize).for_each(|offset| refuse(offset, Refusal::Late));
            return;
        }

        session.settle(run.settled);
        let numbers = run.first..run.first.saturating_add(run.count.into());
        if session.extend(&numbers) {
            return;
        }
        for (offset, number) in numbers.enumerate() {
            if let Err(refusal) = session.insert(number) {
                refuse(offset, refusal);
            }
        }
    }

    /// Whether this command is known to be applied.
    pub(crate) fn has(&self, id: SessionId, number: u64) -> bool {
        self.by_origin.get(&id.origin).is_some_and(|known| {
            (known.start, known.token) == (id.start, id.token)
                && known.applied.iter().any(|run| run.contains(&number))
        })
    }

    /// Refuses all further commands of a removed member.
    pub(crate) fn remove(&mut self, origin: RaftId) {
        if let Some(session) = self.by_origin.get_mut(&origin) {
            *session = Session { start: REMOVED, ..Session::default() };
            let removed = |(id, s): (&RaftId, &Session)| (s.start == REMOVED).then_some(*id);
            let all: Vec<RaftId> = self.by_origin.iter().filter_map(removed).collect();
            // The ids ascend, so this forgets the removed members with the lowest raft ids.
            for oldest in all.iter().rev().skip(MAX_REMOVED) {
                self.by_origin.remove(oldest);
            }
        }
    }

    /// Whether the session of this member has ended with its removal.
    pub(crate) fn is_removed(&self, origin: RaftId) -> bool {
        self.by_origin.get(&origin).is_some_and(|known| known.start == REMOVED)
    }

    /// Whether another session of the same member, or its removal, has superseded this one.
    pub(crate) fn has_ended(&self, id: SessionId) -> bool {
        self.by_origin.get(&id.origin).is_some_and(|known| {
            known.start >= id.start && (known.start, known.token) != (id.start, id.token)
        })
    }

    /// The protobuf form, as of this index.
    pub(crate) fn to_pb(&self, index: Index) -> pb::Sessions {
        let session = |(origin, s): (&RaftId, &Session)| pb::Session {
            origin: *origin,
            start: s.start,
            token: s.token,
            settled: s.settled,
            // Each range is stored as its first number and its length.
            applied: s.applied.iter().flat_map(|r| [r.start, r.end - r.start]).collect(),
        };

        let restore = Session { start: self.restored_at, ..Session::default() };
        let restore = (self.restored_at > 0).then_some((&LAST_RESTORE, &restore));
        let sessions = restore.into_iter().chain(self.by_origin.iter()).map(session).collect();
        pb::Sessions {
            index,
            sessions,
            time: self.time,
            program: self.program,
            keyed: self.keyed,
            // The index plus one, so that 0 can mean unknown.
            commands: self.last_command.map_or(0, |index| index + 1),
            recovered_in: self.recovered_in,
        }
    }

    /// Converts from the protobuf form.
    ///
    /// # Errors
    /// If the sessions, or the numbers of one, are not in order.
    pub(crate) fn from_pb(p: pb::Sessions) -> Result<Self, String> {
        let mut by_origin = LiteMap::<RaftId, Session>::new();
        for s in p.sessions {
            let damaged = || format!("the session of raft id {} is damaged", s.origin);
            let mut applied: Vec<Range<u64>> = Vec::with_capacity(s.applied.len() / 2);
            for pair in s.applied.chunks(2) {
                let &[start, count] = pair else { return Err(damaged()) };
                // A range must not be empty, begin below `settled`, or touch the range before it.
                let after = applied.last().map_or(s.settled, |before| before.end + 1);
                let end = start.checked_add(count).filter(|end| start >= after && *end > start);
                applied.push(start..end.filter(|end| *end < u64::MAX).ok_or_else(damaged)?);
            }
            let session = Session { start: s.start, token: s.token, settled: s.settled, applied };
            if by_origin.try_append(s.origin, session).is_some() {
                return Err(damaged());
            }
        }

        let last_command = p.commands.checked_sub(1);
        let restored_at = by_origin.remove(&LAST_RESTORE).map_or(0, |session| session.start);
        Ok(Self {
            by_origin,
            time: p.time,
            program: p.program,
            keyed: p.keyed,
            last_command,
            restored_at,
            recovered_in: p.recovered_in,
        })
    }
}

/// Encodes the membership record that the log stores, including each given copy of the sessions
/// with the log index that it belongs to.
pub(crate) fn record<'a>(
    membership: &Membership,
    sessions: impl IntoIterator<Item = (Index, &'a Sessions)>,
) -> Bytes {
    let mut record = membership.to_pb();
    if !zoo::has(Bug::SessionsLeftOut) {
        let known = sessions.into_iter().filter(|(_, s)| !s.is_blank());
        record.sessions = known.map(|(index, s)| s.to_pb(index)).collect();
    }
    record.encode_to_vec().into()
}

/// The sessions at the compaction point of a log, from its membership record.
///
/// # Errors
/// If the record does not decode, or does not have the sessions of that entry.
pub(crate) fn recorded(record: Bytes, compacted: Index) -> Result<Sessions, String> {
    let record = pb::Membership::decode(record).map_err(|e| e.to_string())?;
    // After a crash, the record may also hold the sessions for a later compaction that never
    // completed. Ignore those.
    let known = record.sessions.into_iter().filter(|s| s.index <= compacted);
    match known.max_by_key(|s| s.index) {
        Some(older) if older.index < compacted => Err(format!(
            "the log begins after entry {compacted}, but its deduplication state is saved as of \
             entry {}: LogStorage::compact must drop exactly the entries that it is given",
            older.index
        )),
        known => Sessions::from_pb(known.unwrap_or_default()),
    }
}

impl Session {
    /// Forgets the sequence numbers below `settled`, which the session will never retry.
    fn settle(&mut self, settled: u64) {
        if zoo::has(Bug::ForgottenTooEarly) {
            self.applied.clear();
        }
        if settled <= self.settled {
            return;
        }
        self.settled = settled;
        self.applied.retain_mut(|r| {
            r.start = r.start.max(settled);
            r.start < r.end
        });
    }

    /// The fast path: records numbers that are all above the applied ones. Returns false otherwise.
    fn extend(&mut self, numbers: &Range<u64>) -> bool {
        if numbers.start < self.settled {
            return false;
        }
        match self.applied.last_mut() {
            Some(last) if last.end == numbers.start => last.end = numbers.end,
            Some(last) if last.end > numbers.start => return false,
            _ if numbers.is_empty() => {}
            _ => self.applied.push(numbers.clone()),
        }
        self.bound();
        true
    }

    /// Records one number as applied, and joins the ranges that then touch.
    fn insert(&mut self, number: u64) -> Result<(), Refusal> {
        if number < self.settled {
            return Err(Refusal::Late);
        }
        // The first range that ends at the number or after it.
        let at = self.applied.partition_point(|r| r.end < number);
        match self.applied.get_mut(at) {
            Some(run) if run.contains(&number) => return Err(Refusal::Repeated),
            Some(run) if run.end == number => run.end += 1,
            Some(run) if run.start == number + 1 => run.start = number,
            _ => self.applied.insert(at, number..number + 1),
        }

        let next = self.applied.get(at + 1).cloned();
        if let (Some(run), Some(next)) = (self.applied.get_mut(at), next)
            && run.end == next.start
        {
            run.end = next.end;
            self.applied.remove(at + 1);
        }
        self.bound();
        Ok(())
    }

    /// If there are more than [`MAX_GAPS`] ranges, forgets the oldest one, and moves `settled` to
    /// its end. A command from the gap before that range is then refused as `Late`.
    fn bound(&mut self) {
        if self.applied.len() > MAX_GAPS {
            self.settled = self.applied.remove(0).end;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    use crate::base::rng::Rng;

    #[test]
    fn r60_the_last_restore_is_stored_and_leaves_sessions_as_blank_as_in_earlier_releases() {
        let mut sessions = Sessions { restored_at: 7, ..Sessions::default() };
        assert!(sessions.is_blank());
        sessions.by_origin.insert(1, Session::default());
        assert_eq!(Sessions::from_pb(sessions.to_pb(9)), Ok(sessions));
    }

    fn run(start: u64, settled: u64, first: u64, count: u32) -> pb::Run {
        pb::Run { origin: 3, start, token: start, settled, first, count }
    }

    fn refused(sessions: &mut Sessions, run: &pb::Run) -> Vec<(usize, Refusal)> {
        let mut refused = Vec::new();
        sessions.apply(run, |offset, why| refused.push((offset, why)));
        refused
    }

    #[test]
    fn what_comes_again_counts_once() {
        use Refusal::{Late, Repeated};
        let mut s = Sessions::default();
        for (run, expected) in [
            (run(1, 1, 1, 3), vec![]),
            (run(1, 1, 2, 3), vec![(0, Repeated), (1, Repeated)]),
            (run(1, 4, 6, 1), vec![]),
            (run(1, 4, 3, 4), vec![(0, Late), (1, Repeated), (3, Repeated)]),
            (run(2, 1, 1, 1), vec![]),
            (run(1, 4, 7, 2), vec![(0, Late), (1, Late)]),
        ] {
            assert_eq!(refused(&mut s, &run), expected, "{run:?}");
        }
        s.remove(3);
        assert_eq!(refused(&mut s, &run(9, 1, 1, 1)), [(0, Late)]);
    }

    /// Compares the runs with a plain set.
    #[test]
    fn any_order_is_noted_like_in_a_set() {
        let seed = 0x5e55;
        let mut rng = Rng::new(seed);
        let (mut sessions, mut set, mut settled) = (Sessions::default(), BTreeSet::new(), 1);
        for _ in 0..20_000 {
            settled += u64::from(rng.one_in(3));
            let run = run(1, settled, settled + rng.below(40), rng.below(6) as u32);
            let again: Vec<_> = (0..u64::from(run.count))
                .filter(|offset| !set.insert(run.first + offset))
                .map(|offset| (offset as usize, Refusal::Repeated))
                .collect();
            assert_eq!(refused(&mut sessions, &run), again, "seed {seed}: {run:?}");
            let stored = sessions.to_pb(7);
            assert_eq!(Sessions::from_pb(stored).as_ref(), Ok(&sessions), "seed {seed}");
        }
    }

    #[test]
    fn many_gaps_cost_the_oldest_numbers() {
        let mut s = Sessions::default();
        for number in 1..=MAX_GAPS as u64 + 1 {
            assert!(refused(&mut s, &run(1, 1, 2 * number, 1)).is_empty());
        }
        assert_eq!(refused(&mut s, &run(1, 1, 1, 1)), [(0, Refusal::Late)]);
        assert!(refused(&mut s, &run(1, 1, 5, 1)).is_empty());
    }

    #[test]
    fn damaged_numbers_are_refused() {
        for applied in [vec![5], vec![5, 0], vec![1, 1], vec![5, 1, 6, 1], vec![5, u64::MAX]] {
            let session = pb::Session { origin: 1, settled: 2, applied, ..Default::default() };
            let stored = pb::Sessions { index: 1, sessions: vec![session], ..Default::default() };
            assert!(Sessions::from_pb(stored.clone()).is_err(), "{stored:?}");
        }
    }
}
