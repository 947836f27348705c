//! Programs for release 0.5 have the switch to a new rule in each command. They rely on the node
//! to encode the commands of old clients again.

use std::fs::File;
use std::path::Path;

use raftline::{Client, Config, Context, Error, Groups, Queries, Raft, ServeOptions, StateMachine};
use serde::{Deserialize, Serialize, Serializer};

use crate::support::{ANY_PORT, Calls, DEADLINE, Spawn, logger, on_disk};

/// Version 1 accepts every delete.
#[derive(Default, Serialize, Deserialize)]
struct Old {
    deleted: u32,
}

#[derive(Serialize, Deserialize)]
struct OldDelete {
    count: u32,
}

impl StateMachine for Old {
    type Command = OldDelete;
    type Reply = bool;

    fn apply(&mut self, delete: OldDelete, _: &Context) -> bool {
        self.deleted += delete.count;
        true
    }
}

impl Queries for Old {
    type Query = ();
    type Answer = u32;

    fn query(&self, (): ()) -> u32 {
        self.deleted
    }
}

/// Version 2 refuses deletes, and counts them in a new field.
#[derive(Default, Serialize, Deserialize)]
struct New {
    deleted: u32,
    #[serde(default)]
    refused: u32,
}

#[derive(Serialize, Deserialize)]
struct Delete {
    count: u32,
    #[serde(default, serialize_with = "always")]
    v2: bool,
}

fn always<S: Serializer>(_: &bool, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bool(true)
}

impl StateMachine for New {
    type Command = Delete;
    type Reply = bool;

    fn apply(&mut self, delete: Delete, _: &Context) -> bool {
        match delete.v2 {
            true => self.refused += delete.count,
            false => self.deleted += delete.count,
        }
        !delete.v2
    }

    fn needs(_: &Delete) -> u32 {
        2
    }
}

impl Queries for New {
    type Query = ();
    type Answer = (u32, u32);

    fn query(&self, (): ()) -> (u32, u32) {
        (self.deleted, self.refused)
    }
}

const OLD_DELETE: OldDelete = OldDelete { count: 1 };
const DELETE: Delete = Delete { count: 1, v2: true };

fn version(program_version: u32, dir: &Path) -> Config {
    Config { program_version, ..on_disk(dir.join("node")) }
}

#[real(sockets, multi_thread)]
async fn a_switch_holds_after_a_cluster_is_restored_to_a_point_before_it() {
    let dir = tempfile::tempdir().unwrap();
    let backup = dir.path().join("backup");
    let config = version(1, dir.path());
    let (raft, old) = Raft::typed(ANY_PORT, Old::default(), logger(), config).unwrap();
    let node = raft.spawn_lead(1);
    assert!(old.propose(OLD_DELETE).await.unwrap());
    node.backup(File::create(&backup).unwrap()).await.unwrap();
    assert!(old.propose(OLD_DELETE).await.unwrap());
    node.stop().await;

    let config = version(2, dir.path());
    let (raft, new) = Raft::typed(ANY_PORT, New::default(), logger(), config).unwrap();
    let addr = new.serve_clients(ANY_PORT, ServeOptions::default()).unwrap();
    let old_client = Client::<Old>::new([addr.to_string()], None).unwrap().with_timeout(DEADLINE);
    let node = raft.spawn_lead(1);
    assert!(!new.propose(DELETE).await.unwrap());
    assert_eq!(new.query(()).await.unwrap(), (2, 1), "the old log keeps its effect");

    // The node announces its new port, and a change of the members refuses a restore.
    node.until(|status| status.members[0].addr == node.addr).await;
    node.restore(&backup).await.unwrap();
    assert!(!old_client.propose(OLD_DELETE).await.unwrap());
    assert!(!new.propose(DELETE).await.unwrap());
    assert_eq!(new.query(()).await.unwrap(), (1, 2));
    node.stop().await;
}

#[real(sockets, multi_thread)]
async fn a_switch_holds_in_a_restored_an_unused_and_a_new_group() {
    let dir = tempfile::tempdir().unwrap();
    let backup = dir.path().join("backup");
    let mut node = Groups::new(ANY_PORT, logger(), version(1, dir.path())).unwrap();
    let old = node.typed("k", |_| Old::default());
    let program = async {
        old.open("unused").await?;
        let group = old.open("restored").await?;
        assert!(group.propose(OLD_DELETE).await?);
        group.mailbox()?.backup(File::create(&backup).unwrap()).await?;
        assert!(group.propose(OLD_DELETE).await?);
        Ok::<(), Error>(())
    };
    node.start_with(1, [""; 0], program).await.unwrap();

    let mut node = Groups::new(ANY_PORT, logger(), version(2, dir.path())).unwrap();
    let new = node.typed("k", |_| New::default());
    let addr = node.serve_clients(ANY_PORT, ["k"], ServeOptions::default()).unwrap();
    let client = Client::<Groups>::new([addr.to_string()], None).unwrap().with_timeout(DEADLINE);
    let old_client = client.kind::<Old>("k");
    let program = async {
        let group = new.open("restored").await?;
        assert!(!group.propose(DELETE).await?);
        assert_eq!(group.query(()).await?, (2, 1), "the old log keeps its effect");
        new.restore("restored", &backup).await?;
        for name in ["restored", "unused", "new"] {
            assert!(!old_client.open(name).await?.propose(OLD_DELETE).await?, "{name}");
        }
        assert_eq!(group.query(()).await?, (1, 1));
        Ok::<(), Error>(())
    };
    node.start_with(1, [""; 0], program).await.unwrap();
}
