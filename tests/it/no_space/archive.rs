//! Past states around a refused command.

use std::time::Duration;

use raftline::archive::Point;
use raftline::sqlite::{self, Sqlite};
use raftline::testing::set_free_space;
use raftline::{Archive, Config, Error};

use super::rows::Rows;
use super::{ABOVE_RESERVE, AMPLE, LARGE, RESERVE, put, retrying};
use crate::support::{Calls, Spawn, assert_err, isolated, on_disk, steady};

#[simulated(multi_thread)]
async fn r58_a_past_state_lacks_a_refused_command_until_its_key_is_used_again() {
    let dir = tempfile::tempdir().unwrap();
    let database = dir.path().join("database");
    set_free_space(&database, ABOVE_RESERVE);
    let store = sqlite::open(&database, Rows::<1>).unwrap();
    let reader = store.reader();
    let config = steady(on_disk(dir.path().join("node")));
    let config = Config { disk_reserve: RESERVE, program_version: 1, ..config };
    let keep = Duration::from_secs(86_400);
    let archive = Archive::new(dir.path().join("archive").to_str().unwrap(), keep).unwrap();
    let node = isolated(store, config)
        .with_archive(archive.interval(Duration::from_millis(20)), |dir| sqlite::open(dir, Rows))
        .spawn_lead(1);
    let rows = reader.handle(node.mailbox.clone());
    let write = async |name| retrying(async || rows.propose_indexed(put(name, 1)).await).await;
    let write_large = async || rows.propose_once("key", put("large", LARGE)).await;
    node.until(|status| status.protocol >= 5).await;
    write("a").await.unwrap();
    // The archive begins before the refusal, and replays it on a disk with room.
    node.history().flush().await.unwrap();

    assert_err!(retrying(&write_large).await, Error::DiskFull { node: 0, .. });
    let (_, refused) = write("b").await.unwrap();
    set_free_space(&database, AMPLE);
    retrying(&write_large).await.unwrap();
    let (_, applied) = write("c").await.unwrap();
    node.history().flush().await.unwrap();

    for (index, wanted) in [(refused, "a b"), (applied, "a b c large")] {
        let past = node.history().open::<Sqlite<Rows>>(Point::Index(index)).await.unwrap();
        assert_eq!(past.query(()).await.unwrap().join(" "), wanted);
    }
    node.stop().await;
}
