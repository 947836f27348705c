//! [`Context`]: what every replica knows alike about a command.
//!
//! The *agreed time* is the time that the leader has written into the entry. A *wake* is the call
//! of a typed state's `wake` at a deadline. A *probe* is a wake that a state with leases schedules
//! in order to notice an outage: if the probe comes late, the cluster was unable to serve
//! meanwhile.

use std::time::{Duration, SystemTime};

use super::token::{self, Token};
use crate::base::protocol::{GROUP_IDENTITY, NEWEST, PROBES, TOKEN_FLOOR, may_follow_a_group};
use crate::base::zoo::{self, Bug};
use crate::types::{Index, Term};

// These three constants determine replicated states, so they must never change.
/// The shortest time until a probe. An outage extends a lease only by the time after the probe, so
/// each outage uses up at least this much of the lease, and the lease ends at some point.
const MIN_PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The time until a probe is what remains of the lease, divided by this.
const PROBE_DIVISOR: u32 = 4;
/// A probe that is late by less than this shows no outage, because every wake is a little late.
const MIN_OUTAGE: Duration = Duration::from_secs(1);

/// Metadata of a command that is identical on every replica. Use its time instead of the system
/// clock. The contexts of one log entry are equal, although their tokens differ.
#[derive(Clone, Copy, Debug, Eq)]
#[non_exhaustive]
pub struct Context {
    /// Index of the log entry. Several commands can share an entry, and a batch does not end in the
    /// middle of one, unless [`Store::allows_split_entries`](super::Store::allows_split_entries).
    /// So it is no unique id or version of a write: use [`Context::token`] for that.
    pub index: Index,
    /// The term in which the entry was appended.
    pub term: Term,
    /// The agreed time at which the leader appended the entry, with millisecond precision. It is
    /// the leader's clock, kept within 250 ms of the time that a quorum of the voters has reached.
    ///
    /// It never goes back, except through [`Mailbox::reset_time`](crate::Mailbox::reset_time) or in
    /// a cluster that was bootstrapped from a backup. It is `UNIX_EPOCH` for a stored entry of
    /// protocol version 1.
    pub time: SystemTime,
    /// The protocol version that the entry was written with.
    pub(crate) protocol: u32,
    /// The agreed version of the program at the entry.
    pub(crate) program: u32,
    /// The position of the command in its entry, from 1. The wake before the commands has 0.
    pub(crate) offset: u32,
    /// The group that the token names: the id of a group, or 0 for none. [`token::SINGLE`] stands
    /// for a single `Raft` whose tokens have the same form as those of a group (R61).
    pub(crate) group: u64,
}

impl PartialEq for Context {
    fn eq(&self, other: &Self) -> bool {
        let entry = |c: &Self| (c.index, c.term, c.time, c.protocol, c.program, c.group);
        entry(self) == entry(other)
    }
}

impl Context {
    /// Creates a context, for testing a Store. Its token grows with `index`, and its seed depends
    /// on both arguments. Its program version is 0.
    pub fn new(index: Index, time: SystemTime) -> Self {
        Self { index, term: 1, time, protocol: NEWEST, program: 0, offset: 1, group: 0 }
    }

    /// The same context in the group with this id, for testing a Store.
    #[must_use]
    pub fn with_group(self, group: u64) -> Self {
        Self { group, ..self }
    }

    /// The same context with this [`Context::program_version`], for testing a Store.
    #[must_use]
    pub fn with_program_version(self, version: u32) -> Self {
        Self { program: version, ..self }
    }

    /// The same context for an entry of this protocol version.
    #[cfg(feature = "internal")]
    #[must_use]
    pub fn with_protocol(self, protocol: u32) -> Self {
        Self { protocol, ..self }
    }

    /// The version of the program that the cluster had agreed on at this entry. It rises once
    /// every member runs a higher [`Config::program_version`](crate::Config::program_version), and
    /// is the same on every replica and in every replay. Put a changed rule behind it, so that old
    /// entries keep their effect, and old and new nodes agree during a rollout:
    ///
    /// ```rust
    /// # use std::time::SystemTime;
    /// # use raftline::Context;
    /// fn may_book(seats_held: u32, context: &Context) -> bool {
    ///     if context.program_version() >= 2 { seats_held < 2 } else { true }
    /// }
    ///
    /// let context = Context::new(1, SystemTime::UNIX_EPOCH);
    /// assert!(may_book(2, &context.with_program_version(1)));
    /// assert!(!may_book(2, &context.with_program_version(2)));
    /// ```
    ///
    /// The number must exceed the [`Status::program_version`](crate::Status::program_version) of
    /// the running cluster. Compare with `>=`, because a cluster can skip versions.
    ///
    /// It is 0 until the first rise, for stored entries of protocol version 1, and for entries that
    /// release 0.4 has archived. See [`manual::changing`](crate::manual::changing).
    pub fn program_version(&self) -> u32 {
        self.program
    }

    /// With many groups, the id of the one that applies the command, as `Group::id` returns it. In a
    /// single `Raft` it is 0.
    pub fn group(&self) -> u64 {
        if self.group == token::SINGLE { 0 } else { self.group }
    }

    /// Identifies this command or wake. It is greater than every earlier token, also after a backup
    /// was restored or the cluster was recovered, which a counter in the state is not. With many
    /// groups it is unique in the cluster, and greater than those of a deleted group of this name.
    pub fn token(&self) -> Token {
        let has_group = self.protocol >= GROUP_IDENTITY && !zoo::has(Bug::TokenWithoutGroup);
        let group = if has_group { self.group } else { 0 };
        Token { term: token::qualify(self.term, group), index: self.index, offset: self.offset }
    }

    /// A seed for the random numbers of this command or wake. **It is no secret**: it is computed
    /// from the token and the time. Put passwords and session keys into the command instead.
    #[doc(alias = "random")]
    pub fn seed(&self) -> u64 {
        token::seed(self.token(), self.millis())
    }

    /// When to wake in order to notice an outage before `end`, the end of the earliest lease: after
    /// a quarter of the remaining time or a second, whichever is more, but not after `end`. Keep it
    /// in the state, include it in `next_wake`, and pass it to [`Context::outage_since`] in `wake`.
    /// [`manual::control_plane`](crate::manual::control_plane) has an example.
    ///
    /// It is `None` for a stored entry below protocol version 4, so such a log replays to the same
    /// state.
    ///
    /// - A leader that has lost its quorum goes on for up to two election timeouts, which are not
    ///   given back.
    /// - A full disk, the time between a backup and its restore, and a jump of the agreed time
    ///   count as outages too. A holder that cannot reach a working cluster gets nothing back.
    /// - Each probe is a log entry, and wakes a sleeping group: about 12 for a lease of 30 s that
    ///   runs out, and 28 for one of an hour.
    /// - In a running cluster, set probes only from a new [`Context::program_version`] on.
    pub fn next_probe(&self, end: SystemTime) -> Option<SystemTime> {
        let left = end.duration_since(self.time).unwrap_or_default();
        let probe = self.time.checked_add(MIN_PROBE_INTERVAL.max(left / PROBE_DIVISOR));
        (self.protocol >= PROBES).then(|| probe.map_or(end, |probe| probe.min(end)))
    }

    /// In `wake`, how long the cluster has been unable to serve since `probe`, a deadline that
    /// `next_wake` has reported: no command was appended in that time. Zero if it is less than a
    /// second. Add it to every lease.
    #[doc(alias = "downtime", alias = "lease")]
    pub fn outage_since(&self, probe: SystemTime) -> Duration {
        self.time.duration_since(probe).ok().filter(|late| *late >= MIN_OUTAGE).unwrap_or_default()
    }

    /// The agreed time in milliseconds since 1970.
    pub(crate) fn millis(&self) -> u64 {
        self.time.duration_since(SystemTime::UNIX_EPOCH).map_or(0, |time| time.as_millis() as u64)
    }

    /// The context of the first command of an entry.
    pub(crate) fn at(index: Index, term: Term, millis: u64) -> Self {
        let time = SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(millis));
        Self { term, ..Self::new(index, time.unwrap_or(SystemTime::UNIX_EPOCH)) }
    }

    /// The same context for an entry of this protocol version in the log of this group (0 for a
    /// single `Raft`). A single `Raft` may have taken over the state of a group in a restore or a
    /// recovery, which its term shows. Its tokens then get the form of a group's (the *qualified*
    /// form), because plain tokens would be lower than those in the state (R61).
    pub(crate) fn in_log(self, protocol: u32, group: u64) -> Self {
        let is_qualified = group == 0 && protocol >= TOKEN_FLOOR && may_follow_a_group(self.term);
        Self { protocol, group: if is_qualified { token::SINGLE } else { group }, ..self }
    }

    /// The context that has this token.
    #[cfg(any(feature = "client", feature = "groups"))]
    pub(crate) fn of(Token { term, index, offset }: Token, millis: u64) -> Self {
        let (term, group) = token::split(term);
        Self { offset, group, ..Self::at(index, term, millis) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn r50_only_an_entry_of_version_4_has_the_group_in_its_token_and_seed() {
        let of = |protocol, group| Context { protocol, group, ..Context::at(9, 2, 1000) };
        let released = "0000000000000002-0000000000000009-00000001";
        for context in [of(3, 0), of(3, 7), of(4, 0)] {
            assert_eq!(context.token().to_string(), released);
            assert_eq!(context.seed(), of(3, 0).seed());
        }
        assert_eq!(of(4, 7).token().to_string(), "0000000200000007-0000000000000009-00000001");
        assert_ne!(of(4, 7).seed(), of(4, 8).seed());
    }

    #[test]
    fn r61_only_a_restored_raft_of_version_5_has_the_tokens_of_a_group() {
        for (protocol, term, first) in [
            (4, 1 << 30, "0000000040000000"),
            (5, 2, "0000000000000002"),
            (5, 1 << 30, "40000000ffffffff"),
        ] {
            let context = Context::at(9, term, 1000).in_log(protocol, 0);
            assert_eq!(context.token().to_string(), format!("{first}-0000000000000009-00000001"));
            assert_eq!(context.group(), 0);
            // A qualified token never has the group 0.
            let sent = context.token().term;
            assert!(sent == term || (sent >> 32 == term && sent as u32 != 0));
        }
    }
}
