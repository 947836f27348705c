//! Reruns failed tests: reads the variables that select one run, and builds the command line with
//! them. [`testing`](super) lists the variables.

const SEED: &str = "RAFTLINE_SEED";
const PLAN: &str = "RAFTLINE_PLAN";
const MINIMISE: &str = "RAFTLINE_MINIMISE";

/// The only seed to run, if one is set.
#[expect(clippy::panic, reason = "running other seeds would look as if the failure were gone")]
pub(super) fn seed() -> Option<u64> {
    let text = std::env::var(SEED).ok()?;
    match text.trim().parse() {
        Ok(seed) => Some(seed),
        Err(_) => panic!("{SEED}={text} is not a number; {PLAN}='..' takes the line of a plan"),
    }
}

/// The only plan to run, if one is set.
pub(super) fn plan() -> Option<String> {
    std::env::var(PLAN).ok()
}

/// Whether a failure should be reduced to a small example.
pub(super) fn minimise() -> bool {
    std::env::var(MINIMISE).is_ok_and(|v| !v.is_empty() && v != "0")
}

/// The command that runs the current test with this seed: `RAFTLINE_SEED=7 cargo test my_test`.
pub(super) fn by_seed(seed: u64) -> String {
    format!("{SEED}={seed} {}", cargo_test())
}

/// The command that runs the current test with this plan.
pub(super) fn by_plan(plan: &impl std::fmt::Display) -> String {
    format!("{PLAN}='{plan}' {}", cargo_test())
}

/// The same command, which also reduces the failure to a small example.
pub(super) fn smaller(again: &str) -> String {
    format!("{MINIMISE}=1 {again}")
}

/// Builds the command from the thread name, which is the test name unless tests share a thread.
fn cargo_test() -> String {
    match std::thread::current().name() {
        Some(name) if name != "main" => format!("cargo test {name}"),
        _ => "cargo test".to_owned(),
    }
}
