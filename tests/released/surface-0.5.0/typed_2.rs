//! Written by `tests/released/surface`. Do not edit.

use crate::*;

#[derive(Debug)]
struct Replicated_required<This, Command, Reply>(This, fn() -> Command, fn() -> Reply);
impl<This, Command, Reply> raftline::typed::Replicated for Replicated_required<This, Command, Reply>
where
    This: Send + Sync + 'static + Sized,
    Command: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Reply: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Self: Send + Sync + 'static,
{
    type Command = Command;
    type Reply = Reply;
    fn required_version(_: &Self::Command) -> u32 {
        any()
    }
}

fn Replicated_traits<M>(
    it: M,
) -> impl raftline::typed::Replicated<
    Command = <M as raftline::StateMachine>::Command,
    Reply = <M as raftline::StateMachine>::Reply,
>
where
    M: raftline::StateMachine,
{
    it
}
