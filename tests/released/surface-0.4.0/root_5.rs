//! Written by `tests/released/surface`. Do not edit.

use crate::*;

#[derive(Debug)]
struct StateMachine_whole<This, Command, Reply>(This, fn() -> Command, fn() -> Reply);
impl<This, Command, Reply> raftline::StateMachine for StateMachine_whole<This, Command, Reply>
where
    This: serde::Serialize + serde::de::DeserializeOwned + Send + Sync + 'static + Sized,
    Command: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Reply: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Self: serde::Serialize + serde::de::DeserializeOwned + Send + Sync + 'static,
{
    type Command = Command;
    type Reply = Reply;
    fn apply(self: &mut Self, _: Self::Command, _: &raftline::Context) -> Self::Reply {
        any()
    }
    fn needs(_: &Self::Command) -> u32 {
        any()
    }
    fn next_wake(self: &Self) -> Option<std::time::SystemTime> {
        any()
    }
    fn wake(self: &mut Self, _: &raftline::Context) -> Option<Self::Reply> {
        any()
    }
    fn view(self: &Self) -> Option<Self> {
        any()
    }
    fn feed_digest(
        self: &Self,
        _: &mut raftline::StateHasher<'_>,
    ) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
}

fn Status_traits_2<'de>(it: raftline::Status) -> impl serde::de::Deserialize<'de>
where
    raftline::Status: Default,
{
    it
}

fn StoreState_traits_2<'de>(it: raftline::StoreState) -> impl serde::de::Deserialize<'de> {
    it
}

fn TypedHandle_implies<This>(
    it: This,
) -> impl Clone + Send + Sync + 'static + raftline::TypedHandle + raftline::typed::TypedHandle
where
    This: raftline::TypedHandle,
{
    it
}

fn TypedHandle_State<This>(
    it: This::State,
) -> impl raftline::typed::Queryable<Command: Send, Reply: Send> + Sized
where
    This: raftline::TypedHandle,
{
    it
}

fn TypedHandle_with_timeout<This>(a0: &This, a1: std::time::Duration) -> Is<This>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::with_timeout(a0, a1).exactly()
}

fn TypedHandle_propose<This>(
    a0: &This,
    a1: <<This as raftline::TypedHandle>::State as raftline::typed::Replicated>::Command,
) -> Is<
    impl Future<
        Output = raftline::Result<
            <<This as raftline::TypedHandle>::State as raftline::typed::Replicated>::Reply,
        >,
    > + Send,
>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::propose(a0, a1).exactly()
}

fn TypedHandle_propose_once<This>(
    a0: &This,
    a1: impl AsRef<[u8]> + Send,
    a2: <<This as raftline::TypedHandle>::State as raftline::typed::Replicated>::Command,
) -> Is<
    impl Future<
        Output = raftline::Result<
            <<This as raftline::TypedHandle>::State as raftline::typed::Replicated>::Reply,
        >,
    > + Send,
>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::propose_once(a0, a1, a2).exactly()
}

fn TypedHandle_propose_indexed<This>(
    a0: &This,
    a1: <<This as raftline::TypedHandle>::State as raftline::typed::Replicated>::Command,
) -> Is<
    impl Future<
        Output = raftline::Result<(
            <<This as raftline::TypedHandle>::State as raftline::typed::Replicated>::Reply,
            raftline::Index,
        )>,
    > + Send,
>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::propose_indexed(a0, a1).exactly()
}

fn TypedHandle_propose_many<This>(
    a0: &This,
    a1: Vec<<<This as raftline::TypedHandle>::State as raftline::typed::Replicated>::Command>,
) -> Is<
    impl Future<
        Output = Vec<
            raftline::Result<
                <<This as raftline::TypedHandle>::State as raftline::typed::Replicated>::Reply,
            >,
        >,
    > + Send,
>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::propose_many(a0, a1).exactly()
}

fn TypedHandle_query<This>(
    a0: &This,
    a1: <<This as raftline::TypedHandle>::State as raftline::typed::Queryable>::Query,
) -> Is<
    impl Future<
        Output = raftline::Result<
            <<This as raftline::TypedHandle>::State as raftline::typed::Queryable>::Answer,
        >,
    > + Send,
>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::query(a0, a1).exactly()
}

fn TypedHandle_query_with<This>(
    a0: &This,
    a1: <<This as raftline::TypedHandle>::State as raftline::typed::Queryable>::Query,
    a2: raftline::Consistency,
) -> Is<
    impl Future<
        Output = raftline::Result<(
            <<This as raftline::TypedHandle>::State as raftline::typed::Queryable>::Answer,
            raftline::Index,
        )>,
    > + Send,
>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::query_with(a0, a1, a2).exactly()
}

fn TypedHandle_cursor<This>(a0: &This, a1: raftline::Index) -> Is<raftline::Cursor>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::cursor(a0, a1).exactly()
}

fn TypedHandle_changes<This>(
    a0: &This,
    a1: impl Into<raftline::Cursor>,
) -> Is<
    futures::stream::BoxStream<
        'static,
        raftline::Result<raftline::typed::Change<This::State>, raftline::ChangesError>,
    >,
>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::changes(a0, a1).exactly()
}

#[derive(Debug)]
struct TypedHandle_required<This, State>(This, fn() -> State);
impl<This, State> raftline::TypedHandle for TypedHandle_required<This, State>
where
    This: Clone + Send + Sync + 'static + Sized,
    State: raftline::typed::Queryable<Command: Send, Reply: Send> + Sized,
    Self: Clone + Send + Sync + 'static,
{
    type State = State;
    fn with_timeout(self: &Self, _: std::time::Duration) -> Self {
        any()
    }
    fn propose(
        self: &Self,
        _: <<Self as raftline::TypedHandle>::State as raftline::typed::Replicated>::Command,
    ) -> impl Future<
        Output = raftline::Result<
            <<Self as raftline::TypedHandle>::State as raftline::typed::Replicated>::Reply,
        >,
    > + Send {
        async { any() }
    }
    fn propose_once(
        self: &Self,
        _: impl AsRef<[u8]> + Send,
        _: <<Self as raftline::TypedHandle>::State as raftline::typed::Replicated>::Command,
    ) -> impl Future<
        Output = raftline::Result<
            <<Self as raftline::TypedHandle>::State as raftline::typed::Replicated>::Reply,
        >,
    > + Send {
        async { any() }
    }
    fn propose_indexed(
        self: &Self,
        _: <<Self as raftline::TypedHandle>::State as raftline::typed::Replicated>::Command,
    ) -> impl Future<
        Output = raftline::Result<(
            <<Self as raftline::TypedHandle>::State as raftline::typed::Replicated>::Reply,
            raftline::Index,
        )>,
    > + Send {
        async { any() }
    }
    fn propose_many(
        self: &Self,
        _: Vec<<<Self as raftline::TypedHandle>::State as raftline::typed::Replicated>::Command>,
    ) -> impl Future<
        Output = Vec<
            raftline::Result<
                <<Self as raftline::TypedHandle>::State as raftline::typed::Replicated>::Reply,
            >,
        >,
    > + Send {
        async { any() }
    }
    fn query(
        self: &Self,
        _: <<Self as raftline::TypedHandle>::State as raftline::typed::Queryable>::Query,
    ) -> impl Future<
        Output = raftline::Result<
            <<Self as raftline::TypedHandle>::State as raftline::typed::Queryable>::Answer,
        >,
    > + Send {
        async { any() }
    }
    fn query_with(
        self: &Self,
        _: <<Self as raftline::TypedHandle>::State as raftline::typed::Queryable>::Query,
        _: raftline::Consistency,
    ) -> impl Future<
        Output = raftline::Result<(
            <<Self as raftline::TypedHandle>::State as raftline::typed::Queryable>::Answer,
            raftline::Index,
        )>,
    > + Send {
        async { any() }
    }
    fn changes(
        self: &Self,
        _: impl Into<raftline::Cursor>,
    ) -> futures::stream::BoxStream<
        'static,
        raftline::Result<raftline::typed::Change<Self::State>, raftline::ChangesError>,
    > {
        any()
    }
}

#[derive(Debug)]
struct TypedHandle_whole<This, State>(This, fn() -> State);
impl<This, State> raftline::TypedHandle for TypedHandle_whole<This, State>
where
    This: Clone + Send + Sync + 'static + Sized,
    State: raftline::typed::Queryable<Command: Send, Reply: Send> + Sized,
    Self: Clone + Send + Sync + 'static,
{
    type State = State;
    fn with_timeout(self: &Self, _: std::time::Duration) -> Self {
        any()
    }
    fn propose(
        self: &Self,
        _: <<Self as raftline::TypedHandle>::State as raftline::typed::Replicated>::Command,
    ) -> impl Future<
        Output = raftline::Result<
            <<Self as raftline::TypedHandle>::State as raftline::typed::Replicated>::Reply,
        >,
    > + Send {
        async { any() }
    }
    fn propose_once(
        self: &Self,
        _: impl AsRef<[u8]> + Send,
        _: <<Self as raftline::TypedHandle>::State as raftline::typed::Replicated>::Command,
    ) -> impl Future<
        Output = raftline::Result<
            <<Self as raftline::TypedHandle>::State as raftline::typed::Replicated>::Reply,
        >,
    > + Send {
        async { any() }
    }
    fn propose_indexed(
        self: &Self,
        _: <<Self as raftline::TypedHandle>::State as raftline::typed::Replicated>::Command,
    ) -> impl Future<
        Output = raftline::Result<(
            <<Self as raftline::TypedHandle>::State as raftline::typed::Replicated>::Reply,
            raftline::Index,
        )>,
    > + Send {
        async { any() }
    }
    fn propose_many(
        self: &Self,
        _: Vec<<<Self as raftline::TypedHandle>::State as raftline::typed::Replicated>::Command>,
    ) -> impl Future<
        Output = Vec<
            raftline::Result<
                <<Self as raftline::TypedHandle>::State as raftline::typed::Replicated>::Reply,
            >,
        >,
    > + Send {
        async { any() }
    }
    fn query(
        self: &Self,
        _: <<Self as raftline::TypedHandle>::State as raftline::typed::Queryable>::Query,
    ) -> impl Future<
        Output = raftline::Result<
            <<Self as raftline::TypedHandle>::State as raftline::typed::Queryable>::Answer,
        >,
    > + Send {
        async { any() }
    }
    fn query_with(
        self: &Self,
        _: <<Self as raftline::TypedHandle>::State as raftline::typed::Queryable>::Query,
        _: raftline::Consistency,
    ) -> impl Future<
        Output = raftline::Result<(
            <<Self as raftline::TypedHandle>::State as raftline::typed::Queryable>::Answer,
            raftline::Index,
        )>,
    > + Send {
        async { any() }
    }
    fn changes(
        self: &Self,
        _: impl Into<raftline::Cursor>,
    ) -> futures::stream::BoxStream<
        'static,
        raftline::Result<raftline::typed::Change<Self::State>, raftline::ChangesError>,
    > {
        any()
    }
    fn cursor(self: &Self, _: raftline::Index) -> raftline::Cursor {
        any()
    }
}

fn VotingRole_traits_2<'de>(it: raftline::VotingRole) -> impl serde::de::Deserialize<'de> {
    it
}
