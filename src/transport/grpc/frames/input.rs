//! Cuts what a socket delivers into frames. The entries of the log stay in the memory that they were read into.
//!
//! Invariants:
//! - No memory is taken for a frame above the limit.
//! - At most [`READ_AHEAD`] bytes of a frame are copied, if it does not fit where it began.

use std::io;
use std::pin::pin;
use std::task::{Context, Poll};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::AsyncReadExt;
use tonic::Status;

use super::Duplex;

/// The bytes before the body of a frame: its kind and its length.
pub(super) const HEADER: usize = 5;
/// How many bytes are read beyond the frame that has begun.
const READ_AHEAD: usize = 16 << 10;
/// Small frames share buffers of so many bytes.
const SHARED: usize = 128 << 10;
/// A frame of more bytes gets a buffer of its own, so that little of a shared one is wasted.
const LARGE: usize = 32 << 10;

/// See the module documentation.
pub(super) struct Input {
    /// The most bytes of a body.
    pub(super) limit: usize,
    shared: BytesMut,
    /// Kind and length of the frame whose header was taken.
    begun: Option<(u8, usize)>,
    /// Its body so far, if it is large.
    large: BytesMut,
}

impl Input {
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, shared: BytesMut::new(), begun: None, large: BytesMut::new() }
    }

    pub(super) fn is_mid_frame(&self) -> bool {
        self.begun.is_some()
    }

    /// Kind and body of the next frame. None: more must be read.
    ///
    /// # Errors
    /// `OutOfRange` if it is above the limit.
    pub(super) fn next(&mut self) -> Result<Option<(u8, Bytes)>, Status> {
        if self.begun.is_none() && self.shared.len() >= HEADER {
            let (kind, length) = (self.shared.get_u8(), self.shared.get_u32_le() as usize);
            if length > self.limit {
                let reason =
                    format!("a message of {length} bytes, and the limit is {}", self.limit);
                return Err(Status::out_of_range(reason));
            }
            self.begun = Some((kind, length));
            if length > LARGE {
                self.large = BytesMut::with_capacity(length);
                self.large.extend_from_slice(&self.shared);
                self.shared.clear();
            }
        }
        let Some((kind, length)) = self.begun else { return Ok(None) };
        let body = match length > LARGE {
            true if self.large.len() == length => std::mem::take(&mut self.large),
            false if self.shared.len() >= length => self.shared.split_to(length),
            true | false => return Ok(None),
        };
        self.begun = None;
        Ok(Some((kind, body.freeze())))
    }

    /// Reads once, after [`Input::next`] has found no frame. Returns the number of bytes.
    pub(super) fn poll_read(
        &mut self,
        io: &mut dyn Duplex,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        let length = self.begun.map_or(HEADER, |(_, length)| length);
        let (most, buffer) = if length > LARGE {
            (length - self.large.len(), &mut self.large)
        } else {
            if self.shared.capacity() < length {
                let part = std::mem::replace(&mut self.shared, BytesMut::with_capacity(SHARED));
                self.shared.extend_from_slice(&part);
            }
            (length - self.shared.len() + READ_AHEAD, &mut self.shared)
        };
        pin!(io.read_buf(&mut buffer.limit(most))).poll(cx)
    }
}
