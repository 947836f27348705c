//! The states in which `Config::max_protocol` has held a cluster at an old protocol version, whose
//! number ends their names. README.md describes each.

use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use raftline::transport::memory::MemoryNetwork;
use raftline::{Config, Mailbox, Status};

use crate::books::Task;
use crate::generator::{COMMANDS, Failure, Lines, Nodes, READY, addr};
use crate::held::{self, VOTERS};
use crate::stores::BACKED_UP;

/// Those of 0.9.0, the last release that writes version 7.
pub(crate) const STATES: [&str; 6] =
    ["voters-7", "voters-8", "groups-7", "groups-8", "young-group-7", "later-variant-7"];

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

async fn young_group(root: &Path, protocol: u32) -> Result<(), Failure> {
    let network = MemoryNetwork::new(1);
    let start = |id| held::host(&network, root, id, config(protocol), held::stamps);
    let nodes = [start(1)?, start(2)?, start(3)?];
    await_voters(&nodes[0].0.0, VOTERS.len(), protocol).await?;
    nodes[0].1.open("main").await?.propose(0).await?;
    println!("0");
    for (task, _) in nodes {
        task.crash().await?;
    }
    Ok(())
}

async fn later_variant(root: &Path, protocol: u32) -> Result<(), Failure> {
    let nodes = Nodes::new(root, false);
    let transport = Arc::new(nodes.network.endpoint(addr(1)));
    let raft = nodes.build_with(1, transport, Lines::default(), config(protocol))?;
    let task = Task(raft.mailbox(), tokio::spawn(raft.lead(1)));
    task.0.propose([1, 0, 0, 0, 7].to_vec()).await?;
    task.crash().await?;
    Ok(())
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
        "young-group" => young_group(root, protocol).await?,
        _ => later_variant(root, protocol).await?,
    }
    println!("{READY}");
    std::future::pending().await
}
