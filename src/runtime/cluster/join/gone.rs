//! Detects that the cluster which a node tries to join no longer exists, as after a restart of all
//! volatile nodes.
//!
//! A join is retried without a limit, so it would never end in that case. `join_unless_gone` runs
//! `until_gone` beside the join, and gives the join up when that returns.

use tokio::time::sleep;

use crate::base::pb::InfoAnswer;
use crate::base::zoo::{self, Bug};
use crate::runtime::cluster::context::Context;
use crate::runtime::cluster::inquiry::INFO_TIMEOUT;
use crate::types::{ClusterId, Membership};

/// Returns once `cluster` is gone. No answer may come from that cluster, and one of these must
/// hold:
///
/// - Every other member of the `newest` membership answers from outside the cluster. A silent
///   member is not enough, because it may still hold data.
/// - One of the configured (`known`) addresses has another cluster, as after a recovery.
pub(super) async fn until_gone(
    cx: &Context,
    cluster: ClusterId,
    known: &[String],
    mut newest: Option<Membership>,
) {
    let own = cx.host().view().identity.map(|identity| identity.node_id);
    loop {
        sleep(cx.host().config.election_timeout()).await;

        let members = newest.iter().flat_map(|m| &m.members);
        let members: Vec<_> =
            members.filter(|m| m.has_joined() && Some(m.node_id) != own).collect();
        let addrs = cx.others(known.iter().chain(members.iter().map(|member| &member.addr)));
        let answers = cx.caller.infos(&addrs, INFO_TIMEOUT).await;
        let is_in_it = |(_, info): &(String, InfoAnswer)| info.cluster_id[..] == cluster.to_bytes();
        let (inside, outside): (Vec<_>, Vec<_>) = answers.into_iter().partition(is_in_it);

        let has_left = |id| outside.iter().any(|(_, info)| info.node_id == id);
        let is_empty = newest.is_some() && members.iter().all(|m| has_left(m.node_id));
        // An address that was not asked for is one to which a DNS name has resolved. It counts as
        // known, too.
        let is_known = |at: &String| known.contains(at) || !addrs.contains(at);
        let is_replaced =
            outside.iter().any(|(at, info)| is_known(at) && !info.cluster_id.is_empty());
        if inside.is_empty() && (is_empty || is_replaced) && !zoo::has(Bug::JoinForEver) {
            return;
        }

        let reported =
            inside.into_iter().filter_map(|(_, i)| Membership::from_pb(i.membership?).ok());
        newest = newest.into_iter().chain(reported).max_by_key(|m| m.index);
    }
}
