//! Rolls a release out under `Config::max_program_version`, takes it back, and then completes it.
//!
//! - While any node has the cap, the version and the callers' results are those of the old release.
//! - The old release comes back on all nodes, from snapshots and entries of the new one.
//! - Once no node has the cap, the version rises, and the new field and the changed rule apply.
//! - No call fails, and no node is ever held.

use super::seats::{Outcome, Release};
use super::{Cell, NODES, has_price, number};
use crate::Failure;

pub(super) const OLD: Release = Release::RewordedReply;
/// It adds the new field, which is a migration in SQLite, and the changed rule.
const NEW: Release = Release::ChangedRule;
/// The load takes about ten heartbeats for this many calls, so a version has time to rise.
const OBSERVED_CALLS: usize = 80;

impl Cell<'_> {
    pub(super) async fn run_capped(&mut self) -> Result<String, Failure> {
        let mut ids = self.cluster.ids();
        ids.rotate_left((self.seed % NODES) as usize);
        self.await_calls(OBSERVED_CALLS).await;

        self.release = NEW;
        self.cap = Some(OLD.version());
        self.build().await?;
        self.roll(&ids).await?;
        self.check_deploy().await?;
        self.check_old_rules("under the cap").await?;

        self.release = OLD;
        self.cap = None;
        self.roll(&ids).await?;
        self.check_deploy().await?;
        self.check_old_rules("after the way back").await?;

        self.release = NEW;
        self.cap = Some(OLD.version());
        self.roll(&ids).await?;

        let (others, last) = ids.split_at(ids.len() - 1);
        self.cap = None;
        self.roll(others).await?;
        self.await_calls(self.load.count(|_| true) + OBSERVED_CALLS).await;
        self.check_old_rules("with the cap on one node").await?;

        self.roll(last).await?;
        self.check_deploy().await?;
        self.check_new_rules().await
    }

    /// How many sales have had the new field, and how many the changed rule has refused. In SQLite,
    /// a sale has that field exactly if the migration has run.
    fn effects(&self) -> [usize; 2] {
        [self.load.count(has_price), self.load.count(|outcome| outcome == Outcome::TooMany)]
    }

    async fn check_old_rules(&mut self, when: &str) -> Result<(), Failure> {
        for id in 1..=NODES {
            let status = self.cluster.wait_until(id, "answering", |_| true).await?;
            let version = number(&status, "program_version");
            if version != u64::from(OLD.version()) {
                return Err(format!("{when}, node {id} is at version {version}").into());
            }
        }

        let [priced, limited] = self.effects();
        if priced + limited > 0 {
            let text =
                format!("{when}, {priced} sales had a price, and {limited} met the new rule");
            return Err(text.into());
        }
        self.check_logs()
    }

    /// Returns the summary of the cell.
    async fn check_new_rules(&self) -> Result<String, Failure> {
        let _paused = self.load.running.write().await;
        self.compare().await?;
        self.check_logs()?;

        let calls = self.load.count(|_| true);
        let [priced, limited] = self.effects();
        let summary = format!(
            "{calls} calls, and without the cap {priced} sales with the new field and {limited} \
             refusals by the new rule"
        );
        if priced == 0 || limited == 0 {
            return Err(format!("a change has had no effect: {summary}").into());
        }
        Ok(summary)
    }
}
