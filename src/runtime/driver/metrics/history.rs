//! Keeps a few minutes of samples for the charts of the status page. It needs no exporter.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use serde::Serialize;

use crate::base::lock::lock;

/// How far the samples reach back.
const WINDOW: Duration = Duration::from_secs(300);
/// The minimum interval between two samples.
const STEP: Duration = Duration::from_millis(1900);

/// Recent samples, and the counters for the next one.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// Since the last sample: applied commands, committed batches, and the microseconds that these
    /// took.
    commands: AtomicU64,
    commits: AtomicU64,
    micros: AtomicU64,
    samples: Mutex<VecDeque<(Instant, Sample)>>,
}

/// The statistics of one interval.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Sample {
    seconds_ago: u64,
    writes_per_second: f32,
    /// The mean commit latency. None: this node has committed nothing as the leader.
    commit_ms: Option<f32>,
    /// The largest lag of any member, in entries. None: this node was not the leader.
    lag: Option<u64>,
}

impl History {
    pub(crate) fn applied(&self, commands: usize) {
        self.commands.fetch_add(commands as u64, Relaxed);
    }

    pub(super) fn committed(&self, took: Duration) {
        self.commits.fetch_add(1, Relaxed);
        self.micros.fetch_add(took.as_micros() as u64, Relaxed);
    }

    /// Takes a sample if one is due.
    pub(super) fn sample(&self, lag: Option<u64>) {
        let mut samples = lock(&self.samples);
        // The first sample gets a rate of 0, because its commands come from the log replay.
        let since = samples.back().map_or(Duration::MAX, |(at, _)| at.elapsed());
        if since < STEP {
            return;
        }

        let [commands, commits, micros] =
            [&self.commands, &self.commits, &self.micros].map(|sum| sum.swap(0, Relaxed) as f32);
        let commit_ms = (commits > 0.0).then(|| micros / commits / 1e3);
        // Rounded to one decimal place.
        let writes_per_second = (commands / since.as_secs_f32() * 10.0).round() / 10.0;
        let sample = Sample { seconds_ago: 0, writes_per_second, commit_ms, lag };

        samples.push_back((Instant::now(), sample));
        while samples.front().is_some_and(|(at, _)| at.elapsed() > WINDOW) {
            samples.pop_front();
        }
    }

    /// The recent samples, oldest first.
    pub(crate) fn samples(&self) -> Vec<Sample> {
        let aged = |(at, sample): &(Instant, Sample)| Sample {
            seconds_ago: at.elapsed().as_secs(),
            ..*sample
        };
        lock(&self.samples).iter().map(aged).collect()
    }
}
