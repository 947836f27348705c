//! Compatibility with data stored since 0.4.0: continuous archives, packed lists of bytes, generated
//! columns, and groups that were restored in place.

use std::fs;
use std::path::Path;

use raftline::archive::{History, Point};
use raftline::transport::PROTOCOL;

use super::archives::{self, Books, POINTS, STATES, Seen, archive};
use super::books::Task;
use super::third::small_segments;
use super::{Released, each};
use crate::support::Calls;

/// The releases before 0.4.0.
pub(super) const EARLIER: &[&str] = &["0.1.0", "0.2.0", "0.3.0"];

impl Released {
    /// The last one is the state in which the release was killed.
    fn points(&self) -> Vec<Seen> {
        serde_json::from_slice(&fs::read(self.copy.path().join(POINTS)).unwrap()).unwrap()
    }

    /// Starts a node below `root`, with the archive of the release.
    async fn start_archived(&self, state: &str, root: &Path) -> (Task, Books) {
        let archive = archive(self.copy.path()).unwrap();
        archives::start(state, root, archive, small_segments()).await.unwrap()
    }

    async fn assert_archive_is_whole(&self) {
        let found = archive(self.copy.path()).unwrap().verify(|_| ()).await.unwrap();
        let [cluster] = &found[..] else { panic!("{found:?}") };
        assert!(cluster.problems.is_empty() && cluster.bytes > 0, "{cluster:?}");
    }
}

async fn assert_restores(history: History, books: &Books, seen: &Seen) {
    let Seen { point, group, rows } = seen;
    let history = match group {
        Some(group) => history.group(group),
        None => history,
    };
    history.restore(point.parse().unwrap()).await.expect(point);
    assert_eq!(books.rows(rows.keys()).await.unwrap(), *rows, "{point}");
}

#[simulated(multi_thread)]
async fn a_new_cluster_restores_each_point_that_a_release_archived() {
    for state in STATES {
        each(Released::without(EARLIER, state), async |released| {
            released.assert_archive_is_whole().await;
            let empty = tempfile::tempdir().unwrap();
            let (node, books) = released.start_archived(state, empty.path()).await;
            for seen in released.points() {
                assert_restores(node.0.history().foreign(), &books, &seen).await;
            }
            node.crash().await.unwrap();
        })
        .await;
    }
}

#[simulated(multi_thread)]
async fn an_upgraded_node_continues_the_state_and_the_archive_of_a_release() {
    for state in STATES {
        each(Released::without(EARLIER, state), async |released| {
            let (node, books) = released.start_archived(state, released.root()).await;
            let (points, names) = (released.points(), books.names());
            assert_eq!(books.rows(&names).await.unwrap(), points.last().unwrap().rows, "{state}");
            for name in &names {
                let book = books.open(name).await.unwrap();
                book.replica().unwrap().until(|status| status.protocol == PROTOCOL).await;
                book.write(released.acknowledged).await.unwrap();
            }
            let point = Point::Time(node.0.history().flush().await.unwrap()).to_string();
            let upgraded = Seen { point, group: None, rows: books.rows(&names).await.unwrap() };
            for seen in [&points[0], &upgraded] {
                assert_restores(node.0.history(), &books, seen).await;
            }
            node.crash().await.unwrap();
            released.assert_archive_is_whole().await;
        })
        .await;
    }
}
