//! The time that the callers of forwarded commands have left, on the wire (R69).
//!
//! It travels beside the `pb::Propose`, in `pb::Request::order`. Behind [`PREFIX`], each command has
//! its milliseconds as u32 LE, or 0 if its deadline is unknown. The clocks of the two nodes need not
//! agree.

use std::iter;
use std::time::Duration;

use bytes::Bytes;

use crate::consensus::node::event::Proposal;
use crate::consensus::replica::Uptime;
use crate::types::deadline::Deadline;

const PREFIX: &[u8] = b"time-left\n";

pub(crate) fn encode(proposals: &[Proposal], now: Uptime) -> Bytes {
    let mut order = Vec::with_capacity(PREFIX.len() + proposals.len() * size_of::<u32>());
    order.extend_from_slice(PREFIX);
    for proposal in proposals {
        let left = proposal.deadline.left(now);
        let millis = left.and_then(|left| u32::try_from(left.as_millis().max(1)).ok());
        order.extend_from_slice(&millis.unwrap_or(0).to_le_bytes());
    }
    order.into()
}

/// The deadlines of the commands of a request that arrives `now`. The iterator never ends: what the
/// sender has left out is unknown.
pub(crate) fn decode(order: &[u8], now: Uptime) -> impl Iterator<Item = Deadline> + Clone {
    let (sent, _) = order.strip_prefix(PREFIX).unwrap_or_default().as_chunks();
    let deadline = move |bytes: &[u8; 4]| match u32::from_le_bytes(*bytes) {
        0 => Deadline::UNKNOWN,
        millis => Deadline::after(now, Duration::from_millis(millis.into())),
    };
    sent.iter().map(deadline).chain(iter::repeat(Deadline::UNKNOWN))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::call::reply::Reply;
    use crate::consensus::node::event::Again;

    #[test]
    fn r69_the_time_left_arrives_and_all_else_is_unknown() {
        let second = Duration::from_secs(1);
        let at = |seconds| Deadline::after(Duration::ZERO, seconds * second);
        let proposal =
            |deadline| Proposal::new(Bytes::new(), Reply::to_nobody(), Again::Never, deadline);
        let order = encode(&[at(9), at(1), Deadline::UNKNOWN].map(proposal), 5 * second);
        assert_eq!(order, b"time-left\n\xa0\x0f\0\0\x01\0\0\0\0\0\0\0"[..]);

        let now = 100 * second;
        let left = |order| Vec::from_iter(decode(order, now).take(4).map(|d| d.left(now)));
        assert_eq!(left(&order), [Some(4 * second), Some(second / 1000), None, None]);
        for other in [&b""[..], b"reset-time", b"time-left\n\x01"] {
            assert_eq!(left(other), [None; 4]);
        }
    }
}
