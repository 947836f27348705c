//! The pins of what protocol version 4 added. As in `pins`, the inputs must not change.

use std::path::Path;

use raftline::typed::{Codec, Machine, MessagePack};
use raftline::{Command, Incarnation, Store, sqlite};

use super::archives::{Generated, Packed, bytes};
use super::pins::Pins;
use super::pins::stores::{context, digest, reply_digests, snapshot};

async fn pin_store(pins: &mut Pins, name: &str, store: &mut dyn Store) {
    store.belongs_to(Incarnation::from_u128(1)).await.unwrap();
    for index in 1..=3 {
        let data = MessagePack::encode(&bytes(index as usize)).unwrap();
        let command = Command::new(&data, context(index, 3).with_group(9).with_protocol(4));
        let reply = store.apply_commands(&[command]).await.remove(0).unwrap();
        pins.add(format!("{name}: reply {index}"), MessagePack::decode::<String>(&reply).unwrap());
        pins.add(format!("{name}: digest of reply {index}"), reply_digests(store));
    }
    pins.add(format!("{name}: digest"), digest(store).await);
    pins.add_bytes(format!("{name}: snapshot"), &snapshot(store).await);
}

/// The database is created in `dir`.
pub(crate) async fn pins(dir: &Path) -> Pins {
    let mut pins = Pins::default();
    for group in [1, 1 << 20] {
        let context = context(1 << 40, 7).with_group(group).with_protocol(4);
        pins.add(format!("group {group}: seed"), context.seed());
        pins.add(format!("group {group}: token"), context.token());
        pins.add_bytes(format!("group {group}: bytes of the token"), &context.token().to_bytes());
    }
    pin_store(&mut pins, "packed", &mut Machine::<_>::new(Packed::default())).await;
    let mut store = sqlite::open_migrated(dir.join("generated"), Generated).unwrap();
    pin_store(&mut pins, "generated", &mut store).await;
    pins
}
