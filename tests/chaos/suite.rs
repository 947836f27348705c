//! Runs several scenarios side by side.
//!
//! Each is a child process with its own ports, directory and runtime. So a scenario never blocks
//! the proxies of another, and finds the processes that it has left behind itself.

use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

use support::process::Process;
use tokio::time::sleep;

use crate::Failure;
use crate::cluster::TIMEOUT;
use crate::process::Recipe;

/// The command lines of `gate`, the longest first. The two of `run` have at least 40 faults and
/// 50,000 operations together.
pub(crate) const GATE: &[&str] = &[
    "run --nodes 5 --ops 40000 --faults 22",
    "lasting",
    "once --clients 64 --seconds 30",
    "slow-link",
    "storage --rounds 1 --state sqlite",
    "storage --rounds 1 --state redb",
    "run --nodes 3 --ops 40000 --faults 22",
    "groups --nodes 5 --faults 8",
    "groups --nodes 3 --faults 8",
    "namespaces --nodes 3 --ops 2500 --faults 7",
    "secrets",
    "secrets --groups",
    "flaps",
    "disk-full",
];
/// Those of `short`. The first three faults of `groups` are a kill, a partition and a pause.
pub(crate) const SHORT: &[&str] = &[
    "run --nodes 3 --ops 2000 --faults 6 --only kill-leader,pause-leader,cut-leader",
    "groups --nodes 3 --faults 6",
];
/// No two of these run at the same time: they load the processors fully, or time a transfer.
const DEMANDING: [&str; 3] = ["once", "storage", "slow-link"];
const PAUSE: Duration = Duration::from_millis(50);

/// The scenarios that run.
#[derive(Debug, Default)]
pub(crate) struct Suite(Vec<(Recipe, Process)>);

fn is_demanding(recipe: &Recipe) -> bool {
    DEMANDING.contains(&recipe.args[0].as_str())
}

impl Suite {
    /// Runs this program with each of these arguments, `jobs` at a time, and prints the output of
    /// each when it has ended.
    ///
    /// # Errors
    /// After all have ended, if any has failed.
    pub(crate) async fn run(&mut self, all: Vec<Vec<String>>, jobs: usize) -> Result<(), Failure> {
        let (program, logs) = (std::env::current_exe()?, tempfile::tempdir()?);
        let recipe = |(n, args)| {
            let log = logs.path().join(format!("{n}.log"));
            Recipe { program: program.clone(), args, log, ..Recipe::default() }
        };
        let mut waiting: VecDeque<Recipe> = all.into_iter().enumerate().map(recipe).collect();
        let mut failed = Vec::new();
        while !(waiting.is_empty() && self.0.is_empty()) {
            let is_taken = self.0.iter().any(|(recipe, _)| is_demanding(recipe));
            let next = waiting.iter().position(|recipe| !(is_taken && is_demanding(recipe)));
            let next = next.filter(|_| self.0.len() < jobs).and_then(|at| waiting.remove(at));
            if let Some(recipe) = next {
                let process = recipe.start()?;
                self.0.push((recipe, process));
            }
            for at in (0..self.0.len()).rev() {
                let Some(status) = self.0[at].1.ended()? else { continue };
                let (recipe, _) = self.0.remove(at);
                print_output(&recipe.log)?;
                if !status.success() {
                    failed.push(format!("{} ({status})", recipe.args.join(" ")));
                }
            }
            sleep(PAUSE).await;
        }
        if failed.is_empty() { Ok(()) } else { Err(failed.join(", ").into()) }
    }

    /// Interrupts the scenarios that still run, and lets them remove their mounts and namespaces.
    pub(crate) async fn stop(self) -> Result<(), Failure> {
        for (_, mut process) in self.0 {
            process.stop(TIMEOUT).await?;
        }
        Ok(())
    }
}

/// Leaves out the lines that the suite prints once.
fn print_output(log: &Path) -> Result<(), Failure> {
    let output = std::fs::read_to_string(log)?;
    let is_own = |line: &&str| !line.trim_start_matches("--- ").starts_with("seed ");
    output.lines().filter(is_own).for_each(|line| println!("{line}"));
    Ok(())
}
