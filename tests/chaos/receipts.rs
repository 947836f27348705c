//! A rolling upgrade under load of groups whose states hold tokens, seeds and random values. The
//! nodes run `tests/released/receipts.rs`.
//!
//! While clients write, the protocol version rises, or the cluster goes back and is upgraded again.
//! Then all nodes are killed, and replay their logs.
//! Every node must have each row as its client got it, whichever release has computed it. The quiet
//! groups have too few entries for a snapshot, so they replay those of the earlier release.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use futures::future::try_join_all;
use raftline::transport::PROTOCOL;
use serde::de::DeserializeOwned;
use support::client::Client;
use support::deadline::Deadline;
use tokio::time::sleep;

use crate::Failure;
use crate::cluster::{Place, TIMEOUT};
use crate::places::{self, Program};
use crate::replicas::check_log;
use crate::rolling::{NODES, PAUSE, Roll, STEPS};

/// The groups of the earlier release. Every second one is in SQLite.
const GROUPS: usize = 40;
/// The first groups, each with a client that writes all the time.
const BUSY: usize = 4;
/// Minimum number of acknowledged writes between two steps.
const WRITES: u64 = 100;
/// Only the busy groups take snapshots.
const SETTINGS: &str =
    r#"{ "election_tick": 20, "snapshot_entries": 100, "snapshot_trailing_entries": 5 }"#;

/// The id of a group, its protocol version, and its rows.
type Found = (u64, u32, Vec<String>);

struct Clients {
    nodes: Vec<(u64, String)>,
    /// The replies of each group, in order.
    rows: RefCell<BTreeMap<usize, Vec<String>>>,
    writes: Cell<u64>,
    is_over: Cell<bool>,
}

fn path(group: usize) -> String {
    format!("/{}/g{group}", ["memory", "sqlite"][group % 2])
}

/// The token and the random values of a row.
fn values(row: &str) -> impl Iterator<Item = &str> {
    row.split(' ').skip(1)
}

/// Runs the scenario and returns a summary.
///
/// # Errors
/// If a call takes too long, a row changes, replicas differ, or new tokens repeat or fall.
pub(crate) async fn run(old: &Path, new: &Path, dir: &Path, seed: u64) -> Result<String, Failure> {
    let flags = |_: &Place, _: &Path, version: Option<u64>| {
        Ok(Vec::from_iter(version.map(|version| format!("--max-protocol={version}"))))
    };
    let cluster = places::with_settings(NODES, &Program::example(old), dir, SETTINGS)?;
    let (rows, writes, is_over) = Default::default();
    let clients = Clients { nodes: cluster.http_addrs(), rows, writes, is_over };
    let mut roll = Roll::start(cluster, (old, new), &flags, seed).await?;
    for group in (0..GROUPS).chain(0..GROUPS) {
        clients.write(group).await?;
    }
    let load = try_join_all((0..BUSY).map(|group| clients.keep_writing(group)));
    let steps = async {
        for step in 0..STEPS {
            roll.replace(step).await?;
            // Half of the quiet groups sleep through all steps.
            for group in (BUSY + step..GROUPS / 2).step_by(STEPS).chain([GROUPS + step]) {
                clients.write(group).await?;
            }
            roll.wait_for(&clients.writes, WRITES).await?;
        }
        clients.read_all(0).await?;
        roll.lift_limit().await?;
        clients.read_all(PROTOCOL).await?;
        roll.wait_for(&clients.writes, WRITES).await?;
        clients.is_over.set(true);
        Ok(())
    };
    tokio::try_join!(load, steps)?;
    clients.write_unique_values().await?;
    let before = clients.read_all(PROTOCOL).await?;
    roll.cluster.kill(1)?;
    let data = &roll.cluster.node(1)?.place.data;
    remove_databases(data, before.iter().skip(BUSY + 1).step_by(2).map(|(id, ..)| *id))?;
    roll.finish().await?;
    for (before, after) in before.iter().zip(clients.read_all(PROTOCOL).await?) {
        if !after.2.starts_with(&before.2) {
            return Err(format!("the replay has turned {before:?} into {after:?}").into());
        }
    }
    clients.compare_all().await?;
    clients.open_again(BUSY).await?;
    roll.cluster.nodes.iter().try_for_each(|node| check_log(node.log()))?;
    Ok(format!(
        "{} writes to {} groups; after the replay every node has the same tokens and random \
         values, and the new ones are unique",
        clients.writes.get(),
        before.len()
    ))
}

/// Makes these groups replay their whole logs into SQLite, as if no commit had been synced.
fn remove_databases(data: &Path, groups: impl Iterator<Item = u64>) -> Result<(), Failure> {
    let dirs = data.join("groups").read_dir()?.collect::<Result<Vec<_>, _>>()?;
    for prefix in groups.map(|id| format!("{id}-")) {
        let dir = dirs.iter().find(|dir| dir.file_name().to_string_lossy().starts_with(&prefix));
        std::fs::remove_dir_all(dir.ok_or("a replica has no directory")?.path().join("store"))?;
    }
    Ok(())
}

/// Asks these nodes in turn, until an answer is accepted.
async fn call<'a, T: DeserializeOwned>(
    nodes: impl Iterator<Item = &'a (u64, String)> + Clone,
    (method, path): (&str, &str),
    accepts: impl Fn(&T) -> bool,
) -> Result<T, Failure> {
    let deadline = Deadline::new(TIMEOUT);
    for (id, http) in nodes.cycle() {
        let last = match Client::new(http).request(method, path, b"").await {
            Ok(answer) => match serde_json::from_slice(&answer.body) {
                Ok(value) if answer.status == 200 && accepts(&value) => return Ok(value),
                _ => answer.text(),
            },
            Err(e) => e.to_string(),
        };
        deadline.check(format_args!("{method} {path} on node {id}: {last}"))?;
        sleep(PAUSE).await;
    }
    Err("there is no node".into())
}

impl Clients {
    /// Returns the new row.
    async fn write(&self, group: usize) -> Result<String, Failure> {
        let number = self.rows.borrow_mut().entry(group).or_default().len();
        let nodes = self.nodes.iter().cycle().skip(group + number);
        let path = format!("{}/rows/{number}", path(group));
        let row: String = call(nodes, ("POST", &path), |_| true).await?;
        self.rows.borrow_mut().entry(group).or_default().push(row.clone());
        self.writes.update(|writes| writes + 1);
        Ok(row)
    }

    async fn keep_writing(&self, group: usize) -> Result<(), Failure> {
        while !self.is_over.get() {
            self.write(group).await?;
            sleep(2 * PAUSE).await;
        }
        Ok(())
    }

    /// Writes to every group. No value of the new rows may occur in any other row.
    async fn write_unique_values(&self) -> Result<(), Failure> {
        let rows = self.rows.borrow().clone();
        let old = rows.values().flatten().flat_map(|row| values(row));
        let mut seen: BTreeSet<String> = old.map(str::to_owned).collect();
        for group in rows.keys() {
            let row = self.write(*group).await?;
            if !values(&row).all(|value| seen.insert(value.to_owned())) {
                return Err(format!("{} repeats a value in {row}", path(*group)).into());
            }
        }
        Ok(())
    }

    /// Checks every replica, once it has at least this protocol version. Returns those of node 1.
    async fn read_all(&self, version: u32) -> Result<Vec<Found>, Failure> {
        let (rows, mut all) = (self.rows.borrow().clone(), Vec::new());
        for (group, replies) in rows {
            for node @ (id, _) in &self.nodes {
                let (path, has_risen) = (path(group), |found: &Found| found.1 >= version);
                let found = call([node].into_iter(), ("GET", &path), has_risen).await?;
                let written = found.2.iter().filter(|row| !row.starts_with("wake"));
                if !written.take(replies.len()).eq(&replies) {
                    return Err(format!("{path} on node {id} is {found:?}, not {replies:?}").into());
                }
                if !found.2.is_sorted_by(|a, b| values(a).next() < values(b).next()) {
                    return Err(format!("the tokens of {path} do not rise: {found:?}").into());
                }
                all.extend((*id == 1).then_some(found));
            }
        }
        Ok(all)
    }

    async fn compare_all(&self) -> Result<(), Failure> {
        for path in (0..GROUPS + STEPS).map(|group| format!("{}/compare", path(group))) {
            let is_whole = |sides: &Vec<Vec<u64>>| sides.concat().len() == self.nodes.len();
            let sides = call(self.nodes.iter(), ("POST", &path), is_whole).await?;
            if sides.len() > 1 {
                return Err(format!("{path}: the replicas differ: {sides:?}").into());
            }
        }
        Ok(())
    }

    /// Deletes a group of the earlier release. The tokens under its name must keep rising.
    async fn open_again(&self, group: usize) -> Result<(), Failure> {
        let last = self.write(group).await?;
        call(self.nodes.iter(), ("DELETE", &path(group)), |(): &()| true).await?;
        match self.write(group).await? {
            first if values(&last).next() < values(&first).next() => Ok(()),
            first => Err(format!("after its delete, a group follows {last} with {first}").into()),
        }
    }
}
