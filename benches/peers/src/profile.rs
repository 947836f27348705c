//! Breaks down the CPU time of all cores during a load, using Linux's `perf`.

use std::collections::BTreeMap;
use std::process::{Command, Stdio};
use std::time::Duration;

use peers::Result;
use tempfile::TempDir;

use crate::cluster::Killed;
use crate::load::Load;

/// Samples per second and core.
const RATE: &str = "2999";
/// `perf` takes time to start, so its recording is shortened by this much to end before the load.
const MARGIN: Duration = Duration::from_millis(800);

/// Categories of kernel samples. The first with a pattern anywhere in the stack wins.
const KERNEL: [(&str, &[&str]); 5] = [
    ("kernel: waking and switching threads", &["try_to_wake_up", "schedule"]),
    ("kernel: disk", &["fdatasync", "pwrite", "blk", "ext4"]),
    ("kernel: sockets", &["sendto", "recvfrom", "net_rx", "epoll"]),
    ("idle, or leaving that state", &["do_idle"]),
    ("kernel: other", &[""]),
];
/// Categories of user samples. The first with a pattern in the innermost function wins.
const USER: [(&str, &[&str]); 7] = [
    ("clients and map", &["peers::load", "peers::kv", "hashbrown", "Hasher"]),
    ("transport and codec", &["::transport", "::pb", "prost", "peers::wire", "postcard", "serde"]),
    (
        "consensus",
        &[
            "raftline::consensus::node",
            "raftline::storage::log",
            "raft::",
            "raft_proto",
            "omnipaxos::",
        ],
    ),
    ("event loop and calls", &["raftline::", "peers::variants"]),
    ("tokio", &["tokio", "mio::", "futures"]),
    ("allocating and copying", &["alloc", "free", "memmove", "memset", "bytes::"]),
    ("other user code", &[""]),
];

/// A running `perf record`.
pub struct Profile {
    perf: Killed,
    dir: TempDir,
}

impl Profile {
    /// Records the window of a load that begins now.
    pub fn begin(load: &Load) -> Result<Self> {
        if load.window < 2 * MARGIN {
            return Err("--profile needs --seconds 2 or more".into());
        }
        let dir = tempfile::tempdir()?;
        let until = load.warmup + load.window - MARGIN;
        let perf = Command::new("perf")
            .args(["record", "-q", "-a", "-g", "-e", "cpu-clock", "-F", RATE, "-o", "perf.data"])
            .args(["--delay", &load.warmup.as_millis().to_string()])
            .args(["--", "sleep", &until.as_secs_f64().to_string()])
            .current_dir(&dir)
            .stderr(Stdio::null())
            .spawn();
        let perf = perf.map_err(|e| format!("--profile needs the program perf: {e}"))?;
        Ok(Self { perf: Killed(perf), dir })
    }

    /// Waits for the recording. Returns one line per category, with its CPU microseconds per
    /// operation.
    pub fn end(mut self, ops_s: f64) -> Result<String> {
        if !self.perf.0.wait()?.success() {
            return Err("perf record has failed: it needs root to sample the kernel".into());
        }
        let mut script = Command::new("perf");
        let stacks = script
            .args(["script", "-i", "perf.data", "-F", "ip,sym"])
            .current_dir(&self.dir)
            .output()?;
        let parts = count(&String::from_utf8_lossy(&stacks.stdout));
        let samples: usize = parts.values().sum();
        if samples == 0 {
            return Err(format!("no samples: {}", String::from_utf8_lossy(&stacks.stderr)).into());
        }
        let cores = std::thread::available_parallelism()?.get() as f64;
        let each = cores * 1e6 / ops_s / samples as f64;
        let line =
            |(part, count): (&&str, &usize)| format!("{:>10.2} us  {part}\n", *count as f64 * each);
        Ok(parts.iter().map(line).collect())
    }
}

/// Counts the samples per category. Each stack is a paragraph, innermost function first.
fn count(stacks: &str) -> BTreeMap<&'static str, usize> {
    let mut counts = BTreeMap::new();
    for stack in stacks.split("\n\n").map(str::trim).filter(|stack| !stack.is_empty()) {
        let (parts, text) = match stack.starts_with("ffff") {
            true => (&KERNEL[..], stack),
            false => (&USER[..], stack.lines().next().unwrap_or_default()),
        };
        if let Some((part, _)) =
            parts.iter().find(|(_, words)| words.iter().any(|w| text.contains(w)))
        {
            *counts.entry(*part).or_default() += 1;
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernel_counts_by_its_stack_and_other_code_by_its_function() {
        let stacks = "\n\tffffffff81 tcp_ack\n\tffffffff82 __sys_sendto\n\n\
                      \n\tffffffff83 try_to_wake_up\n\tffffffff82 __sys_sendto\n\n\
                      \n\t  5612 malloc\n\t  5634 raftline::consensus::node::Node::poll\n\n";
        let parts: Vec<_> = count(stacks).into_keys().collect();
        assert_eq!(parts, [USER[5].0, KERNEL[2].0, KERNEL[0].0]);
    }
}
