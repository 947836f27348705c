//! A rollout from protocol version 8 changes the format of the digests of replies and states, and
//! that is no difference (R33, R57).

use std::sync::Mutex;

use raftline::testing::cluster::Cluster;
use raftline::typed::{Codec, Handle, Machine, MessagePack};
use raftline::{BoxError, Checks, Config, Context, Level, StateHasher, StateMachine};
use serde::{Deserialize, Serialize};

use super::{until_level, until_outvoted};
use crate::support::{Calls as _, DEADLINE, within_limit};

/// Appends each command to a file, and returns the file. A test changes one replica through `peek`.
#[derive(Default, Serialize, Deserialize)]
struct File<const VIEW: bool>(Mutex<Vec<u8>>);

impl<const VIEW: bool> File<VIEW> {
    fn bytes(&self) -> Vec<u8> {
        self.0.lock().unwrap().clone()
    }
}

impl<const VIEW: bool> StateMachine for File<VIEW> {
    type Command = Vec<u8>;
    type Reply = Vec<u8>;

    fn apply(&mut self, bytes: Vec<u8>, _: &Context) -> Vec<u8> {
        self.0.get_mut().unwrap().extend(bytes);
        self.bytes()
    }

    fn view(&self) -> Option<Self> {
        VIEW.then(|| Self(self.bytes().into()))
    }

    fn feed_digest(&self, hasher: &mut StateHasher<'_>) -> Result<(), BoxError> {
        hasher.serialize(&self.bytes())
    }
}

type Files<const VIEW: bool> = Cluster<Machine<File<VIEW>>, Handle<File<VIEW>>>;

fn piece(number: u8) -> Vec<u8> {
    Vec::from_iter((0..200).map(|n: u8| n.wrapping_mul(number)))
}

/// Appends a piece, and checks that all replicas are equal and serve. Returns the stored reply to
/// the first piece.
async fn write_and_compare<const VIEW: bool>(cluster: &Files<VIEW>, number: u8) -> Vec<u8> {
    let leader = cluster.handle(cluster.leader().await.unwrap()).unwrap();
    let file = leader.propose_once(number.to_string(), piece(number)).await.unwrap();
    assert_eq!(file, Vec::from_iter((1..=number).flat_map(piece)));

    for id in 1..=3 {
        let node = cluster.handle(id).unwrap();
        assert_eq!(node.read(File::bytes).await.unwrap(), file);
        until_level(node.mailbox(), Level::Healthy).await;
    }
    let comparison = within_limit(leader.mailbox().compare()).await.unwrap();
    assert!(comparison.all_agree() && !comparison.is_partial, "{comparison:?}");

    let first = MessagePack::encode(&piece(1));
    leader.mailbox().propose_once("1", first.unwrap()).await.unwrap().data
}

async fn roll_out<const VIEW: bool>() {
    let config = Config { request_timeout: DEADLINE, own_thread: false, ..Config::default() };
    let config = Config { max_protocol: Some(8), ..config };
    let checks = Checks::default().isolate_minority(true);
    let mut cluster = Cluster::typed(1, config, |_| File::<VIEW>::default()).with_checks(checks);
    cluster.start(3).await.unwrap();
    let stored = write_and_compare(&cluster, 1).await;

    // The last three restarts replay entries of both versions.
    cluster.config_mut().max_protocol = None;
    for (number, id) in (2..).zip([3, 2, 1, 3, 2, 1]) {
        cluster.stop(id).await.unwrap();
        let node = cluster.restart(id).unwrap();
        node.until(|status| status.protocol == if number < 4 { 8 } else { 9 }).await;
        assert_eq!(write_and_compare(&cluster, number).await, stored);
    }

    let wrong = cluster.handle(cluster.leader().await.unwrap() % 3 + 1).unwrap();
    wrong.peek(|file| file.0.lock().unwrap().swap(1, 2)).unwrap();
    until_outvoted(wrong.mailbox()).await;
}

#[simulated]
async fn r33_a_rollout_with_bytes_in_the_state_and_the_replies_holds_and_isolates_nothing() {
    roll_out::<false>().await;
    roll_out::<true>().await;
}
