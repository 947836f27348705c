//! Extensions of the faulty file system for recording and comparing crash states.

use std::hash::{DefaultHasher, Hasher};

use crate::testing::vfs::FaultyVfs;
use crate::testing::vfs::disk::{Disk, Fate, Op};

impl FaultyVfs {
    /// A file system on this disk that records every change.
    pub(crate) fn recording(disk: Disk) -> Self {
        let vfs = Self::on(disk);
        vfs.state().ops = Some(Vec::new());
        vfs
    }

    /// The current state of the disk.
    pub(super) fn disk(&self) -> Disk {
        self.state().disk.clone()
    }

    /// How many changes were recorded.
    pub(super) fn recorded(&self) -> usize {
        self.state().ops.as_ref().map_or(0, Vec::len)
    }

    /// Ends the recording and returns the changes in order.
    pub(crate) fn take_ops(&self) -> Vec<Op> {
        self.state().ops.take().unwrap_or_default()
    }

    /// Whether the size of the disk is limited.
    pub(super) fn is_limited(&self) -> bool {
        self.state().capacity.is_some()
    }
}

impl Fate {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Kept => "kept",
            Self::Lost => "lost or old",
            Self::Zero => "zero",
            Self::Garbage => "garbage",
            Self::Torn(_) | Self::TornFront(_) => "torn",
            Self::Flip(_) => "one wrong bit",
        }
    }
}

impl Disk {
    /// A hash of everything that is visible on the disk: names and bytes.
    pub(super) fn fingerprint(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for path in self.paths() {
            hasher.write(path.as_os_str().as_encoded_bytes());
            let bytes = self.contents(path).unwrap_or_default();
            hasher.write_usize(bytes.len());
            // Two hashes in parallel, because this function would otherwise take most of the time.
            let mut lanes = [0xcbf2_9ce4_8422_2325u64, 0x9e37_79b9_7f4a_7c15];
            for chunk in bytes.chunks(16) {
                for (lane, half) in lanes.iter_mut().zip(chunk.chunks(8)) {
                    let mut word = [0u8; 8];
                    word[..half.len()].copy_from_slice(half);
                    let mixed =
                        (*lane ^ u64::from_le_bytes(word)).wrapping_mul(0x2545_f491_4f6c_dd1d);
                    *lane = mixed ^ (mixed >> 29);
                }
            }
            hasher.write_u64(lanes[0]);
            hasher.write_u64(lanes[1]);
        }
        hasher.finish()
    }
}
