//! A buffer for a whole snapshot or log segment, whose memory returns to the operating system.
//!
//! glibc gives a large allocation a mapping of its own. But when a mapping of up to 32 MiB is freed,
//! it raises `M_MMAP_THRESHOLD` to that size. Later buffers then come from the arena of their thread,
//! and each arena keeps one after it is freed. A buffer that shrinks first leaves the threshold alone.

use bytes::Bytes;

/// Bytes that are shrunk before they are freed.
#[derive(Debug)]
pub(crate) struct LargeBuffer(pub(crate) Vec<u8>);

impl LargeBuffer {
    /// Shares the bytes. They are freed with their last slice.
    pub(crate) fn share(self) -> Bytes {
        Bytes::from_owner(self)
    }
}

impl AsRef<[u8]> for LargeBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for LargeBuffer {
    fn drop(&mut self) {
        self.0.clear();
        self.0.shrink_to(1);
        // The optimiser may remove a reallocation whose result is only freed.
        std::hint::black_box(self.0.as_ptr());
    }
}
