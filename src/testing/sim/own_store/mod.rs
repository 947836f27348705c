//! Runs plans with the simulator's own Store and workload. These runs test the library itself.

#[cfg(feature = "typed")]
mod leases;
mod mixed;

use super::minimise::smallest;
use super::{Failure, Plan, Report, Subject, replay_with, run_with};
pub(super) use mixed::mixed;

/// As [`run_with`].
///
/// # Errors
/// The rule that was broken.
pub fn run(plan: &Plan) -> Result<Report, Box<Failure>> {
    run_with(plan, own_subject(plan))
}

/// Runs a plan twice, to check that the simulation is deterministic.
///
/// # Errors
/// The rule that was broken, or that the two runs differ.
pub fn run_twice(plan: &Plan) -> Result<Report, Box<Failure>> {
    let first = run(plan)?;
    let second = run(plan)?;
    if first.stats == second.stats {
        return Ok(first);
    }

    let digest = second.stats.digest;
    Err(Box::new(Failure {
        plan: plan.clone(),
        at: 0,
        reason: format!(
            "the same plan gave two runs: {:016x} and {digest:016x}",
            first.stats.digest
        ),
        place: String::new(),
        trace: String::new(),
        hung: false,
        digest,
    }))
}

/// As [`replay_with`].
///
/// # Errors
/// The rule that was broken.
pub fn replay(plan: &Plan) -> Result<(Report, String), Box<Failure>> {
    replay_with(plan, own_subject(plan))
}

/// As [`minimise_with`](super::minimise_with).
pub fn minimise(plan: &Plan) -> Option<Box<Failure>> {
    smallest(plan, mixed)
}

/// The simulator's own Store and workload for a plan.
fn own_subject(plan: &Plan) -> Subject {
    #[cfg(feature = "typed")]
    if plan.get(super::Knob::Timers) > 0 {
        let leases = Subject::typed(leases::Leases::default, |rng| (rng.below(4), rng.below(3000)));
        return Subject { is_own: true, ..leases };
    }
    mixed(plan)
}
