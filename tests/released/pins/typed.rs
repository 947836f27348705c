//! The bytes and the digests of values in the default codec.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CString;
use std::fmt::Debug;
use std::net::{IpAddr, SocketAddr};
use std::time::UNIX_EPOCH;

use raftline::typed::{Codec, Machine, MessagePack};
use raftline::{Command, Context, StateMachine, Store};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize, Serializer};

use super::Pins;
use super::stores::{digest, reply_digests, snapshot};

macro_rules! types {
    ($($item:item)*) => { $(#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)] $item)* };
}

types! {
    /// Every kind of serde's data model that the hash of a schema can trace.
    struct Kinds {
        flags: (bool, bool),
        signed: (i8, i16, i32, i64),
        unsigned: (u8, u16, u32, u64),
        wide: Vec<(i128, u128)>,
        floats: (f32, f64, f64),
        letter: char,
        texts: Vec<String>,
        options: (Option<u8>, Option<u8>),
        absent: Option<u8>,
        zero: u8,
        unit: (),
        unit_struct: Unit,
        newtype: Newtype,
        pair: Pair,
        array: [u8; 3],
        numbers: Vec<u8>,
        set: BTreeSet<i16>,
        map: BTreeMap<(u8, String), Option<Box<Newtype>>>,
        variants: Vec<Variant>,
    }
    struct Unit;
    struct Newtype(u128);
    struct Pair(i128, String);
    enum Variant { Unit, Newtype(u128), Tuple(u8, i128), Struct { wide: u128, text: String } }

    /// Values whose encoding needs a decision of the codec.
    enum Form {
        Bytes(CString),
        Wide(BTreeMap<u128, i128>),
        Addresses(IpAddr, IpAddr, SocketAddr),
        UnknownList(#[serde(serialize_with = "unknown_list")] Vec<Vec<u128>>),
        UnknownMap(#[serde(serialize_with = "unknown_map")] BTreeMap<String, IpAddr>),
        Tag(Tagged),
        Content(Adjacent),
        Flatten(Flat),
        Untagged(Untagged),
    }
    #[serde(tag = "type")] enum Tagged { Number { value: u64 }, Addr { value: IpAddr } }
    #[serde(tag = "type", content = "value")] enum Adjacent { Addr(IpAddr) }
    struct Flat { wide: u128, #[serde(flatten)] rest: Rest }
    struct Rest { addr: Option<IpAddr>, port: u16 }
    #[serde(untagged)] enum Untagged { Addr(IpAddr), Number(i64) }

    /// Its state and its reply are its last command.
    struct Echo<T>(T);
}

/// A filter hides the length from serde.
fn unknown_list<S: Serializer>(list: &[Vec<u128>], to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(list.iter().filter(|_| true))
}

fn unknown_map<S: Serializer>(map: &BTreeMap<String, IpAddr>, to: S) -> Result<S::Ok, S::Error> {
    to.collect_map(map.iter().filter(|_| true))
}

trait Value: Clone + Debug + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static {}

impl Value for Kinds {}
impl Value for Form {}

impl<T: Value> StateMachine for Echo<T> {
    type Command = T;
    type Reply = T;

    fn apply(&mut self, command: T, _: &Context) -> T {
        self.0 = command.clone();
        command
    }
}

fn kinds() -> Kinds {
    let (low, high) = (i128::from(i64::MIN), u128::from(u64::MAX));
    Kinds {
        flags: (true, false),
        signed: (-33, -129, i32::MIN, i64::MIN),
        unsigned: (128, 256, 1 << 16, u64::MAX),
        wide: vec![(-1, 1), (low, high), (low - 1, high + 1), (1 << 63, 0), (i128::MIN, u128::MAX)],
        floats: (0.1, -0.1, 2.0),
        letter: 'é',
        texts: vec![String::new(), "hôte".to_owned(), "more than the 31 bytes of a fixstr".into()],
        options: (None, Some(0)),
        absent: None,
        zero: 0,
        unit: (),
        unit_struct: Unit,
        newtype: Newtype(2),
        pair: Pair(-3, "pair".to_owned()),
        array: [3, 2, 0xc1],
        numbers: (120..137).collect(),
        set: [-1, 300].into(),
        map: [((1, "a".into()), Some(Box::new(Newtype(4)))), ((2, "b".into()), None)].into(),
        variants: vec![
            Variant::Unit,
            Variant::Newtype(5),
            Variant::Tuple(6, -7),
            Variant::Struct { wide: 8, text: "nine".to_owned() },
        ],
    }
}

fn forms() -> Vec<(&'static str, Form)> {
    let (four, six) =
        (IpAddr::from([10, 0, 0, 1]), IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, 1]));
    let flat = |addr| Form::Flatten(Flat { wide: 7, rest: Rest { addr, port: 80 } });
    vec![
        ("bytes", Form::Bytes(c"\xc1\x02bytes".to_owned())),
        ("wide keys", Form::Wide([(1, i128::MAX), (u128::MAX, -1)].into())),
        ("addresses", Form::Addresses(four, six, (six, 80).into())),
        ("unknown length, empty", Form::UnknownList(Vec::new())),
        ("unknown length, list", Form::UnknownList(vec![vec![1, u128::MAX], Vec::new()])),
        ("unknown length, 17 items", Form::UnknownList((0..17).map(|n| vec![n]).collect())),
        ("unknown length, map", Form::UnknownMap([("a".into(), four), ("b".into(), six)].into())),
        ("tag", Form::Tag(Tagged::Number { value: 1 })),
        ("tag, address", Form::Tag(Tagged::Addr { value: four })),
        ("content, address", Form::Content(Adjacent::Addr(six))),
        ("flatten", flat(None)),
        ("flatten, address", flat(Some(six))),
        ("untagged", Form::Untagged(Untagged::Number(-1))),
        ("untagged, address", Form::Untagged(Untagged::Addr(four))),
    ]
}

/// Pins what a node makes of a value, and checks that it reads those bytes back.
async fn pin<T: Value>(pins: &mut Pins, name: &str, value: T) -> Box<dyn Store> {
    let bare = MessagePack::encode(&value).unwrap();
    assert_eq!(MessagePack::decode::<T>(&bare).unwrap(), value, "{name}");
    pins.add_bytes(format!("{name}: MessagePack::encode"), &bare);
    let mut store: Box<dyn Store> = Box::new(Machine::<_>::new(Echo(value)));
    pin_store(pins, name, &mut *store).await;
    store
}

async fn pin_store(pins: &mut Pins, name: &str, store: &mut dyn Store) {
    let (bytes, before) = (snapshot(store).await, digest(store).await);
    pins.add_bytes(format!("{name}: snapshot"), &bytes);
    pins.add(format!("{name}: digest of the state"), before);

    store.restore(&bytes).await.unwrap();
    assert_eq!((&snapshot(store).await, digest(store).await), (&bytes, before), "{name}");

    // A command has the format of an equal state.
    let command = Command::new(&bytes, Context::new(1, UNIX_EPOCH).with_protocol(8));
    let reply = store.apply_commands(&[command]).await.remove(0).unwrap();
    assert_eq!(reply, bytes, "{name}");
    pins.add(format!("{name}: digest of the reply"), reply_digests(store));
}

pub(crate) async fn pins() -> Pins {
    let mut pins = Pins::default();
    let store = pin(&mut pins, "every kind", kinds()).await;
    pins.add("every kind: schema", store.internals().unwrap().schema());
    for (name, form) in forms() {
        pin(&mut pins, name, form).await;
    }
    pins
}
