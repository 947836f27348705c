//! Encodes the initial state of a hosted group, and gives a Store the one that its log holds (R85).

use std::io::{self, Cursor, Write};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;

use super::{Task, still_shared};
use crate::consensus::replica::whole_state::check_restore;
use crate::error::Result;
use crate::runtime::driver::data_dir::{BOOTSTRAP, blocking};
use crate::store::Store;
use crate::store::stream::Snapshot;
use crate::types::Index;

const REMEDY: &str = "This entry holds the initial state of the group, which an older or a newer \
    version of the program may have written. Start a program that can restore it as a snapshot";

/// The snapshot of a Store. None if it has more than `limit` bytes, or if the Store fails to take
/// it. A regular snapshot reports such a failure. `writer` is `Config::program_version`, which a
/// typed state names in its snapshot (R77).
pub(crate) async fn encode<S: Store>(store: &S, writer: u32, limit: u64) -> Option<Bytes> {
    if let Some(typed) = store.internals() {
        typed.set_writer(writer);
    }
    let capture = AssertUnwindSafe(async { store.capture().await }).catch_unwind().await;
    let capture = capture.ok()?.ok()?;
    if capture.size().is_some_and(|size| size > limit) {
        return None;
    }

    let write = move || {
        let mut out = Bounded { bytes: Vec::new(), limit };
        capture.write_to(&mut out)?;
        Ok(out.bytes.into())
    };
    blocking(write).await.ok()
}

impl<S: Store> Task<S> {
    /// Restores the initial state that the entry at `index` holds, unless the Store has it already.
    pub(super) async fn initialize(&mut self, index: Index, state: Bytes) -> Result<()> {
        let size = state.len() as u64;
        let own = encode(&*self.store, self.shared.replica.config.program_version, size);
        let own = self.shared.slow_calls.watch("capture", index, 0, own).await;
        if own.as_ref() == Some(&state) {
            return Ok(());
        }

        self.reader().drain_queries().await;
        let mut snapshot = Snapshot::new(BOOTSTRAP.index, size, Cursor::new(state)).of_replica();
        snapshot.is_in_memory = true;
        let store = Arc::get_mut(&mut self.store).ok_or_else(still_shared)?;
        let call = AssertUnwindSafe(async { store.restore_from(&mut snapshot).await });
        let restored = self.shared.slow_calls.watch("restore", index, 0, call.catch_unwind()).await;
        self.shared.settle_dropping()?;
        if let Err(mut failed) = check_restore(&snapshot, restored) {
            failed.index = index;
            return Err(failed.with_remedy(REMEDY));
        }
        self.report_restored()
    }
}

/// A buffer that refuses to grow beyond its limit.
struct Bounded {
    bytes: Vec<u8>,
    limit: u64,
}

impl Write for Bounded {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if (self.bytes.len() + bytes.len()) as u64 > self.limit {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.bytes.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
