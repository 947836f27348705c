//! The processes of one example. Whenever it waits, it shows their logs and health to the judge.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::try_join_all;
use serde_json::Value;
use support::client::Client;
use support::deadline::Deadline;
use support::ports::free_addrs;
use support::process::Process;
use tokio::time::sleep;

use super::judge::Judge;
use crate::Failure;
use crate::process::Recipe;

/// The last node joins later, and is in no list of peers.
pub(super) const NODES: usize = 4;
const TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(50);
/// Far shorter than the time for which a joining node is a learner.
const READY_PAUSE: Duration = Duration::from_millis(5);
/// A step ends once all nodes were healthy in this many polls in a row.
const HEALTHY_POLLS: usize = 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Example {
    HashStore,
    Kv,
    Tenants,
}

impl Example {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::HashStore => "hash_store",
            Self::Kv => "kv",
            Self::Tenants => "tenants",
        }
    }
}

pub(super) struct Site {
    pub(super) example: Example,
    pub(super) judge: Judge,
    pub(super) raft: Vec<String>,
    /// The environment of the nodes, as `NAME=VALUE`.
    pub(super) variables: Vec<String>,
    http: Vec<String>,
    program: PathBuf,
    dir: PathBuf,
    running: BTreeMap<usize, (Process, Client)>,
    /// How many bytes of each node's log were judged.
    judged: BTreeMap<usize, usize>,
}

impl Site {
    pub(super) fn new(example: Example, program: PathBuf, dir: &Path) -> Result<Self, Failure> {
        let dir = dir.join(example.name());
        std::fs::create_dir_all(&dir)?;
        Ok(Self {
            example,
            judge: Judge::default(),
            raft: free_addrs(NODES)?,
            variables: Vec::new(),
            http: free_addrs(NODES)?,
            program,
            dir,
            running: BTreeMap::new(),
            judged: BTreeMap::new(),
        })
    }

    pub(super) fn data_dir(&self, id: usize) -> PathBuf {
        self.dir.join(format!("raftline-{id}"))
    }

    pub(super) fn client(&self, id: usize) -> Client {
        Client::new(&self.http[id - 1])
    }

    pub(super) fn start(&mut self, id: usize) -> Result<(), Failure> {
        let raft = &self.raft[id - 1];
        let http = &self.http[id - 1];
        let mut peers = self.raft[..NODES - 1].to_vec();
        let line = if self.example == Example::HashStore {
            peers.retain(|peer| peer != raft);
            format!("--raft-laddr {raft} --web-server {http} --peer-addr {}", peers.join(" "))
        } else {
            let peers = peers.join(" --peer ");
            format!("node --admin-without-tls --raft-addr {raft} --http-addr {http} --peer {peers}")
        };
        let mut prefix = vec!["env".to_owned(), format!("--chdir={}", self.dir.display())];
        prefix.extend_from_slice(&self.variables);
        let recipe = Recipe {
            prefix,
            program: self.program.clone(),
            args: line.split(' ').map(str::to_owned).collect(),
            flags: vec![format!("--id={id}")],
            log: self.dir.join(format!("{id}.log")),
        };
        self.running.insert(id, (recipe.start()?, Client::new(http)));
        self.judged.entry(id).or_default();
        Ok(())
    }

    pub(super) fn kill(&mut self, id: usize) -> Result<(), Failure> {
        self.running.remove(&id).ok_or("the node does not run")?.0.kill()
    }

    /// Sends SIGTERM to these nodes at once, and waits for their end.
    pub(super) async fn stop(&mut self, ids: &[usize]) -> Result<(), Failure> {
        let mut nodes: Vec<_> = ids.iter().filter_map(|id| self.running.remove(id)).collect();
        let stops = try_join_all(nodes.iter_mut().map(|(process, _)| process.stop(TIMEOUT)));
        self.during(stops).await?.map(drop)
    }

    /// Kills the node as soon as it has read its log. Returns whether it still reported a replay.
    pub(super) async fn start_and_kill_in_replay(&mut self, id: usize) -> Result<bool, Failure> {
        self.start(id)?;
        let mut client = self.client(id);
        let deadline = Deadline::new(TIMEOUT);
        loop {
            let status = client.status().await.unwrap_or_default();
            if status["commit"].as_u64() > Some(0) {
                self.kill(id)?;
                self.judge.check(id, health(&status));
                return Ok(status["applied"].as_u64() < status["commit"].as_u64());
            }
            deadline.check(format_args!("node {id} does not read its log: {status}"))?;
            sleep(Duration::from_millis(1)).await;
        }
    }

    /// Returns as soon as `/ready` succeeds on this node.
    pub(super) async fn await_ready(&mut self, id: usize) -> Result<(), Failure> {
        let mut client = self.client(id);
        let deadline = Deadline::new(TIMEOUT);
        let probes = async {
            loop {
                let reason = match client.request("GET", "/ready", b"").await {
                    Ok(answer) if answer.status == 200 => return Ok(()),
                    Ok(answer) => answer.text(),
                    Err(error) => error.to_string(),
                };
                deadline.check(format_args!("node {id} does not become ready: {reason}"))?;
                sleep(READY_PAUSE).await;
            }
        };
        self.during(probes).await?
    }

    /// The writes of one client through a node. None of them may fail.
    pub(super) fn writes(
        &self,
        id: usize,
        name: usize,
        count: usize,
    ) -> impl Future<Output = Result<(), Failure>> + use<> {
        let mut client = self.client(id);
        let example = self.example;
        async move {
            for n in 0..count {
                let (method, path) = match example {
                    Example::HashStore => ("POST", format!("/put/{name}-{n}/value")),
                    Example::Kv => ("PUT", format!("/kv/{name}-{n}")),
                    Example::Tenants => ("POST", format!("/tenants/t{name}/calls?add=1")),
                };
                let answer = client.request(method, &path, b"").await?;
                if answer.status >= 300 {
                    return Err(format!("node {id} fails {path}: {}", answer.text()).into());
                }
            }
            Ok(())
        }
    }

    pub(super) async fn raftctl(&mut self, line: &str) -> Result<(), Failure> {
        let mut command = support::programs::raftctl(support::raftctl!(), &self.raft[0], line);
        command.current_dir(&self.dir);
        let output = self.during(command.output()).await??;
        if output.status.success() { Ok(()) } else { Err(format!("{line}: {output:?}").into()) }
    }

    pub(super) async fn watch(&mut self, time: Duration) -> Result<(), Failure> {
        self.during(sleep(time)).await
    }

    pub(super) async fn during<T>(&mut self, work: impl Future<Output = T>) -> Result<T, Failure> {
        let polls = async {
            loop {
                if let Err(error) = self.poll().await {
                    return error;
                }
            }
        };
        tokio::select! {
            done = work => Ok(done),
            error = polls => Err(error),
        }
    }

    /// Waits until the running nodes are one healthy cluster, and writes through each.
    pub(super) async fn settle(&mut self) -> Result<(), Failure> {
        let deadline = Deadline::new(TIMEOUT);
        let mut healthy_polls = 0;
        while healthy_polls < HEALTHY_POLLS {
            let all = self.poll().await?;
            let is_green = |status: &Value| {
                let members = status["members"].as_array().map_or(0, Vec::len);
                health(status).starts_with("healthy") && members == all.len()
            };
            if all.iter().all(is_green) {
                healthy_polls += 1;
            } else if deadline.is_over() {
                let texts: Vec<&str> = all.iter().map(health).collect();
                self.judge.report("health does not return to green", &texts.join(" | "));
                break;
            } else {
                healthy_polls = 0;
            }
        }
        let writes = try_join_all(self.running.keys().map(|id| self.writes(*id, *id, 1)));
        if let Err(error) = writes.await {
            self.judge.report("a write fails", &error.to_string());
        }
        self.poll().await.map(drop)
    }

    /// After a pause, judges the new log lines and the health. Returns the status of each running
    /// node, which is null if it does not listen yet.
    async fn poll(&mut self) -> Result<Vec<Value>, Failure> {
        sleep(PAUSE).await;
        for (id, judged) in &mut self.judged {
            let log = std::fs::read(self.dir.join(format!("{id}.log")))?;
            let lines = log[*judged..].split_inclusive(|byte| *byte == b'\n');
            for line in lines.filter(|line| line.ends_with(b"\n")) {
                self.judge.check(*id, &String::from_utf8_lossy(line));
                *judged += line.len();
            }
        }
        let mut all = Vec::new();
        for (id, (process, client)) in &mut self.running {
            if let Some(status) = process.ended()? {
                return Err(format!("node {id} has exited: {status}").into());
            }
            let status = client.status().await.unwrap_or_default();
            self.judge.check(*id, health(&status));
            all.push(status);
        }
        Ok(all)
    }
}

fn health(status: &Value) -> &str {
    status["health"].as_str().unwrap_or_default()
}
