//! A `DurableStore` that reports its own lack of space.

use std::io::Read as _;
use std::sync::{Arc, Mutex};

use raftline::{
    BoxError, Capture, Command, Config, Durable, DurableStore, Error, Mark, OutOfSpace, Snapshot,
};

use crate::support::{Calls, Spawn, isolated, on_disk};

/// Appends each command to a text, in a commit of its own, and replies with that text.
#[derive(Clone)]
struct Text(Arc<Mutex<Disk>>);

struct Disk {
    text: Vec<u8>,
    mark: Option<Mark>,
    capacity: usize,
}

impl Text {
    fn new(capacity: usize) -> Self {
        Self(Arc::new(Mutex::new(Disk { text: Vec::new(), mark: None, capacity })))
    }

    fn commit(&self, text: Vec<u8>, mark: Mark) -> Result<(), OutOfSpace> {
        let mut disk = self.0.lock().unwrap();
        if text.len() > disk.capacity {
            return Err(OutOfSpace::default());
        }
        disk.text = text;
        disk.mark = Some(mark);
        Ok(())
    }
}

impl DurableStore for Text {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        Ok(self.0.lock().unwrap().mark)
    }

    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        let mut text = self.query(&[])?;
        text.extend(batch.iter().flat_map(|command| command.data));
        self.commit(text.clone(), mark)?;
        Ok(vec![Ok(text); batch.len()])
    }

    fn query(&self, _: &[u8]) -> Result<Vec<u8>, BoxError> {
        Ok(self.0.lock().unwrap().text.clone())
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        Ok(self.query(&[])?.into())
    }

    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        let mut text = Vec::new();
        snapshot.read_to_end(&mut text)?;
        Ok(self.commit(text, mark)?)
    }

    fn commits_each_command(&self) -> bool {
        true
    }
}

#[simulated(multi_thread)]
async fn r58_the_committed_part_of_an_entry_keeps_its_replies() {
    let dir = tempfile::tempdir().unwrap();
    let node = isolated(Durable::new(Text::new(4)).unwrap(), on_disk(&dir)).spawn_lead(1);
    node.until(|status| status.protocol >= 5 && status.is_leader()).await;
    let replies = node.propose_many(["a", "too long", "b", "too long"]).await;
    let text = |reply| match reply {
        Err(Error::DiskFull { node: 0, .. }) => "refused".to_owned(),
        other => String::from_utf8(other.unwrap()).unwrap(),
    };
    assert_eq!(Vec::from_iter(replies.into_iter().map(text)), ["a", "refused", "ab", "refused"]);
    assert_eq!(node.put("c").await, b"abc");
    node.stop().await;
}

#[simulated(multi_thread)]
async fn r58_a_replay_and_a_restore_wait_for_room() {
    for (has_snapshot, cause) in [(false, "may have applied it"), (true, "has to restore")] {
        let dir = tempfile::tempdir().unwrap();
        let node = isolated(Durable::new(Text::new(9)).unwrap(), on_disk(&dir)).spawn_lead(1);
        node.until(|status| status.protocol >= 5).await;
        node.put("answered").await;
        if has_snapshot {
            node.snapshot_now().await.unwrap();
        }
        node.stop().await;
        let small = Text::new(4);
        let node = isolated(Durable::new(small.clone()).unwrap(), on_disk(&dir)).spawn_lead(1);
        node.reports(cause).await;
        small.0.lock().unwrap().capacity = 9;
        node.until(|status| !status.disk_short && !status.health.contains(cause)).await;
        assert_eq!(node.put("!").await, b"answered!");
        node.stop().await;
    }
}

#[simulated(multi_thread)]
async fn r35_an_operator_can_skip_a_command_that_is_not_refused() {
    let dir = crate::released::held_state("words-4");
    let config = on_disk(dir.path().join("1"));
    let text = Text::new(4);
    let node = isolated(Durable::new(text.clone()).unwrap(), config.clone()).spawn_lead(1);
    let status = node.reports("protocol version").await;
    let skip_apply = vec![status.applied + 1];
    node.crash().await;
    let node = isolated(Durable::new(text).unwrap(), Config { skip_apply, ..config }).spawn_lead(1);
    assert_eq!(node.put("b").await, b"0acb");
    node.stop().await;
}
