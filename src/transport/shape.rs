//! Decodes the protobuf messages of peers within a memory limit, by their shapes (`base::shape`).

use bytes::Bytes;

use super::{Refusal, convert};
use crate::base::internal;
use crate::base::pb;
use crate::base::shape::{HEADER, MEMBER, MEMBERSHIP, Shape, check, leaf, of};

/// Decodes a message within the memory limit.
///
/// # Errors
/// `Malformed`, with the reason.
pub(crate) fn decode<U: Shaped>(wire: Bytes) -> Result<U, Refusal> {
    check(&wire, U::SHAPE).map_err(Refusal::Malformed)?;
    U::decode(wire).map_err(|e| Refusal::Malformed(e.to_string()))
}

/// A protobuf message that is exchanged with peers.
pub(crate) trait Shaped: prost::Message + Default {
    /// Its memory layout.
    const SHAPE: &'static Shape;
}

// The field numbers are those of `proto/raft.proto` and `proto/internal.proto`. A factor covers the
// copies that are made when a message is converted to other types. The size 0 is for a message that
// occurs only once, so that its own size does not matter.
static HELLO: Shape = leaf(size_of::<pb::Hello>());
static ENTRY: Shape = leaf(size_of::<pb::Entry>() + convert::ENTRY_SIZE);
static MESSAGE: Shape = of(
    size_of::<pb::Message>() + size_of::<crate::types::Message>(),
    &[(7, &ENTRY), (10, &HEADER)],
);
static VITALS: Shape = leaf(size_of::<pb::Vitals>() * 2);
static START: Shape = of(0, &[(1, &HELLO), (2, &MESSAGE)]);
static WELCOME: Shape = of(0, &[(1, &HELLO)]);
static BATCH: Shape = of(0, &[(1, &HELLO), (2, &MESSAGE), (4, &VITALS)]);
static CHUNK: Shape = of(0, &[(1, &START)]);
static REFUSED: Shape = leaf(size_of::<pb::Refused>());
static OUTCOME: Shape = of(size_of::<pb::Outcome>() * 2, &[(4, &REFUSED)]);
static PROPOSE: Shape = leaf(0);
static CHANGE: Shape = of(0, &[(2, &MEMBER)]);
static FOUNDER: Shape = of(size_of::<pb::Founder>() * 2, &[(6, &MEMBERSHIP)]);
static FOUND: Shape = of(0, &[(1, &FOUNDER), (2, &MEMBERSHIP)]);
static RESTORE: Shape = of(0, &[(4, &HEADER)]);
static REQUEST: Shape = of(0, &[(4, &PROPOSE), (5, &CHANGE), (7, &FOUND), (9, &RESTORE)]);
static INFO: Shape = of(0, &[(5, &MEMBERSHIP), (6, &FOUNDER)]);
static JOINED: Shape = of(0, &[(3, &MEMBERSHIP)]);
static PROPOSED: Shape = of(0, &[(1, &OUTCOME)]);
static RESPONSE: Shape = of(0, &[(1, &INFO), (2, &JOINED), (3, &PROPOSED), (5, &REFUSED)]);
static RECEIVED: Shape = leaf(0);
static ENVELOPE: Shape = of(size_of::<internal::Envelope>(), &[(4, &MESSAGE)]);
static OPENING: Shape = of(0, &[(1, &HELLO), (8, &REQUEST)]);
static MESSAGES: Shape = of(0, &[(1, &ENVELOPE)]);
static FRAME: Shape =
    of(0, &[(1, &HELLO), (2, &MESSAGES), (3, &ENVELOPE), (8, &REQUEST), (9, &RESPONSE)]);

macro_rules! shaped {
    ($($message:ty = $shape:ident),* $(,)?) => {
        $(impl Shaped for $message {
            const SHAPE: &'static Shape = &$shape;
        })*
    };
}

shaped! {
    pb::Batch = BATCH,
    pb::Welcome = WELCOME,
    pb::Chunk = CHUNK,
    pb::SnapshotReceived = RECEIVED,
    pb::Request = REQUEST,
    pb::Response = RESPONSE,
    internal::Envelope = ENVELOPE,
    internal::Frame = FRAME,
    internal::Opening = OPENING,
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use proptest::prelude::*;
    use prost::Message as _;

    use super::*;

    /// Nests a message in these fields, innermost first.
    fn inside(fields: &[u8], wire: Vec<u8>) -> Vec<u8> {
        fields.iter().fold(wire, |inner, field| {
            let mut head = vec![field << 3 | 2];
            prost::encoding::encode_varint(inner.len() as u64, &mut head);
            [head, inner].concat()
        })
    }

    proptest! {
        #[test]
        fn any_bytes_are_judged_without_a_panic(bytes: Vec<u8>) {
            for shape in [&BATCH, &CHUNK, &REQUEST, &RESPONSE, &WELCOME] {
                let _ = check(&bytes, shape);
            }
        }

        #[test]
        fn what_prost_writes_passes(from: u64, data: Vec<u8>, index: u64, voters: Vec<u64>) {
            let conf_state = Some(pb::ConfState { voters, ..pb::ConfState::default() });
            let membership = Some(pb::Membership { conf_state, ..pb::Membership::default() });
            let snapshot = Some(pb::SnapshotHeader { membership, ..Default::default() });
            let entry = pb::Entry { index, data: data.into(), ..pb::Entry::default() };
            let entries = vec![entry];
            let message = pb::Message { from, entries, snapshot, ..Default::default() };
            let batch = pb::Batch { messages: vec![message], ..pb::Batch::default() };
            prop_assert_eq!(check(&batch.encode_to_vec(), &BATCH), Ok(()));
        }
    }

    #[test]
    fn many_empty_messages_are_refused_before_they_cost_memory() {
        // Two bytes each; half a gigabyte once decoded.
        let wire = [0x12, 0].repeat(1 << 20);
        assert!(check(&wire, &BATCH).is_err());
        assert!(check(&wire[..1000], &BATCH).is_ok());
    }

    #[test]
    fn many_empty_members_are_refused_wherever_they_hide() {
        let all: [(&'static Shape, &[u8]); 5] = [
            (&RESPONSE, &[5, 1]),
            (&RESPONSE, &[6, 6, 1]),
            (&RESPONSE, &[3, 2]),
            (&REQUEST, &[6, 1, 7]),
            (&REQUEST, &[2, 7]),
        ];
        for (shape, path) in all {
            let members = |n| inside(path, [0x22, 0].repeat(n));
            assert!(check(&members(1 << 20), shape).is_err(), "{path:?}");
            assert_eq!(check(&members(100), shape), Ok(()), "{path:?}");
        }
    }

    #[test]
    fn an_append_of_the_smallest_real_entries_passes() {
        let data = vec![1; 8].into();
        let entry = pb::Entry { term: 1, index: 1 << 20, data, ..pb::Entry::default() };
        let one = pb::Message { entries: vec![entry], ..pb::Message::default() };
        let batch = inside(&[2], one.encode_to_vec().repeat(1 << 20));
        assert_eq!(check(&batch, &BATCH), Ok(()));
    }

    #[test]
    fn torn_and_grouped_bytes_are_refused() {
        let hello = Some(pb::Hello { from: 1 << 40, ..pb::Hello::default() });
        let whole = pb::Batch { hello, ..pb::Batch::default() }.encode_to_vec();
        check(&whole, &BATCH).unwrap();
        for end in 1..whole.len() {
            assert!(check(&whole[..end], &BATCH).is_err(), "cut at {end}");
        }
        assert!(check(&[0x0b, 0x0c], &BATCH).is_err(), "groups are not ours");
        assert!(check(&[0xff; 11], &BATCH).is_err(), "an endless varint");
    }
}
