//! What counts as the same value, and which programs cannot be recorded.

use std::collections::{BTreeMap, HashSet, VecDeque};

use serde::Serialize;

use super::super::compare::{compare, compare_exactly};
use super::super::serializer::to_value;
use super::{Recording, RecordingError, Version, assert_says, compatible, fails, new_path};
use crate::state::typed::{Codec, Machine};
use crate::{Context, StateMachine};

/// A program with hashed collections in its state, its commands and its replies.
macro_rules! hashed {
    ($name:ident $version:literal $user:tt $make:expr) => {
        program! {
            $name $version {
                #[derive(Default)] struct State { groups: HashMap<User, HashSet<User>> }
                #[derive(Clone, PartialEq, Eq, Hash)] struct User $user
                enum Command { Join(u8, HashSet<u8>) }
            }
            |s| -> HashSet<User> {
                Join(group, ids) => {
                    let members = s.groups.entry($make(group)).or_default();
                    members.extend(ids.into_iter().map($make));
                    members.clone()
                }
            }
            [Join(1, (0..20).collect()), Join(2, (5..30).collect()), Join(3, (0..9).collect())]
        }
    };
}
hashed!(users 1 { id: u8 } |id| User { id });
hashed!(admins 2 { #[serde(default)] is_admin: bool, id: u8 } |id| User { id, is_admin: false });
hashed!(shifted 2 { id: u8 } |id: u8| User { id: id.min(28) });

#[test]
fn the_order_of_hashed_collections_is_ignored_also_if_their_items_gain_a_field() {
    compatible(&users::version(), &admins::version());
    fails(shifted::version().reads(&users::version()), (2, Some("reply")), &[]);
}

/// A program whose state and reply have lists in the order of a `HashSet`.
macro_rules! listing {
    ($name:ident $version:literal $push:ident) => {
        program! {
            $name $version {
                #[derive(Default)] struct State {
                    queue: std::collections::VecDeque<u8>,
                    #[serde(serialize_with = "super::as_list")] waiting: HashSet<u8>,
                }
                enum Command { Wait(u8) }
            }
            |s| -> Vec<u8> {
                Wait(count) => {
                    s.waiting.extend(0..count);
                    s.queue.$push(count);
                    s.waiting.iter().copied().collect()
                }
            }
            [Wait(20), Wait(30)]
        }
    };
}
listing!(appending 1 push_back);
listing!(prepending 2 push_front);

fn as_list<S: serde::Serializer>(set: &HashSet<u8>, serializer: S) -> Result<S::Ok, S::Error> {
    Vec::from_iter(set).serialize(serializer)
}

#[test]
fn the_order_of_a_list_counts_only_if_the_state_stores_it() {
    let (old, new) = (appending::version(), prepending::version());
    old.reads(&old).unwrap();
    fails(new.reads(&old), (2, Some("state.queue")), &["state.queue[0] differs"]);
}

/// The path and both values of the first difference.
fn difference(old: &impl Serialize, new: &impl Serialize) -> Option<String> {
    let (old, new) = (to_value(old).unwrap(), to_value(new).unwrap());
    let found = compare("state", &old, &new, &[]).err()?;
    Some(format!("{}: {} / {}", found.path.exact, found.old, found.new))
}

#[test]
fn a_difference_names_its_position_or_its_key() {
    assert_eq!(difference(&(1, 2), &(2, 1)).unwrap(), "state[0]: 1 / 2");
    assert_eq!(difference(&VecDeque::from([1]), &vec![1, 2]).unwrap(), "state[1]: nothing / 2");
    assert_eq!(difference(&&[1, 2][..], &&[1, 1][..]).unwrap(), "state[1]: 2 / 1");
    let (one, two) = (BTreeMap::from([("a", 1)]), BTreeMap::from([("a", 1), ("b", 2)]));
    assert_eq!(difference(&one, &two).unwrap(), r#"state["b"]: nothing / 2"#);
    assert_eq!(difference(&two, &one).unwrap(), r#"state["b"]: 2 / nothing"#);
    let sets = (HashSet::from([1]), HashSet::from([1, 2]));
    assert_eq!(difference(&sets.0, &sets.1).unwrap(), "state: [1] / [1, 2]");
    assert_eq!(difference(&(1_u8, 'a', 0.5_f32), &(Some(1_u64), "a", 0.5_f64)), None);
}

#[test]
fn a_flattened_struct_may_gain_a_field_and_a_skipped_field_is_not_a_new_one() {
    #[derive(Serialize)]
    struct Flat {
        #[serde(flatten)]
        rest: BTreeMap<&'static str, u8>,
    }
    #[derive(Serialize)]
    struct Sparse {
        #[serde(skip_serializing_if = "Option::is_none")]
        note: Option<u8>,
    }
    let (old, new) = (Flat { rest: [("a", 1)].into() }, Flat { rest: [("a", 1), ("b", 2)].into() });
    assert_eq!(difference(&old, &new), None);
    let (old, new) = (to_value(&old).unwrap(), to_value(&new).unwrap());
    assert_eq!(compare_exactly("state", &old, &new, &[]).unwrap_err().path.field, "state.b");
    let found = difference(&Sparse { note: None }, &Sparse { note: Some(1) });
    assert_eq!(found.unwrap(), "state.note: (not serialized) / 1");
}

#[track_caller]
fn is_refused(version: &Version, parts: &[&str]) {
    let (_dir, path) = new_path();
    let error = (version.record)(&path, 0).unwrap_err();
    assert!(matches!(error, RecordingError::Invalid { .. }), "{error}");
    assert_says(&error, parts);
    assert!(!path.exists());
}

program! {
    printing 1 {
        #[derive(Default)] struct State { waiting: HashSet<u8> }
        enum Command { Wait, List }
    }
    |s| -> String {
        Wait => { s.waiting.extend(0..50); String::new() },
        List => format!("{:?}", s.waiting),
    }
    [Wait, List]
}

program! {
    skipping 1 {
        #[derive(Default)] struct State { #[serde(skip)] count: u8 }
        enum Command { Count }
    }
    |s| -> u8 { Count => { s.count += 1; s.count } }
    [Count, Count]
}

program! {
    panicking 1 {
        #[derive(Default)] struct State {}
        enum Command { Divide(u8) }
    }
    |_s| -> u8 { Divide(by) => 1 / by }
    [Divide(1), Divide(0)]
}

program! {
    nested 1 {
        #[derive(Default)] struct State { next: Option<Box<State>> }
        enum Command { Nest(u8) }
    }
    |s| -> () { Nest(levels) => (0..levels).for_each(|_| s.next = Some(Box::new(take(s)))) }
    [Nest(120), Nest(10)]
}

#[test]
fn a_program_that_fails_or_cannot_reproduce_itself_is_not_recorded() {
    is_refused(&printing::version(), &["entry 2: reply differs", "order of a HashMap"]);
    is_refused(&skipping::version(), &["entry 2", "only after restoring the snapshot of entry 1"]);
    is_refused(&panicking::version(), &["entry 2", "divide by zero", "values.rs"]);
    is_refused(&nested::version(), &["entry 2", "at most 128 levels"]);
}

/// Replies with the term and the time. A command is the version that it needs.
#[derive(Default, Serialize, serde::Deserialize)]
struct Clock<const WRONG_AT: u64>(u64, u64);

impl<const WRONG_AT: u64> StateMachine for Clock<WRONG_AT> {
    type Command = u32;
    type Reply = (u64, std::time::SystemTime);

    fn apply(&mut self, _: u32, context: &Context) -> Self::Reply {
        self.0 += 1;
        self.1 += u64::from(context.index == WRONG_AT);
        (context.term, context.time)
    }

    fn needs(command: &u32) -> u32 {
        *command
    }
}

#[test]
fn commands_that_could_not_be_proposed_are_refused() {
    let program = || Recording::typed(1, Clock::<0>::default);
    is_refused(&Version::new(program, Vec::new), &["no commands"]);
    is_refused(&Version::new(program, || vec![1, 2]), &["command 2 needs version 2"]);
}

#[test]
fn a_long_log_has_fewer_snapshots_and_names_the_range() {
    let old = Version::new(|| Recording::typed(1, Clock::<0>::default), || vec![0; 150]);
    let new = Version::new(|| Recording::typed(2, Clock::<100>::default), Vec::new);
    fails(new.reads(&old), (102, Some("state")), &["state[1]", "equal after entry 99"]);
}

/// Stores no names.
struct Bincode;

impl Codec for Bincode {
    fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, String> {
        bincode::serialize(value).map_err(|e| e.to_string())
    }

    fn decode<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
        bincode::deserialize(bytes).map_err(|e| e.to_string())
    }
}

#[test]
fn a_program_with_another_codec_is_checked_with_that_codec() {
    let program = || Recording::machine(1, || Machine::<_, Bincode>::new(Clock::<0>::default()));
    let old = Version::new(program, || vec![0, 1]);
    compatible(&old, &old);
    let new = Version::new(|| Recording::typed(2, Clock::<0>::default), Vec::new);
    fails(new.reads(&old), (1, None), &["cannot decode the recorded state"]);
}
