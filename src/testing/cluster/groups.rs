//! Nodes that run many groups.

use futures::FutureExt;

use super::launch::{Launch, Unstarted};
use super::{Cluster, addr};
use crate::call::retry::Retry;
use crate::config::Config;
use crate::error::{Error, Result};
use crate::groups::Groups;
use crate::groups::cluster::{NodeStatus, ReplicaState, Selection};
use crate::mailbox::Mailbox;
use crate::runtime::driver::multi_raft_io::Hub;
use crate::status::{Status, VotingRole};
use crate::types::NodeId;

impl<H> Cluster<Groups, H> {
    /// As [`new`](Self::new), for nodes with many groups, [on disk](Self::on_disk). `register` gets
    /// each node before its start. It returns the node with its kinds, and the value for
    /// [`Cluster::handle`].
    ///
    /// ```
    /// # use raftline::{Config, Context, Queries, Result, StateMachine};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)]
    /// # struct Account(u64);
    /// # impl StateMachine for Account {
    /// #     type Command = u64;
    /// #     type Reply = u64;
    /// #     fn apply(&mut self, amount: u64, _: &Context) -> u64 {
    /// #         self.0 += amount;
    /// #         self.0
    /// #     }
    /// # }
    /// # impl Queries for Account {
    /// #     type Query = ();
    /// #     type Answer = u64;
    /// #     fn query(&self, (): ()) -> u64 {
    /// #         self.0
    /// #     }
    /// # }
    /// use raftline::testing::cluster::Cluster;
    ///
    /// # #[tokio::main]
    /// # async fn main() -> Result<()> {
    /// let config = Config { request_timeout: std::time::Duration::from_secs(60), ..Config::default() };
    /// let mut cluster = Cluster::groups(1, config, |_id, mut node| {
    ///     let accounts = node.typed("account", |_name| Account::default());
    ///     (node, accounts)
    /// });
    /// cluster.start(3).await?;
    /// cluster.handle(1)?.open("shop").await?.propose(5).await?;
    ///
    /// let leader = cluster.group_leader("account/shop").await?;
    /// cluster.crash(leader).await?;
    /// let accounts = cluster.handle(cluster.running()[0])?;
    /// assert_eq!(accounts.open("shop").await?.query(()).await?, 5);
    /// cluster.check().await
    /// # }
    /// ```
    pub fn groups(
        seed: u64,
        config: Config,
        register: impl Fn(NodeId, Groups) -> (Groups, H) + Send + Sync + 'static,
    ) -> Self {
        let build = move |Launch { id, others, transport, logger, config, checks, .. }| {
            let node = Groups::with_transport(transport, addr(id), logger, config)?;
            let (node, handle) = register(id, node.with_checks(checks));
            let (mailbox, groups) = (node.mailbox(), Some(node.cluster()));
            let run = node.start(id, others.into_iter().map(addr).collect::<Vec<_>>()).boxed();
            Ok(Unstarted { mailbox, handle, groups, run })
        };
        Self::of(seed, config, build).on_disk()
    }

    /// Waits until a running node leads this group, which is named as `kind/name`. Returns its id.
    /// A leader that is cut off from a quorum of the replicas does not count.
    ///
    /// # Errors
    /// After `Config::request_timeout`: `NoSuchGroup` if the catalogue of a running node does not
    /// list the group, otherwise `NoLeader`.
    pub async fn group_leader(&self, group: &str) -> Result<NodeId> {
        let mut retry = Retry::every(self.config.heartbeat).within(self.config.request_timeout);
        loop {
            let mut failure = Error::NoLeader;
            for id in self.running() {
                let Some(groups) = &self.node(id)?.groups else { continue };
                match groups.group(group).await {
                    Ok(status) => {
                        let heard =
                            status.replicas.iter().filter(|r| r.state != ReplicaState::Silent);
                        if status.leader == Some(id) && heard.count() > status.replicas.len() / 2 {
                            return Ok(id);
                        }
                    }
                    // The catalogue of this node may lag.
                    Err(error @ Error::NoSuchGroup { .. }) => failure = error,
                    Err(error) => return Err(error),
                }
            }
            if !retry.wait().await {
                return Err(failure);
            }
        }
    }
}

impl<S, H> Cluster<S, H> {
    /// The part of [`Cluster::check`] for the groups. It does nothing in a cluster without any.
    pub(super) async fn compare_groups(&self) -> Result<()> {
        let leader = self.node(self.leader().await?)?;
        let Some(groups) = &leader.groups else { return Ok(()) };
        let running = self.running();

        for group in groups.groups(Selection::All, "", usize::MAX).await {
            let what = format!("the group {}", group.name);
            if let Some(failed) = group.replicas.iter().find(|r| r.state == ReplicaState::Failed) {
                let (node, cause) = (failed.node, &group.cause);
                return Err(Error::fatal(format!("{what} has failed on node {node}: {cause}")));
            }
            if group.is_deleting {
                continue;
            }

            // A replica that a move adds or removes may be absent from the comparison.
            let stays = |state| !matches!(state, ReplicaState::Joining | ReplicaState::Leaving);
            let nodes = group.replicas.iter().filter(|r| stays(r.state)).map(|r| r.node);
            let nodes = Vec::from_iter(nodes.filter(|node| running.contains(node)));
            let replica = self.await_replica(group.id, &nodes).await.ok_or_else(|| {
                Error::not_ready(format!("no running node has a replica of {what}"))
            })?;
            self.compare(&what, &replica, &nodes).await?;
        }
        Ok(())
    }

    /// Waits until one of these nodes runs a replica of the group, which it may still be loading.
    async fn await_replica(&self, group: u64, nodes: &[NodeId]) -> Option<Mailbox> {
        let hosted = |id: &NodeId| Hub::of(&self.node(*id).ok()?.mailbox.replica)?.hosted(group);
        let mut retry = Retry::every(self.config.heartbeat).within(self.config.request_timeout);
        loop {
            if let Some(hosted) = nodes.iter().find_map(hosted) {
                return Some(Mailbox::new(hosted.replica.clone()));
            }
            if !retry.wait().await {
                return None;
            }
        }
    }

    /// Waits until the catalogue of each node lists all nodes, and that node hears them. A new group
    /// gets its replicas only on such nodes.
    pub(super) async fn await_catalogue(&self, count: u64) -> Result<()> {
        for id in 1..=count {
            let node = self.node(id)?;
            let Some(groups) = &node.groups else { continue };
            // The catalogue does not record the members of a joint configuration.
            let is_settled = |s: &Status| s.members.iter().all(|m| m.role == VotingRole::Voter);
            node.mailbox.wait_for(is_settled).await?;
            let heard = |nodes: Vec<NodeStatus>| nodes.iter().filter(|n| n.is_heard).count() as u64;
            let mut retry = Retry::every(self.config.heartbeat).within(self.config.request_timeout);
            while heard(groups.nodes().await) < count {
                if !retry.wait().await {
                    return Err(Error::Timeout);
                }
            }
        }
        Ok(())
    }
}
