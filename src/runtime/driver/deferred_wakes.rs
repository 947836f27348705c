//! Wakes the event loop once for a whole batch of commands from a client. If the first command woke
//! the loop, the leader would append a few commands at a time, and each such entry would cost a
//! message and a sync on every node.
//!
//! Invariants:
//! - Only the wake-up is deferred. The command is in the inbox at once, and any turn takes it.
//! - No call of the program or of another batch is delayed.
//!
//! The service for clients polls the calls of a batch inside `DeferredWakes::during`. Each call
//! reaches `request`, which then only remembers its inbox. Dropping the `DeferredWakes` wakes them
//! all.

use std::cell::RefCell;
use std::sync::Arc;

use super::inbox::Inbox;
use crate::consensus::node::event::Event;

thread_local! {
    /// Set while this thread polls the calls of a batch.
    static CURRENT: RefCell<Option<DeferredWakes>> = const { RefCell::new(None) };
}

/// The inboxes that a batch has posted to. Dropping it wakes their loop.
#[derive(Debug, Default)]
pub(crate) struct DeferredWakes(Vec<Arc<Inbox>>);

impl DeferredWakes {
    /// Collects the wake-ups of each [`request`] that `work` makes.
    #[cfg(feature = "client")]
    pub(crate) fn during<R>(&mut self, work: impl FnOnce() -> R) -> R {
        // Moves the collected inboxes back out of the thread-local, also if `work` panics.
        struct TakeBack<'a>(&'a mut DeferredWakes);
        impl Drop for TakeBack<'_> {
            fn drop(&mut self) {
                *self.0 = CURRENT.take().unwrap_or_default();
            }
        }

        CURRENT.set(Some(std::mem::take(self)));
        let _take_back = TakeBack(self);
        work()
    }
}

impl Drop for DeferredWakes {
    fn drop(&mut self) {
        self.0.iter().for_each(|inbox| inbox.nudge());
    }
}

/// Posts the command of a client. Outside a batch, it is [`Inbox::request`].
pub(crate) fn request(inbox: &Arc<Inbox>, event: Event) {
    let is_deferred = CURRENT.with_borrow_mut(|current| {
        let Some(DeferredWakes(inboxes)) = current else { return false };
        if !inboxes.last().is_some_and(|last| Arc::ptr_eq(last, inbox)) {
            inboxes.push(inbox.clone());
        }
        true
    });
    if is_deferred { inbox.request_without_wake(event) } else { inbox.request(event) }
}

#[cfg(all(test, feature = "client"))]
mod tests {
    use std::future::pending;
    use std::panic::{AssertUnwindSafe, catch_unwind};
    use std::pin::pin;

    use futures::poll;

    use super::*;
    use crate::call::reply::Reply;
    use crate::consensus::replica::input::Input;

    fn post(inbox: &Arc<Inbox>) {
        request(inbox, Event::Resign { reply: Reply::to_nobody() });
    }

    #[tokio::test]
    async fn a_batch_wakes_each_of_its_inboxes_at_its_end() {
        let inboxes: [Arc<Inbox>; 2] = Default::default();
        let mut turns = inboxes.each_ref().map(|inbox| Box::pin(inbox.turn(pending(), false)));
        let mut wakes = DeferredWakes::default();
        for (inbox, turn) in inboxes.iter().zip(&mut turns) {
            assert!(poll!(&mut *turn).is_pending());
            wakes.during(|| post(inbox));
            assert!(poll!(turn).is_pending());
        }
        drop(wakes);
        for turn in turns {
            assert!(poll!(turn).is_ready());
        }
    }

    #[tokio::test]
    async fn another_call_wakes_the_loop_for_both_even_after_a_panic_in_the_batch() {
        let inbox = Arc::<Inbox>::default();
        let mut turn = pin!(inbox.turn(pending(), false));
        assert!(poll!(&mut turn).is_pending());
        let mut wakes = DeferredWakes::default();
        wakes.during(|| post(&inbox));
        assert!(catch_unwind(AssertUnwindSafe(|| wakes.during(|| panic!("in a call")))).is_err());

        post(&inbox);
        assert!(poll!(turn).is_ready());
        let mut input = Input::default();
        inbox.take(&mut input);
        assert_eq!(input.requests.len(), 2);
    }
}
