//! Join, leave, removal and leadership transfer, with crashes and partitions in memory.

use std::time::Duration;

use futures::StreamExt;
use raftline::testing::cluster::{Cluster, addr};
use raftline::{Error, Mailbox, Member, Progress, Raft, Role};

use crate::support::{
    Calls, Journal, assert_contains, assert_err, assert_fails, assert_times_out, config, insist,
    journals, logger, number, steady, trio, volatile, within_limit,
};

#[simulated(multi_thread)]
async fn a_follower_leaves_and_the_rest_goes_on() {
    let (mut cluster, [leader, leaver, _]) = trio(config()).await;
    cluster.mailbox(leaver).unwrap().leave().await.unwrap();
    cluster.ended(leaver).await.unwrap();
    let rest = cluster.mailbox(leader).unwrap();
    rest.put("x").await;
    let members = rest.members().await.unwrap();
    assert_eq!(members.len(), 2);
    assert!(members.iter().all(|m| m.node_id != leaver));
}

#[simulated(multi_thread)]
async fn a_leader_hands_over_before_it_leaves() {
    let mut cluster = journals(3, steady(config())).await;
    let leader = cluster.leader().await.unwrap();
    cluster.mailbox(leader).unwrap().leave().await.unwrap();
    cluster.ended(leader).await.unwrap();
    for id in cluster.running() {
        let mailbox = cluster.mailbox(id).unwrap();
        mailbox.until(|s| s.members.len() == 2 && s.leader_id != 0).await;
        mailbox.put("x").await;
    }
}

#[simulated(multi_thread)]
async fn a_follower_cannot_leave_just_after_another_has_crashed() {
    let (mut cluster, [leader, leaver, crashed]) = trio(steady(config())).await;
    cluster.crash(crashed).await.unwrap();
    assert_fails(cluster.mailbox(leaver).unwrap().leave().await, "this would lose the quorum");
    cluster.mailbox(leader).unwrap().put("x").await;
}

#[simulated(multi_thread)]
async fn the_last_voter_cannot_leave() {
    let cluster = journals(1, config()).await;
    let error = cluster.mailbox(1).unwrap().leave().await.unwrap_err();
    assert!(matches!(&error, Error::Membership(m) if m.contains("last voter")), "{error}");
    cluster.mailbox(1).unwrap().put("still here").await;
}

#[simulated(multi_thread)]
async fn a_removed_node_stops_with_the_cause() {
    let (mut cluster, [leader, removed, _]) = trio(config()).await;
    let led = cluster.mailbox(leader).unwrap();
    insist(|| led.remove(removed)).await;
    assert_err!(cluster.ended(removed).await, Error::Removed { node } if *node == removed);
}

/// The node never receives its own removal. As a former leader, it already has open connections to
/// the others.
#[simulated(multi_thread)]
async fn a_node_that_missed_its_removal_learns_of_it_when_it_sends() {
    let (mut cluster, [removed, leader, _]) = trio(config()).await;
    cluster.mailbox(removed).unwrap().transfer_leadership(leader).await.unwrap();
    let led = cluster.mailbox(leader).unwrap();
    led.until(|s| s.role == Role::Leader).await;
    cluster.network().cut_one_way(&addr(leader), &addr(removed));
    insist(|| led.remove(removed)).await;
    cluster.heal();
    assert_err!(cluster.ended(removed).await, Error::Removed { node } if *node == removed);
}

#[simulated(multi_thread)]
async fn leadership_goes_where_it_is_sent() {
    let (cluster, [leader, to, third]) = trio(config()).await;
    let mut changes = cluster.mailbox(third).unwrap().leader_changes();
    assert_eq!(changes.next().await.unwrap().leader_id, leader);
    // This works from a follower too, which forwards it to the leader.
    cluster.mailbox(third).unwrap().transfer_leadership(to).await.unwrap();
    let led = cluster.mailbox(to).unwrap().until(|s| s.role == Role::Leader).await;
    assert_eq!(led.leader_id, to);
    while changes.next().await.unwrap().leader_id != to {}
}

#[simulated(multi_thread)]
async fn a_cut_off_leader_steps_down_and_the_majority_goes_on() {
    let (cluster, [leader, others @ ..]) = trio(config()).await;
    cluster.mailbox(leader).unwrap().put("before").await;
    cluster.partition(&[&[leader], &others]);
    for id in &others {
        let follows = |s: &raftline::Status| s.leader_id != 0 && s.leader_id != leader;
        cluster.mailbox(*id).unwrap().until(follows).await;
    }
    let majority = cluster.mailbox(others[0]).unwrap();
    assert_eq!(number(&majority.put("beyond").await), 2);
    let old = cluster.mailbox(leader).unwrap();
    old.until(|s| s.role != Role::Leader).await;
    let timeout = Duration::from_millis(100);
    assert_err!(old.with_timeout(timeout).query(Vec::new()).await, Error::NoLeader);
    assert_err!(old.with_timeout(timeout).propose("nobody leads").await, Error::NoLeader);
    cluster.heal();
    assert_eq!(old.count().await, 2);
}

#[simulated(multi_thread)]
async fn a_crashed_follower_catches_up_from_a_snapshot() {
    let config =
        raftline::Config { snapshot_entries: 20, snapshot_trailing_entries: 5, ..config() };
    let (mut cluster, [leader, down, _]) = trio(config).await;
    cluster.crash(down).await.unwrap();
    let mailbox = cluster.mailbox(leader).unwrap();
    for i in 0..100 {
        mailbox.put(format!("{i}")).await;
    }
    mailbox.until(|s| s.snapshot > 60).await;
    let back = cluster.restart(down).unwrap();
    assert_eq!(back.count().await, 100);
    assert_eq!(back.query(b"57".to_vec()).await.unwrap(), b"57");
}

/// Asserts that a membership change was refused, and returns the error message.
fn refusal(outcome: raftline::Result<()>) -> String {
    let error = outcome.expect_err("refused");
    assert!(matches!(error, Error::Membership(_)), "{error}");
    error.to_string()
}

async fn member(mailbox: &Mailbox, id: u64) -> Option<Member> {
    mailbox.members().await.unwrap().into_iter().find(|m| m.node_id == id)
}

async fn voters(mailbox: &Mailbox) -> Vec<u64> {
    mailbox.read_index().await.unwrap();
    let status = mailbox.status().await.unwrap();
    status.members.iter().filter(|m| m.voter).map(|m| m.id).collect()
}

#[simulated(multi_thread)]
async fn a_voter_is_added_in_one_call_that_reports_its_progress() {
    let (mut cluster, [_, follower, _]) = trio(config()).await;
    let asked = cluster.mailbox(follower).unwrap();
    let progress = std::sync::Arc::new(std::sync::Mutex::new(Vec::new()));
    let recorded = progress.clone();
    let adding = tokio::spawn(async move {
        asked.add_voter_with(4, addr(4), move |p| recorded.lock().unwrap().push(p)).await
    });
    // Start node 4 only after it has been added to the membership.
    let expected = |s: &raftline::Status| s.members.iter().any(|m| m.id == 4);
    cluster.mailbox(follower).unwrap().until(expected).await;
    cluster.add(4).unwrap();
    adding.await.unwrap().unwrap();
    assert_eq!(voters(&cluster.mailbox(4).unwrap()).await, [1, 2, 3, 4]);
    let progress = progress.lock().unwrap().clone();
    assert_eq!(progress.first(), Some(&Progress::Expected));
    assert_eq!(progress.last(), Some(&Progress::Done));
    // Repeating the call succeeds.
    cluster.mailbox(4).unwrap().add_voter(4, addr(4)).await.unwrap();
}

#[simulated(multi_thread)]
async fn a_learner_for_good_is_promoted_and_demoted_by_calls_alone() {
    let mut cluster = journals(1, config()).await;
    let mailbox = cluster.mailbox(1).unwrap();
    mailbox.add_learner(2, addr(2)).await.unwrap();
    let parts = ["its data directory has not joined", "If it is not starting already"];
    assert_contains(refusal(mailbox.promote(2).await), &parts);
    let replace = async |timeout| mailbox.with_timeout(timeout).replace(1, 2).await;
    let error = assert_times_out(Duration::from_millis(200), replace, "not joined yet").await;
    assert!(error.outcome_unknown(), "{error}");
    let learner = cluster.add(2).unwrap();
    learner.until(|s| s.role == Role::Learner && s.applied > 1).await;
    while let Err(e) = learner.promote(2).await {
        assert_contains(&e, &["has not caught up"]);
    }
    assert_eq!(voters(&mailbox).await, [1, 2]);
    insist(|| learner.demote(2)).await;
    assert_eq!(voters(&mailbox).await, [1]);
    assert!(member(&mailbox, 2).await.unwrap().learner_only);
    assert_contains(refusal(mailbox.demote(1).await), &["last voter"]);
}

#[simulated(multi_thread)]
async fn many_members_change_at_once_the_leader_among_them() {
    let mut cluster = journals(3, steady(config())).await;
    for id in [4, 5] {
        let mailbox = cluster.mailbox(1).unwrap();
        mailbox.add_learner(id, addr(id)).await.unwrap();
        let learner = cluster.add(id).unwrap();
        learner.until(|s| s.applied > 1).await;
    }
    let leader = cluster.leader().await.unwrap();
    let stays = (1..=3).find(|id| *id != leader).unwrap();
    let third = 6 - leader - stays;
    let asked = cluster.mailbox(stays).unwrap();
    while let Err(e) = asked.change_membership(&[stays, 4, 5], &[third]).await {
        assert_contains(&e, &["has not caught up"]);
    }
    let mut wanted = [stays, 4, 5];
    wanted.sort_unstable();
    assert_eq!(voters(&asked).await, wanted);
    assert!(member(&asked, third).await.is_some_and(|m| m.learner_only));
    assert_err!(cluster.ended(leader).await, Error::Removed { node } if *node == leader);
    cluster.mailbox(third).unwrap().put("the rest goes on").await;
}

#[simulated(multi_thread)]
async fn a_member_is_replaced_by_another_in_one_call() {
    let (mut cluster, [leader, old, _]) = trio(config()).await;
    let mailbox = cluster.mailbox(leader).unwrap();
    mailbox.add_learner(4, addr(4)).await.unwrap();
    cluster.add(4).unwrap();
    insist(|| mailbox.replace(old, 4)).await;
    let wanted: Vec<u64> = (1..=4).filter(|id| *id != old).collect();
    assert_eq!(voters(&mailbox).await, wanted);
    assert!(matches!(cluster.ended(old).await, Err(Error::Removed { .. })));
    insist(|| mailbox.replace(old, 4)).await;
}

#[simulated(multi_thread)]
async fn a_node_that_lost_its_disk_is_let_in_again() {
    let (mut cluster, [leader, lost, _]) = trio(config()).await;
    let mailbox = cluster.mailbox(leader).unwrap();
    mailbox.put("before").await;
    let before = member(&mailbox, lost).await.unwrap();
    cluster.crash(lost).await.unwrap();
    cluster.wipe(lost).unwrap();
    let back = cluster.restart(lost).unwrap();
    back.until(|s| s.role == Role::Follower).await;
    assert_eq!(back.count().await, 1);
    let after = member(&mailbox, lost).await.unwrap();
    assert!(after.raft_id > before.raft_id && after.incarnation != before.incarnation);
    assert_eq!(mailbox.members().await.unwrap().len(), 3);
    assert_eq!(voters(&mailbox).await, [1, 2, 3]);
}

#[simulated(multi_thread)]
async fn a_second_node_under_the_id_of_a_healthy_one_is_refused() {
    let mut cluster = journals(2, steady(config())).await;
    let endpoint = std::sync::Arc::new(cluster.network().endpoint("elsewhere:1"));
    let place = "elsewhere:1".to_owned();
    let raft = Raft::with_transport(endpoint, &place, Journal::default(), logger(), volatile());
    let message = refusal(within_limit(raft.unwrap().join(2, place, Some(1), addr(1))).await);
    assert_contains(&message, &["with another data directory that is still active"]);
    assert_contains(&message, &["If the id is a mistake, choose another"]);
    cluster.mailbox(2).unwrap().put("still here").await;
    cluster.stop(2).await.unwrap();
}

#[simulated(multi_thread)]
async fn each_refusal_has_a_reason_and_a_remedy() {
    let (mut cluster, [leader, down, third]) = trio(config()).await;
    // Make the calls on a follower.
    let asked = cluster.mailbox(third).unwrap();
    let cases = [
        (asked.promote(9).await, "node 9 is not a member; add it first"),
        (asked.demote(9).await, "node 9 is not a member"),
        (asked.replace(1, 9).await, "node 9 is not a member"),
        (asked.replace(2, 2).await, "cannot replace itself"),
        (asked.update_member(9, None, None).await, "node 9 is not a member"),
        (asked.update_member(1, Some("nowhere".into()), None).await, "not a host:port address"),
        (asked.update_member(1, None, Some(vec![0; 65_537].into())).await, "at most 65536 bytes"),
        (asked.add_learner(1, addr(1)).await, "node 1 is a voter already; demote"),
        (asked.add_voter(1, "else:1").await, "update_member gives it another address"),
        (asked.add_voter(0, addr(9)).await, "must not be 0"),
        (asked.change_membership(&[], &[1]).await, "no voters would be left"),
        (asked.change_membership(&[1, 2], &[2]).await, "both voter and learner"),
        (asked.change_membership(&[1, 2, 9], &[]).await, "node 9 is not a member"),
    ];
    for (outcome, text) in cases {
        let message = refusal(outcome);
        assert!(message.contains(text), "{text}: {message}");
    }
    cluster.crash(down).await.unwrap();
    cluster.mailbox(leader).unwrap().reports("not heard").await;
    let message = refusal(asked.change_membership(&[leader, down], &[]).await);
    assert_contains(&message, &["this would lose the quorum: of 2 voters only 1"]);
    assert_contains(&message, &["reconnect the others first"]);
    assert_eq!(voters(&asked).await, [1, 2, 3], "nothing was changed");
}

#[simulated(multi_thread)]
async fn address_and_metadata_of_a_member_are_replicated() {
    let mut cluster = journals(2, config()).await;
    let asked = cluster.mailbox(2).unwrap();
    asked.update_member(1, None, Some("rack 7".into())).await.unwrap();
    let there = member(&cluster.mailbox(1).unwrap(), 1).await.unwrap();
    assert_eq!((&there.metadata[..], there.addr), (&b"rack 7"[..], addr(1)));
    asked.update_member(1, None, None).await.unwrap();
    // Metadata is replicated through the log, so a node that joins later has it too.
    let late = cluster.add(3).unwrap();
    late.until(|s| s.role == Role::Follower).await;
    assert_eq!(&member(&late, 1).await.unwrap().metadata[..], b"rack 7");
}

/// Snapshots and responses carry the whole membership, so it must fit into one message.
#[simulated(multi_thread)]
async fn metadata_that_would_not_fit_into_a_message_is_refused() {
    let config = raftline::Config { max_entry_size: 64, max_size_per_msg: 64, ..config() };
    let cluster = journals(1, config).await;
    let mailbox = cluster.mailbox(1).unwrap();
    let metadata = vec![0; 40 << 10];
    let refused = mailbox.update_member(1, None, Some(metadata.into())).await;
    assert_fails(refused, "shorten the metadata, or raise Config::grpc_message_size");
    mailbox.update_member(1, None, Some(vec![0; 30 << 10].into())).await.unwrap();
    // Old and new metadata together would exceed the limit, but the new replaces the old.
    mailbox.update_member(1, None, Some(vec![1; 30 << 10].into())).await.unwrap();
    mailbox.add_learner(2, addr(2)).await.unwrap();
    mailbox.update_member(1, None, Some("rack 7".into())).await.unwrap();
}

#[simulated(multi_thread)]
async fn a_voter_that_is_silent_for_long_is_removed_if_it_is_wanted() {
    let after = config().election_timeout() * 10;
    let config = raftline::Config { remove_dead_after: Some(after), ..config() };
    let mut cluster = journals(4, config).await;
    let leader = cluster.leader().await.unwrap();
    let dead = if leader == 1 { 2 } else { 1 };
    cluster.crash(dead).await.unwrap();
    let mailbox = cluster.mailbox(leader).unwrap();
    mailbox.until(|s| s.members.len() == 3).await;
    assert!(member(&mailbox, dead).await.is_none());
}

#[simulated(multi_thread)]
async fn a_node_that_does_not_want_to_vote_stays_a_learner() {
    let config = raftline::Config { auto_promote: false, ..config() };
    let mut cluster = Cluster::new(7, config, |_| Journal::default()).with_logger(logger());
    let first = cluster.add(1).unwrap();
    cluster.leader().await.unwrap();
    let second = cluster.add(2).unwrap();
    second.until(|s| s.role == Role::Learner && s.applied > 1).await;
    assert!(member(&first, 2).await.unwrap().learner_only);
    first.add_voter(2, addr(2)).await.unwrap();
    assert_eq!(voters(&second).await, [1, 2]);
}

#[simulated(only)]
async fn r62_empty_nodes_can_replace_the_voters_as_soon_as_each_is_ready() {
    // The promotion takes several heartbeats, so the probe meets a learner that has caught up.
    let config = raftline::Config { own_thread: false, heartbeat_tick: 3, ..volatile() };
    let probe_period = config.heartbeat / 2;
    let mut cluster = journals(3, config).await;
    for id in [3, 2, 1, 3, 2, 1] {
        cluster.stop(id).await.unwrap();
        cluster.wipe(id).unwrap();
        let node = cluster.restart(id).unwrap();
        let mut probes = tokio::time::interval(probe_period);
        within_limit(async {
            while node.ready().is_err() {
                probes.tick().await;
            }
        })
        .await;
        assert_ne!(node.watch().borrow().role, Role::Learner);
    }
    assert_eq!(voters(&cluster.mailbox(1).unwrap()).await, [1, 2, 3]);
}
