//! Bootstraps a cluster together with other nodes, or finds an existing one. `start` does this on
//! an empty directory.
//!
//! Every node asks the others for their state in rounds ([`pb::Found`]), and then [`decide`]s:
//!
//! ```text
//!            a peer has a cluster          ┌──────── it names this node ──────► start from it
//!   ask ────────────────────────────► enter┤
//!    │                                     └──────── it does not ─────────────► join it
//!    │ all are empty, and there          lowest node id          all have agreed
//!    ├────────────────────────► propose ────────────────► agree ────────────────► commit
//!    │ a peer is missing
//!    └────────────────────────► wait, and report which
//! ```
//!
//! The bootstrap record holds a new random cluster id, and every initial member with the nonce of
//! its data directory (its incarnation). To agree is to store the record durably. To commit is to
//! write it as the first record of the log; from then on the node returns it to any peer that asks.
//!
//! Why there is one cluster at most:
//! - a record takes effect when its proposer commits it, after *all* initial members have agreed to
//!   it and while it has agreed to no other record; each of them is empty then;
//! - only nodes that have committed a record report it as in effect, and a node uses an answer only
//!   if it has agreed to nothing since it asked. So the old answer of a node that has since lost
//!   its disk is ignored once others have agreed to another record;
//! - two records with the same initial members need the agreement of the same nodes, including both
//!   proposers, so only one can get it;
//! - a node agrees to a record with other initial members (possible with seeds) only after the
//!   proposer of the first record reports that it has withdrawn it. If that proposer has lost its
//!   disk, the same initial members must agree again;
//! - a wiped initial member has another nonce than the one in the record, so it cannot adopt the
//!   record, and joins like any new node.
//!
//! If the Stores of the initial members begin with different states, the one with the largest state
//! proposes, and the record lists the others as learners. They receive its state as any new member
//! does, and are then promoted (R48). A node that is meant not to vote is a learner, too, and stays one.
//!
//! A proposer that crashes before the commit continues with the record that it agreed to. If it
//! crashes after the commit, the others wait until it is back and returns the record. Waiting is
//! always safe, because a waiting node holds no data.

mod config;
pub(crate) mod decide;
pub(super) mod messages;
mod peer;
mod round;
#[cfg(test)]
mod tests;
mod voters;

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use futures::FutureExt;
use slog::{debug, info, warn};
use tokio::time::{Instant, sleep};

use super::context::Context;
use super::inquiry::{INFO_TIMEOUT, RECONNECT_INTERVAL};
use super::join::Sighting;
use crate::call::retry::Retry;
use crate::consensus::replica::changes::check_addr;
use crate::error::{Error, Result};
use crate::runtime::driver::data_dir::{Opened, blocking, random_failed};
use crate::runtime::host::bootstrap_inbox::{BootstrapRequest, BootstrapRequests};
use crate::runtime::host::standing::Contents;
use crate::types::{ClusterId, Incarnation, Membership};
use config::BootstrapConfig;
use decide::{Step, check, decide, may_agree};
use peer::{Answer, Answers, BootstrapPeer};
use round::{Round, peer_from_pb, to_answer};

/// The maximum number of addresses that are learned from peers.
const MAX_LEARNED: usize = 64;
/// The interval at which a waiting node repeats its log line.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// The pause between rounds of asking the peers, once this node has agreed to a bootstrap record (a
/// proposed initial membership).
const AGREED_PAUSE: Duration = Duration::from_millis(50);
/// The pause before the round that a new peer triggers. A peer that asks but never answers is new
/// after every round, so without a pause several such nodes trigger each other in a busy loop.
const NEW_PEER_PAUSE: Duration = Duration::from_millis(25);

/// The result of a bootstrap.
#[derive(Debug)]
pub(crate) enum End {
    /// The directory belongs to the cluster that it has bootstrapped with the others, from this
    /// record.
    Bootstrapped(Opened, Membership),
    /// A cluster exists, which this node must join.
    Join(Opened, Sighting),
}

/// The state of this node during a bootstrap. Its methods take `self` by value where they write,
/// because the data directory moves to a blocking thread for that.
struct Bootstrap<'a> {
    cx: &'a Context,
    opened: Opened,
    /// This node, as it describes itself to its peers.
    me: BootstrapPeer,
    /// Whether this node has changed its agreement to a bootstrap record since the round began.
    agreed_since: bool,
    /// The peers that answered in the last round, or have sent a request since.
    present: BTreeSet<Incarnation>,
    /// A configuration conflict that a peer's request has revealed.
    conflict: Option<Error>,
    /// Whether the DNS name that all nodes share as their seed has ever resolved to a bootstrapping
    /// node.
    name_resolves: bool,
    /// Whether a configuration conflict makes this node wait for a cluster, instead of failing.
    /// That holds for a learner, and for a node that was joining a cluster that has disappeared:
    /// the list of such a node may be meant only for joining.
    waits_at_conflict: bool,
    /// Why a peer has forbidden any bootstrap in the last round.
    obstacle: Option<String>,
    began: Instant,
    /// The last reason for waiting that was logged, and when.
    reported: Option<(String, Instant)>,
}

/// Bootstraps or finds a cluster. `given` are the addresses that the user named. `was_joining` is
/// true if this node has already tried to join a cluster, which has then disappeared.
///
/// # Errors
/// A configuration error that waiting cannot fix, with the remedy; or an error of the log.
pub(crate) async fn run(
    cx: &Context,
    opened: Opened,
    given: &[String],
    was_joining: bool,
    requests: &mut BootstrapRequests,
) -> Result<End> {
    let addr = cx.addr();
    let expect = cx.host().config.bootstrap_expect;
    let config = match BootstrapConfig::behind_name(&addr, given, expect) {
        Some(config) if cx.caller.has_common_names() => config,
        Some(_) | None => BootstrapConfig::new(&addr, given, expect)?,
    };

    let is_learner = !cx.host().config.auto_promote;
    let me = BootstrapPeer {
        node_id: opened.identity.node_id,
        incarnation: opened.identity.incarnation,
        addr,
        config,
        protocol: cx.host().config.newest_protocol(),
        agreed: opened.agreed()?,
        heard: Vec::new(),
        state: cx.host().view().standing.own.map(Into::into),
        is_durable: cx.host().view().standing.is_durable,
        is_learner,
    };

    let bootstrap = Bootstrap {
        cx,
        opened,
        me,
        agreed_since: false,
        present: BTreeSet::new(),
        conflict: None,
        name_resolves: false,
        waits_at_conflict: was_joining || is_learner,
        obstacle: None,
        began: Instant::now(),
        reported: None,
    };
    bootstrap.run(requests).await
}

impl Bootstrap<'_> {
    async fn run(mut self, requests: &mut BootstrapRequests) -> Result<End> {
        let mut backoff = Retry::with_backoff();
        let mut quick = Retry::every(AGREED_PAUSE);
        let timeout = self.cx.host().config.request_timeout.min(INFO_TIMEOUT);
        loop {
            // Ask the peers, and answer their requests meanwhile.
            self.agreed_since = false;
            let addrs = self.addrs_to_ask();
            let mut round =
                round::ask(self.cx.caller.clone(), self.me.clone(), addrs, timeout).boxed();
            let Round { answers, failures, name_resolves, claimant, obstacle, contents } = loop {
                tokio::select! {
                    biased;
                    round = &mut round => break round,
                    Some(ask) = requests.next() => self = self.answer(ask).await?,
                }
            };

            self.obstacle = obstacle;
            self.name_resolves |= name_resolves;
            if let Some(conflict) = self.conflict.take().filter(|_| !self.waits_at_conflict) {
                return Err(conflict);
            }
            // Answers from before this node agreed to a record may be out of date.
            if self.agreed_since {
                continue;
            }

            self.record_answers(&answers);
            let step = decide(&self.me, &answers, ClusterId::random().map_err(random_failed)?);
            let step = match (step, claimant) {
                // The peer at `addr` has claimed the bootstrap of a cluster of one (R47). It gives
                // up the claim when it sees this node's agreement, but it might bootstrap without
                // asking again. So this node must not commit while the claim stands.
                (Step::Commit(_), Some(addr)) => {
                    Step::Wait(format!("waiting for {addr}, which bootstraps a cluster with lead"))
                }
                (Step::Refuse(e), _) if self.waits_at_conflict => Step::Wait(e.to_string()),
                (step, _) => self.defer_to_peers(step, &contents),
            };

            match self.defer_if_unsafe(self.require_min_members(step)) {
                Step::Adopt(record) => return self.commit(record, "adopted").await,
                Step::Commit(record) => return self.commit(record, "bootstrapped").await,
                Step::Join(through, cluster) => return Ok(self.join(through, cluster, &answers)),
                Step::Propose(record) => self = self.agree(Some(record)).await?,
                Step::Withdraw => self = self.agree(None).await?,
                Step::Refuse(e) => return Err(e),
                Step::Wait(text) => {
                    if self.report_waiting(messages::with_failures(text, &failures)) {
                        backoff = Retry::with_backoff();
                    }
                    let retry = if self.me.agreed.is_some() { &mut quick } else { &mut backoff };
                    self = self.wait(retry, requests).await?;
                }
            }
        }
    }

    /// Turns a proposal or a commit into a wait if a peer may hold data (`obstacle`), or if a
    /// peer's Store has larger contents than this node's, which the bootstrap would replace (R47,
    /// R48).
    fn defer_to_peers(&self, step: Step, contents: &[(String, Option<Contents>)]) -> Step {
        if !matches!(step, Step::Propose(_) | Step::Commit(_)) {
            return step;
        }
        // Once this node has agreed, the initial members are fixed, and contents are no longer
        // compared: `Contents::exceed` is false if `own` is None.
        let own = self.cx.host().view().standing.own.filter(|_| self.me.agreed.is_none());
        let larger = contents.iter().find(|(_, theirs)| Contents::exceed(*theirs, own));
        let reason = self.obstacle.clone().or(larger.map(|(addr, _)| messages::holds_more(addr)));
        reason.map_or(step, Step::Wait)
    }

    /// Refuses to bootstrap a cluster that could never elect a leader. Joining an existing one is
    /// allowed.
    fn require_min_members(&self, step: Step) -> Step {
        let count = self.me.config.count();
        let min = self.cx.host().config.min_members;
        if count >= min {
            return step;
        }
        match step {
            Step::Propose(_) | Step::Commit(_) => Step::Refuse(too_few(count, min)),
            Step::Wait(text) => Step::Wait(format!(
                "{text}; unless one of those nodes belongs to a cluster, this node fails: {}",
                too_few(count, min)
            )),
            step @ (Step::Adopt(_) | Step::Join(..) | Step::Withdraw | Step::Refuse(_)) => step,
        }
    }

    /// Answers requests until the pause ends, or until a new peer or an agreement makes another
    /// round useful.
    async fn wait(mut self, retry: &mut Retry, requests: &mut BootstrapRequests) -> Result<Self> {
        let mut over = pin!(retry.wait());
        loop {
            tokio::select! {
                biased;
                _ = &mut over => return Ok(self),
                Some(ask) = requests.next() => {
                    let from = ask.found.from.as_ref();
                    let from = from.and_then(|f| Incarnation::from_slice(&f.incarnation));
                    let is_new_peer = from.is_some_and(|from| self.present.insert(from));
                    self = self.answer(ask).await?;
                    if self.agreed_since {
                        return Ok(self);
                    }
                    if is_new_peer {
                        sleep(NEW_PEER_PAUSE).await;
                        return Ok(self);
                    }
                }
            }
        }
    }

    /// The reason not to bootstrap yet, if the only seed is a DNS name for all nodes. Unlike a
    /// fixed list, DNS can omit the members of a cluster that still exists.
    fn reason_to_wait(&self) -> Option<String> {
        let name = self.me.config.common_name(&self.me.addr)?;
        let view = self.cx.host().view();
        // A member of some cluster has recently connected to this node, and takes it for a member.
        if let Some(foreign) = self.cx.host().reports().foreign.recent_member(&view) {
            return Some(format!(
                "{foreign}. This node joins that cluster once {name} resolves to one of its \
                 members; to create a new cluster instead, stop the existing one"
            ));
        }
        if !self.name_resolves {
            return Some(format!("{name} has not resolved to any initial member yet"));
        }
        // If this node was a member and has lost its disk, the other members still know its
        // address, and reconnect within `RECONNECT_INTERVAL`.
        let is_early = view.is_known && self.began.elapsed() < RECONNECT_INTERVAL;
        is_early.then(|| {
            "this node is checking whether members of an existing cluster still connect to it"
                .to_owned()
        })
    }

    /// Turns a proposal or a commit into a wait while `reason_to_wait` returns a reason.
    fn defer_if_unsafe(&self, step: Step) -> Step {
        let Some(reason_to_wait) = self.reason_to_wait() else { return step };
        match step {
            Step::Propose(_) | Step::Commit(_) => {
                Step::Wait(format!("all initial members are running; {reason_to_wait}"))
            }
            Step::Wait(text) => Step::Wait(format!("{text}; {reason_to_wait}")),
            step @ (Step::Adopt(_) | Step::Join(..) | Step::Withdraw | Step::Refuse(_)) => step,
        }
    }

    /// The addresses to ask in the next round.
    fn addrs_to_ask(&self) -> BTreeSet<String> {
        let agreed = self.me.agreed.iter().flat_map(|r| &r.members).map(|m| &m.addr);
        let given = self.me.config.addrs.iter().chain(&self.cx.host().config.peers);
        let all = given.chain(agreed).chain(&self.me.heard);
        all.filter(|addr| **addr != self.me.addr).cloned().collect()
    }

    /// Records which peers answered, and the addresses that they know. With a fixed list of initial
    /// members, further addresses are ignored.
    fn record_answers(&mut self, answers: &Answers) {
        self.present.clear();
        for answer in answers.values() {
            let Answer::Empty(c) = answer else { continue };
            self.present.insert(c.incarnation);
            self.learn_addresses(c);
        }
    }

    fn learn_addresses(&mut self, other: &BootstrapPeer) {
        let me = &mut self.me;
        if me.config.expect.is_none() || !me.config.fit(&me.addr, &other.config, &other.addr) {
            return;
        }
        let agreed = other.agreed.iter().flat_map(|r| &r.members).map(|m| &m.addr);
        for addr in [&other.addr].into_iter().chain(agreed).chain(&other.heard) {
            let known = me.config.addrs.contains(addr) || me.heard.contains(addr);
            if !known
                && *addr != me.addr
                && me.heard.len() < MAX_LEARNED
                && check_addr(addr).is_ok()
            {
                me.heard.push(addr.clone());
            }
        }
    }

    /// Answers a peer's bootstrap request, which may propose a record.
    async fn answer(mut self, ask: BootstrapRequest) -> Result<Self> {
        let BootstrapRequest { found, reply } = ask;
        let from =
            found.from.and_then(peer_from_pb).filter(|c| c.incarnation != self.me.incarnation);
        if let Some(from) = from {
            self.learn_addresses(&from);
            self.conflict = self.conflict.take().or_else(|| self.conflict_with(&from));
            if let Some(Ok(proposed)) = found.propose.map(Membership::from_pb) {
                let min = self.cx.host().config.min_members;
                // The reasons that keep this node from proposing also keep it from agreeing.
                let allowed = match proposed.members.len() {
                    count if count < min => Err(too_few(count, min).to_string()),
                    _ => self.reason_to_wait().or(self.obstacle.clone()).map_or(Ok(()), Err),
                };
                match allowed.and_then(|()| may_agree(&self.me, &from, &proposed)) {
                    Ok(()) if self.me.agreed.as_ref() == Some(&proposed) => {}
                    Ok(()) => self = self.agree(Some(proposed)).await?,
                    Err(e) => {
                        debug!(self.cx.host().logger, "rejected a bootstrap proposal";
                            "proposed_by" => from.node_id, "addr" => &from.addr, "reason" => &e);
                    }
                }
            }
        }

        // NB: a failed send is harmless. A peer that has stopped waiting for the answer asks again.
        let _ = reply.send(to_answer(&self.me, self.cx.host().view().standing));
        Ok(self)
    }

    /// The configuration conflict with the peer that sent a request, if any. It is checked on
    /// receipt, because the conflict may stop that peer before this node can query it.
    fn conflict_with(&self, from: &BootstrapPeer) -> Option<Error> {
        let me = &self.me;
        let listed = me.config.addrs.contains(&from.addr);
        if !listed && !me.config.fit(&me.addr, &from.config, &from.addr) {
            return None;
        }
        let mut answers = Answers::new();
        answers.insert(from.addr.clone(), Answer::Empty(from.clone()));
        check(me, &answers).err()
    }

    /// Durably agrees to a bootstrap record. None withdraws the agreement.
    async fn agree(self, record: Option<Membership>) -> Result<Self> {
        let Self { mut opened, cx, mut me, .. } = self;
        if record.is_some() {
            cx.host().check_creation()?;
        }
        me.agreed.clone_from(&record);
        let opened = blocking(move || opened.agree(record.as_ref()).map(|()| opened)).await?;
        if let Some(record) = &me.agreed {
            info!(cx.host().logger, "agreed to bootstrap a cluster"; "cluster" => %record.cluster_id,
                "members" => record.members.len());
        }
        Ok(Self { opened, me, agreed_since: true, ..self })
    }

    /// Writes the record as the beginning of the log. `how` is the verb of the log line.
    async fn commit(self, record: Membership, how: &'static str) -> Result<End> {
        let Self { mut opened, cx, .. } = self;
        let members: Vec<String> = record.members.iter().map(|m| m.addr.clone()).collect();
        cx.replica.set_waiting("");
        info!(cx.host().logger, "{} a cluster together with others", how;
            "cluster" => %record.cluster_id, "members" => members.join(" "));
        if let Some(source) = peer::proposer(&record).filter(|_| voters::has_source(&record)) {
            warn!(cx.host().logger, "the Stores of the initial members begin with different states; \
                all take that of one node, and vote once they have it"; "source" => source.node_id);
        }

        blocking(move || opened.bootstrap(&record).map(|()| End::Bootstrapped(opened, record)))
            .await
    }

    /// Ends the bootstrap, so that the caller joins `cluster`. The result holds the address of each
    /// member that has answered, and the newest membership among their answers.
    fn join(self, through: String, cluster: ClusterId, answers: &Answers) -> End {
        let mut sighting = Sighting { cluster, through: vec![through], membership: None };
        for (addr, answer) in answers {
            let Answer::Member { membership, .. } = answer else { continue };
            sighting.through.push(addr.clone());
            let known = sighting.membership.into_iter().chain(membership.clone());
            sighting.membership = known.max_by_key(|m| m.index);
        }
        End::Join(self.opened, sighting)
    }

    /// Reports what this node is waiting for, if that has changed or was logged long ago. Returns
    /// whether it has changed.
    fn report_waiting(&mut self, text: String) -> bool {
        let now = Instant::now();
        let (has_changed, is_overdue) = match &self.reported {
            Some((last, at)) => (*last != text, now.duration_since(*at) >= LOG_INTERVAL),
            None => (true, false),
        };
        if has_changed || is_overdue {
            // A short wait is normal, so only a repetition is a warning.
            if is_overdue {
                warn!(self.cx.host().logger, "no cluster yet"; "reason" => &text);
            } else {
                info!(self.cx.host().logger, "no cluster yet"; "reason" => &text);
            }
            self.cx.replica.set_waiting(&text);
            self.reported = Some((text, now));
        }
        has_changed
    }
}

/// The error for fewer initial members than `Config::min_members`.
pub(crate) fn too_few(count: usize, min: usize) -> Error {
    let members = if count == 1 { "member" } else { "members" };
    let reason = format!(
        "a cluster bootstrapped with {count} {members} could never elect a leader: the first \
         election waits for {min}; give start the addresses of at least {min} nodes, the same list \
         on each, or lower Config::min_members"
    );
    Error::Config { field: "min_members", reason }
}
