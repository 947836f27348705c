//! A destination that fails, hangs, loses responses, and spoils objects.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::time::sleep;

use super::super::spawn;
use crate::archive::destination::Destination;
use crate::archive::destination::directory::Directory;
use crate::base::lock::lock;
use crate::base::system;
use crate::testing::vfs::FaultyVfs;

/// What a read finds of an object that is still listed.
#[derive(Clone, Copy, Debug)]
pub(super) enum Spoilt {
    Unreadable,
    Garbled,
    Lost,
}

#[derive(Debug)]
pub(super) struct Flaky {
    directory: Arc<Directory>,
    /// The percentage of requests that fail.
    pub(super) failing: AtomicU64,
    pub(super) requests: AtomicU64,
    /// How many of the requests have read each object.
    pub(super) reads: Mutex<BTreeMap<String, u64>>,
    /// Every object that was written.
    objects: Mutex<BTreeMap<String, Option<Spoilt>>>,
}

impl Flaky {
    pub(super) fn new() -> Self {
        Self {
            directory: Directory::new(Arc::new(FaultyVfs::new()), "/archive".into()).into(),
            failing: 0.into(),
            requests: 0.into(),
            reads: Mutex::default(),
            objects: Mutex::default(),
        }
    }

    /// Spoils those of the present objects whose names fit.
    pub(super) fn spoil(&self, how: Spoilt, fits: impl Fn(&str) -> bool) {
        for (_, spoilt) in lock(&self.objects).iter_mut().filter(|(name, _)| fits(name)) {
            *spoilt = Some(how);
        }
    }

    async fn admit(&self) -> io::Result<()> {
        self.requests.fetch_add(1, Relaxed);
        if system::random()? % 100 >= self.failing.load(Relaxed) {
            return Ok(());
        }
        sleep(Duration::from_millis(system::random()? % 1500)).await;
        Err(io::Error::other("the destination fails"))
    }
}

impl Destination for Flaky {
    fn put<'a>(&'a self, name: &'a str, chunks: Vec<Bytes>) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            lock(&self.objects).insert(name.to_owned(), None);
            let Err(error) = self.admit().await else {
                return self.directory.put(name, chunks).await;
            };
            // A write that has failed may still arrive, also after its leader is gone.
            let (directory, name, delay) =
                (self.directory.clone(), name.to_owned(), system::random()? % 8000);
            drop((delay < 4000).then(|| {
                spawn(async move {
                    sleep(Duration::from_millis(delay)).await;
                    directory.put(&name, chunks).await
                })
            }));
            Err(error)
        })
    }

    fn get<'a>(&'a self, name: &'a str, range: Range<u64>) -> BoxFuture<'a, io::Result<Bytes>> {
        Box::pin(async move {
            self.admit().await?;
            *lock(&self.reads).entry(name.to_owned()).or_default() += 1;
            let bytes = self.directory.get(name, range).await?;
            match lock(&self.objects).get(name).copied().flatten() {
                None => Ok(bytes),
                Some(Spoilt::Unreadable) => Err(io::ErrorKind::PermissionDenied.into()),
                Some(Spoilt::Garbled) => Ok(bytes.iter().map(|byte| !byte).collect()),
                Some(Spoilt::Lost) => Err(io::ErrorKind::NotFound.into()),
            }
        })
    }

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        Box::pin(async move {
            self.admit().await?;
            self.directory.list(folder).await
        })
    }

    fn remove<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            self.admit().await?;
            self.directory.remove(name).await
        })
    }
}
