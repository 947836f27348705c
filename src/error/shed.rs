//! The `Overloaded` of a call that is *shed*: it is refused after it has waited for a Store until
//! near its deadline (R69, R70).
//!
//! A limit on calls or bytes refuses at once, so a retry has nearly the whole timeout left. A call
//! that was shed has not: a `Client` does not retry it, and the rest of its list is not sent.

use super::Error;

const WHAT: &str = "the load of the Store, in percent,";

/// Stands for the bound of a shed call on the wire. No real limit is ever reached at this value,
/// and earlier releases report it as any other overload.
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
