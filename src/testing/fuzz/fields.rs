//! The list of defaults and the search for unknown fields (R77).
//!
//! The input is a command for an old and a new program. The old one must decide within a bounded
//! number of decodings. Whatever the new one decodes, it encodes again with its list, and the old
//! one must take that exactly if nothing is lost.

use std::cell::Cell;

use serde::{Deserialize, Deserializer, Serialize};

use crate::state::typed::{
    Codec as _, MAX_DECODINGS, MAX_LEARNED, Machine, MessagePack, StateMachine, encode_command,
};
use crate::store::{Context, Store as _};

thread_local! {
    static DECODINGS: Cell<usize> = const { Cell::new(0) };
}

fn counted<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<T, D::Error> {
    DECODINGS.set(DECODINGS.get() + 1);
    T::deserialize(from)
}

/// Runs `work`, which may decode its value this many times.
fn bounded<R>(most: usize, work: impl FnOnce() -> R) -> R {
    DECODINGS.set(0);
    let result = work();
    assert!(DECODINGS.get() <= most, "{} decodings, of at most {most}", DECODINGS.get());
    result
}

macro_rules! derived {
    ($($item:item)*) => { $(#[derive(Debug, PartialEq, Serialize, Deserialize)] $item)* }
}

/// `cfg($new)` holds in the new program.
macro_rules! program { ($name:ident, $new:meta) => { pub(super) mod $name {
    use std::collections::{BTreeMap, BTreeSet};

    use serde::de::IgnoredAny;

    use super::*;

    derived! {
        pub(in super::super) struct Program;
        #[serde(transparent)]
        pub(in super::super) struct Command(#[serde(deserialize_with = "counted")] Term);
        enum Term {
            Job(Job),
            All(Vec<Term>),
            Not { term: Box<Term>, #[cfg($new)] tries: Option<u8> },
            Moved { #[cfg_attr($new, serde(rename = "new"))] #[serde(alias = "old", alias = "new", alias = "term")] term: Box<Term> },
            Tagged(Tagged),
            Flat { #[serde(flatten)] job: Job, sets: BTreeSet<BTreeMap<String, u8>> },
            Bytes(Vec<u8>, Job),
        }
        struct Job {
            #[serde(default, skip_serializing_if = "Option::is_none")] id: Option<u8>,
            #[serde(default, skip_serializing)] retired: IgnoredAny,
            #[cfg($new)] #[serde(default = "three")] tries: u8,
        }
        #[serde(tag = "op")]
        enum Tagged { Put { tries: u8 }, Get { #[cfg($new)] #[serde(default)] tries: u8 }, Job(Job) }
    }

    impl StateMachine for Program {
        type Command = Command;
        type Reply = ();

        fn apply(&mut self, _: Command, _: &Context) {}
    }
} } }

program!(old, any());
program!(new, all());

fn three() -> u8 {
    3
}

/// Whether the old program accepts these bytes.
fn is_taken(bytes: &[u8]) -> bool {
    // The search adds to the first decoding, and to one for the names in its error. A packed value
    // may fail once before each.
    bounded(2 * (MAX_DECODINGS + 2), || Machine::<old::Program>::check(bytes).is_ok())
}

/// A command as the new program writes it during a rollout.
pub(super) fn listed(command: &new::Command) -> Result<Vec<u8>, String> {
    bounded(MAX_LEARNED + 64, || encode_command::<new::Program, MessagePack>(command))
}

/// Checks the bytes as a command of a client, and then the command that they decode to.
pub fn fields(data: &[u8]) {
    is_taken(data);

    let Ok(command) = MessagePack::decode::<new::Command>(data) else { return };
    let Ok(bytes) = listed(&command) else { return };
    assert!(Machine::<new::Program>::check(&bytes).is_ok(), "a program refuses its {command:?}");

    let back = MessagePack::decode::<old::Command>(&bytes)
        .and_then(|old| MessagePack::decode::<new::Command>(&MessagePack::encode(&old)?));
    assert_eq!(is_taken(&bytes), back.is_ok_and(|back| back == command), "{command:?}");
}
