//! Executes the commands of `raftctl` about a state: that of a single Raft, of the catalogue, or of
//! a group.

use std::time::Duration;

use super::transfer::{Transfers, download};
use crate::admin::overview::json;
use crate::admin::wire::{Absent, Compared, OnState};
use crate::consensus::node::event::{ComparisonEvent, Event, Purpose};
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::status::comparison::{Comparison, LeftOut};
use crate::types::NodeId;

/// Executes a command on `replica` within `limit`, and answers in JSON. A download becomes one of
/// the `downloads` of `node`.
pub(crate) async fn execute(
    command: OnState,
    replica: Mailbox,
    limit: Duration,
    node: &Mailbox,
    downloads: &Transfers,
) -> Result<String> {
    let timed = replica.with_timeout(limit);
    Ok(match command {
        OnState::Compare => {
            let Comparison { index, groups, left_out, is_partial, majority } =
                timed.compare().await?;
            let absent =
                |(id, why): (_, LeftOut)| Absent { id, reason: Some(why), why: why.to_string() };
            let left_out = left_out.into_iter().map(absent).collect();
            json(&Compared { index, groups, left_out, is_partial, majority })
        }
        OnState::Resync(id, from) => resync(&replica, id, from, timed.timeout()).await?,
        OnState::Snapshot => json(&timed.snapshot_now().await?),
        OnState::ResetTime => timed.reset_time().await.map(|()| json(&0))?,
        OnState::AcceptReplay => {
            let accept = |reply| Event::Comparison(ComparisonEvent::Accept { reply });
            json(&replica.replica.ask(limit, accept).await?)
        }
        OnState::Backup(stale) => {
            let open = async move {
                if stale {
                    timed.open_newest_snapshot(Purpose::Backup).await
                } else {
                    timed.open_backup().await
                }
            };
            json(&downloads.begin_if_free(node, |requests| download(open, requests))?)
        }
    })
}

/// Resyncs the node `id`, and returns the result as JSON. `limit` is for the whole resync. The
/// deadline of `mailbox` limits only how long a member may be unreachable.
async fn resync(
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
