//! Distant nodes and slow disks on one machine, for the benchmarks `cluster` and `peers`.
//!
//! Both delays are added outside the measured processes, so they are the same for every program.

mod link;

use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

pub(crate) use link::Link;

/// What is added to the times of the machine.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(crate) struct Distance {
    /// Milliseconds added to each round trip between two nodes.
    #[arg(long = "rtt-ms", value_name = "MS", default_value = "0", value_parser = millis)]
    pub(crate) rtt: Duration,
    /// Milliseconds added to each sync. Needs a C compiler and Linux 5.5.
    #[arg(long = "sync-ms", value_name = "MS", default_value = "0", value_parser = millis)]
    pub(crate) sync: Duration,
}

/// Parses a flag in milliseconds, which may have a fraction.
pub(crate) fn millis(text: &str) -> Result<Duration, String> {
    match text.parse::<f64>() {
        Ok(ms) if (0.0..=10_000.0).contains(&ms) => Ok(Duration::from_secs_f64(ms / 1e3)),
        _ => Err("expected a number from 0 to 10000".to_owned()),
    }
}

impl Distance {
    /// A command that runs `program` with slow syncs. The launcher for that is built in `dir`.
    pub(crate) fn command(&self, program: impl AsRef<OsStr>, dir: &Path) -> io::Result<Command> {
        if self.sync.is_zero() {
            return Ok(Command::new(program));
        }
        let launcher = dir.join("slow_syncs");
        if !launcher.exists() {
            build(&launcher)?;
        }
        let mut command = Command::new(launcher);
        command.arg(self.sync.as_micros().to_string()).arg(program);
        Ok(command)
    }
}

fn build(launcher: &Path) -> io::Result<()> {
    let source = launcher.with_extension("c");
    std::fs::write(&source, include_str!("slow_syncs.c"))?;
    let status = Command::new("cc").arg(source).args(["-pthread", "-o"]).arg(launcher).status();
    if status.is_ok_and(|status| status.success()) {
        return Ok(());
    }
    Err(io::Error::other("--sync-ms needs `cc` and the headers of Linux 5.5 or later"))
}
