//! The `Overloaded` error of a call that is *shed*: the call is refused after it has waited in a
//! queue until near its deadline (R69, R70).
//!
//! A node's limit on calls or bytes also causes `Overloaded`. That error is returned at once, so a
//! retry has nearly the whole timeout left. A call that was shed has used up its time. So a
//! `Client` does not retry it, and does not send the commands that follow it in the same list.
//!
//! Both cases share one variant of `Error`. Within a process, the field `what` distinguishes them.
//! That field is not sent, so on the wire a special value of `bound` does.

use super::Error;

/// The `what` of a shed call. With the bound of 100, the message reads "the load of the cluster, in
/// percent, has reached its limit of 100".
const WHAT: &str = "the load of the cluster, in percent,";

/// Stands for the bound of a shed call on the wire. No real limit is ever reached at this value.
const SHED_ON_THE_WIRE: u64 = u64::MAX;

impl Error {
    pub(crate) fn shed() -> Self {
        Self::Overloaded { what: WHAT, bound: 100 }
    }

    pub(crate) fn is_shed(&self) -> bool {
        matches!(self, Self::Overloaded { what: WHAT, .. })
    }

    /// The number that is sent for the `bound` of this `Overloaded`.
    pub(crate) fn encode_bound(&self, bound: u64) -> u64 {
        if self.is_shed() { SHED_ON_THE_WIRE } else { bound }
    }

    /// An `Overloaded` from another process. `what` names the limit, which is not sent.
    pub(crate) fn decode_overloaded(what: &'static str, bound: u64) -> Self {
        if bound == SHED_ON_THE_WIRE { Self::shed() } else { Self::Overloaded { what, bound } }
    }
}
