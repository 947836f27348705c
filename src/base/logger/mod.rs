//! Wraps the user's logger, so that it can neither panic nor be flooded, and no value forges a line.
//!
//! raft-rs logs every vote at info level and every message at trace level. Only its warnings and
//! errors are passed on, so a healthy cluster logs only roles, membership and snapshots.

mod escape;
mod rate;
pub(crate) mod to_tracing;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, PoisonError};

use litemap::LiteMap;
use slog::{Drain, Level, Logger, Never, OwnedKVList, Record, o};

pub(crate) use rate::Throttle;

/// Lines per period that one call site may log. Further ones are counted and dropped.
const LINES_PER_SITE: u64 = 30;

/// A warning of raft-rs that is passed on as information, because the last node logs it when a whole
/// cluster is stopped.
const STEPPED_DOWN: &str = "stepped down to follower since quorum is not active";

/// The tag of a line that is never throttled.
pub(crate) const ALWAYS: &str = "always";

/// Wraps a logger to throttle it and to catch its panics, so that a panic only loses that line.
/// With `Drain::fuse`, which slog recommends, a full disk would otherwise panic in the event loop.
/// Wrap a logger once, where it enters the crate.
pub(crate) fn harmless(logger: Logger) -> Logger {
    Logger::root(Harmless { logger, sites: Mutex::default() }, o!())
}

struct Harmless {
    logger: Logger,
    /// One throttle per call site (source file and line).
    sites: Mutex<LiteMap<(&'static str, u32), Throttle<LINES_PER_SITE>>>,
}

impl Drain for Harmless {
    type Ok = ();
    type Err = Never;

    fn log(&self, record: &Record<'_>, values: &OwnedKVList) -> Result<(), Never> {
        let mut sites = self.sites.lock().unwrap_or_else(PoisonError::into_inner);
        let admitted = sites.entry((record.file(), record.line())).or_default().admit();
        drop(sites);

        let write = || match admitted {
            _ if record.tag() == ALWAYS => escape::log(&self.logger, record, values),
            None => {}
            Some(0) => escape::log(&self.logger, record, values),
            Some(count) => {
                escape::log(&self.logger.new(o!("left_out_before" => count)), record, values);
            }
        };
        // The line is lost: a failure of the log cannot be logged.
        let _ = catch_unwind(AssertUnwindSafe(write));
        Ok(())
    }

    fn is_enabled(&self, level: Level) -> bool {
        catch_unwind(AssertUnwindSafe(|| Drain::is_enabled(&self.logger, level))).unwrap_or(false)
    }
}

/// The logger for one of many groups. What is news for a node with one group, such as an election,
/// becomes a line of the level debug.
#[cfg(feature = "groups")]
pub(crate) fn for_group(logger: &Logger, group: String) -> Logger {
    Logger::root(Routine(logger.new(o!("group" => group))), o!())
}

/// Lowers the lines of the level info to debug.
#[cfg(feature = "groups")]
struct Routine(Logger);

#[cfg(feature = "groups")]
impl Drain for Routine {
    type Ok = ();
    type Err = Never;

    fn log(&self, record: &Record<'_>, _: &OwnedKVList) -> Result<(), Never> {
        let level = if record.level() == Level::Info { Level::Debug } else { record.level() };
        let site = slog::RecordStatic { location: record.location(), tag: record.tag(), level };
        Logger::log(&self.0, &Record::new(&site, record.msg(), record.kv()));
        Ok(())
    }
}

/// The logger for raft-rs. It passes on only warnings and errors.
pub(crate) fn for_engine(logger: &Logger) -> Logger {
    Logger::root(Quieter(logger.clone()), o!())
}

/// Drops the lines below the level warning.
#[derive(Debug)]
struct Quieter(Logger);

impl Drain for Quieter {
    type Ok = ();
    type Err = Never;

    fn log(&self, record: &Record<'_>, _: &OwnedKVList) -> Result<(), Never> {
        if record.level().is_at_least(Level::Warning) {
            let is_routine = record.msg().as_str() == Some(STEPPED_DOWN);
            let level = if is_routine { Level::Info } else { record.level() };
            let site = slog::RecordStatic { location: record.location(), tag: record.tag(), level };
            // Omits the raft id that raft-rs attaches: a reader would mistake it for a node id.
            Logger::log(&self.0, &Record::new(&site, record.msg(), record.kv()));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    static LINES: AtomicUsize = AtomicUsize::new(0);

    /// Fails at every second line.
    struct Flaky;

    impl Drain for Flaky {
        type Ok = ();
        type Err = std::io::Error;

        fn log(&self, _: &Record<'_>, _: &OwnedKVList) -> std::io::Result<()> {
            match LINES.fetch_add(1, Ordering::Relaxed) % 2 {
                0 => Ok(()),
                _ => Err(std::io::Error::other("the disk is full")),
            }
        }
    }

    #[test]
    fn a_drain_that_fails_costs_lines_only() {
        let logger = harmless(Logger::root(Flaky.fuse(), o!("node" => 1)));
        for _ in 0..4 {
            slog::info!(logger, "a line");
        }
        assert_eq!(LINES.load(Ordering::Relaxed), 4, "it is tried again");
        for _ in 0..100 {
            slog::info!(logger, "a flood from another call site");
        }
        assert_eq!(LINES.load(Ordering::Relaxed), 4 + LINES_PER_SITE as usize);
    }
}
