//! The answers to `raftctl compare` and `raftctl resync`, as JSON.

use std::time::Duration;

use serde::Serialize;

use crate::admin::overview::json;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::status::comparison::{Comparison, LeftOut};
use crate::types::{Index, NodeId};

#[derive(Serialize)]
struct Compared {
    index: Index,
    groups: Vec<Vec<NodeId>>,
    left_out: Vec<Absent>,
}

#[derive(Serialize)]
struct Absent {
    id: NodeId,
    reason: LeftOut,
    /// The reason in words, so that raftctl can show reasons that a later release adds.
    why: String,
}

pub(crate) async fn compare(mailbox: &Mailbox) -> Result<String> {
    let Comparison { index, groups, left_out } = mailbox.compare().await?;
    let absent = |(id, reason): (_, LeftOut)| Absent { id, reason, why: reason.to_string() };
    Ok(json(&Compared { index, groups, left_out: left_out.into_iter().map(absent).collect() }))
}

/// `limit` is for the whole resync. The deadline of `mailbox` limits only how long a member may be
/// unreachable.
pub(super) async fn resync(
    mailbox: &Mailbox,
    id: NodeId,
    from: Option<NodeId>,
    limit: Duration,
) -> Result<String> {
    let resync = async {
        match from {
            Some(source) => mailbox.resync_from(id, source).await,
            None => mailbox.resync(id).await,
        }
    };
    let Ok(resynced) = tokio::time::timeout(limit, resync).await else {
        return Err(Error::unknown(format!(
            "the resync of node {id} has not finished within {} s. It is cancelled, unless that \
             node has already received the snapshot: see its log, or repeat the resync with a \
             longer --timeout",
            limit.as_secs()
        )));
    };
    Ok(json(&resynced?))
}
