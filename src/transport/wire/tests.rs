use std::io::ErrorKind;
use std::time::Duration;

use futures::{StreamExt, stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio::sync::mpsc;

use super::*;
use crate::transport::TransportError;
use crate::transport::convert::MAX_VITALS;
use crate::transport::recorder::{append, arrived, heartbeat, peers, recorder, snapshot};

/// Two bytes for each empty message, and hundreds in memory.
fn bomb() -> Vec<u8> {
    [b"\x12\x80\x80\x80\x01".to_vec(), b"\x0a\x00".repeat(1 << 20)].concat()
}

fn framed(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32).to_le_bytes(), body].concat()
}

fn hello() -> pb::Hello {
    let peers = peers(1, &[(2, "n2:1")]);
    peers.hello(&peers.others[0])
}

fn with_vitals(bytes: &'static [u8]) -> Message {
    Message { vitals: Some(Box::new(Bytes::from_static(bytes))), ..heartbeat(1, 2, 5) }
}

/// These bytes are the stable format. They must never change.
#[test]
fn every_frame_has_its_documented_bytes() {
    let done = pb::response::Kind::Done(pb::Done { index: 7, waits: None });
    let message = b"\x0a\x01v\x22\x0a\x08\x08\x10\x02\x18\x01\x20\x01\x40\x05";
    assert_eq!(with_vitals(b"v").encode(), &message[..]);
    let frames: [(Frame, &[u8]); 10] = [
        (Frame::Hello(pb::Hello { from: 3, ..Default::default() }), b"\x0a\x02\x18\x03"),
        (Frame::Messages(vec![with_vitals(b"v")]), &[b"\x12\x11\x0a\x0f", &message[..]].concat()),
        (Frame::Chunk(Bytes::from_static(b"ab")), b"\x22\x02ab"),
        (Frame::End, b"\x28\x01"),
        (Frame::AskHeld(0), b"\x30\x00"),
        (Frame::Held(Held { bytes: 1, crc32: 2 }), b"\x3a\x04\x08\x01\x10\x02"),
        (Frame::Request(pb::Request::default()), b"\x42\x00"),
        (Frame::Response(pb::Response { kind: Some(done) }), b"\x4a\x04\x22\x02\x08\x07"),
        (Frame::Refused(Refusal::Removed(4)), b"\x52\x02\x20\x04"),
        (Frame::Ping, b"\x58\x01"),
    ];
    for (frame, bytes) in frames {
        assert_eq!(Frame::decode(bytes.to_vec()).as_ref(), Ok(&frame));
        assert_eq!(frame.encode(), bytes);
    }
    let resumed = Message { resume: Resume { file: 9, offset: 4 }, ..snapshot(1, 2, 10) };
    assert!(resumed.encode().starts_with(b"\x10\x09\x18\x04\x22"));
    assert_eq!(Frame::Snapshot(resumed).encode()[0], 0x1a);
}

#[test]
fn a_message_decodes_whole_or_not_at_all() {
    let resumed = Message { resume: Resume { file: 9, offset: 4 }, ..snapshot(1, 2, 10) };
    for message in [append(1, 2, 3, 40), with_vitals(b""), with_vitals(b"report"), resumed] {
        let bytes = message.encode();
        assert_eq!(Message::decode(bytes.clone()), Ok(message));
        for end in 0..bytes.len() {
            let error = Message::decode(bytes.slice(..end)).unwrap_err();
            assert!(matches!(error.into(), Refusal::Malformed(_)));
        }
    }
}

#[test]
fn input_beyond_a_limit_is_refused() {
    let beyond = Message { resume: Resume { file: 9, offset: 11 }, ..snapshot(1, 2, 10) };
    for (message, reason) in [(beyond, "its end"), (with_vitals(&[0; MAX_VITALS + 1]), "larger")] {
        assert!(Message::decode(message.encode()).unwrap_err().to_string().contains(reason));
    }
    assert!(Frame::decode(bomb()).unwrap_err().to_string().contains("memory"));
    assert!(Frame::decode(&b"\x60\x01"[..]).unwrap_err().to_string().contains("newer release"));
}

#[tokio::test(start_paused = true)]
async fn an_unknown_client_gets_only_a_small_hello_or_request_decoded() {
    for (bytes, limit, reason) in [
        (framed(&bomb()), 4 << 20, "must begin with a hello"),
        (framed(&Frame::Ping.encode()), 1000, "must begin with a hello"),
        (framed(&bomb()), 1, "exceeds the limit of 2097152"),
        (framed(b"\xff"), 1000, "not protobuf"),
    ] {
        let (mut near, far) = duplex(4 << 20);
        near.write_all(&bytes).await.unwrap();
        serve(far, &recorder(2).0, limit).await.unwrap();
        let mut answer = Vec::new();
        near.read_to_end(&mut answer).await.unwrap();
        let Ok(Frame::Refused(refusal)) = Frame::decode(answer.split_off(4)) else { panic!() };
        assert!(refusal.to_string().contains(reason), "{refusal}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_connection_ends_on_silence_and_on_invalid_frames() {
    let admitted = |rest: &[u8]| [&framed(&Frame::Hello(hello()).encode()), rest].concat();
    for (bytes, kind) in [
        (Vec::new(), ErrorKind::TimedOut),
        (b"\x09\0\0\0ab".to_vec(), ErrorKind::TimedOut),
        (admitted(b"GET / HTTP/1.1"), ErrorKind::InvalidData),
        (admitted(&framed(b"\xff")), ErrorKind::InvalidData),
    ] {
        let (mut near, far) = duplex(1024);
        near.write_all(&bytes).await.unwrap();
        assert_eq!(serve(far, &recorder(2).0, 1000).await.unwrap_err().kind(), kind);
    }
    // The response is missing or damaged: the request may have been executed.
    for response in [Vec::new(), framed(b"\xff")] {
        let (near, mut far) = duplex(1024);
        far.write_all(&response).await.unwrap();
        let error = Connection::new("n2:1", near).call(pb::Request::default()).await.unwrap_err();
        assert!(matches!(error, TransportError::Lost { .. }), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_lane_stays_open_and_a_forged_sender_ends_it() {
    let ((near, far), (handler, mut events)) = (duplex(1024), recorder(2));
    tokio::spawn(async move { serve(far, &handler, 1000).await });
    let lane = Connection::new("n2:1", near).handshake(hello()).await.unwrap();
    let (messages, mut queue) = mpsc::channel(1);
    let lane = tokio::spawn(async move { lane.send(&mut queue).await });
    tokio::time::sleep(Duration::from_secs(3600)).await;
    messages.send(append(1, 2, 7, 1)).await.unwrap();
    assert_eq!(arrived(&mut events, 1).await, [7]);
    messages.send(append(3, 2, 8, 1)).await.unwrap();
    drop(messages);
    assert!(matches!(lane.await.unwrap(), Err(TransportError::Refused(Refusal::Malformed(_)))));
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_without_a_handshake_is_refused() {
    let ((near, far), (handler, mut events)) = (duplex(1024), recorder(2));
    let body = stream::repeat_with(|| Ok(Bytes::from_static(b"body"))).take(9999).boxed();
    let sending = Connection::new("n2:1", near).send_snapshot(snapshot(1, 2, 39996), body);
    let (sent, served) = tokio::join!(sending, serve(far, &handler, 1000));
    assert!(matches!(sent, Err(TransportError::Refused(Refusal::Malformed(_)))), "{sent:?}");
    assert!(served.is_ok() && events.try_recv().is_err());
}

#[tokio::test]
async fn only_a_probe_that_got_some_answer_is_refused() {
    let probe = Some(pb::request::Kind::Info(pb::Info {}));
    for (kind, answer, is_refused) in [
        (probe.clone(), &b"\x15\x03\x03\x00\x02\x02\x32"[..], true),
        (probe.clone(), b"HTTP/1.1 401", true),
        (probe, b"", false),
        (None, b"HTTP/1.1 401", false),
    ] {
        let (near, mut far) = duplex(1024);
        far.write_all(answer).await.unwrap();
        far.shutdown().await.unwrap();
        let request = pb::Request { kind, ..pb::Request::default() };
        let error = Connection::new("n2:1", near).call(request).await.unwrap_err();
        assert_eq!(matches!(error, TransportError::Refused(_)), is_refused, "{error:?}");
    }
}
