//! A directory as the destination.
//!
//! Each object is a file, and its name is a path below the root. A write goes to a temporary file,
//! which is synced and renamed. The directory is often a network mount, which can hang, so each
//! request runs on a thread of its own.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::sync::{Semaphore, oneshot};

use super::Destination;
#[cfg(unix)]
use super::sharing;
use crate::base::{system, tasks};
use crate::storage::vfs::{OpenMode, RealVfs, Vfs, VfsFile, read_full};

/// A mount that hangs blocks at most this many threads. Further requests wait, and time out.
const MAX_THREADS: usize = 32;
/// How long a request delays the end of the runtime. After that its thread is left behind.
const MAX_HOLD: Duration = Duration::from_secs(2);
/// A temporary file is named like its object, followed by this text and a random number.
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
    /// Whether `vfs` is the file system of the machine, which has links and permissions.
    is_real: bool,
}

impl Directory {
    pub(crate) fn new(vfs: Arc<dyn Vfs>, root: PathBuf) -> Self {
        Self { vfs, root, threads: Semaphore::new(MAX_THREADS).into(), is_real: false }
    }

    pub(super) fn real(root: PathBuf) -> Self {
        Self { is_real: true, ..Self::new(Arc::new(RealVfs), root) }
    }

    /// Runs blocking work on the path of the object or folder with this name.
    async fn run<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&dyn Vfs, &Path) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let thread = self.threads.clone().acquire_owned().await;
        let vfs = self.vfs.clone();
        let mut path = self.root.clone();
        path.extend(name.split('/'));

        let work = move || {
            // The permit moves to the thread, so it stays taken even if the request has timed out.
            let _thread = thread;
            work(&*vfs, &path)
        };
        if system::is_simulated() {
            tasks::blocking(work).await.map_err(io::Error::other)?
        } else {
            detached(work).await?
        }
    }
}

/// Runs work on a thread of its own. A runtime waits for its blocking threads when it ends, so one
/// that hangs in a mount would keep the process alive.
async fn detached<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    let (done, result) = oneshot::channel();
    let (running, ended) = mpsc::channel::<()>();
    tasks::thread("raftline-archive", move || {
        let _running = running;
        drop(done.send(work()));
    })?;

    // This blocking task ends when the thread drops `running`, or after `MAX_HOLD`. The runtime
    // waits for it. So a healthy write ends before the process does, and the paused clock of a test
    // does not advance to the timeout of the write.
    drop(tasks::blocking(move || ended.recv_timeout(MAX_HOLD)));
    result.await.map_err(io::Error::other)
}

impl Destination for Directory {
    fn put<'a>(&'a self, name: &'a str, chunks: Vec<Bytes>) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            #[cfg(unix)]
            let shared = self.is_real.then(|| self.root.clone());
            let put = move |vfs: &dyn Vfs, path: &Path| {
                let folder = path.parent().unwrap_or(path);
                let mut partial = path.to_owned();
                partial.as_mut_os_string().push(format!("{PARTIAL}{}", system::random()?));

                #[cfg(unix)]
                if let Some(root) = &shared {
                    sharing::create_folder(root, folder)?;
                }
                vfs.create_dir_all(folder)?;

                let written = vfs.open(&partial, OpenMode::Create).and_then(|file| {
                    #[cfg(unix)]
                    if let Some(root) = &shared {
                        sharing::share(root, &partial)?;
                    }
                    write(file, &chunks)?;
                    vfs.rename(&partial, path)
                });
                // If this fails too, retention removes the file.
                written.inspect_err(|_| drop(vfs.remove(&partial)))?;
                vfs.sync_dir(folder)
            };
            self.run(name, put).await
        })
    }

    fn get<'a>(&'a self, name: &'a str, range: Range<u64>) -> BoxFuture<'a, io::Result<Bytes>> {
        Box::pin(async move {
            let get = move |vfs: &dyn Vfs, path: &Path| {
                let file = vfs.open(path, OpenMode::Read)?;
                let length = range.end.min(file.len()?).saturating_sub(range.start);
                let mut bytes = vec![0; length as usize];
                let read = read_full(&*file, &mut bytes, range.start)?;
                bytes.truncate(read);
                Ok(bytes.into())
            };
            self.run(name, get).await
        })
    }

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        Box::pin(async move {
            let list =
                |vfs: &dyn Vfs, path: &Path| Ok([vfs.list(path)?, vfs.list_dirs(path)?].concat());
            or_absent(self.run(folder, list).await)
        })
    }

    fn remove<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let remove =
                |vfs: &dyn Vfs, path: &Path| vfs.remove_dir(path).or_else(|_| vfs.remove(path));
            or_absent(self.run(name, remove).await)
        })
    }

    fn is_inside<'a>(&'a self, dir: &'a Path) -> BoxFuture<'a, io::Result<bool>> {
        Box::pin(async move {
            let dir = dir.to_owned();
            let is_inside =
                move |_: &dyn Vfs, root: &Path| Ok(resolved(root)?.starts_with(resolved(&dir)?));
            Ok(self.is_real && self.run("", is_inside).await?)
        })
    }
}

/// The path without links, as it will be once its missing folders are created.
fn resolved(path: &Path) -> io::Result<PathBuf> {
    let mut resolved = PathBuf::new();
    for part in std::path::absolute(path)?.components() {
        match part {
            Component::ParentDir => _ = resolved.pop(),
            _ => resolved.push(part),
        }
        resolved = resolved.canonicalize().unwrap_or(resolved);
    }
    Ok(resolved)
}

fn write(mut file: Box<dyn VfsFile>, chunks: &[Bytes]) -> io::Result<()> {
    let mut offset = 0;
    for chunk in chunks.iter().filter(|chunk| !chunk.is_empty()) {
        file.write_all_at(chunk, offset)?;
        offset += chunk.len() as u64;
    }
    file.sync_data()?;
    // An object is rarely read, and must not displace the log or a database from the page cache.
    file.evict(0..offset);
    Ok(())
}

/// Treats `NotFound` as success, with an empty result.
pub(in crate::archive) fn or_absent<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(T::default()),
        result => result,
    }
}

#[test]
#[ignore = "real threads"]
#[expect(clippy::unwrap_used, reason = "tests")]
fn a_request_that_hangs_does_not_keep_the_runtime_alive() {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let directory = Directory::real(PathBuf::new());
    let (began, has_begun) = oneshot::channel();
    let (release, mount) = mpsc::channel();
    let hang = move |_: &dyn Vfs, _: &Path| {
        began.send(()).unwrap();
        mount.recv_timeout(MAX_HOLD * 30).map_err(io::Error::other)
    };
    runtime.spawn(async move { directory.run("", hang).await });
    runtime.block_on(has_begun).unwrap();
    drop(runtime);
    assert!(release.send(()).is_ok(), "the runtime has waited for the request");
}

#[cfg(test)]
#[tokio::test]
async fn a_folder_that_holds_only_folders_is_listed() -> io::Result<()> {
    let vfs = Arc::new(crate::testing::vfs::FaultyVfs::new());
    let destination = Directory::new(vfs, "/archive".into());
    destination.put("cluster/ledgers/first", Vec::new()).await?;
    assert_eq!(destination.list("").await?, ["cluster"]);
    Ok(())
}
