//! The figures of a cell, and their table.

use serde::{Deserialize, Serialize};

use crate::groups::{Goal, Table};

pub(super) const LEGEND: &str = "\
Figures. Each retry counts as a call:
  capacity          Calls a second: for writes 1 / the mean cost of a command, for reads measured.
                    A command costs its size / mb-s on a disk, and twice that on the link
  busy              The share of the capacity that the Stores used in the second half of the load
  goodput           The same, for calls that succeeded. Commands are weighted by their cost
  served            The share of the calls during the load that succeeded within 1.1 timeouts
  p50, p99, max     The latency of those, from the time at which they were due
  late              The p99 of the delay before a call began. If it is high, lower --jobs. Reads
                    of `typed` are also late while long batches block their threads
  ok to other       The outcomes of all calls, including those of the recovery
  unknown/failed    The share of `Unknown` among the failures
  recovery          From the end of the load to the start of the last call that failed
  unready           Seconds of the load, for the first leader and the two followers
  elections         The terms that began during the load
  throttled         What passed the link, or the first leader's disk, in the second half of the load
  health            That of the first leader, at the end of the load
  refused           Writes reported as not applied. The benchmark fails if a Store applied one";

#[derive(Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) writes: Figures,
    pub(super) reads: Figures,
    pub(super) recovery: Option<Recovery>,
    pub(super) refused: usize,
    pub(super) refused_but_applied: usize,
    pub(super) succeeded_but_lost: usize,
    pub(super) nodes: Nodes,
    pub(super) transfer: Option<String>,
}

/// Those of the writes, or of the reads.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Figures {
    pub(super) throughput: Option<Throughput>,
    pub(super) offered_in_load: u64,
    pub(super) served_in_load: u64,
    /// The p50, the p99 and the maximum.
    pub(super) latency_us: [u32; 3],
    pub(super) late_us: u32,
    pub(super) ok: u64,
    pub(super) overloaded: u64,
    pub(super) timeout: u64,
    pub(super) unknown: u64,
    pub(super) other: u64,
    pub(super) first_other: Option<String>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Throughput {
    pub(super) capacity: f64,
    pub(super) busy: f64,
    pub(super) goodput: f64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Recovery {
    pub(super) seconds: f64,
    /// False if calls still failed when the cell ended.
    pub(super) is_complete: bool,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Nodes {
    pub(super) unready_s: [f64; 3],
    pub(super) unready_reason: Option<String>,
    pub(super) elections: u64,
    pub(super) throttled_mb_s: Option<f64>,
    pub(super) health: String,
}

/// A longer text is cut off.
const NOTE_CHARS: usize = 200;

const COLUMNS: [&str; 14] = [
    "capacity",
    "busy",
    "goodput",
    "served",
    "p50 ms",
    "p99 ms",
    "max ms",
    "late ms",
    "ok",
    "overloaded",
    "timeout",
    "unknown",
    "other",
    "unknown/failed",
];

pub(super) fn print_header() {
    print_line("", COLUMNS.map(Into::into));
}

fn print_line(name: &str, values: [String; COLUMNS.len()]) {
    let padded =
        values.iter().zip(COLUMNS).map(|(v, title)| format!(" {v:>0$}", title.len().max(7)));
    println!("  {name:<6}{}", String::from_iter(padded));
}

fn percent(share: f64) -> String {
    if share.is_finite() { format!("{:.1}%", share * 100.0) } else { "-".into() }
}

impl Report {
    /// Whether the Stores have done what the outcomes say.
    pub(super) fn is_sound(&self) -> bool {
        self.refused_but_applied == 0 && self.succeeded_but_lost == 0
    }

    /// Prints the goals of an overloaded link or disk.
    pub(super) fn print_goals(&self, table: &mut Table) {
        let goodput = self.writes.throughput.map_or(0.0, |t| t.goodput * 100.0);
        table.figure("goodput, % of the capacity", goodput, 1, Goal::AtLeast(80.0));

        let complete = self.recovery.as_ref().filter(|recovery| recovery.is_complete);
        let seconds = complete.map_or(f64::INFINITY, |recovery| recovery.seconds);
        table.figure("recovery, s", seconds, 1, Goal::AtMost(5.0));
    }

    pub(super) fn print(&self) {
        self.writes.print("writes");
        self.reads.print("reads");
        let recovery = match self.recovery {
            Some(Recovery { seconds, is_complete: true }) => format!("{seconds:.1} s"),
            Some(Recovery { seconds, is_complete: false }) => format!("over {seconds:.0} s"),
            None => "-".into(),
        };
        let unready = self.nodes.unready_s.map(|seconds| format!("{seconds:.1}")).join("/");
        println!(
            "  recovery {recovery}; unready {unready} s; {} elections; {} refused, {} of \
             them applied",
            self.nodes.elections, self.refused, self.refused_but_applied,
        );
        let throttled = self.nodes.throttled_mb_s.map(|mb_s| format!("{mb_s:.2} MB/s"));
        let notes = [
            ("throttled", throttled.as_ref()),
            ("health", Some(&self.nodes.health).filter(|text| !text.starts_with("healthy"))),
            ("unready", self.nodes.unready_reason.as_ref()),
            ("transfer", self.transfer.as_ref()),
            ("other write", self.writes.first_other.as_ref()),
            ("other read", self.reads.first_other.as_ref()),
        ];
        for (name, text) in notes {
            text.inspect(|text| println!("  ({name}: {text:.NOTE_CHARS$})"));
        }
        if !self.is_sound() {
            println!(
                "  FAILED: {} refused writes were applied, and {} successful ones were not",
                self.refused_but_applied, self.succeeded_but_lost
            );
        }
    }
}

impl Figures {
    fn print(&self, name: &str) {
        let failed = self.overloaded + self.timeout + self.unknown + self.other;
        if self.ok + failed == 0 {
            return;
        }
        let none = || "-".to_owned();
        let [p50, p99, max] = self
            .latency_us
            .map(|us| if self.served_in_load > 0 { (us / 1000).to_string() } else { none() });
        print_line(
            name,
            [
                self.throughput.map_or_else(none, |t| format!("{:.0}", t.capacity)),
                self.throughput.map_or_else(none, |t| percent(t.busy)),
                self.throughput.map_or_else(none, |t| percent(t.goodput)),
                percent(self.served_in_load as f64 / self.offered_in_load as f64),
                p50,
                p99,
                max,
                (self.late_us / 1000).to_string(),
                self.ok.to_string(),
                self.overloaded.to_string(),
                self.timeout.to_string(),
                self.unknown.to_string(),
                self.other.to_string(),
                percent(self.unknown as f64 / failed as f64),
            ],
        );
    }
}
