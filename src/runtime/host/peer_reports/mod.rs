//! Records why peers are unreachable, for the log and the status: their handshake refusals, and
//! connection errors.
//!
//! The transport reports these through `PeerHandler`, and `Host::complete` copies them into the
//! status. A refusal is shown only for `REPORT_TTL` after its last report.

pub(crate) mod foreign;

use std::time::Duration;

use litemap::LiteMap;
use tokio::time::Instant;

use super::View;
use crate::status::{MemberStatus, Status};
use crate::transport::Refusal;
use crate::types::{Member, RaftId};
use foreign::ForeignNodes;

/// How long a report is shown. Transports reconnect sooner, which renews it.
const REPORT_TTL: Duration = Duration::from_secs(5);

/// The latest refusal and connection error of each peer.
#[derive(Debug, Default)]
pub(crate) struct PeerReports {
    refusals: LiteMap<RaftId, RefusalRecord>,
    /// Why the last attempt to connect failed.
    failures: LiteMap<RaftId, String>,
    pub(crate) foreign: ForeignNodes,
}

/// The latest refusal by a peer.
#[derive(Debug)]
struct RefusalRecord {
    at: Instant,
    /// The address that refused.
    addr: String,
    reason: String,
    /// Whether another attempt to connect may succeed.
    transient: bool,
    /// Since when the peer has been refusing, for any reason.
    since: Instant,
    /// The reason that was last logged, and when.
    logged: Option<(String, Instant)>,
}

impl RefusalRecord {
    fn is_recent(&self) -> bool {
        self.at.elapsed() < REPORT_TTL
    }
}

impl PeerReports {
    /// Records a refusal from a peer's address. Returns whether to log it: the reason is new, and
    /// is not a brief transient one, as is normal when nodes start together. A peer that alternates
    /// between reasons is logged every few seconds.
    pub(crate) fn refused(&mut self, view: &View, peer: RaftId, refusal: &Refusal) -> bool {
        let known = view.addresses.peers(view.membership.as_ref()).find(|p| p.raft_id == peer);
        let transient = matches!(refusal, Refusal::Busy(_) | Refusal::Malformed(_));
        let at = Instant::now();
        let addr = known.map_or_else(String::new, |p| p.addr);
        let reason = refusal.to_string();

        self.refusals.retain(|_, record| record.is_recent());
        let (since, mut logged) = match self.refusals.remove(&peer) {
            Some(before) => (before.since, before.logged),
            None => (at, None),
        };

        let is_repeat = logged
            .as_ref()
            .is_some_and(|(last, when)| *last == reason || when.elapsed() < REPORT_TTL);
        let should_log = !is_repeat && (!transient || since.elapsed() >= REPORT_TTL);
        if should_log {
            logged = Some((reason.clone(), at));
        }

        self.refusals.insert(peer, RefusalRecord { at, addr, reason, transient, since, logged });
        should_log
    }

    /// Records the result of a connection attempt; None means success. Returns whether it differs
    /// from the previous result.
    pub(crate) fn connected(&mut self, view: &View, peer: RaftId, failure: Option<String>) -> bool {
        let known = |id: RaftId| view.membership.as_ref().is_some_and(|m| m.by_raft(id).is_some());
        self.failures.retain(|id, _| known(*id));
        let before = match failure.clone() {
            Some(reason) if known(peer) => self.failures.insert(peer, reason),
            _ => self.failures.remove(&peer),
        };
        before != failure
    }

    /// The members to which this node cannot connect.
    pub(crate) fn unreached(&self) -> Vec<RaftId> {
        self.failures.keys().copied().collect()
    }

    /// Adds refusals and connection errors to the members in the status.
    pub(crate) fn complete(&self, status: &mut Status, view: &View) {
        if self.refusals.is_empty() && self.failures.is_empty() {
            return;
        }

        for member in view.membership.iter().flat_map(|m| &m.members) {
            let Some(m) = status.members.iter_mut().find(|m| is_same_member(m, member)) else {
                continue;
            };
            if let Some(reason) = self.failures.get(&member.raft_id) {
                m.unreachable.clone_from(reason);
            }

            // Ignore a refusal from an address that the member no longer has.
            if let Some(record) = self.refusals.get(&member.raft_id)
                && record.is_recent()
                && !record.transient
                && record.addr == view.addresses.addr(member)
            {
                m.refusal = format!("{} says: {}", record.addr, record.reason);
            }
        }
    }
}

/// Whether `status` and `member` describe the same node id and data directory.
fn is_same_member(status: &MemberStatus, member: &Member) -> bool {
    status.id == member.node_id && status.incarnation == member.incarnation.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_refusal_is_logged_once_and_a_transient_one_when_it_lasts() {
        let (mut reports, view) = (PeerReports::default(), View::default());
        let (busy, other) =
            (Refusal::Busy("no cluster yet".to_owned()), Refusal::Malformed("what?".to_owned()));
        let final_word = Refusal::Removed(3);
        assert!(reports.refused(&view, 2, &final_word) && !reports.refused(&view, 2, &final_word));
        let mut lines = 0;
        for _ in 0..100 {
            for refusal in [&busy, &other] {
                lines += usize::from(reports.refused(&view, 3, refusal));
            }
            tokio::time::advance(Duration::from_millis(40)).await;
        }
        assert_eq!(lines, 0, "nodes that start together");
        for _ in 0..200 {
            for refusal in [&busy, &other] {
                lines += usize::from(reports.refused(&view, 3, refusal));
            }
            tokio::time::advance(Duration::from_millis(50)).await;
        }
        assert!((2..=3).contains(&lines), "{lines} lines in ten seconds");
    }
}
