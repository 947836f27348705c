//! The check without indices: it searches for an order with only the answers and times, part by
//! part.

use super::explain;
use super::history::OpId;
use super::order::parts;
use super::search::{Found, Instant, Task, search};
use super::{HistoryOf, Limits, Model, OperationOf, Verdict};

/// Checks a history with only its answers and times.
///
/// Each part (see [`Model::partition`]) is searched alone: the whole history is linearizable
/// exactly if every part is (Herlihy and Wing 1990, locality). This works well for about 100
/// operations per part, and for more if few of them overlap or have unknown outcomes.
pub fn check_values<M: Model>(model: &M, history: &HistoryOf<M>, limits: Limits) -> Verdict {
    if let Some(fault) = history.fault(false) {
        return Verdict::Malformed(fault);
    }
    check_parts(model, history, limits, |_, op| {
        let end = op.answer().and(op.returned);
        ((0, op.invoked), end.map(|returned| (0, returned)))
    })
}

/// Searches for an order in each part, between the instants that `interval` returns.
pub(super) fn check_parts<M: Model>(
    model: &M,
    history: &HistoryOf<M>,
    limits: Limits,
    interval: impl Fn(OpId, &OperationOf<M>) -> (Instant, Option<Instant>),
) -> Verdict {
    let mut undecided = None;
    for (key, ops) in parts(model, history) {
        let task = |id: OpId| {
            let op = &history.operations()[id.0];
            let (begin, end) = interval(id, op);
            Task { op: id, call: &op.call, answer: op.answer(), begin, end }
        };
        let tasks: Vec<Task<'_, M>> = ops.into_iter().map(task).collect();
        match search(model, &tasks, limits.steps) {
            Found::Order => {}
            Found::NoOrder(_) => {
                let violation = explain::no_order(model, history, key.as_ref(), &tasks);
                return Verdict::Illegal(violation);
            }
            Found::GaveUp(steps) => {
                undecided.get_or_insert(Verdict::Undecided { key, steps });
            }
        }
    }
    undecided.unwrap_or(Verdict::Linearizable)
}
