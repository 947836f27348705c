//! Writes lines on a thread, so that a blocked output blocks no caller.
//!
//! While the output keeps up, a caller waits until its line is written, so the line survives an
//! abort or a `process::exit`. slog-async would lose that line, and waits for a blocked output when
//! dropped.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::base::lock::lock;

/// How long a caller waits for its line. It is far below an election timeout.
const LINE_TIMEOUT: Duration = Duration::from_millis(20);
/// Beyond this many lines the oldest are dropped, because the newest explain an exit.
const MAX_LINES: usize = 8192;

#[derive(Clone, Default)]
pub(super) struct Queue {
    state: Arc<Mutex<State>>,
    /// Signals the thread that a line was queued, and the callers that all lines are written.
    changed: Arc<Condvar>,
}

#[derive(Default)]
struct State {
    lines: VecDeque<Vec<u8>>,
    /// How many lines were dropped, and not yet reported in a warning.
    dropped: u64,
    /// A line is queued or being written.
    is_busy: bool,
    /// The longest wait that has timed out since the output last caught up. Callers skip a wait
    /// that is no longer than this, so a blocked output does not delay every line.
    failed_wait: Duration,
}

impl Queue {
    /// Starts the thread, which runs as long as the process.
    pub(super) fn start(mut output: impl Write + Send + 'static) -> io::Result<Self> {
        let queue = Self::default();
        let source = queue.clone();
        std::thread::Builder::new().name("raftline-stderr".to_owned()).spawn(move || {
            loop {
                // A failure of the log cannot be logged.
                let _ = output.write_all(&source.next_line());
            }
        })?;
        Ok(queue)
    }

    /// Queues a line, and waits up to `LINE_TIMEOUT` until the queue is written.
    pub(super) fn push(&self, line: &[u8]) {
        let mut state = lock(&self.state);
        if state.lines.len() == MAX_LINES {
            state.lines.pop_front();
            state.dropped += 1;
        }
        state.lines.push_back(line.to_vec());
        state.is_busy = true;
        self.changed.notify_all();
        self.wait(state, LINE_TIMEOUT);
    }

    /// Waits until all lines are written, for `timeout` at most.
    pub(super) fn drain(&self, timeout: Duration) {
        self.wait(lock(&self.state), timeout);
    }

    fn wait(&self, state: MutexGuard<'_, State>, timeout: Duration) {
        if timeout <= state.failed_wait {
            return;
        }
        let waited = self.changed.wait_timeout_while(state, timeout, |state| state.is_busy);
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        if state.is_busy {
            state.failed_wait = state.failed_wait.max(timeout);
        }
    }

    /// Blocks until there is a line to write. The thread calls this after each write, so an empty
    /// queue means that the output has caught up.
    fn next_line(&self) -> Vec<u8> {
        let mut state = lock(&self.state);
        loop {
            if state.dropped > 0 {
                let count = std::mem::take(&mut state.dropped);
                let mut line = Vec::new();
                let _ = super::write_now(&mut line);
                let _ = writeln!(line, " WARN standard error was blocked, lost_lines: {count}");
                return line;
            }
            if let Some(line) = state.lines.pop_front() {
                return line;
            }

            // This clears `is_busy`, which releases the waiting callers, and `failed_wait`.
            *state = State::default();
            self.changed.notify_all();
            state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }
}

/// Each write is one line.
impl Write for Queue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.push(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    /// It blocks while the test holds the lock.
    struct Output(Arc<Mutex<Vec<u8>>>);

    impl Write for Output {
        fn write(&mut self, line: &[u8]) -> io::Result<usize> {
            lock(&self.0).write(line)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_blocked_output_blocks_no_caller_and_later_gets_the_last_lines() {
        let written = Arc::new(Mutex::new(Vec::new()));
        let queue = Queue::start(Output(written.clone())).unwrap();
        let blocked = lock(&written);
        let count = 10 * MAX_LINES;
        (1..=count).for_each(|n| queue.push(format!("{n}\n").as_bytes()));
        queue.drain(2 * LINE_TIMEOUT);
        drop(blocked);

        queue.drain(Duration::from_secs(600));
        let text = String::from_utf8(lock(&written).clone()).unwrap();
        assert!(text.ends_with(&format!("\n{count}\n")));
        assert!(text.lines().count() <= MAX_LINES + 2);
        let lost = |line: &str| line.split_once("lost_lines: ")?.1.parse::<usize>().ok();
        assert_eq!(text.lines().map(|line| lost(line).unwrap_or(1)).sum::<usize>(), count);
    }
}
