//! Starts, commands, kills and measures node processes.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use raftline::NodeId;
use serde::Serialize;
use serde_json::Value;
use support::process::Process;
use support::{certificates, ports};

use crate::distance::{Distance, Link};
use crate::node::Command;

/// The flag that enables TLS between the nodes.
pub(crate) const TLS: &str = "--tls";

pub(crate) struct Proc {
    pub(crate) id: NodeId,
    pub(crate) addr: String,
    pub(crate) process: Process,
}

pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Proc>,
    pub(crate) dir: tempfile::TempDir,
    flags: Vec<String>,
    distance: Distance,
    links: Vec<Link>,
}

pub(crate) fn free_addr() -> String {
    ports::free_addr().unwrap()
}

impl Proc {
    pub(crate) fn spawn(id: NodeId, addr: String, mut command: std::process::Command) -> Self {
        Self { id, addr, process: Process::piped(&mut command).unwrap() }
    }

    /// Sends a command. [`Proc::answer`] reads the response.
    pub(crate) fn send(&mut self, command: &impl Serialize) {
        self.process.send(&serde_json::to_string(command).unwrap()).unwrap();
    }

    pub(crate) fn answer(&mut self) -> Value {
        let line = self.process.receive(Duration::MAX);
        let line = line.unwrap_or_else(|e| panic!("node {} has ended: {e}", self.id));
        serde_json::from_str(&line)
            .unwrap_or_else(|e| panic!("node {} answered {line:?}: {e}", self.id))
    }

    pub(crate) fn ask(&mut self, command: &impl Serialize) -> Value {
        self.send(command);
        self.answer()
    }

    pub(crate) fn status(&mut self) -> Value {
        self.ask(&Command::Status)
    }

    /// Waits until the status satisfies `wanted`. Panics at the deadline.
    pub(crate) fn wait(&mut self, what: &str, deadline: Instant, wanted: impl Fn(&Value) -> bool) {
        while !wanted(&self.status()) {
            assert!(Instant::now() < deadline, "{what}: {}", self.status());
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// CPU time used so far, in seconds.
    pub(crate) fn cpu(&self) -> f64 {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.process.pid())).unwrap();
        let fields: Vec<&str> = stat[stat.rfind(')').unwrap() + 2..].split(' ').collect();
        let ticks = |i: usize| fields[i].parse::<f64>().unwrap();
        (ticks(11) + ticks(12)) / 100.0
    }

    /// The numbers of voluntary context switches and of write system calls so far.
    pub(crate) fn counters(&self) -> [u64; 2] {
        let dir = format!("/proc/{}", self.process.pid());
        let threads = std::fs::read_dir(format!("{dir}/task")).unwrap();
        // Skip threads that exit during the scan.
        let status =
            threads.filter_map(|t| std::fs::read_to_string(t.unwrap().path().join("status")).ok());
        let switches = status.map(|s| proc_field(&s, "voluntary_ctxt_switches:")).sum();
        let io = std::fs::read_to_string(format!("{dir}/io")).unwrap();
        [switches, proc_field(&io, "syscw:")]
    }

    /// Peak memory in MiB.
    pub(crate) fn peak_mib(&self) -> f64 {
        self.mib("VmHWM:")
    }

    /// Lowers [`Proc::peak_mib`] to the current resident memory.
    pub(crate) fn reset_peak(&self) {
        std::fs::write(format!("/proc/{}/clear_refs", self.process.pid()), "5").unwrap();
    }

    /// Current resident memory in MiB.
    pub(crate) fn resident_mib(&self) -> f64 {
        self.mib("VmRSS:")
    }

    fn mib(&self, field: &str) -> f64 {
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", self.process.pid())).unwrap();
        proc_field(&status, field) as f64 / 1024.0
    }

    pub(crate) fn threads(&self) -> usize {
        std::fs::read_dir(format!("/proc/{}/task", self.process.pid())).unwrap().count()
    }

    pub(crate) fn descriptors(&self) -> usize {
        std::fs::read_dir(format!("/proc/{}/fd", self.process.pid())).unwrap().count()
    }
}

/// The number that follows `name` in a file of `/proc`.
pub(crate) fn proc_field(text: &str, name: &str) -> u64 {
    let line = text.lines().find(|l| l.starts_with(name)).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

impl Cluster {
    /// Starts a cluster of three voters.
    pub(crate) fn start(flags: &[&str]) -> Self {
        Self::of(3, flags, Distance::default())
    }

    /// Starts a cluster of `nodes` voters.
    pub(crate) fn of(nodes: u64, flags: &[&str], distance: Distance) -> Self {
        let dir = tempfile::tempdir_in(data_root()).unwrap();
        if flags.contains(&TLS) {
            certificates::certificates(&dir.path().join("tls"), "127.0.0.1");
        }
        let flags = flags.iter().map(ToString::to_string).collect();
        let mut cluster = Self { nodes: Vec::new(), dir, flags, distance, links: Vec::new() };
        for id in 1..=nodes {
            let via = cluster.links.first().map(|link| link.addr.clone());
            let addr = free_addr();
            let link = Link::open(&addr, distance.rtt).unwrap();
            let node = cluster.spawn_with(id, addr, via, &["--advertise", &link.addr]);
            cluster.links.push(link);
            cluster.nodes.push(node);
            cluster.wait("every node votes", |s| {
                let members = s["members"].as_array().unwrap();
                members.len() == id as usize && members.iter().all(|m| m["voter"] == true)
            });
        }
        cluster
    }

    /// Kills the last node and moves its data directory aside. Returns its id.
    pub(crate) fn wipe_last(&mut self) -> NodeId {
        let id = self.nodes.pop().unwrap().id;
        // Deleting gigabytes now would hold up the syncs of the other nodes, which share the disk.
        let root = self.dir.path();
        std::fs::rename(root.join(id.to_string()), root.join(format!("{id}.lost"))).unwrap();
        id
    }

    pub(crate) fn spawn(&self, id: NodeId, addr: String, via: Option<String>) -> Proc {
        self.spawn_with(id, addr, via, &[])
    }

    /// Starts a node with `flags` in addition to those of the cluster.
    pub(crate) fn spawn_with(
        &self,
        id: NodeId,
        addr: String,
        via: Option<String>,
        flags: &[&str],
    ) -> Proc {
        let dir: PathBuf = self.dir.path().join(id.to_string());
        let program = std::env::current_exe().unwrap();
        let mut process = self.distance.command(program, self.dir.path()).unwrap();
        process.args(["node", "--id", &id.to_string(), "--addr", &addr]);
        process.arg("--dir").arg(dir).args(self.flags.iter().filter(|flag| **flag != TLS));
        process.args(flags);
        if self.flags.iter().any(|flag| flag == TLS) {
            process.arg(TLS).arg(self.dir.path().join("tls"));
        }
        if let Some(via) = &via {
            process.args(["--via", via]);
        }
        Proc::spawn(id, addr, process)
    }

    /// Waits until the status of every node satisfies `wanted`.
    pub(crate) fn wait(&mut self, what: &str, wanted: impl Fn(&Value) -> bool) {
        let deadline = Instant::now() + Duration::from_secs(120);
        self.nodes.iter_mut().for_each(|node| node.wait(what, deadline, &wanted));
    }

    /// Waits until all nodes agree on a leader, and returns its index in `nodes`.
    pub(crate) fn leader(&mut self) -> usize {
        let begin = Instant::now();
        loop {
            let leaders: Vec<u64> =
                self.nodes.iter_mut().map(|n| n.status()["leader_id"].as_u64().unwrap()).collect();
            if leaders[0] != 0 && leaders.iter().all(|l| *l == leaders[0]) {
                return self.nodes.iter().position(|n| n.id == leaders[0]).unwrap();
            }
            assert!(begin.elapsed() < Duration::from_secs(60), "no leader: {leaders:?}");
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

/// The root of all data directories. It is in the target directory, so that disk is measured.
pub(crate) fn data_root() -> PathBuf {
    let root = PathBuf::from(env!("CARGO_TARGET_TMPDIR"));
    std::fs::create_dir_all(&root).unwrap();
    root
}
