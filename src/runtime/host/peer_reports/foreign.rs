//! Records the nodes of other clusters that this node has met, for the status and for the search
//! of a node without a cluster.
//!
//! Such a node is met in one of two ways. It connects as if this node were a member of its cluster,
//! or one of the two has the other in its list of peers. Both count only for `REPORT_TTL`.

use std::fmt;

use litemap::LiteMap;
use tokio::time::Instant;

use super::REPORT_TTL;
use crate::base::pb;
use crate::runtime::host::View;
use crate::types::{self, ClusterId, NodeId};

/// The most listings that are recorded at a time. Further ones are ignored, because the status
/// names only one.
const MAX_LISTINGS: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct ForeignNodes {
    /// When this node last refused a handshake, and its sender.
    last_refused: Option<(Instant, ForeignMember)>,
    /// When each listing was last seen and its description, by the address of the other node.
    listings: LiteMap<(ListedBy, String), (Instant, String)>,
}

/// Which of two nodes has the other in its list of peers. The status prefers the later variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ListedBy {
    OtherNode,
    ThisNode,
}

/// A member of another cluster that treats this node as its peer.
#[derive(Clone, Debug)]
pub(crate) struct ForeignMember {
    pub(crate) cluster: ClusterId,
    pub(crate) addr: String,
    node: NodeId,
}

impl fmt::Display for ForeignMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cluster, addr, node } = self;
        write!(
            f,
            "node {node} at {addr} belongs to cluster {cluster}, and takes this node for a member of it"
        )
    }
}

impl ForeignNodes {
    /// Records the sender of a refused handshake. `recent_member` later decides whether its cluster
    /// is another one.
    pub(crate) fn record_refused(&mut self, hello: &pb::Hello) {
        let Some(cluster) = ClusterId::from_slice(&hello.cluster_id) else { return };
        if types::check_addr(&hello.from_addr).is_ok() {
            let addr = hello.from_addr.clone();
            let member = ForeignMember { cluster, addr, node: hello.from_node };
            self.last_refused = Some((Instant::now(), member));
        }
    }

    /// The member of another cluster that connected recently, if any.
    pub(crate) fn recent_member(&self, view: &View) -> Option<&ForeignMember> {
        let ours = view.cluster().map(|(cluster, _)| cluster);
        let (at, member) = self.last_refused.as_ref()?;
        (at.elapsed() < REPORT_TTL && Some(member.cluster) != ours).then_some(member)
    }

    /// Records that this node lists a node of another cluster as a peer, or is listed by it.
    /// Returns whether that is new.
    pub(crate) fn record_listing(&mut self, addr: &str, by: ListedBy, text: String) -> bool {
        self.listings.retain(|_, (at, _)| at.elapsed() < REPORT_TTL);
        let key = (by, addr.to_owned());
        if self.listings.len() >= MAX_LISTINGS && !self.listings.contains_key(&key) {
            return false;
        }
        self.listings.insert(key, (Instant::now(), text)).is_none()
    }

    /// Describes a node of another cluster that was seen recently, preferably one that this node
    /// lists. Empty if no such node was seen.
    pub(crate) fn describe(&self, view: &View) -> String {
        let listing = self.listings.values().rfind(|(at, _)| at.elapsed() < REPORT_TTL);
        if let Some((_, text)) = listing {
            return text.clone();
        }

        // A connection is a problem only if this node has a cluster. A node without one may have
        // lost its disk, and its old cluster then connects to it.
        let member = self.recent_member(view).filter(|_| view.cluster().is_some());
        member.map(ForeignMember::to_string).unwrap_or_default()
    }
}
