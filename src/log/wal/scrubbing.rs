//! What the writer shares with the checks of its segments (R36).

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::replay::Segment;

/// What the writer knows about the verification of its segments.
#[derive(Debug, Default)]
pub(super) struct Scrubbing {
    /// The generation of the newest segment that was freed. The checks share it.
    pub(super) freed: Arc<AtomicU64>,
    /// The damaged segments whose files are not removed yet, by generation.
    pub(super) damaged: Vec<(u64, PathBuf)>,
}

impl Scrubbing {
    /// Publishes that a segment is freed. Returns whether its file may be recycled.
    pub(super) fn free(&self, segment: &Segment) -> bool {
        self.freed.fetch_max(segment.generation, Ordering::SeqCst);
        !self.is_damaged(segment.generation)
    }

    pub(super) fn is_damaged(&self, generation: u64) -> bool {
        self.damaged.iter().any(|(damaged, _)| *damaged == generation)
    }
}
