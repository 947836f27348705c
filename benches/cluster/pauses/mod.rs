//! The slowest write on the leader while the library works on a large `StateMachine` without a
//! view, as a share of the time that one hash of that state takes.
//!
//! Each of three durable nodes is a process. This process is their only writer, and times each write
//! from when it was due, so no handover falls between two measurements. The nodes share the disk of
//! `TMPDIR`, where the snapshot of a follower delays the syncs of the leader.

pub(crate) mod node;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use raftline::NodeId;
use support::process::Process;
use support::programs;

use crate::control::free_addr;
use crate::snapshots::FILL;
use node::{Answer, Command, LIMIT};

const IDS: [NodeId; 3] = [1, 2, 3];
const WRITE_EVERY: Duration = Duration::from_millis(4);
/// Long enough for the comparison that follows a restart.
const AFTER_RESTART: Duration = Duration::from_secs(10);

struct Node {
    process: Process,
    /// Whether an [`Answer::Done`] is outstanding.
    is_busy: bool,
}

struct Cluster {
    /// The nodes that take writes.
    serving: BTreeMap<NodeId, Node>,
    dir: tempfile::TempDir,
    addrs: [String; 3],
    /// These two are from the answer to the last write.
    leader: NodeId,
    term: u64,
    /// When the next write is due.
    due: Instant,
    latencies: Vec<Duration>,
}

pub(crate) fn run(values: u64) {
    let mut cluster = Cluster::start();
    for key in (0..values).step_by(FILL as usize) {
        cluster.write(key, FILL);
    }
    for node in cluster.serving.values_mut() {
        node.time(&Command::Snapshot);
    }
    let hash = cluster.serving.values_mut().map(|node| node.time(&Command::Hash)).min().unwrap();
    println!("{values} values; one hash takes {hash:.0?}; the goal is a share of at most 0.20");
    println!("during              writes  slowest ms  share  elections");
    cluster.measure("nothing", hash, |c| c.write_for(Duration::from_secs(5)));
    cluster.measure("periodic snapshots", hash, |c| c.write_during(&IDS, &Command::AwaitSnapshot));
    cluster.measure("a rolling restart", hash, |c| IDS.into_iter().for_each(|id| c.restart(id)));
}

impl Node {
    fn send(&mut self, command: &Command) {
        self.is_busy |= !matches!(command, Command::Write { .. });
        self.process.send(&serde_json::to_string(command).unwrap()).unwrap();
    }

    fn receive(&mut self, limit: Duration) -> Option<Answer> {
        let answer = serde_json::from_str(&self.process.receive(limit).ok()?).unwrap();
        self.is_busy &= !matches!(answer, Answer::Done);
        Some(answer)
    }

    fn answer(&mut self) -> Answer {
        self.receive(LIMIT).expect("a node hangs or has ended")
    }

    /// It does not block, so that a follower cannot delay the writer.
    fn is_done(&mut self) -> bool {
        assert_eq!(self.process.ended().unwrap(), None, "a node has ended");
        self.receive(Duration::ZERO);
        !self.is_busy
    }

    fn time(&mut self, command: &Command) -> Duration {
        let began = Instant::now();
        self.send(command);
        self.answer();
        began.elapsed()
    }
}

impl Cluster {
    fn start() -> Self {
        let mut cluster = Self {
            serving: BTreeMap::new(),
            dir: tempfile::tempdir().unwrap(),
            addrs: IDS.map(|_| free_addr()),
            leader: 0,
            term: 0,
            due: Instant::now(),
            latencies: Vec::new(),
        };
        cluster.serving = IDS.map(|id| (id, cluster.spawn(id))).into();
        for node in cluster.serving.values_mut() {
            node.answer();
        }
        cluster
    }

    /// The node is busy until it is healthy.
    fn spawn(&self, id: NodeId) -> Node {
        let mut command = programs::this();
        let id = id.to_string();
        command.args(["pauses-node", &id]).arg(self.dir.path().join(&id)).args(&self.addrs);
        let mut node = Node { process: Process::piped(&mut command).unwrap(), is_busy: false };
        node.send(&Command::AwaitHealth);
        node
    }

    fn restart(&mut self, id: NodeId) {
        let mut old = self.serving.remove(&id).unwrap();
        old.send(&Command::Stop);
        self.write_until(|_| old.process.ended().unwrap().is_some());
        assert!(old.process.ended().unwrap().unwrap().success(), "node {id} has failed");
        let mut new = self.spawn(id);
        self.write_until(|_| new.is_done());
        self.serving.insert(id, new);
        self.write_for(AFTER_RESTART);
    }

    /// Writes on the last known leader, or through another node if that one is stopping.
    fn write(&mut self, key: u64, count: u64) {
        let (_, node) = self.serving.iter_mut().max_by_key(|(id, _)| **id == self.leader).unwrap();
        node.send(&Command::Write { key, count });
        loop {
            if let Answer::Written { leader, term } = node.answer() {
                self.leader = leader;
                self.term = self.term.max(term);
                return;
            }
        }
    }

    fn write_until(&mut self, mut is_done: impl FnMut(&mut Self) -> bool) {
        let began = Instant::now();
        while !is_done(self) {
            assert!(began.elapsed() < LIMIT, "a node hangs");
            std::thread::sleep(self.due.saturating_duration_since(Instant::now()));
            self.write(self.latencies.len() as u64, 1);
            self.latencies.push(self.due.elapsed());
            self.due = Instant::now().max(self.due + WRITE_EVERY);
        }
    }

    fn write_for(&mut self, time: Duration) {
        let began = Instant::now();
        self.write_until(|_| began.elapsed() >= time);
    }

    fn write_during(&mut self, ids: &[NodeId], command: &Command) {
        for id in ids {
            self.serving.get_mut(id).unwrap().send(command);
        }
        self.write_until(|cluster| cluster.serving.values_mut().all(Node::is_done));
    }

    fn measure(&mut self, name: &str, hash: Duration, work: impl FnOnce(&mut Self)) {
        // The leadership may have moved since the last write.
        self.write(0, 1);
        let first_term = self.term;
        self.latencies.clear();
        self.due = Instant::now();
        work(self);
        let slowest = self.latencies.iter().max().unwrap();
        println!(
            "{name:<18} {:>7} {:>11} {:>6.2} {:>10}",
            self.latencies.len(),
            slowest.as_millis(),
            slowest.div_duration_f64(hash),
            self.term - first_term
        );
    }
}
