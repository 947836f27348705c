//! Runs a task for each group of a kind that this node leads.
//!
//! It makes no call to a group or to the catalogue. Invariant: on one node, the task of a group is
//! dropped before the next one of that group begins.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::fmt;
use std::sync::Arc;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use slog::error;

use super::group::{Group, Target};
use super::kind::{Kind, Untyped};
use crate::mailbox::leading::{PANICKED, run_task};
use crate::runtime::driver::tenures::Tenure;
use crate::runtime::host::Phase;
use crate::storage::log::shared::GroupId;
use crate::types::{Index, Term};

/// A group that this node leads, as a task of [`Kind::while_leading`] gets it.
pub struct Leadership<T> {
    group: Group<T>,
    tenure: Arc<Tenure>,
}

impl<T> fmt::Debug for Leadership<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { group, tenure } = self;
        f.debug_struct("Leadership").field("group", group).field("term", &tenure.term).finish()
    }
}

impl<T> Leadership<T> {
    /// The group.
    pub fn group(&self) -> &Group<T> {
        &self.group
    }

    /// The term of this leadership. It is a fencing token among the leaders of this group.
    pub fn term(&self) -> Term {
        self.tenure.term
    }

    /// Waits until the state may have changed after this index, which a linearizable `query_with`
    /// has returned: by a command, a timer or a restore. The next linearizable query sees that
    /// change. The group sleeps meanwhile.
    ///
    /// Unlike [`Group::changes`], it keeps no commands in memory and sends no messages. It reports
    /// no change that comes after the end of this leadership.
    ///
    /// # Cancel safety
    /// Nothing is lost when the future is dropped.
    pub async fn changed(&self, after: Index) {
        self.tenure.passed(after).await;
    }
}

impl<T> Kind<T> {
    /// Runs a task for each group of this kind that this node leads. Call it on every node, before
    /// or after the start. It returns when the node stops. [`manual::election`](crate::manual::election#an-outbox) has a whole example.
    ///
    /// A task is dropped when its leadership ends, and when its replica fails, is found to differ,
    /// moves away or is deleted. One that finishes is not started again in the same leadership. One
    /// that panics is logged, and starts again after ten election timeouts. A task that waits keeps
    /// no group awake, and none needs a quorum of the catalogue to start.
    ///
    /// A command that a task proposes to its own group is applied before any command of a later
    /// leader, or not at all. A task that it spawns gets the same from [`Group::in_term`]. Commands
    /// to other groups are not bound.
    ///
    /// **For a moment, two nodes may run the task of one group**, as with
    /// [`Mailbox::while_leading`](crate::Mailbox::while_leading). All tasks run inside this future,
    /// so they must not block. Spawn heavy work into a `JoinSet` that the task holds.
    ///
    /// ```no_run
    /// # use raftline::groups::{Kind, Leadership, Raw};
    /// # async fn send_mail(leadership: Leadership<Raw>) {}
    /// # fn example(shops: Kind<Raw>) {
    /// tokio::spawn(async move { shops.while_leading(send_mail).await });
    /// # }
    /// ```
    ///
    /// # Cancel safety
    /// Dropping the future drops all tasks.
    #[doc(alias = "singleton", alias = "outbox")]
    pub async fn while_leading<F: Future<Output = ()>>(&self, task: impl Fn(Leadership<T>) -> F) {
        let task = |target, tenure| task(Leadership { group: Group::new(target), tenure });
        tokio::select! {
            biased;
            () = self.kind.shared.hub.host.reached(Phase::Stopping) => {}
            never = self.kind.lead_all(&task) => match never {},
        }
    }
}

impl Untyped {
    async fn lead_all<F: Future<Output = ()>>(
        &self,
        task: &impl Fn(Target, Arc<Tenure>) -> F,
    ) -> Infallible {
        // Wait until the node has its id, which `tally` needs.
        drop(self.shared.hub.attached().await);
        let tenures = self.shared.tally(&self.name).counts.tenures.clone();
        let elected = tenures.subscribe();

        let mut running = BTreeSet::new();
        let mut tasks = FuturesUnordered::new();
        loop {
            let groups = tokio::select! {
                biased;
                groups = elected.take() => groups,
                // The next leadership of this group may have begun already.
                Some(group) = tasks.next() => running.take(&group).into_iter().collect(),
            };
            for group in groups {
                if let Some(tenure) = tenures.of(group)
                    && running.insert(group)
                {
                    tasks.push(self.lead(group, tenure, task));
                }
            }
        }
    }

    /// Runs the task for one *tenure*, which is one leadership of this node. Returns the group when
    /// the tenure is over, or when the task has panicked and is to start again.
    async fn lead<F: Future<Output = ()>>(
        &self,
        group: GroupId,
        tenure: Arc<Tenure>,
        task: &impl Fn(Target, Arc<Tenure>) -> F,
    ) -> GroupId {
        let work = async {
            let target = Box::pin(self.published(group)).await;
            let report = |panic| {
                error!(self.shared.hub.host.logger, "{}", PANICKED;
                    "group" => self.shared.name_of(group), "panic" => panic);
            };
            let place = target.place();
            let timeout = self.shared.config.election_timeout();
            run_task(place, tenure.term, || task(target, tenure.clone()), report, timeout).await;
        };
        tokio::select! {
            biased;
            () = tenure.ended() => group,
            () = work => group,
        }
    }

    /// Waits until this node's catalogue shows the group. A draft has a leader too, and may still
    /// be discarded.
    async fn published(&self, group: GroupId) -> Target {
        let catalogue = &self.shared.catalogue;
        let name = || Some(catalogue.read().group(group).filter(|e| e.is_visible())?.name.clone());
        let mut versions = catalogue.watch();
        loop {
            if let Some(name) = name() {
                return self.target(group, &name).await;
            }
            // The sender lives in `catalogue`, so the wait cannot fail.
            let _ = versions.changed().await;
        }
    }
}
