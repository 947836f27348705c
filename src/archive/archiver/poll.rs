//! Polls the members in each turn of the archiver, and keeps what they answer: their offers, their
//! clocks, and which of them lead the groups. It fetches no entries.
//!
//! An *offer* is what a member reports about one group: its last applied entry, and whether its
//! replica leads or differs from the majority.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::FutureExt;
use prost::Message;

use super::{Archiver, clocks};
use crate::archive::format::{Answer, Fetch, Group, Kind, Offer, Poll, Request, reason};
use crate::archive::point::now;
use crate::base::pb::response;
use crate::base::tasks::join_all;
use crate::error::{Error, Leader, Result};
use crate::runtime::host::peer_request::{PeerRequest, reply_in};
use crate::types::NodeId;

/// A member that takes longer is left out of this round.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

impl Archiver {
    /// The node id of this node; 0 while it has no identity.
    pub(super) fn own_id(&self) -> NodeId {
        self.root.replica.view().identity.map_or(0, |identity| identity.node_id)
    }

    /// The members that have joined.
    fn members(&self) -> BTreeSet<NodeId> {
        let view = self.root.replica.view();
        let members = view.membership.iter().flat_map(|m| &m.members).filter(|m| m.has_joined());
        members.map(|member| member.node_id).collect()
    }

    /// Sends a request to a member. This node answers its own requests directly.
    pub(super) async fn ask(&self, to: NodeId, kind: Kind, limit: Duration) -> Result<Answer> {
        let request = Request { cluster: self.member.cluster()?, to, kind: Some(kind) };
        if to == self.own_id() {
            return self.member.answer(request);
        }

        let peer = Leader { id: to, addr: self.root.replica.view().addr_of(to) };
        let request = PeerRequest::Archive(request.encode_to_vec().into()).encode();
        let answer = match self.root.replica.send(&peer, request, limit).await? {
            response::Kind::Refused(refused) => return Err(Error::Invalid(refused.message)),
            other => reply_in(other).and_then(|bytes| Answer::decode(bytes).ok()),
        };
        answer.ok_or_else(|| Error::Invalid("its answer is malformed".to_owned()))
    }

    /// Sends each member an empty fetch, whose answer has its clock and says whether it reads the
    /// archive. `make_room` uses this before the term has a ledger, when members would refuse a
    /// poll.
    pub(super) async fn survey(&mut self) {
        for node in self.members() {
            match self.ask(node, Kind::Fetch(Fetch::default()), POLL_TIMEOUT).await {
                Ok(answer) => _ = self.answers.insert(node, answer),
                Err(error) => _ = self.silent.insert(node, reason(error)),
            }
        }
    }

    /// Sends each member the notice and its orders, and collects its offers. Then updates the
    /// clock of the quorum and the leaders of the groups.
    pub(super) async fn poll(&mut self) {
        let view = self.root.replica.view();
        let notice = self.notice();
        let groups = &self.ledger.groups;
        let nodes = self.members();

        // A member offers its changed groups by itself. It must be asked for an idle group whose
        // leader is unknown, or that is due for a base.
        let needs_offer = |id| !self.leaders.contains_key(id) || self.orders.due.contains(id);
        let asked = groups.iter().filter(|(id, group)| group.deleted.is_none() && needs_offer(*id));
        let asked: Vec<u64> = asked.map(|(id, _)| *id).collect();

        let mut polls = Vec::new();
        for &node in &nodes {
            let offers = self.answers.get(&node).into_iter().flat_map(|answer| &answer.offers);
            // The member may drop its entries up to these marks. It may drop all entries of a group
            // that the ledger does not list yet, because that history will begin with a base.
            let archived =
                offers.map(|(id, o)| (*id, groups.get(id).map_or(o.last, Group::last))).collect();
            let poll = Poll {
                notice: notice.clone(),
                archived,
                asked: asked.clone(),
                orders: self.orders.of(node),
                skew: self.skews.get(&node).copied(),
                recorded: self.answers.get(&node).and_then(|answer| answer.damage.clone()),
            };
            polls.push(self.ask(node, Kind::Poll(poll), POLL_TIMEOUT).map(|a| (a, now())));
        }

        let sent = now();
        let answers = join_all(polls).await;

        let mut offsets = BTreeMap::new();
        let was_silent = std::mem::take(&mut self.silent);
        self.answers.clear();
        for (node, (answer, received)) in nodes.into_iter().zip(answers) {
            match answer {
                Ok(answer) => {
                    offsets.insert(node, clocks::offset(answer.clock, sent, received));
                    self.answers.insert(node, answer);
                }
                Err(error) => _ = self.silent.insert(node, reason(error)),
            }
        }

        let voters = view.membership.iter().flat_map(|m| {
            m.members.iter().filter(|member| m.conf_state.voters.contains(&member.raft_id))
        });
        let voters = Vec::from_iter(voters.map(|voter| voter.node_id));
        let quorum = clocks::quorum(&offsets, &voters, self.member.skew.load(Relaxed));
        self.member.skew.store(quorum, Relaxed);
        // Each member gets the difference between the quorum's clock and its own in the next poll.
        self.skews =
            offsets.iter().map(|(node, own)| (*node, quorum.saturating_sub(*own))).collect();

        let is_steady = self.silent.keys().eq(was_silent.keys());
        self.track_leaders(is_steady);
    }

    /// Updates `leaders` from the last answers. `is_steady` means that the same nodes were silent
    /// in the poll before.
    fn track_leaders(&mut self, is_steady: bool) {
        // Forget a leader that is silent or has restarted. `run` changes with each start.
        self.leaders.retain(|_, (node, run)| self.answers.get(node).is_some_and(|a| a.run == *run));

        for (node, answer) in &self.answers {
            for (id, offer) in answer.offers.iter().filter(|(_, offer)| offer.leads) {
                // A leader that is behind the archive may have been deposed.
                let group = self.ledger.groups.get(id);
                if group.is_some_and(|g| g.deleted.is_none() && offer.last >= g.last()) {
                    self.leaders.insert(*id, (*node, answer.run));
                }
            }
        }

        // The silent nodes may have elected another leader. A known leader therefore counts only if
        // a majority of its group answers.
        if !self.silent.is_empty() {
            let answers = |node| self.answers.contains_key(&node);
            // The replicas of a deleted group are no longer known, so its majority cannot be
            // counted. The earlier result holds for as long as the same nodes are silent.
            let had_majority = |id: &u64| is_steady && self.changes.deleted.contains_key(id);
            let program = &self.member.program;
            self.leaders.retain(|id, _| had_majority(id) || program.has_majority(*id, &answers));
        }
    }

    /// What each answering member has offered of this group.
    pub(super) fn offers(&self, id: u64) -> impl Iterator<Item = (NodeId, Offer)> {
        self.answers
            .iter()
            .filter_map(move |(node, answer)| Some((*node, *answer.offers.get(&id)?)))
    }
}
