//! Reports which simulator assertions fail on which deliberate defect. An assertion that no defect
//! triggers either needs a test that forges its violation, or cannot detect anything.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::Mutex;

use raftline::testing::sim;
use raftline::testing::zoo::{ENTRIES, Entry, Layer};

use crate::outcome::in_parallel;
use crate::zoo::{child_command, leaning};

/// Stop running a defect after this many failures.
const ENOUGH: u64 = 40;

/// Maps the source location of an assertion to its first message and its failure count per defect.
type Checks = BTreeMap<String, (String, BTreeMap<&'static str, u64>)>;

pub(crate) fn run(first: u64, seeds: u64, jobs: usize, only: &[String]) -> ExitCode {
    let chosen = |e: &&Entry| only.is_empty() || only.iter().any(|name| name == e.name);
    let chosen: Vec<&Entry> = ENTRIES.iter().filter(chosen).collect();
    let checks = Mutex::new(Checks::new());
    in_parallel(&chosen, jobs, |entry| {
        let text = spawn(entry, first, seeds).unwrap_or_else(|e| e.to_string());
        note(&mut checks.lock().unwrap(), entry.name, &text);
    });
    let checks = checks.into_inner().unwrap();
    for (place, (what, by)) in &checks {
        let by: Vec<String> = by.iter().map(|(name, count)| format!("{name} {count}")).collect();
        println!("{place}  {what}\n    {}", by.join(", "));
    }
    let all = places();
    let blind: Vec<&String> = all.iter().filter(|place| !checks.contains_key(*place)).collect();
    println!("{} checks, {} of them fail on no defect:", all.len(), blind.len());
    blind.iter().for_each(|place| println!("    {place}"));
    ExitCode::SUCCESS
}

fn spawn(entry: &Entry, first: u64, seeds: u64) -> std::io::Result<String> {
    let child = child_command(entry, first)?.args(["--survey", &seeds.to_string()]).spawn()?;
    Ok(String::from_utf8_lossy(&child.wait_with_output()?.stdout).into_owned())
}

fn note(checks: &mut Checks, name: &'static str, text: &str) {
    for line in text.lines() {
        let (place, what) = line.split_once('\t').unwrap_or(("no place", line));
        let (_, by) = checks.entry(place.to_owned()).or_insert((what.to_owned(), BTreeMap::new()));
        *by.entry(name).or_default() += 1;
    }
}

/// Runs in a child process. Prints the source location and message of every failure.
pub(crate) fn child(name: &str, first: u64, seeds: u64) -> ExitCode {
    let Some(entry) = ENTRIES.iter().find(|e| e.name == name) else { return ExitCode::FAILURE };
    std::panic::set_hook(Box::new(|_| {}));
    let knobs = if let Layer::Lean(_, knobs) = entry.layer { knobs } else { "" };
    let mut failures = 0;
    for seed in first..first + seeds {
        let Err(failure) = sim::run(&leaning(seed, knobs)) else { continue };
        let what = failure.reason.lines().next().unwrap_or_default();
        println!("{}\t{what}", line_of(&failure.place));
        failures += 1;
        if failures >= ENOUGH {
            break;
        }
    }
    ExitCode::SUCCESS
}

/// File and line, without the column.
fn line_of(place: &str) -> &str {
    place.rsplit_once(':').map_or(place, |(line, _)| line)
}

/// The source locations of all assertions and panics in the simulator, excluding its tests.
fn places() -> Vec<String> {
    let dir = "src/testing/sim";
    let mut places = Vec::new();
    let files = std::fs::read_dir(support::root().join(dir)).unwrap();
    for path in files.map(|f| f.unwrap().path()) {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if !name.ends_with(".rs") || name == "tests.rs" {
            continue;
        }
        let text = std::fs::read_to_string(&path).unwrap();
        let code = text.lines().take_while(|line| !line.starts_with("mod tests {"));
        for (number, line) in (1..).zip(code) {
            let ends = ["assert!(", "assert_eq!(", "panic!("];
            if ends.iter().any(|word| line.contains(word)) && !line.trim().starts_with("//") {
                places.push(format!("{dir}/{name}:{number}"));
            }
        }
    }
    places.sort();
    places
}
