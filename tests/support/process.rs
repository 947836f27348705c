//! Starts, commands and ends child processes. None outlives its [`Process`].

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

#[cfg(unix)]
use rustix::process::{Pid, Signal, kill_process};

use crate::Failure;
use crate::deadline::Deadline;

/// A child process; killed when dropped.
#[derive(Debug)]
pub struct Process {
    child: Child,
    /// In a mutex only so that a `Process` is `Sync`.
    output: Option<Mutex<Receiver<std::io::Result<String>>>>,
}

impl Process {
    /// Starts a process.
    pub fn start(command: &mut Command) -> Result<Self, Failure> {
        let child = command.spawn();
        let child = child.map_err(|e| format!("cannot start {:?}: {e}", command.get_program()))?;
        Ok(Self { child, output: None })
    }

    /// Starts a process for [`Self::send`] and [`Self::receive`].
    pub fn piped(command: &mut Command) -> Result<Self, Failure> {
        let mut process = Self::start(command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        let stdout = BufReader::new(process.child.stdout.take().ok_or("no output")?);
        // A pipe cannot be read with a timeout. The thread ends with the process.
        let (lines, output) = sync_channel(0);
        std::thread::spawn(move || stdout.lines().try_for_each(|line| lines.send(line)));
        process.output = Some(output.into());
        Ok(process)
    }

    /// Writes a line to its standard input.
    pub fn send(&mut self, line: &str) -> Result<(), Failure> {
        let input = self.child.stdin.as_mut().ok_or("the process is not piped")?;
        Ok(input.write_all(format!("{line}\n").as_bytes())?)
    }

    /// Blocks until it prints a line. Fails after `limit`, or if it has exited.
    pub fn receive(&mut self, limit: Duration) -> Result<String, Failure> {
        let output = self.output.as_mut().and_then(|output| output.get_mut().ok());
        Ok(output.ok_or("the process is not piped")?.recv_timeout(limit)??)
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The exit status, if the process has exited.
    pub fn ended(&mut self) -> Result<Option<ExitStatus>, Failure> {
        Ok(self.child.try_wait()?)
    }

    /// Waits for the process to exit. None if it still runs after `limit`.
    pub async fn wait(&mut self, limit: Duration) -> Result<Option<ExitStatus>, Failure> {
        let deadline = Deadline::new(limit);
        while self.ended()?.is_none() && !deadline.is_over() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        self.ended()
    }

    /// Kills the process, so that it cannot clean up. Fails if it had already exited.
    pub fn kill(&mut self) -> Result<(), Failure> {
        let was_running = self.ended()?.is_none();
        self.child.kill()?;
        let status = self.child.wait()?;
        // It may have exited between the first two calls.
        #[cfg(unix)]
        let was_running = was_running
            && std::os::unix::process::ExitStatusExt::signal(&status)
                == Some(Signal::KILL.as_raw());
        if was_running { Ok(()) } else { Err(format!("it ended by itself: {status}").into()) }
    }

    /// Stops the process with SIGSTOP, or lets it continue. Fails on Windows.
    pub fn set_paused(&self, is_paused: bool) -> Result<(), Failure> {
        #[cfg(unix)]
        return self.signal(if is_paused { Signal::STOP } else { Signal::CONT });
        #[cfg(not(unix))]
        Err(format!("cannot set paused to {is_paused}: this OS has no signals").into())
    }

    /// Sends SIGTERM, and returns the exit status. Fails if it still runs after `limit`.
    #[cfg(unix)]
    pub async fn stop(&mut self, limit: Duration) -> Result<ExitStatus, Failure> {
        self.signal(Signal::TERM)?;
        let status = self.wait(limit).await?;
        Ok(status.ok_or_else(|| format!("asked to stop, it ran on for {limit:?}"))?)
    }

    #[cfg(unix)]
    fn signal(&self, signal: Signal) -> Result<(), Failure> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
