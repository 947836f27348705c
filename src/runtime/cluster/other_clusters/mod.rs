//! Reports a configured address that belongs to another cluster than this node (split brain), and
//! keeps this node out of service if its cluster is the fork of a single voter (R56).
//!
//! `enter` creates a `Watch` at each start. The `Watch` sends `Info` requests to the configured
//! addresses. Any other cluster there is logged and shown in the status. If `conflict::find` also
//! sees a *conflict*, which means that this node's cluster duplicates the other one, the node
//! raises an alarm and refuses all calls until the conflict ends.
//!
//! An address is asked until it turns out to be a member's. From then on, the handshake of the
//! transport reports another cluster there. Invariants:
//! - The request introduces this node, so both sides report it, even if only one reaches the other.
//! - A node answers `Info` before it asks, so of two that start together, one finds the other.
//! - A node that resumes alone, or with only read replicas, starts its event loop only after a round
//!   without a conflict.
//! - No answer stops a cluster of several voters.
//! - A silent address does not block the start: the old members may be permanently gone.

pub(super) mod conflict;

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use litemap::LiteMap;
use slog::warn;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::context::Context;
use super::inquiry::INFO_TIMEOUT;
use crate::base::lock::lock;
use crate::base::pb::InfoAnswer;
use crate::base::tasks::{self, join_all};
use crate::base::zoo::{self, Bug};
use crate::consensus::node::event::Event;
use crate::runtime::host::Phase;
use crate::runtime::host::introduction::Introduction;
use crate::runtime::host::peer_reports::foreign::ListedBy;
use crate::status::Role;
use crate::status::alarm::Kind;
use crate::status::gate::{Refusal, State};
use crate::types::ClusterId;
use conflict::{Conflict, Origin, is_alone, serves_by_itself, sole_voter};

/// How often an address is asked. That is more often than a new node looks for a cluster, so one
/// that starts there without a list learns of this cluster in time.
const INTERVAL: Duration = Duration::from_secs(1);
/// How often a name is resolved again that leads only to this cluster. DNS may list more later.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(5);
/// A conflict ends after this many rounds without it, so that one lost answer does not end it.
const QUIET_ROUNDS: u32 = 3;
/// The longest delay that a host which drops packets adds to an ordinary restart of a lone node.
const RESTART_TIMEOUT: Duration = Duration::from_millis(500);

/// What is known about a listed address.
#[derive(Debug, Default)]
struct Finding {
    /// Whether no machine at the address has answered.
    is_silent: bool,
    conflict: Option<Conflict>,
    /// The rounds since the conflict was last seen.
    quiet_rounds: u32,
}

/// Watches the addresses on the list of a member.
pub(super) struct Watch {
    cx: Context,
    origin: Origin,
    listed: Vec<String>,
    findings: Mutex<LiteMap<String, Finding>>,
}

impl Watch {
    pub(super) fn new(cx: &Context, origin: Origin, listed: &[String]) -> Self {
        Self { cx: cx.clone(), origin, listed: listed.to_vec(), findings: Mutex::default() }
    }

    /// Blocks the start of a node that resumes as the only voter, while there is a conflict. Returns
    /// None when the node may start. With `may_join`, a lone node does not wait for a cluster that
    /// has it as a member, but returns that cluster.
    pub(super) async fn hold_start(&self, may_join: bool) -> Option<ClusterId> {
        let replica = &self.cx.replica;
        let limit = if self.origin == Origin::Restored { INFO_TIMEOUT } else { RESTART_TIMEOUT };
        let probe =
            |addr: String| async move { self.probe(&addr, &mut BTreeSet::new(), limit).await };
        // A join deletes the log, which read replicas may follow.
        let may_join = may_join && is_alone(&replica.view());
        while serves_by_itself(&replica.view()) {
            let round = join_all(self.listed.iter().cloned().map(probe));
            if self.origin == Origin::Restored || may_join {
                round.await;
            } else {
                // A slow resolver must not delay an ordinary restart. The watch continues.
                let _ = timeout(2 * limit, round).await;
            }
            // Without a conflict, `?` returns None, and the start continues.
            let conflict =
                lock(&self.findings).values().find_map(|found| found.conflict.clone())?;

            if may_join && conflict.kind == Kind::MemberElsewhere {
                // The node joins that cluster, so the alarms and the refusal of calls are cleared.
                self.publish(&LiteMap::new());
                return Some(conflict.cluster);
            }
            replica
                .set_waiting("this node does not start while another cluster is on its peer list");
            sleep(INTERVAL).await;
        }
        None
    }

    /// Continues in the background, until the node stops.
    pub(super) fn spawn(self) {
        if zoo::has(Bug::SplitUnreported) {
            return;
        }
        let mut addrs = self.listed.clone();
        // If DNS was late at the first start, several nodes may have bootstrapped under one name.
        if addrs.is_empty() && self.cx.caller.has_common_names() {
            addrs.push(self.cx.addr());
        }
        tasks::spawn(async move {
            tokio::select! {
                biased;
                () = self.cx.host().reached(Phase::Stopping) => {}
                _ = join_all(addrs.into_iter().map(|addr| self.watch_one(addr))) => {}
            }
        });
    }

    async fn watch_one(&self, addr: String) {
        // The machines behind the address that belong to this cluster.
        let mut own = BTreeSet::new();
        loop {
            let began = Instant::now();
            let Some(interval) = self.probe(&addr, &mut own, INFO_TIMEOUT).await else { return };
            sleep_until(began + interval).await;
        }
    }

    /// Asks the machines behind an address, except those in `own`, to which it adds the members of
    /// this cluster. Returns when to ask again; None if never.
    async fn probe(
        &self,
        addr: &str,
        own: &mut BTreeSet<String>,
        limit: Duration,
    ) -> Option<Duration> {
        let cx = &self.cx;
        let mut places = cx.others(&cx.caller.places(vec![addr.to_owned()]).await);
        own.retain(|place| places.contains(place));
        places.retain(|place| !own.contains(place));

        let request = Introduction::request(&cx.host().view());
        let answers = cx.caller.ask_all(&places, request, limit, &|_| false).await;

        let view = cx.host().view();
        let (cluster, raft_id) = view.cluster()?;
        let mut has_other = false;
        for (place, info) in &answers {
            match ClusterId::from_slice(&info.cluster_id) {
                Some(theirs) if theirs != cluster => {
                    self.report(place, cluster, theirs);
                    has_other = true;
                }
                Some(_) if !view.is_twin(raft_id, &view.addr, info) => {
                    own.insert(place.clone());
                }
                Some(_) | None => {}
            }
        }

        let is_listed = self.listed.iter().any(|listed| listed == addr);
        let is_silent = answers.is_empty() && own.is_empty();
        let has_conflict = is_listed && self.record(addr, &answers, is_silent);

        let members = view.membership.as_ref().map_or(&[][..], |m| &m.members);
        let is_member = members.len() > 1 && members.iter().any(|member| member.addr == addr);
        let interval = if places.is_empty() && !has_conflict { RESOLVE_INTERVAL } else { INTERVAL };
        // Stop asking once the address is that of a member and shows no problem.
        (has_other || has_conflict || !is_member).then_some(interval)
    }

    fn report(&self, addr: &str, own: ClusterId, theirs: ClusterId) {
        let host = self.cx.host();
        let text = format!(
            "the data directory belongs to cluster {own}, and {addr}, from the list of peers, to \
             cluster {theirs}"
        );
        if host.reports().foreign.record_listing(addr, ListedBy::ThisNode, text) {
            warn!(host.logger, "a configured peer belongs to another cluster than the data \
                directory; this node stays in its own. Stop the nodes of the cluster that is \
                obsolete, or correct the list of peers: docs/bootstrap.md#two-clusters";
                "addr" => addr, "own" => %own, "other" => %theirs);
        }
        self.cx.replica.refresh_status();
    }

    /// Records the answers of a listed address. Returns whether it has a conflict.
    fn record(&self, addr: &str, answers: &[(String, InfoAnswer)], is_silent: bool) -> bool {
        let view = self.cx.host().view();
        let term = self.cx.replica.status.borrow().term;
        let find = |(at, info): &(String, _)| conflict::find(&view, self.origin, term, at, info);
        let seen = answers.iter().find_map(find);

        // Whether an earlier conflict goes on although this round has not shown it. The cluster
        // that has this node's data still has the data while it is down or starting (node id 0),
        // and after it has removed the member.
        let persists = |old: &Conflict| {
            let is_there =
                |(_, info): &(_, InfoAnswer)| info.cluster_id[..] == old.cluster.to_bytes();
            let is_unopened = |(_, info): &(_, InfoAnswer)| info.node_id == 0;
            old.kind == Kind::MemberElsewhere
                && sole_voter(&view).is_some()
                && (is_silent || answers.iter().any(|a| is_there(a) || is_unopened(a)))
        };

        let mut findings = lock(&self.findings);
        let old = findings.remove(addr).unwrap_or_default();
        let is_current = seen.is_some() || old.conflict.as_ref().is_some_and(persists);
        let quiet_rounds = if is_current { 0 } else { old.quiet_rounds.saturating_add(1) };
        let conflict = seen.or(old.conflict).filter(|_| quiet_rounds < QUIET_ROUNDS);
        let has_conflict = conflict.is_some();

        findings.insert(addr.to_owned(), Finding { is_silent, conflict, quiet_rounds });
        self.publish(&findings);
        has_conflict
    }

    /// Raises the alarms for these findings, and clears the others. While there is a conflict, it
    /// also makes the node refuse all calls.
    fn publish(&self, findings: &LiteMap<String, Finding>) {
        let replica = &self.cx.replica;
        let served = match replica.status.borrow().role {
            Role::Starting => "",
            _ => "; this node has been in service, so it may hold new writes",
        };

        let conflicts = || findings.values().filter_map(|found| found.conflict.as_ref());
        let describe = |conflict: &Conflict| format!("{}{served}", conflict.detail);
        // Only `MemberElsewhere` also refuses joins, so it goes first.
        let first = conflicts().min_by_key(|conflict| conflict.kind != Kind::MemberElsewhere);
        let refusal = first.map(|conflict| Refusal {
            cause: conflict.kind.cause(),
            ..State::Forked.because(format!("{}: {}", describe(conflict), conflict.kind.remedy()))
        });
        if refusal.is_some() != replica.host.gate.has(&[State::Forked]) {
            replica.inbox.complete(Event::Forked(refusal.is_some()));
        }
        replica.host.gate.replace(&[State::Forked], refusal);
        for kind in [Kind::RestoredAlone, Kind::MemberElsewhere, Kind::CopyRuns] {
            replica
                .set_alarm(kind, conflicts().find(|conflict| conflict.kind == kind).map(describe));
        }

        // A silent address may be mistyped, and hide a cluster.
        let is_only_member =
            replica.view().membership.as_ref().is_some_and(|m| m.members.len() == 1);
        let silent = findings.iter().filter(|(_, found)| found.is_silent && is_only_member);
        let silent: Vec<&str> = silent.map(|(addr, _)| addr.as_str()).collect();
        let detail = format!("this node is the only member; no answer from {}", silent.join(", "));
        replica.set_alarm(Kind::PeersSilent, (!silent.is_empty()).then_some(detail));
    }
}
