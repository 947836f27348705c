//! `prove zoo`: runs each deliberate defect in its own process. The check assigned to the defect
//! (its `Layer`) must catch it within a budget of cases, and must pass in control runs without a
//! defect.

use std::collections::BTreeSet;
use std::ops::Range;
use std::process::{Command, ExitCode, Stdio};
use std::sync::Mutex;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use raftline::testing::crash_states::{self, Options, Report};
use raftline::testing::sim::{self, Plan};
use raftline::testing::zoo::{BUILT, ENTRIES, Entry, Layer};
use support::deadline::Deadline;

use crate::outcome::{default_jobs, in_parallel};
use crate::survey;

const BUILD: &str = "RUSTFLAGS='--cfg raftline_zoo' cargo test --release --test prove --target-dir target/zoo -- zoo";
/// Timeout of a child process.
const TIMEOUT: Duration = Duration::from_secs(600);
/// The control runs, which have no defect, and their budgets.
const CONTROL: [Entry; 2] = [
    Entry { name: "", rule: "", layer: Layer::Sim(40), what: "no defect" },
    Entry { name: "", rule: "", layer: Layer::CrashStates(20_000), what: "no defect" },
];

#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of parallel processes.
    #[arg(long, default_value_t = default_jobs())]
    jobs: usize,
    /// Runs only these defects, without the control runs.
    #[arg(long)]
    only: Vec<String>,
    /// Runs only this many defects, selected by the date or by `--seed`.
    #[arg(long)]
    rotate: Option<usize>,
    #[arg(long)]
    seed: Option<u64>,
    /// The first seed of the simulator.
    #[arg(long, default_value_t = 0)]
    first: u64,
    /// Simulates this many seeds for every defect, whatever its layer. Reports which assertions
    /// fail on which defect, and which never fail.
    #[arg(long)]
    survey: Option<u64>,
    /// Lists the defects.
    #[arg(long)]
    list: bool,
    /// Internal: runs this entry's check in a child process. `RAFTLINE_BUG` selects the defect.
    #[arg(long, hide = true)]
    child: Option<String>,
}

/// The result of running one defect.
struct Verdict {
    caught: Option<String>,
    /// The number of seeds or states that were tried.
    cases: u64,
    seconds: f64,
}

pub(crate) fn run(args: &Args) -> ExitCode {
    if args.list {
        for e in ENTRIES {
            println!("{:<26} {:<4} {:<24} {}", e.name, e.rule, budget(e.layer), e.what);
        }
        return ExitCode::SUCCESS;
    }
    if !BUILT {
        println!("this build has no defects; with them: {BUILD}");
        return ExitCode::FAILURE;
    }
    if let Some(name) = &args.child {
        return match args.survey {
            Some(seeds) => survey::child(name, args.first, seeds),
            None => child(name, args.first),
        };
    }
    if let Some(seeds) = args.survey {
        return survey::run(args.first, seeds, args.jobs, &args.only);
    }
    match choose(args) {
        Ok(chosen) => all(args, &chosen),
        Err(e) => {
            println!("{e}");
            ExitCode::FAILURE
        }
    }
}

fn budget(layer: Layer) -> String {
    match layer {
        Layer::Sim(seeds) => format!("sim, {seeds} seeds"),
        Layer::Lean(seeds, _) => format!("sim leaning, {seeds} seeds"),
        Layer::Lifecycle(seeds) => format!("lifecycle, {seeds} seeds"),
        Layer::Plain(seeds) => format!("plain, {seeds} seeds"),
        Layer::Failures(seeds) => format!("failures, {seeds} seeds"),
        Layer::Groups(seeds) => format!("groups, {seeds} seeds"),
        Layer::Tenants(seeds) => format!("tenants, {seeds} seeds"),
        Layer::Archive(seeds) => format!("archive, {seeds} seeds"),
        Layer::Deploys(seeds) => format!("deploys, {seeds} seeds"),
        Layer::Leaders(seeds) => format!("leaders, {seeds} seeds"),
        Layer::Flawed(seeds) => format!("flawed, {seeds} seeds"),
        Layer::Planner(seeds) => format!("planner, {seeds} seeds"),
        Layer::NoSpace(seeds) => format!("no space, {seeds} seeds"),
        Layer::Skips(seeds) => format!("skips, {seeds} seeds"),
        Layer::CrashStates(states) => format!("crash-states, {states}"),
        Layer::SharedLog(cases) => format!("shared-log, {cases}"),
        Layer::IoFaults => "io-faults, all".to_owned(),
        Layer::Flips => "flips, all".to_owned(),
    }
}

/// Selects the defects to run. Adds the control runs unless `--only` is given.
fn choose(args: &Args) -> Result<Vec<&'static Entry>, String> {
    if !args.only.is_empty() {
        let find = |name: &String| {
            ENTRIES.iter().find(|e| e.name == name).ok_or(format!("{name}: no such entry"))
        };
        return args.only.iter().map(find).collect();
    }
    let day = || std::time::UNIX_EPOCH.elapsed().map_or(0, |d| d.as_secs() / 86_400);
    let count = args.rotate.unwrap_or(ENTRIES.len());
    let from = (args.seed.unwrap_or_else(day) as usize).wrapping_mul(count);
    let all = (0..count.min(ENTRIES.len())).map(|n| &ENTRIES[(from + n) % ENTRIES.len()]);
    // Start the slowest first, so that all threads finish at about the same time.
    let mut all: Vec<&Entry> = all.chain(&CONTROL).collect();
    all.sort_by_key(|e| std::cmp::Reverse(weight(e.layer)));
    Ok(all)
}

fn weight(layer: Layer) -> u64 {
    match layer {
        Layer::Sim(seeds) | Layer::Lean(seeds, _) | Layer::Lifecycle(seeds) => seeds * 100,
        Layer::CrashStates(cases)
        | Layer::Skips(cases)
        | Layer::NoSpace(cases)
        | Layer::Planner(cases) => cases,
        Layer::SharedLog(cases) | Layer::Groups(cases) | Layer::Plain(cases) => cases * 100,
        Layer::Failures(seeds)
        | Layer::Deploys(seeds)
        | Layer::Leaders(seeds)
        | Layer::Flawed(seeds)
        | Layer::Tenants(seeds)
        | Layer::Archive(seeds) => seeds * 100,
        Layer::IoFaults | Layer::Flips => u64::MAX,
    }
}

fn all(args: &Args, chosen: &[&'static Entry]) -> ExitCode {
    let begin = Instant::now();

    let failed = Mutex::new(BTreeSet::new());
    println!("{:<26} {:<24} {:>9} {:>7}  caught by", "defect", "layer and budget", "after", "s");
    in_parallel(chosen, args.jobs, |entry| {
        if !print(entry, &spawn(entry, args.first)) {
            failed.lock().unwrap().insert((entry.name, entry.what));
        }
    });
    let failed = failed.into_inner().unwrap();
    let seconds = begin.elapsed().as_secs_f64();
    if failed.is_empty() {
        println!("zoo: ok, {} entries in {seconds:.0} s", chosen.len());
        return ExitCode::SUCCESS;
    }
    let (count, total) = (failed.len(), chosen.len());
    println!("zoo: FAILED, {count} of {total} entries, {seconds:.0} s: {failed:?}");
    ExitCode::FAILURE
}

/// Prints one row of the table. Returns whether the result is the expected one.
fn print(entry: &Entry, verdict: &Verdict) -> bool {
    let control = entry.name.is_empty();
    let good = verdict.caught.is_some() != control;
    let text = match (&verdict.caught, control) {
        (Some(text), false) => text.clone(),
        (None, true) => "nothing, as it must be".to_owned(),
        (Some(text), true) => format!("FAILED without any defect: {text}"),
        (None, false) => "NOT CAUGHT".to_owned(),
    };
    let name = if control { "(none)" } else { entry.name };
    let (layer, Verdict { cases, seconds, .. }) = (budget(entry.layer), verdict);
    println!("{name:<26} {layer:<24} {cases:>9} {seconds:>7.1}  {text}");
    good
}

/// Runs an entry in a process of its own, because a defect is chosen once per process.
fn spawn(entry: &Entry, first: u64) -> Verdict {
    let begin = Instant::now();
    let ended = try_spawn(entry, first);
    let seconds = begin.elapsed().as_secs_f64();
    let text = ended.unwrap_or_else(|e| format!("0\tNOT RUN: {e}"));
    let line = text.lines().last().unwrap_or_default();
    let (cases, caught) = line.split_once('\t').unwrap_or(("0", "NOT RUN: it gave no verdict"));
    let failed = caught.starts_with("NOT RUN") && !entry.name.is_empty();
    let caught = (!caught.is_empty() && !failed).then(|| caught.to_owned());
    if failed {
        println!("{}: {line}", entry.name);
    }
    Verdict { caught, cases: cases.parse().unwrap_or(0), seconds }
}

/// The command that runs an entry in a child process, with its output piped.
pub(crate) fn child_command(entry: &Entry, first: u64) -> std::io::Result<Command> {
    let child = match (entry.name.is_empty(), entry.layer) {
        (false, _) => entry.name,
        (true, Layer::Sim(_)) => "control-sim",
        (true, _) => "control-crash-states",
    };
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["zoo", "--child", child, "--first", &first.to_string()]);
    command.env("RAFTLINE_BUG", entry.name).stdout(Stdio::piped()).stderr(Stdio::null());
    Ok(command)
}

fn try_spawn(entry: &Entry, first: u64) -> std::io::Result<String> {
    let mut process = child_command(entry, first)?.spawn()?;
    let stdout = process.stdout.take().ok_or(std::io::ErrorKind::BrokenPipe)?;
    let (sender, output) = std::sync::mpsc::channel();
    std::thread::spawn(move || sender.send(std::io::read_to_string(stdout)));
    let deadline = Deadline::new(TIMEOUT);
    let output = loop {
        match output.recv_timeout(Duration::from_secs(1)) {
            Err(RecvTimeoutError::Timeout) if !deadline.is_over() => {}
            output => break output,
        }
    };
    if output.is_err() {
        process.kill()?;
    }
    process.wait()?;
    output.map_err(|_| std::io::Error::other("it timed out"))?
}

/// Runs an entry's check. Prints the number of cases tried, and the failure if there was one.
fn child(name: &str, first: u64) -> ExitCode {
    let control = match name {
        "control-sim" => CONTROL.first(),
        "control-crash-states" => CONTROL.last(),
        _ => None,
    };
    let Some(entry) = control.or_else(|| ENTRIES.iter().find(|e| e.name == name)) else {
        println!("0\tNOT RUN: {name}: no such entry");
        return ExitCode::FAILURE;
    };
    // Violations are caught panics. Silence the hook, because their text is printed below.
    std::panic::set_hook(Box::new(|_| {}));
    let options = Options { jobs: 1, ..Options::default() };
    let whole_nodes = |check: fn(Range<u64>, usize, bool) -> Report, seeds: u64| {
        let report = check(first..first + seeds, 1, false);
        (report.cases, first_line(report))
    };
    let (cases, found) = match entry.layer {
        Layer::Sim(seeds) => simulate(first, seeds, ""),
        Layer::Lean(seeds, knobs) => simulate(first, seeds, knobs),
        Layer::Lifecycle(seeds) => whole_nodes(sim::lifecycle::check, seeds),
        Layer::Plain(seeds) => whole_nodes(sim::lifecycle::plain::check, seeds),
        Layer::Failures(seeds) => whole_nodes(sim::lifecycle::failures::check, seeds),
        Layer::Groups(seeds) => whole_nodes(sim::lifecycle::groups::check, seeds),
        Layer::Deploys(seeds) => whole_nodes(sim::lifecycle::deploys::check, seeds),
        Layer::Leaders(seeds) => whole_nodes(sim::lifecycle::leaders::check, seeds),
        Layer::Flawed(seeds) => whole_nodes(sim::lifecycle::groups::flawed::check, seeds),
        Layer::Archive(seeds) => {
            whole_nodes(sim::lifecycle::groups::tenants::archive::check, seeds)
        }
        Layer::Tenants(seeds) => whole_nodes(sim::lifecycle::groups::tenants::check, seeds),
        Layer::Planner(seeds) => {
            let report = sim::planner::check(first..first + seeds, 1);
            (report.cases, first_line(report))
        }
        Layer::Skips(seeds) => of_model(sim::skips::check(first..first + seeds), first, seeds),
        Layer::NoSpace(seeds) => of_model(sim::no_space::check(first..first + seeds), first, seeds),
        Layer::CrashStates(states) => {
            let report = crash_states::crash_states(&Options { states, ..options });
            (report.distinct, first_line(report))
        }
        Layer::SharedLog(cases) => {
            let report = crash_states::shared_log(&options, cases);
            (report.cases, first_line(report))
        }
        Layer::IoFaults => {
            let report = crash_states::io_faults(&options);
            (report.cases, first_line(report))
        }
        Layer::Flips => {
            let report = crash_states::flips(&options);
            (report.counts.of("bits"), first_line(report))
        }
    };
    println!("{cases}\t{found}");
    ExitCode::SUCCESS
}

fn first_line(report: Report) -> String {
    let what = report.failure.map(|f| f.what).unwrap_or_default();
    what.lines().next().unwrap_or_default().to_owned()
}

fn simulate(first: u64, seeds: u64, knobs: &str) -> (u64, String) {
    for seed in first..first + seeds {
        if let Err(failure) = sim::run(&leaning(seed, knobs)) {
            // The full report, for running `--child` by hand. The parent reads only the last line.
            println!("{failure}");
            let line = failure.reason.lines().next().unwrap_or("(no text)").to_owned();
            return (seed - first + 1, line);
        }
    }
    (seeds, String::new())
}

/// The plan of a seed, with the settings in `knobs` overridden.
pub(crate) fn leaning(seed: u64, knobs: &str) -> Plan {
    // In the text form of a plan, a later setting overrides an earlier one.
    format!("{} {knobs}", Plan::draw(seed)).parse().unwrap()
}

/// How many seeds a model has run, and its violation.
fn of_model(checked: Result<u64, (u64, String)>, first: u64, seeds: u64) -> (u64, String) {
    match checked {
        Ok(_) => (seeds, String::new()),
        Err((seed, violation)) => (seed - first + 1, violation),
    }
}
