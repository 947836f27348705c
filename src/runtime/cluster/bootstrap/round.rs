//! One round of a bootstrap: asks every machine behind the known addresses, concurrently.
//!
//! `Bootstrap::run` calls `ask`, and passes the answers to `decide`. A *place* is the address of
//! one machine; a configured DNS name may resolve to several places. The *common name* is a node's
//! only seed, if that may be a name for all nodes. This file also translates between
//! `BootstrapPeer` and its messages.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt};
use litemap::LiteMap;

use super::config::BootstrapConfig;
use super::decide::is_conclusive;
use super::messages::{self, Failures};
use super::peer::{Answer, Answers, BootstrapPeer, proposer};
use crate::base::pb::{self, request::Kind};
use crate::base::protocol;
use crate::base::tasks::join_all;
use crate::consensus::replica::changes::check_addr;
use crate::runtime::cluster::peer::Peer;
use crate::runtime::host::caller::{Caller, Reply};
use crate::runtime::host::peer_request::info::{founder_answer, has_claim};
use crate::runtime::host::standing::{Contents, InitialState, Standing};
use crate::types::{ClusterId, Incarnation, Membership};

/// The result of a round.
#[derive(Debug, Default)]
pub(super) struct Round {
    pub(super) answers: Answers,
    pub(super) failures: Failures,
    /// Whether the DNS name that all nodes share as their seed resolved to a bootstrapping node.
    pub(super) name_resolves: bool,
    /// The address of a node that is about to bootstrap a cluster of one (R47).
    pub(super) claimant: Option<String>,
    /// Why a peer forbids any bootstrap (R47).
    pub(super) obstacle: Option<String>,
    /// The contents of the peers without a cluster, by address.
    pub(super) contents: Vec<(String, Option<Contents>)>,
}

impl Round {
    /// Decodes the reply of the machine at `place`, and records its claim, its obstacle and its
    /// contents in the round. `own` is this node's address. The error says why there is no answer.
    pub(super) fn read(&mut self, place: &str, reply: Reply, own: &str) -> Result<Answer, String> {
        let (peer, answer) = match reply {
            Reply::Info(info) => {
                if info.cluster_id.is_empty() && has_claim(&info) {
                    self.claimant = Some(place.to_owned());
                }
                (Peer::of(place, &info, own), Ok(from_pb(*info)))
            }
            Reply::Refused(cause) => (Peer::refusing(place, cause.clone()), Err(cause)),
            // A silent address is no obstacle, although a cluster may be behind it. The rules that
            // choose the initial members (`BootstrapConfig`) are safe in that case.
            Reply::Silent(cause) | Reply::OtherService(cause) => return Err(cause),
        };
        // `None` is less than every `Some`, so an obstacle is never lost. Of several, the greatest
        // text stays, whichever answer has arrived first.
        self.obstacle = self.obstacle.take().max(peer.obstacle());
        self.contents.push((place.to_owned(), peer.contents));

        // An older node answers, so it must not count as silent: it may create a cluster itself.
        if let Ok(Answer::Empty(founder)) = &answer
            && founder.protocol < protocol::FLOOR
        {
            self.obstacle = self.obstacle.take().max(Some(messages::too_old(founder)));
        }
        answer
    }
}

/// Asks these addresses for their state. If this node is the proposer of a bootstrap record, the
/// request also asks them to agree to it.
pub(super) async fn ask(
    caller: Caller,
    me: BootstrapPeer,
    addrs: BTreeSet<String>,
    timeout: Duration,
) -> Round {
    let own = |r: &&Membership| proposer(r).is_some_and(|p| p.incarnation == me.incarnation);
    let propose = me.agreed.as_ref().filter(own).map(Membership::to_pb);
    let question = Kind::Found(Box::new(pb::Found { from: Some(to_pb(&me)), propose }));
    let ask = |place: String| async {
        let reply = caller.call(&place, None, question.clone(), timeout).await;
        (place, Reply::from(reply))
    };

    // Resolve each address to its places. `silent` holds the places that have not replied yet.
    let places = join_all(addrs.iter().cloned().map(|addr| caller.places(vec![addr]))).await;
    let mut silent: BTreeSet<String> = places.concat().into_iter().collect();
    let places: LiteMap<String, Vec<String>> = addrs.iter().cloned().zip(places).collect();

    let common = me.config.common_name(&me.addr);
    let mut round = Round::default();
    // An address that is not itself a place is a name for several machines. It gets an explanation,
    // which is removed below if a machine turns out to advertise that name.
    for name in addrs.difference(&silent).filter(|_| common.is_none()) {
        round.failures.insert(name.clone(), messages::COMMON.to_owned());
    }

    let mut asked: FuturesUnordered<_> = silent.iter().cloned().map(ask).collect();
    while let Some((place, reply)) = asked.next().await {
        silent.remove(&place);
        let answer = round.read(&place, reply, &me.addr);
        // Whether this address has resolved to the place that has just replied.
        let is_behind = |addr: &str| places.get(addr).is_some_and(|all| all.contains(&place));
        let by_common = common.is_some_and(is_behind);
        round.name_resolves |= by_common && matches!(answer, Ok(Answer::Empty(_)));

        match answer {
            // Ignore this node's own answer: a DNS name for all nodes resolves to this one too.
            Ok(Answer::Empty(c))
                if c.incarnation == me.incarnation && (by_common || !addrs.contains(&place)) => {}
            // If this is one of several IP addresses of a machine, use the machine's name.
            Ok(Answer::Empty(c)) if is_behind(&c.addr) => {
                round.failures.remove(&c.addr);
                round.answers.insert(c.addr.clone(), Answer::Empty(c));
            }
            Ok(answer) => {
                round.answers.insert(place, answer);
            }
            Err(cause) => {
                round.failures.insert(place, cause);
            }
        }

        // A node that has agreed to a record needs every answer, to learn whether it took effect.
        if me.agreed.is_none() && is_conclusive(&round.answers, &silent) {
            break;
        }
    }

    round
}

/// The answer of this node to a peer.
pub(super) fn to_answer(me: &BootstrapPeer, standing: Standing) -> pb::InfoAnswer {
    founder_answer(to_pb(me), me.state, Standing { is_learner: me.is_learner, ..standing })
}

fn to_pb(c: &BootstrapPeer) -> pb::Founder {
    pb::Founder {
        node_id: c.node_id,
        incarnation: Bytes::copy_from_slice(&c.incarnation.to_bytes()),
        addr: c.addr.clone(),
        // On the wire, 0 stands for a fixed list of initial members.
        expect: c.config.expect.map_or(0, |n| u32::try_from(n).unwrap_or(u32::MAX)),
        addrs: c.config.addrs.iter().cloned().collect(),
        agreed: c.agreed.as_ref().map(Membership::to_pb),
        heard: c.heard.clone(),
        protocol: c.protocol,
    }
}

/// Decodes a peer's description of itself. None if it is invalid.
pub(super) fn peer_from_pb(p: pb::Founder) -> Option<BootstrapPeer> {
    check_addr(&p.addr).ok()?;
    let expect = (p.expect != 0).then_some(p.expect as usize);
    Some(BootstrapPeer {
        node_id: Some(p.node_id).filter(|id| *id != 0)?,
        incarnation: Incarnation::from_slice(&p.incarnation)?,
        addr: p.addr,
        config: BootstrapConfig { expect, addrs: p.addrs.into_iter().collect() },
        protocol: protocol::or_oldest(p.protocol),
        agreed: p.agreed.map(Membership::from_pb).transpose().ok()?,
        heard: p.heard,
        // A `Founder` lacks these three fields. `from_pb` fills them in from the rest of an answer.
        state: None,
        is_durable: false,
        is_learner: false,
    })
}

fn from_pb(info: pb::InfoAnswer) -> Answer {
    if let Some(cluster) = ClusterId::from_slice(&info.cluster_id) {
        let membership = info.membership.and_then(|m| Membership::from_pb(m).ok());
        let membership = membership.filter(|m| m.cluster_id == cluster);
        return Answer::Member { node_id: info.node_id, cluster, membership };
    }

    let state = InitialState::of(&info);
    let standing = Standing::of(&info);
    let is_learner = standing.is_some_and(|standing| standing.is_learner);
    let is_durable = standing.is_some_and(|standing| standing.is_durable);
    let peer = info.founder.and_then(peer_from_pb);
    peer.map_or(Answer::Other, |peer| {
        Answer::Empty(BootstrapPeer { state, is_durable, is_learner, ..peer })
    })
}
