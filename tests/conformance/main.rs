//! Runs the same cases for each sort of state and each way to reach it.
//!
//! A cell is named `state::way::case`, and `cargo test --test conformance -- sqlite::routed` runs
//! those whose names contain that text. The cells of one state and way share a cluster, which the
//! standard harness cannot arrange.
//!
//! A cell runs in simulated time, unless it needs sockets or threads. Such a real cell counts as
//! ignored, so it takes `-- --ignored` or `-- --include-ignored`. `-- --bench` runs the cells that
//! depend on elapsed time instead of the others.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, reason = "a test")]

mod calls;
mod cases;
mod hooks;
mod model;
mod nodes;
mod site;

use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe};
use std::process::ExitCode;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use futures::FutureExt;
use raftline::testing::cluster::simulate;
use support::harness;

use cases::{CASES, Case, Scope};
use site::Site;

/// A cell that takes longer hangs. The replays of `past_states` take minutes on a busy machine.
const LIMIT: Duration = Duration::from_secs(600);
/// How many clusters run at a time. They mostly wait for their timers.
const CLUSTERS: usize = 7;

#[derive(Clone, Copy, PartialEq)]
enum State {
    Store,
    Machine,
    Sqlite,
    Redb,
}

#[derive(Clone, Copy, PartialEq)]
enum Way {
    /// A node with one group.
    Raft,
    /// A group, on a node with a replica.
    Local,
    /// A group, on a node without a replica.
    Routed,
    Client,
    ClientGroup,
}

const STATES: [(State, &str); 4] = [
    (State::Store, "store"),
    (State::Machine, "machine"),
    (State::Sqlite, "sqlite"),
    (State::Redb, "redb"),
];

/// The slowest come first.
const WAYS: [(Way, &str); 5] = [
    (Way::Routed, "routed"),
    (Way::Local, "local"),
    (Way::ClientGroup, "client_group"),
    (Way::Client, "client"),
    (Way::Raft, "raft"),
];

impl Way {
    fn has_groups(self) -> bool {
        matches!(self, Self::Local | Self::Routed | Self::ClientGroup)
    }

    fn has_client(self) -> bool {
        matches!(self, Self::Client | Self::ClientGroup)
    }
}

/// The selected cells of one state and way that run in the same sort of time, with their names.
struct Row {
    state: State,
    way: Way,
    is_simulated: bool,
    cells: Vec<(String, &'static Case)>,
}

#[derive(Clone, Copy, PartialEq)]
enum Verdict {
    Passed,
    Failed,
    NotApplicable,
}

/// The part of the standard harness's command line that selects tests.
#[derive(Default)]
struct Selection {
    wanted: Vec<String>,
    skipped: Vec<String>,
    flags: Vec<String>,
}

impl Selection {
    fn from_args() -> Self {
        let (mut selection, mut args) = (Self::default(), std::env::args().skip(1));
        while let Some(arg) = args.next() {
            match &*arg {
                "--skip" => selection.skipped.extend(args.next()),
                "--test-threads" | "--format" | "--color" => drop(args.next()),
                _ if arg.starts_with('-') => selection.flags.push(arg),
                _ => selection.wanted.push(arg),
            }
        }
        selection
    }

    fn has(&self, flag: &str) -> bool {
        self.flags.iter().any(|given| given == flag)
    }

    fn selects(&self, name: &str) -> bool {
        let fits = |text: &String| name == text || (!self.has("--exact") && name.contains(text));
        let is_wanted = self.wanted.is_empty() || self.wanted.iter().any(fits);
        is_wanted && !self.skipped.iter().any(fits)
    }

    fn selects_time(&self, is_real: bool) -> bool {
        self.has("--bench") || self.has("--include-ignored") || self.has("--ignored") == is_real
    }

    fn rows(&self) -> Vec<Row> {
        let row = |(state, state_name), (way, way_name), is_real: bool| {
            let cases = CASES.iter().filter(|case| case.scope.has_cell(state, way));
            let cases = cases.filter(|case| case.scope.is_real(way) == is_real);
            let cases = cases.filter(|case| case.scope.is_timed(state) == self.has("--bench"));
            let cells =
                cases.map(|case| (format!("{state_name}::{way_name}::{}", case.name), case));
            let cells = cells.filter(|(name, _)| self.selects(name)).collect();
            Row { state, way, is_simulated: !is_real && !harness::wants_real_time(), cells }
        };

        let mut rows = Vec::new();
        for is_real in [true, false].into_iter().filter(|is_real| self.selects_time(*is_real)) {
            for way in WAYS {
                rows.extend(STATES.map(|state| row(state, way, is_real)));
            }
        }
        rows
    }
}

thread_local! {
    /// The last panic on the thread of a row, with its location.
    static PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

const ROW_THREAD: &str = "row";

static VERDICTS: Mutex<Vec<Verdict>> = Mutex::new(Vec::new());

fn main() -> ExitCode {
    let selection = Selection::from_args();
    let rows = selection.rows();
    if selection.has("--list") {
        rows.iter().flat_map(|row| &row.cells).for_each(|(name, _)| println!("{name}: test"));
        return ExitCode::SUCCESS;
    }
    let print = panic::take_hook();
    panic::set_hook(Box::new(move |panic| match thread::current().name() {
        Some(ROW_THREAD) => PANIC.set(Some(panic.to_string())),
        _ => print(panic),
    }));
    println!("RAFTLINE_FIRST_SEED={}", harness::seed());
    let (began, rows) = (Instant::now(), Mutex::new(rows.into_iter()));
    let next = || rows.lock().unwrap().next();
    let work = || {
        while let Some(row) = next() {
            harness::with_limit(move || {
                if row.is_simulated {
                    return simulate(harness::seed(), run_row(row));
                }
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
                runtime.unwrap().block_on(run_row(row));
            });
        }
    };
    thread::scope(|scope| {
        for _ in 0..CLUSTERS {
            thread::Builder::new().name(ROW_THREAD.to_owned()).spawn_scoped(scope, work).unwrap();
        }
    });
    let verdicts = VERDICTS.lock().unwrap();
    let count = |wanted| verdicts.iter().filter(|verdict| **verdict == wanted).count();
    let failed = count(Verdict::Failed);
    println!(
        "\ntest result: {}. {} passed; {failed} failed; {} not applicable; \
         finished in {:.1?}\n",
        if failed == 0 { "ok" } else { "FAILED" },
        count(Verdict::Passed),
        count(Verdict::NotApplicable),
        began.elapsed(),
    );
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

async fn run_row(Row { state, way, is_simulated, cells }: Row) {
    let mut site = None;
    for (name, case) in cells {
        let (verdict, text) = match case.scope.exemption(state, way) {
            Some(reason) => (Verdict::NotApplicable, format!("not applicable: {reason}")),
            None => {
                let began = Instant::now();
                let result = run_cell(&mut site, state, way, is_simulated, case).await;
                judge(result, began.elapsed())
            }
        };
        println!("test {name} ... {text}");
        VERDICTS.lock().unwrap().push(verdict);
    }
    end(&mut site).await;
}

async fn run_cell(
    site: &mut Option<Site>,
    state: State,
    way: Way,
    is_simulated: bool,
    case: &Case,
) -> Result<(), String> {
    if matches!(case.scope, Scope::ShortLog | Scope::Files | Scope::Archive) {
        end(site).await;
    }
    let run = async {
        if site.is_none() {
            *site = Some(Site::start(state, way, case.scope, is_simulated).await);
        }
        (case.run)(site.as_mut().unwrap()).await;
    };
    PANIC.set(None);
    let ended = tokio::time::timeout(LIMIT, AssertUnwindSafe(run).catch_unwind()).await;
    // A panic in a task of a node counts, too.
    let Some(failure) = PANIC.take().or(ended.err().map(|_| "it hangs".to_owned())) else {
        return Ok(());
    };
    // The next cell gets a new cluster, so that it fails only for its own reasons.
    end(site).await;
    Err(failure)
}

async fn end(site: &mut Option<Site>) {
    if let Some(site) = site.take() {
        tokio::time::timeout(LIMIT, site.end()).await.expect("the nodes do not stop");
    }
}

fn judge(result: Result<(), String>, took: Duration) -> (Verdict, String) {
    match result {
        Ok(()) => (Verdict::Passed, format!("ok ({took:.1?})")),
        Err(failure) => (Verdict::Failed, format!("FAILED ({took:.1?}): {failure}")),
    }
}
