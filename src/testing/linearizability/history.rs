//! The history of a run as its clients saw it: who called what, when, and with which outcome.
//!
//! A history only records. Times are any monotonic `u64` that all clients share: microseconds of a
//! virtual clock, nanoseconds since a common `Instant`, or a counter. An operation came before
//! another one if it returned at a *smaller* time than the other was invoked at. If the times are
//! equal, the two count as concurrent. So a coarse clock can hide a violation, but never invent
//! one.

use std::fmt::{self, Debug};

use serde::{Deserialize, Serialize};

use crate::types::Index;

/// Identifies an operation of one [`History`]: its index in [`History::operations`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct OpId(pub usize);

impl fmt::Display for OpId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", self.0)
    }
}

/// A call of a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Call<W, R> {
    /// A command, which goes through the log.
    Write(W),
    /// A query.
    Read(R),
}

/// How an operation ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome<A> {
    /// The call was answered.
    Ok {
        /// The answer.
        answer: A,
        /// For a write, the log index at which it was applied. For a read, the applied index of the
        /// state that answered it. None if the client does not know the index.
        index: Option<Index>,
    },
    /// The call did not take effect and never will.
    NotApplied,
    /// A write may take effect at any time after its invocation, at most once, or never.
    Unknown,
}

/// One call of one client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation<W, R, A> {
    /// The client that made the call. Used only in reports: a client may have concurrent calls.
    pub client: u64,
    /// The command or the query.
    pub call: Call<W, R>,
    /// When the call was made.
    pub invoked: u64,
    /// When the call returned. None if it did not return while the history was recorded.
    pub returned: Option<u64>,
    /// How the call ended. [`Outcome::Unknown`] while it is running.
    pub outcome: Outcome<A>,
}

impl<W, R, A> Operation<W, R, A> {
    pub(crate) fn answer(&self) -> Option<&A> {
        match &self.outcome {
            Outcome::Ok { answer, .. } => Some(answer),
            Outcome::NotApplied | Outcome::Unknown => None,
        }
    }

    pub(crate) fn index(&self) -> Option<Index> {
        match &self.outcome {
            Outcome::Ok { index, .. } => *index,
            Outcome::NotApplied | Outcome::Unknown => None,
        }
    }

    /// Whether the checks must consider this operation. An answered call must be in the order, and
    /// a write of unknown outcome may be.
    pub(crate) fn counts(&self) -> bool {
        match (&self.outcome, &self.call) {
            (Outcome::Ok { .. }, _) | (Outcome::Unknown, Call::Write(_)) => true,
            (Outcome::NotApplied, _) | (Outcome::Unknown, Call::Read(_)) => false,
        }
    }
}

impl<W: Debug, R: Debug, A: Debug> fmt::Display for Operation<W, R, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "client {} [{}..", self.client, self.invoked)?;
        match self.returned {
            Some(returned) => write!(f, "{returned}] ")?,
            None => write!(f, "] ")?,
        }
        match &self.call {
            Call::Write(write) => write!(f, "write {write:?}")?,
            Call::Read(read) => write!(f, "read {read:?}")?,
        }
        match &self.outcome {
            Outcome::Ok { answer, index: Some(index) } => write!(f, " -> {answer:?} at {index}"),
            Outcome::Ok { answer, index: None } => write!(f, " -> {answer:?}"),
            Outcome::NotApplied => write!(f, " -> not applied"),
            Outcome::Unknown => write!(f, " -> unknown"),
        }
    }
}

/// The operations of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct History<W, R, A> {
    operations: Vec<Operation<W, R, A>>,
}

impl<W, R, A> Default for History<W, R, A> {
    fn default() -> Self {
        Self { operations: Vec::new() }
    }
}

impl<W, R, A> History<W, R, A> {
    /// A history without operations.
    pub fn new() -> Self {
        Self::default()
    }

    /// Records that a client makes a call. Its outcome is unknown until another method records it.
    pub fn invoke(&mut self, client: u64, call: Call<W, R>, time: u64) -> OpId {
        let outcome = Outcome::Unknown;
        self.operations.push(Operation { client, call, invoked: time, returned: None, outcome });
        OpId(self.operations.len() - 1)
    }

    /// Records an answer without an index.
    ///
    /// # Panics
    /// If the operation does not belong to this history, has already ended, or ends before it
    /// began.
    pub fn ok(&mut self, op: OpId, answer: A, time: u64) {
        self.end(op, Outcome::Ok { answer, index: None }, time);
    }

    /// Records an answer. A write was applied at `index`, or a read was answered from the state at
    /// `index`.
    ///
    /// # Panics
    /// The same as for [`History::ok`].
    pub fn ok_at(&mut self, op: OpId, answer: A, index: Index, time: u64) {
        self.end(op, Outcome::Ok { answer, index: Some(index) }, time);
    }

    /// Records that the call failed and certainly has no effect.
    ///
    /// # Panics
    /// The same as for [`History::ok`].
    pub fn not_applied(&mut self, op: OpId, time: u64) {
        self.end(op, Outcome::NotApplied, time);
    }

    /// Records that the call failed but may still take effect, now or later.
    ///
    /// A check that needs indices also needs this for a write that was *rejected*, because
    /// `Mailbox::propose` then returns no index. Its command is in the log, but at an unknown
    /// place.
    ///
    /// # Panics
    /// The same as for [`History::ok`].
    pub fn unknown(&mut self, op: OpId, time: u64) {
        self.end(op, Outcome::Unknown, time);
    }

    /// Adds an operation that was recorded elsewhere, for example by one of several threads.
    pub fn push(&mut self, operation: Operation<W, R, A>) -> OpId {
        self.operations.push(operation);
        OpId(self.operations.len() - 1)
    }

    /// All operations. An [`OpId`] is an index into this slice.
    pub fn operations(&self) -> &[Operation<W, R, A>] {
        &self.operations
    }

    /// The number of operations.
    pub fn len(&self) -> usize {
        self.operations.len()
    }

    /// Whether the history has no operations.
    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    #[expect(clippy::panic, reason = "a test that records nonsense must fail where it does")]
    fn end(&mut self, op: OpId, outcome: Outcome<A>, time: u64) {
        let Some(operation) = self.operations.get_mut(op.0) else {
            panic!("{op} is no operation of this history");
        };
        assert!(operation.returned.is_none(), "{op} has ended before");
        assert!(operation.invoked <= time, "{op} ends at {time}, before it was invoked");
        operation.returned = Some(time);
        operation.outcome = outcome;
    }

    /// Describes why the history is malformed, if it is. A deserialized history may be invalid.
    pub(crate) fn fault(&self, needs_index: bool) -> Option<String> {
        self.operations.iter().enumerate().find_map(|(n, op)| {
            let id = OpId(n);
            if op.returned.is_some_and(|returned| returned < op.invoked) {
                return Some(format!("{id} returned before it was invoked"));
            }
            if op.answer().is_some() && op.returned.is_none() {
                return Some(format!("{id} was answered but has no time of return"));
            }
            if needs_index && op.answer().is_some() && op.index().is_none() {
                return Some(format!(
                    "{id} was answered without an index; record it with ok_at, or with unknown \
                     when it was rejected and nobody told its index"
                ));
            }
            None
        })
    }
}
