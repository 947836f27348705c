//! The rules of the catalogue, one command at a time.

use super::records::{Count, Duty, Moved, Nodes, Order, Pin, Plan, SetDuty};
use super::*;
use crate::consensus::multi_raft::planner::{self, Condition, Flaws, Situation};

/// `(raft id in group 0, node id)` of each member.
fn nodes(membership: u64, members: &[(RaftId, NodeId)]) -> Command {
    let record = |&(raft_id, node_id): &(RaftId, NodeId)| {
        let incarnation = Incarnation::from_u128(raft_id.into()).to_bytes().to_vec();
        NodeRecord { raft_id, node_id, incarnation, ..NodeRecord::default() }
    };
    Command::Nodes(Nodes { membership, nodes: members.iter().map(record).collect() })
}

fn creation(name: &str) -> Create {
    let (kind, name) = ("k".to_owned(), name.to_owned());
    Create { kind, name, replicas: 3, max_replicas: 1000, protocol: 3, ..Create::default() }
}

fn apply(catalogue: &mut Catalogue, command: Command) -> Result<Vec<GroupId>, Refusal> {
    let mut changed = Vec::new();
    let applied = catalogue.apply(command, &mut changed);
    assert_eq!(Catalogue::from_state(catalogue.to_state()), *catalogue, "a snapshot holds it all");
    applied.map(|()| changed)
}

fn with_nodes(count: u64, groups: usize) -> Catalogue {
    let mut catalogue = Catalogue::default();
    let members: Vec<_> = (1..=count).map(|n| (n, n)).collect();
    assert_eq!(apply(&mut catalogue, nodes(1, &members)), Ok(vec![]));
    for name in 0..groups {
        assert!(apply(&mut catalogue, Command::Create(creation(&name.to_string()))).is_ok());
    }
    catalogue
}

fn replicas(catalogue: &Catalogue, group: GroupId) -> Vec<RaftId> {
    let mut replicas = catalogue.group(group).map(|e| e.replicas.clone()).unwrap_or_default();
    replicas.sort_unstable();
    replicas
}

#[test]
fn replicas_and_first_candidates_are_spread_evenly() {
    let catalogue = with_nodes(5, 100);
    for load in (1..=5).map(|node| catalogue.loads.of(None, node)) {
        assert_eq!(load.replicas, 60);
        assert!((19..=21).contains(&load.leaders), "{:?}", catalogue.loads);
    }
}

#[test]
fn silent_nodes_are_chosen_last_and_never_campaign_first() {
    let mut catalogue = with_nodes(4, 0);
    for name in ["a", "b", "c", "d"] {
        let create = Create { silent: vec![1, 2], ..creation(name) };
        assert!(apply(&mut catalogue, Command::Create(create)).is_ok());
    }
    assert!(catalogue.of_kind("k").all(|e| e.founders[0] > 2 && e.founders[1] > 2));
}

#[test]
fn a_silent_node_founds_a_group_only_if_it_is_known_to_have_run() {
    for (is_voter, founders) in [(false, vec![1]), (true, vec![1, 2])] {
        let mut catalogue = with_nodes(2, 0);
        catalogue.nodes.values_mut().for_each(|node| node.is_voter = is_voter);
        let create = Create { silent: vec![2], ..creation("a") };
        assert!(apply(&mut catalogue, Command::Create(create)).is_ok());
        assert_eq!(replicas(&catalogue, 1), founders);
    }
}

#[test]
fn a_node_that_has_joined_since_a_creation_was_proposed_counts_as_silent() {
    for (unknown_from, founders) in [(2, vec![1]), (3, vec![1, 2])] {
        let mut catalogue = with_nodes(2, 0);
        catalogue.nodes.values_mut().for_each(|node| node.is_voter = false);
        let create = Create { unknown_from: Some(unknown_from), ..creation("a") };
        assert!(apply(&mut catalogue, Command::Create(create)).is_ok());
        assert_eq!(replicas(&catalogue, 1), founders);
    }
}

#[test]
fn a_name_is_free_only_after_a_majority_has_stopped_and_then_gets_a_new_id() {
    let mut catalogue = with_nodes(3, 1);
    let stopped =
        |replica| Command::Stopped(Stopped { group: 1, replica, is_placed: false, term: None });
    assert_eq!(apply(&mut catalogue, Command::Create(creation("0"))), Ok(vec![]), "it exists");
    for command in [stopped(2), Command::Delete(1), stopped(1), stopped(1), stopped(9)] {
        assert!(apply(&mut catalogue, command).is_ok());
    }
    assert_eq!(apply(&mut catalogue, Command::Create(creation("0"))), Err(Refusal::BeingDeleted));
    assert_eq!(apply(&mut catalogue, stopped(3)), Ok(vec![1]));
    assert_eq!(apply(&mut catalogue, Command::Create(creation("0"))), Ok(vec![2]));
}

#[test]
fn a_wiped_node_gets_new_replicas_that_found_nothing() {
    let mut catalogue = with_nodes(3, 2);
    assert_eq!(apply(&mut catalogue, nodes(5, &[(1, 1), (2, 2), (4, 3)])), Ok(vec![1, 2]));
    assert_eq!(replicas(&catalogue, 1), [1, 2, 1 << 32 | 4]);
    assert!(catalogue.of_kind("k").all(|entry| entry.founders.contains(&3)));
    assert_eq!(apply(&mut catalogue, nodes(4, &[(1, 1)])), Ok(vec![]), "an older membership");
    assert!(apply(&mut catalogue, nodes(9, &[(5, 1), (2, 2), (4, 3)])).is_ok());
    assert_eq!(replicas(&catalogue, 1), [2, 1 << 32 | 4, 2 << 32 | 5]);
}

/// Begins a move of group 1.
fn begin(catalogue: &mut Catalogue, from: RaftId, to: RaftId) -> Result<Vec<GroupId>, Refusal> {
    apply(catalogue, Command::Pin(Pin { order: Order { group: 1, from, to }, leader: 0 }))
}

fn report_end(
    catalogue: &mut Catalogue,
    reporter: RaftId,
    (from, to): (RaftId, RaftId),
    is_done: bool,
) {
    assert!(
        apply(
            catalogue,
            Command::Moved(Moved { group: 1, reporter, from, to, is_done, next_raft_id: 0 })
        )
        .is_ok()
    );
}

/// One group on the nodes 1 to 3, which moves from 3 to 4. Returns the new replica, too.
fn moving() -> (Catalogue, RaftId) {
    let mut catalogue = with_nodes(3, 1);
    assert!(apply(&mut catalogue, nodes(2, &[(1, 1), (2, 2), (3, 3), (4, 4)])).is_ok());
    assert_eq!(begin(&mut catalogue, 3, 2), Err(Refusal::Outdated), "it has a replica");
    assert!(begin(&mut catalogue, 3, 4).is_ok());
    assert_eq!(begin(&mut catalogue, 2, 0), Err(Refusal::Outdated), "one move at a time");
    (catalogue, 1 << 32 | 4)
}

#[test]
fn a_move_ends_as_a_majority_of_the_remaining_replicas_reports_even_if_it_was_cancelled() {
    for is_done in [true, false] {
        let (mut catalogue, new) = moving();
        let cancels = vec![Choice { group: 1, replica: new }];
        let plan = Plan { epoch: catalogue.epoch, cancels, ..Plan::default() };
        assert!(apply(&mut catalogue, Command::Plan(plan.clone())).is_ok());
        assert_eq!(apply(&mut catalogue, Command::Plan(plan)), Err(Refusal::Outdated));
        let (gone, kept) = if is_done { (3, new) } else { (new, 3) };
        [1, 1, gone].into_iter().for_each(|id| report_end(&mut catalogue, id, (3, new), is_done));
        report_end(&mut catalogue, 2, (2, new), is_done);
        assert_eq!(replicas(&catalogue, 1), [1, 2, 3, new]);
        report_end(&mut catalogue, kept, (3, new), is_done);
        assert_eq!((replicas(&catalogue, 1), catalogue.moving().count()), (vec![1, 2, kept], 0));
    }
}

#[test]
fn a_replica_that_is_wiped_during_its_move_is_replaced_after_the_move() {
    let (mut catalogue, new) = moving();
    assert!(apply(&mut catalogue, nodes(3, &[(1, 1), (2, 2), (3, 3), (5, 4)])).is_ok());
    assert!(catalogue.moving().all(|entry| entry.leaving() == new), "the move is cancelled");
    [1, 2].into_iter().for_each(|id| report_end(&mut catalogue, id, (3, new), true));
    assert_eq!(replicas(&catalogue, 1), [1, 2, 2 << 32 | 5], "the swap had come first");
}

#[test]
fn a_group_that_moves_ends_only_if_the_old_and_the_new_replicas_lack_a_quorum() {
    let (mut catalogue, new) = moving();
    let stopped =
        |replica| Command::Stopped(Stopped { group: 1, replica, is_placed: true, term: None });
    for command in [Command::Delete(1), stopped(1), stopped(3)] {
        assert!(apply(&mut catalogue, command).is_ok());
    }
    assert!(catalogue.group(1).is_some(), "replica 2 and the new one may be a quorum");
    assert!(apply(&mut catalogue, stopped(new)).is_ok());
    assert!(catalogue.group(1).is_none());
}

#[test]
fn a_node_is_drained_only_if_enough_are_left_and_then_gets_no_new_group() {
    let mut catalogue = with_nodes(4, 4);
    let drain = |node| Command::Duty(SetDuty { node, duty: Duty::Draining.into() });
    assert!(apply(&mut catalogue, drain(4)).is_ok());
    assert_eq!(apply(&mut catalogue, drain(3)), Err(Refusal::TooFewNodes));
    assert_eq!(apply(&mut catalogue, Command::Create(creation("new"))), Ok(vec![5]));
    assert_eq!(replicas(&catalogue, 5), [1, 2, 3]);
}

#[test]
fn the_limit_of_replicas_and_the_number_of_shards_are_kept() {
    let mut catalogue = with_nodes(3, 2);
    let mut create = |create| apply(&mut catalogue, Command::Create(create));
    assert_eq!(create(Create { max_replicas: 2, ..creation("a") }), Err(Refusal::Full));
    assert_eq!(create(Create { shards: 4, ..creation("b") }), Ok(vec![3]));
    assert_eq!(create(Create { shards: 5, ..creation("c") }), Err(Refusal::OtherShardCount));
    let nowhere = apply(&mut Catalogue::default(), Command::Create(creation("a")));
    assert_eq!(nowhere, Err(Refusal::NoNodes));
}

#[test]
fn a_group_with_new_replicas_ends_by_a_majority_only_if_all_its_replicas_vote() {
    for is_placed in [false, true] {
        let mut catalogue = with_nodes(3, 1);
        assert!(apply(&mut catalogue, nodes(2, &[(1, 1), (4, 2), (5, 3)])).is_ok());
        assert!(apply(&mut catalogue, Command::Delete(1)).is_ok());
        for replica in replicas(&catalogue, 1).split_off(1) {
            let stopped = Command::Stopped(Stopped { group: 1, replica, is_placed, term: None });
            assert!(apply(&mut catalogue, stopped).is_ok());
        }
        assert_eq!(catalogue.group(1).is_none(), is_placed, "the founder may be the only voter");
    }
}

#[test]
fn a_node_may_lose_its_replicas_only_if_a_majority_is_heard_and_votes() {
    let mut catalogue = with_nodes(3, 1);
    assert!(catalogue.stranded_by(3, |_, _| true).is_empty());
    assert_eq!(catalogue.stranded_by(3, |_, node| node != 2).len(), 1, "two nodes at once");
    assert!(catalogue.stranded_by(4, |_, _| false).is_empty(), "a node without a replica");

    assert!(apply(&mut catalogue, nodes(5, &[(1, 1), (2, 2), (4, 3)])).is_ok());
    assert_eq!(catalogue.stranded_by(2, |_, _| true).len(), 1, "the next node, before the repair");
    assert!(catalogue.stranded_by(4, |_, _| true).is_empty(), "the same node again");
    let voting = Voting { group: 1, replica: 1 << 32 | 4 };
    assert_eq!(apply(&mut catalogue, Command::Voting(voting)), Ok(vec![1]));
    assert!(catalogue.stranded_by(2, |_, _| true).is_empty());
}

#[test]
fn a_draft_has_one_founder_and_is_either_published_or_discarded() {
    let mut catalogue = with_nodes(5, 0);
    let draft_on = |founder| {
        let draft = Some(records::Draft { founder, call: 9, source: vec![1], term: 0 });
        Command::Create(Create { draft, ..creation("a") })
    };
    let is_visible = |catalogue: &Catalogue| catalogue.find("k", "a").map(Entry::is_visible);
    assert_eq!(apply(&mut catalogue, draft_on(6)), Err(Refusal::NoNodes));
    assert_eq!(apply(&mut catalogue, draft_on(5)), Ok(vec![1]));
    assert!(catalogue.drafts().all(|entry| entry.founders == [5]));
    let generations: Vec<u64> = replicas(&catalogue, 1).iter().map(|id| id >> 32).collect();
    assert_eq!((generations, is_visible(&catalogue)), (vec![0, 1, 2], Some(false)));
    assert_eq!(apply(&mut catalogue, Command::Create(creation("a"))), Ok(vec![]));

    assert_eq!(apply(&mut catalogue, Command::Discard(1)), Ok(vec![1]));
    assert_eq!(apply(&mut catalogue, draft_on(4)), Ok(vec![2]));
    assert_eq!(apply(&mut catalogue, Command::Publish(1)), Ok(vec![]), "it comes too late");
    assert_eq!(is_visible(&catalogue), Some(false));
    assert_eq!(apply(&mut catalogue, Command::Publish(2)), Ok(vec![2]));
    assert_eq!(apply(&mut catalogue, Command::Discard(2)), Ok(vec![]), "it comes too late");
    assert_eq!((is_visible(&catalogue), catalogue.drafts().count()), (Some(true), 0));
}

#[test]
fn r50_a_new_group_begins_above_a_deleted_one_also_if_its_last_term_is_unknown() {
    let cases = [(Some(7), 0, 7..=7), (None, 0, 1001..=1100), (None, 5000, 5001..=5100)];
    for (term, leap, expected) in cases {
        let mut catalogue = with_nodes(1, 1);
        let commands = [
            Command::Programs(records::Programs::default()),
            Command::Leap(records::Leap { group: 1, term: leap }),
            Command::Delete(1),
            Command::Stopped(Stopped { group: 1, replica: 1, is_placed: true, term }),
            Command::Create(Create { clock_term: 1000, ..creation("0") }),
        ];
        assert!(commands.into_iter().all(|command| apply(&mut catalogue, command).is_ok()));
        assert!(
            catalogue.group(2).is_some_and(|new| expected.contains(&new.term)),
            "{catalogue:?}"
        );
    }
}

#[test]
fn r49_a_blocked_removal_is_cancelled_and_late_reports_end_no_later_one() {
    let mut catalogue = with_nodes(3, 1);
    let count = Count { kind: "k".to_owned(), count: 2 };
    assert!(apply(&mut catalogue, Command::Replicas(count)).is_ok());
    let undo = |catalogue: &mut Catalogue, generation: u64| {
        for reporter in [1, 2] {
            let next_raft_id = generation << 32;
            let report = Moved { group: 1, reporter, from: 1, next_raft_id, ..Moved::default() };
            assert!(apply(catalogue, Command::Moved(report)).is_ok());
        }
        catalogue.moving().next().is_none()
    };
    let failed = Flaws { failed: [(1, 3)].into(), ..Flaws::default() };
    let differing = Flaws { differing: [(1, 1)].into(), ..Flaws::default() };
    for (generation, flaws) in [(1, failed), (2, differing)] {
        let order = Order { group: 1, from: 1, to: 0 };
        assert!(apply(&mut catalogue, Command::Pin(Pin { order, leader: 0 })).is_ok());
        assert!(!undo(&mut catalogue, generation));
        let plan = |flaws: &Flaws| {
            let (nodes, flaws) = ((1..=3).map(|n| (n, Condition::Steady)).collect(), flaws.clone());
            let situation = Situation { nodes, flaws, ..Situation::default() };
            planner::plan(&catalogue, &situation, 1).command(&catalogue)
        };
        assert!(plan(&Flaws::default()).is_none());
        let cancel = Command::Plan(plan(&flaws).unwrap_or_default());
        assert_eq!(apply(&mut catalogue, cancel), Ok(vec![1]));
        assert!(!undo(&mut catalogue, generation) && undo(&mut catalogue, generation + 1));
        assert_eq!(replicas(&catalogue, 1), [1, 2, 3]);
    }
}
