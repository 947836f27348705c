//! Wakes beside refused commands, that compete with a delete for the reserve, or that panic.

use futures::future::{join_all, select_all};
use raftline::sqlite::Sqlite;
use raftline::{Error, Index};

use super::rows::{COSTLY, LARGE_TIMER, POISON, Rows, SMALL_TIMER, SPLIT, TIMER};
use super::{ABOVE_RESERVE, AMPLE, BELOW_RESERVE, LARGE, Site, put};
use crate::support::{Calls, assert_contains, within_limit};

/// Two for each of three nodes.
const MAX_RESTARTS: u32 = 6;

#[simulated]
async fn r58_a_due_wake_leaves_the_reserve_to_a_delete() {
    // The first wake does not fit into the reserve. The second one does, but not with the delete.
    join_all([TIMER, LARGE_TIMER].map(async |timer| {
        let mut site = Site::<Sqlite<Rows>>::new(1).await;
        site.set_free(ABOVE_RESERVE);
        site.write(put(COSTLY, 1)).await.unwrap();
        site.write(put(timer, 1)).await.unwrap();
        site.set_free(BELOW_RESERVE);
        site.node(1).mailbox().until(|status| status.disk_short).await;
        site.write(put(COSTLY, 0)).await.unwrap();
        site.assert_rows(&["a", timer, "tombstone"]).await;
        site.stop_all().await;
    }))
    .await;
}

#[simulated]
async fn r58_commands_do_not_repeat_a_refused_wake_also_after_a_restart() {
    let mut site = Site::<Sqlite<Rows>>::new(1).await;
    site.set_free(ABOVE_RESERVE);
    site.write(put(LARGE_TIMER, 1)).await.unwrap();
    site.node(1).mailbox().reports("wake-refused").await;
    // The leader appends no no-op now. The wake would fit into the reserve, together with a delete.
    site.set_free(BELOW_RESERVE);
    site.node(1).mailbox().until(|status| status.disk_short).await;
    site.write(put("absent", 0)).await.unwrap();
    site.stop(1).await;
    site.start(1);
    site.write(put("a", 0)).await.unwrap();
    site.assert_rows(&[LARGE_TIMER]).await;
    site.set_free(AMPLE);
    site.node(1).mailbox().until(|status| !status.health.contains("wake-refused")).await;
    site.assert_rows(&["woken"]).await;
    site.stop_all().await;
}

#[simulated]
async fn r58_the_committed_part_of_an_entry_sets_the_deadline_if_the_rest_is_refused() {
    let mut site = Site::<Sqlite<Rows>>::new(1).await;
    site.set_free(ABOVE_RESERVE);
    let entry = [put(SMALL_TIMER, 1), put(SPLIT, 1), put("large", LARGE)];
    let replies = site.node(1).propose_many(entry).await;
    assert!(
        matches!(replies[..], [Ok(_), Err(Error::Rejected(_)), Err(Error::DiskFull { .. })]),
        "{replies:?}"
    );
    // The wake comes before this command.
    site.write(put(SMALL_TIMER, 0)).await.unwrap();
    site.assert_rows(&["a", "woken"]).await;
    site.stop_all().await;
}

/// Waits until a wake stops a node. Returns that node, and the entry if the error advises a skip.
async fn next_panic(site: &mut Site<Sqlite<Rows>>) -> (u64, Option<Index>) {
    let tasks = site.nodes.values_mut().map(|(_, task)| task);
    let (ended, at, _) = within_limit(select_all(tasks)).await;
    let error = ended.unwrap().unwrap_err();
    assert_contains(&error, &["wake panicked"]);
    let Error::StoreFailed { index, .. } = error else { panic!("{error}") };
    let is_named = error.to_string().contains("list this index in Config::skip_apply");
    (*site.nodes.keys().nth(at).unwrap(), is_named.then_some(index))
}

/// Restarts a node, whether it has failed or not.
async fn restart(site: &mut Site<Sqlite<Rows>>, id: u64) {
    site.nodes.remove(&id).unwrap().0.mailbox().shutdown().await.unwrap();
    site.start(id);
}

#[simulated(multi_thread)]
async fn r35_all_replicas_skip_a_wake_that_panics_and_run_another_deadline() {
    let mut site = Site::<Sqlite<Rows>>::new(3).await;
    // The node may stop before it replies.
    let _ = site.write(put(POISON, 1)).await;
    // A node that has failed in a batch of entries names the entry after a restart.
    for restarts in 0.. {
        assert!(restarts <= MAX_RESTARTS, "the entry is not named");
        let (id, named) = next_panic(&mut site).await;
        if let Some(index) = named {
            site.config.skip_apply = vec![index];
            break;
        }
        restart(&mut site, id).await;
    }
    for id in 1..=3 {
        restart(&mut site, id).await;
    }
    // A node that had not reached the entry may stop at it now.
    for restarts in 0.. {
        assert!(restarts <= MAX_RESTARTS, "the wake is not skipped");
        let nodes = [1, 2, 3].map(|id| site.node(id).mailbox().watch());
        let skipped = nodes.map(async |mut node| {
            if node.wait_for(|s| s.health.contains("until next_wake changes")).await.is_err() {
                std::future::pending::<()>().await;
            }
        });
        let (id, _) = tokio::select! {
            _ = join_all(skipped) => break,
            failure = next_panic(&mut site) => failure,
        };
        restart(&mut site, id).await;
    }
    site.write(put(SMALL_TIMER, 1)).await.unwrap();
    site.write(put("b", 1)).await.unwrap();
    site.assert_rows(&["a", "b", POISON, SMALL_TIMER]).await;

    site.write(put(POISON, 0)).await.unwrap();
    for id in 1..=3 {
        site.node(id).mailbox().until(|status| !status.health.contains("wake-refused")).await;
    }
    site.assert_rows(&["a", "b", "woken"]).await;
    site.stop_all().await;
}
