//! Compatibility with the earlier versions of this program, whose Store was written by hand. A new
//! program needs none of this.
//!
//! Until `Command::Upgrade`, a member may run the first version. So until then, snapshots and
//! idempotency keys follow its rules. Afterwards, its formats are only read.

use std::io::{BufRead, Read, Write};
use std::time::SystemTime;

use raftline::redb::{
    Predecessor, ReadTransaction, ReadableTable, Rows, TableDefinition, Transaction,
};
use raftline::typed::Codec;
use raftline::{BoxError, Command};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::queue::{Counters, JOBS, Job, NEXT, UNIQUE};

/// Commands and their answers, by the day of the answer and by key.
pub const ANSWERS: TableDefinition<(u64, &[u8]), &[u8]> = TableDefinition::new("answers");

const DAY: u64 = 24 * 3600;
/// How many expired answers one command removes.
const FORGET: usize = 4;
/// The first line of a snapshot is at most this long, in bytes.
const MAX_HEAD: u64 = 1 << 10;

type Answer = Result<Vec<u8>, String>;
/// A day, a key, and the command with its answer.
type Row = ((u64, Vec<u8>), Vec<u8>);

/// The encoding of commands and replies.
pub struct Json;

impl Codec for Json {
    fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, String> {
        serde_json::to_vec(value).map_err(|e| e.to_string())
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
        serde_json::from_slice(bytes).map_err(|e| e.to_string())
    }
}

pub struct First;

impl Predecessor for First {
    fn file_name(&self) -> &str {
        "jobs.redb"
    }

    fn mark_table(&self) -> TableDefinition<'static, (), &'static [u8]> {
        TableDefinition::new("mark")
    }

    /// A line with the counters, the answers, and every job.
    fn read_snapshot(&self, mut input: &mut dyn BufRead, rows: &mut Rows) -> Result<(), BoxError> {
        let mut line = Vec::new();
        (&mut input).take(MAX_HEAD).read_until(b'\n', &mut line)?;
        let Counters { next, unique } = serde_json::from_slice(&line)
            .map(|next| Counters { next, unique: None })
            .or_else(|_| serde_json::from_slice(&line))
            .map_err(|e| format!("this is not a snapshot of a job queue: {e}"))?;
        if next > 1 {
            rows.insert(NEXT, (), next)?;
        }
        if let Some(unique) = &unique {
            rows.insert(UNIQUE, (), serde_json::to_vec(unique)?.as_slice())?;
        }
        let read_row = if unique.is_some() { read_binary_row } else { read_json_row };
        while let Some(((day, key), row)) = read_row(input)? {
            rows.insert(ANSWERS, (day, key.as_slice()), row.as_slice())?;
        }
        for job in serde_json::Deserializer::from_reader(input).into_iter() {
            let job: Job = job?;
            rows.insert(JOBS, job.id, serde_json::to_vec(&job)?.as_slice())?;
        }
        Ok(())
    }

    fn write_snapshot(&self, tx: &ReadTransaction, out: &mut dyn Write) -> Result<bool, BoxError> {
        let Counters { next, unique: None } = Counters::of_view(tx)? else { return Ok(false) };
        writeln!(out, "{next}")?;
        for kept in tx.open_table(ANSWERS)?.iter()? {
            let (at, row) = kept?;
            serde_json::to_writer(&mut *out, &(at.value(), row.value()))?;
        }
        writeln!(out, "null")?;
        for job in tx.open_table(JOBS)?.iter()? {
            out.write_all(job?.1.value())?;
        }
        Ok(true)
    }

    /// An answer counts on its day and the next.
    fn recall(&self, tx: &Transaction, command: &Command) -> Result<Option<Answer>, BoxError> {
        let (answers, key) = (tx.open_table(ANSWERS)?, command.key.unwrap_or_default());
        let today = day_of(command)?;
        let mut days = vec![today.saturating_sub(1), today];
        // Later days exist if the agreed time was set back. The first version ignores them.
        while let Some(last) = days.last()
            && let Some(row) = answers.range((last + 1, &[][..])..)?.next()
            && Counters::load(tx)?.unique.is_some()
        {
            days.push(row?.0.value().0);
        }
        for day in days.into_iter().rev() {
            if let Some(kept) = answers.get((day, key))? {
                let (data, answer) = decode_row(kept.value())?;
                let reused = || Err("the key belongs to another command".into());
                return Ok(Some(if data == command.data { answer } else { reused() }));
            }
        }
        Ok(None)
    }

    fn remember(
        &self,
        tx: &Transaction,
        command: &Command,
        answer: &Answer,
    ) -> Result<bool, BoxError> {
        let (mut answers, today) = (tx.open_table(ANSWERS)?, day_of(command)?);
        for _ in 0..FORGET {
            if answers.first()?.is_none_or(|(at, _)| at.value().0 + 1 >= today) {
                break;
            }
            answers.pop_first()?;
        }
        if Counters::load(tx)?.unique.is_some() {
            return Ok(false);
        }
        let row = serde_json::to_vec(&(command.data, answer))?;
        answers.insert((today, command.key.unwrap_or_default()), row.as_slice())?;
        Ok(true)
    }

    fn repeats_are_equal(&self) -> bool {
        true
    }

    fn restored_backup(&self, old: &ReadTransaction, new: &Transaction) -> Result<(), BoxError> {
        Ok(Counters::of_view(old)?.replaced_by(Counters::load(new)?).save(new)?)
    }
}

fn day_of(command: &Command) -> Result<u64, BoxError> {
    Ok(command.context.time.duration_since(SystemTime::UNIX_EPOCH)?.as_secs() / DAY)
}

/// Decodes a command and its answer. A binary row begins with 0 for a reply or 1 for a refusal.
fn decode_row(row: &[u8]) -> Result<(Vec<u8>, Answer), BoxError> {
    match row.split_first() {
        Some((0, mut rest)) => Ok((read_bytes(&mut rest)?, Ok(rest.to_vec()))),
        Some((1, mut rest)) => Ok((read_bytes(&mut rest)?, Err(str::from_utf8(rest)?.into()))),
        _ => Ok(serde_json::from_slice(row)?),
    }
}

fn read_json_row(input: &mut dyn BufRead) -> Result<Option<Row>, BoxError> {
    Ok(Option::deserialize(&mut serde_json::Deserializer::from_reader(input))?)
}

fn read_binary_row(mut input: &mut dyn BufRead) -> Result<Option<Row>, BoxError> {
    let row = read_bytes(&mut input)?;
    if row.is_empty() {
        return Ok(None);
    }
    let (key, mut day) = (read_bytes(&mut input)?, [0; 8]);
    input.read_exact(&mut day)?;
    Ok(Some(((u64::from_be_bytes(day), key), row)))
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
