//! Which typed commands count as retries.

use std::collections::HashMap;
use std::io::Cursor;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::state::typed::remote::encode_command;
use crate::state::typed::{Codec, Machine, MessagePack, StateMachine};
use crate::store::digest::of_last_batch;
use crate::store::idempotency::IdempotentStore;
use crate::store::idempotency::cache::KEY_REUSED;
use crate::store::stream::Snapshot;
use crate::store::{Command, Context, Store};

#[derive(Serialize, Deserialize)]
struct Count<const ASKS: bool>(u8);

#[derive(Serialize, Deserialize)]
struct Put {
    bytes: Vec<u8>,
    #[serde(default)]
    tags: HashMap<u8, u8>,
}

impl<const ASKS: bool> StateMachine for Count<ASKS> {
    type Command = Put;
    type Reply = u8;
    const REFUSES_REUSED_KEYS: bool = ASKS;

    fn apply(&mut self, _: Put, _: &Context) -> u8 {
        self.0 += 1;
        self.0
    }
}

type Replica = IdempotentStore<dyn Store>;

fn replica<const ASKS: bool>(version: u32) -> Replica {
    let store: Box<dyn Store> = Box::new(Machine::<_, MessagePack>::new(Count::<ASKS>(0)));
    Replica::new(store, Arc::default()).comparing(version)
}

fn value(bytes: &[u8]) -> Put {
    Put { bytes: bytes.to_vec(), tags: (0..20).map(|tag| (tag, tag)).collect() }
}

fn put(bytes: &[u8]) -> Vec<u8> {
    MessagePack::encode(&value(bytes)).unwrap()
}

/// Applies a command in an entry of this protocol version, always with the same key. Returns
/// whether it was refused.
async fn refuses(replica: &mut Replica, protocol: u32, data: &[u8]) -> bool {
    refuses_in(replica, Context { protocol, ..Context::at(1, 1, 1000) }, data).await
}

async fn refuses_in(replica: &mut Replica, context: Context, data: &[u8]) -> bool {
    let command = Command::new(data, context);
    let answer = replica.apply_commands(&[command.with_key(b"key")]).await.pop().unwrap();
    if matches!(&answer, Err(Error::Rejected(reason)) if reason == KEY_REUSED) {
        return true;
    }
    assert_eq!(answer.unwrap(), [1_u8], "only the first command is applied");
    false
}

async fn captured(replica: &Replica) -> Vec<u8> {
    let mut bytes = Vec::new();
    replica.capture().await.unwrap().write_to(&mut bytes).unwrap();
    bytes
}

#[tokio::test]
async fn the_order_of_a_list_counts_but_neither_its_packing_nor_the_order_of_a_map() {
    let mut replica = replica::<true>(1);
    let mut bytes: Vec<u8> = (0..=255).cycle().take(2048).collect();
    let packed = encode_command::<Count<true>, MessagePack>(value(&bytes), false).unwrap().bytes;
    assert!(packed.len() < put(&bytes).len());
    assert!(!refuses(&mut replica, 5, &packed).await);
    assert!(!refuses(&mut replica, 5, &put(&bytes)).await);
    bytes.reverse();
    assert!(refuses(&mut replica, 5, &put(&bytes)).await);
}

#[tokio::test]
async fn a_retry_through_a_program_with_other_fields_is_not_refused() {
    let with = put(b"a");
    let without = MessagePack::encode(&HashMap::from([("bytes", b"a".to_vec())])).unwrap();
    for (first, retry) in [(&with, &without), (&without, &with)] {
        let mut replica = replica::<true>(1);
        assert!(!refuses(&mut replica, 5, first).await);
        assert!(!refuses(&mut replica, 5, retry).await);
    }
}

/// The new program replays the entries of the old one, and builds another command for the retry.
#[tokio::test]
async fn commands_are_compared_only_under_one_agreed_version() {
    let under = |version| Context::at(1, 1, 1000).with_program_version(version);
    for (first, second) in [(1, 1), (1, 2), (2, 2)] {
        let mut replica = replica::<true>(2);
        assert!(!refuses_in(&mut replica, under(first), &put(b"a")).await);
        assert_eq!(refuses_in(&mut replica, under(second), &put(b"b")).await, first == second);
    }
}

#[tokio::test]
async fn the_keys_of_a_snapshot_are_compared_only_by_the_program_that_wrote_it() {
    for (mut writer, mut reader, is_compared) in [
        (replica::<true>(1), replica::<true>(1), true),
        (replica::<true>(1), replica::<true>(2), false),
        (replica::<true>(1), replica::<false>(1), false),
        (replica::<false>(1), replica::<true>(1), false),
    ] {
        assert!(!refuses(&mut writer, 5, &put(b"a")).await);
        let bytes = captured(&writer).await;
        let mut snapshot = Snapshot::new(0, bytes.len() as u64, Cursor::new(bytes));
        reader.restore_from(&mut snapshot).await.unwrap();
        assert_eq!(reader.cache.horizon, writer.cache.horizon);
        assert_eq!(refuses(&mut reader, 5, &put(b"b")).await, is_compared);
        assert!(!refuses(&mut reader, 5, &put(b"a")).await);
    }
}

/// A new leader that has not yet applied the raise appends version 4 after version 5.
#[tokio::test]
async fn asking_changes_no_reply_digest_in_any_order_of_protocol_versions() {
    for (first, second) in [(3, 5), (4, 4), (4, 5), (5, 4), (5, 5)] {
        let mut old = replica::<false>(1);
        let mut new = replica::<true>(1);
        let is_compared = (first, second) == (5, 5);
        let log = [(first, put(b"a"), false), (second, put(b"b"), is_compared)];
        for (protocol, data, is_refused) in log {
            assert!(!refuses(&mut old, protocol, &data).await);
            assert_eq!(refuses(&mut new, protocol, &data).await, is_refused);
            assert_eq!(of_last_batch(&old), of_last_batch(&new));
        }
        assert_eq!(captured(&old).await == captured(&new).await, first < 5);
    }
}
