//! A request about a group, byte for byte.

use super::call::{join, split};
use super::*;
use crate::base::protocol::released::{BIG, assert_bytes};

#[test]
fn a_call_has_the_released_bytes() {
    let frame = || Frame::Chunk("query".into());
    let bytes = join(BIG, frame(), b"body");
    assert_bytes(&bytes, "00000000000100000700000022057175657279626f6479");
    assert_eq!(split(bytes).expect("a call"), (BIG, frame(), "body".into()));
}

#[test]
fn each_call_has_the_released_number() {
    let (request, query) = (pb::Request::default, || Bytes::from("query"));
    let gate = Gate { program: 7, patience: None };
    let released = [
        (0, Frame::Request(request()), Call::Request(request(), None)),
        (8, Frame::Request(request()), Call::Request(request(), Some(gate))),
        (0, Frame::Chunk(query()), Call::Query(query(), Freshness::Linearizable, None)),
        (1, Frame::Chunk(Bytes::new()), Call::ReadIndex),
        (BIG, Frame::AskHeld(3), Call::AskHeld { from: BIG, file: 3 }),
    ];
    for (number, frame, call) in released {
        let bytes = join(number, frame, &[]);
        assert_eq!(Call::decode(bytes.clone()).expect("a call"), call);
        assert_eq!(call.encode(), bytes);
    }
}

#[test]
fn a_weaker_query_is_a_query_for_the_release() {
    for freshness in [Freshness::Stale, Freshness::AtLeast(BIG)] {
        let call = || Call::Query("query".into(), freshness, None);
        let (number, frame, _ignored) = split(call().encode()).expect("a call");
        assert_eq!((number, frame), (0, Frame::Chunk("query".into())));
        assert_eq!(Call::decode(call().encode()).expect("a call"), call());
    }
}

#[test]
fn the_timeout_of_a_query_follows_the_bytes_that_earlier_releases_read() {
    let timeout = Some(Duration::from_millis(258));
    for freshness in [Freshness::Linearizable, Freshness::Stale, Freshness::AtLeast(BIG)] {
        let call = |timeout| Call::Query("query".into(), freshness, timeout);
        let bytes = call(timeout).encode();
        assert_eq!(bytes, [&call(None).encode()[..], &[2, 1, 0, 0]].concat());
        assert_eq!(Call::decode(bytes).expect("a call"), call(timeout));
    }
}
