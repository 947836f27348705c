//! Databases whose writes do not fit on their disks (R58).

mod archive;
mod groups;
mod own_store;
mod rows;
mod wakes;

use std::collections::BTreeMap;
use std::path::PathBuf;

use raftline::redb::Redb;
use raftline::sqlite::Sqlite;
use raftline::testing::set_free_space;
use raftline::testing::sim::no_space;
use raftline::transport::memory::MemoryNetwork;
use raftline::typed::Handle;
use raftline::{Config, Consistency, Error};
use rows::{Put, Rows, TIMER, Table, Task};
use tempfile::TempDir;

use crate::released::held_state;
use crate::support::{
    Calls, assert_contains, assert_err, on_disk, pause, sized, steady, within_limit,
};

const RESERVE: u64 = 4 << 20;
/// With this much free space, small rows fit, and a huge one does not.
const TIGHT: u64 = 10 << 20;
const HUGE: u32 = 12_000_000;
/// With this much free space, small rows fit, and a large one does not.
const ABOVE_RESERVE: u64 = RESERVE + (256 << 10);
/// With this much, only deletes are accepted. Their entry has room for one large row.
const BELOW_RESERVE: u64 = RESERVE - (256 << 10);
/// SQLite needs this twice: in the WAL, and in the database.
const LARGE: u32 = 1_000_000;
const AMPLE: u64 = 1 << 40;

fn put(name: &str, size: u32) -> Put {
    (name.to_owned(), size)
}

struct Site<T> {
    network: MemoryNetwork,
    dir: TempDir,
    count: u64,
    config: Config,
    checks: raftline::Checks,
    nodes: BTreeMap<u64, (Handle<T>, Task)>,
}

impl<T: Table> Site<T> {
    fn stopped(dir: TempDir, count: u64, program_version: u32) -> Self {
        let config = Config { disk_reserve: RESERVE, program_version, ..steady(on_disk(&dir)) };
        Self {
            network: MemoryNetwork::new(1),
            dir,
            count,
            config,
            checks: raftline::Checks::default(),
            nodes: BTreeMap::new(),
        }
    }

    /// Starts nodes with tight disks, which all hold the row `a`.
    async fn new(count: u64) -> Self {
        let mut site = Self::stopped(tempfile::tempdir().unwrap(), count, 1);
        site.set_free(TIGHT);
        (1..=count).for_each(|id| site.start(id));
        site.node(1).mailbox().voters(count as usize).await;
        site.node(1).mailbox().until(|status| status.protocol >= 5).await;
        site.write(put("a", 1)).await.unwrap();
        site.assert_rows(&["a"]).await;
        site
    }

    fn database(&self, id: u64) -> PathBuf {
        self.dir.path().join(format!("database-{id}"))
    }

    fn set_free(&self, bytes: u64) {
        (1..=self.count).for_each(|id| set_free_space(&self.database(id), bytes));
    }

    fn start(&mut self, id: u64) {
        let data_dir = Some(self.dir.path().join(id.to_string()));
        let config = Config { data_dir, ..self.config.clone() };
        self.nodes.insert(
            id,
            T::start((&self.network, id, self.count), &self.database(id), (config, self.checks)),
        );
    }

    async fn stop(&mut self, id: u64) {
        let (handle, task) = self.nodes.remove(&id).unwrap();
        handle.mailbox().shutdown().await.unwrap();
        within_limit(task).await.unwrap().unwrap();
    }

    async fn stop_all(&mut self) {
        for id in 1..=self.count {
            self.stop(id).await;
        }
    }

    fn node(&self, id: u64) -> &Handle<T> {
        &self.nodes[&id].0
    }

    /// Proposes through node 1, with the command as its own key.
    async fn write(&self, command: Put) -> raftline::Result<String> {
        retrying(async || self.node(1).propose_once(format!("{command:?}"), command.clone()).await)
            .await
    }

    async fn assert_rows(&self, wanted: &[&str]) {
        for (handle, _) in self.nodes.values() {
            assert_eq!(retrying(async || handle.query(()).await).await.unwrap(), wanted);
        }
    }
}

async fn retrying<R>(call: impl AsyncFn() -> raftline::Result<R>) -> raftline::Result<R> {
    within_limit(async {
        loop {
            match call().await {
                Err(error) if error.is_retryable() => pause().await,
                result => return result,
            }
        }
    })
    .await
}

async fn only_the_command_that_fits_nowhere_is_refused_also_in_a_replay<T: Table>() {
    let mut site = Site::<T>::new(3).await;
    let replies = site.node(2).propose_many([put("b", 1), put("huge", HUGE), put("c", 1)]).await;
    assert!(
        matches!(replies[..], [Ok(_), Err(Error::DiskFull { node: 0, .. }), Ok(_)]),
        "{replies:?}"
    );
    site.assert_rows(&["a", "b", "c"]).await;
    site.set_free(AMPLE);
    site.stop(3).await;
    std::fs::remove_dir_all(site.database(3)).unwrap();
    site.start(3);
    site.assert_rows(&["a", "b", "c"]).await;
    site.node(3).mailbox().until(|status| status.health.starts_with("healthy")).await;
    site.stop_all().await;
}

async fn a_delete_may_use_the_reserve<T: Table>() {
    let mut site = Site::<T>::new(1).await;
    site.set_free(RESERVE / 8 * 5);
    site.node(1).mailbox().until(|status| status.disk_short).await;
    let replies = site.node(1).propose_many([put("a", 0), put("b", 1)]).await;
    assert!(matches!(replies[..], [Ok(_), Err(Error::DiskFull { node: 1, .. })]), "{replies:?}");
    site.assert_rows(&[]).await;
    site.stop_all().await;
}

async fn a_refusal_settles_all_attempts_of_a_client<T: Table>() {
    let mut site = Site::<T>::new(1).await;
    // The keys that a `Client` generates have this prefix and length.
    let key = b"\xff\xc1\0sixteen of bytes";
    for (free, replays) in [(TIGHT, false), (AMPLE, false), (AMPLE, true)] {
        site.set_free(free);
        if replays {
            site.stop(1).await;
            std::fs::remove_dir_all(site.database(1)).unwrap();
            site.start(1);
        }
        let reply =
            retrying(async || site.node(1).propose_once(key, put("huge", HUGE)).await).await;
        assert_contains(reply.unwrap_err(), &["no attempt of it was applied"]);
    }
    site.assert_rows(&["a"]).await;
    site.stop_all().await;
}

#[simulated]
async fn r58_sqlite_records_the_refusal_for_a_generated_key() {
    a_refusal_settles_all_attempts_of_a_client::<Sqlite<Rows>>().await;
}

#[simulated]
async fn r58_redb_records_the_refusal_for_a_generated_key() {
    a_refusal_settles_all_attempts_of_a_client::<Redb<Rows>>().await;
}

#[simulated]
async fn r58_sqlite_refuses_a_command_and_takes_a_delete() {
    only_the_command_that_fits_nowhere_is_refused_also_in_a_replay::<Sqlite<Rows>>().await;
    a_delete_may_use_the_reserve::<Sqlite<Rows>>().await;
}

#[simulated]
async fn r58_redb_refuses_a_command_and_takes_a_delete() {
    only_the_command_that_fits_nowhere_is_refused_also_in_a_replay::<Redb<Rows>>().await;
    a_delete_may_use_the_reserve::<Redb<Rows>>().await;
}

#[simulated]
async fn r58_a_refusal_waits_for_a_member_that_is_down_and_leaves_the_key_unused() {
    let mut site = Site::<Sqlite<Rows>>::new(3).await;
    site.stop(3).await;
    site.write(put("b", 1)).await.unwrap();
    let node = site.node(1).clone();
    let huge = tokio::spawn(async move { node.propose_once("key", put("huge", HUGE)).await });
    site.node(1).mailbox().reports("node 3 does not answer").await;
    assert_contains(site.node(1).query(()).await.unwrap_err(), &["not ready", "KiB free"]);
    assert_eq!(site.node(1).query_with((), Consistency::Stale).await.unwrap().0, ["a", "b"]);
    site.start(3);
    assert_err!(huge.await.unwrap(), Error::DiskFull { node: 0, .. });
    site.set_free(AMPLE);
    retrying(async || site.node(1).propose_once("key", put("huge", HUGE)).await).await.unwrap();
    site.assert_rows(&["a", "b", "huge"]).await;
    site.stop_all().await;
}

#[simulated]
async fn r58_a_replica_waits_for_room_if_another_has_applied_the_command() {
    let mut site = Site::<Sqlite<Rows>>::new(2).await;
    set_free_space(&site.database(1), AMPLE);
    site.write(put("huge", HUGE)).await.unwrap();
    site.node(2).mailbox().reports("node 1 has applied it").await;
    site.set_free(AMPLE);
    site.assert_rows(&["a", "huge"]).await;
    site.stop_all().await;
}

#[simulated]
async fn r19_a_leader_with_room_takes_only_deletes_while_its_followers_are_short() {
    let mut site = Site::<Sqlite<Rows>>::new(3).await;
    (2..=3).for_each(|id| set_free_space(&site.database(id), BELOW_RESERVE));
    // Any other leader hands over to this node.
    let leader = site.node(1);
    // On a busy machine, the reports of the followers can expire before the write arrives.
    for attempt in 1.. {
        let status = leader.mailbox().reports("the quorum needs node").await;
        assert_contains(status.health, &["store-disk-full", "writes are refused", "KiB free"]);
        match leader.propose(put("a", 2)).await {
            Err(Error::DiskFull { node: 2 | 3, free: 1..=BELOW_RESERVE, .. }) => break,
            other => assert!(attempt < 3, "{other:?}"),
        }
    }
    leader.propose_once("delete", put("a", 0)).await.unwrap();
    site.assert_rows(&[]).await;
    set_free_space(&site.database(2), TIGHT);
    leader.mailbox().until(|status| !status.health.contains("the quorum needs node")).await;
    site.write(put("b", 1)).await.unwrap();
    site.stop_all().await;
}

#[simulated]
async fn r58_a_wake_that_fits_nowhere_waits_and_commands_go_on() {
    let mut site = Site::<Sqlite<Rows>>::new(1).await;
    site.write(put(TIMER, 1)).await.unwrap();
    site.write(put("b", 1)).await.unwrap();
    site.node(1).mailbox().reports("wake-refused").await;
    site.assert_rows(&["a", "b", TIMER]).await;
    site.set_free(AMPLE);
    site.node(1).mailbox().until(|status| !status.health.contains("wake-refused")).await;
    site.assert_rows(&["a", "b", "woken"]).await;
    site.stop_all().await;
}

#[simulated]
async fn r58_a_migration_that_fits_nowhere_fails_and_runs_when_there_is_room() {
    let mut old = Site::<Sqlite<Rows>>::new(1).await;
    old.stop_all().await;
    let mut site = Site::<Sqlite<Rows<2>>>::stopped(old.dir, 1, 2);
    site.start(1);
    site.node(1).mailbox().reports("migration 2 fits on the disk of no replica").await;
    site.write(put("b", 1)).await.unwrap();
    site.assert_rows(&["a", "b"]).await;
    site.set_free(AMPLE);
    site.node(1).mailbox().until(|status| status.program_version == 2).await;
    site.assert_rows(&["a", "b", "migrated"]).await;
    site.stop_all().await;
}

#[simulated]
async fn r35_a_skipped_migration_has_failed_and_runs_again_when_the_operator_asks() {
    // With this version, the migration waits for space and is not refused.
    let mut site = Site::<Sqlite<Rows<2>>>::stopped(held_state("large-migration-4"), 1, 2);
    site.set_free(ABOVE_RESERVE);
    site.start(1);
    let health = site.node(1).mailbox().reports("is not refused").await.health;
    let (_, entry) = health.split_once("Entry ").unwrap();
    site.config.skip_apply = vec![entry.split(' ').next().unwrap().parse().unwrap()];
    // The program that wrote this log has applied the migration, so the skip changes its reply.
    site.checks = site.checks.accept_changed_replay(2);
    site.stop(1).await;
    site.set_free(AMPLE);
    site.start(1);
    site.node(1).mailbox().reports("migration 2 was skipped").await;
    site.assert_rows(&["a"]).await;
    site.node(1).retry_migration().await.unwrap();
    site.assert_rows(&["a", "migrated"]).await;
    site.stop_all().await;
}

#[test]
fn r58_simulated_members_agree_with_unequal_disks_kills_and_outages() {
    let with_refusals = no_space::check(0..sized(400, 2000)).unwrap();
    assert!(with_refusals > sized(50, 400), "{with_refusals}");
}
