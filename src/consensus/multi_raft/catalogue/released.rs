//! The commands and the snapshots of the catalogue, as they are stored.

use super::Catalogue;
use super::records::*;
use crate::base::protocol::released::{BIG, assert_messages};

const ORDER: Order = Order { group: BIG, from: 2, to: 3 };
const RECOVERY: Recovery = Recovery { survivor: BIG, next_raft_id: 2 };

fn nodes() -> Vec<NodeRecord> {
    let node = NodeRecord {
        raft_id: 3,
        node_id: BIG,
        incarnation: b"i".into(),
        is_removed: true,
        zone: Some(String::new()),
        duty: Duty::Abandoned.into(),
        is_voter: false,
        program: None,
    };
    vec![node, NodeRecord { is_voter: true, ..NodeRecord::default() }]
}

fn count(count: u32) -> Count {
    Count { kind: "k".into(), count }
}

#[test]
fn commands_have_the_released_bytes() {
    let create = Create {
        kind: "k".into(),
        name: "n".into(),
        replicas: 3,
        max_replicas: BIG,
        shards: 5,
        silent: vec![6],
        protocol: 7,
        draft: Some(Draft { founder: 1, call: BIG, source: b"s".into(), term: 0 }),
        unknown_from: Some(0),
        clock_term: 0,
        begins_at_clock: false,
    };
    let choice = |replica| Choice { group: BIG, replica };
    let plan = Plan {
        epoch: BIG,
        moves: vec![ORDER],
        cancels: vec![choice(3)],
        leaders: vec![choice(4)],
        repairs: vec![Order::default()],
    };
    let commands = [
        Command::Nodes(Nodes { membership: BIG, nodes: nodes() }),
        Command::Create(create),
        Command::Voting(Voting { group: BIG, replica: 2 }),
        Command::Delete(BIG),
        Command::Stopped(Stopped { group: BIG, replica: 2, is_placed: true, term: None }),
        Command::Publish(BIG),
        Command::Discard(BIG),
        Command::Zone(Zone { node: BIG, zone: "z".into() }),
        Command::Duty(SetDuty { node: BIG, duty: Duty::Draining.into() }),
        Command::Replicas(count(2)),
        Command::Plan(plan),
        Command::Pin(Pin { order: ORDER, leader: BIG }),
        Command::Moved(Moved {
            group: BIG,
            reporter: 2,
            from: 3,
            to: 4,
            is_done: true,
            next_raft_id: 0,
        }),
        Command::Recover(Recover { group: BIG, recovery: RECOVERY }),
        Command::Purged(choice(2)),
    ];
    let released = "\
        210a1f0880808080802012120803108080808080201a016920012a003002120238012812260a016b12016e18\
        032080808080802028053201063807420c0801108080808080201a017348000b3a0908808080808020100207\
        188080808080200d220b0880808080802010021801072880808080802007308080808080200c420a08808080\
        80802012017a0b4a090880808080802010010752050a016b10022e5a2c08808080808020120b088080808080\
        20100218031a0908808080808020100322090880808080802010042a001662140a0b08808080808020100218\
        0310808080808020116a0f088080808080201002180320042801147212088080808080201209088080808080\
        2010020b7a09088080808080201002";
    assert_messages(&commands.map(|command| Proposal { command: Some(command) }), released);
}

#[test]
fn refusals_have_the_released_codes() {
    use Refusal::*;
    let all = [NoNodes, BeingDeleted, Full, OtherShardCount, TooFewNodes, Outdated];
    assert_eq!(all.map(i32::from), [0, 1, 2, 3, 4, 5]);
}

#[test]
fn a_snapshot_has_the_released_bytes() {
    let entry = Entry {
        id: BIG,
        kind: "k".into(),
        name: "n".into(),
        founders: vec![4],
        replicas: vec![5, BIG],
        promoted: vec![14],
        wanted: 6,
        generation: 7,
        protocol: 8,
        is_deleting: true,
        stopped: vec![10],
        is_placed: false,
        source: b"s".into(),
        draft: Some(0),
        leader: 15,
        moving: Some(Box::new(Move { from: BIG, to: 2, is_cancelled: true, reporters: vec![4] })),
        is_pinned: false,
        recovery: Some(RECOVERY),
        lost: vec![19],
        left: vec![20],
        left_in: 21,
        ..Entry::default()
    };
    let placed = Entry { is_placed: true, ..Entry::default() };
    let state = State {
        version: BIG,
        membership: 2,
        nodes: nodes(),
        groups: vec![entry, placed, Entry { is_pinned: true, ..Entry::default() }],
        last_group: 5,
        shards: vec![count(6)],
        replicas: vec![count(7)],
        epoch: 8,
        era: 9,
        ..State::default()
    };
    let released = "\
        96010880808080802010021a120803108080808080201a016920012a0030021a023801225608808080808020\
        12016b1a016e2201042a0705808080808020300638074008480152010a620173680072010e780f82010e0880\
        8080808020100218012201049201090880808080802010029a010113a2010114a80115220258012203880101\
        280532050a016b10063a050a016b100740084809";
    assert_messages(&[state], released);
}

/// Each node chooses the founders when it applies the command, so all releases must choose alike.
#[test]
fn new_groups_are_placed_as_the_release_places_them() {
    let node =
        |id| NodeRecord { raft_id: id, node_id: id, is_voter: true, ..NodeRecord::default() };
    let mut commands =
        vec![Command::Nodes(Nodes { membership: 1, nodes: (1..=5).map(node).collect() })];
    commands.extend((1..=5).map(|node| Command::Zone(Zone { node, zone: (node % 3).to_string() })));
    commands.extend((0..8_u32).map(|n| {
        Command::Create(Create {
            kind: (n % 2).to_string(),
            name: n.to_string(),
            replicas: 1 + n % 3,
            max_replicas: 100,
            silent: if n > 4 { vec![3] } else { Vec::new() },
            protocol: 3,
            clock_term: BIG,
            ..Create::default()
        })
    }));
    let mut catalogue = Catalogue::default();
    for command in commands {
        assert_eq!(catalogue.apply(command, &mut Vec::new()), Ok(()));
    }
    let released = "\
        ff01080e10011a09080110012a013138011a09080210022a013238011a09080310032a013038011a09080410\
        042a013138011a09080510052a01323801221408011201301a01302201012a01013001400378012216080212\
        01311a0131220203052a020305300240037803221808031201301a013222030204032a030204033003400378\
        02221408041201311a01332201022a0102300140037802221608051201301a0134220205012a020501300240\
        037805221808061201311a013522030401022a03040102300340037804221408071201301a01362201052a01\
        05300140037805221608081201311a0137220205042a02050430024003780528084006480e";
    assert_messages(&[catalogue.to_state()], released);
}
