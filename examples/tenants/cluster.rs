//! A crash test with three processes. Clients write to every tenant while each node is killed in
//! turn. Then some tenants are deleted, and all nodes are killed at once. Afterwards every node must
//! count each write exactly once, and know no deleted tenant.

use std::time::{Duration, Instant};

use clap::Args;
use futures::future::try_join_all;
use serde_json::{Value, json};
use tokio::sync::Notify;

use crate::common::Failure;
use crate::common::caller::Caller;
use crate::common::deadline::Deadline;
use crate::common::process::{Place, places, start_all};

const NODES: usize = 3;
const CLIENTS: usize = 32;
/// Each tenant is written once at its creation, and once for each killed node.
const ROUNDS: usize = NODES + 1;
/// One tenant in this many is deleted.
const DELETED: usize = 10;
/// How long a node may take to run the right replicas, all asleep.
const TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(50);

#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// How many tenants, each with a group of its own.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u16).range(1..=20_000))]
    tenants: u16,
}

/// Runs the crash test. After a failure, the data and the logs of the nodes are kept.
///
/// # Errors
/// When an answer is wrong, or a node does not reach the expected state.
pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    let dir = tempfile::tempdir()?;
    let done = test(&places(NODES as u64, dir.path())?, flags.tenants.into()).await;
    done.map_err(|e| format!("{e}\ndata and logs are kept in {}", dir.keep().display()).into())
}

async fn test(places: &[Place], tenants: usize) -> Result<(), Failure> {
    let started = Instant::now();
    let report = |what: String| println!("{:6.1} s  {what}", started.elapsed().as_secs_f64());
    let mut nodes = start_all(places).await?;
    write(places, tenants, 1, &Notify::new()).await?;
    report(format!("created {tenants} tenants"));

    for round in 2..=ROUNDS {
        let (node, halfway) = (nodes.remove(0), Notify::new());
        let kill = async {
            halfway.notified().await;
            node.kill()
        };
        let ((), place) = tokio::try_join!(write(places, tenants, round, &halfway), kill)?;
        report(format!("wrote to every tenant, and killed node {} halfway", place.id));
        nodes.extend(start_all(&[place]).await?);
    }

    // The retry of a deletion may find the tenant gone.
    let delete =
        async |caller: &mut Caller, n| caller.retry("DELETE", &path(n), "").await.map(drop);
    for_each(places, (0..tenants).step_by(DELETED), delete).await?;
    nodes.into_iter().try_for_each(|node| node.kill().map(drop))?;
    report(format!("deleted {} tenants, and killed all nodes", tenants.div_ceil(DELETED)));

    let _nodes = start_all(places).await?;
    let kept: Vec<String> = (0..tenants).filter(|n| n % DELETED != 0).map(name).collect();
    for place in places.chunks(1) {
        read_back(place, tenants, &kept).await?;
        report(format!("read everything back through node {}", place[0].id));
    }
    try_join_all(places.chunks(1).map(|place| wait_for_sleep(place, kept.len()))).await?;
    report(format!("done: {} tenants have each write once, and their groups sleep", kept.len()));
    Ok(())
}

fn name(tenant: usize) -> String {
    format!("tenant-{tenant:05}")
}

fn path(tenant: usize) -> String {
    format!("/tenants/{}", name(tenant))
}

/// What each write adds. It differs between tenants, so a write to the wrong group is noticed.
fn amount(tenant: usize) -> usize {
    tenant + 1
}

/// Calls `call` once for each of these tenants, with [`CLIENTS`] clients at a time.
async fn for_each(
    places: &[Place],
    tenants: impl Iterator<Item = usize> + Clone,
    call: impl AsyncFn(&mut Caller, usize) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let client = async |number| {
        let mut caller = Caller::new(places, number, &[200, 404]);
        for tenant in tenants.clone().skip(number).step_by(CLIENTS) {
            call(&mut caller, tenant).await?;
        }
        Ok(())
    };
    try_join_all((0..CLIENTS).map(&client)).await.map(drop)
}

/// Writes to every tenant. Each write has a key, so its retries must not count.
async fn write(
    places: &[Place],
    tenants: usize,
    round: usize,
    halfway: &Notify,
) -> Result<(), Failure> {
    let add = async |caller: &mut Caller, n| {
        if n == tenants / 2 {
            halfway.notify_one();
        }
        caller.key = Some(format!("round {round}"));
        let path = format!("{}/calls?add={}", path(n), amount(n));
        expect(caller, "POST", &path, Some(json!(round * amount(n)))).await
    };
    for_each(places, 0..tenants, add).await
}

async fn read_back(place: &[Place], tenants: usize, kept: &[String]) -> Result<(), Failure> {
    let read = async |caller: &mut Caller, n| {
        let usage = (n % DELETED != 0).then(|| json!({ "calls": ROUNDS * amount(n) }));
        expect(caller, "GET", &path(n), usage).await
    };
    for_each(place, 0..tenants, read).await?;
    expect(&mut Caller::new(place, 0, &[200]), "GET", "/tenants", Some(json!(kept))).await
}

/// Fails unless the response is `wanted`. None stands for status 404.
async fn expect(
    caller: &mut Caller,
    method: &str,
    path: &str,
    wanted: Option<Value>,
) -> Result<(), Failure> {
    let response = caller.retry(method, path, "").await?;
    let found = (response.status == 200).then(|| serde_json::from_slice(&response.body));
    if found.transpose()? == wanted {
        return Ok(());
    }
    let wanted = wanted.map_or("HTTP 404".to_owned(), |value| value.to_string());
    Err(format!("{method} {path}: expected {wanted}, got {}", response.text()).into())
}

/// Waits until a node runs exactly this many replicas, and all of them sleep.
async fn wait_for_sleep(place: &[Place], replicas: usize) -> Result<(), Failure> {
    let (deadline, mut caller) = (Deadline::new(TIMEOUT), Caller::new(place, 0, &[200]));
    loop {
        let stats: Value = serde_json::from_slice(&caller.retry("GET", "/stats", "").await?.body)?;
        if stats["replicas"] == replicas && stats["awake"] == 0 {
            return Ok(());
        }
        if deadline.is_over() {
            let id = place[0].id;
            return Err(
                format!("node {id} should have {replicas} sleeping replicas: {stats}").into()
            );
        }
        tokio::time::sleep(PAUSE).await;
    }
}
