//! What the archive costs.
//!
//! ```text
//! cargo bench --bench archive -- rate        writes of 256 callers, without and with it, in pairs
//! cargo bench --bench archive -- sqlite 2    the peak memory for a state of 2 GB; also `redb`. Linux only
//! ```
#![expect(clippy::print_stdout, reason = "a command-line program")]

use std::collections::HashMap;
use std::path::Path;
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use raftline::archive::Point;
use raftline::typed::{Machine, Replicated};
use raftline::{Archive, BoxError, Config, Context, Handle, Raft, Result, Store, redb, sqlite};

const WINDOW: Duration = Duration::from_secs(4);
const ROW: usize = 20_000;
const TABLE: redb::TableDefinition<u32, &str> = redb::TableDefinition::new("rows");

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Map(HashMap<u32, String>);

impl raftline::StateMachine for Map {
    type Command = (u32, String);
    type Reply = ();

    fn apply(&mut self, (key, value): (u32, String), _: &Context) {
        self.0.insert(key, value);
    }
}

struct Rows;

impl sqlite::StateMachine for Rows {
    type Command = u32;
    type Reply = ();
    const MIGRATIONS: &[(u32, &str)] = &[(1, "CREATE TABLE t(k INTEGER PRIMARY KEY, v TEXT)")];

    fn apply(&self, tx: &sqlite::Transaction<'_>, key: u32, _: &Context) -> Result<()> {
        Ok(tx.execute("REPLACE INTO t VALUES(?, ?)", (key, "x".repeat(ROW))).map(drop)?)
    }
}

impl redb::StateMachine for Rows {
    type Command = u32;
    type Reply = ();
    const TABLES: &[&dyn redb::AnyTable] = &[&TABLE];

    fn apply(&self, tx: &redb::Transaction, key: u32, _: &Context) -> Result<()> {
        tx.open_table(TABLE)?.insert(key, &*"x".repeat(ROW))?;
        Ok(())
    }
}

fn archive(dir: &Path) -> Result<Archive> {
    Archive::new(dir.join("archive").to_string_lossy(), Duration::from_secs(86_400))
}

fn config(dir: &Path, id: u64) -> Config {
    let (data_dir, request_timeout) = (Some(dir.join(id.to_string())), Duration::from_secs(600));
    Config { data_dir, request_timeout, ..Config::default() }
}

/// The writes a second of three durable nodes in this process.
async fn rate(is_archived: bool) -> Result<f64, BoxError> {
    let (dir, mut nodes, mut maps) = (tempfile::tempdir()?, Vec::new(), Vec::new());
    for id in 1..=3 {
        let (mut raft, map) = Raft::typed(
            "127.0.0.1:0",
            Map::default(),
            raftline::tracing_logger(),
            config(dir.path(), id),
        )?;
        if is_archived {
            raft = raft.with_archive(archive(dir.path())?, |_| Ok(Machine::new(Map::default())));
        }
        nodes.push(raft);
        maps.push(map);
    }
    let addrs = Vec::from_iter(nodes.iter().filter_map(Raft::listen_addr).map(str::to_owned));
    let nodes = Vec::from_iter(
        (1..).zip(nodes).map(|(id, raft)| tokio::spawn(raft.start(id, addrs.clone()))),
    );
    maps[0].propose((0, String::new())).await?;
    let (leader, began) =
        (&maps[maps[0].mailbox().status().await?.leader_id as usize - 1], Instant::now());
    let caller = |key, map: Handle<Map>| async move {
        let mut done = 0;
        while began.elapsed() < WINDOW {
            done += map.propose((key, "x".repeat(128))).await.map(|()| 1)?;
        }
        Ok(done)
    };
    let done = try_join_all((0..256).map(|key| tokio::spawn(caller(key, leader.clone())))).await?;
    let rate = f64::from(done.into_iter().sum::<Result<u32>>()?) / began.elapsed().as_secs_f64();
    if is_archived {
        let verified = leader.mailbox().history().verify().await?;
        assert!(
            verified.gaps == 0 && verified.problems.is_empty() && verified.bytes > 0,
            "{verified}"
        );
    }
    try_join_all(maps.iter().map(|map| map.mailbox().shutdown())).await?;
    try_join_all(nodes).await?.into_iter().collect::<Result<()>>()?;
    Ok(rate)
}

fn report(step: &str, began: Instant) -> Result<(), BoxError> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).ok_or("no VmHWM")?;
    println!("{:>4} s  {step}: the peak so far is {}", began.elapsed().as_secs(), peak.trim());
    Ok(())
}

/// Fills one node without an archive, and restarts it with one.
async fn large<S: Store, M: Replicated<Command = u32, Reply = ()>>(
    gigabytes: f64,
    node: impl Fn(Config) -> Result<(Raft<S>, Handle<M>)>,
    empty: fn(&Path) -> Result<S>,
) -> Result<(), BoxError> {
    let (dir, began) = (tempfile::tempdir()?, Instant::now());
    let fill = async |rows: &Handle<M>, count: u32| {
        for first in (0..count).step_by(100) {
            rows.propose_many(first..first + 100).await.into_iter().collect::<Result<()>>()?;
        }
        Ok(())
    };
    let (raft, rows) = node(config(dir.path(), 1))?;
    raft.start_with(1, [""; 0], fill(&rows, (gigabytes * 1e9 / ROW as f64) as u32)).await?;
    report("filled without an archive", began)?;
    let (raft, rows) = node(config(dir.path(), 1))?;
    let running = tokio::spawn(raft.with_archive(archive(dir.path())?, empty).start(1, [""; 0]));
    rows.mailbox().history().flush().await?;
    report("archived", began)?;
    fill(&rows, 1000).await?;
    rows.mailbox().history().restore(Point::Latest).await?;
    report("restored, and archived again", began)?;
    rows.mailbox().shutdown().await?;
    Ok(running.await??)
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let args = Vec::from_iter(std::env::args().skip(1).filter(|arg| arg != "--bench"));
    let (addr, logger) = ("127.0.0.1:0", raftline::tracing_logger);
    match Vec::from_iter(args.iter().map(String::as_str))[..] {
        [] | ["rate"] => {
            for _ in 0..5 {
                let (without, with) = (rate(false).await?, rate(true).await?);
                println!("{without:.0} writes/s without, {with:.0} with: {:.2}", with / without);
            }
            Ok(())
        }
        ["sqlite", size] => {
            large(
                size.parse()?,
                |c| Raft::sqlite(addr, Rows, logger(), c),
                |dir| sqlite::open(dir, Rows),
            )
            .await
        }
        ["redb", size] => {
            large(
                size.parse()?,
                |c| Raft::redb(addr, Rows, logger(), c),
                |dir| redb::open(dir, Rows),
            )
            .await
        }
        _ => Err("usage: rate | sqlite GIGABYTES | redb GIGABYTES".into()),
    }
}
