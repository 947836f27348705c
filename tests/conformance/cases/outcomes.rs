//! What proposals and queries return.

use std::cell::Cell;

use raftline::transport::PROTOCOL;
use raftline::{Consistency, Error, Outcome, Result, Status};

use super::changes::next;
use crate::Way;
use crate::model::Command::{Needs, Padded, Push, Refuse};
use crate::model::REFUSAL;
use crate::site::{BRIEF, MAX_ENTRY, MAX_PENDING, Site, until};

/// How often a call may miss a closed gate before that counts as a failure.
const MAX_ATTEMPTS: u32 = 4;

fn is_refused(reply: &Result<usize>) -> bool {
    matches!(reply, Err(Error::Rejected(reason)) if reason == REFUSAL)
}

/// A command gets its reply. One that is refused or too large changes nothing.
pub(super) async fn outcomes(site: &mut Site) {
    let (calls, before) = (&site.calls, site.items().await.len());
    assert_eq!(calls.propose(Push(1)).await.unwrap(), before + 1);
    let refused = calls.propose(Refuse).await;
    assert!(is_refused(&refused), "{refused:?}");
    let error = calls.propose(Padded(2, "x".repeat(2 * MAX_ENTRY))).await.unwrap_err();
    let is_too_large = matches!(error, Error::TooLarge { limit, .. } if limit == MAX_ENTRY as u64);
    assert!(is_too_large, "{error:?}");
    let (first, earlier) = calls.propose_indexed(Push(3)).await.unwrap();
    let (second, later) = calls.propose_indexed(Push(4)).await.unwrap();
    assert_eq!((first, second), (before + 2, before + 3));
    assert!(earlier < later, "{earlier}, {later}");
    assert_eq!(site.items().await[before..], [1, 3, 4]);
}

/// Many commands keep their order, each has its own outcome, and no limit applies to their sum.
pub(super) async fn many(site: &mut Site) {
    let (calls, before) = (&site.calls, site.items().await.len());
    assert!(calls.propose_many(Vec::new()).await.is_empty());
    let large = Padded(0, "x".repeat(2 * MAX_ENTRY));
    let replies = calls.propose_many(vec![Push(1), Refuse, Push(2), large, Push(3)]).await;
    let [Ok(a), refused, Ok(b), Err(Error::TooLarge { .. }), Ok(c)] = &replies[..] else {
        panic!("{replies:?}");
    };
    assert!(is_refused(refused), "{refused:?}");
    assert_eq!([*a, *b, *c], [before + 1, before + 2, before + 3]);

    // More than the node admits at once, and then more bytes than one entry or request takes.
    let (small, all) = (MAX_PENDING + 2, MAX_PENDING + 8);
    let command = |n| if n < small { Push(n) } else { Padded(n, "x".repeat(MAX_ENTRY / 4)) };
    let replies = calls.propose_many((0..all).map(command).collect()).await;
    let counts: Vec<_> = replies.into_iter().map(Result::unwrap).collect();
    assert_eq!(counts, Vec::from_iter((before + 4..).take(all as usize)));
    assert_eq!(site.items().await[before..], Vec::from_iter((1..=3).chain(0..all)));
}

/// A list continues when the leader dies in its middle. Each command is applied once, and in order.
pub(super) async fn many_across_a_crash(site: &mut Site) {
    // A node sends a list in parts of a quarter of `MAX_PENDING`, so this takes twelve.
    const LENGTH: u32 = 3 * MAX_PENDING;

    let leader = site.nodes.leader().await;
    if site.home == leader {
        site.home = site.replicas.iter().copied().find(|id| *id != leader).unwrap();
        site.reconnect().await;
    }

    // A new cluster begins with a protocol version that sends a list only once.
    let resumes_lists = |status: &Status| status.protocol == PROTOCOL;
    site.replica(leader).await.wait_for(resumes_lists).await.unwrap();
    site.nodes.mailbox(site.home).wait_for(resumes_lists).await.unwrap();
    site.settle().await;

    let (items, index) = site.calls.query_with(Consistency::Linearizable).await.unwrap();
    let before = items.len();
    let mut on_leader = site.nodes.node(leader).calls().await.unwrap().changes(index.into());
    let is_dead = Cell::new(false);

    // The lists follow each other without a pause, so one is in flight whenever the crash comes.
    let calls = &site.calls;
    let lists = async {
        let mut replies = Vec::new();
        while !is_dead.get() {
            let first = replies.len() as u32;
            replies.extend(calls.propose_many((first..first + LENGTH).map(Push).collect()).await);
        }
        replies
    };
    let nodes = &mut site.nodes;
    let death = async {
        next(&mut on_leader).await;
        drop(on_leader);
        nodes.crash(leader).await;
        is_dead.set(true);
    };
    let (replies, ()) = tokio::join!(lists, death);

    for (count, reply) in (before + 1..).zip(&replies) {
        match reply {
            // Without a replica, a node may learn only that the command was applied.
            Err(Error::ReplyLost { .. }) if site.way == Way::Routed => {}
            _ => assert_eq!(reply.as_ref().ok(), Some(&count), "{reply:?}"),
        }
    }

    site.nodes.restart(leader);
    let expected = Vec::from_iter(0..replies.len() as u32);
    for id in &site.replicas {
        assert_eq!(site.items_of(*id).await[before..], expected, "node {id}");
    }
}

/// A key gives the first outcome again, through any node, and changes nothing. Another command under
/// that key is refused.
pub(super) async fn keys(site: &mut Site) {
    let (calls, before) = (&site.calls, site.items().await.len());
    assert_eq!(calls.propose_once("first", Push(1)).await.unwrap(), before + 1);
    assert_eq!(calls.propose_once("second", Push(1)).await.unwrap(), before + 2);
    assert_eq!(calls.propose_once("first", Push(1)).await.unwrap(), before + 1);
    let leader = site.nodes.node(site.nodes.leader().await).calls().await.unwrap();
    assert_eq!(leader.propose_once("second", Push(1)).await.unwrap(), before + 2);
    for calls in [calls, &leader] {
        let reused = calls.propose_once("first", Push(2)).await;
        let is_reuse =
            matches!(&reused, Err(Error::Rejected(why)) if why.contains("another command"));
        assert!(is_reuse, "{reused:?}");
        let refused = calls.propose_once("refused", Refuse).await;
        assert!(is_refused(&refused), "{refused:?}");
    }
    assert_eq!(site.items().await[before..], [1, 1]);
}

/// Each consistency shows what it promises, with an index that fits the answer.
pub(super) async fn reads(site: &mut Site) {
    let leader = site.nodes.node(site.nodes.leader().await).calls().await.unwrap();
    let (count, written) = leader.propose_indexed(Push(1)).await.unwrap();
    let (items, index) = site.calls.query_with(Consistency::Linearizable).await.unwrap();
    assert!(items.len() == count && index >= written, "{items:?} at {index}");

    let (count, written) = leader.propose_indexed(Push(2)).await.unwrap();
    let (stale, index) = site.calls.query_with(Consistency::Stale).await.unwrap();
    assert_eq!(stale.len() == count, index >= written, "{stale:?} at {index}");
    let (items, index) = site.calls.query_with(Consistency::AtLeast(written)).await.unwrap();
    assert!(items.len() == count && index >= written, "{items:?} at {index}");
    assert!(items.starts_with(&stale));

    let unreached = Consistency::AtLeast(written + 1_000_000);
    let error = site.calls.with_timeout(BRIEF).query_with(unreached).await.unwrap_err();
    assert!(error.is_retryable(), "{error:?}");
}

/// Without a quorum, a write and a linearizable read fail, and a stale read works. The error of the
/// write is true.
pub(super) async fn no_quorum(site: &mut Site) {
    site.write(Push(1)).await;
    site.settle().await;
    let before = site.items().await;
    site.split();
    let brief = site.calls.with_timeout(BRIEF);
    let (write, read) = tokio::join!(brief.propose(Push(2)), brief.query());
    let (write, read) = (write.unwrap_err(), read.unwrap_err());
    assert!(read.is_retryable(), "{read:?}");
    assert_eq!(site.calls.query_with(Consistency::Stale).await.unwrap().0, before);
    site.nodes.heal();
    site.write(Push(3)).await;
    let added = site.items().await.split_off(before.len());
    match write.outcome() {
        Outcome::NotApplied => assert_eq!(added, [3], "{write:?}"),
        Outcome::Unknown => assert!(matches!(added[..], [3] | [2, 3] | [3, 2]), "{added:?}"),
        Outcome::Applied => panic!("{write:?}"),
    }
}

/// A command is held back until the last replica runs the version that it needs.
pub(super) async fn version_gates(site: &mut Site) {
    let before = site.items().await.len();
    site.write(Needs(1)).await;
    site.nodes.config_mut().program_version = 2;
    let mut ids = site.nodes.running();
    ids.sort_by_key(|id| site.replicas.contains(id));
    let last = ids.pop().unwrap();
    for id in ids {
        upgrade(site, id).await;
    }
    // A node that is short of processor time may not report the gate in time.
    let mut attempts = 0;
    until(async || {
        attempts += 1;
        let brief = site.calls.with_timeout(BRIEF * (1 << (attempts - 1)));
        let (one, many) = tokio::join!(brief.propose(Needs(2)), brief.propose_many(vec![Needs(2)]));
        let errors = Vec::from_iter(many.into_iter().chain([one]).map(Result::unwrap_err));
        let is_gated = errors.iter().all(|error| matches!(error, Error::NotReady { .. }));
        assert!(is_gated || attempts < MAX_ATTEMPTS, "{errors:?}");
        is_gated.then_some(())
    })
    .await;
    assert_eq!(site.items().await[before..], [1]);
    upgrade(site, last).await;
    site.write(Needs(2)).await;
    assert_eq!(site.items().await[before..], [1, 2]);
}

pub(super) async fn upgrade(site: &mut Site, id: u64) {
    site.nodes.stop(id).await;
    site.nodes.restart(id);
    site.settle().await;
    site.reconnect().await;
}
