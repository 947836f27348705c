//! Records inside of other records: payloads of entries, memberships, membership changes, read
//! contexts, and the items of a shared log.
//!
//! These rules are checked: no bytes make a decoder panic, and a decoded value stays the same after
//! it is encoded and decoded again.

use bytes::Bytes;
use prost::Message as _;

use crate::base::pb;
use crate::base::protocol;
use crate::consensus::node::conf_change;
use crate::consensus::node::context::ReadContext;
use crate::consensus::node::envelope::{self, Envelope, Packer};
use crate::types::entropy::Entropy;
use crate::types::{Membership, SnapshotMeta};

/// Fuzzes the decoders of nested records. The first byte selects the kind of record.
pub fn records(data: &[u8]) {
    let Some((kind, record)) = data.split_first() else { return };
    let record = Bytes::copy_from_slice(record);
    match kind % 7 {
        0 => payload(&record),
        1 => membership(record),
        2 => change(&record),
        3 => address_change(&record),
        4 => snapshot_header(record),
        #[cfg(feature = "groups")]
        6 => crate::storage::log::wal::groups::fuzz::replay_and_carry(&record),
        _ => read_context(&record),
    }
}

fn payload(data: &Bytes) {
    match envelope::open(data) {
        // Version 1 is only read.
        Ok(Envelope::Commands(body, _)) if protocol::of_entry(data) == protocol::OLDEST => {
            let sizes = envelope::marked_commands(&body).map(|(command, _)| 4 + command.len());
            assert_eq!(sizes.sum::<usize>(), body.len());
        }
        Ok(Envelope::Commands(body, notes)) => {
            let protocol = protocol::of_entry(data);
            let mut packer = Packer::new(protocol, body.len());
            envelope::marked_commands(&body).for_each(|(c, keyed)| packer.push(c, keyed));
            let packed = packer.finish(&notes);
            // The input may encode the notes in more bytes than the canonical form.
            assert!(packed == data || packed.len() <= data.len(), "packed in two ways");
        }
        Ok(Envelope::Membership(body)) => {
            assert_eq!(envelope::membership(&body), data);
            address_change(&body);
        }
        Ok(Envelope::Empty) => assert!(data.is_empty()),
        // Its first byte may name any version that has this kind of entry.
        Ok(Envelope::Replace(backup)) => assert_eq!(envelope::replace(backup)[1..], data[1..]),
        Ok(Envelope::Time(millis)) => assert_eq!(envelope::set_time(millis)[1..], data[1..]),
        Ok(Envelope::Wake(millis)) if envelope::entropy(data).is_some() => {
            assert_eq!(data[2..data.len() - Entropy::SIZE], millis.to_le_bytes());
        }
        Ok(Envelope::Wake(millis)) => {
            assert_eq!(envelope::wake(protocol::of_entry(data), millis), *data)
        }
        Ok(Envelope::Decision(decision)) => assert_eq!(decision.encode(), *data),
        Ok(Envelope::Initial(state)) => assert_eq!(envelope::initial(&state), *data),
        Ok(Envelope::Raise(version)) => assert_eq!(version, protocol::of_entry(data)),
        Err(_) => {}
    }
}

fn membership(record: Bytes) {
    let Ok(members) = Membership::decode(record) else { return };
    assert_eq!(Membership::decode(members.encode()).as_ref(), Ok(&members));
    for member in &members.members {
        assert!(members.by_node(member.node_id).is_some());
        assert!(!members.was_removed(member.raft_id));
    }
}

fn change(data: &Bytes) {
    let Ok(canonical) = conf_change::canonical(data) else { return };
    // NB: the content is the same, but the canonical bytes may be fewer. A second conversion
    // changes nothing.
    assert_eq!(conf_change::canonical(&canonical).as_ref(), Ok(&canonical));
    assert_eq!(conf_change::decode(&canonical), conf_change::decode(data));
}

fn address_change(context: &Bytes) {
    let Ok(change) = conf_change::decode_context(context) else { return };
    let again = conf_change::decode_context(&change.encode_to_vec().into());
    assert_eq!(again.as_ref(), Ok(&change), "changed on its way");
}

fn snapshot_header(record: Bytes) {
    let Ok(header) = pb::SnapshotHeader::decode(record) else { return };
    let Ok(meta) = SnapshotMeta::from_pb(header) else { return };
    assert_eq!(SnapshotMeta::from_pb(meta.to_pb()).as_ref(), Ok(&meta));
}

fn read_context(bytes: &Bytes) {
    if let Some(context) = ReadContext::decode(bytes) {
        assert_eq!(context.encode()[..], bytes[..]);
    }
}
