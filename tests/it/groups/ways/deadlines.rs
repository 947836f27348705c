//! A call of a group has the time that its caller gave it, on any node.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use raftline::groups::{Kind, Raw};
use raftline::testing::cluster::Cluster;
use raftline::{Config, Groups, StoreState};
use tokio::sync::Semaphore;

use super::super::nodes::copies;
use crate::support::{Calls, DEADLINE, Faulty, config, steady};

/// In real time, a change of leader could lose a reply.
#[simulated(only)]
async fn slow_calls_outlast_the_request_timeout_with_and_without_a_replica() {
    let request_timeout = Duration::from_millis(500);
    let release = Arc::new(Semaphore::new(0));
    let store = Faulty(release.clone());
    let register = move |_, node: Groups| -> (Groups, Kind<Raw>) {
        let mut node = node.replicas(3);
        let kind = node.stores("k", copies(store.clone()));
        (node, kind.with_timeout(DEADLINE))
    };
    let mut nodes = Cluster::groups(1, Config { request_timeout, ..steady(config()) }, register);
    for id in 1..=4 {
        nodes.add(id).unwrap().with_timeout(DEADLINE).until(|s| s.has_leader()).await;
    }
    let mut groups = Vec::new();
    for id in 1..=4 {
        let group = nodes.handle(id).unwrap().open("a").await.unwrap();
        group.propose_once("first", "").await.unwrap();
        groups.push(group);
    }
    let replica = groups.iter().find_map(|group| group.mailbox().ok()).unwrap();
    let hangs = || replica.until(|status| status.store == StoreState::Hanging);
    let calls = groups.iter().map(async |group| {
        let query = async {
            hangs().await;
            group.query("").await
        };
        tokio::join!(group.propose("hang"), group.propose_many(["hang"; 2]), query)
    });
    let work = async {
        hangs().await;
        // Long enough for the leader to look for a successor.
        replica.with_timeout(8 * request_timeout).wait_for(|_| false).await.unwrap_err();
        release.close();
    };
    let (results, ()) = tokio::join!(join_all(calls), work);
    for (one, many, query) in &results {
        assert!(many.iter().chain([one, query]).all(Result::is_ok), "{results:?}");
    }
}
