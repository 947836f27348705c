//! Tokens and seeds, and the replies, digests and snapshots of the Stores that the library provides.

use std::io::{Cursor as Reader, Write as _};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use raftline::typed::{Codec, Machine, MessagePack};
use raftline::{
    Command, Context, Cursor, DigestView, Incarnation, Snapshot, Store, Token, redb, sqlite,
};

use super::super::books::{Ledger, Order, Sql, Tables, key};
use super::Pins;

/// Gives an entry the protocol version of the release.
type Adjust = fn(Context) -> Context;

pub(crate) async fn snapshot(store: &dyn Store) -> Vec<u8> {
    let mut bytes = Vec::new();
    store.capture().await.unwrap().write_to(&mut bytes).unwrap();
    bytes
}

pub(crate) async fn digest(store: &dyn Store) -> u64 {
    store.digest().await.unwrap().unwrap().compute().unwrap()
}

/// The index and the digests of each entry of the last batch. Only `Debug` shows them.
pub(crate) fn reply_digests(store: &dyn Store) -> String {
    let text = format!("{:?}", store.internals().unwrap().reply_digests());
    let numbers = text.split(|c: char| !c.is_ascii_digit()).filter(|number| !number.is_empty());
    numbers.collect::<Vec<_>>().join(" ")
}

pub(crate) fn context(index: u64, term: u64) -> Context {
    let mut context = Context::new(index, UNIX_EPOCH + Duration::from_millis(1_000_000_000_250));
    context.term = term;
    context
}

/// The bytes that a handle proposes for an order with an address.
pub(crate) fn in_format_2(order: &Order) -> Vec<u8> {
    let both = MessagePack::encode(order).unwrap();
    both[both.windows(2).position(|mark| mark == [0xc1, 2]).unwrap_or(0)..].to_vec()
}

fn pin_tokens(pins: &mut Pins) {
    for (index, term) in [(2, 7), (1 << 40, 1 << 30), (u64::MAX, u64::MAX)] {
        let (name, context) = (format!("index {index} of term {term}"), context(index, term));
        let (token, cursor) = (context.token(), Cursor::from(index));
        pins.add(format!("{name}: seed"), context.seed());
        pins.add(format!("{name}: token"), token);
        pins.add_bytes(format!("{name}: bytes of the token"), &token.to_bytes());
        pins.add_bytes(format!("{name}: encoded token"), &MessagePack::encode(&token).unwrap());
        assert_eq!(Token::from_bytes(token.to_bytes()), token);
        pins.add(format!("{name}: cursor"), cursor);
        pins.add_bytes(format!("{name}: bytes of the cursor"), &cursor.to_bytes());
        assert_eq!(cursor.to_string().parse::<Cursor>().unwrap(), cursor);
    }
}

/// Applies commands with short, long and repeated keys, a timer and a refusal. `other` is empty, and
/// restores the result.
async fn pin_store(
    pins: &mut Pins,
    (name, adjust): (&str, Adjust),
    store: &mut dyn Store,
    other: &mut dyn Store,
) {
    store.belongs_to(Incarnation::from_u128(1)).await.unwrap();
    pins.add(format!("{name}: digest when empty"), digest(store).await);
    let orders = [3, 4, 5, 6, 4].map(|n| (key(n), Order::write(n)));
    for (index, (key, order)) in (1..).zip(orders.into_iter().chain([(key(7), Order::Refuse)])) {
        let data = in_format_2(&order);
        let command = Command::new(&data, adjust(context(index, 3))).with_key(key.as_bytes());
        let reply = store.apply_commands(&[command]).await.remove(0);
        let reply = reply.map(|bytes| MessagePack::decode::<String>(&bytes).unwrap());
        pins.add(format!("{name}: reply {index}"), reply.as_deref().unwrap_or("refused"));
        pins.add(format!("{name}: digest of reply {index}"), reply_digests(store));
    }
    let (bytes, state) = (snapshot(store).await, digest(store).await);
    pins.add(format!("{name}: digest"), state);
    pins.add_bytes(format!("{name}: snapshot"), &bytes);

    other.belongs_to(Incarnation::from_u128(2)).await.unwrap();
    let mut body = Snapshot::new(6, bytes.len() as u64, Reader::new(bytes)).of_replica();
    other.restore_from(&mut body).await.unwrap();
    assert_eq!(digest(other).await, state, "{name}");
}

/// The databases are created in `dir`. `downgrade` gives a new SQLite file the format of the release.
pub(crate) async fn pins(dir: &Path, adjust: Adjust, downgrade: fn(&Path)) -> Pins {
    let mut pins = Pins::default();
    pin_tokens(&mut pins);
    let view = DigestView::new(|hasher| {
        hasher.write_all(b"ordered")?;
        hasher.unordered(&[b"key", b"", b"value"])?;
        hasher.unordered(&[b"other"])?;
        hasher.serialize(&("serialized", 1_u8))
    });
    pins.add("StateHasher", view.compute().unwrap());

    let typed = || Machine::<_>::new(Ledger::default());
    pin_store(&mut pins, ("typed", adjust), &mut typed(), &mut typed()).await;

    let sqlite = |name| {
        drop(sqlite::open_migrated(dir.join(name), Sql::<2>).unwrap());
        downgrade(&dir.join(name).join("state.db"));
        sqlite::open(dir.join(name), Sql::<2>).unwrap()
    };
    let mut store = sqlite("a");
    pin_store(&mut pins, ("sqlite", adjust), &mut store, &mut sqlite("b")).await;
    pins.add("sqlite: schema", Store::internals(&store).unwrap().schema());

    let redb = |name| redb::open(dir.join(name), Tables).unwrap();
    let mut store = redb("c");
    pin_store(&mut pins, ("redb", adjust), &mut store, &mut redb("d")).await;
    pins.add("redb: schema", Store::internals(&store).unwrap().schema());
    pins
}
