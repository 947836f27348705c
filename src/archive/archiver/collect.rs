//! Polls the members, fetches their new entries, and decides which groups are completely archived.
//!
//! The archiver calls `poll` in each turn of its loop, and `collect` when it builds a segment. The
//! terms:
//! - An *offer* is what a member reports about one group: its last applied entry, and whether its
//!   replica leads or differs from the majority.
//! - A *want* asks a member for the entries of one group after the last archived one. The member
//!   answers with a *piece*, a run of consecutive entries.
//! - A group is *stuck* if members offer later entries, but no member has supplied the next one.
//!   The archiver finally accepts a *gap*: the history continues without the missing entries.
//! - A group *lags* if the archive may lack one of its acknowledged writes, or has no base (backup)
//!   from which to replay them.
//!
//! Invariants (R55):
//! - Entries come from any replica that is not known to differ. A gap is accepted only after no
//!   member has had the next entry for several rounds.
//! - A group without new offers may still have new writes on a silent node. So it lags unless a
//!   node that has led it still answers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use prost::Message;

use super::{Archiver, clocks};
use crate::archive::format::{
    Answer, Fetch, Fetched, Group, Kind, Offer, Piece, Poll, Request, Segment, Want, reason,
};
use crate::archive::point::{Point, now};
use crate::base::pb::response;
use crate::base::tasks::join_all;
use crate::error::{Error, Leader, Result};
use crate::runtime::host::peer_request::{PeerRequest, reply_in};
use crate::types::NodeId;

/// A segment ends with the answer that brings it to this many bytes.
pub(super) const MAX_SEGMENT: usize = 8 << 20;
/// A member that takes longer is left out of this round.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);
/// The most groups in one fetch.
const MAX_WANTS: usize = 4096;
/// The rounds before a gap is accepted, if all members answer.
const GAP_ROUNDS: u32 = 2;
/// The rounds before a gap is accepted, if a member is silent or a fetch has failed.
const GAP_ROUNDS_WITH_FAILURE: u32 = 5;

/// Why a group is not archived up to now.
pub(super) enum Lag {
    /// A member offers entries that the archive lacks.
    Entries,
    /// No answering node is known to have led the group, so further entries may exist.
    Leader,
    /// The last span of the group has no sound base.
    Base,
}

/// The entries of one round.
#[derive(Default)]
struct Harvest {
    data: Vec<Bytes>,
    size: usize,
    /// Whether a fetch has failed, so that a member may have entries that it could not deliver.
    has_failed: bool,
}

impl Archiver {
    /// The node id of this node; 0 while it has no identity.
    fn own_id(&self) -> NodeId {
        self.root.replica.view().identity.map_or(0, |identity| identity.node_id)
    }

    /// The members that have joined.
    fn members(&self) -> BTreeSet<NodeId> {
        let view = self.root.replica.view();
        let members = view.membership.iter().flat_map(|m| &m.members).filter(|m| m.has_joined());
        members.map(|member| member.node_id).collect()
    }

    /// Sends a request to a member. This node answers its own requests directly.
    async fn ask(&self, to: NodeId, kind: Kind, limit: Duration) -> Result<Answer> {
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

    /// A request for the entries of a group that the member `node` offers and the archive lacks.
    /// None if there are no such entries, or if that member's replica differs from the majority.
    pub(super) fn want(&self, node: NodeId, group: u64) -> Option<Want> {
        let offer = self.answers.get(&node)?.offers.get(&group)?;
        let after = self.ledger.groups.get(&group)?.last();
        (!offer.differs && offer.last > after).then_some(Want { group, after })
    }

    /// The wants for all groups that the member `node` offers. The smallest come first, so that a
    /// busy group does not fill every segment.
    fn wants(&self, node: NodeId) -> Vec<Want> {
        let Some(Answer { offers, .. }) = self.answers.get(&node) else { return Vec::new() };
        let mut wants: Vec<Want> = offers.keys().filter_map(|id| self.want(node, *id)).collect();
        wants.sort_by_key(|want| offers[&want.group].last.index.abs_diff(want.after.index));
        wants
    }

    /// Fetches new entries from the members. Adds their pieces to the segment and to the ledger,
    /// and returns the data of those pieces.
    pub(super) async fn collect(&mut self, segment: &mut Segment) -> Vec<Bytes> {
        let mut nodes = Vec::from_iter(self.answers.keys().copied());
        let own = self.own_id();
        // This node comes first (`false` sorts before `true`). Its entries need no network request.
        nodes.sort_by_key(|node| *node != own);

        // First fetch the entries that continue each history without a gap.
        let mut harvest = Harvest::default();
        let mut lacking = BTreeSet::new();
        for &node in &nodes {
            lacking.extend(self.fetch(node, self.wants(node), false, segment, &mut harvest).await);
        }

        // A group that one node lacks and another has supplied is not stuck. For the others, count
        // one more round.
        for piece in &segment.pieces {
            lacking.remove(&piece.group);
        }
        self.stuck =
            lacking.into_iter().map(|id| (id, self.stuck.get(&id).unwrap_or(&0) + 1)).collect();

        // Then accept a gap for the groups that are stuck for too long, or have no history yet.
        let has_failure = harvest.has_failed || !self.silent.is_empty();
        let patience = if has_failure { GAP_ROUNDS_WITH_FAILURE } else { GAP_ROUNDS };
        for &node in &nodes {
            let mut wants = self.wants(node);
            // Index 0 means that nothing is archived. A group that is not stuck gives `None`, which
            // is less than every `Some`.
            let is_due =
                |w: &Want| w.after.index == 0 || self.stuck.get(&w.group) >= Some(&patience);
            wants.retain(is_due);
            self.fetch(node, wants.clone(), true, segment, &mut harvest).await;
            // Fetch the entries that follow the gap at once. A member whose memory for entries is
            // full would drop them before the next round, which would cause another gap.
            let rest = wants.iter().filter_map(|want| self.want(node, want.group)).collect();
            self.fetch(node, rest, false, segment, &mut harvest).await;
        }
        harvest.data
    }

    /// Fetches these wants from one node. Returns the groups whose next entry the node lacks. Even
    /// a full segment takes one answer of each node, so that no node starves.
    async fn fetch(
        &mut self,
        node: NodeId,
        wants: Vec<Want>,
        accepts_gaps: bool,
        segment: &mut Segment,
        harvest: &mut Harvest,
    ) -> Vec<u64> {
        let mut queue = VecDeque::from(wants);
        let mut lacking = Vec::new();
        while !queue.is_empty() {
            let fetch =
                Fetch { wants: queue.iter().take(MAX_WANTS).copied().collect(), accepts_gaps };
            // An error becomes an empty answer. The groups then lag, and the next poll reports the
            // cause.
            let answer =
                self.ask(node, Kind::Fetch(fetch), self.root.timeout()).await.unwrap_or_default();
            let has_failed = answer.fetched.is_empty();

            // The results are in the order of the wants, and may cover only the first ones.
            for Fetched { piece, data } in answer.fetched {
                let Some(Want { group, after }) = queue.pop_front() else { break };
                let fits =
                    |p: &Piece| p.group == group && p.last > after && p.size == data.len() as u64;
                let Some(piece) = piece.filter(fits) else {
                    lacking.push(group);
                    continue;
                };

                self.accept(piece, segment);
                harvest.size += data.len();
                harvest.data.push(data);
                // The piece may have ended early, so ask for the rest of the group. With
                // `accepts_gaps` the caller does that, because the rest must not skip another gap.
                queue.extend(self.want(node, group).filter(|_| !accepts_gaps));
            }

            harvest.has_failed |= has_failed;
            if has_failed || harvest.size >= MAX_SEGMENT {
                break;
            }
        }
        lacking
    }

    /// Adds a piece to the segment and to the ledger, and reports a gap before it.
    fn accept(&mut self, mut piece: Piece, segment: &mut Segment) {
        let Some(group) = self.ledger.groups.get(&piece.group) else { return };
        match group.spans.last() {
            Some(span) if group.is_continued_by(&piece) => piece.previous = span.changed,
            Some(_) => {
                piece.gap_from = self.ledger.complete(piece.group);
                self.report_loss(format!(
                    "the history of {} has a gap after {}, because no node has its next entry any more",
                    group.title(),
                    Point::at(piece.gap_from)
                ));
            }
            None => {}
        }

        self.stuck.remove(&piece.group);
        self.ledger.add_piece(&piece, segment.time);
        segment.pieces.push(piece);
    }

    /// Why this group is not archived up to the last poll, if it is not.
    pub(super) fn lag(&self, id: u64, group: &Group) -> Option<Lag> {
        // The entries of a replica that differs are never fetched. A deleted group would lag for
        // ever if they counted.
        let is_ahead =
            |offer: Offer| offer.last > group.last() && !(offer.differs && group.deleted.is_some());
        if self.offers(id).any(|(_, offer)| is_ahead(offer)) {
            Some(Lag::Entries)
        } else if group.deleted.is_some() {
            None
        } else if !self.leaders.contains_key(&id) {
            Some(Lag::Leader)
        } else {
            (!group.has_base()).then_some(Lag::Base)
        }
    }

    /// The newest restorable time of a group that lags.
    ///
    /// Without a base, its new entries make no time restorable, so it keeps the time at which it
    /// began to lag.
    pub(super) fn lags_since(&self, id: u64) -> u64 {
        if self.ledger.groups.get(&id).is_some_and(Group::has_base) {
            self.ledger.complete(id)
        } else {
            self.ledger.lagging.get(&id).copied().unwrap_or(self.ledger.time)
        }
    }

    /// Why this group lags, as a sentence for the health of the nodes. None if it does not lag.
    pub(super) fn explain_lag(&self, id: u64) -> Option<String> {
        let group = self.ledger.groups.get(&id)?;
        let why = match (self.lag(id, group)?, self.silent.first_key_value()) {
            (Lag::Entries, _) => "has commands that are not archived yet".to_owned(),
            // An archiver begins again after an error, and knows no leaders before its first poll.
            (Lag::Leader, None) if self.answers.is_empty() => {
                "waits for the archiver: the health of the cluster's leader has the cause"
                    .to_owned()
            }
            (Lag::Leader, None) => "has no leader".to_owned(),
            (Lag::Leader, Some((node, error))) => {
                format!("has no leader that answers the archiver. Node {node}: {error}")
            }
            (Lag::Base, _) => self.orders.explain(id),
        };
        Some(format!("{} {why}", group.title()))
    }
}
