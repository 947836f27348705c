//! Timeouts that tolerate a busy machine.
//!
//! They only distinguish "late" from "never". Their clock slows down while tasks of the machine
//! wait for a processor, which Linux reports. It never stops, so a hang is still detected.

use std::fmt::Display;
use std::sync::Once;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use raftline::BoxError;

/// On a machine that is always busy, a timeout lasts this many times as long.
pub const MAX_STRETCH: u32 = 10;
const TICK: Duration = Duration::from_millis(100);
/// The most that one tick counts. A longer gap means that the whole machine stalled.
const MAX_STEP: Duration = Duration::from_secs(1);

/// A timeout that discounts the time in which the machine was short of processors.
#[derive(Debug)]
pub struct Deadline {
    limit: Duration,
    started: Duration,
}

impl Deadline {
    /// Starts the timeout.
    pub fn new(limit: Duration) -> Self {
        Self { limit, started: now() }
    }

    /// Whether the timeout has expired.
    pub fn is_over(&self) -> bool {
        now().saturating_sub(self.started) > self.limit
    }

    /// Fails with this message if the timeout has expired.
    pub fn check(&self, message: impl Display) -> Result<(), BoxError> {
        if self.is_over() { Err(message.to_string().into()) } else { Ok(()) }
    }

    /// Awaits a future, or fails when the timeout has expired.
    pub async fn wait<T>(&self, future: impl Future<Output = T>) -> Result<T, BoxError> {
        let mut future = std::pin::pin!(future);
        loop {
            match tokio::time::timeout(TICK, &mut future).await {
                Ok(done) => return Ok(done),
                Err(_) => self.check(format_args!("no answer within {:?}", self.limit))?,
            }
        }
    }
}

/// The clock of all deadlines. A thread advances it, so that a deadline costs no system call.
fn now() -> Duration {
    static MICROS: AtomicU64 = AtomicU64::new(0);
    static STARTED: Once = Once::new();
    let advance = || {
        let mut last = (Instant::now(), starved());
        loop {
            std::thread::sleep(TICK);
            let (began, before) = std::mem::replace(&mut last, (Instant::now(), starved()));
            let passed = (last.0 - began).min(MAX_STEP);
            let lost = last.1.zip(before).map(|(after, before)| after.saturating_sub(before));
            let step = passed.saturating_sub(lost.unwrap_or_default()).max(passed / MAX_STRETCH);
            MICROS.fetch_add(step.as_micros() as u64, Ordering::Relaxed);
        }
    };
    STARTED.call_once(|| drop(std::thread::spawn(advance)));
    Duration::from_micros(MICROS.load(Ordering::Relaxed))
}

/// For how long some task has waited for a processor since boot. None if the OS does not report it.
fn starved() -> Option<Duration> {
    let pressure = std::fs::read_to_string("/proc/pressure/cpu").ok()?;
    let (_, total) = pressure.lines().next()?.split_once("total=")?;
    total.parse().ok().map(Duration::from_micros)
}
