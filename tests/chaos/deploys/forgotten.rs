//! Deploys a changed rule that lacks its test of the version. That must end in a refusal, and no
//! node may give an answer that contradicts a receipt.

use std::time::SystemTime;

use serde_json::Value;
use tokio::time::sleep;

use super::calls::{Admin, Call};
use super::load::PAUSE;
use super::seats::{Release, Sales};
use super::{Cell, NODES};
use crate::Failure;

/// A node that has forgotten the `if` must stay unready for this many calls.
const STOPPED_CALLS: usize = 200;

impl Cell<'_> {
    /// `ids` has the order of a rollout, and `before` is a time of the previous release.
    pub(super) async fn forget_if(
        &mut self,
        ids: &[u64],
        kills: bool,
        before: SystemTime,
    ) -> Result<String, Failure> {
        match (self.is_rolling, self.cluster.program.database.is_some()) {
            (true, false) => self.hold_first_replay(ids[0]).await,
            (true, true) => self.hold_first_database(ids[0]).await,
            (false, false) => self.hold_all_replays(ids[0], kills).await,
            (false, true) => self.refuse_restore(before).await,
        }
    }

    async fn await_hold(&mut self, id: u64) -> Result<(), Failure> {
        let is_held = |s: &Value| s["health"].as_str().is_some_and(|h| h.contains("[held"));
        self.await_status(id, "held", is_held).await?;
        match Call::List.send::<Sales>(self.http(id)).await {
            Ok(_) => Err(format!("node {id} is held, and answers a query").into()),
            Err(_) => Ok(()),
        }
    }

    async fn stays_unready(&self, id: u64) -> Result<(), Failure> {
        let end = self.load.count(|_| true) + STOPPED_CALLS;
        while self.load.count(|_| true) < end {
            if Admin::Ready.send::<()>(self.http(id)).await.is_ok() {
                return Err(format!("node {id} is ready with the wrong rule").into());
            }
            sleep(PAUSE).await;
        }
        Ok(())
    }

    /// The first node with the wrong rule is never ready, and the previous release repairs it.
    async fn hold_first_replay(&mut self, id: u64) -> Result<String, Failure> {
        self.replace(id, self.release).await?;
        self.stays_unready(id).await?;
        self.await_hold(id).await?;
        self.release = Release::NewField;
        self.roll(&[id]).await?;
        self.check_deploy().await?;
        self.compare().await?;
        Ok(format!("the rollout has stopped at its first node, {id}, which has gone back"))
    }

    /// A database that was shut down replays nothing, so only new commands show the changed rule.
    /// Their first replies come before any comparison, so the node gets no calls until it is held.
    async fn hold_first_database(&mut self, id: u64) -> Result<String, Failure> {
        let load = self.load;
        let drained = load.backend(id).in_use.write().await;
        self.cluster.stop(id).await?;
        self.start(id, self.release)?;
        self.await_hold(id).await?;
        drop(drained);
        self.stays_unready(id).await?;
        let _paused = self.load.running.write().await;
        for other in (1..=NODES).filter(|other| *other != id) {
            self.load.check_node(other, None).await?;
        }
        Ok(format!("the rollout has stopped at its first node, {id}"))
    }

    /// Only the first node is certain to replay a command that the new rule refuses.
    async fn hold_all_replays(&mut self, first: u64, kills: bool) -> Result<String, Failure> {
        let load = self.load;
        let paused = load.running.write().await;
        self.stop_all(kills).await?;
        (1..=NODES).try_for_each(|id| self.start(id, self.release))?;
        self.await_hold(first).await?;
        for id in 1..=NODES {
            if let Ok(found) = Call::List.send(self.http(id)).await {
                load.check_found(id, &found, None)?;
            }
        }
        self.release = Release::NewField;
        self.replace_all(false).await?;
        drop(paused);
        self.check_deploy().await?;
        self.compare().await?;
        Ok("the deploy was held, and all nodes have gone back".to_owned())
    }

    /// Databases that are shut down together change the rule at the same entry, and stay equal. Only
    /// the archive applies older commands again.
    async fn refuse_restore(&mut self, to: SystemTime) -> Result<String, Failure> {
        let load = self.load;
        let paused = load.running.write().await;
        self.replace_all(false).await?;
        let version = self.release.version();
        self.await_status(1, "at the new version", |s| s["program_version"] == version).await?;
        drop(paused);
        self.check_deploy().await?;

        let _paused = load.running.write().await;
        self.flush().await?;
        let restore = Admin::Restore { to, accepts_changed_replies: false };
        match restore.send::<()>(self.http(1)).await {
            Err(e) if e.to_string().contains("get other replies") => {
                load.check_sales(None).await?;
                Ok("a restore across the changed rule was refused".to_owned())
            }
            // The archive may have a base just before that time.
            restored => {
                restored?;
                load.check_sales(Some(to)).await?;
                Ok("a restore has replayed no command that the rule changes".to_owned())
            }
        }
    }
}
