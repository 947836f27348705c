//! The problems of single members, and their remedies.

use std::time::Duration;

use super::{BRIEF_OUTAGE, Cause, Finding, time};
use crate::status::alarm::{Alarm, Kind};
use crate::status::remedy::Action;
use crate::status::{Audience, MemberStatus, Replication, Role, Status, VotingRole};
use crate::types::node_name;

/// The problem that the leader sees with a member, if any.
pub(super) fn member_problem(
    s: &Status,
    to: Audience,
    m: &MemberStatus,
    spare: i64,
) -> Option<Finding> {
    let (id, node) = (m.id, node_name(m.id, &m.addr));
    if m.incarnation.is_empty() {
        let what = format!("{node} was added, and its data directory has not joined yet");
        let remedy = format!("start it, or {}", to.name(Action::Remove(id)));
        return Some(Finding::new(Cause::MemberJoining, id, what, remedy));
    }
    let (cause, (what, remedy)) = if m.reachable == Some(false) && is_superseded(s, m) {
        let what = format!("the data directory that node {id} had before is lost");
        let remedy = "the new data directory takes its place automatically once it has caught up";
        (Cause::MemberJoining, (what, remedy))
    } else if m.reachable == Some(false) {
        return Some(silent_member(s, m, remedy_for_silence(s, to, m, spare)));
    } else if refuses(s, m) {
        return Some(silent_member(s, m, String::new()));
    } else if m.voter && m.replication == Some(Replication::Snapshot) {
        let percent = m.snapshot_percent.map_or(String::new(), |p| format!(", {p} % sent"));
        let what = format!("{node} is behind the log and receives a snapshot{percent}");
        (Cause::MemberBehind, (what, "it counts towards the quorum again once it has the snapshot"))
    } else if m.voter && m.acknowledges.is_none() {
        let since = format!("since this node became leader, for {}", time(s.leader_ms));
        let what = format!("{node} has not answered yet {since}");
        (Cause::MemberSilent, (what, "check again in a moment"))
    } else if m.voter && m.acknowledges == Some(false) {
        (Cause::MemberBehind, unacknowledged(m))
    } else if m.store_lags && id != s.id {
        let applied =
            m.applied.map_or(String::new(), |a| format!(": {a} of {} are applied", s.commit));
        let what = format!("the Store of {node} does not keep up with what is committed{applied}");
        let remedy =
            "ask that node for its status, and do not restart another node until it has caught up";
        (Cause::StoreBehind, (what, remedy))
    } else if m.voter && m.disk_short {
        (Cause::MemberBehind, short_disk(m))
    } else {
        return None;
    };
    Some(Finding::new(cause, id, what, remedy))
}

/// Whether a member is known to have been silent for more than a [`BRIEF_OUTAGE`].
pub(super) fn may_be_lost(s: &Status, m: &MemberStatus) -> bool {
    let silence = Duration::from_millis(m.last_contact_ms.unwrap_or(s.leader_ms));
    m.reachable == Some(false) && silence > BRIEF_OUTAGE
}

/// What to do about an unreachable member. Without a quorum, a voter cannot be removed or replaced.
fn remedy_for_silence(s: &Status, to: Audience, m: &MemberStatus, spare: i64) -> String {
    let (remove, replace) = (to.name(Action::Remove(m.id)), to.name(Action::Replace(m.id)));
    match m.voter {
        true if spare < 0 => String::new(),
        true if m.role == VotingRole::Outgoing => {
            "the membership change in progress removes it".to_owned()
        }
        _ if !may_be_lost(s, m) => "start it if it does not run".to_owned(),
        true => format!(
            "start it if it does not run, with an empty data directory only if its disk is lost; \
             if the machine does not come back, {replace} or {remove}"
        ),
        false => format!("start it if it does not run, or {remove}"),
    }
}

/// Why a member does not acknowledge what the leader sends, as far as that is known, and the
/// remedy.
fn unacknowledged(m: &MemberStatus) -> (String, &'static str) {
    let (node, unreachable) = (node_name(m.id, &m.addr), &m.unreachable);
    if !unreachable.is_empty() {
        let what = format!("the connection to {node} broke: {unreachable}");
        (what, "wait a moment: it either reconnects or is reported as unreachable")
    } else if m.disk_short {
        short_disk(m)
    } else {
        let lag = m.lag.map_or(String::new(), |lag| format!(", and is {lag} entries behind"));
        let what = format!("{node} is reachable, but does not acknowledge new entries{lag}");
        (what, "check its disk and its Store: one of them hangs or is too slow")
    }
}

fn short_disk(m: &MemberStatus) -> (String, &'static str) {
    let node = node_name(m.id, &m.addr);
    let what =
        format!("the disk of {node} is nearly full, or its process has no free file descriptors");
    (what, "see the health of that node, and free some space or descriptors there")
}

/// The problem of a member that the library leaves without the snapshot that it needs (R49).
pub(super) fn starved_member(
    s: &Status,
    to: Audience,
    m: &MemberStatus,
    alarms: &[Alarm],
) -> Option<Finding> {
    let has = |kind| alarms.iter().any(|alarm| alarm.kind == kind && alarm.node == m.id);
    let (why, remedy) = if has(Kind::SnapshotWithheld) {
        ("the leader withholds it", to.instead_of_snapshot(m.id, s.id, ""))
    } else if has(Kind::SnapshotRefused) {
        ("takes none without a backup of its own state", String::new())
    } else {
        return None;
    };
    let what = format!("{} needs a snapshot, and {why}", node_name(m.id, &m.addr));
    Some(Finding::new(Cause::MemberBehind, m.id, what, remedy))
}

/// Whether a newer data directory has joined under the node id of this member.
fn is_superseded(s: &Status, m: &MemberStatus) -> bool {
    let newest = s.members.iter().rfind(|other| other.id == m.id);
    newest.is_some_and(|newest| newest.incarnation != m.incarnation)
}

/// The problem of a member that is silent, or that rejects this node.
pub(super) fn silent_member(s: &Status, m: &MemberStatus, remedy: String) -> Finding {
    let cause = if refuses(s, m) { Cause::MemberRejects } else { Cause::MemberSilent };
    Finding::new(cause, m.id, silence(s, m), remedy)
}

fn silence(s: &Status, m: &MemberStatus) -> String {
    let (id, node, refusal) = (m.id, node_name(m.id, &m.addr), &m.refusal);
    if refuses(s, m) {
        return format!("this node is rejected at the address of node {id}: {refusal}");
    }
    if m.reachable != Some(false) {
        return format!("{node} cannot be reached: {}", m.unreachable);
    }
    let reason = match m.unreachable.as_str() {
        "" => String::new(),
        reason => format!(": {reason}"),
    };
    let since = match m.last_contact_ms {
        Some(ms) => format!("for {}", time(ms)),
        None if s.role == Role::Leader => {
            format!("since this node became leader, for {}", time(s.leader_ms))
        }
        None if s.leader_id == 0 && s.leader_ms < s.up_ms => {
            format!("for at least {}", time(s.leader_ms))
        }
        None => format!("since this node started, for {}", time(s.up_ms)),
    };
    format!("not heard from {node} {since}{reason}")
}

/// Whether a member refuses connections from this node. A member whose data directory was replaced
/// is ignored: its address now belongs to its successor or to this node, so a rejection is
/// expected.
pub(super) fn refuses(s: &Status, m: &MemberStatus) -> bool {
    !m.refusal.is_empty() && m.id != s.id && !is_superseded(s, m)
}

/// Members that reject this node.
pub(super) fn refusals(s: &Status) -> impl Iterator<Item = Finding> + '_ {
    let refusing = s.members.iter().filter(|m| refuses(s, m));
    refusing.map(|m| silent_member(s, m, String::new()))
}
