//! The command line, and the scenarios that it selects.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use clap::{Parser, Subcommand};
use tokio::signal::unix::{SignalKind, signal};

use raftline::testing::rng::Rng;

use crate::faults::Kind;
use crate::machine::Database;
use crate::places::Program;
use crate::run::{Plan, Summary};
use crate::{
    bootstrap, disk, flaps, groups, growth, namespaces, node, once, places, process, run, slow,
    storage, upgrade,
};

/// The error type of this program.
pub(crate) type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The (nodes, operations, faults) of the proxy runs in `gate`: at least 40 faults and 50,000
/// operations over two clusters.
const GATE: &[(u64, usize, usize)] = &[(3, 40_000, 22), (5, 40_000, 22)];
/// The (nodes, faults) of the runs with many groups in `gate`. Together they take a minute.
const GATE_GROUPS: &[(u64, usize)] = &[(3, 8), (5, 8)];

#[derive(Parser)]
#[command(about = "Mistreats clusters of the kv example and checks what they answer")]
struct Args {
    /// Path of the kv example. Built if not given.
    #[arg(long, global = true)]
    kv: Option<PathBuf>,
    /// The nodes keep their state in this database, instead of running the kv example.
    #[arg(long, global = true, conflicts_with = "kv")]
    state: Option<Database>,
    /// Seed of the faults. Default: random. It is always printed.
    #[arg(long, global = true)]
    seed: Option<u64>,
    /// Directory in which data, logs and histories are kept. Default: a temporary directory, kept
    /// only on failure.
    #[arg(long, global = true)]
    dir: Option<PathBuf>,
    #[command(subcommand)]
    what: Option<What>,
}

#[derive(Clone, Debug, Subcommand)]
enum What {
    /// Injects faults into a cluster on loopback, with a proxy on every link.
    Run {
        #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(2..=9))]
        nodes: u64,
        #[arg(long, default_value_t = 40_000)]
        ops: usize,
        #[arg(long, default_value_t = 22)]
        faults: usize,
    },
    /// Cuts links between nodes in separate network namespaces. SKIPPED unless root.
    Namespaces {
        #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(2..=9))]
        nodes: u64,
        #[arg(long, default_value_t = 2_500)]
        ops: usize,
        #[arg(long, default_value_t = 7)]
        faults: usize,
    },
    /// Kills nodes while they bootstrap clusters of three and five.
    Found {
        /// Number of runs per cluster size.
        #[arg(long, default_value_t = 10)]
        times: usize,
    },
    /// Fills the disk of one node. SKIPPED unless root.
    DiskFull,
    /// Transfers a snapshot over a link of 2 Mbit/s.
    SlowLink,
    /// Resets connections, and checks that no election follows.
    Flaps,
    /// Does a rolling upgrade from an earlier release under load, with a rollback of one node.
    Upgrade {
        /// The kv example of that release; `tests/released/kv` builds it.
        #[arg(long)]
        old: PathBuf,
    },
    /// Checks that retried writes are applied exactly once while the leader is killed every few
    /// seconds.
    Once {
        #[arg(long, default_value_t = 64)]
        clients: u64,
        #[arg(long, default_value_t = 60)]
        seconds: u64,
    },
    /// Kills and wipes nodes, drops their unsynced commits, and restores a backup. Needs `--state`.
    Storage {
        /// How often each kind of fault occurs.
        #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
        rounds: u64,
    },
    /// Injects the faults of `run`, and wipes nodes, while several groups sleep and wake.
    Groups {
        #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(3..=9))]
        nodes: u64,
        #[arg(long, default_value_t = 28)]
        faults: usize,
    },
    /// Grows a cluster with many groups from three nodes to six, drains and wipes a node, cuts a zone
    /// off, and upgrades all nodes, under load.
    Growth {
        #[arg(long, default_value_t = 1000)]
        groups: usize,
        /// For how many seconds the cluster must make no move at the end.
        #[arg(long, default_value_t = 5)]
        rest: u64,
    },
    /// Runs all scenarios except `found`, `growth` and `upgrade`. Without `--state`, `storage` runs on both
    /// databases, and the others on the kv example. With it, `groups` is left out.
    Gate,
    #[command(hide = true)]
    Node(node::Flags),
}

#[tokio::main]
pub(crate) async fn main() -> ExitCode {
    let args = Args::parse();
    let Some(what) = args.what.clone() else {
        println!("say what to do: `cargo test --release --test chaos -- gate`, or `-- --help`");
        return ExitCode::SUCCESS;
    };
    let done = match (&what, args.state) {
        (What::Node(flags), database) => node::run(flags, database).await,
        (What::Storage { .. }, None) => Err("give --state sqlite or --state redb".into()),
        (What::Upgrade { .. }, Some(_)) => Err("upgrade runs the kv example: omit --state".into()),
        (What::Groups { .. } | What::Growth { .. }, Some(_)) => {
            Err("groups keeps its state in memory: omit --state".into())
        }
        _ => until_interrupted(&args, &what).await,
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            eprintln!("FAILED: {e}");
            ExitCode::FAILURE
        }
    }
}

async fn until_interrupted(args: &Args, what: &What) -> Result<(), Failure> {
    let seed = args.seed.unwrap_or_else(|| {
        SystemTime::now().duration_since(UNIX_EPOCH).map_or(1, |t| t.subsec_nanos().into())
    });
    println!("seed {seed}");
    // On a signal, drop the scenario so that its destructors clean up.
    tokio::select! {
        done = everything(args, what, seed) => done,
        stopped = interrupted() => stopped,
    }
}

/// Returns an error on Ctrl-C or SIGTERM.
async fn interrupted() -> Result<(), Failure> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    Err("interrupted".into())
}

/// The scenarios of a command, each with the program of its nodes.
fn scenarios(args: &Args, what: &What) -> Result<Vec<(What, Program)>, Failure> {
    let own = std::env::current_exe()?;
    let in_database =
        |database| Program { path: own.clone(), database: Some(database), has_groups: false };
    let with_groups = Program { path: own.clone(), database: None, has_groups: true };
    if matches!(what, What::Groups { .. } | What::Growth { .. }) {
        return Ok(vec![(what.clone(), with_groups)]);
    }
    let program = match args.state {
        Some(database) => in_database(database),
        None => Program::kv(&places::program(args.kv.as_deref())?),
    };
    if !matches!(what, What::Gate) {
        return Ok(vec![(what.clone(), program)]);
    }
    let mut all: Vec<_> =
        GATE.iter().map(|&(nodes, ops, faults)| What::Run { nodes, ops, faults }).collect();
    all.extend([What::Namespaces { nodes: 3, ops: 2_500, faults: 7 }, What::DiskFull]);
    all.extend([What::SlowLink, What::Flaps, What::Once { clients: 64, seconds: 30 }]);
    let databases = args.state.map_or(vec![Database::Sqlite, Database::Redb], |one| vec![one]);
    let storage = databases.into_iter().map(|one| (What::Storage { rounds: 1 }, in_database(one)));
    let groups = GATE_GROUPS.iter().filter(|_| args.state.is_none());
    let groups =
        groups.map(|&(nodes, faults)| (What::Groups { nodes, faults }, with_groups.clone()));
    Ok(all.into_iter().map(|what| (what, program.clone())).chain(storage).chain(groups).collect())
}

async fn everything(args: &Args, what: &What, seed: u64) -> Result<(), Failure> {
    let temporary = tempfile::tempdir()?;
    let dir = args.dir.clone().unwrap_or_else(|| temporary.path().to_owned());
    let (mut closing, mut failed) = (Vec::new(), 0);
    for (scenario, program) in scenarios(args, what)? {
        let name = name(&scenario, program.database);
        let dir = dir.join(format!("{name}-{}", closing.len()));
        std::fs::create_dir_all(&dir)?;
        let started = Instant::now();
        let done = perform(&scenario, &program, &dir, seed).await;
        let took = started.elapsed().as_secs_f64();
        let line = match done {
            Ok(summary) => format!("{name}: {summary}; {took:.0} s"),
            Err(e) => {
                failed += 1;
                let again = again(&scenario, program.database, seed);
                let left = files(&dir).join("\n  ");
                format!("{name}: FAILED after {took:.0} s: {e}\n  again: {again}\n  {left}")
            }
        };
        println!("{name} took {took:.0} s");
        closing.push(line);
    }
    let left = process::children()?;
    if !left.is_empty() {
        return Err(format!("processes are left behind: {}", left.join(", ")).into());
    }
    println!("--- seed {seed}, no process left behind");
    for line in closing {
        println!("{line}");
    }
    if failed > 0 {
        let kept = temporary.keep();
        let kept = args.dir.clone().unwrap_or(kept);
        return Err(format!("{failed} of the scenarios; all is kept in {}", kept.display()).into());
    }
    Ok(())
}

/// The command that reruns a scenario.
fn again(scenario: &What, database: Option<Database>, seed: u64) -> String {
    let what = match scenario {
        What::Run { nodes, ops, faults } => {
            format!("run --nodes {nodes} --ops {ops} --faults {faults}")
        }
        What::Namespaces { nodes, ops, faults } => {
            format!("namespaces --nodes {nodes} --ops {ops} --faults {faults}")
        }
        What::Found { times } => format!("found --times {times}"),
        What::DiskFull => "disk-full".to_owned(),
        What::SlowLink => "slow-link".to_owned(),
        What::Flaps => "flaps".to_owned(),
        What::Once { clients, seconds } => format!("once --clients {clients} --seconds {seconds}"),
        What::Upgrade { old } => format!("upgrade --old {}", old.display()),
        What::Storage { rounds } => format!("storage --rounds {rounds}"),
        What::Groups { nodes, faults } => format!("groups --nodes {nodes} --faults {faults}"),
        What::Growth { groups, rest } => format!("growth --groups {groups} --rest {rest}"),
        What::Gate | What::Node(_) => name(scenario, None),
    };
    let state = database.map(|one| format!(" --state {}", one.name())).unwrap_or_default();
    format!("cargo test --release --test chaos -- {what}{state} --seed {seed}")
}

/// The files for diagnosing a failure: the history, the timeline and the nodes' logs.
fn files(dir: &Path) -> Vec<String> {
    let Ok(entries) = dir.read_dir() else { return Vec::new() };
    let paths = entries.flatten().map(|entry| entry.path()).filter(|path| path.is_file());
    let mut paths: Vec<_> = paths.map(|path| path.display().to_string()).collect();
    paths.sort();
    paths
}

fn name(scenario: &What, database: Option<Database>) -> String {
    let name = match scenario {
        What::Run { nodes, .. } => format!("{nodes} nodes behind proxies"),
        What::Namespaces { nodes, .. } => format!("{nodes} nodes in namespaces"),
        What::Found { .. } => "bootstrap".to_owned(),
        What::DiskFull => "full disk".to_owned(),
        What::SlowLink => "slow link".to_owned(),
        What::Flaps => "flapping links".to_owned(),
        What::Once { .. } => "exactly once".to_owned(),
        What::Upgrade { .. } => "upgrade".to_owned(),
        What::Storage { .. } => "storage".to_owned(),
        What::Groups { nodes, .. } => format!("{nodes} nodes with groups"),
        What::Growth { .. } => "growth".to_owned(),
        What::Gate => "gate".to_owned(),
        What::Node(_) => "node".to_owned(),
    };
    let state = database.map(|one| format!(" on {}", one.name())).unwrap_or_default();
    format!("{name}{state}").replace(' ', "-")
}

async fn perform(
    scenario: &What,
    program: &Program,
    dir: &Path,
    seed: u64,
) -> Result<String, Failure> {
    let plan = |ops, faults, kinds| Plan { ops, faults, kinds, seed, dir: dir.to_owned() };
    match *scenario {
        What::Upgrade { ref old } => {
            let old = places::program(Some(old))?;
            upgrade::run(&old, &program.path, dir, seed).await
        }
        What::Run { nodes, ops, faults } => {
            let mut cluster = places::on_loopback(nodes, program, dir, seed).await?;
            Ok(describe(&run::run(&plan(ops, faults, Kind::all()), &mut cluster).await?))
        }
        What::Namespaces { nodes, ops, faults } => {
            if let Some(why) = namespaces::Namespaces::missing() {
                return Ok(format!("SKIPPED, the kernel's own network was NOT tested: {why}"));
            }
            let mut cluster = places::in_namespaces(nodes, program, dir)?;
            Ok(describe(&run::run(&plan(ops, faults, Kind::CUTS.to_vec()), &mut cluster).await?))
        }
        What::Found { times } => bootstrap_often(times, program, dir, seed).await,
        What::DiskFull => {
            let small = match disk::Small::mount(&dir.join("small")) {
                Ok(small) => small,
                Err(e) => return Ok(format!("SKIPPED, a full disk was NOT tested: {e}")),
            };
            let victim = 2;
            let mut cluster = places::plain(3, program, dir, (victim, &dir.join("small")))?;
            disk::run(&mut cluster, victim, &small, dir).await
        }
        What::SlowLink => slow::run(program, dir, seed).await,
        What::Flaps => flaps::run(program, dir, seed).await,
        What::Once { clients, seconds } => once::run((clients, seconds), program, dir, seed).await,
        What::Storage { rounds } => storage::run(rounds, program, dir, seed).await,
        What::Groups { nodes, faults } => {
            let mut cluster = places::on_loopback(nodes, program, dir, seed).await?;
            groups::run(faults, &mut cluster, dir, seed).await
        }
        What::Growth { groups, rest } => growth::run((groups, rest), program, dir, seed).await,
        What::Gate | What::Node(_) => Err("this is not a scenario".into()),
    }
}

/// Bootstraps clusters of three and five nodes, `times` times each. Removes the directories of
/// successful runs.
async fn bootstrap_often(
    times: usize,
    program: &Program,
    dir: &Path,
    seed: u64,
) -> Result<String, Failure> {
    let (mut rng, mut stats) = (Rng::new(seed), bootstrap::Stats::default());
    for round in 0..times {
        for nodes in [3, 5] {
            let dir = dir.join(format!("{round}-{nodes}"));
            let done = bootstrap::run(nodes, program, &dir, &mut rng, &mut stats).await;
            done.map_err(|e| format!("round {round} of {nodes} nodes: {e}; {}", dir.display()))?;
            std::fs::remove_dir_all(&dir)?;
        }
    }
    Ok(format!(
        "{} times one cluster; {} kills, {} of them before the node belonged to it; all together \
         {:.1} s after the last start at most",
        stats.clusters,
        stats.kills,
        stats.before,
        stats.longest.as_secs_f64(),
    ))
}

/// Formats the summary of a run as one line.
fn describe(s: &Summary) -> String {
    let faults: Vec<_> = s.faults.iter().map(|(kind, n)| format!("{kind} {n}")).collect();
    format!(
        "{} nodes, {} operations checked: {} ok, {} not applied, {} unknown; {} faults ({}); {} \
         leader changes, {} chunks reordered; longest time without an acknowledged write {:.1} s, \
         {:.1} s after healing; whole again {:.1} s after a restart of all; peak {}; {}",
        s.nodes,
        s.operations,
        s.ok,
        s.not_applied,
        s.unknown,
        s.faults.values().sum::<usize>(),
        faults.join(", "),
        s.leader_changes,
        s.late,
        s.unavailable.as_secs_f64(),
        s.again.as_secs_f64(),
        s.recovery.as_secs_f64(),
        s.peak,
        s.verdict,
    )
}
