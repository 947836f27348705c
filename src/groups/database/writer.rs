//! The thread that commits and syncs for all groups of a shared database.
//!
//! It carries out the steps of a [`Plan`]. Invariants:
//! - A batch is tried again only if the mark of its group shows that the failed transaction has
//!   left nothing behind.
//! - It holds the database only during a step, and answers afterwards. So the database closes as
//!   soon as the node and its Stores are gone.
//!
//! `Access` sends it a `Job` for each write or sync of a replica. The *mark* of a group says how
//! far its rows are applied, and each write stores a new one together with its commands.

use std::io;
use std::sync::{Weak, mpsc};

use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::guard::{Called, Guard};
use super::plan::{Plan, Request, Size, Step};
use super::{Batch, Replies};
use crate::base::tasks;
use crate::store::Command;
use crate::store::durable::Mark;

const NOT_ROLLED_BACK: &str = "a transaction of the shared database has failed, and the mark of \
    this group does not show that it was rolled back: check the database, and restart this node";

/// A [`Batch`] that can be sent to another thread.
pub(super) struct Write {
    group: u64,
    /// The mark that the database holds before this write.
    before: Option<Mark>,
    mark: Mark,
    /// The data and the key of each command, one after the other.
    bytes: Vec<u8>,
    /// Each command without its data and its key, followed by the lengths of those two.
    commands: Vec<(Command<'static>, usize, Option<usize>)>,
}

impl Write {
    pub(super) fn new(Batch { group, commands, mark }: Batch<'_>, before: Option<Mark>) -> Self {
        let parts = || commands.iter().flat_map(|c| [c.data, c.key.unwrap_or_default()]);
        let mut bytes = Vec::with_capacity(parts().map(<[u8]>::len).sum());
        parts().for_each(|part| bytes.extend_from_slice(part));

        let strip = |c: &Command<'_>| {
            (
                Command { data: &[], key: None, entropy: None, ..*c },
                c.data.len(),
                c.key.map(<[u8]>::len),
            )
        };
        Self { group, before, mark, bytes, commands: commands.iter().map(strip).collect() }
    }

    fn commands(&self) -> Vec<Command<'_>> {
        let mut rest = &self.bytes[..];
        let mut take = |len: usize| rest.split_off(..len).unwrap_or_default();
        let whole = self.commands.iter().map(|&(command, data, key)| Command {
            data: take(data),
            key: key.map(&mut take),
            ..command
        });
        whole.collect()
    }
}

/// What one replica asks of the thread: a write, a sync, or a write and then a sync.
pub(super) struct Job {
    pub(super) write: Option<Write>,
    pub(super) needs_sync: bool,
    pub(super) reply: oneshot::Sender<Called<Replies>>,
}

impl Request for Job {
    fn size(&self) -> Option<Size> {
        let write = self.write.as_ref()?;
        Some(Size { commands: write.commands.len(), bytes: write.bytes.len() })
    }

    fn needs_sync(&self) -> bool {
        self.needs_sync
    }
}

type Answers = Vec<(Job, Called<Replies>)>;

/// Starts the thread, in the context of the current runtime. It ends with the returned sender.
pub(super) fn start(guard: Weak<Guard>) -> io::Result<mpsc::Sender<Job>> {
    let (jobs, queue) = mpsc::channel();
    let runtime = Handle::current();
    tasks::service_thread("raftline-database", move || {
        let _runtime = runtime.enter();
        run(&guard, &queue);
    })?;
    Ok(jobs)
}

/// Carries out one job on the caller's thread, for a simulation.
pub(super) fn run_here(guard: &Weak<Guard>, job: Job) {
    let (jobs, queue) = mpsc::channel();
    // The send cannot fail, because the receiver is here.
    drop(jobs.send(job));
    drop(jobs);
    run(guard, &queue);
}

fn run(guard: &Weak<Guard>, queue: &mpsc::Receiver<Job>) {
    let mut plan = Plan::new();
    loop {
        queue.try_iter().for_each(|job| plan.push(job));
        let Some(step) = plan.next_step() else {
            let Ok(job) = queue.recv() else { return };
            plan.push(job);
            continue;
        };

        let Some(guard) = guard.upgrade() else { return };
        let answers = match step {
            Step::Apply(jobs) => apply(&guard, &mut plan, jobs),
            Step::Sync(jobs) => {
                guard.sync();
                let result = || Called::Returned(guard.check_intact().map(|()| Vec::new()));
                jobs.into_iter().map(|job| (job, result())).collect()
            }
        };

        drop(guard);
        // The replica may have ended with its runtime.
        for (job, answer) in answers {
            drop(job.reply.send(answer));
        }
    }
}

/// Runs one transaction. Returns the jobs that are finished, each with its answer.
fn apply(guard: &Guard, plan: &mut Plan<Job>, jobs: Vec<Job>) -> Answers {
    let writes = || jobs.iter().filter_map(|job| job.write.as_ref());
    let commands: Vec<_> = writes().map(Write::commands).collect();
    let batches: Vec<_> = writes()
        .zip(&commands)
        .map(|(w, commands)| Batch::new(w.group, commands, w.mark))
        .collect();

    let failure = match guard.call(|database| database.apply(&batches)) {
        Called::Returned(Ok(replies)) => return on_committed(plan, jobs, replies),
        Called::Returned(Err(error)) => Called::Returned(Err(error)),
        Called::Panicked(panic) => Called::Panicked(panic),
    };

    // The plan tries the jobs again in halves, except those whose write may have taken effect.
    let mut answers = Vec::new();
    let culprit = plan.on_failed(jobs, |job| {
        let Some(reason) = job.write.as_ref().and_then(|write| why_not_again(guard, write)) else {
            return Some(job);
        };
        answers.push((job, reason));
        None
    });
    answers.extend(culprit.map(|culprit| (culprit, failure)));
    answers
}

/// Pairs the jobs of a committed transaction with their replies. Returns those that are finished.
/// The plan keeps the jobs that also need a sync.
fn on_committed(plan: &mut Plan<Job>, jobs: Vec<Job>, replies: Vec<Replies>) -> Answers {
    let given = replies.len();
    let asked = jobs.len();
    if given != asked {
        let reason = format!("apply has returned {given} lists of replies for {asked} batches");
        let failed = |job| (job, Called::Returned(Err(reason.clone().into())));
        return jobs.into_iter().map(failed).collect();
    }
    let answer = |(job, replies)| Some((plan.on_committed(job)?, Called::Returned(Ok(replies))));
    jobs.into_iter().zip(replies).filter_map(answer).collect()
}

/// None if the write of a failed transaction may be tried again. A commit can fail after it has
/// taken effect, and the commands would then be applied twice.
fn why_not_again(guard: &Guard, write: &Write) -> Option<Called<Replies>> {
    match guard.call(|database| database.mark(write.group)) {
        Called::Returned(Ok(mark)) if mark == write.before => None,
        Called::Returned(Ok(_)) => {
            Some(Called::Returned(Err(io::Error::other(NOT_ROLLED_BACK).into())))
        }
        Called::Returned(Err(error)) => Some(Called::Returned(Err(error))),
        Called::Panicked(panic) => Some(Called::Panicked(panic)),
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::store::Context;

    #[test]
    fn commands_reach_the_thread_unchanged() {
        let command = |data| Command::new(data, Context::new(7, SystemTime::UNIX_EPOCH));
        let commands = [
            command(&b"one"[..]).with_key(b"key"),
            command(b""),
            Command { position: 3, since: 5, ..command(b"three").with_key(b"") },
        ];
        let mark = Mark::from_bytes(&[0; Mark::SIZE]).unwrap();
        assert_eq!(Write::new(Batch::new(1, &commands, mark), None).commands(), commands);
    }
}
