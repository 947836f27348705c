//! Starts, stops and inspects the node processes of a run.

use std::path::{Path, PathBuf};
use std::sync::PoisonError;
use std::time::Duration;

use futures::future::join_all;
use serde_json::Value;
use support::client::Client;
use support::deadline::Deadline;
use support::process::Process;
use tokio::time::{sleep, timeout};

use crate::Failure;
use crate::network::{self, Network};
use crate::places::Program;
use crate::process::Recipe;
use crate::proxy::Pids;
use crate::replicas;

/// Default timeout when waiting for a node to reach a state.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(20);
/// Timeout of one status request, which is then retried.
const STATUS: Duration = Duration::from_secs(1);

/// The flag that runs a node on the application's runtime instead of its own thread.
const SHARED: &str = "--shared-runtime";

/// The configuration of every node: fast elections and frequent snapshots.
pub(crate) const SETTINGS: &str = r#"{
    "heartbeat": "50ms", "election_tick": 8, "request_timeout": "1500ms",
    "snapshot_entries": 300, "snapshot_trailing_entries": 50, "log_segment_size": "256KiB"
}"#;

/// One node.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) place: Place,
    recipe: Recipe,
    process: Option<Process>,
}

impl Node {
    /// The file that collects the log lines of all its starts.
    pub(crate) fn log(&self) -> &Path {
        &self.recipe.log
    }

    /// Sets an environment variable from its next start on.
    pub(crate) fn set_env(&mut self, name: &str, value: &Path) {
        self.recipe.prefix.extend(["env".to_owned(), format!("{name}={}", value.display())]);
    }
}

/// The addresses, data directory and command prefix of a node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Place {
    pub(crate) id: u64,
    pub(crate) prefix: Vec<String>,
    /// Its Raft listen address.
    pub(crate) listen: String,
    pub(crate) advertise: String,
    pub(crate) http: String,
    pub(crate) data: PathBuf,
    /// The addresses at which it reaches the other nodes. [`Cluster::new`] fills them in.
    pub(crate) peers: Vec<String>,
}

/// All nodes and the network between them.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Node>,
    pub(crate) program: Program,
    pub(crate) network: Network,
    pub(crate) pids: Pids,
    /// The HTTP path of the status, and the JSON pointer to it in the response.
    status_at: (&'static str, &'static str),
}

impl Cluster {
    /// Creates a cluster with the library configuration in `json`. No node is started yet.
    ///
    /// # Errors
    /// When the settings cannot be written.
    pub(crate) fn new(
        places: Vec<Place>,
        program: &Program,
        dir: &Path,
        kind: network::Kind,
        pids: Pids,
        json: &str,
    ) -> Result<Self, Failure> {
        let settings = dir.join("settings.json");
        std::fs::write(&settings, json)?;
        let addrs: Vec<_> = places.iter().map(|p| p.advertise.clone()).collect();
        let network = Network::new(kind, places.iter().map(|p| p.id).collect());
        let node = |mut place: Place| {
            let mut args = vec!["node".to_owned()];
            let mut flag = |name: &str, value: &str| args.extend([name, value].map(str::to_owned));
            flag("--id", &place.id.to_string());
            flag("--raft-addr", &place.listen);
            flag("--advertise-addr", &place.advertise);
            flag("--http-addr", &place.http);
            flag("--config", &settings.to_string_lossy());
            flag("--data-dir", &place.data.to_string_lossy());
            if let Some(database) = program.database {
                flag("--state", database.name());
            }
            place.peers = addrs.iter().filter(|addr| **addr != place.advertise).cloned().collect();
            for peer in &place.peers {
                flag("--peer", peer);
            }
            args.extend(program.has_groups.then(|| "--groups".to_owned()));
            let flags = if program.has_groups { replicas::FOR_GROUPS } else { replicas::FLAGS };
            let recipe = Recipe {
                prefix: place.prefix.clone(),
                program: program.path.clone(),
                args,
                flags: flags.map(str::to_owned).into(),
                log: dir.join(format!("node-{}.log", place.id)),
            };
            Node { place, recipe, process: None }
        };
        let nodes = places.into_iter().map(node).collect();
        Ok(Self { nodes, program: program.clone(), network, pids, status_at: ("/status", "") })
    }

    /// Makes every second node use the shared runtime, or all if `RAFTLINE_SHARED_RUNTIME` is set.
    pub(crate) fn with_mixed_runtimes(mut self) -> Self {
        let all = std::env::var_os("RAFTLINE_SHARED_RUNTIME").is_some();
        for node in self.nodes.iter_mut().filter(|n| all || n.place.id.is_multiple_of(2)) {
            node.recipe.flags.push(SHARED.to_owned());
        }
        self
    }

    /// Gives every node this flag.
    pub(crate) fn with_flag(mut self, flag: &str) -> Self {
        self.nodes.iter_mut().for_each(|node| node.recipe.args.push(flag.to_owned()));
        self
    }

    /// Makes only the first nodes the initial members. The others join them.
    pub(crate) fn with_founders(mut self, count: usize) -> Self {
        let later: Vec<_> =
            self.nodes.iter().skip(count).map(|n| n.place.advertise.clone()).collect();
        for args in self.nodes.iter_mut().map(|node| &mut node.recipe.args) {
            while let Some(at) =
                args.windows(2).position(|a| a[0] == "--peer" && later.contains(&a[1]))
            {
                args.drain(at..at + 2);
            }
        }
        self
    }

    /// Adapts to the example `locks`, which has a file in place of flags, and only a status page.
    pub(crate) fn of_locks(mut self) -> Self {
        self.nodes.iter_mut().for_each(|node| node.recipe.args.clear());
        Self { status_at: ("/raft?json", "/node/status"), ..self }
    }

    /// Starts all nodes, which bootstrap a cluster together. Returns when all are voters.
    ///
    /// # Errors
    /// If the cluster does not form in time.
    pub(crate) async fn bootstrap(&mut self) -> Result<(), Failure> {
        for id in self.ids() {
            self.start(id)?;
        }
        self.wait_for_voters().await
    }

    /// Waits until every node reports all nodes as voters.
    ///
    /// # Errors
    /// If that does not happen in time.
    pub(crate) async fn wait_for_voters(&mut self) -> Result<(), Failure> {
        let ids = self.ids();
        let voters = |s: &Value| {
            let members = s["members"].as_array();
            members.map_or(0, |all| all.iter().filter(|m| m["voter"] == true).count())
        };
        for id in ids.clone() {
            self.wait_until(id, "in the whole cluster", |s| voters(s) == ids.len()).await?;
        }
        Ok(())
    }

    pub(crate) fn ids(&self) -> Vec<u64> {
        self.nodes.iter().map(|n| n.place.id).collect()
    }

    /// The id and HTTP address of each node.
    pub(crate) fn http_addrs(&self) -> Vec<(u64, String)> {
        self.nodes.iter().map(|n| (n.place.id, n.place.http.clone())).collect()
    }

    /// The ids of the running nodes, including paused ones.
    pub(crate) fn up(&self) -> Vec<u64> {
        self.nodes.iter().filter(|n| n.process.is_some()).map(|n| n.place.id).collect()
    }

    pub(crate) fn node(&mut self, id: u64) -> Result<&mut Node, Failure> {
        let node = self.nodes.iter_mut().find(|n| n.place.id == id);
        Ok(node.ok_or_else(|| format!("there is no node {id}"))?)
    }

    /// Sets the binary and the extra flags that a node uses from its next start on.
    ///
    /// # Errors
    /// When there is no such node.
    pub(crate) fn equip(&mut self, id: u64, program: &Path, flags: &[&str]) -> Result<(), Failure> {
        let recipe = &mut self.node(id)?.recipe;
        program.clone_into(&mut recipe.program);
        recipe.flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
        Ok(())
    }

    /// Starts a node that is down.
    ///
    /// # Errors
    /// When it cannot be started.
    pub(crate) fn start(&mut self, id: u64) -> Result<(), Failure> {
        let node = self.node(id)?;
        if node.process.is_none() {
            let process = node.recipe.start()?;
            let pid = process.pid();
            node.process = Some(process);
            self.pids.lock().unwrap_or_else(PoisonError::into_inner).insert(id, pid);
        }
        Ok(())
    }

    fn take(&mut self, id: u64) -> Result<Option<Process>, Failure> {
        self.pids.lock().unwrap_or_else(PoisonError::into_inner).remove(&id);
        Ok(self.node(id)?.process.take())
    }

    /// Kills a node with SIGKILL.
    ///
    /// # Errors
    /// If it had already exited.
    pub(crate) fn kill(&mut self, id: u64) -> Result<(), Failure> {
        let process = self.take(id)?;
        let killed = process.map_or(Ok(()), |mut process| process.kill());
        Ok(killed.map_err(|e| format!("node {id}: {e}"))?)
    }

    /// Shuts a node down with SIGTERM and waits for it to exit. First waits until the node answers,
    /// because the signal would kill a process that has not installed its handler yet.
    ///
    /// # Errors
    /// If it does not exit in time, or exits with an error.
    pub(crate) async fn stop(&mut self, id: u64) -> Result<(), Failure> {
        if self.node(id)?.process.is_none() {
            return Ok(());
        }
        self.wait_until(id, "answering", |_| true).await?;
        let Some(mut process) = self.take(id)? else { return Ok(()) };
        match process.stop(TIMEOUT).await.map_err(|e| format!("node {id}: {e}"))? {
            status if status.success() => Ok(()),
            status => Err(format!("node {id}: asked to stop, it ended with {status}").into()),
        }
    }

    /// Pauses a node with SIGSTOP.
    ///
    /// # Errors
    /// If the process no longer exists.
    pub(crate) fn pause(&mut self, id: u64) -> Result<(), Failure> {
        self.node(id)?.process.as_ref().map_or(Ok(()), |process| process.set_paused(true))
    }

    /// Ends all faults: restores the links, resumes paused nodes and restarts dead ones.
    ///
    /// # Errors
    /// When a node cannot be started.
    pub(crate) fn heal(&mut self) -> Result<(), Failure> {
        self.network.heal()?;
        for id in self.ids() {
            match &self.node(id)?.process {
                Some(process) => process.set_paused(false)?,
                None => self.start(id)?,
            }
        }
        Ok(())
    }

    /// Checks that no node has exited unexpectedly.
    ///
    /// # Errors
    /// If one has. The error names the node and its log file.
    pub(crate) fn alive(&mut self) -> Result<(), Failure> {
        for node in &mut self.nodes {
            let Some(process) = &mut node.process else { continue };
            if let Some(status) = process.ended()? {
                let (id, log) = (node.place.id, node.recipe.log.display());
                return Err(format!("node {id} ended by itself ({status}); see {log}").into());
            }
        }
        Ok(())
    }

    /// Waits for a node that is expected to exit. Returns whether it exited successfully, and its
    /// log.
    ///
    /// # Errors
    /// If it is not running, or does not exit in time.
    pub(crate) async fn wait_for_end(&mut self, id: u64) -> Result<(bool, String), Failure> {
        let node = self.node(id)?;
        let process = node.process.as_mut().ok_or_else(|| format!("node {id} did not run"))?;
        let status = process.wait(TIMEOUT).await?;
        let status =
            status.ok_or_else(|| format!("node {id} goes on although it should have ended"))?;
        let log = std::fs::read_to_string(&node.recipe.log)?;
        drop(self.take(id)?);
        Ok((status.success(), log))
    }

    /// The node that reports itself as leader in the highest term. Nodes that do not answer within
    /// `limit` are ignored.
    pub(crate) async fn leader(&self, limit: Duration) -> Option<u64> {
        let nodes = self.http_addrs();
        let all = join_all(nodes.iter().map(|(_, http)| self.status(http, limit))).await;
        let leads = |status: Value| (status["role"] == "leader").then(|| status["term"].as_u64());
        let terms = all.into_iter().zip(&nodes).filter_map(|(s, (id, _))| Some((leads(s?)??, *id)));
        terms.max().map(|(_, id)| id)
    }

    /// Waits for a leader.
    ///
    /// # Errors
    /// When there is none in time.
    pub(crate) async fn wait_for_leader(&mut self, limit: Duration) -> Result<u64, Failure> {
        let deadline = Deadline::new(limit);
        loop {
            self.alive()?;
            if let Some(id) = self.leader(STATUS).await {
                return Ok(id);
            }
            deadline.check(format_args!("no leader within {limit:?}"))?;
            sleep(PAUSE).await;
        }
    }

    /// Waits until the status of a node satisfies a condition.
    ///
    /// # Errors
    /// On timeout. The error includes the last status.
    pub(crate) async fn wait_until(
        &mut self,
        id: u64,
        what: &str,
        condition: impl Fn(&Value) -> bool,
    ) -> Result<Value, Failure> {
        let deadline = Deadline::new(TIMEOUT);
        let http = self.node(id)?.place.http.clone();
        loop {
            self.alive()?;
            let last = match self.status(&http, STATUS).await {
                Some(status) if condition(&status) => return Ok(status),
                last => last.unwrap_or_default(),
            };
            deadline.check(format_args!("node {id} is not {what} in time: {last}"))?;
            sleep(PAUSE).await;
        }
    }

    /// The highest term of any running node.
    pub(crate) async fn term(&mut self) -> Result<u64, Failure> {
        let mut highest = 0;
        for id in self.up() {
            let status = self.wait_until(id, "answering", |_| true).await?;
            highest = highest.max(status["term"].as_u64().ok_or("a status has no term")?);
        }
        Ok(highest)
    }

    /// Waits until a node has applied what the leader has applied by now.
    pub(crate) async fn wait_for_catch_up(&mut self, id: u64) -> Result<(), Failure> {
        let applied = |s: &Value| s["applied"].as_u64().unwrap_or(0);
        let leader = self.wait_for_leader(TIMEOUT).await?;
        let all = applied(&self.wait_until(leader, "answering", |_| true).await?);
        self.wait_until(id, "where the others are", |s| applied(s) >= all).await.map(drop)
    }

    /// Fetches the status of the node at this HTTP address. None on an error or after `limit`.
    async fn status(&self, http: &str, limit: Duration) -> Option<Value> {
        let (path, pointer) = self.status_at;
        let answer = timeout(limit, Client::new(http).request("GET", path, b"")).await.ok()?.ok();
        let body = answer.filter(|answer| answer.status == 200)?.body;
        serde_json::from_slice::<Value>(&body).ok()?.pointer_mut(pointer).map(Value::take)
    }
}
