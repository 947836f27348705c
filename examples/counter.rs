//! A replicated counter: three nodes in one process, durable, in temporary directories.
//!
//! `cargo run -p raftline --example counter`
#![expect(clippy::print_stdout, reason = "an example prints what happens")]

use std::net::TcpListener;
use std::path::Path;

use raftline::typed::Handle;
use raftline::{BoxError, Config, Context, Raft, Result, StateMachine};
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;

/// The replicated state: a number that commands add to.
#[derive(Serialize, Deserialize)]
struct Counter(u64);

impl StateMachine for Counter {
    type Command = u64;
    type Reply = u64;

    fn apply(&mut self, step: u64, _: &Context) -> u64 {
        self.0 = self.0.saturating_add(step);
        self.0
    }
}

/// Starts node `id`. On empty directories the three nodes bootstrap a cluster; later they resume.
fn start(
    id: u64,
    addrs: &[String],
    dir: &Path,
) -> Result<(Handle<Counter>, JoinHandle<Result<()>>)> {
    let addr = addrs[id as usize - 1].as_str();
    let config = Config { data_dir: Some(dir.join(id.to_string())), ..Config::default() };
    let (raft, counter) = Raft::typed(addr, Counter(0), raftline::tracing_logger(), config)?;
    Ok((counter, tokio::spawn(raft.start(id, addrs.to_vec()))))
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    // A new directory for each run, so no run reads commands that another program has written.
    let dir = tempfile::tempdir()?;
    let ports = (0..3).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<Result<Vec<_>, _>>()?;
    let addrs: Vec<_> =
        ports.iter().map(|p| p.local_addr().map(|a| a.to_string())).collect::<Result<_, _>>()?;
    drop(ports);

    for round in ["started", "started again, on what the disks hold"] {
        let nodes = (1..=3).map(|id| start(id, &addrs, dir.path())).collect::<Result<Vec<_>>>()?;
        println!("three nodes {round}");
        for (n, (counter, _)) in nodes.iter().enumerate() {
            println!("  node {} added 10: {}", n + 1, counter.propose(10).await?);
        }
        for (n, (counter, _)) in nodes.iter().enumerate() {
            println!("  node {} reads {}", n + 1, counter.read(|state| state.0).await?);
        }
        for (counter, running) in nodes {
            counter.mailbox().shutdown().await?;
            running.await??;
        }
    }
    Ok(())
}
