//! Counts what three nodes allocate for one durable write: `cargo bench --bench allocations`.
//!
//! Each node is a process. The clients share one value and the Store keeps nothing, so the counts are the library's.
//! Counting slows a node down, which is why the other benchmarks do not count.
#![expect(clippy::print_stdout, clippy::unwrap_used, reason = "a benchmark talks and gives up")]

use std::alloc::System;

use bytes::Bytes;
use raftline::{Config, Mailbox, Raft, Result, Store, async_trait};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};
use support::process::Process;
use support::{ports, programs};
use tokio::task::JoinSet;

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// Clients, bytes of a value, and writes of each client.
const ROWS: [(usize, usize, usize); 5] =
    [(1, 128, 3000), (64, 128, 1000), (256, 128, 500), (16, 16 << 10, 500), (4, 1 << 20, 50)];
/// The first byte of a value. Any other command ends a row, and is its title.
const VALUE: u8 = 0;

/// Prints what its process has allocated during each row.
struct Meter {
    role: &'static str,
    since: Region<'static, System>,
    writes: f64,
    bytes: f64,
}

#[async_trait]
impl Store for Meter {
    async fn apply(&mut self, command: &[u8]) -> Result<Vec<u8>> {
        if command[0] == VALUE {
            (self.writes, self.bytes) = (self.writes + 1.0, self.bytes + command.len() as f64);
            return Ok(Vec::new());
        }
        let used = self.since.change();
        if self.writes > 0.0 {
            let count = (used.allocations + used.reallocations) as f64 / self.writes;
            let times = used.bytes_allocated as f64 / self.bytes;
            println!(
                "{}  {:<8} {count:>11.1} {times:>20.2}",
                String::from_utf8_lossy(command),
                self.role
            );
        }
        (self.writes, self.bytes) = (0.0, 0.0);
        self.since.reset();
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

fn node(role: &'static str, id: u64, dir: &str, addr: &str) -> Raft<Meter> {
    let meter = Meter { role, since: Region::new(ALLOCATOR), writes: 0.0, bytes: 0.0 };
    let config = Config { data_dir: Some(format!("{dir}/{id}").into()), ..Config::default() };
    Raft::new(addr, meter, slog::Logger::root(slog::Discard, slog::o!()), config).unwrap()
}

async fn write_rows(mailbox: Mailbox) -> Result<()> {
    mailbox.propose("begin").await?;
    mailbox.transfer_leadership(1).await?;
    println!("clients   bytes  node     allocations  bytes per byte of value");
    mailbox.propose("begin").await?;
    for (clients, size, writes) in ROWS {
        let value = Bytes::from(vec![VALUE; size]);
        let client = |(mailbox, value): (Mailbox, Bytes)| async move {
            for _ in 0..writes {
                mailbox.propose(value.clone()).await.unwrap();
            }
        };
        let all: JoinSet<()> =
            std::iter::repeat_n((mailbox.clone(), value), clients).map(client).collect();
        all.join_all().await;
        let end = mailbox.propose_indexed(format!("{clients:>7} {size:>7}")).await?.index;
        let status = mailbox.wait_for(|s| s.members.iter().all(|m| m.applied >= Some(end))).await?;
        assert_eq!(status.leader_id, 1, "the leader has changed");
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<()> {
    if let [_, id, dir, addrs @ ..] = &std::env::args().collect::<Vec<_>>()[..] {
        let id = id.parse().unwrap();
        return node("follower", id, dir, &addrs[id as usize - 1]).start(id, addrs).await;
    }
    support::enter_root();
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path().to_str().unwrap();
    let addrs = ports::free_addrs(3).unwrap();
    let follower = |id| Process::start(programs::this().args([id, dir]).args(&addrs)).unwrap();
    let _followers = ["2", "3"].map(follower);
    let raft = node("leader", 1, dir, &addrs[0]);
    let rows = write_rows(raft.mailbox());
    raft.start_with(1, &addrs, rows).await
}
