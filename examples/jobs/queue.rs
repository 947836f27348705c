//! The commands of the queue, and their effects.

use std::time::SystemTime;

use raftline::redb::{ReadTransaction, ReadableTable, Table, TableDefinition, Transaction};
use raftline::{Context, Error, Result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Jobs as JSON, by their ids.
pub const JOBS: TableDefinition<u64, &[u8]> = TableDefinition::new("jobs");
/// [`Counters::next`], unless it is 1.
pub const NEXT: TableDefinition<(), u64> = TableDefinition::new("next");
/// [`Counters::unique`] as JSON, unless it is None.
pub const UNIQUE: TableDefinition<(), &[u8]> = TableDefinition::new("unique");

/// From this log index on, ids and leases are at least the index. A cluster that is bootstrapped
/// from a backup starts above it.
pub const RAISED_INDEX: u64 = 1 << 40;

/// From this term on, ids and leases are derived from the term, which then counts seconds since
/// 1970. A recovery raises only the term.
const RAISED_TERM: u64 = 1 << 20;

/// A replicated command. An unknown field is an error, because a newer program would act on it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum Command {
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
pub struct Counters {
    /// The id of the next job.
    pub next: u64,
    /// None before [`Command::Upgrade`]: each job counts its own leases, and a restore sets `next`
    /// back.
    pub unique: Option<Unique>,
}

/// The state that keeps ids and leases unique across restores.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Unique {
    /// The last lease of any job.
    lease: u64,
    /// The agreed time of the upgrade, in microseconds since 1970. It distinguishes clusters, and
    /// is above the numbers that earlier clusters have handed out.
    origin: u64,
}

impl Counters {
    pub fn load(tx: &Transaction) -> Result<Self> {
        Self::read(&*tx.open_table(NEXT)?, &*tx.open_table(UNIQUE)?)
    }

    pub fn of_view(tx: &ReadTransaction) -> Result<Self> {
        Self::read(&tx.open_table(NEXT)?, &tx.open_table(UNIQUE)?)
    }

    fn read(
        next: &impl ReadableTable<(), u64>,
        unique: &impl ReadableTable<(), &'static [u8]>,
    ) -> Result<Self> {
        let unique = unique.get(())?.map_or(Ok(None), |json| parse(json.value()))?;
        Ok(Self { next: next.get(())?.map_or(1, |next| next.value()), unique })
    }

    pub fn save(self, tx: &Transaction) -> Result<()> {
        let (mut next, mut unique) = (tx.open_table(NEXT)?, tx.open_table(UNIQUE)?);
        match self.next {
            1 => next.remove(())?,
            id => next.insert((), id)?,
        };
        match &self.unique {
            None => unique.remove(())?,
            Some(some) => unique.insert((), to_json(some)?.as_slice())?,
        };
        Ok(())
    }

    /// The counters after a state with these has been replaced by a backup. They never go back,
    /// because workers may still hold numbers from before.
    pub fn replaced_by(self, snapshot: Self) -> Self {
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
pub struct Job {
    pub id: u64,
    pub text: String,
    /// When its lease expires, in seconds since 1970.
    until: u64,
    /// When it was taken. If the agreed time is reset to before that, the lease ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    taken: Option<u64>,
    /// Grows each time it is taken, so it can serve as a fencing token. Only the last lease
    /// finishes the job.
    pub lease: u64,
}

/// Decodes a row. A failure is fatal, because it means that this database is damaged.
pub fn parse<T: DeserializeOwned>(json: &[u8]) -> Result<T> {
    serde_json::from_slice(json).map_err(Error::fatal)
}

fn to_json(row: &impl Serialize) -> Result<Vec<u8>> {
    serde_json::to_vec(row).map_err(Error::fatal)
}

/// Executes a command, and returns the job that it has added, taken or finished.
pub fn run(tx: &Transaction, command: Command, at: &Context) -> Result<Option<Job>> {
    let (mut jobs, mut counters) = (tx.open_table(JOBS)?, Counters::load(tx)?);
    // The time that all nodes agree on. Their clocks differ.
    let time = at.time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let now = time.as_secs();
    let job = match command {
        Command::Enqueue { text } => {
            Some(Job { id: counters.next_id(at), text, until: 0, taken: None, lease: 0 })
        }
        Command::Take { seconds } => {
            let is_free = |job: &Job| job.until <= now || job.taken > Some(now);
            let mut free = all(&jobs)?.filter(|job| job.as_ref().map_or(true, is_free));
            let (until, taken) = (now.saturating_add(seconds), counters.unique.map(|_| now));
            let job = free.next().transpose()?;
            job.map(|job| Job { until, taken, lease: counters.next_lease(at, &job), ..job })
        }
        Command::Finish { id, lease } => {
            let job = jobs.remove(id)?.map(|job| parse::<Job>(job.value())).transpose()?;
            // A refusal undoes the removal.
            let gone = || format!("job {id} was finished, or taken again by somebody else");
            return Ok(Some(job.filter(|job| job.lease == lease).ok_or_else(gone)?));
        }
        Command::Upgrade if counters.unique.is_none() => {
            // Jobs are taken in the order of their ids.
            let mut taken =
                all(&jobs)?.take_while(|job| job.as_ref().map_or(true, |job| job.lease > 0));
            let lease = taken.try_fold(0, |last, job| job.map(|job| job.lease.max(last)))?;
            counters.unique = Some(Unique { lease, origin: time.as_micros() as u64 });
            None
        }
        Command::Upgrade => None,
    };
    if let Some(job) = &job {
        jobs.insert(job.id, to_json(job)?.as_slice())?;
    }
    counters.save(tx)?;
    Ok(job)
}

fn all(jobs: &Table<'_, u64, &'static [u8]>) -> Result<impl Iterator<Item = Result<Job>>> {
    Ok(jobs.iter()?.map(|job| parse(job?.1.value())))
}
