//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn OldState_decode<T>(a0: &mut raftline::typed::OldState) -> Is<raftline::Result<T>>
where
    T: serde::Serialize + serde::de::DeserializeOwned,
{
    <raftline::typed::OldState>::decode::<T>(a0).exactly()
}

fn OldState_convert_replies(
    a0: &mut raftline::typed::OldState,
    a1: impl FnMut(&[u8]) -> raftline::Result<Vec<u8>, raftline::BoxError>,
) -> Is<raftline::Result<()>> {
    <raftline::typed::OldState>::convert_replies(a0, a1).exactly()
}

fn OldState_traits(
    it: raftline::typed::OldState,
) -> impl Send + Unpin + std::fmt::Debug + std::io::Read {
    it
}
