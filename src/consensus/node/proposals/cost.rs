//! Estimates how long the local Store takes for a number of commands (R69).
//!
//! A batch costs a fixed time, such as a sync, and a time for each command. The two must be told
//! apart: smaller batches do not relieve a Store whose time goes into syncs, they overload it.
//! So the estimate is a straight line through the sizes and times of the recent batches.
//!
//! If 10 commands take 6 ms and 50 take 10 ms, a command costs 0.1 ms, and a batch 5 ms on top.
//! `pacing` and `shedding` use the result. All times are in seconds.

use super::factors::{
    DECAY, FIRST_GUESS, LEAST_COMMAND_PART, LEAST_SPREAD, SMALL_BATCH, TRIAL_GROWTH,
};
use crate::consensus::node::event::Work;

#[derive(Debug)]
pub(in crate::consensus::node) struct Cost {
    /// The fixed time of a batch.
    pub(super) per_batch: f64,
    /// What each command adds to it, as far as the batches have shown. It may be 0.
    pub(super) proven_per_command: f64,
    /// The same, raised to [`LEAST_COMMAND_PART`]. It is never 0.
    pub(super) per_command: f64,
    /// The size that a batch must be allowed to have, whatever it seems to cost.
    pub(super) trial_size: f64,
    sums: Sums,
}

/// The weighted sums of a least-squares fit.
#[derive(Debug, Default)]
struct Sums {
    weight: f64,
    size: f64,
    time: f64,
    size_by_size: f64,
    size_by_time: f64,
}

impl Default for Cost {
    fn default() -> Self {
        Self {
            per_batch: 0.,
            proven_per_command: 0.,
            per_command: FIRST_GUESS,
            trial_size: 0.,
            sums: Sums::default(),
        }
    }
}

impl Cost {
    pub(super) fn record(&mut self, batch: Work) {
        let size = batch.commands as f64;
        // A clock may be too coarse for a short batch.
        let time = batch.took.as_secs_f64().max(1e-9);
        if self.sums.weight == 0. {
            self.per_batch = time;
        }

        let sums = &mut self.sums;
        sums.weight = sums.weight * DECAY + 1.;
        sums.size = sums.size * DECAY + size;
        sums.time = sums.time * DECAY + time;
        sums.size_by_size = sums.size_by_size * DECAY + size * size;
        sums.size_by_time = sums.size_by_time * DECAY + size * time;

        let mean_size = sums.size / sums.weight;
        let mean_time = sums.time / sums.weight;
        let variance = sums.size_by_size / sums.weight - mean_size * mean_size;
        // Through batches of similar sizes, noise would decide the slope. The fixed time then stays.
        let sizes_differ = variance > (mean_size * LEAST_SPREAD).powi(2);
        if sizes_differ {
            let slope = (sums.size_by_time / sums.weight - mean_size * mean_time) / variance;
            self.per_batch = mean_time - slope * mean_size;
        }
        self.per_batch = self.per_batch.clamp(0., mean_time);
        self.proven_per_command = (mean_time - self.per_batch) / mean_size;
        self.per_command = self.proven_per_command.max(mean_time * LEAST_COMMAND_PART / mean_size);

        // If a sync becomes slow while all batches are small, it looks like costly commands. The
        // batches would then stay small for ever.
        let is_stuck = !sizes_differ && mean_size < SMALL_BATCH;
        self.trial_size = if is_stuck { TRIAL_GROWTH * mean_size + 1. } else { 0. };
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn record(cost: &mut Cost, sizes: &[usize], per_batch: f64, per_command: f64) {
        for &commands in sizes {
            let took = Duration::from_secs_f64(per_batch + per_command * commands as f64);
            cost.record(Work { commands, took });
        }
    }

    fn is_near(found: f64, expected: f64) -> bool {
        (found - expected).abs() < expected / 100.
    }

    #[test]
    fn r69_the_time_of_a_batch_is_told_from_that_of_its_commands() {
        let mut cost = Cost::default();
        record(&mut cost, &[1, 3, 10, 40], 0.05, 0.008);
        record(&mut cost, &[40; 100], 0.05, 0.008);
        assert!(is_near(cost.per_batch, 0.05) && is_near(cost.per_command, 0.008), "{cost:?}");
    }

    #[test]
    fn r69_a_sync_that_becomes_slow_is_not_put_down_to_the_commands() {
        let mut cost = Cost::default();
        record(&mut cost, &[2; 10], 0.002, 0.);
        record(&mut cost, &[2, 400, 400], 0.4, 0.);
        assert!(cost.per_batch > 0.05 && cost.per_command < 0.001, "{cost:?}");
    }

    #[test]
    fn r69_one_long_command_is_soon_forgotten() {
        let mut cost = Cost::default();
        record(&mut cost, &[1], 0., 3.5);
        record(&mut cost, &[100, 1000], 0., 10e-6);
        assert!(cost.per_command < 0.002, "{cost:?}");
    }
}
