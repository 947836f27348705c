//! Detects that the cluster which a node tries to join no longer exists, as after a restart of all
//! volatile nodes.

use tokio::time::sleep;

use super::INFO_TIMEOUT;
use crate::base::pb::InfoAnswer;
use crate::base::zoo::{self, Bug};
use crate::runtime::cluster::context::Context;
use crate::types::{ClusterId, Membership};

/// Returns once no address reports this cluster, and either every member of the `newest` membership
/// answers, or a `known` address has another cluster, as after a recovery. A silent member may still
/// hold data.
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
