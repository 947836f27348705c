//! One run: the machine, its ceilings, then every variant under every load, and the table.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;
use peers::Result;
use peers::machine::Machine;
use peers::results::{self, Ceilings, Cell, Line, Op};

use crate::ceilings;
use crate::cluster::{Cluster, Layout};
use crate::distance::Distance;
use crate::kv::KEYS;
use crate::load::Load;
use crate::median;
use crate::profile::Profile;
use crate::report;
use crate::variants::Variant;

/// Maximum time for measuring a ceiling. Its result is stable by then.
const CEILING: Duration = Duration::from_secs(2);

/// The size of the workload.
#[derive(Clone, Debug, clap::Args)]
pub struct Amount {
    /// Clients, one column each.
    #[arg(long, value_delimiter = ',', default_value = "1,64,256,1024")]
    clients: Vec<usize>,
    /// Bytes of a value; a key has eight.
    #[arg(long, default_value_t = 128)]
    payload: usize,
    /// Measured seconds per cell; a ceiling takes two at most.
    #[arg(long, default_value_t = 5.0, value_parser = seconds)]
    seconds: f64,
}

/// Parses a flag in seconds, which may have a fraction.
pub fn seconds(text: &str) -> std::result::Result<f64, String> {
    let seconds: f64 = text.parse().map_err(|_| "not a number")?;
    let fits = (0.0..=3600.0).contains(&seconds);
    if fits { Ok(seconds) } else { Err("from 0 to 3600".into()) }
}

/// The options of `run`.
#[derive(Clone, Debug, clap::Args)]
pub struct RunArgs {
    #[command(flatten)]
    amount: Amount,
    #[command(flatten)]
    distance: Distance,
    /// Calls that arrive each second at random times, in place of clients that wait for answers.
    #[arg(long, conflicts_with = "clients", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Number of distinct keys.
    #[arg(long, default_value_t = KEYS, value_parser = clap::value_parser!(u64).range(1..))]
    keys: u64,
    /// Unmeasured warm-up before each cell, in seconds.
    #[arg(long, default_value_t = 1.0, value_parser = seconds)]
    warmup: f64,
    /// Only these variants.
    #[arg(long, value_delimiter = ',', value_enum)]
    only: Vec<Variant>,
    /// After the writes, also measures linearizable reads of the variants that support them.
    #[arg(long)]
    reads: bool,
    /// Repeats each measurement on a new cluster, and reports the medians.
    #[arg(long, default_value = "1")]
    runs: NonZeroUsize,
    /// Prints a CPU profile of each cell. Needs Linux's perf and root, and lowers the rates.
    #[arg(long)]
    profile: bool,
    /// Where results are appended as JSON lines, for `plot`.
    #[arg(long, default_value = concat!(env!("CARGO_MANIFEST_DIR"), "/target/peers.jsonl"))]
    out: PathBuf,
}

impl RunArgs {
    /// The numbers of clients. An open loop counts as one client.
    fn clients(&self) -> &[usize] {
        match self.rate {
            Some(_) => &[1],
            None => &self.amount.clients,
        }
    }
}

/// The results of a run.
#[derive(Default)]
pub struct Found {
    pub ceilings: Ceilings,
    pub cells: Vec<Cell>,
    /// Variants without figures, and why.
    pub missing: Vec<(Variant, String)>,
}

/// Measures the ceilings only.
pub fn ceilings(amount: &Amount) -> Result<()> {
    println!("{}\n", Machine::look());
    let window = Duration::from_secs_f64(amount.seconds).min(CEILING);
    let ceilings = ceilings::measure(&amount.clients, amount.payload, window)?;
    println!("\n{}", report::ceilings(&amount.clients, &ceilings));
    Ok(())
}

/// Measures everything, and compares.
pub fn run(args: &RunArgs) -> Result<()> {
    let machine = Machine::look();
    println!("{machine}\n");
    if let Some(dir) = args.out.parent() {
        std::fs::create_dir_all(dir)?;
    }
    results::append(&args.out, &Line::Machine(machine.clone()))?;
    let amount = &args.amount;
    let window = Duration::from_secs_f64(amount.seconds).min(CEILING);
    let ceilings = ceilings::measure(args.clients(), amount.payload, window)?;
    results::append(&args.out, &Line::Ceilings(ceilings.clone()))?;

    let mut found = Found { ceilings, ..Found::default() };
    let variants = available(args, &mut found);
    // The variants take turns, so that a slow phase of the machine does not affect only one.
    for _ in 0..args.runs.get() {
        for (variant, title) in &variants {
            measure(args, *variant, title, &mut found);
        }
    }

    found.cells = medians(&found.cells);
    for cell in &found.cells {
        results::append(&args.out, &Line::Cell(cell.clone()))?;
    }
    if args.runs.get() > 1 {
        for cells in median::grouped(&found.cells, |cell| &cell.variant) {
            let Cell { variant, title, .. } = cells[0];
            println!("\n{variant} ({title}), medians of {} runs\n{}", args.runs, report::HEAD);
            cells.iter().for_each(|cell| println!("{}", report::row(cell)));
        }
    }
    // The table compares rates, which an open loop fixes.
    if args.rate.is_none() {
        println!("\n{machine}\n\n{}", report::table(&amount.clients, &found));
    }
    println!("results: {}", args.out.display());
    Ok(())
}

/// The chosen variants that can run, with their titles. The others are reported as missing.
fn available(args: &RunArgs, found: &mut Found) -> Vec<(Variant, String)> {
    let is_chosen = |variant: &&Variant| args.only.is_empty() || args.only.contains(variant);
    let mut variants = Vec::new();
    for &variant in Variant::value_variants().iter().filter(is_chosen) {
        match variant.title() {
            Ok(title) => variants.push((variant, title)),
            Err(why) => {
                println!("\nSKIPPED: {variant}: {why}");
                found.missing.push((variant, why.to_string()));
            }
        }
    }
    variants
}

/// Replaces the runs of each cell with their medians.
fn medians(cells: &[Cell]) -> Vec<Cell> {
    let of_runs = |runs: Vec<&Cell>| Cell {
        elected: runs.iter().any(|run| run.elected),
        measured: median::of_runs(&Vec::from_iter(runs.iter().map(|run| &run.measured))),
        ..runs[0].clone()
    };
    let groups = median::grouped(cells, |cell| (&cell.variant, cell.op, cell.clients));
    groups.into_iter().map(of_runs).collect()
}

/// One cluster of a variant under every load. A variant that fails does not end the run.
fn measure(args: &RunArgs, variant: Variant, title: &str, found: &mut Found) {
    println!("\n{variant} ({title})\n{}", report::HEAD);
    let layout = Layout { distance: args.distance, ..Layout::default() };
    let mut cluster = match Cluster::start(variant, layout) {
        Ok(cluster) => cluster,
        Err(why) => {
            println!("FAILED to start: {why}");
            found.missing.push((variant, format!("it did not start: {why}")));
            return;
        }
    };
    let reads = args.reads && variant.reads();
    let ops = [Op::Put].into_iter().chain(reads.then_some(Op::Get));
    for (op, &clients) in ops.flat_map(|op| args.clients().iter().map(move |n| (op, n))) {
        match cell(args, variant, title, &mut cluster, op, clients) {
            Ok((cell, profile)) => {
                print!("{}\n{profile}", report::row(&cell));
                found.cells.push(cell);
            }
            Err(why) => {
                println!("FAILED at {op}, {clients} clients: {why}");
                found.missing.push((variant, format!("{op}, {clients} clients: {why}")));
                return;
            }
        }
    }
}

/// The cell, and the lines of its profile.
fn cell(
    args: &RunArgs,
    variant: Variant,
    title: &str,
    cluster: &mut Cluster,
    op: Op,
    clients: usize,
) -> Result<(Cell, String)> {
    let Amount { payload, seconds, .. } = args.amount;
    let (warmup, window) = (Duration::from_secs_f64(args.warmup), Duration::from_secs_f64(seconds));
    let rate = args.rate.unwrap_or(0);
    let load =
        Load { op, clients, rate, keys: args.keys, payload, warmup, window, ..Load::default() };
    let profile = args.profile.then(|| Profile::begin(&load)).transpose()?;
    let (measured, elected) = cluster.load(variant.caller(), &load)?;
    let profile = profile.map(|p| p.end(measured.ops_s)).transpose()?.unwrap_or_default();
    if variant.has_table() {
        cluster.verify()?;
    }
    let (variant, title) = (variant.to_string(), title.to_owned());
    Ok((Cell { variant, title, op, clients, payload, seconds, elected, measured }, profile))
}
