//! Stores the responses to commands with an idempotency key, in the same transaction as their
//! effect.

use std::io::{BufRead, Read, Write};
use std::time::SystemTime;

use raftline::{BoxError, Command};
use redb::{ReadTransaction, ReadableTable, Table, TableDefinition};
use serde::Deserialize;

/// Commands and their answers, by the day of the answer and by key.
pub(crate) const ANSWERS: TableDefinition<(u64, &[u8]), &[u8]> = TableDefinition::new("answers");

const DAY: u64 = 24 * 3600;
/// The maximum number of expired answers that one command evicts. Evicting a whole day at once
/// would cause a long pause.
const FORGET: usize = 4;

type Answer = Result<Vec<u8>, String>;

/// A day, a key, and the command with its answer.
pub(crate) type Row = ((u64, Vec<u8>), Vec<u8>);

/// How rows are written to the table and to snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// Length-prefixed bytes.
    Binary,
    /// Bytes as JSON numbers, which takes many times the space. Programs from before `Upgrade` read
    /// only this.
    Json,
}

/// The first byte of a binary row. One in JSON begins with a bracket.
const APPLIED: u8 = 0;
const REFUSED: u8 = 1;

/// Runs a command, unless an answer is stored under its key. Answers are kept for one to two days.
pub(crate) fn once(
    answers: &mut Table<'_, (u64, &[u8]), &[u8]>,
    command: &Command<'_>,
    run: impl FnOnce() -> Result<Answer, BoxError>,
) -> Result<Answer, BoxError> {
    once_as(Format::Binary, answers, command, run)
}

/// Like [`once`], but stores the answer in this format.
pub(crate) fn once_as(
    format: Format,
    answers: &mut Table<'_, (u64, &[u8]), &[u8]>,
    command: &Command<'_>,
    run: impl FnOnce() -> Result<Answer, BoxError>,
) -> Result<Answer, BoxError> {
    let Some(key) = command.key else { return run() };
    let today = command.context.time.duration_since(SystemTime::UNIX_EPOCH)?.as_secs() / DAY;
    let yesterday = today.saturating_sub(1);
    let mut days = vec![yesterday, today];
    // Later days exist if the agreed time was set back.
    while format == Format::Binary
        && let Some(last) = days.last()
        && let Some(row) = answers.range((last + 1, &[][..])..)?.next()
    {
        days.push(row?.0.value().0);
    }
    for day in days.into_iter().rev() {
        if let Some(kept) = answers.get((day, key))? {
            let (data, answer) = decode(kept.value())?;
            let same = data == command.data;
            return Ok(if same {
                answer
            } else {
                Err("the key belongs to another command".into())
            });
        }
    }
    let answer = run()?;
    for _ in 0..FORGET {
        if answers.first()?.is_none_or(|(at, _)| at.value().0 >= yesterday) {
            break;
        }
        answers.pop_first()?;
    }
    answers.insert((today, key), encode(format, command.data, &answer)?.as_slice())?;
    Ok(answer)
}

fn encode(format: Format, command: &[u8], answer: &Answer) -> Result<Vec<u8>, BoxError> {
    let (mut row, answer) = match (format, answer) {
        (Format::Json, _) => return Ok(serde_json::to_vec(&(command, answer))?),
        (Format::Binary, Ok(data)) => (vec![APPLIED], data.as_slice()),
        (Format::Binary, Err(reason)) => (vec![REFUSED], reason.as_bytes()),
    };
    write_bytes(&mut row, command)?;
    row.extend_from_slice(answer);
    Ok(row)
}

fn decode(row: &[u8]) -> Result<(Vec<u8>, Answer), BoxError> {
    match row.split_first() {
        Some((&APPLIED, mut rest)) => Ok((read_bytes(&mut rest)?, Ok(rest.to_vec()))),
        Some((&REFUSED, mut rest)) => {
            Ok((read_bytes(&mut rest)?, Err(str::from_utf8(rest)?.into())))
        }
        _ => Ok(serde_json::from_slice(row)?),
    }
}

/// Writes all answers, followed by a terminator: an empty row, or null.
pub(crate) fn save(
    format: Format,
    view: &ReadTransaction,
    out: &mut dyn Write,
) -> Result<(), BoxError> {
    for kept in view.open_table(ANSWERS)?.iter()? {
        let (at, row) = kept?;
        let ((day, key), row) = (at.value(), row.value());
        match format {
            Format::Json => serde_json::to_writer(&mut *out, &((day, key), row))?,
            Format::Binary => {
                write_bytes(out, row)?;
                write_bytes(out, key)?;
                out.write_all(&day.to_be_bytes())?;
            }
        }
    }
    match format {
        Format::Json => Ok(writeln!(out, "null")?),
        Format::Binary => write_bytes(out, &[]),
    }
}

/// Reads the next answer that [`save`] has written. None at the end.
pub(crate) fn load(format: Format, input: &mut impl BufRead) -> Result<Option<Row>, BoxError> {
    if format == Format::Json {
        return Ok(Option::deserialize(&mut serde_json::Deserializer::from_reader(input))?);
    }
    let row = read_bytes(input)?;
    if row.is_empty() {
        return Ok(None);
    }
    let (key, mut day) = (read_bytes(input)?, [0; 8]);
    input.read_exact(&mut day)?;
    Ok(Some(((u64::from_be_bytes(day), key), row)))
}

fn write_bytes(out: &mut dyn Write, bytes: &[u8]) -> Result<(), BoxError> {
    out.write_all(&u32::try_from(bytes.len())?.to_be_bytes())?;
    Ok(out.write_all(bytes)?)
}

fn read_bytes(input: &mut impl Read) -> Result<Vec<u8>, BoxError> {
    let (mut len, mut bytes) = ([0; 4], Vec::new());
    input.read_exact(&mut len)?;
    // A wrong length must not allocate more than the input holds.
    let len = u64::from(u32::from_be_bytes(len));
    if input.take(len).read_to_end(&mut bytes)? as u64 != len {
        return Err("an answer ends early".into());
    }
    Ok(bytes)
}
