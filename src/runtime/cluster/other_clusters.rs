//! Reports a configured address that belongs to another cluster than this node (split brain).
//!
//! The request introduces this node, so both sides report it, even if only one reaches the other.
//! An address is asked until it turns out to be a member's. From then on, the handshake of the
//! transport reports another cluster there. Nothing here changes the cluster of a node.

use std::collections::BTreeSet;
use std::time::Duration;

use slog::warn;
use tokio::time::{Instant, sleep, sleep_until};

use super::context::Context;
use super::join::{INFO_TIMEOUT, is_behind};
use crate::base::tasks::{self, join_all};
use crate::base::zoo::{self, Bug};
use crate::runtime::host::Phase;
use crate::runtime::host::introduction::Introduction;
use crate::status::alarm::Kind;
use crate::types::ClusterId;

/// How often an address is asked. That is more often than a new node looks for a cluster, so one
/// that starts there without a list learns of this cluster in time.
const INTERVAL: Duration = Duration::from_secs(1);
/// How often a name is resolved again that leads only to this cluster. DNS may list more later.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(5);

/// Watches these addresses in the background, until the node stops.
pub(super) fn watch(cx: &Context, listed: Vec<String>) {
    if zoo::has(Bug::SplitUnreported) {
        return;
    }
    let (cx, mut addrs) = (cx.clone(), listed.clone());
    // If DNS was late at the first start, several nodes may have bootstrapped under one name.
    if addrs.is_empty() && cx.caller.has_common_names() {
        addrs.push(cx.addr());
    }
    tasks::spawn(async move {
        let clusters = join_all(addrs.into_iter().map(|addr| watch_one(&cx, addr)));
        tokio::select! {
            biased;
            () = cx.host().reached(Phase::Stopping) => {}
            _ = futures::future::join(clusters, report_silence(&cx, &listed)) => {}
        }
    });
}

/// While this node is the only member, names the listed addresses that do not answer. One may be
/// mistyped, and hide a cluster.
async fn report_silence(cx: &Context, listed: &[String]) {
    let is_alone = || cx.host().view().membership.as_ref().is_some_and(|m| m.members.len() == 1);
    while !listed.is_empty() && is_alone() {
        let answers = cx.caller.infos(listed, INFO_TIMEOUT).await;
        let is_silent = |addr: &&String| !answers.iter().any(|(at, _)| is_behind(at, addr));
        let silent: Vec<&str> = listed.iter().filter(is_silent).map(String::as_str).collect();
        if silent.is_empty() || !is_alone() {
            break;
        }
        let detail = format!("this node is the only member; no answer from {}", silent.join(", "));
        cx.group.set_alarm(Kind::PeersSilent, Some(detail));
        sleep(INTERVAL).await;
    }
    cx.group.set_alarm(Kind::PeersSilent, None);
}

async fn watch_one(cx: &Context, addr: String) {
    // The machines behind the address that belong to this cluster.
    let mut own = BTreeSet::new();
    loop {
        let began = Instant::now();
        let mut places = cx.others(&cx.caller.places(vec![addr.clone()]).await);
        own.retain(|place| places.contains(place));
        places.retain(|place| !own.contains(place));
        if !probe(cx, &places, &mut own).await && is_member_addr(cx, &addr) {
            return;
        }
        sleep_until(began + if places.is_empty() { RESOLVE_INTERVAL } else { INTERVAL }).await;
    }
}

/// Whether this is the address of a member, in a cluster of more than one.
fn is_member_addr(cx: &Context, addr: &str) -> bool {
    let view = cx.host().view();
    let members = view.membership.as_ref().map_or(&[][..], |m| &m.members);
    members.len() > 1 && members.iter().any(|member| member.addr == addr)
}

/// Asks these machines for their cluster, and adds those of this node's to `same`. Returns whether
/// any belongs to another.
async fn probe(cx: &Context, places: &[String], same: &mut BTreeSet<String>) -> bool {
    let (host, view) = (cx.host(), cx.host().view());
    let Some((own, _)) = view.cluster() else { return false };
    let (request, mut found) = (Introduction::request(&view), false);
    for (addr, info) in cx.caller.ask_all(places, request, INFO_TIMEOUT, &|_| false).await {
        let Some(theirs) = ClusterId::from_slice(&info.cluster_id) else { continue };
        if theirs == own {
            same.insert(addr);
            continue;
        }
        let text = format!(
            "the data directory belongs to cluster {own}, and {addr}, from the list of peers, to \
             cluster {theirs}"
        );
        if host.reports().other_cluster(&addr, true, text) {
            warn!(host.logger, "a configured peer belongs to another cluster than the data \
                directory; this node stays in its own. To join the other, start with an empty data \
                directory";
                "addr" => &addr, "own" => %own, "other" => %theirs);
        }
        cx.group.refresh_status();
        found = true;
    }
    found
}
