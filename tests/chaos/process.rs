//! Runs nodes as child processes, which die with this process even if it is killed.

use std::fs::OpenOptions;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::Failure;
use crate::deadline::Deadline;

/// The command line and log file of a node.
#[derive(Clone, Debug)]
pub(crate) struct Recipe {
    pub(crate) id: u64,
    /// A command prefix, such as `ip netns exec`.
    pub(crate) prefix: Vec<String>,
    pub(crate) program: PathBuf,
    pub(crate) args: Vec<String>,
    /// Extra arguments, which may change between restarts.
    pub(crate) flags: Vec<String>,
    pub(crate) log: PathBuf,
}

/// A running node; killed when dropped.
#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    pub(crate) paused: bool,
}

impl Process {
    /// Starts a node.
    ///
    /// # Errors
    /// When it cannot be started.
    pub(crate) fn start(recipe: &Recipe) -> Result<Self, Failure> {
        let log = OpenOptions::new().create(true).append(true).open(&recipe.log)?;
        // `Drop` does not run when this process is killed, so use the parent-death signal. It fires
        // when the *thread* that spawned the child exits, which the runtime's threads do not do.
        let mut words = recipe.prefix.clone();
        words.extend(["setpriv", "--pdeathsig", "KILL", "--"].map(str::to_owned));
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).arg(&recipe.program).args(&recipe.args).args(&recipe.flags);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        let child = command
            .spawn()
            .map_err(|e| format!("cannot start node {} with {}: {e}", recipe.id, words[0]))?;
        Ok(Self { child, paused: false })
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The exit status, if the process has exited.
    ///
    /// # Errors
    /// If the status cannot be queried.
    pub(crate) fn ended(&mut self) -> Result<Option<ExitStatus>, Failure> {
        Ok(self.child.try_wait()?)
    }

    /// Kills the process with SIGKILL.
    ///
    /// # Errors
    /// If it had already exited, which a node must not do.
    pub(crate) fn kill(mut self) -> Result<(), Failure> {
        if let Some(status) = self.child.try_wait()? {
            return Err(format!("it ended by itself: {status}").into());
        }
        self.child.kill()?;
        let status = self.child.wait()?;
        match status.signal() {
            Some(9) => Ok(()),
            _ => Err(format!("it ended by itself: {status}").into()),
        }
    }

    /// Stops the process until [`Process::resume`].
    ///
    /// # Errors
    /// If the process no longer exists.
    pub(crate) fn pause(&mut self) -> Result<(), Failure> {
        self.signal(Signal::STOP)?;
        self.paused = true;
        Ok(())
    }

    /// Resumes a paused process.
    ///
    /// # Errors
    /// If the process no longer exists.
    pub(crate) fn resume(&mut self) -> Result<(), Failure> {
        self.signal(Signal::CONT)?;
        self.paused = false;
        Ok(())
    }

    /// Sends SIGTERM and waits for the process to exit.
    ///
    /// # Errors
    /// If it does not exit within `limit`, or exits with an error.
    pub(crate) async fn stop(mut self, limit: Duration) -> Result<(), Failure> {
        self.signal(Signal::TERM)?;
        match self.wait(limit).await? {
            Some(status) if status.success() => Ok(()),
            Some(status) => Err(format!("asked to stop, it ended with {status}").into()),
            None => Err(format!("asked to stop, it ran on for {limit:?}").into()),
        }
    }

    /// Waits for the process to exit. None if it still runs after `limit`.
    ///
    /// # Errors
    /// If the status cannot be queried.
    pub(crate) async fn wait(&mut self, limit: Duration) -> Result<Option<ExitStatus>, Failure> {
        let mut deadline = Deadline::new(limit);
        while self.ended()?.is_none() && !deadline.is_over() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        self.ended()
    }

    fn signal(&self, signal: Signal) -> Result<(), Failure> {
        let pid = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw);
        Ok(kill_process(pid.ok_or("not a process id")?, signal)?)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Lists the running and zombie children of this process. None may be left after a run.
///
/// # Errors
/// When `/proc` cannot be read.
pub(crate) fn children() -> Result<Vec<String>, Failure> {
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
