//! The place of the objects of an archive.
//!
//! Invariants:
//! - An object appears whole or not at all, and is durable when `put` returns.
//! - An object is written again only with the same bytes, so no conditional write is needed.

pub(crate) mod directory;
#[cfg(feature = "s3")]
mod s3;

use std::ops::Range;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::timeout;

use super::format::damaged;
use crate::error::{Error, Result};
use crate::storage::vfs::RealVfs;

/// A request that takes longer has failed.
const TIMEOUT: Duration = Duration::from_secs(60);
/// How many small requests one operation makes at a time.
pub(super) const CONCURRENCY: usize = 8;

/// Names have parts that `/` separates. Neither `Debug` nor an error may show credentials.
#[async_trait]
pub(crate) trait Destination: fmt::Debug + Send + Sync {
    async fn put(&self, name: &str, chunks: Vec<Bytes>) -> io::Result<()>;

    /// Returns as much of the range as the object has. `NotFound` if there is no such object.
    async fn get(&self, name: &str, range: Range<u64>) -> io::Result<Bytes>;

    /// The objects and folders directly in a folder, without its name, in any order.
    async fn list(&self, folder: &str) -> io::Result<Vec<String>>;

    /// Removes an object or an empty folder, if it exists.
    async fn remove(&self, name: &str) -> io::Result<()>;
}

/// An error never repeats the URL, which may hold a password.
pub(super) fn open(url: &str) -> Result<Arc<dyn Destination>, String> {
    let path = match url.split_once("://") {
        None if !url.is_empty() && !url.starts_with("s3:") && !url.starts_with("file:") => url,
        Some(("file", path)) if cfg!(windows) => path.trim_start_matches('/'),
        Some(("file", path)) if path.starts_with('/') => path,
        #[cfg(feature = "s3")]
        Some(("s3", place)) => return Ok(Arc::new(s3::Bucket::new(place)?)),
        #[cfg(not(feature = "s3"))]
        Some(("s3", _)) => return Err("build raftline with the feature `s3`".to_owned()),
        _ => return Err("give a directory, file:///absolute/path or s3://bucket/prefix".to_owned()),
    };
    let root = std::path::absolute(path).map_err(|error| error.to_string())?;
    Ok(Arc::new(directory::Directory::new(Arc::new(RealVfs), root)))
}

/// A destination, or the folder of one cluster in it, with time limits and the library's errors.
#[derive(Clone, Debug)]
pub(super) struct Objects {
    destination: Arc<dyn Destination>,
    prefix: String,
}

impl Objects {
    pub(super) fn new(destination: Arc<dyn Destination>) -> Self {
        Self { destination, prefix: String::new() }
    }

    pub(super) fn of(&self, cluster: &str) -> Self {
        Self { destination: self.destination.clone(), prefix: format!("cluster-{cluster}/") }
    }

    /// The ids of the clusters that have a folder.
    pub(super) async fn clusters(&self) -> Result<Vec<String>> {
        let is_id = |id: &&str| id.len() >= 32 && id.chars().all(|c| c.is_ascii_hexdigit());
        let names = self.list("").await?;
        let ids = names.iter().filter_map(|name| name.strip_prefix("cluster-"));
        Ok(ids.filter(is_id).map(str::to_owned).collect())
    }

    pub(super) fn path(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    pub(super) async fn put(&self, name: &str, chunks: Vec<Bytes>) -> Result<()> {
        let path = self.path(name);
        limited(self.destination.put(&path, chunks)).await.map_err(failed("write", &path))
    }

    pub(super) async fn get(&self, name: &str, range: Range<u64>) -> Result<Bytes> {
        let path = self.path(name);
        limited(self.destination.get(&path, range)).await.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => damaged(&path, "it is missing"),
            _ => failed("read", &path)(error),
        })
    }

    /// In alphabetical order.
    pub(super) async fn list(&self, folder: &str) -> Result<Vec<String>> {
        let path = self.path(folder);
        let mut names =
            limited(self.destination.list(&path)).await.map_err(failed("list", &path))?;
        names.sort_unstable();
        Ok(names)
    }

    pub(super) async fn remove(&self, name: &str) -> Result<()> {
        let path = self.path(name);
        limited(self.destination.remove(&path)).await.map_err(failed("remove", &path))
    }
}

async fn limited<T>(request: BoxFuture<'_, io::Result<T>>) -> io::Result<T> {
    let ended = timeout(TIMEOUT, AssertUnwindSafe(request).catch_unwind()).await?;
    ended.map_err(|_| io::Error::other("its client has panicked: check the settings"))?
}

fn failed(verb: &str, path: &str) -> impl FnOnce(io::Error) -> Error {
    move |error| Error::NotReady {
        reason: format!("cannot {verb} ./{path} in the archive: {error}"),
    }
}
