use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Debug;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use serde::Deserialize;

use super::*;
use crate::base::protocol::NEWEST;

macro_rules! types {
    ($($item:item)*) => { $(#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)] $item)* };
}

mod options;
mod paths;

types! {
    #[serde(tag = "type")] enum Tagged<T> { One { value: T } }
    struct Field<T> { value: T }
    struct Flat<T> { #[serde(flatten)] field: Field<T> }
    #[serde(untagged)] enum Either<A, B> { A(A), B(B) }
    struct Sparse { #[serde(skip_serializing_if = "Vec::is_empty")] list: Vec<u8> }
    enum Filter { All, Not(Box<Filter>) }
    struct Unit;
    struct Wrapped(Option<u8>);
    enum Patch { Set { name: Option<Option<u8>> } }
}

const IP: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);

/// The first protocol version that has the format of these bytes, or 0 for format 1.
fn version_of(bytes: &[u8]) -> u32 {
    let (counts, body) = nils::split(bytes);
    match (counts.is_empty(), body.starts_with(&READABLE_PREFIX)) {
        (false, _) => 5,
        (true, true) => 3,
        (true, false) => 0,
    }
}

/// The first protocol version that has the format of the value, after a check that it comes back
/// through the node and the bare codec.
fn carried<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T) -> u32 {
    let checked = encode_checked::<T, MessagePack>(&value).unwrap();
    let version = version_of(&checked.bytes);
    for bytes in [checked.bytes, MessagePack::encode(&value).unwrap()] {
        assert_eq!(MessagePack::decode::<T>(&bytes).unwrap(), value);
    }
    version
}

fn refusal<T: Serialize + DeserializeOwned>(value: T) -> String {
    encode_checked::<T, MessagePack>(&value).map(drop).unwrap_err()
}

#[test]
fn types_with_a_text_form_come_back_under_tag_flatten_and_untagged() {
    assert_eq!(carried(Tagged::One { value: IpAddr::from(IP) }), 3);
    assert_eq!(carried(Tagged::One { value: SocketAddr::from((IP, 1)) }), 3);
    assert_eq!(carried(Flat { field: Field { value: IP } }), 3);
    assert_eq!(carried(Either::<IpAddr, String>::A(IP.into())), 3);
    assert_eq!(carried(Either::<Ipv4Addr, Vec<u8>>::A(IP)), 3);
}

#[test]
fn what_format_1_carries_keeps_that_format() {
    let value = (IpAddr::from(IP), Field { value: "text".to_owned() });
    let checked = encode_checked::<_, MessagePack>(&value).unwrap();
    assert_eq!(checked.bytes, rmp_serde::to_vec_named(&value).unwrap());
    let bytes = MessagePack::encode(&value).unwrap();
    assert_eq!(rmp_serde::from_slice(&bytes).ok().as_ref(), Some(&value));
    assert_eq!(carried(value), 0);
    assert_eq!(carried((1_u128, u128::MAX, -1_i128, i128::MIN)), 0);
    let hashed: HashMap<u8, HashSet<u8>> = (0..99).map(|n| (n, (0..n).collect())).collect();
    assert_eq!(carried(hashed), 0);
    assert_eq!(MessagePack::decode::<u128>(&rmp_serde::to_vec(&7_u128).unwrap()), Ok(7));
}

#[test]
fn a_value_that_would_not_come_back_is_refused() {
    assert!(refusal(Sparse { list: Vec::new() }).contains("missing field `list`"));
    assert!(refusal(Tagged::One { value: 1_u128 }).contains("u128 is not supported"));
    assert_eq!(refusal(Either::<f64, i64>::B(1)), CHANGED);
    assert_eq!(refusal(Either::<Field<f64>, Field<i64>>::B(Field { value: 0 })), CHANGED);
    assert_eq!(refusal(Either::<u128, String>::A(1 << 64)), CHANGED);
    assert_eq!(refusal(Either::<Field<u8>, Vec<u8>>::B(vec![1])), CHANGED);
    let bytes = MessagePack::encode(&Either::<u128, String>::A(1)).unwrap();
    assert!(MessagePack::decode::<Either<u128, String>>(&bytes).is_err());
}

fn judge<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T) {
    let back: T = rmp_serde::from_slice(&rmp_serde::to_vec_named(&value).unwrap()).unwrap();
    assert_eq!(Shape::of(&value, 9).unwrap().has_nil_in_some, back != value, "{value:?}");
}

#[test]
fn exactly_the_values_that_would_change_need_format_4() {
    judge(Some(()));
    judge(Some(Unit));
    judge(Some(Ok::<(), ()>(())));
    for name in [None, Some(None), Some(Some(1))] {
        judge(name);
        judge(name.map(Wrapped));
        judge(Some(vec![(1_u128, name)]));
        judge(BTreeMap::from([(1, Patch::Set { name })]));
    }
}

fn nested(depth: usize) -> Filter {
    (0..depth).fold(Filter::All, |inner, _| Filter::Not(Box::new(inner)))
}

fn nested_bytes(depth: usize) -> Vec<u8> {
    [b"\x81\xa3Not".repeat(depth), b"\xa3All".to_vec()].concat()
}

#[test]
fn nesting_is_limited_in_values_and_in_bytes_on_a_small_stack() {
    let checks = || {
        let bytes = encode_checked::<_, MessagePack>(&nested(MAX_DEPTH)).unwrap().bytes;
        assert_eq!(bytes, nested_bytes(MAX_DEPTH));
        assert_eq!(refusal(nested(MAX_DEPTH + 1)), depth::too_deep(MAX_DEPTH));
        for levels in [MAX_DEPTH + 1, 1_000_000] {
            let decoded = MessagePack::decode::<Filter>(&nested_bytes(levels));
            assert_eq!(decoded.map(drop), Err(depth::too_deep(MAX_DEPTH)));
        }
        assert!(decode_stored::<Filter, MessagePack>(&nested_bytes(2000)).is_ok());
        assert!(decode_stored::<Filter, MessagePack>(&nested_bytes(1_000_000)).is_err());
    };
    std::thread::Builder::new().stack_size(512 << 10).spawn(checks).unwrap().join().unwrap();
}

#[test]
fn the_depth_of_bytes_is_that_of_their_value() {
    // Each payload holds bytes that look like the head of an array.
    let texts = [15, 100, 30_000, 40_000].map(|n| "\u{91}".repeat(n));
    let numbers =
        (0x91_u8, 0x9191_u16, 0x9191_9191_u32, u64::MAX, u128::MAX, -111_i8, -28_271_i16, i32::MIN);
    let lists =
        [0, 20, 70_000].map(|n| (vec![0x91_u8; n], (0..n).zip(0..n).collect::<HashMap<_, _>>()));
    let value = (texts, numbers, (i64::MIN, 0.1_f32, 0.1_f64, true, ()), lists, nested(9));
    let bytes = MessagePack::encode(&value).unwrap();
    assert_eq!(depth::of_bytes(&bytes, MAX_DEPTH), Ok((10, &[][..])));
    assert_eq!(Shape::of(&value, MAX_DEPTH).unwrap().depth, 10);
}

/// Release 0.2 has applied only the first value, so a replay must not prefer the second.
#[test]
fn a_state_machine_reads_bytes_of_the_bare_codec_as_release_0_2_does() {
    let bytes = MessagePack::encode(&Either::<Ipv4Addr, Vec<u8>>::A(IP)).unwrap();
    let earlier: Either<Ipv4Addr, Vec<u8>> = rmp_serde::from_slice(&bytes).unwrap();
    assert_eq!(decode_stored::<_, MessagePack>(&bytes), Ok(earlier));
    let bytes = MessagePack::encode(&Tagged::One { value: IpAddr::from(IP) }).unwrap();
    assert!(decode_as::<Tagged<IpAddr>, MessagePack>(Subject::Message, &bytes).is_err());
}

#[test]
fn replies_and_deep_states_that_release_0_2_carried_still_pass() {
    let reply = encode_reply::<_, MessagePack>(&Either::<f64, i64>::B(1), NEWEST).0;
    assert_eq!(reply, Ok(vec![1]));
    let tagged = Tagged::One { value: IpAddr::from(IP) };
    let reply = encode_reply::<_, MessagePack>(&tagged, NEWEST).0.unwrap();
    assert_eq!(decode_stored::<_, MessagePack>(&reply), Ok(tagged));
    let state = Unchecked::new::<_, MessagePack>(Subject::State, &nested(2 * MAX_DEPTH)).unwrap();
    assert!(state.check::<Filter, MessagePack>().is_ok());
}

fn as_state<T: Serialize + DeserializeOwned>(value: &T) -> Result<Checked, String> {
    Unchecked::new::<T, MessagePack>(Subject::State, value)?.check::<T, MessagePack>()
}

fn as_command<T: Serialize + DeserializeOwned>(value: &T) -> Checked {
    let unchecked = Unchecked::new::<T, MessagePack>(Subject::Packable, value).unwrap();
    unchecked.check::<T, MessagePack>().unwrap()
}

#[test]
fn a_packed_value_unpacks_to_its_plain_bytes_and_has_the_same_digest() {
    for length in [0, 63, 64, 255, 256, 65_535, 65_536] {
        let list: Vec<u8> = (0..length).map(|n| (n * 167) as u8).collect();
        let value = (u128::MAX, vec![Some(list.clone()); 2], vec![300_u16; 70], [0xc1_u8, 3]);
        let Checked { bytes, is_packed, .. } = as_command(&value);
        assert_eq!(is_packed, length >= 64);
        assert_eq!(unpack(&bytes), is_packed.then(|| rmp_serde::to_vec_named(&value).unwrap()));
        // A decoder that does not know the suffix reads the value too.
        assert_eq!(rmp_serde::from_slice(&bytes).ok(), Some(value));
        assert_eq!(
            reply_digest(&list, Naming::Bare),
            reply_digest(&Vec::from_iter(&list), Naming::Bare)
        );
    }
    assert_eq!(
        as_command(&vec![200_u8; 64]).bytes,
        [&[0xc4, 64][..], &[200; 64], &[0xc1, 3]].concat()
    );
}

#[test]
fn a_value_is_not_packed_if_that_would_change_it() {
    types! { struct Nested(#[serde(serialize_with = "nest", deserialize_with = "unnest")] Vec<u8>); }
    fn nest<S: serde::Serializer>(list: &Vec<u8>, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(&MessagePack::encode(list).unwrap())
    }
    fn unnest<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
        Ok(MessagePack::decode(&Vec::<u8>::deserialize(from)?).unwrap())
    }
    let list = || vec![b'x'; 100];
    assert!(!as_command(&Tagged::One { value: list() }).is_packed);
    assert!(!as_command(&Either::<String, _>::B(list())).is_packed);
    assert!(!as_command(&(list(), Nested(list()))).is_packed);
    assert_eq!(version_of(&as_command(&Tagged::One { value: (IP, list()) }).bytes), 3);
}

#[test]
fn a_changed_type_reads_a_packed_list_as_it_reads_an_array() {
    fn check<T: DeserializeOwned + PartialEq + Debug>(is_ok: bool) {
        let packed = as_command(&vec![b'x'; 64]).bytes;
        let decoded = decode_stored::<T, MessagePack>(&packed);
        assert_eq!(decoded, decode_stored::<T, MessagePack>(&unpack(&packed).unwrap()));
        assert_eq!(decoded.is_ok(), is_ok);
    }
    check::<Vec<u64>>(true);
    check::<Vec<Wrapped>>(true);
    check::<Either<String, Vec<u8>>>(true);
    check::<String>(false);
    check::<[u8; 32]>(false);
}

#[test]
fn no_value_beyond_the_shallow_depth_is_taken_for_shallow() {
    for head in [&[0x91][..], &[0x81, 0], &[0xdc, 0, 1], &[0xdf, 0, 0, 0, 1, 0]] {
        let is_shallow = |levels| depth::is_plainly_shallow(&head.repeat(levels));
        assert!(is_shallow(depth::SHALLOW) && !is_shallow(depth::SHALLOW + 1) && !is_shallow(256));
    }
}

#[test]
fn a_prefix_or_a_suffix_is_seen_at_any_place_of_a_short_value() {
    for length in 1..50 {
        for at in 0..length {
            let mut bytes = vec![0; length];
            bytes[at] = LATER_FORMAT;
            assert!(!depth::is_plainly_shallow(&bytes), "{at} of {length}");
        }
    }
}

#[test]
fn a_unit_reply_has_the_bytes_and_the_digest_of_the_general_path() {
    let general = encode_reply::<_, MessagePack>(&Box::new(()), NEWEST);
    assert_eq!(encode_reply::<_, MessagePack>(&(), NEWEST), general);
}

#[test]
fn a_reply_is_packed_from_protocol_8_on_and_keeps_its_digest() {
    /// Returns whether the reply is packed.
    fn check<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T) -> bool {
        let [(old, old_digest), (new, digest)] =
            [7, 8].map(|protocol| encode_reply::<T, MessagePack>(&value, protocol));
        let (old, new) = (old.unwrap(), new.unwrap());
        assert_eq!(old, encode_checked::<T, MessagePack>(&value).unwrap().bytes);
        assert_eq!(unpack(&new).as_ref().unwrap_or(&new), &old);
        assert_eq!(digest, old_digest);
        assert_eq!(decode_stored::<T, MessagePack>(&new), Ok(value));
        new != old
    }
    let list = || vec![b'x'; 100];
    assert!(check(list()) && check((IP, list())) && check((Some(()), list())));
    assert!(check(Tagged::One { value: list() }) && check(Either::<String, _>::B(list())));
    assert!(!check(vec![b'x'; 63]) && !check(Tagged::One { value: (IP, list()) }));
}
