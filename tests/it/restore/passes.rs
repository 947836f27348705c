//! How often a restore decodes a state in memory, and what the snapshot after it holds.

use std::cell::Cell;
use std::collections::HashMap;
use std::io::Cursor;
use std::time::SystemTime;

use raftline::typed::{Codec, Machine, MessagePack};
use raftline::{Command, Context, Snapshot, StateMachine, Store};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

thread_local! {
    static DECODED: Cell<u32> = const { Cell::new(0) };
}

struct Counting;

impl Codec for Counting {
    fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, String> {
        MessagePack::encode(value)
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
        DECODED.set(DECODED.get() + 1);
        MessagePack::decode(bytes)
    }
}

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Seats {
    #[serde(alias = "booked")]
    owners: HashMap<u8, u8>,
}

impl StateMachine for Seats {
    type Command = ();
    type Reply = ();

    /// Two owners swap their seats, so the encoding keeps its bytes, in another order.
    fn apply(&mut self, (): (), _: &Context) {
        self.owners.extend([(0, 1), (1, 0)]);
    }
}

fn seats() -> Seats {
    Seats { owners: (0..100).zip(0..100).collect() }
}

async fn restored(backup: Vec<u8>) -> Machine<Seats, Counting> {
    let mut store = Machine::new(Seats::default());
    let mut backup = Snapshot::new(5, backup.len() as u64, Cursor::new(backup));
    store.restore_from(&mut backup).await.unwrap();
    store
}

/// A snapshot, and whether it was decoded as a check.
async fn snapshot(store: &impl Store) -> (Vec<u8>, bool) {
    DECODED.set(0);
    (store.snapshot().await.unwrap(), DECODED.get() > 0)
}

#[simulated]
async fn the_snapshot_after_a_restore_is_not_decoded_again() {
    let backup = MessagePack::encode(&seats()).unwrap();
    let store = restored(backup.clone()).await;
    assert_eq!(snapshot(&store).await, (backup, false));
    assert!(snapshot(&store).await.1, "the bytes of the backup are freed");
}

#[simulated]
async fn the_snapshot_after_a_restore_has_the_later_commands() {
    let mut store = restored(MessagePack::encode(&seats()).unwrap()).await;
    let command = Command::new(&[0xc0], Context::new(6, SystemTime::UNIX_EPOCH));
    store.apply_commands(&[command]).await.remove(0).unwrap();

    let (bytes, is_checked) = snapshot(&store).await;
    assert_eq!((MessagePack::decode::<Seats>(&bytes).unwrap().owners[&0], is_checked), (1, true));
}

#[simulated]
async fn the_snapshot_after_a_restore_has_the_current_names() {
    let old = HashMap::from([("booked", seats().owners)]);
    let (bytes, is_checked) = snapshot(&restored(MessagePack::encode(&old).unwrap()).await).await;
    assert!(is_checked && bytes.starts_with(b"\x81\xa6owners"));
    assert_eq!(MessagePack::decode(&bytes), Ok(seats()));
}
