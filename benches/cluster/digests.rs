//! The cost of comparing replicas: instructions for the digests of replies, and memory for that of
//! a large state.
//!
//! Three nodes and their clients share one thread. The instructions that the digests add are counted
//! with a paused clock, a network in memory and a log in memory, where counts repeat best. They are
//! then related to those of a durable write over TCP. The kernel's instructions are not counted.

use std::collections::HashMap;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use raftline::transport::memory::MemoryNetwork;
use raftline::typed::Machine;
use raftline::{
    Config, Context, Durability, Mailbox, Raft, Result, StateMachine, Store, async_trait,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tokio::task::JoinSet;

use crate::control::proc_field;

const CLIENTS: u64 = 256;
/// The writes of each client in the shorter run. Its count is subtracted from that of a run with
/// twice as many, which leaves out the start.
const WRITES: u64 = 100;
/// An election or a retry adds instructions, so the lowest count of this many runs is used.
const RUNS: usize = 3;
const VALUE_BYTES: usize = 128;
const STATE_MB: usize = 1000;

/// One run under valgrind.
#[derive(clap::Args)]
pub(crate) struct Load {
    #[arg(long)]
    typed: bool,
    #[arg(long)]
    compared: bool,
    /// Uses sockets, files and the real clock.
    #[arg(long)]
    durable: bool,
    reply_bytes: usize,
    writes: u64,
}

/// Replies with the first bytes of the command.
struct Echo {
    is_comparable: bool,
    reply_bytes: usize,
}

#[async_trait]
impl Store for Echo {
    async fn apply(&mut self, command: &[u8]) -> Result<Vec<u8>> {
        Ok(command[..self.reply_bytes].to_vec())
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

    fn replies_are_comparable(&self) -> bool {
        self.is_comparable
    }
}

#[derive(Serialize, Deserialize)]
struct TypedEcho(usize);

impl StateMachine for TypedEcho {
    type Command = String;
    type Reply = String;

    fn apply(&mut self, mut command: String, _: &Context) -> String {
        command.truncate(self.0);
        command
    }
}

/// A command adds a megabyte, so that the log stays small.
#[derive(Clone, Default)]
struct Large(Arc<HashMap<usize, String>>);

// serde derives these for an `Arc` only with its feature `rc`.
impl Serialize for Large {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (*self.0).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Large {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        HashMap::deserialize(deserializer).map(|rows| Self(Arc::new(rows)))
    }
}

impl StateMachine for Large {
    type Command = ();
    type Reply = ();

    fn apply(&mut self, (): (), _: &Context) {
        let rows = Arc::make_mut(&mut self.0);
        rows.extend((rows.len()..).take(1000).map(|key| (key, "v".repeat(1000))));
    }

    fn view(&self) -> Option<Self> {
        Some(self.clone())
    }
}

pub(crate) fn run() {
    println!("instructions per write of {VALUE_BYTES} bytes on three nodes, {CLIENTS} clients");
    println!("bytes of a reply  digests  durable write: Store           StateMachine");
    for reply_bytes in [8, VALUE_BYTES] {
        let per_write = |flags: &[&str]| {
            let runs = |writes| (0..RUNS).map(move |_| instructions(flags, reply_bytes, writes));
            let [short, long] = [WRITES, 2 * WRITES].map(|n| runs(n).fold(f64::MAX, f64::min));
            (long - short) / (CLIENTS * WRITES) as f64
        };
        let digests = per_write(&["--compared"]) - per_write(&[]);
        let [store, typed] = ["--compared", "--typed"].map(|kind| {
            let all = per_write(&[kind, "--durable"]);
            format!("{all:.0} ({:.1} %)", digests / all * 100.0)
        });
        println!("{reply_bytes:>16} {digests:>8.0} {store:>21} {typed:>22}");
    }
    compare_large_states();
}

#[tokio::main(flavor = "current_thread")]
async fn compare_large_states() {
    let machines = [(); 3].map(|()| Machine::<Large>::new(Large::default()));
    let leader = start(None, machines.clone()).await;
    let handle = machines[0].handle(leader.clone());
    for _ in 0..STATE_MB {
        handle.propose(()).await.unwrap();
    }
    leader.wait_for(|s| s.members.iter().all(|m| m.applied == Some(s.commit))).await.unwrap();
    let kib = |name| proc_field(&std::fs::read_to_string("/proc/self/status").unwrap(), name);
    // Resets the peak to the current size.
    std::fs::write("/proc/self/clear_refs", "5").unwrap();
    let (before, began) = (kib("VmRSS:"), Instant::now());
    let comparison = leader.with_timeout(Duration::from_secs(600)).compare().await.unwrap();
    assert_eq!(comparison.groups, [[1, 2, 3]]);
    println!(
        "a comparison of {STATE_MB} MB: {:.0} s, and {:.1} MiB above {} MiB for all three nodes",
        began.elapsed().as_secs_f64(),
        kib("VmHWM:").saturating_sub(before) as f64 / 1024.0,
        before >> 10
    );
}

fn instructions(flags: &[&str], reply_bytes: usize, writes: u64) -> f64 {
    let report = tempfile::NamedTempFile::new().unwrap();
    let output = Command::new("valgrind")
        .args(["--tool=cachegrind", "--cache-sim=no"])
        .arg(format!("--cachegrind-out-file={}", report.path().display()))
        .arg(std::env::current_exe().unwrap())
        .args(["digest-load", &reply_bytes.to_string(), &writes.to_string()])
        .args(flags)
        .output()
        .expect("this benchmark needs valgrind");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let report = std::fs::read_to_string(report).unwrap();
    report.lines().find_map(|line| line.strip_prefix("summary: ")).unwrap().parse().unwrap()
}

/// The program that valgrind runs.
pub(crate) fn load(load: &Load) {
    let dir = load.durable.then(|| tempfile::tempdir().unwrap());
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().start_paused(!load.durable).build().unwrap();
    runtime.block_on(write(load, dir.as_ref().map(tempfile::TempDir::path)));
}

async fn write(&Load { typed, compared, reply_bytes, writes, .. }: &Load, dir: Option<&Path>) {
    let mut clients = JoinSet::new();
    if typed {
        let machines = [(); 3].map(|()| Machine::<TypedEcho>::new(TypedEcho(reply_bytes)));
        let handle = machines[0].handle(start(dir, machines.clone()).await);
        for handle in std::iter::repeat_n(handle, CLIENTS as usize) {
            clients.spawn(async move {
                for _ in 0..writes {
                    handle.propose("v".repeat(VALUE_BYTES)).await.unwrap();
                }
            });
        }
    } else {
        let leader =
            start(dir, [(); 3].map(|()| Echo { is_comparable: compared, reply_bytes })).await;
        for leader in std::iter::repeat_n(leader, CLIENTS as usize) {
            clients.spawn(async move {
                for _ in 0..writes {
                    leader.propose(vec![0; VALUE_BYTES]).await.unwrap();
                }
            });
        }
    }
    clients.join_all().await;
}

/// Starts a cluster, and returns the mailbox of node 1 once it leads. Without a directory, the log
/// and the network are in memory.
async fn start(dir: Option<&Path>, stores: [impl Store; 3]) -> Mailbox {
    let (network, logger) = (MemoryNetwork::new(1), slog::Logger::root(slog::Discard, slog::o!()));
    let (mut nodes, mut addrs) = (Vec::new(), Vec::new());
    for (id, store) in (1..).zip(stores) {
        let config = Config {
            own_thread: false,
            request_timeout: Duration::from_secs(60),
            data_dir: dir.map(|dir| dir.join(format!("{id}"))),
            durability: dir.map_or(Durability::Volatile, |_| Durability::default()),
            ..Config::default()
        };
        let addr = format!("n{id}:1");
        let node = if dir.is_some() {
            Raft::new("127.0.0.1:0", store, logger.clone(), config)
        } else {
            let transport = Arc::new(network.endpoint(&addr));
            Raft::with_transport(transport, &addr, store, logger.clone(), config)
        };
        let node = node.unwrap();
        addrs.push(node.listen_addr().map_or(addr, str::to_owned));
        nodes.push(node);
    }
    let first = nodes[0].mailbox();
    for (id, node) in (1..).zip(nodes) {
        tokio::spawn(node.start(id, addrs.clone()));
    }
    first.wait_for(|status| status.has_leader() && status.members.len() == 3).await.unwrap();
    first.read_index().await.unwrap();
    first.transfer_leadership(1).await.unwrap();
    // Lets the new leader hear from both followers, and raise the protocol version.
    tokio::time::sleep(Duration::from_secs(2)).await;
    first
}
