//! Sets the agreed time back.
//!
//! The *agreed time* is the timestamp that the leader puts into the log, so that all replicas see
//! the same time. Normally it never goes back, so it stays ahead after wrong clocks are corrected.
//! Only the leader can reset it, and a follower forwards the call.

use super::Mailbox;
use crate::consensus::node::event::{Event, TimeEvent};
use crate::error::Result;
use crate::runtime::host::peer_request::Question;

impl Mailbox {
    /// Sets the [agreed time](crate::Context::time) back to the clocks of the quorum, if it is more
    /// than five seconds ahead of them. Otherwise it does nothing, so it is safe to repeat. Correct
    /// the clocks first.
    ///
    /// This is the only case in which the agreed time goes back. Times that your state has stored
    /// since the jump, such as the end of a lease, stay in the future.
    ///
    /// # Errors
    /// `Membership` if the clocks of no quorum agree. After any other error, call it again.
    pub async fn reset_time(&self) -> Result<()> {
        self.ask_leader(|reply| Event::Time(TimeEvent::Reset { reply }), Question::ResetTime).await
    }
}
