//! The feed of applied commands, and the check that its start is a valid index.

use futures::stream::{self, Stream, StreamExt};

use super::Mailbox;
use crate::error::Result;
use crate::node::event::{Applied, Freshness};
use crate::reply::Waiter;
use crate::retry::Retry;
use crate::store::feed::{Change, Missed};
use crate::types::Index;

impl Mailbox {
    /// The commands that the Store of this node applies above this log index, in order: for a cache
    /// or a change feed in your program. [`Answer::index`](crate::Answer::index) of a read is the
    /// index to begin with.
    ///
    /// The last 16 MiB are kept from the first call on. A subscriber that reads more slowly, or
    /// asks for older commands, gets [`Missed`] as the last item. The same happens after a restored
    /// snapshot or backup, and if the cluster has not reached `after`, which is then an index of
    /// another cluster. The stream ends with the node.
    ///
    /// A command that came again with its [key](Mailbox::propose_once) is left out. Only a Store
    /// that remembers the answers itself lets it appear again.
    pub fn changes(
        &self,
        after: Index,
    ) -> impl Stream<Item = Result<Change, Missed>> + Send + Unpin + use<> {
        let (mut changes, mailbox) = (self.group.feed.follow(after).fuse(), self.clone());
        // Start the read barrier now, not at the first poll. It detects an `after` that the cluster
        // has not reached, and by the first poll the log may have grown past `after`.
        let barrier = (after > self.group.status.borrow().commit).then(|| self.post_barrier());
        let checked = async move {
            let unreached =
                async { mailbox.reached(barrier?).await.filter(|index| *index < after) };
            let first = tokio::select! {
                biased;
                Some(through) = unreached => {
                    return stream::iter([Err(Missed { through })]).left_stream();
                }
                first = changes.next() => first,
            };
            stream::iter(first).chain(changes).right_stream()
        };
        Box::pin(stream::once(checked).flatten())
    }

    fn post_barrier(&self) -> Result<Waiter<Applied>> {
        self.group.read(None, Freshness::Linearizable)
    }

    /// Waits for the read barrier, with retries, and returns its index. No index that the cluster
    /// returned to a caller before the barrier is higher. None if the node has stopped.
    async fn reached(&self, mut barrier: Result<Waiter<Applied>>) -> Option<Index> {
        let mut retry = Retry::on_any_executor(self.group.host.config.heartbeat);
        loop {
            match async { barrier?.wait(self.timeout).await }.await {
                Ok(applied) => return Some(applied.index),
                Err(error) if error.is_retryable() => {}
                Err(_) => return None,
            }
            retry.wait().await;
            barrier = self.post_barrier();
        }
    }
}
