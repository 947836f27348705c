//! Fuzzes one node with peers that send whatever the input dictates: honest answers, damaged ones
//! and invented ones. In between come ticks, late completions of the disk and the Store, requests,
//! and crashes.
//!
//! Besides the rules that `testing::stepped` checks, the node must not panic, its status must obey
//! I7 (no term or index decreases) and I8 (snapshot, commit index and end of the log are in order),
//! and the Store must not get two versions of a committed entry (I6).

mod forge;
mod start;
mod world;

use super::input::Input;
use crate::consensus::node::event::{
    Again, Change, Event, Freshness, Proposal, Read, SnapshotEvent, Transferred,
};
use crate::testing::stepped::disk::addr;
use crate::types::deadline::Deadline;
use crate::types::{Incarnation, Position};
use world::World;

/// The most steps of one input.
const MAX_STEPS: usize = 400;

/// How often each situation occurred. The tests require that all of them do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(test, derive(serde::Serialize))]
pub(super) struct Seen {
    pub(super) follower: u64,
    pub(super) pre_candidate: u64,
    pub(super) candidate: u64,
    pub(super) leader: u64,
    pub(super) learner: u64,
    pub(super) joiner: u64,
    pub(super) joint: u64,
    pub(super) installing: u64,
    pub(super) stepped: u64,
    pub(super) refused: u64,
    pub(super) crashes: u64,
    pub(super) ended: u64,
    pub(super) applied: u64,
    pub(super) changes: u64,
    pub(super) reads: u64,
    pub(super) captured: u64,
    pub(super) overwritten: u64,
}

/// Fuzzes the validation of peer messages, and the node behind it.
pub fn gate(data: &[u8]) {
    run(data);
}

pub(super) fn run(data: &[u8]) -> Seen {
    let mut input = Input::new(data);
    let mut world = start::world(&mut input);
    for _ in 0..MAX_STEPS {
        if input.is_empty() {
            break;
        }
        step(&mut world, &mut input);
    }
    // At the end, everything that is still pending may arrive.
    world.drive();
    world.seen
}

fn step(w: &mut World, input: &mut Input<'_>) {
    let op = input.byte();
    match op & 31 {
        0..=2 => ticks(w, input.below(24)),
        3..=7 => w.answer(input),
        8..=10 => w.lead(input),
        11..=15 => w.damaged(input),
        16 => w.invented(input),
        17 | 18 => w.machine.sync(1 + input.below(4)),
        19 | 20 => w.run_store(1 + input.below(4)),
        21 | 22 => propose(w, input),
        23 => read(w, input),
        24 => change(w, input),
        25 => transfer(w, input),
        26 => w.machine.push(Event::Unreachable { peer: input.below(9) as u64 }),
        27 => {
            let (to, choice) = (input.below(9) as u64, input.byte());
            let at = Position { index: u64::from(choice >> 3), term: 1 };
            w.machine.push(Event::Snapshot(SnapshotEvent::Sent {
                to,
                how: ended(choice & 1 != 0, choice & 6 == 6, at),
            }));
        }
        28 => w.crash_and_start(input.below(6)),
        29 => w.drive(),
        30 => w.peer_snapshot(input),
        _ if input.below(16) == 0 => w.machine.push(Event::Stop),
        _ => w.drive(),
    }
    // Sometimes several events arrive in one step.
    if op & 32 == 0 {
        w.step();
    }
}

/// The result of a transfer of a snapshot.
fn ended(arrived: bool, unreadable: bool, position: Position) -> Transferred {
    match (arrived, unreadable) {
        (true, _) => Transferred::Arrived,
        (false, true) => Transferred::Unreadable(position),
        (false, false) => Transferred::Broken,
    }
}

fn ticks(w: &mut World, n: usize) {
    (0..=n).for_each(|_| w.tick());
}

fn propose(w: &mut World, input: &mut Input<'_>) {
    for _ in 0..=input.below(3) {
        let data = input.blob().to_vec().into();
        w.request(|reply| {
            Event::Propose(Proposal::new(data, reply, Again::Allowed, Deadline::UNKNOWN))
        });
    }
}

fn read(w: &mut World, input: &mut Input<'_>) {
    let freshness = match input.below(4) {
        0 => Freshness::Stale,
        1 => Freshness::AtLeast(input.number(5)),
        _ => Freshness::Linearizable,
    };
    w.request(|reply| Event::Read(Read::new(None, freshness, reply)));
}

fn change(w: &mut World, input: &mut Input<'_>) {
    let node_id = input.below(8) as u64;
    let incarnation = Incarnation::from_u128(input.below(8) as u128);
    let addr = addr(input.below(4) as u64);
    let other = (node_id + 1) % 8;
    let change = match input.below(12) {
        0 | 4 => Change::Join { node_id, incarnation, addr, voter: true },
        1 => Change::Join { node_id, incarnation, addr, voter: false },
        2 => Change::Remove { node_id },
        3 => Change::Announce { node_id, incarnation, addr },
        5 => Change::AddLearner { node_id, addr },
        6 => Change::AddVoter { node_id, addr, added: false },
        7 => Change::Promote { node_id },
        8 => Change::Demote { node_id },
        9 => Change::Replace { old: node_id, new: other },
        10 => Change::SetMembers { voters: vec![node_id], learners: vec![other] },
        _ => Change::UpdateMember { node_id, addr: Some(addr), metadata: None },
    };
    w.seen.changes += 1;
    w.request(|reply| Event::Change { change, reply });
}

fn transfer(w: &mut World, input: &mut Input<'_>) {
    let to = Some(input.below(6) as u64).filter(|to| *to != 0);
    w.request(|reply| Event::Transfer { to, reply });
}
