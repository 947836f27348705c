//! Checks that the replicas compare themselves, and never report a difference. The kv example is
//! deterministic, so any report is a false alarm or a defect of the library.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use support::client::Client;
use support::deadline::Deadline;
use tokio::time::sleep;

use crate::Failure;
use crate::cluster::{Cluster, TIMEOUT};

/// The flags that make a node compare states during every fault. The first releases reject them.
pub(crate) const FLAGS: [&str; 2] = ["--compare-every", "500ms"];
/// A comparison wakes its group, so frequent ones would leave no moment at which all groups sleep.
pub(crate) const FOR_GROUPS: [&str; 2] = ["--compare-every", "10s"];
/// The health codes of a difference, and its log line, which tests/it/raftctl/replicas.rs pins.
const ALARMS: [&str; 3] = ["replica-differs", "no-quorum-agrees", "the replicas differ"];
const PAUSE: Duration = Duration::from_millis(100);

/// Whether a health text or a log line reports a difference.
pub(crate) fn is_alarm(text: &str) -> bool {
    ALARMS.iter().any(|alarm| text.contains(alarm))
}

/// Checks the log of one node, which also covers differences that have been cleared since.
///
/// # Errors
/// If it reports a difference, or cannot be read.
pub(crate) fn check_log(log: &Path) -> Result<(), Failure> {
    match String::from_utf8_lossy(&std::fs::read(log)?).lines().find(|line| is_alarm(line)) {
        Some(line) => Err(format!("{} reports a difference: {line}", log.display()).into()),
        None => Ok(()),
    }
}

/// The end of every scenario: all members take part in one comparison, and agree.
/// A node that has just restarted may miss a comparison.
///
/// # Errors
/// If that takes too long, if replicas differ, or if a node has ever reported that they do.
pub(crate) async fn agree(cluster: &mut Cluster) -> Result<(), Failure> {
    let ids = cluster.ids();
    let first = *ids.first().ok_or("no node compares")?;
    let mut client = Client::new(&cluster.node(first)?.place.http);
    let deadline = Deadline::new(TIMEOUT);
    loop {
        cluster.alive()?;
        let last = compare(&mut client).await;
        if let Ok(found) = &last {
            let groups: Vec<Vec<u64>> = serde_json::from_value(found["groups"].clone())?;
            match &groups[..] {
                [_, _, ..] => return Err(format!("the replicas differ: {found}").into()),
                [all] if all.len() == ids.len() => break,
                _ => {}
            }
        }
        deadline.check(format_args!("nodes {ids:?} were not compared in time: {last:?}"))?;
        sleep(PAUSE).await;
    }
    for id in cluster.ids() {
        let status = cluster.wait_until(id, "answering", |_| true).await?;
        if status["health"].as_str().is_some_and(is_alarm) {
            return Err(format!("node {id} reports a difference: {}", status["health"]).into());
        }
        check_log(cluster.node(id)?.log())?;
    }
    Ok(())
}

async fn compare(client: &mut Client) -> Result<Value, Failure> {
    let response = client.request("POST", "/compare", b"").await?;
    if response.status != 200 {
        return Err(response.text().into());
    }
    Ok(serde_json::from_slice(&response.body)?)
}
