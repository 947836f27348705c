//! The answers to `raftctl compare` and `raftctl resync`, as JSON.

use serde::Serialize;

use crate::admin::overview::json;
use crate::error::Result;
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

pub(super) async fn compare(mailbox: &Mailbox) -> Result<String> {
    let Comparison { index, groups, left_out } = mailbox.compare().await?;
    let absent = |(id, reason): (_, LeftOut)| Absent { id, reason, why: reason.to_string() };
    Ok(json(&Compared { index, groups, left_out: left_out.into_iter().map(absent).collect() }))
}

pub(super) async fn resync(mailbox: &Mailbox, id: NodeId, from: Option<NodeId>) -> Result<String> {
    Ok(json(&match from {
        Some(source) => mailbox.resync_from(id, source).await?,
        None => mailbox.resync(id).await?,
    }))
}
