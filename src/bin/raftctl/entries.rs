//! The command `entries`, which prints the log of a stopped node entry by entry.

use std::io::{BufWriter, ErrorKind, Write};
use std::path::PathBuf;

use raftline::{BoxError, Index, offline};

use super::connection::Usage;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The data directory.
    dir: PathBuf,
    /// The first index to print. Default: the first in the log.
    #[arg(long)]
    from: Option<Index>,
    /// The last index to print. Default: the last in the log.
    #[arg(long)]
    to: Option<Index>,
}

/// Prints each entry as it is read, and returns the exit code. Fails if `--from` or `--to` was
/// given, and the log has no entry in that range.
pub(crate) fn run(
    args: Args,
    group: Option<&str>,
    json: bool,
    out: &mut impl Write,
) -> Result<u8, BoxError> {
    let Args { dir, from, to } = args;
    if let Some((from, to)) = from.zip(to).filter(|(from, to)| from > to) {
        return Err(Usage(format!("--from {from} is greater than --to {to}: swap them")).into());
    }

    let range = from.unwrap_or(0)..=to.unwrap_or(Index::MAX);
    let entries = match group {
        Some(group) => offline::group_entries(dir, group, range)?,
        None => offline::entries(dir, range)?,
    };

    let held = entries.held();
    let mut entries = entries.peekable();
    if entries.peek().is_none() && from.or(to).is_some() {
        let holds = match held.is_empty() {
            true => format!("it is compacted through index {}", held.end()),
            false => format!("it holds the indices {} to {}", held.start(), held.end()),
        };
        return Err(format!("the log has no entry in this range: {holds}").into());
    }

    let mut out = BufWriter::new(out);
    let mut printed = Ok(());
    while printed.is_ok()
        && let Some(entry) = entries.next().transpose()?
    {
        printed = match json {
            true => writeln!(out, "{}", entry.to_json()),
            false => writeln!(out, "{entry}"),
        };
    }
    match printed.and_then(|()| out.flush()) {
        // A broken pipe is no failure: a reader such as `head` has closed it on purpose.
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error.into()),
        Ok(()) | Err(_) => Ok(0),
    }
}
