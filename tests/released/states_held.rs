//! The states in which `Config::max_protocol` has held a cluster at an old protocol version, whose
//! number ends their names. README.md describes each. No release after 0.8.0 can write them.

use std::fs::{self, File};
use std::path::Path;
use std::time::Duration;

use raftline::sqlite::{self, Transaction};
use raftline::transport::memory::MemoryNetwork;
use raftline::{Config, Context, Mailbox, Status};

use crate::generator::{COMMANDS, Failure, Lines, Nodes, READY, addr};
use crate::held::{self, DAYS, POSTS, Script, UNIQUE_DAYS, VOTERS};
use crate::states_5::stop;
use crate::stores::BACKED_UP;

pub(crate) const STATES: [&str; 18] = [
    "voters-1",
    "voters-2",
    "voters-3",
    "voters-4",
    "voters-5",
    "voters-6",
    "voters-7",
    "groups-3",
    "groups-4",
    "groups-5",
    "groups-6",
    "groups-7",
    "words-2",
    "words-4",
    "failed-migration-3",
    "large-migration-4",
    "large-row-4",
    "cascaded-5",
];

fn config(protocol: u32) -> Config {
    Config { max_protocol: Some(protocol), ..crate::states_3::config() }
}

async fn await_voters(mailbox: &Mailbox, count: usize, protocol: u32) -> Result<Status, Failure> {
    let voters = |status: &Status| status.members.iter().filter(|member| member.voter).count();
    let is_ready = |s: &Status| s.has_leader() && voters(s) == count && s.protocol == protocol;
    Ok(mailbox.wait_for(is_ready).await?)
}

/// Makes node 1 the leader of a `Raft` or a group, and has each replica take a snapshot.
async fn lead_and_snapshot(replicas: &[Mailbox], protocol: u32) -> Result<(), Failure> {
    for replica in replicas {
        await_voters(replica, VOTERS.len(), protocol).await?;
        replica.read_index().await?;
        replica.snapshot_now().await?;
    }
    Ok(replicas[0].transfer_leadership(1).await?)
}

/// Node 1 appends a command that reaches no other node.
async fn append_in_vain<T>(network: &MemoryNetwork, propose: impl Future<Output = T>) {
    network.cut(&addr(1), &addr(2));
    assert!(tokio::time::timeout(Duration::from_millis(300), propose).await.is_err());
}

async fn voters(root: &Path, protocol: u32) -> Result<(), Failure> {
    let network = MemoryNetwork::new(1);
    let start = |id| held::voter(&network, root, id, config(protocol));
    let [first, second, third] = [start(1)?, start(2)?, start(3)?];
    let handle = &first.1;
    await_voters(handle.mailbox(), VOTERS.len(), protocol).await?;
    for n in 0..BACKED_UP {
        handle.propose(n).await?;
        println!("{n}");
    }
    lead_and_snapshot(&[&first, &second, &third].map(|node| node.0.0.clone()), protocol).await?;
    handle.mailbox().backup(File::create(root.join("backup-stamps"))?).await?;

    third.0.crash().await?;
    for n in BACKED_UP..COMMANDS {
        handle.propose(n).await?;
        println!("{n}");
    }
    fs::write(root.join("rows-stamps"), held::rows(&handle.query(()).await?).join("\n"))?;
    append_in_vain(&network, handle.propose(COMMANDS)).await;
    first.0.crash().await?;
    Ok(second.0.crash().await?)
}

async fn groups(root: &Path, protocol: u32) -> Result<(), Failure> {
    let network = MemoryNetwork::new(1);
    let start = |id| held::host(&network, root, id, config(protocol), held::stamps);
    let [first, second, third] = [start(1)?, start(2)?, start(3)?];
    await_voters(&first.0.0, VOTERS.len(), protocol).await?;
    let group = first.1.open("main").await?;
    for n in 0..BACKED_UP {
        group.propose(n).await?;
        println!("{n}");
    }
    let mut replicas = Vec::new();
    for (_, kind) in [&first, &second, &third] {
        let group = kind.open("main").await?;
        group.query(()).await?;
        replicas.push(group.mailbox()?);
    }
    lead_and_snapshot(&replicas, protocol).await?;
    replicas[0].backup(File::create(root.join("backup-stamps"))?).await?;

    third.0.crash().await?;
    for n in BACKED_UP..COMMANDS {
        group.propose(n).await?;
        println!("{n}");
    }
    fs::write(root.join("rows-stamps"), held::rows(&group.query(()).await?).join("\n"))?;
    append_in_vain(&network, group.propose(COMMANDS)).await;
    first.0.crash().await?;
    Ok(second.0.crash().await?)
}

async fn words(root: &Path, protocol: u32) -> Result<(), Failure> {
    let nodes = Nodes::new(root, false);
    let transport = std::sync::Arc::new(nodes.network.endpoint(addr(1)));
    let raft = nodes.build_with(1, transport, Lines::default(), config(protocol))?;
    let task = crate::books::Task(raft.mailbox(), tokio::spawn(raft.lead(1)));
    await_voters(&task.0, 1, protocol).await?;
    task.0.propose("0").await?;
    for reply in task.0.propose_many(["a", "boom", "c"]).await {
        reply?;
    }
    stop(task).await
}

async fn failed_migration(root: &Path, protocol: u32) -> Result<(), Failure> {
    let (task, handle) = held::lead(Script::<DAYS>, root, config(protocol))?;
    handle.propose("INSERT INTO days VALUES(1), (1)".to_owned()).await?;
    drop(handle);
    stop(task).await?;

    let (task, handle) = held::lead(Script::<UNIQUE_DAYS>, root, config(protocol))?;
    task.0.wait_for(|status| status.health.contains("migration-failed")).await?;
    handle.propose("DELETE FROM days WHERE rowid = 2".to_owned()).await?;
    drop(handle);
    stop(task).await
}

/// The migrations and the commands of the program in `tests/it/no_space/rows.rs`.
struct Rows<const VERSION: usize>;

impl<const VERSION: usize> sqlite::StateMachine for Rows<VERSION> {
    type Command = (String, u32);
    type Reply = String;
    const MIGRATIONS: &[(u32, &str)] = [
        (1, "CREATE TABLE rows(name TEXT PRIMARY KEY, data BLOB)"),
        (2, "INSERT INTO rows VALUES('migrated', zeroblob(12000000))"),
    ]
    .split_at(VERSION)
    .0;

    fn apply(
        &self,
        tx: &Transaction<'_>,
        (name, size): Self::Command,
        _: &Context,
    ) -> raftline::Result<String> {
        tx.execute("REPLACE INTO rows VALUES(?, zeroblob(?))", (&name, size))?;
        Ok(name)
    }
}

impl<const VERSION: usize> sqlite::Queries for Rows<VERSION> {
    type Query = ();
    type Answer = ();

    fn query(&self, _: &Transaction<'_>, (): ()) -> raftline::Result<()> {
        Ok(())
    }
}

/// Deletes the databases below a path, so that the next start replays the logs.
fn lose_databases(path: &Path) -> std::io::Result<()> {
    if path.ends_with("sqlite") || path.ends_with("store") {
        return fs::remove_dir_all(path);
    }
    path.read_dir().into_iter().flatten().try_for_each(|entry| lose_databases(&entry?.path()))
}

/// Keeps the log from its beginning.
fn whole_log(protocol: u32) -> Config {
    Config { snapshot_trailing_entries: 100, ..config(protocol) }
}

async fn large_migration(root: &Path, protocol: u32) -> Result<(), Failure> {
    let (task, handle) = held::lead(Rows::<1>, root, whole_log(protocol))?;
    handle.propose(("a".to_owned(), 1)).await?;
    drop(handle);
    stop(task).await?;

    let (task, handle) = held::lead(Rows::<2>, root, whole_log(protocol))?;
    task.0.wait_for(|status| status.program_version == 2).await?;
    drop(handle);
    stop(task).await?;
    Ok(lose_databases(root)?)
}

async fn large_row(root: &Path, protocol: u32) -> Result<(), Failure> {
    let network = MemoryNetwork::new(1);
    let start = |id| {
        held::host(&network, root, id, whole_log(protocol), |node| node.sqlite("k", |_| Rows::<1>))
    };
    let nodes = [start(1)?, start(2)?, start(3)?];
    await_voters(&nodes[0].0.0, VOTERS.len(), protocol).await?;
    let group = nodes[0].1.open("g").await?;
    group.propose(("a".to_owned(), 1)).await?;
    group.propose(("large".to_owned(), 2_000_000)).await?;
    drop(group);
    for (task, _) in nodes {
        task.crash().await?;
    }
    Ok(lose_databases(root)?)
}

async fn cascaded(root: &Path, protocol: u32) -> Result<(), Failure> {
    let (task, handle) = held::lead(Script::<POSTS>, root, whole_log(protocol))?;
    assert_eq!(handle.query("SELECT count(*) FROM posts".to_owned()).await?, 0);
    drop(handle);
    stop(task).await?;
    Ok(lose_databases(root)?)
}

pub(crate) async fn reach(state: &str, root: &Path) -> Result<(), Failure> {
    let Some((name, protocol)) = state.rsplit_once('-').filter(|_| STATES.contains(&state)) else {
        return crate::states_6::reach(state, root).await;
    };
    let protocol = protocol.parse()?;
    fs::create_dir_all(root)?;
    match name {
        "voters" => voters(root, protocol).await?,
        "groups" => groups(root, protocol).await?,
        "words" => words(root, protocol).await?,
        "failed-migration" => failed_migration(root, protocol).await?,
        "large-migration" => large_migration(root, protocol).await?,
        "large-row" => large_row(root, protocol).await?,
        _ => cascaded(root, protocol).await?,
    }
    println!("{READY}");
    std::future::pending().await
}
