//! Rehearsals of a restore, and objects that cannot be read.

use raftline::{DigestView, Store};

use super::*;

/// Its snapshot has the count, and a restore drops it.
struct Forgetful(u8);

#[async_trait::async_trait]
impl Store for Forgetful {
    async fn apply(&mut self, _: &[u8]) -> Result<Vec<u8>> {
        self.0 += 1;
        Ok(Vec::new())
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(vec![self.0])
    }

    async fn restore(&mut self, _: &[u8]) -> Result<()> {
        Ok(())
    }

    async fn digest(&self) -> Result<Option<DigestView>> {
        Ok(Some(self.capture().await?.into()))
    }
}

#[real(processes, multi_thread)]
async fn a_rehearsal_replaces_nothing() {
    let site = Site::new();
    let (node, words) = site.words("1").await;
    let point = add(&words, "old").await;
    add(&words, "new").await;
    let found = site.ctl(&node, &format!("verify --rehearse {point}"), 0).await;
    assert_eq!(found["compared"], 1, "{found}");
    assert_eq!(words.query(()).await.unwrap(), "old new");
}

#[simulated]
async fn r55_a_rehearsal_refuses_a_clone_of_the_live_machine() {
    for has_commands in [false, true] {
        let site = Site::new();
        let machine = Machine::<Words>::new(Words::default());
        let raft = Raft::new(ANY_PORT, machine.clone(), logger(), site.config("1")).unwrap();
        let words = machine.handle(raft.mailbox());
        let node = raft.with_archive(site.archive(DAY), move |_| Ok(machine.clone())).spawn_lead(1);
        let point = flush(&node).await;
        if has_commands {
            add(&words, "kept").await;
        }
        let found = node.history().rehearse(point).await.unwrap();
        assert_contains(found, &["clone of a Machine that is in use", "Machine::new"]);
        assert_eq!(words.query(()).await.unwrap(), if has_commands { "kept" } else { "" });
    }
}

#[simulated]
async fn a_rehearsal_takes_a_new_machine_of_which_the_program_keeps_a_clone() {
    let site = Site::new();
    let (raft, words) =
        Raft::typed(ANY_PORT, Words::<false>::default(), logger(), site.config("1")).unwrap();
    let kept = std::sync::Mutex::new(Vec::new());
    let empty = move |_: &Path| {
        let machine = Machine::new(Words::default());
        kept.lock().unwrap().push(machine.clone());
        Ok(machine)
    };
    let node = raft.with_archive(site.archive(DAY), empty).spawn_lead(1);
    flush(&node).await;
    let found = node.history().rehearse(add(&words, "word").await).await.unwrap();
    assert!(found.rebuilt == 1 && found.problems.is_empty(), "{found}");
}

#[simulated]
async fn a_rehearsal_finds_a_state_that_does_not_survive_its_backup() {
    let site = Site::new();
    let raft = Raft::new(ANY_PORT, Forgetful(0), logger(), site.config("1")).unwrap();
    let node = raft.with_archive(site.archive(DAY), |_| Ok(Forgetful(0))).spawn_lead(1);
    flush(&node).await;
    node.propose("count").await.unwrap();
    let found = node.history().rehearse(flush(&node).await).await.unwrap();
    assert!(found.to_string().contains("another digest"), "{found}");
}

#[simulated(multi_thread)]
async fn an_unreadable_base_costs_only_its_group() {
    let site = Site::new();
    let (old, kind) = site.groups("1");
    kind.open("cold").await.unwrap();
    flush(&old).await;
    let bases = site.folder("bases");
    kind.open("warm").await.unwrap().propose("word".into()).await.unwrap();
    flush(&old).await;
    old.shutdown().await.unwrap();
    for base in bases {
        fs::remove_file(&base).unwrap();
        fs::create_dir_all(base.join("no-file")).unwrap();
    }
    let (new, kind) = site.groups("2");
    let history = new.history().foreign();
    let found = history.rehearse(Point::Latest).await.unwrap();
    assert!(found.rebuilt == 1 && found.problems[0].contains("stays unreadable"), "{found}");
    let consenting = history.clone().accept_changed_replies();
    assert_fails(consenting.restore(Point::Latest).await, "--force");
    assert_eq!(history.force().restore(Point::Latest).await.unwrap().left_out, ["words/cold"]);
    assert_eq!(kind.open("warm").await.unwrap().query(()).await.unwrap(), "word");
}
