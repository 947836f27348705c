//! The initial states of a run: every kind of member, with every kind of disk.

use bytes::Bytes;

use super::ticks;
use super::world::World;
use crate::config::Config;
use crate::storage::log::SnapshotRecord;
use crate::testing::fuzz::input::Input;
use crate::testing::stepped::Machine;
use crate::testing::stepped::disk::{self, Disk, File, incarnation, voters};
use crate::types::{ConfState, Entry, HardState, Membership, Position, RaftId, SnapshotMeta, Term};

pub(super) const OURS: RaftId = 1;
/// Raft ids from 5 up to this one belonged to members that were removed.
const NEXT_RAFT_ID: RaftId = 8;

pub(super) fn config() -> Config {
    Config {
        election_tick: 10,
        heartbeat_tick: 2,
        max_size_per_msg: 256,
        max_inflight_msgs: 4,
        max_apply_lag: 2 << 10,
        max_committed_size_per_ready: 512,
        snapshot_entries: 12,
        snapshot_bytes: 1 << 10,
        snapshot_trailing_entries: 3,
        snapshot_trailing_bytes: 512,
        ..Config::default()
    }
}

pub(super) fn membership(index: u64, conf_state: ConfState) -> Membership {
    disk::membership(index, conf_state, NEXT_RAFT_ID)
}

fn entries(from: u64, to: u64, term: Term) -> impl Iterator<Item = Entry> {
    let data = Bytes::from_static(&[1, 1, 1, 0, 0, 0, b'x']);
    (from..=to).map(move |index| Entry { term, index, data: data.clone(), ..Entry::default() })
}

/// The configuration that a member starts with. None if it does not know any.
fn conf(kind: usize) -> Option<ConfState> {
    let three = voters(&[1, 2, 3]);
    Some(match kind {
        0 => three,
        1 => voters(&[1]),
        2 => ConfState { learners: vec![1], ..voters(&[2, 3]) },
        3 => return None,
        4 => ConfState { voters_outgoing: vec![1, 2, 3], ..voters(&[1, 2, 4]) },
        5 => {
            let (voters_outgoing, learners_next) = (vec![1, 2, 3], vec![3]);
            ConfState { voters_outgoing, learners_next, ..voters(&[1, 2]) }
        }
        6 => ConfState { learners: vec![2, 3], ..voters(&[1]) },
        _ => ConfState { learners: vec![4], ..three },
    })
}

/// The first two bytes choose the kind of node and its past.
pub(super) fn world(input: &mut Input<'_>) -> World {
    let kind = input.below(8);
    let past = input.byte();
    let seed = u64::from(input.byte());
    let mut disk = Disk::new(OURS, OURS, incarnation(OURS, 0));
    if let Some(conf_state) = conf(kind) {
        let membership = membership(1, conf_state);
        disk = Disk::bootstrapped(OURS, &membership);
        let log = &mut disk.durable;
        if past & 1 == 1 {
            log.entries.extend(entries(2, 3, 1).chain(entries(4, 6, 2)));
            log.hard_state = HardState { term: 2, vote: 0, commit: 4 };
        }
        if past & 2 == 2 {
            // A received snapshot that was not restored yet.
            let position = Position { index: 20, term: 2 };
            log.snapshot = Some(SnapshotRecord { position, installing: true });
            (log.compacted, log.entries) = (position, Vec::new());
            log.hard_state = HardState { term: 2, vote: 0, commit: 20 };
            let meta = SnapshotMeta { position, membership, size: 0, crc32: 0 };
            disk.add_file(File { meta, body: Vec::new() });
        }
    }
    disk.identity.boot = 1;
    let mut world = World::new(Machine::new(disk, past & 4 == 4), seed);
    match past >> 4 {
        1..=3 => ticks(&mut world, 21),
        4..=12 => world.campaign(),
        _ => {}
    }
    world
}
