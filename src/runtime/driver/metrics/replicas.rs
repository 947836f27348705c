//! Exports whether the replicas differ, and the versions that they run, as gauges.
//!
//! Invariant: no gauge keeps a stale value. A recorder cannot remove a series, so the gauges of a
//! member become 0 when it leaves or this node stops leading, as does that of a former release.

use std::time::{Duration, Instant, SystemTime};

use litemap::LiteMap;
use metrics::Gauge;

use super::Labels;
use crate::status::MemberStatus;
use crate::status::comparison::Replicas;
use crate::types::NodeId;

/// A gauge that returns to 0 when it is dropped.
#[derive(Debug)]
struct Scoped(Gauge);

impl Scoped {
    fn new(labels: &Labels, name: &'static str, help: &'static str) -> Self {
        Self(labels.gauge(name, help))
    }

    fn set(&self, value: impl Into<u64>) {
        self.0.set(value.into() as f64);
    }
}

impl Drop for Scoped {
    fn drop(&mut self) {
        // If the recorder caused the panic, a second one would abort the program.
        if !std::thread::panicking() {
            self.0.set(0);
        }
    }
}

/// The gauges that are derived from [`Replicas`]. Dropping it resets them.
#[derive(Debug)]
pub(super) struct ReplicaGauges {
    labels: Labels,
    differ: Scoped,
    since: Scoped,
    compared_at: Scoped,
    age: Scoped,
    compared: LastComparison,
    members: LiteMap<NodeId, OfMember>,
}

/// The last comparison of the states. Before the first one, the age counts from this node's start.
#[derive(Debug)]
struct LastComparison {
    /// `Replicas::compared_millis`.
    millis: u64,
    /// When this node learned of the comparison.
    learned_at: Instant,
    /// How old the comparison was at `learned_at`.
    age: Duration,
}

#[derive(Debug)]
struct OfMember {
    labels: Labels,
    agrees: Scoped,
    differs: Scoped,
    program: Scoped,
    release: Option<(String, Scoped)>,
}

impl ReplicaGauges {
    pub(super) fn new(labels: &Labels) -> Self {
        let gauge = |name, help| Scoped::new(labels, name, help);
        Self {
            labels: labels.clone(),
            differ: gauge("raftline_replicas_differ", "Groups whose replicas are known to differ"),
            since: gauge("raftline_replicas_differ_since_index", "Where they first differed"),
            compared_at: gauge("raftline_compared_index", "Where states were last compared"),
            age: gauge("raftline_compared_age_seconds", "Time since states were last compared"),
            compared: LastComparison { millis: 0, learned_at: Instant::now(), age: Duration::ZERO },
            members: LiteMap::new(),
        }
    }

    /// `led` is empty unless this node leads.
    pub(super) fn show(&mut self, replicas: &Replicas, led: &[MemberStatus]) {
        let difference = replicas.alerting_difference();
        let upgrade_since = replicas.faulty_upgrade.as_ref().map(|found| found.since);
        let since = difference.map(|difference| difference.since).or(upgrade_since);
        self.differ.set(since.is_some());
        self.since.set(since.unwrap_or(0));

        let millis = replicas.compared_millis;
        if millis != 0 && millis != self.compared.millis {
            // The wall clock is read only once, so that a clock which is ahead on the leader cannot
            // keep the age at 0.
            let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
            let age = now.saturating_sub(Duration::from_millis(millis));
            self.compared = LastComparison { millis, learned_at: Instant::now(), age };
        }
        self.compared_at.set(replicas.compared_at);
        self.age.0.set(self.compared.learned_at.elapsed().saturating_add(self.compared.age));

        self.members.retain(|id, _| led.iter().any(|member| member.id == *id));
        for member in led {
            let id = member.id;
            let gauges = self.members.entry(id).or_insert_with(|| OfMember::new(&self.labels, id));
            gauges.agrees.set(difference.is_some_and(|found| found.majority.contains(&id)));
            gauges.differs.set(difference.is_some_and(|found| found.is_in_minority(id)));
            gauges.program.set(member.program_version.unwrap_or(0));
            gauges.show_release(replicas.release_of(member));
        }
    }
}

impl OfMember {
    fn new(labels: &Labels, id: NodeId) -> Self {
        let labels = labels.and("member", id);
        let gauge = |name, help| Scoped::new(&labels, name, help);
        Self {
            agrees: gauge(
                "raftline_member_agrees",
                "Groups that differ, and have this member in their quorum",
            ),
            differs: gauge(
                "raftline_member_differs",
                "Groups in which a member differs from a quorum",
            ),
            program: gauge("raftline_member_program_version", "The program version of a member"),
            release: None,
            labels,
        }
    }

    fn show_release(&mut self, release: Option<String>) {
        if release.as_ref() == self.release.as_ref().map(|(shown, _)| shown) {
            return;
        }
        self.release = release.map(|release| {
            let labels = self.labels.and("release", &release);
            let gauge = Scoped::new(&labels, "raftline_member_release", "1 if a member runs it");
            gauge.set(true);
            (release, gauge)
        });
    }
}

#[cfg(test)]
mod tests {
    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;
    use crate::base::protocol::Release;

    #[test]
    fn the_age_is_that_of_the_comparison_even_if_the_index_stays() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let _installed = metrics::set_default_local_recorder(&recorder);
        let mut gauges = ReplicaGauges::new(&Labels::default());
        let now = SystemTime::UNIX_EPOCH.elapsed().expect("after 1970").as_millis() as u64;
        for hours in [7, 0] {
            let compared_millis = now - hours * 3_600_000;
            gauges.show(&Replicas { compared_at: 5, compared_millis, ..Replicas::default() }, &[]);
            let page = recorder.handle().render();
            let age = page.lines().find_map(|l| l.strip_prefix("raftline_compared_age_seconds "));
            assert_eq!(
                age.and_then(|s| s.parse::<f64>().ok()).map(|s| s as u64 / 3600),
                Some(hours)
            );
        }
    }

    #[test]
    fn a_former_release_and_a_former_member_return_to_zero() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let _installed = metrics::set_default_local_recorder(&recorder);
        let set = || {
            let page = recorder.handle().render();
            let lines = page.lines().filter_map(|line| line.strip_prefix("raftline_member_"));
            let mut lines: Vec<_> = lines.filter(|line| !line.ends_with(" 0")).collect();
            lines.sort_unstable();
            lines.join("; ")
        };
        let (mut gauges, mut replicas) =
            (ReplicaGauges::new(&Labels::default()), Replicas::default());
        let mut member = MemberStatus { id: 2, ..MemberStatus::default() };
        replicas.releases = vec![(2, Release(0x0008_0000))];
        gauges.show(&replicas, &[member.clone()]);
        assert_eq!(set(), r#"release{member="2",release="0.8.0"} 1"#);
        (replicas.releases, member.program_version) = (vec![(2, Release(0x0009_0001))], Some(7));
        gauges.show(&replicas, &[member]);
        let upgraded = r#"program_version{member="2"} 7; release{member="2",release="0.9.1"} 1"#;
        assert_eq!(set(), upgraded);
        gauges.show(&replicas, &[]);
        assert_eq!(set(), "");
    }
}
