//! One reply channel for all commands of a forwarded request.
//!
//! The leader's handler of such a request calls `replies`, and posts each command with its own
//! reply handle. As in the parent module, the *fate* of a command says whether it was appended, and
//! decides which error it gets if no answer arrives.
//!
//! Each command has a [`Reply`] with the usual guarantees. The answers are encoded into the response
//! as they arrive, and only the last one wakes the waiter.

use std::future::poll_fn;
use std::mem;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

use bytes::BytesMut;
use smallvec::SmallVec;

use super::admission::Permit;
use super::{ABANDONED, Reply, To, WAITING, change, unanswered};
use crate::base::lock::lock;
use crate::base::pb::Outcome;
use crate::error::{Error, Result};

/// Encodes the answer to one command for the response. It may copy a short answer into the buffer,
/// which all commands of the batch share, and return a slice of that buffer.
pub(crate) type Encode<T> = fn(Result<T>, &mut BytesMut) -> Outcome;

/// The space for each command in the buffer of [`Encode`], in bytes.
const REPLY_BYTES: usize = 16;

/// The end that waits for all answers.
#[derive(Debug)]
pub(crate) struct BatchWaiter<T>(Arc<Batch<T>>);

/// The state that all [`Reply`] handles of a batch share with their [`BatchWaiter`].
#[derive(Debug)]
pub(super) struct Batch<T> {
    /// The fate of each command, at its place in the batch.
    pub(super) fates: SmallVec<[AtomicU8; 16]>,
    /// The waiter has gone away.
    pub(super) closed: AtomicBool,
    encode: Encode<T>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The outcome of each command, at its place. Its `kind` is `None` until the command is
    /// answered.
    outcomes: Vec<Outcome>,
    /// The buffer that is passed to `Batch::encode`.
    buffer: BytesMut,
    /// How many [`Reply`] handles have neither answered nor been dropped.
    open: usize,
    waker: Option<Waker>,
    /// Counts all commands of the batch against the limits on requests in flight.
    permit: Option<Permit>,
    /// The errors after which no later command may be appended.
    is_end: Option<fn(&Error) -> bool>,
    /// The place of the first command with such an error.
    end: Option<usize>,
}

/// Creates `count` replies and their waiter. The caller must take all of the replies.
pub(crate) fn replies<T>(
    count: usize,
    encode: Encode<T>,
) -> (impl Iterator<Item = Reply<T>>, BatchWaiter<T>) {
    let state = State {
        outcomes: (0..count).map(|_| Outcome::default()).collect(),
        // A single answer needs no shared buffer.
        buffer: BytesMut::with_capacity(if count > 1 { count * REPLY_BYTES } else { 0 }),
        open: count,
        ..State::default()
    };
    let fates = (0..count).map(|_| AtomicU8::new(WAITING)).collect();
    let batch = Arc::new(Batch { fates, closed: false.into(), encode, state: state.into() });

    let waiter = BatchWaiter(batch.clone());
    ((0..).take(count).map(move |place| Reply(To::Batch(batch.clone(), place))), waiter)
}

impl<T> Batch<T> {
    /// Ends a [`Reply`], which either sent an answer (`Some`) or was dropped (`None`).
    #[inline(never)]
    pub(super) fn end(&self, place: u32, answer: Option<Result<T>>) {
        let place = place as usize;
        let answer =
            answer.unwrap_or_else(|| Err(unanswered(self.fates[place].load(Ordering::Acquire))));

        let mut state = lock(&self.state);
        if let Err(error) = &answer
            && state.is_end.is_some_and(|is_end| is_end(error))
            && state.end.is_none_or(|end| place < end)
        {
            let end = state.end.replace(place).unwrap_or(self.fates.len());
            for fate in self.fates[place..end].iter().rev() {
                change(fate, WAITING, ABANDONED);
            }
        }
        let State { outcomes, buffer, .. } = &mut *state;
        // The list is empty if the waiter has given up, because `give_up` takes the outcomes.
        if let Some(outcome) = outcomes.get_mut(place) {
            *outcome = (self.encode)(answer, buffer);
        }

        state.open -= 1;
        if state.open == 0 {
            state.permit = None;
            let waker = state.waker.take();
            drop(state);
            if let Some(waker) = waker {
                waker.wake();
            }
        }
    }
}

impl<T> BatchWaiter<T> {
    /// Keeps the permit of all commands until the last one is answered.
    pub(crate) fn hold(&self, permit: Permit) {
        let mut state = lock(&self.0.state);
        // If all commands are answered already, the permit is dropped here.
        state.permit = (state.open > 0).then_some(permit);
    }

    /// Once a command has ended with such an error, [`Reply::begin`] fails for all later ones.
    pub(crate) fn end_at(&self, is_end: fn(&Error) -> bool) {
        lock(&self.0.state).is_end = Some(is_end);
    }

    /// Waits for all answers, without a time limit.
    ///
    /// # Cancel safety
    /// No answer is lost.
    pub(crate) async fn wait(&mut self) -> Vec<Outcome> {
        let answers = poll_fn(|context| {
            let mut state = lock(&self.0.state);
            if state.open == 0 {
                return Poll::Ready(mem::take(&mut state.outcomes));
            }
            let old_waker = state.waker.replace(context.waker().clone());
            drop(state);
            drop(old_waker);
            Poll::Pending
        });
        answers.await
    }

    /// Takes the answers, if all have arrived.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn answers(&mut self) -> Option<Vec<Outcome>> {
        futures::FutureExt::now_or_never(self.wait())
    }

    /// Whether any command was appended or passed on.
    pub(crate) fn has_begun(&self) -> bool {
        self.0.fates.iter().any(|fate| !matches!(fate.load(Ordering::Acquire), WAITING | ABANDONED))
    }

    /// Returns the answers that have arrived. Every other command ends with `Timeout` if it will
    /// never be appended, and otherwise with an unknown outcome for this reason.
    pub(crate) fn give_up(self, reason: &str) -> Vec<Outcome> {
        let mut outcomes = mem::take(&mut lock(&self.0.state).outcomes);
        let unanswered = outcomes.iter_mut().zip(&self.0.fates).filter(|(o, _)| o.kind.is_none());
        // Begin with the last command, so that none is appended behind one that has timed out.
        for (outcome, fate) in unanswered.rev() {
            let error = match change(fate, WAITING, ABANDONED) {
                WAITING | ABANDONED => Error::Timeout,
                _ => Error::unknown(reason),
            };
            *outcome = (self.0.encode)(Err(error), &mut BytesMut::new());
        }
        outcomes
    }
}

impl<T> Drop for BatchWaiter<T> {
    fn drop(&mut self) {
        self.0.closed.store(true, Ordering::Release);
        lock(&self.0.state).permit.iter_mut().for_each(Permit::abandon);
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::call::reply::admission::Admission;
    use crate::consensus::node::event::Applied;
    use crate::consensus::replica::outcomes;

    fn three() -> ([Reply<Applied>; 3], BatchWaiter<Applied>) {
        let (all, waiter) = replies(3, outcomes::outcome_in);
        (Vec::from_iter(all).try_into().unwrap(), waiter)
    }

    fn decoded(all: Vec<Outcome>) -> Vec<Result<Applied>> {
        all.into_iter().map(|outcome| outcomes::applied(outcome, 0, 0)).collect()
    }

    #[test]
    fn answers_of_any_size_and_order_keep_their_places() {
        let applied = |size: usize| Applied { index: 7, data: vec![size as u8; size] };
        for sizes in [[0, 1, 2], [20, 21, 22], [3, 5000, 4]] {
            let (all, mut waiter) = three();
            for (reply, size) in all.into_iter().zip(sizes).rev() {
                assert!(waiter.answers().is_none());
                reply.send(Ok(applied(size)));
            }
            let answers = decoded(waiter.answers().unwrap());
            assert!(answers.into_iter().map(Result::unwrap).eq(sizes.map(applied)));
        }
    }

    #[test]
    fn r14_a_waiter_that_gives_up_reports_the_fate_of_each_command() {
        let ([repeated, appended, queued], waiter) = three();
        repeated.leave_to_twin();
        assert!(appended.begin());
        let answers = decoded(waiter.give_up("no leader"));
        assert!(matches!(
            answers[..],
            [Err(Error::ReplyLost { .. }), Err(Error::Unknown { .. }), Err(Error::Timeout)]
        ));
        assert!(!queued.begin() && appended.is_closed());
    }

    #[test]
    fn the_commands_count_for_the_limits_until_the_last_answer() {
        let admission = Admission::new(3, 100);
        let mut permit = admission.empty_permit();
        let admitted = [60, 60, 10, 10, 10].map(|bytes| permit.extend(bytes).is_ok());
        assert_eq!(admitted, [true, false, true, true, false]);
        let (all, waiter) = three();
        waiter.hold(permit);
        assert!(admission.has_callers());
        drop(waiter);
        assert_eq!((admission.has_callers(), admission.in_flight()), (false, (3, 80)));
        drop(all);
        assert_eq!(admission.in_flight(), (0, 0));
    }
}
