//! The full-disk scenario: one node's data is on a small file system, which is filled up.
//!
//! The node may keep running within the space that its files already have. If it exits, it must
//! report why. It must not acknowledge anything that it could not write, the other nodes must stay
//! available, and it must catch up once space is freed.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value;
use support::client::Client;
use support::deadline::Deadline;
use tokio::time::sleep;

use crate::Failure;
use crate::clients::{perform, read};
use crate::cluster::{Cluster, TIMEOUT};
use crate::history::{History, Op, Outcome, save};
use crate::replicas;
use crate::verdict::verify;

/// Several times `Config::disk_reserve`, so that the empty disk does not count as low on space.
pub(crate) const SIZE_MIB: u64 = 32;
const ROUNDS: usize = 2;
/// Number of rounds of writes during which the disk stays full.
const ROUNDS_FULL: usize = 5;
/// Number of acknowledged writes per round.
const WRITES: usize = 300;
/// How the OS and SQLite report a full disk, in lower case.
const FULL: [&str; 2] = ["no space left", "database or disk is full"];
/// The health of a node whose database waits for free space.
const STORE_FULL: &str = "store-disk-full";

/// A small tmpfs, unmounted when dropped.
#[derive(Debug)]
pub(crate) struct Small(PathBuf);

impl Small {
    /// Mounts the file system on a new directory.
    ///
    /// # Errors
    /// If mounting fails, for example without root.
    pub(crate) fn mount(dir: &Path, mib: u64) -> Result<Self, Failure> {
        std::fs::create_dir_all(dir)?;
        mount(dir, &format!("size={mib}m"))?;
        Ok(Self(dir.to_owned()))
    }

    pub(crate) fn resize(&self, mib: u64) -> Result<(), Failure> {
        mount(&self.0, &format!("remount,size={mib}m"))
    }

    pub(crate) fn free_bytes(&self) -> Result<u64, Failure> {
        let stat = rustix::fs::statvfs(&self.0)?;
        Ok(stat.f_bavail * stat.f_frsize)
    }

    /// Lists the larger files, each with the KiB that it occupies.
    pub(crate) fn usage(&self) -> Result<String, Failure> {
        let args = ["-type", "f", "-size", "+64k", "-printf", "%P %k; "];
        Ok(String::from_utf8(Command::new("find").arg(&self.0).args(args).output()?.stdout)?)
    }

    fn ballast(&self) -> PathBuf {
        self.0.join("ballast")
    }

    /// Fills all free space with a ballast file.
    pub(crate) async fn fill(&self) -> Result<(), Failure> {
        let mut file = File::options().create(true).append(true).open(self.ballast())?;
        let fill = move || {
            for size in [64 << 10, 4 << 10] {
                while file.write_all(&vec![0; size]).is_ok() {}
            }
        };
        Ok(tokio::task::spawn_blocking(fill).await?)
    }

    pub(crate) fn free(&self) -> Result<(), Failure> {
        Ok(std::fs::remove_file(self.ballast())?)
    }
}

impl Drop for Small {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

fn mount(dir: &Path, options: &str) -> Result<(), Failure> {
    let mut mount = Command::new("mount");
    mount.args(["-t", "tmpfs", "-o", options, "tmpfs"]).arg(dir).stdin(Stdio::null());
    let output = mount.output().map_err(|e| format!("cannot run mount: {e}"))?;
    if output.status.success() {
        return Ok(());
    }
    Err(String::from_utf8_lossy(&output.stderr).trim().to_owned().into())
}

/// Fills and frees the disk of one node [`ROUNDS`] times. Returns a summary.
///
/// # Errors
/// If a guarantee is violated.
pub(crate) async fn run(
    cluster: &mut Cluster,
    victim: u64,
    disk: &Small,
    dir: &Path,
) -> Result<String, Failure> {
    cluster.bootstrap().await?;
    let history = History::new();
    let (mut written, mut tried) = (0, 0);
    for round in 0..ROUNDS {
        write(cluster, &history, &mut written, &mut tried).await?;
        disk.fill().await?;
        let mut ended = None;
        for _ in 0..ROUNDS_FULL {
            // The other nodes form a quorum, so writes must still succeed.
            write(cluster, &history, &mut written, &mut tried).await?;
            if cluster.alive().is_err() {
                ended = Some(cluster.wait_for_end(victim).await?);
                break;
            }
        }
        if let Some((success, log)) = &ended {
            if *success {
                return Err("the node with the full disk ended as if nothing had happened".into());
            }
            if !FULL.iter().any(|text| log.to_lowercase().contains(text)) {
                return Err(format!("node {victim} does not say that its disk is full").into());
            }
        } else if cluster.program.database.is_some() {
            let reports = |s: &Value| s["health"].as_str().is_some_and(|h| h.contains(STORE_FULL));
            cluster.wait_until(victim, "reporting its full disk", reports).await?;
        }
        disk.free()?;
        if round % 2 == 1 {
            write(cluster, &history, &mut written, &mut tried).await?;
        }
        if ended.is_some() {
            cluster.start(victim)?;
        }
        cluster.wait_for_leader(TIMEOUT).await?;
    }
    write(cluster, &history, &mut written, &mut tried).await?;
    let read = read_back(cluster, &history).await;
    let records = history.records();
    save(&records, &dir.join("history.jsonl"))?;
    read?;
    replicas::agree(cluster).await?;
    let verdict = verify(&records)?;
    Ok(format!("{ROUNDS} times full, {written} writes acknowledged, all there; {verdict}"))
}

/// Writes through the nodes in turn until [`WRITES`] writes are acknowledged. Each attempt has its
/// own client number and value.
async fn write(
    cluster: &Cluster,
    history: &History,
    written: &mut usize,
    tried: &mut usize,
) -> Result<(), Failure> {
    let nodes = cluster.http_addrs();
    let mut clients: Vec<_> = nodes.iter().map(|(_, addr)| Client::new(addr.as_str())).collect();
    let (mut done, mut deadline) = (0, Deadline::new(TIMEOUT));
    while done < WRITES {
        for (client, (node, _)) in clients.iter_mut().zip(&nodes) {
            if client.open().await.is_err() {
                continue;
            }
            *tried += 1;
            let op = Op::Put { value: format!("w{tried}.") };
            let key = format!("key-{}", *written / 40);
            let outcome = perform(history, client, *tried, *node, &key, op).await?;
            if matches!(outcome, Outcome::Written { .. }) {
                *written += 1;
                done += 1;
                deadline = Deadline::new(TIMEOUT);
            }
        }
        deadline.check("the nodes with space left do not take writes")?;
        sleep(Duration::from_millis(1)).await;
    }
    Ok(())
}

/// Reads every key through every node.
async fn read_back(cluster: &mut Cluster, history: &History) -> Result<(), Failure> {
    let mut keys: Vec<_> = history.records().into_iter().map(|r| r.key).collect();
    keys.sort();
    keys.dedup();
    let mut number = usize::MAX;
    for (node, addr) in cluster.http_addrs() {
        cluster.wait_until(node, "in touch with a leader", |s| s["leader_id"] != 0).await?;
        let mut client = Client::new(addr);
        for key in &keys {
            read(history, &mut client, &mut number, node, key).await?;
        }
    }
    Ok(())
}
