//! The *destination* stores the objects of an archive: it is a directory or a bucket. The rest of
//! the archive reaches it through [`Objects`].
//!
//! Invariants:
//! - An object appears whole or not at all, and is durable when `put` returns.
//! - An object is written again only with the same bytes, so no conditional write is needed.

pub(crate) mod directory;
mod place;
mod retry;
#[cfg(feature = "s3")]
mod s3;
#[cfg(unix)]
mod sharing;
#[cfg(any(test, feature = "s3"))]
mod silence;

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use futures::future::BoxFuture;

use super::format::damaged;
use crate::error::{Error, Result};
use place::Place;
use retry::retried;

/// No retry of a request begins later than this. It then fails with its last error.
const PATIENCE: Duration = Duration::from_secs(180);
/// The same for [`Objects::brief`].
const BRIEF: Duration = Duration::from_secs(1);
/// How many small requests one operation makes at a time.
pub(super) const CONCURRENCY: usize = 8;

/// A store of named objects. A name is a path whose parts `/` separates. Neither `Debug` nor an
/// error may show credentials.
///
/// A call is one attempt. The kind of its error decides whether [`Objects`] retries it.
pub(crate) trait Destination: fmt::Debug + Send + Sync {
    fn put<'a>(&'a self, name: &'a str, chunks: Vec<Bytes>) -> BoxFuture<'a, io::Result<()>>;

    /// Returns as much of the range as the object has. `NotFound` if there is no such object.
    fn get<'a>(&'a self, name: &'a str, range: Range<u64>) -> BoxFuture<'a, io::Result<Bytes>>;

    /// The objects and folders directly in a folder, without its name, in any order.
    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>>;

    /// Removes an object or an empty folder, if it exists.
    fn remove<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>>;

    /// Whether the objects are below this directory of the node.
    fn is_inside<'a>(&'a self, _dir: &'a Path) -> BoxFuture<'a, io::Result<bool>> {
        Box::pin(async move { Ok(false) })
    }
}

type Opened = (Arc<dyn Destination>, Option<String>, Option<std::path::PathBuf>);

/// Opens the destination that `url` names. Also returns a warning if that may not be the place that
/// the operator has meant, and the path of a directory. An error never repeats the URL, which may hold a password.
pub(super) fn open(url: &str) -> Result<Opened, String> {
    let (place, doubt) = place::parse(url)?;
    let written = if let Place::Directory(path) = &place { Some(path.into()) } else { None };
    let destination: Arc<dyn Destination> = match place {
        Place::Directory(path) => {
            let root = std::path::absolute(path).map_err(|error| error.to_string())?;
            Arc::new(directory::Directory::real(root))
        }
        #[cfg(feature = "s3")]
        Place::Bucket(place) => Arc::new(s3::Bucket::new(place)?),
        #[cfg(not(feature = "s3"))]
        Place::Bucket(_place) => return Err("build raftline with the feature `s3`".to_owned()),
    };
    Ok((destination, doubt, written))
}

/// A destination, or the folder of one cluster in it, with timeouts, retries and the library's
/// errors.
#[derive(Clone, Debug)]
pub(super) struct Objects {
    destination: Arc<dyn Destination>,
    /// `cluster-ID/`, or empty for the whole destination.
    prefix: String,
    /// For how long a failed request is retried.
    patience: Duration,
}

impl Objects {
    pub(super) fn new(destination: Arc<dyn Destination>) -> Self {
        Self { destination, prefix: String::new(), patience: PATIENCE }
    }

    /// The folder of the cluster with this id.
    pub(super) fn of(&self, cluster: &str) -> Self {
        Self { prefix: format!("cluster-{cluster}/"), ..self.clone() }
    }

    /// Undoes [`Objects::brief`].
    pub(super) fn patient(&self) -> Self {
        Self { patience: PATIENCE, ..self.clone() }
    }

    /// Retries only for a moment. It is for a caller that repeats its work anyway, and reports the
    /// cause meanwhile.
    pub(super) fn brief(&self) -> Self {
        Self { patience: BRIEF, ..self.clone() }
    }

    /// Whether the objects are below this directory of the node. False if that is unknown.
    pub(super) async fn is_inside(&self, dir: &Path) -> bool {
        retried(BRIEF, || self.destination.is_inside(dir)).await.unwrap_or(false)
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
        let put = || self.destination.put(&path, chunks.clone());
        retried(self.patience, put).await.map_err(failed("write", &path))
    }

    /// Returns `Invalid` if the object is missing, and `NotReady` for any other failure.
    pub(super) async fn get(&self, name: &str, range: Range<u64>) -> Result<Bytes> {
        let path = self.path(name);
        let get = || self.destination.get(&path, range.clone());
        retried(self.patience, get).await.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => damaged(&path, "it is missing"),
            _ => failed("read", &path)(error),
        })
    }

    /// The names in a folder, in alphabetical order.
    pub(super) async fn list(&self, folder: &str) -> Result<Vec<String>> {
        let path = self.path(folder);
        let list = || self.destination.list(&path);
        let mut names = retried(self.patience, list).await.map_err(failed("list", &path))?;
        names.sort_unstable();
        Ok(names)
    }

    pub(super) async fn remove(&self, name: &str) -> Result<()> {
        let path = self.path(name);
        let remove = || self.destination.remove(&path);
        retried(self.patience, remove).await.map_err(failed("remove", &path))
    }
}

fn failed(verb: &str, path: &str) -> impl FnOnce(io::Error) -> Error {
    move |error| Error::not_ready(format!("cannot {verb} ./{path} in the archive: {error}"))
}
