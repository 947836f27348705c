//! The command line, and the scenarios that it selects.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use clap::{Parser, Subcommand, ValueEnum};
use support::programs::build_example;
use tokio::signal::unix::{SignalKind, signal};

use crate::faults::Kind;
use crate::machine::Database;
use crate::places::Program;
use crate::run::{Plan, describe};
use crate::suite::{GATE, SHORT, Suite};
use crate::{
    Failure, bootstrap, deploys, disk, flaps, full_disks, groups, growth, lasting, life, locks,
    namespaces, node, once, places, plain, process, receipts, run, secrets, slow, storage, tenants,
    upgrade,
};

#[derive(Parser)]
#[command(about = "Mistreats clusters of the kv example and checks what they answer")]
struct Args {
    /// Path of the kv example, with the other examples beside it. They are built if it is not given.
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
    /// How many scenarios of `gate` and `short` run at the same time (default: 2), or cells of
    /// `full-disks` (default: 6) and `deploys` (default: 3).
    #[arg(long, global = true, value_parser = clap::value_parser!(u8).range(1..))]
    jobs: Option<u8>,
    #[command(subcommand)]
    what: Option<What>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Example {
    Kv,
    Tenants,
    Locks,
    Receipts,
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
        /// The kinds of fault. Default: all.
        #[arg(long, value_delimiter = ',')]
        only: Vec<Kind>,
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
    /// Starts the example hash_store as three and as five processes, with random gaps.
    Plain {
        /// Number of runs per cluster size.
        #[arg(long, default_value_t = 10)]
        times: usize,
    },
    /// Takes hash_store, kv and tenants through starts, restarts, kills and a restore, and fails on
    /// needless warnings and destructive advice. Also replaces volatile and wiped nodes in quick
    /// succession.
    Life,
    /// Fills the disk of one node. SKIPPED unless root.
    DiskFull,
    /// Fills the disks of all nodes, by their own writes and by another program. Without `--state`,
    /// it runs on both databases. SKIPPED unless root.
    FullDisks(full_disks::Cells),
    /// Transfers a snapshot over a link of 2 Mbit/s.
    SlowLink,
    /// Resets connections, and checks that no election follows.
    Flaps,
    /// Drops the leader's large packets, or silences its connection for appends, and checks that
    /// writes succeed again while the fault lasts.
    Lasting(lasting::Options),
    /// Changes from plain TCP to a secret, rotates it under load, and changes to a CA.
    Secrets {
        /// The nodes run many groups.
        #[arg(long)]
        groups: bool,
    },
    /// Does a rolling upgrade from the last release under load, and takes all nodes back to it.
    Upgrade {
        #[arg(long, default_value = "kv")]
        example: Example,
        /// That example of the last release, which `tests/released/example` builds.
        #[arg(long)]
        old: PathBuf,
        /// With `kv`: the old cluster uses this protocol version, so all its nodes restart at once.
        #[arg(long)]
        held: Option<u32>,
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
    /// Deploys six releases of a program under load, node by node and all at once. Without
    /// `--state`, it runs in memory and on both databases. It also takes a capped rollout back and
    /// completes one, in memory and on SQLite, with and without groups.
    Deploys(deploys::Cells),
    /// Runs all scenarios except `found`, `plain`, `life`, `full-disks`, `growth`, `deploys` and
    /// `upgrade`.
    /// Without `--state`, `storage` runs on both databases, and the others on the kv example. With
    /// it, `groups` is left out.
    Gate,
    /// Kills, pauses and partitions a small kv cluster and one with groups. Takes under a minute,
    /// also in an unoptimised build.
    Short,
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
        (What::Upgrade { .. } | What::Plain { .. } | What::Life, Some(_)) => {
            Err("this scenario runs an example: omit --state".into())
        }
        (What::Lasting(options), Some(_)) if options.needs_example() => {
            Err("--old and --leader need the kv example: omit --state".into())
        }
        (What::Groups { .. } | What::Growth { .. } | What::Secrets { groups: true }, Some(_)) => {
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
    support::enter_root();
    let seed = args.seed.unwrap_or_else(|| {
        SystemTime::now().duration_since(UNIX_EPOCH).map_or(1, |t| t.subsec_nanos().into())
    });
    println!("seed {seed}");
    let mut suite = Suite::default();
    let jobs_or = |default| args.jobs.map_or(default, usize::from);
    let work = async {
        match what {
            What::Gate => suite.run(parts(args, GATE, seed)?, jobs_or(2)).await,
            What::Short => suite.run(parts(args, SHORT, seed)?, jobs_or(2)).await,
            What::FullDisks(cells) if cells.lines(args.state).len() > 1 => {
                let lines = cells.lines(args.state);
                let all = lines.iter().map(|line| words(args, line, seed)).collect();
                suite.run(all, jobs_or(full_disks::JOBS)).await
            }
            What::Deploys(cells) if cells.order.is_none() => {
                let lines = cells.lines(args.state);
                let all = lines.iter().map(|line| words(args, line, seed)).collect();
                suite.run(all, jobs_or(deploys::JOBS)).await
            }
            _ => one(args, what, seed).await,
        }
    };
    // On a signal, drop the scenario so that its destructors clean up.
    let done = tokio::select! {
        biased;
        stopped = interrupted() => stopped,
        done = work => done,
    };
    suite.stop().await?;
    let left = process::left_behind().await?;
    if left.is_empty() {
        println!("--- seed {seed}, no process left behind");
        return done;
    }
    let cause = done.err().map(|e| format!("{e}; ")).unwrap_or_default();
    Err(format!("{cause}processes are left behind: {}", left.join(", ")).into())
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

/// The arguments for each scenario of a suite.
fn parts(args: &Args, lines: &[&str], seed: u64) -> Result<Vec<Vec<String>>, Failure> {
    let nodes = match args.state {
        Some(database) => format!("--state={}", database.name()),
        None => format!("--kv={}", example(args, "kv")?.display()),
    };
    let is_wanted = |line: &&&str| match args.state {
        Some(database) if line.contains("--state") => line.ends_with(database.name()),
        Some(_) => !line.contains("groups"),
        None => true,
    };
    let part = |line: &&str| {
        let mut words = words(args, line, seed);
        words.extend((!line.contains("--state")).then(|| nodes.clone()));
        words
    };
    Ok(lines.iter().filter(is_wanted).map(part).collect())
}

/// The arguments in this line, and those that all scenarios of a suite share.
fn words(args: &Args, line: &str, seed: u64) -> Vec<String> {
    let mut words: Vec<String> = line.split(' ').map(str::to_owned).collect();
    words.extend(args.dir.iter().map(|dir| format!("--dir={}", dir.display())));
    words.push(format!("--seed={seed}"));
    words
}

fn existing(path: &Path) -> Result<PathBuf, Failure> {
    Ok(path.canonicalize().map_err(|e| format!("{}: {e}", path.display()))?)
}

/// The path of an example of the current build.
fn example(args: &Args, name: &str) -> Result<PathBuf, Failure> {
    match &args.kv {
        Some(kv) if name == "kv" => existing(kv),
        Some(kv) => existing(&kv.with_file_name(name)),
        None => Ok(build_example(name).map_err(|e| format!("{e}; give --kv"))?),
    }
}

/// What the nodes of a scenario run.
fn program(args: &Args, what: &What) -> Result<Program, Failure> {
    let has_groups = matches!(what, What::Groups { .. } | What::Growth { .. })
        || matches!(what, What::Secrets { groups: true })
        || matches!(what, What::Deploys(cell) if cell.groups)
        || matches!(what, What::FullDisks(cell) if cell.layout == ["groups"]);
    if has_groups || args.state.is_some() || matches!(what, What::Deploys(_)) {
        return Ok(Program { path: std::env::current_exe()?, database: args.state, has_groups });
    }
    Ok(Program::example(&match what {
        What::Upgrade { example: Example::Tenants, .. } => example(args, "tenants")?,
        What::Upgrade { example: Example::Locks, .. } => {
            example(args, "lockctl").and_then(|_| example(args, "locks"))?
        }
        What::Upgrade { example: Example::Receipts, .. } => example(args, "receipts")?,
        What::Plain { .. } => example(args, "hash_store")?,
        What::Life => {
            example(args, "hash_store")?;
            example(args, "tenants")?;
            example(args, "kv")?
        }
        _ => example(args, "kv")?,
    }))
}

/// Runs one scenario, and prints its summary.
async fn one(args: &Args, what: &What, seed: u64) -> Result<(), Failure> {
    let (program, temporary) = (program(args, what)?, tempfile::tempdir()?);
    let name = name(what, program.database);
    let dir = args.dir.as_deref().unwrap_or(temporary.path()).join(&name);
    std::fs::create_dir_all(&dir)?;
    let started = Instant::now();
    let done = perform(what, &program, &dir, seed).await;
    let took = started.elapsed().as_secs_f64();
    done.map(|summary| println!("{name}: {summary}; {took:.0} s")).map_err(|e| {
        if args.dir.is_none() {
            drop(temporary.keep());
        }
        let (again, left) = (again(args, seed), files(&dir).join("\n  "));
        let kept = format!("all is kept in {}", dir.display());
        format!("{name} after {took:.0} s: {e}\n  again: {again}\n  {kept}\n  {left}").into()
    })
}

/// The command that reruns this scenario, in a new directory.
fn again(args: &Args, seed: u64) -> String {
    let mut words: Vec<String> = std::env::args().skip(1).collect();
    if let Some(at) = words.iter().position(|word| word.starts_with("--dir")) {
        words.drain(at..=at + usize::from(words[at] == "--dir"));
    }
    words.extend(args.seed.is_none().then(|| format!("--seed={seed}")));
    let profile = if cfg!(debug_assertions) { "" } else { " --release" };
    format!("cargo test{profile} --test chaos -- {}", words.join(" "))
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
        What::Plain { .. } => "plain program".to_owned(),
        What::Life => "ordinary life".to_owned(),
        What::DiskFull => "full disk".to_owned(),
        What::FullDisks(cell) => format!("full disks of {} MiB {}", cell.mib[0], cell.layout[0]),
        What::SlowLink => "slow link".to_owned(),
        What::Secrets { groups: false } => "secrets".to_owned(),
        What::Secrets { groups: true } => "secrets with groups".to_owned(),
        What::Flaps => "flapping links".to_owned(),
        What::Lasting(_) => "lasting faults".to_owned(),
        What::Once { .. } => "exactly once".to_owned(),
        What::Upgrade { example, .. } => format!("upgrade of {example:?}").to_lowercase(),
        What::Storage { .. } => "storage".to_owned(),
        What::Groups { nodes, .. } => format!("{nodes} nodes with groups"),
        What::Growth { .. } => "growth".to_owned(),
        What::Deploys(cell) => cell.name().to_owned(),
        What::Gate => "gate".to_owned(),
        What::Short => "short".to_owned(),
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
        What::Upgrade { example, ref old, held } => match (example, &existing(old)?, &program.path)
        {
            (Example::Kv, old, new) => upgrade::run((old, new), held, dir, seed).await,
            (Example::Tenants, old, new) => tenants::run(old, new, dir, seed).await,
            (Example::Receipts, old, new) => receipts::run(old, new, dir, seed).await,
            (Example::Locks, old, new) => locks::run(old, new, dir, seed).await,
        },
        What::Run { nodes, ops, faults, ref only } => {
            let kinds = if only.is_empty() { Kind::all() } else { only.clone() };
            let mut cluster = places::on_loopback(nodes, program, dir, seed).await?;
            Ok(describe(&run::run(&plan(ops, faults, kinds), &mut cluster).await?))
        }
        What::Namespaces { nodes, ops, faults } => {
            if let Some(why) = namespaces::Namespaces::missing() {
                return Ok(format!("SKIPPED, the kernel's own network was NOT tested: {why}"));
            }
            let mut cluster = places::in_namespaces(nodes, program, dir)?;
            Ok(describe(&run::run(&plan(ops, faults, Kind::CUTS.to_vec()), &mut cluster).await?))
        }
        What::Found { times } => bootstrap::run(times, program, dir, seed).await,
        What::Plain { times } => plain::run(times, &program.path, dir, seed).await,
        What::Life => life::run(&program.path, dir, seed).await,
        What::DiskFull => {
            let small = match disk::Small::mount(&dir.join("small"), disk::SIZE_MIB) {
                Ok(small) => small,
                Err(e) => return Ok(format!("SKIPPED, a full disk was NOT tested: {e}")),
            };
            let victim = 2;
            let mut cluster = places::plain(3, program, dir, (victim, &dir.join("small")))?;
            disk::run(&mut cluster, victim, &small, dir).await
        }
        What::FullDisks(ref cell) => full_disks::run(cell.mib[0], program, dir, seed).await,
        What::SlowLink => slow::run(program, dir, seed).await,
        What::Secrets { .. } => secrets::run(program, dir).await,
        What::Flaps => flaps::run(program, dir, seed).await,
        What::Lasting(ref options) => lasting::run(options, program, dir, seed).await,
        What::Once { clients, seconds } => once::run((clients, seconds), program, dir, seed).await,
        What::Storage { rounds } => storage::run(rounds, program, dir, seed).await,
        What::Groups { nodes, faults } => {
            let mut cluster = places::on_loopback(nodes, program, dir, seed).await?;
            groups::run(faults, &mut cluster, dir, seed).await
        }
        What::Growth { groups, rest } => growth::run((groups, rest), program, dir, seed).await,
        What::Deploys(cell) => deploys::run(cell, program, dir, seed).await,
        What::Gate | What::Short | What::Node(_) => Err("this is not a scenario".into()),
    }
}
