//! ezraft as its guide shows it: an `EzApp`, `create` or `join`, and its own HTTP transport.

mod storage;

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use ezraft::{EzApp, EzConfig, EzRaft, EzStorage, FileStorage};
use peers::Result;
use raftline::async_trait;
use serde::{Deserialize, Serialize};

use super::Variant;
use crate::kv;
use crate::node::{Peer, Setup, View};
use storage::Storage;

/// Log entries between snapshots, with [`Storage`]. ezraft's default of 500 is meant for a demo.
const SNAPSHOT_ENTRIES: u64 = 20_000;

/// The values are strings, because ezraft sends JSON, in which bytes would be arrays of numbers.
#[derive(Default, Serialize, Deserialize)]
struct Map(HashMap<u64, String>);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Put {
    key: u64,
    value: String,
}

impl fmt::Display for Put {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "put {}", self.key)
    }
}

#[async_trait]
impl EzApp for Map {
    type Request = Put;
    type Response = ();
    type ReadRequest = u64;
    type ReadResponse = Option<String>;

    async fn apply(&mut self, put: Put) {
        self.0.insert(put.key, put.value);
    }

    fn read(&self, key: u64) -> Option<String> {
        self.0.get(&key).cloned()
    }
}

#[derive(Clone)]
pub struct Node {
    setup: Arc<Setup>,
    raft: EzRaft<Map>,
}

pub async fn start(setup: &Setup) -> Result<Node> {
    if setup.variant == Variant::EzraftDefault {
        return start_with(setup, FileStorage::new(&setup.dir).await?, EzConfig::default()).await;
    }
    let storage = match setup.variant == Variant::Ezraft {
        true => Storage::with_journal(&setup.dir.join("journal"))?,
        false => Storage::default(),
    };
    let config = EzConfig { snapshot_interval: SNAPSHOT_ENTRIES, ..EzConfig::default() };
    start_with(setup, storage, config).await
}

async fn start_with(setup: &Setup, storage: impl EzStorage<Map>, config: EzConfig) -> Result<Node> {
    let raft = match setup.id {
        1 => EzRaft::create(setup.addr(), Map::default(), storage, config).await?,
        _ => EzRaft::join(setup.addr(), &setup.addrs[0], Map::default(), storage, config).await?,
    };
    let server = raft.clone();
    tokio::spawn(async move {
        if let Err(error) = server.serve().await {
            eprintln!("ezraft has stopped serving: {error}");
        }
    });
    Ok(Node { setup: Arc::new(setup.clone()), raft })
}

impl Peer for Node {
    async fn put(&self, command: Vec<u8>) -> Result<()> {
        let (key, value) = kv::parts(&command);
        let value = str::from_utf8(value)?.to_owned();
        Ok(self.raft.write(Put { key, value }).await?)
    }

    async fn get(&self, key: u64) -> Result<Vec<u8>> {
        // `read` alone is local, and may miss an acknowledged write.
        self.raft.linearizable().await?;
        let value = self.raft.read(move |map| map.read(key)).await?;
        Ok(value.unwrap_or_default().into_bytes())
    }

    async fn view(&self) -> Result<View> {
        let metrics = self.raft.metrics().await;
        let membership = metrics.membership_config.membership();
        // ezraft assigns its own ids, so the address identifies the leader.
        let leader = metrics
            .current_leader
            .and_then(|id| membership.get_node(&id))
            .and_then(|node| self.setup.members().find(|(_, addr)| *addr == node.addr));
        Ok(View {
            id: self.setup.id,
            leader: leader.map_or(0, |(id, _)| id),
            term: metrics.current_term,
            voters: membership.voter_ids().count(),
        })
    }
}
