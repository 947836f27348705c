//! The status and health that nodes report while members fail and recover.

use raftline::testing::cluster::addr;
use raftline::{Config, Level, MemberStatus, Replication, Role, Status, VotingRole};

use crate::support::{Calls, Journal, alone, config, insist, journals, listen, trio};

fn about(s: &Status, id: u64) -> &MemberStatus {
    s.members.iter().find(|m| m.id == id).unwrap()
}

#[simulated(multi_thread)]
async fn a_leader_reports_every_member_and_a_follower_its_leader() {
    let (cluster, [leader, follower, third]) = trio(config()).await;
    let mailbox = cluster.mailbox(leader).unwrap();
    mailbox.put("x").await;
    let whole =
        |s: &Status| s.health().spare == Some(1) && s.members.iter().all(|m| m.lag == Some(0));
    let status = mailbox.until(whole).await;
    let health = status.health();
    assert_eq!(health.level, Level::Healthy);
    assert_eq!(health.to_string(), status.health);
    for id in 1..=3 {
        let m = about(&status, id);
        assert_eq!((m.addr.clone(), m.incarnation.len()), (addr(id), 32));
        assert_eq!((m.role, m.voter, m.reachable), (VotingRole::Voter, true, Some(true)));
        assert_eq!((m.matched, m.snapshot_percent), (Some(status.last_index), None));
        let contact = m.last_contact_ms.is_some_and(|ms| ms <= 1000);
        assert_eq!(contact, id != leader, "{m:?}");
        let replicates = m.replication == Some(Replication::Replicate);
        assert!(replicates || id == leader, "{m:?}");
    }
    let follows = |s: &Status| s.leader_id == leader && s.health().level == Level::Healthy;
    let status = cluster.mailbox(follower).unwrap().until(follows).await;
    assert_eq!(status.health().spare, None);
    assert!(status.health.contains(&format!("follows node {leader} at {}", addr(leader))));
    assert_eq!(about(&status, leader).reachable, Some(true));
    assert_eq!((about(&status, third).reachable, about(&status, third).lag), (None, None));
}

#[simulated(multi_thread)]
async fn a_crashed_member_is_named_until_it_is_back() {
    let (mut cluster, [leader, down, _]) = trio(config()).await;
    let mailbox = cluster.mailbox(leader).unwrap();
    cluster.crash(down).await.unwrap();
    // A new leader briefly reports healthy members too, so wait until only `down` is named.
    let named = |s: &Status| s.health().problems.iter().map(|p| p.node).collect::<Vec<_>>();
    let status = mailbox.wait_for(|s| named(s) == [down] && s.health.contains("not heard"));
    let status = status.await.unwrap();
    assert_eq!(status.health().level, Level::AtRisk);
    let problems = status.health().problems;
    assert_eq!(problems.iter().map(|p| p.node).collect::<Vec<_>>(), [down]);
    assert!(problems[0].what.contains(&format!("not heard from node {down}")), "{problems:?}");
    assert!(problems[0].remedy.contains("start it"), "{problems:?}");
    let m = about(&status, down);
    assert!(m.reachable == Some(false) && m.last_contact_ms >= Some(1000), "{m:?}");
    cluster.restart(down).unwrap();
    mailbox.until(|s| s.health().level == Level::Healthy).await;
    // The remedy for a lasting outage must resolve the problem.
    cluster.crash(down).await.unwrap();
    mailbox.until(|s| s.health().level == Level::AtRisk).await;
    insist(|| mailbox.remove(down)).await;
    let left = |s: &Status| s.members.len() == 2 && s.health.contains("two voters are left");
    let status = mailbox.until(left).await;
    assert_eq!(status.health().level, Level::AtRisk, "{}", status.health);
}

#[simulated(multi_thread)]
async fn a_follower_is_not_healthy_while_its_leader_finds_the_cluster_at_risk() {
    let (mut cluster, [_, others @ ..]) = trio(config()).await;
    cluster.crash(others[0]).await.unwrap();
    let follower = cluster.mailbox(others[1]).unwrap();
    let status = follower.reports("which reports the cluster as at risk: see its status").await;
    assert_eq!(status.health().level, Level::AtRisk, "{}", status.health);
    cluster.restart(others[0]).unwrap();
    follower.until(|s| s.health().level == Level::Healthy).await;
}

#[simulated]
async fn a_node_has_a_reason_from_its_first_moment() {
    let raft = listen(config());
    let status = raft.mailbox().watch().borrow().clone();
    assert!(status.health.contains("was not started yet"), "{}", status.health);
    assert_eq!(status.health().level, Level::Unavailable);
}

#[simulated(multi_thread)]
async fn a_node_that_is_cut_off_reports_the_unreachable_voters() {
    let (cluster, [leader, others @ ..]) = trio(config()).await;
    cluster.partition(&[&[leader], &others]);
    let cut = cluster.mailbox(leader).unwrap();
    let status = cut.reports("too few voters answer this node").await;
    assert_ne!(status.role, Role::Leader);
    assert_eq!(status.health().level, Level::Unavailable);
    let named: Vec<u64> =
        status.health().problems.iter().map(|p| p.node).filter(|n| *n != 0).collect();
    assert_eq!(named, others);
    assert!(status.health.contains("start the missing voters"), "{}", status.health);
    cluster.heal();
    cut.until(|s| s.health().level == Level::Healthy).await;
}

#[simulated(multi_thread)]
async fn a_stopped_node_reports_that_it_has_stopped() {
    let mut cluster = journals(1, config()).await;
    let watch = cluster.mailbox(1).unwrap().watch();
    cluster.stop(1).await.unwrap();
    assert_eq!(watch.borrow().health, "unavailable: stopped");
}

#[simulated(multi_thread)]
async fn the_members_are_listed_with_their_protocol_versions() {
    for (max_protocol, version) in [(Some(8), 8), (None, raftline::transport::PROTOCOL)] {
        let dir = tempfile::tempdir().unwrap();
        let config = Config { max_protocol, ..config() };
        let node = alone(dir.path(), Journal::default(), config);
        let listed = node.members().with_versions().await.unwrap();
        let versions: Vec<_> = listed.iter().map(|(m, v)| (m.node_id, v.used, v.allowed)).collect();
        assert_eq!(versions, [(1, version, Some(version))]);
        node.stop().await;
    }
}
