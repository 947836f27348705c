//! Starts three nodes with many groups, and injects their faults.

use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use raftline::NodeId;
use serde::de::DeserializeOwned;
use support::programs;

use super::node::{Command, State};
use super::{NODES, PATIENCE};
use crate::control::{Proc, data_root, free_addr};

const SYNCS: &str = "benches/cluster/groups/syncs.c";
const PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Cluster {
    /// The nodes that run, and are not frozen or stalled.
    pub(super) nodes: Vec<Proc>,
    pub(super) groups: u64,
    addrs: Vec<String>,
    flags: Vec<&'static str>,
    dir: tempfile::TempDir,
}

impl Cluster {
    /// Starts the nodes, and creates the groups with a first write to each.
    pub(super) fn start(groups: u64, flags: Vec<&'static str>) -> Self {
        let dir = tempfile::tempdir_in(data_root()).unwrap();
        programs::build_preloaded(SYNCS, &dir.path().join("syncs.so")).unwrap();
        let addrs = (0..NODES).map(|_| free_addr()).collect();
        let mut cluster = Self { nodes: Vec::new(), groups, addrs, flags, dir };
        (1..=NODES).for_each(|id| cluster.spawn(id));
        assert!(cluster.wait("all nodes vote", |state| state.voters == NODES));
        cluster.fill("created", 1);
        cluster
    }

    pub(super) fn spawn(&mut self, id: NodeId) {
        std::fs::write(self.syncs_path(id), [0; 16]).unwrap();
        let mut process = programs::this();
        process.args(["groups-node", "--id", &id.to_string(), "--addrs", &self.addrs.join(",")]);
        process.args(["--groups", &self.groups.to_string()]).args(&self.flags);
        process.arg("--dir").arg(self.dir.path().join(id.to_string()));
        process.env("LD_PRELOAD", self.dir.path().join("syncs.so"));
        process.env("SYNCS_FILE", self.syncs_path(id));
        self.nodes.push(Proc::spawn(id, self.addrs[id as usize - 1].clone(), process));
    }

    pub(super) fn send(&mut self, command: &Command) {
        self.nodes.iter_mut().for_each(|node| node.send(command));
    }

    pub(super) fn answers<T: DeserializeOwned>(&mut self) -> Vec<T> {
        self.nodes.iter_mut().map(|node| serde_json::from_value(node.answer()).unwrap()).collect()
    }

    /// Lets all nodes obey a command at the same time.
    pub(super) fn ask<T: DeserializeOwned>(&mut self, command: &Command) -> Vec<T> {
        self.send(command);
        self.answers()
    }

    /// Writes this often to every group.
    pub(super) fn fill(&mut self, what: &str, times: u64) {
        let begin = Instant::now();
        let retries: u64 = self.ask::<u64>(&Command::Fill { times }).iter().sum();
        let (groups, seconds) = (self.groups, begin.elapsed().as_secs_f64());
        let writes = groups * times;
        println!(
            "  ({groups} groups {what}: {writes} writes in {seconds:.1} s, {retries} retries)"
        );
    }

    /// Waits until the state of every node is as `wanted`. Prints the states if that takes too long.
    pub(super) fn wait(&mut self, what: &str, wanted: impl Fn(&State) -> bool) -> bool {
        let begin = Instant::now();
        loop {
            let states = self.ask::<State>(&Command::State);
            if states.iter().all(&wanted) {
                return true;
            }
            if begin.elapsed() > PATIENCE {
                println!("  (NOT within {PATIENCE:?}: {what}: {states:?})");
                return false;
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Waits until every group has a leader and sleeps. Returns whether they do.
    pub(super) fn settle(&mut self) -> bool {
        self.ask::<()>(&Command::Watch);
        let groups = self.groups;
        self.wait("all groups have a leader and sleep", |s| s.led == groups && s.sleeps())
    }

    /// Waits until the leaders are spread evenly. Until then, they move away from their clients.
    pub(super) fn await_balance(&mut self) {
        self.settle();
        let share = self.groups.div_ceil(NODES);
        self.wait("the leaders are spread evenly", |state| state.leads <= share);
    }

    /// Takes out the node that leads the most groups. Returns it with their number.
    pub(super) fn take_busiest(&mut self) -> (Proc, u64) {
        let states = self.ask::<State>(&Command::State);
        let (at, state) = states.iter().enumerate().max_by_key(|(_, state)| state.leads).unwrap();
        (self.nodes.remove(at), state.leads)
    }

    /// The calls of `fsync` and `fdatasync` of each node since its start.
    pub(super) fn syncs(&self) -> Vec<u64> {
        let count = |node: &Proc| {
            let mut count = [0; 8];
            File::open(self.syncs_path(node.id)).unwrap().read_exact(&mut count).unwrap();
            u64::from_ne_bytes(count)
        };
        self.nodes.iter().map(count).collect()
    }

    /// Blocks the syncs of a node, or lets them go on.
    pub(super) fn stall(&self, id: NodeId, is_stalled: bool) {
        let mut file = OpenOptions::new().write(true).open(self.syncs_path(id)).unwrap();
        file.seek(SeekFrom::Start(8)).and_then(|_| file.write_all(&[is_stalled.into()])).unwrap();
    }

    fn syncs_path(&self, id: NodeId) -> PathBuf {
        self.dir.path().join(format!("{id}.syncs"))
    }

    /// The data directory of each node.
    pub(super) fn dirs(&self) -> Vec<PathBuf> {
        (1..=NODES).map(|id| self.dir.path().join(id.to_string())).collect()
    }
}
