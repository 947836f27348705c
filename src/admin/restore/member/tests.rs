//! The steps of a backup as a bad network or a bad peer delivers them.

use bytes::Bytes;

use super::*;
use crate::consensus::replica::transfer::tests::meta_of;
use crate::runtime::driver::tests::membership;
use crate::storage::snapshot::fake_disk::FakeDisk;
use crate::store::stream::Snapshot;

const BODY: &[u8] = b"abcdef";

struct Rig(Arc<ReplicaHandle>, FakeDisk);

fn begin() -> Step {
    Step::Begin(meta_of(3, BODY).to_pb())
}

fn piece(offset: u64, data: &'static [u8]) -> Step {
    Step::Piece(pb::Piece { offset, data: Bytes::from_static(data) })
}

impl Rig {
    fn new() -> Self {
        Self::checking(Config::default(), |_| Ok(()))
    }

    fn checking(config: Config, check: fn(&mut Snapshot) -> Result<()>) -> Self {
        let (mut replica, (disk, snapshots)) =
            (ReplicaHandle::for_tests(config), FakeDisk::with_snapshots());
        (replica.staging.store_takes_it, replica.check_snapshot) = (true, check);
        replica.snapshots.set(snapshots).unwrap();
        Self(replica.joined(membership(5, &[1])), disk)
    }

    /// Gives the steps to `serve` until it refuses one, and returns its error as text. Returns ""
    /// if it takes all.
    async fn take(&self, number: u64, steps: impl IntoIterator<Item = Step>) -> String {
        for step in steps {
            let request = pb::Restore { membership: 5, number, to: 1, step: Some(step) };
            if let Err(error) = serve(&self.0, request).await {
                return error.to_string();
            }
        }
        String::new()
    }
}

#[tokio::test]
async fn a_step_that_comes_twice_counts_once_and_another_backup_waits() {
    let rig = Rig::new();
    assert_eq!(rig.take(7, [begin(), piece(0, b"abc"), begin(), piece(0, b"abc")]).await, "");
    assert!(rig.take(8, [Step::Cancel(true), begin()]).await.contains("another backup"));
    assert_eq!(rig.take(7, [piece(3, b"def"), Step::Finish(true), Step::Finish(true)]).await, "");
    assert_eq!(rig.1.names(), ["backup-5-7.snap"]);
}

#[tokio::test]
async fn a_backup_that_is_not_whole_leaves_no_file_and_gets_no_entry() {
    for (step, why) in [
        (piece(3, b"def"), "6 bytes expected, 0 found"),
        (piece(0, b"abcdeX"), "checksum"),
        (piece(0, b"abcdefg"), "more found"),
        (Step::Cancel(true), "lost the beginning"),
    ] {
        let rig = Rig::new();
        let refusal = rig.take(7, [begin(), step, Step::Finish(true)]).await;
        assert!(refusal.contains(why) && rig.1.names().is_empty(), "{refusal}");
        assert!(rig.take(7, [Step::Commit(7)]).await.contains("has not received this backup"));
    }
}

#[tokio::test]
async fn a_backup_is_refused_without_room_or_after_a_change_of_the_members() {
    let rig = Rig::new();
    assert_eq!(rig.take(7, [begin(), piece(0, BODY)]).await, "");
    rig.0.update_view(|view| view.membership = Some(membership(6, &[1])));
    let refusal = rig.take(7, [Step::Finish(true)]).await;
    assert!(refusal.contains("members have changed") && rig.1.names().is_empty(), "{refusal}");
    rig.1.leave_room(Some(11));
    let request = pb::Restore { membership: 5, number: 8, to: 1, step: Some(begin()) };
    let Answer::Refused(refused) = respond(&rig.0, request).await else { panic!() };
    assert_eq!(refused.disk.map(|disk| disk.reserve), Some(12));
    assert_eq!(
        refused.message,
        "its disk lacks room for twice the backup, 12 bytes: free some space"
    );
}

#[tokio::test]
async fn a_backup_gets_no_entry_while_its_check_runs_or_after_it_has_failed() {
    static CHECKING: std::sync::Barrier = std::sync::Barrier::new(2);
    let config = Config { request_timeout: Duration::from_millis(10), ..Config::default() };
    let rig = Rig::checking(config, |_| {
        CHECKING.wait();
        Err("another format".into())
    });
    assert_eq!(rig.take(7, [begin(), piece(0, BODY)]).await, "");
    for step in [Step::Finish(true), Step::Finish(true), Step::Commit(7)] {
        assert!(rig.take(7, [step]).await.contains("the check of a backup"));
    }
    CHECKING.wait();
    while rig.take(7, [Step::Finish(true)]).await.contains("the check of a backup") {}
    for step in [Step::Finish(true), Step::Commit(7)] {
        assert!(rig.take(7, [step]).await.contains("another format"));
    }
}

#[tokio::test]
async fn a_check_that_fails_after_a_change_of_the_members_does_not_blame_the_backup() {
    static GROUP: std::sync::OnceLock<Arc<ReplicaHandle>> = std::sync::OnceLock::new();
    let rig = Rig::checking(Config::default(), |_| {
        GROUP.get().unwrap().update_view(|view| view.membership = Some(membership(6, &[1])));
        Err("no file".into())
    });
    GROUP.get_or_init(|| rig.0.clone());
    let refusal = rig.take(7, [begin(), piece(0, BODY), Step::Finish(true)]).await;
    assert!(refusal.contains("restore it again"), "{refusal}");
}
