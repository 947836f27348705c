//! Faults that last: writes must succeed again before the network heals (R72).
//!
//! Each round has a cluster of its own, and fails unless the proxies have seen its connections
//! hang. In all rounds, heartbeats pass and new connections work.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueEnum;
use support::client::Client;
use support::deadline::Deadline;
use tokio::time::{Instant, sleep};

use crate::Failure;
use crate::clients::read_own;
use crate::cluster::{Cluster, TIMEOUT};
use crate::link::{MARKER, Mode};
use crate::places::{self, Program};
use crate::replicas;

const NODES: u64 = 3;
/// The keep-alives are the default ones. The election timeout is two seconds, so that a busy
/// machine causes no election.
const SETTINGS: &str =
    r#"{ "heartbeat": "100ms", "election_tick": 20, "request_timeout": "1500ms" }"#;
/// The timeout for writes to succeed again.
const OUTAGE: Duration = Duration::from_secs(45);
/// For how long the term must stay the same after the change of leader. This outlasts the ten
/// election timeouts in which the former leader does not campaign.
const STEADY: Duration = Duration::from_secs(30);
/// For how long the leader may keep a silent connection. Its keep-alives need 7 s. This is real
/// time, as a [`Deadline`] could stretch beyond other timeouts that end the connection.
const SILENCE: Duration = Duration::from_secs(17);
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Options {
    /// The rounds. Default: all.
    #[arg(long, value_delimiter = ',')]
    only: Vec<Fault>,
    /// The kv example of the last release, which `tests/released/example` builds.
    #[arg(long, requires = "old_nodes")]
    old: Option<PathBuf>,
    /// The nodes that run it.
    #[arg(long, requires = "old", value_delimiter = ',')]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=NODES))]
    old_nodes: Vec<u64>,
    /// The node that leads when the fault begins. Default: the first one elected. The silent
    /// connection goes to the next node (from 3 to 1), and the remaining one is down.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=NODES))]
    leader: Option<u64>,
}

impl Options {
    /// Whether the nodes must run the kv example. Only it has a route for transfers.
    pub(crate) fn needs_example(&self) -> bool {
        self.old.is_some() || self.leader.is_some()
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Fault {
    /// Large packets to and from the leader are dropped.
    Mtu,
    /// One follower is down, and the connection for appends to the other is silent both ways.
    Silent,
    /// The same, but only towards the follower.
    SilentOneWay,
}

/// Runs the rounds, prints the result of each, and returns a summary.
///
/// # Errors
/// After all rounds, if any has failed.
pub(crate) async fn run(
    options: &Options,
    program: &Program,
    dir: &Path,
    seed: u64,
) -> Result<String, Failure> {
    let faults = if options.only.is_empty() { Fault::value_variants() } else { &options.only };
    let mut failed = Vec::new();
    for fault in faults {
        let value = fault.to_possible_value().ok_or("a round has no name")?;
        let name = value.get_name();
        let dir = dir.join(name);
        let result = async { Round::start(options, program, &dir, seed).await?.run(*fault).await };
        match result.await {
            Ok(summary) => println!("{name}: {summary}"),
            Err(e) => {
                println!("{name}: FAILED: {e}");
                failed.push(name.to_owned());
            }
        }
    }

    if !failed.is_empty() {
        return Err(format!("these rounds have failed: {}", failed.join(", ")).into());
    }
    Ok("writes succeeded again under each fault, and none was lost".to_owned())
}

/// A cluster that meets one fault.
struct Round {
    cluster: Cluster,
    /// The leader when the fault begins.
    leader: u64,
    has_old_nodes: bool,
    /// The number of writes sent. Each has a key of its own.
    sent: usize,
    /// Keys and values.
    acknowledged: Vec<(String, Vec<u8>)>,
}

impl Round {
    /// Returns when the chosen node leads, and writes succeed through every node.
    async fn start(
        options: &Options,
        program: &Program,
        dir: &Path,
        seed: u64,
    ) -> Result<Self, Failure> {
        std::fs::create_dir_all(dir)?;
        let mut cluster = places::behind_proxies(NODES, program, dir, seed, SETTINGS).await?;
        if let Some(old) = &options.old {
            let old = old.canonicalize().map_err(|e| format!("{}: {e}", old.display()))?;
            for id in &options.old_nodes {
                cluster.equip(*id, &old, &[])?;
            }
        }
        cluster.bootstrap().await?;

        let deadline = Deadline::new(TIMEOUT);
        let leader = loop {
            let now = cluster.wait_for_leader(TIMEOUT).await?;
            let Some(wanted) = options.leader.filter(|wanted| *wanted != now) else { break now };
            let mut client = Client::new(&cluster.node(now)?.place.http);
            let last = client.request("POST", &format!("/members/transfer?to={wanted}"), b"").await;
            let last = last.map(|response| response.text());
            deadline.check(format_args!("node {wanted} does not become the leader: {last:?}"))?;
            sleep(PAUSE).await;
        };

        let (ids, has_old_nodes) = (cluster.ids(), options.old.is_some());
        let mut round = Self { cluster, leader, has_old_nodes, sent: 0, acknowledged: Vec::new() };
        round.write_through(&ids).await?;
        Ok(round)
    }

    /// Injects the fault, heals it, and checks the writes even if the outage was too long.
    async fn run(mut self, fault: Fault) -> Result<String, Failure> {
        let endured = match fault {
            Fault::Mtu => self.drop_large_packets().await,
            Fault::Silent => self.silence_appends(true).await,
            Fault::SilentOneWay => self.silence_appends(false).await,
        };
        let healed = self.heal().await;

        let is_passed = endured.is_ok() && healed.is_ok();
        let [endured, healed] = [endured, healed].map(|r| r.unwrap_or_else(|e| e.to_string()));
        let summary = format!("node {} led; {endured}; {healed}", self.leader);
        if is_passed { Ok(summary) } else { Err(summary.into()) }
    }

    /// The followers are a sound quorum, so they must take over, and keep the leadership.
    async fn drop_large_packets(&mut self) -> Result<String, Failure> {
        let (leader, followers) = (self.leader, self.followers());
        for follower in followers {
            self.cluster.network.set(leader, follower, Mode::DropLarge)?;
            self.cluster.network.set(follower, leader, Mode::DropLarge)?;
        }
        let outage = self.outage(&[b'x'; 2000], &followers).await?;
        let summary = format!("writes worked again after {outage:.1?}");

        let term = self.cluster.term().await?;
        let began = Instant::now();
        while began.elapsed() < STEADY {
            self.write_through(&followers).await.map_err(|e| format!("{summary}, then {e}"))?;
            self.check_term(term, &summary).await?;
            sleep(PAUSE).await;
        }

        let hung = followers.map(|to| self.cluster.network.hangs(leader, to).count);
        Ok(format!("{summary}, term {term} stayed for {STEADY:?}, {hung:?} connections hung"))
    }

    /// No other node can lead, so the leader must replace the connection.
    async fn silence_appends(&mut self, is_mutual: bool) -> Result<String, Failure> {
        let (leader, [follower, down]) = (self.leader, self.followers());
        self.cluster.kill(down)?;
        self.write_through(&[leader, follower]).await?;
        let term = self.cluster.term().await?;

        self.cluster.network.set(leader, follower, Mode::Silence { is_mutual })?;
        let outage = self.outage(MARKER, &[follower]).await?;
        self.write_through(&[leader]).await?;
        let summary = format!("writes worked again after {outage:.1?}");
        self.check_term(term, &summary).await?;

        let kept = self.cluster.network.hangs(leader, follower).given_up_after;
        let kept = kept.ok_or_else(|| format!("{summary}, but the hung connection is open"))?;
        let summary = format!("{summary}, the hung connection was given up after {kept:.1?}");
        if kept > SILENCE {
            return Err(format!("{summary}, which is more than {SILENCE:?}").into());
        }
        Ok(summary)
    }

    /// Writes a value that makes the leader's connections to these followers hang. Returns how long
    /// it takes until small writes succeed through each of them.
    async fn outage(&mut self, value: &[u8], followers: &[u64]) -> Result<Duration, Failure> {
        let (leader, deadline) = (self.leader, Deadline::new(OUTAGE));
        // A busy leader may refuse the write.
        let began = loop {
            let began = Instant::now();
            self.write(leader, value).await?;
            if followers.iter().all(|to| self.cluster.network.hangs(leader, *to).count > 0) {
                break began;
            }
            deadline.check("the fault has tested nothing: not all its connections hang")?;
            sleep(PAUSE).await;
        };
        self.write_through(followers).await?;
        Ok(began.elapsed())
    }

    /// Ends the fault, and checks that every node has every acknowledged write.
    async fn heal(&mut self) -> Result<String, Failure> {
        self.cluster.heal()?;
        let ids = self.cluster.ids();
        self.write_through(&ids).await.map_err(|e| format!("after healing, {e}"))?;

        for id in ids {
            self.cluster.wait_for_catch_up(id).await?;
            let mut client = Client::new(&self.cluster.node(id)?.place.http);
            for (key, value) in &self.acknowledged {
                let found = read_own(&mut client, id, key).await?;
                if found.as_deref().map(str::as_bytes) != Some(value.as_slice()) {
                    return Err(format!("node {id} has lost the write of {key}: {found:?}").into());
                }
            }
        }
        // The first releases take no part in comparisons.
        if !self.has_old_nodes {
            replicas::agree(&mut self.cluster).await?;
        }
        Ok(format!("all nodes have the {} acknowledged writes", self.acknowledged.len()))
    }

    /// Sends small writes until one has succeeded through each of these nodes.
    async fn write_through(&mut self, ids: &[u64]) -> Result<(), Failure> {
        let (began, deadline) = (Instant::now(), Deadline::new(OUTAGE));
        for id in ids {
            while !self.write(*id, b"small").await? {
                let waited = began.elapsed();
                deadline.check(format_args!("no write worked on node {id} for {waited:.0?}"))?;
                sleep(PAUSE).await;
            }
        }
        Ok(())
    }

    /// Sends one write. Returns whether it was acknowledged.
    async fn write(&mut self, id: u64, value: &[u8]) -> Result<bool, Failure> {
        self.cluster.alive()?;
        self.sent += 1;
        let key = format!("key-{}", self.sent);

        let mut client = Client::new(&self.cluster.node(id)?.place.http);
        let response = client.request("PUT", &format!("/kv/{key}"), value).await;
        let is_acknowledged = response.is_ok_and(|response| response.status == 200);
        self.acknowledged.extend(is_acknowledged.then(|| (key, value.to_vec())));
        Ok(is_acknowledged)
    }

    async fn check_term(&mut self, before: u64, summary: &str) -> Result<(), Failure> {
        match self.cluster.term().await? {
            now if now == before => Ok(()),
            now => Err(format!("{summary}, but the term rose from {before} to {now}").into()),
        }
    }

    /// The nodes after the leader, in the order of their ids.
    fn followers(&self) -> [u64; 2] {
        [self.leader % NODES + 1, (self.leader + 1) % NODES + 1]
    }
}
