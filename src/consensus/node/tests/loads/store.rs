//! A Store that takes the time which its commands name.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};

use super::seconds;
use crate::config::Config;
use crate::consensus::node::effect::{Committed, Job};
use crate::consensus::node::envelope;
use crate::consensus::node::event::{Applied, Event, Work};
use crate::consensus::replica::job_queue::JobQueue;

#[derive(Clone, Copy, Debug)]
pub(super) struct Command {
    /// The number of its load, and of its call in that load.
    pub(super) load: usize,
    pub(super) call: usize,
    pub(super) cost: Duration,
}

impl Command {
    /// Encodes it, padded to at least this size.
    pub(super) fn encode(self, bytes: usize) -> Bytes {
        let fields = [self.load as u64, self.call as u64, self.cost.as_nanos() as u64];
        let mut data = vec![0; bytes.max(size_of_val(&fields))];
        let mut rest = &mut data[..];
        fields.into_iter().for_each(|field| rest.put_u64(field));
        data.into()
    }

    fn decode(mut data: &[u8]) -> Self {
        let [load, call, nanos] = [data.get_u64(), data.get_u64(), data.get_u64()];
        Self { load: load as usize, call: call as usize, cost: Duration::from_nanos(nanos) }
    }
}

#[derive(Default)]
pub(super) struct Store {
    /// The fixed time of a batch.
    pub(super) per_batch: f64,
    /// What it adds to the cost of each command.
    pub(super) per_command: f64,
    /// The times of its batches vary by up to this part, in either direction.
    pub(super) noise: f64,
    pub(super) jobs: JobQueue,
    pub(super) applied: Vec<Command>,
    batches: u32,
    running: Option<Batch>,
}

struct Batch {
    entries: Vec<Committed>,
    began: Duration,
    took: Duration,
}

impl Store {
    /// Begins the next batch, unless one is running.
    pub(super) fn begin(&mut self, now: Duration, config: &Config) {
        if self.running.is_some() {
            return;
        }
        // The other jobs that a load causes need no report.
        let Some(Job::Apply(entries)) = self.jobs.pop(config) else { return };

        let costs = commands(&entries).map(|command| command.cost.as_secs_f64() + self.per_command);
        let work = self.per_batch + costs.sum::<f64>();
        // The squares make the sequence irregular, without a generator of random numbers.
        self.batches += 1;
        let deviation = self.noise * f64::from(self.batches).powi(2).sin();
        self.running = Some(Batch { entries, began: now, took: seconds(work * (1. + deviation)) });
    }

    /// Ends the running batch if its time has passed: answers its callers, and returns its report.
    pub(super) fn finish(&mut self, now: Duration) -> Option<Event> {
        let Batch { entries, took, .. } = self.running.take_if(|b| b.began + b.took <= now)?;
        let before = self.applied.len();
        self.applied.extend(commands(&entries));
        let batch = Work { commands: self.applied.len() - before, took };

        let index = entries.last().expect("a batch has entries").index;
        for Committed { index, replies, .. } in entries {
            replies.into_iter().for_each(|r| r.send(Ok(Applied { index, data: Vec::new() })));
        }
        Some(Event::Applied { index, batch })
    }
}

fn commands(entries: &[Committed]) -> impl Iterator<Item = Command> {
    entries.iter().flat_map(|entry| envelope::commands(&entry.data)).map(Command::decode)
}
