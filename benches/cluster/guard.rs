//! A performance regression check. It bounds the context switches and write calls per operation
//! under load, and the speedup of many clients over one. Both expose broken batching on any
//! machine, whereas absolute throughput depends on the hardware. It also bounds the instructions of
//! a lone call, which batching does not hide, and those of each path of a typed state.

use crate::control::{Cluster, data_root};
use crate::instructions;
use crate::load::{Cell, Outcome};
use crate::node::Command;

const CLIENTS: usize = 256;

struct Bound {
    what: &'static str,
    reads: u64,
    flags: &'static [&'static str],
    /// Maximum per operation, summed over the three processes. The same holds for `writes`.
    switches: f64,
    writes: f64,
    /// Minimum throughput, as a multiple of that of a single client.
    gain: f64,
}

/// Each bound is a factor of three from the typical value, and far from the value without batching.
/// docs/performance.md has the typical rates.
const BOUNDS: [Bound; 3] = [
    Bound { what: "durable writes", reads: 0, flags: &[], switches: 0.4, writes: 0.3, gain: 18.0 },
    Bound {
        what: "writes in memory",
        reads: 0,
        flags: &["--memory"],
        switches: 0.2,
        writes: 0.2,
        gain: 11.0,
    },
    Bound {
        what: "linearizable reads",
        reads: 100,
        flags: &[],
        switches: 0.15,
        writes: 0.2,
        gain: 11.0,
    },
];

/// Maximum instructions of a call on x86-64, summed over the three nodes. Each bound is at most
/// 5 % above the count of the build in CI. With Cargo's default of 16 code generation units, the
/// counts are 6 % higher than there.
const INSTRUCTIONS: [(&str, u64); 2] = [("write", 83_000), ("read", 60_500)];

/// The same for the calls in `paths`. That build does not optimise SQLite, whose threads also make
/// the counts vary, so its bounds are wider.
const TYPED_INSTRUCTIONS: [(&str, u64); 6] = [
    ("StateMachine on the leader", 18_500),
    ("StateMachine on a follower", 27_500),
    ("Client", 56_000),
    ("a Vec<u8> of 16 KiB", 365_000),
    ("SQLite, write", 110_000),
    ("SQLite, read", 32_000),
];

struct Measured {
    switches: f64,
    writes: f64,
    gain: f64,
}

/// Whether every counter and ratio is within its bound.
pub(crate) fn guard() -> bool {
    println!(
        "of {CLIENTS} clients, per operation     switches (bound)   write calls (bound)   times the rate \
         of one (bound)"
    );
    let mut good = true;
    for bound in &BOUNDS {
        let m = measure(bound);
        let holds =
            m.switches <= bound.switches && m.writes <= bound.writes && m.gain >= bound.gain;
        good &= holds;
        println!(
            "{:<32} {:>10.3} ({:.2}) {:>12.3} ({:.2}) {:>12.0} ({:.0})  {}",
            bound.what,
            m.switches,
            bound.switches,
            m.writes,
            bound.writes,
            m.gain,
            bound.gain,
            if holds { "ok" } else { "BEYOND ITS BOUND" }
        );
    }
    println!("of one client, per operation   instructions (bound)");
    good &= instructions_hold("lone-calls", INSTRUCTIONS);
    println!("of many callers, per operation instructions (bound)");
    instructions_hold("typed-calls", TYPED_INSTRUCTIONS) && good
}

fn instructions_hold<const N: usize>(subcommand: &str, bounds: [(&str, u64); N]) -> bool {
    let counts = match cfg!(target_arch = "x86_64") {
        true => {
            instructions::count::<N>(&data_root(), subcommand).ok_or("valgrind is not installed")
        }
        false => Err("the bounds are those of x86-64"),
    };
    let mut good = true;
    for (at, (what, bound)) in bounds.into_iter().enumerate() {
        match counts.map(|counts| counts[at]) {
            Ok(count) => {
                good &= count <= bound;
                let verdict = if count <= bound { "ok" } else { "BEYOND ITS BOUND" };
                println!("{what:<32} {count:>10} ({bound})  {verdict}");
            }
            Err(why) => println!("{what:<32} SKIPPED: {why}"),
        }
    }
    good
}

fn measure(bound: &Bound) -> Measured {
    let mut cluster = Cluster::start(bound.flags);
    let leader = cluster.leader();
    let counted = |c: &Cluster| -> [u64; 2] {
        c.nodes.iter().map(|n| n.counters()).fold([0, 0], |a, b| [a[0] + b[0], a[1] + b[1]])
    };
    let load = |cluster: &mut Cluster, clients, run_ms| -> Outcome {
        let reads = bound.reads;
        let cell = Cell { clients, payload: 128, reads, batch: 1, run_ms, ..Cell::default() };
        let answer = cluster.nodes[leader].ask(&Command::Load(cell));
        let outcome: Outcome = serde_json::from_value(answer).unwrap();
        assert_eq!(outcome.errors, 0, "{}", outcome.first_error);
        outcome
    };
    let alone = load(&mut cluster, 1, 2000);
    let before = counted(&cluster);
    let many = load(&mut cluster, CLIENTS, 4000);
    let after = counted(&cluster);
    let per_op = |at: usize| (after[at] - before[at]) as f64 / many.ops as f64;
    Measured { switches: per_op(0), writes: per_op(1), gain: many.ops_s / alone.ops_s }
}
