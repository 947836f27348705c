//! Answers `Info` and `Found`: the cluster of this node, or how far it is on its way into one.
//!
//! Any node may send `Info`. `Found` is the request of a node that bootstraps a cluster together
//! with others. The *standing* in an answer says how far the start has come, and a *claim* says
//! that this node is about to bootstrap a cluster of one (R47). `host::peer_request::info` encodes
//! both.

use bytes::Bytes;

use super::PeerHandler;
use crate::base::pb;
use crate::runtime::host::introduction::Introduction;
use crate::runtime::host::peer_request::info::{node_answer, unopened_answer, with_claim};
use crate::runtime::host::standing::Standing;
use crate::types::Membership;

impl PeerHandler {
    /// Answers `Info`, which may introduce the sender.
    pub(super) async fn info(&self, from: Option<Introduction>) -> pb::InfoAnswer {
        let Some(from) = from else { return self.describe(false) };
        let lists_sender = self.replica.view().seeds.contains(&from.addr);
        // NB: the sender is recorded before the view is read. So either it sees this node's claim,
        // or this node asks it after claiming (R47).
        self.replica.host.meet(from);
        self.replica.refresh_status();
        // During a bootstrap with other nodes, the bootstrap task answers. An empty `Found` only
        // asks for its state.
        let founder = self.replica.host.bootstrap.ask(pb::Found::default()).await;
        founder.unwrap_or_else(|| self.describe(lists_sender))
    }

    /// Answers a peer's request to bootstrap a cluster. If no bootstrap with other nodes is in
    /// progress here, the answer is that of `Info`.
    pub(super) async fn found(&self, found: pb::Found) -> pb::InfoAnswer {
        self.replica.host.bootstrap.ask(found).await.unwrap_or_else(|| self.describe(false))
    }

    /// Builds the answer from this node's view. `lists_sender` is whether the sender is among the
    /// seeds.
    fn describe(&self, lists_sender: bool) -> pb::InfoAnswer {
        let view = self.replica.view();
        let entering = &view.entering;
        // The first `listed` addresses in `places` are those at which this node looks for its
        // cluster. The rest are nodes that have contacted it.
        let listed = view.seeds.len() + entering.joins.len();
        let is_learner = !self.replica.config.auto_promote;
        let standing = Standing { is_learner, listed, lists_sender, ..view.standing };
        let addr = view.addr.clone();
        let info = match view.identity {
            Some(identity) => node_answer(identity.node_id, identity.boot, addr, standing),
            None => unopened_answer(entering.may_hold_data, addr, standing),
        };

        let Some((cluster, raft_id)) = view.cluster() else {
            let info = if entering.claims { with_claim(info) } else { info };
            let places = [&view.seeds[..], &entering.joins, &entering.met].concat();
            return pb::InfoAnswer { places, ..info };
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
