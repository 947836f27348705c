//! A restore finishes, or says how far it got (R60).

use std::sync::Arc;

use raftline::groups::{Raw, Replica, StoreFactory};
use raftline::transport::Transport;
use raftline::transport::grpc::{GrpcOptions, GrpcTransport};
use raftline::{Error, Level, Store, async_trait, pb};
use tokio::sync::watch;

use super::empty_start::advised;
use super::*;

/// What happens when a live Store restores a snapshot, except that of the group `early`.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) enum Gate {
    #[default]
    Open,
    Fails,
    Closed,
    /// A Store waits at it.
    Reached,
}

#[derive(Clone, Default)]
pub(crate) struct Notes(Arc<watch::Sender<Gate>>);

/// Keeps its last command.
pub(crate) struct Note {
    text: Vec<u8>,
    gate: Notes,
}

#[async_trait]
impl StoreFactory for Notes {
    type Store = Note;

    async fn open(&self, replica: &Replica) -> Result<Note> {
        let is_gated = replica.name() != "early" && u32::try_from(replica.id()).is_ok();
        Ok(Note { text: Vec::new(), gate: if is_gated { self.clone() } else { Self::default() } })
    }
}

#[async_trait]
impl Store for Note {
    async fn apply(&mut self, text: &[u8]) -> Result<Vec<u8>> {
        self.text = text.to_vec();
        if text == b"fail" { Err(Error::fatal("as asked")) } else { Ok(Vec::new()) }
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(self.text.clone())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(self.text.clone())
    }

    async fn restore(&mut self, text: &[u8]) -> Result<()> {
        let gate = *self.gate.0.borrow();
        match gate {
            Gate::Open => {}
            Gate::Fails => return Err(Error::fatal("the gate fails")),
            Gate::Closed | Gate::Reached => {
                self.gate.set(Gate::Reached);
                self.gate.until(Gate::Open).await;
            }
        }
        self.text = text.to_vec();
        Ok(())
    }
}

impl Notes {
    pub(crate) fn set(&self, gate: Gate) {
        self.0.send_replace(gate);
    }

    async fn until(&self, wanted: Gate) {
        within_limit(self.0.subscribe().wait_for(|gate| *gate == wanted)).await.unwrap();
    }
}

struct Scene {
    site: Site,
    gate: Notes,
    node: Running,
    kind: Kind<Raw>,
}

impl Scene {
    fn start(site: Site) -> Self {
        Self::start_on(site, "1")
    }

    fn start_on(site: Site, disk: &str) -> Self {
        let node = Groups::new(ANY_PORT, logger(), site.config(disk)).unwrap();
        let mut node = node.with_archive(site.archive(DAY));
        let gate = Notes::default();
        let kind = node.stores("note", gate.clone());
        let addr = node.listen_addr().unwrap().to_owned();
        let mailbox = node.mailbox();
        let node = Running { id: 1, addr, mailbox, task: tokio::spawn(node.start(1, [""; 0])) };
        Self { site, gate, node, kind }
    }

    /// Also returns the arguments of a restore that sets `early` back, and creates `late` again.
    async fn new(from_files: bool) -> (Self, String) {
        let scene = Self::start(Site::new());
        scene.write("early", "old").await;
        scene.write("late", "old").await;
        let point = flush(&scene.node).await;
        scene.ctl("backup all", 0).await;
        scene.write("early", "new").await;
        flush(&scene.node).await;
        scene.kind.delete("late").await.unwrap();
        (scene, if from_files { "all --replace".to_owned() } else { format!("--to {point}") })
    }

    async fn halfway(from_files: bool) -> Self {
        let (scene, source) = Self::new(from_files).await;
        scene.gate.set(Gate::Fails);
        let stopped = scene.ctl(&format!("restore {source} --yes"), 4).await;
        assert_contains(stopped, &["1 of 2 groups", "the gate fails", "--resume", "--undo"]);
        assert!(scene.restored_at("early").await > 0);
        scene.node.reports("has stopped").await;
        until(|| scene.node.ready().unwrap_err().to_string().contains("--resume")).await;
        scene
    }

    async fn write(&self, name: &str, text: &str) {
        self.kind.open(name).await.unwrap().propose(text).await.unwrap();
    }

    async fn read(&self, name: &str) -> String {
        let group = self.kind.get(name).await.unwrap().unwrap();
        String::from_utf8(group.query("").await.unwrap()).unwrap()
    }

    /// The index of the last restore of a group, or 0.
    async fn restored_at(&self, name: &str) -> u64 {
        self.ctl(&format!("status --group note/{name}"), 0).await["restored_at"].as_u64().unwrap()
    }

    async fn ctl(&self, line: &str, code: i32) -> serde_json::Value {
        self.site.ctl(&self.node, line, code).await
    }

    async fn until_finished(&self) {
        self.node.until(|status| !status.health.contains("restore-unfinished")).await;
        assert_eq!(self.node.history().unfinished().await.unwrap(), None);
        until(|| self.node.ready().is_ok()).await;
        until(|| files(&self.site.path("1").join("raftline-staged")).is_empty()).await;
    }
}

#[real(processes, multi_thread)]
async fn r60_a_restore_that_a_crash_has_stopped_is_reported_and_resumed() {
    for (from_files, resume) in [(false, "--resume"), (true, "all --replace --resume")] {
        let (scene, source) = Scene::new(from_files).await;
        if from_files {
            // So the crash comes between the entry that replaces it and the report of that.
            scene.write("late", "new").await;
        }
        scene.gate.set(Gate::Closed);
        let line = format!("restore {source} --yes");
        let mut program = crate::raftctl::program(scene.site.0.path(), &scene.node.addr, &line);
        let mut caller = program.spawn().unwrap();
        scene.gate.until(Gate::Reached).await;
        scene.node.reports("is running, and has done 1 of 2").await;
        assert_contains(scene.ctl(&line, 1).await, &["is running"]);
        caller.kill().await.unwrap();
        scene.ctl("snapshot --group catalogue", 0).await;
        scene.node.task.abort();
        scene.node.task.await.unwrap_err();
        // The node keeps its directory until every Store has returned.
        scene.gate.set(Gate::Open);
        scene.node.mailbox.shutdown().await.unwrap();

        let scene = Scene::start(scene.site);
        until(|| scene.node.ready().unwrap_err().to_string().contains("--resume")).await;
        let status = scene.node.reports("node 1 has restarted").await;
        assert_contains(&status.health, &["at least 1 of 2 groups", "--resume", "--undo"]);
        assert!(status.health().level >= Level::Degraded);
        let mut replaced = Vec::new();
        for name in if from_files { &["early", "late"][..] } else { &["early"] } {
            within_limit(async { while scene.restored_at(name).await == 0 {} }).await;
            replaced.push((name, scene.restored_at(name).await));
        }
        scene.ctl(&advised(scene.kind.open("early").await.unwrap_err(), resume), 0).await;
        assert_eq!([scene.read("early").await, scene.read("late").await], ["old", "old"]);
        for (name, index) in replaced {
            assert_eq!(scene.restored_at(name).await, index, "{name} is replaced twice");
        }
        scene.until_finished().await;
    }
}

#[simulated(multi_thread)]
async fn r86_no_call_is_served_while_a_restore_is_unfinished() {
    let scene = Scene::start(Site::new());
    scene.write("early", "old").await;
    scene.write("late", "old").await;
    let point = flush(&scene.node).await;
    let early = scene.kind.open("early").await.unwrap();
    let replica = early.mailbox().unwrap();
    scene.gate.set(Gate::Closed);

    let history = scene.node.history();
    let calls = async {
        scene.gate.until(Gate::Reached).await;
        let refusals = [
            early.propose("new").await.map(drop),
            early.query("").await.map(drop),
            replica.propose("new").await.map(drop),
            replica.read_index().await.map(drop),
            scene.kind.open("early").await.map(drop),
            scene.kind.open("unknown").await.map(drop),
            scene.kind.get("unknown").await.map(drop),
            scene.kind.list().await.map(drop),
            scene.kind.delete("early").await,
        ];
        for refusal in refusals {
            let refusal = assert_err!(refusal, Error::NotReady { .. });
            assert_contains(refusal, &["is running", "--undo", "--abandon"]);
        }
        scene.gate.set(Gate::Open);
    };
    let (restored, ()) = tokio::join!(history.restore(point), calls);
    restored.unwrap();
    early.propose("new").await.unwrap();

    // The replay of the catalogue passes through the restore.
    scene.node.stop().await;
    assert_eq!(Scene::start(scene.site).read("early").await, "new");
}

#[real(processes, multi_thread)]
async fn r60_half_a_restore_is_undone_or_abandoned() {
    for (from_files, flag, text) in [
        (false, "--undo", "new"),
        (true, "--undo", "new"),
        (true, "--undo", "old"),
        (false, "--abandon", "old"),
    ] {
        let scene = Scene::halfway(from_files).await;
        // An undo leaves a group that was restored alone since.
        if (flag, text) == ("--undo", "old") {
            scene.ctl("restore all --replace --group note/early --yes", 0).await;
        }
        scene.ctl(&advised(scene.kind.open("early").await.unwrap_err(), flag), 0).await;
        assert_eq!(scene.read("early").await, text);
        scene.until_finished().await;
        for line in ["restore --resume", "restore --resume --yes"] {
            assert_contains(scene.ctl(line, 1).await, &["no restore"]);
        }
    }
}

#[real(processes, multi_thread)]
async fn r60_a_new_cluster_shows_the_unfinished_restore_of_a_lost_one_and_names_the_way_on() {
    let scene = Scene::halfway(false).await;
    flush(&scene.node).await;
    scene.node.stop().await;
    let scene = Scene::start_on(scene.site, "2");
    scene.node.reports("former-history").await;
    assert_contains(scene.ctl("history", 0).await, &["note/early", "UNFINISHED", "--foreign"]);
    let refusal =
        scene.node.history().foreign().restore(Point::Latest).await.unwrap_err().to_string();
    let command = refusal.split('`').find_map(|part| part.strip_prefix("raftctl ")).unwrap();
    scene.ctl(&format!("{command} --skip-missing --yes"), 0).await;
    assert_eq!([scene.read("early").await, scene.read("late").await], ["old", "old"]);
}

#[cfg(unix)]
#[real(processes, multi_thread)]
async fn r60_a_restore_goes_on_after_ctrl_c_and_raftctl_says_so() {
    for from_files in [false, true] {
        let (scene, source) = Scene::new(from_files).await;
        scene.gate.set(Gate::Closed);
        let line = format!("restore {source} --yes");
        let mut program = crate::raftctl::program(scene.site.0.path(), &scene.node.addr, &line);
        let caller = program.stdout(std::process::Stdio::piped()).spawn().unwrap();
        scene.gate.until(Gate::Reached).await;
        scene.node.reports("is running").await;
        let interrupt = format!("kill -INT {}", caller.id().unwrap());
        tokio::process::Command::new("sh").args(["-c", &interrupt]).status().await.unwrap();
        let output = caller.wait_with_output().await.unwrap();
        assert_eq!(output.status.code(), Some(4));
        assert_contains(String::from_utf8(output.stdout).unwrap(), &["GOES ON"]);
        scene.gate.set(Gate::Open);
        scene.until_finished().await;
        assert_eq!([scene.read("early").await, scene.read("late").await], ["old", "old"]);
    }
}

#[real(processes, multi_thread)]
async fn r60_a_failed_replica_or_a_bad_backup_is_found_before_anything_is_replaced() {
    let (scene, to) = Scene::new(false).await;
    let late = scene.kind.open("late").await.unwrap();
    late.mailbox().unwrap().propose("fail").await.unwrap_err();
    scene.node.reports("groups-unavailable").await;
    scene.gate.set(Gate::Fails);
    for (source, code, cause) in [
        ("all --replace --drop-failed --group note/late", 1, "the gate fails"),
        ("all --replace --drop-failed", 3, "the gate fails"),
        ("all --replace", 3, "on node 1 has failed"),
        (&to, 1, "on node 1 has failed"),
    ] {
        assert_contains(scene.ctl(&format!("restore {source} --yes"), code).await, &[cause]);
        assert_eq!(scene.read("early").await, "new");
    }
    scene.gate.set(Gate::Open);
    fs::write(scene.site.path("all").join("1.backup"), "rot").unwrap();
    let line = "restore all --replace --drop-failed --yes";
    assert_contains(scene.ctl(line, 3).await, &["Nothing was changed"]);
    assert_eq!(scene.ctl(&format!("{line} --force"), 3).await["groups"], 1);
    assert_eq!([scene.read("early").await, scene.read("late").await], ["new", "old"]);
    scene.until_finished().await;
}

#[real(processes, multi_thread)]
async fn r60_an_empty_cluster_names_the_former_history_even_after_a_write() {
    let site = Site::new();
    let (node, words) = site.words("1").await;
    add(&words, "kept").await;
    let former = node.status().await.unwrap().cluster_id;
    node.stop().await;
    let (node, words) = site.words("2").await;
    node.reports("former-history").await;
    assert_fails(node.history().restore(flush(&node).await).await, &former);
    node.history().abandon().await.unwrap();
    add(&words, "too soon").await;
    for (line, code) in [("status", 0), ("history", 0), ("restore --to latest --yes", 1)] {
        assert_contains(site.ctl(&node, line, code).await, &[&former, "--foreign"]);
    }
    site.ctl(&node, "verify --rehearse --foreign", 0).await;
    node.history().foreign().restore(Point::Latest).await.unwrap();
    node.until(|status| !status.health.contains("former-history")).await;
    node.history().restore(Point::Latest).await.unwrap();
    assert_eq!(words.query(()).await.unwrap(), "kept");
}

#[real(processes, multi_thread)]
async fn r60_a_resume_that_can_restore_no_group_keeps_the_record() {
    let scene = Scene::halfway(false).await;
    assert_eq!(scene.ctl("backup mixed", 0).await["restore_unfinished"], true);
    let bases = scene.site.folder("bases");
    for file in scene.site.holding("note/late").iter().filter(|file| bases.contains(file)) {
        fs::write(file, "rot").unwrap();
    }
    assert_fails(scene.node.history().force().resume().await, "--abandon");
    assert!(scene.node.history().unfinished().await.unwrap().is_some());
}

#[real(processes, multi_thread)]
async fn r60_a_forced_restore_leaves_out_a_group_with_a_failed_replica() {
    let (scene, to) = Scene::new(false).await;
    let point: Point = to.trim_start_matches("--to ").parse().unwrap();
    let late = scene.kind.open("late").await.unwrap();
    late.mailbox().unwrap().propose("fail").await.unwrap_err();
    scene.node.reports("groups-unavailable").await;
    let history = scene.node.history().force();
    tokio::select! {
        restored = history.restore(point) => assert_eq!(restored.unwrap().left_out, ["note/late"]),
        // The last step waits for the failed group until its timeout.
        _ = until(|| history.progress().starts_with("archiving")) => {}
    }
    assert_eq!(scene.read("early").await, "old");
    scene.until_finished().await;
}

#[real(processes, multi_thread)]
async fn r60_raftctl_calls_the_outcome_unknown_if_the_node_has_forgotten_its_task() {
    let (scene, source) = Scene::new(false).await;
    scene.gate.set(Gate::Closed);
    // Newer tasks displace it, with the same effect as a pause of raftctl.
    let displace = async {
        scene.gate.until(Gate::Reached).await;
        let transport = GrpcTransport::mounted(GrpcOptions::from(&config()));
        loop {
            let order = "archive begin own ranges\n".into();
            let request = pb::Request { order, ..pb::Request::default() };
            transport.call(&scene.node.addr, request, DEADLINE).await.unwrap();
        }
    };
    let line = format!("restore {source} --yes");
    tokio::select! {
        said = scene.ctl(&line, 4) => assert_contains(said, &["lost contact", "raftctl status"]),
        () = displace => {}
    }
    scene.gate.set(Gate::Open);
    scene.until_finished().await;
    assert_eq!(scene.read("late").await, "old");
}
