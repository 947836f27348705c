//! Converts between our wire messages and those of raft-rs.
//!
//! The protobuf code of raft-rs never sees a peer's bytes: [`direct`] reads them, or prost decodes
//! them and this module copies them field by field. Invariants:
//! - Every field that Raft uses survives both directions.
//! - Any decoded wire message converts to a message or to [`Refusal::Malformed`], without a panic.
//! - Payloads are shared, not copied.
//! - A message holds only the header of a snapshot. The metadata for raft-rs is rebuilt from it.

pub(crate) mod direct;

use bytes::Bytes;

use crate::base::pb;
use crate::base::pb::refusal::Kind;
use crate::storage::log::cache;
use crate::transport::Refusal;
use crate::types::sessions::Sessions;
use crate::types::{HeartbeatExtra, Message, SnapshotMeta, eraftpb};
use eraftpb::{EntryType, MessageType};

/// Size in memory of an entry of the engine, without its payload.
pub(super) const ENTRY_SIZE: usize = size_of::<eraftpb::Entry>();
/// Maximum size of a message's health data (vitals), in bytes. More is refused as malformed.
pub(super) const MAX_VITALS: usize = 16 << 10;
/// Maximum length of the text of a refusal, in bytes. gRPC sends it in a header of limited size.
const MAX_TEXT: usize = 512;

/// The wire form of these messages and of their health data.
pub(crate) fn to_batch(messages: impl Iterator<Item = Message>) -> pb::Batch {
    let mut vitals = Vec::new();
    let convert = |(mut message, position): (Message, u32)| {
        if let Some(data) = message.vitals.take() {
            vitals.push(pb::Vitals { message: position, data: *data });
        }
        to_wire(message)
    };
    let messages = messages.zip(0..).map(convert).collect();
    pb::Batch { messages, vitals, ..pb::Batch::default() }
}

/// The messages of a batch, each with its health data.
///
/// # Errors
/// `Malformed` if a message is, or if health data is too large or has no message of its own.
pub(crate) fn from_batch(batch: pb::Batch) -> Result<Vec<Message>, Refusal> {
    let mut messages = batch.messages.into_iter().map(from_wire).collect::<Result<Vec<_>, _>>()?;
    for pb::Vitals { message: position, data } in batch.vitals {
        let Some(message) = messages.get_mut(position as usize) else {
            return Err(malformed("health data for a message not in the batch"));
        };
        if message.vitals.is_some() {
            return Err(malformed("health data twice for one message"));
        }
        message.vitals = Some(checked_vitals(data)?);
    }
    Ok(messages)
}

/// The health data for a [`Message`], unless it is larger than [`MAX_VITALS`].
pub(super) fn checked_vitals(data: Bytes) -> Result<Box<Bytes>, Refusal> {
    if data.len() > MAX_VITALS {
        return Err(malformed(format!("health data larger than {MAX_VITALS} bytes")));
    }
    Ok(Box::new(data))
}

/// The wire form of a message. Its health data travels beside it, in a batch or an envelope.
pub(crate) fn to_wire(message: Message) -> pb::Message {
    let Message { inner, snapshot, sessions, aside, vitals: _, resume: _ } = message;
    pb::Message {
        msg_type: inner.get_msg_type() as u32,
        to: inner.to,
        from: inner.from,
        term: inner.term,
        log_term: inner.log_term,
        index: inner.index,
        entries: inner.entries.into_iter().map(entry_to_wire).collect(),
        commit: inner.commit,
        commit_term: inner.commit_term,
        snapshot: snapshot.map(|meta| pb::SnapshotHeader {
            sessions: sessions.map(|s| s.to_pb(meta.position.index)),
            ..meta.to_pb()
        }),
        request_snapshot: inner.request_snapshot,
        reject: inner.reject,
        reject_hint: inner.reject_hint,
        context: inner.context,
        priority: inner.priority,
        applied: aside.applied,
        health: aside.health,
        protocol: aside.protocol,
        program: aside.program,
    }
}

/// Converts from the wire form.
///
/// # Errors
/// `Malformed` if a type is unknown, or a snapshot header is missing or unexpected.
pub(crate) fn from_wire(mut wire: pb::Message) -> Result<Message, Refusal> {
    let msg_type = message_type(wire.msg_type)
        .ok_or_else(|| malformed(format!("message type {}", wire.msg_type)))?;
    let entries = wire.entries.into_iter().map(entry_from_wire).collect::<Result<Vec<_>, _>>()?;

    let mut inner = eraftpb::Message::default();
    inner.set_msg_type(msg_type);
    inner.to = wire.to;
    inner.from = wire.from;
    inner.term = wire.term;
    inner.log_term = wire.log_term;
    inner.index = wire.index;
    inner.entries = entries.into();
    inner.commit = wire.commit;
    inner.commit_term = wire.commit_term;
    inner.request_snapshot = wire.request_snapshot;
    inner.reject = wire.reject;
    inner.reject_hint = wire.reject_hint;
    inner.context = wire.context;
    inner.priority = wire.priority;

    let sessions = wire.snapshot.as_mut().and_then(|header| header.sessions.take());
    let sessions = sessions.map(Sessions::from_pb).transpose().map_err(Refusal::Malformed)?;
    let sessions = sessions.map(Box::new);
    let snapshot = match (msg_type == MessageType::MsgSnapshot, wire.snapshot) {
        (true, Some(header)) => {
            let meta = SnapshotMeta::from_pb(header).map_err(Refusal::Malformed)?;
            inner.set_snapshot(cache::header(&meta));
            Some(Box::new(meta))
        }
        (false, None) => None,
        (true, None) => return Err(malformed("snapshot message without a header")),
        (false, Some(_)) => return Err(malformed("snapshot header on a non-snapshot message")),
    };

    let pb::Message { applied, health, protocol, program, .. } = wire;
    let aside = HeartbeatExtra { applied, health, protocol, program };
    Ok(Message { snapshot, sessions, aside, ..Message::new(inner) })
}

fn entry_to_wire(entry: eraftpb::Entry) -> pb::Entry {
    pb::Entry {
        entry_type: entry.get_entry_type() as u32,
        term: entry.term,
        index: entry.index,
        data: entry.data,
        context: entry.context,
    }
}

fn entry_from_wire(wire: pb::Entry) -> Result<eraftpb::Entry, Refusal> {
    let entry_type = entry_type(wire.entry_type)
        .ok_or_else(|| malformed(format!("entry type {}", wire.entry_type)))?;
    let pb::Entry { term, index, data, context, .. } = wire;
    Ok(eraftpb::Entry { entry_type, term, index, data, context, ..Default::default() })
}

fn entry_type(wire: u32) -> Option<EntryType> {
    match wire {
        0 => Some(EntryType::EntryNormal),
        1 => Some(EntryType::EntryConfChange),
        2 => Some(EntryType::EntryConfChangeV2),
        _ => None,
    }
}

fn message_type(wire: u32) -> Option<MessageType> {
    use MessageType as T;
    Some(match wire {
        0 => T::MsgHup,
        1 => T::MsgBeat,
        2 => T::MsgPropose,
        3 => T::MsgAppend,
        4 => T::MsgAppendResponse,
        5 => T::MsgRequestVote,
        6 => T::MsgRequestVoteResponse,
        7 => T::MsgSnapshot,
        8 => T::MsgHeartbeat,
        9 => T::MsgHeartbeatResponse,
        10 => T::MsgUnreachable,
        11 => T::MsgSnapStatus,
        12 => T::MsgCheckQuorum,
        13 => T::MsgTransferLeader,
        14 => T::MsgTimeoutNow,
        15 => T::MsgReadIndex,
        16 => T::MsgReadIndexResp,
        17 => T::MsgRequestPreVote,
        18 => T::MsgRequestPreVoteResponse,
        _ => return None,
    })
}

/// The wire form of a refusal. Long texts are truncated.
pub(crate) fn refusal_to_wire(refusal: Refusal) -> pb::Refusal {
    let kind = match refusal {
        Refusal::Protocol { theirs } => Kind::Protocol(theirs),
        Refusal::Cluster { ours, theirs } => {
            Kind::Cluster(pb::OtherCluster { ours: clip(ours), theirs: clip(theirs) })
        }
        Refusal::Receiver(text) => Kind::Receiver(clip(text)),
        Refusal::Removed(node) => Kind::Removed(node),
        Refusal::Sender(text) | Refusal::Rejected(text) | Refusal::OtherService(text) => {
            Kind::Sender(clip(text))
        }
        Refusal::Busy(text) => Kind::Busy(clip(text)),
        Refusal::Malformed(text) => Kind::Malformed(clip(text)),
    };
    pb::Refusal { kind: Some(kind) }
}

/// The refusal in a wire form, or `None` if its kind is unknown.
pub(crate) fn refusal_from_wire(wire: pb::Refusal) -> Option<Refusal> {
    Some(match wire.kind? {
        Kind::Protocol(theirs) => Refusal::Protocol { theirs },
        Kind::Cluster(c) => Refusal::Cluster { ours: c.ours, theirs: c.theirs },
        Kind::Receiver(text) => Refusal::Receiver(text),
        Kind::Removed(node) => Refusal::Removed(node),
        Kind::Sender(text) => Refusal::Sender(text),
        Kind::Busy(text) => Refusal::Busy(text),
        Kind::Malformed(text) => Refusal::Malformed(text),
    })
}

/// Truncates a text to [`MAX_TEXT`] bytes, at a character boundary.
pub(super) fn clip(mut text: String) -> String {
    let end = (0..=MAX_TEXT.min(text.len())).rfind(|&i| text.is_char_boundary(i));
    text.truncate(end.unwrap_or(0));
    text
}

pub(super) fn malformed(reason: impl Into<String>) -> Refusal {
    Refusal::Malformed(reason.into())
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use proptest::prelude::*;
    use prost::Message as _;

    use super::*;
    use crate::transport::recorder;
    use crate::types::{ConfState, Position};

    const TYPES: u32 = 19;

    fn meta() -> SnapshotMeta {
        let mut meta = *recorder::snapshot(1, 2, 1234).snapshot.unwrap();
        let conf = &mut meta.membership.conf_state;
        (conf.learners, conf.voters_outgoing, conf.learners_next) = (vec![3], vec![4], vec![4]);
        conf.auto_leave = true;
        meta.membership.members[0].metadata = "m".into();
        (meta.membership.next_raft_id, meta.membership.protocol) = (5, 2);
        SnapshotMeta { position: Position { index: 77, term: 6 }, crc32: 99, ..meta }
    }

    fn entry(kind: u32, term: u64, index: u64, data: Bytes, context: Bytes) -> pb::Entry {
        pb::Entry { entry_type: kind, term, index, data, context }
    }

    /// Every field differs from its default and from every other.
    pub(super) fn full(msg_type: u32) -> pb::Message {
        let entry = |k| entry(k, 106, 107 + u64::from(k), vec![k as u8; 5].into(), "entry".into());
        pb::Message {
            msg_type,
            to: 101,
            from: 102,
            term: 103,
            log_term: 104,
            index: 105,
            entries: (0..3).map(entry).collect(),
            commit: 110,
            commit_term: 111,
            snapshot: (msg_type == MessageType::MsgSnapshot as u32).then(|| meta().to_pb()),
            request_snapshot: 112,
            reject: true,
            reject_hint: 113,
            context: Bytes::from_static(b"context"),
            priority: -114,
            applied: 115,
            health: 116,
            protocol: 117,
            program: 118,
        }
    }

    #[test]
    fn every_field_of_every_type_survives() {
        for msg_type in 0..TYPES {
            let wire = full(msg_type);
            let message = from_wire(wire.clone()).unwrap();
            assert_eq!(message.inner.get_msg_type() as u32, msg_type);
            let i = &message.inner;
            assert_eq!((i.to, i.from, i.term, i.log_term), (101, 102, 103, 104));
            assert_eq!((i.index, i.commit, i.commit_term), (105, 110, 111));
            assert_eq!((i.request_snapshot, i.reject, i.reject_hint), (112, true, 113));
            assert_eq!((&i.context[..], i.priority), (&b"context"[..], -114));
            let e = &i.entries[2];
            assert_eq!((e.entry_type, e.term, e.index), (EntryType::EntryConfChangeV2, 106, 109));
            assert_eq!((&e.data[..], &e.context[..]), (&[2; 5][..], &b"entry"[..]));
            assert_eq!(message.snapshot.as_deref(), wire.snapshot.is_some().then(meta).as_ref());
            assert_eq!(to_wire(message), wire);
        }
    }

    #[test]
    fn the_engine_gets_its_snapshot_from_the_header() {
        let message = from_wire(full(MessageType::MsgSnapshot as u32)).unwrap();
        let snapshot = message.inner.get_snapshot();
        assert!(snapshot.data.is_empty());
        let header = snapshot.get_metadata();
        assert_eq!((header.index, header.term), (77, 6));
        assert_eq!(ConfState::from(header.get_conf_state()), meta().membership.conf_state);
    }

    #[test]
    fn unknown_types_and_stray_headers_are_malformed() {
        let snapshot = MessageType::MsgSnapshot as u32;
        let mut bad_entry = full(3);
        bad_entry.entries[0].entry_type = 3;
        let mut bad_meta = full(snapshot);
        bad_meta.snapshot.as_mut().unwrap().membership = None;
        let cases = [
            full(TYPES),
            full(u32::MAX),
            bad_entry,
            bad_meta,
            pb::Message { snapshot: None, ..full(snapshot) },
            pb::Message { snapshot: Some(meta().to_pb()), ..full(3) },
        ];
        for wire in cases {
            let result = from_wire(wire.clone());
            assert!(matches!(result, Err(Refusal::Malformed(_))), "{wire:?}: {result:?}");
        }
    }

    fn heartbeats_with_vitals() -> Vec<Message> {
        let mut messages = [1, 2].map(|commit| recorder::heartbeat(1, 2, commit));
        messages[1].vitals = Some(Box::new(Bytes::from_static(b"v")));
        messages.into()
    }

    #[test]
    fn health_data_follows_the_messages_of_its_batch() {
        let sent = heartbeats_with_vitals();
        let batch = to_batch(sent.iter().cloned());
        let messages = pb::Batch { vitals: Vec::new(), ..batch.clone() }.encode_to_vec();
        assert_eq!(batch.encode_to_vec(), [&messages[..], b"\x22\x05\x08\x01\x12\x01v"].concat());
        assert_eq!(from_batch(batch), Ok(sent));
    }

    #[test]
    fn stray_repeated_or_large_health_data_is_malformed() {
        for (message, size, reason) in
            [(2, 1, "not in the batch"), (1, 1, "twice"), (0, MAX_VITALS + 1, "larger")]
        {
            let mut batch = to_batch(heartbeats_with_vitals().into_iter());
            batch.vitals.push(pb::Vitals { message, data: vec![0; size].into() });
            let refusal = from_batch(batch).unwrap_err();
            assert!(
                matches!(&refusal, Refusal::Malformed(why) if why.contains(reason)),
                "{refusal}"
            );
        }
    }

    #[test]
    fn entry_data_shares_the_receive_buffer() {
        let mut wire = full(3);
        wire.entries[1].data = Bytes::from(vec![7; 4096]);
        let batch = pb::Batch { messages: vec![wire], ..pb::Batch::default() };
        let buffer = Bytes::from(batch.encode_to_vec());
        let range = buffer.as_ptr_range();
        let decoded = pb::Batch::decode(buffer.clone()).unwrap();
        let message = from_wire(decoded.messages.into_iter().next().unwrap()).unwrap();
        let data = &message.inner.entries[1].data;
        assert_eq!(data.len(), 4096);
        assert!(range.contains(&data.as_ptr()), "the payload was copied");
        // And back: encoding starts from the same memory.
        let wire = to_wire(message);
        assert!(range.contains(&wire.entries[1].data.as_ptr()), "the payload was copied");
    }

    fn any_entry() -> impl Strategy<Value = pb::Entry> {
        (0u32..3, any::<(u64, u64, Vec<u8>, Vec<u8>)>()).prop_map(
            |(kind, (term, index, data, context))| {
                entry(kind, term, index, data.into(), context.into())
            },
        )
    }

    prop_compose! {
        pub(super) fn any_message()(
            msg_type in (0..TYPES),
            ids: [u64; 10],
            entries in prop::collection::vec(any_entry(), 0..5),
            reject: bool,
            context: Vec<u8>,
            priority: i64,
        ) -> pb::Message {
            let [to, from, term, log_term, index, commit, commit_term, request, hint, size] = ids;
            let snapshot = (msg_type == MessageType::MsgSnapshot as u32)
                .then(|| pb::SnapshotHeader { size, ..meta().to_pb() });
            pb::Message {
                msg_type, to, from, term, log_term, index, entries, commit, commit_term, snapshot,
                request_snapshot: request, reject, reject_hint: hint,
                context: context.into(), priority, applied: request, health: msg_type,
                protocol: msg_type, program: msg_type,
            }
        }
    }

    proptest! {
        #[test]
        fn any_message_survives_the_wire(wire in any_message()) {
            let bytes = Bytes::from(wire.encode_to_vec());
            let message = from_wire(pb::Message::decode(bytes).unwrap()).unwrap();
            prop_assert_eq!(to_wire(message), wire);
        }

        #[test]
        fn any_bytes_are_a_message_or_refused(bytes: Vec<u8>) {
            if let Ok(wire) = pb::Message::decode(Bytes::from(bytes)) {
                let known = wire.msg_type < TYPES;
                prop_assert!(from_wire(wire).is_err() || known);
            }
        }
    }
}
