//! Selects what each watcher gets of a change (R66).
//!
//! A `Part` collects the next response of one watcher. A `Sieve` decodes a change once, and shows
//! it to the program's callbacks for any number of parts. A decoded change need not be `Send`, so
//! it does not outlive that call.
//!
//! Invariant: the position of a part passes a change only if the part has it, or the program has
//! hidden it.

use std::any::Any;
use std::mem::take;
use std::sync::Arc;

use prost::Message;
use tonic::Status;

use crate::client::failure::Failure;
use crate::client::serve::ClientCall;
use crate::client::serve::callbacks::{self, Verdict};
use crate::client::serve::limits::Limits;
use crate::client::serve::limits::responses::SMALL_RESPONSE;
use crate::client::wire;
use crate::error::Result;
use crate::state::typed::served::ValueTypes;
use crate::store::cursor::Cursor;
use crate::store::feed::Record;
use crate::store::feed::batch::{BATCH_BYTES, Batch};

/// How much a part may hold.
#[derive(Clone, Copy)]
pub(super) enum Capacity {
    /// Only a small response, which needs no room, so it may wait for a client that does not read.
    Small,
    /// A whole batch, and any first change.
    Batch,
}

/// Why a part takes no further change.
#[derive(Clone)]
pub(super) enum End {
    /// The watch continues from the position of the part.
    Paused,
    /// The watch ends once the part is sent.
    Failed(Status),
}

impl End {
    pub(super) fn failed(failure: impl Into<Failure>) -> Self {
        Self::Failed(failure.into().into())
    }
}

/// What one watcher gets of the changes up to a position.
pub(super) struct Part {
    caller: Arc<ClientCall>,
    capacity: Capacity,
    changes: Vec<wire::Change>,
    events: Vec<wire::Event>,
    pub(super) bytes: usize,
    pub(super) position: Cursor,
    pub(super) end: Option<End>,
}

impl Part {
    pub(super) fn new(caller: Arc<ClientCall>, position: Cursor, capacity: Capacity) -> Self {
        let (changes, events) = Default::default();
        Self { caller, capacity, changes, events, bytes: 0, position, end: None }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.events.is_empty()
    }

    /// Takes its contents, and leaves an empty part at the same position.
    pub(super) fn take(&mut self) -> Self {
        Self {
            caller: self.caller.clone(),
            changes: take(&mut self.changes),
            events: take(&mut self.events),
            bytes: take(&mut self.bytes),
            end: self.end.clone(),
            ..*self
        }
    }

    /// Moves to the end of a batch whose changes were all offered to it.
    pub(super) fn advance(&mut self, position: Cursor) {
        if self.end.is_none() && position >= self.position {
            self.position = position;
        }
    }

    pub(super) fn into_response(self) -> Batch {
        Batch { events: self.events, ..Batch::of(self.changes, self.position) }
    }

    fn awaits(&self, position: Cursor) -> bool {
        self.end.is_none() && self.position < position
    }

    /// Adds what the callbacks have left of a change, or ends the part before that change.
    fn add(&mut self, verdict: Result<Verdict>, change: &wire::Change, position: Cursor) {
        match verdict {
            Ok(Verdict::Hide) => {}
            Ok(Verdict::Pass) => {
                if self.reserve(change.encoded_len()) {
                    // With the key of another caller, a client could get that caller's reply.
                    self.changes.push(wire::Change { key: None, ..change.clone() });
                }
            }
            Ok(Verdict::Event(value)) => {
                let event = wire::Event { value: value.into(), position: change.position.clone() };
                if self.reserve(event.encoded_len()) {
                    self.events.push(event);
                }
            }
            Err(error) => self.end = Some(End::failed(error)),
        }
        self.advance(position);
    }

    /// Counts an item of this size, or pauses the part if it does not fit.
    fn reserve(&mut self, bytes: usize) -> bool {
        let fits = match self.capacity {
            Capacity::Small => self.bytes + bytes <= SMALL_RESPONSE,
            Capacity::Batch => self.bytes < BATCH_BYTES,
        };
        if fits {
            self.bytes += bytes;
        } else {
            self.end = Some(End::Paused);
        }
        fits
    }
}

/// The program's callbacks for the changes of one state.
#[derive(Clone)]
pub(super) struct Sieve {
    pub(super) limits: Arc<Limits>,
    pub(super) types: ValueTypes,
}

impl Sieve {
    /// Offers a change to the parts that lie before it. If it cannot be decoded, they fail.
    ///
    /// # Errors
    /// If the change is malformed, so that its position is unknown.
    pub(super) fn offer(&self, change: &wire::Change, parts: &mut [&mut Part]) -> Result<()> {
        let record = Record::try_from(change.clone())?;
        let position = record.position;
        if !parts.iter().any(|part| part.awaits(position)) {
            return Ok(());
        }

        let mut select = |value: &mut dyn Any| {
            for part in parts.iter_mut().filter(|part| part.awaits(position)) {
                part.add(callbacks::change(&self.limits, &part.caller, value), change, position);
            }
        };
        let inspect = || (self.types.inspect_change)(record, &mut select);
        if let Err(error) = callbacks::contained("change", inspect) {
            let end = End::failed(error);
            for part in parts.iter_mut().filter(|part| part.awaits(position)) {
                part.end = Some(end.clone());
            }
        }
        Ok(())
    }
}
