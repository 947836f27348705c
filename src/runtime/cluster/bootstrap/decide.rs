//! Decides the next step of a bootstrap, as a pure function of this node's state, the record that
//! it has agreed to, and the answers of one round.
//!
//! `Bootstrap::run` calls `decide` after each round of requests. A *record* is a proposed initial
//! membership with a new cluster id. A node *agrees* to a record by storing it durably. The record
//! takes effect when its *proposer*, the voter in it with the lowest node id, *commits* it. An
//! *incarnation* is the random id of a data directory, so a node that has lost its disk has a new
//! one. The addresses that a node was given are exactly the initial members (a *fixed list*),
//! unless `config.expect` is set. Then they are *seeds*, and the initial members are chosen among
//! the nodes that answer.
//!
//! It reads no clock, no file and no socket, so that every order of events can be tried (the model
//! in `tests`). [`super`] describes the protocol and why it is safe. The rules:
//! - a node that sees a cluster joins it, and does not bootstrap;
//! - a bootstrap needs all initial members to be running, empty and configured alike;
//! - the first voter proposes (`voters::among` chooses the voters), and commits once
//!   every other one has agreed;
//! - a node agrees to one record at a time, and to records of other initial members only once
//!   the earlier one can never take effect.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use bytes::Bytes;
use litemap::LiteMap;

use super::messages;
use super::peer::{Answer, Answers, BootstrapPeer, peers, proposer};
use super::voters;
use crate::base::protocol;
use crate::base::zoo::{self, Bug};
use crate::error::Error;
use crate::runtime::driver::data_dir::BOOTSTRAP;
use crate::types::{ClusterId, ConfState, Incarnation, Member, Membership, NodeId, RaftId};

/// What to do next.
#[derive(Debug)]
pub(crate) enum Step {
    /// The cluster exists, and this node is one of its initial members: start from this record.
    Adopt(Membership),
    /// A cluster exists behind this address: join it.
    Join(String, ClusterId),
    /// Propose this initial membership: agree to it, then ask the other initial members to agree.
    Propose(Membership),
    /// All initial members have agreed to this record. The cluster exists once this node has
    /// written it.
    Commit(Membership),
    /// The record that this node agreed to can never take effect: withdraw the agreement.
    Withdraw,
    /// Wait for the next round. The text describes what this node is waiting for.
    Wait(String),
    /// Fail with this error, because waiting would not help.
    Refuse(Error),
}

/// Whether the round can end early: a cluster was found, and every address that has not answered
/// belongs to it. Their answers would change nothing, and one that is down would only cause a
/// delay.
pub(crate) fn is_conclusive(answers: &Answers, silent: &BTreeSet<String>) -> bool {
    answers.values().any(|answer| match answer {
        Answer::Member { membership: Some(m), .. } => {
            silent.iter().all(|addr| m.members.iter().any(|member| member.addr == *addr))
        }
        Answer::Member { membership: None, .. } | Answer::Empty(_) | Answer::Other => false,
    })
}

/// What a node does after a round. `fresh` is the cluster id to use in a new record.
pub(crate) fn decide(me: &BootstrapPeer, answers: &Answers, fresh: ClusterId) -> Step {
    if let Some(step) = enter(me, answers) {
        return step;
    }
    if let Err(e) = check(me, answers) {
        return Step::Refuse(e);
    }
    if let Some(agreed) = &me.agreed
        && let Some(step) = leave_agreement(me, agreed, answers)
    {
        return step;
    }

    let group = match group(me, answers) {
        Ok(group) => group,
        Err(text) => return Step::Wait(text),
    };
    // `group` is sorted by node id, so the first voter is the proposer. If that is this node, it
    // proposes; otherwise it waits.
    let proposer = voters::among(&group).first().copied();
    let Some(proposer) = proposer.filter(|first| first.incarnation != me.incarnation) else {
        return propose(me, &group, fresh);
    };
    Step::Wait(format!(
        "waiting for node {} at {}, which bootstraps the cluster",
        proposer.node_id, proposer.addr
    ))
}

/// The bootstrap record for these initial members, sorted by node id. All of them must support the
/// protocol version.
pub(crate) fn record<'a>(
    cluster_id: ClusterId,
    protocol: u32,
    members: impl Iterator<Item = (NodeId, Incarnation, &'a str)>,
) -> Membership {
    let mut members: Vec<Member> = members
        .map(|(node_id, incarnation, addr)| Member {
            node_id,
            raft_id: 0,
            incarnation,
            addr: addr.to_owned(),
            metadata: Bytes::new(),
            learner_only: false,
        })
        .collect();

    members.sort_by_key(|m| m.node_id);
    for (member, raft_id) in members.iter_mut().zip(1..) {
        member.raft_id = raft_id;
    }

    let voters: Vec<RaftId> = members.iter().map(|m| m.raft_id).collect();
    let next_raft_id = voters.last().map_or(1, |last| last + 1);
    let conf_state = ConfState { voters, ..ConfState::default() };
    Membership { cluster_id, index: BOOTSTRAP.index, conf_state, members, next_raft_id, protocol }
}

/// Whether a node may agree to a record that another one proposes.
///
/// # Errors
/// The reason, as text.
pub(crate) fn may_agree(
    me: &BootstrapPeer,
    from: &BootstrapPeer,
    proposed: &Membership,
) -> Result<(), String> {
    if !me.config.fit(&me.addr, &from.config, &from.addr) {
        return Err(messages::config_mismatch(me, from));
    }

    let addrs: BTreeSet<&str> = proposed.members.iter().map(|m| m.addr.as_str()).collect();
    let count = proposed.members.len();
    if !is_record(proposed) {
        return Err("the proposed initial membership is malformed".to_owned());
    }
    if proposer(proposed).is_none_or(|p| p.incarnation != from.incarnation) {
        return Err("the sender is not the proposer (the voter with the lowest id)".to_owned());
    }
    if own_member(proposed, me).is_none_or(|m| m.addr != me.addr) {
        return Err("the proposal names another data directory or address for this node".to_owned());
    }

    let nodes: Vec<_> = proposed.members.iter().map(|m| (m.node_id, m.addr.as_str())).collect();
    let numbered = me.config == from.config && me.config.allow_numbered(&nodes);
    if addrs.len() != count || !(numbered || me.config.allow(&me.addr, &addrs)) {
        return Err("the proposal names other initial members than this node expects".to_owned());
    }
    match &me.agreed {
        Some(agreed) if !same_places(agreed, proposed) => Err(messages::agreed_elsewhere(agreed)),
        Some(_) | None => Ok(()),
    }
}

/// Whether this is a valid bootstrap record, that is, the initial membership of a cluster. A log
/// may begin only with such a membership.
fn is_record(m: &Membership) -> bool {
    let members = m.members.iter().map(|m| (m.node_id, m.incarnation, m.addr.as_str()));
    let ids: BTreeSet<NodeId> = m.members.iter().map(|m| m.node_id).collect();
    // The record must be exactly what `record` and `voters::assign` would build from its members.
    voters::is_assigned(m, record(m.cluster_id, m.protocol, members))
        && ids.len() == m.members.len()
}

/// The member with this node's id and incarnation.
fn own_member<'a>(membership: &'a Membership, me: &BootstrapPeer) -> Option<&'a Member> {
    membership.by_node(me.node_id).filter(|m| m.incarnation == me.incarnation)
}

/// Whether two records have initial members at the same addresses: of two such records, one at
/// most takes effect, because either needs the agreement of all.
fn same_places(a: &Membership, b: &Membership) -> bool {
    places(a) == places(b)
}

fn places(record: &Membership) -> BTreeSet<&str> {
    record.members.iter().map(|m| m.addr.as_str()).collect()
}

/// Whether `me` is the proposer of this record.
fn is_own(record: &Membership, me: &BootstrapPeer) -> bool {
    proposer(record).is_some_and(|p| p.incarnation == me.incarnation)
}

/// The step to take if an answer shows an existing cluster.
fn enter(me: &BootstrapPeer, answers: &Answers) -> Option<Step> {
    let mut first: Option<(&String, ClusterId)> = None;
    for (addr, answer) in answers {
        let Answer::Member { cluster, membership, .. } = answer else { continue };
        // A node may adopt only the initial membership. A later one does not show where the log
        // begins, so the node must then join through the leader.
        let initial = membership.as_ref().filter(|m| is_record(m));
        if let Some(initial) = initial.filter(|m| own_member(m, me).is_some()) {
            return Some(Step::Adopt(initial.clone()));
        }
        match first {
            None => first = Some((addr, *cluster)),
            Some((one, known)) if known != *cluster => {
                return Some(Step::Refuse(messages::two_clusters((one, known), (addr, *cluster))));
            }
            Some(_) => {}
        }
    }

    let (addr, cluster) = first?;
    // A node that has agreed to a record of another cluster may join only if that record cannot be
    // in effect. Its own record is not in effect, because it has not committed it.
    let may_join = me.agreed.as_ref().is_none_or(|agreed| {
        agreed.cluster_id == cluster || is_own(agreed, me) || is_dead(agreed, me, answers)
    });
    // NB: the agreed bootstrap record stays on disk until the node has joined, so that the node
    // does not bootstrap if it restarts while the cluster is unreachable.
    match &me.agreed {
        Some(agreed) if !may_join => Some(Step::Wait(messages::may_be_founded(agreed, addr))),
        Some(_) | None => Some(Step::Join(addr.clone(), cluster)),
    }
}

/// Whether the proposer of this record has withdrawn it.
///
/// - `Some(true)`: the proposer has answered, and neither agrees to the record nor runs its
///   cluster.
/// - `Some(false)`: the proposer still holds the record, or has given no answer that tells.
/// - `None`: it can no longer be found out, because another data directory answers at the
///   proposer's address. The proposer has lost its disk.
fn is_withdrawn(agreed: &Membership, answers: &Answers) -> Option<bool> {
    let proposer = proposer(agreed)?;
    // The proposer may have been restarted at another address.
    let is_proposer =
        |a: &&Answer| matches!(a, Answer::Empty(c) if c.incarnation == proposer.incarnation);
    match answers.values().find(is_proposer).or(answers.get(&proposer.addr)) {
        None | Some(Answer::Other) => Some(false),
        Some(Answer::Empty(c)) if c.incarnation == proposer.incarnation => {
            Some(c.agreed.as_ref().is_none_or(|r| r.cluster_id != agreed.cluster_id))
        }
        Some(Answer::Member { node_id, cluster, membership }) => {
            let member = membership.as_ref().and_then(|m| m.by_node(*node_id));
            let same = member.is_some_and(|m| m.incarnation == proposer.incarnation);
            same.then_some(*cluster != agreed.cluster_id)
        }
        Some(Answer::Empty(_)) => None,
    }
}

/// Whether the answers show that no node runs a cluster from this bootstrap record. If so, a node
/// that agreed to it may join an existing cluster. It must still not bootstrap another one: a node
/// that queried the proposer before the proposer lost its disk may be about to adopt the record.
fn is_dead(agreed: &Membership, me: &BootstrapPeer, answers: &Answers) -> bool {
    // If the proposer has lost its disk, every other member of the record must show that it does
    // not run that cluster.
    is_withdrawn(agreed, answers).unwrap_or_else(|| {
        let mut others = agreed.members.iter().filter(|m| m.incarnation != me.incarnation);
        others.all(|m| match answers.get(&m.addr) {
            None | Some(Answer::Other) => false,
            Some(Answer::Empty(_)) => true,
            Some(Answer::Member { cluster, .. }) => *cluster != agreed.cluster_id,
        })
    })
}

/// Checks for configuration conflicts that waiting cannot fix.
///
/// # Errors
/// `Config`, with the remedy.
pub(crate) fn check(me: &BootstrapPeer, answers: &Answers) -> Result<(), Error> {
    let mut seen: LiteMap<Incarnation, &str> = LiteMap::new();
    for (addr, answer) in answers {
        let Answer::Empty(other) = answer else { continue };
        if other.incarnation == me.incarnation {
            return Err(messages::itself(me, addr));
        }
        if other.node_id == me.node_id {
            let reason = messages::same_id(me.node_id, &me.addr, addr);
            return Err(Error::Config { field: "id", reason });
        }

        let listed = me.config.addrs.contains(addr);
        if listed && !me.config.fit(&me.addr, &other.config, &other.addr) {
            let is_same_count = me.config.expect == other.config.expect;
            let field = if is_same_count { "peers" } else { "bootstrap_expect" };
            return Err(Error::Config { field, reason: messages::config_mismatch(me, other) });
        }
        if listed
            && me.config.expect.is_none()
            && let Some(first) = seen.insert(other.incarnation, addr)
        {
            return Err(messages::twice(first, addr));
        }
    }
    Ok(())
}

/// Checks whether the bootstrap record that this node agreed to is obsolete. Returns the step that
/// withdraws the agreement, or waits if that is not safe. None: continue with the bootstrap.
fn leave_agreement(me: &BootstrapPeer, agreed: &Membership, answers: &Answers) -> Option<Step> {
    let has_seeds = me.config.expect.is_some();
    // Only the proposer may give up a record. Any other node follows the proposer's withdrawal.
    let is_obsolete = if is_own(agreed, me) {
        // Two proposers with overlapping groups would wait for each other forever.
        let gives_way = |a: &Answer| is_ahead(a, me, agreed) || is_stranded(a, me, agreed, answers);
        has_seeds && (answers.values().any(gives_way) || has_moved(agreed, me, answers))
    } else {
        is_withdrawn(agreed, answers) == Some(true)
    };
    let list_has_changed = !has_seeds && !me.config.allow(&me.addr, &places(agreed));

    // With an unchanged, fixed list of members, nothing needs to be withdrawn: a new bootstrap
    // record of the same members replaces the old one.
    match (is_obsolete, list_has_changed) {
        (true, _) if has_seeds || list_has_changed => Some(Step::Withdraw),
        // The list no longer allows the record. Its proposer can withdraw it at once, but any other
        // node must wait, because the proposer may have committed it.
        (false, true) if is_own(agreed, me) => Some(Step::Withdraw),
        (false, true) => Some(Step::Wait(messages::agreed_before(agreed))),
        _ => None,
    }
}

/// Whether an initial member is at another address than the record has, so that it cannot agree to
/// it.
fn has_moved(agreed: &Membership, me: &BootstrapPeer, answers: &Answers) -> bool {
    let mut all = peers(answers).chain([me]);
    all.any(|c| agreed.by_node(c.node_id).is_some_and(|m| m.addr != c.addr))
}

/// Whether this peer proposes a competing bootstrap record that shares members with `agreed`, and
/// has priority because its node id is lower.
fn is_ahead(answer: &Answer, me: &BootstrapPeer, agreed: &Membership) -> bool {
    let Answer::Empty(c) = answer else { return false };
    let Some(theirs) = c.agreed.as_ref().filter(|r| is_own(r, c)) else { return false };
    let overlap = !places(theirs).is_disjoint(&places(agreed));
    theirs.cluster_id != agreed.cluster_id && overlap && c.node_id < me.node_id
}

/// Whether this peer, a member of `agreed`, is stuck on another bootstrap record whose proposer has
/// lost its disk. The peer is released only when all members of that record agree on a new one.
fn is_stranded(
    answer: &Answer,
    me: &BootstrapPeer,
    agreed: &Membership,
    answers: &Answers,
) -> bool {
    let Answer::Empty(c) = answer else { return false };
    let Some(theirs) = c.agreed.as_ref().filter(|r| !same_places(r, agreed)) else { return false };
    // Either this node was that proposer, with an earlier data directory, or the answers show the
    // loss of the proposer's disk (`is_withdrawn` is None).
    let own =
        proposer(theirs).is_some_and(|p| p.addr == me.addr && p.incarnation != me.incarnation);
    let lost = own || is_withdrawn(theirs, answers).is_none();
    lost && places(agreed).contains(c.addr.as_str())
}

/// The initial members, sorted by node id, once all of them have answered. The error is the status
/// text that says what this node waits for.
fn group<'a>(
    me: &'a BootstrapPeer,
    answers: &'a Answers,
) -> Result<Vec<&'a BootstrapPeer>, String> {
    // Count a peer only at the address that it advertises, because the record will hold that one.
    let at = |addr: &str| match answers.get(addr) {
        Some(Answer::Empty(c)) if c.addr == addr && me.config.fit(&me.addr, &c.config, addr) => {
            Some(c)
        }
        Some(_) | None if addr == me.addr => Some(me),
        Some(_) | None => None,
    };

    let required: BTreeSet<String> = match me.config.expect {
        None => me.config.addrs.clone(),
        Some(_) => match bound(me, answers) {
            Some(record) => places(record).into_iter().map(str::to_owned).collect(),
            None => choose(me, answers)?,
        },
    };

    let mut group: Vec<&BootstrapPeer> = required.iter().filter_map(|addr| at(addr)).collect();
    if group.len() < required.len() && !zoo::has(Bug::BootstrapWithoutAll) {
        let absent = required.iter().filter(|addr| at(addr).is_none());
        return Err(messages::missing(required.len(), group.len(), absent, answers));
    }

    group.sort_by_key(|c| c.node_id);
    for pair in group.windows(2) {
        if let [a, b] = pair
            && a.node_id == b.node_id
        {
            return Err(messages::same_id(a.node_id, &a.addr, &b.addr));
        }
    }
    Ok(group)
}

/// The bootstrap record that already fixes this node's group of initial members: the one that this
/// node agreed to, or else one that a peer agreed to and that includes this node.
fn bound<'a>(me: &'a BootstrapPeer, answers: &'a Answers) -> Option<&'a Membership> {
    if me.agreed.is_some() {
        return me.agreed.as_ref();
    }
    peers(answers)
        .filter_map(|c| c.agreed.as_ref())
        .filter(|r| places(r).contains(me.addr.as_str()))
        .filter(|r| !is_own(r, me) && is_withdrawn(r, answers) != Some(true))
        // Among competing records, prefer that of the proposer with the lowest node id.
        .min_by_key(|r| proposer(r).map(|p| (p.node_id, r.cluster_id)))
}

/// Chooses the initial members if they are not listed: seeds first, then other nodes, each by node
/// id. Among the seeds, voters and larger contents come first.
fn choose(me: &BootstrapPeer, answers: &Answers) -> Result<BTreeSet<String>, String> {
    let count = me.config.count();
    // The candidates are this node, and the peers with an equivalent configuration that have not
    // agreed to any record.
    let free = answers.iter().filter_map(|(addr, answer)| match answer {
        Answer::Empty(c) if c.addr == *addr && c.agreed.is_none() => Some(c),
        Answer::Empty(_) | Answer::Member { .. } | Answer::Other => None,
    });
    let fitting = free.filter(|c| me.config.fit(&me.addr, &c.config, &c.addr));
    let mut all: Vec<&BootstrapPeer> = fitting.chain([me]).collect();

    let seeds = all_seeds(me, answers);
    let is_seed = |c: &BootstrapPeer| seeds.contains(c.addr.as_str());
    // If a seed is willing to vote, learners that are no seeds are not chosen. They join later.
    if all.iter().any(|c| is_seed(c) && !c.is_learner) {
        all.retain(|c| is_seed(c) || !c.is_learner);
    }

    // The sort is ascending, and `false` comes before `true`. So seeds come first. Among them,
    // voters come before learners, and then the larger states, with an unknown state last. The node
    // id breaks ties.
    let rank = |c: &BootstrapPeer| (c.is_learner, Reverse(c.state.map(|state| state.size)));
    all.sort_by_key(|c| (!is_seed(c), is_seed(c).then(|| rank(c)), c.node_id));
    all.truncate(count);

    let chosen: BTreeSet<&str> = all.iter().map(|c| c.addr.as_str()).collect();
    let alike = all.iter().filter(|c| c.config == me.config);
    let alike: Vec<_> = alike.map(|c| (c.node_id, c.addr.as_str())).collect();
    // Whether the only seed is a name for all nodes, and not the address of a chosen node. The
    // chosen nodes must then have the ids 1 to `count`, and exactly the same configuration.
    let is_common = me.config.common_name(&me.addr).is_some_and(|name| !chosen.contains(name));
    if is_common && !me.config.allow_numbered(&alike) {
        return Err(messages::missing_ids(me, answers));
    }

    if !chosen.contains(me.addr.as_str()) {
        return Err("waiting for the others to bootstrap the cluster".to_owned());
    }
    if is_common || me.config.allow(&me.addr, &chosen) {
        return Ok(chosen.into_iter().map(str::to_owned).collect());
    }
    let absent = me.config.addrs.iter().filter(|a| !chosen.contains(a.as_str()));
    Err(messages::missing(count, chosen.len(), absent, answers))
}

/// The union of the seed lists of this node and of its peers with an equivalent configuration. One
/// list is not enough, because each node may omit its own address.
fn all_seeds<'a>(me: &'a BootstrapPeer, answers: &'a Answers) -> BTreeSet<&'a str> {
    let theirs = peers(answers).filter(|c| me.config.fit(&me.addr, &c.config, &c.addr));
    theirs.chain([me]).flat_map(|c| c.config.addrs.iter().map(String::as_str)).collect()
}

/// The step of the proposer: it collects the agreement of the others, then commits.
fn propose(me: &BootstrapPeer, group: &[&BootstrapPeer], fresh: ClusterId) -> Step {
    let protocol = group.iter().map(|c| c.protocol).min().unwrap_or(protocol::FLOOR);
    let members = |cluster| {
        let members = group.iter().map(|c| (c.node_id, c.incarnation, c.addr.as_str()));
        voters::assign(record(cluster, protocol, members), group)
    };
    // Keep the record that this node has agreed to if it still describes exactly this group.
    // Otherwise propose a new record, with a new cluster id.
    let Some(own) = me.agreed.as_ref().filter(|r| **r == members(r.cluster_id)) else {
        return Step::Propose(members(fresh));
    };

    let agreed = |c: &&&BootstrapPeer| c.agreed.as_ref() == Some(own);
    let missing: Vec<&str> = group.iter().filter(|c| !agreed(c)).map(|c| c.addr.as_str()).collect();
    if missing.is_empty() {
        Step::Commit(own.clone())
    } else {
        Step::Wait(format!("waiting for {} to agree", missing.join(", ")))
    }
}
