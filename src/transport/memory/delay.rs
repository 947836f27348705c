//! Holds delayed messages until they are due.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep_until};

use super::hub::{Delay, Listener};
use super::{Route, lock};
use crate::base::tasks::Task;
use crate::types::Message;

/// The messages in transit to one peer. Dropping it ends the task that delivers them.
pub(super) struct DelayQueue {
    shared: Arc<DelayState>,
    task: AbortHandle,
}

/// The state that the queue shares with its task.
#[derive(Default)]
struct DelayState {
    queue: Mutex<Queue>,
    wake: Notify,
}

#[derive(Default)]
struct Queue {
    /// The messages by their due time and number, each with the listener to which it was sent.
    waiting: BTreeMap<(Instant, u64), (Listener, Message)>,
    /// The due time of the last message that must not be overtaken. A later message that is not
    /// chosen for reordering is not delivered before it.
    last: Option<Instant>,
    /// The number of the last message. It keeps messages with the same due time in order.
    count: u64,
}

impl Drop for DelayQueue {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl DelayQueue {
    /// Starts the task that delivers messages when they are due.
    pub(super) fn start(route: Route) -> Self {
        let shared = Arc::<DelayState>::default();
        let state = shared.clone();
        let deliveries: Task = Box::pin(async move {
            loop {
                let due = state.due().await;
                let Some(listener) = route.listener() else {
                    continue;
                };
                // Messages that were in transit during a cut or a restart of the peer are lost.
                let messages =
                    due.into_iter().filter(|(then, _)| then.same(&listener)).map(|(_, m)| m);
                route.deliver(&listener, messages.collect());
            }
        });
        Self { shared, task: tokio::spawn(deliveries).abort_handle() }
    }

    /// Whether no message is in transit.
    pub(super) fn is_empty(&self) -> bool {
        lock(&self.shared.queue).waiting.is_empty()
    }

    /// Queues messages, each with its delay.
    pub(super) fn push(&self, listener: &Listener, messages: Vec<(Delay, Message)>) {
        let now = Instant::now();
        let mut queue = lock(&self.shared.queue);
        for (delay, message) in messages {
            let mut at = now + delay.duration;
            if !delay.may_be_overtaken {
                at = queue.last.map_or(at, |last| last.max(at));
                queue.last = Some(at);
            }
            queue.count += 1;
            let number = queue.count;
            queue.waiting.insert((at, number), (listener.clone(), message));
        }
        drop(queue);
        self.shared.wake.notify_one();
    }
}

impl DelayState {
    /// Waits for the next messages that are due.
    async fn due(&self) -> Vec<(Listener, Message)> {
        loop {
            let first = lock(&self.queue).waiting.first_key_value().map(|((at, _), _)| *at);
            match first {
                None => self.wake.notified().await,
                Some(at) if at <= Instant::now() => break,
                Some(at) => tokio::select! {
                    biased;
                    () = sleep_until(at) => {}
                    () = self.wake.notified() => {}
                },
            }
        }

        let mut queue = lock(&self.queue);
        // With the highest number in the key, all messages that are due by now stay behind.
        let later = queue.waiting.split_off(&(Instant::now(), u64::MAX));
        std::mem::replace(&mut queue.waiting, later).into_values().collect()
    }
}
