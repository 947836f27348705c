//! sorock with one shard, and with its log in redb's in-memory backend.
//!
//! sorock takes writes only through its gRPC service, so the clients connect to their own node.
//! sorock does not expose its leader, so every node reports [`FOUNDER`]. The application takes no
//! snapshots.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::bail;
use bytes::Bytes;
use peers::Result;
use redb::Database;
use redb::backends::InMemoryBackend;
use sorock::node::RaftNode;
use sorock::process::{LogIndex, RaftApp, RaftProcess, RaftStorage, SnapshotStream};
use sorock::service::raft::client::{AddServerRequest, RaftClient, WriteRequest};
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Endpoint, Server};

use crate::kv::{self, Kv};
use crate::node::{Peer, Setup, View};

const SHARD: u32 = 0;
/// The node that bootstraps the cluster and is its first leader.
const FOUNDER: u64 = 1;
/// Every log of sorock starts with an empty snapshot at this index.
const EMPTY_SNAPSHOT: LogIndex = 1;
/// Delay before each node is added. If the leader has not committed an entry of its term yet,
/// sorock's handler panics.
const SETTLE: Duration = Duration::from_secs(1);

struct Map(Kv);

#[tonic::async_trait]
impl RaftApp for Map {
    async fn process_read(&self, query: &[u8]) -> anyhow::Result<Bytes> {
        Ok(self.0.get(kv::parts(query).0).into())
    }

    async fn process_write(&self, command: &[u8], _: LogIndex) -> anyhow::Result<Bytes> {
        self.0.apply(command);
        Ok(Bytes::new())
    }

    async fn install_snapshot(&self, _: LogIndex) -> anyhow::Result<()> {
        bail!("no node takes snapshots")
    }

    async fn save_snapshot(&self, _: SnapshotStream, _: LogIndex) -> anyhow::Result<()> {
        bail!("no node takes snapshots")
    }

    async fn open_snapshot(&self, _: LogIndex) -> anyhow::Result<SnapshotStream> {
        bail!("no node takes snapshots")
    }

    async fn delete_snapshots_before(&self, _: LogIndex) -> anyhow::Result<()> {
        Ok(())
    }

    async fn get_latest_snapshot(&self) -> anyhow::Result<LogIndex> {
        Ok(EMPTY_SNAPSHOT)
    }
}

#[derive(Clone)]
pub struct Node {
    id: u64,
    client: RaftClient,
    /// Numbers the writes: sorock skips a write whose id it has seen.
    writes: Arc<AtomicU64>,
    /// Dropping the storage ends the thread that writes the log.
    _storage: Arc<RaftStorage>,
}

pub async fn start(setup: &Setup) -> Result<Node> {
    let (id, own) = (setup.id, uri(setup.addr()));
    let storage =
        RaftStorage::new(Database::builder().create_with_backend(InMemoryBackend::new())?);
    let node = RaftNode::new(own.parse()?);
    let process = RaftProcess::new(Map(Kv::default()), &storage, node.get_handle(SHARD)).await?;
    node.attach_process(SHARD, process);
    let incoming = TcpIncoming::bind(setup.addr().parse()?)?.with_nodelay(Some(true));
    let server = Server::builder().add_service(sorock::service::raft::new(Arc::new(node)));
    tokio::spawn(async move {
        let ended = server.serve_with_incoming(incoming).await;
        eprintln!("sorock node {id} ended: {ended:?}");
        std::process::exit(1);
    });
    let mut client = RaftClient::new(Endpoint::from_shared(own)?.connect().await?);
    if id == FOUNDER {
        for (_, addr) in setup.members() {
            tokio::time::sleep(SETTLE).await;
            client
                .add_server(AddServerRequest { shard_index: SHARD, server_id: uri(addr) })
                .await?;
        }
    }
    Ok(Node { id, client, writes: Arc::default(), _storage: Arc::new(storage) })
}

impl Peer for Node {
    async fn put(&self, command: Vec<u8>) -> Result<()> {
        let request_id = self.writes.fetch_add(1, Ordering::Relaxed).to_string();
        let request = WriteRequest { shard_index: SHARD, message: command.into(), request_id };
        self.client.clone().write(request).await?;
        Ok(())
    }

    async fn get(&self, _: u64) -> Result<Vec<u8>> {
        Err("sorock has no linearizable reads".into())
    }

    async fn view(&self) -> Result<View> {
        // sorock does not export the type of this request. Its default names shard 0.
        let shard = tonic::Request::new(Default::default());
        let voters = self.client.clone().get_membership(shard).await?.into_inner().members.len();
        Ok(View { id: self.id, leader: FOUNDER, term: 0, voters })
    }
}

fn uri(addr: &str) -> String {
    format!("http://{addr}")
}
