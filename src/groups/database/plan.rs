//! Decides what the thread of a shared database does next. It does no IO.
//!
//! Invariants:
//! - Requests enter transactions in the order of their arrival. A replica sends one at a time, so a
//!   busy group has one place in a transaction, like any other, and the queue has at most one
//!   request for each replica.
//! - A sync answers only requests whose write was committed before it began.
//! - A request is blamed only for the failure of a transaction that held nothing else.
//!
//! One thread (`writer`) commits the writes of all groups, many in each transaction. If a
//! transaction fails, the error does not show which write is the cause. So the plan tries the
//! writes again in halves. With the writes A, B, C and D, of which C is faulty: ABCD fails, AB
//! commits, CD fails, C fails alone and gets the error, and D commits.

use std::collections::VecDeque;
use std::mem;

/// A transaction ends with the request that brings it to this many commands.
const MAX_COMMANDS: usize = 16_384;
/// A transaction ends with the request that brings it to this many bytes.
const MAX_BYTES: usize = 16 << 20;

/// The size of a write.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Size {
    pub(super) commands: usize,
    pub(super) bytes: usize,
}

/// What a replica waits for: a write, a sync, or one after the other.
pub(super) trait Request {
    /// None if it writes nothing, and only waits for a sync.
    fn size(&self) -> Option<Size>;

    fn needs_sync(&self) -> bool;
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step<R> {
    /// Commit these in one transaction. Then call [`Plan::on_committed`] for each, or
    /// [`Plan::on_failed`].
    Apply(Vec<R>),
    /// Sync, and answer these.
    Sync(Vec<R>),
}

#[derive(Debug)]
pub(super) struct Plan<R> {
    /// The requests that no transaction has taken yet.
    waiting: VecDeque<R>,
    /// The parts of failed transactions. The last is tried next.
    parts: Vec<Vec<R>>,
    /// The requests that wait only for the next sync.
    unsynced: Vec<R>,
}

impl<R: Request> Plan<R> {
    pub(super) fn new() -> Self {
        Self { waiting: VecDeque::new(), parts: Vec::new(), unsynced: Vec::new() }
    }

    pub(super) fn push(&mut self, request: R) {
        self.waiting.push_back(request);
    }

    /// None if there is nothing to do. No timer delays a step: a transaction takes what has arrived
    /// during the last one.
    pub(super) fn next_step(&mut self) -> Option<Step<R>> {
        if let Some(part) = self.parts.pop() {
            return Some(Step::Apply(part));
        }
        // A sync goes before the next transaction, or a steady load would delay it for ever.
        if self.unsynced.is_empty() {
            let writes = self.take_writes();
            if !writes.is_empty() {
                return Some(Step::Apply(writes));
            }
        }
        (!self.unsynced.is_empty()).then(|| Step::Sync(mem::take(&mut self.unsynced)))
    }

    fn take_writes(&mut self) -> Vec<R> {
        let mut writes = Vec::new();
        let mut total = Size::default();
        while total.commands < MAX_COMMANDS
            && total.bytes < MAX_BYTES
            && let Some(request) = self.waiting.pop_front()
        {
            let Some(size) = request.size() else {
                self.unsynced.push(request);
                continue;
            };
            total.commands += size.commands;
            total.bytes += size.bytes;
            writes.push(request);
        }
        writes
    }

    /// Returns the request if it is complete. Otherwise the plan keeps it until the next sync.
    pub(super) fn on_committed(&mut self, request: R) -> Option<R> {
        if !request.needs_sync() {
            return Some(request);
        }
        self.unsynced.push(request);
        None
    }

    /// Takes the requests of a failed transaction, and returns the culprit if there was only one.
    /// Otherwise those that `retain` returns are tried again. Halving finds one culprit among a
    /// thousand in 20 more transactions.
    pub(super) fn on_failed(
        &mut self,
        mut requests: Vec<R>,
        retain: impl FnMut(R) -> Option<R>,
    ) -> Option<R> {
        if requests.len() == 1 {
            return requests.pop();
        }
        let mut first: Vec<R> = requests.into_iter().filter_map(retain).collect();
        let second = first.split_off(first.len() / 2);
        self.parts.extend([second, first].into_iter().filter(|part| !part.is_empty()));
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    enum Test {
        Write(usize),
        Large(usize, usize),
        Checkpoint(usize),
        Removed,
    }
    use Test::{Checkpoint, Large, Removed, Write};

    impl Request for Test {
        fn size(&self) -> Option<Size> {
            match *self {
                Write(_) | Checkpoint(_) => Some(Size::default()),
                Large(commands, bytes) => Some(Size { commands, bytes }),
                Removed => None,
            }
        }

        fn needs_sync(&self) -> bool {
            matches!(self, Checkpoint(_) | Removed)
        }
    }

    fn plan_of(requests: impl IntoIterator<Item = Test>) -> Plan<Test> {
        let mut plan = Plan::new();
        requests.into_iter().for_each(|request| plan.push(request));
        plan
    }

    /// Runs a plan to its end. Returns the steps, the complete requests and the blamed ones.
    fn run(
        mut plan: Plan<Test>,
        fails: impl Fn(&[Test]) -> bool,
    ) -> (Vec<Step<Test>>, Vec<Test>, Vec<Test>) {
        let (mut steps, mut done, mut blamed) = (Vec::new(), Vec::new(), Vec::new());
        while let Some(step) = plan.next_step() {
            match &step {
                Step::Apply(all) if fails(all) => blamed.extend(plan.on_failed(all.clone(), Some)),
                Step::Apply(all) => done.extend(all.iter().filter_map(|r| plan.on_committed(*r))),
                Step::Sync(all) => done.extend(all),
            }
            steps.push(step);
        }
        (steps, done, blamed)
    }

    #[test]
    fn all_that_are_ready_share_one_transaction_and_one_sync() {
        let (steps, done, _) =
            run(plan_of([Checkpoint(1), Write(2), Removed, Checkpoint(3)]), |_| false);
        let transaction = Step::Apply(vec![Checkpoint(1), Write(2), Checkpoint(3)]);
        assert_eq!(steps, [transaction, Step::Sync(vec![Removed, Checkpoint(1), Checkpoint(3)])]);
        assert_eq!(done, [Write(2), Removed, Checkpoint(1), Checkpoint(3)]);
    }

    #[test]
    fn writes_alone_need_no_sync_and_a_removal_no_transaction() {
        assert_eq!(run(plan_of([Write(1)]), |_| false).0, [Step::Apply(vec![Write(1)])]);
        assert_eq!(run(plan_of([Removed]), |_| false).0, [Step::Sync(vec![Removed])]);
    }

    #[test]
    fn a_sync_neither_covers_nor_waits_for_later_requests() {
        let mut plan = plan_of([Checkpoint(1)]);
        assert_eq!(plan.next_step(), Some(Step::Apply(vec![Checkpoint(1)])));
        plan.push(Checkpoint(2));
        assert_eq!(plan.on_committed(Checkpoint(1)), None);
        assert_eq!(plan.next_step(), Some(Step::Sync(vec![Checkpoint(1)])));
        assert_eq!(plan.next_step(), Some(Step::Apply(vec![Checkpoint(2)])));
    }

    #[test]
    fn a_transaction_ends_with_the_request_that_reaches_a_bound() {
        for large in [Large(MAX_COMMANDS - 1, 0), Large(0, MAX_BYTES - 1)] {
            let (steps, ..) = run(plan_of([large, Large(1, 1), Write(3)]), |_| false);
            assert_eq!(steps, [Step::Apply(vec![large, Large(1, 1)]), Step::Apply(vec![Write(3)])]);
        }
    }

    #[test]
    fn exactly_the_culprits_are_blamed_and_the_others_commit_once_in_order() {
        let all = [Write(0), Checkpoint(1), Write(2), Write(3), Checkpoint(4), Write(5), Write(6)];
        for set in 0..1 << all.len() {
            let culprits: Vec<Test> =
                (0..all.len()).filter(|at| set >> at & 1 == 1).map(|at| all[at]).collect();
            let (steps, done, blamed) =
                run(plan_of(all), |part| part.iter().any(|r| culprits.contains(r)));
            let mut others: Vec<Test> = all.into_iter().filter(|r| !culprits.contains(r)).collect();
            others.sort_by_key(Test::needs_sync);
            assert_eq!((done, blamed), (others, culprits));
            assert!(steps.iter().filter(|step| matches!(step, Step::Sync(_))).count() <= 1);
        }
    }

    #[test]
    fn one_culprit_among_a_thousand_costs_twenty_more_transactions() {
        for culprit in [0, 499, 999].map(Write) {
            let (steps, _, blamed) = run(plan_of((0..1000).map(Write)), |p| p.contains(&culprit));
            assert_eq!(blamed, [culprit]);
            assert!(steps.len() <= 21, "{}", steps.len());
        }
    }

    #[test]
    fn the_only_request_that_may_be_retried_is_not_blamed_untried() {
        let mut plan = plan_of([]);
        let retain = |request| (request == Write(2)).then_some(request);
        assert_eq!(plan.on_failed(vec![Write(1), Write(2)], retain), None);
        assert_eq!(run(plan, |_| false).0, [Step::Apply(vec![Write(2)])]);
    }

    #[test]
    fn a_transaction_that_is_too_large_for_the_database_blames_no_group() {
        let (_, done, blamed) = run(plan_of((0..9).map(Write)), |part| part.len() > 2);
        assert_eq!((done.len(), blamed.len()), (9, 0));
    }
}
