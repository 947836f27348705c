//! Reports the reachability of one peer to the node and to the log.
//!
//! The two lanes to a peer share a `PeerStatus`, and report each handshake and each failure to it.
//! An *outage* lasts from a failure until the next completed handshake.
//!
//! Invariants:
//! - `unreachable` is reported once per outage, across both lanes.
//! - A lasting outage and its end are each logged once. A quick restart of the peer is not logged,
//!   and at most one outage of a flapping peer is logged in ten seconds.
//! - One warning follows if the outage is no longer brief.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use slog::{Logger, info, o, warn};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::base::lock::lock;
use crate::base::logger::Throttle;
use crate::status::BRIEF_OUTAGE;
use crate::transport::{Handler, Peer, Refusal};
use crate::types::RaftId;

/// An outage is logged once it has lasted this long.
const MIN_LOGGED_OUTAGE: Duration = Duration::from_secs(1);

/// How a connection ended.
pub(super) enum End {
    /// The peer refused this node.
    Refused(Refusal),
    /// The connection could not be made, or it broke.
    Lost(String),
}

/// The connection state of one peer, shared by both lanes.
pub(super) struct PeerStatus {
    peer: RaftId,
    log: Logger,
    handler: Arc<dyn Handler>,
    outage: Mutex<Outage>,
    /// Notified when the fast lane breaks, so that the bulk lane need not wait for its longer
    /// timeout.
    pub(super) broke: Notify,
}

/// What has been reported and logged about the current outage.
#[derive(Debug, Default)]
struct Outage {
    /// Whether `Handler::unreachable` was called.
    reported: bool,
    /// The last refusal of the peer.
    refusal: Option<Refusal>,
    /// When a connection was first lost or could not be made, in this outage.
    since: Option<Instant>,
    throttle: Throttle,
    /// Whether the current outage was logged.
    logged: bool,
    /// Whether the warning about a lasting outage was logged.
    warned: bool,
}

impl PeerStatus {
    pub(super) fn new(peer: &Peer, logger: &Logger, handler: Arc<dyn Handler>) -> Self {
        let log = logger.new(o!("peer" => peer.node_id, "addr" => peer.addr.clone()));
        Self { peer: peer.raft_id, log, handler, outage: Mutex::default(), broke: Notify::new() }
    }

    /// Ends the outage. Called after every completed handshake.
    pub(super) fn up(&self) {
        self.handler.connected(self.peer, None);
        let mut outage = lock(&self.outage);
        outage.reported = false;
        outage.refusal = None;
        outage.since = None;
        outage.warned = false;
        let logged = std::mem::take(&mut outage.logged);
        drop(outage);

        if logged {
            info!(self.log, "peer is reachable again");
        }
    }

    /// Called after every failed attempt.
    pub(super) fn down(&self, end: End) {
        let first = !std::mem::replace(&mut lock(&self.outage).reported, true);
        match end {
            End::Lost(reason) => {
                self.log_outage(&reason);
                self.handler.connected(self.peer, Some(reason));
            }
            End::Refused(refusal) => {
                // A peer that refuses is reachable.
                self.handler.connected(self.peer, None);
                // A removal is reported only once, and any other refusal each time.
                let is_due = refusal.is_due(&mut lock(&self.outage).refusal);
                if is_due {
                    self.handler.refused(self.peer, refusal);
                }
            }
        }
        if first {
            self.handler.unreachable(self.peer);
        }
    }

    /// Reports a lost message without starting an outage.
    pub(super) fn report_drop(&self) {
        self.handler.unreachable(self.peer);
    }

    pub(super) fn report_exit(&self) {
        self.handler.exited(self.peer);
    }

    fn log_outage(&self, reason: &str) {
        let now = Instant::now();
        let mut outage = lock(&self.outage);
        let lasted = now - *outage.since.get_or_insert(now);
        if lasted > BRIEF_OUTAGE && !outage.warned {
            outage.logged = true;
            outage.warned = true;
            drop(outage);
            warn!(self.log, "peer is still unreachable; retrying. Check that it is running, and \
                that its address is reachable from this machine"; "reason" => reason);
        } else if lasted >= MIN_LOGGED_OUTAGE && !outage.logged && outage.throttle.admit().is_some()
        {
            outage.logged = true;
            drop(outage);
            info!(self.log, "peer is unreachable; retrying"; "reason" => reason);
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use slog::{Drain, Level, Never, OwnedKVList, Record};
    use tokio::time::advance;

    use super::*;
    use crate::transport::recorder::{peers, recorder};

    #[derive(Clone, Default)]
    struct Lines(Arc<Mutex<Vec<Level>>>);

    impl Drain for Lines {
        type Ok = ();
        type Err = Never;

        fn log(&self, record: &Record<'_>, _: &OwnedKVList) -> Result<(), Never> {
            self.0.lock().unwrap().push(record.level());
            Ok(())
        }
    }

    fn peer_status() -> (PeerStatus, Lines) {
        let lines = Lines::default();
        let peer = peers(1, &[(2, "h:1")]).others.remove(0);
        (PeerStatus::new(&peer, &Logger::root(lines.clone(), o!()), recorder(1).0.arc()), lines)
    }

    /// Fails ten times a second.
    async fn fail_for(peer_status: &PeerStatus, time: Duration) {
        let until = Instant::now() + time;
        while Instant::now() < until {
            peer_status.down(End::Lost("refused".to_owned()));
            advance(Duration::from_millis(100)).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_outage_that_lasts_is_logged_once_and_so_is_its_end() {
        let (peer_status, lines) = peer_status();
        fail_for(&peer_status, MIN_LOGGED_OUTAGE / 2).await;
        peer_status.up();
        assert!(lines.0.lock().unwrap().is_empty(), "it was only started again");
        fail_for(&peer_status, BRIEF_OUTAGE).await;
        assert_eq!(std::mem::take(&mut *lines.0.lock().unwrap()), [Level::Info]);
        fail_for(&peer_status, Duration::from_secs(3600)).await;
        assert_eq!(*lines.0.lock().unwrap(), [Level::Warning]);
        peer_status.up();
        peer_status.up();
        assert_eq!(*lines.0.lock().unwrap(), [Level::Warning, Level::Info]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_that_comes_and_goes_does_not_fill_the_log() {
        let (peer_status, lines) = peer_status();
        for _ in 0..100 {
            fail_for(&peer_status, MIN_LOGGED_OUTAGE * 2).await;
            peer_status.up();
        }
        let all = lines.0.lock().unwrap().len();
        assert!((20..=42).contains(&all), "{all} lines in 200 s");
    }
}
