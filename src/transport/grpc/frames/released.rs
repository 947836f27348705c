//! Bare frames, byte for byte.

use tokio::io::{AsyncReadExt, duplex};

use super::*;
use crate::base::pb;
use crate::base::protocol::released::assert_bytes;
use crate::transport::recorder::heartbeat;

#[tokio::test(start_paused = true)]
async fn frames_have_the_released_bytes() {
    assert_eq!((OFFER, PING, ALIVE), ("raftline-frames", 1, 2));
    let (near, mut far) = duplex(1 << 10);
    let mut frames = Frames::dialled(near, (Duration::from_secs(3), Duration::from_secs(4)));
    frames.push(pb::Batch { lane: 1, ..pb::Batch::default() });
    let vitals = Some(Box::new(Bytes::from_static(b"v")));
    frames.push_batch([heartbeat(1, 2, 5), Message { vitals, ..heartbeat(1, 2, 6) }].iter());
    frames.close(&refuse(Refusal::Removed(4))).await;
    drop(frames);
    let mut bytes = Vec::new();
    far.read_to_end(&mut bytes).await.expect("the bytes");
    let released = "\
        f100020000001801001f000000120a08081002180120014005120a0808100218012001400622050801120176\
        03020000002004";
    assert_bytes(&bytes, released);
    assert_eq!(ending(4, "why".into()).code(), Code::Unavailable);
}
