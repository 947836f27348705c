use super::*;
use crate::runtime::driver::tests::membership;
use crate::types::{Index, eraftpb};

pub(crate) fn at(index: Index) -> Position {
    Position { index, term: 2 }
}

pub(crate) fn message(meta: SnapshotMeta) -> Message {
    Message { snapshot: Some(Box::new(meta)), ..Message::new(eraftpb::Message::default()) }
}

pub(crate) fn meta_of(index: Index, body: &[u8]) -> SnapshotMeta {
    let (size, crc32) = (body.len() as u64, crc32fast::hash(body));
    SnapshotMeta { position: at(index), membership: membership(1, &[1]), size, crc32 }
}

/// A file is its length.
impl PartialFile for u64 {
    fn held(&self) -> Held {
        Held { bytes: *self, crc32: 0 }
    }
}

/// An offer of this file, from this offset.
pub(crate) fn part(index: Index, file: u64, offset: u64) -> Message {
    Message { resume: Resume { file, offset }, ..message(meta_of(index, b"some state")) }
}

/// A transfer that has written four bytes.
fn begin(receiver: &mut Receiver<u64>, from: RaftId, file: u64) -> Receiving<u64> {
    let mut transfer = receiver.accept(from, part(9, file, 0)).unwrap().0;
    transfer.open(|_| Ok(4)).unwrap();
    transfer
}

#[test]
fn r24_another_sender_file_position_or_offset_continues_nothing() {
    let same = (2, 9, 7, 4);
    for case in [same, (4, 9, 7, 4), (2, 8, 7, 4), (2, 9, 8, 4), (2, 9, 7, 3)] {
        let ((from, index, file, offset), mut receiver) = (case, Receiver::default());
        let mut first = begin(&mut receiver, 2, 7);
        receiver.release(&mut first);
        let (mut next, displaced) = receiver.accept(from, part(index, file, offset)).unwrap();
        let expected = if case == same { (None, true) } else { (Some(4), false) };
        assert_eq!((displaced, next.open(|_| Ok(0)).is_ok()), expected, "{case:?}");
    }
}

#[test]
fn two_peers_send_at_a_time_and_only_a_numbered_file_of_a_running_node_is_kept() {
    let mut receiver = Receiver::default();
    let (mut first, mut unnumbered) = (begin(&mut receiver, 2, 7), begin(&mut receiver, 3, 0));
    assert!(matches!(receiver.accept(4, part(9, 7, 0)), Err(Refusal::Busy(_))));
    assert!(!receiver.release(&mut unnumbered) && !receiver.release(&mut first));
    let mut last = begin(&mut receiver, 4, 7);
    receiver.close();
    assert!(!receiver.release(&mut last));
}

#[test]
fn r24_an_interrupted_transfer_may_be_retried_and_keeps_its_file_unless_that_is_corrupt() {
    for (kind, is_kept) in [(ErrorKind::ConnectionReset, true), (ErrorKind::InvalidData, false)] {
        let mut receiver = Receiver::default();
        let mut transfer = begin(&mut receiver, 2, 7);
        let refusal = transfer.interrupt(&io::Error::new(kind, "the cause"));
        assert!(matches!(refusal, Refusal::Busy(reason) if reason.ends_with("the cause")));
        assert_eq!(receiver.release(&mut transfer), is_kept, "{kind}");
    }
}

#[test]
fn r24_a_peer_that_holds_nothing_or_too_much_gets_the_whole_file() {
    for (bytes, offset) in [(0, 0), (1, 1), (10, 10), (11, 0)] {
        let mut offer = part(9, 7, 0);
        let resumes = resume(&mut offer, Held { bytes, crc32: 7 });
        assert_eq!((resumes, offer.resume.offset), (offset > 0, offset));
    }
}

#[test]
fn progress_is_reported_at_the_first_chunk_and_then_once_for_each_percent() {
    assert_eq!(Vec::from_iter([1; 25].into_iter().filter_map(progress(0, 1000))), [0, 1, 2]);
}
