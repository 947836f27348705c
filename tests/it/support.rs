//! Stores, configuration and helpers shared by the integration tests.

use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raftline::{Config, Error, Mailbox, Result, Status, Store, async_trait};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

/// A Store that appends every command to a list. An empty query returns the length, and a decimal
/// number returns the command at that position.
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
        Ok(bincode::serialize(&self.commands)?)
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        self.commands = bincode::deserialize(snapshot)?;
        Ok(())
    }
}

/// Its `apply` waits for a permit, and gives it back.
#[derive(Clone, Debug)]
pub(crate) struct Gated(pub(crate) Arc<Semaphore>);

#[async_trait]
impl Store for Gated {
    async fn apply(&mut self, _message: &[u8]) -> Result<Vec<u8>> {
        let _permit = self.0.acquire().await;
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

/// A node that runs in a task.
pub(crate) struct Running {
    pub(crate) mailbox: Mailbox,
    pub(crate) task: JoinHandle<Result<()>>,
}

impl Running {
    pub(crate) async fn stop(self) {
        self.mailbox.shutdown().await.unwrap();
        self.task.await.unwrap().unwrap();
    }

    pub(crate) async fn crash(self) {
        self.task.abort();
        let _ = self.task.await;
        self.mailbox.shutdown().await.unwrap();
    }

    /// Waits until there are `n` voters and a leader.
    pub(crate) async fn voters(&self, n: usize) -> Status {
        let voters = |s: &Status| s.members.iter().filter(|m| m.voter).count() == n;
        self.mailbox.wait_for(|s| voters(s) && s.leader_id != 0).await.unwrap()
    }

    /// Like [`Self::voters`], but returns the cluster id.
    pub(crate) async fn cluster(&self, n: usize) -> String {
        self.voters(n).await.cluster_id
    }

    /// How many commands its [`Journal`] holds.
    pub(crate) async fn count(&self) -> u64 {
        number(&self.mailbox.query(Vec::new()).await.unwrap())
    }

    /// Waits for the node to fail, and returns its error message.
    pub(crate) async fn error(self) -> String {
        let ended = tokio::time::timeout(Duration::from_secs(60), self.task).await;
        ended.expect("it goes on").unwrap().unwrap_err().to_string()
    }

    /// Waits until the node's health message contains `text`.
    pub(crate) async fn says(&self, text: &str) {
        let said = self.mailbox.wait_for(|s| s.health.contains(text)).await;
        said.unwrap_or_else(|e| panic!("{e}: {:?}", self.mailbox.watch().borrow().health));
    }
}

/// Retries a membership change that is refused because it would lose the quorum. On a busy machine,
/// a healthy member can briefly seem unreachable.
pub(crate) async fn insist<F: Future<Output = Result<()>>>(ask: impl Fn() -> F) {
    let asked = async {
        loop {
            match ask().await {
                Err(Error::Membership(reason)) if reason.contains("would lose the quorum") => {
                    tokio::task::yield_now().await;
                }
                end => return end,
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(20), asked).await.expect("refused").unwrap();
}

/// A configuration with short ticks and a long request timeout. If `RAFTLINE_SHARED_RUNTIME` is
/// set, the nodes run in the runtime of the test.
pub(crate) fn config() -> Config {
    #[cfg(unix)]
    allow_open_files();
    // A sync takes about 20 ms on macOS, and the timers of Windows have steps of about 16 ms.
    let heartbeat = Duration::from_millis(if cfg!(target_os = "linux") { 10 } else { 50 });
    Config {
        own_thread: std::env::var_os("RAFTLINE_SHARED_RUNTIME").is_none(),
        heartbeat,
        request_timeout: Duration::from_secs(20),
        ..Config::default()
    }
}

/// Raises the open file limit. Both ends of hundreds of connections are in this process, and the
/// default on macOS is 256.
#[cfg(unix)]
fn allow_open_files() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let enough = Some(4096.min(maximum.unwrap_or(4096)));
    if current.is_some_and(|current| Some(current) < enough) {
        setrlimit(Resource::Nofile, Rlimit { current: enough, maximum }).unwrap();
    }
}

pub(crate) fn logger() -> slog::Logger {
    if std::env::var_os("RAFTLINE_LOG").is_none() {
        return slog::Logger::root(slog::Discard, slog::o!());
    }
    use slog::Drain;
    let decorator = slog_term::PlainSyncDecorator::new(slog_term::TestStdoutWriter);
    slog::Logger::root(slog_term::FullFormat::new(decorator).build().fuse(), slog::o!())
}

/// Proposals that survive leader changes.
pub(crate) trait Put {
    /// Proposes a command and returns the Store's answer. Retries errors that guarantee that it was
    /// not applied, because on a busy machine the leader may change at any time.
    async fn put(&self, command: impl Into<Vec<u8>>) -> Vec<u8>;
}

impl Put for Mailbox {
    async fn put(&self, command: impl Into<Vec<u8>>) -> Vec<u8> {
        let command: Vec<u8> = command.into();
        loop {
            match self.propose(command.clone()).await {
                Err(e) if e.is_retryable() => {}
                answer => return answer.unwrap(),
            }
        }
    }
}

/// A log drain that records every message.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lines {
    seen: Arc<Mutex<Vec<(slog::Level, String)>>>,
}

impl Lines {
    pub(crate) fn has(&self, level: slog::Level, text: &str) -> bool {
        self.seen.lock().unwrap().iter().any(|(l, line)| *l == level && line.contains(text))
    }
}

impl slog::Drain for Lines {
    type Ok = ();
    type Err = slog::Never;

    fn log(&self, record: &slog::Record<'_>, _: &slog::OwnedKVList) -> Result<(), slog::Never> {
        self.seen.lock().unwrap().push((record.level(), record.msg().to_string()));
        Ok(())
    }
}

/// The number in an answer of [`Journal`].
pub(crate) fn number(answer: &[u8]) -> u64 {
    u64::from_le_bytes(answer.try_into().unwrap())
}
