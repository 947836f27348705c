//! The program of the tenants: its releases, its kinds, and their state.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use super::super::super::world::spawn;
use super::super::journal::LARGE;
use crate::base::lock::lock;
use crate::groups::{Groups, Kind, Leadership};
use crate::state::typed::{Queries, StateMachine};
use crate::storage::log::shared::{GroupId, MAX_SMALL_SNAPSHOT};
use crate::store::Context;
use crate::types::Term;

const OLD_KIND: &str = "old";
/// Not every release has it.
pub(super) const NEW_KIND: &str = "new";
pub(super) const NAMES: [&str; 5] = ["a", "b", LARGE, "x", "y"];
/// Those of the kind that every release has.
pub(super) const OLD_NAMES: &[&str] = NAMES.split_at(3).0;
/// The start of the row of a wake. The numbers of the writes whose timers have fired follow.
pub(super) const WAKE: &str = "wake";
/// The row of a command that has found a timer overdue.
pub(super) const OVERDUE: &str = "overdue";
/// Precedes the rows in a state, so that they can be found in a backup.
const HEADING: &str = "the rows:";

pub(super) fn kind_of(name: &str) -> &'static str {
    if OLD_NAMES.contains(&name) { OLD_KIND } else { NEW_KIND }
}

/// The program on one node.
#[derive(Default)]
pub(in super::super) struct Program {
    pub(super) kinds: BTreeMap<&'static str, Kind<Account>>,
    tasks: Arc<Mutex<Vec<Weak<Task>>>>,
}

/// The group and the term of a task of [`Kind::while_leading`].
type Task = (GroupId, Term);

impl Program {
    /// The tasks that have not been dropped, in order.
    pub(super) fn tasks(&self) -> Vec<Task> {
        let mut tasks: Vec<Task> =
            lock(&self.tasks).iter().filter_map(Weak::upgrade).map(|task| *task).collect();
        tasks.sort_unstable();
        tasks
    }
}

/// What a machine runs from its next start on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) struct Release {
    pub(in super::super) version: u32,
    pub(in super::super) protocol: u32,
    pub(super) has_new_kind: bool,
}

impl Release {
    pub(in super::super) fn register(self, node: &mut Groups) -> Program {
        let mut program = Program::default();
        for name in [OLD_KIND].into_iter().chain(self.has_new_kind.then_some(NEW_KIND)) {
            let (kind, all) = (node.typed(name, Account::new), program.tasks.clone());
            program.kinds.insert(name, kind.clone());
            let lead = move |leadership: Leadership<Account>| {
                let task = Arc::new((leadership.group().id(), leadership.term()));
                lock(&all).push(Arc::downgrade(&task));
                async move {
                    std::future::pending::<()>().await;
                    drop(task);
                }
            };
            drop(spawn(async move { kind.while_leading(lead).await }));
        }
        program
    }
}

/// Has a line for each command and each wake: what it was, and its group, token, seed and
/// program version. Every reply and answer is the whole text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in super::super) struct Account {
    rows: String,
    /// By the number of the write that has set them.
    pub(super) timers: BTreeMap<u64, SystemTime>,
    ballast: String,
}

impl Account {
    fn new(name: &str) -> Self {
        let ballast = "b".repeat(if name == LARGE { MAX_SMALL_SNAPSHOT } else { 0 });
        Self { rows: HEADING.to_owned(), timers: BTreeMap::new(), ballast }
    }

    fn add(&mut self, what: &str, at: &Context) {
        let version = at.program_version();
        self.rows += &format!("{what} {} {} {} {version}\n", at.group(), at.token(), at.seed());
    }
}

/// The rows in a backup. The name of the next field begins with a byte that is not ASCII.
pub(super) fn rows_in(backup: &[u8]) -> String {
    let mut texts = backup.utf8_chunks().map(|chunk| chunk.valid());
    texts.find_map(|text| text.split_once(HEADING)).expect("a backup has the state").1.to_owned()
}

#[derive(Debug, Serialize, Deserialize)]
pub(in super::super) struct Write {
    pub(super) number: u64,
    /// The version of the program that it needs.
    pub(super) needs: u32,
    pub(super) timer: Option<Duration>,
}

impl StateMachine for Account {
    type Command = Write;
    type Reply = String;

    fn apply(&mut self, write: Write, context: &Context) -> String {
        if self.next_wake().is_some_and(|due| due <= context.time) {
            self.add(OVERDUE, context);
        }
        self.timers.extend(write.timer.map(|delay| (write.number, context.time + delay)));
        self.add(&write.number.to_string(), context);
        self.query(())
    }

    fn needs(write: &Write) -> u32 {
        write.needs
    }

    fn next_wake(&self) -> Option<SystemTime> {
        self.timers.values().min().copied()
    }

    fn wake(&mut self, context: &Context) -> Option<String> {
        let due = self.timers.iter().filter(|(_, due)| **due <= context.time);
        let what = due.fold(WAKE.to_owned(), |what, (number, _)| format!("{what}-{number}"));
        self.timers.retain(|_, due| *due > context.time);
        self.add(&what, context);
        None
    }
}

impl Queries for Account {
    type Query = ();
    type Answer = String;

    fn query(&self, (): ()) -> String {
        self.rows[HEADING.len()..].to_owned()
    }
}
