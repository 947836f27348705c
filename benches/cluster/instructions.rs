//! Counts the instructions of a lone write and a lone read with callgrind: one client, the log in
//! memory, and the nodes in the caller's runtime. The kernel's instructions are not counted.
//!
//! Three nodes share one thread, and talk over TCP. The client moves their clock, as far as its
//! calls take without valgrind. So neither valgrind nor a busy machine adds ticks or heartbeats, or
//! changes how many entries a follower applies at once.

use std::hint::black_box;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use bytes::Bytes;
use raftline::transport::PROTOCOL;
use raftline::{Config, Durability, Level, Mailbox, Raft, Result, Status, Store, async_trait};
use tokio::time::advance;

/// The calls of each kind that are counted. All of them fit between two ticks of the leader, which
/// would take the slow run for a clock skew, and report that in every heartbeat.
pub(crate) const CALLS: usize = 600;
const CALLS_PER_MILLISECOND: usize = 20;
const MILLISECOND: Duration = Duration::from_millis(1);
const VALUE: Bytes = Bytes::from_static(&[7; 128]);

/// Keeps nothing, so that the counts are the library's.
struct Forgetful;

#[async_trait]
impl Store for Forgetful {
    async fn apply(&mut self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn restore(&mut self, _: &[u8]) -> Result<()> {
        Ok(())
    }
}

/// Runs this subcommand, and returns the instructions of a call in each of its `N` measurements,
/// over all nodes. None if valgrind is not installed.
///
/// The profiles stay in `dir`, for `callgrind_annotate`: `SUBCOMMAND.2`, `SUBCOMMAND.4`, and so on.
pub(crate) fn count<const N: usize>(dir: &Path, subcommand: &str) -> Option<[u64; N]> {
    count_in(&std::env::current_exe().unwrap(), dir, subcommand)
}

/// Prints the instructions of lone calls as ratios to those of the program `other`.
pub(crate) fn compare(other: &Path) {
    let dir = crate::control::data_root();
    let theirs = count_in::<2>(other, &dir, "lone-calls").expect("valgrind is not installed");
    let ours = count::<2>(&dir, "lone-calls").unwrap();
    for (at, what) in ["write", "read"].into_iter().enumerate() {
        let ratio = ours[at] as f64 / theirs[at] as f64;
        println!("instructions of a lone {what}: {ratio:.3} ({} to {})", ours[at], theirs[at]);
    }
}

fn count_in<const N: usize>(program: &Path, dir: &Path, subcommand: &str) -> Option<[u64; N]> {
    let mut valgrind = Command::new("valgrind");
    valgrind.args(["--tool=callgrind", "--quiet", "--dump-before=*instructions::end_profile*"]);
    valgrind.arg(format!("--callgrind-out-file={}", dir.join(subcommand).display()));
    let profiles = std::array::from_fn(|n| dir.join(format!("{subcommand}.{}", 2 * n + 2)));
    // The profile of an earlier run must not stand in for a missing one.
    profiles.iter().for_each(|profile| drop(std::fs::remove_file(profile)));
    match valgrind.arg(program).arg(subcommand).status() {
        Err(error) if error.kind() == ErrorKind::NotFound => return None,
        status => assert!(status.unwrap().success(), "the run under valgrind has failed"),
    }
    Some(profiles.map(|profile| {
        let text = std::fs::read_to_string(profile).unwrap();
        let total = text.lines().find_map(|line| line.strip_prefix("totals: ")).unwrap();
        total.parse::<u64>().unwrap() / CALLS as u64
    }))
}

/// callgrind writes a profile whenever this function is called.
#[inline(never)]
fn end_profile() {
    black_box("the body keeps the call, and sets the function apart from other empty ones");
}

/// The run under valgrind.
pub(crate) fn lone_calls() {
    run(|dir| async move {
        let node =
            |addr: &str, logger, config| (Raft::new(addr, Forgetful, logger, config).unwrap(), ());
        let [(leader, ()), ..] = start(&dir, node).await;
        // A new applied index is published at a tick, so the calls begin just after one.
        let index = in_real_time(leader.propose_indexed(VALUE)).await.unwrap().index;
        in_real_time(leader.wait_for(|status| status.applied >= index)).await.unwrap();
        let write = || leader.propose(VALUE);
        let read = || leader.query(Vec::new());
        repeat(CALLS / 10, read).await;
        repeat(CALLS / 10, write).await;
        measure(repeat(CALLS, write)).await;
        measure(repeat(CALLS, read)).await;
    });
}

/// Runs `client` with an empty directory, on a clock that only it moves.
pub(crate) fn run<F: Future<Output = ()> + Send + 'static>(client: impl FnOnce(PathBuf) -> F) {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().start_paused(true).build().unwrap();
    // An idle runtime moves a paused clock, unless a blocking task is running.
    let (_running, ended) = std::sync::mpsc::channel::<()>();
    runtime.spawn_blocking(move || ended.recv());
    let dir = tempfile::tempdir().unwrap();
    runtime.block_on(runtime.spawn(client(dir.path().into()))).unwrap();
    runtime.shutdown_background();
}

/// Gives these [`CALLS`] a profile of their own.
pub(crate) async fn measure(calls: impl Future) {
    end_profile();
    calls.await;
    end_profile();
}

/// Lets the clock run meanwhile.
pub(crate) async fn in_real_time<F: Future>(work: F) -> F::Output {
    tokio::select! {
        output = work => output,
        () = follow_real_time() => unreachable!(),
    }
}

async fn follow_real_time() {
    loop {
        std::thread::sleep(MILLISECOND);
        advance(MILLISECOND).await;
    }
}

async fn repeat<F: Future<Output = Result<Vec<u8>>>>(calls: usize, call: impl Fn() -> F) {
    for _ in 0..calls / CALLS_PER_MILLISECOND {
        for _ in 0..CALLS_PER_MILLISECOND {
            call().await.unwrap();
        }
        advance(MILLISECOND).await;
    }
}

/// Starts three nodes, and returns them with their handles, the leader first, once the cluster is
/// healthy and uses the newest protocol version.
pub(crate) async fn start<S: Store, H>(
    dir: &Path,
    node: impl Fn(&str, slog::Logger, Config) -> (Raft<S>, H),
) -> [(Mailbox, H); 3] {
    let addrs = support::ports::free_addrs(3).unwrap();
    let mut nodes = [1, 2, 3].map(|id| {
        let config = Config {
            data_dir: Some(dir.join(id.to_string())),
            durability: Durability::Volatile,
            own_thread: false,
            request_timeout: Duration::from_secs(120),
            ..Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let (raft, handle) = node(&addrs[id - 1], logger, config);
        let mailbox = raft.mailbox();
        tokio::spawn(raft.start(id as u64, addrs.to_vec()));
        (mailbox, handle)
    });
    let first = nodes[0].0.clone();
    let status = in_real_time(first.wait_for(Status::has_leader)).await.unwrap();
    nodes.rotate_left(status.leader_id as usize - 1);
    let leader = nodes[0].0.clone();
    let is_settled = |s: &Status| s.protocol == PROTOCOL && s.health().level == Level::Healthy;
    in_real_time(leader.wait_for(is_settled)).await.unwrap();
    nodes
}
