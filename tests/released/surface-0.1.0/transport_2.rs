//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn TransportError_Refused(it: raftline::transport::TransportError) {
    if let raftline::transport::TransportError::Refused { 0: a0, .. } = it {
        let _: Is<raftline::transport::Refusal> = a0.exactly();
    }
}

fn TransportError_match(it: raftline::transport::TransportError) {
    match it {
        raftline::transport::TransportError::Unreachable { .. } => {}
        raftline::transport::TransportError::Lost { .. } => {}
        raftline::transport::TransportError::Refused { .. } => {}
        _ => {}
    }
}

fn TransportError_variants() {
    let _: raftline::transport::TransportError =
        raftline::transport::TransportError::Unreachable { addr: any(), reason: any() };
    let _: raftline::transport::TransportError =
        raftline::transport::TransportError::Lost { addr: any(), reason: any() };
    let _: raftline::transport::TransportError =
        raftline::transport::TransportError::Refused(any());
}

fn TransportError_traits(
    it: raftline::transport::TransportError,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::error::Error
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}
