//! Compatibility with data stored since 0.3.0: format 2, SQLite, redb, and many groups.

use std::fs;
use std::path::{Path, PathBuf};

use raftline::groups::cluster::Selection;
use raftline::{Config, Mailbox};

use super::books::{Book, WAKE, lead, sets_timer};
use super::shelves::{self, Node};
use super::{Released, each};
use crate::support::{config, pause, within_limit};

/// The last command in a backup.
const LAST_BACKED_UP: &str = "19 ";

fn all(state: &str) -> Vec<Released> {
    Released::without(&["0.1.0", "0.2.0"], state)
}

/// The stored times are old, or ahead of a slow clock, so nothing here depends on the health.
pub(super) fn small_segments() -> Config {
    Config { log_segment_size: 64 << 10, ..config() }
}

impl Released {
    pub(super) fn backup_of(&self, kind: &str) -> PathBuf {
        self.copy.path().join(format!("backup-{kind}"))
    }

    /// The rows as the release has computed them.
    pub(super) fn rows(&self, kind: &str) -> Vec<String> {
        let text = fs::read_to_string(self.copy.path().join(format!("rows-{kind}"))).unwrap();
        text.lines().map(str::to_owned).collect()
    }

    fn rows_in_backup(&self, kind: &str) -> Vec<String> {
        let mut rows = self.rows(kind);
        rows.truncate(rows.iter().position(|row| row.starts_with(LAST_BACKED_UP)).unwrap() + 1);
        rows
    }

    /// Checks that a book has the rows of the release, and each acknowledged command once. Then
    /// writes ten more, of which one sets a timer, and returns all rows.
    async fn continue_book(&self, kind: &str, book: &dyn Book) -> Vec<String> {
        let (released, found) = (self.rows(kind), book.rows().await.unwrap());
        assert_eq!(found.get(..released.len()), Some(&released[..]), "{kind}");
        // A killed process may have written one more command than it acknowledged.
        let count = found.iter().filter(|row| !row.starts_with(WAKE)).count();
        assert!((self.acknowledged..=self.acknowledged + 1).contains(&count), "{kind}: {count}");
        for n in count..count + 10 {
            book.write(n).await.unwrap();
        }
        let rows = book.rows().await.unwrap();
        let words: Vec<_> = rows.iter().map(|row| row.split(' ').next().unwrap()).collect();
        let wake = |n| (sets_timer(n) && book.is_typed()).then(|| WAKE.to_owned());
        let expected = (0..count + 10).flat_map(|n| [Some(n.to_string()), wake(n)]).flatten();
        assert_eq!(words, expected.collect::<Vec<_>>(), "{kind}");
        rows
    }
}

/// The databases lack the last 20 commands, and that in SQLite its second migration.
#[simulated(multi_thread)]
async fn a_typed_state_of_a_release_replays_the_same_tokens_seeds_timers_and_keys() {
    for state in ["format-2", "sqlite", "redb"] {
        each(all(state), async |released| {
            assert!(released.report(1).log.compacted.index > 1, "{state}");
            let start = || lead(state, released.root(), small_segments()).unwrap();
            let (node, book) = start();
            let rows = released.continue_book(state, &*book).await;
            node.crash().await.unwrap();
            let (node, book) = start();
            assert_eq!(book.rows().await.unwrap(), rows, "{state}");
            node.crash().await.unwrap();
        })
        .await;
    }
}

/// The node has a new port. The entry that announces it changes the membership, which ends a
/// restore that began before it.
pub(super) async fn restore(node: &Mailbox, backup: &Path) {
    while let Err(error) = node.restore(backup).await {
        assert!(error.to_string().contains("restore it again"), "{error}");
    }
}

#[simulated(multi_thread)]
async fn a_typed_backup_of_a_release_is_restored_online_and_offline() {
    for state in ["format-2", "sqlite", "redb"] {
        each(all(state), async |released| {
            let backup = released.backup_of(state);
            let start = || lead(state, released.root(), small_segments()).unwrap();
            let (node, book) = start();
            book.rows().await.unwrap();
            within_limit(restore(&node.0, &backup)).await;
            assert_eq!(book.rows().await.unwrap(), released.rows_in_backup(state), "{state}");
            node.crash().await.unwrap();

            released.bootstrap_from(backup).await;
            let (node, book) = start();
            assert_eq!(book.rows().await.unwrap(), released.rows_in_backup(state), "{state}");
            node.crash().await.unwrap();
        })
        .await;
    }
}

async fn start(released: &Released, count: u64) -> Vec<Node> {
    shelves::start(released.root(), count, &small_segments()).await.unwrap()
}

async fn crash(nodes: Vec<Node>) {
    for node in nodes {
        node.task.crash().await.unwrap();
    }
}

/// Checks the names, the zones and the placement by hand, and the groups beside `main`.
async fn assert_catalogue(released: &Released, node: &Node, kinds: &[&str]) {
    for kind in kinds {
        let names: &[&str] = match *kind {
            "shared" => &["#0-of-4", "main"],
            "redb" => &["main"],
            _ => &["copy", "main"],
        };
        assert_eq!(node.kinds[kind].list().await.unwrap(), names);
    }
    let copy = node.kinds[kinds[0]].open("copy").await.unwrap();
    assert_eq!(copy.rows().await.unwrap(), released.rows_in_backup(kinds[0]));
    assert_eq!(node.kinds["shared"].shard("key").await.unwrap().rows().await.unwrap().len(), 1);
    for status in node.cluster.nodes().await {
        assert_eq!(status.zone, format!("zone-{}", status.id));
    }
    for group in node.cluster.groups(Selection::All, "", 10).await {
        assert_eq!(group.is_pinned, group.name == "typed/main", "{group:?}");
    }
}

/// Waits until all replicas of `main` have taken part in a comparison. None may differ.
async fn assert_replicas_agree(nodes: &[Node], kind: &str) {
    loop {
        for node in nodes {
            let Ok(replica) = node.kinds[kind].open("main").await.unwrap().replica() else {
                continue;
            };
            let comparison = replica.compare().await.unwrap();
            assert!(comparison.groups.len() <= 1, "{kind}: {comparison:?}");
            if comparison.all_agree() {
                return;
            }
        }
        pause().await;
    }
}

#[simulated(multi_thread)]
async fn groups_go_on_where_a_release_was_killed() {
    for (state, count, kinds) in shelves::STATES {
        each(all(state), async |released| {
            let (nodes, mut written) = (start(&released, count).await, Vec::new());
            assert_catalogue(&released, &nodes[0], kinds).await;
            for kind in kinds {
                let book = nodes[0].kinds[kind].open("main").await.unwrap();
                written.push(released.continue_book(kind, &*book).await);
                within_limit(assert_replicas_agree(&nodes, kind)).await;
            }
            crash(nodes).await;

            let nodes = start(&released, count).await;
            for node in &nodes {
                assert_catalogue(&released, node, kinds).await;
                for (kind, rows) in kinds.iter().zip(&written) {
                    let book = node.kinds[kind].open("main").await.unwrap();
                    assert_eq!(book.rows().await.unwrap(), *rows, "{kind}");
                }
            }
            crash(nodes).await;
        })
        .await;
    }
}

#[simulated(multi_thread)]
async fn a_group_that_a_release_deleted_begins_empty_and_its_backups_become_groups() {
    for (state, count, kinds) in shelves::STATES {
        each(all(state), async |released| {
            let nodes = start(&released, count).await;
            for kind in kinds {
                let shelf = &nodes[0].kinds[kind];
                assert!(!shelf.list().await.unwrap().contains(&"gone".to_owned()), "{kind}");
                let rows = shelf.open("gone").await.unwrap().rows().await.unwrap();
                assert!(rows.is_empty(), "{kind}: {rows:?}");
                shelf.delete("main").await.unwrap();
                let book = shelf.create_from("main", &released.backup_of(kind)).await.unwrap();
                assert_eq!(book.rows().await.unwrap(), released.rows_in_backup(kind), "{kind}");
            }
            crash(nodes).await;
        })
        .await;
    }
}
