//! Tokens across clusters, and between groups and a single `Raft` (R61).

use std::fs::File;
use std::path::Path;

use futures::StreamExt;
use raftline::{Raft, Token, offline};

use super::identity::{Nodes, Stamps, kind, stamp, start};
use crate::support::{ANY_PORT, config, logger, on_disk, within_limit};

async fn next_token(nodes: &Nodes, name: &str, key: &str) -> Token {
    stamp(&kind(nodes, 1).open(name).await.unwrap(), key).await.token
}

async fn back_up(nodes: &Nodes, name: &str, path: &Path) {
    let group = kind(nodes, 1).open(name).await.unwrap();
    group.mailbox().unwrap().backup(File::create(path).unwrap()).await.unwrap();
}

#[simulated(multi_thread)]
async fn r61_each_cluster_that_restores_a_backup_begins_above_all_groups_of_the_last() {
    let backup = tempfile::NamedTempFile::new().unwrap();
    let old = start(1, 1, config()).await;
    back_up(&old, "kept", backup.path()).await;
    let mut highest = next_token(&old, "deleted", "1").await;
    kind(&old, 1).delete("deleted").await.unwrap();
    for exists in [false, true] {
        let new = start(1, 1, config()).await;
        if exists {
            kind(&new, 1).open("kept").await.unwrap();
        }
        kind(&new, 1).restore_foreign("kept", backup.path()).await.unwrap();
        let kept = next_token(&new, "kept", "1").await;
        let created = next_token(&new, "deleted", "1").await;
        assert!(kept.min(created) > highest, "{kept} and {created} follow {highest}");
        highest = kept.max(created);
    }
}

#[simulated(multi_thread)]
async fn r61_tokens_grow_from_a_group_to_a_single_raft_and_back() {
    let dir = tempfile::tempdir().unwrap();
    let [backup, data] = ["backup", "data"].map(|name| dir.path().join(name));
    let old = start(1, 1, config()).await;
    back_up(&old, "a", &backup).await;
    let first = next_token(&old, "a", "1").await;

    offline::restore_backup(&backup, &data, 1, "127.0.0.1:1").unwrap();
    let (raft, handle) = Raft::typed(ANY_PORT, Stamps::default(), logger(), on_disk(data)).unwrap();
    handle.mailbox().keep_changes();
    let alone = async {
        let second = handle.propose(0).await?.token;
        let index = handle.mailbox().read_index().await?;
        handle.mailbox().backup(File::create(&backup)?).await?;
        handle.propose(0).await?;
        let third = handle.propose(0).await?.token;
        let seen = within_limit(handle.changes(index).next()).await.unwrap().unwrap();
        let next = within_limit(handle.changes(seen.position).next()).await.unwrap().unwrap();
        assert_eq!((next.context.token(), next.context.group()), (third, 0));
        Ok((second, third))
    };
    let (second, third) = raft.start_with(1, [""; 0], alone).await.unwrap();

    let new = start(1, 1, config()).await;
    kind(&new, 1).create_from("a", &backup).await.unwrap();
    let tokens = [first, second, third, next_token(&new, "a", "2").await];
    assert!(tokens.is_sorted_by(|a, b| a < b), "{tokens:?}");
}

/// Otherwise a service that deletes many groups would run ahead of the clock.
#[simulated(multi_thread)]
async fn r61_a_delete_does_not_use_up_a_term() {
    let nodes = start(1, 1, config()).await;
    let term = |token: Token| u32::from_be_bytes(*token.to_bytes().first_chunk().unwrap());
    let began = tokio::time::Instant::now();
    let mut tokens = Vec::new();
    for _ in 0..10 {
        tokens.push(next_token(&nodes, "a", "1").await);
        kind(&nodes, 1).delete("a").await.unwrap();
    }
    assert!(tokens.is_sorted_by(|a, b| a < b), "{tokens:?}");
    let used = term(tokens[9]) - term(tokens[0]);
    assert!(u64::from(used) <= began.elapsed().as_secs() + 1, "{tokens:?}");
}
