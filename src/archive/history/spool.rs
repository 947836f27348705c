//! The *spool* is a local file with what a restore has read, so that no object is requested twice.
//!
//! `fetch.rs` fills it, and the replays read it. A *lineage* is the base (backup) of one group and
//! the pieces (runs of entries) after it. The file holds two things:
//! - Copies of bases and pieces, as far as the disk has room. A replay requests the others again.
//! - The list of the pieces of each lineage, which would not fit in memory for all groups. It is a
//!   series of `Run`s, one for each chapter, each of which points to the one before.
//!
//! The file is never synced, and no later call reads it.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use prost::Message;

use super::scratch::Scratch;
use crate::archive::format::{self, Id, Place};
use crate::base::lock::lock;
use crate::error::{Error, Result, StorageError};
use crate::runtime::driver::data_dir::blocking;
use crate::storage::vfs::{OpenMode, VfsFile, read_full};

/// Copies take at most the spare disk space divided by this, because the restored states need the
/// disk too.
const SHARE: u64 = 4;
/// The room for copies if the free space is unknown, as for files in memory.
const DEFAULT_ROOM: u64 = 256 << 20;

/// A range of bytes in the file. A size of 0 means that there is no copy, or no earlier run.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Extent {
    #[prost(uint64, tag = "1")]
    offset: u64,
    #[prost(uint64, tag = "2")]
    size: u64,
}

/// The pieces of one lineage in one chapter.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Run {
    /// The run of the same lineage before this one.
    #[prost(message, required, tag = "1")]
    pub(super) previous: Extent,
    #[prost(message, required, tag = "2")]
    pub(super) chapter: Id,
    #[prost(message, repeated, tag = "3")]
    pub(super) places: Vec<Place>,
    /// One for each place.
    #[prost(message, repeated, tag = "4")]
    pub(super) copies: Vec<Extent>,
}

pub(super) struct Spool {
    /// The file, and its length.
    file: Mutex<(Box<dyn VfsFile>, u64)>,
    path: PathBuf,
    /// The length up to which the file takes copies.
    pub(super) room: u64,
    /// It removes the file, and so is dropped after it.
    _scratch: Arc<Scratch>,
}

impl Spool {
    /// Creates the file. Its copies leave `reserved` bytes of the free space alone.
    pub(super) async fn create(scratch: Arc<Scratch>, reserved: u64) -> Result<Arc<Self>> {
        blocking(move || {
            let path = scratch.site.dir.with_file_name("spool");
            let file = scratch.vfs.open(&path, OpenMode::Create);
            let file = file.map_err(StorageError::io("create", &path))?;
            let free = scratch.files.free_space();
            let room = free.map_or(DEFAULT_ROOM, |free| free.saturating_sub(reserved) / SHARE);
            Ok(Arc::new(Self { file: Mutex::new((file, 0)), path, room, _scratch: scratch }))
        })
        .await
    }

    /// Appends the items, and returns the extent of each. If the file would grow beyond `limit`,
    /// nothing is written, and all extents are empty.
    pub(super) async fn append(
        self: &Arc<Self>,
        items: Vec<Bytes>,
        limit: u64,
    ) -> Result<Vec<Extent>> {
        let spool = self.clone();
        blocking(move || {
            let bytes = items.concat();
            let (file, end) = &mut *lock(&spool.file);
            if bytes.is_empty() || *end + bytes.len() as u64 > limit {
                return Ok(vec![Extent::default(); items.len()]);
            }

            file.write_all_at(&bytes, *end).map_err(StorageError::io("write", &spool.path))?;
            let mut extents = Vec::new();
            for item in &items {
                extents.push(Extent { offset: *end, size: item.len() as u64 });
                *end += item.len() as u64;
            }
            Ok(extents)
        })
        .await
    }

    /// None unless the file has an intact copy there.
    pub(super) async fn copy(self: &Arc<Self>, extent: Extent, crc32: u32) -> Option<Bytes> {
        if extent.size == 0 {
            return None;
        }
        self.read(extent).await.ok().filter(|bytes| crc32fast::hash(bytes) == crc32)
    }

    /// The runs of a lineage up to this one, oldest first.
    pub(super) async fn runs(self: &Arc<Self>, mut last: Extent) -> Result<Vec<Run>> {
        let mut runs = Vec::new();
        while last.size > 0 {
            let run: Run = format::unframe("", &self.read(last).await?).map_err(|_| {
                let path = self.path.display();
                Error::not_ready(format!("{path} is damaged: use another node"))
            })?;
            last = run.previous;
            runs.push(run);
        }
        runs.reverse();
        Ok(runs)
    }

    async fn read(self: &Arc<Self>, Extent { offset, size }: Extent) -> Result<Bytes> {
        let spool = self.clone();
        blocking(move || {
            let mut bytes = vec![0; size as usize];
            let read = read_full(&*lock(&spool.file).0, &mut bytes, offset);
            bytes.truncate(read.map_err(StorageError::io("read", &spool.path))?);
            Ok(bytes.into())
        })
        .await
    }
}
