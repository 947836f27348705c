//! A running cluster changes from plain TCP to a secret, rotates it under load, and changes to a CA.

use std::cell::Cell;
use std::path::Path;

use futures::future::try_join_all;
use raftline::Secret;
use serde_json::{Value, json};
use support::certificates::certificates;
use support::client::Client;
use support::deadline::Deadline;
use support::programs::raftctl;
use tokio::time::sleep;

use crate::Failure;
use crate::clients::put;
use crate::cluster::{Cluster, TIMEOUT};
use crate::places::{self, Program};
use crate::rolling::PAUSE;

const ROTATIONS: usize = 3;
const WRITERS_PER_NODE: usize = 4;
/// Minimum number of writes after each rotation.
const WRITES: u64 = 200;
const KEY: &str = "/kv/k0";

/// Runs the scenario and returns a summary.
///
/// # Errors
/// If a write fails during a rotation, a restarted node does not serve, or a log shows a secret.
pub(crate) async fn run(program: &Program, dir: &Path) -> Result<String, Failure> {
    let mut cluster = places::with_settings(3, program, dir, &settings(&Value::Null))?;
    cluster.bootstrap().await?;
    let file = dir.join("secret");
    std::fs::write(&file, Secret::generate()?.expose())?;
    restart_all(&mut cluster, dir, &json!({ "secret_file": file, "allow_plain": true })).await?;
    restart_all(&mut cluster, dir, &json!({ "secret_file": file })).await?;

    let writes = rotate_under_load(&cluster, &file).await?;

    let ca = certificates(&dir.join("ca"), "127.0.0.1");
    for secret in [Some(&file), None] {
        let tls = json!({ "secret_file": secret, "cert": ca.cert, "key": ca.key, "ca": ca.ca });
        restart_all(&mut cluster, dir, &tls).await?;
    }
    wait_for_access(&cluster, &Secret::read(&file)?.expose(), false).await?;
    for log in cluster.nodes.iter().map(|node| node.log()) {
        if Secret::occurs_in(&std::fs::read_to_string(log)?) {
            return Err(format!("{} shows a secret", log.display()).into());
        }
    }
    Ok(format!("plain, secret, CA; none of {writes} writes failed in {ROTATIONS} rotations"))
}

/// The timeouts are long, so that a busy machine fails no write.
fn settings(tls: &Value) -> String {
    json!({ "election_tick": 50, "request_timeout": "20s", "tls": tls }).to_string()
}

/// Restarts one node after the other. Each mix of settings must serve on all nodes.
async fn restart_all(cluster: &mut Cluster, dir: &Path, tls: &Value) -> Result<(), Failure> {
    std::fs::write(dir.join("settings.json"), settings(tls))?;
    for id in cluster.ids() {
        cluster.stop(id).await?;
        cluster.start(id)?;
        cluster.wait_for_catch_up(id).await?;
        for (_, http) in cluster.http_addrs() {
            put(&mut Client::new(&http), KEY, b"restarted").await?;
        }
    }
    Ok(())
}

/// Returns the number of writes. They have no idempotency key, and are not retried.
async fn rotate_under_load(cluster: &Cluster, file: &Path) -> Result<u64, Failure> {
    let writes = Cell::new(0);
    let is_over = Cell::new(false);
    let addrs = cluster.nodes.iter().flat_map(|node| [&node.place.http; WRITERS_PER_NODE]);
    let load = try_join_all(addrs.map(|http| keep_writing(Client::new(http), &writes, &is_over)));
    let rotations = async {
        for _ in 0..ROTATIONS {
            let old = Secret::read(file)?.expose();
            let new = Secret::generate()?.expose();
            std::fs::write(file, format!("{old}\n{new}\n"))?;
            wait_for_access(cluster, &new, true).await?;
            std::fs::write(file, new)?;
            wait_for_access(cluster, &old, false).await?;
            let wanted = writes.get() + WRITES;
            while writes.get() < wanted {
                sleep(PAUSE).await;
            }
        }
        is_over.set(true);
        Ok::<_, Failure>(())
    };
    tokio::try_join!(load, rotations)?;
    Ok(writes.get())
}

async fn keep_writing(
    mut client: Client,
    writes: &Cell<u64>,
    is_over: &Cell<bool>,
) -> Result<(), Failure> {
    while !is_over.get() {
        let answer = client.request("PUT", KEY, b"rotating").await.map_err(|e| e.to_string())?;
        if answer.status != 200 {
            return Err(format!("a write has failed: {}", answer.text()).into());
        }
        writes.update(|writes| writes + 1);
    }
    Ok(())
}

/// Waits until every node admits raftctl with this secret, or until none does.
async fn wait_for_access(cluster: &Cluster, secret: &str, wanted: bool) -> Result<(), Failure> {
    let deadline = Deadline::new(TIMEOUT);
    for node in &cluster.nodes {
        let mut members = raftctl(support::raftctl!(), &node.place.listen, "members");
        members.env("RAFTCTL_SECRET", secret);
        while members.output().await?.status.success() != wanted {
            deadline.check(format_args!("node {} ignores the new secrets", node.place.id))?;
            sleep(5 * PAUSE).await;
        }
    }
    Ok(())
}
