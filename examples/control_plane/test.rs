//! The test of `docs/control-plane.md`, in simulated time.

use std::collections::BTreeMap;

use raftline::testing::cluster::{Cluster, simulate};
use raftline::{Config, Handle, Result, Token};
use tokio::time::sleep;

use super::rebalancer;
use super::state::{Command, HEARTBEAT, LEASE, Plane, SHARDS};

/// Lets these data nodes send their heartbeats for two leases. Returns the shards of each.
async fn live(plane: &Handle<Plane>, nodes: &[&str]) -> Result<Vec<BTreeMap<u32, Token>>> {
    for _ in 0..2 * LEASE.as_secs() / HEARTBEAT.as_secs() {
        for node in nodes {
            plane.propose(Command::Heartbeat { node: (*node).to_owned() }).await?;
        }
        sleep(HEARTBEAT).await;
    }
    let shards = nodes.iter().map(|node| plane.query((*node).to_owned()));
    futures::future::try_join_all(shards).await
}

#[test]
fn shards_follow_the_leases_and_tokens_keep_growing() -> Result<()> {
    let seed = 1;
    simulate(seed, async {
        let cluster = Cluster::typed(seed, Config::default(), |_id| Plane::default());
        let mut cluster = cluster.with_setup(|_id, plane| {
            rebalancer::spawn(plane.clone());
            Ok(())
        });
        cluster.start(3).await?;
        let plane = cluster.handle(1)?;
        let first = live(&plane, &["a", "b"]).await?;
        assert_eq!([first[0].len(), first[1].len()], [SHARDS as usize / 2; 2]);
        let backup = tempfile::NamedTempFile::new()?;
        plane.mailbox().backup(backup.reopen()?).await?;

        // The leader crashes, and `a` falls silent. So `b` gets its shards, with greater tokens.
        let leader = cluster.leader().await?;
        cluster.crash(leader).await?;
        let plane = cluster.handle(cluster.running()[0])?;
        let second = live(&plane, &["b"]).await?.remove(0);
        assert_eq!(second.len(), SHARDS as usize);
        assert!(first[0].iter().all(|(shard, old)| second[shard] > *old));

        // A restore gives those shards back to `a`, but not with its old tokens.
        cluster.restart(leader)?;
        plane.mailbox().restore(backup.path()).await?;
        let third = live(&plane, &["a", "b"]).await?.remove(0);
        assert!(third.keys().eq(first[0].keys()));
        assert!(third.iter().all(|(shard, new)| *new > second[shard]));

        // The processes of a data node that keeps restarting take nothing from the others.
        let fourth = live(&plane, &["a", "b/1", "b/2", "b/3"]).await?;
        assert_eq!(Vec::from_iter(fourth.iter().map(BTreeMap::len)), [32, 0, 0, 32]);

        // A jump of the clock is an outage, which ends no lease. Time that passes does.
        cluster.advance(100 * LEASE).await?;
        assert_eq!(plane.read(|state| state.leases.len()).await?, 4);
        cluster.pass_time(LEASE).await?;
        assert_eq!(plane.read(|state| state.owners.len()).await?, 0);
        cluster.check().await
    })
}
