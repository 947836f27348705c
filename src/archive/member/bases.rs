//! Takes a backup of a replica, and writes it to the destination in parts.
//!
//! Such a backup is a *base*. Each poll of the archiver lists the bases that this node is to take,
//! its *orders*, and `Member::poll` passes them to `follow_orders`. An order is an `Id` whose
//! `number` is the id of the group. A result is reported in every answer, until the archiver
//! withdraws the order.

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;

use super::{Member, Task};
use crate::archive::format::{self, Base, Id, Mark, Taken, reason};
use crate::base::lock::lock;
use crate::error::{Error, Result, StorageError};
use crate::mailbox::Mailbox;
use crate::runtime::driver::data_dir::blocking;
use crate::status::gate;
use crate::types::Position;

/// A node takes this many bases at a time. The others wait.
pub(super) const MAX_RUNNING: usize = 4;
/// A part ends with the chunk that brings it to this many bytes.
const PART: usize = 4 << 20;

type Chunks = Box<dyn Iterator<Item = Result<Bytes, StorageError>> + Send>;

/// The state of a base that the archiver has ordered from this node.
pub(super) enum Taking {
    Running(Task<Base>),
    Ended(Taken),
}

impl Member {
    /// Begins the new orders, cancels those that are gone, and returns the results of the others.
    pub(super) fn follow_orders(self: &Arc<Self>, wanted: &[Id]) -> Result<Vec<Taken>> {
        let mut orders = lock(&self.orders);
        let mut ended = Vec::new();
        // Dropping a running task cancels it.
        orders.retain(|id, _| wanted.contains(id));

        for &id in wanted {
            let mut taking = match orders.remove(&id) {
                Some(taking) => taking,
                None => Taking::Running(self.spawn(self.clone().take_base(id).boxed())?),
            };
            if let Taking::Running(task) = &mut taking
                && let Some(result) = task.now_or_never()
            {
                taking = Taking::Ended(match result {
                    Ok(base) => Taken { base, error: None },
                    Err(e) => {
                        Taken { base: Base { id, ..Base::default() }, error: Some(reason(e)) }
                    }
                });
            }

            if let Taking::Ended(taken) = &taking {
                ended.push(taken.clone());
            }
            orders.insert(id, taking);
        }
        Ok(ended)
    }

    /// Fails unless this node has the same destination as the archiver. It looks for the archiver's
    /// current ledger there, once in each chapter.
    pub(super) async fn check_shared(&self) -> Result<()> {
        let chapter = self.notice.borrow().chapter;
        if *lock(&self.shared_in) != chapter {
            self.objects()?.brief().get(&chapter.ledger(), 0..1).await.map_err(|error| match error {
                Error::Invalid(_) => {
                    let reason = "the destination of this node lacks what the leader has written: \
                        all nodes need the same bucket, or a directory that they share";
                    Error::not_ready(reason)
                }
                other => other,
            })?;
            // Also check that this node may list objects, because a restore through it begins with
            // that.
            self.objects()?.brief().ledgers().await?;
            *lock(&self.shared_in) = chapter;
        }
        Ok(())
    }

    /// Takes a backup of the group `id.number`, and writes its parts to the destination.
    async fn take_base(self: Arc<Self>, id: Id) -> Result<Base> {
        let _permit = self.base_permits.acquire().await;
        self.check_shared().await?;

        let replica = lock(&self.tails).all.get(&id.number).and_then(|tail| tail.replica.upgrade());
        let mailbox = Mailbox::new(replica.ok_or(Error::ShuttingDown)?);
        // If this number changes later, the replica has turned out to differ, and the archiver
        // revokes the base.
        let differed = lock(&self.differed).get(&id.number).copied().unwrap_or(0);
        let reader = mailbox.open_base().await?;
        let Position { index, term } = reader.meta().position;
        let size = reader.file_len();

        // No command in the base may be later than this time. The agreed time of the last command
        // may be ahead of this node's clock.
        let agreed = lock(&self.tails).all.get(&id.number).map_or(0, |tail| tail.time);
        let time = self.clock().max(agreed).max(id.time);

        let objects = self.objects()?;
        let mut parts = Vec::new();
        let mut rest: Chunks = Box::new(reader.file_chunks());
        loop {
            let (chunks, crc32);
            (rest, chunks, crc32) = blocking(move || next_part(rest)).await?;
            if chunks.is_empty() {
                break;
            }

            let name = id.part(parts.len(), crc32);
            objects.put(&name, chunks).await?;
            // A destination may accept what it never returns, as cold storage does (R59).
            if parts.is_empty() {
                let read_back = objects.read(&name, 0..u64::MAX).await?;
                format::check(&objects.path(&name), &read_back, crc32)?;
            }
            parts.push(crc32);
        }

        // The replica may have turned out to differ from the majority during the upload.
        mailbox.replica.admit(gate::Call::Source)?;
        let mark = Mark { term, index };
        let status = mailbox.replica.status.borrow();
        let node = status.id;
        let program_version = status.program_version;
        Ok(Base { id, mark, time, size, parts, node, program_version, differed, ..Base::default() })
    }
}

/// Reads the next part. Returns the unread chunks, the chunks of the part, and its checksum.
fn next_part(mut rest: Chunks) -> Result<(Chunks, Vec<Bytes>, u32)> {
    let mut chunks = Vec::new();
    let mut size = 0;
    let mut crc32 = crc32fast::Hasher::new();
    while size < PART
        && let Some(chunk) = rest.next().transpose()?
    {
        size += chunk.len();
        crc32.update(&chunk);
        chunks.push(chunk);
    }
    Ok((rest, chunks, crc32.finalize()))
}
