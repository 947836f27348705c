//! Values with a nil directly in a `Some`.

use std::marker::PhantomData;

use serde_json::Value;

use super::*;
use crate::state::typed::shape::state_digest;
use crate::types::digest::StateFormat;
use crate::types::preview::Preview;

/// The first protocol version that has the format of the value, after a check that it comes back in
/// every role.
fn kept<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T) -> u32 {
    let state = as_state(&value).unwrap();
    let reply = encode_reply::<T, MessagePack>(&value, NEWEST).0.unwrap();
    let query = encode_checked::<T, MessagePack>(&value).unwrap();
    let version = version_of(&state.bytes);
    for bytes in [state.bytes, reply, query.bytes, as_command(&value).bytes] {
        assert_eq!(decode_stored::<T, MessagePack>(&bytes).unwrap(), value);
    }
    version
}

fn everywhere<T: Serialize + DeserializeOwned + PartialEq + Debug + Clone>(value: T) {
    assert_eq!(kept(Tagged::One { value: value.clone() }), 5);
    assert_eq!(kept(Tagged::One { value: (IP, value.clone()) }), 5);
    assert_eq!(kept(Flat { field: Field { value: value.clone() } }), 5);
    assert_eq!(kept(Either::<String, T>::B(value.clone())), 5);
    assert_eq!(kept(((), Some(vec![value.clone()]), None::<u8>, vec![0xc0_u8; 64])), 5);
    assert_eq!(kept(value), 5);
}

#[test]
fn a_nil_in_a_some_comes_back_and_needs_protocol_5() {
    everywhere(Some(()));
    everywhere(Some(Value::Null));
    everywhere(Some(Wrapped(None)));
    everywhere(vec![None, Some(None), Some(Some(None)), Some(Some(Some(1_u8)))]);
    everywhere(BTreeMap::from([(None, Some(())), (Some(None::<u8>), None)]));
    everywhere(Patch::Set { name: Some(None) });
}

#[test]
fn only_a_nil_in_a_some_changes_the_bytes() {
    let plain = (Some(Unit), Some(Ok::<(), ()>(())), Some(vec![None::<u8>]), Some(Some(1)));
    assert_eq!(as_command(&plain).bytes, rmp_serde::to_vec_named(&plain).unwrap());
    assert_eq!(kept(plain), 0);
    let bytes = as_command(&vec![None, Some(None), Some(Some(()))]).bytes;
    assert_eq!(bytes, [0xc1, 4, 0, 0, 0, 3, 0, 1, 2, 0x93, 0xc0, 0xc0, 0xc0]);
    assert_eq!(Preview::of_command(&bytes, 99).to_string(), "[null,null,null]");
}

#[test]
fn digests_count_the_somes_around_a_nil() {
    let fields = [None, Some(None), Some(Some(()))].map(|value| Field { value });
    let states = fields
        .each_ref()
        .map(|field| state_digest(field, StateFormat::Blocks, &|_| Ok(())).unwrap().value);
    assert_eq!(HashSet::from(states).len(), 3);
    assert_eq!(
        HashSet::from(fields.each_ref().map(|field| reply_digest(field, Naming::Bare))).len(),
        3
    );
}

#[test]
fn format_4_is_not_written_where_an_older_release_may_read_it() {
    let (reply, digest) = encode_reply::<_, MessagePack>(&Some(()), 4);
    assert!(reply.unwrap_err().contains("needs protocol version 5"));
    assert_eq!(digest, encode_reply::<_, MessagePack>(&Some(()), 5).1);
    assert!(MessagePack::encode(&Some(())).unwrap_err().contains("protocol version 5"));
}

#[test]
fn the_nils_of_a_dropped_field_do_not_shift_the_others() {
    types! { struct Wide { gone: Vec<Option<()>>, blob: Vec<u8>, value: Vec<Option<()>> } }
    let value = vec![None, Some(())];
    let wide = Wide { gone: vec![Some(()), None, None], blob: vec![1; 64], value: value.clone() };
    let bytes = as_command(&wide).bytes;
    let (back, dropped) = decode_noting::<Field<Vec<Option<()>>>, MessagePack>(&bytes).unwrap();
    assert_eq!(back.value, value);
    assert_eq!(dropped.to_string(), "Field.gone, Field.blob");
}

#[test]
fn counts_that_do_not_fit_the_value_are_refused() {
    let decode = |rest: &[u8]| {
        decode_stored::<Value, MessagePack>(&[&[0xc1, 4, 0, 0, 0][..], rest].concat())
    };
    assert_eq!(decode(&[1, 32, 0xc0]), Ok(Value::Null));
    assert!(decode(&[1, 33, 0xc0]).is_err());
    assert!(decode(&[2, 1, 1, 0xc0]).is_err());
    assert!(decode(&[1, 1, 0x92, 0xc0, 0xc0]).is_err());
    assert!(decode(&[9, 1]).is_err());
}

#[cfg(feature = "client")]
#[test]
fn a_client_in_another_language_gets_a_plain_nil() {
    let value = (Some(()), vec![200_u8; 64]);
    let plain = crate::state::typed::remote::plain(as_command(&value).bytes.into());
    assert_eq!(plain, rmp_serde::to_vec_named(&value).unwrap());
}

#[test]
fn a_unit_struct_comes_back_beside_a_nil_in_a_some() {
    fn beside<T: Serialize + DeserializeOwned + PartialEq + Debug + Clone>(value: T) {
        let pair = || (value.clone(), vec![None, Some(None::<u8>)], value.clone());
        assert_eq!(kept(pair()), 5);
        assert_eq!(kept(Flat { field: Field { value: pair() } }), 5);
        assert_eq!(kept((pair(), Tagged::One { value: (IP, pair()) })), 5);
        assert_eq!(kept((pair(), vec![0xc0_u8; 64])), 5);
    }
    types! {
        struct Empty();
        struct Marked(PhantomData<u8>);
        enum Kind { Bare, Holding(Unit), Nil(()), Tuple(), Fields {} }
        #[serde(tag = "type", content = "data")] enum Adjacent { Bare, Holding(Unit) }
    }
    beside(Unit);
    beside(vec![None, Some(None), Some(Some(Unit))]);
    beside((Marked(PhantomData), Some(Marked(PhantomData))));
    beside(BTreeMap::from([(Some(PhantomData::<u8>), Unit)]));
    beside((Empty(), [0_u8; 0], Some(Empty())));
    beside(vec![Kind::Bare, Kind::Holding(Unit), Kind::Nil(()), Kind::Tuple(), Kind::Fields {}]);
    beside(vec![Adjacent::Bare, Adjacent::Holding(Unit)]);
}

#[test]
fn a_reader_may_skip_a_unit_struct_beside_a_nil_in_a_some() {
    types! { struct Wide { gone: (Unit, Option<Unit>), value: Vec<Option<()>> } }
    let value = vec![None, Some(())];
    let wide = Wide { gone: (Unit, Some(Unit)), value: value.clone() };
    assert_eq!(
        decode_stored::<_, MessagePack>(&as_state(&wide).unwrap().bytes),
        Ok(Field { value })
    );
}

#[test]
fn a_unit_struct_changes_neither_an_old_reply_nor_a_command_that_passed_before() {
    let reply = |protocol| encode_reply::<_, MessagePack>(&(Unit, Some(())), protocol).0;
    assert!(reply(7).unwrap_err().contains("another number of nils"));
    assert_eq!(reply(8), Ok(vec![0xc1, 4, 0, 0, 0, 2, 0, 1, 0x92, 0xc0, 0xc0]));
    assert!(as_command(&Tagged::One { value: (Some(()), Unit) }).bytes.ends_with(&[0xc0, 0x90]));
}

#[test]
fn a_field_whose_deserializer_supplies_the_some_comes_back() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Update {
        #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "some")]
        value: Option<Option<Value>>,
    }

    fn some<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<Option<Value>>, D::Error> {
        Deserialize::deserialize(from).map(Some)
    }

    assert_eq!(kept(Update { value: Some(None) }), 0, "it needs no header");
    assert_eq!(kept((Update { value: Some(None) }, Some(Unit))), 0);
}
