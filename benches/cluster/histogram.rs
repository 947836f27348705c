//! Latencies in a fixed amount of memory.

use std::sync::atomic::{AtomicU32, Ordering};

/// A latency histogram. Buckets are one microsecond wide up to a millisecond, then 1 % wide up to a
/// minute.
pub(crate) struct Histogram(Vec<AtomicU32>);

impl Default for Histogram {
    fn default() -> Self {
        Self((0..2200).map(|_| AtomicU32::new(0)).collect())
    }
}

impl Histogram {
    pub(crate) fn add(&self, us: u64) {
        let at = match us {
            0..1000 => us as usize,
            _ => 1000 + ((us as f64 / 1000.0).ln() / 1.01f64.ln()) as usize,
        };
        self.0[at.min(self.0.len() - 1)].fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn quantile(&self, q: f64) -> u32 {
        let counts: Vec<u64> = self.0.iter().map(|c| c.load(Ordering::Relaxed).into()).collect();
        let rank = (counts.iter().sum::<u64>() as f64 * q).ceil() as u64;
        let mut seen = 0;
        for (at, count) in counts.iter().enumerate() {
            seen += count;
            if seen >= rank.max(1) {
                return if at < 1000 {
                    at as u32
                } else {
                    (1000.0 * 1.01f64.powi(at as i32 - 999)) as u32
                };
            }
        }
        0
    }
}
