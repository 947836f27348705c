//! A running cluster changes from plain TCP to a secret, rotates it under load, and changes to a CA.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::process::Output;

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
use crate::cluster::{Cluster, Place, TIMEOUT};
use crate::places::{self, Program};
use crate::rolling::PAUSE;

const ROTATIONS: usize = 2;
const WRITERS_PER_NODE: usize = 4;
/// Minimum number of writes after a node has removed a secret.
const WRITES: u64 = 200;
const KEY: &str = "/kv/k0";

/// Runs the scenario and returns a summary.
///
/// # Errors
/// If a write fails during a rotation, a restarted node does not serve, or a log shows a secret.
pub(crate) async fn run(program: &Program, dir: &Path) -> Result<String, Failure> {
    let mut cluster = places::with_settings(3, program, dir, "{}")?;
    cluster.bootstrap().await?;
    let mut secret = Secret::generate()?.expose();
    for node in &cluster.nodes {
        std::fs::write(secret_file(&node.place), &secret)?;
    }
    for allow_plain in [true, false] {
        let tls = |file: PathBuf| json!({ "secret_file": file, "allow_plain": allow_plain });
        restart_all(&mut cluster, dir, tls).await?;
    }

    let writes = rotate_under_load(&cluster, &mut secret).await?;

    let ca = certificates(&dir.join("ca"), "127.0.0.1");
    for has_secret in [true, false] {
        let tls = |file: PathBuf| {
            let file = has_secret.then_some(file);
            json!({ "secret_file": file, "cert": ca.cert, "key": ca.key, "ca": ca.ca })
        };
        restart_all(&mut cluster, dir, tls).await?;
    }
    for node in &cluster.nodes {
        wait_for(&node.place, &secret, is_refused).await?;
        let log = node.log();
        if Secret::occurs_in(&std::fs::read_to_string(log)?) {
            return Err(format!("{} shows a secret", log.display()).into());
        }
    }
    Ok(format!("plain, secret, CA; none of {writes} writes failed in {ROTATIONS} rotations"))
}

fn secret_file(node: &Place) -> PathBuf {
    node.data.with_extension("secret")
}

/// Restarts one node after the other. Each mix of settings must serve on all nodes.
async fn restart_all(
    cluster: &mut Cluster,
    dir: &Path,
    tls: impl Fn(PathBuf) -> Value,
) -> Result<(), Failure> {
    for id in cluster.ids() {
        cluster.stop(id).await?;
        let tls = tls(secret_file(&cluster.node(id)?.place));
        std::fs::write(dir.join("settings.json"), json!({ "tls": tls }).to_string())?;
        cluster.start(id)?;
        cluster.wait_for_catch_up(id).await?;
        for (_, http) in cluster.http_addrs() {
            put(&mut Client::new(&http), KEY, b"restarted").await?;
        }
    }
    Ok(())
}

/// Returns the number of writes. They have the default timeout and no idempotency key, and are not
/// retried.
async fn rotate_under_load(cluster: &Cluster, secret: &mut String) -> Result<u64, Failure> {
    let writes = Cell::new(0);
    let is_over = Cell::new(false);
    let addrs = cluster.nodes.iter().flat_map(|node| [&node.place.http; WRITERS_PER_NODE]);
    let load = try_join_all(addrs.map(|http| keep_writing(Client::new(http), &writes, &is_over)));
    let rotations = async {
        for _ in 0..ROTATIONS {
            let new = Secret::generate()?.expose();
            for node in &cluster.nodes {
                std::fs::write(secret_file(&node.place), format!("{secret}\n{new}\n"))?;
                wait_for(&node.place, &new, |output| output.status.success()).await?;
            }
            for node in &cluster.nodes {
                std::fs::write(secret_file(&node.place), &new)?;
                wait_for(&node.place, secret, is_refused).await?;
                let wanted = writes.get() + WRITES;
                while writes.get() < wanted {
                    sleep(PAUSE).await;
                }
            }
            *secret = new;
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

fn is_refused(output: &Output) -> bool {
    String::from_utf8_lossy(&output.stderr).contains("share no secret")
}

/// Runs raftctl with this secret against a node, until its output is as expected.
async fn wait_for(
    node: &Place,
    secret: &str,
    expected: fn(&Output) -> bool,
) -> Result<(), Failure> {
    let deadline = Deadline::new(TIMEOUT);
    let mut members = raftctl(support::raftctl!(), &node.listen, "members");
    members.env("RAFTCTL_SECRET", secret);
    loop {
        let output = members.output().await?;
        if expected(&output) {
            return Ok(());
        }
        deadline.check(format_args!("node {} ignores its new secrets: {output:?}", node.id))?;
        sleep(5 * PAUSE).await;
    }
}
