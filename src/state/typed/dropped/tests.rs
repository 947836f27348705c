use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::state::typed::codec::decode_noting;
use crate::state::typed::depth::MAX_STATE_DEPTH;
use crate::state::typed::{Codec, Machine, MessagePack, StateMachine};
use crate::store::digest::Internals;
use crate::store::{Context, Store};

macro_rules! types {
    ($($item:item)*) => { $(#[derive(Debug, Default, Serialize, Deserialize)] $item)* };
}

types! {
    #[serde(default)]
    struct State {
        locks: BTreeMap<String, Option<Lock>>,
        events: Vec<Event>,
        #[serde(alias = "former")]
        aliased: u8,
        #[serde(skip_serializing)]
        retired: IgnoredAny,
        #[serde(skip)]
        _cache: u8,
        tagged: Tagged,
    }
    struct Lock { #[serde(default)] holder: String }
    enum Event { #[default] Tick, Taken { at: u8 }, Held(Lock), Pair(u8, Lock) }
    /// serde writes the tag, and ignores it when it reads.
    #[serde(tag = "type")]
    struct Tagged {}
    struct Chain { next: Option<Box<Chain>> }
}

impl StateMachine for State {
    type Command = ();
    type Reply = ();

    fn apply(&mut self, (): (), _: &Context) {}
}

#[tokio::test]
async fn a_restore_names_the_fields_that_it_drops() {
    let many: BTreeMap<_, _> = (0..100).map(|n| (format!("f{n:02}"), 0)).collect();
    let eight = (0..8).map(|n| format!("State.f{n:02}")).collect::<Vec<_>>().join(", ");
    let lock = json!({"owner": "alice"});
    let cases: [(Value, Option<String>); 10] = [
        (json!({"leases": {"secret": {"a": 1}}}), Some("State.leases".into())),
        (json!({"locks": {"a": {"holder": "bob"}}, "former": 1, "retired": [1]}), None),
        (json!({"locks": {"a": lock, "b": lock}}), Some("Lock.owner".into())),
        (json!({"events": [{"Held": lock}]}), Some("Lock.owner".into())),
        (json!({"events": [{"Pair": [1, lock]}]}), Some("Lock.owner".into())),
        (json!({"events": ["Tick", {"Taken": {"at": 1, "by": 2}}]}), Some("Taken.by".into())),
        (json!({"_cache": 1, "tagged": {"type": "Tagged"}}), Some("State._cache".into())),
        (json!({"tagged": {"type": "Tagged"}}), None),
        (json!(many), Some(format!("{eight} and more"))),
        (json!({format!("\n;{}", "é".repeat(99)): 1}), Some(format!("State.??{}", "é".repeat(38)))),
    ];
    let mut store: Machine<State> = Machine::new(State::default());
    for (snapshot, dropped) in cases {
        store.restore(&MessagePack::encode(&snapshot).unwrap()).await.unwrap();
        assert_eq!(store.dropped_fields(), dropped, "{snapshot}");
    }
}

fn noted<T: DeserializeOwned>(bytes: &[u8]) -> (T, String) {
    let (value, fields) = decode_noting::<T, MessagePack>(bytes).unwrap();
    (value, fields.to_string())
}

#[test]
fn noting_does_not_change_a_value() {
    type All = (u128, i128, f32, char, IpAddr, BTreeMap<(u8, u8), ()>, Result<(), i8>, Value);
    let ip = [10, 0, 0, 1].into();
    let value: All =
        (u128::MAX, -1, 0.5, 'é', ip, [((1, 2), ())].into(), Err(-1), json!({"a": [1, null]}));
    assert_eq!(noted(&MessagePack::encode(&value).unwrap()), (value, String::new()));
}

#[test]
fn the_deepest_state_is_decoded_on_a_small_stack() {
    let bytes = [b"\x81\xa4next".repeat(MAX_STATE_DEPTH - 1), b"\x81\xa3old\x01".to_vec()].concat();
    let small = std::thread::Builder::new().stack_size(256 << 10);
    let (mut chain, fields) = small.spawn(move || noted::<Chain>(&bytes)).unwrap().join().unwrap();
    assert_eq!(fields, "Chain.old");
    while let Some(next) = chain.next {
        chain = *next;
    }
}
