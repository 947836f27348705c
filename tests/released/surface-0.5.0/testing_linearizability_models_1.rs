//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Add_traits(
    it: raftline::testing::linearizability::models::Add,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Add_traits_2<'de>(
    it: raftline::testing::linearizability::models::Add,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn Add_fields(it: raftline::testing::linearizability::models::Add) {
    let _: Is<String> = it.key.exactly();
    let _: Is<u64> = it.amount.exactly();
}

fn Add_literal() -> raftline::testing::linearizability::models::Add {
    raftline::testing::linearizability::models::Add { key: any(), amount: any() }
}

fn Append_traits(
    it: raftline::testing::linearizability::models::Append,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Append_traits_2<'de>(
    it: raftline::testing::linearizability::models::Append,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn Append_fields(it: raftline::testing::linearizability::models::Append) {
    let _: Is<String> = it.key.exactly();
    let _: Is<u64> = it.value.exactly();
}

fn Append_literal() -> raftline::testing::linearizability::models::Append {
    raftline::testing::linearizability::models::Append { key: any(), value: any() }
}

fn AppendList_traits(
    it: raftline::testing::linearizability::models::AppendList,
) -> impl Clone
+ Copy
+ Default
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn AppendList_literal() -> raftline::testing::linearizability::models::AppendList {
    raftline::testing::linearizability::models::AppendList
}

fn Counter_traits(
    it: raftline::testing::linearizability::models::Counter,
) -> impl Clone
+ Copy
+ Default
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Counter_literal() -> raftline::testing::linearizability::models::Counter {
    raftline::testing::linearizability::models::Counter
}

fn CounterAnswer_Value(it: raftline::testing::linearizability::models::CounterAnswer) {
    if let raftline::testing::linearizability::models::CounterAnswer::Value { 0: a0, .. } = it {
        let _: Is<u64> = a0.exactly();
    }
}

fn CounterAnswer_match(it: raftline::testing::linearizability::models::CounterAnswer) {
    match it {
        raftline::testing::linearizability::models::CounterAnswer::Done { .. } => {}
        raftline::testing::linearizability::models::CounterAnswer::Value { .. } => {}
    }
}

fn CounterAnswer_variants() {
    let _: raftline::testing::linearizability::models::CounterAnswer =
        raftline::testing::linearizability::models::CounterAnswer::Done;
    let _: raftline::testing::linearizability::models::CounterAnswer =
        raftline::testing::linearizability::models::CounterAnswer::Value(any());
}

fn CounterAnswer_traits(
    it: raftline::testing::linearizability::models::CounterAnswer,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn CounterAnswer_traits_2<'de>(
    it: raftline::testing::linearizability::models::CounterAnswer,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn Kv_traits(
    it: raftline::testing::linearizability::models::Kv,
) -> impl Clone
+ Copy
+ Default
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Kv_literal() -> raftline::testing::linearizability::models::Kv {
    raftline::testing::linearizability::models::Kv
}

fn KvAnswer_Value(it: raftline::testing::linearizability::models::KvAnswer) {
    if let raftline::testing::linearizability::models::KvAnswer::Value { 0: a0, .. } = it {
        let _: Is<Option<String>> = a0.exactly();
    }
}

fn KvAnswer_Swapped(it: raftline::testing::linearizability::models::KvAnswer) {
    if let raftline::testing::linearizability::models::KvAnswer::Swapped { 0: a0, .. } = it {
        let _: Is<bool> = a0.exactly();
    }
}

fn KvAnswer_match(it: raftline::testing::linearizability::models::KvAnswer) {
    match it {
        raftline::testing::linearizability::models::KvAnswer::Done { .. } => {}
        raftline::testing::linearizability::models::KvAnswer::Value { .. } => {}
        raftline::testing::linearizability::models::KvAnswer::Swapped { .. } => {}
    }
}

fn KvAnswer_variants() {
    let _: raftline::testing::linearizability::models::KvAnswer =
        raftline::testing::linearizability::models::KvAnswer::Done;
    let _: raftline::testing::linearizability::models::KvAnswer =
        raftline::testing::linearizability::models::KvAnswer::Value(any());
    let _: raftline::testing::linearizability::models::KvAnswer =
        raftline::testing::linearizability::models::KvAnswer::Swapped(any());
}

fn KvAnswer_traits(
    it: raftline::testing::linearizability::models::KvAnswer,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn KvAnswer_traits_2<'de>(
    it: raftline::testing::linearizability::models::KvAnswer,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn KvRead_Get(it: raftline::testing::linearizability::models::KvRead) {
    if let raftline::testing::linearizability::models::KvRead::Get { key: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn KvRead_match(it: raftline::testing::linearizability::models::KvRead) {
    match it {
        raftline::testing::linearizability::models::KvRead::Get { .. } => {}
    }
}

fn KvRead_variants() {
    let _: raftline::testing::linearizability::models::KvRead =
        raftline::testing::linearizability::models::KvRead::Get { key: any() };
}

fn KvRead_traits(
    it: raftline::testing::linearizability::models::KvRead,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn KvRead_traits_2<'de>(
    it: raftline::testing::linearizability::models::KvRead,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn KvWrite_Put(it: raftline::testing::linearizability::models::KvWrite) {
    if let raftline::testing::linearizability::models::KvWrite::Put { key: a0, value: a1, .. } = it
    {
        let _: Is<String> = a0.exactly();
        let _: Is<String> = a1.exactly();
    }
}

fn KvWrite_Delete(it: raftline::testing::linearizability::models::KvWrite) {
    if let raftline::testing::linearizability::models::KvWrite::Delete { key: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn KvWrite_Cas(it: raftline::testing::linearizability::models::KvWrite) {
    if let raftline::testing::linearizability::models::KvWrite::Cas {
        key: a0,
        expected: a1,
        value: a2,
        ..
    } = it
    {
        let _: Is<String> = a0.exactly();
        let _: Is<Option<String>> = a1.exactly();
        let _: Is<String> = a2.exactly();
    }
}

fn KvWrite_match(it: raftline::testing::linearizability::models::KvWrite) {
    match it {
        raftline::testing::linearizability::models::KvWrite::Put { .. } => {}
        raftline::testing::linearizability::models::KvWrite::Delete { .. } => {}
        raftline::testing::linearizability::models::KvWrite::Cas { .. } => {}
    }
}

fn KvWrite_variants() {
    let _: raftline::testing::linearizability::models::KvWrite =
        raftline::testing::linearizability::models::KvWrite::Put { key: any(), value: any() };
    let _: raftline::testing::linearizability::models::KvWrite =
        raftline::testing::linearizability::models::KvWrite::Delete { key: any() };
    let _: raftline::testing::linearizability::models::KvWrite =
        raftline::testing::linearizability::models::KvWrite::Cas {
            key: any(),
            expected: any(),
            value: any(),
        };
}

fn KvWrite_traits(
    it: raftline::testing::linearizability::models::KvWrite,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn KvWrite_traits_2<'de>(
    it: raftline::testing::linearizability::models::KvWrite,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn ListAnswer_Length(it: raftline::testing::linearizability::models::ListAnswer) {
    if let raftline::testing::linearizability::models::ListAnswer::Length { 0: a0, .. } = it {
        let _: Is<u64> = a0.exactly();
    }
}

fn ListAnswer_List(it: raftline::testing::linearizability::models::ListAnswer) {
    if let raftline::testing::linearizability::models::ListAnswer::List { 0: a0, .. } = it {
        let _: Is<Vec<u64>> = a0.exactly();
    }
}

fn ListAnswer_match(it: raftline::testing::linearizability::models::ListAnswer) {
    match it {
        raftline::testing::linearizability::models::ListAnswer::Done { .. } => {}
        raftline::testing::linearizability::models::ListAnswer::Length { .. } => {}
        raftline::testing::linearizability::models::ListAnswer::List { .. } => {}
    }
}

fn ListAnswer_variants() {
    let _: raftline::testing::linearizability::models::ListAnswer =
        raftline::testing::linearizability::models::ListAnswer::Done;
    let _: raftline::testing::linearizability::models::ListAnswer =
        raftline::testing::linearizability::models::ListAnswer::Length(any());
    let _: raftline::testing::linearizability::models::ListAnswer =
        raftline::testing::linearizability::models::ListAnswer::List(any());
}

fn ListAnswer_traits(
    it: raftline::testing::linearizability::models::ListAnswer,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn ListAnswer_traits_2<'de>(
    it: raftline::testing::linearizability::models::ListAnswer,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn ReadCounter_traits(
    it: raftline::testing::linearizability::models::ReadCounter,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn ReadCounter_traits_2<'de>(
    it: raftline::testing::linearizability::models::ReadCounter,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn ReadCounter_fields(it: raftline::testing::linearizability::models::ReadCounter) {
    let _: Is<String> = it.key.exactly();
}

fn ReadCounter_literal() -> raftline::testing::linearizability::models::ReadCounter {
    raftline::testing::linearizability::models::ReadCounter { key: any() }
}

fn ReadList_traits(
    it: raftline::testing::linearizability::models::ReadList,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn ReadList_traits_2<'de>(
    it: raftline::testing::linearizability::models::ReadList,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn ReadList_fields(it: raftline::testing::linearizability::models::ReadList) {
    let _: Is<String> = it.key.exactly();
}

fn ReadList_literal() -> raftline::testing::linearizability::models::ReadList {
    raftline::testing::linearizability::models::ReadList { key: any() }
}
