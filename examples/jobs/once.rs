//! Remembers the answers to commands with a key, in the same transaction as their effect.

use std::io::{Read, Write};
use std::time::SystemTime;

use raftline::{BoxError, Command};
use redb::{ReadTransaction, ReadableTable, Table, TableDefinition};
use serde::Deserialize;
use serde_json::Deserializer;
use serde_json::de::IoRead;

/// Commands and their answers as JSON, by the day of the answer and by key.
pub(crate) const ANSWERS: TableDefinition<(u64, &[u8]), &[u8]> = TableDefinition::new("answers");

const DAY: u64 = 24 * 3600;
/// A command removes so many expired answers at most. All of a day at once would make a long pause.
const FORGET: usize = 4;

type Answer = Result<Vec<u8>, String>;

/// Runs a command, unless there is an answer under its key. Answers count for one to two days.
pub(crate) fn once(
    answers: &mut Table<'_, (u64, &[u8]), &[u8]>,
    command: &Command<'_>,
    run: impl FnOnce() -> Result<Answer, BoxError>,
) -> Result<Answer, BoxError> {
    let Some(key) = command.key else { return run() };
    let today = command.context.time.duration_since(SystemTime::UNIX_EPOCH)?.as_secs() / DAY;
    let yesterday = today.saturating_sub(1);
    for day in [today, yesterday] {
        if let Some(kept) = answers.get((day, key))? {
            let (data, answer): (Vec<u8>, Answer) = serde_json::from_slice(kept.value())?;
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
    answers.insert((today, key), serde_json::to_vec(&(command.data, &answer))?.as_slice())?;
    Ok(answer)
}

/// Writes all answers, and null behind them.
pub(crate) fn save(view: &ReadTransaction, out: &mut dyn Write) -> Result<(), BoxError> {
    for kept in view.open_table(ANSWERS)?.iter()? {
        let (at, answer) = kept?;
        serde_json::to_writer(&mut *out, &(at.value(), answer.value()))?;
    }
    Ok(writeln!(out, "null")?)
}

/// Reads the next answer that [`save`] has written. Returns its size in bytes, or None at the end.
pub(crate) fn load_one<R: Read>(
    answers: &mut Table<'_, (u64, &[u8]), &[u8]>,
    json: &mut Deserializer<IoRead<R>>,
) -> Result<Option<usize>, BoxError> {
    type Row = ((u64, Vec<u8>), Vec<u8>);
    let Some(((day, key), answer)) = Option::<Row>::deserialize(json)? else { return Ok(None) };
    answers.insert((day, key.as_slice()), answer.as_slice())?;
    Ok(Some(key.len() + answer.len()))
}
