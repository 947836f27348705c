//! Runs one side of a row at one size, in a process of its own.

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::{self, Command};
use std::time::Duration;

use peers::Result;

use super::meter::Cost;
use super::rows::{ROWS, Row};

/// A measurement fails after this time. It only detects a hang.
pub(super) const LIMIT: Duration = Duration::from_secs(1800);
/// The exit code for [`Missing`].
const SKIPPED: i32 = 3;

/// The programs that some rows run.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct Programs {
    /// An optimised `raftctl`. Without it, its rows are skipped.
    #[arg(long, value_name = "PATH")]
    pub raftctl: Option<PathBuf>,
    /// An optimised build of the example `kv`. Without it, its rows are skipped.
    #[arg(long, value_name = "PATH")]
    pub kv: Option<PathBuf>,
}

/// The error of a row whose program is not available.
#[derive(Debug)]
pub(super) struct Missing(pub String);

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Missing {}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(super) enum Side {
    Raftline,
    Floor,
}

/// What a measurement gets.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct Cell {
    /// In the unit of the row.
    pub size: u64,
    /// An empty directory.
    pub dir: PathBuf,
    /// A directory for input that several rows need.
    pub shared: PathBuf,
    #[command(flatten)]
    pub programs: Programs,
}

/// The arguments of the process.
#[derive(Clone, Debug, clap::Args)]
pub struct CellArgs {
    row: String,
    #[arg(ignore_case = true)]
    side: Side,
    #[command(flatten)]
    cell: Cell,
}

/// Starts the process, and returns its result.
pub(super) fn measure(
    row: &Row,
    side: Side,
    size: u64,
    shared: &Path,
    programs: &Programs,
) -> Result<Cost> {
    let dir = tempfile::tempdir_in(shared)?;
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["breadth-cell", row.name, &format!("{side:?}"), &size.to_string()]);
    command.arg(dir.path()).arg(shared);
    for (flag, path) in [("--raftctl", &programs.raftctl), ("--kv", &programs.kv)] {
        if let Some(path) = path {
            command.arg(flag).arg(path);
        }
    }

    let output = command.output()?;
    let error = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    match output.status.code() {
        Some(0) => Ok(serde_json::from_slice(&output.stdout)?),
        Some(SKIPPED) => Err(Missing(error).into()),
        _ => Err(format!("{side:?} at size {size}, {}: {error}", output.status).into()),
    }
}

/// Prints the cost as JSON, and exits without waiting for the nodes to stop.
pub fn run(CellArgs { row, side, cell }: &CellArgs) -> Result<()> {
    let row = ROWS.iter().find(|known| known.name == row).ok_or("no such row")?;
    let work = match side {
        Side::Raftline => row.raftline,
        Side::Floor => row.floor,
    };
    let runtime = tokio::runtime::Runtime::new()?;
    let cost = runtime.block_on(async { tokio::time::timeout(LIMIT, work(cell)).await? });

    match cost {
        Ok(cost) => {
            println!("{}", serde_json::to_string(&cost)?);
            process::exit(0)
        }
        Err(error) => {
            eprintln!("{error}");
            process::exit(if error.is::<Missing>() { SKIPPED } else { 1 })
        }
    }
}

/// Runs a program to its end, and fails unless it succeeds.
pub(super) fn finish(command: &mut Command) -> Result<()> {
    let program = command.get_program().display().to_string();
    let output = command.output().map_err(|error| format!("cannot run {program}: {error}"))?;
    let error = String::from_utf8_lossy(&output.stderr);
    super::ensure(output.status.success(), &format!("{program}, {}: {error}", output.status))
}
