//! [`Recording`]: records the log and the snapshots of one version of a program, and checks another
//! version against them.
//!
//! It never overwrites a file. Invariants:
//! - A file holds one log for each of these versions of the cluster: that of the program, the one
//!   before it, 0, and those that its commands need. A program reads only logs that a cluster could
//!   hold while that program is a member.
//! - The same check serves both directions. The two versions decide which side may have more
//!   fields.
//! - The digest of a state is only compared with one of the same program, and is never stored.

mod check;
mod compare;
mod file;
mod program;
mod record;
mod remedy;
#[cfg(feature = "typed")]
mod serializer;
mod value;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io};

use super::contain::contained;
#[cfg(feature = "typed")]
use crate::state::typed::{self, Codec, Machine, MessagePack, StateMachine};
use crate::store::Store;
use crate::types::Index;
use program::Program;
#[cfg(feature = "typed")]
use program::Types;

/// Checks that two versions of your program can share a cluster and its data. `C` is the type of a
/// command.
///
/// [`record`](Self::record) writes the log, the replies and the snapshots of today's program to a
/// file, which you commit. [`check`](Self::check) reads such a file with another version:
///
/// | the file is from | the check passes if this program |
/// | --- | --- |
/// | an older or the same version | gets the recorded replies and states from the log, and from each snapshot with the rest of the log, both before and after the cluster has reached the version of the file |
/// | a newer version | does the same before the version rises, for the commands that may be proposed then |
///
/// ```
/// # #[cfg(feature = "typed")] {
/// # use raftline::{Context, StateMachine};
/// # #[derive(Default, serde::Serialize, serde::Deserialize)]
/// # struct Counter(u64);
/// # impl StateMachine for Counter {
/// #     type Command = u64;
/// #     type Reply = u64;
/// #     fn apply(&mut self, step: u64, _: &Context) -> u64 {
/// #         self.0 += step;
/// #         self.0
/// #     }
/// # }
/// # let dir = tempfile::tempdir()?;
/// # let path = dir.path().join("1.rec");
/// use raftline::testing::Recording;
///
/// Recording::typed(1, Counter::default).record(&path, [5, 0, 7])?; // once
/// Recording::typed(2, Counter::default).check(&path)?; // in every later version
/// # }
/// # Ok::<(), raftline::BoxError>(())
/// ```
///
/// As in a comparison of replicas, the order in a map, a set or a list of a reply is ignored, and
/// so is the text of a rejection. The newer program may have more fields. Until the version rises,
/// those of the state must keep their defaults, and those of a reply must be zero, empty or `None`.
/// The check sees only what the recorded commands do,
/// so use every variant and every field.
///
/// Both calls block, and run the Store on a thread of their own. A panic of the Store is returned
/// as an error, and so is a call that takes longer than a minute (`RAFTLINE_PATIENCE`).
///
/// Values have at most 128 levels of nesting. Declare a removed field with [`Recording::ignore`],
/// in both directions. Delete a file when no node, log, backup or archive of its version is left.
/// If git converts line endings, add `*.rec binary` to `.gitattributes`.
#[must_use]
pub struct Recording<C> {
    program: Program,
    encode: fn(&C) -> Result<Vec<u8>, String>,
    needs: Box<dyn Fn(&C) -> u32>,
}

#[cfg(feature = "typed")]
impl<C> Recording<C> {
    /// Describes a program with a [`StateMachine`]. `version` is its
    /// [`Config::program_version`](crate::Config::program_version), and `new` creates its initial
    /// state.
    pub fn typed<M: StateMachine<Command = C>>(
        version: u32,
        new: impl Fn() -> M + Send + Sync + 'static,
    ) -> Self
    where
        C: 'static,
    {
        Self::machine(version, move || Machine::<M, MessagePack>::new(new()))
    }

    /// Like [`Recording::typed`], for a [`Machine`] with any [`Codec`].
    pub fn machine<M: StateMachine<Command = C>, K: Codec>(
        version: u32,
        new: impl Fn() -> Machine<M, K> + Send + Sync + 'static,
    ) -> Self
    where
        C: 'static,
    {
        let program = Program { types: Some(Types::of::<M, K>()), ..describe(version, new) };
        Self { program, encode: typed::encode_command::<M, K>, needs: Box::new(M::needs) }
    }
}

impl Recording<Vec<u8>> {
    /// Describes a program with a [`Store`]. Each call of `new` must create an empty Store: for a
    /// [`Durable`](crate::Durable), in a new database. For SQLite, use `sqlite::open_migrated`.
    /// Each file is then checked with the schema that it was recorded with.
    ///
    /// Replies and the answers to `queries` are compared byte for byte with the recorded ones.
    /// [`Store::digest`] shows whether a snapshot and the log lead to the same state. `needs`
    /// returns the program version that a command waits for, or 0.
    pub fn store<S: Store>(
        version: u32,
        new: impl Fn() -> S + Send + Sync + 'static,
        queries: impl IntoIterator<Item = Vec<u8>>,
        needs: impl Fn(&[u8]) -> u32 + 'static,
    ) -> Self {
        Self {
            program: Program { queries: queries.into_iter().collect(), ..describe(version, new) },
            encode: |command| match S::check(command) {
                Ok(()) => Ok(command.clone()),
                Err(error) => Err(format!("Store::check refuses it: {error}")),
            },
            needs: Box::new(move |command| needs(command)),
        }
    }
}

fn describe<S: Store>(version: u32, new: impl Fn() -> S + Send + Sync + 'static) -> Program {
    let new = Arc::new(move || Box::new(new()) as Box<dyn Store>);
    Program { version, new, types: None, queries: Vec::new(), ignored: Vec::new(), reply_format: 0 }
}

impl<C> Recording<C> {
    /// Leaves a field or a variant out of the comparison, because it was removed on purpose. Data
    /// that holds it must still decode, and must not hold a node.
    ///
    /// `field` is `state`, `command` or `reply`, followed by the stored names of fields and
    /// variants, without keys and positions: `state.locks.owner`, `command.Acquire.note`. A failure
    /// prints it. For a Store, `reply` leaves out all replies.
    pub fn ignore(mut self, field: impl Into<String>) -> Self {
        self.program.ignored.push(field.into());
        self
    }

    /// The [`Checks::reply_format`](crate::Checks::reply_format) of the program. Default: 0.
    ///
    /// If the file has the same one, the replies of a typed state must have the digests that a node
    /// would compare, whatever [`Recording::ignore`] leaves out.
    pub fn reply_format(mut self, version: u32) -> Self {
        self.program.reply_format = version;
        self
    }

    /// Applies the commands, and writes them to a new file with their replies and with snapshots.
    /// Creates the directory if necessary.
    ///
    /// The commands are applied several times, each from the initial state: with the version of the
    /// program as [`Context::program_version`](crate::Context::program_version), and with earlier
    /// ones. So the file has both sides of a changed rule.
    ///
    /// Each command is one log entry, numbered from 1. The agreed time advances between entries by
    /// up to a minute. Up to 50 commands, there is a snapshot after each, so that a failure names
    /// the exact entry; a longer log has about 50 snapshots. A database that
    /// [remembers answers](Store::remembers_answers) also gets the commands with keys.
    ///
    /// If timers are pending after the last command, more entries follow, which move the agreed
    /// time from deadline to deadline. So the file also holds what `wake` does a year later.
    ///
    /// # Errors
    /// `Exists` if there is a file at `path`. `Invalid` if a command could not be proposed, or if
    /// the program fails the check of its own recording. No file is written then.
    pub fn record(
        &self,
        path: impl AsRef<Path>,
        commands: impl IntoIterator<Item = C>,
    ) -> Result<(), RecordingError> {
        let prepare = |(command, index): (C, Index)| {
            let prepared = contained(|| Ok(((self.encode)(&command)?, (self.needs)(&command))));
            let (data, needs) = prepared
                .unwrap_or_else(|panicked| Err(format!("it causes a panic: {panicked}")))
                .map_err(|reason| invalid(format!("command {index} is invalid: {reason}")))?;
            Ok(record::Proposal { index, data, needs })
        };
        let proposals = commands.into_iter().zip(1..).map(prepare).collect::<Result<_, _>>()?;
        let recorded = record::run(&self.program, proposals)?;
        file::create(path.as_ref(), &recorded)
    }

    /// Checks this program against a file that [`Recording::record`] wrote.
    ///
    /// # Errors
    /// `Incompatible` with the first difference. `Missing`, `Unreadable` or `Io` if the file cannot
    /// be used.
    pub fn check(&self, path: impl AsRef<Path>) -> Result<(), RecordingError> {
        let path = path.as_ref();
        let recorded = Arc::new(file::read(path)?);
        let (theirs, ours) = (recorded.version, self.program.version);
        let checked = check::run(&self.program, recorded);
        checked.map_err(|fault| RecordingError::Incompatible {
            path: path.to_owned(),
            detail: format!(
                "version {ours} of the program is incompatible with this recording of version \
                 {theirs}\n  {fault}"
            ),
            entry: fault.entry,
            field: fault.field,
        })
    }
}

impl<C> fmt::Debug for Recording<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recording").field("version", &self.program.version).finish_non_exhaustive()
    }
}

/// Why a [`Recording`] could not be written, or did not pass. `Debug` prints the message, so that
/// `?` and `unwrap` in a test show it.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum RecordingError {
    /// The two versions of the program would stop or diverge in one cluster.
    #[error("{}: {detail}", path.display())]
    #[non_exhaustive]
    Incompatible {
        /// The file.
        path: PathBuf,
        /// The entry at or after which the difference showed. 0 is the initial state.
        entry: Index,
        /// The field that differs, as [`Recording::ignore`] takes it, if it is known.
        field: Option<String>,
        /// Both values, and what to write instead.
        detail: String,
    },
    /// The program or its commands cannot be recorded. No file was written.
    #[error("nothing was recorded: {reason}")]
    #[non_exhaustive]
    Invalid {
        /// What is wrong, and what to do.
        reason: String,
    },
    /// The file to record exists, and is unchanged.
    #[error(
        "{} exists, and is unchanged: record to another file. Delete this one only if the program \
         that wrote it was never deployed",
        path.display()
    )]
    #[non_exhaustive]
    Exists {
        /// The file.
        path: PathBuf,
    },
    /// The file to check does not exist.
    #[error(
        "{} does not exist: write it with Recording::record in the version to compare with, and \
         commit it. `cargo test` resolves a relative path from the root of the package",
        path.display()
    )]
    #[non_exhaustive]
    Missing {
        /// The file.
        path: PathBuf,
    },
    /// The file is damaged, is not a recording, or needs a newer release of raftline.
    #[error("{} {reason}", path.display())]
    #[non_exhaustive]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// What is wrong, and what to do.
        reason: String,
    },
    /// The file system failed. A file that was partly written has been removed, if possible.
    #[error("cannot access {}: {source}", path.display())]
    #[non_exhaustive]
    Io {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        r#source: io::Error,
    },
}

impl fmt::Debug for RecordingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

fn invalid(reason: impl Into<String>) -> RecordingError {
    RecordingError::Invalid { reason: reason.into() }
}

#[cfg(all(test, feature = "typed"))]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
