//! Writes messages as the bytes of a `pb::Batch`, and reads them back, without the generated types
//! in between. For a small message, those types cost more time than the engine does.
//!
//! The lanes that use bare frames instead of gRPC call `encode` and `decode`, and so do the bundles
//! of many groups. The *health data* of a message is its field `vitals`.
//!
//! The field numbers are those of `proto/raft.proto`. Field 2 of a batch holds the messages, and
//! field 4 their health data.
//!
//! This module never refuses bytes. Whatever is not a plain batch of messages is left to the
//! generated decoder, which finds the reason. Invariants:
//! - The bytes are those that the generated encoder writes.
//! - If bytes are decoded here, the generated decoder gives the same messages.

use bytes::Bytes;

use super::{MAX_VITALS, entry_type, message_type};
use crate::types::fields::{Fields, Part, Sink};
use crate::types::{Message, eraftpb};

/// A batch with more messages and entries is left to the decoder that has a memory limit. This
/// many stay far below that limit.
const MAX_PARTS: usize = 16 << 10;
/// How many fields a message has, and how many each entry adds.
const MESSAGE_FIELDS: usize = 17;
const ENTRY_FIELDS: usize = 6;
/// The most bytes of a tag and a number or length.
const MAX_FIELD: usize = 12;
/// The most bytes of data in a part that counts as short.
const SHORT: usize = 1 << 10;

impl Part for Message {
    fn write(&self, out: &mut impl Sink) {
        let Self { inner, aside, .. } = self;
        out.number(1, inner.msg_type as u64);
        out.number(2, inner.to);
        out.number(3, inner.from);
        out.number(4, inner.term);
        out.number(5, inner.log_term);
        out.number(6, inner.index);
        inner.entries.iter().for_each(|entry| out.part(7, entry));
        out.number(8, inner.commit);
        out.number(9, inner.commit_term);
        out.number(11, inner.request_snapshot);
        out.number(12, inner.reject.into());
        out.number(13, inner.reject_hint);
        out.shared(14, &inner.context);
        out.number(15, inner.priority as u64);
        out.number(16, aside.applied);
        out.number(17, aside.health.into());
        out.number(18, aside.protocol.into());
        out.number(19, aside.program.into());
    }

    fn is_short(&self) -> bool {
        let eraftpb::Message { entries, context, .. } = &self.inner;
        context.len() <= SHORT && entries.len() <= 1 && entries.iter().all(Part::is_short)
    }
}

impl Part for eraftpb::Entry {
    fn write(&self, out: &mut impl Sink) {
        out.number(1, self.entry_type as u64);
        out.number(2, self.term);
        out.number(3, self.index);
        out.shared(4, &self.data);
        out.bytes(5, &self.context);
    }

    fn is_short(&self) -> bool {
        self.data.len() + self.context.len() <= SHORT
    }
}

/// The health data of the message at a position of the batch.
impl Part for (u64, &Bytes) {
    fn write(&self, out: &mut impl Sink) {
        let (position, vitals) = *self;
        out.number(1, position);
        out.bytes(2, vitals);
    }
}

/// The bytes that a message takes in a batch, without the tags and lengths around it and around its
/// health data.
pub(crate) fn encoded_len(message: &Message) -> usize {
    message.length() + message.vitals.as_deref().map_or(0, Bytes::len)
}

/// At least [`encoded_len`], and much cheaper to compute.
pub(crate) fn max_len(message: &Message) -> usize {
    let Message { inner, vitals, .. } = message;
    let entries: usize = inner.entries.iter().map(|e| e.data.len() + e.context.len()).sum();
    let fields = MESSAGE_FIELDS + ENTRY_FIELDS * inner.entries.len();
    entries + inner.context.len() + vitals.as_deref().map_or(0, Bytes::len) + fields * MAX_FIELD
}

/// Appends a batch of these messages to `out`. None of them may have a snapshot.
pub(crate) fn encode<'a>(messages: impl Iterator<Item = &'a Message>, out: &mut impl Sink) {
    let mut health_data = Vec::new();
    for (position, message) in messages.enumerate() {
        out.part(2, message);
        if let Some(vitals) = message.vitals.as_deref() {
            health_data.part(4, &(position as u64, vitals));
        }
    }
    if !health_data.is_empty() {
        out.raw(&health_data);
    }
}

/// Decodes a batch into `messages`, which must be empty. The messages share the memory of `wire`.
/// Returns None if the batch holds anything else, or is invalid or very large.
pub(crate) fn decode(wire: &Bytes, mut messages: Vec<Message>) -> Option<Vec<Message>> {
    let mut decoder = Decoder { wire, parts_left: MAX_PARTS };
    let mut rest = Fields(wire);
    while let Some(message) = rest.bytes(2)? {
        messages.resize_with(messages.len() + 1, || Message::new(Default::default()));
        decoder.message(Fields(message), messages.last_mut()?)?;
    }
    while let Some(vitals) = rest.bytes(4)? {
        decoder.vitals(Fields(vitals), &mut messages)?;
    }
    rest.end().map(|()| messages)
}

/// Reads the fields in the order of their numbers. `Fields::number` returns 0 for a field that is
/// absent, and `Fields::bytes` returns `Some(None)`. Each `?` leaves the batch to the generated
/// decoder.
struct Decoder<'a> {
    wire: &'a Bytes,
    /// How many more messages and entries the batch may have.
    parts_left: usize,
}

impl Decoder<'_> {
    fn message(&mut self, mut rest: Fields<'_>, message: &mut Message) -> Option<()> {
        self.parts_left = self.parts_left.checked_sub(1)?;
        let Message { inner, aside, .. } = message;

        inner.msg_type = message_type(rest.number(1)?.try_into().ok()?)?;
        inner.to = rest.number(2)?;
        inner.from = rest.number(3)?;
        inner.term = rest.number(4)?;
        inner.log_term = rest.number(5)?;
        inner.index = rest.number(6)?;
        while let Some(entry) = rest.bytes(7)? {
            inner.entries.push(self.entry(Fields(entry))?);
        }
        inner.commit = rest.number(8)?;
        inner.commit_term = rest.number(9)?;
        inner.request_snapshot = rest.number(11)?;
        inner.reject = rest.number(12)? != 0;
        inner.reject_hint = rest.number(13)?;
        if let Some(context) = rest.bytes(14)? {
            inner.context = self.wire.slice_ref(context);
        }
        inner.priority = rest.number(15)? as i64;

        aside.applied = rest.number(16)?;
        aside.health = rest.number(17)?.try_into().ok()?;
        aside.protocol = rest.number(18)?.try_into().ok()?;
        aside.program = rest.number(19)?.try_into().ok()?;

        // A snapshot message needs a header, which this decoder does not read.
        rest.end().filter(|()| inner.msg_type != eraftpb::MessageType::MsgSnapshot)
    }

    fn entry(&mut self, mut rest: Fields<'_>) -> Option<eraftpb::Entry> {
        self.parts_left = self.parts_left.checked_sub(1)?;
        let entry_type = entry_type(rest.number(1)?.try_into().ok()?)?;
        let term = rest.number(2)?;
        let index = rest.number(3)?;
        let shared = |bytes: Option<&[u8]>| bytes.map_or(Bytes::new(), |b| self.wire.slice_ref(b));
        let data = shared(rest.bytes(4)?);
        let context = shared(rest.bytes(5)?);
        rest.end()?;
        Some(eraftpb::Entry { entry_type, term, index, data, context, ..Default::default() })
    }

    fn vitals(&self, mut rest: Fields<'_>, messages: &mut [Message]) -> Option<()> {
        let position = usize::try_from(rest.number(1)?).ok()?;
        let data = rest.bytes(2)?.unwrap_or_default();
        rest.end()?;

        let vitals = Box::new(self.wire.slice_ref(data));
        let duplicate = messages.get_mut(position)?.vitals.replace(vitals);
        (duplicate.is_none() && data.len() <= MAX_VITALS).then_some(())
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use proptest::prelude::*;
    use prost::Message as _;

    use super::super::tests::{any_message, full};
    use super::super::{from_batch, from_wire, to_batch};
    use super::*;
    use crate::base::pb;
    use crate::transport::recorder;
    use crate::transport::shape;

    fn decode(wire: &Bytes) -> Option<Vec<Message>> {
        super::decode(wire, Vec::new())
    }

    fn generated_encode(messages: &[Message]) -> Vec<u8> {
        to_batch(messages.iter().cloned()).encode_to_vec()
    }

    fn generated_decode(wire: Bytes) -> Option<Vec<Message>> {
        let batch = shape::decode::<pb::Batch>(wire).ok().filter(|batch| batch.hello.is_none())?;
        from_batch(batch).ok()
    }

    fn any_batch() -> impl Strategy<Value = Vec<Message>> {
        let wire = prop_oneof![any_message(), Just(full(3)), Just(pb::Message::default())];
        let message = (wire, any::<Option<Vec<u8>>>()).prop_map(|(wire, vitals)| Message {
            vitals: vitals.map(|data| Box::new(data.into())),
            ..from_wire(wire).unwrap()
        });
        prop::collection::vec(message.prop_filter("snapshot", |m| m.snapshot.is_none()), 0..4)
    }

    proptest! {
        #[test]
        fn the_bytes_are_those_of_the_generated_code(messages in any_batch()) {
            let mut wire = Vec::new();
            encode(messages.iter(), &mut wire);
            prop_assert_eq!(&wire, &generated_encode(&messages));
            let inside: usize = messages.iter().map(encoded_len).sum();
            prop_assert!((inside..=inside + 16 * messages.len()).contains(&wire.len()));
            prop_assert!(messages.iter().all(|m| encoded_len(m) <= max_len(m)));
            prop_assert_eq!(decode(&wire.into()), Some(messages));
        }
    }

    #[test]
    fn the_length_of_a_message_is_right_on_either_side_of_each_limit() {
        for size in (0..2 * SHORT).chain(16_300..16_400) {
            let (messages, mut wire) = ([recorder::append(1, 2, 3, size)], Vec::new());
            encode(messages.iter(), &mut wire);
            assert_eq!(wire, generated_encode(&messages), "{size} bytes");
        }
    }

    #[test]
    fn the_fields_behind_a_large_entry_do_not_make_the_buffer_grow() {
        let mut message = recorder::append(1, 2, 3, 100_000);
        message.inner.commit = 3;
        let mut wire = Vec::new();
        encode([message].iter(), &mut wire);
        assert_eq!(wire.capacity(), wire.len());
    }

    #[test]
    fn damaged_bytes_are_decoded_as_by_the_generated_code_or_not_at_all() {
        let vitals = Some(Box::new(Bytes::from_static(b"v")));
        let message = Message { vitals, ..from_wire(full(3)).unwrap() };
        let whole = generated_encode(&[message.clone(), message]);
        for at in 0..whole.len() {
            let flips = (0..8).map(|bit| whole[at] ^ 1 << bit);
            let changed = flips
                .chain([0, 7, 100, 0xff])
                .map(|byte| [&whole[..at], &[byte], &whole[at + 1..]].concat());
            for wire in changed.chain([whole[..at].to_vec()]).map(Bytes::from) {
                if let Some(messages) = decode(&wire) {
                    assert_eq!(Some(messages), generated_decode(wire), "at byte {at}");
                }
            }
        }
    }

    #[test]
    fn batches_beyond_a_limit_are_left_to_the_generated_code() {
        let empty_messages = |count| Bytes::from([0x12, 0].repeat(count));
        assert_eq!(decode(&empty_messages(MAX_PARTS + 1)), None);
        assert!(decode(&empty_messages(MAX_PARTS)).is_some());
        assert!(generated_decode(empty_messages(MAX_PARTS)).is_some());
        let entries = vec![pb::Entry::default(); MAX_PARTS];
        let many_entries = from_wire(pb::Message { entries, ..full(3) }).unwrap();
        let vitals = Some(Box::new(vec![0; MAX_VITALS + 1].into()));
        let large_vitals = Message { vitals, ..from_wire(full(3)).unwrap() };
        for message in [many_entries, large_vitals] {
            assert_eq!(decode(&generated_encode(&[message]).into()), None);
        }
    }

    #[test]
    fn entry_data_shares_the_receive_buffer() {
        let wire = Bytes::from(generated_encode(&[from_wire(full(3)).unwrap()]));
        let messages = decode(&wire).unwrap();
        assert!(wire.as_ptr_range().contains(&messages[0].inner.entries[0].data.as_ptr()));
    }
}
