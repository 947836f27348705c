//! The lifetimes of keys in a group.

use super::*;
use crate::client::short_keys::{OWN_KEYS_EXPIRE, expired_keys};

#[real(sockets)]
async fn r65_a_group_forgets_only_short_lived_keys_early() {
    let nodes = Setup::of(1, 1).on_this_thread().start().await;
    nodes[0].running.until(|status| status.protocol == raftline::transport::PROTOCOL).await;
    let list = lists_at(&nodes[0].addr).open("a").await.unwrap();
    assert_eq!(expired_keys(&list).await, OWN_KEYS_EXPIRE);
}
