//! Calls of a group on a node that runs no replica of it.
//!
//! A command goes to the last known leader, and follows its hints. It has a sequence number in a
//! session of this node, so a retry is applied once at most (R23). Under protocol version 8, the
//! commands of a list have none, and are not sent again after an unknown outcome. A query goes to
//! any replica.
//! A call that has had no effect by its deadline fails with the cause of its last refusal.
//!
//! `Target` also comes here if the local replica cannot serve. A *hint* is the leader that a
//! refusal names. The `Route` of a group remembers between calls which node to ask next, and the
//! sequence numbers of this node.

use std::convert::Infallible;
use std::future::pending;
use std::mem;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;

use super::Target;
use super::answers::{fail, is_undecided, with_replies};
use super::cause::Cause;
use crate::base::lock::lock;
use crate::base::pb::{self, response::Kind as Answer};
use crate::base::protocol::RESUMABLE_LISTS;
use crate::call::reply::{Reply, Waiter, clock, reply};
use crate::consensus::multi_raft::node_of;
use crate::consensus::node::envelope::{self, KeyUse};
use crate::consensus::node::event::{Again, Applied, Freshness, Proposal};
use crate::consensus::replica::forward::{self, commands, deadlines};
use crate::consensus::replica::outcomes;
use crate::error::{Error, Leader, Result, legacy};
use crate::groups::route::{Route, State};
use crate::mailbox::many::InOrder;
use crate::runtime::driver::multi_raft_io::calls::{Attempts, Call, Gate};
use crate::runtime::host::Phase;
use crate::state::typed::remote::Replies;
use crate::status::gate::{self, Sort};
use crate::transport::wire::Frame;
use crate::types::sessions::{Sender, SessionId};
use crate::types::{NodeId, RaftId};

/// Added to the raft id of a node in group 0, it is the origin of that node's session. No replica
/// has such an id.
const OF_NODE: RaftId = 1 << 61;

/// A query ends with the error of a Store once the replicas have returned this many, because the
/// cause is then the query, and not the disk of one node.
const MAX_STORE_ERRORS: u32 = 3;

/// A command ends with an unknown outcome once leaders have reported an unknown outcome this often.
/// After a skip or a refusal (R58) they report one for every repeat, and each repeat takes an entry
/// of the log.
const MAX_UNDECIDED: u32 = 3;

/// The most time that is set aside for the way to a node and back.
const MAX_ROUND_TRIP: Duration = Duration::from_millis(500);

/// The sequence numbers of commands in flight. Dropping them *settles* them: the commands are not
/// sent again.
struct SequenceNumbers<'a> {
    route: &'a Route,
    first: u64,
}

impl Drop for SequenceNumbers<'_> {
    fn drop(&mut self) {
        lock(&self.route.state).open.remove(&self.first);
    }
}

/// A request to a node. If its caller gives up first, the next call begins with another node,
/// because this one may hang.
struct Unanswered<'a> {
    route: &'a Route,
    /// None once the request has ended.
    node: Option<RaftId>,
}

impl Drop for Unanswered<'_> {
    fn drop(&mut self) {
        if let Some(node) = self.node {
            // No node needs to have this id: `Route::choose` takes the first one from here on.
            lock(&self.route.state).next = node + 1;
        }
    }
}

impl Route {
    async fn ask(
        &self,
        target: &Target,
        attempts: &mut Attempts<'_>,
        node: RaftId,
        call: Call,
    ) -> Result<Answer> {
        let mut unanswered = Unanswered { route: self, node: Some(node) };
        let response = ask(target, attempts, node, call).await;
        unanswered.node.take();
        response
    }

    fn of(target: &Target) -> Result<Arc<Self>> {
        let shared = &target.shared;
        let mut routes = lock(&shared.routes);
        // Under the lock, so that the route of a deleted group does not come back.
        if !shared.exists(target.id) {
            return Err(target.no_such_group());
        }

        let new = || Self {
            admission: shared.hub.admission.for_group(),
            tally: shared.tally(&target.kind),
            state: Mutex::default(),
        };
        Ok(routes.entry(target.id).or_insert_with(|| Arc::new(new())).clone())
    }

    /// Checks the size of a command and the limits of calls in flight. Returns the handle through
    /// which the command is answered, and the waiter of its caller.
    fn admit(&self, target: &Target, data: &[u8]) -> Result<(Reply<Applied>, Waiter<Applied>)> {
        let size = data.len() as u64;
        let limit = target.shared.config.max_entry_size;
        if size > limit {
            return Err(Error::TooLarge { size, limit });
        }
        target.shared.hub.host.gate.admit(Sort::Hosted, gate::Call::Write)?;
        Ok(reply(Some(self.admission.admit(size)?)))
    }

    /// Gives these commands consecutive numbers.
    fn number(&self, proposals: &mut [Proposal]) -> SequenceNumbers<'_> {
        let mut state = lock(&self.state);
        let first = state.last_number + 1;
        state.open.insert(first);
        state.last_number += proposals.len().max(1) as u64;
        (first..).zip(proposals).for_each(|(number, p)| p.again = Again::Own(number));
        SequenceNumbers { route: self, first }
    }

    /// The node to ask now. A silent node is asked, through a third node, only if a hint has named
    /// it as the leader, or if no other node is heard.
    fn choose(&self, target: &Target) -> Result<Option<RaftId>> {
        let shared = &target.shared;
        if shared.hub.host.phase() >= Phase::Stopping {
            return Err(Error::ShuttingDown);
        }

        let catalogue = shared.catalogue.read();
        let entry = catalogue.group(target.id).filter(|entry| !entry.is_deleting);
        let entry = entry.ok_or_else(|| target.no_such_group())?;
        let State { next, leader, .. } = *lock(&self.state);

        // A replica that is being removed may never answer, so only a leader's hint leads to it.
        let no_voter_stays = !entry.staying().any(|id| !entry.awaits(id));
        let stays =
            |id: &&RaftId| **id != entry.leaving() || node_of(**id) == next || no_voter_stays;
        let nodes = || entry.replicas.iter().filter(stays).map(|id| node_of(*id));

        let is_reachable = |node| shared.hub.hears(node) || (node == next && node == leader);
        let is_any_reachable = nodes().any(is_reachable);
        let candidates = || nodes().filter(|node| is_reachable(*node) || !is_any_reachable);

        // The nodes take turns in the order of their ids, from `next` on. `next` is 0 before the
        // first failure, and then the first listed replica is asked.
        let later = candidates().filter(|node| *node >= next).min().or_else(|| candidates().min());
        Ok(if next == 0 { candidates().next() } else { later })
    }

    /// Chooses the next node after `asked` has not served the call. `hint` is the node id of the
    /// leader that `asked` has named, or 0. Returns whether it names another node.
    fn move_on(&self, target: &Target, asked: RaftId, hint: NodeId) -> bool {
        let view = target.shared.hub.host.view();
        let leader = view.membership.as_ref().and_then(|m| m.by_node(hint)).map(|m| m.raft_id);
        let leader = leader.filter(|node| *node != asked);
        let mut state = lock(&self.state);
        state.next = leader.unwrap_or(asked + 1);
        state.leader = leader.unwrap_or(0);
        leader.is_some()
    }
}

/// Proposes a command that needs this version of the program, and returns its reply.
pub(super) async fn propose(
    target: &Target,
    key: Option<(&[u8], KeyUse)>,
    command: Bytes,
    program: u32,
) -> Result<Applied> {
    (target.check)(&command).map_err(Error::into_invalid)?;
    let Some((key, used)) = key else {
        return propose_numbered(target, command, false, program).await.map_err(legacy::for_caller);
    };

    let data = envelope::with_key(key, used, &command).map_err(Error::Invalid)?;
    let began = clock::Time::now();
    let first = propose_numbered(target, data.clone(), true, program).await;
    let Err(Error::ReplyLost { .. }) = first else { return first.map_err(legacy::for_caller) };

    // The command was applied, and the group remembers its reply under the key. A repeat fetches
    // that reply.
    let rest = Target { timeout: target.timeout.saturating_sub(began.elapsed()), ..target.clone() };
    propose_numbered(&rest, data, true, program).await.map_err(|error| match error {
        Error::Rejected(_) => legacy::for_caller(error),
        _ => Error::unknown("the entry was applied, and its reply has not reached this node"),
    })
}

/// Proposes one command under a new sequence number, and retries it until the timeout. `keyed` is
/// true if `data` begins with an idempotency key.
async fn propose_numbered(
    target: &Target,
    data: Bytes,
    keyed: bool,
    program: u32,
) -> Result<Applied> {
    let route = Route::of(target)?;
    let (reply, waiter) = route.admit(target, &data)?;
    let deadline = target.shared.hub.host.deadline(target.timeout);
    let proposal = Proposal { keyed, ..Proposal::new(data, reply, Again::Allowed, deadline) };

    let cause = Cause::default();
    let sending = send(target, (&route, &cause), vec![proposal], program);
    let result = cause.explain(beside(sending, waiter.wait(target.timeout)).await);
    route.tally.metrics.proposal_ended(result.as_ref().err());
    result
}

/// Proposes commands in order, as `Mailbox::propose_many` does, with few requests.
pub(super) async fn propose_many(target: &Target, commands: &[Bytes], program: u32) -> Replies {
    let Ok(route) = Route::of(target) else {
        return commands.iter().map(|_| Err(target.no_such_group())).collect();
    };
    let shared = &target.shared;
    let admit = |data: &Bytes| {
        (target.check)(data).map_err(Error::into_invalid).and_then(|()| route.admit(target, data))
    };

    let mut call = InOrder::new(commands, target.timeout, &shared.hub.host);
    while let Some(part) = call.next_part(shared.config.max_entry_size, &admit) {
        let rest = Target { timeout: call.left(), ..target.clone() };
        let cause = Cause::default();
        let waiting = async {
            for waiter in part.waiters {
                let result = cause.explain(async { waiter?.wait(call.left()).await }.await);
                route.tally.metrics.proposal_ended(result.as_ref().err());
                call.record(result);
            }
        };
        beside(send(&rest, (&route, &cause), part.proposals, program), waiting).await;
    }
    call.outcomes
}

/// Runs `sending` until `waiting` has its result.
async fn beside<T>(sending: impl Future<Output = ()>, waiting: impl Future<Output = T>) -> T {
    tokio::select! {
        biased;
        never = async { sending.await; pending::<Infallible>().await } => match never {},
        result = waiting => result,
    }
}

/// Sends proposals until their callers have answers: a single one, or many in order.
async fn send(
    target: &Target,
    (route, cause): (&Route, &Cause),
    mut proposals: Vec<Proposal>,
    program: u32,
) {
    let shared = &target.shared;
    let view = target.shared.hub.host.view();
    let Some((identity, (cluster, own))) = view.identity.zip(view.cluster()) else { return };
    let session = SessionId { origin: OF_NODE | own, start: identity.boot, token: shared.token };
    let protocol = view.membership.as_ref().map_or(0, |nodes| nodes.protocol);
    let is_list = proposals.first().is_some_and(|first| first.is_resumable);
    let numbers = if is_list && protocol < RESUMABLE_LISTS {
        proposals.iter_mut().for_each(Proposal::send_once);
        None
    } else {
        Some(route.number(&mut proposals))
    };

    let began = clock::Time::now();
    let mut followed_hint = false;
    let mut undecided = 0;
    let mut sent = proposals.len();
    let mut attempts = Attempts::new(&shared.hub);
    while !proposals.is_empty() {
        let Ok(node) = route.choose(target) else {
            return fail(proposals, || route.choose(target).err().unwrap_or(Error::Dropped));
        };

        if let Some(node) = node {
            proposals.retain(|proposal| proposal.reply.begin());
            if proposals.is_empty() {
                return;
            }
            // A late response fits only an attempt with the same commands.
            if mem::replace(&mut sent, proposals.len()) != proposals.len() {
                attempts = Attempts::new(&shared.hub);
            }
            if let Some(numbers) = &numbers {
                // No command below the lowest open number is sent again, so the replicas can forget
                // those numbers (R23).
                let settled = lock(&route.state).open.first().copied().unwrap_or(numbers.first);
                let sender = Arc::new(Sender { session, settled });
                for proposal in &mut proposals {
                    if let Again::Own(number) | Again::Of(_, number) = proposal.again {
                        proposal.again = Again::Of(sender.clone(), number);
                    }
                }
            }
            let request = pb::Request {
                cluster_id: Bytes::copy_from_slice(&cluster.to_bytes()),
                kind: Some(pb::request::Kind::Propose(commands::pack(&proposals))),
                order: deadlines::encode(&proposals, shared.hub.host.uptime()),
                ..pb::Request::default()
            };

            let patience = Some(patience(target.timeout.saturating_sub(began.elapsed())));
            let call = Call::Request(request, Some(Gate { program, patience }));
            let asked = clock::Time::now();
            let response = route.ask(target, &mut attempts, node, call).await;
            // Only a prompt report of an unknown outcome counts towards `MAX_UNDECIDED`, because a
            // late one may only mean that the Store of the leader is slow.
            let is_prompt = asked.elapsed() < shared.config.request_timeout / 2;

            // A late response to an earlier attempt is preferred. Only the attempt that was applied
            // gets the Store's reply, and a retry would end in `ReplyLost`.
            let mut late = attempts.late_responses().find_map(with_replies);
            let is_lost = late.is_none() && response.as_ref().is_err_and(Error::outcome_unknown);
            if is_lost && numbers.is_none() {
                late = Box::pin(await_replies(target, route, &attempts)).await;
            }
            let response = late.map_or(response, Ok);

            // The node has refused the commands at the `Gate`, where they wait for the program
            // version that they need. So this attempt had no effect.
            if let Err(Error::NotReady { reason, .. }) = &response {
                proposals.iter().for_each(|proposal| proposal.reply.retract());
                return fail(proposals, || Error::not_ready(reason.clone()));
            }

            cause.record(target, node, &response);
            let hint = if let Ok(Answer::Refused(r)) = &response { r.leader_id } else { 0 };
            undecided += u32::from(is_prompt && response.as_ref().is_ok_and(is_undecided));

            let limit = shared.config.max_entry_size;
            // Answer the callers whose outcome is final, and keep the proposals to send again.
            proposals = if is_list {
                forward::finish_ordered(proposals, response, limit).0
            } else {
                forward::finish_unordered(proposals, response, limit).collect()
            };
            // Dropping a proposal that is in doubt reports `Unknown`.
            if proposals.is_empty() || undecided == MAX_UNDECIDED {
                return;
            }

            // Two nodes may name each other, so only every second hint is followed without a pause.
            followed_hint = route.move_on(target, node, hint) && !followed_hint;
            if followed_hint {
                continue;
            }
        }
        pause(target).await;
    }
}

/// How long the remote node may hold a command until the group has the version that the command
/// needs. The rest of the time is for the refusal to arrive before the deadline.
fn patience(left: Duration) -> Duration {
    left - (left / 4).min(MAX_ROUND_TRIP)
}

/// Waits for the replies to commands that cannot be sent again, until the group answers a read.
async fn await_replies(target: &Target, route: &Route, attempts: &Attempts<'_>) -> Option<Answer> {
    let mut answered = std::pin::pin!(async {
        while let Ok(node) = route.choose(target) {
            if let Some(node) = node {
                if probe(target, node).await {
                    return;
                }
                route.move_on(target, node, 0);
            }
            pause(target).await;
        }
    });
    loop {
        let ended = clock::timeout(target.shared.config.heartbeat, answered.as_mut()).await;
        let late = attempts.late_responses().find_map(with_replies);
        if late.is_some() || ended.is_some() {
            return late;
        }
    }
}

/// Answers a query. Without one, it returns only the index of a linearizable read.
pub(super) async fn query(
    target: &Target,
    query: Option<Bytes>,
    freshness: Freshness,
) -> Result<Applied> {
    let size = query.as_ref().map_or(0, Bytes::len) as u64;
    let limit = target.shared.config.max_entry_size;
    if size > limit {
        return Err(Error::TooLarge { size, limit });
    }

    // A restore itself reads without a query.
    if query.is_some() {
        target.shared.hub.host.gate.admit(Sort::Hosted, gate::Call::Read)?;
    }
    let route = Route::of(target)?;
    let _permit = route.admission.admit_read(size)?;

    let cause = Cause::default();
    let began = clock::Time::now();
    let attempts = async {
        let mut store_errors = 0;
        loop {
            if let Some(node) = route.choose(target)? {
                let left = target.timeout.saturating_sub(began.elapsed());
                let call = match query.clone() {
                    Some(query) => Call::Query(query, freshness, Some(left)),
                    None => Call::ReadIndex,
                };
                let response =
                    route.ask(target, &mut Attempts::new(&target.shared.hub), node, call).await;
                cause.record(target, node, &response);

                // The error of a Store arrives as an unknown outcome. Its text already has the
                // prefix of `Error::fatal`, which is removed so that it does not appear twice.
                let has_run = query.is_some() && matches!(response, Ok(Answer::Proposed(_)));
                match response.and_then(answer_of) {
                    Err(Error::Unknown { reason }) if has_run => {
                        store_errors += 1;
                        if store_errors == MAX_STORE_ERRORS {
                            return Err(Error::fatal(
                                reason.trim_start_matches(&Error::fatal("").to_string()),
                            ));
                        }
                    }
                    Err(error) if is_transient(&error) => {}
                    Err(error) if is_shed_early(target, began, &error) => {}
                    result => return result,
                }
                route.move_on(target, node, 0);
            }
            pause(target).await;
        }
    };

    let result = clock::timeout(target.timeout, attempts).await;
    let result = cause.explain(result.unwrap_or(Err(Error::Timeout)));
    route.tally.metrics.read_ended(result.as_ref().err());
    result
}

/// Whether the replica on this node answers a read before the deadline.
pub(super) async fn probe(target: &Target, node: RaftId) -> bool {
    let mut attempts = Attempts::new(&target.shared.hub);
    let read = ask(target, &mut attempts, node, Call::ReadIndex);
    let response = clock::timeout(target.timeout, read).await;
    response.is_some_and(|response| response.and_then(answer_of).is_ok())
}

/// Whether another replica may answer a query that has failed with this error.
fn is_transient(error: &Error) -> bool {
    error.outcome_unknown() || (error.is_retryable() && !matches!(error, Error::Overloaded { .. }))
}

/// Whether a query was shed although its caller has most of its time left. A Store of bytes and a
/// database judge a query by `Config::request_timeout`, which is as long as they let it wait (R70).
pub(super) fn is_shed_early(target: &Target, began: clock::Time, error: &Error) -> bool {
    error.is_shed() && began.elapsed() < target.timeout / 2
}

fn answer_of(response: Answer) -> Result<Applied> {
    let outcome = match response {
        Answer::Proposed(mut proposed) => proposed.outcomes.pop().unwrap_or_default(),
        Answer::Refused(r) => pb::Outcome { index: 0, kind: Some(pb::outcome::Kind::Refused(r)) },
        Answer::Info(_) | Answer::Joined(_) | Answer::Done(_) => pb::Outcome::default(),
    };
    outcomes::applied(outcome, 0, 0)
}

async fn ask(
    target: &Target,
    attempts: &mut Attempts<'_>,
    node: RaftId,
    call: Call,
) -> Result<Answer> {
    // `forward::response` uses the leader only for the address in an error, so a blank one does.
    let leader = Leader { id: 0, addr: String::new() };
    let response = match attempts.call_any_way(node, target.id, call).await {
        Ok(Frame::Response(response)) => Ok(response),
        // The text says why the `Gate` of the call has stayed closed.
        Ok(Frame::Chunk(closed)) => {
            return Err(Error::not_ready(String::from_utf8_lossy(&closed).into_owned()));
        }
        Ok(_) => return Err(Error::unknown("an unknown response")),
        Err(error) => Err(error),
    };
    forward::response(&leader, response)
}

async fn pause(target: &Target) {
    clock::sleep(target.shared.config.heartbeat / 4).await;
}
