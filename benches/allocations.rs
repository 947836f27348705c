//! Counts what three nodes allocate for one durable write: `cargo bench --bench allocations`.
//!
//! Each node is a process. The clients share one value and the Store keeps nothing, so the counts are the library's.
//! The later tables compare the leader with a follower for commands as a program makes them. They include one allocation
//! for the command on node 1, and one for the reply on each node.
//! Counting slows a node down, which is why the other benchmarks do not count.
#![expect(clippy::print_stdout, clippy::unwrap_used, reason = "a benchmark talks and gives up")]

use std::alloc::System;

use bytes::Bytes;
use raftline::{Config, Mailbox, Raft, Result, Status, Store, async_trait};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};
use support::process::Process;
use support::{ports, programs};
use tokio::task::JoinSet;

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// Clients, bytes of a value, and writes of each client.
const ROWS: [(usize, usize, usize); 5] =
    [(1, 128, 3000), (64, 128, 1000), (256, 128, 500), (16, 16 << 10, 500), (4, 1 << 20, 50)];
/// The first byte of a shared value, and that of a copy, which gets a reply. Any other command ends
/// a row, and is its title.
const SHARED: u8 = 0;
const COPIED: u8 = 1;

/// Prints what its process has allocated during each row.
struct Meter {
    id: u64,
    since: Region<'static, System>,
    writes: f64,
    bytes: f64,
}

#[async_trait]
impl Store for Meter {
    async fn apply(&mut self, command: &[u8]) -> Result<Vec<u8>> {
        if matches!(command[0], SHARED | COPIED) {
            (self.writes, self.bytes) = (self.writes + 1.0, self.bytes + command.len() as f64);
            return Ok(if command[0] == COPIED { vec![0] } else { Vec::new() });
        }
        let used = self.since.change();
        if self.writes > 0.0 {
            let count = (used.allocations + used.reallocations) as f64 / self.writes;
            let times = used.bytes_allocated as f64 / self.bytes;
            println!(
                "{}  {:<8} {count:>11.1} {times:>20.2}",
                String::from_utf8_lossy(command),
                self.id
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

fn node(id: u64, dir: &str, addr: &str) -> Raft<Meter> {
    let meter = Meter { id, since: Region::new(ALLOCATOR), writes: 0.0, bytes: 0.0 };
    let config = Config { data_dir: Some(format!("{dir}/{id}").into()), ..Config::default() };
    Raft::new(addr, meter, slog::Logger::root(slog::Discard, slog::o!()), config).unwrap()
}

async fn write_tables(mailbox: Mailbox) -> Result<()> {
    println!("a shared value on the leader, node 1");
    write_rows(&mailbox, 1, SHARED).await?;
    println!("copies on the leader, node 1");
    write_rows(&mailbox, 1, COPIED).await?;
    println!("copies on a follower, node 1, with node 2 as the leader");
    write_rows(&mailbox, 2, COPIED).await?;
    // The other nodes must print their last rows before they are killed.
    mailbox.transfer_leadership(1).await?;
    let end = mailbox.propose_indexed("end").await?.index;
    mailbox.wait_for(|s| is_applied_by_all(s, end)).await.map(drop)
}

fn is_applied_by_all(status: &Status, index: u64) -> bool {
    status.members.iter().all(|member| member.applied >= Some(index))
}

async fn write_rows(mailbox: &Mailbox, leader: u64, kind: u8) -> Result<()> {
    mailbox.propose("begin").await?;
    mailbox.transfer_leadership(leader).await?;
    println!("clients   bytes  node     allocations  bytes per byte of value");
    mailbox.propose("begin").await?;
    for (clients, size, writes) in ROWS {
        let value = Bytes::from(vec![kind; size]);
        let client = |(mailbox, value): (Mailbox, Bytes)| async move {
            for _ in 0..writes {
                let command = if kind == SHARED { value.clone() } else { value.to_vec().into() };
                mailbox.propose(command).await.unwrap();
            }
        };
        let all: JoinSet<()> =
            std::iter::repeat_n((mailbox.clone(), value), clients).map(client).collect();
        all.join_all().await;
        let end = mailbox.propose_indexed(format!("{clients:>7} {size:>7}")).await?.index;
        // Only a leader knows how far the others are.
        let is_done = |s: &Status| s.applied >= end && (leader != 1 || is_applied_by_all(s, end));
        let status = mailbox.wait_for(is_done).await?;
        assert_eq!(status.leader_id, leader, "the leader has changed");
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<()> {
    if let [_, id, dir, addrs @ ..] = &std::env::args().collect::<Vec<_>>()[..] {
        let id = id.parse().unwrap();
        return node(id, dir, &addrs[id as usize - 1]).start(id, addrs).await;
    }
    support::enter_root();
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path().to_str().unwrap();
    let addrs = ports::free_addrs(3).unwrap();
    let follower = |id| Process::start(programs::this().args([id, dir]).args(&addrs)).unwrap();
    let _followers = ["2", "3"].map(follower);
    let raft = node(1, dir, &addrs[0]);
    let rows = write_tables(raft.mailbox());
    raft.start_with(1, &addrs, rows).await
}
