//! Commands of clients that need a migration.

use raftline::sqlite::{self, Transaction};

use super::limits::{append, connect, kind};
use super::*;

/// A command is the version that it needs. The reply is the version of the schema.
struct Versions;

impl sqlite::StateMachine for Versions {
    type Command = u32;
    type Reply = u32;
    const MIGRATIONS: &[(u32, &str)] = &[(1, "CREATE TABLE a(x)"), (2, "CREATE TABLE b(x)")];

    fn apply(&self, tx: &Transaction, _: u32, _: &Context) -> raftline::Result<u32> {
        Ok(tx.schema_version())
    }

    fn needs(version: &u32) -> u32 {
        *version
    }
}

impl sqlite::Queries for Versions {
    type Query = ();
    type Answer = ();

    fn query(&self, _: &Transaction, (): ()) -> raftline::Result<()> {
        Ok(())
    }
}

/// A client in another language may leave `required_version` out.
#[real(sockets, multi_thread)]
async fn a_command_that_has_waited_for_the_last_member_follows_its_migration() {
    let (root, network) = (tempfile::tempdir().unwrap(), MemoryNetwork::new(1));
    let start = |id: u64, program_version| {
        let dir = root.path().join(id.to_string());
        let store = sqlite::open(dir.join("sqlite"), Versions).unwrap();
        let reader = store.reader();
        let raft = in_memory(&network, id, store, Config { program_version, ..on_disk(dir) });
        let handle = reader.handle(raft.mailbox());
        let addr = handle.serve_clients(ANY_PORT, ServeOptions::default()).unwrap().to_string();
        (raft.spawn_start(id, &addrs(2)), handle, addr)
    };
    let ((one, _, addr), (two, handle, _)) = (start(1, 2), start(2, 1));
    one.until(|status| status.program_version == 1).await;
    assert_eq!(handle.propose_once("first", 1).await.unwrap(), 1);

    let mut client = connect(&addr).await;
    let request = |timeout_ms| wire::ProposeRequest { timeout_ms, ..append(2) };
    let (mut patient, early) = (client.clone(), request(60_000));
    let waiting = tokio::spawn(async move { patient.propose(early).await });
    let refused = client.propose(request(100)).await.unwrap_err();
    assert_ne!(kind(&refused), wire::failure::Kind::Rejected);
    two.stop().await;
    let (two, ..) = start(2, 2);
    assert_eq!(*waiting.await.unwrap().unwrap().into_inner().reply, [2]);
    stop_all([one, two]).await;
}
