//! The results of one run, and of many runs together.

use std::fmt;
use std::time::Duration;

use super::marks::{Mark, Marks};
use super::plan::{FAULTS, Knob, Plan};
use super::schedule::{SECOND, Time};
use super::subject::mix;
use crate::consensus::node::inspect::NodeState;
use crate::testing::again;
use crate::types::NodeId;

/// How many lines of its trace a failure shows.
const TRACE_LINES: usize = 12;

/// The counters of one run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(
    not(any(test, feature = "internal")),
    expect(unnameable_types, reason = "not for users")
)]
pub struct Stats {
    /// How many events happened.
    pub events: u64,
    /// How many raft messages were sent.
    pub messages: u64,
    /// How many writes the logs made.
    pub syncs: u64,
    /// How often nodes were started.
    pub starts: u64,
    /// How many operations the clients made.
    pub operations: u64,
    /// How many operations succeeded.
    pub succeeded: u64,
    /// The number of runs in which the search by values reached its limit without a verdict.
    pub undecided: u64,
    /// How many configuration changes were committed. A joint change counts once.
    pub changes: u64,
    /// How often a node crashed between the commit of such a change and its application.
    pub cut_short: u64,
    /// The highest term of a leader when the faults end, which counts the elections. For many runs, the sum.
    pub terms: u64,
    /// A digest of the states of all nodes during the run. It identifies the run.
    pub digest: u64,
    faults: Vec<u64>,
}

impl Stats {
    pub(super) fn fault(&mut self, knob: Knob) {
        self.faults.resize(Knob::ALL.len(), 0);
        self.faults[knob as usize] += 1;
    }

    pub(super) fn digest(&mut self, now: Time, id: NodeId, p: &NodeState) {
        let all = [now, id, p.term, p.commit, p.last, p.emitted, p.leader, p.compacted];
        self.digest = all.iter().fold(self.digest, |d, n| mix(d, &n.to_le_bytes()));
    }

    /// Adds an answer to a client to the digest.
    pub(super) fn digest_answer(&mut self, answer: &[u8]) {
        self.digest = mix(self.digest, answer);
    }

    /// How many faults of this kind there were.
    pub fn faults(&self, knob: Knob) -> u64 {
        self.faults.get(knob as usize).copied().unwrap_or(0)
    }

    /// For example `kill 3, cut 12`.
    fn fault_list(&self) -> String {
        let kinds = FAULTS.iter().filter(|k| self.faults(**k) > 0);
        let kinds: Vec<String> =
            kinds.map(|k| format!("{} {}", k.name(), self.faults(*k))).collect();
        kinds.join(", ")
    }

    fn add(&mut self, other: &Self) {
        self.events += other.events;
        self.messages += other.messages;
        self.syncs += other.syncs;
        self.starts += other.starts;
        self.operations += other.operations;
        self.succeeded += other.succeeded;
        self.undecided += other.undecided;
        self.changes += other.changes;
        self.cut_short += other.cut_short;
        self.terms += other.terms;
        // With several threads, runs end in any order, so the digests are added.
        self.digest = self.digest.wrapping_add(other.digest);
        self.faults.resize(Knob::ALL.len(), 0);
        for (count, more) in self.faults.iter_mut().zip(&other.faults) {
            *count += more;
        }
    }
}

/// A run in which every rule held.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Report {
    /// The plan of the run.
    pub plan: Plan,
    /// The virtual time of the run in microseconds.
    pub simulated: Time,
    /// The counters of the run.
    #[doc(hidden)]
    pub stats: Stats,
    /// The situations that occurred.
    #[doc(hidden)]
    pub marks: Marks,
}

/// A run in which a rule was broken. `Display` shows the rule, the end of the trace, and the
/// command that repeats the run. `{:#}` shows the whole trace.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Failure {
    /// The plan of the run. It repeats the failure.
    pub plan: Plan,
    /// The virtual time of the failure in microseconds.
    pub at: Time,
    /// The rule that was broken, and how.
    pub reason: String,
    /// File, line and column of the check that failed. Empty if a call hung.
    pub place: String,
    /// What happened before, if a trace was recorded.
    pub trace: String,
    /// Whether a call of the Store did not return.
    pub hung: bool,
    /// A digest that identifies the run up to the failure.
    pub digest: u64,
}

impl Failure {
    /// Describes the failure without its trace: the reason, the time and the plan.
    pub fn what(&self) -> String {
        let seconds = self.at as f64 / SECOND as f64;
        let Self { reason, plan, .. } = self;
        format!("{reason}\n  after {seconds:.3} virtual seconds of the plan\n  {plan}")
    }

    /// Whether both are the same failure of the same run.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        (self.at, &self.reason, self.digest) == (other.at, &other.reason, other.digest)
    }

    /// The most likely error in a Store that fails like this.
    fn advice(&self) -> Option<&'static str> {
        let differs = self.reason.starts_with("I5:") || self.reason.starts_with("I12:");
        differs.then_some(
            "replicas of a Store differ when apply depends on anything but state and command \
             (time, randomness, the order of a HashMap, threads), or when a snapshot, a restore \
             or a restart loses something, such as the answers for idempotency keys; store_suite \
             shows which",
        )
    }

    fn write_trace(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<&str> = self.trace.lines().collect();
        let shown = match f.alternate() {
            true => lines.as_slice(),
            false => lines.get(lines.len().saturating_sub(TRACE_LINES)..).unwrap_or_default(),
        };
        if shown.is_empty() {
            return Ok(());
        }
        let all =
            if shown.len() < lines.len() { ", the end of it (print {:#} for all)" } else { "" };
        write!(f, "\n  what happened, by virtual seconds{all}:")?;
        shown.iter().try_for_each(|line| write!(f, "\n  {line}"))
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what())?;
        if let Some(advice) = self.advice() {
            write!(f, "\n  {advice}")?;
        }
        self.write_trace(f)?;
        let drawn = self.plan == Plan::draw(self.plan.seed);
        let line = match drawn {
            true => again::by_seed(self.plan.seed),
            false => again::by_plan(&self.plan),
        };
        write!(f, "\n  again: {line}")?;
        if drawn && !self.hung {
            write!(f, "\n  smaller: {}", again::smaller(&line))?;
        }
        Ok(())
    }
}

impl std::error::Error for Failure {}

/// The results of many runs.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Summary {
    /// The number of runs.
    pub seeds: u64,
    /// The number of runs with membership changes.
    pub churned: u64,
    /// The virtual time of all runs in microseconds.
    pub simulated: Time,
    /// The sum of all counters.
    #[doc(hidden)]
    pub stats: Stats,
    /// The situations that occurred.
    #[doc(hidden)]
    pub marks: Marks,
}

impl Summary {
    /// Adds the result of a run.
    pub fn add(&mut self, report: &Report) {
        self.seeds += 1;
        self.churned += u64::from(report.plan.has_churn());
        self.simulated += report.simulated;
        self.stats.add(&report.stats);
        self.marks.add(&report.marks);
    }

    /// Adds another summary.
    pub fn merge(&mut self, other: &Self) {
        self.seeds += other.seeds;
        self.churned += other.churned;
        self.simulated += other.simulated;
        self.stats.add(&other.stats);
        self.marks.add(&other.marks);
    }

    /// The virtual time of all runs in hours.
    pub fn hours(&self) -> f64 {
        self.simulated as f64 / SECOND as f64 / 3600.0
    }

    /// One line for logs, with the runs and the time that they took.
    pub fn line(&self, wall: Duration, threads: usize) -> String {
        let s = &self.stats;
        let real = wall.as_secs_f64().max(1e-9);
        let ratio = self.simulated as f64 / SECOND as f64 / real / threads.max(1) as f64;
        format!(
            "{} seeds ({} with churn), {:.1} simulated hours in {real:.0} s, {ratio:.0}x real time \
             per core; {} operations ({} ok; by values alone, {} runs undecided), {} membership changes ({} crashes before they were applied), {} starts, {} terms, {} messages, {} \
             log writes; faults: {}; digest {:016x}",
            self.seeds,
            self.churned,
            self.hours(),
            s.operations,
            s.succeeded,
            s.undecided,
            s.changes,
            s.cut_short,
            s.starts,
            s.terms,
            s.messages,
            s.syncs,
            s.fault_list(),
            s.digest,
        )
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let s = &self.stats;
        let faults = match s.fault_list() {
            none if none.is_empty() => "none".to_owned(),
            list => list,
        };
        write!(
            f,
            "everything held in {} runs, which simulated {:.2} hours of clusters ({} of them with \
             members that come and go): {} operations of clients, {} of them answered, {} starts \
             of nodes, {} membership changes, {} messages, {} writes of logs. Faults: {faults}. \
             Situations met: {} of {}.",
            self.seeds,
            self.hours(),
            self.churned,
            s.operations,
            s.succeeded,
            s.starts,
            s.changes,
            s.messages,
            s.syncs,
            Mark::ALL.len() - self.marks.missing().len(),
            Mark::ALL.len(),
        )
    }
}
