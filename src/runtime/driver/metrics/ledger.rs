//! Sums up what the replicas of one kind have last published, and exports that as gauges.
//!
//! A node with many groups has no gauge for each group. Each replica writes its `Figures` into the
//! `Ledger` of its kind, and `LedgerGauges` exports the sums and the worst values. The arrays of
//! figures have the order of the tables `SUMS`, `WORST` and `OF_MEMBER`.
//!
//! A replica records its figures with each status, which is about once in an election timeout and
//! never during sleep. Invariant: no gauge keeps a stale value.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use metrics::Gauge;

use super::{Labels, Metrics};
use crate::base::lock::lock;
use crate::base::system::wall_clock;
use crate::consensus::node::Node;
use crate::status::comparison::Replicas;
use crate::status::{MemberStatus, Role, Status, StoreState};
use crate::storage::log::shared::GroupId;
use crate::store::idempotency::oldest::OldestKey;
use crate::types::NodeId;

/// The names and help texts of the gauges: sums, the worst of a kind, and sums for each member.
const SUMS: [(&str, &str); 5] = [
    ("raftline_replicas_differ", "Groups whose replicas are known to differ"),
    ("raftline_store_hangs", "Stores that make no progress"),
    ("raftline_snapshot_fails", "Replicas whose last snapshot failed"),
    ("raftline_log_bytes", "Size of the entries in the log"),
    ("raftline_apply_lag_bytes", "Size of the unapplied entries"),
];
const WORST: [(&str, &str); 4] = [
    ("raftline_longest_hang_seconds", "The longest time for which a Store has made no progress"),
    ("raftline_program_version", "The program version that every member has reached"),
    ("raftline_compared_age_seconds", "Time since states were last compared"),
    ("raftline_oldest_key_age_seconds", "Age of the oldest idempotency key"),
];
const OF_MEMBER: [(&str, &str); 4] = [
    ("raftline_member_lag_entries", "Entries that a member lacks"),
    ("raftline_member_silent", "Groups in which a member does not respond"),
    ("raftline_member_agrees", "Groups that differ, and have this member in their quorum"),
    ("raftline_member_differs", "Groups in which a member differs from a quorum"),
];

/// The figures of one replica, or of many together.
#[derive(Clone, Debug, Default)]
pub(super) struct Figures {
    sums: [u64; SUMS.len()],
    hang_millis: u64,
    /// The program version that every member has reached. This field and the next two are known
    /// only on a leader.
    program: Option<u32>,
    /// When the states were last compared, in milliseconds of the wall clock. None if there is no
    /// other replica to compare with.
    compared_millis: Option<u64>,
    /// Only the members with a figure other than 0.
    members: Vec<(NodeId, [u64; OF_MEMBER.len()])>,
}

impl Figures {
    /// Before the first comparison, its age counts from `started_millis`.
    pub(super) fn of(status: &Status, known: &Replicas, node: &Node, started_millis: u64) -> Self {
        let difference = known.alerting_difference();
        let hangs = status.store == StoreState::Hanging;
        let led = if status.role == Role::Leader { &status.members[..] } else { &[] };

        let of_member = |member: &MemberStatus| {
            // A new leader may fall asleep before a member that has not answered is overdue.
            let is_silent =
                member.reachable == Some(false) || (member.voter && member.acknowledges.is_none());
            let figures = [
                member.lag.unwrap_or(0),
                is_silent.into(),
                difference.is_some_and(|found| found.majority.contains(&member.id)).into(),
                difference.is_some_and(|found| found.is_in_minority(member.id)).into(),
            ];
            figures.iter().any(|figure| *figure > 0).then_some((member.id, figures))
        };

        let compared = Some(known.compared_millis).filter(|millis| *millis > 0);
        Self {
            sums: [
                difference.is_some().into(),
                hangs.into(),
                (!status.snapshot_failure.is_empty()).into(),
                node.log_bytes(),
                node.apply_lag(),
            ],
            hang_millis: if hangs { status.store_ms } else { 0 },
            program: (!led.is_empty()).then_some(status.program_version),
            compared_millis: (led.len() > 1).then_some(compared.unwrap_or(started_millis)),
            members: led.iter().filter_map(of_member).collect(),
        }
    }

    /// Merges the figures of another replica: adds the sums, and keeps the worst of the other
    /// values.
    fn and(mut self, other: &Self) -> Self {
        add(&mut self.sums, &other.sums);
        self.hang_millis = self.hang_millis.max(other.hang_millis);
        self.program = self.program.into_iter().chain(other.program).min();
        self.compared_millis = self.compared_millis.into_iter().chain(other.compared_millis).min();
        for (id, figures) in &other.members {
            match self.members.iter_mut().find(|(known, _)| known == id) {
                Some((_, sums)) => add(sums, figures),
                None => self.members.push((*id, *figures)),
            }
        }
        self
    }
}

fn add(sums: &mut [u64], more: &[u64]) {
    sums.iter_mut().zip(more).for_each(|(sum, more)| *sum = sum.saturating_add(*more));
}

/// The figures of each replica of a kind that runs on this node.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// The figures by group, and whether any have changed since they were last summed up.
    figures: Mutex<(BTreeMap<GroupId, Figures>, bool)>,
    keys: Mutex<Vec<Weak<OldestKey>>>,
}

impl Ledger {
    /// None: the replica has stopped.
    pub(super) fn record(&self, group: GroupId, figures: Option<Figures>) {
        let (all, has_changed) = &mut *lock(&self.figures);
        *has_changed = true;
        match figures {
            Some(figures) => all.insert(group, figures),
            None => all.remove(&group),
        };
    }

    /// Includes the idempotency keys of a Store, until that is dropped.
    pub(crate) fn watch_keys(&self, oldest: &Arc<OldestKey>) {
        lock(&self.keys).push(Arc::downgrade(oldest));
    }

    fn total_if_changed(&self) -> Option<Figures> {
        let (all, has_changed) = &mut *lock(&self.figures);
        std::mem::take(has_changed).then(|| all.values().fold(Figures::default(), Figures::and))
    }

    /// The time of the oldest idempotency key in the group that forgets its keys soonest. Only
    /// groups whose table of keys is full count: in any other group, the oldest key shows only when
    /// that group was first called.
    fn keys_since(&self) -> Option<u64> {
        let mut keys = lock(&self.keys);
        keys.retain(|oldest| oldest.strong_count() > 0);
        keys.iter().filter_map(|oldest| oldest.upgrade()?.millis_if_full()).max()
    }
}

/// A fixed list of gauges that are set together. Dropping it resets them to 0.
#[derive(Debug)]
pub(crate) struct Gauges<const N: usize>([Gauge; N]);

impl<const N: usize> Gauges<N> {
    pub(super) fn new(labels: &Labels, names: [(&'static str, &'static str); N]) -> Self {
        Self(names.map(|(name, help)| labels.gauge(name, help)))
    }

    pub(crate) fn show(&self, values: [u64; N]) {
        self.0.iter().zip(values).for_each(|(gauge, value)| gauge.set(value as f64));
    }
}

impl<const N: usize> Drop for Gauges<N> {
    fn drop(&mut self) {
        self.show([0; N]);
    }
}

/// The gauges that are derived from a [`Ledger`]. Dropping it resets them.
#[derive(Debug)]
pub(crate) struct LedgerGauges {
    labels: Labels,
    total: Figures,
    keys_since: Option<u64>,
    sums: Gauges<{ SUMS.len() }>,
    worst: Gauges<{ WORST.len() }>,
    members: BTreeMap<NodeId, Gauges<{ OF_MEMBER.len() }>>,
}

impl LedgerGauges {
    pub(crate) fn new(of_kind: &Metrics) -> Self {
        let labels = of_kind.labels.clone();
        let sums = Gauges::new(&labels, SUMS);
        let worst = Gauges::new(&labels, WORST);
        let total = Figures::default();
        Self { labels, total, keys_since: None, sums, worst, members: BTreeMap::new() }
    }

    /// As [`Ledger::keys_since`], when the gauges were last updated.
    pub(crate) fn keys_since(&self) -> Option<u64> {
        self.keys_since
    }

    /// Updates the gauges. It sums up all replicas again only if the ledger has changed.
    pub(crate) fn show(&mut self, ledger: &Ledger) {
        if let Some(total) = ledger.total_if_changed() {
            self.total = total;
            self.keys_since = ledger.keys_since();
        }

        let Figures { sums, hang_millis, program, compared_millis, members } = &self.total;
        let now = wall_clock().as_millis() as u64;
        let [compared, keys] = [*compared_millis, self.keys_since]
            .map(|millis| millis.map_or(0, |millis| now.saturating_sub(millis).div_ceil(1000)));
        self.sums.show(*sums);
        self.worst.show([hang_millis.div_ceil(1000), program.unwrap_or(0).into(), compared, keys]);

        self.members.retain(|id, _| members.iter().any(|(member, _)| member == id));
        for (id, figures) in members {
            let new = || Gauges::new(&self.labels.and("member", id), OF_MEMBER);
            self.members.entry(*id).or_insert_with(new).show(*figures);
        }
    }
}
