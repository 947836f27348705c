//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Call_traits_12<'de, W, R>(
    it: raftline::testing::linearizability::Call<W, R>,
) -> impl serde::de::Deserialize<'de>
where
    W: serde::de::Deserialize<'de>,
    R: serde::de::Deserialize<'de>,
{
    it
}

fn History_traits_11<'de, W, R, A>(
    it: raftline::testing::linearizability::History<W, R, A>,
) -> impl serde::de::Deserialize<'de>
where
    W: serde::de::Deserialize<'de>,
    R: serde::de::Deserialize<'de>,
    A: serde::de::Deserialize<'de>,
{
    it
}

fn Limits_literal() -> raftline::testing::linearizability::Limits {
    raftline::testing::linearizability::Limits { steps: any() }
}

fn LogEntry_traits_12<'de, W>(
    it: raftline::testing::linearizability::LogEntry<W>,
) -> impl serde::de::Deserialize<'de>
where
    W: serde::de::Deserialize<'de>,
{
    it
}

fn OpId_traits_2<'de>(
    it: raftline::testing::linearizability::OpId,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn Operation_traits_11<'de, W, R, A>(
    it: raftline::testing::linearizability::Operation<W, R, A>,
) -> impl serde::de::Deserialize<'de>
where
    W: serde::de::Deserialize<'de>,
    R: serde::de::Deserialize<'de>,
    A: serde::de::Deserialize<'de>,
{
    it
}

fn Outcome_traits_11<'de, A>(
    it: raftline::testing::linearizability::Outcome<A>,
) -> impl serde::de::Deserialize<'de>
where
    A: serde::de::Deserialize<'de>,
{
    it
}
