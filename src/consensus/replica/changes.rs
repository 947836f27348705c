//! Encodes, decodes and validates membership changes.
//!
//! Invariant: a change from a peer is validated like one from a caller, so the node only gets
//! changes that can be replicated.
//!
//! A node that does not lead forwards a change with `to_request`, and the leader decodes it with
//! `from_pb` or `from_join`. `done` and `progress` encode and decode the leader's answer.

use bytes::Bytes;

use crate::base::pb::{self, change::Kind, request};
use crate::base::protocol;
use crate::consensus::node::conf_change::MAX_METADATA;
use crate::consensus::node::event::{Change, Changed};
use crate::error::{Error, Result};
use crate::types::{self, Incarnation, Member, NodeId, Progress};

/// In `boot` of a `Describe`, which is otherwise unused: take only the weight from the metadata.
const ONLY_WEIGHT: u64 = u64::MAX;

/// The maximum number of node ids in one change.
const MAX_NAMED: usize = 1 << 10;

/// The request that asks the leader for this change.
pub(crate) fn to_request(change: &Change) -> request::Kind {
    let kind = match change.clone() {
        Change::Join { node_id, incarnation, addr, voter } => {
            let incarnation = Bytes::copy_from_slice(&incarnation.to_bytes());
            let learner_only = !voter;
            let protocol = protocol::NEWEST;
            // The member that received the join has already checked the new node's protocol and
            // program versions, so send values that pass the leader's check.
            let program = u32::MAX;
            let join = pb::Join { node_id, incarnation, addr, learner_only, protocol, program };
            return request::Kind::Join(join);
        }
        Change::Announce { node_id, incarnation, addr } => {
            let member = Member {
                node_id,
                raft_id: 0,
                incarnation,
                addr,
                metadata: Bytes::new(),
                learner_only: false,
            };
            Kind::Update(member.to_pb())
        }
        Change::AddLearner { node_id, addr } => {
            Kind::AddLearner(pb::AddMember { node_id, addr, added: false })
        }
        Change::AddVoter { node_id, addr, added } => {
            Kind::AddVoter(pb::AddMember { node_id, addr, added })
        }
        Change::Promote { node_id } => Kind::Promote(node_id),
        Change::Demote { node_id } => Kind::Demote(node_id),
        Change::Remove { node_id } => Kind::Remove(node_id),
        Change::Leave { node_id, incarnation } => {
            let incarnation = Bytes::copy_from_slice(&incarnation.to_bytes());
            Kind::Leave(pb::Departure { node_id, incarnation })
        }
        Change::Replace { old, new } => Kind::Replace(pb::Replace { old, new }),
        Change::SetMembers { voters, learners } => Kind::Set(pb::MemberSet { voters, learners }),
        Change::UpdateMember { node_id, addr, metadata } => {
            Kind::Describe(pb::Description { node_id, addr, metadata })
        }
        Change::SetWeight { node_id, merged, .. } => {
            Kind::Describe(pb::Description { node_id, addr: None, metadata: Some(merged) })
        }
    };

    let boot = if matches!(change, Change::SetWeight { .. }) { ONLY_WEIGHT } else { 0 };
    request::Kind::Change(pb::Change { kind: Some(kind), boot })
}

/// The change that a peer asks for.
///
/// # Errors
/// `Membership` with the reason.
pub(crate) fn from_pb(change: pb::Change) -> Result<Change> {
    let kind = change.kind.ok_or_else(|| Error::membership("a change of an unknown kind"))?;
    let change = match kind {
        Kind::Remove(node_id) => Change::Remove { node_id },
        Kind::Update(pb::Member { node_id, incarnation, addr, .. }) => {
            Change::Announce { node_id, incarnation: decode_incarnation(&incarnation)?, addr }
        }
        Kind::AddLearner(m) => Change::AddLearner { node_id: m.node_id, addr: m.addr },
        Kind::AddVoter(m) => Change::AddVoter { node_id: m.node_id, addr: m.addr, added: m.added },
        Kind::Leave(pb::Departure { node_id, incarnation }) => {
            Change::Leave { node_id, incarnation: decode_incarnation(&incarnation)? }
        }
        Kind::Promote(node_id) => Change::Promote { node_id },
        Kind::Demote(node_id) => Change::Demote { node_id },
        Kind::Replace(r) => Change::Replace { old: r.old, new: r.new },
        Kind::Set(s) => Change::SetMembers { voters: s.voters, learners: s.learners },
        Kind::Describe(pb::Description { node_id, metadata, .. }) if change.boot == ONLY_WEIGHT => {
            let merged = metadata.unwrap_or_default();
            Change::SetWeight { node_id, weight: Member::weight_in(&merged).unwrap_or(0), merged }
        }
        Kind::Describe(pb::Description { node_id, addr, metadata }) => {
            Change::UpdateMember { node_id, addr, metadata }
        }
    };
    check(&change)?;
    Ok(change)
}

/// Decodes a request to join.
///
/// # Errors
/// As [`from_pb`].
pub(crate) fn from_join(join: pb::Join) -> Result<Change> {
    let node_id = join.node_id;
    let incarnation = decode_incarnation(&join.incarnation)?;
    let change = Change::Join { node_id, incarnation, addr: join.addr, voter: !join.learner_only };
    check(&change)?;
    Ok(change)
}

fn decode_incarnation(bytes: &[u8]) -> Result<Incarnation> {
    // An all-zero incarnation is reserved for a member that has not joined yet.
    Incarnation::from_slice(bytes)
        .filter(|i| *i != Incarnation::from_u128(0))
        .ok_or_else(|| Error::membership("the incarnation is not 16 random bytes"))
}

/// The address that a change would replicate.
pub(crate) fn new_addr(change: &mut Change) -> Option<&mut String> {
    match change {
        Change::Join { addr, .. }
        | Change::Announce { addr, .. }
        | Change::AddLearner { addr, .. }
        | Change::AddVoter { addr, .. } => Some(addr),
        Change::UpdateMember { addr, .. } => addr.as_mut(),
        Change::Promote { .. }
        | Change::Demote { .. }
        | Change::Remove { .. }
        | Change::Leave { .. }
        | Change::Replace { .. }
        | Change::SetWeight { .. }
        | Change::SetMembers { .. } => None,
    }
}

/// Whether a change can be replicated at all.
///
/// # Errors
/// `Membership` with the reason.
pub(crate) fn check(change: &Change) -> Result<()> {
    match change {
        Change::Join { node_id, addr, .. }
        | Change::Announce { node_id, addr, .. }
        | Change::AddLearner { node_id, addr }
        | Change::AddVoter { node_id, addr, .. } => {
            check_id(*node_id)?;
            check_addr(addr)
        }
        Change::Promote { node_id }
        | Change::Demote { node_id }
        | Change::Remove { node_id }
        | Change::SetWeight { node_id, .. }
        | Change::Leave { node_id, .. } => check_id(*node_id),
        Change::Replace { old, new } => check_id(*old).and(check_id(*new)),
        Change::SetMembers { voters, learners } => {
            let named = voters.len() + learners.len();
            if named > MAX_NAMED {
                return Err(Error::Membership(format!("{named} members, above {MAX_NAMED}")));
            }
            voters.iter().chain(learners).try_for_each(|id| check_id(*id))
        }
        Change::UpdateMember { node_id, addr, metadata } => {
            check_id(*node_id)?;
            if metadata.as_ref().is_some_and(|m| m.len() > MAX_METADATA) {
                let most = format!("the metadata of a member is at most {MAX_METADATA} bytes long");
                return Err(Error::Membership(most));
            }
            addr.as_deref().map_or(Ok(()), check_addr)
        }
    }
}

fn check_id(node_id: NodeId) -> Result<()> {
    if node_id == 0 { Err(Error::membership("a node id must not be 0")) } else { Ok(()) }
}

/// Whether a member may have this address.
///
/// # Errors
/// `Membership` with the expected format.
pub(crate) fn check_addr(addr: &str) -> Result<()> {
    types::check_addr(addr).map_err(Error::Membership)
}

/// The response to a membership change that took effect, or that is waiting for the new member to
/// join or catch up.
pub(crate) fn done(changed: &Changed) -> pb::Done {
    let waits = match changed.progress {
        Progress::Done => None,
        Progress::Expected => Some(pb::Progress::default()),
        Progress::CatchingUp { matched, last } => {
            Some(pb::Progress { joined: true, matched, last })
        }
    };
    pb::Done { index: changed.membership.index, waits }
}

/// The progress of the joining node, from the leader's answer to a change.
pub(crate) fn progress(done: &pb::Done) -> Progress {
    match &done.waits {
        None => Progress::Done,
        Some(p) if p.joined => Progress::CatchingUp { matched: p.matched, last: p.last },
        Some(_) => Progress::Expected,
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::testing::stepped::disk;

    fn over_the_wire(change: &Change) -> Result<Change> {
        match to_request(change) {
            request::Kind::Join(join) => from_join(join),
            request::Kind::Change(change) => from_pb(change),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn every_change_survives_the_wire() {
        let (addr, incarnation) = ("h:1".to_owned(), Incarnation::from_u128(7));
        let changes = [
            Change::Join { node_id: 1, incarnation, addr: addr.clone(), voter: true },
            Change::Join { node_id: 1, incarnation, addr: addr.clone(), voter: false },
            Change::Announce { node_id: 1, incarnation, addr: addr.clone() },
            Change::AddLearner { node_id: 2, addr: addr.clone() },
            Change::AddVoter { node_id: 3, addr: addr.clone(), added: false },
            Change::AddVoter { node_id: 3, addr: addr.clone(), added: true },
            Change::Promote { node_id: 4 },
            Change::Demote { node_id: 5 },
            Change::Remove { node_id: 6 },
            Change::Leave { node_id: 6, incarnation },
            Change::Replace { old: 7, new: 8 },
            Change::SetMembers { voters: vec![1, 2], learners: vec![3] },
            Change::SetWeight { node_id: 9, weight: 3, merged: "a=b\nleader-weight=3\n".into() },
            Change::UpdateMember { node_id: 9, addr: Some(addr), metadata: None },
            Change::UpdateMember { node_id: 9, addr: None, metadata: Some(Bytes::new()) },
        ];
        for change in changes {
            assert_eq!(over_the_wire(&change).unwrap(), change);
        }
    }

    #[test]
    fn what_could_not_be_replicated_is_refused_in_words() {
        let (node_id, incarnation) = (1, Incarnation::from_u128(0));
        let metadata = Some(vec![0; MAX_METADATA + 1].into());
        let (voters, learners) = (vec![1; MAX_NAMED], vec![2]);
        let cases = [
            (Change::Remove { node_id: 0 }, "must not be 0"),
            (Change::Replace { old: 1, new: 0 }, "must not be 0"),
            (Change::AddVoter { node_id, addr: "nowhere".into(), added: false }, "not a host:port"),
            (Change::Leave { node_id, incarnation }, "16 random bytes"),
            (Change::AddLearner { node_id, addr: String::new() }, "not a host:port"),
            (Change::AddLearner { node_id, addr: "http://h:1".into() }, "not a host:port"),
            (Change::Join { node_id, incarnation, addr: "h:1".into(), voter: true }, "16 random"),
            (Change::UpdateMember { node_id, addr: None, metadata }, "at most 65536 bytes"),
            (Change::SetMembers { voters, learners }, "1025 members, above 1024"),
        ];
        for (change, text) in cases {
            let error = over_the_wire(&change).unwrap_err().to_string();
            assert!(error.contains(text), "{change:?}: {error}");
        }
        let nothing = from_pb(pb::Change::default()).unwrap_err().to_string();
        assert!(nothing.contains("unknown kind"), "{nothing}");
    }

    #[test]
    fn progress_survives_the_wire() {
        let membership = disk::membership(9, disk::voters(&[1]), 2);
        let all =
            [Progress::Done, Progress::Expected, Progress::CatchingUp { matched: 3, last: 8 }];
        for known in all {
            let answer = done(&Changed { membership: membership.clone(), progress: known });
            assert_eq!((answer.index, progress(&answer)), (9, known));
        }
    }
}
