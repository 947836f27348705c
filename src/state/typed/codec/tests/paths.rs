//! The place that the error names if a state cannot be stored.

use std::time::{Duration, SystemTime};

use super::*;
#[cfg(feature = "groups")]
use crate::state::typed::StateMachine;
use crate::store::Context;

#[track_caller]
fn assert_names<T: Serialize + DeserializeOwned>(value: T, expected: &str) {
    let reason = as_state(&Field { value }).map(drop).unwrap_err();
    assert!(reason.contains(expected), "{reason}");
}

#[test]
fn a_value_that_fails_to_serialize_is_named() {
    let epoch = SystemTime::UNIX_EPOCH;
    let times = vec![epoch, epoch - Duration::from_secs(1), epoch];
    assert_names(BTreeMap::from([(3, Vec::new()), (7, times)]), "at `value[7][1]`");
}

#[test]
fn a_value_that_fails_to_decode_is_named() {
    let sparse = |length: usize| Sparse { list: vec![1; length] };
    assert_names(vec![sparse(64), sparse(0), sparse(1)], "after reading `value[1]`");
    assert_names((1, Tagged::One { value: 1_u128 }, 2), "after reading `value[1].value`");
}

#[test]
fn a_value_that_changes_is_named_in_any_order_of_its_map() {
    let entry =
        |n: i64| (n, vec![Either::A(0.5), if n == 42 { Either::B(n) } else { Either::A(1.5_f64) }]);
    assert_names((0..99).map(entry).collect::<HashMap<_, _>>(), "at `value[42][1]`");
}

#[test]
fn a_path_is_short_and_printable() {
    for key in ["\n", &"a".repeat(99), "3f9a0c71", "ann@example.org"] {
        let map = BTreeMap::from([(key.to_owned(), Sparse { list: Vec::new() })]);
        assert_names(map, "`value[?]`");
    }
    let expected = format!("at `value{}..`", ".Not".repeat(11));
    with_stack(MAX_STATE_DEPTH, || assert_names(nested(MAX_STATE_DEPTH), &expected));
}

#[test]
fn too_many_somes_are_named() {
    types! { struct Chain(Option<Box<Chain>>); }
    let chain = |somes: u8| (0..somes).fold(Chain(None), |rest, _| Chain(Some(Box::new(rest))));
    assert!(as_state(&chain(nils::MAX_SOMES)).is_ok());
    assert_names(chain(nils::MAX_SOMES + 1), "at `value`, more than 32");
}

#[cfg(feature = "groups")]
types! { struct Flags { audit: Vec<Field<Option<()>>> } }

#[cfg(feature = "groups")]
impl StateMachine for Flags {
    type Command = ();
    type Reply = ();

    fn apply(&mut self, (): (), _: &Context) {}
}

#[cfg(feature = "groups")]
#[tokio::test]
async fn an_import_can_hold_a_nil_in_a_some() {
    let dir = tempfile::tempdir().unwrap();
    let flags = Flags { audit: vec![Field { value: Some(()) }] };
    let store = crate::state::typed::Machine::<Flags>::new(flags);
    crate::import::import(&store, dir.path().join("backup")).await.unwrap();
    let (read, _) = crate::groups::read_backup::<Flags>(dir.path().join("backup")).unwrap();
    assert_eq!(read.audit[0].value, Some(()));
}

#[test]
fn an_error_of_decoding_shows_no_value() {
    fn error<T: Serialize + DeserializeOwned>(value: impl Serialize) -> String {
        let bytes = MessagePack::encode(&value).unwrap();
        let command = crate::store::Command::new(&bytes, Context::at(1, 1, 0));
        let error = crate::state::typed::decode_command::<T, MessagePack>(&command).err().unwrap();
        error.to_string()
    }
    for (error, expected) in [
        (error::<Vec<bool>>("secret"), "(invalid type: string, expected a sequence)"),
        (
            error::<Vec<bool>>("a\", expected `secret"),
            "(invalid type: string, expected a sequence)",
        ),
        (error::<u8>(4711), "(invalid value: integer, expected u8)"),
        (error::<char>("secret"), "(invalid value: string, expected a character)"),
        (error::<Result<u8, u8>>("Maybe"), "unknown variant `Maybe`"),
    ] {
        assert!(error.contains(expected), "{error}");
    }
}
