//! Replaces the state of one replica by that of another member, while the cluster runs (R34).
//!
//! The member that is called, the *coordinator*, only starts the resync and polls for its end. The
//! *target*, whose state is replaced, does the work ([`target`]). It downloads a snapshot from the
//! *source* ([`source`]). [`Service`] answers the requests between them, and
//! `node::integrity::resync` makes the decisions. `ResyncRequest` in `proto/internal.proto`
//! describes each step.

mod files;
mod source;
mod target;
mod wire;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, Weak};

use futures::future::BoxFuture;
use serde::Serialize;
use tokio::sync::oneshot;

use crate::base::lock::lock;
use crate::base::pb::response::Kind as Answer;
use crate::call::retry::Retry;
use crate::consensus::node::event::{Event, ResyncStep};
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::runtime::driver::data_dir::random_number;
use crate::status::Status;
use crate::types::{Index, NodeId};
use wire::{Open, Polls, Request, Response, Session, Step};

/// The result of [`Mailbox::resync`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
#[cfg_attr(feature = "cli", derive(Default, serde::Deserialize), serde(default))]
pub struct Resynced {
    /// The log index of the state that the node has restored. It continues from there.
    pub index: Index,
    /// The member whose state it has restored.
    pub source: NodeId,
    /// The backup of the old state, as a path on the machine of that node. None if the node has no
    /// data directory ([`Durability::Volatile`](crate::Durability::Volatile)), or the replica of a
    /// group had failed or was damaged.
    pub backup: Option<PathBuf>,
}

impl Mailbox {
    /// Replaces the state of the member `node` by that of the majority, while the cluster runs. Call
    /// it on any member. If no difference between the replicas is known, the state of the leader is
    /// used. Returns when the Store of `node` has restored it. It is safe to repeat.
    ///
    /// `node` first keeps its old state as a backup file in its data directory, which is never
    /// deleted automatically. In a group, the file outlasts a move, but not a delete before it. If it
    /// leads, it hands leadership over. It keeps voting and replicating the log, but its reads wait
    /// until the new state is restored.
    ///
    /// In a group, a replica that has failed, or whose Store fails at two snapshots in a row, is deleted
    /// **without a backup**, and a new one is built on the same node. The others must agree
    /// for that, so their leader is the source, whichever one is named.
    ///
    /// The deadline limits only how long `node` may be unreachable. It does not run while snapshots
    /// are written, sent and restored.
    ///
    /// # Errors
    /// `Membership` if `node` is not a member. `Invalid` if no quorum agrees (use
    /// [`Mailbox::resync_from`]), or the Store of `node` cannot read the snapshot. `NotReady` if
    /// the source is down, the backup cannot be written, or the snapshot does not arrive. Only
    /// after `Unknown` may the state have been replaced.
    ///
    /// # Cancel safety
    /// If the future is dropped, the resync either completes, or leaves the state as it is and
    /// removes its backup.
    pub async fn resync(&self, node: NodeId) -> Result<Resynced> {
        self.resync_member(node, None).await
    }

    /// As [`Mailbox::resync`], with the state of the member `source`, even if that one is not in the
    /// majority. Use it if no quorum agrees, or if the majority is wrong.
    ///
    /// # Errors
    /// As [`Mailbox::resync`]; `Membership` if `source` is `node`, or is not a member.
    pub async fn resync_from(&self, node: NodeId, source: NodeId) -> Result<Resynced> {
        self.resync_member(node, Some(source)).await
    }

    fn resync_member(
        &self,
        node: NodeId,
        source: Option<NodeId>,
    ) -> BoxFuture<'_, Result<Resynced>> {
        Box::pin(async move {
            self.check_caller()?;
            if source == Some(node) {
                return Err(Error::Membership(format!("node {node} cannot be its own source")));
            }
            for id in source.into_iter().chain([node]) {
                wire::member(&self.replica, id)?;
            }

            // A failed replica of a group is rebuilt by the catalogue instead.
            if let Some(catalogue) = self.replica.catalogue.as_ref().and_then(Weak::upgrade)
                && let Some((index, source)) =
                    catalogue.rebuild(self.replica.group_id, node, self.timeout()).await?
            {
                return Ok(Resynced { index, source, backup: None });
            }

            // The task outlives this future, so that it can cancel the resync on the target when
            // the guard is dropped.
            let caller = self.replica.host.caller().ok_or(Error::ShuttingDown)?;
            let number = random_number()?;
            let mailbox = self.clone();
            let (_caller_guard, dropped) = oneshot::channel::<()>();
            let work = async move {
                tokio::select! {
                    biased;
                    ended = coordinate(&mailbox, node, number, source) => return ended,
                    _ = dropped => {}
                }
                // If this does not arrive, the target ends the resync when it misses the polls.
                if mailbox.watch().borrow().id != node {
                    wire::send(&mailbox.replica, node, number, Step::Cancel(true)).await?;
                }
                Err(Error::Timeout)
            };
            caller.run(work).await.ok_or_else(|| Error::unknown("this node has stopped"))?
        })
    }
}

/// Starts the resync on the target `node`, and waits for its end. `number` identifies the resync in
/// every request.
async fn coordinate(
    mailbox: &Mailbox,
    node: NodeId,
    number: u64,
    source: Option<NodeId>,
) -> Result<Resynced> {
    if mailbox.watch().borrow().id == node {
        return target::run(mailbox.clone(), source).await;
    }

    // 0 lets the target choose a source in the majority.
    let start = Step::Start(source.unwrap_or(0));
    let mut response = match wire::ask(mailbox, node, number, start).await {
        Err(Error::Unreachable { reason, .. }) => {
            let reason = format!(
                "node {node} does not answer ({reason}): start it, and try again. If its Store fails \
                 at every start while the others work, move its data aside and start it empty"
            );
            return Err(Error::not_ready(reason));
        }
        response => response?,
    };

    while !response.is_done {
        tokio::time::sleep(mailbox.replica.config.heartbeat).await;
        response = match wire::ask(mailbox, node, number, Step::Poll(true)).await {
            Ok(response) => response,
            Err(error @ (Error::Invalid(_) | Error::NotReady { .. })) => return Err(error),
            Err(error) => {
                let why = wire::reason(error);
                return Err(Error::unknown(format!("the resync of node {node}: {why}. Repeat it")));
            }
        };
    }

    let Response { index, source, backup, .. } = response;
    Ok(Resynced { index, source, backup: backup.map(PathBuf::from) })
}

/// Answers the requests of other members that belong to a resync.
#[derive(Debug, Default)]
pub(super) struct Service {
    /// The resync of this node that another member has started. A new one cancels it.
    resync: Mutex<Option<Session>>,
    /// The snapshots that this node offers, at most one for each member.
    offers: Mutex<BTreeMap<NodeId, Session>>,
}

impl Service {
    /// Executes an encoded [`Request`].
    pub(super) async fn respond(&self, mailbox: &Mailbox, request: &[u8]) -> Answer {
        wire::encode_result(self.serve(mailbox, request).await)
    }

    async fn serve(&self, mailbox: &Mailbox, request: &[u8]) -> Result<Response> {
        let Request { number, step, .. } = wire::decode_request(&mailbox.replica, request)?;
        let running = || lock(&self.resync).clone().filter(|s| s.number == number);
        let offer = || lock(&self.offers).values().find(|s| s.number == number).cloned();

        match step.ok_or_else(|| Error::Invalid("unknown step of a resync: upgrade".to_owned()))? {
            Step::Start(source) => {
                let mut resync = lock(&self.resync);
                if resync.as_ref().is_none_or(|session| session.number != number) {
                    let source = (source != 0).then_some(source);
                    let serve = |polls| serve_resync(mailbox.clone(), source, polls);
                    *resync = Some(Session::start(&mailbox.replica, number, serve)?);
                }
                Ok(Response::default())
            }
            Step::Poll(_) => Session::poll(running(), None).await.unwrap_or_else(|| {
                Err(Error::unknown(
                    "that node has restarted, or a newer resync has replaced this one",
                ))
            }),
            Step::Cancel(_) => {
                lock(&self.resync).take_if(|session| session.number == number);
                Ok(Response::default())
            }
            Step::Probe(_) => Ok(Response::default()),
            Step::Name(target) => {
                let source = mailbox.watch().borrow().id;
                mailbox.replica.inbox.complete(Event::Resync(ResyncStep::Name { source, target }));
                Ok(Response::default())
            }
            Step::Advance(above) => {
                let step = |reply| Event::Resync(ResyncStep::Advance { above, reply });
                Ok(Response { index: mailbox.ask(step).await?, ..Response::default() })
            }
            Step::Confirm(_) => {
                let step = |reply| Event::Resync(ResyncStep::Confirm { ticket: number, reply });
                mailbox.ask(step).await.map(|()| Response::default())
            }
            // The first `Open` starts the snapshot. The target repeats it until the response has
            // the header.
            Step::Open(open) if offer().is_none() => self.open(mailbox, number, open).await,
            Step::Open(_) => Session::poll(offer(), None).await.unwrap_or_else(offer_gone),
            Step::Read(offset) => {
                Session::poll(offer(), Some(offset)).await.unwrap_or_else(offer_gone)
            }
        }
    }

    /// Offers a snapshot to the target of a resync. The *ticket* is a random number with which the
    /// target has paused its Store, and which identifies the download.
    async fn open(&self, mailbox: &Mailbox, ticket: u64, open: Open) -> Result<Response> {
        // A request does not prove its sender. The state must reach members only, so the member
        // must confirm the ticket at its recorded address.
        wire::ask(mailbox, open.node, ticket, Step::Confirm(true)).await?;

        let serve = |polls| source::serve(mailbox.clone(), open, polls);
        let mut offers = lock(&self.offers);
        offers.retain(|_, session| session.is_running());
        offers.insert(open.node, Session::start(&mailbox.replica, ticket, serve)?);
        Ok(Response::default())
    }
}

fn offer_gone() -> Result<Response> {
    Err(Error::not_ready("the source no longer offers its snapshot"))
}

/// Runs a resync of this node for as long as its coordinator polls, and reports the result.
async fn serve_resync(mailbox: Mailbox, source: Option<NodeId>, mut polls: Polls) {
    let Some(ended) = polls.during(target::run(mailbox, source)).await else { return };
    let ended = ended.map(|Resynced { index, source, backup }| {
        let backup = backup.map(|path| path.to_string_lossy().into_owned());
        Response { is_done: true, index, source, backup, ..Response::default() }
    });
    polls.finish(ended).await;
}

/// Waits until the Store of this node has applied an index. It makes no read, because a node in
/// the minority may refuse those.
///
/// # Errors
/// `NotReady` at the deadline of `mailbox`.
async fn await_applied(mailbox: &Mailbox, index: Index) -> Result<()> {
    let mut retry = Retry::every(mailbox.replica.config.heartbeat).within(mailbox.timeout());
    loop {
        let Status { id, applied, .. } = mailbox.status().await?;
        if applied >= index {
            return Ok(());
        }
        if !retry.wait().await {
            return Err(Error::not_ready(format!(
                "node {id} has not applied entry {index} in time: check its health"
            )));
        }
    }
}
