//! Validates the messages that only a leader sends: appends, heartbeats, snapshots and
//! `MsgTimeoutNow` (rules 4, 5, 8, 9).

use super::{GateView, MAX_CONF_STATE, MAX_INDEX, MIN_ENTRY, Reject, ensure, position};
use crate::consensus::node::conf_change;
use crate::types::{ConfState, Index, Membership, RaftId, SnapshotMeta, Term};
use raft_rs::eraftpb::Message;

/// Rule 4: the entries are contiguous from `index + 1`, their terms never decrease, and they are
/// not too large.
pub(super) fn append_well_formed(m: &Message, view: &GateView<'_>) -> Result<(), Reject> {
    position(m.index, m.log_term)?;
    let limit = view.max_bytes;
    let count_limit = limit / MIN_ENTRY;
    let count = m.entries.len();
    let too_large = |what, size, limit| Reject::TooLarge { what, size, limit };
    ensure(count <= count_limit, || too_large("number of entries", count, count_limit))?;
    ensure(m.log_term <= m.term, || Reject::FutureTerm { log_term: m.log_term, term: m.term })?;

    let mut index = m.index;
    // Each entry's term lies between that of the entry before it and the term of the message.
    let mut low = m.log_term.max(1);
    let high = m.term;
    let mut bytes = 0usize;
    for e in m.entries.iter() {
        index += 1;
        ensure(e.index == index, || Reject::Gap { found: e.index, expected: index })?;
        let term = e.term;
        ensure((low..=high).contains(&term), || Reject::EntryTerm { index, term, low, high })?;
        low = term;

        let size = e.data.len().saturating_add(e.context.len());
        ensure(size <= limit, || too_large("bytes of an entry", size, limit))?;
        bytes = bytes.saturating_add(size);
    }

    ensure(index <= MAX_INDEX, || Reject::OutOfRange { field: "entry index", value: index })?;
    ensure(bytes <= limit, || too_large("bytes of entries", bytes, limit))
}

/// Rule 4: a leader holds every committed entry (Raft paper, 5.4) and never replaces an entry of
/// its own term (5.3). The engine panics on some messages that break this and acknowledges others.
/// Both would hide that a log is wrong.
pub(super) fn append_agrees_with_log(m: &Message, view: &GateView<'_>) -> Result<(), Reject> {
    if !view.is_current(m) {
        return Ok(());
    }
    let before = std::iter::once((m.index, m.log_term));
    for (index, term) in before.chain(m.entries.iter().map(|e| (e.index, e.term))) {
        if index > view.last_index {
            break;
        }
        // The term of a compacted entry is no longer known. That entry is committed.
        if let Some(ours) = view.terms.term_at(index).filter(|ours| *ours != term) {
            return may_replace(m, view, index, term, ours);
        }
    }
    Ok(())
}

/// Rule 4: whether the leader may replace the local entry at `index`, whose term is `ours`, by one
/// of `term`. It may not if the entry is committed, or if the last local entry has the leader's
/// term: then the whole log equals the leader's (log matching, 5.3), including older terms.
fn may_replace(
    m: &Message,
    view: &GateView<'_>,
    index: Index,
    term: Term,
    ours: Term,
) -> Result<(), Reject> {
    ensure(index > view.commit, || Reject::ContradictsCommitted { index, term, ours })?;
    let is_leaders_log = view.terms.term_at(view.last_index) == Some(m.term);
    ensure(!is_leaders_log, || Reject::RewritesOwnTerm { index, term: ours })
}

/// Rule 5: a term has one leader. The engine would also follow a second one that claims the term.
pub(super) fn one_leader_per_term(m: &Message, view: &GateView<'_>) -> Result<(), Reject> {
    let rival = m.term == view.term && view.leader != 0 && view.leader != m.from;
    ensure(!rival, || Reject::SecondLeader { from: m.from, term: m.term, leader: view.leader })
}

/// Rule 5: a heartbeat commits at most what this node has acknowledged. If it commits more than the
/// log holds, this node has lost entries that the cluster relies on.
///
/// This never happens on a healthy node. The leader of term T sends `min(matched, committed)`.
/// `matched` is 0 when T begins and grows only by acknowledgements of this node in T. This node
/// acknowledges index i only when its log up to i is durable (R2) and equal to the leader's log.
/// From then on, within T, the log never ends below i:
/// - An append truncates the log only at a conflict, and the entries up to i do not conflict.
/// - A snapshot replaces the log only if the log conflicts at the snapshot's index, which is then
///   above i.
/// - Compaction and a restart keep the end of the log. Entries that are still being written count,
///   too.
///
/// So delayed, repeated or reordered messages within T do no harm. If a later leader truncates the
/// log, its term is later, and neither the engine nor this rule looks at heartbeats of T any more.
/// A new member has acknowledged nothing and gets commit 0. Its raft id was never used before, so
/// no `matched` from an earlier disk counts for it.
pub(super) fn heartbeat_within_log(m: &Message, view: &GateView<'_>) -> Result<(), Reject> {
    let from = m.from;
    let commit = m.commit;
    let last_index = view.last_index;
    ensure(!view.is_current(m) || commit <= last_index, || Reject::LostLog {
        from,
        commit,
        last_index,
    })
}

/// Rule 5: only the current leader may send `MsgTimeoutNow`; the engine would campaign for any
/// sender. The message is also rejected while the log is being written, because the engine asserts
/// a durable log when a sole voter becomes leader (H6b), and while a snapshot does not count as
/// applied, because the engine would read entries that are gone.
pub(super) fn campaign_wanted(m: &Message, view: &GateView<'_>) -> Result<(), Reject> {
    let wanted = m.term == view.term && view.leader == m.from;
    ensure(wanted, || Reject::CampaignNotWanted { from: m.from, term: m.term })?;
    let ready = view.persisted == view.last_index && !view.installing;
    ensure(ready, || Reject::CampaignTooEarly)
}

/// Rule 8: the engine and the log get membership entries only in canonical form.
pub(super) fn membership_entries_canonical(m: &mut Message) -> Result<(), Reject> {
    for entry in m.entries.iter_mut() {
        conf_change::canonicalize(entry).map_err(|reason| Reject::Membership { reason })?;
    }
    Ok(())
}

/// Rule 9: the snapshot has a possible position and a configuration that the engine can restore and
/// that contains this node. The file was verified before the message came here (R11). A snapshot
/// below the commit index passes: the engine ignores it and responds with this node's commit index.
pub(super) fn snapshot_well_formed(m: &Message, view: &GateView<'_>) -> Result<(), Reject> {
    let snapshot = m.get_snapshot();
    let size = snapshot.data.len();
    ensure(size == 0, || Reject::SnapshotData { size })?;

    let index = snapshot.get_metadata().index;
    let term = snapshot.get_metadata().term;
    let real = index > 0 && (1..=m.term).contains(&term);
    ensure(real, || Reject::SnapshotPosition { index, term, leader_term: m.term })?;
    check_conf_state(&ConfState::from(snapshot.get_metadata().get_conf_state()), view.id)
        .map_err(|reason| Reject::ConfState { reason })?;

    let conflict = view.terms.term_at(index).filter(|ours| *ours != term && view.is_current(m));
    conflict.map_or(Ok(()), |ours| may_replace(m, view, index, term, ours))
}

/// Rule 9: a snapshot above the commit index belongs to this cluster and contains every membership
/// change that this node has applied. Otherwise raft ids could be reused (R7). This checks the
/// metadata of the verified file, because the message does not contain the membership.
pub(crate) fn membership_is_current(
    meta: &SnapshotMeta,
    ours: Option<&Membership>,
    commit: Index,
) -> Result<(), Reject> {
    let Some(ours) = ours.filter(|_| meta.position.index > commit) else { return Ok(()) };
    let theirs = &meta.membership;
    let goes_on = theirs.cluster_id == ours.cluster_id
        && theirs.index >= ours.index
        && theirs.next_raft_id >= ours.next_raft_id
        && theirs.protocol >= ours.protocol;
    ensure(goes_on, || Reject::OlderMembership { theirs: theirs.index, ours: ours.index })
}

/// Rule 9: whether the engine can restore this configuration on the node `id`. Otherwise it panics.
///
/// # Errors
/// A description of what is wrong.
pub(super) fn check_conf_state(conf: &ConfState, id: RaftId) -> Result<(), String> {
    let ConfState { voters, learners, voters_outgoing, learners_next, auto_leave } = conf;
    let lists = [
        ("voters", voters),
        ("learners", learners),
        ("voters_outgoing", voters_outgoing),
        ("learners_next", learners_next),
    ];
    let total: usize = lists.iter().map(|(_, list)| list.len()).sum();
    if total > MAX_CONF_STATE {
        return Err(format!("{total} members, above the limit of {MAX_CONF_STATE}"));
    }

    for (name, list) in lists {
        let mut sorted = list.clone();
        sorted.sort_unstable();
        if let Some(id) = sorted.iter().find(|id| !(1..=conf_change::MAX_RAFT_ID).contains(*id)) {
            return Err(format!("raft id {id} in {name} is out of range"));
        }
        if sorted.windows(2).any(|pair| pair.first() == pair.last()) {
            return Err(format!("{name} names a member twice"));
        }
    }

    if voters.is_empty() {
        return Err("no voters".into());
    }
    if *auto_leave {
        return Err("auto_leave is set, which no release of raftline does".into());
    }

    let both = |a: &[RaftId], b: &[RaftId]| a.iter().find(|id| b.contains(id)).copied();
    if let Some(id) = both(learners, voters).or(both(learners, voters_outgoing)) {
        return Err(format!("raft id {id} is both a voter and a learner"));
    }
    if let Some(id) = both(learners_next, voters) {
        return Err(format!("raft id {id} is in both voters and learners_next"));
    }
    if let Some(id) = learners_next.iter().find(|id| !voters_outgoing.contains(id)) {
        return Err(format!("raft id {id} is in learners_next, but not in voters_outgoing"));
    }
    if !(voters.contains(&id) || learners.contains(&id) || voters_outgoing.contains(&id)) {
        return Err(format!("this node, raft id {id}, is not in the configuration"));
    }
    Ok(())
}
