//! The feed of changes, and the wakes in it.

use std::time::Duration;

use futures::StreamExt;
use raftline::typed::NoReply;
use raftline::{ChangesError, Consistency, Cursor, Error};

use crate::calls::{Feed, Seen};
use crate::model::Command::{Count, Push, Refuse, WakeIn};
use crate::model::{REFUSAL, UNDECODABLE, UNENCODABLE, WOKE};
use crate::site::Site;
use crate::{State, Way};

pub(super) async fn next(feed: &mut Feed) -> Seen {
    feed.next().await.expect("the feed has ended").unwrap()
}

/// The number of items, and the changes from there on.
pub(super) async fn watch(site: &Site) -> (usize, Feed) {
    let (items, index) = site.calls.query_with(Consistency::Linearizable).await.unwrap();
    (items.len(), site.calls.changes(index.into()))
}

/// Each command comes once and in order, with its outcome and key. Each position resumes with the
/// next one.
pub(super) async fn changes(site: &mut Site) {
    let (calls, (before, mut feed)) = (&site.calls, watch(site).await);
    for _ in 0..2 {
        calls.propose_once("watched", Push(1)).await.unwrap();
    }
    calls.propose(Refuse).await.unwrap_err();
    // These may share a log entry.
    assert!(calls.propose_many(vec![Push(2), Push(3), Push(4)]).await.iter().all(Result::is_ok));
    calls.propose(Push(5)).await.unwrap();

    let pushed = |n: u32| (Some(Push(n)), Ok(before + n as usize));
    let refused = (Some(Refuse), Err(NoReply::Rejected(REFUSAL.to_owned())));
    let mut all = Vec::new();
    for expected in [pushed(1), refused, pushed(2), pushed(3), pushed(4), pushed(5)] {
        let seen = next(&mut feed).await;
        assert_eq!((seen.command.clone(), seen.reply.clone()), expected);
        all.push(seen);
    }
    assert_eq!(all[0].key.as_deref(), Some(&b"watched"[..]));
    for (seen, following) in all.iter().zip(&all[1..]) {
        if site.state == State::Store && seen.position == following.position {
            continue;
        }
        assert!(seen.position < following.position, "{all:?}");
        assert_eq!(next(&mut calls.changes(seen.position)).await, *following);
    }
}

/// A command whose reply cannot be encoded or decoded is applied once, and is never reported as
/// rejected: not to its caller, not to a retry, and not in the feed.
pub(super) async fn lost_replies(site: &mut Site) {
    for (count, step) in [(UNENCODABLE, "encoded"), (UNDECODABLE, "decoded")] {
        let (calls, (before, mut feed)) = (&site.calls, watch(site).await);
        let has_cause = |reason: &str| reason.contains(step) && reason.contains("no such count");

        let mut results = calls.propose_many(vec![Count(count)]).await;
        results.push(calls.propose(Count(count)).await);
        for _ in 0..2 {
            results.push(calls.propose_once(step, Count(count)).await);
        }
        for result in results {
            let is_lost = matches!(&result, Err(Error::ReplyLost { reason }) if has_cause(reason));
            assert!(is_lost, "{result:?}");
        }

        assert_eq!(site.items().await.len(), before + 3);
        for _ in 0..3 {
            let reply = next(&mut feed).await.reply;
            assert!(matches!(&reply, Err(NoReply::Lost(reason)) if has_cause(reason)), "{reply:?}");
        }
    }
}

/// Changes begin at the index of any answer without a gap or a repeat, also during writes.
pub(super) async fn reads_then_changes(site: &mut Site) {
    let calls = &site.calls;
    let (_, written) = calls.propose_indexed(Push(0)).await.unwrap();
    site.settle().await;
    let write = async {
        for n in 1..=6 {
            calls.propose(Push(n)).await.unwrap();
        }
    };
    let read = async {
        let mut answers = Vec::new();
        let all = [Consistency::Stale, Consistency::Linearizable, Consistency::AtLeast(written)];
        for consistency in all.repeat(2) {
            answers.push(calls.query_with(consistency).await.unwrap());
        }
        answers
    };
    let ((), answers) = tokio::join!(write, read);
    calls.propose(Push(7)).await.unwrap();
    let all = site.items().await;
    for (mut items, index) in answers {
        let mut feed = calls.changes(index.into());
        while items.len() < all.len() {
            let Some(Push(item)) = next(&mut feed).await.command else { panic!("no such write") };
            items.push(item);
        }
        assert_eq!(items, all, "from index {index}");
    }
}

/// An index that the cluster has not reached ends the feed with `Missed`.
pub(super) async fn unreached_index(site: &mut Site) {
    let (_, index) = site.calls.query_with(Consistency::Linearizable).await.unwrap();
    let mut feed = site.calls.changes(Cursor::from(index + 1_000_000));
    let first = feed.next().await;
    assert!(matches!(first, Some(Err(ChangesError::Missed(_)))), "{first:?}");
    assert!(feed.next().await.is_none());
}

/// A wake runs once, without a further command, and shows in the state and in the feed.
pub(super) async fn timers(site: &mut Site) {
    let (before, mut feed) = watch(site).await;
    let command = WakeIn(Duration::from_millis(100));
    site.calls.propose(command.clone()).await.unwrap();
    assert_eq!(next(&mut feed).await.command, Some(command));
    let wake = next(&mut feed).await;
    assert_eq!((wake.command, wake.reply), (None, Ok(before + 1)));
    site.calls.propose(Push(1)).await.unwrap();
    assert_eq!(site.items().await[before..], [WOKE, 1]);
    assert_eq!(next(&mut site.calls.changes(wake.position)).await.command, Some(Push(1)));
}

/// A timer of a day runs once the clock has jumped past it, and not before. A group sleeps meanwhile.
pub(super) async fn late_timers(site: &mut Site) {
    const HOUR: Duration = Duration::from_secs(3600);
    site.write(WakeIn(24 * HOUR)).await;
    let before = site.items().await.len();
    for (jump, expected) in [(23 * HOUR, &[][..]), (HOUR, &[WOKE])] {
        tokio::time::sleep(Duration::from_secs(20)).await;
        site.nodes.advance(jump).await;
        // A stale read wakes no group.
        let calls = site.nodes.node(site.replicas[0]).calls().await.unwrap();
        assert_eq!(calls.query_with(Consistency::Stale).await.unwrap().0[before..], *expected);
    }
}

/// The feed has no gap and no repeat when the node that serves it crashes. A handle on that node
/// ends with it, and its consumer resumes on another node.
pub(super) async fn changes_across_crashes(site: &mut Site) {
    let is_local = matches!(site.way, Way::Raft | Way::Local);
    // Otherwise any replica may be the one that serves.
    let victims = if is_local { vec![site.home] } else { site.replicas.clone() };
    let (_, mut feed) = watch(site).await;
    for victim in victims {
        site.write(Push(1)).await;
        let seen = next(&mut feed).await;
        assert_eq!(seen.command, Some(Push(1)));
        site.write(Push(2)).await;
        site.nodes.crash(victim).await;
        if is_local {
            site.home = site.nodes.running()[0];
            site.reconnect().await;
            feed = site.calls.changes(seen.position);
        }
        site.write(Push(3)).await;
        for item in [2, 3] {
            assert_eq!(next(&mut feed).await.command, Some(Push(item)), "without node {victim}");
        }
        site.nodes.restart(victim);
        site.settle().await;
    }
    site.write(Push(4)).await;
    assert_eq!(next(&mut feed).await.command, Some(Push(4)));
}
