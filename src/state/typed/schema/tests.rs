#![expect(dead_code, reason = "the types are only traced")]

use std::collections::{BTreeMap, HashMap};
use std::io::Cursor;
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use serde::Deserialize;

use super::*;

macro_rules! types {
    ($($item:item)*) => { $(#[derive(Deserialize)] $item)* };
}

/// Declares a version of a program. Only `Leaf` differs between the versions.
macro_rules! program {
    ($name:ident $leaf:item) => {
        mod $name {
            use super::*;

            types! {
                $leaf
                pub(super) struct Id(NonZeroU64, String);
                pub(super) struct Newtype(Option<Box<Leaf>>);
                pub(super) struct Tree { children: Vec<Tree>, #[serde(alias = "b")] leaf: Leaf }
                pub(super) enum List { Next(Box<List>), Empty, Last(Id, Vec<u8>, Leaf) }
                pub(super) enum Named { First { id: u8 }, Second { id: HashMap<String, Leaf> } }
                pub(super) struct Std(Duration, SystemTime, Option<SocketAddr>, [u8; 32], Leaf);
                #[serde(untagged)] pub(super) enum Untagged { One(Leaf) }
                #[serde(tag = "t")] pub(super) enum Tagged { One(Leaf) }
                #[serde(tag = "t", content = "c")] pub(super) enum Adjacent { One(Leaf) }
                pub(super) struct Flat { #[serde(flatten)] leaf: Leaf }
            }

            pub(super) fn traceable() -> [Option<u64>; 9] {
                [
                    traced::<Leaf>(),
                    traced::<Newtype>(),
                    traced::<Tree>(),
                    traced::<List>(),
                    traced::<Named>(),
                    traced::<Std>(),
                    traced::<Result<(), Vec<Leaf>>>(),
                    traced::<BTreeMap<u8, (String, Leaf)>>(),
                    traced::<(Tree, Tree, List)>(),
                ]
            }

            pub(super) fn untraceable() -> [u64; 4] {
                [of::<Untagged>(), of::<Tagged>(), of::<Adjacent>(), of::<Vec<Flat>>()]
            }
        }
    };
}

program!(first pub(super) struct Leaf { a: Vec<u8> });
program!(same pub(super) struct Leaf { a: Vec<u8> });
program!(added pub(super) struct Leaf { a: Vec<u8>, #[serde(default)] b: u8 });
program!(renamed pub(super) struct Leaf { b: Vec<u8> });
program!(wider pub(super) struct Leaf { a: Vec<u16> });
program!(unordered pub(super) struct Leaf { a: HashSet<u8> });

#[test]
fn a_change_at_any_depth_changes_the_schema() {
    let first = first::traceable();
    assert!(first.iter().all(Option::is_some), "{first:?}");
    assert_eq!(first, same::traceable());
    for other in [added::traceable, renamed::traceable, wider::traceable, unordered::traceable] {
        let other = other();
        assert!(first.iter().zip(other).all(|(a, b)| b.is_some() && *a != b), "{other:?}");
    }
}

#[test]
fn an_untraceable_type_is_identified_by_its_program() {
    assert_eq!(first::untraceable(), first::untraceable());
    assert!(first::untraceable().iter().zip(added::untraceable()).all(|(a, b)| *a != b));
}

static CONVERTED: AtomicBool = AtomicBool::new(false);

types! {
    #[serde(from = "u8")] struct FromNumber;
    #[serde(from = "String")] struct FromText;
    struct Lenient(#[serde(deserialize_with = "or_zero")] u8);
    struct Panics(#[serde(deserialize_with = "or_panic")] u8);
}

impl From<u8> for FromNumber {
    fn from(_: u8) -> Self {
        CONVERTED.store(true, Ordering::Relaxed);
        Self
    }
}

impl From<String> for FromText {
    fn from(_: String) -> Self {
        CONVERTED.store(true, Ordering::Relaxed);
        Self
    }
}

fn or_zero<'de, D: Deserializer<'de>>(from: D) -> Result<u8, D::Error> {
    Ok(u8::deserialize(from).unwrap_or(0))
}

fn or_panic<'de, D: Deserializer<'de>>(from: D) -> Result<u8, D::Error> {
    Ok(u8::deserialize(from).expect("a number"))
}

#[test]
fn the_code_of_a_program_gets_no_invented_value_and_cannot_stop_the_trace() {
    assert!(traced::<(u8, FromNumber)>().is_some());
    assert!(traced::<Vec<Lenient>>().is_some());
    assert_eq!(traced::<(FromNumber, u8)>(), None);
    assert_eq!(traced::<FromText>(), None);
    assert_eq!(traced::<Panics>(), None);
    assert!(!CONVERTED.load(Ordering::Relaxed));
}

#[test]
fn an_executable_is_identified_by_its_content() {
    let hash = |bytes: &[u8]| executable::hash(Cursor::new(bytes)).expect("it is in memory");
    let file = vec![1; 1 << 20];
    assert_eq!(hash(&file), hash(&file.clone()));
    assert_ne!(hash(&file), hash(&file[1..]));
    assert_ne!(hash(&file), hash(&[&file[..900], &[2], &file[901..]].concat()));
}
