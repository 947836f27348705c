//! The check that uses log indices but not the log. It compares the indices with real time, then
//! searches each partition for an order that respects the indices and explains the answers.
//!
//! The index gives each acknowledged operation its place. A search decides the rest: the order of
//! writes that share an index, and whether and where writes of unknown outcome took effect.

use super::order::{Placed, lines, place, real_time};
use super::values::check_parts;
use super::{HistoryOf, Limits, Model, OpId, Rule, Verdict, Violation};

/// Checks a history in which every answer has an index, without the log.
///
/// A rejected write has no index. Record it with [`History::unknown`](super::History::unknown).
///
/// The check assumes that the history contains every command. It is weaker than [`check_log`] in
/// only one point: it places a write of unknown outcome wherever that explains the answers.
///
/// [`check_log`]: super::check_log
pub fn check_indices<M: Model>(model: &M, history: &HistoryOf<M>, limits: Limits) -> Verdict {
    if let Some(fault) = history.fault(true) {
        return Verdict::Malformed(fault);
    }
    let (placed, slots) = place_by_index::<M>(history);
    let order = real_time(&placed);
    if let Some((before, behind)) = order.reversed {
        return Verdict::Illegal(reversed::<M>(history, before, behind));
    }
    check_parts(model, history, limits, |id, op| match op.index() {
        Some(index) => {
            let at = place(&op.call, index);
            ((at, op.invoked), op.returned.map(|returned| (at, returned)))
        }
        // A write of unknown outcome comes after every operation that returned before it began.
        None => (
            (slots.get(id.0).and_then(|&n| order.floors.get(n)).copied().unwrap_or(0), op.invoked),
            None,
        ),
    })
}

/// Returns the operations that the check considers, with log positions derived from their indices.
/// Also returns, for each operation of the history, its index in that list.
fn place_by_index<M: Model>(history: &HistoryOf<M>) -> (Vec<Placed>, Vec<usize>) {
    let mut slots = vec![usize::MAX; history.len()];
    let mut placed = Vec::new();
    for (n, op) in history.operations().iter().enumerate().filter(|(_, op)| op.counts()) {
        let at = op.index().map(|index| place(&op.call, index));
        slots[n] = placed.len();
        placed.push(Placed {
            op: OpId(n),
            invoked: op.invoked,
            returned: at.and(op.returned),
            lowest: at.unwrap_or(0),
            highest: at,
        });
    }
    (placed, slots)
}

/// Finds operations whose indices contradict real time, whatever the log holds there.
pub(super) fn reversed_indices<M: Model>(history: &HistoryOf<M>) -> Option<Violation> {
    let (before, behind) = real_time(&place_by_index::<M>(history).0).reversed?;
    Some(reversed::<M>(history, before, behind))
}

/// The violation for two operations whose indices are in the wrong order.
pub(super) fn reversed<M: Model>(history: &HistoryOf<M>, before: OpId, behind: OpId) -> Violation {
    let operations = vec![before, behind];
    let lines = lines::<M>(history, &operations);
    let explanation = format!(
        "{before} had returned before {behind} was invoked, and yet {behind} has the lower place \
         in the log{lines}"
    );
    Violation { rule: Rule::RealTime, key: None, operations, explanation }
}
