//! Members with unequal limits.

use raftline::{Config, Error, Mailbox, Raft, Result};
use tokio::task::JoinHandle;

use crate::support::{Journal, Put, config, logger, number};

const LARGE: usize = 3 << 20;

/// A configuration that accepts commands of at most 64 KiB.
fn small() -> Config {
    Config { max_entry_size: 64 << 10, max_size_per_msg: 64 << 10, ..config() }
}

fn start(id: u64, config: Config, peers: Vec<String>) -> (Mailbox, JoinHandle<Result<()>>, String) {
    let raft = Raft::new("127.0.0.1:0", Journal::default(), logger(), config).unwrap();
    let addr = raft.listen_addr().unwrap().to_owned();
    (raft.mailbox(), tokio::spawn(raft.start(id, peers)), addr)
}

/// Node 1 commits a large command and restarts with the configuration `again`. Node 2 then joins
/// with `second`, and must receive the command.
async fn a_large_entry_reaches(again: Config, second: Config) {
    let root = tempfile::tempdir().unwrap();
    let at = |id: u64, config: Config| Config {
        data_dir: Some(root.path().join(id.to_string())),
        ..config
    };
    let (one, ends, _) = start(1, at(1, config()), Vec::new());
    one.put(vec![7; LARGE]).await;
    one.shutdown().await.unwrap();
    ends.await.unwrap().unwrap();

    let (one, _ends, addr) = start(1, at(1, again), Vec::new());
    one.wait_for(|s| s.leader_id == 1).await.unwrap();
    let (two, _ends, _) = start(2, at(2, second), vec![addr]);
    two.wait_for(|s| s.applied > 0 && s.applied == s.commit).await.unwrap();
    assert_eq!(number(&two.query(Vec::new()).await.unwrap()), 1);
    assert_eq!(two.query(b"0".to_vec()).await.unwrap().len(), LARGE);
}

/// The limit applies only to proposals. Committed entries reach every member.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_takes_a_larger_entry_than_it_would_propose() {
    a_large_entry_reaches(config(), small()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_sends_a_larger_entry_than_it_takes_since_its_limit_was_lowered() {
    a_large_entry_reaches(small(), config()).await;
}

/// The leader's limit applies, and the error reports it.
#[tokio::test(flavor = "multi_thread")]
async fn a_command_above_the_limit_of_the_leader_is_refused_with_that_limit() {
    let root = tempfile::tempdir().unwrap();
    let at = |id: u64, config: Config| Config {
        data_dir: Some(root.path().join(id.to_string())),
        ..config
    };
    let (one, _ends, addr) = start(1, at(1, small()), Vec::new());
    one.wait_for(|s| s.leader_id == 1).await.unwrap();
    let learner = Config { auto_promote: false, ..config() };
    let (two, _ends, _) = start(2, at(2, learner), vec![addr]);
    two.put(b"small".to_vec()).await;
    let refused = two.propose(vec![7; LARGE]).await.unwrap_err();
    assert!(matches!(refused, Error::TooLarge { limit: 65_536, .. }), "{refused}");
}
