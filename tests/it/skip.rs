//! A command that makes the Store panic: how it is named, shown and skipped (R32, R35).

mod each_command;

use std::collections::BTreeMap;
use std::io::Read as _;
use std::sync::{Arc, Mutex};

use futures::future::{join_all, select_all};
use raftline::testing::cluster::addr;
use raftline::testing::sim::skips;
use raftline::transport::Transport;
use raftline::transport::grpc::GrpcTransport;
use raftline::transport::memory::MemoryNetwork;
use raftline::{
    BoxError, Capture, Command, Config, Durable, DurableStore, Error, Index, Mark, Raft, Result,
    Snapshot, Status, Store, async_trait, pb,
};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{
    Calls, Lines, Running, Spawn, addrs, assert_contains, config, crash_all, in_memory, listen,
    on_disk, pause, sized, volatile, within_limit,
};

/// The words and the mark.
type Committed = (Vec<u8>, Option<[u8; Mark::SIZE]>);

/// The concatenation of its commands. It works in memory, and as a database that outlives a run.
#[derive(Clone, Debug, Default)]
struct Words {
    committed: Arc<Mutex<Committed>>,
    is_fixed: bool,
    forbids_splits: bool,
    commits_each: bool,
    refuses_keys: bool,
    /// A flaw: it writes only marks with a higher index.
    omits_marks: bool,
}

impl Words {
    fn append(&self, words: &mut Vec<u8>, word: &[u8]) -> Vec<u8> {
        assert!(self.is_fixed || word != b"boom", "poison");
        words.extend(word);
        words.clone()
    }

    fn words(&self) -> Vec<u8> {
        self.committed.lock().unwrap().0.clone()
    }
}

#[async_trait]
impl Store for Words {
    async fn apply(&mut self, word: &[u8]) -> Result<Vec<u8>> {
        let words = self.append(&mut self.words(), word);
        Store::restore(self, &words).await.map(|()| words)
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(self.words())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(self.words())
    }

    async fn restore(&mut self, words: &[u8]) -> Result<()> {
        self.committed.lock().unwrap().0 = words.to_vec();
        Ok(())
    }
}

impl DurableStore for Words {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        self.committed.lock().unwrap().1.map(|bytes| Mark::from_bytes(&bytes)).transpose()
    }

    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        assert!(!self.commits_each || batch.len() <= 1);
        let old = self.mark()?.filter(|old| self.omits_marks && old.index() == mark.index());
        let mark = old.unwrap_or(mark);
        let mut words = self.words();
        let replies = batch.iter().map(|c| Ok(self.append(&mut words, c.data))).collect();
        *self.committed.lock().unwrap() = (words, Some(mark.to_bytes()));
        Ok(replies)
    }

    fn query(&self, _: &[u8]) -> Result<Vec<u8>, BoxError> {
        Ok(self.words())
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        Ok(self.words().into())
    }

    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        let mut words = Vec::new();
        snapshot.read_to_end(&mut words)?;
        *self.committed.lock().unwrap() = (words, Some(mark.to_bytes()));
        Ok(())
    }

    fn allows_split_entries(&self) -> bool {
        !self.forbids_splits
    }

    fn commits_each_command(&self) -> bool {
        self.commits_each
    }

    /// No test repeats a key that the Store has seen.
    fn remembers_answers(&self) -> bool {
        !self.refuses_keys
    }

    fn replies_are_comparable(&self) -> bool {
        true
    }
}

/// The machines of a cluster, and how their next start is configured.
struct Site {
    root: TempDir,
    network: MemoryNetwork,
    size: u64,
    /// None: the Stores are in memory.
    databases: Option<BTreeMap<u64, Words>>,
    /// The nodes whose program does not panic.
    fixed: Vec<u64>,
    skip_apply: Vec<Index>,
}

impl Site {
    fn new(size: u64, is_durable: bool) -> Self {
        Self {
            root: tempfile::tempdir().unwrap(),
            network: MemoryNetwork::new(1),
            size,
            databases: is_durable.then(|| (1..=4).map(|id| (id, Words::default())).collect()),
            fixed: Vec::new(),
            skip_apply: Vec::new(),
        }
    }

    /// One node whose log has `0`, and then `a`, `boom` and `c` in an entry of protocol version 2.
    fn of_version_2() -> Self {
        Self { root: crate::released::held_state("words-2"), ..Self::new(1, true) }
    }

    fn start(&self, id: u64) -> Running {
        let skip_apply = self.skip_apply.clone();
        let config = Config { skip_apply, ..on_disk(self.root.path().join(id.to_string())) };
        let (is_fixed, peers) = (self.fixed.contains(&id), addrs(self.size));
        let Some(databases) = &self.databases else {
            let store = Words { is_fixed, ..Words::default() };
            return in_memory(&self.network, id, store, config).spawn_start(id, &peers);
        };
        let store = Durable::new(Words { is_fixed, ..databases[&id].clone() }).unwrap();
        in_memory(&self.network, id, store, config).spawn_start(id, &peers)
    }

    /// Starts all nodes, and waits until they use the newest protocol version.
    async fn bootstrap(&self) -> Vec<Running> {
        let nodes: Vec<_> = (1..=self.size).map(|id| self.start(id)).collect();
        let is_ready = |status: &Status| {
            let voters = status.members.iter().filter(|member| member.voter).count();
            voters == nodes.len()
                && status.has_leader()
                && status.protocol == raftline::transport::PROTOCOL
        };
        for node in &nodes {
            if let Err(error) = node.wait_for(is_ready).await {
                let (id, health) = (node.id, node.watch().borrow().health.clone());
                let ends = join_all(nodes.into_iter().map(shut_down)).await;
                panic!("node {id}: {error} ({health}). The nodes have ended with {ends:#?}");
            }
        }
        nodes
    }

    /// Starts the only node twice. The first failure may name all entries of a batch.
    async fn fail_in_replay(&self) -> (Index, String) {
        first_failure(vec![self.start(1)]).await;
        first_failure(vec![self.start(1)]).await
    }

    /// Restarts each node whose Store fails, as a supervisor would, until all hold these words.
    async fn supervise(&self, nodes: &mut [Running], words: &str) {
        loop {
            let mailboxes: Vec<_> = nodes.iter().map(|node| node.mailbox.clone()).collect();
            let read = async {
                for mailbox in mailboxes {
                    assert_eq!(read(&mailbox).await, words);
                }
            };
            let (ended, at) = tokio::select! {
                () = within_limit(read) => return,
                (ended, at, _) = select_all(nodes.iter_mut().map(|node| &mut node.task)) => (ended, at),
            };
            assert!(matches!(ended, Ok(Err(Error::StoreFailed { .. }))), "{ended:?}");
            nodes[at].shutdown().await.unwrap();
            nodes[at] = self.start(nodes[at].id);
        }
    }
}

async fn read(mailbox: &raftline::Mailbox) -> String {
    loop {
        match mailbox.query(Vec::new()).await {
            Ok(words) => return String::from_utf8(words).unwrap(),
            Err(_) => pause().await,
        }
    }
}

/// Stops a node that may have failed, and returns the result of its run.
async fn shut_down(node: Running) -> Result<()> {
    node.shutdown().await.unwrap();
    node.task.await.unwrap()
}

/// Waits for a node to fail, and for its directory to be free.
async fn end_of(node: Running) -> Error {
    let mailbox = node.mailbox.clone();
    let error = node.error().await;
    mailbox.shutdown().await.unwrap();
    error
}

/// Waits until one of the nodes has failed, and crashes the others.
async fn first_failure(mut nodes: Vec<Running>) -> (Index, String) {
    let (ended, at, _) = within_limit(select_all(nodes.iter_mut().map(|n| &mut n.task))).await;
    nodes.remove(at).shutdown().await.unwrap();
    crash_all(nodes).await;
    let error = ended.unwrap().unwrap_err();
    let Error::StoreFailed { index, .. } = error else { panic!("{error}") };
    (index, error.to_string())
}

/// Proposes `a`, `boom` and `c` in one entry, and returns the first failure.
async fn poison(nodes: Vec<Running>) -> (Index, String) {
    nodes[0].put("0").await;
    // A Store that got both entries in one batch would name the first.
    for node in &nodes {
        within_limit(read(node)).await;
    }
    let mailbox = nodes[0].mailbox.clone();
    tokio::spawn(async move { mailbox.propose_many(["a", "boom", "c"]).await });
    first_failure(nodes).await
}

#[track_caller]
fn assert_refused(error: Error, why: &str) {
    assert!(matches!(error, Error::Config { field: "skip_apply", .. }), "{error}");
    assert_contains(error, &[why]);
}

#[simulated(multi_thread)]
async fn a_restart_names_the_command_and_a_fixed_database_resumes_behind_the_earlier_ones() {
    let mut site = Site::new(1, true);
    let (index, error) = poison(site.bootstrap().await).await;
    assert_contains(error, &["one of the 3 commands", "Restart"]);
    for _ in 0..2 {
        let (again, error) = first_failure(vec![site.start(1)]).await;
        assert_contains(error, &["(command 2 of 3 in the entry, 4 bytes)", "skip_apply"]);
        assert_eq!(again, index);
    }
    site.fixed = vec![1];
    let partial = Durable::new(site.databases.as_ref().unwrap()[&1].clone()).unwrap();
    assert_contains(partial.query(b"").await.unwrap_err(), &["only a part of an entry"]);
    let node = site.start(1);
    assert_eq!(read(&node).await, "0aboomc");
    node.stop().await;
    site.skip_apply = vec![index];
    assert_refused(end_of(site.start(1)).await, "the state of this node includes it");
}

#[real(processes, multi_thread)]
async fn raftctl_shows_the_entry() {
    let site = Site::new(1, false);
    let (index, _) = poison(site.bootstrap().await).await;
    let raftctl = |from: Index, flags: &[&str]| {
        let mut program = std::process::Command::new(::support::raftctl!());
        program.arg("entries").arg(site.root.path().join("1"));
        let output = program.args(["--from", &from.to_string()]).args(flags).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let entry: Value = serde_json::from_str(&raftctl(index, &["--json"])).unwrap();
    assert_eq!((&entry["index"], &entry["kind"]), (&json!(index), &json!("commands")));
    let boom = json!({ "position": 2, "size": 4, "key": null, "data": { "text": "boom" } });
    assert_eq!(entry["commands"][1], boom);
    let earlier = raftctl(0, &["--to", &(index - 1).to_string()]);
    assert!(earlier.ends_with("\n  command 1, 1 bytes: \"0\"\n"), "{earlier}");
    assert_contains(raftctl(index + 1, &[]), &[&format!("indices 2 to {index}")]);
}

#[simulated(multi_thread)]
async fn every_replica_skips_only_the_command_also_one_that_was_down() {
    for is_durable in [false, true] {
        let mut site = Site::new(3, is_durable);
        let mut nodes = site.bootstrap().await;
        nodes.pop().unwrap().stop().await;
        site.skip_apply = vec![poison(nodes).await.0];
        let mut nodes = vec![site.start(1), site.start(2)];
        site.supervise(&mut nodes, "0ac").await;
        nodes.push(site.start(3));
        assert_eq!(within_limit(read(&nodes[2])).await, "0ac");
        crash_all(nodes).await;
        site.skip_apply.clear();
        let nodes = site.bootstrap().await;
        assert_eq!(nodes[2].put("d").await, b"0acd");
        crash_all(nodes).await;
    }
}

#[simulated(multi_thread)]
async fn one_restart_is_enough_if_all_nodes_are_stopped_when_the_leader_fails() {
    for is_durable in [false, true] {
        let mut site = Site::new(3, is_durable);
        let mut nodes = site.bootstrap().await;
        nodes[0].put("0").await;
        for node in &nodes {
            within_limit(read(node)).await;
        }
        let leader = nodes.remove(nodes[0].voters(3).await.leader_id as usize - 1);
        let call = nodes[0].spawn_propose("boom");
        let error = end_of(leader).await;
        join_all(nodes.into_iter().map(shut_down)).await;
        let Error::StoreFailed { index, .. } = error else { panic!("{error}") };
        let outcome = within_limit(call).await.unwrap().unwrap_err();
        assert!(matches!(outcome, Error::Unknown { .. }), "{outcome:?}");

        site.skip_apply = vec![index];
        let mut nodes = site.bootstrap().await;
        let mailboxes: Vec<_> = nodes.iter().map(|node| node.mailbox.clone()).collect();
        tokio::select! {
            all = within_limit(join_all(mailboxes.iter().map(read))) => assert_eq!(all, ["0"; 3]),
            (ended, ..) = select_all(nodes.iter_mut().map(|n| &mut n.task)) => panic!("{ended:?}"),
        }
        crash_all(nodes).await;
    }
}

#[simulated(multi_thread)]
async fn an_entry_of_protocol_version_2_is_skipped_whole() {
    let mut site = Site::of_version_2();
    let (index, error) = site.fail_in_replay().await;
    assert_contains(error, &["a skip drops all its 3 commands"]);
    site.skip_apply = vec![index];
    let node = site.start(1);
    assert_eq!(node.put("d").await, b"0d");
    node.stop().await;
}

#[simulated(multi_thread)]
async fn the_setting_is_refused_if_only_one_node_has_failed() {
    for is_durable in [false, true] {
        let mut site = Site { fixed: vec![1, 2], ..Site::new(3, is_durable) };
        let mut nodes = site.bootstrap().await;
        let canary = nodes.pop().unwrap();
        canary.stop().await;
        nodes[0].put("boom").await;
        assert_eq!(read(&nodes[1]).await, "boom");
        site.skip_apply = vec![first_failure(vec![site.start(3)]).await.0];
        assert_refused(end_of(site.start(3)).await, "has applied it");
        crash_all(nodes).await;
        // Node 3 waits, because it hears of no second failure.
        let nodes = [3, 1].map(|id| site.start(id));
        let [canary, other] = nodes;
        assert_refused(end_of(other).await, "this node");
        canary.crash().await;
        (site.fixed, site.skip_apply) = (vec![1, 2, 3], Vec::new());
        let mut nodes = site.bootstrap().await;
        site.supervise(&mut nodes, "boom").await;
        crash_all(nodes).await;
    }
}

#[simulated(multi_thread)]
async fn a_retry_with_the_key_is_rejected_also_after_a_snapshot() {
    for is_durable in [false, true] {
        let mut site = Site::new(1, is_durable);
        let node = site.bootstrap().await.remove(0);
        assert!(node.propose_once("key", "boom").await.unwrap_err().outcome_unknown());
        let (index, error) = first_failure(vec![node]).await;
        assert_contains(error, &["(command 1 of 1 in the entry, 4 bytes)"]);
        site.skip_apply = vec![index];
        let first = site.start(1);
        first.put("a").await;
        first.snapshot_now().await.unwrap();
        let second = site.start(2);
        second.voters(2).await;
        assert_eq!(read(&second).await, "a");
        // Both accept the setting again, although a snapshot covers the entry.
        crash_all([first, second]).await;
        let nodes = [1, 2].map(|id| site.start(id));
        for node in &nodes {
            assert_eq!(read(node).await, "a");
            let error = node.propose_once("key", "boom").await.unwrap_err();
            assert!(
                matches!(&error, Error::Rejected(why) if why.contains("skip_apply")),
                "{error}"
            );
        }
        assert_eq!(nodes[1].propose_once("other", "b").await.unwrap().data, b"ab");
        crash_all(nodes).await;
    }
}

#[simulated(multi_thread)]
async fn a_store_that_forbids_splits_skips_the_whole_entry() {
    let mut site = Site::new(1, true);
    site.databases = Some([(1, Words { forbids_splits: true, ..Words::default() })].into());
    site.skip_apply = vec![poison(site.bootstrap().await).await.0];
    let mut nodes = [site.start(1)];
    site.supervise(&mut nodes, "0").await;
    crash_all(nodes).await;
}

#[simulated(multi_thread)]
async fn a_fixed_node_that_has_failed_waits_for_a_member_that_is_down() {
    let (site, lines) = (Site::new(3, false), Lines::default());
    let mut nodes = site.bootstrap().await;
    nodes.pop().unwrap().stop().await;
    poison(nodes).await;
    let nodes = [1, 2].map(|id| {
        let transport = Arc::new(site.network.endpoint(addr(id)));
        let config = on_disk(site.root.path().join(id.to_string()));
        let store = Words { is_fixed: true, ..Words::default() };
        let raft = Raft::with_transport(transport, addr(id), store, lines.logger(), config);
        raft.unwrap().spawn_start(id, &addrs(3))
    });
    for node in &nodes {
        assert_eq!(within_limit(read(node)).await, "0aboomc");
    }
    assert!(lines.has(slog::Level::Warning, "waiting for the other members"));
    assert!(!lines.has(slog::Level::Warning, "skip_apply"));
    crash_all(nodes).await;
}

#[test]
fn r35_simulated_members_skip_the_same_commands_in_any_order_of_restarts() {
    let with_skips = skips::check(0..sized(200, 1000)).unwrap();
    assert!(with_skips > sized(70, 500), "{with_skips}");
}

#[real(sockets, multi_thread)]
async fn a_member_answers_no_question_that_is_meant_for_another() {
    let node = listen(volatile()).spawn_lead(1);
    node.put("a").await;
    let (client, limit) = (GrpcTransport::mounted((&config()).into()), config().request_timeout);
    let call = async |request| client.call(&node.addr, request, limit).await.unwrap().kind;
    let kind = Some(pb::request::Kind::Info(Default::default()));
    let info = call(pb::Request { kind, ..pb::Request::default() }).await;
    let Some(pb::response::Kind::Info(info)) = info else { panic!("{info:?}") };
    for to in [info.raft_id, info.raft_id + 1] {
        let order = [&b"standing "[..], &7u64.to_le_bytes(), &to.to_le_bytes()].concat().into();
        let cluster_id = info.cluster_id.clone();
        let answer = call(pb::Request { order, cluster_id, ..pb::Request::default() }).await;
        let refusal = match answer {
            Some(pb::response::Kind::Proposed(_)) => None,
            Some(pb::response::Kind::Refused(refused)) => Some(refused.code()),
            other => panic!("{other:?}"),
        };
        // This code makes the sender try the address in the membership.
        assert_eq!(refusal, (to != info.raft_id).then_some(pb::refused::Code::WrongCluster));
    }
    node.stop().await;
}
