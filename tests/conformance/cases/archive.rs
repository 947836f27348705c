//! Past states from the archive.

use std::hash::{BuildHasher, DefaultHasher, Hash, Hasher, RandomState};
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use futures::{StreamExt, stream};
use raftline::archive::{History, Point};
use raftline::redb::Redb;
use raftline::sqlite::Sqlite;
use raftline::{Consistency, Index, Result};
use support::{seed_count, sized};

use super::outcomes::upgrade;
use crate::State;
use crate::calls::NAME;
use crate::model::{Command, InRedb, InSqlite, Model, decode};
use crate::nodes::KIND;
use crate::site::{Site, unique, until};

/// The whole state, with its index.
type Sample = (Vec<u32>, Index);

fn history(site: &Site) -> History {
    let history = site.nodes.mailbox(site.home).history();
    if site.way.has_groups() { history.group(format!("{KIND}/{NAME}")) } else { history }
}

async fn past(site: &Site, point: Point) -> Result<Vec<u32>> {
    let history = history(site);
    match site.state {
        State::Store => Ok(decode(&history.open_store(point).await?.query([]).await?)),
        State::Machine => history.open::<Model>(point).await?.query(()).await,
        State::Sqlite if site.way.has_groups() => {
            history.open::<Sqlite<InSqlite<2>>>(point).await?.query(()).await
        }
        State::Sqlite => history.open::<Sqlite<InSqlite<1>>>(point).await?.query(()).await,
        State::Redb => history.open::<Redb<InRedb>>(point).await?.query(()).await,
    }
}

/// A sample from the middle of the first [`load`].
fn middle(samples: &[Sample]) -> &Sample {
    &samples[sized(6, 20)]
}

/// Concurrent writers, each of which reads after every write.
async fn load(site: &Site) -> Vec<Sample> {
    let step = async |number| {
        let command = match number % 8 {
            0 => Command::WakeIn(Duration::from_millis(5)),
            1 => Command::Version,
            _ => Command::Push(unique() as u32),
        };
        site.write(command).await;
        until(async || site.calls.query_with(Consistency::Linearizable).await.ok()).await
    };
    stream::iter(0..sized(10, 36)).map(step).buffer_unordered(2).collect().await
}

/// A replica on another node than `home`: the leader, if that is one.
async fn victim(site: &Site) -> u64 {
    let leader = site.nodes.leader().await;
    [leader].into_iter().chain(site.replicas.clone()).find(|id| *id != site.home).unwrap()
}

/// Writes before and after a rolling upgrade. A group in SQLite is migrated by it.
async fn roll_out(site: &mut Site) -> Vec<Sample> {
    let mut samples = load(site).await;
    site.nodes.config_mut().program_version = 2;
    site.migrates.store(true, SeqCst);
    for id in site.nodes.running() {
        history(site).flush().await.unwrap();
        upgrade(site, id).await;
    }
    samples.extend(tokio::join!(load(site), site.write(Command::Needs(2))).0);
    let migrates = site.state == State::Sqlite && site.way.has_groups();
    until(async || (site.items().await.starts_with(&middle(&samples).0) != migrates).then_some(()))
        .await;
    samples
}

pub(crate) async fn past_states(site: &mut Site) {
    history(site).flush().await.unwrap();
    let earlier = roll_out(site).await;
    let first = site.calls.propose_once("before", Command::Push(1)).await.unwrap();
    let mut samples = load(site).await;
    let kept = middle(&samples).1;
    site.calls.propose_once("undone", Command::Push(2)).await.unwrap();

    let killed = victim(site).await;
    site.nodes.crash(killed).await;
    samples.extend(load(site).await);
    site.nodes.restart(killed);
    site.settle().await;

    let cut = victim(site).await;
    let others = Vec::from_iter(site.nodes.running().into_iter().filter(|id| *id != cut));
    site.nodes.partition(&[&[cut], &others]);
    samples.extend(load(site).await);
    site.nodes.heal();
    site.settle().await;

    if let Some(host) = site.nodes.host(site.home) {
        let (from, group) = (victim(site).await, format!("{KIND}/{NAME}"));
        let moved = until(async || host.cluster.move_replica(&group, from, site.home).await.ok());
        samples.extend(tokio::join!(load(site), moved).0);
    }

    let before = site.items().await;
    let restored = history(site).restore(Point::Index(kept)).await.unwrap();
    assert!(restored.is_archived && site.items().await.starts_with(&middle(&samples).0));
    assert_eq!(site.calls.propose_once("before", Command::Push(1)).await.unwrap(), first);
    assert!(site.calls.propose_once("undone", Command::Push(2)).await.unwrap() < before.len());
    assert!(site.items().await.iter().rev().take(2).any(|item| *item == 2), "its key is forgotten");
    assert!(past(site, restored.undo.unwrap()).await.unwrap().starts_with(&before));
    samples.extend(load(site).await.into_iter().chain(earlier));
    history(site).flush().await.unwrap();

    let given = std::env::var("RAFTLINE_FIRST_SEED").map(|seed| seed.parse().unwrap());
    let seed: u64 = given.unwrap_or_else(|_| RandomState::new().hash_one(()));
    samples.sort_by_key(|(_, index)| {
        let mut hasher = DefaultHasher::new();
        (seed, index).hash(&mut hasher);
        hasher.finish()
    });
    samples.dedup();
    assert!(samples.len() >= sized(20, 100));
    // Each point costs a replay. `.ci/run more-seeds` checks 100.
    let count = seed_count(sized(2, 3)) as usize;
    let (site, points) = (&*site, stream::iter(samples).take(count));
    let check = |(items, index): Sample| async move {
        let found = past(site, Point::Index(index)).await.map_err(|error| error.to_string());
        assert_eq!(found, Ok(items), "index {index}, RAFTLINE_FIRST_SEED={seed}");
    };
    points.for_each_concurrent(8, check).await;
    assert_eq!(history(site).verify().await.unwrap().problems, [""; 0]);
}
