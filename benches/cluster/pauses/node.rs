//! One node of the benchmark. It runs the commands on its standard input concurrently, and exits
//! when that closes, so it also ends with a parent that is killed.

use std::path::PathBuf;
use std::time::Duration;

use raftline::typed::{Handle, Machine};
use raftline::{Config, Level, NodeId, Raft, Store};
use serde::{Deserialize, Serialize};

use crate::snapshots::{Plain, set};

/// A command that takes longer hangs.
pub(super) const LIMIT: Duration = Duration::from_secs(600);
/// The writes of one minute.
const SNAPSHOT_ENTRIES: u64 = 15_000;

#[derive(clap::Args)]
pub(crate) struct NodeArgs {
    id: NodeId,
    dir: PathBuf,
    addrs: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Command {
    Write { key: u64, count: u64 },
    Hash,
    Snapshot,
    AwaitSnapshot,
    AwaitHealth,
    Stop,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Answer {
    Written { leader: NodeId, term: u64 },
    Done,
}

#[tokio::main]
pub(crate) async fn run(args: NodeArgs) {
    let NodeArgs { id, dir, addrs } = args;
    // After a panic in a task, the parent would wait for its answer.
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        std::process::exit(1);
    }));
    let config = Config {
        data_dir: Some(dir),
        snapshot_entries: SNAPSHOT_ENTRIES,
        request_timeout: LIMIT,
        ..Config::default()
    };
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let machine = Machine::new(Plain::default());
    let raft = Raft::new(&addrs[id as usize - 1], machine.clone(), logger, config).unwrap();
    let handle = machine.handle(raft.mailbox());
    let runtime = tokio::runtime::Handle::current();
    std::thread::spawn(move || {
        for line in std::io::stdin().lines().map_while(Result::ok) {
            let command = serde_json::from_str(&line).unwrap();
            runtime.spawn(obey(machine.clone(), handle.clone(), command));
        }
        std::process::exit(0);
    });
    raft.start(id, addrs).await.unwrap();
}

async fn obey(machine: Machine<Plain>, handle: Handle<Plain>, command: Command) {
    let mailbox = handle.mailbox();
    let mut answer = Answer::Done;
    match command {
        Command::Write { key, count } => {
            handle.propose(set(key, count)).await.unwrap();
            let status = mailbox.wait_for(|_| true).await.unwrap();
            answer = Answer::Written { leader: status.leader_id, term: status.term };
        }
        Command::Hash => assert!(machine.digest().await.unwrap().is_some()),
        Command::Snapshot => {
            mailbox.read_index().await.unwrap();
            mailbox.snapshot_now().await.unwrap();
        }
        Command::AwaitSnapshot => {
            let before = mailbox.status().await.unwrap().snapshot;
            mailbox.wait_for(|status| status.snapshot > before).await.unwrap();
        }
        Command::AwaitHealth => {
            mailbox.wait_for(|status| status.health().level == Level::Healthy).await.unwrap();
        }
        Command::Stop => mailbox.shutdown().await.unwrap(),
    }
    println!("{}", serde_json::to_string(&answer).unwrap());
}
