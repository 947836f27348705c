//! Single bootstrap decisions. `orders` explores interleavings of the events in `model`.
#![expect(clippy::unwrap_used, reason = "tests")]

mod model;
mod orders;

use super::config::BootstrapConfig;
use super::decide::*;
use super::peer::{Answer, Answers, BootstrapPeer};
use super::round;
use crate::base::protocol::FLOOR;
use crate::runtime::host::caller::Reply;
use crate::runtime::host::standing::InitialState;
use crate::runtime::host::standing::Standing;
use crate::types::{ClusterId, Incarnation, Membership, NodeId};

const FRESH: ClusterId = ClusterId::from_u128(77);

fn addr(n: u64) -> String {
    format!("n{n}:1")
}

fn all(n: u64) -> Vec<String> {
    (1..=n).map(addr).collect()
}

/// Node `n`, with nodes 1 to 3 as its initial members.
fn node(n: NodeId) -> BootstrapPeer {
    with(n, &all(3), None)
}

fn with(n: NodeId, given: &[String], expect: Option<usize>) -> BootstrapPeer {
    BootstrapPeer {
        node_id: n,
        incarnation: Incarnation::from_u128(u128::from(n)),
        addr: addr(n),
        config: BootstrapConfig::new(&addr(n), given, expect).unwrap(),
        protocol: 2,
        agreed: None,
        heard: Vec::new(),
        state: None,
        is_durable: false,
        is_learner: false,
    }
}

fn answers<const N: usize>(of: [BootstrapPeer; N]) -> Answers {
    of.into_iter().map(|c| (c.addr.clone(), Answer::Empty(c))).collect()
}

fn of(cluster: u128, members: &[&BootstrapPeer]) -> Membership {
    let members = members.iter().map(|c| (c.node_id, c.incarnation, c.addr.as_str()));
    record(ClusterId::from_u128(cluster), 2, members)
}

fn waits(step: Step) -> String {
    match step {
        Step::Wait(text) => text,
        other => panic!("{other:?}"),
    }
}

fn refused(step: Step) -> String {
    match step {
        Step::Refuse(e) => e.to_string(),
        other => panic!("{other:?}"),
    }
}

fn step(me: &BootstrapPeer, answers: &Answers) -> Step {
    decide(me, answers, FRESH)
}

fn proposal(step: Step) -> Membership {
    let Step::Propose(record) = step else { panic!("{step:?}") };
    record
}

#[track_caller]
fn assert_joins(step: Step, through: NodeId) {
    assert!(matches!(&step, Step::Join(at, _) if *at == addr(through)), "{step:?}");
}

/// The bootstrap record of nodes 1 to 3.
fn of_three_nodes(cluster: u128) -> Membership {
    of(cluster, &[&node(1), &node(2), &node(3)])
}

fn member(cluster: u128, membership: Option<Membership>) -> Answer {
    Answer::Member { node_id: 9, cluster: ClusterId::from_u128(cluster), membership }
}

#[test]
fn bootstrap_waits_for_a_missing_initial_member_and_names_it() {
    let text = waits(step(&node(1), &answers([node(2)])));
    assert!(text.contains("2 of 3 initial members are running"), "{text}");
    assert!(text.contains("n3:1 (no answer)"), "{text}");
    let mut idle = answers([node(2)]);
    idle.insert(addr(3), Answer::Other);
    let text = waits(step(&node(1), &idle));
    assert!(text.contains("n3:1 (answers, but takes no part"), "{text}");
}

#[test]
fn the_lowest_id_proposes_and_commits_once_all_have_agreed() {
    let text = waits(step(&node(2), &answers([node(1), node(3)])));
    assert!(text.contains("waiting for node 1 at n1:1"), "{text}");
    let proposed = proposal(step(&node(1), &answers([node(2), node(3)])));
    assert_eq!(proposed, of_three_nodes(77));
    let agreed = |n| BootstrapPeer { agreed: Some(proposed.clone()), ..node(n) };
    let text = waits(step(&agreed(1), &answers([agreed(2), node(3)])));
    assert!(text.contains("waiting for n3:1 to agree"), "{text}");
    let next = step(&agreed(1), &answers([agreed(2), agreed(3)]));
    assert!(matches!(&next, Step::Commit(r) if *r == proposed), "{next:?}");
}

#[test]
fn a_member_that_was_wiped_before_its_answer_was_used_is_asked_again() {
    let proposed = of_three_nodes(5);
    let agreed = |n| BootstrapPeer { agreed: Some(proposed.clone()), ..node(n) };
    let wiped = BootstrapPeer { incarnation: Incarnation::from_u128(33), ..node(3) };
    let again = proposal(step(&agreed(1), &answers([agreed(2), wiped])));
    assert_eq!(again.cluster_id, FRESH);
    assert!(again.members.iter().any(|m| m.incarnation == Incarnation::from_u128(33)));
}

#[test]
fn a_cluster_that_exists_is_entered() {
    let initial = of_three_nodes(5);
    let mut seen = answers([node(1)]);
    seen.insert(addr(3), member(5, Some(initial.clone())));
    let next = step(&node(2), &seen);
    assert!(matches!(&next, Step::Adopt(r) if *r == initial), "{next:?}");
    // A malformed bootstrap record is not adopted, even from a member.
    let mut broken = initial.clone();
    broken.conf_state.voters.push(1);
    seen.insert(addr(3), member(5, Some(broken)));
    assert_joins(step(&node(2), &seen), 3);
    seen.insert(addr(3), member(5, Some(initial.clone())));
    // A wiped initial member has another incarnation than the one in the record.
    let wiped = BootstrapPeer { incarnation: Incarnation::from_u128(22), ..node(2) };
    assert_joins(step(&wiped, &seen), 3);
    seen.insert(addr(1), member(6, None));
    let error = refused(step(&wiped, &seen));
    assert!(error.contains("n1:1 belongs to cluster") && error.contains("remove"), "{error}");
}

#[test]
fn what_was_agreed_to_is_settled_before_another_cluster_is_joined() {
    let agreed = of_three_nodes(5);
    let me = BootstrapPeer { agreed: Some(agreed.clone()), ..node(2) };
    let mut seen = Answers::from_iter([(addr(3), member(6, None))]);
    let text = waits(step(&me, &seen));
    assert!(text.contains("waiting for that node to report whether that happened"), "{text}");
    seen.insert(addr(1), Answer::Empty(BootstrapPeer { agreed: Some(agreed), ..node(1) }));
    waits(step(&me, &seen));
    seen.insert(addr(1), Answer::Empty(node(1)));
    assert_joins(step(&me, &seen), 3);
}

#[test]
fn other_lists_are_refused_with_both_of_them() {
    let other = with(2, &all(4), None);
    let error = refused(step(&node(1), &answers([other, node(3)])));
    assert!(error.contains("node 1 at n1:1 has the initial members [n1:1, n2:1, n3:1]"), "{error}");
    assert!(
        error.contains("node 2 at n2:1 has the initial members [n1:1, n2:1, n3:1, n4:1]"),
        "{error}"
    );
    assert!(error.contains("Start every node with the same list"), "{error}");
    let other = with(2, &all(3), Some(3));
    let error = refused(step(&node(1), &answers([other])));
    assert!(error.contains("has bootstrap_expect = 3"), "{error}");
    // A node that is not listed cannot block the bootstrap with a different list.
    let mut seen = answers([node(2)]);
    seen.insert(addr(9), Answer::Empty(with(9, &all(2), None)));
    waits(step(&node(1), &seen));
}

#[test]
fn two_nodes_with_one_id_are_refused_with_both_addresses() {
    let twin = BootstrapPeer { node_id: 1, ..node(2) };
    let error = refused(step(&node(1), &answers([twin.clone(), node(3)])));
    assert!(error.contains("node id 1"), "{error}");
    assert!(error.contains("n1:1") && error.contains("n2:1"), "{error}");
    // A third node waits until the conflict is fixed.
    let text = waits(step(&node(3), &answers([node(1), twin])));
    assert!(text.contains("node id 1 is used by the node at n1:1 and by the one at n2:1"));
}

#[test]
fn one_node_under_two_names_is_refused_with_the_remedy() {
    let mut seen = answers([node(3)]);
    seen.insert(addr(2), Answer::Empty(node(1)));
    let error = refused(step(&node(1), &seen));
    assert!(error.contains("n2:1 is this node itself"), "{error}");
    assert!(error.contains("set advertise_addr to n2:1"), "{error}");
    let mut seen = answers([node(3)]);
    seen.insert(addr(2), Answer::Empty(node(3)));
    let error = refused(step(&node(1), &seen));
    assert!(error.contains("are the same node"), "{error}");
}

#[test]
fn a_name_that_leads_only_to_this_node_may_be_the_name_of_all_nodes() {
    let refusal = |listed: &str| {
        let mut seen = Answers::new();
        seen.insert(listed.to_owned(), Answer::Empty(node(1)));
        refused(step(&node(1), &seen))
    };
    let error = refusal("all:1");
    assert!(error.contains("If all nodes share that name, do not advertise it"), "{error}");
    let error = refusal("10.0.0.1:1");
    assert!(error.contains("advertises n1:1; set advertise_addr to 10.0.0.1:1"), "{error}");
}

#[test]
fn a_list_of_nothing_but_the_own_address_bootstraps_alone() {
    let alone = with(1, &[], None);
    let proposed = proposal(step(&alone, &Answers::new()));
    let agreed = BootstrapPeer { agreed: Some(proposed), ..alone };
    let next = step(&agreed, &Answers::new());
    assert!(matches!(&next, Step::Commit(r) if r.members.len() == 1), "{next:?}");
}

#[test]
fn of_more_nodes_than_expected_the_seeds_bootstrap_and_a_seed_may_be_down() {
    let of_three = |n| with(n, &all(4), Some(3));
    let proposed = proposal(step(&of_three(1), &answers([of_three(2), of_three(4), of_three(7)])));
    let ids: Vec<_> = proposed.members.iter().map(|m| m.node_id).collect();
    assert_eq!(ids, [1, 2, 4]);
    waits(step(&of_three(7), &answers([of_three(1), of_three(2), of_three(4)])));
    // Too few of the seeds.
    let text = waits(step(&of_three(1), &answers([of_three(2), of_three(7)])));
    assert!(text.contains("n3:1 (no answer)"), "{text}");
}

#[test]
fn only_a_record_that_matches_the_own_config_is_agreed_to() {
    let (first, second, third) = (node(1), node(2), node(3));
    let good = of(5, &[&first, &second, &third]);
    may_agree(&second, &first, &good).unwrap();
    let spoilt: [(&str, BootstrapPeer, Membership); 6] = [
        ("not the proposer", node(3), good.clone()),
        ("malformed", node(1), Membership { next_raft_id: 9, ..good.clone() }),
        ("malformed", node(1), Membership { index: 2, ..good.clone() }),
        ("other initial members", node(1), of(5, &[&first, &second])),
        ("names another data directory", node(1), of(5, &[&first, &third])),
        ("Start every node with the same", with(1, &all(2), None), good.clone()),
    ];
    for (reason, from, proposed) in spoilt {
        let error = may_agree(&second, &from, &proposed).unwrap_err();
        assert!(error.contains(reason), "{reason}: {error}");
    }
    // A newer record replaces an agreed one only if it has the same initial members.
    let second = BootstrapPeer { agreed: Some(of(4, &[&first, &second, &third])), ..second };
    may_agree(&second, &first, &good).unwrap();
    let seeds = |n| with(n, &all(4), Some(3));
    let (one, two, four) = (seeds(1), seeds(2), seeds(4));
    let two = BootstrapPeer { agreed: Some(of(4, &[&two, &seeds(3), &four])), ..two };
    let error = may_agree(&two, &one, &of(5, &[&one, &two, &four])).unwrap_err();
    assert!(error.contains("has agreed to bootstrap a cluster with [n2:1, n3:1, n4:1]"), "{error}");
}

#[test]
fn of_two_that_propose_to_overlapping_groups_the_later_one_gives_way() {
    let seeds = |n| with(n, &all(4), Some(3));
    let (one, two, three, four) = (seeds(1), seeds(2), seeds(3), seeds(4));
    let ahead = BootstrapPeer { agreed: Some(of(5, &[&one, &two, &three])), ..seeds(1) };
    let mine = Some(of(6, &[&two, &three, &four]));
    let me = BootstrapPeer { agreed: mine.clone(), ..seeds(2) };
    let next = step(&me, &answers([ahead.clone(), seeds(3)]));
    assert!(matches!(next, Step::Withdraw), "{next:?}");
    // A node that agreed to the record is released only after its proposer has withdrawn it.
    let bound = BootstrapPeer { agreed: mine, ..seeds(4) };
    let text = waits(step(&bound, &answers([ahead.clone(), me])));
    assert!(text.contains("n3:1"), "{text}");
    let next = step(&bound, &answers([ahead, seeds(2)]));
    assert!(matches!(next, Step::Withdraw), "{next:?}");
}

/// Node `n` with `bootstrap_expect = 3` and one seed: a name that resolves to all nodes.
fn behind(n: NodeId) -> BootstrapPeer {
    with(n, &["all:1".to_owned()], Some(3))
}

#[test]
fn behind_a_common_name_only_the_first_ids_bootstrap() {
    let text = waits(step(&behind(1), &answers([2, 4].map(behind))));
    assert!(text.ends_with("waiting for node 3"), "{text}");
    let text = waits(step(&behind(4), &answers([5, 6].map(behind))));
    assert!(text.ends_with("waiting for node 1, node 2, node 3"), "{text}");
    let record = proposal(step(&behind(1), &answers([2, 3, 4].map(behind))));
    assert_eq!(may_agree(&behind(2), &behind(1), &record), Ok(()));
    let others = of(7, &[&behind(1), &behind(2), &behind(4)]);
    assert!(may_agree(&behind(2), &behind(1), &others).is_err());
}

/// The seeds are nodes 1 and 9, and node 1 leaves its own address out. Node 9 may have a cluster.
#[test]
fn the_name_of_one_machine_is_no_common_name() {
    let first = with(1, &[addr(9)], Some(3));
    let other = |n| with(n, &[addr(1), addr(9)], Some(3));
    waits(step(&first, &answers([2, 3].map(other))));
    assert!(may_agree(&other(2), &first, &of(7, &[&first, &other(2), &other(3)])).is_err());
    waits(step(&with(1, &[addr(9)], Some(1)), &answers([])));
}

#[test]
fn a_record_is_given_up_if_an_initial_member_comes_back_at_another_address() {
    let agreed = Some(of(7, &[&behind(1), &behind(2), &behind(3)]));
    let bound = |n| BootstrapPeer { agreed: agreed.clone(), ..behind(n) };
    let moved = |c| BootstrapPeer { addr: addr(8), ..c };
    for (me, others) in [
        (bound(1), [bound(2), moved(bound(3))]),
        (moved(bound(1)), [bound(2), bound(3)]),
        (bound(2), [moved(behind(1)), bound(3)]),
    ] {
        let next = step(&me, &answers(others));
        assert!(matches!(next, Step::Withdraw), "{next:?}");
    }
    waits(step(&bound(2), &answers([moved(bound(1)), bound(3)])));
}

/// Node `n`, whose Store begins with a state of this size. Equal sizes stand for equal states.
fn holding(n: NodeId, size: u64) -> BootstrapPeer {
    BootstrapPeer { state: Some(InitialState { size, hash: size as u32, program: 1 }), ..node(n) }
}

#[test]
fn r48_of_different_initial_states_the_largest_is_the_only_voter() {
    let [one, two, three] = [holding(1, 0), holding(2, 9), holding(3, 9)];
    let waiting = waits(step(&one, &answers([two.clone(), three.clone()])));
    assert!(waiting.contains("waiting for node 2"), "{waiting}");
    let proposed = proposal(step(&two, &answers([one.clone(), three.clone()])));
    let conf = &proposed.conf_state;
    assert_eq!((&conf.voters[..], &conf.learners[..]), (&[2][..], &[1, 3][..]));
    assert_eq!(may_agree(&three, &two, &proposed), Ok(()));
    assert!(may_agree(&three, &one, &proposed).is_err(), "node 1 is a learner");
}

#[test]
fn r48_states_that_are_not_comparable_differ() {
    let voters =
        |third| proposal(step(&holding(1, 9), &answers([holding(2, 9), third]))).conf_state.voters;
    assert_eq!(voters(holding(3, 9)), [1, 2, 3]);
    let upgraded = holding(3, 0).state.map(|state| InitialState { program: 2, ..state });
    let small = upgraded.map(|state| InitialState { size: 5, ..state });
    for state in [None, upgraded, small] {
        assert_eq!(voters(BootstrapPeer { state, ..node(3) }), [1]);
    }
}

#[test]
fn r22_a_founder_that_speaks_an_old_version_is_an_obstacle_and_not_silent() {
    let obstacle = |protocol| {
        let answer = round::to_answer(&BootstrapPeer { protocol, ..node(2) }, Standing::default());
        let mut round = round::Round::default();
        assert!(round.read(&node(2).addr, Reply::Info(answer.into()), &node(1).addr).is_ok());
        round.obstacle
    };
    assert_eq!(obstacle(FLOOR), None);
    assert!(obstacle(FLOOR - 1).is_some_and(|text| text.contains("raftline 0.9.0 or newer")));
}

#[test]
fn r47_an_initial_member_that_is_meant_not_to_vote_stays_a_learner_unless_all_are() {
    let learner = |n| BootstrapPeer { is_learner: true, ..node(n) };
    let proposed = proposal(step(&node(2), &answers([learner(1), node(3)])));
    assert_eq!(proposed.conf_state.voters, [2, 3]);
    assert!(proposed.members[0].learner_only);
    assert_eq!(may_agree(&learner(1), &node(2), &proposed), Ok(()));
    let proposed = proposal(step(&learner(1), &answers([2, 3].map(learner))));
    assert_eq!(proposed.conf_state.voters, [1, 2, 3]);
}
