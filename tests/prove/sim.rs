//! `prove sim`: runs many simulator seeds on all cores, or replays and minimises a failure.

use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use raftline::testing::sim::{self, Failure, Plan, Summary};

#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of seeds to run.
    #[arg(long, default_value_t = 1000)]
    seeds: u64,
    /// The first seed. Default: derived from the clock, so that every run tries new seeds.
    #[arg(long)]
    first: Option<u64>,
    /// Stops after this many seconds instead of a number of seeds.
    #[arg(long)]
    for_seconds: Option<u64>,
    /// Stops after this many failed seeds.
    #[arg(long, default_value_t = 1)]
    failures: u64,
    /// Threads.
    #[arg(long, default_value_t = std::thread::available_parallelism().map_or(1, |n| n.get() as u64),
        value_parser = clap::value_parser!(u64).range(1..))]
    jobs: u64,
    /// Runs only this plan (`seed=1 nodes=3 ..`) or seed, and prints its full trace.
    #[arg(long)]
    replay: Option<String>,
    /// Searches for a smaller version of the `--replay` plan that still fails.
    #[arg(long, requires = "replay")]
    minimise: bool,
    /// Continues until every coverage mark is hit. Fails if one is still missing after five times
    /// `--seeds` seeds.
    #[arg(long)]
    all_marks: bool,
    /// Runs every seed twice to check that it is deterministic.
    #[arg(long)]
    twice: bool,
    /// Runs and counts only the seeds in which some machines start on an earlier release.
    #[arg(long)]
    mixed: bool,
}

/// Seeds that hit coverage marks which thousands of random seeds may miss. `--all-marks` runs them
/// first, each with the knobs that it needs turned off. A change to the node can change what they
/// hit, so each run prints replacement candidates.
const RARE: &[(u64, &[sim::Knob])] = &[
    (700_000_000_243, PLAIN),
    (700_000_000_350, PLAIN),
    (700_000_000_400, PLAIN),
    (700_000_000_475, PLAIN),
    (700_000_000_737, PLAIN),
    (700_000_000_806, PLAIN),
    (700_000_002_745, PLAIN),
    (920_000_000_291, PLAIN),
    (920_000_000_376, PLAIN),
    (920_000_000_474, PLAIN),
    (920_000_001_242, PLAIN),
    (920_000_001_301, PLAIN),
    (930_000_000_692, PLAIN),
    (930_000_002_126, PLAIN),
    (940_000_000_384, PLAIN),
    (2_672_946_067_628, PLAIN),
];
const PLAIN: &[sim::Knob] =
    &[sim::Knob::SlowCapture, sim::Knob::Failover, sim::Knob::Lasting, sim::Knob::Pipelines];
/// A coverage mark counts as rare if this many seeds have not hit it.
const RARE_AFTER: u64 = 200;

/// While coverage marks are missing, up to this multiple of `--seeds` is run.
const MAX_SEEDS_FACTOR: u64 = 5;

pub(crate) fn run(args: &Args) -> ExitCode {
    match &args.replay {
        Some(text) => replay(text, args.minimise),
        None => many(args),
    }
}

impl Args {
    /// Whether to stop after `done` seeds. `met` returns whether all coverage marks were hit.
    fn over(&self, done: u64, met: impl FnOnce() -> bool) -> bool {
        let enough = done >= self.seeds && (!self.all_marks || met());
        enough || done >= self.seeds.saturating_mul(MAX_SEEDS_FACTOR)
    }
}

fn replay(text: &str, minimise: bool) -> ExitCode {
    let plan: Plan = match text.parse() {
        Ok(plan) => plan,
        Err(e) => {
            println!("{e}");
            return ExitCode::FAILURE;
        }
    };
    if minimise {
        return match sim::minimise(&plan) {
            Some(failure) => fail(&failure),
            None => {
                println!("it does not fail: {plan}");
                ExitCode::SUCCESS
            }
        };
    }
    match sim::replay(&plan) {
        Ok((_, trace)) => {
            println!("{trace}\nit holds: {plan}");
            ExitCode::SUCCESS
        }
        Err(failure) => {
            println!("{}", failure.trace);
            fail(&failure)
        }
    }
}

fn fail(failure: &Failure) -> ExitCode {
    println!("FAILED: {}", failure.what());
    println!("replay: cargo test --release --test prove -- sim --replay '{}'", failure.plan);
    ExitCode::FAILURE
}

fn many(args: &Args) -> ExitCode {
    let first = args.first.unwrap_or_else(crate::outcome::fresh_seed);
    println!("seeds from {first}, {} threads", args.jobs);
    let begin = Instant::now();
    let limit = args.for_seconds.map(Duration::from_secs);
    let known = RARE.iter().filter(|_| args.all_marks);
    let known = known
        .map(|(seed, off)| off.iter().fold(Plan::draw(*seed), |plan, knob| plan.with(*knob, 0)));
    let fresh =
        (first..).map(Plan::draw).filter(|plan| !args.mixed || plan.get(sim::Knob::Old) > 0);
    let seeds = Mutex::new(known.chain(fresh).zip(0..));
    let failed = AtomicU64::new(0);
    let total = Mutex::new(Summary::default());
    std::thread::scope(|scope| {
        for _ in 0..args.jobs {
            scope.spawn(|| {
                while failed.load(Ordering::Relaxed) < args.failures {
                    let (plan, begun) = seeds.lock().unwrap().next().unwrap();
                    let met = || total.lock().unwrap().marks.missing().is_empty();
                    let over = match limit {
                        Some(limit) => begin.elapsed() > limit,
                        None => args.over(begun, met),
                    };
                    if over {
                        break;
                    }
                    match once(&plan, args.twice) {
                        Ok(report) => add(&mut total.lock().unwrap(), plan.seed, &report),
                        Err(failure) => {
                            failed.fetch_add(1, Ordering::Relaxed);
                            let _one_at_a_time = total.lock().unwrap();
                            fail(&failure);
                        }
                    }
                }
            });
        }
    });
    let summary = total.into_inner().unwrap();
    for mark in sim::Mark::ALL {
        println!("{:>9}  {}", summary.marks.count(*mark), mark.text());
    }
    println!("{}", summary.line(begin.elapsed(), args.jobs as usize));
    let failed = failed.into_inner();
    if failed > 0 {
        println!("FAILED: {failed} of {} seeds, see above", summary.seeds + failed);
        return ExitCode::FAILURE;
    }
    let missing = summary.marks.missing();
    if args.all_marks && !missing.is_empty() {
        println!("FAILED: never met: {missing:?}");
        return ExitCode::FAILURE;
    }
    if args.all_marks
        && let Some(lack) = too_little_churn(&summary)
    {
        println!("FAILED: {lack}");
        return ExitCode::FAILURE;
    }
    let marks = sim::Mark::ALL.len();
    println!("simulation: everything held; {marks} marks, {} of them met", marks - missing.len());
    ExitCode::SUCCESS
}

/// Adds a run to the summary, and prints its seed if it is the first to hit a rare coverage mark.
fn add(total: &mut Summary, seed: u64, report: &sim::Report) {
    let missing = total.marks.missing();
    total.add(report);
    for mark in missing.iter().filter(|m| total.seeds > RARE_AFTER && total.marks.count(**m) > 0) {
        println!("seed {seed} meets a rare situation: {}", mark.text());
    }
}

/// Reports too little coverage of membership changes. The minimums are per 4000 seeds, and count
/// seeds with changes, changes, and crashes between committing a change and applying it.
fn too_little_churn(summary: &Summary) -> Option<String> {
    let s = &summary.stats;
    let all = [
        ("seeds with churn", summary.churned, 1600),
        ("membership changes", s.changes, 20_000),
        ("crashes before a change was applied", s.cut_short, 1000),
    ];
    let lacks = |(_, seen, of_4000): &&(&str, u64, u64)| seen * 4000 < of_4000 * summary.seeds;
    let (what, seen, of_4000) = all.iter().find(lacks)?;
    Some(format!("only {seen} {what}; {of_4000} are wanted in 4000 seeds, here {}", summary.seeds))
}

fn once(plan: &Plan, twice: bool) -> Result<sim::Report, Box<Failure>> {
    if twice { sim::run_twice(plan) } else { sim::run(plan) }
}
