//! Comparisons, repairs and versions.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use raftline::transport::grpc::{GrpcOptions, GrpcTransport};
use raftline::transport::{Handler, Refusal, SnapshotStream, Transport};
use raftline::{
    Capture, Config, DigestView, Error, Message, Raft, RaftId, Result, Snapshot, Store,
    async_trait, offline, pb,
};
use serde_json::{Value, json};

use super::{config_of, for_people, raftctl};
use crate::support::{
    ANY_PORT, Calls, Lines, Running, Spawn, assert_contains, crash_all, number, one_cluster,
};

/// Counts its commands. A test can change the count of one replica through a clone. While the
/// second number is not 0, snapshots fail and raise it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counter(pub(crate) Arc<AtomicU64>, pub(crate) Arc<AtomicU64>);

/// The count at which `apply` fails.
const BROKEN: u64 = u64::MAX;

impl Counter {
    /// Sets a count that [`is_spoilt`] recognises, also after some more commands.
    pub(crate) fn spoil(&self) {
        self.0.store(u64::from_le_bytes(*b"\0spoilt!"), Relaxed);
    }

    /// The next command fails, and leaves the Store empty.
    pub(crate) fn fail_once(&self) {
        self.0.store(BROKEN, Relaxed);
    }
}

/// Whether this backup holds the state of a [`Counter`] that was spoilt.
pub(crate) fn is_spoilt(backup: impl AsRef<Path>) -> bool {
    std::fs::read(backup).unwrap().windows(7).any(|bytes| bytes == b"spoilt!")
}

#[async_trait]
impl Store for Counter {
    async fn apply(&mut self, _: &[u8]) -> Result<Vec<u8>> {
        match self.0.fetch_add(1, Relaxed) {
            BROKEN => Err(Error::fatal("a page is unreadable")),
            _ => Ok(Vec::new()),
        }
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(self.0.load(Relaxed).to_le_bytes().to_vec())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        if self.1.fetch_update(Relaxed, Relaxed, |n| (n > 0).then_some(n + 1)).is_ok() {
            return Err(Error::fatal("a page is unreadable"));
        }
        self.query(&[]).await
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        self.0.store(number(snapshot), Relaxed);
        self.1.store(0, Relaxed);
        Ok(())
    }

    /// Like a Store that hands out unique numbers, it never lets a backup lower the count.
    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        // A page that cannot be read stays so in a replay, which begins with the initial state.
        if snapshot.index() == 1 && self.1.load(Relaxed) > 0 {
            return Ok(());
        }
        let floor = if snapshot.is_of_replica() { 0 } else { self.0.load(Relaxed) };
        self.restore(&snapshot.read_all().await?).await?;
        self.0.fetch_max(floor, Relaxed);
        Ok(())
    }

    async fn digest(&self) -> Result<Option<DigestView>> {
        Ok(Some(Capture::from(self.query(&[]).await?).into()))
    }
}

/// Runs `raftctl` without `--json`, checks its exit code, and returns its output with single spaces.
pub(crate) async fn printed(at: &str, line: &str, code: i32) -> String {
    let output = for_people(Path::new("."), at, line).output().await.unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    text.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}

#[real(processes, multi_thread)]
async fn a_replica_that_differs_is_named_and_repaired() {
    let root = tempfile::tempdir().unwrap();
    let (dir, stores) = (root.path(), [(); 3].map(|()| Counter::default()));
    let (mut nodes, log) = (Vec::<Running>::new(), Lines::default());
    for (id, store) in (1..).zip(&stores) {
        let config = Config { program_version: 4, ..config_of(id, dir, true) };
        let raft = Raft::new(ANY_PORT, store.clone(), log.logger(), config).unwrap();
        nodes.push(raft.spawn_via(id, nodes.first()));
    }
    one_cluster(&nodes, 3).await;
    nodes[0].put("a").await;
    assert_eq!(nodes[2].count().await, 1);
    let at = &nodes[1].addr;
    assert_eq!(raftctl(dir, at, "compare", 0).await["groups"], json!([[1, 2, 3]]));

    stores[2].0.store(77, Relaxed);
    let found = raftctl(dir, at, "compare", 3).await;
    assert_eq!([&found["groups"], &found["majority"]], [&json!([[1, 2], [3]]), &json!([1, 2])]);
    for node in &nodes {
        node.reports("replica-differs").await;
    }
    // The chaos tests look for this line.
    log.until(slog::Level::Warning, "the replicas differ").await;
    let since = format!("THE REPLICAS DIFFER in the state at index {}", found["index"]);
    let versions = format!(" 4 {}\n", env!("CARGO_PKG_VERSION"));
    let status = printed(at, "status", 3).await;
    assert_contains(&status, &[&since, "agree: 1, 2\n differ: 3\n", "`raftctl resync 3`"]);
    assert_eq!(status.matches("[replica-differs 3]").count(), 1, "{status}");
    assert_eq!(status.matches(&versions).count(), 3, "{status}");

    raftctl(dir, at, "resync 3", 3).await;
    assert_eq!(stores[2].0.load(Relaxed), 77, "it was not confirmed");
    let done = raftctl(dir, at, "resync 3 --from 2 --yes", 0).await;
    assert_eq!((&done["source"], nodes[2].count().await), (&json!(2), 1));
    offline::inspect_backup(done["backup"].as_str().unwrap()).unwrap();
    assert_contains(printed(at, "resync 3 --yes", 0).await, &["in the backup"]);
    assert_contains(printed(at, "compare", 0).await, &["1, 2, 3 the same state"]);
    let late = printed(at, "resync 3 --yes --timeout 0s", 4).await;
    assert_contains(late, &["has not finished within 0 s", "longer --timeout"]);
    crash_all(nodes).await;
}

/// A node that gives the first answer to `overview`, and the second to `compare` and to the question
/// about the group `k/a`. It refuses other commands as release 0.3.0 does.
struct Canned(Value, Value);

#[async_trait]
impl Handler for Canned {
    fn admit(&self, _: &pb::Hello) -> Result<pb::Hello, Refusal> {
        unreachable!("raftctl opens no stream")
    }

    async fn snapshot(&self, _: RaftId, _: Message, _: SnapshotStream) -> Result<(), Refusal> {
        unreachable!("raftctl sends no snapshot")
    }

    async fn call(&self, request: pb::Request) -> pb::Response {
        let answer = match &request.order[..] {
            b"overview" => &self.0,
            b"within 3600 compare" | b"groups 30 group\nk/a" => &self.1,
            _ => {
                let message = "invalid: this node does not understand the command: check it, or \
                    use the raftctl of its release";
                let (code, message) = (pb::refused::Code::Invalid.into(), message.to_owned());
                let refused = pb::Refused { code, message, ..pb::Refused::default() };
                return pb::Response { kind: Some(pb::response::Kind::Refused(refused)) };
            }
        };
        let kind = Some(pb::outcome::Kind::Reply(answer.to_string().into()));
        let outcomes = vec![pb::Outcome { index: 0, kind }];
        pb::Response { kind: Some(pb::response::Kind::Proposed(pb::Proposed { outcomes })) }
    }

    fn messages(&self, _: RaftId, _: Vec<Message>) {}
    fn unreachable(&self, _: RaftId) {}
    fn refused(&self, _: RaftId, _: Refusal) {}
}

/// Like [`printed`], against a leader with this view. Its field `groups` is their summary.
async fn canned(view: Value, comparison: Value, line: &str, code: i32) -> String {
    let options = GrpcOptions::from(&Config::default());
    let node = GrpcTransport::bind(ANY_PORT.parse().unwrap(), options).unwrap();
    let overview = json!({ "leader": view, "node": view, "groups": view["groups"] });
    node.start(Arc::new(Canned(overview, comparison))).unwrap();
    let text = printed(&node.local_addr().unwrap().to_string(), line, code).await;
    node.close().await;
    text
}

/// What `compare` prints for this result, if members 1, 2 and so on have these roles.
async fn compared(roles: &[&str], groups: Value, left_out: Value, code: i32) -> String {
    let members: Value =
        roles.iter().zip(1..).map(|(role, id)| json!({ "id": id, "role": role })).collect();
    let view = json!({ "status": { "members": members }, "replicas": {} });
    canned(view, json!({ "index": 9, "groups": groups, "left_out": left_out }), "compare", code)
        .await
}

#[real(sockets, multi_thread)]
async fn only_a_quorum_of_the_voters_counts_as_right() {
    let text = compared(&["voter", "learner", "learner"], json!([[2, 3], [1]]), json!([]), 3).await;
    assert_contains(text, &["run `raftctl resync 2`, then `raftctl resync 3`\n"]);
    for (roles, groups) in [
        (["voter"; 4], json!([[1, 2], [3, 4]])),
        (["voter", "voter", "outgoing", "incoming"], json!([[1, 3], [2, 4]])),
    ] {
        assert_contains(compared(&roles, groups, json!([]), 3).await, &["no quorum agrees"]);
    }
}

#[real(sockets, multi_thread)]
async fn a_comparison_without_every_member_is_no_success() {
    let old = json!([{ "id": 3, "reason": "older-release", "why": "it is\nold" }]);
    let text = compared(&["voter"; 3], json!([[1, 2]]), old.clone(), 4).await;
    assert_contains(text, &["INCOMPLETE", r"3 left out: it is\nold", "node 3: check its log"]);
    compared(&["voter"; 3], json!([[1], [2]]), old, 3).await;
}

#[real(sockets, multi_thread)]
async fn fields_and_values_of_a_later_release_are_passed_on() {
    let member = json!({ "id": 1, "role": "witness", "replication": "paused", "rack": 7 });
    let status = json!({ "role": "observer", "store": "frozen", "members": [member] });
    let view = json!({ "status": status, "health": { "level": "odd" }, "groups": {} });
    for (line, code) in [("--json status", 3), ("--json members", 0)] {
        let text = canned(view.clone(), Value::Null, line, code).await;
        assert_contains(text, &[r#""role":"witness""#, r#""rack":7"#]);
    }
    let group = json!({ "level": "healthy", "replicas": [{ "state": "parked" }] });
    assert_contains(canned(view, group, "--json status --group k/a", 0).await, &["parked"]);
    let new = json!([{ "id": 2, "reason": "asleep", "why": "it sleeps" }]);
    assert_contains(compared(&["voter"; 2], json!([[1]]), new, 4).await, &["left out: it sleeps"]);
}
