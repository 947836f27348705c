//! Checks whether a history of calls is linearizable: is there *one* order of the operations that
//! respects real time and explains every answer?
//!
//! This works for the history of any system, not only of this crate. A verdict is never wrong: if a
//! check cannot decide within its limit, it returns [`Verdict::Undecided`].
//!
//! There are three checks, from strong and fast to weak and slow. Run every check for which you
//! have the data:
//!
//! | check | needs | cost |
//! | --- | --- | --- |
//! | [`check_log`] | an index with every answer, and the log of committed commands | O(n log n) |
//! | [`check_indices`] | an index with every answer | near O(n log n) |
//! | [`check_values`] | only the answers | exponential in the concurrency within a key |
//!
//! [`check_indices`] assumes that a write of unknown outcome took effect wherever the answers need
//! it. [`check_values`] does not use the indices, so it finds errors in them, too. It works well
//! for about 100 operations per key.
//!
//! The index of a write is the one at which its command was applied; several commands may share it.
//! The index of a read is that of the last entry in the state that answered it, and that entry was
//! applied completely. So a write that was acknowledged before another call was made comes before
//! it in the log. The index of a read is at least that of every write that was acknowledged, and of
//! every read that was answered, before the read began.
//!
//! A rejected write (`Error::Rejected`) is in the log, but its caller does not get the index. For
//! [`check_values`], record it with [`History::ok`] and the answer that the model gives then.
//! [`check_log`] and [`check_indices`] refuse answers without an index, because a forgotten index
//! would hide errors. For them, record the write with [`History::unknown`]. Their verdicts stay
//! right; only `check_values` checks the rejection itself.
//!
//! The history must be complete: it must contain every command that reached the system, including
//! those of unknown outcome. Otherwise a correct answer may look wrong.
//!
//! ```
//! use raftline::testing::linearizability::models::{Kv, KvAnswer, KvRead, KvWrite};
//! use raftline::testing::linearizability::{Call, Limits, Verdict, check_values, HistoryOf};
//!
//! let put = |value: &str| Call::Write(KvWrite::Put { key: "k".into(), value: value.into() });
//! let get = || Call::Read(KvRead::Get { key: "k".into() });
//!
//! let mut history = HistoryOf::<Kv>::new();
//! let write = history.invoke(1, put("a"), 10);
//! history.ok(write, KvAnswer::Done, 20);
//! let lost = history.invoke(2, put("b"), 30); // a timeout: it may take effect, even later
//! history.unknown(lost, 40);
//! let read = history.invoke(1, get(), 50);
//! history.ok(read, KvAnswer::Value(Some("a".into())), 60);
//! assert_eq!(check_values(&Kv, &history, Limits::default()), Verdict::Linearizable);
//!
//! let stale = history.invoke(1, get(), 70);
//! history.ok(stale, KvAnswer::Value(None), 80);
//! let verdict = check_values(&Kv, &history, Limits::default());
//! assert!(verdict.to_string().contains("key k"), "{verdict}");
//! ```

mod explain;
mod history;
mod indices;
mod log;
pub mod models;
mod order;
mod search;
mod values;

use std::fmt::{self, Debug};
use std::hash::Hash;

pub use history::{Call, History, OpId, Operation, Outcome};
pub use indices::check_indices;
pub use log::{LogEntry, check_log};
pub use values::check_values;

/// The history of calls to a [`Model`].
pub type HistoryOf<M> = History<<M as Model>::Write, <M as Model>::Read, <M as Model>::Answer>;
/// One operation on a [`Model`].
pub type OperationOf<M> = Operation<<M as Model>::Write, <M as Model>::Read, <M as Model>::Answer>;

/// The correct behaviour of a system, one call at a time.
///
/// A model must be deterministic. [`models`] contains ready-made ones.
pub trait Model {
    /// The state. It should be cheap to clone if [`Model::partition`] divides it.
    type State: Clone + Eq + Hash + Debug;
    /// A command.
    type Write: Clone + Eq + Hash + Debug;
    /// A query.
    type Read: Clone + Debug;
    /// The answer to a command or a query.
    type Answer: Clone + Debug;

    /// The state before the first command.
    fn initial(&self) -> Self::State;

    /// Applies a command.
    fn apply(&self, state: &mut Self::State, write: &Self::Write) -> Self::Answer;

    /// Answers a query.
    fn query(&self, state: &Self::State, read: &Self::Read) -> Self::Answer;

    /// Whether the answer that a client recorded, `seen`, matches the model's `answer`. This is
    /// usually equality, unless clients see less than the model returns.
    fn agrees(&self, seen: &Self::Answer, answer: &Self::Answer) -> bool;

    /// Names the part of the state that a call reads and writes, if that is independent of all
    /// other parts. Each part is checked alone and starts from [`Model::initial`]. If this returns
    /// None for any call, as it does by default, the whole history is one part.
    fn partition(&self, call: &Call<Self::Write, Self::Read>) -> Option<String> {
        let _ = call;
        None
    }
}

/// How much work a search may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of search steps per part (see [`Model::partition`]). Each step stores at most
    /// one state. At the limit, the verdict is [`Verdict::Undecided`].
    pub steps: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self { steps: 2_000_000 }
    }
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum Verdict {
    /// There is an order that explains every answer.
    Linearizable,
    /// There is no such order.
    Illegal(Violation),
    /// The limits were reached in at least one part, and no part was found illegal.
    Undecided {
        /// The first part for which the limits were reached.
        key: Option<String>,
        /// How many steps were made in it.
        steps: u64,
    },
    /// The data is not a valid history, with the reason.
    Malformed(String),
}

impl Verdict {
    /// Whether an order was found.
    pub fn is_linearizable(&self) -> bool {
        matches!(self, Self::Linearizable)
    }

    /// Whether it was shown that there is no order.
    pub fn is_illegal(&self) -> bool {
        matches!(self, Self::Illegal(_))
    }

    /// An assertion for tests.
    ///
    /// # Panics
    /// Unless the history was found linearizable. The message contains the explanation.
    #[expect(clippy::panic, reason = "this is an assertion")]
    pub fn assert_linearizable(&self) {
        if !self.is_linearizable() {
            panic!("{self}");
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Linearizable => write!(f, "linearizable"),
            Self::Illegal(violation) => write!(f, "{violation}"),
            Self::Undecided { key: Some(key), steps } => {
                write!(f, "undecided: key {key} was given up after {steps} steps")
            }
            Self::Undecided { key: None, steps } => {
                write!(f, "undecided: given up after {steps} steps")
            }
            Self::Malformed(reason) => write!(f, "not a history: {reason}"),
        }
    }
}

/// The rule that a history breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Rule {
    /// An acknowledged write is not in the log at its index.
    LostWrite,
    /// The log contains a command that was never called, was reported as not applied, or was
    /// applied twice.
    UnexplainedCommand,
    /// An answer differs from that of the model at the same place in the log.
    WrongAnswer,
    /// An operation that came first in time comes later in the log.
    RealTime,
    /// No order of the operations gives these answers.
    NoOrder,
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::LostWrite => "an acknowledged write is lost",
            Self::UnexplainedCommand => "the log holds a command that it should not hold",
            Self::WrongAnswer => "an answer is not that of the log",
            Self::RealTime => "the log is against real time",
            Self::NoOrder => "no order explains the answers",
        })
    }
}

/// Why a history is not linearizable. `Display` prints a readable report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The broken rule.
    pub rule: Rule,
    /// The key from [`Model::partition`], if the check knows it.
    pub key: Option<String>,
    /// A small set of operations that break the rule.
    pub operations: Vec<OpId>,
    /// What is wrong, as text, with one line for each operation.
    pub explanation: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "not linearizable: {}", self.rule)?;
        if let Some(key) = &self.key {
            write!(f, " (key {key})")?;
        }
        write!(f, ": {}", self.explanation)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
