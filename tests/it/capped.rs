//! A rollout under `Config::max_program_version` keeps the old rules and the way back.

use std::path::Path;
use std::time::Duration;

use raftline::sqlite::{self, Transaction};
use raftline::{Config, Context, Groups, Raft, Result};

use crate::support::{ANY_PORT, assert_fails, logger, on_disk};

const CREATE: (u32, &str) = (1, "CREATE TABLE notes(text TEXT)");

/// Replies with the version of its schema. A command is the version that it needs.
struct Notes<const IS_NEW: bool>;

impl<const IS_NEW: bool> sqlite::StateMachine for Notes<IS_NEW> {
    type Command = u32;
    type Reply = u32;
    const MIGRATIONS: &[(u32, &str)] = match IS_NEW {
        true => &[CREATE, (2, "ALTER TABLE notes ADD COLUMN author TEXT")],
        false => &[CREATE],
    };

    fn apply(&self, tx: &Transaction, _: u32, _: &Context) -> Result<u32> {
        Ok(tx.schema_version())
    }

    fn needs(version: &u32) -> u32 {
        *version
    }
}

impl<const IS_NEW: bool> sqlite::Queries for Notes<IS_NEW> {
    type Query = ();
    type Answer = ();

    fn query(&self, _: &Transaction, (): ()) -> Result<()> {
        Ok(())
    }
}

/// Runs a node for one command, in the group with this name or in a single `Raft`.
async fn run<const IS_NEW: bool>(
    dir: &Path,
    group: Option<&str>,
    max_program_version: Option<u32>,
    needs: u32,
) -> Result<u32> {
    let config = Config { max_program_version, ..on_disk(dir) };
    if let Some(name) = group {
        let mut node = Groups::new(ANY_PORT, logger(), config)?;
        let kind = node.sqlite("notes", |_| Notes::<IS_NEW>);
        return node
            .start_with(1, [""; 0], async { kind.open(name).await?.propose(needs).await })
            .await;
    }
    let (raft, notes) = Raft::sqlite(ANY_PORT, Notes::<IS_NEW>, logger(), config)?;
    let program = async {
        if max_program_version.is_some() && notes.propose(1).await? == 1 {
            let gated = notes.with_timeout(Duration::from_millis(200)).propose(2).await;
            assert_fails(gated, "max_program_version");
        }
        notes.propose(needs).await
    };
    raft.start_with(1, [""; 0], program).await
}

#[real(sockets, multi_thread)]
async fn a_capped_rollout_can_go_back_and_is_completed_without_the_cap() {
    for group in [None, Some("a")] {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        // The migration also waits in a new cluster, and in a new group.
        assert_eq!(run::<true>(dir, group, Some(1), 1).await.unwrap(), 1, "{group:?}");
        assert_eq!(run::<false>(dir, group, None, 1).await.unwrap(), 1, "{group:?}");
        assert_eq!(run::<true>(dir, group, Some(1), 1).await.unwrap(), 1, "{group:?}");
        assert_eq!(run::<true>(dir, group, None, 2).await.unwrap(), 2, "{group:?}");
        // A cap below the version of the cluster stops nothing.
        assert_eq!(run::<true>(dir, group, Some(1), 2).await.unwrap(), 2, "{group:?}");
    }
}
