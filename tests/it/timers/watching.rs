//! `Handle::changes`: what it shows, and where a consumer can resume.

use futures::StreamExt;
use raftline::offline::{self, RecoverOptions};
use raftline::typed::Handle;
use raftline::{Cursor, Missed};

use super::{HOUR, Leases, lease, propose_together, single, three};
use crate::support::{Calls, on_disk, within_limit};

/// The name of the lease in the first change after a position, and the position of that change.
async fn next(
    handle: &Handle<Leases>,
    after: impl Into<Cursor>,
) -> Result<(String, Cursor), Missed> {
    let change = within_limit(handle.changes(after).next()).await.unwrap()?;
    Ok((change.command.unwrap().0, change.position))
}

#[simulated(multi_thread)]
async fn a_consumer_resumes_on_any_node_also_in_the_middle_of_an_entry() {
    let (_cluster, handles) = three().await;
    let ((), start) = handles[0].read_indexed(|_| ()).await.unwrap();
    for reply in propose_together(handles[0].mailbox(), &["a", "b", "c"]).await {
        reply.unwrap();
    }
    for handle in &handles {
        handle.propose_once("key", lease("once", HOUR)).await.unwrap();
    }
    handles[0].propose(lease("last", HOUR)).await.unwrap();
    let (mut stored, mut seen) = (Cursor::from(start).to_string(), Vec::new());
    for handle in handles.iter().cycle().take(5) {
        let (name, position) = next(handle, stored.parse::<Cursor>().unwrap()).await.unwrap();
        stored = position.to_string();
        seen.push((name, position.index()));
    }
    assert!(seen.iter().map(|(name, _)| name).eq(["a", "b", "c", "once", "last"]), "{seen:?}");
    assert_eq!(seen[0].1, seen[2].1, "they share an entry");
}

#[simulated(multi_thread)]
async fn after_a_restart_only_a_consumer_that_lacks_a_change_has_missed_one() {
    let dir = tempfile::tempdir().unwrap();
    let (node, handle) = single::<false>(on_disk(&dir));
    node.until(|s| s.protocol >= 3).await;
    propose_together(&node, &["a", "b"]).await;
    let (_, middle) = next(&handle, 0).await.unwrap();
    let (_, end) = next(&handle, middle).await.unwrap();
    node.stop().await;
    // A new leader appends an empty entry, so the snapshot lies above the last change.
    let (node, _) = single::<false>(on_disk(&dir));
    node.read_index().await.unwrap();
    let through = node.snapshot_now().await.unwrap();
    assert!(through > end.index() && end == Cursor::from(end.index()));
    node.stop().await;
    let (node, handle) = single::<false>(on_disk(&dir));
    handle.propose(lease("c", HOUR)).await.unwrap();
    assert_eq!(next(&handle, end).await.unwrap().0, "c");
    assert_eq!(next(&handle, middle).await, Err(Missed { through }));
    node.stop().await;
}

#[simulated(multi_thread)]
async fn r37_after_a_recovery_a_lost_position_is_refused_and_tokens_still_grow() {
    let [dir, survivor] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (node, handle) = single::<false>(on_disk(&dir));
    handle.propose(lease("kept", HOUR)).await.unwrap();
    node.stop().await;
    copy(dir.path(), survivor.path());
    let (node, handle) = single::<false>(on_disk(&dir));
    for _ in 0..10 {
        handle.propose(lease("lost", HOUR)).await.unwrap();
    }
    let first_lost = handle.changes(0).skip(1).next().await.unwrap().unwrap().position;
    let lost = handle.changes(0).skip(10).next().await.unwrap().unwrap();
    node.stop().await;
    offline::recover(&survivor, &RecoverOptions { force: true, ..RecoverOptions::default() })
        .unwrap();
    let (node, handle) = single::<false>(on_disk(&survivor));
    let (_, token, _) = handle.propose(lease("new", HOUR)).await.unwrap();
    assert!(node.read_index().await.unwrap() < lost.context.index, "indices are used again");
    assert!(token > lost.context.token());
    for _ in 0..15 {
        handle.propose(lease("new", HOUR)).await.unwrap();
    }
    assert_eq!(next(&handle, first_lost).await, Err(Missed { through: first_lost.index() }));
    assert_eq!(next(&handle, lost.position).await, Err(Missed { through: lost.context.index }));
    node.stop().await;
}

fn copy(from: &std::path::Path, to: &std::path::Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        match entry.file_type().unwrap().is_dir() {
            true => copy(&entry.path(), &to.join(entry.file_name())),
            false => drop(std::fs::copy(entry.path(), to.join(entry.file_name())).unwrap()),
        }
    }
}
