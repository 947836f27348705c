//! Runs a test of whole nodes in simulated or in real time, and fails it if it hangs.
//!
//! The attributes `#[simulated]` and `#[real]` of `tests/attributes` call these functions.

use std::panic::resume_unwind;
use std::sync::LazyLock;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;
use std::{env, thread};

use futures::future::LocalBoxFuture;
use raftline::testing::cluster::simulate;
use raftline::testing::{allow_open_files, listen_in_memory};
use tokio::runtime::Builder;
use tokio::sync::Semaphore;

/// The seed of a simulation, unless `RAFTLINE_FIRST_SEED` sets one. `.ci/run` uses the same.
const DEFAULT_SEED: u64 = 1000;
/// A simulated test that waits for longer fails. That takes less than a minute of real time.
const SIMULATED_LIMIT: Duration = Duration::from_secs(1800);
/// A test that takes longer fails, also if it blocks its thread. Only a hang reaches this limit,
/// even on a machine that is starved of processor time.
const REAL_LIMIT: Duration = Duration::from_secs(900);
/// The threads of a runtime with several, whatever the number of cores.
const WORKERS: usize = 4;
/// The open files that a test is allowed. Most need far fewer, which leaves some for the others.
#[cfg(unix)]
const FILES_PER_TEST: u64 = 80;

/// Limits how many tests run at a time, for a machine whose limit of open files cannot be raised.
static ROOM: LazyLock<Semaphore> = LazyLock::new(|| {
    allow_open_files();
    #[cfg(unix)]
    if let Some(files) = rustix::process::getrlimit(rustix::process::Resource::Nofile).current {
        return Semaphore::new((files / FILES_PER_TEST).clamp(1, 1024) as usize);
    }
    Semaphore::new(Semaphore::MAX_PERMITS)
});

pub type Test = fn() -> LocalBoxFuture<'static, ()>;

/// The runtime of a test in real time.
#[derive(Clone, Copy)]
pub enum Runtime {
    CurrentThread,
    MultiThread,
    /// One thread, with a paused clock.
    Paused,
}

/// Whether `RAFTLINE_REAL_TIME` asks for the simulated tests on real threads and sockets.
pub fn wants_real_time() -> bool {
    env::var_os("RAFTLINE_REAL_TIME").is_some()
}

/// The seed of all simulations.
pub fn seed() -> u64 {
    let Ok(seed) = env::var("RAFTLINE_FIRST_SEED") else { return DEFAULT_SEED };
    seed.parse().expect("RAFTLINE_FIRST_SEED is a number")
}

/// Runs a test in simulated time, or on request in real time with `runtime`, if it has one.
#[expect(clippy::print_stderr, reason = "the harness shows it if the test fails")]
pub fn simulated(runtime: Option<Runtime>, test: Test) {
    if let Some(runtime) = runtime.filter(|_| wants_real_time()) {
        return real(runtime, test);
    }

    let seed = seed();
    eprintln!("simulated with RAFTLINE_FIRST_SEED={seed}");
    with_limit(move || {
        let _ports = listen_in_memory(seed);
        let ended = simulate(seed, async { tokio::time::timeout(SIMULATED_LIMIT, test()).await });
        assert!(ended.is_ok(), "the test still waits after {SIMULATED_LIMIT:?} of simulated time");
    });
}

pub fn real(runtime: Runtime, test: Test) {
    with_limit(move || {
        let built = match runtime {
            Runtime::CurrentThread => Builder::new_current_thread().enable_all().build(),
            Runtime::Paused => {
                Builder::new_current_thread().enable_all().start_paused(true).build()
            }
            Runtime::MultiThread => {
                Builder::new_multi_thread().worker_threads(WORKERS).enable_all().build()
            }
        };
        built.expect("a runtime").block_on(test());
    });
}

/// Runs a test on a thread of its own, which is abandoned if it hangs.
pub fn with_limit(test: impl FnOnce() + Send + 'static) {
    let _room = futures::executor::block_on(ROOM.acquire());
    let (running, ended) = channel::<()>();
    let run = move || {
        let _running = running;
        test();
    };
    let name = thread::current().name().unwrap_or("test").to_owned();
    let thread = thread::Builder::new().name(name).spawn(run).expect("a thread for the test");

    // Nothing is ever sent: the wait ends when the thread drops the sender.
    let hangs = ended.recv_timeout(REAL_LIMIT) == Err(RecvTimeoutError::Timeout);
    assert!(!hangs, "the test still runs after {REAL_LIMIT:?}");
    thread.join().unwrap_or_else(|panic| resume_unwind(panic));
}
