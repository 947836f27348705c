//! The storage scenario, for a state in a database. While clients work, nodes are killed, lose
//! their unsynced commits, and are wiped. In the end, a backup from the middle of the run is
//! restored.
//!
//! The history must be linearizable, with the backup as a read of every key. After each fault, all
//! nodes must also remember the idempotency keys of the [`Ledger`].

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use raftline::testing::rng::Rng;
use serde_json::Value;
use support::client::{Client, Response};
use support::deadline::Deadline;
use tokio::time::sleep;

use crate::clients::{Workload, perform, read};
use crate::cluster::{Cluster, TIMEOUT};
use crate::faults::{Kind, Timeline, deal};
use crate::history::{History, Op, Outcome, Record, save};
use crate::places::{self, Program};
use crate::unsynced::Synced;
use crate::verdict::verify;
use crate::{Failure, replicas, run};

const NODES: u64 = 3;
/// The average think time of a client.
const THINK: Duration = Duration::from_millis(2);
const PAUSE: Duration = Duration::from_millis(50);
/// How many entries a node applies between a compaction and the loss of its unsynced commits.
const UNSYNCED: u64 = 20;
/// Maximum number of extra losses, used if each database had just synced before the planned ones.
const MORE: usize = 10;
/// Each comparison syncs redb, which would hide a sync that is missing. So the replicas are compared
/// only after each fault.
const FLAGS: [&str; 2] = ["--compare-every", "1h"];
/// The log line of a Store that has restored a snapshot.
const RESTORED: &str = "snapshot restored";
/// The faults of the other scenarios, of which each round has one.
const KILLS: &[Kind] = &[Kind::KillLeader, Kind::KillMajority, Kind::KillAll, Kind::StopLeader];

#[derive(Clone, Copy, Debug)]
enum Step {
    Kill,
    LoseOnLeader,
    LoseOnAll,
    Wipe,
}

/// One round. The backup is taken in the middle of the first one.
const STEPS: [Step; 4] = [Step::LoseOnLeader, Step::Wipe, Step::Kill, Step::LoseOnAll];

struct Run {
    cluster: Cluster,
    synced: Synced,
    work: Arc<Workload>,
    ledger: Ledger,
    timeline: Timeline,
    rng: Rng,
    /// For each time that a database was put back, how many applied entries it lost.
    lost: Vec<u64>,
}

struct Backup {
    bytes: Vec<u8>,
    invoked: Duration,
    returned: Duration,
    /// The length of the ledger in it.
    ledger: usize,
}

/// Runs the scenario and returns a summary.
///
/// # Errors
/// If a guarantee is violated.
pub(crate) async fn run(
    rounds: u64,
    program: &Program,
    dir: &Path,
    seed: u64,
) -> Result<String, Failure> {
    let database = program.database.ok_or("give --state sqlite or --state redb")?;
    let mut cluster = places::on_loopback(NODES, program, dir, seed).await?;
    for id in cluster.ids() {
        cluster.equip(id, &program.path, &FLAGS)?;
    }
    let mut cluster = cluster.with_mixed_runtimes();
    let synced = Synced::keep(&mut cluster, database, dir)?;
    cluster.bootstrap().await?;
    let work = Arc::new(Workload::new(THINK).with_keyed_retries(true));
    let (ledger, timeline, lost) = Default::default();
    let mut run = Run { cluster, synced, work, ledger, timeline, rng: Rng::new(seed), lost };
    let done = run.all(rounds).await;
    let records = run.work.history.records();
    save(&records, &dir.join("history.jsonl"))?;
    run::write_timeline(&run.timeline, &dir.join("timeline.txt"))?;
    done?;
    let verdict = verify(&records)?;
    let most = run.most_lost().ok_or("the run proves nothing: no database lost a commit")?;
    Ok(format!(
        "{} operations checked; {} kills or stops, {rounds} wipes, one restore; {} databases put \
         back, by up to {most} entries; {verdict}",
        records.len(),
        run.timeline.counts.values().sum::<usize>(),
        run.lost.len(),
    ))
}

fn number(status: &Value, field: &str) -> u64 {
    status[field].as_u64().unwrap_or(0)
}

impl Run {
    async fn all(&mut self, rounds: u64) -> Result<(), Failure> {
        let mut clients = self.work.spawn(&self.cluster.http_addrs(), &mut self.rng);
        let mut backup = None;
        for step in (0..rounds).flat_map(|_| STEPS) {
            self.ledger.extend(&mut self.cluster).await?;
            if matches!(step, Step::Kill) && backup.is_none() {
                backup = Some(self.back_up().await?);
            }
            self.inflict(step).await?;
            self.ledger.check(&mut self.cluster).await.map_err(|e| format!("{step:?}: {e}"))?;
            replicas::agree(&mut self.cluster).await.map_err(|e| format!("{step:?}: {e}"))?;
            run::ended(&mut clients)?;
        }
        for _ in 0..MORE {
            if self.most_lost().is_none() {
                self.inflict(Step::LoseOnLeader).await?;
            }
        }
        self.work.stop();
        run::finish(clients).await?;
        run::recover(&mut self.cluster, &self.work).await?;
        self.restore(backup.ok_or("no backup was taken")?).await
    }

    /// The largest loss of a database. A loss of a few entries does not count: those of new leaders
    /// are applied without a commit.
    fn most_lost(&self) -> Option<u64> {
        self.lost.iter().copied().max().filter(|most| *most > NODES)
    }

    fn note(&mut self, text: String) {
        self.timeline.entries.push((self.work.history.now(), text));
    }

    async fn inflict(&mut self, step: Step) -> Result<(), Failure> {
        let leader = self.cluster.wait_for_leader(TIMEOUT).await?;
        let any = 1 + self.rng.below(NODES);
        match step {
            Step::Kill => {
                let now = || self.work.history.now();
                let kind = deal(KILLS, 1, &mut self.rng)[0];
                self.timeline.inflict(kind, &mut self.cluster, &mut self.rng, now).await
            }
            Step::LoseOnLeader => {
                self.wait_for_compaction(leader).await?;
                self.lose_unsynced(&[leader]).await
            }
            Step::LoseOnAll => {
                self.wait_for_compaction(any).await?;
                self.lose_unsynced(&self.cluster.ids()).await
            }
            Step::Wipe => self.wipe(any).await,
        }
    }

    /// Returns shortly after the node's next compaction, when its log no longer covers for a sync
    /// that is missing.
    async fn wait_for_compaction(&mut self, id: u64) -> Result<(), Failure> {
        let last = number(&self.cluster.wait_until(id, "answering", |_| true).await?, "snapshot");
        let is_past = |s: &Value| {
            number(s, "snapshot") > last && number(s, "applied") >= number(s, "snapshot") + UNSYNCED
        };
        self.cluster.wait_until(id, "past a compaction", is_past).await.map(drop)
    }

    /// Kills the nodes at once, and restarts them with what their databases have synced.
    async fn lose_unsynced(&mut self, ids: &[u64]) -> Result<(), Failure> {
        let mut applied = Vec::new();
        for id in ids {
            applied.push(number(&self.cluster.wait_until(*id, "up", |_| true).await?, "applied"));
        }
        ids.iter().try_for_each(|id| self.cluster.kill(*id))?;
        for (id, applied) in ids.iter().zip(applied) {
            let left = self.synced.put_back(*id)?;
            self.lost.push(applied.saturating_sub(left));
            self.note(format!("the database of {id} is put back from {applied} to {left}"));
        }
        self.cluster.heal()
    }

    /// Empties the data directory of a node, and waits until it votes again.
    async fn wipe(&mut self, id: u64) -> Result<(), Failure> {
        // Any of them may lead next, and must then send a snapshot.
        for id in self.cluster.ids() {
            self.cluster.wait_until(id, "compacted", |s| number(s, "snapshot") > 0).await?;
        }
        self.cluster.kill(id)?;
        let node = self.cluster.node(id)?;
        let log = node.log().to_owned();
        let restores = || std::fs::read_to_string(&log).map(|log| log.matches(RESTORED).count());
        let before = restores()?;
        std::fs::remove_dir_all(&node.place.data)?;
        self.synced.forget(id)?;
        self.note(format!("{id} is wiped"));
        self.cluster.heal()?;
        let votes = |s: &Value| {
            (s["role"] == "follower" || s["role"] == "leader")
                && s["store"] == "current"
                && number(s, "applied") > 0
        };
        self.cluster.wait_until(id, "a voter again", votes).await?;
        if restores()? == before {
            return Err(format!("node {id} is back without a snapshot").into());
        }
        self.cluster.wait_for_voters().await
    }

    /// Sends a request to `/backup` on random nodes, until one succeeds.
    async fn request(&mut self, method: &str, body: &[u8]) -> Result<Response, Failure> {
        let deadline = Deadline::new(TIMEOUT);
        loop {
            self.cluster.alive()?;
            let node = self.cluster.node(1 + self.rng.below(NODES))?;
            let last = match Client::new(&node.place.http).request(method, "/backup", body).await {
                Ok(response) if response.status == 200 => return Ok(response),
                Ok(response) => response.text(),
                Err(e) => e.to_string(),
            };
            deadline.check(format_args!("{method} /backup fails: {last}"))?;
            sleep(PAUSE).await;
        }
    }

    async fn back_up(&mut self) -> Result<Backup, Failure> {
        let invoked = self.work.history.now();
        let bytes = self.request("GET", b"").await?.body;
        self.note(format!("a backup of {} bytes is taken", bytes.len()));
        let (returned, ledger) = (self.work.history.now(), self.ledger.indices.len());
        Ok(Backup { bytes, invoked, returned, ledger })
    }

    /// Restores the backup, and puts all databases back to their last sync right afterwards.
    async fn restore(&mut self, backup: Backup) -> Result<(), Failure> {
        let index = raftline::offline::inspect_backup_from(&backup.bytes[..])?.position.index;
        self.request("PUT", &backup.bytes).await?;
        self.note(format!("the backup of index {index} is restored"));
        self.lose_unsynced(&self.cluster.ids()).await?;

        // The keys that came after the backup are forgotten, so they are applied again.
        self.ledger.indices.truncate(backup.ledger);
        self.ledger.extend(&mut self.cluster).await?;
        self.ledger.check(&mut self.cluster).await.map_err(|e| format!("restored: {e}"))?;

        let (unchecked, mut number) = (History::new(), usize::MAX / 2);
        for (node, http) in self.cluster.http_addrs() {
            let mut client = Client::new(http);
            for key in self.work.keys() {
                let value = read(&unchecked, &mut client, &mut number, node, &key).await?;
                let Backup { invoked, returned, .. } = backup;
                let (op, outcome) = (Op::Get, Outcome::Read { index, value });
                let record = Record { client: number, node, key, op, invoked, returned, outcome };
                self.work.history.push(record);
            }
        }
        replicas::agree(&mut self.cluster).await
    }
}

/// A value to which 0, 1, 2 and so on are appended, each with an idempotency key.
#[derive(Debug, Default)]
struct Ledger {
    /// The log index of each append.
    indices: Vec<u64>,
}

impl Ledger {
    const KEY: &str = "ledger";

    /// Appends a number, or repeats that. Returns the index in the reply.
    async fn append(client: &mut Client, node: u64, n: usize) -> Result<u64, Failure> {
        client.key = Some(format!("ledger-{n}"));
        let op = Op::Append { value: format!("{n}.") };
        match perform(&History::new(), client, 0, node, Self::KEY, op).await? {
            Outcome::Written { index, .. } => Ok(index),
            other => Err(format!("append {n} to the ledger ends with {other:?}").into()),
        }
    }

    async fn extend(&mut self, cluster: &mut Cluster) -> Result<(), Failure> {
        let leader = cluster.wait_for_leader(TIMEOUT).await?;
        let mut client = Client::new(&cluster.node(leader)?.place.http);
        self.indices.push(Self::append(&mut client, leader, self.indices.len()).await?);
        Ok(())
    }

    /// Repeats every append through every node. That must change neither reply nor value.
    async fn check(&self, cluster: &mut Cluster) -> Result<(), Failure> {
        let expected: String = (0..self.indices.len()).map(|n| format!("{n}.")).collect();
        for (node, http) in cluster.http_addrs() {
            cluster
                .wait_until(node, "in touch with a leader", |s| number(s, "leader_id") > 0)
                .await?;
            let mut client = Client::new(http);
            for (n, first) in self.indices.iter().enumerate() {
                let again = Self::append(&mut client, node, n).await?;
                if again != *first {
                    return Err(format!("append {n} was applied at {first} and at {again}").into());
                }
            }
            let mut number = usize::MAX;
            let value = read(&History::new(), &mut client, &mut number, node, Self::KEY).await?;
            if value.as_ref() != Some(&expected) {
                return Err(format!("node {node} has the ledger {value:?}, not {expected}").into());
            }
        }
        Ok(())
    }
}
