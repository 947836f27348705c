//! What the commands do with the jobs.

use std::time::SystemTime;

use raftline::BoxError;
use redb::{ReadableTable, Table};
use serde::{Deserialize, Serialize};

/// What is replicated.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Command {
    Enqueue { text: String },
    Take { seconds: u64 },
    Finish { id: u64, lease: u64 },
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) id: u64,
    pub(crate) text: String,
    /// Nobody else can take it before this time, in seconds since 1970.
    until: u64,
    /// How often it was taken. Only the last one who did can finish it.
    pub(crate) lease: u64,
}

/// Writes a job over the one with its id. Returns its size in bytes.
pub(crate) fn put(jobs: &mut Table<'_, u64, &[u8]>, job: &Job) -> Result<usize, BoxError> {
    let json = serde_json::to_vec(job)?;
    jobs.insert(job.id, json.as_slice())?;
    Ok(json.len())
}

/// An error says that the database failed. What a command cannot do is an answer.
pub(crate) fn run(
    jobs: &mut Table<'_, u64, &[u8]>,
    next: &mut Table<'_, (), u64>,
    command: &raftline::Command<'_>,
) -> Result<Result<Vec<u8>, String>, BoxError> {
    // The time that all nodes agree on. Their clocks differ.
    let now = command.context.time.duration_since(SystemTime::UNIX_EPOCH)?.as_secs();
    let job = match serde_json::from_slice(command.data) {
        Ok(Command::Enqueue { text }) => {
            let id = next.get(())?.map_or(1, |next| next.value());
            next.insert((), id + 1)?;
            Some(Job { id, text, until: 0, lease: 0 })
        }
        Ok(Command::Take { seconds }) => {
            let all = jobs.iter()?.map(|job| Ok(serde_json::from_slice::<Job>(job?.1.value())?));
            let mut free = all.filter(|job: &Result<_, BoxError>| {
                job.as_ref().map_or(true, |job: &Job| job.until <= now)
            });
            let until = now.saturating_add(seconds);
            free.next().transpose()?.map(|job| Job { until, lease: job.lease + 1, ..job })
        }
        Ok(Command::Finish { id, lease }) => {
            let job = jobs.get(id)?.map(|job| serde_json::from_slice::<Job>(job.value()));
            let Some(job) = job.transpose()?.filter(|job| job.lease == lease) else {
                return Ok(Err(format!("job {id} was finished, or taken again by somebody else")));
            };
            jobs.remove(id)?;
            return Ok(Ok(serde_json::to_vec(&job)?));
        }
        Err(e) => return Ok(Err(format!("no command: {e}"))),
    };
    if let Some(job) = &job {
        put(jobs, job)?;
    }
    Ok(Ok(serde_json::to_vec(&job)?))
}
