//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Rule_traits(
    it: raftline::testing::linearizability::Rule,
) -> impl Clone
+ Copy
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Verdict_Illegal(it: raftline::testing::linearizability::Verdict) {
    if let raftline::testing::linearizability::Verdict::Illegal { 0: a0, .. } = it {
        let _: Is<raftline::testing::linearizability::Violation> = a0.exactly();
    }
}

fn Verdict_Undecided(it: raftline::testing::linearizability::Verdict) {
    if let raftline::testing::linearizability::Verdict::Undecided { key: a0, steps: a1, .. } = it {
        let _: Is<Option<String>> = a0.exactly();
        let _: Is<u64> = a1.exactly();
    }
}

fn Verdict_Malformed(it: raftline::testing::linearizability::Verdict) {
    if let raftline::testing::linearizability::Verdict::Malformed { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Verdict_match(it: raftline::testing::linearizability::Verdict) {
    match it {
        raftline::testing::linearizability::Verdict::Linearizable { .. } => {}
        raftline::testing::linearizability::Verdict::Illegal { .. } => {}
        raftline::testing::linearizability::Verdict::Undecided { .. } => {}
        raftline::testing::linearizability::Verdict::Malformed { .. } => {}
    }
}

fn Verdict_variants() {
    let _: raftline::testing::linearizability::Verdict =
        raftline::testing::linearizability::Verdict::Linearizable;
    let _: raftline::testing::linearizability::Verdict =
        raftline::testing::linearizability::Verdict::Illegal(any());
    let _: raftline::testing::linearizability::Verdict =
        raftline::testing::linearizability::Verdict::Undecided { key: any(), steps: any() };
    let _: raftline::testing::linearizability::Verdict =
        raftline::testing::linearizability::Verdict::Malformed(any());
}

fn Verdict_is_linearizable(a0: &raftline::testing::linearizability::Verdict) -> Is<bool> {
    <raftline::testing::linearizability::Verdict>::is_linearizable(a0).exactly()
}

fn Verdict_is_illegal(a0: &raftline::testing::linearizability::Verdict) -> Is<bool> {
    <raftline::testing::linearizability::Verdict>::is_illegal(a0).exactly()
}

fn Verdict_assert_linearizable(a0: &raftline::testing::linearizability::Verdict) -> Is<()> {
    <raftline::testing::linearizability::Verdict>::assert_linearizable(a0).exactly()
}

fn Verdict_traits(
    it: raftline::testing::linearizability::Verdict,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Violation_traits(
    it: raftline::testing::linearizability::Violation,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Violation_fields(it: raftline::testing::linearizability::Violation) {
    let _: Is<raftline::testing::linearizability::Rule> = it.rule.exactly();
    let _: Is<Option<String>> = it.key.exactly();
    let _: Is<Vec<raftline::testing::linearizability::OpId>> = it.operations.exactly();
    let _: Is<String> = it.explanation.exactly();
}

fn Violation_literal() -> raftline::testing::linearizability::Violation {
    raftline::testing::linearizability::Violation {
        rule: any(),
        key: any(),
        operations: any(),
        explanation: any(),
    }
}

fn check_indices_call<M>(
    a0: &M,
    a1: &raftline::testing::linearizability::HistoryOf<M>,
    a2: raftline::testing::linearizability::Limits,
) -> Is<raftline::testing::linearizability::Verdict>
where
    M: raftline::testing::linearizability::Model,
{
    raftline::testing::linearizability::check_indices::<M>(a0, a1, a2).exactly()
}

fn check_log_call<M>(
    a0: &M,
    a1: &raftline::testing::linearizability::HistoryOf<M>,
    a2: &[raftline::testing::linearizability::LogEntry<M::Write>],
) -> Is<raftline::testing::linearizability::Verdict>
where
    M: raftline::testing::linearizability::Model,
{
    raftline::testing::linearizability::check_log::<M>(a0, a1, a2).exactly()
}

fn check_values_call<M>(
    a0: &M,
    a1: &raftline::testing::linearizability::HistoryOf<M>,
    a2: raftline::testing::linearizability::Limits,
) -> Is<raftline::testing::linearizability::Verdict>
where
    M: raftline::testing::linearizability::Model,
{
    raftline::testing::linearizability::check_values::<M>(a0, a1, a2).exactly()
}
