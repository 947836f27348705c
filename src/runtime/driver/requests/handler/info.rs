//! Answers `Info` and `Found`: the cluster of this node, or how far it is on its way into one.

use bytes::Bytes;

use super::PeerHandler;
use crate::base::pb;
use crate::runtime::host::introduction::Introduction;
use crate::runtime::host::standing::Standing;
use crate::types::Membership;

impl PeerHandler {
    /// Answers `Info`, whose `order` may introduce the sender.
    pub(super) async fn info(&self, order: &[u8]) -> pb::InfoAnswer {
        let Some(from) = Introduction::read(order) else { return self.describe(false) };
        let lists_sender = self.replica.view().seeds.contains(&from.addr);
        // NB: the sender is recorded before the view is read. So either it sees this node's claim,
        // or this node asks it after claiming (R47).
        self.replica.host.meet(from);
        self.replica.refresh_status();
        let founder = self.replica.host.bootstrap.ask(pb::Found::default()).await;
        founder.unwrap_or_else(|| self.describe(lists_sender))
    }

    /// Answers a peer's request to bootstrap a cluster. If no bootstrap with other nodes is in
    /// progress here, the answer is that of `Info`.
    pub(super) async fn found(&self, found: pb::Found) -> pb::InfoAnswer {
        self.replica.host.bootstrap.ask(found).await.unwrap_or_else(|| self.describe(false))
    }

    fn describe(&self, lists_sender: bool) -> pb::InfoAnswer {
        let view = self.replica.view();
        let node_id = view.identity.map_or(0, |i| i.node_id);
        let entering = &view.entering;
        let boot = view.identity.map_or(entering.may_hold_data.into(), |i| i.boot);
        let listed = view.seeds.len() + entering.joins.len();
        let is_learner = !self.replica.config.auto_promote;
        let reason = Standing { is_learner, listed, lists_sender, ..view.standing }.to_string();
        let info =
            pb::InfoAnswer { node_id, boot, reason, addr: view.addr.clone(), ..Default::default() };
        let Some((cluster, raft_id)) = view.cluster() else {
            let claim = entering.claims.then(|| (node_id, view.addr.clone()));
            let (leader_id, leader_addr) = claim.unwrap_or_default();
            let places = [&view.seeds[..], &entering.joins, &entering.met].concat();
            return pb::InfoAnswer { leader_id, leader_addr, places, ..info };
        };
        let (leader_id, leader_addr) =
            self.replica.leader().map(|leader| (leader.id, leader.addr)).unwrap_or_default();
        pb::InfoAnswer {
            cluster_id: Bytes::copy_from_slice(&cluster.to_bytes()),
            leader_id,
            leader_addr,
            membership: view.membership.as_ref().map(Membership::to_pb),
            places: view.addresses.beside().map(str::to_owned).collect(),
            raft_id,
            ..info
        }
    }
}
