//! The decisions of a snapshot transfer, at both ends: which offers are accepted, where an
//! interrupted transfer resumes, which file is kept after a failure, and what the node receives.
//!
//! [`offer`] and [`resume`] are the sender's part, and [`Receiver`] is the peer's.
//!
//! The driver and the simulator move the bytes. They pass each disk operation in as a closure.
//!
//! Invariants (R24):
//! - A partial file is continued only by the same sender, from the same file, at the byte where it
//!   ends.
//! - At most one partial file is kept: that of the transfer which began last. It is deleted when
//!   it expires, when another transfer begins, or when the node stops.
//! - If the bytes were wrong or the disk failed, nothing is kept.
//! - The node gets the message only after the file is verified and durable (R11).

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};

use crate::consensus::node::event::Transferred;
use crate::error::StorageError;
use crate::transport::{Held, Refusal};
use crate::types::{Message, Position, RaftId, Resume, SnapshotMeta};

/// Maximum number of concurrent incoming transfers. Further ones are refused.
const MAX_RECEIVING: usize = 2;

/// Updates a snapshot `message` to describe the file that was actually opened, whose id is `file`.
/// Since the message was created, a snapshot with the same position but different bytes may have
/// replaced the original.
///
/// Returns whether to ask the peer how much of the file it holds. Up to `resend_up_to` bytes,
/// resending is faster than asking. If the request fails, the transfer must fail too, because its
/// first byte would make the peer delete its partial file.
pub(crate) fn offer(
    message: &mut Message,
    meta: &SnapshotMeta,
    file: u64,
    resend_up_to: u64,
) -> bool {
    message.snapshot = Some(Box::new(meta.clone()));
    message.resume = Resume { file: if meta.size > resend_up_to { file } else { 0 }, offset: 0 };
    message.resume.file != 0
}

/// Makes the snapshot message `offer` resume after the bytes that the peer already holds. Returns
/// false if the peer holds none, or more than the file has: then the whole file is sent.
pub(crate) fn resume(offer: &mut Message, held: Held) -> bool {
    let resumes = offer.snapshot.as_ref().is_some_and(|meta| (1..=meta.size).contains(&held.bytes));
    offer.resume.offset = if resumes { held.bytes } else { 0 };
    resumes
}

/// The outcome of a transfer whose local file could not be opened or read. After `Unreadable`, the
/// file must get a new number, because the peer may already hold corrupt bytes of it.
///
/// Transient disk errors count too: an unnecessary new snapshot is harmless, but a peer that waits
/// forever is not. Without file descriptors, however, no new snapshot could be written either.
pub(crate) fn read_failed(position: Position, error: &StorageError) -> Transferred {
    if error.is_out_of_files() { Transferred::Broken } else { Transferred::Unreadable(position) }
}

/// Returns a function that takes the length of each chunk, and returns the percentage to report:
/// at the first chunk, so that the sender pins the snapshot at once, and at each further percent.
pub(crate) fn progress(mut offset: u64, size: u64) -> impl FnMut(usize) -> Option<u8> {
    let mut reported = None;
    move |len| {
        offset = offset.saturating_add(len as u64);
        let percent = u8::try_from(offset.saturating_mul(100) / size.max(1)).unwrap_or(100);
        (reported.replace(percent) != Some(percent)).then_some(percent)
    }
}

/// A file that is being received. Dropping it deletes it.
pub(crate) trait PartialFile {
    /// The length and the checksum of what has been written.
    fn held(&self) -> Held;
}

/// The incoming snapshot transfers of a node, and the partial file that can be resumed. Deleting a
/// file may block, so its methods return files to the caller instead of dropping them.
#[derive(Debug)]
pub(crate) struct Receiver<F> {
    /// The peers with an open transfer.
    senders: BTreeSet<RaftId>,
    /// The sender of the transfer that began last. The partial file is from this peer.
    last: RaftId,
    /// The partial file, with the number and the metadata of the sender's file.
    kept: Option<(u64, SnapshotMeta, F)>,
    closed: bool,
}

impl<F> Default for Receiver<F> {
    fn default() -> Self {
        Self { senders: BTreeSet::new(), last: 0, kept: None, closed: false }
    }
}

impl<F: PartialFile> Receiver<F> {
    /// How much of this snapshot file of peer `from` is left here from an interrupted transfer.
    ///
    /// # Errors
    /// `Busy` while a transfer from this peer is open. The peer may notice a broken connection
    /// first, and then the file can still grow here.
    pub(crate) fn held(&self, from: RaftId, file: u64) -> Result<Held, Refusal> {
        if self.senders.contains(&from) {
            return Err(Refusal::Busy("already receiving a snapshot from this peer".to_owned()));
        }
        let kept = self.kept.as_ref().filter(|(number, ..)| (self.last, *number) == (from, file));
        Ok(kept.map(|(.., partial)| partial.held()).unwrap_or_default())
    }

    /// Accepts an incoming snapshot, which takes one of the [`MAX_RECEIVING`] slots. The caller must
    /// call [`Receiver::release`] however the transfer ends. Also returns the older partial file
    /// that is no longer needed. Delete that first: the new file may need its space.
    ///
    /// # Errors
    /// `Busy` if this peer has an open transfer, or no slot is free; `Malformed`.
    pub(crate) fn accept(
        &mut self,
        from: RaftId,
        mut message: Message,
    ) -> Result<(Receiving<F>, Option<F>), Refusal> {
        let Some(meta) = message.snapshot.as_deref().cloned() else {
            return Err(Refusal::Malformed("a snapshot message without a snapshot".to_owned()));
        };

        let resume = std::mem::take(&mut message.resume);
        let fits = self.held(from, resume.file)?.bytes == resume.offset && resume.offset > 0;
        if self.senders.len() >= MAX_RECEIVING {
            return Err(Refusal::Busy(format!("already receiving {MAX_RECEIVING} snapshots")));
        }

        self.senders.insert(from);
        self.last = from;
        let file = self.kept.take_if(|(_, of, _)| fits && *of == meta).map(|(.., file)| file);
        Ok((Receiving { from, resume, meta, message, file }, self.expire()))
    }

    /// Frees the slot of a transfer, however it has ended. Returns whether its file is kept for
    /// resuming. Otherwise the file, if any, stays in `transfer`.
    pub(crate) fn release(&mut self, transfer: &mut Receiving<F>) -> bool {
        self.senders.remove(&transfer.from);
        let keeps = transfer.resume.file != 0 && self.last == transfer.from && !self.closed;
        let Some(file) = transfer.file.take_if(|_| keeps) else { return false };
        self.kept = Some((transfer.resume.file, transfer.meta.clone(), file));
        true
    }

    /// Returns the partial file, to be deleted.
    pub(crate) fn expire(&mut self) -> Option<F> {
        self.kept.take().map(|(.., file)| file)
    }

    /// Called when the node stops: from now on, partial files are not kept for resuming.
    pub(crate) fn close(&mut self) {
        self.closed = true;
    }
}

/// One incoming transfer. Its methods may drop its file, so call them where blocking is allowed.
/// Each error ends the transfer: `Malformed` if the bytes do not match the metadata, else `Busy`.
#[derive(Debug)]
pub(crate) struct Receiving<F> {
    pub(crate) from: RaftId,
    pub(crate) resume: Resume,
    pub(crate) meta: SnapshotMeta,
    message: Message,
    /// None until the file is created, and after it was finished or deleted.
    pub(crate) file: Option<F>,
}

impl<F> Receiving<F> {
    /// Creates the file, unless the transfer continues one.
    pub(crate) fn open(
        &mut self,
        create: impl FnOnce(SnapshotMeta) -> Result<F, StorageError>,
    ) -> Result<(), Refusal> {
        self.file = Some(match self.resume.offset {
            0 => create(self.meta.clone()).map_err(refusal)?,
            _ => self.take()?,
        });
        Ok(())
    }

    /// Appends a chunk. If that fails, the file is deleted.
    pub(crate) fn write(
        &mut self,
        append: impl FnOnce(&mut F) -> Result<(), StorageError>,
    ) -> Result<(), Refusal> {
        let mut file = self.take()?;
        append(&mut file).map_err(refusal)?;
        self.file = Some(file);
        Ok(())
    }

    /// The stream has failed. If the transport has found corrupt data, the file is deleted.
    pub(crate) fn interrupt(&mut self, error: &io::Error) -> Refusal {
        self.file.take_if(|_| error.kind() == ErrorKind::InvalidData);
        Refusal::Busy(format!("the transfer was interrupted: {error}"))
    }

    /// The stream has ended. Returns the message for the node, if `persist` has verified the file
    /// and made it durable.
    pub(crate) fn finish(
        &mut self,
        persist: impl FnOnce(F) -> Result<SnapshotMeta, StorageError>,
    ) -> Result<Message, Refusal> {
        persist(self.take()?).map_err(refusal)?;
        Ok(self.message.clone())
    }

    fn take(&mut self) -> Result<F, Refusal> {
        let reason = "there is no partial snapshot to resume: send all of it";
        self.file.take().ok_or_else(|| Refusal::Busy(reason.to_owned()))
    }
}

fn refusal(error: StorageError) -> Refusal {
    if matches!(error, StorageError::Corrupt { .. } | StorageError::Contract(_)) {
        Refusal::Malformed(error.to_string())
    } else {
        Refusal::Busy(error.to_string())
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
pub(crate) mod tests;
