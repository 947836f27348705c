//! Decodes membership entries with this crate's own prost messages, so that the protobuf 2 parser
//! of the engine never gets bytes from peers or from the disk.
//!
//! An entry of kind `ConfChangeV2` has two parts. Its data is the engine's configuration change,
//! and its context is the matching change of the address book. Both are decoded here within limits.
//! The data is then re-encoded in canonical form: by `validate` when an entry arrives (its rule 8),
//! and by the loader when an entry is read from disk.
//!
//! - Empty data means: leave the joint configuration.
//! - This crate never writes the old single-step form (`ConfChange`) and refuses it.
//! - The canonical bytes are those that raft-rs writes for the same change.

use bytes::{Buf, Bytes};
use prost::Message as _;

use crate::base::pb;
use crate::types::eraftpb::{self, ConfChangeSingle, ConfChangeTransition, ConfChangeType};
use crate::types::{MAX_ADDR, RaftId};

/// The maximum number of single-member changes in one `ConfChangeV2` entry.
pub(crate) const MAX_CHANGES: usize = 64;
/// The largest data of a membership entry, in bytes.
pub(crate) const MAX_DATA: usize = 64 << 10;
/// The maximum number of members in the context of a membership entry.
pub(crate) const MAX_MEMBERS: usize = 64;
/// The largest metadata of a member, in bytes.
pub(crate) const MAX_METADATA: usize = 64 << 10;
/// The largest context of a membership entry, in bytes: the largest members, plus their ids.
pub(crate) const MAX_CONTEXT: usize = MAX_MEMBERS * (MAX_ADDR + MAX_METADATA + 128);
/// The largest raft id. Ids count up from 1, so a larger one means corruption. Adding to it does
/// not overflow.
pub(crate) const MAX_RAFT_ID: RaftId = 1 << 62;

/// Decodes the data of a `ConfChangeV2` entry.
///
/// # Errors
/// A description of what is malformed.
pub(crate) fn decode(data: &Bytes) -> Result<eraftpb::ConfChangeV2, String> {
    if data.len() > MAX_DATA {
        return Err(format!("membership change of {} bytes, above {MAX_DATA}", data.len()));
    }
    let change =
        pb::ConfChangeV2::decode(data.clone()).map_err(|e| format!("membership change: {e}"))?;
    let steps = change.changes.len();
    if steps > MAX_CHANGES {
        return Err(format!("membership change with {steps} steps, above {MAX_CHANGES}"));
    }

    let transition = match change.transition {
        0 => ConfChangeTransition::Auto,
        1 => ConfChangeTransition::Implicit,
        2 => ConfChangeTransition::Explicit,
        number => return Err(format!("membership change with unknown transition {number}")),
    };
    // A change without steps is valid only as `Auto`, which means "leave the joint configuration".
    if steps == 0 && transition != ConfChangeTransition::Auto {
        return Err(
            "membership change that enters a joint configuration and changes nothing".into()
        );
    }

    let changes = change.changes.iter().map(decode_step).collect::<Result<_, _>>()?;
    Ok(eraftpb::ConfChangeV2 { transition, changes, context: change.context, ..Default::default() })
}

/// The canonical bytes of a change, which are those that raft-rs writes.
pub(crate) fn encode(change: &eraftpb::ConfChangeV2) -> Bytes {
    let step = |c: &ConfChangeSingle| pb::ConfChangeSingle {
        change_type: c.change_type as u32,
        node_id: c.node_id,
    };
    let transition = change.transition as u32;
    let context = change.context.clone();
    let changes = change.changes.iter().map(step).collect();
    pb::ConfChangeV2 { transition, changes, context }.encode_to_vec().into()
}

/// The canonical form of the data of a `ConfChangeV2` entry.
///
/// # Errors
/// The same as for [`decode`].
pub(crate) fn canonical(data: &Bytes) -> Result<Bytes, String> {
    Ok(encode(&decode(data)?))
}

/// Brings a membership entry into canonical form and checks its context. Leaves normal entries
/// unchanged.
///
/// # Errors
/// A description of what is malformed. The entry is then unchanged.
pub(crate) fn canonicalize(entry: &mut eraftpb::Entry) -> Result<(), String> {
    match entry.get_entry_type() {
        eraftpb::EntryType::EntryNormal => Ok(()),
        eraftpb::EntryType::EntryConfChange => Err(format!(
            "entry {} is a membership change of the old single-step form, which no release writes",
            entry.index
        )),
        eraftpb::EntryType::EntryConfChangeV2 => {
            let data = canonical(&entry.data)?;
            decode_context(&entry.context)?;
            entry.data = data;
            Ok(())
        }
    }
}

/// Decodes the context of a membership entry: the changed addresses and metadata of members. An
/// empty context, as in the entry that leaves a joint configuration, changes nothing.
///
/// # Errors
/// A description of what is malformed.
pub(crate) fn decode_context(context: &Bytes) -> Result<pb::MembershipChange, String> {
    if context.len() > MAX_CONTEXT {
        return Err(format!(
            "address change of {} bytes, above the limit {MAX_CONTEXT}",
            context.len()
        ));
    }

    // The members are counted before anything is allocated: two bytes here can become a hundred
    // when decoded.
    let members = count_members(context).ok_or("the encoded address change ends early")?;
    if members > MAX_MEMBERS {
        return Err(format!(
            "address change with {members} members, above the limit {MAX_MEMBERS}"
        ));
    }

    let change = pb::MembershipChange::decode(context.clone())
        .map_err(|e| format!("address change: {e}"))?;
    if change.next_raft_id > MAX_RAFT_ID {
        return Err(format!("next raft id {} is out of range", change.next_raft_id));
    }
    change.upsert.iter().try_for_each(check_member)?;
    Ok(change)
}

fn check_member(member: &pb::Member) -> Result<(), String> {
    let node = member.node_id;
    if member.addr.len() > MAX_ADDR {
        return Err(format!("address of node {node} is longer than {MAX_ADDR} bytes"));
    }
    if member.metadata.len() > MAX_METADATA {
        return Err(format!("metadata of node {node} is longer than {MAX_METADATA} bytes"));
    }
    check_raft_id(member.raft_id)
}

fn decode_step(step: &pb::ConfChangeSingle) -> Result<ConfChangeSingle, String> {
    check_raft_id(step.node_id)?;
    let change_type = match step.change_type {
        0 => ConfChangeType::AddNode,
        1 => ConfChangeType::RemoveNode,
        2 => ConfChangeType::AddLearnerNode,
        number => return Err(format!("membership change of unknown type {number}")),
    };
    Ok(ConfChangeSingle { change_type, node_id: step.node_id, ..Default::default() })
}

fn check_raft_id(id: RaftId) -> Result<(), String> {
    let in_range = (1..=MAX_RAFT_ID).contains(&id);
    if in_range { Ok(()) } else { Err(format!("raft id {id} is out of range")) }
}

/// Counts the occurrences of field 1, `upsert`. None if the bytes are not valid protobuf.
fn count_members(context: &Bytes) -> Option<usize> {
    let mut rest = context.clone();
    let mut members = 0;
    while rest.has_remaining() {
        // The low three bits of a protobuf key are the wire type, and the others the field number.
        let key = prost::decode_length_delimiter(&mut rest).ok()?;
        let skip = match key & 7 {
            // A varint, which has no bytes left to skip once it is decoded.
            0 => prost::decode_length_delimiter(&mut rest).ok().map(|_| 0)?,
            1 => 8,
            2 => prost::decode_length_delimiter(&mut rest).ok()?,
            5 => 4,
            _ => return None,
        };

        if skip > rest.remaining() {
            return None;
        }
        rest.advance(skip);
        members += usize::from(key >> 3 == 1);
    }
    Some(members)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use raft_rs::storage::MemStorage;
    use raft_rs::{Config, RawNode};

    /// The entry that raft-rs appends for this change, with the bytes of its own protobuf library.
    fn written_by_engine(change: &eraftpb::ConfChangeV2) -> eraftpb::Entry {
        let storage = MemStorage::new_with_conf_state((vec![1], vec![]));
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let mut node = RawNode::new(&Config::new(1), storage.clone(), &logger).unwrap();
        node.campaign().unwrap();
        let ready = node.ready();
        storage.wl().append(ready.entries()).unwrap();
        let _ = node.advance(ready);
        node.advance_apply();
        node.propose_conf_change(vec![], change.clone()).unwrap();
        node.raft.raft_log.unstable_entries().last().unwrap().clone()
    }

    fn change(transition: u32, steps: &[(u32, u64)], context: &[u8]) -> Bytes {
        let step = |&(change_type, node_id)| pb::ConfChangeSingle { change_type, node_id };
        let changes = steps.iter().map(step).collect();
        let context = Bytes::copy_from_slice(context);
        pb::ConfChangeV2 { transition, changes, context }.encode_to_vec().into()
    }

    proptest! {
        /// Rule 8: the canonical bytes equal those of the engine, in both directions.
        #[test]
        fn bytes_are_those_of_the_engine(
            transition in 0u32..3,
            steps in prop::collection::vec((0u32..3, 1u64..=MAX_RAFT_ID), 1..8),
            context in prop::collection::vec(any::<u8>(), 0..40),
        ) {
            let data = change(transition, &steps, &context);
            let decoded = decode(&data).unwrap();
            let entry = written_by_engine(&decoded);
            prop_assert_eq!(entry.get_entry_type(), eraftpb::EntryType::EntryConfChangeV2);
            prop_assert_eq!(&entry.data, &data);
            prop_assert_eq!(decode(&entry.data).unwrap(), decoded);
            prop_assert_eq!(canonical(&data).unwrap(), data);
        }

        /// Any bytes are either refused or decoded to a change that survives a round trip.
        #[test]
        fn any_bytes_are_decoded_or_refused(data in prop::collection::vec(any::<u8>(), 0..80)) {
            let data = Bytes::from(data);
            if let Ok(once) = canonical(&data) {
                prop_assert_eq!(canonical(&once).unwrap(), once);
            }
            if let Ok(c) = decode_context(&data) {
                prop_assert!(c.upsert.len() <= MAX_MEMBERS);
            }
        }
    }

    #[test]
    fn empty_data_leaves_the_joint_configuration() {
        let leave = decode(&Bytes::new()).unwrap();
        assert!(leave.leave_joint());
        assert!(encode(&leave).is_empty());
    }

    #[test]
    fn each_bound_of_a_change_is_enforced() {
        let many = vec![(0, 1); MAX_CHANGES];
        assert!(decode(&change(2, &many, &[])).is_ok());
        assert!(decode(&change(2, &[(0, MAX_RAFT_ID)], &[])).is_ok());
        let bad = [
            ("above 64", change(2, &[&many[..], &[(0, 1)]].concat(), &[])),
            ("raft id 0", change(0, &[(0, 0)], &[])),
            ("out of range", change(0, &[(0, MAX_RAFT_ID + 1)], &[])),
            ("unknown type 3", change(0, &[(3, 1)], &[])),
            ("unknown transition 3", change(3, &[(0, 1)], &[])),
            ("changes nothing", change(2, &[], &[])),
            ("above 65536", change(0, &[(0, 1)], &vec![0; MAX_DATA])),
            ("membership change", Bytes::from_static(&[0x12, 0x7f])),
        ];
        for (text, data) in bad {
            let error = decode(&data).unwrap_err();
            assert!(error.contains(text), "{text}: {error}");
        }
    }

    #[test]
    fn foreign_forms_of_a_change_become_canonical() {
        // Fields in another order, a default value that is written out, and an unknown field.
        let odd = Bytes::from_static(&[0x12, 4, 0x10, 7, 0x08, 0, 0x08, 2, 0x78, 9]);
        assert_eq!(canonical(&odd).unwrap(), change(2, &[(0, 7)], &[]));
    }

    #[test]
    fn old_form_is_refused_and_normal_entries_are_left_alone() {
        let data = Bytes::from_static(b"\xff\xff");
        let mut entry = eraftpb::Entry { data, ..Default::default() };
        canonicalize(&mut entry).unwrap();
        assert_eq!(entry.data, &b"\xff\xff"[..]);
        entry.set_entry_type(eraftpb::EntryType::EntryConfChangeV2);
        assert!(canonicalize(&mut entry).is_err());
        entry.data = Bytes::new();
        canonicalize(&mut entry).unwrap();
        entry.context = Bytes::from_static(&[0x0a, 9]);
        assert!(canonicalize(&mut entry).is_err());
        entry.set_entry_type(eraftpb::EntryType::EntryConfChange);
        assert!(canonicalize(&mut entry).is_err_and(|e| e.contains("old single-step form")));
    }

    #[test]
    fn each_bound_of_a_context_is_enforced() {
        let member = |addr: usize, metadata: usize, raft_id| pb::Member {
            node_id: 5,
            raft_id,
            addr: "a".repeat(addr),
            metadata: vec![0; metadata].into(),
            ..Default::default()
        };
        let context = |upsert: Vec<pb::Member>, next_raft_id| -> Bytes {
            pb::MembershipChange { upsert, next_raft_id }.encode_to_vec().into()
        };
        assert_eq!(decode_context(&Bytes::new()), Ok(pb::MembershipChange::default()));
        let largest = vec![member(MAX_ADDR, MAX_METADATA, MAX_RAFT_ID); MAX_MEMBERS];
        assert!(decode_context(&context(largest, MAX_RAFT_ID)).is_ok());
        let bad = [
            ("65 members", context(vec![member(1, 0, 1); MAX_MEMBERS + 1], 0)),
            ("address of node 5", context(vec![member(MAX_ADDR + 1, 0, 1)], 0)),
            ("metadata of node 5", context(vec![member(1, MAX_METADATA + 1, 1)], 0)),
            ("raft id 0", context(vec![member(1, 0, 0)], 0)),
            ("next raft id", context(vec![], MAX_RAFT_ID + 1)),
            ("bytes, above", vec![0; MAX_CONTEXT + 1].into()),
            ("2000000 members", Bytes::from([0x0a, 0].repeat(2_000_000))),
            ("ends early", Bytes::from_static(&[0x0a, 9, 0])),
        ];
        for (text, data) in bad {
            let error = decode_context(&data).unwrap_err();
            assert!(error.contains(text), "{text}: {error}");
        }
    }
}
