//! Sizes and hashes of states, to compare them at a start without holding them in memory.
//!
//! `contents.rs` uses them to compare what the Stores of different nodes begin with, and
//! `kept_state.rs` to compare a Store with its own first start. The *hash* covers the bytes of a
//! snapshot. The *digest* comes from `Store::digest`, and is equal for equal states even if their
//! snapshots differ in order. `program` identifies the program, because only the digests of one
//! program are comparable.

use std::io::{self, Write};
use std::panic::AssertUnwindSafe;

use futures::FutureExt;
use sha2::{Digest as _, Sha256};

use crate::consensus::replica::batch::panicked;
use crate::error::{Error, Result};
use crate::runtime::driver::data_dir::blocking;
use crate::runtime::host::standing::Contents;
use crate::storage::snapshot::dir::SnapshotDir;
use crate::store::stream::Capture;
use crate::store::{Store, digest};
use crate::types::Position;

/// A snapshot of at most this many bytes, all of them zero, holds nothing to keep. That is how the
/// usual binary formats write empty collections.
const MAX_BLANK: u64 = 256;

/// The size and a hash of a snapshot. A blank one has the size 0.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Fingerprint {
    size: u64,
    hash: u64,
}

impl Fingerprint {
    /// Converts this into `Contents`. The hash stands in for the digest, as for a Store that has
    /// none.
    pub(super) fn contents(self, program: u64) -> Contents {
        Contents { size: self.size, hash: self.hash, digest: self.hash, program }
    }
}

/// Measures the contents of a Store: the state that it holds before it has applied an entry. None
/// if it has applied entries, because its state then comes from the log. `version` is
/// `Config::program_version`.
///
/// # Errors
/// The Store has failed to take a snapshot.
pub(super) async fn measure<S: Store>(store: &S, version: u32) -> Result<Option<Contents>> {
    // This is false for None, a Store in memory, and for `Some(0)`, a durable Store without
    // entries.
    if store.applied() > Some(0) {
        return Ok(None);
    }
    let program = digest::program(version, store).id;
    let is_empty = AssertUnwindSafe(async { store.holds_no_data().await }).catch_unwind().await;
    if matches!(is_empty, Ok(Ok(true))) {
        return Ok(Some(Contents { program, ..Contents::default() }));
    }
    of_state(store, program).await.map(Some)
}

/// Measures the snapshot and the digest, even of a Store that holds no data.
pub(super) async fn of_state<S: Store>(store: &S, program: u64) -> Result<Contents> {
    let fingerprint = of_capture(capture(store).await?).await?;
    let mut contents = fingerprint.contents(program);
    let view = AssertUnwindSafe(async { store.digest().await }).catch_unwind().await;
    // If the digest fails, the hash stands in for it. The first comparison of replicas reports that
    // failure.
    if let Ok(Ok(Some(view))) = view {
        let digest = blocking(move || view.compute().map_err(Error::fatal)).await;
        contents.digest = digest.unwrap_or(contents.hash);
    }
    Ok(contents)
}

/// Calls [`Store::capture`], and turns a panic into an error.
pub(super) async fn capture<S: Store>(store: &S) -> Result<Capture> {
    let captured = AssertUnwindSafe(async { store.capture().await }).catch_unwind().await;
    captured.unwrap_or_else(|panic| Err(Error::fatal(panicked("capture", &*panic))))
}

/// Hashes the snapshot that a capture writes, on a thread that may block.
pub(super) async fn of_capture(capture: Capture) -> Result<Fingerprint> {
    blocking(move || {
        let mut hashing = Hashing::default();
        capture.write_to(&mut hashing)?;
        Ok(hashing.finish())
    })
    .await
}

/// Reads a snapshot to its end, which verifies the checksum. It blocks.
pub(super) fn of_file(snapshots: &SnapshotDir, position: Position) -> Result<Fingerprint> {
    let mut reader = snapshots.open_snapshot(position)?;
    let mut hashing = Hashing::default();
    while let Some(chunk) = reader.next_chunk(1 << 20)? {
        hashing.write_all(&chunk)?;
    }
    Ok(hashing.finish())
}

/// Hashes a snapshot. NB: CRC-32 would not work. If a Store ends its snapshots with their own
/// CRC-32, all of them have the same CRC-32.
#[derive(Default)]
struct Hashing {
    hasher: Sha256,
    size: u64,
    /// Whether the snapshot is not blank: it is longer than `MAX_BLANK`, or has a byte other than
    /// 0.
    has_data: bool,
}

impl Hashing {
    fn finish(self) -> Fingerprint {
        let size = if self.has_data { self.size } else { 0 };
        Fingerprint { size, hash: digest::first_word(self.hasher) }
    }
}

impl Write for Hashing {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.hasher.update(bytes);
        self.size += bytes.len() as u64;
        self.has_data |= self.size > MAX_BLANK || bytes.iter().any(|byte| *byte != 0);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
