//! A cheap identity of the running executable. Copies of one file have the same identity.
//!
//! A program may change without a new `Config::program_version`. This identity lets a node notice
//! that its build is not the one that ran before. The schema of a typed state can include it, too.

use std::fs::File;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, Read, Seek, SeekFrom};
use std::sync::LazyLock;

use crate::base::system;
use crate::types::digest::mix_bytes;

/// The identity covers the length of the file and this many evenly spaced blocks. The first block
/// holds the sizes of the sections, and the build id if the linker writes one.
const BLOCKS: u64 = 32;
const BLOCK_BYTES: u64 = 8 << 10;

/// If the executable cannot be read, the identity is random. This node then counts as a program of
/// its own, and is never taken for a replica that differs.
///
/// The identity is computed once in a process.
pub(crate) fn identity() -> u64 {
    static IDENTITY: LazyLock<u64> =
        LazyLock::new(|| open().and_then(hash).unwrap_or_else(|_| RandomState::new().hash_one(0)));
    *IDENTITY
}

/// The short form that a data directory records. A simulation must not depend on its build.
pub(crate) fn build() -> u32 {
    if system::is_simulated() { 0 } else { identity() as u32 }
}

fn open() -> io::Result<File> {
    // On Linux, this is the running file even after an upgrade has replaced it.
    File::open("/proc/self/exe").or_else(|_| File::open(std::env::current_exe()?))
}

pub(crate) fn hash(mut file: impl Read + Seek) -> io::Result<u64> {
    let len = file.seek(SeekFrom::End(0))?;
    let mut hash = len;
    let mut block = Vec::new();
    for n in 0..BLOCKS {
        file.seek(SeekFrom::Start(len / BLOCKS * n))?;
        block.clear();
        file.by_ref().take(BLOCK_BYTES).read_to_end(&mut block)?;
        hash = mix_bytes(hash, &block);
    }
    Ok(hash)
}
