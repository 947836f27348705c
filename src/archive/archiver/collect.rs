//! Fetches the new entries that the members offer, for the segment of one round.
//!
//! - A *want* asks a member for the entries of one group after the last archived one. The member
//!   answers with a *piece*, a run of consecutive entries.
//! - A group is *stuck* if members offer later entries, but no member has supplied the next one.
//!   The archiver finally accepts a *gap*: the history continues without the missing entries.
//!
//! Invariant (R55): entries come from any replica that is not known to differ. A gap is accepted
//! only after no member has had the next entry for several rounds.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;

use super::Archiver;
use crate::archive::format::{Answer, Fetch, Fetched, Kind, Piece, Segment, Want};
use crate::archive::point::Point;
use crate::types::NodeId;

/// A segment ends with the answer that brings it to this many bytes.
pub(super) const MAX_SEGMENT: usize = 8 << 20;
/// The most groups in one fetch.
const MAX_WANTS: usize = 4096;
/// The rounds before a gap is accepted, if all members answer.
const GAP_ROUNDS: u32 = 2;
/// The rounds before a gap is accepted, if a member is silent or a fetch has failed.
const GAP_ROUNDS_WITH_FAILURE: u32 = 5;

/// The entries of one round.
#[derive(Default)]
struct Harvest {
    data: Vec<Bytes>,
    size: usize,
    /// Whether a fetch has failed, so that a member may have entries that it could not deliver.
    has_failed: bool,
}

impl Archiver {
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
}
