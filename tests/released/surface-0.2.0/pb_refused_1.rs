//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Code_match(it: raftline::pb::refused::Code) {
    match it {
        raftline::pb::refused::Code::UnknownOutcome { .. } => {}
        raftline::pb::refused::Code::NotLeader { .. } => {}
        raftline::pb::refused::Code::NoLeader { .. } => {}
        raftline::pb::refused::Code::Overloaded { .. } => {}
        raftline::pb::refused::Code::TooLarge { .. } => {}
        raftline::pb::refused::Code::Dropped { .. } => {}
        raftline::pb::refused::Code::ShuttingDown { .. } => {}
        raftline::pb::refused::Code::Membership { .. } => {}
        raftline::pb::refused::Code::WrongCluster { .. } => {}
        raftline::pb::refused::Code::Invalid { .. } => {}
        raftline::pb::refused::Code::Timeout { .. } => {}
        raftline::pb::refused::Code::AppliedBefore { .. } => {}
    }
}

fn Code_variants() {
    let _: raftline::pb::refused::Code = raftline::pb::refused::Code::UnknownOutcome;
    const _: () = assert!(raftline::pb::refused::Code::UnknownOutcome as i128 == 0);
    let _: raftline::pb::refused::Code = raftline::pb::refused::Code::NotLeader;
    const _: () = assert!(raftline::pb::refused::Code::NotLeader as i128 == 1);
    let _: raftline::pb::refused::Code = raftline::pb::refused::Code::NoLeader;
    const _: () = assert!(raftline::pb::refused::Code::NoLeader as i128 == 2);
    let _: raftline::pb::refused::Code = raftline::pb::refused::Code::Overloaded;
    const _: () = assert!(raftline::pb::refused::Code::Overloaded as i128 == 3);
    let _: raftline::pb::refused::Code = raftline::pb::refused::Code::TooLarge;
    const _: () = assert!(raftline::pb::refused::Code::TooLarge as i128 == 4);
    let _: raftline::pb::refused::Code = raftline::pb::refused::Code::Dropped;
    const _: () = assert!(raftline::pb::refused::Code::Dropped as i128 == 5);
    let _: raftline::pb::refused::Code = raftline::pb::refused::Code::ShuttingDown;
    const _: () = assert!(raftline::pb::refused::Code::ShuttingDown as i128 == 6);
    let _: raftline::pb::refused::Code = raftline::pb::refused::Code::Membership;
    const _: () = assert!(raftline::pb::refused::Code::Membership as i128 == 7);
    let _: raftline::pb::refused::Code = raftline::pb::refused::Code::WrongCluster;
    const _: () = assert!(raftline::pb::refused::Code::WrongCluster as i128 == 8);
    let _: raftline::pb::refused::Code = raftline::pb::refused::Code::Invalid;
    const _: () = assert!(raftline::pb::refused::Code::Invalid as i128 == 9);
    let _: raftline::pb::refused::Code = raftline::pb::refused::Code::Timeout;
    const _: () = assert!(raftline::pb::refused::Code::Timeout as i128 == 10);
    let _: raftline::pb::refused::Code = raftline::pb::refused::Code::AppliedBefore;
    const _: () = assert!(raftline::pb::refused::Code::AppliedBefore as i128 == 11);
}
