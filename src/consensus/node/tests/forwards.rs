//! Carries forwarded requests to the leader, in their wire form. A request is a packet, which a
//! test can delay or lose. Its response returns at once, even over a link that is cut.

use std::collections::BTreeMap;

use super::cluster::{Cluster, Load, Packet};
use crate::base::pb::{self, request::Kind, response::Kind as Answer};
use crate::call::reply::reply;
use crate::consensus::node::event::{Change, Changed, Event};
use crate::consensus::replica::forward::{Forwarding, commands};
use crate::consensus::replica::{changes, outcomes};
use crate::error::{Error, Result};
use crate::types::deadline::Deadline;
use crate::types::{Membership, NodeId};

/// An answer, and the leader's membership after a change.
type Response = Result<(Answer, Option<Membership>)>;
/// Returns the response once the leader has answered.
type Pending = Box<dyn FnMut() -> Option<Response>>;

/// The forwarded requests that have no response yet, by their number.
#[derive(Default)]
pub(super) struct Forwards {
    sent: BTreeMap<u64, (NodeId, Forwarding)>,
    served: BTreeMap<u64, Pending>,
    count: u64,
}

impl Forwards {
    /// The process that has sent these requests has ended. They may still reach the leader.
    pub(super) fn drop_calls_of(&mut self, id: NodeId) {
        self.sent.retain(|_, (from, _)| *from != id);
    }
}

impl Cluster {
    pub(super) fn forward(&mut self, from: NodeId, mut forwarding: Forwarding) {
        let Some(request) = forwarding.request() else { return };
        self.forwards.count += 1;
        let (number, to) = (self.forwards.count, forwarding.leader.id);
        self.forwards.sent.insert(number, (from, forwarding));
        self.net.push_back(Packet { from, to, load: Load::Forward(number, request) });
    }

    pub(super) fn serve(&mut self, id: NodeId, number: u64, request: Kind) {
        match decode(request) {
            Ok((event, pending)) => {
                self.push(id, event);
                self.forwards.served.insert(number, pending);
            }
            Err(error) => self.respond(number, Err(error)),
        }
    }

    pub(super) fn break_call(&mut self, number: u64) {
        self.finish(number, Err(Error::unknown("the connection broke")), None);
    }

    pub(super) fn return_responses(&mut self) {
        for (number, mut pending) in std::mem::take(&mut self.forwards.served) {
            match pending() {
                Some(response) => self.respond(number, response),
                None => drop(self.forwards.served.insert(number, pending)),
            }
        }
    }

    fn respond(&mut self, number: u64, response: Response) {
        let refused = |error| (Answer::Refused(outcomes::refuse(&error, None)), None);
        let (answer, membership) = response.unwrap_or_else(refused);
        self.finish(number, Ok(answer), membership.as_ref());
    }

    fn finish(&mut self, number: u64, answer: Result<Answer>, membership: Option<&Membership>) {
        let Some((from, forwarding)) = self.forwards.sent.remove(&number) else { return };
        if let Some(rest) = self.at(from).finish(forwarding, answer, membership) {
            self.forward(from, rest);
        }
    }
}

fn decode(request: Kind) -> Result<(Event, Pending)> {
    Ok(match request {
        Kind::Propose(request) => propose(request),
        Kind::Join(join) => change(changes::from_join(join)?),
        Kind::Change(request) => change(changes::from_pb(request)?),
        Kind::Transfer(pb::Transfer { to }) => {
            let (reply, mut waiter) = reply(None);
            let done = |()| (Answer::Done(pb::Done::default()), None);
            let event = Event::Transfer { to: (to != 0).then_some(to), reply };
            (event, Box::new(move || Some(waiter.answer()?.map(done))))
        }
        other => unreachable!("{other:?} is never forwarded"),
    })
}

fn propose(request: pb::Propose) -> (Event, Pending) {
    let (proposals, mut waiter) =
        commands::unpack(request, std::iter::repeat(Deadline::UNKNOWN), |_, _| Ok(()));
    let pending = move || Some(Ok((outcomes::proposed(waiter.answers()?, u64::MAX), None)));
    (Event::ProposeAll(proposals), Box::new(pending))
}

fn change(change: Change) -> (Event, Pending) {
    let (reply, mut waiter) = reply(None);
    let done = |changed: Changed| (Answer::Done(changes::done(&changed)), Some(changed.membership));
    (Event::Change { change, reply }, Box::new(move || Some(waiter.answer()?.map(done))))
}
