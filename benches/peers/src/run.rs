//! One run: the machine, its ceilings, then every variant under every load, and the table.

use std::path::{Path, PathBuf};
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

fn seconds(text: &str) -> std::result::Result<f64, String> {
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
    for &variant in Variant::value_variants() {
        let wanted = args.only.is_empty() || args.only.contains(&variant);
        if !wanted {
            continue;
        }
        match variant.title() {
            Ok(title) => measure(args, variant, &title, &mut found)?,
            Err(why) => {
                println!("\nSKIPPED: {variant}: {why}");
                found.missing.push((variant, why.to_string()));
            }
        }
    }
    // The table compares rates, which an open loop fixes.
    if args.rate.is_none() {
        println!("\n{machine}\n\n{}", report::table(&amount.clients, &found));
    }
    println!("results: {}", args.out.display());
    Ok(())
}

/// One cluster of a variant under every load. A variant that fails does not end the run.
fn measure(args: &RunArgs, variant: Variant, title: &str, found: &mut Found) -> Result<()> {
    println!("\n{variant} ({title})\n{}", report::HEAD);
    let layout = Layout { distance: args.distance, ..Layout::default() };
    let mut cluster = match Cluster::start(variant, layout) {
        Ok(cluster) => cluster,
        Err(why) => {
            println!("FAILED to start: {why}");
            found.missing.push((variant, format!("it did not start: {why}")));
            return Ok(());
        }
    };
    let reads = args.reads && variant.reads();
    let ops = [Op::Put].into_iter().chain(reads.then_some(Op::Get));
    for (op, &clients) in ops.flat_map(|op| args.clients().iter().map(move |n| (op, n))) {
        match cell(args, variant, title, &mut cluster, op, clients) {
            Ok((cell, profile)) => {
                print!("{}\n{profile}", report::row(&cell));
                keep(&args.out, found, cell)?;
            }
            Err(why) => {
                println!("FAILED at {op}, {clients} clients: {why}");
                found.missing.push((variant, format!("{op}, {clients} clients: {why}")));
                return Ok(());
            }
        }
    }
    Ok(())
}

fn keep(out: &Path, found: &mut Found, cell: Cell) -> Result<()> {
    results::append(out, &Line::Cell(cell.clone()))?;
    found.cells.push(cell);
    Ok(())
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
