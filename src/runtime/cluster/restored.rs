//! Keeps a restored or recovered node out of service while it is alone and its address list names
//! another cluster.
//!
//! A backup that is restored on every machine gives each its own cluster, and they would
//! acknowledge different writes. Invariants:
//! - The node answers `Info` before it asks, so of two that start together, at least one finds the
//!   other.
//! - The event loop starts only after a round without another cluster, so no call slips through at
//!   the start.
//! - An address that does not answer does not block the start: the old members may be permanently
//!   gone.

use tokio::time::{sleep, timeout};

use super::context::Context;
use super::join::INFO_TIMEOUT;
use crate::base::tasks;
use crate::base::zoo::{self, Bug};
use crate::offline::numbering;
use crate::runtime::host::{Phase, View};
use crate::status::Role;
use crate::status::alarm::Kind;
use crate::types::{ClusterId, Term};

/// The `RestoredAlone` alarm is cleared after this many rounds in a row that find no other cluster,
/// so that one lost answer does not clear it.
const QUIET_ROUNDS: u32 = 3;

const WAITING: &str =
    "this node was restored, and does not start while another cluster is on its peer list";

/// Blocks the start of a restored node while it is alone and one of `addrs` belongs to another
/// cluster. Then keeps checking in the background until another member has joined. `term` is the
/// term of the node's log.
pub(super) async fn guard(cx: &Context, addrs: Vec<String>, term: Term) {
    let group = cx.group.clone();
    if !numbering::is_raised(term) || addrs.is_empty() || !is_alone(&group.view()) {
        return;
    }
    let mut guard = Guard { cx: cx.clone(), addrs, rounds_left: 0 };
    let period = group.config.election_timeout();
    while guard.round().await && !zoo::has(Bug::RecoveredServes) {
        group.set_waiting(WAITING);
        sleep(period).await;
    }
    tasks::spawn(async move {
        while timeout(period, group.reached(Phase::Stopping)).await.is_err() {
            if !is_alone(&group.view()) {
                return group.set_alarm(Kind::RestoredAlone, None);
            }
            guard.round().await;
        }
    });
}

/// Whether this node is the first member of its cluster, and no other has ever joined.
fn is_alone(view: &View) -> bool {
    let (Some(membership), Some((_, own))) = (&view.membership, view.cluster()) else {
        return false;
    };
    let none_removed = membership.next_raft_id <= own + membership.members.len() as u64;
    none_removed && membership.members.iter().all(|m| m.raft_id == own || !m.has_joined())
}

struct Guard {
    cx: Context,
    addrs: Vec<String>,
    /// How many more rounds must find no other cluster until `RestoredAlone` is cleared. 0: that
    /// alarm is not set.
    rounds_left: u32,
}

impl Guard {
    /// Asks each listed address for its cluster id. Returns whether the `RestoredAlone` alarm is
    /// set.
    async fn round(&mut self) -> bool {
        let Self { cx: Context { group, caller }, addrs, rounds_left } = self;
        let Some((own, _)) = group.view().cluster() else { return false };
        let answers = caller.infos(addrs, INFO_TIMEOUT).await;
        let others = answers.iter().filter_map(|(addr, info)| {
            Some((addr, ClusterId::from_slice(&info.cluster_id).filter(|theirs| *theirs != own)?))
        });
        match others.min_by_key(|(addr, _)| *addr).filter(|_| is_alone(&group.view())) {
            Some((addr, theirs)) => {
                let served = match group.status.borrow().role {
                    Role::Starting => "",
                    _ => "; this node has already served calls, so it may hold new writes",
                };
                let found = format!(
                    "this node was restored as the only member of cluster {own}, and {addr}, which \
                     is on its peer list, belongs to cluster {theirs}{served}"
                );
                *rounds_left = QUIET_ROUNDS;
                group.set_alarm(Kind::RestoredAlone, Some(found));
            }
            None if *rounds_left == 1 => {
                group.set_alarm(Kind::RestoredAlone, None);
                *rounds_left = 0;
            }
            None => *rounds_left = rounds_left.saturating_sub(1),
        }
        *rounds_left > 0
    }
}
