//! One state becomes many groups.

use std::collections::HashMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use raftline::groups::{Kind, Origin, read_backup};
use raftline::testing::cluster::Cluster;
use raftline::{Context, Error, Groups, Queries, Raft, Result, StateMachine, Token};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;

use crate::support::{ANY_PORT, assert_contains, assert_err, config, logger, on_disk};

/// How often each item was sold.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Tenant(HashMap<u8, u64>);

impl StateMachine for Tenant {
    type Command = u8;
    type Reply = Token;

    fn apply(&mut self, item: u8, context: &Context) -> Token {
        *self.0.entry(item).or_default() += 1;
        context.token()
    }
}

impl Queries for Tenant {
    type Query = ();
    type Answer = u64;

    fn query(&self, (): ()) -> u64 {
        self.0.values().sum()
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Everyone {
    tenants: HashMap<String, Tenant>,
}

impl StateMachine for Everyone {
    type Command = (String, u8);
    type Reply = Token;

    fn apply(&mut self, (name, item): (String, u8), context: &Context) -> Token {
        self.tenants.entry(name).or_default().apply(item, context)
    }
}

async fn split(backup: &Path, tenants: &Kind<Tenant>) -> Result<()> {
    let (everyone, origin) = read_backup::<Everyone>(backup)?;
    // The keys of this program look like "shop-17/order-5".
    let origin =
        origin.assign_keys(|key| Some(str::from_utf8(key).ok()?.split_once('/')?.0.into()));
    for (name, tenant) in everyone.tenants {
        tenants.create_with(&name, tenant, &origin).await?;
    }
    Ok(())
}

/// The backup of a `Raft` with ten sales of "a" and of "b", and the tenant, key and reply of each.
async fn backup(dir: &TempDir) -> (PathBuf, Vec<(&'static str, String, Token)>) {
    let (config, path) = (on_disk(dir.path().join("node")), dir.path().join("backup"));
    let (raft, handle) = Raft::typed(ANY_PORT, Everyone::default(), logger(), config).unwrap();
    let sell = async {
        let mut sales = Vec::new();
        for (item, name) in (0..20).zip(["a", "b"].into_iter().cycle()) {
            let key = match item {
                0 => "without a tenant".to_owned(),
                1 => "b/long".repeat(30),
                _ => format!("{name}/{item}"),
            };
            let token = handle.propose_once(&key, (name.to_owned(), item)).await?;
            sales.push((name, key, token));
        }
        handle.mailbox().backup(File::create(&path)?).await?;
        Ok(sales)
    };
    let sales = raft.start_with(1, [""; 0], sell).await.unwrap();
    (path, sales)
}

async fn start(count: u64) -> Cluster<Groups, Kind<Tenant>> {
    let mut cluster = Cluster::groups(1, crate::support::steady(config()), |_, mut node| {
        let tenants = node.typed("tenant", |_| Tenant::default());
        (node, tenants)
    });
    cluster.start(count).await.unwrap();
    cluster
}

#[simulated]
async fn a_split_keeps_keys_and_the_order_of_tokens_and_can_be_repeated() {
    let (dir, mut cluster) = (TempDir::new().unwrap(), start(3).await);
    let (path, sales) = backup(&dir).await;
    split(&path, &cluster.handle(1).unwrap()).await.unwrap();
    cluster.crash(1).await.unwrap();
    let tenants = cluster.handle(2).unwrap();
    for (name, key, token) in &sales {
        let group = tenants.open(name).await.unwrap();
        assert_eq!(group.propose_once(key, 0).await.unwrap(), *token, "{key}");
    }
    let (a, (_, key_of_b, last)) = (tenants.open("a").await.unwrap(), sales.last().unwrap());
    assert!(a.propose_once(key_of_b, 0).await.unwrap() > *last);
    split(&path, &tenants).await.unwrap();
    assert_eq!(a.query(()).await.unwrap(), 11);
}

#[simulated]
async fn a_shard_is_created_from_a_value_and_no_other_value_replaces_it() {
    let (dir, cluster) = (TempDir::new().unwrap(), start(1).await);
    let tenants = cluster.handle(1).unwrap();
    let (shards, none) = (tenants.shards(4), Origin::default());
    let (name, sold) = (shards.name_of("ada"), |count| Tenant([(0, count)].into()));
    tenants.create_with(&name, sold(5), &none).await.unwrap();
    assert_err!(tenants.create_with(&name, sold(6), &none).await, Error::Invalid(_));
    let (shard, path) = (shards.of("ada").await.unwrap(), dir.path().join("backup"));
    let token = shard.propose_once("key", 0).await.unwrap();

    shard.mailbox().unwrap().backup(File::create(&path).unwrap()).await.unwrap();
    let (state, origin) = read_backup(&path).unwrap();
    let copy = tenants.create_with("copy", state, &origin).await.unwrap();
    assert_eq!(copy.propose_once("key", 0).await.unwrap(), token);
    assert!(copy.propose(0).await.unwrap() > token);
    assert_eq!(copy.query(()).await.unwrap(), 7);
}

#[simulated]
async fn a_backup_is_not_read_if_it_is_damaged_or_a_field_would_be_lost() {
    #[derive(Debug, Serialize, Deserialize)]
    struct Renamed {
        #[serde(default)]
        shops: HashMap<String, Tenant>,
    }

    let dir = TempDir::new().unwrap();
    let (path, _) = backup(&dir).await;
    assert_contains(read_backup::<Renamed>(&path).unwrap_err(), &["would be lost", "tenants"]);
    assert_contains(read_backup::<u64>(&path).unwrap_err(), &["cannot be read as u64"]);
    let mut bytes = fs::read(&path).unwrap();
    *bytes.last_mut().unwrap() ^= 2;
    fs::write(&path, bytes).unwrap();
    assert_err!(read_backup::<Everyone>(&path), Error::Invalid(_));
}
