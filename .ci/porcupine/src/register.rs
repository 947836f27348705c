//! The records that `tests/chaos/history.rs` saves, and the model of one key of the kv example.
//!
//! The model uses only the values and times that clients saw, never log indices.

use porcupine_rs::{Model, Operation};
use serde::Deserialize;

/// One call of a client. No two writes have the same `argument`.
#[derive(Clone, Debug, Deserialize)]
pub struct Record {
    pub key: String,
    pub op: Op,
    pub argument: Option<String>,
    pub expected: Option<String>,
    pub invoked_us: i64,
    pub returned_us: i64,
    pub outcome: Outcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Op {
    Get,
    Put,
    Delete,
    Append,
    Cas,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    NotApplied,
    Unknown,
    #[serde(untagged)]
    Written {
        existed: bool,
        changed: bool,
    },
    #[serde(untagged)]
    Read {
        value: Option<String>,
    },
}

impl Record {
    /// Returns `None` for a call that has neither changed nor seen the state.
    pub fn operation(&self) -> Option<Operation<Register>> {
        let return_time = match (&self.outcome, self.op) {
            (Outcome::NotApplied, _) | (Outcome::Unknown, Op::Get) => return None,
            // The write may take effect at any later time. After all other calls means never.
            (Outcome::Unknown, _) => i64::MAX,
            _ => self.returned_us,
        };
        let call_time = self.invoked_us;
        Some(Operation {
            client_id: None,
            call_time,
            return_time,
            op: self.clone(),
            metadata: None,
        })
    }
}

#[derive(Clone, Debug)]
pub struct Register;

impl Model for Register {
    type State = Option<String>;
    type Op = Record;
    type Metadata = ();

    fn init() -> Self::State {
        None
    }

    fn step(state: &Self::State, record: &Record) -> (bool, Self::State) {
        let next = match record.op {
            Op::Get => state.clone(),
            Op::Cas if *state != record.expected => state.clone(),
            Op::Put | Op::Cas => record.argument.clone(),
            Op::Delete => None,
            Op::Append => Some(state.iter().chain(&record.argument).map(String::as_str).collect()),
        };
        let outcome = match record.op {
            Op::Get => Outcome::Read { value: state.clone() },
            _ => Outcome::Written { existed: state.is_some(), changed: next != *state },
        };
        (record.outcome == Outcome::Unknown || record.outcome == outcome, next)
    }
}
