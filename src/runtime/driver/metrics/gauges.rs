//! Exports the status of a node as gauges.
//!
//! Invariant: no gauge keeps a stale value. Per-member gauges are 0 unless this node is the leader.
//! After the node stops, its health is unavailable and the other gauges here are 0.

use std::time::Duration;

use litemap::LiteMap;
use metrics::Gauge;

use super::Metrics;
use super::replicas::ReplicaGauges;
use crate::status::comparison::Replicas;
use crate::status::{Level, MemberStatus, Role, Status, StoreState};
use crate::types::NodeId;

/// The value of `raftline_health` for an unavailable node.
pub(super) const UNAVAILABLE: u8 = 3;

/// A gauge's name, its help text, and the function that computes its value from the status.
type Row = (&'static str, &'static str, fn(&Status) -> u64);

const OF_STATUS: [Row; 12] = [
    ("raftline_is_leader", "1 if this node leads", |s| (s.role == Role::Leader).into()),
    ("raftline_has_leader", "1 if this node knows a leader", |s| (s.leader_id != 0).into()),
    ("raftline_term", "The current term", |s| s.term),
    ("raftline_commit_index", "The last entry that is committed", |s| s.commit),
    ("raftline_applied_index", "The last entry that the Store has applied", |s| s.applied),
    ("raftline_program_version", "The program version that every member has reached", |s| {
        s.program_version.into()
    }),
    ("raftline_store_hangs", "Stores that make no progress", |s| {
        (s.store == StoreState::Hanging).into()
    }),
    ("raftline_disk_stalled", "1 if a write of the log is overdue", |s| s.disk_stalled.into()),
    ("raftline_disk_full", "1 if there is too little disk space for commands", |s| {
        (s.disk_short || s.disk_lacks > 0).into()
    }),
    ("raftline_disk_free_bytes", "Free space for the log; 0 if unknown", |s| {
        s.disk_free.unwrap_or(0)
    }),
    ("raftline_snapshot_fails", "Replicas whose last snapshot failed", |s| {
        (!s.snapshot_failure.is_empty()).into()
    }),
    ("raftline_certificate_due", "1 if the certificate must be renewed", |s| {
        (!s.certificate.is_empty()).into()
    }),
];

/// The gauges that are derived from the status. Dropping it resets them.
#[derive(Debug)]
pub(crate) struct Gauges {
    metrics: Metrics,
    of_status: [Gauge; OF_STATUS.len()],
    requests: Gauge,
    bytes: Gauge,
    key_age: Gauge,
    members: LiteMap<NodeId, OfMember>,
    replicas: ReplicaGauges,
}

#[derive(Debug)]
struct OfMember {
    lag: Gauge,
    silent: Gauge,
}

impl Gauges {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        let l = &metrics.labels;
        Self {
            metrics: metrics.clone(),
            of_status: OF_STATUS.map(|(name, help, _)| l.gauge(name, help)),
            requests: l.gauge("raftline_pending_requests", "Calls that wait for their answer"),
            bytes: l.gauge("raftline_pending_bytes", "Total size of the pending calls"),
            key_age: l
                .gauge("raftline_oldest_key_age_seconds", "Age of the oldest idempotency key"),
            members: LiteMap::new(),
            replicas: ReplicaGauges::new(l),
        }
    }

    /// Sets the gauges. `Driver::monitor` calls it once per election timeout. `requests` and
    /// `bytes` describe the pending calls, and `key_age` is the age of the oldest idempotency key.
    pub(crate) fn show(
        &mut self,
        status: &Status,
        level: Level,
        (requests, bytes): (u64, u64),
        key_age: Duration,
    ) {
        self.metrics.health.set(match level {
            Level::Healthy => 0,
            Level::Degraded => 1,
            Level::AtRisk => 2,
            Level::Unavailable => UNAVAILABLE,
        });

        for (gauge, (.., value)) in self.of_status.iter().zip(OF_STATUS) {
            gauge.set(value(status) as f64);
        }
        self.requests.set(requests as f64);
        self.bytes.set(bytes as f64);
        self.key_age.set(key_age.as_secs_f64());

        let led = led(status);
        self.metrics.history.sample(led.iter().filter_map(|member| member.lag).max());
        self.members.retain(|id, _| led.iter().any(|member| member.id == *id));
        for member in led {
            let gauges = self.members.entry(member.id).or_insert_with(|| {
                let l = self.metrics.labels.and("member", member.id);
                OfMember {
                    lag: l.gauge("raftline_member_lag_entries", "Entries that a member lacks"),
                    silent: l.gauge(
                        "raftline_member_silent",
                        "Groups in which a member does not respond",
                    ),
                }
            });
            gauges.lag.set(member.lag.unwrap_or(0) as f64);
            gauges.silent.set(u8::from(member.reachable == Some(false)));
        }
    }

    pub(crate) fn show_replicas(&mut self, status: &Status, replicas: &Replicas) {
        self.replicas.show(replicas, led(status));
    }
}

/// The members, if this node leads.
fn led(status: &Status) -> &[MemberStatus] {
    if status.role == Role::Leader { &status.members } else { &[] }
}

impl Drop for Gauges {
    fn drop(&mut self) {
        // Do not reset the gauges while unwinding: if the metrics recorder caused the panic, a
        // second one would abort the program.
        if !std::thread::panicking() {
            self.show(
                &Status { role: Role::Stopped, ..Status::default() },
                Level::Unavailable,
                (0, 0),
                Duration::ZERO,
            );
        }
    }
}

impl Drop for OfMember {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.lag.set(0);
            self.silent.set(0);
        }
    }
}
