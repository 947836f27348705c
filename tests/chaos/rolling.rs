//! The steps of a rolling upgrade of three nodes, for `tenants`, `locks` and `receipts`.
//!
//! A follower is upgraded first, so that it meets an old leader. When all are new, one node is
//! rolled back, and meets a new leader. The other nodes follow it back. Then all nodes are
//! killed, and start with the current build.

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use raftline::testing::rng::Rng;
use raftline::transport::PROTOCOL;
use serde_json::Value;
use tokio::time::sleep;

use crate::Failure;
use crate::cluster::{Cluster, Place, TIMEOUT};

pub(crate) const NODES: u64 = 3;
/// How often nodes are replaced.
pub(crate) const STEPS: usize = 5;
/// How long a call may take, with its retries.
pub(crate) const CALL: Duration = Duration::from_secs(20);
pub(crate) const PAUSE: Duration = Duration::from_millis(20);
/// Frequent snapshots, so that each release reads those of the other. The election timeout is long,
/// because elections in every group would overload a busy machine further.
pub(crate) const SETTINGS: &str = r#"{
    "election_tick": 20, "snapshot_entries": 20, "snapshot_trailing_entries": 5,
    "log_segment_size": "256KiB", "admin_without_tls": true
}"#;

/// Returns the flags of a node that runs this program, and may use at most this protocol version.
type Flags<'a> = &'a dyn Fn(&Place, &Path, Option<u64>) -> Result<Vec<String>, Failure>;

/// An upgrade in progress.
pub(crate) struct Roll<'a> {
    pub(crate) cluster: Cluster,
    old: &'a Path,
    new: &'a Path,
    flags: Flags<'a>,
    /// The protocol version of the earlier release, at which the cluster is held if it is older.
    version: Option<u64>,
    /// The node of each step.
    order: Vec<u64>,
    rng: Rng,
}

impl<'a> Roll<'a> {
    /// Bootstraps the cluster with the earlier release.
    pub(crate) async fn start(
        cluster: Cluster,
        (old, new): (&'a Path, &'a Path),
        flags: Flags<'a>,
        seed: u64,
    ) -> Result<Self, Failure> {
        if std::fs::read(old)? == std::fs::read(new)? {
            return Err(format!("{} is the current build", old.display()).into());
        }
        let (order, rng) = (cluster.ids(), Rng::new(seed));
        let mut roll = Self { cluster, old, new, flags, version: None, order, rng };
        roll.start_all(old).await?;
        let leader = roll.cluster.wait_for_leader(TIMEOUT).await?;
        roll.order.sort_by_key(|id| *id != leader);
        roll.order.swap(0, 1);
        roll.order.extend([1 + roll.rng.below(NODES); 2]);
        Ok(roll)
    }

    /// Restarts the nodes of this step with the other release, one after the other.
    pub(crate) async fn replace(&mut self, step: usize) -> Result<(), Failure> {
        let id = self.order[step];
        if self.version.is_none() {
            let status = self.cluster.wait_until(id, "answering", |_| true).await?;
            self.version = Some(status["protocol"].as_u64().ok_or("no protocol version")?);
        }

        if step == STEPS - 1 {
            for other in self.cluster.ids().into_iter().filter(|other| *other != id) {
                self.replace_node(other, self.old).await?;
            }
            println!("all nodes have gone back to {}", self.old.display());
            return Ok(());
        }
        self.replace_node(id, if step == NODES as usize { self.old } else { self.new }).await
    }

    /// Stops or sometimes kills a node, and restarts it with this program. Returns when it has
    /// caught up.
    async fn replace_node(&mut self, id: u64, program: &Path) -> Result<(), Failure> {
        match self.rng.one_in(3) {
            true => self.cluster.kill(id)?,
            false => self.cluster.stop(id).await?,
        }
        self.start_node(id, program)?;
        self.cluster.wait_for_catch_up(id).await
    }

    /// Restarts one node after the other without a limit of the protocol version.
    pub(crate) async fn lift_limit(&mut self) -> Result<(), Failure> {
        self.version = None;
        for id in self.cluster.ids() {
            self.cluster.stop(id).await?;
            self.start_node(id, self.new)?;
            self.cluster.wait_for_catch_up(id).await?;
        }
        Ok(())
    }

    /// Kills all nodes, and restarts them without a limit of the protocol version.
    pub(crate) async fn finish(&mut self) -> Result<(), Failure> {
        self.cluster.ids().into_iter().try_for_each(|id| self.cluster.kill(id))?;
        self.version = None;
        self.start_all(self.new).await?;
        for id in self.cluster.ids() {
            let newest = |s: &Value| s["protocol"] == PROTOCOL;
            self.cluster.wait_until(id, "at the newest protocol version", newest).await?;
        }
        Ok(())
    }

    /// Waits until a counter of the load has grown by `more`. The calls of the load time out.
    pub(crate) async fn wait_for(&mut self, count: &Cell<u64>, more: u64) -> Result<(), Failure> {
        let wanted = count.get() + more;
        while count.get() < wanted {
            self.cluster.alive()?;
            sleep(PAUSE).await;
        }
        Ok(())
    }

    async fn start_all(&mut self, program: &Path) -> Result<(), Failure> {
        self.cluster.ids().into_iter().try_for_each(|id| self.start_node(id, program))?;
        self.cluster.wait_for_voters().await
    }

    fn start_node(&mut self, id: u64, program: &Path) -> Result<(), Failure> {
        // The way back to a release with the same version must need no setting.
        let limit = self.version.filter(|version| *version < PROTOCOL.into());
        let flags = (self.flags)(&self.cluster.node(id)?.place, program, limit)?;
        self.cluster.equip(id, program, &flags.iter().map(String::as_str).collect::<Vec<_>>())?;
        self.cluster.start(id)
    }
}
