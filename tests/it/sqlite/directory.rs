//! Where the files of a node with a database are.

use raftline::{Config, Raft};

use super::Program;
use super::descriptors::is_alone;
use crate::support::{ANY_PORT, logger};

#[real(processes)]
async fn the_log_is_beside_the_database_after_a_change_of_the_working_directory() {
    if !is_alone("the_log_is_beside_the_database") {
        return;
    }
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    std::env::set_current_dir(first.path()).unwrap();
    let config = Config { data_dir: Some("data".into()), ..Config::default() };
    let (raft, handle) = Raft::sqlite(ANY_PORT, Program::<1>, logger(), config).unwrap();

    std::env::set_current_dir(second.path()).unwrap();
    let work = handle.propose("SELECT 1".to_owned());
    assert_eq!(raft.start_with(1, Vec::<String>::new(), work).await.unwrap(), "1");
    assert_eq!(second.path().read_dir().unwrap().count(), 0);
}

#[real(processes)]
async fn an_opened_database_is_read_after_a_change_of_the_working_directory() {
    if !is_alone("an_opened_database_is_read") {
        return;
    }
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    std::env::set_current_dir(first.path()).unwrap();
    let store = raftline::sqlite::open("sqlite", Program::<1>).unwrap();

    std::env::set_current_dir(second.path()).unwrap();
    let reader = store.reader();
    let data_dir = Some(first.path().join("log"));
    let config = Config { data_dir, program_version: 1, ..Config::default() };
    let raft = Raft::new(ANY_PORT, store, logger(), config).unwrap();
    let handle = reader.handle(raft.mailbox());
    let work = async {
        handle.propose("SELECT 1".to_owned()).await?;
        handle.read(|db| Ok(db.query_row("SELECT 7", [], |row| row.get::<_, u8>(0))?)).await
    };
    assert_eq!(raft.start_with(1, Vec::<String>::new(), work).await.unwrap(), 7);
    assert_eq!(second.path().read_dir().unwrap().count(), 0);
}
