//! Reports the state of the archive in the health and the metrics of a node.
//!
//! Invariant: the alarm follows from the age of the newest restorable time. So an archiver that
//! hangs, or does not run at all, raises it too.

use std::convert::Infallible;
use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Member;
use crate::archive::format::reason;
use crate::archive::point::{Point, millis};
use crate::base::lock::lock;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::status::alarm::Kind;

/// The alarm is raised when the archive is this many intervals and election timeouts behind.
const PATIENCE: u32 = 5;

impl Member {
    /// How far the archive may be behind without an alarm.
    pub(in crate::archive) fn patience(&self, root: &ReplicaHandle) -> Duration {
        (self.archive.interval + root.config.election_timeout()) * PATIENCE
    }

    pub(in crate::archive) async fn monitor(&self, root: &ReplicaHandle) -> Infallible {
        let (pause, own) = (self.archive.interval.min(Duration::from_secs(1)), Mutex::new(None));
        let check = async {
            let flaw = self.archive.flaw(root.config.data_dir.as_deref()).await;
            loop {
                let failure = self.check_shared().await.err().map(reason);
                *lock(&own) = failure.or_else(|| flaw.clone());
                sleep(pause).await;
            }
        };
        let report = async {
            let (gauge, began) = (|name, help| root.metrics().gauge(name, help), Instant::now());
            let until = gauge(
                "raftline_archive_restorable_timestamp_seconds",
                "The newest time that the archive can restore",
            );
            let backlog = gauge(
                "raftline_archive_backlog_bytes",
                "The commands in memory that wait for the archive",
            );
            let fails = gauge(
                "raftline_archive_fails",
                "1 if the archive is behind, damaged, or has a new gap",
            );
            loop {
                let problem = self.problem(root, began.elapsed()).or_else(|| lock(&own).clone());
                let problem = problem.or_else(|| self.unfit_store());
                until.set(root.restorable_until.load(Relaxed) as f64 / 1000.0);
                backlog.set(lock(&self.tails).bytes as f64);
                fails.set(u8::from(problem.is_some()));
                root.set_alarm(Kind::ArchiveFails, problem);
                sleep(pause).await;
            }
        };
        tokio::select! {
            biased;
            never = check => never,
            never = report => never,
        }
    }

    fn problem(&self, root: &ReplicaHandle, uptime: Duration) -> Option<String> {
        let (notice, now) = (self.notice.borrow().clone(), self.clock());
        // A new archiver begins at the last segment, which is old if the cluster is idle.
        let newest = root.restorable_until.load(Relaxed).max(notice.newest).min(now);
        root.restorable_until.store(newest, Relaxed);
        if (now - newest).min(millis(uptime)) <= millis(self.patience(root)) {
            return Some(notice.alarm).filter(|alarm| !alarm.is_empty());
        }
        let unknown = "the leader does not archive, see its health";
        let cause = if notice.cause.is_empty() { unknown } else { &notice.cause };
        Some(match newest {
            0 => format!("no restorable time is known: {cause}"),
            _ => format!("the newest restorable time is {}: {cause}", Point::at(newest)),
        })
    }
}
