//! Finds members whose addresses have changed, and announces a new address of this node.
//!
//! The membership records one address for each member. A node that restarts at another address has
//! *moved*. The others still connect to its old address, and correcting the membership needs a
//! leader, which may itself need the vote of the moved node. So the nodes must be able to find each
//! other without the membership.
//!
//! `run` runs beside the event loop for the whole life of the node, and makes one round in each
//! election timeout. If this node has moved or has lost contact, a round takes these steps:
//!
//! 1. *Probe.* Send an `Info` request to every known address. A node answers with its identity, its
//!    leader, its membership, and the further addresses that it knows.
//! 2. Probe the addresses that were new in those answers.
//! 3. Record in the host's `View` where each member has answered, and give these addresses to the
//!    transport. The membership itself does not change.
//! 4. *Announce.* If this node has moved, ask the leader to commit its new address.
//!
//! Suppose nodes 1 and 2 restart with each other's address. Node 1 probes its own old address,
//! where node 2 answers, and from then on sends its Raft messages for node 2 there. Node 2 does the
//! same. Now they can elect a leader, and both announce their addresses to it.
//!
//! A node that runs on a *copy* of a data directory also looks as if it had moved. The difference
//! is that the *original* still answers at the old address. The copy then stops (R56).
//!
//! Invariants:
//! - the address of a member is changed only to one where it has just answered, and the handshake
//!   still verifies its identity;
//! - addresses in answers are probed, not trusted, and their number is limited.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use slog::{info, warn};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

use crate::base::pb::InfoAnswer;
use crate::base::pb::request::Kind;
use crate::base::pb::response::Kind as Answer;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::event::{Change, Event};
use crate::consensus::replica::{changes, outcomes};
use crate::error::{Error, Result};
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::host::caller::Caller;
use crate::runtime::host::{Phase, View};
use crate::status::{MemberStatus, Role, Status};
use crate::transport::Peer;
use crate::types::{ClusterId, Identity, Incarnation, Membership, RaftId};

/// The maximum number of new addresses from one answer that are probed in a round.
const MAX_NAMED: usize = 32;
/// A leader searches for unreachable members only once in this many election timeouts. It still has
/// a quorum, so the search is not urgent.
const LEADER_INTERVAL: u32 = 8;

/// The answers, each with the address that gave it.
type Answers = Vec<(String, InfoAnswer)>;

/// Decides when a node searches for missing members.
#[derive(Debug, Default)]
pub(crate) struct Search {
    /// For how many election timeouts in a row this node has been without contact.
    rounds: u32,
}

impl Search {
    /// Whether to search now. Called once per election timeout.
    pub(crate) fn is_due(&mut self, status: &Status) -> bool {
        if !has_lost_contact(status) {
            self.rounds = 0;
            return false;
        }
        self.rounds = self.rounds.saturating_add(1);
        // Do not search in the first election timeout without contact: the cause may be an ordinary
        // election.
        match status.role {
            // A leader searches in the rounds 2, 10, 18 and so on. Any other node searches in every
            // round from the second on.
            Role::Leader => self.rounds % LEADER_INTERVAL == 2,
            _ => self.rounds > 1,
        }
    }
}

/// Whether this node has lost contact with a member that it needs: any member if it leads,
/// otherwise the leader.
fn has_lost_contact(status: &Status) -> bool {
    // An empty incarnation marks a member that was added but has not joined yet. Such a member
    // cannot be found.
    let silent = |m: &MemberStatus| m.reachable == Some(false) && !m.incarnation.is_empty();
    let leads = |m: &MemberStatus| m.id == status.leader_id;
    match status.role {
        Role::Leader => status.members.iter().any(silent),
        // A learner never campaigns, so it may still name a dead leader. Also, a leader whose
        // messages arrive may have moved away from the address to which this node replies.
        _ => {
            // `refusal` is not empty if the process at the member's address rejects this node. A
            // `leader_id` of 0 means that no leader is known.
            let lost = |m: &MemberStatus| silent(m) || !m.refusal.is_empty();
            status.leader_id == 0 || status.members.iter().any(|m| leads(m) && lost(m))
        }
    }
}

/// Announces this node's address and searches for missing members, once per election timeout.
/// `addr` is the address that this node advertises. Returns when the node stops.
pub(crate) async fn run(replica: &Arc<ReplicaHandle>, addr: &str) {
    let period = replica.config.election_timeout();
    let mut ticker = interval_at(Instant::now() + period, period);
    ticker.set_missed_tick_behavior(MissedTickBehavior::Skip);
    tokio::select! {
        biased;
        () = replica.reached(Phase::Stopping) => {}
        () = run_at(replica, addr, ticker) => {}
    }
}

/// The loop of `run`, with one round for each tick of `ticker`. It returns only after it has
/// reported a fatal error, because this node runs on a copy.
async fn run_at(replica: &Arc<ReplicaHandle>, addr: &str, mut ticker: Interval) {
    let mut search = Search::default();
    // Whether the leader has had this node's address at some time in this run. The node announces
    // nothing after that, so that an address that an operator sets later is not overwritten.
    let mut announced = zoo::has(Bug::MoveUnannounced);
    let mut last_error = None;
    loop {
        let begun = Instant::now();
        let view = replica.view();
        let due = search.is_due(&replica.status.borrow());
        // The local membership has the right address, but a later entry that this node has not
        // applied yet may have another one. So the leader must confirm the address. The local
        // membership is then checked again, because it may have changed during the request.
        if !announced && moved(&view, addr).is_none() {
            let recorded = is_recorded(replica, &view, addr).await;
            announced = recorded && moved(&replica.view(), addr).is_none();
        }

        // This node's identity, if it still has to announce its address.
        let moved = moved(&replica.view(), addr).filter(|_| !announced);
        if due || moved.is_some() {
            let answers = probe_addresses(replica, &view, addr).await;
            if let Some(identity) = moved {
                // If another process answers under this node's raft id, this node has not moved: it
                // runs on a copy, and must stop.
                let is_original =
                    |info| view.cluster().is_some_and(|(_, me)| view.is_twin(me, addr, info));
                if let Some((at, _)) = answers.iter().find(|(_, info)| is_original(info)) {
                    return replica.fatal.report(copy_error(identity, at));
                }

                let result = announce(replica, identity, addr, &answers).await;
                let logger = &replica.logger;
                let error = result.err().map(|e| e.to_string());
                match &error {
                    None => info!(logger, "announced a new address"; "addr" => addr),
                    Some(_) if error == last_error => {}
                    Some(reason) => warn!(logger, "could not announce the new address yet";
                        "addr" => addr, "reason" => reason),
                }
                announced = error.is_none();
                last_error = error;
            }
        }

        // After a slow round, wait a full period before the next one.
        if begun.elapsed() > ticker.period() / 4 {
            ticker.reset();
        }
        ticker.tick().await;
    }
}

/// Checks that no other process runs as this member at the address that the membership has for it
/// (R56). `enter` calls this before a node starts from a directory that has a cluster.
///
/// # Errors
/// That this node runs on a copy, and what to do.
pub(super) async fn refuse_copy(replica: &ReplicaHandle) -> Result<()> {
    let view = replica.view();
    let Some((identity, (cluster, me))) = view.identity.zip(view.cluster()) else { return Ok(()) };
    let member = view.membership.as_ref().and_then(|m| m.by_raft(me));
    let Some((member, caller)) = member.zip(replica.host.caller()) else { return Ok(()) };
    // This node listens at the member's address, so no other process can. That does not follow with
    // `advertise_addr`: a copy with the same settings advertises the same address, but listens
    // elsewhere.
    if member.addr == view.addr && replica.config.advertise_addr.is_none() {
        return Ok(());
    }

    let limit = replica.config.election_timeout() / 2;
    let addrs = BTreeSet::from([member.addr.clone()]);
    // The outer timeout also covers a slow DNS lookup. If it expires, the start continues: the
    // other members ask the old address too, before they accept a new one.
    let answers = tokio::time::timeout(limit, ask(&caller, cluster, &addrs, limit)).await;

    // The request may have reached this very process. An answer comes from another process if it
    // has another address or another boot counter (the number of starts of the directory).
    let is_original = |(_, info): &(String, InfoAnswer)| {
        info.raft_id == me && (info.addr != view.addr || info.boot != identity.boot)
    };
    if answers.unwrap_or_default().iter().any(is_original) {
        return Err(copy_error(identity, &member.addr));
    }
    Ok(())
}

fn copy_error(Identity { node_id, .. }: Identity, original: &str) -> Error {
    Error::Membership(format!(
        "node {node_id} is running at {original}, so this node runs on a copy of its data \
         directory. To move the node, stop it there first. To make a separate cluster from the \
         copy, run `raftctl recover` on it: docs/recovery.md#copied-data-directories"
    ))
}

/// Whether the leader's membership has `addr` as the address of this node. False if the leader
/// cannot be asked. The caller has checked that the local membership has `addr`.
async fn is_recorded(replica: &Arc<ReplicaHandle>, view: &View, addr: &str) -> bool {
    if replica.leads() {
        // The local membership is that of the leader. It is current once all committed entries are
        // applied.
        let status = replica.status.borrow();
        return status.applied >= status.commit;
    }
    let (Some(caller), Some(leader), Some((_, me))) =
        (replica.host.caller(), replica.leader(), view.cluster())
    else {
        return false;
    };

    let answers = caller.infos(&[leader.addr], replica.config.election_timeout()).await;
    // Only the answer of a node that still considers itself the leader counts.
    let leads = |info: &&InfoAnswer| info.leader_id == info.node_id;
    let recorded =
        answers.iter().map(|(_, info)| info).find(leads).and_then(|info| info.membership.as_ref());
    let member = recorded.and_then(|m| m.members.iter().find(|member| member.raft_id == me));
    member.is_some_and(|member| member.addr == addr)
}

/// Steps 1 to 3 of a round: probes the addresses, records where members have answered, and returns
/// all answers from this cluster. `addr` is this node's own address.
///
/// If an answer shows that this node was removed, it also begins the end of the node.
async fn probe_addresses(replica: &Arc<ReplicaHandle>, view: &View, addr: &str) -> Answers {
    let Some((cluster, me)) = view.cluster() else { return Vec::new() };
    let Some(caller) = replica.host.caller() else { return Vec::new() };
    let timeout = replica.config.election_timeout() / 2;
    let known = known(view, addr);
    let mut answers = ask(&caller, cluster, &known, timeout).await;
    let named = named(&answers, |at| at != addr && !known.contains(at));
    answers.extend(ask(&caller, cluster, &named, timeout).await);

    // Ignore this node's own answer, and answers whose boot counter shows that they come from a
    // copy of a data directory. `boot_counters` is a lock guard. While it is held, no handshake can
    // record a peer's address.
    let boot_counters = replica.host.boot_counters();
    let runs = |info: &InfoAnswer| boot_counters.check(info.raft_id, info.boot, &info.addr).is_ok();
    let running = || answers.iter().filter(|(_, info)| info.raft_id != me && runs(info));
    if !replica.host.was_removed() && running().any(|(_, info)| removes(info, me)) {
        // The leader may not know this node's address, so no peer would report the removal in a
        // handshake.
        info!(replica.logger, "this node was removed from the cluster");
        replica.note_removal();
        // This wakes `leave::end_when_removed`, which stops the node.
        replica.host.departure.notify_one();
    }

    // The raft id of each peer, with the address at which it has answered.
    let there = running().map(|(at, info)| (info.raft_id, at.clone())).collect();
    let mut has_changed = false;
    replica.update_view(|View { membership, addresses, generation, .. }| {
        // Discard the answers if the view has changed meanwhile: a peer's handshake may have
        // reported a newer address.
        let same = *generation == view.generation;
        let Some(m) = membership.as_ref().filter(|_| same) else { return };
        // `found` records the addresses of the members that this node knows. `met` adds the peers
        // whose join this node has not applied yet.
        has_changed = addresses.found(m, &there);
        for peer in running().filter_map(|(at, info)| answering_peer(at, info)) {
            has_changed |= addresses.met(m, peer);
        }
    });
    drop(boot_counters);

    if has_changed {
        info!(replica.logger, "the discovered addresses of members have changed";
            "places" => replica.view().addresses.beside().collect::<Vec<_>>().join(" "));
        replica.host.set_peers(&caller);
    }
    answers
}

/// Whether the membership in this answer shows that this node was removed.
fn removes(info: &InfoAnswer, me: RaftId) -> bool {
    let membership = info.membership.clone().map(Membership::from_pb);
    membership.is_some_and(|m| m.is_ok_and(|m| m.was_removed(me)))
}

/// The peer that has answered at `at`. An answer has no field for the incarnation (the random id of
/// the data directory), so that is taken from the peer's own entry in its membership. None if there
/// is no such entry.
fn answering_peer(at: &str, info: &InfoAnswer) -> Option<Peer> {
    let member = info.membership.as_ref()?.members.iter().find(|m| m.raft_id == info.raft_id)?;
    Some(Peer {
        raft_id: info.raft_id,
        node_id: info.node_id,
        incarnation: Incarnation::from_slice(&member.incarnation)?,
        addr: at.to_owned(),
    })
}

/// Sends `Info` to these addresses, and returns the answers from members of `cluster`.
async fn ask(
    caller: &Caller,
    cluster: ClusterId,
    addrs: &BTreeSet<String>,
    timeout: Duration,
) -> Answers {
    let addrs: Vec<String> = addrs.iter().cloned().collect();
    let mut answers = caller.infos(&addrs, timeout).await;
    answers.retain(|(_, info)| info.cluster_id[..] == cluster.to_bytes());
    answers
}

/// The addresses to probe first: those in the membership, those learned since, and the configured
/// ones, except this node's own `addr`. They include this node's old address, which another member
/// may have now.
fn known(view: &View, addr: &str) -> BTreeSet<String> {
    let places = view.membership.iter().flat_map(|m| view.addresses.places(m));
    let all = places.chain(view.seeds.iter().map(String::as_str));
    all.filter(|at| *at != addr).map(str::to_owned).collect()
}

/// The valid addresses in the answers for which `new` is true, at most `MAX_NAMED` of each answer.
fn named(answers: &Answers, new: impl Fn(&str) -> bool) -> BTreeSet<String> {
    let of_one = |info: &InfoAnswer| {
        let members = info.membership.iter().flat_map(|m| &m.members);
        // `places` holds the addresses that the peer knows besides those in its membership.
        let all = info.places.iter().chain(members.map(|member| &member.addr));
        let fit = all.filter(|at| new(at) && changes::check_addr(at).is_ok());
        fit.take(MAX_NAMED).cloned().collect::<Vec<_>>()
    };
    answers.iter().flat_map(|(_, info)| of_one(info)).collect()
}

/// The identity of this node if it has moved, that is, if the local membership has another address
/// for it than `addr`. None otherwise, also if that membership lacks this node.
fn moved(view: &View, addr: &str) -> Option<Identity> {
    let (_, me) = view.cluster()?;
    let member = view.membership.as_ref()?.by_raft(me)?;
    view.identity.filter(|_| member.addr != addr)
}

/// Asks the leader to record `addr` as this node's address in the membership. Succeeds once the
/// leader reports the change as committed or as pending.
async fn announce(
    replica: &Arc<ReplicaHandle>,
    Identity { node_id, incarnation, cluster, boot }: Identity,
    addr: &str,
    answers: &Answers,
) -> Result<()> {
    let change = Change::Announce { node_id, incarnation, addr: addr.to_owned() };
    let timeout = replica.config.election_timeout();
    if replica.leads() {
        replica.ask(timeout, |reply| Event::Change { change, reply }).await?;
        return Ok(());
    }

    let Some(caller) = replica.host.caller() else { return Err(Error::ShuttingDown) };
    let cluster = cluster.map(|(id, _)| id);

    // A partitioned member may name an old leader, so try every leader that an answer names. A
    // member that knows no leader sends an empty address.
    let leaders: BTreeSet<&String> = answers.iter().map(|(_, info)| &info.leader_addr).collect();
    let mut result = Err(Error::NoLeader);
    for leader in leaders.into_iter().filter(|at| !at.is_empty()) {
        let mut kind = changes::to_request(&change);
        if let Kind::Change(change) = &mut kind {
            // The leader needs the boot counter to detect an older copy of this directory.
            change.boot = boot;
        }
        result = match caller.call(leader, cluster, kind, timeout).await {
            Ok(Some(Answer::Done(_))) => return Ok(()),
            // The two zeros are a size and its limit, which matter only for `TooLarge`.
            Ok(Some(Answer::Refused(refused))) => Err(outcomes::error(&refused, 0, 0)),
            Ok(_) => Err(Error::unknown("the leader sent a response of the wrong kind")),
            Err(e) => Err(Error::Unreachable { addr: leader.clone(), reason: e.to_string() }),
        };
    }
    result
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::consensus::replica::input::Input;
    use crate::types::{ConfState, Member};
    use tokio::time::{interval, timeout};

    fn ticker() -> Interval {
        interval(Config::default().election_timeout())
    }

    fn view() -> View {
        let membership = Membership {
            cluster_id: ClusterId::from_u128(9),
            index: 5,
            conf_state: ConfState { voters: vec![1, 2, 3], ..ConfState::default() },
            members: [1, 2, 3].map(Member::numbered).into(),
            next_raft_id: 4,
            protocol: 1,
        };
        View { membership: Some(membership), ..View::default() }
    }

    #[test]
    fn a_leader_searches_for_silent_members_and_others_for_a_leader() {
        let silent = |incarnation: &str| MemberStatus {
            reachable: Some(false),
            incarnation: incarnation.to_owned(),
            ..MemberStatus::default()
        };
        let rounds = |status: &Status| {
            let mut search = Search::default();
            (0..20).filter(|_| search.is_due(status)).count()
        };
        let alone = Status::default();
        assert_eq!(rounds(&alone), 19, "all but the first");
        let follows = Status { leader_id: 2, ..alone.clone() };
        assert_eq!(rounds(&follows), 0);
        let gone = MemberStatus { id: 2, ..silent("x") };
        assert_eq!(rounds(&Status { members: vec![gone], ..follows.clone() }), 19);
        let refusal = "another node is at this address".to_owned();
        let elsewhere = MemberStatus { id: 2, refusal, ..MemberStatus::default() };
        assert_eq!(rounds(&Status { members: vec![elsewhere], ..follows.clone() }), 19);
        let other = MemberStatus { id: 3, ..silent("x") };
        assert_eq!(rounds(&Status { members: vec![other], ..follows }), 0, "its leader tells");
        let leads = Status { role: Role::Leader, leader_id: 1, ..alone };
        assert_eq!(rounds(&leads), 0);
        assert_eq!(rounds(&Status { members: vec![silent("x")], ..leads.clone() }), 3);
        assert_eq!(rounds(&Status { members: vec![silent("")], ..leads }), 0, "not there yet");
    }

    /// The leader, as [`view`] has it, at n1:1.
    fn leader() -> Arc<ReplicaHandle> {
        let replica = Arc::new(ReplicaHandle::for_tests(Config::default()));
        let Member { node_id, incarnation, .. } = Member::numbered(1);
        let cluster = Some((ClusterId::from_u128(9), 1));
        let identity = Some(Identity { node_id, incarnation, cluster, boot: 1 });
        replica.update_view(|now| *now = View { identity, ..view() });
        let status = Status { role: Role::Leader, leader_id: 1, ..Status::default() };
        replica.status.send_replace(status);
        replica
    }

    fn is_recorded_at(replica: &ReplicaHandle, addr: &str) {
        replica.update_view(|view| {
            addr.clone_into(&mut view.membership.as_mut().unwrap().members[0].addr);
        });
    }

    /// The address that it asks to have recorded within a minute.
    async fn announced_addr(replica: &Arc<ReplicaHandle>) -> Option<String> {
        let mut taken = Input::default();
        let asked = async {
            loop {
                replica.inbox.turn(tokio::time::sleep(Duration::from_secs(3600)), false).await;
                replica.inbox.take(&mut taken);
                if let Some(Event::Change { change: Change::Announce { addr, .. }, .. }) =
                    taken.requests.drain(..).next()
                {
                    return addr;
                }
            }
        };
        timeout(Duration::from_secs(60), asked).await.ok()
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_that_a_person_records_is_not_taken_back() {
        let replica = leader();
        let keeps = replica.clone();
        let keeps = tokio::spawn(async move { run_at(&keeps, "n1:1", ticker()).await });
        assert_eq!(announced_addr(&replica).await, None, "it is where the membership has it");
        is_recorded_at(&replica, "n1:9");
        assert_eq!(announced_addr(&replica).await, None);
        keeps.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn an_older_move_that_is_applied_late_is_put_right() {
        let replica = leader();
        // It holds more than it has applied.
        replica.status.send_modify(|s| s.commit = 7);
        let keeps = replica.clone();
        let keeps = tokio::spawn(async move { run_at(&keeps, "n1:1", ticker()).await });
        assert_eq!(announced_addr(&replica).await, None);
        is_recorded_at(&replica, "n1:9");
        replica.status.send_modify(|s| s.applied = 7);
        assert_eq!(announced_addr(&replica).await.as_deref(), Some("n1:1"));
        keeps.abort();
    }

    #[test]
    fn all_places_are_asked_but_this_one() {
        let mut view = view();
        let Member { raft_id, node_id, incarnation, .. } = Member::numbered(3);
        let moved = Peer { raft_id, node_id, incarnation, addr: "n3:9".to_owned() };
        view.addresses.heard(view.membership.as_ref(), moved, true);
        view.seeds = ["seed:1", "n1:9"].map(str::to_owned).into();
        let known = known(&view, "n1:9");
        // The first is where this node was.
        assert_eq!(Vec::from_iter(known), ["n1:1", "n2:1", "n3:1", "n3:9", "seed:1"]);
    }

    #[test]
    fn an_answer_tells_a_removed_node_that_it_is() {
        let membership = view().membership.map(|m| m.to_pb());
        let info = InfoAnswer { membership, ..InfoAnswer::default() };
        assert!(!removes(&info, 3), "a member");
        assert!(!removes(&info, 4), "one that joined later");
        let mut without = view().membership.unwrap();
        without.members.pop();
        without.conf_state.voters.pop();
        let info = InfoAnswer { membership: Some(without.to_pb()), ..InfoAnswer::default() };
        assert!(removes(&info, 3));
        assert!(!removes(&InfoAnswer::default(), 3));
    }

    #[test]
    fn what_answers_name_is_asked_once_and_not_without_end() {
        let places = (100..300).map(|n| format!("n{n}:1"));
        let places = places.chain(["n1:1".to_owned(), String::new(), "x".repeat(9999)]).collect();
        let membership = view().membership.as_ref().map(Membership::to_pb);
        let info = InfoAnswer { membership, places, ..InfoAnswer::default() };
        let named = named(&vec![("n2:1".to_owned(), info)], |at| at != "n1:1");
        assert_eq!(named.len(), MAX_NAMED);
        assert!(named.contains("n100:1") && !named.contains("n1:1") && !named.contains(""));
    }
}
