//! The states that need release 0.2.0. README.md describes each.
//!
//! A key expires after a day, so a test cannot repeat one. Instead, the log above the snapshot repeats commands from
//! below it. A release that misreads the keys in the snapshot applies those commands twice.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use raftline::typed::{Codec, Machine, MessagePack};
use raftline::{Config, Mailbox, Store, offline};

use crate::generator::{self, COMMANDS, Failure, Lines, Nodes, READY, addr};
use crate::stores::{BACKED_UP, Host, PROGRAM, Registry, Synced, key};
use crate::{queue, store};

pub(crate) const STATES: [&str; 7] =
    ["keys", "typed", "synced", "jobs", "restored", "restoring", "reborn"];

/// Starts node 1 as the only member.
fn lead(nodes: &Nodes, store: impl Store, config: Config) -> Result<Mailbox, Failure> {
    let raft = nodes.build_with(1, Arc::new(nodes.network.endpoint(addr(1))), store, config)?;
    let mailbox = raft.mailbox();
    tokio::spawn(raft.lead(1));
    Ok(mailbox)
}

/// Proposes all commands with keys, takes a backup on the way if there is a path for it, and repeats four commands.
async fn put_with_keys(
    mailbox: &Mailbox,
    command: impl Fn(usize) -> Result<Vec<u8>, String>,
    backup: Option<&Path>,
) -> Result<(), Failure> {
    for n in 0..COMMANDS {
        if let Some(backup) = backup.filter(|_| n == BACKED_UP) {
            mailbox.backup(File::create(backup)?).await?;
        }
        mailbox.propose_once(key(n), command(n)?).await?;
        println!("{n}");
    }
    for n in [0, 1, COMMANDS - 2, COMMANDS - 1] {
        mailbox.propose_once(key(n), command(n)?).await?;
    }
    Ok(())
}

/// The states in which a backup is restored.
async fn restore(state: &str, nodes: &Nodes, root: &Path, backup: &Path) -> Result<(), Failure> {
    let (first, _second) = match state {
        "restored" => nodes.pair().await.map(|(first, second)| (first, Some(second)))?,
        _ => (nodes.start(1, state == "restoring")?, None),
    };
    first.put(0..BACKED_UP).await?;
    first.mailbox.backup(File::create(backup)?).await?;
    first.mailbox.propose("undone").await?;
    if state == "reborn" {
        first.stop().await?;
        std::fs::remove_dir_all(root.join("1"))?;
        offline::restore_backup(backup, root.join("1"), 1, &addr(1))?;
        return Ok(());
    }
    first.mailbox.restore(backup).await?;
    first.mailbox.set_leader_weight(1, 5).await?;
    Ok(first.put(BACKED_UP..COMMANDS).await?)
}

pub(crate) async fn reach(state: &str, root: &Path) -> Result<(), Failure> {
    if !STATES.contains(&state) {
        return generator::reach(state, root).await;
    }
    let nodes = Nodes::new(root, ["synced", "jobs"].contains(&state));
    let (dir, backup) = (root.join("1"), root.join("backup"));
    let line = |n: usize| Ok(n.to_string().into_bytes());
    match state {
        "keys" => {
            let mailbox = lead(&nodes, Lines::default(), Config::default())?;
            put_with_keys(&mailbox, line, Some(&backup)).await?;
        }
        "typed" => {
            let config = Config { program_version: PROGRAM, ..Config::default() };
            let mailbox = lead(&nodes, Machine::<Registry>::new(Registry::default()), config)?;
            mailbox.wait_for(|s| s.program_version == PROGRAM).await?;
            put_with_keys(&mailbox, |n| MessagePack::encode(&Host::new(n)), Some(&backup)).await?;
        }
        "synced" => {
            let mailbox = lead(&nodes, Synced::open(&dir)?, Config::default())?;
            put_with_keys(&mailbox, line, None).await?;
            mailbox.wait_for(|s| s.snapshot > generator::SNAPSHOT).await?;
        }
        "jobs" => {
            let mailbox = lead(&nodes, store::Jobs::open(&dir.join("jobs"))?, Config::default())?;
            let enqueue = |n: usize| {
                let command = queue::Command::Enqueue { text: n.to_string() };
                serde_json::to_vec(&command).map_err(|e| e.to_string())
            };
            put_with_keys(&mailbox, enqueue, Some(&backup)).await?;
            mailbox.propose(serde_json::to_vec(&queue::Command::Take { seconds: 1 })?).await?;
        }
        _ => restore(state, &nodes, root, &backup).await?,
    }
    println!("{READY}");
    std::future::pending().await
}
