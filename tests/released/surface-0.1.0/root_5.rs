//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Store_apply_batch<'life0, 'life1, 'life2, 'async_trait, This>(
    a0: &'life0 mut This,
    a1: &'life1 [raftline::Committed<'life2>],
) -> Is<std::pin::Pin<Box<dyn Future<Output = Vec<raftline::Result<Vec<u8>>>> + Send + 'async_trait>>>
where
    This: raftline::Store,
    This: 'async_trait,
    'life0: 'async_trait,
    'life1: 'async_trait,
    'life2: 'async_trait,
{
    <This as raftline::Store>::apply_batch(a0, a1).exactly()
}

fn Store_applied<This>(a0: &This) -> Is<Option<raftline::Index>>
where
    This: raftline::Store,
{
    <This as raftline::Store>::applied(a0).exactly()
}

fn Store_check<This>(a0: &[u8]) -> Is<raftline::Result<()>>
where
    This: raftline::Store,
    This: Sized,
{
    <This as raftline::Store>::check(a0).exactly()
}

#[derive(Debug)]
struct Store_required<This>(This);
impl<This> raftline::Store for Store_required<This>
where
    This: Send + Sync + 'static + Sized,
{
    fn apply<'life0, 'life1, 'async_trait>(
        self: &'life0 mut Self,
        _: &'life1 [u8],
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<Vec<u8>>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
    {
        any()
    }
    fn query<'life0, 'life1, 'async_trait>(
        self: &'life0 Self,
        _: &'life1 [u8],
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<Vec<u8>>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
    {
        any()
    }
    fn snapshot<'life0, 'async_trait>(
        self: &'life0 Self,
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<Vec<u8>>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
    {
        any()
    }
    fn restore<'life0, 'life1, 'async_trait>(
        self: &'life0 mut Self,
        _: &'life1 [u8],
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<()>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
    {
        any()
    }
}

#[derive(Debug)]
struct Store_whole<This>(This);
impl<This> raftline::Store for Store_whole<This>
where
    This: Send + Sync + 'static + Sized,
{
    fn apply<'life0, 'life1, 'async_trait>(
        self: &'life0 mut Self,
        _: &'life1 [u8],
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<Vec<u8>>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
    {
        any()
    }
    fn query<'life0, 'life1, 'async_trait>(
        self: &'life0 Self,
        _: &'life1 [u8],
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<Vec<u8>>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
    {
        any()
    }
    fn snapshot<'life0, 'async_trait>(
        self: &'life0 Self,
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<Vec<u8>>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
    {
        any()
    }
    fn restore<'life0, 'life1, 'async_trait>(
        self: &'life0 mut Self,
        _: &'life1 [u8],
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<()>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
    {
        any()
    }
    fn apply_batch<'life0, 'life1, 'life2, 'async_trait>(
        self: &'life0 mut Self,
        _: &'life1 [raftline::Committed<'life2>],
    ) -> std::pin::Pin<Box<dyn Future<Output = Vec<raftline::Result<Vec<u8>>>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
        'life2: 'async_trait,
    {
        any()
    }
    fn applied(self: &Self) -> Option<raftline::Index> {
        any()
    }
    fn check(_: &[u8]) -> raftline::Result<()>
    where
        Self: Sized,
    {
        any()
    }
}

fn Store_traits(it: ()) -> impl raftline::Store {
    it
}

fn Term_alias(it: Is<Box<raftline::Term>>) -> Is<Box<u64>> {
    it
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
