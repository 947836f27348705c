//! The status and error texts of a bootstrap: what a node is waiting for, and why it stops.
//!
//! A *record* is a proposed initial membership, to which each initial member must agree. The module
//! doc of `bootstrap` describes the protocol.

use std::net::SocketAddr;

use litemap::LiteMap;

use super::peer::{Answer, Answers, BootstrapPeer, peers, proposer};
use crate::base::protocol::{FLOOR, Release};
use crate::error::Error;
use crate::runtime::cluster::join::CHECK_PEER;
use crate::types::{ClusterId, Membership, NodeId};

/// Why a request failed, by address.
pub(super) type Failures = LiteMap<String, String>;

/// The explanation shown for a listed address that resolves to several machines.
pub(super) const COMMON: &str = "this name leads to several machines, which is enough to join a \
    cluster; to bootstrap one, set Config::bootstrap_expect, number the nodes from 1 and list this \
    name alone, or list every node by an address of its own, or start a single node with lead";

/// The maximum number of addresses in one message. The rest is only counted.
const MAX_LISTED: usize = 16;

fn list<'a>(addrs: impl Iterator<Item = &'a String>) -> String {
    let all: Vec<&str> = addrs.map(String::as_str).collect();
    let named = all.iter().take(MAX_LISTED).copied().collect::<Vec<_>>().join(", ");
    match all.len().saturating_sub(MAX_LISTED) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

/// Appends the failed requests to the description of what this node waits for.
pub(super) fn with_failures(waiting: String, failures: &Failures) -> String {
    if failures.is_empty() {
        return waiting;
    }
    let causes = failures.iter().take(MAX_LISTED).map(|(addr, cause)| format!("{addr}: {cause}"));
    format!("{waiting}; {}. {CHECK_PEER}", causes.collect::<Vec<_>>().join("; "))
}

/// The error text for two nodes that were started with different address lists, or different
/// numbers of initial members.
pub(super) fn config_mismatch(me: &BootstrapPeer, other: &BootstrapPeer) -> String {
    let config = |c: &BootstrapPeer| {
        let addrs = list(c.config.addrs.iter());
        match c.config.expect {
            None => format!("has the initial members [{addrs}]"),
            Some(n) => format!("has bootstrap_expect = {n} and the seeds [{addrs}]"),
        }
    };
    format!(
        "node {} at {} {}, but node {} at {} {}. Start every node with the same list, which names \
         each node by the address at which the others reach it (Config::advertise_addr), and with \
         the same bootstrap_expect. Start a further node once the cluster has formed",
        me.node_id,
        me.addr,
        config(me),
        other.node_id,
        other.addr,
        config(other),
    )
}

pub(in crate::runtime::cluster) fn same_id(id: NodeId, here: &str, there: &str) -> String {
    format!(
        "node id {id} is used by the node at {here} and by the one at {there}; give every node an \
         id of its own"
    )
}

pub(in crate::runtime::cluster) fn same_addr(addr: &str, one: NodeId, other: NodeId) -> String {
    format!("nodes {one} and {other} both advertise {addr}; give every node an address of its own")
}

/// The error for a listed address at which only this node itself answers.
///
/// The usual remedy is to advertise that address. But a DNS name may be meant for all nodes, and
/// not resolve to the others yet. A node that advertised such a name would bootstrap a second
/// cluster, so the text warns of that case.
pub(super) fn itself(me: &BootstrapPeer, addr: &str) -> Error {
    let mut reason = format!("{addr} is this node itself, which advertises {}", me.addr);
    reason += match addr.parse::<SocketAddr>() {
        Ok(_) => ";",
        Err(_) => {
            ". If all nodes share that name, do not advertise it: start this node again once the \
             name also resolves to the other nodes. If the name belongs to this node alone,"
        }
    };
    reason += &format!(
        " set advertise_addr to {addr}, or put the advertised address into the peer list of every \
         node"
    );
    Error::Config { field: "advertise_addr", reason }
}

pub(super) fn too_old(peer: &BootstrapPeer) -> String {
    format!(
        "the node at {} speaks protocol versions up to {}, and this node needs {FLOOR}: start that \
         node with {}, and without a lower Config::max_protocol",
        peer.addr,
        peer.protocol,
        Release::of(FLOOR)
    )
}

/// The error for two listed addresses at which the same node answers.
pub(super) fn twice(a: &str, b: &str) -> Error {
    Error::Config {
        field: "peers",
        reason: format!("{a} and {b} are the same node; write every node into the list once"),
    }
}

/// The status text of a node whose bootstrap would replace the larger contents of a peer.
pub(in crate::runtime::cluster) fn holds_more(addr: &str) -> String {
    format!(
        "waiting for the node at {addr} to bootstrap the cluster, because its Store has larger \
         contents. If this persists, start it with the same call and list as this node, as a voter \
         and an initial member, or empty its Store"
    )
}

pub(in crate::runtime::cluster) fn two_clusters(
    a: (&String, ClusterId),
    b: (&String, ClusterId),
) -> Error {
    Error::WrongCluster(format!(
        "{} belongs to cluster {}, but {} to cluster {}; remove the address of the wrong cluster \
         from this node's peer list",
        a.0, a.1, b.0, b.1
    ))
}

/// The reason to refuse a proposed record after agreeing to another one.
pub(super) fn agreed_elsewhere(agreed: &Membership) -> String {
    let members = agreed.members.iter().map(|m| &m.addr);
    format!("it has agreed to bootstrap a cluster with [{}]", list(members))
}

/// The status text of a node that agreed to a record, and was then given another address list.
pub(super) fn agreed_before(agreed: &Membership) -> String {
    let elsewhere = agreed_elsewhere(agreed);
    format!(
        "this node's peer list has changed, but {elsewhere}; it waits for those nodes, unless its \
        data directory is emptied"
    )
}

/// The status text of a node that has found a cluster, while the record that it agreed to may have
/// taken effect too.
pub(super) fn may_be_founded(agreed: &Membership, addr: &str) -> String {
    let (id, at) = proposer(agreed).map_or((0, ""), |p| (p.node_id, p.addr.as_str()));
    format!(
        "{addr} belongs to a cluster, but this node has agreed to bootstrap another with node \
         {id} at {at}; waiting for that node to report whether that happened"
    )
}

/// The status text while only `here` of the `count` initial members are running. `awaited` holds
/// the addresses of the others.
pub(super) fn missing<'a>(
    count: usize,
    here: usize,
    awaited: impl Iterator<Item = &'a String>,
    answers: &Answers,
) -> String {
    let awaited: Vec<String> = awaited
        .map(|addr| match answers.get(addr) {
            None => format!("{addr} (no answer)"),
            Some(Answer::Other) => {
                format!(
                    "{addr} (answers, but takes no part in a bootstrap: it was started with lead \
                     or join, or tries to join a cluster; its health has the details)"
                )
            }
            Some(Answer::Empty(c)) if c.addr != *addr => {
                format!("{addr} (advertises {})", c.addr)
            }
            Some(Answer::Empty(c)) => match &c.agreed {
                Some(agreed) => format!("{addr} ({})", agreed_elsewhere(agreed)),
                None => format!("{addr} (not an initial member)"),
            },
            Some(Answer::Member { .. }) => format!("{addr} (belongs to a cluster)"),
        })
        .collect();
    format!(
        "{here} of {count} initial members are running; the bootstrap needs all of them; \
         waiting for {}. If there is a cluster already, give the address of one of its members",
        list(awaited.iter())
    )
}

/// The status text while initial members are missing, if the only seed may be a name that resolves
/// to all nodes.
pub(super) fn missing_ids(me: &BootstrapPeer, answers: &Answers) -> String {
    let count = me.config.count();
    let awaited = |id| match peers(answers).find(|c| c.node_id == id) {
        None => Some(format!("node {id}")),
        Some(c) if c.config != me.config => Some(format!("node {id} ({})", config_mismatch(me, c))),
        Some(c) if !answers.contains_key(&c.addr) => Some(format!("{} (no answer)", c.addr)),
        Some(c) => c.agreed.as_ref().map(|r| format!("node {id} ({})", agreed_elsewhere(r))),
    };
    let others = (1..=count as NodeId).filter(|id| *id != me.node_id);
    let mut awaited: Vec<String> = others.filter_map(awaited).take(MAX_LISTED).collect();
    if awaited.is_empty() {
        awaited.push("each node to have a unique id and address".to_owned());
    }
    format!(
        "the only seed is {}; if it resolves to all nodes, the nodes 1 to {count} bootstrap the \
         cluster once all of them are running; waiting for {}",
        list(me.config.addrs.iter()),
        list(awaited.iter())
    )
}
