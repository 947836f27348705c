//! A Store in a database, whose bytes are opaque.

use std::collections::BTreeMap;

use super::{Recording, RecordingError, Version, assert_says, compatible, fails, new_path};
use crate::{BoxError, Capture, Command, DigestView, Durable, DurableStore, Mark, Snapshot};

/// How a version differs from the first one.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Change {
    #[default]
    None,
    /// Knows the command `double`.
    Doubles,
    /// Rejects an unknown command, instead of failing.
    Rejects,
    /// Counts resets twice, which only the digest shows.
    Miscounts,
    /// Loses the total in a restore.
    Forgets,
    /// Writes snapshots that the first version cannot read.
    NewFormat,
    /// Remembers answers.
    Keys,
    /// Remembers answers, and has changed how it stores their keys.
    OtherKeys,
    /// Has no digest.
    Opaque,
}

#[derive(Default)]
struct Database {
    change: Change,
    mark: Option<Mark>,
    /// The total, the number of resets, and the replies by key.
    rows: (u8, u8, BTreeMap<Vec<u8>, u8>),
}

impl Database {
    fn execute(&mut self, command: &[u8]) -> Result<Result<u8, String>, BoxError> {
        let (total, resets, _) = &mut self.rows;
        match (command, self.change) {
            (b"add", _) => *total += 1,
            (b"reset", change) if *total == 0 => return Ok(Err(format!("empty in {change:?}"))),
            (b"reset", Change::Miscounts) => (*total, *resets) = (0, *resets + 2),
            (b"reset", _) => (*total, *resets) = (0, *resets + 1),
            (b"double", Change::Doubles) => *total *= 2,
            (_, Change::Rejects) => return Ok(Err("unknown command".into())),
            _ => return Err("unknown command".into()),
        }
        Ok(Ok(*total))
    }
}

impl DurableStore for Database {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        Ok(self.mark)
    }

    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        self.mark = Some(mark);
        let apply = |command: &Command<'_>| {
            let key = command.key.map(|key| match self.change {
                Change::OtherKeys => key.to_ascii_uppercase(),
                _ => key.to_vec(),
            });
            if let Some(reply) = key.as_ref().and_then(|key| self.rows.2.get(key)) {
                return Ok(Ok(vec![*reply]));
            }
            let reply = self.execute(command.data)?;
            self.rows.2.extend(key.zip(reply.clone().ok()));
            Ok(reply.map(|total| vec![total]))
        };
        batch.iter().map(apply).collect()
    }

    fn query(&self, _: &[u8]) -> Result<Vec<u8>, BoxError> {
        Ok(self.rows.0.to_string().into())
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        let format = 1 + u8::from(self.change == Change::NewFormat);
        Ok(bincode::serialize(&(format, &self.rows))?.into())
    }

    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        let (format, rows): (u8, _) = bincode::deserialize_from(snapshot)?;
        if format == 2 && self.change != Change::NewFormat {
            return Err("unknown format".into());
        }
        (self.rows, self.mark) = (rows, Some(mark));
        if self.change == Change::Forgets {
            self.rows.0 = 0;
        }
        Ok(())
    }

    fn digest(&self) -> Result<Option<DigestView>, BoxError> {
        Ok(Some(self.capture()?.into()).filter(|_| self.change != Change::Opaque))
    }

    fn remembers_answers(&self) -> bool {
        matches!(self.change, Change::Keys | Change::OtherKeys)
    }

    fn check(command: &[u8]) -> Result<(), BoxError> {
        if command.is_empty() { Err("an empty command".into()) } else { Ok(()) }
    }
}

fn open(change: Change) -> impl Fn() -> Durable<Database> {
    move || Durable::new(Database { change, ..Database::default() }).unwrap()
}

/// `double` needs the version `gate`.
fn version(number: u32, change: Change, gate: u32) -> Version {
    let needs = move |command: &[u8]| if command == b"double" { gate } else { 0 };
    let program = move || Recording::store(number, open(change), [b"total".to_vec()], needs);
    let last = if change == Change::Doubles { "double" } else { "add" };
    Version::new(program, move || ["reset", "add", "reset", "add", last].map(Vec::from).into())
}

fn first() -> Version {
    version(1, Change::None, 0)
}

#[test]
fn a_new_command_must_wait_for_the_version_whether_old_nodes_fail_or_reject_it() {
    compatible(&first(), &version(2, Change::Doubles, 2));
    let early = version(2, Change::Doubles, 0);
    let parts = ["unknown command", r#"command: "double""#, "Status::program_version is 2"];
    fails(first().reads(&early), (5, None), &parts);
    let parts = ["the reply differs", r#"this program: the rejection "unknown command""#];
    fails(version(1, Change::Rejects, 0).reads(&early), (5, None), &parts);
}

#[test]
fn the_digest_shows_a_difference_that_no_reply_and_no_query_shows() {
    fails(version(2, Change::Miscounts, 0).reads(&first()), (3, None), &["Store::digest differs"]);
}

#[test]
fn a_query_shows_what_a_restore_loses() {
    let parts = [r#"the query "total""#, "recorded:     \"2\"\n  this program: \"0\""];
    fails(version(2, Change::Forgets, 0).reads(&first()), (5, None), &parts);
}

#[test]
fn a_new_snapshot_format_takes_two_releases() {
    let new = version(2, Change::NewFormat, 0);
    new.reads(&first()).unwrap();
    fails(first().reads(&new), (5, None), &["unknown format", "write the old format until"]);
}

#[test]
fn a_database_that_remembers_answers_is_checked_with_keys() {
    let keys = version(2, Change::Keys, 0);
    compatible(&first(), &keys);
    fails(version(3, Change::OtherKeys, 0).reads(&keys), (2, None), &["Store::digest differs"]);
    fails(version(3, Change::None, 0).reads(&keys), (0, None), &["remembers_answers"]);
}

#[test]
fn a_store_that_cannot_be_recorded_is_refused() {
    let refuses = |program: Recording<Vec<u8>>, command: &str, reason: &str| {
        let error = program.record(new_path().1, [command.into()]).unwrap_err();
        assert!(matches!(error, RecordingError::Invalid { .. }), "{error}");
        assert_says(&error, &[reason]);
    };
    refuses(Recording::store(1, open(Change::Opaque), [], |_| 0), "add", "pass queries");
    refuses(Recording::store(1, open(Change::None), [], |_| 0), "", "an empty command");
    let no_database = || -> Durable<Database> { panic!("no database") };
    refuses(Recording::store(1, no_database, [], |_| 0), "add", "creating a Store panics");
}
