//! A channel for the newest value, which wakes its receivers in the order in which they began to
//! wait.
//!
//! tokio's `watch` wakes them in a random order, which no seed controls. So every channel on which
//! the tasks of a program may wait is one of these, and a simulated test repeats its history. The
//! methods are those of tokio, whose channel still holds the value.

use std::sync::Arc;

use tokio::sync::Notify;
use tokio::sync::watch::error::RecvError;
use tokio::sync::watch::{self, Ref};
use tokio::task::coop::cooperative;

#[derive(Debug, Default)]
pub(crate) struct Sender<T> {
    // `value` is dropped first, so the receivers that `sent` then wakes find the channel closed.
    value: watch::Sender<T>,
    sent: WakeOnDrop,
}

#[derive(Debug, Default)]
struct WakeOnDrop(Arc<Notify>);

impl Drop for WakeOnDrop {
    fn drop(&mut self) {
        self.0.notify_waiters();
    }
}

impl<T> Sender<T> {
    pub(crate) fn new(value: T) -> Self {
        Self { value: watch::Sender::new(value), sent: WakeOnDrop::default() }
    }

    pub(crate) fn borrow(&self) -> Ref<'_, T> {
        self.value.borrow()
    }

    pub(crate) fn send_if_modified(&self, modify: impl FnOnce(&mut T) -> bool) {
        if self.value.send_if_modified(modify) {
            self.sent.0.notify_waiters();
        }
    }

    pub(crate) fn send_modify(&self, modify: impl FnOnce(&mut T)) {
        self.value.send_modify(modify);
        self.sent.0.notify_waiters();
    }

    #[cfg(any(test, feature = "archive", feature = "groups"))]
    pub(crate) fn send_replace(&self, value: T) {
        self.value.send_replace(value);
        self.sent.0.notify_waiters();
    }

    #[cfg(feature = "archive")]
    pub(crate) fn receiver_count(&self) -> usize {
        self.value.receiver_count()
    }

    pub(crate) fn subscribe(&self) -> Receiver<T> {
        Receiver { value: self.value.subscribe(), sent: self.sent.0.clone() }
    }

    /// A receiver of tokio's type, for the public API.
    pub(crate) fn subscribe_unordered(&self) -> watch::Receiver<T> {
        self.value.subscribe()
    }
}

/// Its waits are cancel safe, and fail once the sender is dropped.
#[derive(Debug)]
pub(crate) struct Receiver<T> {
    value: watch::Receiver<T>,
    sent: Arc<Notify>,
}

impl<T> Receiver<T> {
    pub(crate) fn borrow(&self) -> Ref<'_, T> {
        self.value.borrow()
    }

    pub(crate) fn borrow_and_update(&mut self) -> Ref<'_, T> {
        self.value.borrow_and_update()
    }

    pub(crate) fn mark_changed(&mut self) {
        self.value.mark_changed();
    }

    /// Waits for a value that this receiver has not seen.
    pub(crate) async fn changed(&mut self) -> Result<(), RecvError> {
        self.until(|value| value.has_changed().then_some(())).await
    }

    /// Waits until the value satisfies `wanted`, which the current one may do.
    pub(crate) async fn wait_for(
        &mut self,
        mut wanted: impl FnMut(&T) -> bool,
    ) -> Result<(), RecvError> {
        self.until(|value| wanted(value).then_some(())).await
    }

    /// Waits until `find` returns something for the value, and returns that.
    pub(crate) async fn until<R>(
        &mut self,
        mut find: impl FnMut(&Ref<'_, T>) -> Option<R>,
    ) -> Result<R, RecvError> {
        cooperative(async {
            loop {
                // The future is created before the check, so it receives every later wake-up.
                let sent = self.sent.notified();
                let open = self.value.has_changed();
                if let Some(found) = find(&self.value.borrow_and_update()) {
                    return Ok(found);
                }
                open?;
                sent.await;
            }
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc::unbounded_channel;
    use tokio::task::yield_now;

    use super::*;

    #[tokio::test]
    async fn receivers_wake_in_order_see_the_last_value_and_then_the_end() {
        let sender = Sender::new(0);
        let (woke, mut order) = unbounded_channel();
        for task in 0..20 {
            let mut receiver = sender.subscribe();
            let woke = woke.clone();
            tokio::spawn(async move {
                while receiver.changed().await.is_ok() {
                    woke.send((task, *receiver.borrow())).expect("the test waits");
                }
            });
        }
        drop(woke);
        yield_now().await;

        sender.send_replace(1);
        for task in 0..20 {
            assert_eq!(order.recv().await, Some((task, 1)));
        }
        let mut late = sender.subscribe();
        drop(sender);
        assert_eq!(order.recv().await, None);
        assert!(late.wait_for(|value| *value == 1).await.is_ok());
        assert!(late.wait_for(|value| *value == 2).await.is_err());
    }
}
