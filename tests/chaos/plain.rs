//! The plain program: `hash_store` calls `find_leader_info`, and then `join` or `lead`. Its
//! processes start in any order and with random gaps. They must form one cluster, and none may exit.

use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use raftline::testing::rng::Rng;
use support::client::Client;
use support::deadline::Deadline;
use support::ports::free_addrs;
use support::process::Process;
use tokio::time::sleep;

use crate::Failure;

/// The longest gap between two starts of a run, in milliseconds. Each run draws one of these.
const GAPS: [u64; 4] = [0, 100, 1000, 3000];
/// The runs mostly wait, so this many share the machine.
const AT_ONCE: usize = 6;
const TIMEOUT: Duration = Duration::from_secs(60);

struct Node {
    id: usize,
    process: Process,
    client: Client,
}

/// Starts clusters of three and five nodes, `times` times each. Removes the directories of
/// successful runs.
pub(crate) async fn run(
    times: usize,
    program: &Path,
    dir: &Path,
    seed: u64,
) -> Result<String, Failure> {
    let mut rng = Rng::new(seed);
    let runs = (0..times).flat_map(|round| [(round, 3), (round, 5)]).map(|(round, nodes)| {
        let (dir, rng) = (dir.join(format!("{round}-{nodes}")), Rng::new(rng.next_u64()));
        async move {
            let done = run_one(nodes, program, &dir, rng).await;
            done.map_err(|e| format!("round {round} of {nodes} nodes: {e}; {}", dir.display()))?;
            Ok::<_, Failure>(std::fs::remove_dir_all(&dir)?)
        }
    });
    let done: Vec<()> = stream::iter(runs).buffer_unordered(AT_ONCE).try_collect().await?;
    Ok(format!("{} times one cluster, and no node has exited", done.len()))
}

async fn run_one(count: usize, program: &Path, dir: &Path, mut rng: Rng) -> Result<(), Failure> {
    std::fs::create_dir_all(dir)?;
    let (raft, http, gap) = (free_addrs(count)?, free_addrs(count)?, rng.pick(&GAPS));
    let (mut waiting, mut nodes): (Vec<usize>, _) = ((1..=count).collect(), Vec::new());
    while !waiting.is_empty() {
        let id = waiting.swap_remove(rng.below(waiting.len() as u64) as usize);
        let (own, http) = (&raft[id - 1], &http[id - 1]);
        let mut command = Command::new(program);
        command.current_dir(dir).stderr(File::create(dir.join(format!("{id}.log")))?);
        command.args([
            "--admin-routes",
            "--id",
            &id.to_string(),
            "--raft-laddr",
            own,
            "--web-server",
            http,
        ]);
        command.arg("--peer-addr").args(raft.iter().filter(|addr| *addr != own));
        nodes.push(Node { id, process: Process::start(&mut command)?, client: Client::new(http) });
        sleep(Duration::from_millis(rng.below(gap + 1))).await;
    }
    let deadline = Deadline::new(TIMEOUT);
    while !all_vote(&mut nodes).await? {
        deadline.check("not all nodes are voters")?;
        sleep(Duration::from_millis(100)).await;
    }
    for (at, node) in nodes.iter_mut().enumerate() {
        let (method, path) = if at == 0 { ("POST", "/put/key/value") } else { ("GET", "/get/key") };
        let answer = loop {
            match node.client.request(method, path, b"").await {
                Ok(answer) if answer.status == 200 => break answer.text(),
                last => deadline.check(format_args!("node {} fails: {last:?}", node.id))?,
            }
        };
        if !answer.contains("value") {
            return Err(format!("node {} lacks the write: {answer}", node.id).into());
        }
    }
    Ok(())
}

/// Whether every node knows all nodes as voters.
///
/// # Errors
/// If a node has exited, or there are two clusters.
async fn all_vote(nodes: &mut [Node]) -> Result<bool, Failure> {
    let (count, mut clusters, mut all_vote) = (nodes.len(), Vec::new(), true);
    for node in nodes {
        if let Some(status) = node.process.ended()? {
            return Err(format!("node {} has exited: {status}", node.id).into());
        }
        // Its web server may not listen yet.
        let status = node.client.status().await.unwrap_or_default();
        let members = status["members"].as_array().into_iter().flatten();
        all_vote &= members.filter(|member| member["voter"] == true).count() == count;
        clusters
            .extend(status["cluster_id"].as_str().filter(|id| !id.is_empty()).map(String::from));
    }
    clusters.dedup();
    match clusters.len() {
        0 | 1 => Ok(all_vote),
        _ => Err(format!("there is more than one cluster: {clusters:?}").into()),
    }
}
