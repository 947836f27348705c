//! Reports the state of the archive in the health and the metrics of a node.
//!
//! `monitor` runs on every node. It reads the *notice*, the state of the archive that the archiver
//! sends with each poll. Times are milliseconds since 1970.
//!
//! Invariants:
//! - The alarm follows from the time up to which all commands are archived. So an archiver that
//!   hangs, or does not run at all, raises it too.
//! - Health calls a time restorable only once the destination records it (R59).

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

    /// Keeps the alarm and the metrics of the archive current, for as long as the node runs.
    pub(in crate::archive) async fn monitor(&self, root: &ReplicaHandle) -> Infallible {
        let pause = self.archive.interval.min(Duration::from_secs(1));
        // What `check` has found out about the destination of this node. `report` publishes it.
        let own_problem = Mutex::new(None);

        let check = async {
            let flaw = self.archive.flaw(root.config.data_dir.as_deref()).await;
            loop {
                let failure = self.check_shared().await.err().map(reason);
                *lock(&own_problem) = failure.or_else(|| flaw.clone());
                sleep(pause).await;
            }
        };

        let report = async {
            let gauge = |name, help| root.metrics().gauge(name, help);
            let began = Instant::now();
            let until = gauge(
                "raftline_archive_restorable_timestamp_seconds",
                "The time up to which the archive has all commands",
            );
            let backlog = gauge(
                "raftline_archive_backlog_bytes",
                "The commands in memory that wait for the archive",
            );
            let fails = gauge(
                "raftline_archive_fails",
                "1 if the archive is behind, damaged, or has a new gap",
            );

            let mut newest = 0;
            loop {
                // Keep the highest time so far. A new archiver first reports the time of the last
                // segment, which is old if the cluster is idle.
                newest = self.notice.borrow().newest.max(newest).min(self.clock());
                self.publish_restorable(root);
                let problem = self.problem(root, newest, began.elapsed());
                let problem = problem.or_else(|| lock(&own_problem).clone());
                let problem = problem.or_else(|| self.unfit_store());

                until.set(newest as f64 / 1000.0);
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

    fn publish_restorable(&self, root: &ReplicaHandle) {
        let notice = self.notice.borrow();
        // The field is optional on the wire. Without it, what is written counts as restorable.
        let restorable = notice.restorable.unwrap_or(notice.newest.min(notice.written));
        let known = root.restorable_until.load(Relaxed);
        root.restorable_until.store(known.max(restorable).min(self.clock()), Relaxed);
    }

    /// The alarm of the archiver, or why the archive is too far behind.
    fn problem(&self, root: &ReplicaHandle, newest: u64, uptime: Duration) -> Option<String> {
        let notice = self.notice.borrow().clone();
        // A node that has just started may have no notice yet, so only its uptime counts as a
        // delay.
        let behind = self.clock().saturating_sub(newest).min(millis(uptime));
        if behind <= millis(self.patience(root)) {
            return Some(notice.alarm).filter(|alarm| !alarm.is_empty());
        }

        let unknown = if root.leads() {
            "this leader waits for an answer of the destination, or of a member"
        } else {
            "the leader does not archive, see its health"
        };
        let cause = if notice.cause.is_empty() { unknown } else { &notice.cause };
        Some(match root.restorable_until.load(Relaxed) {
            0 => format!("no restorable time is known: {cause}"),
            time => format!("the newest restorable time is {}: {cause}", Point::at(time)),
        })
    }
}
