//! Detects that the cluster which a node tries to join no longer exists, as after a restart of all
//! volatile nodes.

use tokio::time::sleep;

use super::INFO_TIMEOUT;
use crate::base::pb::InfoAnswer;
use crate::base::zoo::{self, Bug};
use crate::runtime::cluster::context::Context;
use crate::types::Membership;

/// Returns once none of the `known` addresses reports a cluster, and every member of the `newest`
/// membership that was reported answers without one. A silent member may still hold data.
pub(super) async fn until_gone(cx: &Context, known: &[String], mut newest: Option<Membership>) {
    let own = cx.host().view().identity.map(|identity| identity.node_id);
    loop {
        sleep(cx.host().config.election_timeout()).await;
        let members = newest.iter().flat_map(|m| &m.members);
        let members: Vec<_> =
            members.filter(|m| m.has_joined() && Some(m.node_id) != own).collect();
        let addrs = cx.others(known.iter().chain(members.iter().map(|member| &member.addr)));
        let answers = cx.caller.infos(&addrs, INFO_TIMEOUT).await;
        let answers: Vec<InfoAnswer> = answers.into_iter().map(|(_, info)| info).collect();
        let is_gone = answers.iter().all(|info| info.cluster_id.is_empty())
            && members.iter().all(|m| answers.iter().any(|info| info.node_id == m.node_id));
        if newest.is_some() && is_gone && !zoo::has(Bug::JoinForEver) {
            return;
        }
        let reported = answers.into_iter().filter_map(|i| Membership::from_pb(i.membership?).ok());
        newest = newest.into_iter().chain(reported).max_by_key(|m| m.index);
    }
}
