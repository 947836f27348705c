//! The commands of the queue, and their effects.

use std::time::SystemTime;

use raftline::{BoxError, Context};
use redb::{ReadableTable, Table};
use serde::{Deserialize, Serialize};

/// From this log index on, ids and leases are at least the index. A cluster that is bootstrapped
/// from a backup starts above it.
pub(crate) const RAISED_INDEX: u64 = 1 << 40;

/// From this term on, ids and leases are derived from the term, which then counts seconds since
/// 1970. A recovery raises only the term.
const RAISED_TERM: u64 = 1 << 20;

/// A replicated command. An unknown field is an error, because a newer program would act on it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) enum Command {
    Enqueue {
        text: String,
    },
    Take {
        seconds: u64,
    },
    Finish {
        id: u64,
        lease: u64,
    },
    /// Creates [`Counters::unique`]. It is proposed once every member knows it, so that older
    /// programs and their logs give the same results as this one.
    Upgrade,
}

/// The counters of job ids and leases.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Counters {
    /// The id of the next job.
    pub(crate) next: u64,
    /// None before [`Command::Upgrade`]: each job counts its own leases, and a restore sets `next`
    /// back.
    pub(crate) unique: Option<Unique>,
}

/// The state that keeps ids and leases unique across restores.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Unique {
    /// The last lease of any job.
    lease: u64,
    /// The agreed time of the upgrade, in microseconds since 1970. It distinguishes clusters, and
    /// is above the numbers that earlier clusters have handed out.
    origin: u64,
}

impl Counters {
    /// The counters after a state with these has been replaced by a backup. They never go back,
    /// because workers may still hold numbers from before.
    pub(crate) fn replaced_by(self, snapshot: Self) -> Self {
        let Some(Unique { lease, origin }) = self.unique else { return snapshot };
        // Another cluster may have handed out any number since its backup was taken.
        let is_own = snapshot.unique.is_some_and(|theirs| theirs.origin == origin);
        let floor = if is_own { 0 } else { origin };
        let lease = lease.max(snapshot.unique.map_or(0, |theirs| theirs.lease)).max(floor);
        Self {
            next: self.next.max(snapshot.next).max(floor),
            unique: Some(Unique { lease, origin }),
        }
    }

    /// The lowest id or lease that a command may hand out. Small numbers are easier to read, so
    /// only a cluster that has taken over the state of another one uses its index and term.
    fn floor(&self, at: &Context) -> u64 {
        let index = if at.index >= RAISED_INDEX { at.index } else { 0 };
        let micros = if at.term >= RAISED_TERM { at.term.saturating_mul(1_000_000) } else { 0 };
        if self.unique.is_some() { index.max(micros) } else { 0 }
    }

    fn next_id(&mut self, at: &Context) -> u64 {
        let id = self.next.max(self.floor(at));
        self.next = id + 1;
        id
    }

    fn next_lease(&mut self, at: &Context, job: &Job) -> u64 {
        let lease = self.floor(at).max(job.lease + 1);
        let Some(unique) = &mut self.unique else { return lease };
        unique.lease = lease.max(unique.lease + 1);
        unique.lease
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) id: u64,
    pub(crate) text: String,
    /// When its lease expires, in seconds since 1970.
    until: u64,
    /// When it was taken. If the agreed time is reset to before that, the lease ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    taken: Option<u64>,
    /// Grows each time it is taken, so it can serve as a fencing token. Only the last lease
    /// finishes the job.
    pub(crate) lease: u64,
}

/// Inserts or replaces a job. Returns its size in bytes.
pub(crate) fn put(jobs: &mut Table<'_, u64, &[u8]>, job: &Job) -> Result<usize, BoxError> {
    let json = serde_json::to_vec(job)?;
    jobs.insert(job.id, json.as_slice())?;
    Ok(json.len())
}

/// Decodes a command. If that fails in `apply`, the node must stop: a refusal would leave it with
/// another state than the newer programs that know the command.
pub(crate) fn decode(command: &[u8]) -> Result<Command, BoxError> {
    serde_json::from_slice(command).map_err(|e| {
        format!(
            "cannot decode the command ({e}): if a newer program proposed it, upgrade this node"
        )
        .into()
    })
}

/// Executes a command. The outer error stops the node; the inner one rejects the command.
pub(crate) fn run(
    jobs: &mut Table<'_, u64, &'static [u8]>,
    counters: &mut Counters,
    command: &raftline::Command<'_>,
) -> Result<Result<Vec<u8>, String>, BoxError> {
    // The time that all nodes agree on. Their clocks differ.
    let time = command.context.time.duration_since(SystemTime::UNIX_EPOCH)?;
    let (now, at) = (time.as_secs(), &command.context);
    let job = match decode(command.data)? {
        Command::Enqueue { text } => {
            Some(Job { id: counters.next_id(at), text, until: 0, taken: None, lease: 0 })
        }
        Command::Take { seconds } => {
            let is_free = |job: &Job| job.until <= now || job.taken > Some(now);
            let mut free = all(jobs)?.filter(|job| job.as_ref().map_or(true, is_free));
            let (until, taken) = (now.saturating_add(seconds), counters.unique.map(|_| now));
            let job = free.next().transpose()?;
            job.map(|job| Job { until, taken, lease: counters.next_lease(at, &job), ..job })
        }
        Command::Finish { id, lease } => {
            let job = jobs.get(id)?.map(|job| serde_json::from_slice::<Job>(job.value()));
            let Some(job) = job.transpose()?.filter(|job| job.lease == lease) else {
                return Ok(Err(format!("job {id} was finished, or taken again by somebody else")));
            };
            jobs.remove(id)?;
            return Ok(Ok(serde_json::to_vec(&job)?));
        }
        Command::Upgrade if counters.unique.is_none() => {
            // Jobs are taken in the order of their ids.
            let mut taken =
                all(jobs)?.take_while(|job| job.as_ref().map_or(true, |job| job.lease > 0));
            let lease = taken.try_fold(0, |last, job| job.map(|job| job.lease.max(last)))?;
            counters.unique = Some(Unique { lease, origin: time.as_micros().try_into()? });
            None
        }
        Command::Upgrade => None,
    };
    if let Some(job) = &job {
        put(jobs, job)?;
    }
    Ok(Ok(serde_json::to_vec(&job)?))
}

fn all(
    jobs: &Table<'_, u64, &'static [u8]>,
) -> Result<impl Iterator<Item = Result<Job, BoxError>>, BoxError> {
    Ok(jobs.iter()?.map(|job| Ok(serde_json::from_slice(job?.1.value())?)))
}
