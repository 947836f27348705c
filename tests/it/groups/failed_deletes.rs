//! A factory that cannot delete the data of a replica.

use raftline::groups::{Raw, Replica, StoreFactory};
use raftline::testing::cluster::Cluster;
use raftline::{Error, Kind, Result, async_trait};

use super::append;
use crate::support::{Calls, Journal, config};

struct Undeletable;

#[async_trait]
impl StoreFactory for Undeletable {
    type Store = Journal;

    async fn open(&self, _: &Replica) -> Result<Journal> {
        Ok(Journal::default())
    }

    async fn delete(&self, _: &Replica) -> Result<()> {
        Err(Error::fatal(format!("busy\nforged {}", "x".repeat(1 << 20))))
    }
}

#[simulated(multi_thread)]
async fn the_error_stays_on_one_line_of_bounded_length() {
    let mut nodes = Cluster::groups(1, config(), |_, mut node| {
        let kind: Kind<Raw> = node.stores("k", Undeletable);
        (node, kind)
    });
    nodes.start(1).await.unwrap();
    let kind = nodes.handle(1).unwrap();
    append(&kind.open("a").await.unwrap(), "1", "x").await;
    kind.delete("a").await.unwrap();

    let node = nodes.mailbox(1).unwrap();
    let health = node.until(|status| status.health.contains("cannot be removed")).await.health;
    assert!(health.contains(r"busy\nforged") && health.len() < 10_000, "{health:.300}");
}
