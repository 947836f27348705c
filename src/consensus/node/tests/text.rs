//! Formats messages, logs and members for scripts, and builds the hostile messages that scripts
//! name.

use super::cluster::{Load, Packet};
use super::messages::{self, TYPES};
use crate::base::pb::request::Kind;
use crate::consensus::node::context::ReadContext;
use crate::consensus::node::envelope::{self, Envelope};
use crate::status::MemberStatus;
use crate::testing::stepped::Machine;
use crate::testing::stepped::disk::addr;
use crate::types::{
    Entry, EntryKind, HardState, Member, MemberRole, Membership, Message, NodeId, eraftpb,
};
use eraftpb::MessageType as T;

/// The name of the message in a packet.
pub(super) fn kind(load: &Load) -> String {
    match load {
        Load::Raft(m) | Load::Snapshot(m, _) => name(m.inner.msg_type),
        Load::Forward(..) => "Forward".to_owned(),
    }
}

fn name(kind: T) -> String {
    format!("{kind:?}").replacen("Msg", "", 1)
}

fn join(parts: impl Iterator<Item = impl Into<String>>, separator: &str) -> String {
    parts.map(Into::into).collect::<Vec<String>>().join(separator)
}

fn entries(entries: &[eraftpb::Entry]) -> String {
    join(entries.iter().map(|e| entry(&e.into())), " ")
}

pub(super) fn packet(p: &Packet) -> String {
    let head = format!("{}>{} {}", p.from, p.to, kind(&p.load));
    match &p.load {
        Load::Raft(m) => format!("{head} {}", message(m)),
        Load::Snapshot(m, f) => {
            format!("{head} term {} index {}", m.term(), f.meta.position.index)
        }
        Load::Forward(_, Kind::Propose(request)) => {
            let commands = request.commands.iter().map(|c| String::from_utf8_lossy(c));
            format!("{head} propose {}", join(commands, " "))
        }
        Load::Forward(_, request) => format!("{head} {request:?}"),
    }
}

fn message(m: &Message) -> String {
    let i = &m.inner;
    let reject = if i.reject { " reject" } else { "" };
    match i.get_msg_type() {
        T::MsgAppend => {
            let list = entries(&i.entries);
            format!("term {} after {} commit {} [{list}]", i.term, i.index, i.commit)
        }
        T::MsgAppendResponse => format!("term {} index {}{reject}", i.term, i.index),
        T::MsgHeartbeat | T::MsgHeartbeatResponse => {
            let round = ReadContext::decode(&i.context);
            let round = round.map_or(String::new(), |c| format!(" read {}", c.counter));
            format!("term {}{round}", i.term)
        }
        T::MsgReadIndexResp => format!("index {}", i.index),
        _ => format!("term {}{reject}", i.term),
    }
}

fn entry(e: &Entry) -> String {
    let what = match envelope::open(&e.data) {
        _ if e.kind != EntryKind::Normal => {
            let steps =
                crate::consensus::node::conf_change::decode(&e.data).expect("own entry").changes;
            let leave = if steps.is_empty() { "leave" } else { "" };
            format!("conf({}{leave})", join(steps.iter().map(change), " "))
        }
        Ok(Envelope::Empty) => "-".to_owned(),
        Ok(Envelope::Commands(body, _)) => {
            join(envelope::commands(&body).map(String::from_utf8_lossy), ",")
        }
        Ok(Envelope::Membership(_)) => "address".to_owned(),
        Ok(Envelope::Replace(backup)) => format!("{backup:?}"),
        Ok(Envelope::Raise(version)) => format!("protocol {version}"),
        Ok(Envelope::Time(millis)) => format!("time {millis}"),
        Ok(Envelope::Decision(decision)) => format!("{decision:?}"),
        Ok(Envelope::Wake(millis)) => format!("wake {millis}"),
        Ok(Envelope::Initial(_)) => "initial state".to_owned(),
        Err(reason) => reason,
    };
    format!("{}:{}:{what}", e.index, e.term)
}

fn change(step: &eraftpb::ConfChangeSingle) -> String {
    let kind = match step.change_type {
        eraftpb::ConfChangeType::AddNode => "voter",
        eraftpb::ConfChangeType::RemoveNode => "remove",
        eraftpb::ConfChangeType::AddLearnerNode => "learner",
    };
    format!("{kind} {}", step.node_id)
}

pub(super) fn status(id: NodeId, m: &Machine) -> String {
    let Some(node) = m.node() else { return format!("node {id}: down") };
    let s = node.status();
    let parts = [
        format!("node {id}: {} of term {}, leader {}", s.role, s.term, s.leader_id),
        format!("commit {} applied {} last {}", s.commit, s.applied, s.last_index),
        format!("snapshot {} refused {}", s.snapshot, s.refused_messages),
    ];
    parts.join(", ")
}

pub(super) fn log(id: NodeId, m: &Machine) -> String {
    let Some(node) = m.node() else { return format!("log {id}: down") };
    let (at, last) = (node.core.cache().compacted(), node.core.last_index());
    let all = node.core.raw.raft.raft_log.all_entries();
    assert_eq!(all.len() as u64, last - at.index, "the log is contiguous");
    format!("log {id}: after {}: {}", at.index, entries(&all))
}

pub(super) fn disk(id: NodeId, m: &Machine) -> String {
    let d = &m.disk.durable;
    let (HardState { term, vote, commit }, after) = (d.hard_state, d.compacted.index);
    let (members, all) =
        (d.members().map_or(0, |m| m.index), join(d.entries.iter().map(entry), " "));
    let snapshot = d.snapshot.map_or("no snapshot".to_owned(), |s| {
        let state = if s.installing { "installing" } else { "snapshot" };
        format!("{state} {}", s.position.index)
    });
    let waiting = if m.disk.queue.is_empty() { "" } else { ", writes are waiting" };
    let state = format!("term {term} vote {vote} commit {commit}");
    format!(
        "disk {id}: {state}, {snapshot}, membership of {members}, after {after}: {all}{waiting}"
    )
}

pub(super) fn members(id: NodeId, m: &Machine) -> String {
    let Some(node) = m.node() else { return format!("node {id}: down") };
    let all = node.core.membership.as_ref().map_or("none yet".to_owned(), membership);
    format!("node {id}: {all}")
}

/// The state of replication to each member, on the leader.
pub(super) fn peers(id: NodeId, m: &Machine) -> String {
    let members = m.node().map(|n| n.status().members).unwrap_or_default();
    let peer = |x: MemberStatus| Some(format!("{} {:?} to {}", x.id, x.replication?, x.matched?));
    format!("peers of {id}: {}", join(members.into_iter().filter_map(peer), ", "))
}

pub(super) fn membership(m: &Membership) -> String {
    let member = |x: &Member| {
        let role = match (m.conf_state.voters.contains(&x.raft_id), m.role(x.raft_id)) {
            (true, _) => "voter",
            (false, Some(MemberRole::Voter)) => "leaving",
            (false, _) if !x.has_joined() => "expected",
            (false, _) if x.learner_only => "learner-only",
            (false, _) => "learner",
        };
        let usual = x.addr == addr(x.node_id);
        let at = if usual { String::new() } else { format!(" at {}", x.addr) };
        let raft = if x.raft_id == x.node_id { String::new() } else { format!("/{}", x.raft_id) };
        format!("{}{raft} {role}{at}", x.node_id)
    };
    let joint = if m.is_joint() { "joint " } else { "" };
    format!("{joint}members of {}: {}", m.index, join(m.members.iter().map(member), ", "))
}

/// Parses a list such as `1,2,3`.
pub(super) fn ids(list: &str) -> Vec<NodeId> {
    list.split(',').filter_map(|id| id.parse().ok()).collect()
}

/// A message that no correct member would send.
pub(super) fn hostile(words: &[&str], to: NodeId, now: u64) -> Message {
    let kind = TYPES.into_iter().find(|kind| name(*kind) == words[0]).expect("a type");
    let mut m = eraftpb::Message { to, ..messages::message(kind, 2, now) };
    for (key, value) in words[1..].iter().filter_map(|w| w.split_once('=')) {
        let n = if value == "max" { Ok(u64::MAX) } else { value.parse::<u64>() };
        match (key, n) {
            ("from", Ok(n)) => m.from = n,
            ("to", Ok(n)) => m.to = n,
            ("term", Ok(n)) => m.term = n,
            ("term+", Ok(n)) => m.term += n,
            ("index", Ok(n)) => m.index = n,
            ("log_term", Ok(n)) => m.log_term = n,
            ("commit", Ok(n)) => m.commit = n,
            ("hint", Ok(n)) => (m.reject_hint, m.reject) = (n, true),
            ("request_snapshot", Ok(n)) => (m.request_snapshot, m.reject) = (n, true),
            ("entry", Ok(n)) => m.entries.push(messages::entry(n, m.term, b"")),
            ("data", Err(_)) => m.entries.push(messages::entry(0, 0, value.as_bytes())),
            ("context", Err(_)) => m.context = value.to_owned().into(),
            ("snapshot", Ok(n)) => {
                let meta = m.mut_snapshot().mut_metadata();
                (meta.index, meta.term) = (n, 1);
            }
            ("voters", _) => m.mut_snapshot().mut_metadata().mut_conf_state().voters = ids(value),
            ("learners", _) => {
                m.mut_snapshot().mut_metadata().mut_conf_state().learners = ids(value)
            }
            _ => panic!("no field {key}={value}"),
        }
    }
    Message::new(m)
}
