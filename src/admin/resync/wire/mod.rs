//! The requests of a resync. They travel in [`PeerRequest::Resync`].
//!
//! Invariants:
//! - Every request is idempotent and is answered promptly. Long work runs in a [`Session`], which
//!   the sender polls, and which ends when the polls do.
//! - A request must name the cluster and its receiver, as those of a restore do.

use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

pub(super) use crate::base::internal::{
    Open, ResyncRequest as Request, ResyncResponse as Response, resync_request::Step,
};
use crate::base::pb::{self, refused::Code, response::Kind as Answer};
use crate::call::retry::Retry;
use crate::error::{Error, Leader, Result};
use crate::mailbox::Mailbox;
use crate::runtime::driver::replica_handle::{ReplicaHandle, wrong_receiver};
use crate::runtime::host::peer_request::{self, PeerRequest};
use crate::types::{Member, NodeId};

/// A session ends if it is not polled for this long, plus two request timeouts.
const IDLE: Duration = Duration::from_secs(10);
/// A member that does not answer a probe or a cancellation within this time counts as down.
const PROMPT: Duration = Duration::from_secs(3);

/// The member with this node id.
///
/// # Errors
/// `Membership` if this node id is not in the membership, or that member has not joined yet.
pub(super) fn member(replica: &ReplicaHandle, node: NodeId) -> Result<Member> {
    let view = replica.view();
    let member = view.membership.as_ref().and_then(|m| m.by_node(node));
    let lack = if replica.is_hosted() {
        "has no replica of this group"
    } else {
        "is not a member, or has not joined"
    };
    let unknown = || Error::Membership(format!("node {node} {lack}"));
    member.filter(|member| member.has_joined()).cloned().ok_or_else(unknown)
}

/// Sends a step to a member. Retries until the deadline of `mailbox` while it does not answer.
///
/// # Errors
/// The member's `Invalid`, `NotReady` or `Unknown`. If it does not answer: `Unreachable` if no
/// request has arrived there, otherwise `Unknown`.
pub(super) async fn ask(
    mailbox: &Mailbox,
    node: NodeId,
    number: u64,
    step: Step,
) -> Result<Response> {
    let mut retry = Retry::every(mailbox.replica.config.heartbeat).within(mailbox.timeout());
    let mut may_have_arrived = false;
    loop {
        let reason = match send(&mailbox.replica, node, number, step).await {
            Ok(answer) => return decode_result(answer),
            Err(error @ Error::Unreachable { .. }) if !may_have_arrived => {
                if retry.wait().await {
                    continue;
                }
                return Err(error);
            }
            Err(Error::Unreachable { reason, .. } | Error::Unknown { reason }) => reason,
            Err(error) => return Err(error),
        };

        // Waiting for a lost response may have used up the whole deadline. So the first loss is
        // retried whatever the deadline says.
        let is_first_loss = !may_have_arrived;
        may_have_arrived = true;
        if !is_first_loss && !retry.wait().await {
            return Err(Error::unknown(format!("node {node} does not answer ({reason})")));
        }
    }
}

/// Sends a step to a member once.
///
/// `number` identifies the resync or the download. It is 0 for a step that belongs to neither.
pub(super) async fn send(
    replica: &ReplicaHandle,
    node: NodeId,
    number: u64,
    step: Step,
) -> Result<Answer> {
    let Member { raft_id, addr, .. } = member(replica, node)?;
    let view = replica.view();
    let (cluster, _) = view.cluster().ok_or(Error::NoLeader)?;
    let cluster = Bytes::copy_from_slice(&cluster.to_bytes());
    let request = Request { cluster, to: raft_id, number, step: Some(step) };
    let request = PeerRequest::Resync(request.encode_to_vec().into()).encode();

    let config = &replica.config;
    let timeout = match step {
        Step::Probe(_) | Step::Cancel(_) => config.request_timeout.min(PROMPT),
        _ => config.request_timeout,
    };
    replica.send(&view.reach(Leader { id: node, addr }), request, timeout).await
}

/// Decodes a request, and checks that it is meant for this member.
pub(super) fn decode_request(replica: &ReplicaHandle, bytes: &[u8]) -> Result<Request> {
    let request = Request::decode(bytes)
        .map_err(|error| Error::Invalid(format!("a step of a resync does not decode: {error}")))?;
    let is_ours = |(cluster, me): (crate::types::ClusterId, u64)| {
        request.cluster[..] == cluster.to_bytes() && request.to == me
    };
    if !replica.view().cluster().is_some_and(is_ours) {
        return Err(wrong_receiver());
    }
    Ok(request)
}

/// Encodes the result of a step. Of an error, only the text and a rough kind reach the peer.
pub(super) fn encode_result(result: Result<Response>) -> Answer {
    let (code, message) = match result {
        Ok(response) => return peer_request::reply(0, response.encode_to_vec().into()),
        Err(error @ Error::Invalid(_)) => (Code::Invalid, reason(error)),
        Err(error @ Error::Unknown { .. }) => (Code::UnknownOutcome, reason(error)),
        Err(Error::WrongCluster(reason)) => (Code::WrongCluster, reason),
        Err(error) => (Code::Dropped, reason(error)),
    };
    Answer::Refused(pb::Refused { code: code.into(), message, ..pb::Refused::default() })
}

/// The inverse of [`encode_result`].
pub(super) fn decode_result(answer: Answer) -> Result<Response> {
    let unexpected = || Error::unknown("the member sent an unexpected response");
    match answer {
        Answer::Refused(refused) => Err(match Code::try_from(refused.code) {
            Ok(Code::Invalid) => Error::Invalid(refused.message),
            Ok(Code::Dropped) => Error::not_ready(refused.message),
            // Also for a wrong receiver: an earlier request may have reached the right member.
            _ => Error::unknown(refused.message),
        }),
        other => {
            let bytes = peer_request::reply_in(other).ok_or_else(unexpected)?;
            Response::decode(bytes).map_err(|_| unexpected())
        }
    }
}

/// The text of an error, without the name of its kind.
pub(super) fn reason(error: Error) -> String {
    match error {
        Error::Invalid(reason)
        | Error::Membership(reason)
        | Error::NotReady { reason, .. }
        | Error::Unknown { reason } => reason,
        other => other.to_string(),
    }
}

/// A request for the state of a session, or for its chunk at an offset.
type Poll = (Option<u64>, oneshot::Sender<Result<Response>>);

/// The handle of a task that a peer polls. The task ends when the last handle is dropped.
#[derive(Clone, Debug)]
pub(super) struct Session {
    pub(super) number: u64,
    polls: mpsc::Sender<Poll>,
}

impl Session {
    /// Starts the task in the node's runtime.
    pub(super) fn start<F: Future<Output = ()> + Send + 'static>(
        replica: &ReplicaHandle,
        number: u64,
        serve: impl FnOnce(Polls) -> F,
    ) -> Result<Self> {
        let (polls, receiver) = mpsc::channel(1);
        let idle = IDLE + 2 * replica.config.request_timeout;
        replica.host.caller().ok_or(Error::ShuttingDown)?.detach(serve(Polls { receiver, idle }));
        Ok(Self { number, polls })
    }

    pub(super) fn is_running(&self) -> bool {
        !self.polls.is_closed()
    }

    /// Returns the response of the task. None if there is no such task any more.
    pub(super) async fn poll(
        session: Option<Self>,
        offset: Option<u64>,
    ) -> Option<Result<Response>> {
        let (reply, replied) = oneshot::channel();
        session?.polls.send((offset, reply)).await.ok()?;
        replied.await.ok()
    }
}

/// The task's end of a [`Session`]. Sending a response fails only if the peer has timed out, and
/// then it polls again.
#[derive(Debug)]
pub(super) struct Polls {
    receiver: mpsc::Receiver<Poll>,
    idle: Duration,
}

impl Polls {
    /// The next poll. None if the session has ended.
    pub(super) async fn next(&mut self) -> Option<Poll> {
        timeout(self.idle, self.receiver.recv()).await.ok()?
    }

    /// Runs `work`, and answers polls with an empty response meanwhile. None if the session ends
    /// first.
    pub(super) async fn during<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        let answer = async {
            while let Some((_, reply)) = self.next().await {
                drop(reply.send(Ok(Response::default())));
            }
        };
        tokio::select! {
            biased;
            ended = work => Some(ended),
            () = answer => None,
        }
    }

    /// Answers all further polls with this result, because a response may get lost. An `Error`
    /// cannot be cloned, so the result is kept in its encoded form.
    pub(super) async fn finish(mut self, result: Result<Response>) {
        let answer = encode_result(result);
        while let Some((_, reply)) = self.next().await {
            drop(reply.send(decode_result(answer.clone())));
        }
    }
}

#[cfg(test)]
mod released;
