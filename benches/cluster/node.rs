//! One node in a process of its own, driven by JSON lines on stdin, answering on stdout.

use std::collections::HashMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use raftline::transport::grpc::{GrpcOptions, GrpcTransport};
use raftline::{Config, Durability, Mailbox, Raft, Result, Store, Tls, async_trait};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use support::jobs::{queue, store::Jobs};
use tokio::io::{AsyncBufReadExt, BufReader};

use crate::database::{self, SLOWEST_APPLY_US};
use crate::load;
use crate::writers::Writers;

#[derive(clap::Args)]
pub(crate) struct NodeArgs {
    #[arg(long)]
    id: u64,
    #[arg(long)]
    addr: String,
    #[arg(long)]
    dir: String,
    /// Address of a node to join through. Without it, the node bootstraps a cluster or restarts.
    #[arg(long)]
    via: Option<String>,
    #[arg(long)]
    memory: bool,
    /// The folder with the certificates.
    #[arg(long)]
    tls: Option<PathBuf>,
    /// The Store discards all writes.
    #[arg(long)]
    no_store: bool,
    #[arg(long)]
    metrics: bool,
    #[arg(long)]
    single_thread: bool,
    #[arg(long)]
    shared_runtime: bool,
    #[arg(long)]
    grpc_lanes: bool,
    /// Takes no snapshots, so that a restart replays the whole log.
    #[arg(long)]
    keep_log: bool,
    /// The state is in redb.
    #[arg(long)]
    redb: bool,
    /// The state is in SQLite.
    #[arg(long)]
    sqlite: bool,
    /// The Store is that of `examples/jobs`, and each write is a new job.
    #[arg(long)]
    jobs: bool,
    #[arg(long, default_value_t = 0)]
    snapshot_rate: u64,
    /// The address that the node advertises, if it differs from the listen address.
    #[arg(long)]
    advertise: Option<String>,
    /// Calls end at the default timeout. Otherwise they get 30 s, so that long pauses are measured.
    #[arg(long)]
    default_timeout: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "cmd")]
pub(crate) enum Command {
    Status,
    Load(load::Cell),
    /// Retries a write until it succeeds. Returns the number of attempts.
    Probe,
    /// Writes `count` values of `size` bytes, `batch` per call.
    Fill {
        count: u64,
        size: usize,
        batch: usize,
    },
    /// Starts clients that write until the process ends.
    Write {
        clients: u64,
    },
    /// Returns the latencies of the `Write` clients since the last `Lap`.
    Lap,
    /// Returns the longest `apply` of the database since the last such command, in milliseconds, as
    /// text. `-` means that none was timed.
    SlowestApply,
    /// Makes one proposal of this size, and returns its outcome.
    Big {
        size: usize,
    },
}

/// A map of numbers to bytes; the first eight bytes of a command are its key.
#[derive(Default)]
struct Kv {
    values: HashMap<u64, Vec<u8>>,
    keeps_nothing: bool,
}

fn key(message: &[u8]) -> Result<u64> {
    let (key, _) = message.split_first_chunk::<8>().ok_or("a command begins with its key")?;
    Ok(u64::from_le_bytes(*key))
}

#[async_trait]
impl Store for Kv {
    async fn apply(&mut self, message: &[u8]) -> Result<Vec<u8>> {
        let key = key(message)?;
        if !self.keeps_nothing {
            self.values.insert(key, message.to_vec());
        }
        Ok(Vec::new())
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        Ok(self.values.get(&key(query)?).cloned().unwrap_or_default())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        let mut out = Vec::with_capacity(self.values.values().map(|v| v.len() + 4).sum());
        for value in self.values.values() {
            out.extend_from_slice(&(value.len() as u32).to_le_bytes());
            out.extend_from_slice(value);
        }
        Ok(out)
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        self.values.clear();
        let mut rest = snapshot;
        while let Some((len, tail)) = rest.split_first_chunk::<4>() {
            let (value, tail) = tail.split_at(u32::from_le_bytes(*len) as usize);
            self.values.insert(key(value)?, value.to_vec());
            rest = tail;
        }
        Ok(())
    }
}

pub(crate) fn run(args: NodeArgs) {
    let runtime = crate::ceilings::runtime(args.single_thread);
    if args.metrics {
        raftline::service::install_metrics();
    }
    let folder = Path::new(&args.dir).join("database");
    let no_schema = async |_: &Mailbox| ();
    if args.sqlite {
        let (store, migrate) = database::open_sqlite(&folder);
        return runtime.block_on(serve(args, store, load::command, migrate));
    }
    if args.redb {
        let store = database::open_redb(&folder);
        return runtime.block_on(serve(args, store, load::command, no_schema));
    }
    if args.jobs {
        let store = Jobs::open(&folder).unwrap();
        return runtime.block_on(serve(args, store, enqueue, no_schema));
    }
    let kv = Kv { keeps_nothing: args.no_store, ..Kv::default() };
    runtime.block_on(serve(args, kv, load::command, no_schema));
}

/// Builds a write command from a key and a size in bytes.
pub(crate) type Writing = fn(u64, usize) -> Vec<u8>;

/// `migrate` runs before a [`Command::Fill`].
async fn serve(
    args: NodeArgs,
    store: impl Store,
    writing: Writing,
    migrate: impl AsyncFn(&Mailbox),
) {
    let durability = if args.memory { Durability::Volatile } else { Durability::Fsync };
    let files =
        |dir: PathBuf| Tls::new(dir.join("cert.pem"), dir.join("key.pem"), dir.join("ca.pem"));
    let config = Config {
        tls: args.tls.map(files),
        data_dir: Some(args.dir.into()),
        durability,
        own_thread: !args.shared_runtime,
        snapshot_rate: args.snapshot_rate,
        capture_rate: args.snapshot_rate,
        program_version: if args.sqlite { database::VERSION } else { 0 },
        ..Config::default()
    };
    let config = match args.default_timeout {
        true => config,
        false => Config { request_timeout: Duration::from_secs(30), ..config },
    };
    // The clients write gigabytes during a long transfer, and the leader must keep twice as much.
    let config = match args.redb || args.sqlite || args.jobs {
        true => Config { max_apply_lag: 2 << 30, ..config },
        false => config,
    };
    let config = match args.keep_log {
        true => Config { snapshot_entries: u64::MAX, snapshot_bytes: u64::MAX, ..config },
        false => config,
    };
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let mut options = GrpcOptions::from(&config);
    options.bare_lanes = !args.grpc_lanes;
    let transport = Arc::new(GrpcTransport::bind(args.addr.parse().unwrap(), options).unwrap());
    let addr = args.advertise.unwrap_or(args.addr);
    let raft = Raft::with_transport(transport, &addr, store, logger, config).unwrap();
    let mailbox = raft.mailbox();
    let ended = match args.via {
        Some(via) => tokio::spawn(raft.join(args.id, addr, None, via)),
        None => tokio::spawn(raft.lead(args.id)),
    };
    tokio::spawn(async move {
        let how = ended.await;
        // The controller reads this from stderr.
        let _ = writeln!(std::io::stderr(), "node {} ended: {how:?}", args.id);
        std::process::exit(1);
    });
    let writers = Writers::default();
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let command = serde_json::from_str(&line).unwrap();
        if matches!(command, Command::Fill { .. }) {
            migrate(&mailbox).await;
        }
        let answer = obey(&mailbox, &writers, writing, command).await;
        let mut out = std::io::stdout().lock();
        writeln!(out, "{answer}").and_then(|()| out.flush()).unwrap();
    }
}

async fn obey(mailbox: &Mailbox, writers: &Writers, writing: Writing, command: Command) -> Value {
    match command {
        Command::Status => match mailbox.status().await {
            Ok(status) => serde_json::to_value(status).unwrap(),
            Err(e) => json!({ "error": e.to_string() }),
        },
        Command::Load(cell) => serde_json::to_value(load::run(mailbox, &cell).await).unwrap(),
        Command::Write { clients } => {
            writers.start(mailbox, clients, writing);
            Value::Null
        }
        Command::Lap => serde_json::to_value(writers.lap()).unwrap(),
        Command::SlowestApply => match SLOWEST_APPLY_US.swap(0, Relaxed) {
            0 => "-".into(),
            micros => (micros / 1000).to_string().into(),
        },
        Command::Probe => probe(mailbox).await,
        Command::Fill { count, size, batch } => fill(mailbox, count, size, batch, writing).await,
        Command::Big { size } => {
            let outcome = mailbox.propose(vec![7u8; size]).await;
            json!({ "outcome": match outcome {
                Ok(_) => "applied".to_owned(),
                Err(e) => e.to_string(),
            }})
        }
    }
}

async fn probe(mailbox: &Mailbox) -> Value {
    let begin = Instant::now();
    for tries in 1u64.. {
        if mailbox.propose(vec![0u8; 16]).await.is_ok() {
            let ms = begin.elapsed().as_secs_f64() * 1e3;
            return json!({ "tries": tries, "ms": ms });
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    Value::Null
}

async fn fill(mailbox: &Mailbox, count: u64, size: usize, batch: usize, writing: Writing) -> Value {
    let begin = Instant::now();
    let (mut next, mut slowest) = (0, Duration::ZERO);
    while next < count {
        let end = (next + batch as u64).min(count);
        let calls = (next..end).map(|key| writing(key, size.max(8)));
        let called = Instant::now();
        for outcome in mailbox.propose_many(calls).await {
            outcome.unwrap();
        }
        (next, slowest) = (end, slowest.max(called.elapsed()));
    }
    json!({ "seconds": begin.elapsed().as_secs_f64(), "slowest_ms": slowest.as_secs_f64() * 1e3 })
}

/// A command of `examples/jobs` that enqueues a text of `size` bytes.
fn enqueue(_key: u64, size: usize) -> Vec<u8> {
    serde_json::to_vec(&queue::Command::Enqueue { text: "x".repeat(size) }).unwrap()
}
