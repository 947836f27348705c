//! The requests and answers, byte for byte.

use super::*;
use crate::base::pb::InfoAnswer;
use crate::runtime::host::standing::{Contents, InitialState, Standing};

fn bare(order: &'static [u8]) -> pb::Request {
    pb::Request { order: Bytes::from_static(order), ..pb::Request::default() }
}

fn in_info(order: &'static [u8]) -> pb::Request {
    pb::Request { kind: Some(Kind::Info(pb::Info {})), ..bare(order) }
}

#[test]
fn requests_have_the_released_bytes() {
    let from = Introduction { node_id: 2, addr: "n2:1".to_owned(), cluster_id: "c".into() };
    let cases: [(PeerRequest, &[u8]); 12] = [
        (PeerRequest::Info(None), b"\x12\0"),
        (
            PeerRequest::Info(Some(from)),
            b"\x12\0\x52\x18introduction \x08\x02\x12\x04n2:1\x1a\x01c",
        ),
        (PeerRequest::Join(pb::Join::default()), b"\x1a\0"),
        (PeerRequest::Propose(pb::Propose::default(), Bytes::new()), b"\x22\0"),
        (PeerRequest::Change(pb::Change::default()), b"\x2a\0"),
        (PeerRequest::Transfer(pb::Transfer::default()), b"\x32\0"),
        (PeerRequest::Found(Box::default()), b"\x3a\0"),
        (PeerRequest::Restore(Box::default()), b"\x4a\0"),
        (PeerRequest::Resync("step".into()), b"\x52\x10resync-step\nstep"),
        (PeerRequest::Archive("poll".into()), b"\x52\x0darchiver\npoll"),
        (PeerRequest::Raftctl("archive next 1".into()), b"\x52\x0earchive next 1"),
        (PeerRequest::Unknown, b""),
    ];
    for (request, released) in cases {
        let message = request.clone().encode();
        assert_eq!(message.encode_to_vec(), released, "{request:?}");
        assert_eq!(PeerRequest::decode(message), (None, request));
    }
}

#[test]
fn questions_have_the_released_bytes() {
    let skip = |proposed| Question::Skip { index: 258, to: 3, proposed };
    let decision = Decision { index: 258, ballot: 4, refused: Some(6) };
    let with_decision = b"standing \x02\x01\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\
        \x05\x07\x02\x01\0\0\0\0\0\0\x04\0\0\0\x06\0\0\0";
    for (question, released) in [
        (Question::ClientAddr, bare(b"member-client-addr")),
        (Question::ResetTime, bare(b"reset-time")),
        (Question::BeginService, bare(b"member-begin-service")),
        (Question::Compare(Duration::from_millis(1500)), bare(b"member-compare 1500")),
        (skip(None), bare(b"standing \x02\x01\0\0\0\0\0\0\x03\0\0\0\0\0\0\0")),
        (skip(Some(decision)), bare(with_decision)),
        (Question::Migrations { to: 3 }, in_info(b"migrations \x03\0\0\0\0\0\0\0")),
    ] {
        assert_eq!(question.encode(), released);
        assert_eq!(PeerRequest::decode(released).0, Some(question));
    }
}

#[test]
fn a_malformed_order_is_a_command_or_is_ignored() {
    let orders: [&[u8]; 6] = [
        b"reset-time ",
        b"standing too short",
        b"migrations too long for an id",
        b"resync-step",
        b"introduction \xff",
        b"introduction \x12\x06<b>\n:1",
    ];
    for order in orders {
        assert_eq!(PeerRequest::decode(bare(order)), (None, PeerRequest::Raftctl(order.into())));
        assert_eq!(PeerRequest::decode(in_info(order)), (None, PeerRequest::Info(None)));
    }
}

#[test]
fn a_malformed_timeout_counts_as_zero() {
    assert_eq!(Question::decode(b"member-compare soon"), Some(Question::Compare(Duration::ZERO)));
}

#[test]
fn a_reply_has_the_released_bytes() {
    let answer = reply(7, "x".into());
    let response = pb::Response { kind: Some(answer.clone()) };
    assert_eq!(response.encode_to_vec(), b"\x1a\x07\x0a\x05\x08\x07\x12\x01x");
    assert_eq!(reply_in(answer), Some(Bytes::from("x")));
    assert_eq!(reply_in(Answer::Proposed(pb::Proposed::default())), None);
}

#[test]
fn a_standing_keeps_its_form_and_ignores_unknown_words() {
    let read = |reason: &str| {
        Standing::of(&InfoAnswer { reason: reason.to_owned(), ..InfoAnswer::default() })
    };
    let text = "standing listed=3 measured=true learner=true own=10-2-3-4";
    let own = Some(Contents { size: 16, hash: 2, digest: 3, program: 4 });
    let standing =
        Standing { is_measured: true, is_learner: true, listed: 3, own, ..Standing::default() };
    assert_eq!(standing.to_string(), text);
    assert_eq!(read(&format!("{text} later=1 initial=1-x")), Some(standing));
    assert_eq!(read("it has agreed to bootstrap a cluster"), None);
}

#[test]
fn an_initial_state_travels_in_the_boot_counter_and_the_raft_id() {
    let known = InitialState { size: 0, hash: 2, program: 3 };
    for (state, released) in [(Some(known), (1, 0x3_0000_0002)), (None, (0, 0))] {
        let answer = info::founder_answer(pb::Founder::default(), state, Standing::default());
        assert_eq!((answer.boot, answer.raft_id), released);
        assert_eq!(InitialState::of(&answer), state);
    }
}

#[test]
fn the_other_borrowed_fields_have_the_released_bytes() {
    let unopened = info::unopened_answer(true, "n".to_owned(), Standing::default());
    assert_eq!(unopened.encode_to_vec(), b"\x3a\x11standing listed=0\x50\x01\x5a\x01n");
    assert!(info::may_hold_data(&unopened) && !info::has_claim(&unopened));

    let claim = info::with_claim(info::node_answer(2, 4, "n".to_owned(), Standing::default()));
    let released = b"\x08\x02\x18\x02\x22\x01n\x3a\x11standing listed=0\x50\x04\x5a\x01n";
    assert_eq!(claim.encode_to_vec(), released);
    assert!(info::has_claim(&claim));

    assert_eq!(info::client_addr_answer(2, "n".to_owned()).encode_to_vec(), b"\x08\x02\x5a\x01n");
}
