//! Learns the addresses at which the other members serve clients, by asking them.
//!
//! `Describe` lists these addresses, so that a client can find the other members. The addresses are
//! not in the replicated membership. So learning them needs no leader, and the metadata of members
//! stays free for the program.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Mutex;

use tokio::time::sleep;

use crate::base::lock::lock;
use crate::base::pb::response::Kind as Answer;
use crate::base::tasks::join_all;
use crate::client::wire;
use crate::error::Leader;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::host::peer_request::{Question, info};
use crate::transport::Peer;
use crate::types::RaftId;

/// A member that has answered is asked again after this many election timeouts, because it may have
/// restarted with another address. The others are asked after each.
const REFRESH_ROUNDS: u64 = 10;

/// The address of each peer that has answered. It is empty if the peer serves no clients.
#[derive(Debug, Default)]
pub(super) struct Addresses(Mutex<BTreeMap<RaftId, String>>);

impl Addresses {
    /// All members in the order of their node ids. An address that is not known is empty.
    pub(super) fn members(&self, replica: &ReplicaHandle) -> Vec<wire::Member> {
        let Some(peers) = replica.view().peers() else { return Vec::new() };
        let known = lock(&self.0);
        let others = peers.others.iter().map(|peer| wire::Member {
            id: peer.node_id,
            addr: known.get(&peer.raft_id).cloned().unwrap_or_default(),
        });
        let own = wire::Member { id: peers.identity.node_id, addr: replica.client_addr() };
        let mut all: Vec<_> = others.chain([own]).collect();
        all.sort_by_key(|member| member.id);
        all
    }

    /// Asks the peers for their addresses, in rounds of at least one election timeout.
    pub(super) async fn follow(&self, replica: &ReplicaHandle) -> Infallible {
        let mut round = 0_u64;
        loop {
            let peers = replica.view().peers().map(|peers| peers.others).unwrap_or_default();
            lock(&self.0).retain(|id, _| peers.iter().any(|peer| peer.raft_id == *id));
            let is_due = |peer: &&Peer| {
                round.is_multiple_of(REFRESH_ROUNDS) || !lock(&self.0).contains_key(&peer.raft_id)
            };
            let asked: Vec<_> =
                peers.iter().filter(is_due).map(|peer| self.ask(replica, peer)).collect();
            tokio::join!(join_all(asked), sleep(replica.config.election_timeout()));
            round += 1;
        }
    }

    /// Keeps the last address if the peer does not answer.
    async fn ask(&self, replica: &ReplicaHandle, peer: &Peer) {
        let to = Leader { id: peer.node_id, addr: peer.addr.clone() };
        let timeout = replica.config.election_timeout();
        let answer = replica.send(&to, Question::ClientAddr.encode(), timeout).await;
        // A peer refuses if it has not joined yet.
        if let Ok(Answer::Info(answer)) = answer
            && let Some(addr) = info::client_addr_in(answer, peer.node_id)
        {
            lock(&self.0).insert(peer.raft_id, addr);
        }
    }
}
