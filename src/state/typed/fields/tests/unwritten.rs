//! Which types are refused for a field that they read and never write.
#![expect(dead_code, reason = "the fields only have to exist")]

use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::{Bound, Range, RangeFrom};
use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::ser::SerializeStruct as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Adjacent, Flat, Tagged, Untagged, checked};
use crate::state::typed::codec::Subject;
use crate::state::typed::codec::strict::{self, Author};
use crate::state::typed::{MessagePack, unwritten};

fn command<T: Serialize + DeserializeOwned>(value: &T, author: Author) -> Result<Vec<u8>, String> {
    Ok(strict::encode::<T, MessagePack>(Subject::Packable, value, author, false)?.bytes)
}

/// Each side has a new thread and a type of its own, so that neither relies on the other's check.
fn passes<T: Serialize + DeserializeOwned + Send>(value: T) {
    let value = std::thread::scope(|scope| {
        scope.spawn(|| command(&value, Author::Caller).map(|_| value)).join().unwrap().unwrap()
    });
    checked(Subject::State, &(value,)).unwrap();
}

fn refusal<T: Serialize + DeserializeOwned>(value: T) -> String {
    let reason = command(&value, Author::Caller).unwrap_err();
    assert!(unwritten::is_cause_of(&reason) && reason.contains("hash"), "{reason}");
    assert_eq!(command(&value, Author::Caller).unwrap_err(), reason, "also the second time");
    assert_eq!(checked(Subject::State, &value).unwrap_err(), reason);
    command(&value, Author::Node).unwrap();
    reason
}

types! { struct User { name: u8, #[serde(skip_serializing)] hash: Option<String> } }

#[test]
fn r77_a_field_that_is_never_written_is_refused() {
    types! {
        struct Only { #[serde(skip_serializing)] hash: Option<String> }
        struct Aliased { #[serde(alias = "n")] name: u8, #[serde(default, skip_serializing)] hash: String }
        #[serde(deny_unknown_fields)]
        struct Denying { name: u8, #[serde(default, skip_serializing)] hash: String }
        #[serde(tag = "type")]
        struct WithTag { name: u8, #[serde(default, skip_serializing)] hash: String }
        struct Shown { #[serde(skip_deserializing)] name: u8, #[serde(default, skip_serializing)] hash: String }
        #[serde(default, rename = "other", rename_all = "camelCase")]
        struct Renamed { user_name: u8, #[serde(skip_serializing)] hash_of_key: String }
        enum Variant { #[default] None, User { #[serde(default, skip_serializing)] hash: String } }
        #[serde(tag = "type", content = "data")]
        enum Content { #[default] None, Some(User) }
        struct Newtype(User);
    }
    refusal(Only::default());
    refusal(Aliased::default());
    refusal(Denying::default());
    refusal(WithTag::default());
    refusal(Shown::default());
    refusal(Renamed::default());
    refusal(Variant::User { hash: String::new() });
    refusal(Content::Some(User::default()));
    refusal(Newtype::default());
    refusal((1, vec![Some(Box::new(User::default()))]));
    refusal(BTreeMap::from([(1, Mutex::new(User::default()))]));
}

#[test]
fn r77_a_struct_that_has_passed_does_not_excuse_another_of_its_name() {
    mod stored {
        use super::*;
        types! { pub(super) struct User { name: u8, #[serde(skip_serializing_if = "Option::is_none")] hash: Option<String> } }
    }
    types! {
        enum Command {
            #[default]
            None,
            Sparse { #[serde(skip_serializing_if = "Option::is_none")] hash: Option<u8> },
            Hiding { #[serde(skip_serializing)] hash: Option<u8> },
        }
    }
    command(&Command::Sparse { hash: None }, Author::Caller).unwrap();
    refusal(Command::Hiding { hash: None });
    command(&stored::User::default(), Author::Caller).unwrap();
    refusal((stored::User::default(), User::default()));
}

#[test]
fn r77_a_field_that_is_left_out_on_purpose_passes() {
    types! {
        struct Skipped { name: u8, #[serde(skip)] cache: u8 }
        struct Sparse { #[serde(default, alias = "a", skip_serializing_if = "Option::is_none")] note: Option<u8> }
        #[serde(deny_unknown_fields)]
        struct Aliased { #[serde(alias = "a", alias = "b")] name: u8 }
        struct Retired { #[serde(default, skip_serializing)] owner: IgnoredAny, name: u8 }
        #[serde(tag = "type")]
        struct WithTag { name: u8, #[serde(skip_deserializing)] shown: u8 }
    }
    passes(<(Skipped, Sparse, Aliased, Retired, WithTag)>::default());

    let addr = SocketAddr::from(([10, 0, 0, 1], 80));
    let ranges: (Range<u8>, RangeFrom<u8>, Bound<u8>) = (0..1, 2.., Bound::Unbounded);
    passes((Duration::ZERO, SystemTime::UNIX_EPOCH, addr, ranges, serde_json::json!({"a": null})));
}

#[test]
fn r77_every_representation_of_an_enum_passes() {
    types! {
        enum External { #[default] None, Some { inner: u8 } }
        enum Wider { #[default] None, Some { inner: u8, #[serde(alias = "m")] more: u8 } }
        #[serde(tag = "t", content = "c", rename = "other", deny_unknown_fields)]
        enum Content { #[default] None, One(Option<u8>), Two(u8, u8) }
    }
    passes((Tagged::<User>::None, Adjacent::<u8>::None, Untagged::<u8>::None, Content::None));
    passes((Adjacent::Some { inner: 1 }, Content::One(None), Content::Two(1, 2)));
    passes((External::Some { inner: 1 }, Wider::Some { inner: 1, more: 2 }));
}

#[test]
fn r77_the_helper_of_a_conversion_may_read_an_old_field() {
    mod wire {
        use super::*;
        types! {
            pub(super) struct Limit { pub(super) most: u8, #[serde(skip_serializing)] pub(super) old: Option<u8> }
            pub(super) enum Legacy { #[default] None, Set { most: u8, old: Option<u8> } }
        }
    }
    types! {
        #[serde(from = "wire::Limit")]
        struct Limit { most: u8 }
        #[serde(from = "wire::Limit", into = "wire::Limit")]
        struct Both(u8);
        #[serde(from = "wire::Legacy")]
        enum Command { #[default] None, Set { most: u8 } }
    }
    impl From<wire::Limit> for Limit {
        fn from(wire: wire::Limit) -> Self {
            Self { most: wire.old.unwrap_or(wire.most) }
        }
    }
    impl From<wire::Limit> for Both {
        fn from(wire: wire::Limit) -> Self {
            Self(Limit::from(wire).most)
        }
    }
    impl From<Both> for wire::Limit {
        fn from(Both(most): Both) -> Self {
            Self { most, old: None }
        }
    }
    impl From<wire::Legacy> for Command {
        fn from(wire: wire::Legacy) -> Self {
            match wire {
                wire::Legacy::None => Self::None,
                wire::Legacy::Set { most, old } => Self::Set { most: old.unwrap_or(most) },
            }
        }
    }
    passes(Limit { most: 1 });
    passes(Both(1));
    passes(Command::Set { most: 1 });
}

#[test]
fn r77_the_error_names_a_way_out_for_a_serialize_by_hand_of_another_crate() {
    #[derive(Clone, Default, Deserialize)]
    struct Foreign {
        hash: Option<u8>,
    }
    impl Serialize for Foreign {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            let mut fields = serializer.serialize_struct("Foreign", self.hash.iter().len())?;
            self.hash.iter().try_for_each(|hash| fields.serialize_field("hash", hash))?;
            fields.end()
        }
    }
    types! {
        #[serde(transparent)]
        struct ForeignKey(Foreign);
        struct Outer { inner: Foreign }
    }

    let reason = refusal(Foreign::default());
    for part in ["skip_serializing", "Serialize by hand", "#[serde(transparent)]"] {
        assert!(reason.contains(part), "{reason}");
    }
    refusal(Outer::default());

    let wrapped = command(&ForeignKey::default(), Author::Caller);
    assert_eq!(wrapped, command(&Foreign::default(), Author::Node));
    passes(ForeignKey::default());
    let wrapped = command(&Untagged::Some(Outer::default()), Author::Caller);
    assert_eq!(wrapped, command(&Outer::default(), Author::Node));
    passes(Untagged::Some(Outer::default()));
}

/// The manual names these.
#[test]
fn r77_serde_hides_a_struct_under_tag_flatten_untagged_and_transparent() {
    types! { #[serde(transparent)] struct Wrapper(User); }
    let user = User::default;
    passes((Tagged::Some(user()), Untagged::Some(user()), Flat { id: 1, rest: user() }));
    passes(Wrapper::default());
}

#[test]
fn r77_a_type_is_checked_and_learned_only_once() {
    thread_local! { static DECODINGS: Cell<usize> = const { Cell::new(0) } }
    fn counted<'de, D: Deserializer<'de>>(from: D) -> Result<u8, D::Error> {
        DECODINGS.set(DECODINGS.get() + 1);
        u8::deserialize(from)
    }
    types! {
        struct Row<T> { #[serde(alias = "n")] name: T, #[serde(skip_serializing_if = "Option::is_none")] note: Option<u8> }
        struct Import(#[serde(deserialize_with = "counted")] u8, Vec<Row<u8>>, Row<bool>);
    }
    let decodings = |rows: u8| {
        let rows = (0..rows).map(|name| Row { name, note: (name % 2 == 1).then_some(0) });
        DECODINGS.set(0);
        super::listed(&Import(0, rows.collect(), Row::default()));
        DECODINGS.get()
    };
    assert!(decodings(2) > 1);
    assert_eq!([decodings(1), decodings(200)], [1, 1], "only the check of the round trip");
}
