//! Written by `tests/released/surface`. Do not edit.

use crate::*;

async fn run_call(
    a0: impl FnMut() -> (std::sync::Arc<dyn raftline::transport::Transport>, String) + Send,
) -> Is<()> {
    raftline::testing::transport_suite::run(a0).await.exactly()
}

fn run_call_is_send(
    a0: impl FnMut() -> (std::sync::Arc<dyn raftline::transport::Transport>, String) + Send,
) {
    send(raftline::testing::transport_suite::run(a0))
}
