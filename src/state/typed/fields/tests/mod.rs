//! What one program loses of the values of another.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::time::Duration;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

use super::defaults;
use super::unknown::Search;
use crate::base::rng::Rng;
use crate::state::typed::codec::strict::{self, Author};
use crate::state::typed::codec::{self, Subject, Unchecked};
use crate::state::typed::{Codec, MessagePack};

macro_rules! types {
    ($($item:item)*) => { $(#[derive(Clone, Default, Serialize, Deserialize)] $item)* }
}

mod oracle;
mod pairs;
mod unwritten;

fn checked<T: Serialize + DeserializeOwned>(
    subject: Subject,
    value: &T,
) -> Result<Vec<u8>, String> {
    Ok(Unchecked::new::<T, MessagePack>(subject, value)?.check::<T, MessagePack>()?.bytes)
}

/// A command as a node writes it during a rollout.
fn listed<T: Serialize + DeserializeOwned>(value: &T) -> Vec<u8> {
    strict::encode::<T, MessagePack>(Subject::Packable, value, Author::Caller, true).unwrap().bytes
}

fn lost_in<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> String {
    let decoded = strict::decode::<T, MessagePack>(Subject::Stored, bytes, Search::LostAnywhere);
    decoded.unwrap().1.unwrap_or_default()
}

fn lost<T: Serialize + DeserializeOwned>(value: impl Serialize + DeserializeOwned) -> String {
    lost_in::<T>(&listed(&value))
}

types! {
    enum Speed { #[default] Normal, Express }
    struct Old { owner: String }
    struct New {
        owner: String,
        #[serde(default)]
        speed: Speed,
        #[serde(default = "three")]
        tries: u8,
        #[serde(default)]
        limit: Option<u64>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        note: Option<Option<String>>,
        #[serde(default)]
        pause: Duration,
    }
    #[serde(tag = "type")]
    enum Tagged<T> { #[default] None, Some(T) }
    #[serde(tag = "type", content = "data")]
    enum Adjacent<T> { #[default] None, Some { inner: T } }
    #[serde(untagged)]
    enum Untagged<T> { #[default] None, Some(T) }
    struct Flat<T> { id: u8, #[serde(flatten)] rest: T }
    struct Beside<T> { blob: Vec<u8>, labels: HashMap<String, T> }
    #[serde(tag = "type")]
    enum Readable<T> { #[default] None, Some { at: IpAddr, inner: T } }
}

fn three() -> u8 {
    3
}

/// The default, and each value that differs from it in one field, with the name of that field.
fn news() -> [(New, &'static str); 7] {
    let default = || New { tries: 3, ..New::default() };
    [
        (default(), ""),
        (New { speed: Speed::Express, ..default() }, "speed"),
        (New { tries: 0, ..default() }, "tries"),
        (New { limit: Some(0), ..default() }, "limit"),
        (New { limit: Some(7), ..default() }, "limit"),
        (New { note: Some(None), ..default() }, "note"),
        (New { pause: Duration::from_secs(1), ..default() }, "pause"),
    ]
}

#[test]
fn r77_a_new_field_passes_exactly_at_its_default_wherever_it_is() {
    for (new, field) in news() {
        let labels = |new: &New| (0..40).map(|n| (format!("key {n}"), new.clone())).collect();
        let at = IpAddr::from([10, 0, 0, 1]);
        let found = [
            lost::<Old>(new.clone()),
            lost::<Vec<Old>>(vec![news()[0].0.clone(), new.clone()]),
            lost::<Tagged<Old>>(Tagged::Some(new.clone())),
            lost::<Adjacent<Old>>(Adjacent::Some { inner: new.clone() }),
            lost::<Untagged<Old>>(Untagged::Some(new.clone())),
            lost::<Flat<Old>>(Flat { id: 1, rest: new.clone() }),
            lost::<Beside<Old>>(Beside { blob: vec![200; 999], labels: labels(&new) }),
            lost::<Readable<Old>>(Readable::Some { at, inner: new.clone() }),
        ];
        assert_eq!(found.map(|name| name.replace("Old.", "")), [field; 8]);
        assert_eq!(lost::<New>(new.clone()) + &lost::<Tagged<New>>(Tagged::Some(new)), "");
    }
}

#[test]
fn r77_without_a_list_only_a_blank_value_passes() {
    types! { struct Wider { owner: String, count: u64, list: Vec<u8>, on: bool, rate: f64 } }
    let plain = |value| lost_in::<Old>(&checked(Subject::Packable, &value).unwrap());
    assert_eq!(plain(Wider::default()), "");
    assert_eq!(plain(Wider { count: 1, on: true, ..Wider::default() }), "Old.count, Old.on");
}

#[test]
fn r77_a_field_that_a_type_knows_in_any_way_is_not_lost() {
    types! {
        struct Stored { owner: String, old: u8, retired: u8, shown: u8, map: BTreeMap<String, u8> }
        struct Reader {
            #[serde(alias = "owner")]
            name: String,
            #[serde(default, skip_serializing_if = "is_one")]
            old: u8,
            #[serde(default, skip_serializing)]
            #[expect(dead_code, reason = "it only names the field")]
            retired: IgnoredAny,
            #[serde(skip_deserializing)]
            shown: u8,
            #[serde(alias = "map")]
            renamed: BTreeMap<String, u8>,
        }
    }
    fn is_one(number: &u8) -> bool {
        *number == 1
    }
    let map = [("key".to_owned(), 1)].into();
    let stored = Stored { owner: "ada".into(), old: 1, retired: 1, shown: 1, map };
    assert_eq!(lost::<Reader>(stored.clone()), "");
    assert_eq!(lost::<Tagged<Reader>>(Tagged::Some(stored.clone())), "");
    assert_eq!(lost::<serde_json::Value>(stored), "");
}

#[test]
fn r77_a_retired_field_hides_no_lost_one_of_the_same_name() {
    types! {
        struct OldLock { id: u8, owner: u8 }
        struct OldAccount { id: u8, owner: Option<u8>, sum: u8 }
        struct Lock {
            id: u8,
            #[serde(default, skip_serializing)]
            #[expect(dead_code, reason = "it only names the field")]
            owner: IgnoredAny,
        }
        struct Account { id: u8, holder: Option<u8>, sum: u8 }
    }
    let stored = (OldLock { id: 1, owner: 2 }, OldAccount { id: 1, owner: Some(3), sum: 4 });
    assert_eq!(lost::<(Lock, Account)>(stored), "Account.owner");
}

#[test]
fn r77_a_field_that_has_moved_is_lost() {
    types! {
        struct Before { coupon: Option<u8>, extra: Old }
        struct Extra { coupon: Option<u8>, owner: String }
        struct After { extra: Extra }
    }
    assert_eq!(lost::<After>(Before { coupon: Some(5), ..Before::default() }), "After.coupon");
}

#[test]
fn the_list_of_defaults_is_rare_and_can_be_taken_off() {
    types! { struct Usual { amount: u64, note: Option<String>, blob: Vec<u8> } }
    let usual = Usual { amount: 1, note: Some("a".into()), blob: vec![1] };
    assert_eq!(listed(&usual), checked(Subject::Packable, &usual).unwrap());

    let value = (vec![200_u8; 999], news()[0].0.clone());
    let (bytes, bare) = (listed(&value), checked(Subject::Packable, &value).unwrap());
    assert!(bytes.len() > bare.len());
    assert_eq!(defaults::strip(&bytes), bare);
    assert_eq!(defaults::strip(&codec::unpack(&bytes).unwrap()), codec::unpack(&bare).unwrap());
    assert_eq!(lost_in::<(Vec<u8>, Old)>(&codec::unpack(&bytes).unwrap()), "");
}

#[test]
fn damaged_bytes_cause_no_panic() {
    let bytes = listed(&Tagged::Some(news()[5].0.clone()));
    let mut decoded = 0;
    for (at, byte) in
        (0..bytes.len()).flat_map(|at| [0, 0x8f, 0xa1, 0xc0, 0xc1, 0xdf].map(|b| (at, b)))
    {
        let mut damaged = bytes.clone();
        damaged[at] = byte;
        for bytes in [&damaged[..], &damaged[..=at]] {
            defaults::strip(bytes);
            let result = strict::decode::<Tagged<Old>, MessagePack>(
                Subject::Message,
                bytes,
                Search::LostAnywhere,
            );
            decoded += usize::from(result.is_ok());
        }
    }
    assert!(decoded > 0);
}

#[test]
fn r77_nothing_inside_a_retired_field_is_lost() {
    types! {
        struct Stored { retired: New, #[serde(rename = "new")] moved: Inner, #[serde(default)] unknown: u8 }
        struct Inner { owner: New }
        struct Reader {
            #[serde(default, skip_serializing)]
            #[expect(dead_code, reason = "it only names the field")]
            retired: IgnoredAny,
            #[serde(alias = "new")]
            moved: Retiring,
            // It makes up for the missing name, so that only a test tells that nothing reads it.
            #[serde(default)]
            added: [Old; 3],
        }
        struct Retiring {
            #[serde(default, skip_serializing)]
            #[expect(dead_code, reason = "it only names the field")]
            owner: IgnoredAny,
        }
    }
    let new = New { limit: Some(7), ..New::default() };
    // Only an unknown field starts a search.
    let stored = Stored { retired: new.clone(), moved: Inner { owner: new }, unknown: 0 };
    assert_eq!(lost::<Reader>(stored), "");
}

#[test]
fn r77_a_value_behind_many_unknown_blanks_is_lost() {
    let mut fields = BTreeMap::from_iter((0..200).map(|n| (format!("f{n}"), "")));
    fields.extend([("owner".to_owned(), ""), ("z".to_owned(), "value")]);
    assert_eq!(lost_in::<Old>(&MessagePack::encode(&fields).unwrap()), "z");
}

#[test]
fn r77_a_value_that_hides_a_default_does_not_spoil_later_ones() {
    types! {
        #[derive(PartialEq)]
        struct Range { least: u8, #[serde(default = "three")] most: u8 }
        struct OldRange { least: u8 }
        struct Checked(#[serde(deserialize_with = "ordered")] Range);
        struct Omitting { #[serde(default, skip_serializing_if = "is_usual")] range: Range }
        struct OldOmitting { range: OldRange }
    }
    fn ordered<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Range, D::Error> {
        let range = Range::deserialize(from)?;
        (range.least <= range.most).then_some(range).ok_or(serde::de::Error::custom("reversed"))
    }
    fn is_usual(range: &Range) -> bool {
        *range == Range { least: 0, most: 3 }
    }
    assert_eq!(lost::<OldRange>(Checked(Range { least: 5, most: 9 })), "OldRange.most");
    assert_eq!(
        lost::<OldOmitting>(Omitting { range: Range { least: 0, most: 9 } }),
        "OldRange.most"
    );
    assert_eq!(lost::<OldRange>(Checked(Range { least: 1, most: 3 })), "");
}
