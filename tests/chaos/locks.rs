//! A rolling upgrade of the example `locks` under load.
//!
//! The old and the new `lockctl` call each node between any two steps. They set values, compete for
//! one lock, and watch. A short lease must expire during each step, and a long one outlast them all.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use serde_json::{Value, json};
use support::deadline::Deadline;
use support::ports::free_addrs;
use support::process::Process;
use support::programs::raftctl;
use tokio::time::sleep;

use crate::Failure;
use crate::cluster::{Cluster, Place, TIMEOUT};
use crate::places::{self, Program};
use crate::process::Recipe;
use crate::rolling::{CALL, NODES, PAUSE, Roll, SETTINGS, STEPS};

/// The short lease, in seconds.
const LEASE: u64 = 2;
/// Minimum number of rounds of each client between two steps. The first may have begun earlier.
const ROUNDS: u64 = NODES + 1;

/// What the cluster has acknowledged.
#[derive(Debug, Default)]
struct Book {
    /// The lines of `lockctl list config/`.
    values: RefCell<BTreeSet<String>>,
    /// The tokens of the contested lock, in the order of their grants.
    tokens: RefCell<Vec<String>>,
    is_held: Cell<bool>,
    is_over: Cell<bool>,
}

/// The `lockctl` of one release.
#[derive(Debug)]
struct Lockctl<'a> {
    release: &'static str,
    program: PathBuf,
    /// The addresses for clients.
    nodes: &'a [String],
    rounds: Cell<u64>,
}

/// Runs the scenario and returns a summary. Each `lockctl` lies beside its `locks`, and so does the
/// old `raftctl`.
///
/// # Errors
/// If a call fails, a value is lost, or a lock, lease or token misbehaves.
pub(crate) async fn run(old: &Path, new: &Path, dir: &Path, seed: u64) -> Result<String, Failure> {
    let (nodes, book) = (free_addrs(NODES as usize)?, Book::default());
    let flags = |place: &Place, program: &Path, version: Option<u64>| {
        let mut raft: Value = serde_json::from_str(SETTINGS)?;
        (raft["data_dir"], raft["max_protocol"]) = (json!(place.data), json!(version));
        // The version of the old program, without which it could not start again.
        // The old binary lacks the cap, and the new one sets its own version.
        raft[if program == old { "program_version" } else { "max_program_version" }] = json!(1);
        let listen = [&place.listen, &nodes[place.id as usize - 1], &place.http];
        let all = json!({ "id": place.id, "listen": listen, "nodes": place.peers, "raft": raft });
        let file = place.data.with_extension("json");
        std::fs::write(&file, all.to_string())?;
        Ok(vec![file.display().to_string()])
    };
    let cluster = places::with_settings(NODES, &Program::example(old), dir, SETTINGS)?;
    let mut roll = Roll::start(cluster.of_locks(), (old, new), &flags, seed).await?;
    let clients = [("old", old), ("new", new)].map(|(release, locks)| {
        let program = locks.with_file_name("lockctl");
        Lockctl { release, program, nodes: &nodes, rounds: Cell::new(0) }
    });
    let kept = clients[0].grant(0, "kept", "first", 3600).await?;
    let watchers = clients.iter().map(|client| client.watch(dir)).collect::<Result<Vec<_>, _>>()?;
    let load = try_join_all(clients.iter().map(|client| client.keep_working(&book)));
    let steps = async {
        for step in 0..=STEPS {
            for client in &clients {
                client.check_kept(step, &kept).await?;
                roll.wait_for(&client.rounds, ROUNDS).await?;
            }
            for program in [&old.with_file_name("raftctl"), Path::new(support::raftctl!())] {
                compare(&mut roll.cluster, program).await?;
            }
            if step < STEPS {
                replace_during_lease(&mut roll, step, &clients).await?;
            }
        }
        book.is_over.set(true);
        Ok(())
    };
    tokio::try_join!(load, steps)?;
    let (values, tokens) = (book.values.take(), book.tokens.take().len());
    for (watcher, log) in watchers {
        wait_for_watcher(watcher, &log, &values).await?;
    }
    roll.finish().await?;
    for (client, node) in clients.iter().flat_map(|c| (0..nodes.len()).map(move |n| (c, n))) {
        client.check_kept(node, &kept).await?;
        let listed = client.call(node, "list config/").await?.unwrap_or_default();
        let listed: BTreeSet<String> = listed.lines().map(str::to_owned).collect();
        if let Some(line) = listed.symmetric_difference(&values).next() {
            return Err(format!("node {} has lost or invented {line}", node + 1).into());
        }
    }
    if tokens < STEPS {
        return Err(format!("the run proves nothing: only {tokens} grants of the lock").into());
    }
    Ok(format!(
        "{} values set, watched and read back, and {tokens} growing tokens, with old and new \
         lockctl on every node; a lease expired across each of {STEPS} replacements",
        values.len()
    ))
}

/// One client takes a lease before the step. The other must see it expire, but not early, and then
/// get a greater token.
async fn replace_during_lease(
    roll: &mut Roll<'_>,
    step: usize,
    clients: &[Lockctl<'_>; 2],
) -> Result<(), Failure> {
    let (holder, next, name) =
        (&clients[step % 2], &clients[1 - step % 2], format!("lease-{step}"));
    let asked = Instant::now();
    let first = holder.grant(step, &name, "first", LEASE).await?;
    roll.replace(step).await?;
    let deadline = Deadline::new(CALL);
    while next.call(step, &format!("list locks/{name}")).await? != Some(String::new()) {
        deadline.check(format_args!("{name} of {LEASE} s does not expire"))?;
        sleep(10 * PAUSE).await;
    }
    if asked.elapsed() < Duration::from_secs(LEASE) {
        return Err(format!("{name} of {LEASE} s expired after {:?}", asked.elapsed()).into());
    }
    grows(&first, &next.grant(step, &name, "second", 3600).await?)
}

fn grows(earlier: &str, later: &str) -> Result<(), Failure> {
    if earlier < later { Ok(()) } else { Err(format!("token {later} follows {earlier}").into()) }
}

/// Compares the databases with this raftctl until all nodes take part, and reads the status.
async fn compare(cluster: &mut Cluster, program: &Path) -> Result<(), Failure> {
    let (at, deadline) = (cluster.node(1)?.place.listen.clone(), Deadline::new(TIMEOUT));
    loop {
        let output = raftctl(program, &at, "--json compare").output().await?;
        let found: Value = serde_json::from_slice(&output.stdout)?;
        match found["groups"].as_array().map(Vec::as_slice) {
            Some([_, _, ..]) => return Err(format!("the replicas differ: {found}").into()),
            Some([all]) if all.as_array().is_some_and(|all| all.len() == NODES as usize) => break,
            _ => deadline.check(format_args!("the nodes were not compared in time: {found}"))?,
        }
        sleep(10 * PAUSE).await;
    }

    let status = raftctl(program, &at, "status").output().await?;
    match String::from_utf8_lossy(&status.stdout).contains("(leader) says") {
        true => Ok(()),
        false => Err(format!("{} shows no status: {status:?}", program.display()).into()),
    }
}

/// Waits until a watcher has printed every key, as a change or as part of the state.
async fn wait_for_watcher(
    mut watcher: Process,
    log: &Path,
    values: &BTreeSet<String>,
) -> Result<(), Failure> {
    let deadline = Deadline::new(CALL);
    loop {
        let printed = std::fs::read_to_string(log)?;
        let mut keys = values.iter().filter_map(|line| line.split([' ', '/']).nth(1));
        let Some(key) = keys.find(|key| !printed.contains(key)) else { return watcher.kill() };
        deadline.check(format_args!("{} lacks {key}", log.display()))?;
        sleep(PAUSE).await;
    }
}

impl Lockctl<'_> {
    /// Runs a command against one node, counted from 0 and modulo their number. Returns its output,
    /// or None if the state machine has refused it.
    async fn call(&self, node: usize, line: &str) -> Result<Option<String>, Failure> {
        let node = &self.nodes[node % self.nodes.len()];
        let mut command = tokio::process::Command::new(&self.program);
        command.args(["--node", node]).args(line.split(' ')).kill_on_drop(true);
        let call = format!("{} --node {node} {line}", self.program.display());
        let output = Deadline::new(CALL).wait(command.output()).await;
        let output = output.and_then(|output| Ok(output?)).map_err(|e| format!("{call}: {e}"))?;
        match output.status.code() {
            Some(0) => Ok(Some(String::from_utf8(output.stdout)?.trim().to_owned())),
            Some(1) => Ok(None),
            _ => Err(format!("{call}: {output:?}").into()),
        }
    }

    /// Acquires a lock that must be available to this owner, and returns the token.
    async fn grant(
        &self,
        node: usize,
        name: &str,
        owner: &str,
        seconds: u64,
    ) -> Result<String, Failure> {
        let token = self.call(node, &format!("acquire {name} {owner} {seconds}")).await?;
        Ok(token.ok_or_else(|| format!("{name} is refused to its {owner} owner"))?)
    }

    /// The long lease must still exclude others, and a renewal must keep its token.
    async fn check_kept(&self, node: usize, token: &str) -> Result<(), Failure> {
        let other = self.call(node, "acquire kept second 3600").await?;
        if other.is_some() || self.grant(node, "kept", "first", 3600).await? != token {
            return Err(format!("the lock with the token {token} was lost").into());
        }
        Ok(())
    }

    /// Starts a watcher. Returns it with the file of its output.
    fn watch(&self, dir: &Path) -> Result<(Process, PathBuf), Failure> {
        let log = dir.join(format!("watch-{}.log", self.release));
        let args = ["--node", &self.nodes.join(","), "watch"].map(str::to_owned).into();
        let recipe = Recipe { program: self.program.clone(), args, log, ..Recipe::default() };
        Ok((recipe.start()?, recipe.log))
    }

    /// In each round, sets a value through the next node, and tries to take the contested lock.
    async fn keep_working(&self, book: &Book) -> Result<(), Failure> {
        while !book.is_over.get() {
            let (round, owner) = (self.rounds.get() as usize, self.release);
            // No key is a part of another.
            let value = format!("{owner}-{round}. {round}");
            self.call(round, &format!("set {value}")).await?.ok_or("a value is refused")?;
            book.values.borrow_mut().insert(format!("config/{value}"));
            if let Some(token) = self.call(round, &format!("acquire lock {owner} 3600")).await? {
                if book.is_held.replace(true) {
                    return Err(format!("{token} was granted while the lock was held").into());
                }
                book.tokens.borrow().last().map_or(Ok(()), |last| grows(last, &token))?;
                book.tokens.borrow_mut().push(token.clone());
                sleep(2 * PAUSE).await;
                book.is_held.set(false);
                let released = self.call(round, &format!("release lock {token}")).await?;
                released.ok_or_else(|| format!("the lock with the token {token} was lost"))?;
            }
            self.rounds.update(|rounds| rounds + 1);
            sleep(2 * PAUSE).await;
        }
        Ok(())
    }
}
