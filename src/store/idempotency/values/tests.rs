//! Which typed commands count as retries.

use std::collections::HashMap;
use std::io::Cursor;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::error::legacy::{KEY_DISPUTED, KEY_REUSED};
use crate::state::typed::remote::encode_command;
use crate::state::typed::{Codec, Machine, MessagePack, StateMachine};
use crate::store::digest::of_last_batch;
use crate::store::idempotency::IdempotentStore;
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
    let command = Command::new(data, Context { protocol, ..Context::at(1, 1, 1000) });
    refusal(replica, command).await.inspect(|reason| assert_eq!(reason, KEY_REUSED)).is_some()
}

async fn refusal(replica: &mut Replica, command: Command<'_>) -> Option<String> {
    match replica.apply_commands(&[command.with_key(b"key")]).await.pop().unwrap() {
        Err(Error::Rejected(reason)) => return Some(reason),
        answer => assert_eq!(answer.unwrap(), [1_u8], "only the first command is applied"),
    }
    None
}

fn under(version: u32, data: &[u8]) -> Command<'_> {
    Command::new(data, Context::at(1, 1, 1000).with_program_version(version))
}

async fn copy(from: &Replica, to: &mut Replica) {
    let bytes = captured(from).await;
    let mut snapshot = Snapshot::new(0, bytes.len() as u64, Cursor::new(bytes));
    to.restore_from(&mut snapshot).await.unwrap();
    assert_eq!(to.cache.horizon, from.cache.horizon);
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
async fn another_command_is_rejected_under_one_agreed_version_and_disputed_across_two() {
    for (first, second, expected) in [(1, 1, KEY_REUSED), (1, 2, KEY_DISPUTED), (2, 2, KEY_REUSED)]
    {
        let mut original = replica::<true>(2);
        assert_eq!(refusal(&mut original, under(first, &put(b"a"))).await, None);
        assert_eq!(refusal(&mut original, under(second, &put(b"a"))).await, None);
        let mut restored = replica::<true>(2);
        copy(&original, &mut restored).await;
        for replica in [&mut original, &mut restored] {
            assert_eq!(refusal(replica, under(second, &put(b"b"))).await.unwrap(), expected);
        }
    }
}

#[tokio::test]
async fn the_keys_of_a_snapshot_are_compared_if_both_programs_compare() {
    for (mut writer, mut reader, expected) in [
        (replica::<true>(1), replica::<true>(1), Some(KEY_REUSED)),
        (replica::<true>(1), replica::<true>(2), Some(KEY_DISPUTED)),
        (replica::<true>(1), replica::<false>(1), None),
        (replica::<false>(1), replica::<true>(1), None),
    ] {
        assert_eq!(refusal(&mut writer, under(1, &put(b"a"))).await, None);
        copy(&writer, &mut reader).await;
        assert_eq!(refusal(&mut reader, under(1, &put(b"b"))).await.as_deref(), expected);
        assert_eq!(refusal(&mut reader, under(1, &put(b"a"))).await, None);
    }
}

#[tokio::test]
async fn only_another_name_is_refused_also_after_a_snapshot() {
    let data = put(b"a");
    let by = |name| Command { name: std::num::NonZeroU32::new(name), ..under(1, &data) };
    for (first, second, expected) in
        [(7, 7, None), (7, 8, Some(KEY_DISPUTED)), (0, 8, None), (7, 0, None)]
    {
        let mut original = replica::<false>(1);
        assert_eq!(refusal(&mut original, by(first)).await, None);
        let mut restored = replica::<false>(1);
        copy(&original, &mut restored).await;
        for replica in [&mut original, &mut restored] {
            assert_eq!(refusal(replica, by(second)).await.as_deref(), expected);
        }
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
