//! The states that need release 0.5.0. README.md describes each.

use std::fs;
use std::ops::Range;
use std::path::Path;

use raftline::typed::Machine;
use raftline::{Config, Handle, offline};

use crate::books::Task;
use crate::generator::{COMMANDS, Failure, READY, addr};
use crate::notes::{self, Notes};
use crate::seats::{self, COPIED, Rule, SOLD};
use crate::states_3::{config, save};
use crate::stores::BACKED_UP;

pub(crate) async fn stop(Task(mailbox, task): Task) -> Result<(), Failure> {
    mailbox.shutdown().await?;
    Ok(task.await??)
}

/// Every second key has the form of those that a `Client` generates.
async fn write_note(handle: &Handle<Notes>, n: usize) -> Result<(), Failure> {
    let prefix: &[u8] = if n.is_multiple_of(2) { &[0xff, 0xc1, 0] } else { &[] };
    let key = [prefix, &(n as u128).to_be_bytes()].concat();
    let note = [Some(None), None, Some(Some(n))][n % 3];
    assert_eq!(handle.propose_once(key, note).await?, note);
    Ok(())
}

async fn format_4(root: &Path) -> Result<(), Failure> {
    let backup = root.join("backup-format-4");
    let contents = Notes(vec![(Some(None), "imported".to_owned())]);
    raftline::import(&Machine::<Notes>::new(contents), &backup).await?;
    offline::restore_backup(backup, root.join("1"), 1, &addr(1))?;
    let (task, handle) = notes::lead(root, config())?;
    for n in 0..COMMANDS {
        if n == BACKED_UP {
            task.0.snapshot_now().await?;
        }
        write_note(&handle, n).await?;
        println!("{n}");
    }
    for n in [0, 1, COMMANDS - 2, COMMANDS - 1] {
        write_note(&handle, n).await?;
    }
    fs::write(root.join("rows-format-4"), handle.read(Notes::rows).await?.join("\n"))?;
    // A shutdown records the digests of all replies.
    stop(task).await
}

fn whole_log() -> Config {
    Config { snapshot_trailing_entries: 2 * SOLD, ..config() }
}

async fn sell(root: &Path, numbers: Range<u64>) -> Result<Task, Failure> {
    let (task, handle) = seats::lead(Rule::Old, root, whole_log())?;
    task.0.wait_for(|status| status.program_version == Rule::Old as u32).await?;
    for seat in numbers {
        assert!(handle.propose(seat).await?);
        println!("{seat}");
    }
    Ok(task)
}

async fn changed_replay(root: &Path) -> Result<(), Failure> {
    stop(sell(root, 0..COPIED).await?).await?;
    let lose_commits = save(root.join("1/redb"))?;
    let task = sell(root, COPIED..SOLD).await?;
    // Release 0.5.0 writes its file of reply digests within a second, and not at a shutdown.
    let written = task.0.status().await?.up_ms;
    task.0.wait_for(|status| status.up_ms > written + 3000).await?;
    stop(task).await?;
    lose_commits()?;

    let (task, _) = seats::lead(Rule::New, root, whole_log())?;
    task.0.wait_for(|status| status.health.contains("replay-differs")).await?;
    stop(task).await
}

pub(crate) async fn reach(state: &str, root: &Path) -> Result<(), Failure> {
    fs::create_dir_all(root)?;
    match state {
        notes::STATE => format_4(root).await?,
        seats::STATE => changed_replay(root).await?,
        _ => return crate::states_4::reach(state, root).await,
    }
    println!("{READY}");
    std::future::pending().await
}
