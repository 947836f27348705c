//! The part of a resync that runs on the source: takes a snapshot, and serves it in chunks.
//!
//! The *target* is the member whose state is replaced. It polls this task: first without an offset,
//! until it gets the header of the snapshot, and then with the offset of each chunk. An empty chunk
//! ends the download.
//!
//! The file stays open, so a newer snapshot may replace it meanwhile. The target has its own log
//! above the snapshot, so this node need not keep any entries for it.

use bytes::Bytes;
use futures::StreamExt;

use super::files;
use super::wire::{Open, Polls, Response};
use crate::base::lock::lock;
use crate::consensus::node::event::{Event, Purpose, ResyncStep};
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::storage::snapshot::{CHUNK, SnapshotReader};
use crate::types::sessions;

/// Serves one download, until the target stops polling.
pub(super) async fn serve(mailbox: Mailbox, open: Open, mut polls: Polls) {
    let (reader, header) = match polls.during(prepare(&mailbox, open)).await {
        None => return,
        Some(Err(error)) => return polls.finish(Err(error)).await,
        Some(Ok(prepared)) => prepared,
    };

    let pace = &mailbox.replica.host.rates.sending;
    let mut body = pace.limit(files::chunks(reader, pace.chunk(CHUNK))).fuse();

    // The last chunk is kept, because its response may get lost. The target then asks for the same
    // offset again.
    let mut last_chunk = Bytes::new();
    let mut next_offset = 0;
    while let Some((offset, reply)) = polls.next().await {
        if offset == Some(next_offset) {
            last_chunk = match body.next().await.transpose() {
                Ok(chunk) => chunk.unwrap_or_default(),
                Err(error) => {
                    let reason = format!("the source cannot read its snapshot: {error}");
                    drop(reply);
                    return polls.finish(Err(Error::not_ready(reason))).await;
                }
            };
            next_offset += last_chunk.len() as u64;
        }

        let last_offset = next_offset - last_chunk.len() as u64;
        let response = match offset {
            None => Ok(header.clone()),
            Some(offset) if offset == last_offset => {
                Ok(Response { data: last_chunk.clone(), ..Response::default() })
            }
            Some(offset) => {
                Err(Error::not_ready(format!("the source has no chunk at offset {offset}")))
            }
        };
        // The send fails only if the target has timed out, and then it polls again.
        drop(reply.send(response));
    }
}

/// Opens a snapshot that covers the requested index. Also returns the response that describes it.
async fn prepare(mailbox: &Mailbox, open: Open) -> Result<(SnapshotReader, Response)> {
    super::await_applied(mailbox, open.index).await?;
    let reader = mailbox.open_newest_snapshot(Purpose::Resync).await?;

    // Unless the operator has named this source, it must be in the majority. The target has checked
    // that, but may not know of the latest comparison yet.
    let own = mailbox.watch().borrow().id;
    let difference = lock(&mailbox.replica.replicas).difference.clone();
    if let Some(difference) = difference.filter(|d| !open.is_named && !d.majority.contains(&own)) {
        let reason = format!("the source is not in the majority: {difference}");
        return Err(Error::not_ready(reason));
    }

    let meta = reader.meta();
    let index = meta.position.index;
    // The target also needs the sessions as of the snapshot, to drop the retries that follow it.
    let known = mailbox.ask(|reply| Event::Resync(ResyncStep::Sessions { index, reply })).await?;
    let data = sessions::record(&meta.membership, [(index, &known)]);
    let header = Response { header: Some(meta.to_pb()), data, ..Response::default() };
    Ok((reader, header))
}
