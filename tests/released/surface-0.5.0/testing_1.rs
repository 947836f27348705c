//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Recording_typed<C, M>(
    a0: u32,
    a1: impl Fn() -> M + Send + Sync + 'static,
) -> Is<raftline::testing::Recording<C>>
where
    M: raftline::StateMachine<Command = C>,
    C: 'static,
{
    <raftline::testing::Recording<C>>::typed::<M>(a0, a1).exactly()
}

fn Recording_machine<C, M, K>(
    a0: u32,
    a1: impl Fn() -> raftline::typed::Machine<M, K> + Send + Sync + 'static,
) -> Is<raftline::testing::Recording<C>>
where
    M: raftline::StateMachine<Command = C>,
    K: raftline::typed::Codec,
    C: 'static,
{
    <raftline::testing::Recording<C>>::machine::<M, K>(a0, a1).exactly()
}

fn Recording_store<S>(
    a0: u32,
    a1: impl Fn() -> S + Send + Sync + 'static,
    a2: impl IntoIterator<Item = Vec<u8>>,
    a3: impl Fn(&[u8]) -> u32 + 'static,
) -> Is<raftline::testing::Recording<Vec<u8>>>
where
    S: raftline::Store,
{
    <raftline::testing::Recording<Vec<u8>>>::store::<S>(a0, a1, a2, a3).exactly()
}

fn Recording_ignore<C>(
    a0: raftline::testing::Recording<C>,
    a1: impl Into<String>,
) -> Is<raftline::testing::Recording<C>> {
    <raftline::testing::Recording<C>>::ignore(a0, a1).exactly()
}

fn Recording_record<C>(
    a0: &raftline::testing::Recording<C>,
    a1: impl AsRef<std::path::Path>,
    a2: impl IntoIterator<Item = C>,
) -> Is<std::result::Result<(), raftline::testing::RecordingError>> {
    <raftline::testing::Recording<C>>::record(a0, a1, a2).exactly()
}

fn Recording_check<C>(
    a0: &raftline::testing::Recording<C>,
    a1: impl AsRef<std::path::Path>,
) -> Is<std::result::Result<(), raftline::testing::RecordingError>> {
    <raftline::testing::Recording<C>>::check(a0, a1).exactly()
}

fn Recording_traits<C>(it: raftline::testing::Recording<C>) -> impl Unpin + std::fmt::Debug {
    it
}

fn RecordingError_Incompatible(it: raftline::testing::RecordingError) {
    if let raftline::testing::RecordingError::Incompatible {
        path: a0,
        entry: a1,
        field: a2,
        detail: a3,
        ..
    } = it
    {
        let _: Is<std::path::PathBuf> = a0.exactly();
        let _: Is<raftline::Index> = a1.exactly();
        let _: Is<Option<String>> = a2.exactly();
        let _: Is<String> = a3.exactly();
    }
}

fn RecordingError_Invalid(it: raftline::testing::RecordingError) {
    if let raftline::testing::RecordingError::Invalid { reason: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn RecordingError_Exists(it: raftline::testing::RecordingError) {
    if let raftline::testing::RecordingError::Exists { path: a0, .. } = it {
        let _: Is<std::path::PathBuf> = a0.exactly();
    }
}

fn RecordingError_Missing(it: raftline::testing::RecordingError) {
    if let raftline::testing::RecordingError::Missing { path: a0, .. } = it {
        let _: Is<std::path::PathBuf> = a0.exactly();
    }
}

fn RecordingError_Unreadable(it: raftline::testing::RecordingError) {
    if let raftline::testing::RecordingError::Unreadable { path: a0, reason: a1, .. } = it {
        let _: Is<std::path::PathBuf> = a0.exactly();
        let _: Is<String> = a1.exactly();
    }
}

fn RecordingError_Io(it: raftline::testing::RecordingError) {
    if let raftline::testing::RecordingError::Io { path: a0, source: a1, .. } = it {
        let _: Is<std::path::PathBuf> = a0.exactly();
        let _: Is<std::io::Error> = a1.exactly();
    }
}

fn RecordingError_match(it: raftline::testing::RecordingError) {
    match it {
        raftline::testing::RecordingError::Incompatible { .. } => {}
        raftline::testing::RecordingError::Invalid { .. } => {}
        raftline::testing::RecordingError::Exists { .. } => {}
        raftline::testing::RecordingError::Missing { .. } => {}
        raftline::testing::RecordingError::Unreadable { .. } => {}
        raftline::testing::RecordingError::Io { .. } => {}
        _ => {}
    }
}

fn RecordingError_traits(
    it: raftline::testing::RecordingError,
) -> impl Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    it
}
