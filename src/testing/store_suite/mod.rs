//! The conformance suite of [`Store`]: checks that your state machine follows the rules for
//! replication.
//!
//! Each seed generates a random log of commands and random queries. Several Stores process them in
//! every way that a node may use a Store: with single commands and with batches; with many queries
//! and with none; with snapshots at any point, restored into new and used Stores; with crashes
//! between any two calls. All Stores must give the same answers as the first one. A failure names
//! the violated rule (a [`Law`]), the seed and the step.
//!
//! For a `StateMachine`, use `check_typed_debug`, or `check_typed` if it does not implement `Debug`.
//! `check_typed_queries` also asks its queries. For a Store in memory, pass a closure that creates an empty one to [`check`]:
//!
//! ```
//! use raftline::testing::store_suite;
//! use raftline::{Result, Store};
//!
//! #[derive(Default)]
//! struct Sum(u64);
//!
//! #[raftline::async_trait]
//! impl Store for Sum {
//!     async fn apply(&mut self, message: &[u8]) -> Result<Vec<u8>> {
//!         let add = message.first().ok_or("an empty command")?;
//!         self.0 += u64::from(*add);
//!         Ok(self.0.to_be_bytes().to_vec())
//!     }
//!     async fn query(&self, _query: &[u8]) -> Result<Vec<u8>> {
//!         Ok(self.0.to_be_bytes().to_vec())
//!     }
//!     async fn snapshot(&self) -> Result<Vec<u8>> {
//!         Ok(self.0.to_be_bytes().to_vec())
//!     }
//!     async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
//!         let bytes = snapshot.try_into().map_err(|_| "a snapshot of another length")?;
//!         self.0 = u64::from_be_bytes(bytes);
//!         Ok(())
//!     }
//! }
//!
//! store_suite::check(Sum::default, |rng| vec![rng.below(9) as u8], |_| Vec::new(), 0..5);
//! ```
//!
//! For a durable Store, whose [`Store::applied`] returns Some, use [`check_durable`]. Its closure
//! takes a replica number and opens that replica's data. To simulate a crash, the suite drops the
//! Store and opens the same data again. It cannot simulate a power loss. A `DurableStore` that
//! commits each command, or allows split entries, also crashes between the commands of an entry.
//!
//! If its [`Store::remembers_answers`] is true, it also gets idempotency keys. They are repeated in
//! the same entry, in later ones, after a crash and after a restore, within a minute of agreed time.
//! It must reject another command under a known key.
//!
//! [`Context::program_version`](crate::Context::program_version) rises from 0 to `u32::MAX` within
//! the log, so that old and new rules both run.
//!
//! The agreed time begins in 2025, at an odd millisecond. After the log, it moves on from deadline
//! to deadline, so that late timers run too. Without a deadline, more commands follow after growing
//! pauses. `docs/internals/test-kit.md` has the limits.
//!
//! States are compared by the queries and by [`Store::digest`]. Without a digest, the suite also
//! compares snapshots, but ignores the order of their bytes, which may be that of a `HashMap`.
//!
//! The worst mistake in a Store that keeps its state on disk is a missing [`Store::applied`]: every
//! start then applies the log again. [`check`] detects this if the closure opens the same files
//! again. If every Store gets a new folder, it detects this only on Linux, and only if the Store
//! reads files to answer queries or keeps one open.
//!
//! Both `Ok` and a rejection count as answers. If a random command makes the Store fail in another
//! way, or panic, it would stop every replica, and breaks [`Law::Total`]. So does a call that takes
//! longer than a minute (`RAFTLINE_PATIENCE=5` reduces that to five seconds). For this reason the
//! suite runs on a thread of its own, and its arguments must be `Send`.
//!
//! Tokio timers in a Store take no real time, because the suite controls their clock. The clock
//! advances a little before each call, by a different amount on every replica. This exposes a Store
//! whose answers depend on the time.
//!
//! A failure prints the command that reruns only its seed, `RAFTLINE_SEED=7 cargo test my_test`. If
//! this variable is set, [`check`] and [`check_durable`] use its seed instead of their arguments.

mod files;
mod json;
mod outline;
mod replica;
mod script;
mod suite;
#[cfg(test)]
pub(super) mod timed;
pub(super) mod timetable;

use std::fmt;
use std::time::Duration;

use super::again;
#[cfg(feature = "typed")]
use super::queries::{Answering, Answers, encoding};
use super::watch::{Calls, Hang, patience, watched};
use crate::base::rng::Rng;
#[cfg(feature = "typed")]
use crate::state::typed::{Machine, Queries, StateMachine};
use crate::store::Store;

/// A rule that every Store must follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Law {
    /// No command and no call makes the Store fail, panic or hang. A rejection is an answer.
    Total,
    /// A new Store is empty, whatever other Stores have done.
    StartsEmpty,
    /// The same commands give the same answers and the same state on every replica.
    Deterministic,
    /// `apply_commands` has the same effect as `apply` for each command, however the log is split. It
    /// returns an answer for each command.
    BatchIsOneByOne,
    /// A query changes nothing: a second query, and everything after it, gives the same answers.
    QueryIsPure,
    /// Queries that run at the same time give the same answers as single ones.
    QueriesRunTogether,
    /// `snapshot` and `capture` change nothing.
    SnapshotIsPure,
    /// The view that `capture` or `digest` returned does not change while the Store applies more
    /// commands.
    ViewStaysAsItIs,
    /// A new Store that has restored a snapshot gives the same answers as the Store that made the
    /// snapshot.
    RestoreIsExact,
    /// `restore` replaces the whole previous state.
    RestoreReplaces,
    /// Commands after a `restore` have the same effect as without it.
    RestoredGoesOn,
    /// A snapshot of a restored Store is equivalent to the snapshot that it restored.
    SnapshotAgain,
    /// Crash recovery reproduces the state: from the snapshot and the log, or from the data of a
    /// durable Store and the log entries after `applied`.
    CrashRecovers,
    /// A durable Store stays bound to its own data directory, even after it restores a snapshot
    /// from another Store.
    KeepsItsDirectory,
    /// `applied` never decreases, not even after a crash, and never exceeds the highest index that
    /// the Store has received.
    AppliedIsTrue,
    /// The result of `check` depends only on the bytes of the command.
    CheckIsPure,
    /// Two digests of an unchanged Store are equal.
    DigestIsStable,
    /// A durable Store whose `remembers_answers` is true gives a repeated idempotency key its first
    /// answer and changes nothing, also after a crash or a restore. It rejects another command
    /// under that key.
    KeysAreRemembered,
    /// `holds_no_data` is false whenever a query or the digest differs from that of a new Store.
    DataIsReported,
}

impl fmt::Display for Law {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Total => "no call fails, panics or hangs",
            Self::StartsEmpty => "a new store is empty",
            Self::Deterministic => "the same commands give the same answers and state",
            Self::BatchIsOneByOne => "apply_commands is apply of each",
            Self::QueryIsPure => "a query changes nothing",
            Self::QueriesRunTogether => "queries that run together answer as they do alone",
            Self::SnapshotIsPure => "snapshot changes nothing",
            Self::ViewStaysAsItIs => "a captured view stays as it is",
            Self::KeepsItsDirectory => "a durable store keeps its own data directory",
            Self::RestoreIsExact => "restore gives the state that was snapshot",
            Self::RestoreReplaces => "restore replaces everything",
            Self::RestoredGoesOn => "a restored store goes on as the other would have",
            Self::SnapshotAgain => "a restored store gives a snapshot as good",
            Self::CrashRecovers => "a crash loses and repeats nothing",
            Self::AppliedIsTrue => "applied tells what the store holds, and never regresses",
            Self::CheckIsPure => "check depends on the bytes alone",
            Self::DigestIsStable => "an unchanged store keeps its digest",
            Self::KeysAreRemembered => "a key stands for one command, which is applied once",
            Self::DataIsReported => "holds_no_data is false once the store holds data",
        })
    }
}

/// The report about a Store that breaks a law.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    /// The broken law.
    pub law: Law,
    /// The seed that exposed it. Run only this seed to repeat the failure.
    pub seed: u64,
    /// The number of log entries that were applied before.
    pub step: usize,
    /// What was expected, and what was found.
    pub detail: String,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { law, seed, step, detail } = self;
        write!(
            f,
            "the store breaks the law {law:?} ({law}): {detail}\n  with {step} entries of the log \
             that seed {seed} makes\n  again: {}",
            again::by_seed(*seed)
        )
    }
}

impl std::error::Error for Broken {}

/// As [`check_typed`], and also compares the `Debug` output of each state with that of its restored
/// snapshot. That finds a serializer that rounds, and two variants of an `untagged` enum that hold
/// the same type.
///
/// It ignores the order in collections, and each field that all restores give the same value or the
/// current time, as they do with `#[serde(skip)]`. So let `command` draw several values for each field.
///
/// # Panics
/// As [`check_typed`].
#[cfg(feature = "typed")]
#[expect(clippy::panic, reason = "a test suite reports failures by panicking")]
pub fn check_typed_debug<M: StateMachine + fmt::Debug>(
    new: impl FnMut() -> M + Send + 'static,
    command: impl FnMut(&mut Rng) -> M::Command + Send + 'static,
    seeds: impl IntoIterator<Item = u64, IntoIter: Send + 'static>,
) {
    run_typed(new, Some(Machine::describe), command, or_given(seeds.into_iter()))
        .unwrap_or_else(|broken| panic!("{broken}"));
}

/// Checks a [`StateMachine`], once for each seed. `new` creates its initial state, and `command`
/// draws a command. States and replies are compared by their digests, which cover only what is
/// serialized. If the state implements `Debug`, [`check_typed_debug`] finds more.
///
/// The suite has its own runtime, so call this from a plain `#[test]`. For another codec, pass a
/// [`Machine`] to [`check`].
///
/// # Panics
/// If it breaks a law, or a command cannot be encoded.
#[cfg(feature = "typed")]
#[expect(clippy::panic, reason = "a test suite reports failures by panicking")]
pub fn check_typed<M: StateMachine>(
    new: impl FnMut() -> M + Send + 'static,
    command: impl FnMut(&mut Rng) -> M::Command + Send + 'static,
    seeds: impl IntoIterator<Item = u64, IntoIter: Send + 'static>,
) {
    find_typed(new, command, or_given(seeds.into_iter()))
        .unwrap_or_else(|broken| panic!("{broken}"));
}

/// As [`check_typed`], and also compares the answers to the [`Queries`] that `query` draws. That
/// finds a query that panics, and one that reads a field which a snapshot loses.
///
/// # Panics
/// As [`check_typed`], and if a query cannot be encoded.
#[cfg(feature = "typed")]
pub fn check_typed_queries<M: Queries>(
    mut new: impl FnMut() -> M + Send + 'static,
    mut command: impl FnMut(&mut Rng) -> M::Command + Send + 'static,
    query: impl FnMut(&mut Rng) -> M::Query + Send + 'static,
    seeds: impl IntoIterator<Item = u64, IntoIter: Send + 'static>,
) {
    let answers = Answers::default();
    let command = move |rng: &mut Rng| super::canonical::encoded::<M>(&command(rng));
    check(move || Answering::new(new(), &answers), command, encoding::<M>(query), seeds);
}

/// Like [`check_typed`], but returns the failure instead of panicking. Ignores `RAFTLINE_SEED`.
///
/// # Errors
/// The first law that a seed breaks.
///
/// # Panics
/// If a command cannot be encoded.
#[cfg(feature = "typed")]
pub fn find_typed<M: StateMachine>(
    new: impl FnMut() -> M + Send + 'static,
    command: impl FnMut(&mut Rng) -> M::Command + Send + 'static,
    seeds: impl IntoIterator<Item = u64, IntoIter: Send + 'static>,
) -> Result<(), Broken> {
    run_typed(new, None, command, seeds.into_iter())
}

#[cfg(feature = "typed")]
fn run_typed<M: StateMachine>(
    mut new: impl FnMut() -> M + Send + 'static,
    describe: Option<suite::Describe<Machine<M>>>,
    mut command: impl FnMut(&mut Rng) -> M::Command + Send + 'static,
    seeds: impl Iterator<Item = u64> + Send + 'static,
) -> Result<(), Broken> {
    let open = move |_| Machine::new(new());
    let command = move |rng: &mut Rng| super::canonical::encoded::<M>(&command(rng));
    let query = |_: &mut Rng| Vec::new();
    bounded(patience(), move |calls| {
        suite::run(open, false, describe, command, query, seeds, calls)
    })
}

/// Checks a Store in memory, once for each seed. `new` creates an empty Store. `command` and
/// `query` create the bytes that its clients would send.
///
/// The suite has its own runtime, so call this from a plain `#[test]`.
///
/// # Panics
/// If the Store breaks a law. The message names the law, the seed and the step.
#[expect(clippy::panic, reason = "a test suite reports failures by panicking")]
pub fn check<S: Store>(
    new: impl FnMut() -> S + Send + 'static,
    command: impl FnMut(&mut Rng) -> Vec<u8> + Send + 'static,
    query: impl FnMut(&mut Rng) -> Vec<u8> + Send + 'static,
    seeds: impl IntoIterator<Item = u64, IntoIter: Send + 'static>,
) {
    find(new, command, query, or_given(seeds.into_iter()))
        .unwrap_or_else(|broken| panic!("{broken}"));
}

/// Like [`check`], but returns the failure instead of panicking. Ignores `RAFTLINE_SEED`.
///
/// # Errors
/// The first law that a seed breaks.
pub fn find<S: Store>(
    mut new: impl FnMut() -> S + Send + 'static,
    command: impl FnMut(&mut Rng) -> Vec<u8> + Send + 'static,
    query: impl FnMut(&mut Rng) -> Vec<u8> + Send + 'static,
    seeds: impl IntoIterator<Item = u64, IntoIter: Send + 'static>,
) -> Result<(), Broken> {
    let seeds = seeds.into_iter();
    bounded(patience(), move |calls| {
        suite::run(|_| new(), false, None, command, query, seeds, calls)
    })
}

/// Checks a durable Store, once for each seed. `open` opens the disk of the replica with this
/// number, or creates an empty one if the number is new. A Store is always dropped before its disk
/// is opened again.
///
/// The suite has its own runtime, so call this from a plain `#[test]`.
///
/// # Panics
/// If the Store breaks a law. The message names the law, the seed and the step.
#[expect(clippy::panic, reason = "a test suite reports failures by panicking")]
pub fn check_durable<S: Store>(
    open: impl FnMut(usize) -> S + Send + 'static,
    command: impl FnMut(&mut Rng) -> Vec<u8> + Send + 'static,
    query: impl FnMut(&mut Rng) -> Vec<u8> + Send + 'static,
    seeds: impl IntoIterator<Item = u64, IntoIter: Send + 'static>,
) {
    find_durable(open, command, query, or_given(seeds.into_iter()))
        .unwrap_or_else(|broken| panic!("{broken}"));
}

/// Like [`check_durable`], but returns the failure instead of panicking. Ignores `RAFTLINE_SEED`.
///
/// # Errors
/// The first law that a seed breaks.
pub fn find_durable<S: Store>(
    open: impl FnMut(usize) -> S + Send + 'static,
    command: impl FnMut(&mut Rng) -> Vec<u8> + Send + 'static,
    query: impl FnMut(&mut Rng) -> Vec<u8> + Send + 'static,
    seeds: impl IntoIterator<Item = u64, IntoIter: Send + 'static>,
) -> Result<(), Broken> {
    let seeds = seeds.into_iter();
    bounded(patience(), move |calls| suite::run(open, true, None, command, query, seeds, calls))
}

/// These seeds, or only that of `RAFTLINE_SEED` if it is set.
fn or_given(seeds: impl Iterator<Item = u64>) -> impl Iterator<Item = u64> {
    let given = again::seed();
    given.into_iter().chain(seeds.take_while(move |_| given.is_none()))
}

/// Runs the suite under a watchdog. A call that hangs violates [`Law::Total`].
fn bounded(
    limit: Duration,
    suite: impl FnOnce(&Calls) -> Result<(), Broken> + Send + 'static,
) -> Result<(), Broken> {
    watched(limit, suite).unwrap_or_else(|Hang { place: (seed, step), text }| {
        let step = usize::try_from(step).unwrap_or(usize::MAX);
        Err(Broken { law: Law::Total, seed, step, detail: text })
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
