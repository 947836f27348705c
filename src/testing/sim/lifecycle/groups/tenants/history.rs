//! What the clients have seen under each name, and the checks T1 to T5 and T11.
//!
//! No search is needed: each answer names its group and has all of its rows, so two calls can be
//! compared directly.

use std::collections::{BTreeMap, BTreeSet};

use super::account::{OVERDUE, WAKE};
use crate::storage::log::shared::GroupId;
use crate::store::token::Token;
use crate::testing::contain::contained;

/// The end of a call that has failed, and may still take effect.
pub(super) const OPEN: u64 = u64::MAX;

/// When a call began and ended, by [`History::now`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Interval(pub(super) u64, pub(super) u64);

impl Interval {
    fn precedes(self, other: Self) -> bool {
        self.1 < other.0
    }

    /// Whether it may have taken effect after one call and before another.
    fn fits(self, after: Self, before: Self) -> bool {
        !self.precedes(after) && !before.precedes(self)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Call {
    /// A query or a backup.
    Read,
    /// The last row is its own.
    Write,
    Restore,
}

/// A call that a group has answered, and the rows after it.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) interval: Interval,
    pub(super) call: Call,
    pub(super) group: GroupId,
    pub(super) rows: String,
}

/// The calls under one name.
#[derive(Debug, Default)]
pub(super) struct Calls {
    pub(super) answers: Vec<Answer>,
    /// The calls that have found no group, or have not found the group of their handle.
    pub(super) misses: Vec<(Interval, Option<GroupId>)>,
    /// The opens whose first call has found no group. A delete must have come between the two.
    pub(super) vain_opens: Vec<Interval>,
    /// The deletes and the restores that were not refused.
    pub(super) deletes: Vec<Interval>,
    pub(super) restores: Vec<(Interval, String)>,
}

#[derive(Debug, Default)]
pub(super) struct History {
    clock: u64,
    pub(super) names: BTreeMap<&'static str, Calls>,
    /// The numbers of the writes that were refused, and of those with an idempotency key.
    pub(super) refused: BTreeSet<u64>,
    pub(super) keyed: BTreeSet<u64>,
    /// The program version that the catalogue had before it created the groups from this id on.
    pub(super) versions: BTreeMap<GroupId, u32>,
}

struct Row<'a> {
    what: &'a str,
    group: GroupId,
    token: Token,
    seed: &'a str,
    version: u32,
}

impl<'a> Row<'a> {
    fn of(line: &'a str) -> Self {
        let mut words = line.split(' ');
        let mut next = || words.next().expect("invariant: a row has five words");
        let (what, group) = (next(), next().parse().expect("invariant: it is a number"));
        let token = next().parse().expect("a token reads its text");
        let seed = next();
        Self {
            what,
            group,
            token,
            seed,
            version: next().parse().expect("invariant: it is a number"),
        }
    }
}

impl History {
    pub(super) fn now(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    pub(super) fn of(&mut self, name: &'static str) -> &mut Calls {
        self.names.entry(name).or_default()
    }

    /// Records that the cluster is at rest, so that no failed call takes effect any more.
    pub(super) fn close(&mut self) {
        let now = self.now();
        for Calls { deletes, restores, .. } in self.names.values_mut() {
            let intervals =
                deletes.iter_mut().chain(restores.iter_mut().map(|(interval, _)| interval));
            intervals.for_each(|interval| interval.1 = interval.1.min(now));
        }
    }

    /// Panics if a promise is broken. Every call must have returned.
    pub(super) fn check(&self) {
        self.check_versions();
        for (name, calls) in &self.names {
            calls.check_lives(name);
            calls.check_states(name);
            calls.check_tokens(name);
        }
        self.check_rows();
    }

    /// T11. Each answer has the rows as one replica has computed them, perhaps in a replay.
    fn check_versions(&self) {
        let mut seen = BTreeMap::new();
        let answers = self.names.values().flat_map(|calls| &calls.answers);
        for line in BTreeSet::from_iter(answers.flat_map(|answer| answer.rows.lines())) {
            let Row { group, token, version, .. } = Row::of(line);
            let other = *seen.entry((group, token)).or_insert(version);
            assert!(other == version, "T11: another replica sees version {other} at {line}");
            assert!(!self.is_outdated(line), "T11: a group begins below the catalogue: {line}");
        }
    }

    /// Whether a row has a lower version than the catalogue had before it created the group.
    pub(super) fn is_outdated(&self, line: &str) -> bool {
        let Row { group, version, .. } = Row::of(line);
        self.versions.range(..=group).any(|(_, least)| version < *least)
    }

    /// What is applied once or never, and what is unique in the cluster.
    fn check_rows(&self) {
        let (mut events, mut tokens, mut seeds) =
            <(BTreeSet<_>, BTreeSet<_>, BTreeSet<_>)>::default();
        for (name, calls) in &self.names {
            let lines: BTreeSet<&str> = calls.answers.iter().flat_map(|a| a.rows.lines()).collect();
            for Row { what, token, seed, .. } in lines.into_iter().map(Row::of) {
                assert!(what != OVERDUE, "T5: a command of {name} finds a timer overdue");
                assert!(what != WAKE, "T5: {name} is woken while no timer is due");
                // A restore brings timers back, and forgets the later keys.
                let (is_first, was_restored) = (events.insert(what), !calls.restores.is_empty());
                let number = what.parse::<u64>().ok();
                if let Some(number) = &number {
                    assert!(!self.refused.contains(number), "T2: the refused write {what} counts");
                    let may_repeat = was_restored && self.keyed.contains(number);
                    assert!(is_first || may_repeat, "T2: write {what} of {name} has two rows");
                }
                assert!(is_first || was_restored, "T5: {what} of {name} has two rows");
                assert!(tokens.insert(token), "T4: {what} of {name} repeats {token}");
                assert!(seeds.insert(seed), "T4: {what} of {name} repeats the seed {seed}");
            }
        }
    }
}

impl Calls {
    /// T1.
    fn check_lives(&self, name: &str) {
        for open in &self.vain_opens {
            let has_cause = self.deletes.iter().any(|delete| delete.fits(*open, *open));
            assert!(has_cause, "T1: {name} is opened at {open:?}, and has no group");
        }
        // Each group has existed before the first of these times, and after the second.
        let mut lives: BTreeMap<GroupId, (u64, u64)> = BTreeMap::new();
        for Answer { interval, group, .. } in &self.answers {
            let (from, until) = lives.entry(*group).or_insert((OPEN, 0));
            (*from, *until) = (interval.1.min(*from), interval.0.max(*until));
        }
        let mut deletes = self.deletes.clone();
        deletes.sort_by_key(|interval| interval.1);
        for (&group, &(from, until)) in &lives {
            let misses = self.misses.iter();
            let misses =
                misses.filter(|(interval, of)| of.map_or(from < interval.0, |id| id == group));
            let successors = lives.range(group + 1..).map(|(_, (from, _))| *from);
            let Some(gone) = misses.map(|(interval, _)| interval.1).chain(successors).min() else {
                continue;
            };
            assert!(until < gone, "T1: {name} ({group}) is gone at {gone}, and answers at {until}");
            let cause = deletes.iter().position(|interval| interval.0 < gone && until < interval.1);
            let cause = cause.map(|at| deletes.remove(at));
            assert!(cause.is_some(), "T1: {name} ({group}) is gone at {gone} without a delete");
        }
    }

    /// For each restore that may explain the second answer after the first, the rows since then.
    fn since_restores<'a>(&'a self, a: Interval, b: &'a Answer) -> impl Iterator<Item = &'a str> {
        let between =
            self.restores.iter().filter(move |(interval, _)| interval.fits(a, b.interval));
        between.filter_map(|(_, backup)| b.rows.strip_prefix(backup.as_str()))
    }

    fn may_follow(&self, a: &Answer, b: &Answer) -> bool {
        let added = b.rows.strip_prefix(a.rows.as_str());
        let extends = added.is_some_and(|added| b.call != Call::Write || !added.is_empty());
        !b.interval.precedes(a.interval)
            && (extends || self.since_restores(a.interval, b).next().is_some())
    }

    /// T2 and T3.
    fn check_states(&self, name: &str) {
        for (at, b) in self.answers.iter().enumerate() {
            let is_own = |rows: &str| rows.lines().take(1).all(|row| Row::of(row).group == b.group);
            let has_origin = is_own(&b.rows) || self.since_restores(Interval(0, 0), b).any(is_own);
            assert!(has_origin, "T2: {name} has the rows of another group: {b:?}");
            for a in self.answers[..at].iter().filter(|a| a.group == b.group) {
                let has_order = self.may_follow(a, b) || self.may_follow(b, a);
                assert!(has_order, "T2: no order of {name} explains both\n{a:?}\n{b:?}");
                if a.call == Call::Restore && a.interval.precedes(b.interval) {
                    let earlier =
                        || self.answers.iter().filter(|old| old.interval.precedes(a.interval));
                    let is_new = |rows: &str| {
                        let start = b.rows.len() - rows.len();
                        let Some(end) = rows.find('\n') else { return true };
                        !earlier().any(|old| old.rows.starts_with(&b.rows[..start + end]))
                    };
                    let is_replaced = self.since_restores(a.interval, b).any(is_new);
                    assert!(is_replaced, "T3: {name} keeps rows through a restore\n{a:?}\n{b:?}");
                }
            }
        }
    }

    /// T4.
    fn check_tokens(&self, name: &str) {
        let last = |answer: &Answer| {
            let row = Row::of(answer.rows.lines().next_back()?);
            Some((answer.interval, answer.call, row.token))
        };
        let seen: Vec<_> = self.answers.iter().filter_map(last).collect();
        for (interval, _, token) in seen.iter().filter(|(_, call, ..)| *call == Call::Write) {
            for (_, _, old) in seen.iter().filter(|(earlier, ..)| earlier.precedes(*interval)) {
                assert!(old < token, "T4: {name} gives {token} after {old}");
            }
        }
    }
}

/// Judges a forged history, to test the checks. Returns the violation, or an empty string.
///
/// The script lists calls that follow each other. A row is written as `what/group/index[/version]`.
///
/// # Panics
/// If the script is malformed.
pub fn verdict(script: &str) -> String {
    let mut history = History::default();
    history.versions.insert(2, 1);
    let mut name = "a";
    for step in script.split("; ") {
        let (interval, words) =
            (Interval(history.now(), history.now()), Vec::from_iter(step.split(' ')));
        let row = |word: &&str| {
            let parts = Vec::from_iter(word.split('/'));
            let token = Token { index: parts[2].parse().expect("a number"), ..Token::default() };
            let version = parts.get(3).unwrap_or(&"1");
            format!("{} {} {token} {} {version}\n", parts[0], parts[1], parts[2])
        };
        let (rows, calls) = (String::from_iter(words.iter().skip(2).map(row)), history.of(name));
        let mut answer = |call| {
            let group = words[1].parse().expect("a number");
            calls.answers.push(Answer { interval, call, group, rows: rows.clone() });
        };
        match words[0] {
            "read" => answer(Call::Read),
            "write" => answer(Call::Write),
            "restore" => {
                answer(Call::Restore);
                calls.restores.push((interval, rows));
            }
            "miss" => calls.misses.push((interval, None)),
            "delete" => calls.deletes.push(interval),
            _ => name = "b",
        }
    }
    contained(|| history.check()).err().map(|panicked| panicked.text).unwrap_or_default()
}
