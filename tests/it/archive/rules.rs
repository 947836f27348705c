//! Restores across a changed rule, alone and in groups.

use raftline::groups::{Replica, StoreFactory};
use raftline::{Command, Store, async_trait};

use super::*;

/// A sale costs 1, and from a version of the program on, 10. It rejects nothing.
#[derive(Clone)]
struct Till {
    dearer_from: u32,
    sum: u8,
}

#[async_trait]
impl Store for Till {
    async fn apply(&mut self, _: &[u8]) -> Result<Vec<u8>> {
        unreachable!("it takes batches")
    }

    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        let sell = |command: &Command<'_>| {
            self.sum += if command.context.program_version() >= self.dearer_from { 10 } else { 1 };
            Ok(vec![self.sum])
        };
        batch.iter().map(sell).collect()
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(vec![self.sum])
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(vec![self.sum])
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        self.sum = snapshot[0];
        Ok(())
    }

    fn replies_are_comparable(&self) -> bool {
        true
    }
}

#[async_trait]
impl StoreFactory for Till {
    type Store = Self;

    async fn open(&self, _: &Replica) -> Result<Self> {
        Ok(self.clone())
    }
}

struct Shop {
    site: Site,
    has_groups: bool,
}

impl Shop {
    /// Returns the node and the replica of the till, once that has this version and a base.
    async fn start(&self, disk: &str, version: u32, dearer_from: u32) -> (Running, Mailbox) {
        let config = Config { program_version: version, ..self.site.config(disk) };
        let archive = self.site.archive(DAY);
        let store = Till { dearer_from, sum: 0 };
        let (node, till) = if self.has_groups {
            let mut node = Groups::new(ANY_PORT, logger(), config).unwrap().with_archive(archive);
            let kind = node.stores("till", store);
            let addr = node.listen_addr().unwrap().to_owned();
            let mailbox = node.mailbox();
            let node = Running { id: 1, addr, mailbox, task: tokio::spawn(node.start(1, [""; 0])) };
            begin_empty(&node, disk).await;
            let group = kind.open("only").await.unwrap();
            group.query("").await.unwrap();
            (node, group.mailbox().unwrap())
        } else {
            let raft = Raft::new(ANY_PORT, store.clone(), logger(), config).unwrap();
            let node = raft.with_archive(archive, move |_| Ok(store.clone())).spawn_lead(1);
            begin_empty(&node, disk).await;
            let till = node.mailbox.clone();
            (node, till)
        };
        till.wait_for(|status| status.program_version == version).await.unwrap();
        flush(&node).await;
        (node, till)
    }

    /// Makes one sale under the old rule, and returns a time after it.
    async fn run_old_program(&self) -> Point {
        let (node, till) = self.start("1", 0, u32::MAX).await;
        till.propose("sale").await.unwrap();
        let point = flush(&node).await;
        node.stop().await;
        point
    }
}

#[simulated(multi_thread)]
async fn r55_times_before_and_after_a_gated_rule_are_restored_without_consent() {
    for has_groups in [false, true] {
        let shop = Shop { site: Site::new(), has_groups };
        let before = shop.run_old_program().await;
        let (node, till) = shop.start("1", 2, 2).await;
        node.history().restore(before).await.unwrap();
        // The base after that restore has the new version, so this sale stays in the replay.
        assert_eq!(till.propose("sale").await.unwrap(), [11]);
        let after = flush(&node).await;
        till.propose("sale").await.unwrap();
        node.history().restore(after).await.unwrap();
        assert_eq!(till.query(Vec::new()).await.unwrap(), [11]);
    }
}

/// Lets the cluster on the second disk serve beside the history of the first.
async fn begin_empty(node: &Mailbox, disk: &str) {
    if disk == "2" {
        node.history().abandon().await.unwrap();
    }
}

#[real(processes, multi_thread)]
async fn r55_other_replies_of_a_later_version_need_their_own_consent() {
    for has_groups in [false, true] {
        let shop = Shop { site: Site::new(), has_groups };
        let point = shop.run_old_program().await;
        let (node, till) = shop.start("2", 2, 0).await;
        let mut history = node.history().foreign();
        if has_groups {
            history = history.group("till/only");
        }
        assert_fails(history.open_store(point).await, "other replies");
        history.accept_changed_replies().open_store(point).await.unwrap();
        for command in ["verify --rehearse", "restore --yes --to"] {
            let line = format!("{command} {point} --foreign");
            assert_contains(shop.site.ctl(&node, &line, 1).await, &["--accept-changed-replies"]);
            assert_eq!(till.query(Vec::new()).await.unwrap(), [0]);
            shop.site.ctl(&node, &format!("{line} --accept-changed-replies"), 0).await;
        }
        assert_eq!(till.query(Vec::new()).await.unwrap(), [10]);
    }
}
