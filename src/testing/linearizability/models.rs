//! Ready-made models: a key-value register with compare-and-set, a list to which values are
//! appended, and a counter.
//!
//! All of them are partitioned by key. Use [`KvAnswer::Done`] and the like for clients that learn
//! only that a write succeeded: they match every answer to a write.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Call, Model};

/// A map of registers with put, delete and compare-and-set.
#[derive(Clone, Copy, Debug, Default)]
pub struct Kv;

/// A command to [`Kv`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum KvWrite {
    /// Sets a value. The answer is the previous value.
    Put {
        /// The register.
        key: String,
        /// The new value.
        value: String,
    },
    /// Removes a value. The answer is the removed value.
    Delete {
        /// The register.
        key: String,
    },
    /// Sets a value if the current one is the expected one. The answer is [`KvAnswer::Swapped`].
    Cas {
        /// The register.
        key: String,
        /// The expected value. None means that there is no value.
        expected: Option<String>,
        /// The new value.
        value: String,
    },
}

/// A query to [`Kv`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum KvRead {
    /// Reads the current value.
    Get {
        /// The register.
        key: String,
    },
}

/// An answer of [`Kv`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum KvAnswer {
    /// A put or delete succeeded. Matches any previous value.
    Done,
    /// The value that was read, or the one before a put or delete.
    Value(Option<String>),
    /// Whether the compare-and-set found the expected value.
    Swapped(bool),
}

impl Model for Kv {
    type State = BTreeMap<String, String>;
    type Write = KvWrite;
    type Read = KvRead;
    type Answer = KvAnswer;

    fn initial(&self) -> Self::State {
        BTreeMap::new()
    }

    fn apply(&self, state: &mut Self::State, write: &KvWrite) -> KvAnswer {
        match write {
            KvWrite::Put { key, value } => {
                KvAnswer::Value(state.insert(key.clone(), value.clone()))
            }
            KvWrite::Delete { key } => KvAnswer::Value(state.remove(key)),
            KvWrite::Cas { key, expected, value } => {
                let as_expected = state.get(key) == expected.as_ref();
                if as_expected {
                    state.insert(key.clone(), value.clone());
                }
                KvAnswer::Swapped(as_expected)
            }
        }
    }

    fn query(&self, state: &Self::State, KvRead::Get { key }: &KvRead) -> KvAnswer {
        KvAnswer::Value(state.get(key).cloned())
    }

    fn agrees(&self, seen: &KvAnswer, answer: &KvAnswer) -> bool {
        seen == answer || *seen == KvAnswer::Done
    }

    fn partition(&self, call: &Call<KvWrite, KvRead>) -> Option<String> {
        Some(match call {
            Call::Write(
                KvWrite::Put { key, .. } | KvWrite::Delete { key } | KvWrite::Cas { key, .. },
            )
            | Call::Read(KvRead::Get { key }) => key.clone(),
        })
    }
}

/// Lists that only grow. Every read returns the whole order of the writes, so a lost, repeated or
/// reordered write is detected at once.
#[derive(Clone, Copy, Debug, Default)]
pub struct AppendList;

/// A command to [`AppendList`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Append {
    /// The list.
    pub key: String,
    /// The value to append.
    pub value: u64,
}

/// A query to [`AppendList`]. It reads the whole list.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReadList {
    /// The list.
    pub key: String,
}

/// An answer of [`AppendList`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ListAnswer {
    /// The value was appended. Matches any length.
    Done,
    /// The value was appended, and this is the new length.
    Length(u64),
    /// The whole list.
    List(Vec<u64>),
}

impl Model for AppendList {
    type State = BTreeMap<String, Vec<u64>>;
    type Write = Append;
    type Read = ReadList;
    type Answer = ListAnswer;

    fn initial(&self) -> Self::State {
        BTreeMap::new()
    }

    fn apply(&self, state: &mut Self::State, write: &Append) -> ListAnswer {
        let list = state.entry(write.key.clone()).or_default();
        list.push(write.value);
        ListAnswer::Length(list.len() as u64)
    }

    fn query(&self, state: &Self::State, read: &ReadList) -> ListAnswer {
        ListAnswer::List(state.get(&read.key).cloned().unwrap_or_default())
    }

    fn agrees(&self, seen: &ListAnswer, answer: &ListAnswer) -> bool {
        seen == answer || *seen == ListAnswer::Done
    }

    fn partition(&self, call: &Call<Append, ReadList>) -> Option<String> {
        Some(match call {
            Call::Write(Append { key, .. }) | Call::Read(ReadList { key }) => key.clone(),
        })
    }
}

/// Counters that wrap around.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counter;

/// A command to [`Counter`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Add {
    /// The counter.
    pub key: String,
    /// The number to add.
    pub amount: u64,
}

/// A query to [`Counter`]. It reads the value.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReadCounter {
    /// The counter.
    pub key: String,
}

/// An answer of [`Counter`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum CounterAnswer {
    /// The number was added. Matches any sum.
    Done,
    /// The value, after the addition if there was one.
    Value(u64),
}

impl Model for Counter {
    type State = BTreeMap<String, u64>;
    type Write = Add;
    type Read = ReadCounter;
    type Answer = CounterAnswer;

    fn initial(&self) -> Self::State {
        BTreeMap::new()
    }

    fn apply(&self, state: &mut Self::State, write: &Add) -> CounterAnswer {
        let value = state.entry(write.key.clone()).or_default();
        *value = value.wrapping_add(write.amount);
        CounterAnswer::Value(*value)
    }

    fn query(&self, state: &Self::State, read: &ReadCounter) -> CounterAnswer {
        CounterAnswer::Value(state.get(&read.key).copied().unwrap_or(0))
    }

    fn agrees(&self, seen: &CounterAnswer, answer: &CounterAnswer) -> bool {
        seen == answer || *seen == CounterAnswer::Done
    }

    fn partition(&self, call: &Call<Add, ReadCounter>) -> Option<String> {
        Some(match call {
            Call::Write(Add { key, .. }) | Call::Read(ReadCounter { key }) => key.clone(),
        })
    }
}
