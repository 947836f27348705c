//! A crash test with three processes. Clients enqueue and process jobs through all nodes, while
//! each node is killed in turn, and finally all at once. Every acknowledged job must be done.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use clap::Args;
use tokio::task::JoinSet;

use crate::common::Failure;
use crate::common::caller::Caller;
use crate::common::process::{Place, Process, places, start_all};
use crate::queue::Job;

const NODES: usize = 3;
const WORKERS: usize = 16;
/// The lease of a job, in seconds. A job that a killed node handed out is available again after it.
const LEASE: u64 = 2;
/// The delay between retries.
const PAUSE: Duration = Duration::from_millis(20);
/// The statuses that end a request: it has succeeded, or the Store has rejected it.
const FINAL: &[u16] = &[200, 422];

#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// How many jobs.
    #[arg(long, default_value_t = 3000)]
    jobs: usize,
}

/// The progress of the jobs.
#[derive(Debug, Default)]
struct Book {
    /// The number of acknowledged jobs.
    enqueued: usize,
    done: BTreeSet<String>,
}

type Shared = Arc<Mutex<Book>>;

fn read<T>(book: &Shared, access: impl FnOnce(&mut Book) -> T) -> T {
    access(&mut book.lock().unwrap_or_else(PoisonError::into_inner))
}

/// Runs the crash test.
///
/// # Errors
/// When a job is lost, or a node does not reach the expected state.
pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    let dir = tempfile::tempdir()?;
    let places = places(NODES as u64, dir.path())?;
    let mut nodes = start_all(&places).await?;
    let book = Shared::default();
    let mut tasks = JoinSet::new();
    for n in 0..WORKERS {
        tasks.spawn(enqueue(places.clone(), n, flags.jobs, book.clone()));
        tasks.spawn(process(places.clone(), n, flags.jobs, book.clone()));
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
        let mut caller = Caller::new(&places, node.place.id as usize - 1, FINAL);
        let left = caller.retry("GET", "/jobs", "").await?;
        if left.body != b"[]" {
            return Err(format!("node {} has jobs again: {}", node.place.id, left.text()).into());
        }
    }
    let (enqueued, done) = read(&book, |book| (book.enqueued, book.done.len()));
    println!(
        "done: {enqueued} jobs were enqueued, {done} of them are done, on each of {NODES} nodes"
    );
    if enqueued == done { Ok(()) } else { Err("jobs are missing".into()) }
}

/// Waits until this many jobs are done.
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

/// Enqueues every job whose number is `n` modulo [`WORKERS`]. An unknown outcome is retried, so a
/// job may run twice, but is never lost.
async fn enqueue(places: Vec<Place>, n: usize, jobs: usize, book: Shared) -> Result<(), Failure> {
    let mut caller = Caller::new(&places, n, FINAL);
    for job in (n..jobs).step_by(WORKERS) {
        caller.retry("POST", "/jobs", &format!("job {job}")).await?;
        read(&book, |book| book.enqueued += 1);
    }
    Ok(())
}

/// Processes jobs until all have been enqueued and the queue is empty.
async fn process(places: Vec<Place>, n: usize, jobs: usize, book: Shared) -> Result<(), Failure> {
    let mut caller = Caller::new(&places, n + 1, FINAL);
    loop {
        let taken = caller.retry("POST", &format!("/jobs/take?seconds={LEASE}"), "").await?;
        if let Some(Job { id, lease, text, .. }) = serde_json::from_slice(&taken.body)? {
            let done = format!("/jobs/finish?id={id}&lease={lease}");
            // Rejected if the lease has expired, or if this is a retry. The work is done in either
            // case.
            caller.retry("POST", &done, "").await?;
            read(&book, |book| book.done.insert(text));
        } else if read(&book, |book| book.enqueued) == jobs
            && caller.retry("GET", "/jobs", "").await?.body == b"[]"
        {
            return Ok(());
        } else {
            tokio::time::sleep(PAUSE).await;
        }
    }
}
