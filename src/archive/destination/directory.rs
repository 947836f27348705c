//! A directory as the destination.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::sync::Semaphore;

use super::Destination;
use crate::base::{system, tasks};
use crate::storage::vfs::{OpenMode, Vfs, read_full};

/// A mount that hangs blocks at most this many threads. Further requests wait, and time out.
const MAX_THREADS: usize = 32;
/// An unfinished file has the name of its object, this, and a random number.
const PARTIAL: &str = ".partial-";

/// The name of the object that this file is, or was to become.
pub(in crate::archive) fn object_of(file: &str) -> &str {
    let unfinished = file.split_once(PARTIAL).filter(|(_, number)| number.parse::<u64>().is_ok());
    unfinished.map_or(file, |(object, _)| object)
}

#[derive(Debug)]
pub(crate) struct Directory {
    vfs: Arc<dyn Vfs>,
    root: PathBuf,
    threads: Arc<Semaphore>,
}

impl Directory {
    pub(crate) fn new(vfs: Arc<dyn Vfs>, root: PathBuf) -> Self {
        Self { vfs, root, threads: Semaphore::new(MAX_THREADS).into() }
    }

    async fn run<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&dyn Vfs, &Path) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let thread = self.threads.clone().acquire_owned().await;
        let (vfs, mut path) = (self.vfs.clone(), self.root.clone());
        path.extend(name.split('/'));
        let work = move || {
            let _thread = thread;
            work(&*vfs, &path)
        };
        tasks::blocking(work).await.map_err(io::Error::other)?
    }
}

#[async_trait]
impl Destination for Directory {
    async fn put(&self, name: &str, chunks: Vec<Bytes>) -> io::Result<()> {
        let put = move |vfs: &dyn Vfs, path: &Path| {
            let (folder, mut partial) = (path.parent().unwrap_or(path), path.to_owned());
            partial.as_mut_os_string().push(format!("{PARTIAL}{}", system::random()?));
            vfs.create_dir_all(folder)?;
            let written = write(vfs, &partial, &chunks).and_then(|()| vfs.rename(&partial, path));
            // If this fails too, retention removes the file.
            written.inspect_err(|_| drop(vfs.remove(&partial)))?;
            vfs.sync_dir(folder)
        };
        self.run(name, put).await
    }

    async fn get(&self, name: &str, range: Range<u64>) -> io::Result<Bytes> {
        let get = move |vfs: &dyn Vfs, path: &Path| {
            let file = vfs.open(path, OpenMode::Read)?;
            let mut bytes =
                vec![0; range.end.min(file.len()?).saturating_sub(range.start) as usize];
            let read = read_full(&*file, &mut bytes, range.start)?;
            bytes.truncate(read);
            Ok(bytes.into())
        };
        self.run(name, get).await
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let list =
            |vfs: &dyn Vfs, path: &Path| Ok([vfs.list(path)?, vfs.list_dirs(path)?].concat());
        or_absent(self.run(folder, list).await)
    }

    async fn remove(&self, name: &str) -> io::Result<()> {
        let remove =
            |vfs: &dyn Vfs, path: &Path| vfs.remove_dir(path).or_else(|_| vfs.remove(path));
        or_absent(self.run(name, remove).await)
    }
}

fn write(vfs: &dyn Vfs, path: &Path, chunks: &[Bytes]) -> io::Result<()> {
    let (mut file, mut offset) = (vfs.open(path, OpenMode::Create)?, 0);
    for chunk in chunks.iter().filter(|chunk| !chunk.is_empty()) {
        file.write_all_at(chunk, offset)?;
        offset += chunk.len() as u64;
    }
    file.sync_data()?;
    // It is rarely read, and must not displace the log or a database from the page cache.
    file.evict(0..offset);
    Ok(())
}

pub(in crate::archive) fn or_absent<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(T::default()),
        result => result,
    }
}
