//! The events that wait for the next step, by class (R13).
//!
//! Completions are never dropped, because they free resources. Messages of peers are bounded by
//! bytes. Requests and retries are bounded by the permits that they hold.

use super::forward::Retry;
use crate::consensus::node::event::Event;
use crate::types::{Message, RaftId};

/// How a replica stops. The variants are ordered by urgency: the most urgent compares greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stop {
    /// Stop once no caller waits, or after `Config::request_timeout`.
    Drain,
    /// Stop at once, without another step.
    Now,
}

/// Everything that has happened since the last step.
#[derive(Debug, Default)]
pub(crate) struct Input {
    pub(crate) stop: Option<Stop>,
    pub(crate) completions: Vec<Event>,
    pub(crate) messages: Vec<(RaftId, Message)>,
    pub(crate) requests: Vec<Event>,
    pub(crate) retries: Vec<Retry>,
    message_bytes: usize,
}

impl Input {
    /// Takes messages of a peer, unless more than `max_bytes` would wait then. Returns false if
    /// they are left to be dropped; Raft sends them again.
    pub(crate) fn deliver(
        &mut self,
        from: RaftId,
        messages: &mut Vec<Message>,
        max_bytes: usize,
    ) -> bool {
        let bytes: usize = messages.iter().map(Message::size).sum();
        let fits = self.messages.is_empty() || self.message_bytes + bytes <= max_bytes;
        if fits {
            self.message_bytes += bytes;
            self.messages.extend(messages.drain(..).map(|message| (from, message)));
        }
        fits
    }

    /// Moves the events of `posted` here. Each keeps its own buffers.
    #[cfg(feature = "groups")]
    pub(crate) fn append(&mut self, posted: &mut Self) {
        self.completions.append(&mut posted.completions);
        self.messages.extend(posted.take_messages());
        self.requests.append(&mut posted.requests);
        self.retries.append(&mut posted.retries);
    }

    /// Whether there is anything but completions.
    pub(crate) fn has_more_than_completions(&self) -> bool {
        let Self { stop, messages, requests, retries, .. } = self;
        stop.is_some() || !(messages.is_empty() && requests.is_empty() && retries.is_empty())
    }

    pub(super) fn take_messages(&mut self) -> impl Iterator<Item = (RaftId, Message)> {
        self.message_bytes = 0;
        self.messages.drain(..)
    }
}
