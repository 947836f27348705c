//! A node without a replica as the proxy of a query.

use std::sync::Arc;

use raftline::groups::Raw;
use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Client, Groups, Result, Store, async_trait};

use crate::groups_client::Clones;
use crate::support::*;

#[derive(Clone)]
struct NoFiles;

#[async_trait]
impl Store for NoFiles {
    async fn apply(&mut self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Err(std::io::Error::other("no such file").into())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn restore(&mut self, _: &[u8]) -> Result<()> {
        Ok(())
    }
}

#[real(sockets)]
async fn the_error_of_a_query_is_the_same_with_and_without_a_replica() {
    let (network, dir) = (MemoryNetwork::new(1), tempfile::tempdir().unwrap());
    let nodes = [1, 2].map(|id| {
        let config = on_disk(dir.path().join(format!("{id}")));
        let transport = Arc::new(network.endpoint(addr(id)));
        let mut node =
            Groups::with_transport(transport, addr(id), logger(), config).unwrap().replicas(1);
        let files = node.stores("files", Clones(NoFiles));
        let served = node.serve_clients(ANY_PORT, ["files"], <_>::default()).unwrap();
        let (mailbox, task) = (node.mailbox(), tokio::spawn(node.start(id, addrs(2))));
        (Running { id, addr: addr(id), mailbox, task }, files, served.to_string())
    });
    one_cluster(nodes.iter().map(|node| &node.0), 2).await;
    for (_, files, served) in &nodes {
        let client = Client::<Groups>::new([served], None).unwrap().with_timeout(DEADLINE);
        let inside = files.open("a").await.unwrap().query("").await;
        let outside = client.kind::<Raw>("files").open("a").await.unwrap().query("").await;
        for error in [inside.unwrap_err(), outside.unwrap_err()] {
            assert_eq!(error.to_string(), "the store failed: no such file");
        }
    }
}
