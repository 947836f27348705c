//! Collects the [`Input`] of the event loop from other tasks and threads, and wakes the loop once
//! for all of it (R13). Posting never blocks.
//!
//! Callers post requests, the transport posts the messages of peers, and the log writer and the
//! apply task post completions. The loop takes everything at once, so that the requests which arrive
//! during one turn share the messages and the log write of the next turn.

use std::future::poll_fn;
use std::mem;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::time::Instant;

use crate::base::lock::lock;
use crate::consensus::node::event::{ComparisonEvent, Event, FeedEvent, TimeEvent, Work};
use crate::consensus::replica::forward::Retry;
use crate::consensus::replica::input::{Input, Stop};
use crate::types::digest::ReplyDigest;
use crate::types::{Index, Message, RaftId};

/// Maximum total size of the peer messages that wait for the loop, in bytes.
const MAX_MESSAGE_BYTES: usize = 64 << 20;

/// How often [`Inbox::gather`] yields at most.
const GATHERINGS: usize = 4;
/// [`Inbox::gather`] stops yielding after this time, because it delays messages and ticks.
const GATHER_FOR: Duration = Duration::from_millis(1);

#[derive(Debug, Default)]
pub(crate) struct Inbox {
    state: Mutex<State>,
    /// Whether no command waits for the Store, so that an applied batch need not wake the loop.
    ignores_store: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    input: Input,
    refuses_requests: bool,
    refuses_retries: bool,
    /// The number of [`Watcher`]s.
    watchers: usize,
    /// The loop must wake up for something in `input`.
    has_news: bool,
    /// Wakes the loop, while it waits.
    waker: Option<Waker>,
}

impl State {
    /// Replaces an earlier event, so that none pile up while the loop does not run.
    fn set_watched(&mut self, is_watched: bool) {
        self.input.completions.retain(|event| !matches!(event, Event::Feed(FeedEvent::Watched(_))));
        self.input.completions.push(Event::Feed(FeedEvent::Watched(is_watched)));
    }
}

/// While a watcher exists, the replica asks its leader for each commit at once (R64).
#[derive(Debug)]
pub(crate) struct Watcher(Arc<Inbox>);

impl Drop for Watcher {
    fn drop(&mut self) {
        let mut state = lock(&self.0.state);
        state.watchers -= 1;
        // The loop is not woken, because the event matters only for the next append.
        if state.watchers == 0 {
            state.set_watched(false);
        }
    }
}

impl Inbox {
    /// Registers a subscriber of the changes.
    pub(crate) fn watcher(self: &Arc<Self>) -> Watcher {
        self.post(|state| {
            state.watchers += 1;
            if state.watchers == 1 {
                state.set_watched(true);
            }
        });
        Watcher(self.clone())
    }

    /// Posts an event that reports finished work, such as a log write, to the event loop.
    pub(crate) fn complete(&self, event: Event) {
        self.post(|state| state.input.completions.push(event));
    }

    /// Posts the digests of replies without waking the loop.
    pub(crate) fn replied(&self, digests: &[(Index, ReplyDigest)]) {
        let replied = digests
            .iter()
            .map(|&(index, digest)| Event::Comparison(ComparisonEvent::Replied { index, digest }));
        lock(&self.state).input.completions.extend(replied);
    }

    /// Posts the applied index. A wake-up per batch is too costly, so it wakes the loop only after
    /// [`Inbox::await_store`].
    pub(crate) fn applied(&self, index: Index, batch: Work) {
        lock(&self.state).input.completions.push(Event::Applied { index, batch });
        if !self.ignores_store.load(Ordering::Relaxed) {
            self.nudge();
        }
    }

    /// Posts the deadline of the Store without waking the loop, which looks at it only in a tick.
    pub(crate) fn deadline(&self, deadline: Option<u64>) {
        lock(&self.state).input.completions.push(Event::Time(TimeEvent::Deadline(deadline)));
    }

    /// Sets whether a new applied index wakes the loop. At first it does.
    pub(crate) fn await_store(&self, awaits: bool) {
        // The flag is the opposite of `awaits`, so if the two differ, nothing changes.
        if self.ignores_store.load(Ordering::Relaxed) != awaits {
            return;
        }
        self.ignores_store.store(!awaits, Ordering::Relaxed);
        // The Store may have finished a batch, without a wake-up, since the loop took its input.
        // Any batch that is posted after this lock sees the new flag, and wakes the loop itself.
        if awaits && !lock(&self.state).input.completions.is_empty() {
            self.nudge();
        }
    }

    /// Posts messages of an admitted peer. Returns false if the size limit dropped them.
    pub(crate) fn deliver(&self, from: RaftId, messages: &mut Vec<Message>) -> bool {
        // Raft tolerates lost messages, so dropping them is a safe way to bound the memory.
        self.post(|state| state.input.deliver(from, messages, MAX_MESSAGE_BYTES))
    }

    /// Posts a caller's request. After [`Inbox::close`] it is dropped, which answers its caller.
    pub(crate) fn request(&self, event: Event) {
        // Dropping a request wakes its caller, so a refused request is dropped outside of the lock.
        let mut event = Some(event);
        self.post(|state| state.input.requests.extend(event.take_if(|_| !state.refuses_requests)));
    }

    /// As [`Inbox::request`]. The caller must [`Inbox::nudge`] the loop afterwards.
    pub(super) fn request_without_wake(&self, event: Event) {
        // Parameters are dropped after locals, so a refused request is dropped outside of the lock.
        let mut state = lock(&self.state);
        if !state.refuses_requests {
            state.input.requests.push(event);
        }
    }

    /// Posts requests to be retried, because forwarding them to the leader had no effect, or
    /// replicas drop their repeats (R23). After [`Inbox::close`] they are dropped.
    pub(crate) fn retry(&self, retry: Retry) {
        let mut retry = Some(retry);
        self.post(|state| state.input.retries.extend(retry.take_if(|_| !state.refuses_retries)));
    }

    /// Refuses further requests, and drops those that wait. Retries are still accepted: the node
    /// holds a second reply handle for some of them, so dropping one would not answer its caller.
    pub(crate) fn refuse_requests(&self) {
        drop(self.post(|state| {
            state.refuses_requests = true;
            mem::take(&mut state.input.requests)
        }));
    }

    /// Refuses and drops requests and retries, which answers their callers.
    pub(crate) fn close(&self) {
        self.refuse_requests();
        drop(self.post(|state| {
            state.refuses_retries = true;
            mem::take(&mut state.input.retries)
        }));
    }

    /// Asks the loop to stop. The more urgent [`Stop`] wins.
    pub(crate) fn stop(&self, how: Stop) {
        // `None` is less than every `Some`, and `Stop::Now` is greater than `Stop::Drain`.
        self.post(|state| state.input.stop = state.input.stop.max(Some(how)));
    }

    /// Waits for input or the deadline. If there is input already, or the loop has work left
    /// (`busy`), it only yields once, so that every ready socket is read before the next turn.
    pub(crate) async fn turn(&self, deadline: impl Future<Output = ()>, busy: bool) {
        if busy || lock(&self.state).has_news {
            tokio::task::yield_now().await;
            return;
        }
        let mut deadline = pin!(deadline);
        poll_fn(|cx| if self.has_news(cx) { Poll::Ready(()) } else { deadline.as_mut().poll(cx) })
            .await;
    }

    /// Yields for as long as other tasks keep adding requests. tokio runs a woken task right after
    /// the one that woke it, so without this each batch would hold a single request.
    pub(crate) async fn gather(&self) {
        let mut seen = 0;
        let began = Instant::now();
        for _ in 0..GATHERINGS {
            let count = lock(&self.state).input.requests.len();
            // A yield that has brought no new request shows that no further caller is ready.
            if mem::replace(&mut seen, count) == count || began.elapsed() > GATHER_FOR {
                return;
            }
            tokio::task::yield_now().await;
        }
    }

    /// Whether input is waiting. If not, the next post wakes the task of this context.
    fn has_news(&self, cx: &Context<'_>) -> bool {
        let mut state = lock(&self.state);
        if !state.has_news {
            state.waker = Some(cx.waker().clone());
        }
        state.has_news
    }

    /// Exchanges everything that was posted for an empty input, whose vectors are reused.
    pub(crate) fn take(&self, empty: &mut Input) {
        let mut state = lock(&self.state);
        mem::swap(&mut state.input, empty);
        state.has_news = false;
        // If the deadline has ended the wait, the waker is still registered. A post would then cut
        // the next yield short, before the sockets are read (H15).
        state.waker = None;
    }

    /// As [`Inbox::take`], for the completions alone.
    pub(crate) fn take_completions(&self, empty: &mut Vec<Event>) {
        let mut state = lock(&self.state);
        mem::swap(&mut state.input.completions, empty);
        // Messages and requests stay behind, and must still keep the loop from sleeping.
        state.has_news = state.input.has_more_than_completions();
    }

    /// Moves what was posted for one of many groups to `empty`. The next post calls `waker`.
    #[cfg(feature = "groups")]
    pub(crate) fn take_and_arm(&self, empty: &mut Input, waker: &Waker) {
        let mut state = lock(&self.state);
        empty.append(&mut state.input);
        state.waker.get_or_insert_with(|| waker.clone());
    }

    /// Moves only the completions of one of many groups to `empty`. All groups share that vector,
    /// so an exchange would leave its capacity in every inbox.
    #[cfg(feature = "groups")]
    pub(crate) fn drain_completions(&self, empty: &mut Vec<Event>) {
        empty.append(&mut lock(&self.state).input.completions);
    }

    /// Frees the buffers, unless something has been posted.
    #[cfg(feature = "groups")]
    pub(crate) fn shrink(&self) {
        let input = &mut lock(&self.state).input;
        input.completions.shrink_to_fit();
        input.messages.shrink_to_fit();
        input.requests.shrink_to_fit();
        input.retries.shrink_to_fit();
    }

    /// Wakes the loop for work that is not in this inbox, or was posted without a wake-up.
    pub(crate) fn nudge(&self) {
        self.post(|_| ());
    }

    fn post<R>(&self, put: impl FnOnce(&mut State) -> R) -> R {
        let mut state = lock(&self.state);
        let result = put(&mut state);
        state.has_news = true;
        // Only the first post of a turn finds the waker, so a burst costs one wake-up.
        let waker = state.waker.take();
        // The loop may resume at once on another thread, and must not find the lock held.
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
        result
    }
}
