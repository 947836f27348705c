//! The `Debug` output shows what a snapshot changes, and nothing else.
#![cfg(feature = "typed")]

use std::collections::{BTreeMap, BinaryHeap, HashMap, HashSet};
use std::fmt;
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize, Serializer};

use crate::base::rng::Rng;
use crate::state::typed::{Machine, StateMachine};
use crate::store::Context;
use crate::testing::store_suite::{Broken, Law, run_typed};

/// What a command stores. It is never read again, so no reply or digest shows a loss.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
enum Stores {
    #[default]
    Sound,
    RoundedTime,
    NarrowedFloat,
    Twin,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Contact {
    Email(String),
    Phone(String),
}

#[derive(Debug, Serialize, Deserialize)]
#[expect(dead_code, reason = "only Debug reads the skipped fields")]
struct User {
    #[serde(rename = "at", serialize_with = "in_seconds")]
    seen: SystemTime,
    #[serde(serialize_with = "narrowed")]
    score: f64,
    contact: Contact,
    #[serde(skip)]
    greeting: Option<String>,
    #[serde(skip, default = "SystemTime::now")]
    loaded: SystemTime,
}

fn in_seconds<S: Serializer>(time: &SystemTime, to: S) -> Result<S::Ok, S::Error> {
    let seconds = time.duration_since(UNIX_EPOCH).unwrap().as_secs();
    (UNIX_EPOCH + Duration::from_secs(seconds)).serialize(to)
}

fn narrowed<S: Serializer>(score: &f64, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_f64(f64::from(*score as f32))
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Counted(u64, #[serde(skip)] u64);

#[derive(Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Key {
    /// It looks like the output of `Debug`.
    text: String,
}

/// Prints its items on one line, in the order of their hashes.
#[derive(Default, Serialize, Deserialize)]
struct Tags(HashSet<u8>);

impl fmt::Debug for Tags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "tags ( {:?}", self.0)
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Users {
    stores: Stores,
    users: HashMap<u8, User>,
    sets: HashMap<Key, HashSet<u8>>,
    heap: BinaryHeap<u8>,
    floats: Vec<f64>,
    locked: Mutex<BTreeMap<u8, u8>>,
    counted: Counted,
    tags: Tags,
    #[serde(skip)]
    first: OnceLock<u8>,
    #[serde(skip)]
    index: Mutex<HashMap<u8, Vec<u8>>>,
}

impl StateMachine for Users {
    type Command = u8;
    type Reply = ();

    fn apply(&mut self, id: u8, context: &Context) {
        let text = id.to_string();
        let is = |stores| self.stores == stores;
        let second = UNIX_EPOCH + Duration::from_secs(id.into());
        let user = User {
            seen: if is(Stores::RoundedTime) { context.time } else { second },
            score: f64::from(id) + if is(Stores::NarrowedFloat) { 0.1 } else { 0.5 },
            contact: if is(Stores::Twin) { Contact::Phone(text) } else { Contact::Email(text) },
            greeting: Some(format!("hello, {id}")),
            loaded: context.time,
        };
        self.users.insert(id, user);

        self.sets.entry(Key { text: format!("{id}: {{\n    (") }).or_default().extend(0..id);
        self.heap.push(id);
        self.floats = vec![f64::NAN, -0.0, f64::from(id)];
        self.locked.lock().unwrap().insert(id, id);
        self.counted = Counted(self.counted.0 + 1, self.counted.1 + 1);
        self.tags.0.insert(id);
        self.first.get_or_init(|| id);
        self.index.lock().unwrap().entry(id).or_default().push(id);
    }
}

fn check(stores: Stores, seeds: u64) -> Result<(), Broken> {
    let new = move || Users { stores, ..Users::default() };
    run_typed(new, Some(Machine::describe), |rng: &mut Rng| rng.below(6) as u8, 0..seeds)
}

#[test]
fn hashed_collections_caches_nan_and_locks_are_no_loss() {
    assert_eq!(check(Stores::Sound, 5), Ok(()));
}

#[test]
fn a_value_that_a_snapshot_changes_is_named_with_its_place() {
    for (stores, text) in [
        (Stores::RoundedTime, "`state.users[..].seen` has `SystemTime {"),
        (Stores::NarrowedFloat, "`state.users[..].score` has `"),
        (
            Stores::Twin,
            "`state.users[..].contact` has `Phone` before a snapshot, and `Email` after",
        ),
    ] {
        let broken = check(stores, 5).unwrap_err();
        assert_eq!(broken.law, Law::RestoreIsExact, "{broken}");
        assert!(broken.detail.contains(text), "{broken}");
    }
}
