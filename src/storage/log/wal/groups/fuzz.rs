//! For the fuzzer: any bytes as the payload of a shared frame.

use std::path::Path;

use super::carry::{self, Budget, Progress};
use crate::storage::log::wal::frame::FRAME_HEADER;
use crate::storage::log::wal::index::SharedIndex;
use crate::storage::vfs::{MemVfs, OpenMode, Vfs};

/// Replays the payload. If that is accepted, every replica can be loaded, and is the same after
/// everything was carried.
#[expect(clippy::expect_used, reason = "a fuzz target reports a failure by panicking")]
pub(crate) fn replay_and_carry(payload: &[u8]) {
    let vfs = MemVfs::default();
    let mut index = SharedIndex::empty();
    vfs.create_dir_all(Path::new("/d")).expect("a directory in memory");
    let add = |index: &mut SharedIndex, generation: u64, payload: &[u8]| {
        let path = Path::new("/d").join(generation.to_string());
        let mut file = vfs.open(&path, OpenMode::Create).expect("a file in memory");
        file.write_all_at(payload, FRAME_HEADER as u64).expect("a write in memory");
        index.apply(generation, &path, 0, payload)
    };
    let contents = |index: &SharedIndex| {
        let listing = index.listing();
        let running = listing.replicas.iter().filter(|listed| !listed.is_dropping);
        let ids = running.map(|listed| listed.replica).chain([super::OWN]);
        let loaded: Vec<_> = ids.map(|id| index.load(&vfs, id).expect("it is loaded")).collect();
        (listing, loaded)
    };
    if add(&mut index, 1, payload).is_err() || index.settle().is_err() {
        return;
    }
    let before = contents(&index);
    let budget = Budget { limit: u64::MAX, step: u64::MAX };
    let step = carry::plan(&vfs, &index, Progress::default(), budget);
    add(&mut index, 2, &step.payload).expect("what is carried is accepted");
    assert_eq!(index.areas.all.front().map(|area| area.live), Some(0), "all is carried");
    assert_eq!(contents(&index), before);
}
