//! A time limit for every call of a Store under test. If a call does not return, the test fails
//! with the name of that call, instead of waiting for ever.
//!
//! The work runs on its own thread, because a call that blocks its thread cannot be stopped. A hung
//! thread is leaked. The result does not depend on the speed of the machine: the limit is far above
//! the duration of any call, and restarts whenever a call ends. On Linux, the time in which the
//! thread waits for a processor does not count.

use crate::base::lock::lock;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use super::text::{shown_all_as, uses_message_pack};

/// How long a call may take, unless the environment sets another limit.
const DEFAULT_LIMIT: Duration = Duration::from_secs(60);
/// Polling interval of the watchdog. The limit is counted in polls, so a suspended machine or a
/// stopped process uses up only one.
const POLL: Duration = Duration::from_millis(250);
/// How many bytes of a call's commands are kept for the report.
const MOST_BYTES: usize = 4096;

/// The current Store call, shared between the worker thread and the watchdog.
#[derive(Clone, Debug, Default)]
pub(super) struct Calls(Arc<CallState>);

#[derive(Debug, Default)]
struct CallState {
    /// How many times a call has begun or ended. The number is odd while a call is running.
    transitions: AtomicU64,
    call: Mutex<Call>,
    /// The file with the scheduler's statistics of the worker thread, if the system has one.
    schedstat: OnceLock<PathBuf>,
}

#[derive(Debug, Default)]
struct Call {
    place: (u64, u64),
    name: &'static str,
    bytes: Vec<u8>,
    ends: Vec<usize>,
    more: usize,
    message_pack: bool,
}

/// A call that has not returned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Hang {
    /// The position in the test, such as (seed, step), that was passed to [`Calls::enter`].
    pub(super) place: (u64, u64),
    /// For example `query of "a" does not come back ..`.
    pub(super) text: String,
}

/// A guard that marks the call as running until it is dropped.
#[derive(Debug)]
pub(super) struct Under<'a>(&'a Calls);

impl Drop for Under<'_> {
    fn drop(&mut self) {
        self.0.0.transitions.fetch_add(1, Ordering::Release);
    }
}

impl Calls {
    /// Records the start of a call: its position in the test, its name, and its commands or query.
    pub(super) fn enter<'a>(
        &self,
        place: (u64, u64),
        name: &'static str,
        arguments: impl IntoIterator<Item = &'a [u8]>,
    ) -> Under<'_> {
        let mut call = self.lock();
        (call.place, call.name, call.more) = (place, name, 0);
        call.message_pack = uses_message_pack();
        call.bytes.clear();
        call.ends.clear();
        for argument in arguments {
            if call.bytes.len() >= MOST_BYTES {
                call.more += 1;
                continue;
            }
            call.bytes.extend_from_slice(argument);
            let end = call.bytes.len();
            call.ends.push(end);
        }
        drop(call);
        self.0.transitions.fetch_add(1, Ordering::Release);
        Under(self)
    }

    fn lock(&self) -> MutexGuard<'_, Call> {
        lock(&self.0.call)
    }

    fn hang(&self, limit: Duration) -> Hang {
        let call = self.lock();
        let begins = std::iter::once(&0).chain(&call.ends);
        let all = begins.zip(&call.ends).filter_map(|(from, to)| call.bytes.get(*from..*to));
        let mut text = call.name.to_owned();
        if !call.ends.is_empty() {
            text.push_str(" of ");
            text.push_str(&shown_all_as(call.message_pack, all));
        }
        if call.more > 0 {
            text.push_str(" and more");
        }
        let seconds = limit.as_secs_f64();
        text.push_str(&format!(
            " does not come back: waited for it for {seconds} s (RAFTLINE_PATIENCE sets the seconds)"
        ));
        Hang { place: call.place, text }
    }
}

/// Measures how long the current call has had to return.
#[derive(Debug, Default)]
struct Stall {
    transitions: u64,
    polled: Duration,
    starved_before: Duration,
}

impl Stall {
    /// Counts one poll, and returns the time of the current call. `starved` is the total time that
    /// the worker thread has waited for a processor.
    fn observe(&mut self, transitions: u64, poll: Duration, starved: Duration) -> Duration {
        if transitions == self.transitions && transitions % 2 == 1 {
            self.polled += poll;
        } else {
            *self = Self { transitions, polled: Duration::ZERO, starved_before: starved };
        }
        self.polled.saturating_sub(starved.saturating_sub(self.starved_before))
    }
}

/// How long a thread has been ready to run without getting a processor.
fn starved(schedstat: &Path) -> Option<Duration> {
    let text = std::fs::read_to_string(schedstat).ok()?;
    text.split(' ').nth(1)?.parse().ok().map(Duration::from_nanos)
}

/// How long calls may take: `RAFTLINE_PATIENCE` seconds. Set it to step through a Store in a
/// debugger, or to wait less for a Store that is known to hang.
#[expect(clippy::panic, reason = "a test that is told nonsense must say so")]
pub(super) fn patience() -> Duration {
    let Ok(text) = std::env::var("RAFTLINE_PATIENCE") else { return DEFAULT_LIMIT };
    match text.parse::<u64>() {
        Ok(seconds) if seconds > 0 => Duration::from_secs(seconds),
        Ok(_) | Err(_) => panic!("RAFTLINE_PATIENCE={text} is not a number of seconds"),
    }
}

/// Runs this work on a thread of its own.
///
/// # Errors
/// If a recorded call has not returned within this time.
pub(super) fn watched<T: Send + 'static>(
    limit: Duration,
    work: impl FnOnce(&Calls) -> T + Send + 'static,
) -> Result<T, Hang> {
    let calls = Calls::default();
    let theirs = calls.clone();
    let (done, ended) = channel();
    // The thread gets the name of the test, so that its output shows that name.
    let name = std::thread::current().name().unwrap_or("raftline-suite").to_owned();
    let thread = std::thread::Builder::new()
        .name(name)
        .spawn(move || {
            if let Ok(path) = std::fs::canonicalize("/proc/thread-self/schedstat") {
                theirs.0.schedstat.get_or_init(|| path);
            }
            // The send fails if the watchdog has already timed out.
            _ = done.send(work(&theirs));
        })
        .expect("a test process can have one thread more");
    let (poll, mut stall) = (POLL.min(limit), Stall::default());
    loop {
        match ended.recv_timeout(poll) {
            Ok(output) => {
                // Wait for the thread's destructors too, and propagate their panics.
                if let Err(panic) = thread.join() {
                    resume_unwind(panic);
                }
                return Ok(output);
            }
            Err(RecvTimeoutError::Disconnected) => match thread.join() {
                Err(panic) => resume_unwind(panic),
                Ok(()) => unreachable!("the work ended without a result"),
            },
            Err(RecvTimeoutError::Timeout) => {}
        }
        let transitions = calls.0.transitions.load(Ordering::Acquire);
        let starved = calls.0.schedstat.get().and_then(|path| starved(path));
        if stall.observe(transitions, poll, starved.unwrap_or_default()) >= limit {
            return Err(calls.hang(limit));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "real clock"]
    fn a_call_that_does_not_come_back_is_named() {
        let (end, hangs) = channel::<()>();
        let hang = watched(Duration::from_millis(50), move |calls| {
            drop(calls.enter((1, 1), "apply", [&b"fine"[..]]));
            let _under = calls.enter((7, 3), "apply_commands", [&b"a"[..], b"b"]);
            // Blocks until the test is over.
            _ = hangs.recv();
        });
        let hang = hang.expect_err("it hangs");
        drop(end);
        assert_eq!(hang.place, (7, 3));
        let begin = "apply_commands of \"a\", \"b\" does not come back";
        assert!(hang.text.starts_with(begin), "{}", hang.text);
    }

    #[test]
    fn time_without_a_processor_does_not_count() {
        let (mut stall, seconds) = (Stall::default(), Duration::from_secs);
        // The transitions, and the total time without a processor, at polls that are 10 s apart.
        let polls =
            [(1, 100), (1, 109), (1, 109), (1, 125), (2, 125), (2, 125), (3, 130), (3, 132)];
        let counted =
            polls.map(|(transitions, lost)| stall.observe(transitions, seconds(10), seconds(lost)));
        assert_eq!(counted, [0, 1, 11, 5, 0, 0, 0, 8].map(seconds));
    }

    #[test]
    fn work_that_makes_no_call_may_take_as_long_as_it_likes() {
        let (go, wait) = channel::<()>();
        let waits = std::thread::spawn(move || {
            watched(Duration::from_nanos(1), move |_| {
                _ = wait.recv();
                5
            })
        });
        drop(go);
        assert_eq!(waits.join().expect("no panic"), Ok(5));
    }

    #[test]
    fn a_panic_of_the_work_is_the_callers() {
        let ran = std::panic::catch_unwind(|| {
            watched(DEFAULT_LIMIT, |_| resume_unwind(Box::new("mine")))
        });
        let panic = ran.map(|_: Result<(), Hang>| ()).expect_err("a panic");
        assert_eq!(panic.downcast_ref::<&str>(), Some(&"mine"));
    }
}
