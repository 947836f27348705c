//! Nodes as child processes of this program.

use std::fs::{File, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::Value;

use super::Failure;
use super::client::Client;
use super::deadline::Deadline;
use super::ports::{free_addr, free_addrs};

/// How long a node may take to reach an expected state.
const TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(20);

/// The addresses and the data directory of a node.
#[derive(Clone, Debug)]
pub(crate) struct Place {
    pub(crate) id: u64,
    pub(crate) raft: String,
    pub(crate) http: String,
    peers: Vec<String>,
    dir: PathBuf,
}

/// Places for nodes 1 to `n` on free loopback ports.
///
/// # Errors
/// When there are not enough free ports.
pub(crate) fn places(n: u64, dir: &Path) -> Result<Vec<Place>, Failure> {
    let peers = free_addrs(n.try_into()?)?;
    let place = |(id, raft): (u64, &String)| {
        let dir = dir.join(format!("node-{id}"));
        Ok(Place { id, raft: raft.clone(), http: free_addr()?, peers: peers.clone(), dir })
    };
    (1..).zip(&peers).map(place).collect()
}

/// Starts these nodes, and waits until each knows a leader and counts all nodes as voters.
///
/// # Errors
/// If a node exits, or on a timeout.
pub(crate) async fn start_all(places: &[Place]) -> Result<Vec<Process>, Failure> {
    let mut nodes = places.iter().map(Process::start).collect::<Result<Vec<_>, _>>()?;
    for node in &mut nodes {
        let all = node.place.peers.len();
        let is_ready = |status: &Value| {
            let members = status["members"].as_array().into_iter().flatten();
            status["leader_id"] != 0 && members.filter(|m| m["voter"] == true).count() == all
        };
        node.wait_until(&format!("in a cluster of {all} voters"), is_ready).await?;
    }
    Ok(nodes)
}

/// A running node; killed when dropped.
#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) place: Place,
    child: Child,
}

impl Process {
    /// Starts a node, with the same command line at every start.
    ///
    /// # Errors
    /// When the process cannot be started.
    pub(crate) fn start(place: &Place) -> Result<Self, Failure> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("node").args(["--id", &place.id.to_string()]);
        command.args(["--raft-addr", &place.raft, "--http-addr", &place.http]);
        command.arg("--data-dir").arg(&place.dir);
        for peer in &place.peers {
            command.args(["--peer", peer]);
        }
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log_file(place)?);
        Ok(Self { place: place.clone(), child: command.spawn()? })
    }

    /// Kills the process (SIGKILL, or `TerminateProcess` on Windows), so that it cannot clean up.
    ///
    /// # Errors
    /// If it has already exited.
    pub(crate) fn kill(mut self) -> Result<Place, Failure> {
        if let Some(status) = self.child.try_wait()? {
            return Err(format!("node {} ended by itself: {status}", self.place.id).into());
        }
        self.child.kill()?;
        self.child.wait()?;
        Ok(self.place.clone())
    }

    /// Waits until the node's status satisfies a condition.
    ///
    /// # Errors
    /// If the process exits, or on a timeout; the error includes the last status.
    pub(crate) async fn wait_until(
        &mut self,
        what: &str,
        condition: impl Fn(&Value) -> bool,
    ) -> Result<Value, Failure> {
        let deadline = Deadline::new(TIMEOUT);
        let mut client = Client::new(self.place.http.as_str());
        loop {
            if let Some(status) = self.child.try_wait()? {
                let log = log_path(&self.place);
                let id = self.place.id;
                return Err(format!("node {id} ended ({status}); see {}", log.display()).into());
            }
            let status = client.status().await;
            match status {
                Ok(status) if condition(&status) => return Ok(status),
                last if deadline.is_over() => {
                    let id = self.place.id;
                    return Err(format!("node {id} is not {what} in time: {last:?}").into());
                }
                _ => tokio::time::sleep(PAUSE).await,
            }
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn log_path(place: &Place) -> PathBuf {
    place.dir.with_extension("log")
}

fn log_file(place: &Place) -> Result<File, Failure> {
    let path = log_path(place);
    let file = OpenOptions::new().create(true).append(true).open(&path);
    Ok(file.map_err(|e| format!("{}: {e}", path.display()))?)
}
