//! The wire form of the traffic of many groups: one message of group 0 for each node and lane.
//!
//! Thousands of groups would each send their own small messages. So `MultiRaft` collects the
//! *items* of a turn in `Bundles`, and sends them together. A bundle can also be a *pulse*, the
//! sign of life that each node sends on each tick (`pulses`).
//!
//! A *lane* is one of the two queues of a transport: one for votes and heartbeats, one for entries.
//!
//! A bundle is an ordinary [`Message`] of a type that Raft never sends, so every transport carries
//! it over the connections that it has. Its term is the sender's boot counter. Its index is the
//! sender's clock if the bundle is a pulse, and otherwise 0. The commit index of a pulse is the
//! sender's pace, its log term the sender's readiness, and its reject hint a node that the sender
//! does not hear. Its context holds the items:
//!
//! ```text
//! item = group (varint), kind (one byte), length (u32, little endian), body
//! ```
//!
//! Invariants:
//! - Decoding never panics. It skips an item of an unknown kind, and stops at a truncated one.
//! - A decoded item shares no memory with its bundle, so an entry keeps no receive buffer alive.

use std::collections::BTreeMap;
use std::iter;

use bytes::{Buf, BufMut, Bytes};
use prost::encoding::{decode_varint, encode_varint};

use super::node_of;
use super::pulses::{Beat, Readiness};
use crate::storage::log::shared::GroupId;
use crate::transport::convert::direct;
use crate::types::{BULK_BUNDLE, Message, MessageType, Position, RaftId};

/// The type of a bundle on the lane of votes and heartbeats.
const CONTROL_BUNDLE: MessageType = MessageType::MsgBeat;

/// A bundle takes no further item once that would make it larger than this, in bytes.
const FULL: usize = 1 << 20;
/// A message with more entries is encoded in the slower form, whose decoder has no limit on them.
const MANY_ENTRIES: usize = 8 << 10;
/// The bytes of an item between its group and its body: the kind and the length.
const KIND_AND_LENGTH: usize = 5;

// The kinds of items.
const RAFT: u8 = 0;
const LONG_RAFT: u8 = 1;
const OFFER: u8 = 2;
const ACCEPT: u8 = 3;
const WAKE: u8 = 4;
const STARTED: u8 = 5;
const ABSENT: u8 = 6;
const NOTED: u8 = 7;
const CALL: u8 = 8;
const RETURN: u8 = 9;

/// What one node sends to another about one group.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "most items are messages, and all are short-lived")]
pub(crate) enum Item {
    Raft(Message),
    Signal(Signal),
    Rpc(Rpc),
}

/// A message of the protocol of sleep (R43). Any of them may be lost, late or repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Signal {
    /// The leader of this term has nothing to do, and its log ends at this index.
    Offer(Position),
    /// The follower has applied that index, and sleeps.
    Accept(Position),
    /// The sender is awake, and misses the heartbeats of a leader.
    Wake,
    /// The sender's replica has just started, so it does not lead.
    Started,
    /// No replica of the group runs on the sender, or it has stepped down and knows no leader.
    Absent,
    /// The answer to `Absent`.
    Noted,
}

/// A request or its response. The driver interprets the body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Rpc {
    Call { id: u64, body: Bytes },
    Return { id: u64, body: Bytes },
}

/// Whether a message of group 0 is a bundle.
pub(crate) fn is_bundle(message: &Message) -> bool {
    matches!(message.inner.get_msg_type(), CONTROL_BUNDLE | BULK_BUNDLE)
}

/// The sender's boot counter, and its pulse if the bundle is one.
pub(super) fn header(bundle: &Message) -> (u64, Option<Beat>) {
    let inner = &bundle.inner;
    let known =
        [Readiness::Ready, Readiness::Full].into_iter().find(|r| *r as u64 == inner.log_term);
    // An unknown readiness counts as `Stopping`, so that the node gets no leaderships or replicas.
    // A later release may have further reasons to refuse them.
    let readiness = known.unwrap_or(Readiness::Stopping);
    let beat =
        Beat { clock: inner.index, pace: inner.commit, readiness, silent: inner.reject_hint };
    (inner.term, (beat.clock > 0).then_some(beat))
}

/// The valid items of a bundle.
pub(super) fn items(bundle: &Message) -> impl Iterator<Item = (GroupId, Item)> {
    let mut rest = &bundle.inner.context[..];
    let next = move || {
        let group = decode_varint(&mut rest).ok()?;
        let kind = rest.try_get_u8().ok()?;
        let length = usize::try_from(rest.try_get_u32_le().ok()?).ok()?;
        Some(decode(kind, rest.split_off(..length)?).map(|item| (group, item)))
    };
    iter::from_fn(next).flatten()
}

fn decode(kind: u8, mut body: &[u8]) -> Option<Item> {
    let mut number = || decode_varint(&mut body).ok();
    Some(match kind {
        RAFT => {
            Item::Raft(direct::decode(&Bytes::copy_from_slice(body), Vec::with_capacity(1))?.pop()?)
        }
        // A snapshot comes only together with its file.
        LONG_RAFT => Item::Raft(
            Message::decode(Bytes::copy_from_slice(body)).ok().filter(|m| m.snapshot.is_none())?,
        ),
        OFFER => Item::Signal(Signal::Offer(Position { term: number()?, index: number()? })),
        ACCEPT => Item::Signal(Signal::Accept(Position { term: number()?, index: number()? })),
        WAKE => Item::Signal(Signal::Wake),
        STARTED => Item::Signal(Signal::Started),
        ABSENT => Item::Signal(Signal::Absent),
        NOTED => Item::Signal(Signal::Noted),
        CALL => Item::Rpc(Rpc::Call { id: number()?, body: Bytes::copy_from_slice(body) }),
        RETURN => Item::Rpc(Rpc::Return { id: number()?, body: Bytes::copy_from_slice(body) }),
        _ => return None,
    })
}

/// Appends the body of an item, and returns its kind.
fn encode(item: Item, out: &mut Vec<u8>) -> u8 {
    let mut put = |kind, numbers: &[u64], bytes: &[u8]| {
        numbers.iter().for_each(|number| encode_varint(*number, out));
        out.extend_from_slice(bytes);
        kind
    };
    match item {
        Item::Raft(m) if m.inner.entries.len() > MANY_ENTRIES => put(LONG_RAFT, &[], &m.encode()),
        Item::Raft(message) => {
            direct::encode(iter::once(&message), out);
            RAFT
        }
        Item::Signal(Signal::Offer(at)) => put(OFFER, &[at.term, at.index], &[]),
        Item::Signal(Signal::Accept(at)) => put(ACCEPT, &[at.term, at.index], &[]),
        Item::Signal(Signal::Wake) => WAKE,
        Item::Signal(Signal::Started) => STARTED,
        Item::Signal(Signal::Absent) => ABSENT,
        Item::Signal(Signal::Noted) => NOTED,
        Item::Rpc(Rpc::Call { id, body }) => put(CALL, &[id], &body),
        Item::Rpc(Rpc::Return { id, body }) => put(RETURN, &[id], &body),
    }
}

/// The bundles that a turn fills.
#[derive(Debug)]
pub(super) struct Bundles {
    /// The raft id of this node in group 0, and its boot counter.
    sender: (RaftId, u64),
    /// By receiver, and by whether it is the lane of entries.
    open: BTreeMap<(RaftId, bool), Open>,
    full: Vec<Message>,
}

#[derive(Debug, Default)]
struct Open {
    items: Vec<u8>,
    /// Its clock is 0 if this bundle is no pulse.
    beat: Beat,
}

impl Bundles {
    pub(super) fn new(node: RaftId, boot: u64) -> Self {
        Self { sender: (node, boot), open: BTreeMap::new(), full: Vec::new() }
    }

    pub(super) fn push(&mut self, to: RaftId, group: GroupId, item: Item) {
        let (is_bulk, size) = match &item {
            Item::Raft(message) => (message.is_bulk(), message.size()),
            Item::Signal(_) => (false, 0),
            Item::Rpc(Rpc::Call { body, .. } | Rpc::Return { body, .. }) => (true, body.len()),
        };
        let open = self.open.entry((to, is_bulk)).or_default();
        if !open.items.is_empty() && open.items.len() + size > FULL {
            self.full.push(close(self.sender, (to, is_bulk), std::mem::take(open)));
        }

        let out = &mut open.items;
        encode_varint(group, out);
        // The kind and the length are known only after the body is encoded, so they are filled in
        // afterwards.
        let head = out.len();
        out.put_bytes(0, KIND_AND_LENGTH);
        let kind = encode(item, out);

        // No message or call comes near 4 GiB: `Config::validate` limits them.
        let length = u32::try_from(out.len() - head - KIND_AND_LENGTH).unwrap_or(u32::MAX);
        out[head] = kind;
        out[head + 1..head + KIND_AND_LENGTH].copy_from_slice(&length.to_le_bytes());
    }

    /// Pushes a message for the node of its receiver.
    pub(super) fn push_raft(&mut self, group: GroupId, message: Message) {
        self.push(node_of(message.to()), group, Item::Raft(message));
    }

    /// Makes the next bundle to this node a pulse.
    pub(super) fn pulse(&mut self, to: RaftId, beat: Beat) {
        let open = self.open.entry((to, false)).or_default();
        // A clock of 0 would mean that the bundle is no pulse.
        open.beat = Beat { clock: beat.clock.max(1), ..beat };
    }

    /// Moves all bundles to `out`.
    pub(super) fn take(&mut self, out: &mut Vec<Message>) {
        out.append(&mut self.full);
        while let Some((lane, open)) = self.open.pop_first() {
            out.push(close(self.sender, lane, open));
        }
    }
}

/// Turns the items and the pulse for one node and lane into a message, as the module describes.
fn close((from, boot): (RaftId, u64), (to, is_bulk): (RaftId, bool), open: Open) -> Message {
    let mut bundle = Message::new(Default::default());
    let inner = &mut bundle.inner;
    inner.msg_type = if is_bulk { BULK_BUNDLE } else { CONTROL_BUNDLE };
    inner.from = from;
    inner.to = to;
    inner.term = boot;
    inner.index = open.beat.clock;
    inner.commit = open.beat.pace;
    inner.log_term = open.beat.readiness as u64;
    inner.reject_hint = open.beat.silent;
    inner.context = open.items.into();
    bundle
}

#[cfg(test)]
mod released;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::transport::recorder::append;

    fn sent(all: &[(GroupId, Item)]) -> Vec<Message> {
        let (mut bundles, mut out) = (Bundles::new(1, 7), Vec::new());
        all.iter().for_each(|(group, item)| bundles.push(2, *group, item.clone()));
        bundles.take(&mut out);
        out
    }

    fn received(bundles: &[Message]) -> Vec<(GroupId, Item)> {
        bundles.iter().flat_map(items).collect()
    }

    #[test]
    fn every_item_arrives_in_one_bundle_for_each_lane() {
        use Signal::*;
        let at = Position { index: 300, term: 4 };
        let signals = [Offer(at), Accept(at), Wake, Started, Absent, Noted].map(Item::Signal);
        let body = Bytes::from_static(b"body");
        let rpcs = [Rpc::Call { id: u64::MAX, body: body.clone() }, Rpc::Return { id: 0, body }];
        let all = signals.into_iter().chain(rpcs.map(Item::Rpc));
        let all: Vec<_> = (1 << 40..).zip(all.chain([Item::Raft(append(1, 2, 5, 10))])).collect();
        let bundles = sent(&all);
        assert_eq!(bundles.iter().map(Message::is_bulk).collect::<Vec<_>>(), [false, true]);
        assert!(bundles.iter().all(|b| is_bundle(b) && header(b) == (7, None)));
        assert_eq!(received(&bundles), all);
    }

    #[test]
    fn large_and_long_messages_keep_their_order_and_bundles_stay_small() {
        let mut long = append(1, 2, 1, 1);
        long.inner.entries = vec![long.inner.entries[0].clone(); 20_000].into();
        let large = (0..5).map(|index| append(1, 2, index, 400 << 10));
        let all: Vec<_> = large.chain([long]).map(|message| (3, Item::Raft(message))).collect();
        let bundles = sent(&all);
        assert!(bundles.len() > 1 && bundles.iter().all(|b| b.inner.context.len() <= FULL));
        assert!(received(&bundles) == all);
    }

    proptest! {
        #[test]
        fn damaged_bundles_decode_without_a_panic(at: prop::sample::Index, byte: u8, cut: bool) {
            let all = [Item::Raft(append(1, 2, 5, 10)), Item::Raft(append(1, 2, 6, 0))];
            let mut bundles = sent(&all.map(|item| (3, item)));
            let mut bytes = bundles[0].inner.context.to_vec();
            let at = at.index(bytes.len());
            if cut { bytes.truncate(at) } else { bytes[at] = byte }
            bundles[0].inner.context = bytes.into();
            prop_assert!(received(&bundles).len() < 2 || !cut);
        }
    }
}
