//! Small programs in several versions, each checked against the recordings of the others.

use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::{Recording, RecordingError};

/// Defines a module with a state machine: its version, its types, the arms of `apply`, the commands
/// to record, and those that need this version.
macro_rules! program {
    (
        $name:ident $version:literal { $($item:item)* }
        |$state:ident| -> $reply:ty { $($pattern:pat => $arm:expr),* $(,)? }
        $commands:tt $(needs $gated:pat)?
    ) => {
        #[allow(unused_imports, reason = "not every program uses them")]
        mod $name {
            use std::collections::{BTreeMap, HashMap, HashSet};
            use std::mem::take;

            use Command::*;

            use crate::testing::recording::tests::Version;
            use crate::testing::recording::{Recording, RecordingError};

            $(#[derive(serde::Serialize, serde::Deserialize)] $item)*

            impl crate::StateMachine for State {
                type Command = Command;
                type Reply = $reply;

                fn apply(&mut self, command: Command, _: &crate::Context) -> $reply {
                    let $state = self;
                    match command { $($pattern => $arm),* }
                }

                $(fn needs(command: &Command) -> u32 {
                    if matches!(command, $gated) { $version } else { 0 }
                })?
            }

            pub(in crate::testing::recording::tests) fn version() -> Version {
                Version::new(|| Recording::typed($version, State::default), || Vec::from($commands))
            }
        }
    };
}

mod commands;
mod files;
mod replies;
mod rules;
mod state;
mod stores;
mod timers;
mod values;

type Checked = Result<(), RecordingError>;
type Record = Box<dyn Fn(&Path, u32) -> Checked>;
type Check = Box<dyn Fn(&Path, Option<&str>, u32) -> Checked>;

/// A program and its commands, without their types.
struct Version {
    record: Record,
    check: Check,
    ignored: Option<&'static str>,
    reply_format: u32,
}

impl Version {
    fn new<C: 'static>(
        program: impl Fn() -> Recording<C> + Copy + 'static,
        commands: impl Fn() -> Vec<C> + 'static,
    ) -> Self {
        Self {
            record: Box::new(move |path, format| {
                program().reply_format(format).record(path, commands())
            }),
            check: Box::new(move |path, ignored, format| {
                ignored
                    .into_iter()
                    .fold(program().reply_format(format), Recording::ignore)
                    .check(path)
            }),
            ignored: None,
            reply_format: 0,
        }
    }

    fn ignoring(self, field: &'static str) -> Self {
        Self { ignored: Some(field), ..self }
    }

    fn reformatted(self) -> Self {
        Self { reply_format: 1, ..self }
    }

    fn recorded(&self) -> (TempDir, PathBuf) {
        let (dir, path) = new_path();
        (self.record)(&path, self.reply_format).unwrap();
        (dir, path)
    }

    /// Checks this program against a recording of `other`.
    fn reads(&self, other: &Self) -> Checked {
        (self.check)(&other.recorded().1, self.ignored, self.reply_format)
    }
}

fn new_path() -> (TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("recordings").join("program.rec");
    (dir, path)
}

/// Each of the two programs reads what the other has written.
#[track_caller]
fn compatible(old: &Version, new: &Version) {
    new.reads(old).unwrap();
    old.reads(new).unwrap();
}

#[track_caller]
fn assert_says(error: &RecordingError, parts: &[&str]) {
    let text = error.to_string();
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in:\n{text}");
    }
}

/// The check has failed at this entry and field, and its message has these parts.
#[track_caller]
fn fails(checked: Checked, at: (u64, Option<&str>), parts: &[&str]) {
    let error = checked.unwrap_err();
    let RecordingError::Incompatible { entry, field, .. } = &error else { panic!("{error}") };
    assert_eq!((*entry, field.as_deref()), at, "{error}");
    assert_says(&error, parts);
}

// The program that most tests change.
program! {
    base 1 {
        #[derive(Default)] struct State { total: u64 }
        enum Command { Add { by: u64 }, Reset }
    }
    |s| -> u64 { Add { by } => { s.total += by; s.total }, Reset => take(&mut s.total) }
    [Add { by: 2 }, Reset, Add { by: 3 }]
}
