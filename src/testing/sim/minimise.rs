//! Reduces a failing plan: removes kinds of faults, single faults and time, as long as the plan
//! still fails.

use super::check::with_trace;
use super::plan::{FAULTS, Knob, Plan};
use super::report::{Failure, Report};
use super::run_traced;
use super::subject::Subject;
use super::trace::Trace;

/// The most runs that a reduction may take.
const MAX_RUNS: u64 = 400;

/// Looks for a smaller plan that also fails, and returns its failure with a full trace. None if
/// this plan does not fail. A plan in which a call hangs is not reduced, because every run would
/// wait for the timeout.
pub fn minimise_with(plan: &Plan, subject: impl Fn() -> Subject) -> Option<Box<Failure>> {
    smallest(plan, |_| subject())
}

pub(super) fn smallest(plan: &Plan, subject: impl Fn(&Plan) -> Subject) -> Option<Box<Failure>> {
    let run = |plan: &Plan| run_traced(plan, subject(plan), Trace::default());
    let first = run(plan).err()?;
    if first.hung {
        return Some(first);
    }
    let smallest = smaller(first, run);
    let plan = smallest.plan.clone();
    Some(with_trace(smallest, || subject(&plan)))
}

fn smaller(
    mut smallest: Box<Failure>,
    run: impl Fn(&Plan) -> Result<Report, Box<Failure>>,
) -> Box<Failure> {
    let mut runs = 1;
    let mut attempt = |plan: &Plan, smallest: &mut Box<Failure>| {
        if runs < MAX_RUNS && *plan != smallest.plan {
            runs += 1;
            if let Some(failure) = run(plan).err().filter(|failure| !failure.hung) {
                *smallest = failure;
            }
        }
    };
    loop {
        let before = smallest.plan.clone();
        for (knob, value) in simpler(&before) {
            // After one knob has changed, the others may be changed further.
            attempt(&smallest.plan.clone().with(knob, value), &mut smallest);
        }
        if smallest.plan == before {
            break;
        }
    }
    leave_out_faults(&mut smallest, &mut attempt);
    smallest
}

/// Knobs that are halved step by step.
const SIZES: [Knob; 4] = [Knob::Seconds, Knob::Clients, Knob::Nodes, Knob::Spares];

/// Settings that each make a plan simpler.
fn simpler(plan: &Plan) -> Vec<(Knob, u64)> {
    let mut steps: Vec<(Knob, u64)> = plan.faults().into_iter().map(|knob| (knob, 0)).collect();
    for knob in SIZES {
        let value = plan.get(knob);
        if value > 1 {
            steps.extend([(knob, value / 2), (knob, value - 1)]);
        }
    }
    for &knob in Knob::ALL.iter().filter(|k| !FAULTS.contains(k)) {
        // A size may only shrink. For any other knob, the calm value may be higher than the current
        // one.
        let grows = SIZES.contains(&knob) && knob.calm() > plan.get(knob);
        if plan.get(knob) != knob.calm() && !grows {
            steps.push((knob, knob.calm()));
        }
    }
    steps
}

/// Removes single faults, many at a time at first.
fn leave_out_faults(
    smallest: &mut Box<Failure>,
    attempt: &mut impl FnMut(&Plan, &mut Box<Failure>),
) {
    for width in [64, 16, 4, 1] {
        for first in (1..512).step_by(width as usize) {
            let mut plan = smallest.plan.clone();
            plan.left_out.extend(first..first + width);
            plan.left_out.sort_unstable();
            plan.left_out.dedup();
            attempt(&plan, smallest);
        }
    }
}
