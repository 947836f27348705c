//! Which values have equal digests.

mod bytes;
mod machine;
mod partial;

use std::cell::Cell;
use std::collections::{BTreeMap, BinaryHeap, HashMap, HashSet, LinkedList, VecDeque};
use std::io;

use serde::de::DeserializeOwned;
use serde::ser::{SerializeMap, SerializeStruct};
use serde::{Deserialize, Serializer};
use serde_json::{Value, json};

use super::*;
use crate::base::protocol::NEWEST;
use crate::state::typed::codec::encode_reply;
use crate::state::typed::{Codec, MessagePack};
use crate::types::digest::{StateDigest, StateFormat};

fn state<T: Serialize>(value: T) -> StateDigest {
    state_digest(&value, StateFormat::Bare, &|_| Ok(())).unwrap()
}

fn reply<T: Serialize + DeserializeOwned>(value: T) -> u64 {
    let digest = encode_reply::<T, MessagePack>(&value, NEWEST).1;
    assert_eq!(digest, encode_reply::<T, Json>(&value, NEWEST).1, "the codec must not matter");
    digest
}

struct Json;

impl Codec for Json {
    fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, String> {
        serde_json::to_vec(value).map_err(|e| e.to_string())
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
        serde_json::from_slice(bytes).map_err(|e| e.to_string())
    }
}

macro_rules! types {
    ($($item:item)*) => { $(#[derive(Clone, Serialize, Deserialize)] $item)* };
}

mod bare;

types! {
    struct Field<T> { value: T }
    struct Newtype<T>(T);
    enum Variant<T> { Newtype(T), Tuple(u8, T), Struct { value: T } }
    #[serde(tag = "type")] enum Tagged<T> { One { value: T } }
    #[serde(untagged)] enum Untagged<T> { One(T) }
    struct Flat<T> { #[serde(flatten)] rest: T }
    struct Beside<T> { value: T, #[serde(flatten)] rest: HashMap<String, u8> }
    struct Skipping { #[serde(skip)] _cache: u8, kept: u8 }
    enum Deep<T> { End(T), Next(Box<Deep<T>>) }
}

fn deep<T>(levels: usize, end: T) -> Deep<T> {
    (0..levels).fold(Deep::End(end), |inner, _| Deep::Next(Box::new(inner)))
}

fn beside<T>(value: T) -> Beside<T> {
    Beside { value, rest: HashMap::new() }
}

/// The digests of states that hold `value` in each kind of place.
fn placed<T: Serialize + Clone>(value: T) -> Vec<StateDigest> {
    let v = || value.clone();
    vec![
        state(v()),
        state(Field { value: v() }),
        state(Newtype(Some((1, [v()])))),
        state([Variant::Newtype(v())]),
        state(Variant::Tuple(1, v())),
        state(vec![Variant::Struct { value: v() }]),
        state(Field { value: Box::new(v()) }),
        state(Field { value: Box::new(Field { value: v() }) }),
        state(HashMap::from([(1, v())])),
        state(BTreeMap::from([(1, Field { value: v() })])),
        state(deep(40, v())),
        state(beside(v())),
        state(vec![Box::new(beside(v()))]),
        state(Flat { rest: Field { value: v() } }),
    ]
}

/// Whether `a` and `b` have different digests, which must not depend on their place.
#[track_caller]
fn differ<T: Serialize + Clone>(a: T, b: T) -> bool {
    // The tag makes each digest partial, so this place is not among the others.
    let all = |value: T| placed(value.clone()).into_iter().chain([state(Tagged::One { value })]);
    let places: Vec<_> = all(a).zip(all(b)).map(|(a, b)| a.value != b.value).collect();
    assert!(places.iter().all(|differs| *differs == places[0]), "{places:?}");
    places[0]
}

#[test]
fn the_order_of_stored_lists_and_texts_is_a_difference() {
    assert!(differ(vec![1, 2], vec![2, 1]));
    assert!(differ(vec![vec![1, 2]], vec![vec![2, 1]]));
    assert!(differ(VecDeque::from([1, 2]), [2, 1].into()));
    assert!(differ(LinkedList::from([1, 2]), [2, 1].into()));
    assert!(differ(Box::<[u8]>::from([1, 2]), [2, 1].into()));
    assert!(differ([1, 2], [2, 1]));
    assert!(differ("ab".to_owned(), "ba".to_owned()));
    assert!(differ(Box::<str>::from("ab"), "ba".into()));
    assert!(differ(HashSet::from(["ab".to_owned()]), ["ba".to_owned()].into()));
}

#[test]
fn the_order_of_texts_and_arrays_in_json_is_a_difference() {
    let places: [fn(Value) -> Value; 4] = [
        |value| value,
        |value| json!([value]),
        |value| json!({ "key": value }),
        |value| json!({ "a": [{ "b": { "c": value } }], "d": null }),
    ];
    for place in places {
        assert!(differ(place(json!("19")), place(json!("91"))));
        assert!(differ(place(json!([1, 9])), place(json!([9, 1]))));
        assert!(differ(place(json!({ "19": 0 })), place(json!({ "91": 0 }))));
        // These iterate in different orders if serde_json has the feature `preserve_order`.
        assert!(!differ(place(json!({ "a": 1, "b": 2 })), place(json!({ "b": 2, "a": 1 }))));
    }
    let object = |text| serde_json::Map::from_iter([("key".to_owned(), json!(text))]);
    assert!(differ(object("19"), object("91")));
}

#[test]
fn the_order_beside_a_flattened_map_is_a_difference() {
    let rest = || set().into_iter().map(|n| (n.to_string(), 1)).collect();
    let with = |value: [u8; 2]| Beside { value: value.to_vec(), rest: rest() };
    assert!(differ(with([1, 9]), with([9, 1])));
    assert!(!differ(with([1, 9]), with([1, 9])));
}

#[test]
fn other_content_is_a_difference() {
    assert!(differ(HashMap::from([(1, 2), (3, 4)]), [(1, 4), (3, 2)].into()));
    assert!(differ(HashMap::from([(1, 2)]), [(2, 1)].into()));
    assert!(differ(HashSet::from([1, 4]), [2, 3].into()));
    assert!(differ(BinaryHeap::from([1, 1, 2]), [2].into()));
    assert!(differ(vec![0], vec![0, 0]));
    assert!(differ(vec![vec![1], vec![]], vec![vec![], vec![1]]));
    assert!(differ(None, Some(0)));
    assert!(differ(Some(None::<u8>), None));
    assert!(differ(Ok::<u8, u8>(1), Err(1)));
    assert!(differ(1_u128 << 64, 1));
    assert!(differ(f64::NAN, f64::INFINITY));
    assert!(differ(Flat { rest: Field { value: "a" } }, Flat { rest: Field { value: "b" } }));
}

fn set() -> HashSet<u32> {
    (0..50).collect()
}

fn list(set: &HashSet<u32>) -> Vec<u32> {
    set.iter().copied().collect()
}

#[test]
fn the_layout_of_equal_values_is_no_difference() {
    let map = || set().into_iter().map(|n| (n.to_string(), set())).collect::<HashMap<_, _>>();
    assert!(!differ(map(), map()));
    assert!(!differ(Flat { rest: map() }, Flat { rest: map() }));
    assert!(!differ(Untagged::One(set()), Untagged::One(set())));
    assert!(!differ(BinaryHeap::from([1, 2, 3]), [3, 1, 2].into()));
    let mut wrapped = VecDeque::from([2, 3]);
    wrapped.push_front(1);
    assert!(!differ(wrapped, [1, 2, 3].into()));
    assert!(!differ(Skipping { _cache: 1, kept: 1 }, Skipping { _cache: 2, kept: 1 }));
    assert!(!differ((f64::NAN, f32::NAN, 0.0), (-f64::NAN, f32::from_bits(0x7fc0_0001), -0.0)));
}

/// Serializes a set in one of several ways that all follow its iteration order.
#[derive(Clone)]
struct Built(usize, HashSet<u32>);

impl Built {
    const WAYS: usize = 21;
}

impl Serialize for Built {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let items = list(&self.1);
        let text = format!("{items:?}");
        match self.0 {
            0 => items.serialize(out),
            1 => Field { value: items }.serialize(out),
            2 => Newtype(Box::new(Field { value: vec![items] })).serialize(out),
            3 => out.collect_seq([&items]),
            4 => BTreeMap::from([(1, Field { value: items })]).serialize(out),
            5 => out.serialize_some(&items),
            6 => out.serialize_str(&text),
            7 => out.serialize_bytes(text.as_bytes()),
            8 => {
                let mut fields = out.serialize_struct("Built", 4)?;
                fields.serialize_field("list", &items)?;
                fields.serialize_field("slice", items.as_slice())?;
                fields.serialize_field("string", &text)?;
                fields.serialize_field("str", text.as_str())?;
                fields.end()
            }
            9 => {
                let mut map = out.serialize_map(None)?;
                BTreeMap::from([(1, items)])
                    .iter()
                    .try_for_each(|(k, v)| map.serialize_entry(k, v))?;
                map.end()
            }
            10 => json!({ "list": items, "text": text }).serialize(out),
            11 => json!(text).serialize(out),
            12 => Field { value: json!([{ "list": items }]) }.serialize(out),
            13 => out.serialize_some(&Box::new(json!(items))),
            14 => beside((items, text)).serialize(out),
            15 => Flat { rest: Field { value: items } }.serialize(out),
            16 => Flat { rest: BTreeMap::from([(text, items)]) }.serialize(out),
            17 => Flat { rest: json!({ "list": items }) }.serialize(out),
            18 => {
                let mut map = out.serialize_map(None)?;
                map.serialize_entry("list", &items)?;
                map.serialize_entry("slice", items.as_slice())?;
                map.serialize_entry(text.as_str(), text.as_str())?;
                map.end()
            }
            19 => {
                let mut map = out.serialize_map(Some(1))?;
                map.serialize_entry("list", &*Box::new(items))?;
                map.end()
            }
            _ => out.collect_seq(self),
        }
    }
}

impl IntoIterator for &Built {
    type Item = Vec<u32>;
    type IntoIter = std::iter::Once<Vec<u32>>;

    fn into_iter(self) -> Self::IntoIter {
        std::iter::once(list(&self.1))
    }
}

#[derive(Clone, Serialize)]
#[serde(into = "Field<Vec<u32>>")]
struct Converted(HashSet<u32>);

impl From<Converted> for Field<Vec<u32>> {
    fn from(converted: Converted) -> Self {
        Self { value: list(&converted.0) }
    }
}

#[derive(Clone, Serialize)]
struct With(#[serde(serialize_with = "as_list")] HashSet<u32>);

#[derive(Clone, Serialize)]
struct WithBeside {
    #[serde(serialize_with = "as_list")]
    set: HashSet<u32>,
    #[serde(flatten)]
    rest: Converted,
}

fn as_list<S: Serializer>(set: &HashSet<u32>, out: S) -> Result<S::Ok, S::Error> {
    list(set).serialize(out)
}

#[test]
fn the_order_of_what_is_built_while_serializing_is_no_difference() {
    for way in 0..Built::WAYS {
        assert!(!differ(Built(way, set()), Built(way, set())), "{way}");
        assert!(differ(Built(way, set()), Built(way, (1..51).collect())), "{way}");
    }
    assert!(!differ(Converted(set()), Converted(set())));
    assert!(!differ(With(set()), With(set())));
    let with_beside = || WithBeside { set: set(), rest: Converted(set()) };
    assert!(!differ(with_beside(), with_beside()));
}

#[test]
fn a_deep_state_is_hashed_on_a_small_stack() {
    let built = [set(), set()].map(|set| deep(3000, (Converted(set), vec![1, 2])));
    let reversed = deep(3000, (Converted(set()), vec![2, 1]));
    let digests = || [&built[0], &built[1], &reversed].map(state);
    let small = std::thread::Builder::new().stack_size(256 << 10);
    let [a, b, c] = std::thread::scope(|s| small.spawn_scoped(s, digests).unwrap().join().unwrap());
    assert!(a == b && a != c);
}

#[test]
fn a_blank_field_is_the_same_as_none() {
    #[derive(Default, Serialize, Deserialize)]
    #[serde(rename = "Field")]
    struct Next {
        count: u64,
        value: u8,
        #[serde(skip_serializing_if = "Option::is_none")]
        note: Option<u8>,
        name: String,
        list: Vec<u8>,
    }
    let next = |count| Next { value: 1, count, ..Next::default() };
    assert_eq!(state(next(0)), state(Field { value: 1_u8 }));
    assert_eq!(reply(next(0)), reply(Field { value: 1_u8 }));
    assert_ne!(state(next(1)), state(next(0)));
}

#[test]
fn a_reply_counts_without_the_order_of_its_sequences() {
    assert_eq!(reply(list(&set())), reply(list(&set())));
    assert_eq!(reply(Field { value: vec![vec![1, 2]] }), reply(Field { value: vec![vec![2, 1]] }));
    assert_ne!(reply(vec![1, 4]), reply(vec![2, 3]));
    assert_ne!(reply((1, 2)), reply((2, 1)));
    assert_ne!(reply("ab".to_owned()), reply("ba".to_owned()));
    // MessagePack cannot encode the first of these, and JSON cannot encode such keys.
    assert_ne!(reply((Some(None::<u8>), 1)), reply((Some(None::<u8>), 2)));
    assert_ne!(reply(HashMap::from([((1, 1), 1)])), reply(HashMap::from([((1, 1), 2)])));
}

/// Replicas on other machines, and of other releases with this format, must compute these values.
#[test]
fn digests_are_the_same_everywhere() {
    let value = || {
        let numbers = (-1_i8, 7_usize, u128::MAX, 0.1_f32, 'é', true);
        let texts = vec!["more than eight bytes".to_owned(), String::new()];
        Field { value: (numbers, BTreeMap::from([(1, texts)]), Variant::Tuple(0, Some(1))) }
    };
    let digests = (state(value()).value, reply(value()));
    assert_eq!(digests, (0x2992_113f_2f4d_35ee, 0x4c09_a819_fede_8239));

    // Those of protocol version 8.
    fn named(value: impl Serialize) -> u64 {
        state_digest(&value, StateFormat::Blocks, &|_| Ok(())).unwrap().value
    }
    let digests = (named(value()), encode_reply::<_, MessagePack>(&value(), 8).1);
    assert_eq!(digests, (0xd4f5_9f0c_67f3_7b38, 0x8e64_3688_5f1b_c2ce));
    assert_eq!(named(beside(json!({ "key": ["text", true] }))), 0x0987_e540_b929_9d37);
}

#[test]
fn the_walk_is_paced_and_can_be_cancelled() {
    let (value, paced) = (vec!["x".repeat(1000); 1000], Cell::new(0));
    let count = |bytes| {
        paced.set(paced.get() + bytes);
        Ok(())
    };
    state_digest(&value, StateFormat::Blocks, &count).unwrap();
    assert!((900_000..1_100_000).contains(&paced.get()), "{paced:?}");
    let view = DigestView::new(move |hasher| hasher.serialize(&value));
    assert!(
        view.compute_paced(StateFormat::Blocks, &|_| Err(io::Error::other("cancelled"))).is_err()
    );
}
