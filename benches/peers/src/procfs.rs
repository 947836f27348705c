//! Processor time, writes and memory of processes, from /proc.

use std::fs;

/// Clock ticks per second in /proc (`USER_HZ`), the same on all common Linux systems.
const TICKS: f64 = 100.0;

/// User and kernel CPU time so far, in seconds. 0 if the process is gone.
pub fn cpu_seconds(pid: u32) -> f64 {
    seconds_at(pid, 11)
}

/// The same for the children that the process has waited for.
pub fn children_cpu_seconds(pid: u32) -> f64 {
    seconds_at(pid, 13)
}

/// The sum of two adjacent times in `stat`, counted from the field after the name.
fn seconds_at(pid: u32, first: usize) -> f64 {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    // The second field is a name in parentheses, which may hold anything.
    let rest = stat.rsplit_once(") ").map_or("", |(_, rest)| rest);
    let fields: Vec<&str> = rest.split(' ').collect();
    let ticks = |at: usize| fields.get(at).and_then(|f| f.parse::<f64>().ok()).unwrap_or_default();
    (ticks(first) + ticks(first + 1)) / TICKS
}

/// The bytes passed to write calls so far.
pub fn written_bytes(pid: u32) -> f64 {
    io_counter(pid, "wchar")
}

/// A counter of `io`. It includes the children that the process has waited for.
pub fn io_counter(pid: u32, name: &str) -> f64 {
    let io = fs::read_to_string(format!("/proc/{pid}/io")).unwrap_or_default();
    io.lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")?.parse::<f64>().ok())
        .unwrap_or_default()
}

/// Peak resident memory in MiB since the last `forget_peak`.
pub fn peak_mib(pid: u32) -> f64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let line = status.lines().find(|line| line.starts_with("VmHWM:")).unwrap_or_default();
    let kib = line.split_whitespace().nth(1).and_then(|n| n.parse::<f64>().ok());
    kib.unwrap_or_default() / 1024.0
}

/// Resets the peak to the current resident size, if the kernel permits it.
pub fn forget_peak(pid: u32) {
    let _ = fs::write(format!("/proc/{pid}/clear_refs"), "5");
}
