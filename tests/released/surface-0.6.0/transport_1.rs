//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Refusal_OtherService(it: raftline::transport::Refusal) {
    if let raftline::transport::Refusal::OtherService { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Refusal_match(it: raftline::transport::Refusal) {
    match it {
        raftline::transport::Refusal::Protocol { .. } => {}
        raftline::transport::Refusal::Cluster { .. } => {}
        raftline::transport::Refusal::Receiver { .. } => {}
        raftline::transport::Refusal::Removed { .. } => {}
        raftline::transport::Refusal::Sender { .. } => {}
        raftline::transport::Refusal::Busy { .. } => {}
        raftline::transport::Refusal::Malformed { .. } => {}
        raftline::transport::Refusal::Rejected { .. } => {}
        raftline::transport::Refusal::OtherService { .. } => {}
        _ => {}
    }
}

fn Refusal_variants() {
    let _: raftline::transport::Refusal = raftline::transport::Refusal::Protocol { theirs: any() };
    let _: raftline::transport::Refusal =
        raftline::transport::Refusal::Cluster { ours: any(), theirs: any() };
    let _: raftline::transport::Refusal = raftline::transport::Refusal::Receiver(any());
    let _: raftline::transport::Refusal = raftline::transport::Refusal::Removed(any());
    let _: raftline::transport::Refusal = raftline::transport::Refusal::Sender(any());
    let _: raftline::transport::Refusal = raftline::transport::Refusal::Busy(any());
    let _: raftline::transport::Refusal = raftline::transport::Refusal::Malformed(any());
    let _: raftline::transport::Refusal = raftline::transport::Refusal::Rejected(any());
    let _: raftline::transport::Refusal = raftline::transport::Refusal::OtherService(any());
}
