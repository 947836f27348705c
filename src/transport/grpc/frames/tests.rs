use futures::FutureExt;
use proptest::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

use super::*;
use crate::base::pb;
use crate::transport::convert::from_batch;

type Frames = super::Frames<DuplexStream>;

const SECOND: Duration = Duration::from_secs(1);
const KEEPALIVE: (Duration, Duration) = (Duration::from_secs(3), Duration::from_secs(4));

/// One end of a connection, and the raw other end. The pipe between them buffers `pipe` bytes.
fn end(pipe: usize) -> (Frames, DuplexStream) {
    let (near, far) = duplex(pipe);
    (Frames::accepted(near, KEEPALIVE), far)
}

fn ends(pipe: usize) -> (Frames, Frames) {
    let (near, far) = end(pipe);
    let mut far = Frames::accepted(far, KEEPALIVE);
    far.allow(1 << 20);
    (near, far)
}

fn chunk(size: usize) -> pb::Batch {
    let context = (0..size).map(|n| (n % 251) as u8).collect();
    let messages = vec![pb::Message { context, ..Default::default() }];
    pb::Batch { messages, ..Default::default() }
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn run(test: impl Future<Output = ()>) {
    test.await;
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn messages_arrive_whole_however_they_are_cut(
        sizes in prop::collection::vec(prop_oneof![0..300usize, 32_750..32_780usize, 0..70_000usize], 1..30),
        pipe in prop_oneof![300..900usize, 900..200_000usize],
    ) {
        run(async {
            let (mut near, mut far) = ends(pipe);
            sizes.iter().for_each(|size| near.push(chunk(*size)));
            let receive = async {
                for size in &sizes {
                    assert!(far.receive::<pb::Batch>().await.unwrap() == chunk(*size));
                }
            };
            tokio::join!(near.flush(), receive).0.unwrap();
        });
    }

    #[test]
    fn any_bytes_end_in_an_error(bytes in prop::collection::vec(prop_oneof![4 => Just(0u8), 2 => 0..6u8, 1 => any::<u8>()], 0..200)) {
        run(async {
            let (mut near, mut far) = end(1000);
            far.write_all(&bytes).await.unwrap();
            while near.receive::<pb::Batch>().await.is_ok() {}
        });
    }
}

/// The context has the items of many groups, and is the last field of its frame.
#[tokio::test(start_paused = true)]
async fn large_bundles_are_sent_without_a_copy() {
    let (mut near, mut far) = ends(1000);
    let batches = [100_000, 3, 200_000, 70_000].map(chunk);
    for batch in &batches {
        near.push_batch(from_batch(batch.clone()).unwrap().iter());
    }
    assert!(near.output.buffer.len() < 100, "a bundle was copied");
    let receive = async {
        for batch in &batches {
            assert!(far.receive::<pb::Batch>().await.unwrap() == *batch);
        }
    };
    tokio::join!(near.flush(), receive).0.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_silent_end_is_given_up_and_an_idle_one_is_not() {
    let (mut near, mut far) = ends(100);
    let both = async { tokio::try_join!(near.receive::<pb::Batch>(), far.receive::<pb::Batch>()) };
    timeout(100 * SECOND, both).await.unwrap_err();
    near.push(chunk(1000));
    let ended = timeout(KEEPALIVE.0 + KEEPALIVE.1, near.flush()).await.unwrap();
    assert_eq!(ended.unwrap_err().message(), "the peer stopped responding");
}

#[tokio::test(start_paused = true)]
async fn a_frame_may_take_longer_than_the_keepalive() {
    let (mut near, mut far) = ends(100);
    near.push(chunk(10_000));
    // It never pings, and reads 100 bytes a second.
    far.ping_interval = 1000 * SECOND;
    let slowly = async {
        while far.receive::<pb::Batch>().now_or_never().is_none() {
            sleep(SECOND).await;
        }
        Ok(())
    };
    tokio::try_join!(near.flush(), slowly).unwrap();
}

#[tokio::test(start_paused = true)]
async fn whole_frames_may_wait_for_longer_than_the_keepalive() {
    // The pipe is a backlog in a proxy, behind which the pings of `near` wait.
    let (mut near, mut backlog) = end(1 << 20);
    let (mut far, mut link) = end(1 << 20);
    far.ping_interval = 1000 * SECOND;
    (0..20).for_each(|_| near.push(chunk(10)));
    let size = near.output.buffer.len() / 20;
    let slowly = async {
        for _ in 0..20 {
            sleep(SECOND).await;
            let mut bytes = vec![0; size];
            backlog.read_exact(&mut bytes).await.unwrap();
            link.write_all(&bytes).await.unwrap();
            far.receive::<pb::Batch>().await.unwrap();
            far.flush().await.unwrap();
            let answered = link.read(&mut bytes).now_or_never().map_or(0, Result::unwrap);
            backlog.write_all(&bytes[..answered]).await.unwrap();
        }
    };
    tokio::select! {
        ended = near.receive::<pb::Batch>() => panic!("{ended:?}"),
        () = slowly => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_stranger_gets_no_memory_for_large_frames_or_unread_answers() {
    let (mut near, mut far) = end(100);
    let bytes = [[PING, 0, 0, 0, 0].repeat(10_000), vec![MESSAGE, 1, 0, 1, 0]].concat();
    let (ended, _) = tokio::join!(near.receive::<pb::Batch>(), far.write_all(&bytes));
    assert_eq!(ended.unwrap_err().code(), Code::OutOfRange);
    assert!(near.output.buffer.len() <= input::HEADER);
}
