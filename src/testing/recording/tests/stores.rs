//! A Store in a database, whose bytes are opaque.

use super::{Recording, RecordingError, Version, assert_says, compatible, fails, new_path};
use crate::Durable;
use crate::testing::flawed::{Flaw, Journal};

fn open(flaw: Flaw) -> impl Fn() -> Durable<Journal> {
    move || Journal::opener(flaw)(0, false)
}

/// `double` needs the version `gate`. The first command is rejected.
fn version(number: u32, flaw: Flaw, gate: u32) -> Version {
    let needs = move |command: &[u8]| if command == b"double" { gate } else { 0 };
    let program = move || Recording::store(number, open(flaw), [b"total".to_vec()], needs);
    let last = if flaw == Flaw::Doubles { "double" } else { "cd" };
    Version::new(program, move || ["ab", "cd", "ab", "cd", last].map(Vec::from).into())
}

fn first() -> Version {
    version(1, Flaw::None, 0)
}

#[test]
fn a_new_command_must_wait_for_the_version_whether_old_nodes_fail_or_reject_it() {
    compatible(&first(), &version(2, Flaw::Doubles, 2));
    let early = version(2, Flaw::Doubles, 0);
    let parts = ["unknown command", r#"command: "double""#, "Status::program_version is 2"];
    fails(first().reads(&early), (5, None), &parts);
    let parts = ["the reply differs", r#"this program: the rejection "unknown command""#];
    fails(version(1, Flaw::RejectsUnknown, 0).reads(&early), (5, None), &parts);
}

#[test]
fn the_digest_shows_a_difference_that_no_reply_and_no_query_shows() {
    fails(version(2, Flaw::OtherLines, 0).reads(&first()), (2, None), &["Store::digest differs"]);
}

#[test]
fn a_query_shows_what_a_restore_loses() {
    let parts = [r#"the query "total""#, "recorded:     \"4\"\n  this program: \"0\""];
    fails(version(2, Flaw::CountNotRestored, 0).reads(&first()), (5, None), &parts);
}

#[test]
fn a_new_snapshot_format_takes_two_releases() {
    let new = version(2, Flaw::WritesJson, 0);
    new.reads(&first()).unwrap();
    fails(first().reads(&new), (5, None), &["unknown format", "write the old format until"]);
}

#[test]
fn a_database_that_remembers_answers_is_checked_with_keys() {
    let keys = version(2, Flaw::None, 0);
    compatible(&version(1, Flaw::TakesNoKeys, 0), &keys);
    let parts = ["the reply differs", "only after restoring the snapshot of entry 2"];
    fails(version(3, Flaw::OtherKeys, 0).reads(&keys), (7, None), &parts);
    fails(version(3, Flaw::TakesNoKeys, 0).reads(&keys), (0, None), &["remembers_answers"]);
}

#[test]
fn a_store_that_cannot_be_recorded_is_refused() {
    let refuses = |program: Recording<Vec<u8>>, command: &str, reason: &str| {
        let error = program.record(new_path().1, [command.into()]).unwrap_err();
        assert!(matches!(error, RecordingError::Invalid { .. }), "{error}");
        assert_says(&error, &[reason]);
    };
    refuses(Recording::store(1, open(Flaw::NoDigest), [], |_| 0), "cd", "pass queries");
    refuses(Recording::store(1, open(Flaw::None), [], |_| 0), "", "an empty command");
    let no_database = || -> Durable<Journal> { panic!("no database") };
    refuses(Recording::store(1, no_database, [], |_| 0), "cd", "creating a Store panics");
}
