//! Decides who may send which request, and passes each request to the code that serves it.
//!
//! A sender counts as a member if its request names this cluster. That guards against wrong
//! addresses. Authentication is the job of the transport: see SECURITY.md.
//!
//! A request may carry a `Question`, a newer kind of request that is encoded in a field of an older
//! one. If this node does not answer the question, it serves the request that carried it.

use std::time::Duration;

use super::{Admin, PeerHandler};
use crate::base::pb;
use crate::base::pb::response::Kind as Answer;
use crate::call::reply::Reply;
use crate::config::LONGEST_TIMEOUT;
use crate::consensus::node::event::{Applied, ComparisonEvent, Event, RestoreEvent, TimeEvent};
use crate::consensus::node::integrity::comparison::wire;
use crate::error::{Error, Result};
use crate::runtime::driver::applier::failures::skipping;
use crate::runtime::host::peer_request::{self, PeerRequest, Question, info};
use crate::runtime::host::{MANY_GROUPS, View, caller};
use crate::types::{ClusterId, RaftId};

#[derive(Clone, Copy)]
enum Sender {
    /// The request names this cluster.
    Member,
    /// The request names no cluster, as those of `raftctl` and of a new node do.
    Stranger,
}

impl PeerHandler {
    pub(super) async fn answer(&self, message: pb::Request) -> Result<Answer> {
        self.check_group(&message)?;
        let sender = self.identify(&message.cluster_id)?;
        let (question, request) = PeerRequest::decode(message);
        self.dispatch(sender, question, request).await
    }

    async fn dispatch(
        &self,
        sender: Sender,
        question: Option<Question>,
        request: PeerRequest,
    ) -> Result<Answer> {
        use PeerRequest::*;
        use Question::*;
        use Sender::*;
        match (sender, question, request) {
            (Stranger, _, Propose(..) | Change(_) | Transfer(_) | Restore(_) | Unknown) => {
                Err(wrong_cluster(&self.replica.view()))
            }

            (_, Some(ClientAddr), _) => Ok(self.client_addr()),
            (Stranger, Some(_), request) => self.or_serve(None, sender, request).await,
            (Member, Some(ResetTime), _) => {
                self.commit(|reply| Event::Time(TimeEvent::Reset { reply })).await
            }
            (Member, Some(BeginService), _) => {
                self.commit(|reply| Event::Restore(RestoreEvent::BeginService { reply })).await
            }
            (Member, Some(Compare(timeout)), _) => self.compare(timeout).await,
            (Member, Some(Skip { index, to, proposed }), request) => {
                let answer = skipping::answer(&self.replica, index, to, proposed);
                self.or_serve(answer, sender, request).await
            }
            (Member, Some(Migrations { to }), request) => {
                self.or_serve(self.migrations(to), sender, request).await
            }

            (_, None, Info(from)) => Ok(Answer::Info(self.info(from).await)),
            (_, None, Found(found)) => Ok(Answer::Info(self.found(*found).await)),

            // A follower never forwards these, so stale leader hints cannot form a loop.
            (_, None, Join(_) | Propose(..) | Change(_) | Transfer(_)) if !self.replica.leads() => {
                Err(Error::NotLeader { leader: self.replica.leader() })
            }
            (_, None, Join(join)) => self.join(join).await,
            (Member, None, Propose(propose, order)) => Ok(self.propose(propose, &order).await),
            (Member, None, Change(change)) => self.change(change).await,
            (Member, None, Transfer(transfer)) => self.transfer(transfer).await,

            (Member, None, Restore(step)) => Ok(self.admin()?.restore(*step).await),
            // These two are for members too, but name the cluster and the receiver in their bodies.
            (_, None, Resync(step)) => Ok(self.admin()?.resync(&step).await),
            (_, None, Archive(poll)) => Ok(self.admin()?.archive(&poll)),
            // Without TLS or `Config::admin_without_tls`, a command may only read the status.
            (_, None, Raftctl(command)) => Ok(self.admin()?.raftctl(&command).await),
            (Member, None, Unknown) => Err(unknown_kind()),
        }
    }

    /// Returns the answer to a question. Without one, serves the request that carried the question.
    async fn or_serve(
        &self,
        answer: Option<Answer>,
        sender: Sender,
        request: PeerRequest,
    ) -> Result<Answer> {
        match answer {
            Some(answer) => Ok(answer),
            None => Box::pin(self.dispatch(sender, None, request)).await,
        }
    }

    fn check_group(&self, message: &pb::Request) -> Result<()> {
        // Requests to bootstrap or join use `group` to say whether their sender runs many groups.
        // In any other request, it must be 0.
        let expected = if caller::enters(message) { self.replica.host.mark() } else { 0 };
        if message.group == expected {
            return Ok(());
        }
        Err(Error::WrongCluster(match (message.group, expected) {
            (MANY_GROUPS, 0) | (0, MANY_GROUPS) => "one of the two nodes is a Raft, and the \
                other is Groups: they cannot be in one cluster. Correct the address"
                .to_owned(),
            (group, _) => format!("this node has no raft group {group}"),
        }))
    }

    /// Fails for the id of another cluster, whatever the request is.
    fn identify(&self, cluster_id: &[u8]) -> Result<Sender> {
        if cluster_id.is_empty() {
            return Ok(Sender::Stranger);
        }
        let view = self.replica.view();
        match view.cluster() {
            Some((ours, _)) if ClusterId::from_slice(cluster_id) == Some(ours) => {
                Ok(Sender::Member)
            }
            Some(_) | None => Err(wrong_cluster(&view)),
        }
    }

    fn admin(&self) -> Result<&dyn Admin> {
        let admin = self.admin.as_ref().ok_or_else(unknown_kind)?;
        Ok(admin.as_ref())
    }

    fn client_addr(&self) -> Answer {
        let node_id = self.replica.view().identity.map_or(0, |identity| identity.node_id);
        Answer::Info(info::client_addr_answer(node_id, self.replica.client_addr()))
    }

    /// Has this leader append the entry of an event, and answers once that is committed.
    async fn commit(&self, event: fn(Reply<Applied>) -> Event) -> Result<Answer> {
        // The sender ends the request at its caller's deadline.
        let Applied { index, .. } = self.replica.ask(LONGEST_TIMEOUT, event).await?;
        Ok(Answer::Done(pb::Done { index, waits: None }))
    }

    async fn compare(&self, timeout: Duration) -> Result<Answer> {
        let timeout = timeout.min(LONGEST_TIMEOUT);
        let compare = |reply| Event::Comparison(ComparisonEvent::Compare { reply });
        let comparison = self.replica.ask(timeout, compare).await?;
        Ok(peer_request::reply(comparison.index, wire::encode(comparison).into()))
    }

    #[cfg(feature = "sqlite")]
    fn migrations(&self, to: RaftId) -> Option<Answer> {
        self.replica.known_migrations(to).map(|digests| peer_request::reply(0, digests))
    }

    #[cfg(not(feature = "sqlite"))]
    fn migrations(&self, _: RaftId) -> Option<Answer> {
        None
    }

    async fn transfer(&self, pb::Transfer { to }: pb::Transfer) -> Result<Answer> {
        // On the wire, 0 means that the leader chooses its successor.
        self.ask(|reply| Event::Transfer { to: (to != 0).then_some(to), reply }).await?;
        Ok(Answer::Done(pb::Done::default()))
    }
}

/// The error for a request that must name this cluster, and does not.
fn wrong_cluster(view: &View) -> Error {
    let Some((ours, _)) = view.cluster() else { return Error::NoLeader };
    Error::WrongCluster(format!(
        "this node belongs to cluster {ours}; correct the address, or the data directory"
    ))
}

fn unknown_kind() -> Error {
    Error::Membership("this node does not know this kind of request: upgrade it".to_owned())
}
