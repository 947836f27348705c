//! Members with unequal limits.

use std::convert::identity;

use raftline::{Config, Error};

use crate::grpc::config_of;
use crate::support::{Calls, Spawn, assert_err, listen};

const LARGE: usize = 3 << 20;

/// Lowers the limit of a configuration to commands of 64 KiB.
fn small(config: Config) -> Config {
    Config { max_entry_size: 64 << 10, max_size_per_msg: 64 << 10, ..config }
}

/// Node 1 commits a large command and restarts with the configuration `again`. Node 2 then joins
/// with `second`, and must receive the command.
async fn a_large_entry_reaches(again: fn(Config) -> Config, second: fn(Config) -> Config) {
    let root = tempfile::tempdir().unwrap();
    let one = listen(config_of(root.path(), 1)).spawn_start(1, &[]);
    one.put(vec![7; LARGE]).await;
    one.stop().await;

    let one = listen(again(config_of(root.path(), 1))).spawn_start(1, &[]);
    one.until(|s| s.leader_id == 1).await;
    let two = listen(second(config_of(root.path(), 2))).spawn_start(2, &[one.addr]);
    two.until(|s| s.applied > 0 && s.applied == s.commit).await;
    assert_eq!(two.count().await, 1);
    assert_eq!(two.query(b"0".to_vec()).await.unwrap().len(), LARGE);
}

/// The limit applies only to proposals. Committed entries reach every member.
#[simulated(multi_thread)]
async fn a_member_takes_a_larger_entry_than_it_would_propose() {
    a_large_entry_reaches(identity, small).await;
}

#[simulated(multi_thread)]
async fn a_leader_sends_a_larger_entry_than_it_takes_since_its_limit_was_lowered() {
    a_large_entry_reaches(small, identity).await;
}

/// The leader's limit applies, and the error reports it.
#[simulated(multi_thread)]
async fn a_command_above_the_limit_of_the_leader_is_refused_with_that_limit() {
    let root = tempfile::tempdir().unwrap();
    let one = listen(small(config_of(root.path(), 1))).spawn_start(1, &[]);
    one.until(|s| s.leader_id == 1).await;
    let learner = Config { auto_promote: false, ..config_of(root.path(), 2) };
    let two = listen(learner).spawn_start(2, &[one.addr]);
    two.put(b"small".to_vec()).await;
    assert_err!(two.propose(vec![7; LARGE]).await, Error::TooLarge { limit: 65_536, .. });
}
