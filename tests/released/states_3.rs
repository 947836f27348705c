//! The states that need release 0.3.0. README.md describes each.
//!
//! As in `states_2.rs`, the log repeats keys whose first use is only in a snapshot or a database.
//! The files `rows-*` hold what the release answered after the first 40 commands.

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use raftline::{Config, Raft};

use crate::books::{self, Book, Sql, Task, WAKE, logger, sets_timer};
use crate::generator::{COMMANDS, Failure, READY, held_version};
use crate::shelves::{self, Node};
use crate::stores::BACKED_UP;

pub(crate) const STATES: [&str; 5] = ["format-2", "sqlite", "redb", "groups", "databases"];

pub(crate) fn config() -> Config {
    Config {
        log_segment_size: 64 << 10,
        snapshot_trailing_entries: 3,
        request_timeout: Duration::from_secs(30),
        max_protocol: held_version(),
        ..Config::default()
    }
}

/// Writes each command to all books, and prints it. It waits for each timer, so that the log gets an
/// entry that holds only a wake.
pub(crate) async fn write(books: &[Box<dyn Book>], commands: Range<usize>) -> Result<(), Failure> {
    for n in commands {
        for book in books {
            book.write(n).await?;
            let has_woken =
                |rows: Vec<String>| rows.last().is_some_and(|row| row.starts_with(WAKE));
            while sets_timer(n) && book.is_typed() && !has_woken(book.rows().await?) {}
        }
        println!("{n}");
    }
    Ok(())
}

/// Repeats four commands, and stores the rows.
async fn finish(book: &dyn Book, rows: &Path) -> Result<(), Failure> {
    for n in [0, 1, COMMANDS - 2, COMMANDS - 1].into_iter().filter(|_| book.is_typed()) {
        book.write(n).await?;
    }
    Ok(fs::write(rows, book.rows().await?.join("\n"))?)
}

/// The state in SQLite begins with the program that has one migration.
fn lead_first(state: &str, root: &Path) -> raftline::Result<(Task, Box<dyn Book>)> {
    if state != "sqlite" {
        return books::lead(state, root, config());
    }
    let config = Config { data_dir: Some(root.join("1")), ..config() };
    let (raft, handle) = Raft::sqlite("127.0.0.1:0", Sql::<1>, logger(), config)?;
    Ok((Task(raft.mailbox(), tokio::spawn(raft.lead(1))), Box::new(handle)))
}

/// Reads the files of a closed database. The result puts them back, so that the database lacks its
/// later commits, as after a power loss.
pub(crate) fn save(database: PathBuf) -> io::Result<impl FnOnce() -> io::Result<()>> {
    let mut synced = Vec::new();
    for file in database.read_dir().into_iter().flatten() {
        let path = file?.path();
        synced.push((fs::read(&path)?, path));
    }
    Ok(move || {
        if database.exists() {
            fs::remove_dir_all(&database)?;
            fs::create_dir(&database)?;
        }
        synced.into_iter().try_for_each(|(bytes, path)| fs::write(path, bytes))
    })
}

async fn alone(state: &str, root: &Path) -> Result<(), Failure> {
    let (Task(mailbox, task), book) = lead_first(state, root)?;
    write(&[book], 0..BACKED_UP).await?;
    mailbox.backup(File::create(root.join(format!("backup-{state}")))?).await?;
    mailbox.shutdown().await?;
    task.await??;
    let lose_commits = save(root.join("1").join(state))?;

    let (task, book) = books::lead(state, root, config())?;
    let books = [book];
    write(&books, BACKED_UP..COMMANDS).await?;
    finish(&*books[0], &root.join(format!("rows-{state}"))).await?;
    task.crash().await?;
    Ok(lose_commits()?)
}

/// The commands of the catalogue that follow its snapshot.
async fn operate(nodes: &[Node], kinds: &[&str], root: &Path) -> Result<(), Failure> {
    let Node { kinds: shelves, cluster, .. } = &nodes[0];
    for kind in kinds {
        shelves[kind].delete("gone").await?;
    }
    let first = kinds[0];
    shelves[first].create_from("copy", &root.join(format!("backup-{first}"))).await?;
    if nodes.len() > 1 {
        let replicas = cluster.group("typed/main").await?.replicas;
        let (from, stays) = (replicas[0].node, replicas[1].node);
        cluster.move_replica("typed/main", from, 6 - from - stays).await?;
        cluster.set_replicas("shared", 3).await?;
    }
    Ok(())
}

async fn many(root: &Path, count: u64, kinds: &[&str]) -> Result<(), Failure> {
    let nodes = shelves::start(root, count, &config()).await?;
    let (shelves, mut books) = (&nodes[0].kinds, Vec::new());
    for kind in kinds {
        books.push(shelves[kind].open("main").await?);
        shelves[kind].open("gone").await?.write(0).await?;
    }
    shelves["shared"].shard("key").await?.write(0).await?;
    write(&books, 0..BACKED_UP).await?;
    for node in &nodes {
        node.task.0.snapshot_now().await?;
        for kind in kinds {
            if let Ok(replica) = node.kinds[kind].open("main").await?.replica() {
                replica.backup(File::create(root.join(format!("backup-{kind}")))?).await?;
            }
        }
    }
    operate(&nodes, kinds, root).await?;
    write(&books, BACKED_UP..COMMANDS).await?;
    for (book, kind) in books.iter().zip(kinds) {
        finish(&**book, &root.join(format!("rows-{kind}"))).await?;
    }
    // It is killed while it writes.
    write(&books, COMMANDS..COMMANDS + 2).await?;
    println!("{READY}");
    write(&books, COMMANDS + 2..usize::MAX).await
}

pub(crate) async fn reach(state: &str, root: &Path) -> Result<(), Failure> {
    if !STATES.contains(&state) {
        return crate::states_2::reach(state, root).await;
    }
    fs::create_dir_all(root)?;
    match shelves::STATES.into_iter().find(|(name, ..)| *name == state) {
        Some((_, count, kinds)) => many(root, count, kinds).await?,
        None => alone(state, root).await?,
    }
    println!("{READY}");
    std::future::pending().await
}
