//! Runs programs as child processes, which die with this process even if it is killed.

use std::fs::OpenOptions;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use support::deadline::Deadline;
use support::process::Process;

use crate::Failure;

/// The command line and log file of a process.
#[derive(Clone, Debug, Default)]
pub(crate) struct Recipe {
    /// A command prefix, such as `ip netns exec`.
    pub(crate) prefix: Vec<String>,
    pub(crate) program: PathBuf,
    pub(crate) args: Vec<String>,
    /// Extra arguments, which may change between restarts.
    pub(crate) flags: Vec<String>,
    pub(crate) log: PathBuf,
}

impl Recipe {
    /// Starts the process. All its output is appended to the log.
    pub(crate) fn start(&self) -> Result<Process, Failure> {
        let log = OpenOptions::new().create(true).append(true).open(&self.log)?;
        // `Drop` does not run when this process is killed, so use the parent-death signal. It fires
        // when the *thread* that spawned the child exits, which the runtime's threads do not do.
        let mut words = self.prefix.clone();
        words.extend(["setpriv", "--pdeathsig", "KILL", "--"].map(str::to_owned));
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).arg(&self.program).args(&self.args).args(&self.flags);
        // Not the flag, which the examples of earlier releases lack.
        command.env("ADMIN_ROUTES", "true");
        Process::start(command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log))
    }
}

/// Lists the children that are left after a run. The runtime reaps the commands of a dropped future
/// in the background, so this waits a moment for them.
pub(crate) async fn left_behind() -> Result<Vec<String>, Failure> {
    let deadline = Deadline::new(Duration::from_millis(500));
    while !children()?.is_empty() && !deadline.is_over() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    children()
}

/// Lists the running and zombie children of this process.
///
/// # Errors
/// When `/proc` cannot be read.
fn children() -> Result<Vec<String>, Failure> {
    let own = std::process::id().to_string();
    let mut found = Vec::new();
    for entry in Path::new("/proc").read_dir()?.flatten() {
        // A process may exit during the scan.
        let Ok(stat) = std::fs::read_to_string(entry.path().join("stat")) else { continue };
        let Some((name, rest)) = stat.rsplit_once(')') else { continue };
        if rest.split_whitespace().nth(1) == Some(&own) {
            found.push(format!("{name}){}", rest.get(..2).unwrap_or_default()));
        }
    }
    Ok(found)
}
