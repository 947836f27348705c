//! Detects whether a Store keeps its state on disk although it does not implement `applied`.
//!
//! If every Store gets a new folder, leftover state cannot reveal this. On Linux, the file activity
//! of the process can. A Store is reported if all its instances in a seed read files to answer
//! queries, or all open a file for reading and writing when they are created and keep it open.
//! Neither is usual for a log or a configuration file. A Store that does neither is not detected.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read;
use std::path::PathBuf;

/// Minimum number of Stores or query rounds that rules out a coincidence. Other tests in the
/// process open files, too.
const ENOUGH: usize = 3;

/// What the Stores of a seed have done with files.
#[derive(Debug, Default)]
pub(super) struct Files {
    made: usize,
    holding: usize,
    /// A file that a Store kept open.
    path: PathBuf,
    views: usize,
    reading: usize,
}

impl Files {
    /// Calls the closure that creates a Store, and notes which files that opened.
    pub(super) fn making<S>(&mut self, make: impl FnOnce() -> S) -> S {
        let before = open_files();
        let store = make();
        let mut opened = open_files();
        opened.retain(|file| !before.contains(file));
        self.made += 1;
        if let Some((_, path)) = opened.pop_first() {
            self.holding += 1;
            self.path = path;
        }
        store
    }

    /// Records one round of queries. `before` and `after` are this thread's file read counts.
    pub(super) fn viewed(&mut self, before: Option<u64>, after: Option<u64>) {
        self.views += 1;
        // The measurement itself is a read, too.
        let read = before.zip(after).is_some_and(|(before, after)| after > before + 1);
        self.reading += usize::from(read);
    }

    /// The reason why these Stores seem to keep their state on disk. None if they do not.
    pub(super) fn verdict(&self) -> Option<String> {
        let how = if self.views >= ENOUGH && self.reading == self.views {
            "reads files to answer queries".to_owned()
        } else if self.made >= ENOUGH && self.holding == self.made {
            format!("opens a file such as {} and keeps it open", self.path.display())
        } else {
            return None;
        };
        Some(format!(
            "applied is None, as for a state in memory, but the store {how}: if that is its state, \
             every start of a node applies the log to it again. Implement applied, and use \
             check_durable"
        ))
    }
}

/// A path under `/proc`, on Linux. Wine shows that directory too, but it counts Wine's own reads.
fn proc_path(name: &str) -> Option<String> {
    cfg!(target_os = "linux").then(|| format!("/proc/{name}"))
}

/// How often this thread has read from files so far.
pub(super) fn reads() -> Option<u64> {
    let mut text = [0; 512];
    // Use a single read, so that each measurement adds exactly one to the next.
    let length = File::open(proc_path("thread-self/io")?).ok()?.read(&mut text).ok()?;
    let text = std::str::from_utf8(text.get(..length)?).ok()?;
    text.lines().find_map(|line| line.strip_prefix("syscr: ")?.parse().ok())
}

/// The files that this process has open for reading and writing.
fn open_files() -> BTreeSet<(String, PathBuf)> {
    let Some(Ok(all)) = proc_path("self/fd").map(fs::read_dir) else { return BTreeSet::new() };
    all.filter_map(|entry| {
        let name = entry.ok()?.file_name().into_string().ok()?;
        let info = fs::read_to_string(format!("/proc/self/fdinfo/{name}")).ok()?;
        let flags = info.lines().find_map(|line| line.strip_prefix("flags:"))?;
        let read_write = u32::from_str_radix(flags.trim(), 8).ok()? & 3 == 2;
        let path = fs::read_link(format!("/proc/self/fd/{name}")).ok()?;
        // Neither a device nor a deleted file.
        let kept = path.is_file();
        (read_write && kept).then_some((name, path))
    })
    .collect()
}
