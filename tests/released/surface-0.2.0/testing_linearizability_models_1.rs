//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Add_traits_2<'de>(
    it: raftline::testing::linearizability::models::Add,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn Append_traits_2<'de>(
    it: raftline::testing::linearizability::models::Append,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn CounterAnswer_traits_2<'de>(
    it: raftline::testing::linearizability::models::CounterAnswer,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn KvAnswer_traits_2<'de>(
    it: raftline::testing::linearizability::models::KvAnswer,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn KvRead_traits_2<'de>(
    it: raftline::testing::linearizability::models::KvRead,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn KvWrite_traits_2<'de>(
    it: raftline::testing::linearizability::models::KvWrite,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn ListAnswer_traits_2<'de>(
    it: raftline::testing::linearizability::models::ListAnswer,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn ReadCounter_traits_2<'de>(
    it: raftline::testing::linearizability::models::ReadCounter,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn ReadList_traits_2<'de>(
    it: raftline::testing::linearizability::models::ReadList,
) -> impl serde::de::Deserialize<'de> {
    it
}
