#![expect(clippy::unwrap_used, reason = "tests")]

use proptest::prelude::*;

use super::super::frame::{Encoder, FRAME_HEADER, FrameHeader, SEAL_FRAME, Salt};
use super::*;
use crate::types::Incarnation;

const SALT: Salt = Salt(77);

fn encode(frame: Frame<'_>) -> Vec<u8> {
    let mut buf = Vec::new();
    Encoder { buf: &mut buf, salt: SALT, generation: 3, begins: true, write: 9, checksum: 5 }
        .put(frame, 2);
    assert_eq!(buf.len(), frame.size());
    buf
}

fn parse(bytes: &[u8]) -> Option<(FrameHeader, Option<Record>)> {
    let header = FrameHeader::parse(SALT, bytes)?;
    let payload = bytes.get(FRAME_HEADER..FRAME_HEADER + header.length as usize)?;
    let whole = header.payload_matches(SALT, payload);
    let record = || decode(header.kind.unwrap(), Bytes::copy_from_slice(payload)).unwrap();
    Some((header, whole.then(record)))
}

fn blob() -> impl Strategy<Value = Bytes> {
    proptest::collection::vec(any::<u8>(), 0..40).prop_map(Bytes::from)
}

prop_compose! {
    fn snapshot()(index: u64, term: u64, installing: bool) -> SnapshotRecord {
        SnapshotRecord { position: Position { index, term }, installing }
    }
}

prop_compose! {
    fn batch()(
        reset in proptest::option::of((any::<u64>(), any::<u64>())),
        hard_state in proptest::option::of((any::<u64>(), any::<u64>(), any::<u64>())),
        snapshot in proptest::option::of(snapshot()),
        membership in proptest::option::of(blob()),
        first in 0u64..u64::MAX / 2,
        entries in proptest::collection::vec((any::<u64>(), 0u8..3, blob(), blob()), 0..5),
    ) -> LogBatch {
        let kinds = [EntryKind::Normal, EntryKind::ConfChange, EntryKind::ConfChangeV2];
        let entries = entries.into_iter().zip(first..).map(|((term, k, data, context), index)|
            Entry { term, index, kind: kinds[k as usize], data, context });
        LogBatch {
            reset: reset.map(|(index, term)| Position { index, term }),
            hard_state: hard_state.map(|(term, vote, commit)| HardState { term, vote, commit }),
            entries: entries.collect(),
            snapshot,
            membership,
        }
    }
}

proptest! {
    #[test]
    fn batches_round_trip(batch in batch()) {
        let (header, record) = parse(&encode(Frame::Batch(&batch))).unwrap();
        prop_assert_eq!((header.generation, header.write), (3, 9));
        prop_assert_eq!((header.left, header.previous, header.begins), (2, 5, true));
        prop_assert_eq!(record, Some(Record::Batch(batch)));
    }

    #[test]
    fn any_flipped_bit_of_a_frame_is_seen_except_in_its_padding(
        batch in batch(), place: prop::sample::Index, bit in 0u8..8,
    ) {
        let mut bytes = encode(Frame::Batch(&batch));
        let (header, _) = parse(&bytes).unwrap();
        let at = place.index(bytes.len());
        bytes[at] ^= 1 << bit;
        let padding = at >= FRAME_HEADER + header.length as usize;
        let whole = matches!(parse(&bytes), Some((_, Some(_))));
        prop_assert_eq!(whole, padding);
    }

    #[test]
    fn arbitrary_payloads_never_panic(kind in 1u8..5, payload in blob()) {
        let kind = Kind::from_u8(kind).unwrap();
        if let Some(Record::Batch(batch)) = decode(kind, payload.clone()) {
            let mut again = Vec::new();
            Frame::Batch(&batch).put(&mut again);
            prop_assert_eq!(again, payload);
        }
    }
}

#[test]
fn the_other_frames_round_trip() {
    let position = Position { index: 7, term: 2 };
    let state = State {
        catalogue: Some(7),
        hard_state: HardState { term: 4, vote: 1, commit: 9 },
        compacted: position,
        last: 12,
        snapshot: Some(SnapshotRecord { position, installing: true }),
        membership: Some(Bytes::from_static(b"members")),
    };
    let compaction = Compaction { through: position, oldest: 6 };
    let cases = [
        (Frame::State(&state), Record::State(state.clone())),
        (Frame::Compact(compaction), Record::Compact(compaction)),
        (Frame::Seal { clean: true }, Record::Seal { clean: true }),
        (Frame::Seal { clean: false }, Record::Seal { clean: false }),
    ];
    for (frame, record) in cases {
        assert_eq!(parse(&encode(frame)).unwrap().1, Some(record));
    }
    assert_eq!(encode(Frame::Seal { clean: true }).len(), SEAL_FRAME);
}

#[test]
fn another_directory_salts_its_frames_differently() {
    let bytes = encode(Frame::Seal { clean: true });
    let other = Salt::of(Incarnation::from_u128(1));
    assert_eq!(FrameHeader::parse(other, &bytes), None);
}

#[test]
fn lengths_that_lie_allocate_nothing() {
    for head in [&[HAS_ENTRIES, 1, 0, 0, 0, 0, 0, 0, 0][..], &[HAS_MEMBERSHIP]] {
        assert_eq!(decode(Kind::Batch, [head, &u64::MAX.to_le_bytes()].concat().into()), None);
    }
}
