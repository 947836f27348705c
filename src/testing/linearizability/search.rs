//! The search for an order that explains every answer (Wing and Gong 1993, Lowe 2017). It goes
//! depth-first over the operations that may come next, and caches every visited pair of (operations
//! taken, state).
//!
//! To *take* an operation is to append it to the order. A *due* operation has an end and must be in
//! the order. An *open* one has no end and may be left out.
//!
//! Invariants:
//! - An operation is taken only after every operation that ended before it began.
//! - An operation without an end may be taken at any time after its beginning, or never.
//! - A read whose answer fits is taken at once and is never undone: if an order exists without it
//!   at this place, one exists with it. This is not true for a write that changes nothing here,
//!   because it may be needed later, where it changes something.
//! - An operation without an end is not taken where it changes nothing, because it need not happen
//!   at all.

use std::collections::{BTreeSet, HashSet};
use std::fmt::Debug;

use super::history::OpId;
use super::{Call, Model};

/// A point in the order: (log position or 0, time), compared lexicographically.
pub(super) type Instant = (u64, u64);
/// How many different answers of the model are kept for the explanation.
const ANSWERS_KEPT: usize = 5;

/// An operation for which the search must find a place.
pub(super) struct Task<'a, M: Model> {
    pub(super) op: OpId,
    pub(super) call: &'a Call<M::Write, M::Read>,
    /// None: any answer fits.
    pub(super) answer: Option<&'a M::Answer>,
    pub(super) begin: Instant,
    /// None: the operation may come at any place after its beginning, or at none.
    pub(super) end: Option<Instant>,
}

impl<M: Model> Clone for Task<'_, M> {
    fn clone(&self) -> Self {
        Self { op: self.op, call: self.call, answer: self.answer, ..*self }
    }
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Found {
    Order,
    /// No order exists. Contains the answers that the model gave to the watched operation.
    NoOrder(BTreeSet<String>),
    GaveUp(u64),
}

/// Which candidate a configuration tries next.
#[derive(Clone, Copy)]
enum Cursor {
    /// First, reads whose answers match the state.
    Fresh,
    /// Then writes that must be in the order. Holds a node of the linked list.
    Due(usize),
    /// Then writes of unknown outcome. Holds an index into `Search::open`.
    Open(usize),
}

/// Cache key: the state and the set of taken operations. All due operations before `below` are
/// taken. Bitsets cover the later due operations and the open ones.
#[derive(PartialEq, Eq, Hash)]
struct Taken<S> {
    below: usize,
    above: Box<[u64]>,
    open: Box<[u64]>,
    state: S,
}

struct Frame<S> {
    state: S,
    cursor: Cursor,
    /// This operation was taken without a choice, so there is no alternative to try.
    forced: bool,
    highest: usize,
}

struct Search<'a, 's, M: Model> {
    model: &'s M,
    due: Vec<&'s Task<'a, M>>,
    open: Vec<&'s Task<'a, M>>,
    /// A linked list of beginnings and ends, in order. Node 0 is its head and follows the last
    /// node.
    next: Vec<usize>,
    previous: Vec<usize>,
    /// For each node: the due task, and whether the node is the beginning of that task.
    nodes: Vec<(usize, bool)>,
    /// For each due task: the nodes of its beginning and its end.
    ends: Vec<(usize, usize)>,
    taken: Vec<u64>,
    taken_open: Vec<u64>,
    lowest_left: usize,
    highest: usize,
    left: usize,
    tried: HashSet<Taken<M::State>>,
    steps: u64,
    watched: Option<OpId>,
    answers: BTreeSet<String>,
}

/// A state, and the tasks without an end that took effect before it.
pub(super) struct Reached<S> {
    pub(super) state: S,
    pub(super) open: Vec<OpId>,
}

/// Searches for an order of the tasks, with at most `steps` steps.
pub(super) fn search<M: Model>(model: &M, tasks: &[Task<'_, M>], steps: u64) -> Found {
    search_from(model, model.initial(), tasks, steps, None)
}

/// Like [`search`], from another state. Keeps the answers that the watched operation could have
/// got.
pub(super) fn search_from<M: Model>(
    model: &M,
    start: M::State,
    tasks: &[Task<'_, M>],
    steps: u64,
    watched: Option<OpId>,
) -> Found {
    Search::new(model, tasks, watched).run(start, steps, |_, _| true)
}

/// Every state in which an order of the tasks can end. None if there are too many or the search
/// takes too many steps.
pub(super) fn all_ends<M: Model>(
    model: &M,
    tasks: &[Task<'_, M>],
    steps: u64,
    most: usize,
) -> Option<Vec<Reached<M::State>>> {
    let mut ends = Vec::new();
    let found = Search::new(model, tasks, None).run(model.initial(), steps, |search, state| {
        let open = search.open.iter().enumerate().filter(|(n, _)| is_set(&search.taken_open, *n));
        let open = open.map(|(_, task)| task.op).collect();
        ends.push(Reached { state: state.clone(), open });
        ends.len() > most
    });
    match found {
        Found::NoOrder(_) => Some(ends),
        Found::Order | Found::GaveUp(_) => None,
    }
}

fn is_set(bits: &[u64], n: usize) -> bool {
    bits.get(n / 64).is_some_and(|word| word >> (n % 64) & 1 == 1)
}

impl<'a, 's, M: Model> Search<'a, 's, M> {
    fn new(model: &'s M, tasks: &'s [Task<'a, M>], watched: Option<OpId>) -> Self {
        let (mut due, mut open): (Vec<_>, Vec<_>) = tasks.iter().partition(|t| t.end.is_some());
        open.retain(|task| matches!(task.call, Call::Write(_)));
        due.sort_by_key(|task| (task.begin, task.op));
        open.sort_by_key(|task| (task.begin, task.op));
        // At the same instant, beginnings come before ends, because the two operations are
        // concurrent.
        let mut events: Vec<(Instant, bool, usize)> = Vec::with_capacity(due.len() * 2);
        for (n, task) in due.iter().enumerate() {
            events.push((task.begin, false, n));
            events.push((task.end.unwrap_or(task.begin), true, n));
        }
        events.sort_unstable();
        let count = events.len() + 1;
        let mut nodes = vec![(0, false)];
        let mut ends = vec![(0, 0); due.len()];
        for (node, (_, is_end, task)) in (1..).zip(events) {
            nodes.push((task, !is_end));
            match is_end {
                false => ends[task].0 = node,
                true => ends[task].1 = node,
            }
        }
        Self {
            model,
            next: (0..count).map(|n| (n + 1) % count).collect(),
            previous: (0..count).map(|n| (n + count - 1) % count).collect(),
            nodes,
            ends,
            taken: vec![0; due.len().div_ceil(64)],
            taken_open: vec![0; open.len().div_ceil(64)],
            lowest_left: 0,
            highest: 0,
            left: due.len(),
            tried: HashSet::new(),
            steps: 0,
            watched,
            answers: BTreeSet::new(),
            due,
            open,
        }
    }

    /// Searches until `enough` accepts an order.
    fn run(
        &mut self,
        start: M::State,
        limit: u64,
        mut enough: impl FnMut(&Self, &M::State) -> bool,
    ) -> Found {
        let mut stack: Vec<Frame<M::State>> = Vec::new();
        let mut state = start;
        let mut cursor = Cursor::Fresh;
        loop {
            if self.left == 0 {
                if enough(self, &state) {
                    return Found::Order;
                }
            } else if self.steps > limit {
                return Found::GaveUp(self.steps);
            } else {
                let highest = self.highest;
                if let Some((taken, after, forced)) = self.advance(cursor, &state) {
                    let before = std::mem::replace(&mut state, after);
                    stack.push(Frame { state: before, cursor: taken, forced, highest });
                    cursor = Cursor::Fresh;
                    continue;
                }
            }
            loop {
                let Some(frame) = stack.pop() else {
                    return Found::NoOrder(std::mem::take(&mut self.answers));
                };
                self.give_back(frame.cursor);
                self.highest = frame.highest;
                if !frame.forced {
                    state = frame.state;
                    cursor = self.behind(frame.cursor);
                    break;
                }
            }
        }
    }

    fn behind(&self, cursor: Cursor) -> Cursor {
        match cursor {
            Cursor::Fresh => Cursor::Due(self.next[0]),
            Cursor::Due(node) => Cursor::Due(self.next[node]),
            Cursor::Open(n) => Cursor::Open(n + 1),
        }
    }

    /// Takes the next candidate from the cursor on. Returns the new state, and whether the
    /// operation was taken without a choice.
    fn advance(&mut self, cursor: Cursor, state: &M::State) -> Option<(Cursor, M::State, bool)> {
        let (mut node, mut open) = (self.next[0], 0);
        match cursor {
            Cursor::Fresh => {
                if let Some(read) = self.agreeing_read(state) {
                    self.take(Cursor::Due(read));
                    return Some((Cursor::Due(read), state.clone(), true));
                }
            }
            Cursor::Due(from) => node = from,
            Cursor::Open(from) => (node, open) = (self.first_end(), from),
        }
        while self.nodes[node].1 {
            if let Some(after) = self.try_due(node, state) {
                return Some((Cursor::Due(node), after, false));
            }
            node = self.next[node];
        }
        let until = self.due[self.nodes[self.first_end()].0].end;
        while self.open.get(open).is_some_and(|task| Some(task.begin) <= until) {
            if let Some(after) = self.try_open(open, state) {
                return Some((Cursor::Open(open), after, false));
            }
            open += 1;
        }
        None
    }

    /// The first end in the list. Operations that begin after it may not be taken yet.
    fn first_end(&self) -> usize {
        let mut node = self.next[0];
        while self.nodes[node].1 {
            node = self.next[node];
        }
        node
    }

    fn agreeing_read(&mut self, state: &M::State) -> Option<usize> {
        let mut node = self.next[0];
        while self.nodes[node].1 {
            let task = self.due[self.nodes[node].0];
            if let Call::Read(read) = task.call {
                self.steps += 1;
                let answer = self.model.query(state, read);
                if self.agrees(task, &answer) {
                    return Some(node);
                }
            }
            node = self.next[node];
        }
        None
    }

    fn try_due(&mut self, node: usize, state: &M::State) -> Option<M::State> {
        let task = self.due[self.nodes[node].0];
        let Call::Write(write) = task.call else { return None };
        self.steps += 1;
        let mut after = state.clone();
        let answer = self.model.apply(&mut after, write);
        if !self.agrees(task, &answer) {
            return None;
        }
        self.take_if_new(Cursor::Due(node), after)
    }

    fn try_open(&mut self, n: usize, state: &M::State) -> Option<M::State> {
        let Call::Write(write) = self.open[n].call else { return None };
        if is_set(&self.taken_open, n) {
            return None;
        }
        self.steps += 1;
        let mut after = state.clone();
        self.model.apply(&mut after, write);
        if after == *state {
            return None;
        }
        self.take_if_new(Cursor::Open(n), after)
    }

    /// Takes a write that leads to the state `after`, unless the search has been there before.
    fn take_if_new(&mut self, cursor: Cursor, after: M::State) -> Option<M::State> {
        self.take(cursor);
        if self.is_new(&after) {
            return Some(after);
        }
        self.give_back(cursor);
        None
    }

    fn agrees(&mut self, task: &Task<'a, M>, answer: &M::Answer) -> bool {
        let agrees = task.answer.is_none_or(|seen| self.model.agrees(seen, answer));
        if !agrees && self.watched == Some(task.op) && self.answers.len() < ANSWERS_KEPT {
            self.answers.insert(format!("{answer:?}"));
        }
        agrees
    }

    /// Remembers which operations are taken now, together with the state. Returns false if the
    /// search has been here before.
    fn is_new(&mut self, state: &M::State) -> bool {
        let words = self.lowest_left / 64..(self.highest / 64 + 1).min(self.taken.len());
        let mut above = self.taken.get(words).unwrap_or_default();
        while let Some((0, rest)) = above.split_last() {
            above = rest;
        }
        self.tried.insert(Taken {
            below: self.lowest_left,
            above: above.into(),
            open: self.taken_open.clone().into(),
            state: state.clone(),
        })
    }

    fn take(&mut self, cursor: Cursor) {
        match cursor {
            Cursor::Fresh => {}
            Cursor::Open(n) => self.taken_open[n / 64] |= 1 << (n % 64),
            Cursor::Due(node) => {
                let task = self.nodes[node].0;
                self.taken[task / 64] |= 1 << (task % 64);
                self.highest = self.highest.max(task);
                self.left -= 1;
                while is_set(&self.taken, self.lowest_left) {
                    self.lowest_left += 1;
                }
                let (begin, end) = self.ends[task];
                for node in [begin, end] {
                    let (previous, next) = (self.previous[node], self.next[node]);
                    self.next[previous] = next;
                    self.previous[next] = previous;
                }
            }
        }
    }

    /// Undoes the last [`Self::take`].
    fn give_back(&mut self, cursor: Cursor) {
        match cursor {
            Cursor::Fresh => {}
            Cursor::Open(n) => self.taken_open[n / 64] &= !(1 << (n % 64)),
            Cursor::Due(node) => {
                let task = self.nodes[node].0;
                self.taken[task / 64] &= !(1 << (task % 64));
                self.left += 1;
                self.lowest_left = self.lowest_left.min(task);
                let (begin, end) = self.ends[task];
                for node in [end, begin] {
                    let (previous, next) = (self.previous[node], self.next[node]);
                    self.next[previous] = node;
                    self.previous[next] = node;
                }
            }
        }
    }
}
