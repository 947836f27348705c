//! Everything that happened in a run, as lines of text. Nothing is written unless a trace is
//! wanted.

use std::fmt::Write;
use std::sync::{Arc, Mutex};

use slog::{Drain, Logger};
use tokio::time::Instant;

use super::schedule::Time;
use crate::base::lock::lock;
use crate::types::NodeId;

/// The most bytes of a trace. The end of a run is the part that a failure is about.
const MAX_BYTES: usize = 64 << 20;

/// The trace of a run. Clones share their lines.
#[derive(Clone, Debug, Default)]
pub(super) struct Trace {
    lines: Option<Arc<Mutex<String>>>,
    now: Arc<Mutex<Time>>,
    /// When the run began, if it follows the clock of a runtime.
    began: Option<Instant>,
}

impl Trace {
    pub(super) fn recording() -> Self {
        Self { lines: Some(Arc::default()), ..Self::default() }
    }

    /// Takes the time from the clock of the current runtime.
    #[cfg(all(feature = "internal", not(test)))]
    pub(super) fn since(self, began: Instant) -> Self {
        Self { began: Some(began), ..self }
    }

    pub(super) fn line(&self, now: Time, text: impl FnOnce() -> String) {
        *lock(&self.now) = now;
        let Some(lines) = &self.lines else { return };
        let mut lines = lock(lines);
        if lines.len() < MAX_BYTES {
            // NB: writing to a string cannot fail.
            let _ = writeln!(lines, "{:>12.6} {}", now as f64 / 1e6, text());
        }
    }

    /// The time of the runtime, or else of the last line.
    pub(super) fn now(&self) -> Time {
        self.began.map_or(*lock(&self.now), |began| began.elapsed().as_micros() as Time)
    }

    pub(super) fn text(&self) -> String {
        let lines = self.lines.as_ref();
        lines.map_or_else(String::new, |l| lock(l).clone())
    }

    /// A logger that adds a node's own log lines to the trace.
    pub(super) fn logger(&self, id: NodeId) -> Logger {
        match &self.lines {
            Some(_) => {
                let drain = Lines { trace: self.clone(), id };
                Logger::root(Mutex::new(drain).fuse(), slog::o!())
            }
            None => Logger::root(slog::Discard, slog::o!()),
        }
    }
}

#[derive(Debug)]
struct Lines {
    trace: Trace,
    id: NodeId,
}

/// The fields of a record, as `key=value`.
struct Fields(String);

impl slog::Serializer for Fields {
    fn emit_arguments(&mut self, key: slog::Key, value: &std::fmt::Arguments<'_>) -> slog::Result {
        write!(self.0, " {key}={value}").map_err(slog::Error::from)
    }
}

impl Drain for Lines {
    type Ok = ();
    type Err = slog::Error;

    fn log(&self, record: &slog::Record<'_>, _: &slog::OwnedKVList) -> Result<(), slog::Error> {
        if record.level() == slog::Level::Trace {
            return Ok(());
        }
        let mut fields = Fields(String::new());
        slog::KV::serialize(&record.kv(), record, &mut fields)?;
        let level = record.level().as_short_str();
        let now = self.trace.now();
        self.trace
            .line(now, || format!("  node {}: {level} {}{}", self.id, record.msg(), fields.0));
        Ok(())
    }
}
