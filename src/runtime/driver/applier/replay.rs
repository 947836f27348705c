//! Makes the progress of the replay after a start visible, in the status and in the log.
//!
//! The applied index moves only between batches, so a replay is divided into about [`STEPS`] of them.

use std::time::Duration;

use slog::{Logger, info};
use tokio::time::Instant;

use crate::consensus::node::effect::Committed;
use crate::consensus::node::envelope::keyed_commands;
use crate::types::Index;

const STEPS: u64 = 100;
/// A step has at least this many commands, because each batch costs a database a commit.
const MIN_STEP: usize = 64;
const LOG_EVERY: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct Replay {
    /// The replay has the entries above `floor`, up to `last`.
    floor: Index,
    last: Index,
    /// When the last line was logged, or the first batch began.
    logged: Option<Instant>,
}

impl Replay {
    pub(super) fn new(floor: Index, last: Index) -> Self {
        Self { floor, last, logged: None }
    }

    pub(super) fn first(&self) -> Index {
        self.floor + 1
    }

    #[inline]
    pub(super) fn includes(&self, index: Index) -> bool {
        index <= self.last
    }

    /// Logs the progress if that is due, and returns how many of these entries may be in one batch.
    pub(super) fn begin_step(
        &mut self,
        entries: &[Committed],
        applied: Index,
        logger: &Logger,
    ) -> usize {
        let total = self.last.saturating_sub(self.floor);
        let logged = self.logged.get_or_insert_with(Instant::now);
        if logged.elapsed() >= LOG_EVERY {
            *logged = Instant::now();
            let percent = applied.saturating_sub(self.floor).saturating_mul(100) / total.max(1);
            info!(logger, "replaying the log";
                "applied" => applied, "last" => self.last, "percent" => percent);
        }

        // A step takes its share of the replay, but enough entries to hold `MIN_STEP` commands.
        let mut commands = 0;
        let enough = entries.iter().position(|entry| {
            commands += keyed_commands(&entry.data).take(MIN_STEP).count();
            commands >= MIN_STEP
        });
        let share = usize::try_from(total / STEPS).unwrap_or(usize::MAX);
        enough.map_or(entries.len(), |at| share.max(at + 1))
    }
}
