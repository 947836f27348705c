//! The exit codes and the JSON of `raftctl`, and the orders that it sends to a node. Each key is pinned
//! with its type, and with its value if that is the same in every run.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use raftline::pb::raft_client::RaftClient;
use raftline::pb::{self, outcome, response};
use raftline::{Config, Groups, Level, Mailbox, Raft, Status};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

use super::super::books::{Book, Ledger, logger};
use super::Pins;

/// The keys whose values are pinned.
const STABLE: &[&str] = &[
    "done",
    "result",
    "level",
    "name",
    "zone",
    "voter",
    "role",
    "further",
    "restarted",
    "is_pinned",
    "is_draining",
    "majority",
    "groups",
];
/// The keys whose content depends on timing. Only their presence is pinned.
const FLEETING: &[&str] = &["history", "busiest", "others", "moving", "steps", "waiting"];

struct Operator<'a> {
    program: &'a Path,
    dir: &'a Path,
    at: String,
    pins: Pins,
}

impl Operator<'_> {
    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(self.program);
        for name in ["RAFTCTL_AT", "RAFTCTL_CERT", "RAFTCTL_KEY", "RAFTCTL_CA"] {
            command.env_remove(name);
        }
        command.current_dir(self.dir).stdin(Stdio::null()).kill_on_drop(true);
        command.args(["--json", "--at", &self.at]).args(line.split(' '));
        command
    }

    /// Runs a command that must end with this code, and pins its output under `name`.
    async fn run_as(&mut self, name: &str, line: &str, code: i32) {
        let output = self.command(line).output().await.unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
        for line in String::from_utf8(output.stdout).unwrap().lines() {
            self.add(&format!("{name}: "), "", &serde_json::from_str(line).unwrap());
        }
    }

    async fn run(&mut self, lines: &[(&str, i32)]) {
        for (line, code) in lines {
            self.run_as(line, line, *code).await;
        }
    }

    /// Repeats a command that changes nothing until its output is as wanted, and pins that output.
    async fn until(&mut self, name: &str, line: &str, wanted: fn(i32, &Value) -> bool) -> Value {
        loop {
            let output = self.command(line).output().await.unwrap();
            let value = serde_json::from_slice(&output.stdout).unwrap();
            if wanted(output.status.code().unwrap(), &value) {
                self.add(&format!("{name}: "), "", &value);
                return value;
            }
        }
    }

    async fn watch(&mut self) {
        let mut child = self.command("watch").stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let first: Value =
            serde_json::from_str(&lines.next_line().await.unwrap().unwrap()).unwrap();
        self.add("watch: .node.status.id", "", &first["node"]["status"]["id"]);
    }

    fn add(&mut self, path: &str, key: &str, value: &Value) {
        let kind = match value {
            _ if value.is_null() || FLEETING.contains(&key) => {
                self.pins.0.insert(path.to_owned());
                return;
            }
            Value::Array(items) => {
                items.iter().for_each(|item| self.add(&format!("{path}[]"), key, item));
                "array".to_owned()
            }
            // It has the keys of `leader`, with values that depend on which node leads.
            Value::Object(_) if key == "node" => "object".to_owned(),
            Value::Object(fields) => {
                fields
                    .iter()
                    .for_each(|(key, field)| self.add(&format!("{path}.{key}"), key, field));
                "object".to_owned()
            }
            _ if STABLE.contains(&key) => value.to_string(),
            Value::Bool(_) => "bool".to_owned(),
            Value::Number(_) => "number".to_owned(),
            _ => "string".to_owned(),
        };
        self.pins.add(path.trim_end(), kind);
    }

    async fn send(&self, order: &str) -> Result<Vec<u8>, String> {
        let mut client = RaftClient::connect(format!("http://{}", self.at)).await.unwrap();
        let order = order.replace("ADDR", &self.at).into();
        let response = client.call(pb::Request { order, ..Default::default() }).await.unwrap();
        match response.into_inner().kind.unwrap() {
            response::Kind::Proposed(mut proposed) => match proposed.outcomes.remove(0).kind {
                Some(outcome::Kind::Reply(reply)) => Ok(reply.into()),
                other => panic!("{other:?}"),
            },
            response::Kind::Refused(refused) => Err(refused.message),
            other => panic!("{other:?}"),
        }
    }

    /// Pins that the node understands these orders of an earlier `raftctl`, even if it refuses them.
    /// With `with_reply`, it must answer them in JSON, which is pinned.
    async fn orders(&mut self, prefix: &str, orders: &str, with_reply: bool) {
        let unknown = self.send(&format!("{prefix}nonsense")).await.unwrap_err();
        for order in orders.split(", ").map(|order| format!("{prefix}{order}")) {
            let (name, reply) = (format!("order {order:?}"), self.send(&order).await);
            assert_ne!(reply.as_ref().err(), Some(&unknown), "{name}");
            self.pins.add(&name, "understood");
            if with_reply {
                let reply = serde_json::from_slice(&reply.expect(&name)).unwrap();
                self.add(&format!("{name}: "), "", &reply);
            }
        }
    }
}

fn config(dir: &Path, id: u64) -> Config {
    Config {
        data_dir: Some(dir.join(id.to_string())),
        admin_without_tls: true,
        log_segment_size: 64 << 10,
        request_timeout: Duration::from_secs(30),
        ..Config::default()
    }
}

async fn until_healthy(nodes: &[Mailbox]) {
    let is_whole = |s: &Status| s.members.iter().filter(|m| m.voter).count() == nodes.len();
    for node in nodes {
        node.wait_for(|s| is_whole(s) && s.health().level == Level::Healthy).await.unwrap();
    }
}

/// Whether a status has what a leader learns in the background, possibly after the cluster is
/// healthy: its free space, and the releases of nodes 1 to 3.
fn is_complete(all: &Value) -> bool {
    let has_release = |id| all["leader"]["replicas"]["releases"][id].is_string();
    all["leader"]["status"]["disk_free"].is_number() && ["1", "2", "3"].into_iter().all(has_release)
}

async fn stop(nodes: &[Mailbox]) {
    for node in nodes {
        node.shutdown().await.unwrap();
    }
}

/// Runs the commands for a single Raft, with data directories in `dir`.
pub(crate) async fn one_group(program: &Path, dir: &Path) -> Pins {
    let bind = |id| Raft::typed("127.0.0.1:0", Ledger::default(), logger(), config(dir, id));
    let (mut rafts, handles): (Vec<_>, Vec<_>) = (1..=4).map(|id| bind(id).unwrap()).unzip();
    let addrs: Vec<_> = rafts.iter().map(|raft| raft.listen_addr().unwrap().to_owned()).collect();
    let (nodes, spare): (Vec<_>, _) = (rafts.iter().map(Raft::mailbox).collect(), rafts.remove(3));
    for (id, raft) in (1..).zip(rafts) {
        tokio::spawn(raft.start(id, addrs[..3].to_vec()));
    }
    until_healthy(&nodes[..3]).await;
    handles[0].write(0).await.unwrap();

    let mut ctl = Operator { program, dir, at: addrs[0].clone(), pins: Pins::default() };
    ctl.until("status", "status", |code, all| code == 0 && is_complete(all)).await;
    ctl.watch().await;
    ctl.run(&[("members", 0), ("compare", 0), ("snapshot", 0), ("reset-time", 0)]).await;
    ctl.run(&[("backup file", 0), ("backup file", 3), ("verify file", 0), ("plan", 1)]).await;
    ctl.run(&[("resync 3 --from 2 --yes", 0), ("restore file --yes", 0)]).await;
    ctl.orders("within 30 ", "compare, snapshot, reset-time, backup", true).await;
    for line in ["transfer 1", "prefer 1 2", "demote 3", "promote 3"] {
        ctl.run(&[(line, 0)]).await;
    }
    ctl.run_as("set-address", &format!("set-address 2 {}", addrs[1]), 0).await;
    ctl.run_as("add", &format!("add 4 {} --learner", addrs[3]), 0).await;
    let is_missed = |code, all: &Value| {
        code == 3 && all["leader"]["health"]["level"] == "degraded" && is_complete(all)
    };
    ctl.until("status with a problem", "status", is_missed).await;
    tokio::spawn(spare.start(4, addrs[..3].to_vec()));
    ctl.run(&[("replace 3 4 --yes", 0), ("remove 4", 3), ("remove 4 --yes", 0)]).await;

    ctl.orders("", "view, trouble, overview, piece 1, upload 1\nchunk", false).await;
    let orders = "add-voter 1 ADDR, add-learner 1 ADDR, remove 9, replace 8 9, promote 9, demote 9, \
        address 9 ADDR, prefer 9 1, resync 9, resync 9 8, restore, restore foreign, transfer 9, \
        transfer";
    ctl.orders("within 1 ", orders, false).await;
    stop(&nodes).await;

    ctl.run(&[("inspect 1", 0), ("entries 1", 0), ("survey 1 2", 0)]).await;
    ctl.run_as("addresses", &format!("addresses 2 --set 1={}", addrs[2]), 0).await;
    ctl.run(&[("recover 1", 3), ("recover 1 --yes --force", 0)]).await;
    ctl.run(&[("restore file new --node 1 --addr node-1:1", 0)]).await;
    ctl.pins
}

/// Runs the commands for many groups. It leaves a backup of all groups in `dir/all`, and restores
/// each of `backups`, which are folders in `dir`.
pub(crate) async fn many_groups(program: &Path, dir: &Path, backups: &[&str]) -> Pins {
    let bind = |id| Groups::new("127.0.0.1:0", logger(), config(dir, id)).unwrap();
    let mut all = [1, 2, 3].map(|id| bind(id).replicas(2).zone(&format!("zone-{id}")));
    let kinds = all.each_mut().map(|node| node.typed("ledger", |_| Ledger::default()));
    let addrs = all.each_ref().map(|node| node.listen_addr().unwrap().to_owned());
    let nodes = all.each_ref().map(Groups::mailbox);
    for (id, node) in (1..).zip(all) {
        tokio::spawn(node.start(id, addrs.clone()));
    }
    until_healthy(&nodes).await;
    kinds[0].open("a").await.unwrap().write(0).await.unwrap();

    let mut ctl = Operator { program, dir, at: addrs[0].clone(), pins: Pins::default() };
    let one = "status --group ledger/a";
    let is_led = |code, group: &Value| code == 0 && group["leader"].is_number();
    let group = ctl.until(one, one, is_led).await;
    let is_surveyed = |code, all: &Value| {
        let has_spare = all["leader"]["status"]["caveats"]["spare"].is_number();
        code == 0 && is_complete(all) && has_spare && all.to_string().matches("zone-").count() >= 3
    };
    ctl.until("status", "status", is_surveyed).await;
    for line in ["members", "groups --unhealthy", "groups", "plan"] {
        ctl.until(line, line, |code, _| code == 0).await;
    }
    for line in ["members", "compare", "snapshot", "backup file", "retry"] {
        ctl.run(&[(&format!("{line} --group ledger/a"), 0)]).await;
    }
    ctl.run(&[("backup all", 0), ("verify all", 0), ("recover-groups", 0)]).await;
    let reads = "list all 5\n, group\nledger/a, plan, newer, longest-log 1, catch-up, is-deleted 1, \
        survivor\nledger/a, retry\nledger/a";
    ctl.orders("groups 30 ", reads, true).await;

    let [from, stays] = [0, 1].map(|n| group["replicas"][n]["node"].as_u64().unwrap());
    ctl.run_as("transfer", &format!("transfer {stays} --group ledger/a"), 0).await;
    ctl.run_as("move", &format!("move {from} {} --group ledger/a", 6 - from - stays), 0).await;
    ctl.run(&[("unpin --group ledger/a", 0), ("replicas ledger 2", 0)]).await;
    for backup in backups {
        ctl.run(&[("delete --group ledger/a", 3), ("delete --group ledger/a --yes", 0)]).await;
        ctl.run_as("restore", &format!("restore {backup}"), 0).await;
        assert_eq!(kinds[0].open("a").await.unwrap().rows().await.unwrap().len(), 1, "{backup}");
    }
    ctl.run(&[("restore file --group ledger/b", 0), ("drain 3", 0)]).await;
    ctl.orders("groups 30 ", "left 3", true).await;
    ctl.run(&[("undrain 3", 0)]).await;

    let orders = "summary, list unhealthy 5\n, list moving 5\n, list busiest 5\n, piece 1, \
        upload 1\nchunk, drain 9, undrain 9, force-remove 9, replicas 2\nledger, move 8 9\nledger/z, \
        prefer 9\nledger/z, unpin\nledger/z, delete\nledger/z, backup 99, backup 99 stale, \
        commit-log 99, restore\nledger/z, recover\nledger/z, retry 5\nledger/z, compare\nledger/z, \
        snapshot\nledger/z";
    ctl.orders("groups 1 ", orders, false).await;
    ctl.run(&[("remove 3 --yes", 0)]).await;
    stop(&nodes).await;
    ctl.run(&[("inspect 1", 0)]).await;
    // Which nodes get the replicas depends on which ones were heard first.
    ctl.pins.0.retain(|line| !line.starts_with("compare --group") || !line.contains("[] = "));
    ctl.pins
}
