//! A program whose types have changed starts on the data of the old one.

use std::path::Path;

use raftline::{Checks, Context, Level, Raft, StateMachine};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::support::{ANY_PORT, Calls as _, Lines, Running, Spawn as _, assert_contains, on_disk};

/// Defines a state machine with these fields and a counter.
macro_rules! version {
    ($name:ident { $($fields:tt)* }) => {
        #[derive(Default, Serialize, Deserialize)]
        struct $name { count: u64, $($fields)* }

        impl StateMachine for $name {
            type Command = ();
            type Reply = u64;

            fn apply(&mut self, (): (), _: &Context) -> u64 {
                self.count += 1;
                self.count
            }
        }
    };
}

version!(First { owner: String });
version!(Renamed {
    #[serde(default)]
    holder: String
});
version!(Placeholder {
    #[serde(default, skip_serializing, rename = "owner")]
    _owner: IgnoredAny
});

/// Starts the program, and waits until it has applied the command with this number.
async fn start<M>(dir: &Path, log: &Lines, state: M, number: u64) -> Running
where
    M: StateMachine<Command = (), Reply = u64>,
{
    let (raft, handle) = Raft::typed(ANY_PORT, state, log.logger(), on_disk(dir)).unwrap();
    // Without consent, a node that drops a field would be held.
    let node = raft.with_checks(Checks::default().accept_changed_replay(0)).spawn_lead(1);
    assert_eq!(handle.propose(()).await.unwrap(), number);
    node
}

async fn assert_drops_nothing(node: Running) {
    let health = node.status().await.unwrap().health;
    assert!(!health.contains("fields-dropped"), "{health}");
    node.stop().await;
}

#[simulated]
async fn a_dropped_field_of_the_snapshot_shows_in_health_until_a_snapshot_lacks_it() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, log) = (dir.path(), &Lines::default());
    let old = start(dir, log, First { count: 0, owner: "alice".into() }, 1).await;
    old.snapshot_now().await.unwrap();
    old.stop().await;

    assert_drops_nothing(start(dir, log, Placeholder::default(), 2).await).await;

    let renamed = start(dir, log, Renamed::default(), 3).await;
    let status = renamed.until(|status| status.health().level == Level::Degraded).await;
    assert!(!status.health.contains("alice"), "{}", status.health);
    assert_contains(status.health, &["fields-dropped", "Renamed.owner", "docs/troubleshooting.md"]);
    log.until(slog::Level::Warning, "has dropped fields of its snapshot").await;
    renamed.snapshot_now().await.unwrap();
    renamed.stop().await;

    assert_drops_nothing(start(dir, log, Renamed::default(), 4).await).await;
}

#[simulated]
async fn the_error_for_a_changed_state_names_the_fix_and_the_shortcut_for_development() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, log) = (dir.path(), &Lines::default());
    let old = start(dir, log, Renamed::default(), 1).await;
    old.snapshot_now().await.unwrap();
    old.stop().await;

    let (raft, _handle) =
        Raft::typed(ANY_PORT, First::default(), log.logger(), on_disk(dir)).unwrap();
    let error = raft.spawn_lead(1).error().await;
    assert_contains(error, &["#[serde(rename", "In development", "delete the data directories"]);
}

/// Only a node names itself as the writer of a snapshot, and it did not before protocol version 8.
#[simulated]
async fn a_snapshot_without_a_writer_drops_a_field_without_consent() {
    use raftline::typed::Machine;
    use raftline::{Snapshot, Store as _};

    let old = Machine::<First>::new(First { count: 1, owner: "ada".to_owned() });
    let bytes = old.snapshot().await.unwrap();
    assert!(!bytes.windows(6).any(|word| word == b"writer"));
    let mut snapshot =
        Snapshot::new(1, bytes.len() as u64, std::io::Cursor::new(bytes)).of_replica();
    let mut new = Machine::<Renamed>::new(Renamed::default());
    new.restore_from(&mut snapshot).await.unwrap();
}
