//! Stores, configuration and helpers shared by the integration tests.

mod asserts;
mod hooks;
mod nodes;
mod real_restart;
mod simulation;

use std::fmt::Debug;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raftline::{Config, Durability, Error, Result, ServeOptions, Store, async_trait};
use tokio::sync::{Notify, Semaphore};

pub(crate) use ::support::{harness, sized};
pub(crate) use asserts::{assert_contains, assert_err, assert_fails};
pub(crate) use hooks::{Hooks, hooked};
pub(crate) use nodes::*;
pub(crate) use real_restart::across_a_real_restart;
pub(crate) use simulation::simulate_database;

/// A Store that appends every command to a list. An empty query returns the length, and a decimal
/// number returns the command at that position. It rejects the command `reject` when it applies it,
/// and `invalid` before it is proposed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Journal {
    pub(crate) commands: Vec<Vec<u8>>,
}

#[async_trait]
impl Store for Journal {
    async fn apply(&mut self, message: &[u8]) -> Result<Vec<u8>> {
        if message == b"reject" {
            return Err("rejected as asked".into());
        }
        self.commands.push(message.to_vec());
        Ok((self.commands.len() as u64).to_le_bytes().to_vec())
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        if query.is_empty() {
            return Ok((self.commands.len() as u64).to_le_bytes().to_vec());
        }
        let at = std::str::from_utf8(query).unwrap_or("").parse::<usize>();
        let at = at.map_err(|e| e.to_string())?;
        Ok(self.commands.get(at).cloned().unwrap_or_default())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        // What bincode writes. It would go byte by byte, which is slow without optimisation.
        let mut snapshot = bincode::serialize(&self.commands.len())?;
        for command in &self.commands {
            bincode::serialize_into(&mut snapshot, &command.len())?;
            snapshot.extend_from_slice(command);
        }
        Ok(snapshot)
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        let commands: Vec<&[u8]> = bincode::deserialize(snapshot)?;
        self.commands = commands.into_iter().map(Vec::from).collect();
        Ok(())
    }

    fn check(message: &[u8]) -> Result<()> {
        if message == b"invalid" { Err(Error::rejected("invalid as asked")) } else { Ok(()) }
    }
}

/// A Store without state that fails, panics or waits for a permit, depending on the command. It
/// gives the permit back. `block` waits without releasing its thread.
#[derive(Clone, Debug)]
pub(crate) struct Faulty(pub(crate) Arc<Semaphore>);

#[async_trait]
impl Store for Faulty {
    async fn apply(&mut self, message: &[u8]) -> Result<Vec<u8>> {
        let permit = tokio::task::unconstrained(self.0.acquire());
        match message {
            b"fail" => return Err(Error::fatal("the disk of the store is full")),
            b"panic" => panic!("a poison command"),
            b"hang" => drop(permit.await),
            b"block" => drop(futures::executor::block_on(permit)),
            _ => {}
        }
        Ok(Vec::new())
    }

    async fn query(&self, _query: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn restore(&mut self, _snapshot: &[u8]) -> Result<()> {
        Ok(())
    }
}

/// The deadline of a call that is expected to succeed. Only a hang reaches it, even on a machine
/// that is starved of processor time.
pub(crate) const DEADLINE: Duration = Duration::from_secs(120);

/// Panics if `future` hangs. The limit is above [`DEADLINE`], so that a call reports its own error.
pub(crate) async fn within_limit<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(2 * DEADLINE, future).await.expect("no result in time")
}

/// Polls for what no event announces.
pub(crate) async fn eventually(holds: impl Fn() -> bool) {
    let mut polls = tokio::time::interval(Duration::from_millis(10));
    within_limit(async {
        while !holds() {
            polls.tick().await;
        }
    })
    .await;
}

/// Lets time pass between two polls of a condition. A loop that only yields would stop a simulated
/// clock.
pub(crate) async fn pause() {
    tokio::time::sleep(Duration::from_millis(1)).await;
}

/// Asserts that a call runs into its deadline, with an error whose message contains `part`, and
/// returns that error. A starved node may not get that far in time, so after any other error the
/// call is repeated with twice the timeout.
pub(crate) async fn assert_times_out<T: Debug>(
    mut timeout: Duration,
    call: impl AsyncFn(Duration) -> Result<T>,
    part: &str,
) -> Error {
    loop {
        let error = call(timeout).await.unwrap_err();
        if error.to_string().contains(part) {
            return error;
        }
        timeout *= 2;
        assert!(timeout <= DEADLINE, "{part:?} is not in: {error}");
    }
}

/// Retries a membership change that is refused because it would lose the quorum. On a busy machine,
/// a healthy member can briefly seem unreachable.
pub(crate) async fn insist<F: Future<Output = Result<()>>>(ask: impl Fn() -> F) {
    let asked = async {
        loop {
            match ask().await {
                Err(Error::Membership(reason)) if reason.contains("would lose the quorum") => {
                    pause().await;
                }
                end => return end,
            }
        }
    };
    within_limit(asked).await.unwrap();
}

/// Polls a condition, because nothing announces its change.
pub(crate) async fn until(mut holds: impl FnMut() -> bool) {
    let mut polls = tokio::time::interval(Duration::from_millis(50));
    within_limit(async {
        while !holds() {
            polls.tick().await;
        }
    })
    .await;
}

/// A configuration with short ticks and a long request timeout. If `RAFTLINE_SHARED_RUNTIME` is
/// set, the nodes run in the runtime of the test.
pub(crate) fn config() -> Config {
    // A sync takes about 20 ms on macOS, and the timers of Windows have steps of about 16 ms.
    // Shorter ticks cost CPU time while a test waits.
    let millis = if cfg!(target_os = "linux") { sized(20, 10) } else { 50 };
    let heartbeat = Duration::from_millis(millis);
    Config {
        own_thread: std::env::var_os("RAFTLINE_SHARED_RUNTIME").is_none(),
        heartbeat,
        request_timeout: DEADLINE,
        ..Config::default()
    }
}

/// Raises the election timeout to at least a second, for a test that relies on which node leads or
/// which members are heard. On a busy machine, a thread can miss the ten ticks of [`config`].
pub(crate) fn steady(config: Config) -> Config {
    let ticks = Duration::from_secs(1).div_duration_f64(config.heartbeat).ceil() as usize;
    Config { election_tick: config.election_tick.max(ticks), ..config }
}

pub(crate) fn on_disk(dir: impl AsRef<Path>) -> Config {
    Config { data_dir: Some(dir.as_ref().to_owned()), ..config() }
}

/// Lets clients make every call.
pub(crate) fn trusting() -> ServeOptions {
    ServeOptions::default().authorize(|_| async { Ok(()) })
}

pub(crate) fn volatile() -> Config {
    Config { durability: Durability::Volatile, ..config() }
}

pub(crate) fn logger() -> slog::Logger {
    if std::env::var_os("RAFTLINE_LOG").is_none() {
        return slog::Logger::root(slog::Discard, slog::o!());
    }
    use slog::Drain;
    let decorator = slog_term::PlainSyncDecorator::new(slog_term::TestStdoutWriter);
    slog::Logger::root(slog_term::FullFormat::new(decorator).build().fuse(), slog::o!())
}

/// A log drain that records every message.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lines {
    seen: Arc<Mutex<Vec<(slog::Level, String)>>>,
    logged: Arc<Notify>,
}

impl Lines {
    pub(crate) fn logger(&self) -> slog::Logger {
        slog::Logger::root(self.clone(), slog::o!())
    }

    /// Waits for a line. Only one task may wait at a time.
    pub(crate) async fn until(&self, level: slog::Level, text: &str) {
        self.until_count(level, text, 1).await;
    }

    pub(crate) async fn until_count(&self, level: slog::Level, text: &str, count: usize) {
        let logged = async {
            while self.count(level, text) < count {
                self.logged.notified().await;
            }
        };
        within_limit(logged).await;
    }

    pub(crate) fn has(&self, level: slog::Level, text: &str) -> bool {
        self.count(level, text) > 0
    }

    pub(crate) fn count(&self, level: slog::Level, text: &str) -> usize {
        let seen = self.seen.lock().unwrap();
        seen.iter().filter(|(l, line)| *l == level && line.contains(text)).count()
    }
}

impl slog::Drain for Lines {
    type Ok = ();
    type Err = slog::Never;

    fn log(&self, record: &slog::Record<'_>, _: &slog::OwnedKVList) -> Result<(), slog::Never> {
        self.seen.lock().unwrap().push((record.level(), record.msg().to_string()));
        self.logged.notify_one();
        Ok(())
    }
}

/// The number in an answer of [`Journal`].
pub(crate) fn number(answer: &[u8]) -> u64 {
    u64::from_le_bytes(answer.try_into().unwrap())
}
