//! A directory that is copied while its node runs, and again after the stop, without deleting files.

use std::fs;
use std::path::Path;

use raftline::Config;
use raftline::transport::memory::MemoryNetwork;

use super::workers::Node;
use crate::support::{eventually, on_disk, steady};

/// Returns whether all files were copied. A running node may rename or lock one meanwhile.
fn copy(from: &Path, to: &Path) -> bool {
    if !from.is_dir() {
        return fs::copy(from, to).is_ok();
    }
    fs::create_dir_all(to).unwrap();
    let Ok(entries) = from.read_dir() else { return false };
    let copied = entries.flatten().map(|entry| copy(&entry.path(), &to.join(entry.file_name())));
    copied.filter(|is_copied| !is_copied).count() == 0
}

fn start(dir: &Path) -> Node {
    let config = Config {
        log_segment_size: 64 << 10,
        snapshot_entries: 10,
        snapshot_trailing_entries: 0,
        ..steady(on_disk(dir))
    };
    Node::start(&MemoryNetwork::new(1), (1, 1), config, 4)
}

#[real(sockets)]
async fn the_files_of_earlier_passes_change_no_state() {
    const ROUNDS: u32 = 24;
    let [dir, moved] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let node = start(dir.path());
    node.add(9, 1).await;
    for count in 1..=ROUNDS {
        for group in 0..3 {
            node.add(group, count).await;
        }
        if count % 10 == 1 {
            copy(dir.path(), moved.path());
        }
    }
    node.sqlite.delete("9").await.unwrap();
    node.redb.delete("9").await.unwrap();
    node.stop().await;
    // A thread may still be removing the files of the deleted groups.
    eventually(|| copy(dir.path(), moved.path())).await;

    let node = start(moved.path());
    for group in 0..3 {
        node.add(group, ROUNDS + 1).await;
    }
    node.add(9, 1).await;
    node.stop().await;
}
