//! The states in which calls wait, and that can end by themselves.

use std::sync::{Arc, mpsc};

use futures::future::LocalBoxFuture;
use raftline::transport::memory::MemoryNetwork;
use raftline::typed::{Codec as _, MessagePack};
use raftline::{Checks, Config, Consistency, Error, Raft};

use super::sorts::{Handles, Launch, PATIENCE, call_mailbox, cell};
use super::table::{LEADER_HELD, OLD_PROTOCOL, REPLAYING, assert_serves, assert_state};
use super::{follow, for_each_database, for_each_sort, launch, stop_before_replay, trio, upgraded};
use crate::released::generator::addr;
use crate::released::rise::Stuck;
use crate::released::{held, held_state};
use crate::support::{Calls as _, Spawn as _, config, insist, logger};

/// Only Unix tells a path through a file from one that does not exist.
#[cfg(unix)]
#[real(processes, multi_thread)]
async fn r92_a_new_cluster_follows_its_row_until_it_reads_its_archive_or_abandons_that() {
    use std::fs;
    use std::time::Duration;

    use super::table::{ARCHIVE_UNREAD, refusal};

    for abandons in [false, true] {
        for_each_sort(async |sort, start, root| {
            let destination = root.join("archive");
            fs::write(&destination, "no directory").unwrap();
            let keep = Duration::from_secs(3600);
            let archive = raftline::Archive::new(destination.to_str().unwrap(), keep).unwrap();
            let node = start(Launch { archive: Some(archive), ..launch(root, 1, &[]) });
            node.running.reports("awaits-restore").await;
            let error = refusal(assert_state(sort, &[ARCHIVE_UNREAD], &node.handles).await, "read");

            if abandons {
                follow(root, &error, "--abandon", &[&node.running]).await;
            } else {
                let mounted = root.join("mounted");
                let link = root.join("link");
                fs::create_dir(&mounted).unwrap();
                std::os::unix::fs::symlink(mounted, &link).unwrap();
                fs::rename(link, destination).unwrap();
            }
            assert_serves(sort, &node.handles).await;
        })
        .await;
    }
}

/// The check lasts only while the Store stalls in its replay. Such a Store answers no stale read and
/// takes no snapshot. One in memory would also block `peek`, so only the databases take part.
#[real(sockets, multi_thread)]
async fn r92_a_node_follows_its_row_until_it_has_checked_its_replay() {
    for_each_database(async |sort, start, root| {
        let [first, second, third] = trio(root, start).await;
        let next = stop_before_replay(root, start, third, &[&first]).await;
        let (resume, stall) = mpsc::channel();
        let third = start(Launch { stall: Some(stall), ..upgraded(next) });
        assert_state(sort, &[REPLAYING.without(&["stale", "backup"])], &third.handles).await;
        assert_serves(sort, &second.handles).await;

        drop(resume);
        assert_serves(sort, &third.handles).await;
        assert_eq!(third.add(0).await, 5, "{sort}");
    })
    .await;
}

/// A held leader hands over at once if it can, so the other member is a learner.
#[real(processes, multi_thread)]
async fn r92_a_member_follows_its_row_while_its_leader_is_held() {
    // A comparison of the states could put the learner into a further state.
    let checks = Checks::default().compare_every(None);
    for_each_sort(async |sort, start, root| {
        let leader = start(Launch { checks, ..launch(root, 1, &[]) });
        leader.add(0).await;
        let learner = start(Launch { checks, ..launch(root, 2, &[&leader]) });
        learner.running.voters(2).await;
        insist(|| leader.running.demote(2)).await;
        learner.running.voters(1).await;

        let next = stop_before_replay(root, start, leader, &[&learner]).await;
        let leader = start(Launch { doubles: true, checks, ..upgraded(next) });
        learner.running.reports("[replay-differs 1]").await;
        assert_state(sort, &[LEADER_HELD], &learner.handles).await;

        let health = leader.running.reports("[held").await.health;
        follow(root, &health, "accept-replay", &[&leader.running, &learner.running]).await;
        learner.running.until(|status| !status.health.contains("[replay-differs 1]")).await;
        // The two have different states now, so the learner may withhold the reply.
        let written = learner.running.propose(MessagePack::encode(&0).unwrap()).await;
        assert!(matches!(written, Ok(_) | Err(Error::ReplyLost { .. })), "{sort}: {written:?}");
        assert_eq!(leader.add(0).await, 10, "{sort}");
    })
    .await;
}

/// The leader raises the version after its replay, which its Store never finishes. Only node 1 can
/// win the election, because its log is longer than that of node 2, and node 3 is down.
#[simulated(only)]
async fn r92_a_follower_follows_its_row_until_the_protocol_has_risen() {
    let dir = held_state("voters-7");
    let network = MemoryNetwork::new(1);
    // A stuck leader hands over after a few election timeouts, so those are long.
    let heartbeat = Config::default().heartbeat;
    let patient = Config { heartbeat, election_tick: 100, ..config() };

    let transport = Arc::new(network.endpoint(addr(1)));
    let of_leader = Config { data_dir: Some(dir.path().join("1")), ..patient.clone() };
    let leader = Raft::with_transport(transport, addr(1), Stuck, logger(), of_leader).unwrap();
    let leader = leader.spawn_start(1, &held::VOTERS.map(addr));
    let (_follower, stamps) = held::voter(&network, dir.path(), 2, patient.clone()).unwrap();
    stamps.mailbox().keep_changes();
    stamps.query(()).await.unwrap();

    let brief = stamps.with_timeout(PATIENCE);
    let call_all = move || -> LocalBoxFuture<'static, _> {
        let handle = brief.clone();
        Box::pin(async move {
            let stale = handle.query_with((), Consistency::Stale);
            let (mut cells, write, read, stale) = tokio::join!(
                call_mailbox(handle.mailbox()),
                handle.propose(0),
                handle.query(()),
                stale
            );
            cells.extend([
                cell("Handle", "write", write),
                cell("Handle", "read", read),
                cell("Handle", "stale", stale),
                cell("Handle", "`peek`", handle.peek(|_| ())),
            ]);
            cells
        })
    };
    let handles = Handles::new(stamps.mailbox().clone(), Box::new(call_all));
    // A follower repeats the health of its leader, whose Store hangs.
    assert_state("typed", &[OLD_PROTOCOL.without(&["ready", "health"])], &handles).await;

    leader.crash().await;
    let _restarted = held::voter(&network, dir.path(), 1, patient).unwrap();
    stamps.mailbox().until(|status| status.protocol >= 8).await;
    assert_serves("typed", &handles).await;
}
