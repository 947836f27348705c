//! Counts the instructions of a lone write and a lone read with callgrind: one client, the log in
//! memory, and the nodes in the caller's runtime. The kernel's instructions are not counted.
//!
//! Three nodes share one thread, and talk over TCP. The client moves their clock, as far as its
//! calls take without valgrind. So neither valgrind nor a busy machine adds ticks or heartbeats, or
//! changes how many entries a follower applies at once.

use std::hint::black_box;
use std::io::ErrorKind;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use bytes::Bytes;
use raftline::transport::PROTOCOL;
use raftline::{Config, Durability, Level, Mailbox, Raft, Result, Status, Store, async_trait};
use tokio::time::advance;

/// The calls of each kind that are counted. All of them fit between two ticks of the leader, which
/// would take the slow run for a clock skew, and report that in every heartbeat.
const CALLS: usize = 600;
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

/// The instructions of a write and of a read, over all nodes. None if valgrind is not installed.
///
/// The profiles stay in `dir`, for `callgrind_annotate`: `lone.2` of the writes, `lone.3` of the
/// reads.
pub(crate) fn count(dir: &Path) -> Option<[u64; 2]> {
    let mut valgrind = Command::new("valgrind");
    valgrind.args(["--tool=callgrind", "--quiet", "--dump-before=*instructions::end_profile*"]);
    valgrind.arg(format!("--callgrind-out-file={}", dir.join("lone").display()));
    let profiles = ["lone.2", "lone.3"].map(|name| dir.join(name));
    // The profile of an earlier run must not stand in for a missing one.
    profiles.iter().for_each(|profile| drop(std::fs::remove_file(profile)));
    match valgrind.arg(std::env::current_exe().unwrap()).arg("lone-calls").status() {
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
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().start_paused(true).build().unwrap();
    // An idle runtime moves a paused clock, unless a blocking task is running.
    let (_running, ended) = std::sync::mpsc::channel::<()>();
    runtime.spawn_blocking(move || ended.recv());
    let dir = tempfile::tempdir().unwrap();
    let client = async move {
        let leader = tokio::select! {
            leader = start(dir.path()) => leader,
            () = follow_real_time() => unreachable!(),
        };
        let write = || leader.propose(VALUE);
        let read = || leader.query(Vec::new());
        repeat(CALLS / 10, read).await;
        repeat(CALLS / 10, write).await;
        end_profile();
        repeat(CALLS, write).await;
        end_profile();
        repeat(CALLS, read).await;
        end_profile();
        dir
    };
    let _dir = runtime.block_on(runtime.spawn(client)).unwrap();
    runtime.shutdown_background();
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

/// Starts three nodes. Returns the leader just after a tick, once the cluster is healthy and uses
/// the newest protocol version.
async fn start(dir: &Path) -> Mailbox {
    let addrs = support::ports::free_addrs(3).unwrap();
    let nodes = [1, 2, 3].map(|id| {
        let config = Config {
            data_dir: Some(dir.join(id.to_string())),
            durability: Durability::Volatile,
            own_thread: false,
            request_timeout: Duration::from_secs(120),
            ..Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let raft = Raft::new(&addrs[id - 1], Forgetful, logger, config).unwrap();
        let mailbox = raft.mailbox();
        tokio::spawn(raft.start(id as u64, addrs.to_vec()));
        mailbox
    });
    nodes[0].propose(VALUE).await.unwrap();
    let leader = nodes[nodes[0].status().await.unwrap().leader_id as usize - 1].clone();
    let is_settled = |s: &Status| s.protocol == PROTOCOL && s.health().level == Level::Healthy;
    leader.wait_for(is_settled).await.unwrap();
    // A new applied index is published at a tick.
    let index = leader.propose_indexed(VALUE).await.unwrap().index;
    leader.wait_for(|status| status.applied >= index && is_settled(status)).await.unwrap();
    leader
}
