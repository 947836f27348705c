//! Checks histories of `chaos` with porcupine-rs: `porcupine-check HISTORY.jsonl..`
//!
//! A history passes only if every key is linearizable, and a copy with one stale read is not. A
//! search that reaches its time limit fails the check.

mod register;

use std::collections::BTreeMap;
use std::error::Error;
use std::process::ExitCode;
use std::time::Duration;

use porcupine_rs::{CheckResult, check_operations_timeout};

use register::{Op, Outcome, Record};

/// After this time, the search for one key ends as undecided.
const LIMIT: Duration = Duration::from_secs(20);

fn main() -> ExitCode {
    let paths: Vec<_> = std::env::args().skip(1).collect();
    if paths.is_empty() {
        eprintln!("usage: porcupine-check HISTORY.jsonl..");
        return ExitCode::from(2);
    }
    let mut code = ExitCode::SUCCESS;
    for path in paths {
        match check_file(&path) {
            Ok(summary) => println!("{path}: {summary}"),
            Err(error) => {
                eprintln!("{path}: {error}");
                code = ExitCode::FAILURE;
            }
        }
    }
    code
}

fn check_file(path: &str) -> Result<String, Box<dyn Error>> {
    let mut keys: BTreeMap<String, Vec<Record>> = BTreeMap::new();
    for record in serde_json::Deserializer::from_slice(&std::fs::read(path)?).into_iter() {
        let record: Record = record?;
        keys.entry(record.key.clone()).or_default().push(record);
    }
    for (key, records) in &keys {
        match check_key(records) {
            CheckResult::Ok => {}
            CheckResult::Illegal => return Err(format!("{key} is not linearizable").into()),
            CheckResult::Unknown => {
                return Err(format!("{key} is undecided after {LIMIT:?}").into());
            }
        }
    }
    // A violation takes an exhaustive search, which is shortest with few unknown outcomes.
    let spoiled = (keys.values().filter_map(|records| with_stale_read(records)))
        .min_by_key(|records| records.iter().filter(|r| r.outcome == Outcome::Unknown).count())
        .ok_or("the history is too short: no key has a read after two puts")?;
    if check_key(&spoiled) != CheckResult::Illegal {
        return Err(format!("a forged stale read of {} was not found", spoiled[0].key).into());
    }
    let calls = keys.values().flatten().filter_map(Record::operation).count();
    Ok(format!("{calls} calls on {} keys are linearizable; a forged stale read is not", keys.len()))
}

/// The search is exponential in the writes with unknown outcomes. Each of them may have been lost,
/// so a valid order without those that no read has seen is valid for the whole history.
fn check_key(records: &[Record]) -> CheckResult {
    let was_read = |written: &str| {
        records.iter().any(|record| match &record.outcome {
            Outcome::Read { value: Some(value) } => value.contains(written),
            _ => false,
        })
    };
    let is_needed = |record: &&Record| {
        record.outcome != Outcome::Unknown || record.argument.as_deref().is_none_or(was_read)
    };
    match search(records.iter().filter(is_needed)) {
        CheckResult::Ok => CheckResult::Ok,
        CheckResult::Illegal | CheckResult::Unknown => search(records.iter()),
    }
}

fn search<'a>(records: impl Iterator<Item = &'a Record>) -> CheckResult {
    let operations: Vec<_> = records.filter_map(Record::operation).collect();
    check_operations_timeout(&operations, LIMIT)
}

/// A copy in which one read returns a value that was overwritten before the read began.
fn with_stale_read(records: &[Record]) -> Option<Vec<Record>> {
    let first_after = |op, time| {
        records.iter().position(|record| {
            let has_reply =
                matches!(record.outcome, Outcome::Written { .. } | Outcome::Read { .. });
            has_reply && record.op == op && record.invoked_us > time
        })
    };
    let old = &records[first_after(Op::Put, 0)?];
    let new = &records[first_after(Op::Put, old.returned_us)?];
    let read = first_after(Op::Get, new.returned_us)?;
    let mut spoiled = records.to_vec();
    spoiled[read].outcome = Outcome::Read { value: old.argument.clone() };
    Some(spoiled)
}
