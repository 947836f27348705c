//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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

fn Versions_traits(
    it: raftline::Versions,
) -> impl Clone
+ Copy
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Versions_fields(it: raftline::Versions) {
    let _: Is<u32> = it.used.exactly();
    let _: Is<Option<u32>> = it.allowed.exactly();
}

fn VotingRole_match(it: raftline::VotingRole) {
    match it {
        raftline::VotingRole::Voter { .. } => {}
        raftline::VotingRole::Incoming { .. } => {}
        raftline::VotingRole::Outgoing { .. } => {}
        raftline::VotingRole::Learner { .. } => {}
    }
}

fn VotingRole_variants() {
    let _: raftline::VotingRole = raftline::VotingRole::Voter;
    let _: raftline::VotingRole = raftline::VotingRole::Incoming;
    let _: raftline::VotingRole = raftline::VotingRole::Outgoing;
    let _: raftline::VotingRole = raftline::VotingRole::Learner;
}

fn VotingRole_traits(
    it: raftline::VotingRole,
) -> impl Clone
+ Copy
+ Default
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

fn VotingRole_traits_2<'de>(it: raftline::VotingRole) -> impl serde::de::Deserialize<'de> {
    it
}

async fn import_call<S>(a0: &S, a1: impl AsRef<std::path::Path>) -> Is<raftline::Result<()>>
where
    S: raftline::Store,
{
    raftline::import::<S>(a0, a1).await.exactly()
}

fn import_call_is_send<S>(a0: &S, a1: impl AsRef<std::path::Path> + Send)
where
    S: raftline::Store + Send,
{
    send(raftline::import::<S>(a0, a1))
}

fn tracing_logger_call() -> Is<slog::Logger> {
    raftline::tracing_logger().exactly()
}
