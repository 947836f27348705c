//! Reuses the buffers of short typed replies. A batch holds hundreds of them at once, which is more
//! than the allocator caches for a thread.
//!
//! A typed state makes its replies with `copy`, and `recycle` takes a buffer back after its use.
//!
//! Invariant: a thread keeps no more buffers than the number of times that `copy` has found its
//! pool empty. So a thread without a typed state keeps none.

use std::cell::RefCell;

/// A longer buffer is not kept, in bytes.
const MAX_BYTES: usize = 32;

#[derive(Debug)]
struct Pool {
    buffers: Vec<Vec<u8>>,
    /// How often this thread has found the pool empty. It bounds the number of kept buffers.
    lacked: usize,
}

thread_local! {
    static POOL: RefCell<Pool> = const { RefCell::new(Pool { buffers: Vec::new(), lacked: 0 }) };
}

/// As `to_vec`, but reuses a kept buffer if the bytes are short.
#[cfg(feature = "typed")]
pub(crate) fn copy(bytes: &[u8]) -> Vec<u8> {
    /// A thread keeps at most this many buffers.
    const MAX_BUFFERS: usize = 1024;

    let take = |pool: &RefCell<Pool>| {
        let Pool { buffers, lacked } = &mut *pool.borrow_mut();
        *lacked = MAX_BUFFERS.min(*lacked + usize::from(buffers.is_empty()));
        buffers.pop()
    };

    // A buffer is reused if the bytes are short, the thread is not ending, and its pool has one.
    match (bytes.len() <= MAX_BYTES).then(|| POOL.try_with(take)) {
        Some(Ok(Some(mut buffer))) => {
            bytes.clone_into(&mut buffer);
            buffer
        }
        _ => bytes.to_vec(),
    }
}

/// As `drop`, but may keep a short buffer for reuse.
pub(crate) fn recycle(buffer: Vec<u8>) {
    if (1..=MAX_BYTES).contains(&buffer.capacity()) {
        // It fails only on a thread that is ending.
        _ = POOL.try_with(|pool| {
            let Pool { buffers, lacked } = &mut *pool.borrow_mut();
            if buffers.len() < *lacked {
                buffers.push(buffer);
            }
        });
    }
}
