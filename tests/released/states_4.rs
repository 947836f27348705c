//! The states that need release 0.4.0. README.md describes each.
//!
//! The stored rows come from the live states, never from a replay of the archive.

use std::fs;
use std::ops::Range;
use std::path::Path;

use raftline::archive::{History, Point};

use crate::archives::{self, Books, POINTS, STATES, Seen, archive};
use crate::generator::{Failure, READY};
use crate::states_3::{self, config};

/// Writes commands to each group, once it has a base. Returns a time after them.
async fn write(history: &History, books: &Books, commands: Range<usize>) -> Result<Seen, Failure> {
    let mut all = Vec::new();
    for name in books.names() {
        all.push(books.open(&name).await?);
    }
    history.flush().await?;
    states_3::write(&all, commands).await?;
    let point = Point::Time(history.flush().await?).to_string();
    Ok(Seen { point, group: None, rows: books.rows(&books.names()).await? })
}

/// The last index of the first group.
async fn last_index(history: &History, books: &Books) -> Result<Seen, Failure> {
    let range = history.ranges().await?.remove(0);
    let rows = books.rows([&range.group.clone().unwrap_or_default()]).await?;
    Ok(Seen { point: range.last_index.to_string(), group: range.group, rows })
}

/// The last state of a group that is then deleted.
async fn deleted(history: &History, books: &Books) -> Result<Option<Seen>, Failure> {
    let Books::Many(kinds) = books else { return Ok(None) };
    let name = "typed/gone".to_owned();
    books.open(&name).await?.write(0).await?;
    let rows = books.rows([&name]).await?;
    history.flush().await?;
    kinds["typed"].delete("gone").await?;
    Ok(Some(Seen { point: Point::Latest.to_string(), group: Some(name), rows }))
}

pub(crate) async fn reach(state: &str, root: &Path) -> Result<(), Failure> {
    if !STATES.contains(&state) {
        return states_3::reach(state, root).await;
    }
    fs::create_dir_all(root)?;
    let (task, books) = archives::start(state, root, archive(root)?, config()).await?;
    let history = task.0.history();
    let mut seen = vec![write(&history, &books, 0..7).await?];
    write(&history, &books, 7..10).await?;
    seen.push(last_index(&history, &books).await?);
    task.0.shutdown().await?;
    task.1.await??;

    // A new term begins a new chapter.
    let (task, books) = archives::start(state, root, archive(root)?, config()).await?;
    let history = task.0.history();
    let undone = write(&history, &books, 10..13).await?;
    let undo = history.restore(seen[0].point.parse()?).await?.undo.ok_or("no undo point")?;
    seen.push(Seen { point: undo.to_string(), ..undone });
    seen.extend(deleted(&history, &books).await?);
    let last = write(&history, &books, 13..20).await?;
    seen.push(Seen { point: Point::Latest.to_string(), ..last });
    fs::write(root.join(POINTS), serde_json::to_string_pretty(&seen)?)?;
    println!("{READY}");
    std::future::pending().await
}
