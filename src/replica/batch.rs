//! Combines committed entries into one call of the Store, and interprets the results.
//!
//! It does no IO and never calls the Store. It never splits an entry, and never replies to a
//! proposer of an entry that does not count as applied.

use std::any::Any;
use std::collections::{BTreeSet, TryReserveError};
use std::error::Error as StdError;
use std::{io, iter, mem};

use super::suspects::{Cause, Failure};
use crate::error::{Error, Result};
use crate::node::effect::Committed;
use crate::node::envelope;
use crate::node::event::Applied;
use crate::store::{self, Context, Panicked, SKIP_REMEDY, panic_text};
use crate::types::Index;
use crate::zoo::{self, Bug};

/// A batch ends with the entry that brings it to this many proposals.
pub(crate) const MAX_BATCH: usize = 4096;
/// A batch ends with the entry that brings it to this many bytes.
pub(crate) const MAX_BATCH_BYTES: usize = 4 << 20;

/// The decoded proposals of consecutive entries.
pub(crate) struct Batch<'a> {
    pub(crate) proposals: Vec<store::Command<'a>>,
    /// The number of proposals in each entry; 0 for a skipped one.
    pub(crate) counts: Vec<usize>,
    /// Index of the last entry.
    pub(crate) last: Index,
    pub(crate) bytes: usize,
}

impl<'a> Batch<'a> {
    pub(crate) fn new(
        entries: &'a [Committed],
        skip: &BTreeSet<Index>,
        applied: Index,
    ) -> Result<Self> {
        let callers: usize = entries.iter().take(MAX_BATCH).map(|entry| entry.replies.len()).sum();
        let proposals = Vec::with_capacity(callers.min(MAX_BATCH));
        let mut batch = Self { proposals, counts: Vec::new(), last: applied, bytes: 0 };
        for entry in entries {
            if batch.proposals.len() >= MAX_BATCH || batch.bytes >= MAX_BATCH_BYTES {
                break;
            }
            let index = entry.index;
            if index <= batch.last {
                let reason = format!("entry {index} cannot be applied after entry {}", batch.last);
                return Err(Error::Internal { part: "applier", reason });
            }
            let before = batch.proposals.len();
            if !skip.contains(&index) {
                let context = Context {
                    protocol: entry.protocol,
                    ..Context::at(index, entry.term, entry.time)
                };
                let command =
                    |(key, data)| store::Command { key, ..store::Command::new(data, context) };
                batch.proposals.extend(envelope::keyed_commands(&entry.data).map(command));
            }
            batch.counts.push(batch.proposals.len() - before);
            batch.last = index;
            batch.bytes += entry.data.len();
        }
        Ok(batch)
    }
}

/// The payload of a panic of the Store.
pub(crate) type Panic = Box<dyn Any + Send>;
/// The Store's results for a batch, one for each proposal.
pub(crate) type Answers = Vec<Result<Vec<u8>>>;

/// A failure of the Store in a batch, which stops the node. The entries from `failure.first` on do
/// not count as applied.
pub(crate) struct Failed {
    pub(crate) failure: Failure,
    reason: String,
    /// The remedy that the Store's error carries, if any. It takes precedence over other advice.
    remedy: Option<&'static str>,
}

impl Failed {
    /// The error that stops the node. If neither the Store nor `remedy` gives a remedy, the error
    /// advises the operator to skip the entry.
    pub(crate) fn into_error(self, remedy: Option<&'static str>) -> Error {
        let Self { failure: Failure { first, last, .. }, mut reason, remedy: own } = self;
        if first < last {
            reason = format!("{reason} (in the batch of entries {first} to {last})");
        }
        Error::StoreFailed { index: first, reason, remedy: own.or(remedy).unwrap_or(SKIP_REMEDY) }
    }
}

/// Splits the Store's results for a batch into the valid ones and the failure, if any.
pub(crate) fn examine(
    proposals: &[store::Command<'_>],
    answers: Result<Answers, Panic>,
) -> (Answers, Option<Failed>) {
    let first = proposals.first().map_or(0, |p| p.context.index);
    let last = proposals.last().map_or(0, |p| p.context.index);
    let broken = |reason: String| {
        let failure = Failure { first, last, cause: Cause::Bug };
        (Vec::new(), Some(Failed { failure, reason, remedy: None }))
    };
    let mut answers = match answers {
        Ok(answers) => answers,
        Err(panic) => return broken(panicked("apply_batch", &*panic)),
    };
    let fatal = answers.iter().position(|a| !matches!(a, Ok(_) | Err(Error::Rejected(_))));
    let fatal = fatal.filter(|_| !zoo::has(Bug::StoreErrorIgnored));
    let (given, asked) = (answers.len(), proposals.len());
    if let Some(at) = fatal
        && let Some(index) = proposals.get(at).map(|p| p.context.index)
        && let Some(Err(error)) = answers.split_off(at).into_iter().next()
    {
        let cause = cause_of(&error);
        // A transactional Store returns one error for the whole batch, so the failing entry is
        // known only if results precede the error. Results of commands with an idempotency key do
        // not count, because they may come from the library's cache and not from the Store.
        let is_exact = cause == Cause::Bug || proposals.iter().take(at).any(|p| p.key.is_none());
        let failure = Failure { first: index, last: if is_exact { index } else { last }, cause };
        let failed = match error {
            Error::StoreFailed { reason, remedy, .. } => {
                Failed { failure: Failure { last: index, ..failure }, reason, remedy: Some(remedy) }
            }
            other => Failed { failure, reason: reason_of(other), remedy: None },
        };
        return (answers, Some(failed));
    }
    if given != asked {
        return broken(format!("apply_batch gave {given} answers to {asked} proposals"));
    }
    (answers, None)
}

/// What an error of the Store and its sources reveal about the cause.
pub(crate) fn cause_of(error: &Error) -> Cause {
    let mut chain = iter::successors(Some(error as &(dyn StdError + 'static)), |&e| e.source());
    let cause = |e: &(dyn StdError + 'static)| match e {
        _ if e.is::<Panicked>() => Some(Cause::Bug),
        _ if is_of_resource(e) => Some(Cause::Resource),
        _ => None,
    };
    chain.find_map(cause).unwrap_or(Cause::Other)
}

fn is_of_resource(error: &(dyn StdError + 'static)) -> bool {
    // bincode does not return the error that it wraps from `source`.
    #[cfg(feature = "bincode")]
    if let Some(bincode::ErrorKind::Io(e)) =
        error.downcast_ref::<bincode::Error>().map(|e| &**e).or_else(|| error.downcast_ref())
    {
        return crate::error::is_local(e);
    }
    error.is::<io::Error>()
        || error.is::<TryReserveError>()
        || matches!(error.downcast_ref(), Some(Error::Storage(_)))
}

/// Answers the proposers of a batch, up to the entry that failed. The proposers of that entry and
/// of later ones get no result here, because an entry is applied whole or not at all.
pub(crate) fn answer(
    entries: &mut [Committed],
    counts: &[usize],
    answers: Answers,
    skip: &BTreeSet<Index>,
    failed: Option<Index>,
) {
    let mut answers = answers.into_iter();
    for (entry, &count) in entries.iter_mut().zip(counts) {
        let index = entry.index;
        if failed.is_some_and(|failed| index >= failed) {
            return;
        }
        let mut replies = mem::take(&mut entry.replies);
        if skip.contains(&index) {
            for reply in replies {
                let reason = format!("entry {index} is skipped by Config::skip_apply");
                reply.send(Err(Error::Rejected(reason)));
            }
            continue;
        }
        debug_assert!(
            replies.is_empty() || replies.len() == count,
            "an entry has a reply for each of its proposals, or none"
        );
        if zoo::has(Bug::AnswersSwapped) {
            replies.reverse();
        }
        let mut replies = replies.into_iter();
        for answer in answers.by_ref().take(count) {
            if let Some(reply) = replies.next() {
                reply.send(answer.map(|data| Applied { index, data }));
            }
        }
    }
}

pub(crate) fn panicked(call: &str, panic: &(dyn Any + Send)) -> String {
    format!("{call} panicked: {}", panic_text(panic))
}

/// An error of the Store and its causes, in one line.
pub(crate) fn reason_of(error: Error) -> String {
    let Error::Fatal(source) = error else { return error.to_string() };
    let chain = iter::successors(Some(&*source as &(dyn StdError + 'static)), |&e| e.source());
    chain.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
