//! Written by `tests/released/surface`. Do not edit.

use crate::*;

async fn Cluster_may_stop(
    a0: &raftline::groups::Cluster,
    a1: raftline::NodeId,
) -> Is<raftline::Result<()>> {
    <raftline::groups::Cluster>::may_stop(a0, a1).await.exactly()
}

fn Cluster_may_stop_is_send(a0: &raftline::groups::Cluster, a1: raftline::NodeId) {
    send(<raftline::groups::Cluster>::may_stop(a0, a1))
}

fn Leadership_group<'this, T>(
    a0: &'this raftline::groups::Leadership<T>,
) -> Is<&'this raftline::Group<T>> {
    <raftline::groups::Leadership<T>>::group(a0).exactly()
}

fn Leadership_term<T>(a0: &raftline::groups::Leadership<T>) -> Is<raftline::Term> {
    <raftline::groups::Leadership<T>>::term(a0).exactly()
}

async fn Leadership_changed<T>(
    a0: &raftline::groups::Leadership<T>,
    a1: raftline::Index,
) -> Is<()> {
    <raftline::groups::Leadership<T>>::changed(a0, a1).await.exactly()
}

fn Leadership_changed_is_send<T>(a0: &raftline::groups::Leadership<T>, a1: raftline::Index)
where
    T: Send,
{
    send(<raftline::groups::Leadership<T>>::changed(a0, a1))
}

fn Leadership_traits<T>(
    it: raftline::groups::Leadership<T>,
) -> impl Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn Origin_assign_keys(
    a0: raftline::groups::Origin,
    a1: impl FnMut(&[u8]) -> Option<String>,
) -> Is<raftline::groups::Origin> {
    <raftline::groups::Origin>::assign_keys(a0, a1).exactly()
}

fn Origin_traits(
    it: raftline::groups::Origin,
) -> impl Default
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn read_backup_call<T>(
    a0: impl AsRef<std::path::Path>,
) -> Is<raftline::Result<(T, raftline::groups::Origin)>>
where
    T: serde::Serialize + serde::de::DeserializeOwned,
{
    raftline::groups::read_backup::<T>(a0).exactly()
}

fn read_backup_with_codec_call<T, C>(
    a0: impl AsRef<std::path::Path>,
) -> Is<raftline::Result<(T, raftline::groups::Origin)>>
where
    T: serde::Serialize + serde::de::DeserializeOwned,
    C: raftline::typed::Codec,
{
    raftline::groups::read_backup_with_codec::<T, C>(a0).exactly()
}
