//! The Store of `examples/jobs`.

mod upgrade;

use std::io::Cursor;
use std::path::Path;
use std::time::{Duration, SystemTime};

use ::support::jobs::queue::{self, Command};
use ::support::jobs::{first, store::Jobs};
use raftline::testing::rng::Rng;
use raftline::testing::store_suite;
use raftline::{Context, Incarnation, Index, Snapshot, Store};

type Queue = raftline::redb::Store<Jobs, first::Json>;

#[test]
fn the_queue_keeps_the_laws_of_a_durable_store() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().to_owned();
    let open = move |replica: usize| Jobs::open(&root.join(replica.to_string())).unwrap();
    let command = |rng: &mut Rng| {
        let command = match rng.below(4) {
            0 => Command::Take { seconds: rng.below(3) },
            1 => Command::Finish { id: rng.below(9), lease: rng.below(2) },
            _ => Command::Enqueue { text: rng.below(1000).to_string() },
        };
        serde_json::to_vec(&command).unwrap()
    };
    let seeds = 0..::support::seed_count(1);
    store_suite::check_durable(open, command, |rng| rng.below(9).to_string().into(), seeds);
}

async fn open(dir: &Path) -> Queue {
    let mut jobs = Jobs::open(dir).unwrap();
    jobs.belongs_to(Incarnation::from_u128(1)).await.unwrap();
    jobs
}

async fn capture(jobs: &Queue) -> Vec<u8> {
    let mut bytes = Vec::new();
    jobs.capture().await.unwrap().write_to(&mut bytes).unwrap();
    bytes
}

fn snapshot(index: Index, bytes: &[u8]) -> Snapshot {
    Snapshot::new(index, bytes.len() as u64, Cursor::new(bytes.to_vec()))
}

/// Enqueues a job under its text as the key, and returns the answer.
async fn enqueue(jobs: &mut Queue, index: Index, text: &str) -> Vec<u8> {
    let data = serde_json::to_vec(&Command::Enqueue { text: text.to_owned() }).unwrap();
    let command = raftline::Command::new(&data, Context::new(index, SystemTime::UNIX_EPOCH));
    jobs.apply_commands(&[command.with_key(text.as_bytes())]).await.remove(0).unwrap()
}

#[simulated]
async fn the_digest_covers_the_jobs_and_not_the_mark() {
    let dir = tempfile::tempdir().unwrap();
    let (mut a, mut b) = (open(&dir.path().join("a")).await, open(&dir.path().join("b")).await);
    let digest = async |jobs: &Queue| jobs.digest().await.unwrap().unwrap().compute().unwrap();
    enqueue(&mut a, 2, "mail").await;
    assert_ne!(digest(&a).await, digest(&b).await);
    b.restore_from(&mut snapshot(9, &capture(&a).await)).await.unwrap();
    assert_eq!(digest(&a).await, digest(&b).await);
}

#[simulated]
async fn a_resync_repairs_a_replica_that_has_handed_out_more_ids() {
    let dir = tempfile::tempdir().unwrap();
    let (mut wrong, mut right) =
        (open(&dir.path().join("a")).await, open(&dir.path().join("b")).await);
    let upgrade = serde_json::to_vec(&Command::Upgrade).unwrap();
    for jobs in [&mut wrong, &mut right] {
        let command = raftline::Command::new(&upgrade, Context::new(2, SystemTime::UNIX_EPOCH));
        jobs.apply_commands(&[command]).await.remove(0).unwrap();
    }
    enqueue(&mut wrong, 3, "only here").await;
    let state = capture(&right).await;
    wrong.restore_from(&mut snapshot(9, &state).of_replica()).await.unwrap();
    assert_eq!(capture(&wrong).await, state);
}

#[simulated]
async fn a_restore_changes_jobs_answers_and_mark_together_or_not_at_all() {
    let dir = tempfile::tempdir().unwrap();
    let (mut from, mut to) = (open(&dir.path().join("a")).await, open(&dir.path().join("b")).await);
    let (old, new) = (enqueue(&mut to, 2, "old").await, enqueue(&mut from, 7, "new").await);
    let bytes = capture(&from).await;

    let before = to.query(b"0").await.unwrap();
    to.restore_from(&mut snapshot(7, &bytes[..bytes.len() - 1])).await.unwrap_err();
    drop(to);
    let mut to = open(&dir.path().join("b")).await;
    assert_eq!(to.applied(), Some(2));
    assert_eq!(enqueue(&mut to, 3, "old").await, old);
    assert_eq!(to.query(b"0").await.unwrap(), before);

    to.restore_from(&mut snapshot(7, &bytes)).await.unwrap();
    assert_eq!(to.applied(), Some(7));
    assert_eq!(enqueue(&mut to, 8, "new").await, new);
    assert_eq!(to.query(b"0").await.unwrap(), from.query(b"0").await.unwrap());
}

/// It copies an open database. Windows forbids that, because its locks are mandatory.
#[simulated]
#[cfg(unix)]
async fn a_kill_undoes_jobs_with_their_mark_and_nothing_that_was_synced() {
    let dir = tempfile::tempdir().unwrap();
    let (live, copy) = (dir.path().join("live"), dir.path().join("copy"));
    let after_a_kill = async || {
        std::fs::create_dir_all(&copy).unwrap();
        std::fs::copy(live.join("jobs.redb"), copy.join("jobs.redb")).unwrap();
        let found = open(&copy).await;
        let jobs: Vec<queue::Job> =
            serde_json::from_slice(&found.query(b"0").await.unwrap()).unwrap();
        assert_eq!(found.applied(), Some(jobs.len() as u64));
        jobs.len()
    };
    let mut jobs = open(&live).await;
    for index in 1..=20 {
        enqueue(&mut jobs, index, &index.to_string()).await;
    }
    assert!(after_a_kill().await < 20);
    assert!(jobs.sync_through(20).await.unwrap());
    assert_eq!(after_a_kill().await, 20);

    let mut other = open(&dir.path().join("other")).await;
    enqueue(&mut other, 1, "only").await;
    jobs.restore_from(&mut snapshot(1, &capture(&other).await)).await.unwrap();
    assert_eq!(after_a_kill().await, 1);
}
