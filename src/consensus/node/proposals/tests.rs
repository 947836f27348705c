//! What is packed together, and what decides a proposal.

use std::time::Duration;

use super::*;
use crate::base::protocol::NEWEST;
use crate::call::reply::{Reply, Waiter, reply};
use crate::consensus::node::envelope::{Envelope, commands, open};
use crate::consensus::node::event::Applied;

fn proposals() -> Proposals {
    Proposals::new(SessionId { origin: 1, start: 1, token: 1 })
}

fn ample_room() -> usize {
    usize::MAX
}

fn plain(reply: Reply<Applied>) -> Proposal {
    Proposal::new(Bytes::new(), reply, Again::Never, Deadline::UNKNOWN)
}

fn propose(p: &mut Proposals, data: &[u8]) -> Waiter<Applied> {
    let (reply, waiter) = reply(None);
    p.push(Proposal { data: Bytes::copy_from_slice(data), ..plain(reply) });
    waiter
}

/// Registers a proposal that was appended at this term and index.
fn appended(p: &mut Proposals, (term, index): (Term, Index)) -> Waiter<Applied> {
    let (reply, waiter) = reply(None);
    assert!(reply.begin());
    p.register(term, index, vec![plain(reply)], Duration::ZERO);
    waiter
}

fn is_dropped(mut waiter: Waiter<Applied>) -> bool {
    matches!(waiter.answer(), Some(Err(Error::Dropped)))
}

#[test]
fn many_commands_share_an_entry_and_a_large_one_has_its_own() {
    let mut p = proposals();
    let _waiters: Vec<_> =
        [&[0u8; 10][..], &[], &[1; PACK_BYTES], &[2; 5]].map(|d| propose(&mut p, d)).into();
    let sizes = |packed: Packed| -> Vec<usize> {
        let Ok(Envelope::Commands(body, _)) = open(&packed.data) else { panic!("not commands") };
        commands(&body).map(<[u8]>::len).collect()
    };
    let sizes =
        Vec::from_iter(p.pack(usize::MAX, &mut ample_room(), NEWEST, 0).into_iter().map(sizes));
    assert_eq!(sizes, [vec![10, 0], vec![PACK_BYTES], vec![5]]);
}

/// The engine sends what is proposed at once in one message. More than fits would wait for the
/// answer.
#[test]
fn what_is_proposed_at_once_fits_into_one_message() {
    let mut p = proposals();
    let _waiters: Vec<_> = (0..9).map(|_| propose(&mut p, &[0; 90_000])).collect();
    let mut packs = || p.pack(200_000, &mut ample_room(), NEWEST, 0).len();
    assert_eq!([packs(), packs(), packs(), packs(), packs(), packs()], [2, 2, 2, 2, 1, 0]);
    let _waiter = propose(&mut p, &[0; 300_000]);
    assert_eq!(p.pack(200_000, &mut ample_room(), NEWEST, 0).len(), 1, "alone, however large");
}

#[test]
fn an_abandoned_proposal_is_never_packed() {
    let mut p = proposals();
    assert!(propose(&mut p, b"gone").give_up(Duration::ZERO).is_err());
    assert!(p.pack(usize::MAX, &mut ample_room(), NEWEST, 0).is_empty());
}

#[test]
fn r14_only_an_applied_entry_decides() {
    let mut p = proposals();
    let [old, mut new, mut covered] = [(2, 7), (4, 7), (4, 9)].map(|at| appended(&mut p, at));
    let [winner] = p.decide(4, 7).try_into().unwrap();
    assert!(is_dropped(old));
    winner.reply.send(Ok(Applied { index: 7, data: vec![1] }));
    assert_eq!(new.answer().unwrap().unwrap().data, [1]);
    p.on_snapshot(Position { index: 9, term: 4 }, &Sessions::default());
    assert!(covered.answer().unwrap().unwrap_err().outcome_unknown());
}

/// A deposed leader in an idle cluster: maybe no entry is ever applied at the index that its
/// proposal got.
#[test]
fn r14_an_applied_entry_of_a_later_term_decides_what_is_above_it() {
    let mut p = proposals();
    let [a, b, _c, d] = [(4, 9), (5, 9), (6, 20), (5, 30)].map(|at| appended(&mut p, at));
    assert!(p.decide(5, 7).is_empty());
    assert!(is_dropped(a), "of an earlier term");
    assert_eq!(p.overdue(Index::MAX), 3, "what may still be committed waits");
    p.on_snapshot(Position { index: 8, term: 6 }, &Sessions::default());
    assert!(is_dropped(b) && is_dropped(d));
    assert_eq!(p.decide(6, 20).len(), 1);
}
