//! Results, one JSON object per line: a run writes them, `plot` reads them.

use std::fmt;
use std::fs::OpenOptions;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::Result;
use crate::machine::Machine;

/// What a client does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Op {
    /// Puts a value under a key.
    Put,
    /// Reads a key, linearizably.
    Get,
    /// Chooses at random for each call.
    Mixed {
        /// The percentage of calls that are reads.
        read_percent: u8,
    },
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Put => f.write_str("put"),
            Self::Get => f.write_str("get"),
            Self::Mixed { read_percent } => write!(f, "{read_percent} % reads"),
        }
    }
}

/// The results of one load.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Measured {
    /// Operations per second.
    pub ops_s: f64,
    /// Median latency in microseconds.
    pub p50_us: u64,
    /// 99th percentile latency in microseconds.
    pub p99_us: u64,
    /// 99.9th percentile latency in microseconds.
    pub p999_us: u64,
    /// Maximum latency in microseconds.
    pub max_us: u64,
    /// How late the timer at the end of the window fired. Large if the machine stalled or was
    /// overloaded.
    pub late_ms: u64,
    /// Operations that failed, or were not answered in time.
    pub errors: u64,
    /// The message of the first error.
    pub first_error: String,
    /// CPU time of each process, in microseconds per operation. The leader comes first, and a
    /// separate client process, if any, last.
    pub cpu_us_per_op: Vec<f64>,
    /// Bytes that each process has passed to write calls, per operation, in that order.
    #[serde(default)]
    pub written_bytes_per_op: Vec<f64>,
    /// Peak resident memory in MiB, of each process, in that order.
    pub peak_mib: Vec<f64>,
}

/// A variant under one load.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Cell {
    /// The name of the variant.
    pub variant: String,
    /// Its description, with the version.
    pub title: String,
    /// What the clients did.
    pub op: Op,
    /// Number of clients.
    pub clients: usize,
    /// Bytes of a value.
    pub payload: usize,
    /// Measured seconds.
    pub seconds: f64,
    /// Whether the leader or the term changed. If so, the figures include an election.
    pub elected: bool,
    /// The results.
    pub measured: Measured,
}

/// The upper bounds that the machine sets.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Ceilings {
    /// Median of a write and fdatasync of 4 KiB, in microseconds, with one file.
    pub sync_alone_us: u64,
    /// The same while two other files are synced.
    pub sync_of_three_us: u64,
    /// One row per number of clients.
    pub rows: Vec<CeilingRow>,
}

/// The ceilings for a number of clients.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CeilingRow {
    /// Number of clients.
    pub clients: usize,
    /// Round trips over one stream between two processes.
    pub echo: Measured,
    /// Entries per second of three bare raft-rs nodes in one thread, with `clients` in flight.
    pub engine_ops_s: f64,
    /// Rows per second of each of three bare SQLite writers, with `clients` in a transaction.
    #[serde(default)]
    pub sqlite_ops_s: f64,
}

/// A line of the file.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Line {
    /// A run begins.
    Machine(Machine),
    /// The ceilings of that run.
    Ceilings(Ceilings),
    /// A measurement.
    Cell(Cell),
}

/// Appends a line.
///
/// # Errors
/// When the file cannot be written.
pub fn append(path: &Path, line: &Line) -> Result<()> {
    let mut file = OpenOptions::new().create(true).append(true).open(path)?;
    writeln!(file, "{}", serde_json::to_string(line)?)?;
    Ok(())
}

/// The lines of the newest run. Earlier lines are ignored, because they may have an older format.
///
/// # Errors
/// If the file cannot be read, or a line of that run does not parse.
pub fn newest(path: &Path) -> Result<Vec<Line>> {
    let file = std::fs::File::open(path).map_err(|e| format!("{}: {e}", path.display()))?;
    let lines = BufReader::new(file).lines().collect::<std::io::Result<Vec<String>>>()?;
    let begins = |line: &String| matches!(serde_json::from_str(line), Ok(Line::Machine(_)));
    let begin = lines.iter().rposition(begins).unwrap_or(0);
    let newest = lines.into_iter().skip(begin);
    newest.map(|line| Ok(serde_json::from_str(&line)?)).collect()
}
