//! The random log and the random queries of a seed.

use std::time::Duration;

use super::super::text::{note_command, shown};
use super::timetable::START_MILLIS;
use super::{Broken, Law};
use crate::base::rng::Rng;
use crate::store::{Command, Context, Store};
use crate::types::Index;

/// The maximum number of log entries per seed.
const ENTRIES: u64 = 24;
/// The maximum number of commands per entry.
const COMMANDS: u64 = 4;
/// The number of queries that sample the state.
const QUERIES: usize = 8;
/// The number of commands for the entries after the log.
const LATE_COMMANDS: usize = 16;
/// Maximum number of attempts to generate a command that passes `check`.
const DRAWS: usize = 1000;

/// A command and its idempotency key.
#[derive(Clone, Debug)]
pub(super) struct Proposal {
    data: Vec<u8>,
    pub(super) key: Option<Vec<u8>>,
    /// Its position in the entry as drawn, from 1. Inserting repeats must not change its token.
    offset: u32,
}

impl Proposal {
    /// Whether the two are certainly different commands. The same bytes in another order may be one
    /// command with a `HashMap`.
    pub(super) fn differs_from(&self, other: &Self) -> bool {
        let [own, other] = [self, other].map(|proposal| {
            let mut bytes = proposal.data.clone();
            bytes.sort_unstable();
            bytes
        });
        own != other
    }
}

/// A log entry. Its commands are applied together or not at all.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) index: Index,
    /// The agreed time, in milliseconds since 1970.
    pub(super) millis: u64,
    pub(super) commands: Vec<Proposal>,
    /// Whether it is a no-op for a deadline. Its only command then has no data.
    pub(super) is_wake: bool,
    /// The agreed version of the program.
    program: u32,
}

impl Entry {
    /// The agreed time since the log began.
    pub(super) fn elapsed(&self) -> Duration {
        Duration::from_millis(self.millis - START_MILLIS)
    }

    /// The next entry, with this agreed time. Without a command, it is a no-op.
    pub(super) fn followed_by(&self, millis: u64, command: Option<&Vec<u8>>) -> Self {
        let data = command.cloned().unwrap_or_default();
        Self {
            index: self.index + 1,
            millis,
            commands: vec![Proposal { data, key: None, offset: 1 }],
            is_wake: command.is_none(),
            program: self.program,
        }
    }

    pub(super) fn committed(&self) -> impl Iterator<Item = Command<'_>> {
        let context = Context::at(self.index, 1, self.millis).with_program_version(self.program);
        self.commands.iter().map(move |p| Command {
            key: p.key.as_deref(),
            is_no_op: self.is_wake,
            ..Command::new(&p.data, Context { offset: p.offset, ..context })
        })
    }
}

/// The log and the queries for all Stores of a seed.
#[derive(Debug)]
pub(super) struct Script {
    pub(super) entries: Vec<Entry>,
    /// Entries of another history, which a restore must replace.
    pub(super) others: Vec<Entry>,
    pub(super) queries: Vec<Vec<u8>>,
    /// The commands for late entries.
    pub(super) late_commands: Vec<Vec<u8>>,
}

/// Generates the log and the queries.
pub(super) fn draw<S: Store>(
    rng: &mut Rng,
    seed: u64,
    command: &mut impl FnMut(&mut Rng) -> Vec<u8>,
    query: &mut impl FnMut(&mut Rng) -> Vec<u8>,
) -> Result<Script, Broken> {
    let entries = draw_entries::<S>(rng, seed, command)?;
    let others = entries_below(draw_entries::<S>(rng, seed, command)?, &entries);
    let queries = (0..QUERIES).map(|_| query(rng)).collect();

    // With a generator of their own, they do not change the other scenarios of a seed.
    let mut late_rng = Rng::new(!seed);
    let late_commands = (0..LATE_COMMANDS).map(|_| draw_command::<S>(&mut late_rng, seed, command));
    let late_commands = late_commands.collect::<Result<_, _>>()?;
    Ok(Script { entries, others, queries, late_commands })
}

fn draw_entries<S: Store>(
    rng: &mut Rng,
    seed: u64,
    command: &mut impl FnMut(&mut Rng) -> Vec<u8>,
) -> Result<Vec<Entry>, Broken> {
    let mut entries = Vec::new();
    let mut index = 1;
    for position in 0..2 + rng.below(ENTRIES - 1) {
        // Leave gaps, as the empty entries of new leaders and membership changes do.
        index += 1 + if rng.one_in(4) { rng.below(3) } else { 0 };
        let count = 1 + rng.below(COMMANDS) as u32;
        let draw = |offset| {
            draw_command::<S>(rng, seed, command).map(|data| Proposal { data, key: None, offset })
        };
        let commands = (1..=count).map(draw).collect::<Result<_, _>>()?;
        let millis = START_MILLIS + index * 1000;
        let program = program_version(seed, position);
        entries.push(Entry { index, millis, commands, is_wake: false, program });
    }
    Ok(entries)
}

/// The version counts up from 0 in the first entries of most seeds. Then it is the highest one,
/// because the numbers in the Store are unknown, and its newest rules matter most.
fn program_version(seed: u64, position: u64) -> u32 {
    if position < seed % 4 * 3 { position as u32 / 2 } else { u32::MAX }
}

/// Truncates `others` below the last entry: a Store never restores a snapshot that it is ahead of.
fn entries_below(mut others: Vec<Entry>, entries: &[Entry]) -> Vec<Entry> {
    let last = entries.last().map_or(0, |entry| entry.index);
    others.retain(|entry| entry.index < last);
    others
}

fn draw_command<S: Store>(
    rng: &mut Rng,
    seed: u64,
    command: &mut impl FnMut(&mut Rng) -> Vec<u8>,
) -> Result<Vec<u8>, Broken> {
    for _ in 0..DRAWS {
        let bytes = command(rng);
        let (first, second) = (S::check(&bytes).is_ok(), S::check(&bytes).is_ok());
        if first != second {
            let detail = format!(
                "check, asked twice about {}, {} it",
                shown(&bytes),
                if first { "passes and then refuses" } else { "refuses and then passes" }
            );
            return Err(Broken { law: Law::CheckIsPure, seed, step: 0, detail });
        }
        if first {
            note_command(&bytes);
            return Ok(bytes);
        }
    }
    let detail = format!("check refused {DRAWS} random commands in a row");
    Err(Broken { law: Law::Total, seed, step: 0, detail })
}
