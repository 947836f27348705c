//! Decides when the commands that wait for one leader are sent, all in one batch (R63).
//!
//! The pause between two batches grows with the number of open ones. If a response takes `n`
//! milliseconds, about `sqrt(n / 2)` batches are open at any load, and a command waits for up to
//! `sqrt(2 n)` milliseconds. A fixed window would fill in a burst, and then stall for a round trip.
//!
//! A second batch needs no pause once it is as large as the open one. So with a near leader, busy
//! callers form two large batches that take turns. If it left at once, it would hold only the first
//! callers that a response has woken, and still cost a request, and a sync on every node.
//!
//! The forwarder of a follower has one `Batches` for its leader. A batch is *open* from when it is
//! sent until its response. With three open batches, the next one leaves 6 ms after the last.

use std::time::Duration;

use crate::consensus::node::event::Proposal;

/// What each open batch adds to the pause.
const PAUSE: Duration = Duration::from_millis(2);

/// A turn with more bytes of ordered commands is sent at once, in requests of its own.
const MAX_ORDERED_BYTES: usize = 64 << 10;

/// Whether the commands of a turn may share a batch with those of others. The ordered commands of a
/// batch are sent one request after the other (R14), so large lists would wait for each other. Small
/// ones must share, because they can be as frequent as single commands.
pub(crate) fn may_share(proposals: &[Proposal]) -> bool {
    let ordered = proposals.iter().filter(|p| p.is_ordered());
    ordered.map(|p| p.data.len()).sum::<usize>() <= MAX_ORDERED_BYTES
}

/// The commands for one leader. All times count from the same arbitrary moment.
#[derive(Debug, Default)]
pub(crate) struct Batches {
    /// Bounded by the permits that the commands hold.
    waiting: Vec<Proposal>,
    /// How many batches were sent, and have not ended.
    open: u32,
    /// How many commands they hold.
    open_commands: usize,
    last_sent: Duration,
}

impl Batches {
    /// Adds commands to the next batch. Returns whether they are its first ones.
    pub(crate) fn push(&mut self, proposals: Vec<Proposal>) -> bool {
        if self.waiting.is_empty() {
            self.waiting = proposals;
            return true;
        }
        self.waiting.extend(proposals);
        false
    }

    /// Whether the next batch is large enough to leave without a pause.
    pub(crate) fn is_full(&self) -> bool {
        self.open == 1 && self.waiting.len() >= self.open_commands
    }

    /// Takes the next batch, which is *open* until its response. The caller must then call
    /// [`Batches::close`] with the size of the batch, also after a failure.
    ///
    /// # Errors
    /// The time at which it is due, unless it fills or another one ends before.
    pub(crate) fn take(&mut self, now: Duration) -> Result<Vec<Proposal>, Duration> {
        let due = self.last_sent + PAUSE * self.open;
        if now < due && !self.is_full() {
            return Err(due);
        }
        self.open += 1;
        self.open_commands += self.waiting.len();
        self.last_sent = now;
        Ok(std::mem::take(&mut self.waiting))
    }

    /// A batch has its response, or has failed. Returns whether another one waits.
    pub(crate) fn close(&mut self, commands: usize) -> bool {
        self.open -= 1;
        self.open_commands -= commands;
        !self.waiting.is_empty()
    }
}
