//! How a node introduces itself when it asks a configured address for its cluster.
//!
//! Peer lists need not be symmetric, so the asked node may not know the sender. From an
//! introduction it learns where to look before it bootstraps a cluster, or that there is a second
//! cluster. The introduction is part of an `Info` request.

use bytes::Bytes;
use slog::warn;

use super::peer_reports::foreign::ListedBy;
use super::peer_request::PeerRequest;
use super::{Host, View};
pub(crate) use crate::base::internal::Introduction;
use crate::base::pb;
use crate::types::ClusterId;

/// The most addresses that a node without a cluster learns from its peers.
pub(crate) const MAX_LEARNED: usize = 256;

/// What a node without a cluster reports to its peers, and has learned from them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Entering {
    /// The data directory is not open yet, and may belong to a cluster.
    pub(crate) may_hold_data: bool,
    /// This node is about to bootstrap a cluster of one.
    pub(crate) claims: bool,
    /// The addresses of the cluster that it asks to join, or whose bootstrap it waits for.
    pub(crate) joins: Vec<String>,
    /// The addresses of the nodes that have introduced themselves, the oldest first.
    pub(crate) met: Vec<String>,
}

impl Introduction {
    /// An `Info` request that introduces the node with this view.
    pub(crate) fn request(view: &View) -> pb::Request {
        let cluster_id = view.cluster().map(|(id, _)| Bytes::copy_from_slice(&id.to_bytes()));
        let introduction = Self {
            node_id: view.identity.map_or(0, |identity| identity.node_id),
            addr: view.addr.clone(),
            cluster_id: cluster_id.unwrap_or_default(),
        };
        PeerRequest::Info(Some(introduction)).encode()
    }
}

impl Host {
    /// Records what the introduction of a peer reveals.
    pub(crate) fn meet(&self, from: Introduction) {
        let Introduction { node_id, addr, cluster_id } = from;
        match (self.view().cluster(), ClusterId::from_slice(&cluster_id)) {
            (Some((own, _)), Some(theirs)) if own != theirs => {
                let text = format!(
                    "the data directory belongs to cluster {own}, and node {node_id} at {addr}, \
                     which lists this node as a peer, to cluster {theirs}"
                );
                if self.reports().foreign.record_listing(&addr, ListedBy::OtherNode, text) {
                    warn!(self.logger, "a node of another cluster lists this node as a peer";
                        "addr" => &addr, "own" => %own, "other" => %theirs);
                }
            }
            (Some(_), _) => {}
            (None, _) => self.update_view(|view| {
                let met = &mut view.entering.met;
                met.retain(|known| *known != addr);
                met.drain(..met.len().saturating_sub(MAX_LEARNED - 1));
                met.push(addr);
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    #[test]
    fn a_node_remembers_only_the_latest_senders() {
        let host = Host::new(Config::default(), slog::Logger::root(slog::Discard, slog::o!()));
        for n in (1..=10 * MAX_LEARNED).flat_map(|n| [n, n]) {
            host.meet(Introduction { addr: format!("n{n}:1"), ..Introduction::default() });
        }
        let met = &host.view().entering.met;
        assert_eq!(met.len(), MAX_LEARNED);
        assert_eq!(met[0], format!("n{}:1", 9 * MAX_LEARNED + 1));
    }
}
