//! A durable Store and a `StateMachine` with one flaw each, for the tests of the suite, the
//! simulator and recordings.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io::{Read as _, Write as _};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use serde::{Deserialize, Serialize};

use crate::base::rng::Rng;
use crate::state::typed::StateMachine;
use crate::store::digest::DigestView;
use crate::store::durable::{Durable, DurableStore, Mark};
use crate::store::stream::{BoxError, Capture, Snapshot};
use crate::store::{Command, Context};

/// The flaw of a [`Journal`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flaw {
    None,
    /// Not a flaw: it does not support keys, and fails if it gets one.
    TakesNoKeys,
    /// Not a flaw: it has no digest.
    NoDigest,
    /// Not a flaw: it has no digest, and its snapshots iterate a `HashMap`.
    UnsortedSnapshots,
    /// Not a flaw: it has no digest, and each command appends an encoded `HashMap`.
    EncodedMaps,
    /// Not a flaw: the same, with snapshots in JSON.
    EncodedMapsInJson,
    IgnoresKeys,
    /// It ignores keys, and its replies do not show it.
    IgnoresKeysSilently,
    ForgetsRejections,
    KeysInMemory,
    KeysNotInSnapshot,
    KeysSurviveRestore,
    AcceptsReusedKeys,
    /// It appends lines in the order of a `HashSet`.
    Order,
    /// The same. Its snapshots are JSON, with the number of each line.
    OrderWithoutDigest,
    /// Its replies iterate a `HashSet`.
    UnsortedReplies,
    /// Its snapshots lack the lines, which only the digest shows.
    LinesNotInSnapshot,
    /// A restart loses the lines.
    LinesInMemory,
    DigestCounts,
    DigestOfMark,
    DigestIsLive,
    CountNotRestored,
    /// It rejects the command `double`, which it does not know, instead of failing.
    RejectsUnknown,
    /// A later version that knows the command `double`, and has reworded its rejection.
    Doubles,
    /// A later version that writes other lines.
    OtherLines,
    /// A later version that stores keys in another form.
    OtherKeys,
    /// A later version that reads both formats of snapshots, and writes JSON.
    WritesJson,
}

type Answer = Result<Vec<u8>, String>;
/// The first command with a key, and its answer.
type First = (Vec<u8>, Answer);
type Answers = BTreeMap<Vec<u8>, First>;
/// A snapshot in JSON: the count, the lines with or without their numbers, and the answers.
type JsonRows = (u64, Vec<(Option<usize>, u8)>, Vec<(Vec<u8>, First)>);

/// The first byte of any other snapshot.
const BINARY: u8 = 0;

/// What a [`Journal`] has committed.
#[derive(Clone, Default)]
pub(super) struct Tables {
    count: u64,
    /// No query shows them.
    lines: Vec<u8>,
    answers: Answers,
    mark: Option<Mark>,
}

/// Counts its commands, and appends their bytes to its lines.
pub(super) struct Journal {
    flaw: Flaw,
    tables: Arc<Mutex<Tables>>,
    digests: AtomicU64,
}

impl Journal {
    /// Returns a function that opens the Store with a number, after wiping it if the flag is set.
    pub(super) fn opener(flaw: Flaw) -> impl Fn(u64, bool) -> Durable<Self> + Send {
        let disks = Mutex::<BTreeMap<u64, Arc<Mutex<Tables>>>>::default();
        move |id, wiped| {
            let mut disks = disks.lock().unwrap();
            if wiped {
                disks.remove(&id);
            }
            let tables = disks.entry(id).or_default().clone();
            match flaw {
                Flaw::KeysInMemory => tables.lock().unwrap().answers.clear(),
                Flaw::LinesInMemory => tables.lock().unwrap().lines.clear(),
                _ => {}
            }
            Durable::new(Self { flaw, tables, digests: AtomicU64::new(0) }).unwrap()
        }
    }

    pub(super) fn command(rng: &mut Rng) -> Vec<u8> {
        let first = rng.pick(b"acegikmo");
        vec![first, first + 1]
    }

    fn writes_json(&self) -> bool {
        matches!(self.flaw, Flaw::OrderWithoutDigest | Flaw::EncodedMapsInJson | Flaw::WritesJson)
    }

    fn run(&self, tables: &mut Tables, command: &[u8]) -> Result<Vec<u8>, String> {
        match (command, self.flaw) {
            (b"ab", flaw) if tables.count.is_multiple_of(2) => {
                return Err(if flaw == Flaw::Doubles { "later" } else { "not now" }.to_owned());
            }
            (b"double", Flaw::Doubles) => tables.count *= 2,
            (b"double", _) => return Err("unknown command".to_owned()),
            _ => tables.count += 1,
        }
        let unsorted: Vec<u8> = HashSet::<&u8>::from_iter(command).into_iter().copied().collect();
        match self.flaw {
            Flaw::Order
            | Flaw::OrderWithoutDigest
            | Flaw::EncodedMaps
            | Flaw::EncodedMapsInJson => tables.lines.extend(&unsorted),
            Flaw::OtherLines => tables.lines.extend(command.iter().rev()),
            _ => tables.lines.extend(command),
        }
        Ok(match self.flaw {
            Flaw::UnsortedReplies => unsorted,
            _ => tables.count.to_string().into_bytes(),
        })
    }
}

impl DurableStore for Journal {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        Ok(self.tables.lock().unwrap().mark)
    }

    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        let mut tables = self.tables.lock().unwrap();
        let mut answers = Vec::new();
        for command in batch {
            let reads_double = matches!(self.flaw, Flaw::Doubles | Flaw::RejectsUnknown);
            if command.data == b"double" && !reads_double {
                return Err("unknown command".into());
            }
            let key = match self.flaw {
                Flaw::TakesNoKeys if command.key.is_some() => return Err("a key".into()),
                Flaw::IgnoresKeys | Flaw::IgnoresKeysSilently => None,
                Flaw::OtherKeys => command.key.map(<[u8]>::to_ascii_uppercase),
                _ => command.key.map(<[u8]>::to_vec),
            };
            let known = key.as_ref().and_then(|key| tables.answers.get(key).cloned());
            let (data, mut answer) = known
                .unwrap_or_else(|| (command.data.to_vec(), self.run(&mut tables, command.data)));
            if data != command.data && self.flaw != Flaw::AcceptsReusedKeys {
                answer = Err("the key is used".to_owned());
            } else if answer.is_ok() || self.flaw != Flaw::ForgetsRejections {
                tables.answers.extend(key.map(|key| (key, (data, answer.clone()))));
            }
            answers.push(if self.flaw == Flaw::IgnoresKeysSilently { Ok(vec![]) } else { answer });
        }
        tables.mark = Some(mark);
        Ok(answers)
    }

    fn query(&self, _query: &[u8]) -> Result<Vec<u8>, BoxError> {
        Ok(self.tables.lock().unwrap().count.to_string().into_bytes())
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        let Tables { count, mut lines, mut answers, .. } = self.tables.lock().unwrap().clone();
        match self.flaw {
            Flaw::KeysNotInSnapshot => answers.clear(),
            Flaw::LinesNotInSnapshot => lines.clear(),
            _ => {}
        }
        if self.writes_json() {
            let number = |n| (self.flaw == Flaw::OrderWithoutDigest).then_some(n);
            let lines = lines.into_iter().enumerate().map(|(n, line)| (number(n), line));
            let rows: JsonRows = (count, lines.collect(), answers.into_iter().collect());
            return Ok(serde_json::to_vec(&rows)?.into());
        }
        let mut bytes = bincode::serialize(&(BINARY, count, lines, answers))?;
        if self.flaw == Flaw::UnsortedSnapshots {
            // Two items are the most likely to keep their order by chance.
            bytes.extend((0..count.min(2) as u8).collect::<HashSet<_>>());
        }
        Ok(bytes.into())
    }

    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        let mut bytes = Vec::new();
        snapshot.read_to_end(&mut bytes)?;
        let (count, lines, mut answers): (_, _, Answers) = match bytes.split_first() {
            Some((&BINARY, rows)) => bincode::deserialize(rows)?,
            _ if self.writes_json() => {
                let (count, lines, answers): JsonRows = serde_json::from_slice(&bytes)?;
                (count, lines.into_iter().map(|line| line.1).collect(), Answers::from_iter(answers))
            }
            _ => return Err("unknown format".into()),
        };
        let mut tables = self.tables.lock().unwrap();
        if self.flaw == Flaw::KeysSurviveRestore {
            answers.append(&mut tables.answers);
        }
        let count = if self.flaw == Flaw::CountNotRestored { 0 } else { count };
        *tables = Tables { count, lines, answers, mark: Some(mark) };
        Ok(())
    }

    fn check(command: &[u8]) -> Result<(), BoxError> {
        if command.is_empty() { Err("an empty command".into()) } else { Ok(()) }
    }

    fn remembers_answers(&self) -> bool {
        self.flaw != Flaw::TakesNoKeys
    }

    fn replies_are_comparable(&self) -> bool {
        true
    }

    fn digest(&self) -> Result<Option<DigestView>, BoxError> {
        let (flaw, live) = (self.flaw, self.tables.clone());
        let view = live.lock().unwrap().clone();
        let extra = match flaw {
            Flaw::NoDigest
            | Flaw::UnsortedSnapshots
            | Flaw::EncodedMaps
            | Flaw::EncodedMapsInJson
            | Flaw::OrderWithoutDigest => return Ok(None),
            Flaw::DigestCounts => self.digests.fetch_add(1, Ordering::Relaxed).to_string().into(),
            Flaw::DigestOfMark => view.mark.map_or(Vec::new(), |mark| mark.to_bytes().to_vec()),
            _ => Vec::new(),
        };
        Ok(Some(DigestView::new(move |hasher| {
            let view = if flaw == Flaw::DigestIsLive { live.lock().unwrap().clone() } else { view };
            Ok(hasher.write_all(&[view.lines, extra].concat())?)
        })))
    }
}

/// The flaw of [`Waiters`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Picks {
    /// Not a flaw.
    Lowest,
    /// The holder is the first key of a `HashMap`, and no reply shows it.
    FirstAsHolder,
    /// The reply is the first key of a `HashMap`.
    FirstAsReply,
}

/// Its state and its replies hold hashed collections.
#[derive(Serialize, Deserialize)]
pub(super) struct Waiters {
    picks: Picks,
    seen: HashSet<String>,
    waiting: HashMap<u64, String>,
    holder: Option<u64>,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Order {
    Wait { id: u64 },
}

impl Waiters {
    pub(super) fn new(picks: Picks) -> Self {
        Self { picks, seen: HashSet::new(), waiting: HashMap::new(), holder: None }
    }

    pub(super) fn command(rng: &mut Rng) -> Order {
        Order::Wait { id: rng.below(12) }
    }
}

impl StateMachine for Waiters {
    type Command = Order;
    type Reply = (HashMap<u64, String>, Option<u64>);

    fn apply(&mut self, Order::Wait { id }: Order, _: &Context) -> Self::Reply {
        self.seen.insert(format!("n{id}"));
        self.waiting.insert(id, format!("n{id}"));
        let pick = |flaw| match self.picks == flaw {
            true => self.waiting.keys().next().copied(),
            false => self.waiting.keys().min().copied(),
        };
        let (holder, reply) = (pick(Picks::FirstAsHolder), pick(Picks::FirstAsReply));
        self.holder = holder;
        (self.waiting.clone(), reply)
    }
}
