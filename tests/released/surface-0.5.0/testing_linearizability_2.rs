//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Model_Write<This>(it: This::Write) -> impl Clone + Eq + std::hash::Hash + std::fmt::Debug + Sized
where
    This: raftline::testing::linearizability::Model,
{
    it
}

fn Model_Read<This>(it: This::Read) -> impl Clone + std::fmt::Debug + Sized
where
    This: raftline::testing::linearizability::Model,
{
    it
}

fn Model_Answer<This>(it: This::Answer) -> impl Clone + std::fmt::Debug + Sized
where
    This: raftline::testing::linearizability::Model,
{
    it
}

fn Model_initial<This>(a0: &This) -> Is<This::State>
where
    This: raftline::testing::linearizability::Model,
{
    <This as raftline::testing::linearizability::Model>::initial(a0).exactly()
}

fn Model_apply<This>(a0: &This, a1: &mut This::State, a2: &This::Write) -> Is<This::Answer>
where
    This: raftline::testing::linearizability::Model,
{
    <This as raftline::testing::linearizability::Model>::apply(a0, a1, a2).exactly()
}

fn Model_query<This>(a0: &This, a1: &This::State, a2: &This::Read) -> Is<This::Answer>
where
    This: raftline::testing::linearizability::Model,
{
    <This as raftline::testing::linearizability::Model>::query(a0, a1, a2).exactly()
}

fn Model_agrees<This>(a0: &This, a1: &This::Answer, a2: &This::Answer) -> Is<bool>
where
    This: raftline::testing::linearizability::Model,
{
    <This as raftline::testing::linearizability::Model>::agrees(a0, a1, a2).exactly()
}

fn Model_partition<This>(
    a0: &This,
    a1: &raftline::testing::linearizability::Call<This::Write, This::Read>,
) -> Is<Option<String>>
where
    This: raftline::testing::linearizability::Model,
{
    <This as raftline::testing::linearizability::Model>::partition(a0, a1).exactly()
}

#[derive(Debug)]
struct Model_required<This, State, Write, Read, Answer>(
    This,
    fn() -> State,
    fn() -> Write,
    fn() -> Read,
    fn() -> Answer,
);
impl<This, State, Write, Read, Answer> raftline::testing::linearizability::Model
    for Model_required<This, State, Write, Read, Answer>
where
    This: Sized,
    State: Clone + Eq + std::hash::Hash + std::fmt::Debug + Sized,
    Write: Clone + Eq + std::hash::Hash + std::fmt::Debug + Sized,
    Read: Clone + std::fmt::Debug + Sized,
    Answer: Clone + std::fmt::Debug + Sized,
{
    type State = State;
    type Write = Write;
    type Read = Read;
    type Answer = Answer;
    fn initial(self: &Self) -> Self::State {
        any()
    }
    fn apply(self: &Self, _: &mut Self::State, _: &Self::Write) -> Self::Answer {
        any()
    }
    fn query(self: &Self, _: &Self::State, _: &Self::Read) -> Self::Answer {
        any()
    }
    fn agrees(self: &Self, _: &Self::Answer, _: &Self::Answer) -> bool {
        any()
    }
}

#[derive(Debug)]
struct Model_whole<This, State, Write, Read, Answer>(
    This,
    fn() -> State,
    fn() -> Write,
    fn() -> Read,
    fn() -> Answer,
);
impl<This, State, Write, Read, Answer> raftline::testing::linearizability::Model
    for Model_whole<This, State, Write, Read, Answer>
where
    This: Sized,
    State: Clone + Eq + std::hash::Hash + std::fmt::Debug + Sized,
    Write: Clone + Eq + std::hash::Hash + std::fmt::Debug + Sized,
    Read: Clone + std::fmt::Debug + Sized,
    Answer: Clone + std::fmt::Debug + Sized,
{
    type State = State;
    type Write = Write;
    type Read = Read;
    type Answer = Answer;
    fn initial(self: &Self) -> Self::State {
        any()
    }
    fn apply(self: &Self, _: &mut Self::State, _: &Self::Write) -> Self::Answer {
        any()
    }
    fn query(self: &Self, _: &Self::State, _: &Self::Read) -> Self::Answer {
        any()
    }
    fn agrees(self: &Self, _: &Self::Answer, _: &Self::Answer) -> bool {
        any()
    }
    fn partition(
        self: &Self,
        _: &raftline::testing::linearizability::Call<Self::Write, Self::Read>,
    ) -> Option<String> {
        any()
    }
}

fn Model_traits(
    it: raftline::testing::linearizability::models::Kv,
) -> impl raftline::testing::linearizability::Model<
    State = std::collections::BTreeMap<String, String>,
    Write = raftline::testing::linearizability::models::KvWrite,
    Read = raftline::testing::linearizability::models::KvRead,
    Answer = raftline::testing::linearizability::models::KvAnswer,
> {
    it
}

fn Model_traits_2(
    it: raftline::testing::linearizability::models::AppendList,
) -> impl raftline::testing::linearizability::Model<
    State = std::collections::BTreeMap<String, Vec<u64>>,
    Write = raftline::testing::linearizability::models::Append,
    Read = raftline::testing::linearizability::models::ReadList,
    Answer = raftline::testing::linearizability::models::ListAnswer,
> {
    it
}

fn Model_traits_3(
    it: raftline::testing::linearizability::models::Counter,
) -> impl raftline::testing::linearizability::Model<
    State = std::collections::BTreeMap<String, u64>,
    Write = raftline::testing::linearizability::models::Add,
    Read = raftline::testing::linearizability::models::ReadCounter,
    Answer = raftline::testing::linearizability::models::CounterAnswer,
> {
    it
}

fn OpId_traits(
    it: raftline::testing::linearizability::OpId,
) -> impl Clone
+ Copy
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn OpId_traits_2<'de>(
    it: raftline::testing::linearizability::OpId,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn OpId_fields(it: raftline::testing::linearizability::OpId) {
    let _: Is<usize> = it.0.exactly();
}

fn OpId_literal() -> raftline::testing::linearizability::OpId {
    raftline::testing::linearizability::OpId(any())
}

fn Operation_traits<W, R, A>(
    it: raftline::testing::linearizability::Operation<W, R, A>,
) -> impl Send
where
    W: Send,
    R: Send,
    A: Send,
{
    it
}

fn Operation_traits_2<W, R, A>(
    it: raftline::testing::linearizability::Operation<W, R, A>,
) -> impl Sync
where
    W: Sync,
    R: Sync,
    A: Sync,
{
    it
}

fn Operation_traits_3<W, R, A>(
    it: raftline::testing::linearizability::Operation<W, R, A>,
) -> impl Unpin
where
    W: Unpin,
    R: Unpin,
    A: Unpin,
{
    it
}

fn Operation_traits_4<W, R, A>(
    it: raftline::testing::linearizability::Operation<W, R, A>,
) -> impl std::panic::UnwindSafe
where
    W: std::panic::UnwindSafe,
    R: std::panic::UnwindSafe,
    A: std::panic::UnwindSafe,
{
    it
}

fn Operation_traits_5<W, R, A>(
    it: raftline::testing::linearizability::Operation<W, R, A>,
) -> impl std::panic::RefUnwindSafe
where
    W: std::panic::RefUnwindSafe,
    R: std::panic::RefUnwindSafe,
    A: std::panic::RefUnwindSafe,
{
    it
}

fn Operation_traits_6<W, R, A>(
    it: raftline::testing::linearizability::Operation<W, R, A>,
) -> impl Clone
where
    W: Clone,
    R: Clone,
    A: Clone,
{
    it
}

fn Operation_traits_7<W, R, A>(
    it: raftline::testing::linearizability::Operation<W, R, A>,
) -> impl std::fmt::Debug + std::fmt::Display
where
    W: std::fmt::Debug,
    R: std::fmt::Debug,
    A: std::fmt::Debug,
{
    it
}

fn Operation_traits_8<W, R, A>(
    it: raftline::testing::linearizability::Operation<W, R, A>,
) -> impl PartialEq
where
    W: PartialEq,
    R: PartialEq,
    A: PartialEq,
{
    it
}

fn Operation_traits_9<W, R, A>(
    it: raftline::testing::linearizability::Operation<W, R, A>,
) -> impl Eq
where
    W: Eq,
    R: Eq,
    A: Eq,
{
    it
}

fn Operation_traits_10<W, R, A>(
    it: raftline::testing::linearizability::Operation<W, R, A>,
) -> impl serde::Serialize
where
    W: serde::Serialize,
    R: serde::Serialize,
    A: serde::Serialize,
{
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

fn Operation_fields<W, R, A>(it: raftline::testing::linearizability::Operation<W, R, A>) {
    let _: Is<u64> = it.client.exactly();
    let _: Is<raftline::testing::linearizability::Call<W, R>> = it.call.exactly();
    let _: Is<u64> = it.invoked.exactly();
    let _: Is<Option<u64>> = it.returned.exactly();
    let _: Is<raftline::testing::linearizability::Outcome<A>> = it.outcome.exactly();
}

fn Operation_literal<W, R, A>() -> raftline::testing::linearizability::Operation<W, R, A> {
    raftline::testing::linearizability::Operation {
        client: any(),
        call: any(),
        invoked: any(),
        returned: any(),
        outcome: any(),
    }
}

fn OperationOf_alias<M>(
    it: Is<Box<raftline::testing::linearizability::OperationOf<M>>>,
) -> Is<
    Box<
        raftline::testing::linearizability::Operation<
            <M as raftline::testing::linearizability::Model>::Write,
            <M as raftline::testing::linearizability::Model>::Read,
            <M as raftline::testing::linearizability::Model>::Answer,
        >,
    >,
>
where
    M: raftline::testing::linearizability::Model,
{
    it
}

fn Outcome_Ok<A>(it: raftline::testing::linearizability::Outcome<A>) {
    if let raftline::testing::linearizability::Outcome::Ok { answer: a0, index: a1, .. } = it {
        let _: Is<A> = a0.exactly();
        let _: Is<Option<raftline::Index>> = a1.exactly();
    }
}

fn Outcome_match<A>(it: raftline::testing::linearizability::Outcome<A>) {
    match it {
        raftline::testing::linearizability::Outcome::Ok { .. } => {}
        raftline::testing::linearizability::Outcome::NotApplied { .. } => {}
        raftline::testing::linearizability::Outcome::Unknown { .. } => {}
    }
}

fn Outcome_variants<A>() {
    let _: raftline::testing::linearizability::Outcome<A> =
        raftline::testing::linearizability::Outcome::Ok { answer: any(), index: any() };
    let _: raftline::testing::linearizability::Outcome<A> =
        raftline::testing::linearizability::Outcome::NotApplied;
    let _: raftline::testing::linearizability::Outcome<A> =
        raftline::testing::linearizability::Outcome::Unknown;
}

fn Outcome_traits<A>(it: raftline::testing::linearizability::Outcome<A>) -> impl Send
where
    A: Send,
{
    it
}

fn Outcome_traits_2<A>(it: raftline::testing::linearizability::Outcome<A>) -> impl Sync
where
    A: Sync,
{
    it
}

fn Outcome_traits_3<A>(it: raftline::testing::linearizability::Outcome<A>) -> impl Unpin
where
    A: Unpin,
{
    it
}

fn Outcome_traits_4<A>(
    it: raftline::testing::linearizability::Outcome<A>,
) -> impl std::panic::UnwindSafe
where
    A: std::panic::UnwindSafe,
{
    it
}

fn Outcome_traits_5<A>(
    it: raftline::testing::linearizability::Outcome<A>,
) -> impl std::panic::RefUnwindSafe
where
    A: std::panic::RefUnwindSafe,
{
    it
}

fn Outcome_traits_6<A>(it: raftline::testing::linearizability::Outcome<A>) -> impl Clone
where
    A: Clone,
{
    it
}

fn Outcome_traits_7<A>(it: raftline::testing::linearizability::Outcome<A>) -> impl std::fmt::Debug
where
    A: std::fmt::Debug,
{
    it
}

fn Outcome_traits_8<A>(it: raftline::testing::linearizability::Outcome<A>) -> impl PartialEq
where
    A: PartialEq,
{
    it
}

fn Outcome_traits_9<A>(it: raftline::testing::linearizability::Outcome<A>) -> impl Eq
where
    A: Eq,
{
    it
}

fn Outcome_traits_10<A>(it: raftline::testing::linearizability::Outcome<A>) -> impl serde::Serialize
where
    A: serde::Serialize,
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

fn Rule_match(it: raftline::testing::linearizability::Rule) {
    match it {
        raftline::testing::linearizability::Rule::LostWrite { .. } => {}
        raftline::testing::linearizability::Rule::UnexplainedCommand { .. } => {}
        raftline::testing::linearizability::Rule::WrongAnswer { .. } => {}
        raftline::testing::linearizability::Rule::RealTime { .. } => {}
        raftline::testing::linearizability::Rule::NoOrder { .. } => {}
        _ => {}
    }
}

fn Rule_variants() {
    let _: raftline::testing::linearizability::Rule =
        raftline::testing::linearizability::Rule::LostWrite;
    let _: raftline::testing::linearizability::Rule =
        raftline::testing::linearizability::Rule::UnexplainedCommand;
    let _: raftline::testing::linearizability::Rule =
        raftline::testing::linearizability::Rule::WrongAnswer;
    let _: raftline::testing::linearizability::Rule =
        raftline::testing::linearizability::Rule::RealTime;
    let _: raftline::testing::linearizability::Rule =
        raftline::testing::linearizability::Rule::NoOrder;
}
