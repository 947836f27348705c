//! Runs a task only while this node leads.

use super::Mailbox;
use crate::status::{Role, Status};
use crate::types::Term;

impl Mailbox {
    /// Calls `task` with the term each time that this node becomes the leader, and runs the future
    /// until that leadership ends. Then it drops the future, before it starts the next one. A future
    /// that finishes is not started again in the same term. Returns when the node has stopped.
    ///
    /// **For a moment, two nodes may run their tasks**, because a leader that is paused or cut off
    /// finds out late. Send the term along as a fencing token: see [`manual::election`](crate::manual::election). Tasks that
    /// the future has spawned are not cancelled, unless it holds them in a `JoinSet`.
    ///
    /// ```no_run
    /// # async fn send_mail(term: u64) {}
    /// # fn example(mailbox: raftline::Mailbox) {
    /// tokio::spawn(async move { mailbox.while_leading(|term| send_mail(term)).await });
    /// # }
    /// ```
    #[doc(alias = "singleton")]
    pub async fn while_leading<F: Future<Output = ()>>(&self, mut task: impl FnMut(Term) -> F) {
        let mut watch = self.watch();
        let leads = |s: &Status| (s.role == Role::Leader).then_some(s.term);
        loop {
            let begins = watch.wait_for(|s| leads(s).is_some() || s.role == Role::Stopped);
            // There is no term if the node has stopped.
            let Some(term) = begins.await.ok().and_then(|s| leads(&s)) else { return };

            // The term also shows a leadership that was lost and regained between two polls.
            let ends = async { drop(watch.wait_for(|s| leads(s) != Some(term)).await) };
            let work = task(term);
            // A task that has finished must not end the `select!`, or the loop would start it again
            // in the same term.
            let work = async {
                work.await;
                std::future::pending().await
            };
            tokio::select! {
                biased;
                () = ends => {}
                () = work => {}
            }
        }
    }
}
