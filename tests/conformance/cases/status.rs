//! What a node shows of itself and of its groups.

use futures::StreamExt;
use raftline::{Cause, Finding, NodeId};

use super::changes::{next, watch};
use crate::model::Command::Push;
use crate::site::{BRIEF, Site, until};

/// Crashes a replica that neither leads nor is the home. Returns the leader and that node.
async fn crash_follower(site: &mut Site) -> (NodeId, NodeId) {
    let leader = site.nodes.leader().await;
    let victim = site.replicas.iter().copied().find(|id| ![leader, site.home].contains(id));
    site.nodes.crash(victim.unwrap()).await;
    (leader, victim.unwrap())
}

/// The health names a crashed node, with the cause as a value.
pub(super) async fn silent_member(site: &mut Site) {
    let (_, victim) = crash_follower(site).await;
    let is_it = |found: &Finding| found.cause == Cause::MemberSilent && found.node == victim;
    let reports = |id| site.nodes.mailbox(id).health().problems.iter().any(is_it);
    until(async || site.nodes.running().into_iter().any(reports).then_some(())).await;
    site.nodes.restart(victim);
    site.settle().await;
}

/// A group has no addresses of its own. Its status, members, health and errors show those of the
/// nodes, and never one like `node-2`.
pub(super) async fn no_placeholder_address(site: &mut Site) {
    let (leader, victim) = crash_follower(site).await;
    site.write(Push(1)).await;
    let mut texts = Vec::new();
    for id in [leader, site.home] {
        let mailbox = site.replica(id).await;
        let brief = mailbox.with_timeout(BRIEF);
        texts.push(format!("{:?}", mailbox.members().await.unwrap()));
        texts.push(format!("{:?}", mailbox.members().with_versions().await.unwrap()));
        let errors = tokio::join!(brief.resync(victim), brief.remove(victim), brief.compare());
        texts.push(format!("{errors:?}"));
        texts.push(format!("{:?}", brief.transfer_leadership(victim).await));
        texts.push(format!("{:?}", mailbox.backup(std::io::sink()).await.unwrap()));
        texts.push(format!("{:?}", mailbox.status().await.unwrap()));
        texts.push(format!("{:?} {:?}", mailbox.health(), *mailbox.watch().borrow()));
        texts.push(format!("{:?}", mailbox.leader_changes().next().await));
        texts.push(format!("{:?}", site.nodes.mailbox(id).health()));
    }
    site.split();
    let brief = site.calls.with_timeout(BRIEF);
    texts.push(format!("{:?}", tokio::join!(brief.propose(Push(2)), brief.query())));
    for text in texts {
        let mut rests = text.split("node-").skip(1);
        assert!(!rests.any(|rest| rest.starts_with(|c: char| c.is_ascii_digit())), "{text}");
    }
    site.nodes.heal();
    site.nodes.restart(victim);
    site.settle().await;
}

/// A feed on a node without a replica lets the group fall asleep, and gets the next change.
pub(super) async fn watched_group_sleeps(site: &mut Site) {
    let (_, mut feed) = watch(site).await;
    site.write(Push(1)).await;
    assert_eq!(next(&mut feed).await.command, Some(Push(1)));
    let awake = |id: &NodeId| site.nodes.host(*id).unwrap().stats.awake();
    let total = || site.replicas.iter().map(awake).sum::<u64>();
    let asleep = async {
        // The counts lag by a tick, so one of them may be from before the write.
        let mut quiet = 0;
        until(async || {
            quiet = if total() == 0 { quiet + 1 } else { 0 };
            // Longer than one poll of the feed.
            (quiet > 30).then_some(())
        })
        .await;
        site.write(Push(2)).await;
    };
    let (seen, ()) = tokio::join!(next(&mut feed), asleep);
    assert_eq!(seen.command, Some(Push(2)));
}
