//! hiqlite, through its embedded `Client`, with default settings except those that name a variant.

use hiqlite::{Client, LogSync, NodeConfig, Param};
use peers::Result;

use super::Variant;
use crate::kv;
use crate::node::{Peer, Setup, View};
use crate::table::{self, Audit, Ledger, Sums};

/// hiqlite requires secrets. These nodes listen on loopback only.
const SECRET: &str = "only-for-this-benchmark";
/// Log entries between the snapshots of `hiqlite-tuned`. The default is 10,000.
const TUNED_SNAPSHOT_ENTRIES: u64 = 1_000_000;
/// Log entries in one append of `hiqlite-tuned`. The default is 128.
const TUNED_APPEND_ENTRIES: u64 = 1024;

#[derive(Clone)]
pub struct Node {
    client: Client,
    ledger: Ledger,
}

pub async fn start(setup: &Setup) -> Result<Node> {
    let nodes = setup.members().zip(&setup.api_addrs).map(|((id, raft), api)| hiqlite::Node {
        id,
        addr_raft: raft.to_owned(),
        addr_api: api.clone(),
    });
    let mut config = NodeConfig {
        node_id: setup.id,
        nodes: nodes.collect(),
        listen_addr_api: "127.0.0.1".into(),
        listen_addr_raft: "127.0.0.1".into(),
        data_dir: setup.dir.join("data").to_string_lossy().into_owned().into(),
        secret_raft: SECRET.to_owned(),
        secret_api: SECRET.to_owned(),
        ..NodeConfig::default()
    };
    if setup.variant == Variant::Hiqlite {
        config.wal_sync = LogSync::Immediate;
    }
    if setup.variant == Variant::HiqliteTuned {
        config.raft_config = NodeConfig::default_raft_config(TUNED_SNAPSHOT_ENTRIES);
        config.raft_config.max_payload_entries = TUNED_APPEND_ENTRIES;
    }
    let client = hiqlite::start_node(config).await?;
    if setup.id == 1 {
        client.wait_until_healthy_db().await;
        client.execute(table::CREATE, Vec::new()).await?;
    }
    Ok(Node { client, ledger: Ledger::default() })
}

impl Peer for Node {
    async fn put(&self, command: Vec<u8>) -> Result<()> {
        let (key, value) = kv::parts(&command);
        let key = i64::try_from(key)?;
        let write = self.client.execute(table::UPSERT, vec![Param::from(key), Param::from(value)]);
        self.ledger.count(key, value.len(), write).await?;
        Ok(())
    }

    async fn get(&self, key: u64) -> Result<Vec<u8>> {
        let key = Param::from(i64::try_from(key)?);
        let mut rows = self.client.query_consistent(table::SELECT, vec![key]).await?;
        Ok(rows.first_mut().map(|row| row.try_get("value")).transpose()?.unwrap_or_default())
    }

    async fn view(&self) -> Result<View> {
        let metrics = self.client.metrics_db().await?;
        Ok(View {
            id: metrics.id,
            leader: metrics.current_leader.unwrap_or(0),
            term: metrics.current_term,
            voters: metrics.membership_config.voter_ids().count(),
        })
    }

    async fn audit(&self) -> Result<Audit> {
        let stored: Sums = self.client.query_as_one(table::SUMS, Vec::new()).await?;
        Ok(self.ledger.audit(stored))
    }
}
