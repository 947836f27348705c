//! The drill: three processes. Jobs are put in and worked off through all of them, while each is killed in
//! turn, and at last all at once. Every job that was taken in must be done.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use clap::Args;
use serde_json::Value;
use tokio::task::JoinSet;

use crate::Failure;
use crate::client::{Client, Response};
use crate::process::{Place, Process, places};
use crate::queue::Job;

const NODES: usize = 3;
const WORKERS: usize = 16;
/// Seconds for which a worker takes a job. One that a killed node has taken with it is free again then.
const LEASE: u64 = 2;
/// Between two attempts.
const PAUSE: Duration = Duration::from_millis(20);
const PATIENCE: Duration = Duration::from_secs(120);

#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// How many jobs.
    #[arg(long, default_value_t = 3000)]
    jobs: usize,
}

/// What has become of the jobs.
#[derive(Debug, Default)]
struct Book {
    /// Those that were acknowledged when they were put in.
    taken_in: usize,
    done: BTreeSet<String>,
}

type Shared = Arc<Mutex<Book>>;

fn read<T>(book: &Shared, look: impl FnOnce(&mut Book) -> T) -> T {
    look(&mut book.lock().unwrap_or_else(PoisonError::into_inner))
}

/// Runs the drill.
///
/// # Errors
/// When a job is lost, or a node is not where it should be.
pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    let dir = tempfile::tempdir()?;
    let places = places(NODES as u64, dir.path())?;
    let mut nodes = places.iter().map(Process::start).collect::<Result<Vec<_>, _>>()?;
    let voters = |s: &Value| {
        let members = s["members"].as_array();
        members.is_some_and(|all| all.iter().filter(|m| m["voter"] == true).count() == NODES)
    };
    for node in &mut nodes {
        node.wait_until("in a cluster of three voters", voters).await?;
    }
    let book = Shared::default();
    let mut tasks = JoinSet::new();
    for n in 0..WORKERS {
        tasks.spawn(put_in(places.clone(), n, flags.jobs, book.clone()));
        tasks.spawn(work_off(places.clone(), n, flags.jobs, book.clone()));
    }
    for n in 0..NODES {
        let mark = flags.jobs * (n + 1) / (NODES + 1);
        wait_for(&book, mark, &mut tasks).await?;
        let place = nodes.remove(0).kill()?;
        println!("killed node {} after {mark} finished jobs", place.id);
        let mut node = Process::start(&place)?;
        node.wait_until("in touch with a leader", |s| s["leader_id"] != 0).await?;
        nodes.push(node);
    }
    while let Some(ended) = tasks.join_next().await {
        ended??;
    }
    let places = nodes.into_iter().map(Process::kill).collect::<Result<Vec<_>, _>>()?;
    println!("killed all {NODES} nodes");
    let nodes = places.iter().map(Process::start).collect::<Result<Vec<_>, _>>()?;
    for node in &nodes {
        let mut caller = Caller::new(&places, node.place.id as usize - 1);
        let left = caller.insist("GET", "/jobs", "").await?;
        if left.body != b"[]" {
            return Err(format!("node {} has jobs again: {}", node.place.id, left.text()).into());
        }
    }
    let (taken_in, done) = read(&book, |book| (book.taken_in, book.done.len()));
    println!(
        "done: {taken_in} jobs were taken in, {done} of them are done, on each of {NODES} nodes"
    );
    if taken_in == done { Ok(()) } else { Err("jobs are missing".into()) }
}

/// Waits until so many jobs are done.
async fn wait_for(
    book: &Shared,
    jobs: usize,
    tasks: &mut JoinSet<Result<(), Failure>>,
) -> Result<(), Failure> {
    while read(book, |book| book.done.len()) < jobs && !tasks.is_empty() {
        if let Some(ended) = tasks.try_join_next() {
            ended??;
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

/// Puts in every job whose number leaves this rest. One whose outcome is unknown is put in again: it may then
/// be done twice, but never not at all.
async fn put_in(places: Vec<Place>, n: usize, jobs: usize, book: Shared) -> Result<(), Failure> {
    let mut caller = Caller::new(&places, n);
    for job in (n..jobs).step_by(WORKERS) {
        caller.insist("POST", "/jobs", &format!("job {job}")).await?;
        read(&book, |book| book.taken_in += 1);
    }
    Ok(())
}

/// Works until all jobs are put in, and none is left.
async fn work_off(places: Vec<Place>, n: usize, jobs: usize, book: Shared) -> Result<(), Failure> {
    let mut caller = Caller::new(&places, n + 1);
    loop {
        let taken = caller.insist("POST", &format!("/jobs/take?seconds={LEASE}"), "").await?;
        if let Some(Job { id, lease, text, .. }) = serde_json::from_slice(&taken.body)? {
            let done = format!("/jobs/finish?id={id}&lease={lease}");
            // Refused if it took too long, or if an answer was lost: it is done then, too.
            caller.insist("POST", &done, "").await?;
            read(&book, |book| book.done.insert(text));
        } else if read(&book, |book| book.taken_in) == jobs
            && caller.insist("GET", "/jobs", "").await?.body == b"[]"
        {
            return Ok(());
        } else {
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// A client that goes on to the next node when one fails it.
struct Caller {
    nodes: Vec<String>,
    at: usize,
    client: Client,
}

impl Caller {
    fn new(places: &[Place], at: usize) -> Self {
        let nodes: Vec<String> = places.iter().map(|place| place.http.clone()).collect();
        let client = Client::new(nodes[at % nodes.len()].as_str());
        Self { nodes, at, client }
    }

    /// Asks until a node answers, or the Store refuses it.
    async fn insist(&mut self, method: &str, path: &str, body: &str) -> Result<Response, Failure> {
        let started = Instant::now();
        loop {
            let problem = match self.client.request(method, path, body.as_bytes()).await {
                Ok(answer) if [200, 422].contains(&answer.status) => return Ok(answer),
                Ok(answer) => answer.text(),
                Err(e) => e.to_string(),
            };
            if started.elapsed() > PATIENCE {
                return Err(format!("{method} {path}: {problem}").into());
            }
            self.at += 1;
            self.client = Client::new(self.nodes[self.at % self.nodes.len()].as_str());
            tokio::time::sleep(PAUSE).await;
        }
    }
}
