//! Checks that no node of a cluster has failed, and that its replicas are equal.

use super::{Cluster, Running};
use crate::call::reply::clock;
use crate::call::retry::Retry;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::runtime::host::Phase;
use crate::status::comparison::{Comparison, LeftOut};
use crate::types::NodeId;

impl<S, H> Cluster<S, H> {
    /// Checks that no node has failed, and that the running nodes have the same state. With
    /// `Groups`, it checks the catalogue and every group. End each test with it.
    ///
    /// It uses [`Mailbox::compare`], which needs a leader, so [heal](Cluster::heal) the network
    /// first. A node that lags gets `Config::request_timeout` to catch up. Crashed and stopped
    /// nodes are not compared.
    ///
    /// # Errors
    /// `Fatal` if a node or the replica of a group has failed, or if replicas differ. `Invalid` if
    /// the Store does not implement [`digest`](crate::Store::digest). `NotReady` if a running node
    /// could not be compared. `NoLeader` if no node leads.
    pub async fn check(&self) -> Result<()> {
        self.check_nodes().await?;
        let compared = self.compare_all().await;
        // A node may fail at an entry that it applies only now. That explains any other error.
        self.check_nodes().await.and(compared)
    }

    /// Fails if a node has failed.
    pub(super) async fn check_nodes(&self) -> Result<()> {
        for node in self.nodes.values().filter_map(|slot| slot.running.as_ref()) {
            self.check_node(node).await?;
        }
        Ok(())
    }

    /// Fails if this node has failed. If an error is stopping it, this waits for its result.
    pub(super) async fn check_node(&self, node: &Running<H>) -> Result<()> {
        if node.is_failing() {
            clock::timeout(self.config.request_timeout, node.task.ended()).await;
        }
        node.task.check()
    }

    async fn compare_all(&self) -> Result<()> {
        let leader = self.mailbox(self.leader().await?)?;
        self.compare("the cluster", &leader, &self.running()).await?;
        #[cfg(feature = "groups")]
        self.compare_groups().await?;
        Ok(())
    }

    /// Compares the replicas of `what` through one of them, until all on these nodes take part.
    pub(super) async fn compare(&self, what: &str, one: &Mailbox, nodes: &[NodeId]) -> Result<()> {
        let mut retry = Retry::every(self.config.heartbeat).within(self.config.request_timeout);
        loop {
            let not_compared = |why| Error::not_ready(format!("{what} cannot be compared: {why}"));
            let comparison = one.compare().await.map_err(|e| not_compared(e.to_string()))?;
            let Some(absence) = find_absent(what, &comparison, nodes)? else { return Ok(()) };
            if !retry.wait().await {
                return Err(not_compared(absence));
            }
        }
    }
}

impl<H> Running<H> {
    /// False once the node has begun to stop by itself.
    pub(super) fn is_running(&self) -> bool {
        let is_stopping = self.mailbox.replica.host.phase() >= Phase::Stopping;
        !(is_stopping || self.is_failing() || self.task.has_ended())
    }

    fn is_failing(&self) -> bool {
        self.mailbox.replica.fatal.is_reported()
    }
}

/// Describes one of these nodes that has not taken part in a comparison. Fails if replicas differ,
/// or can never be compared.
fn find_absent(what: &str, comparison: &Comparison, nodes: &[NodeId]) -> Result<Option<String>> {
    let Comparison { index, groups, left_out, .. } = comparison;
    if groups.len() > 1 {
        return Err(Error::fatal(format!(
            "the replicas of {what} differ at index {index}, where these sets of nodes have a \
             state each: {groups:?}. Does apply depend on the order of a HashMap, the clock or \
             random numbers? testing::store_suite finds the command"
        )));
    }
    if left_out.iter().any(|(_, why)| *why == LeftOut::NoDigest) {
        let reason = format!("{what} cannot be compared: implement Store::digest");
        return Err(Error::Invalid(reason));
    }

    let absent = nodes.iter().find(|node| !groups.iter().any(|group| group.contains(node)));
    Ok(absent.map(|node| match left_out.iter().find(|(id, _)| id == node) {
        Some((_, why)) => format!("node {node} is left out, because {why}"),
        None => format!("node {node} is not a member"),
    }))
}
