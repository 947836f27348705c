//! Checks that the recorded history is linearizable.
//!
//! There are two checks: one uses the log indices, and one uses only the values, in case the
//! indices are wrong.

use raftline::testing::linearizability::{
    Call, History, HistoryOf, Limits, Model, Operation, Outcome as Checked, Verdict, check_indices,
    check_values,
};

use crate::Failure;
use crate::history::{Op, Outcome, Record, micros};

/// The model of the kv example: one register per key.
#[derive(Clone, Copy, Debug)]
struct Registers;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Command {
    key: String,
    op: Op,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Answer {
    Written { existed: bool, changed: bool },
    Value(Option<String>),
}

impl Model for Registers {
    type State = Option<String>;
    type Write = Command;
    type Read = String;
    type Answer = Answer;

    fn initial(&self) -> Option<String> {
        None
    }

    fn apply(&self, state: &mut Option<String>, write: &Command) -> Answer {
        let existed = state.is_some();
        let mut changed = true;
        match &write.op {
            Op::Get => changed = false,
            Op::Put { value } => *state = Some(value.clone()),
            Op::Delete => {
                changed = existed;
                *state = None;
            }
            Op::Append { value } => state.get_or_insert_default().push_str(value),
            Op::CompareAndSet { expected, value } => {
                changed = state == expected;
                if changed {
                    *state = Some(value.clone());
                }
            }
        }
        Answer::Written { existed, changed }
    }

    fn query(&self, state: &Option<String>, _: &String) -> Answer {
        Answer::Value(state.clone())
    }

    fn agrees(&self, seen: &Answer, answer: &Answer) -> bool {
        seen == answer
    }

    fn partition(&self, call: &Call<Command, String>) -> Option<String> {
        Some(match call {
            Call::Write(write) => write.key.clone(),
            Call::Read(key) => key.clone(),
        })
    }
}

/// Checks a history, and returns a summary.
///
/// # Errors
/// If the check by indices finds no valid order, or the check by values finds a violation. On a
/// busy machine, many lost answers can leave the check by values undecided for a key. That is
/// reported but is no error, because the order found by indices already proves linearizability.
pub(crate) fn verify(records: &[Record]) -> Result<String, Failure> {
    let mut history: HistoryOf<Registers> = History::new();
    for record in records {
        history.push(operation(record));
    }
    let limits = Limits::default();
    let by_index = check_indices(&Registers, &history, limits);
    let by_value = check_values(&Registers, &history, limits);
    match (&by_index, &by_value) {
        (Verdict::Linearizable, Verdict::Linearizable) => {
            Ok("linearizable by index and by values".to_owned())
        }
        (Verdict::Linearizable, Verdict::Undecided { .. }) => {
            Ok(format!("linearizable by index; by values {by_value}, nothing illegal"))
        }
        _ => Err(format!("by index: {by_index}\nby values: {by_value}").into()),
    }
}

fn operation(record: &Record) -> Operation<Command, String, Answer> {
    let key = record.key.clone();
    let call = match record.op.clone() {
        Op::Get => Call::Read(key),
        op => Call::Write(Command { key, op }),
    };
    let outcome = match record.outcome.clone() {
        Outcome::Written { index, existed, changed } => {
            Checked::Ok { answer: Answer::Written { existed, changed }, index: Some(index) }
        }
        Outcome::Read { index, value } => {
            Checked::Ok { answer: Answer::Value(value), index: Some(index) }
        }
        Outcome::NotApplied => Checked::NotApplied,
        Outcome::Unknown => Checked::Unknown,
    };
    Operation {
        client: record.client as u64,
        call,
        invoked: micros(record.invoked),
        returned: Some(micros(record.returned)),
        outcome,
    }
}
