//! Metrics and log lines reach the application, under the documented names.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::mpsc;

use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use raftline::testing::cluster::Cluster;
use raftline::{Config, Mailbox};
use tracing::span;

use crate::raftctl::replicas::Counter;
use crate::support::{Calls, Journal, cluster_of, config, insist, steady, within_limit};

/// The sum of the series of a metric whose labels hold this text.
pub(crate) fn sum(exporter: &PrometheusHandle, name: &str, labels: &str) -> f64 {
    let (page, name) = (exporter.render(), format!("raftline_{name}{{"));
    let series = page.lines().filter(|line| line.starts_with(&name) && line.contains(labels));
    series.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum()
}

/// Polls until `holds` returns true. Each poll writes a command to force a status update.
async fn until(mailbox: &Mailbox, holds: impl Fn() -> bool) {
    let mut status = mailbox.watch();
    let reached = async {
        while !holds() {
            mailbox.propose("on").await.unwrap();
            status.changed().await.unwrap();
        }
    };
    within_limit(reached).await;
}

pub(crate) fn names(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_lowercase() && c != '_');
    let names = words.filter(|word| word.starts_with("raftline_"));
    names
        .map(|name| {
            ["_bucket", "_sum", "_count"].iter().fold(name, |n, end| n.trim_end_matches(end))
        })
        .collect()
}

/// The runtime has one thread, so the nodes register with the recorder of this test.
#[simulated]
async fn metrics_follow_the_calls_and_a_leader_that_ends() {
    let recorder = PrometheusBuilder::new().set_buckets(&[1.0]).unwrap().build_recorder();
    let (exporter, _installed) =
        (recorder.handle(), metrics::set_default_local_recorder(&recorder));
    let sum = |name: &str, labels: &str| sum(&exporter, name, labels);
    let mut cluster = Cluster::new(1, config(), |_| Journal::default());
    cluster.start(3).await.unwrap();
    let first = cluster.mailbox(1).unwrap();
    let reads = sum("reads_total", "answered");
    first.propose("a").await.unwrap();
    first.propose("reject").await.unwrap_err();
    first.query(Vec::new()).await.unwrap();
    assert_eq!(sum("proposals_total", r#"node="1",outcome="applied""#), 2.0);
    assert_eq!(sum("reads_total", "answered"), reads + 1.0);
    until(&first, || sum("health", "") == 0.0 && sum("is_leader", "") == 1.0).await;
    for timed in ["commit", "log_write", "round_trip", "apply"] {
        assert!(sum(&format!("{timed}_seconds_count"), "") > 0.0, "{timed}");
    }
    assert!(sum("snapshots_total", "restored") >= 2.0);

    assert_eq!(sum("oldest_key_age_seconds", ""), 0.0);
    first.propose_once("key", "a").await.unwrap();
    until(&first, || sum("oldest_key_age_seconds", r#"node="1""#) > 0.0).await;

    let old = cluster.leader().await.unwrap();
    let (ended, other) = (cluster.mailbox(old).unwrap(), cluster.mailbox(old % 3 + 1).unwrap());
    cluster.crash(old).await.unwrap();
    let (node, member) = (format!("node=\"{old}\""), format!("member=\"{old}\""));
    assert_eq!((sum("health", &node), sum("is_leader", &node)), (3.0, 0.0));
    ended.propose("late").await.unwrap_err();
    assert_eq!(sum("proposals_total", "not_applied"), 1.0);
    until(&other, || sum("member_silent", &member) == 1.0).await;
    assert!(sum("leader_changes_total", "") >= 1.0);

    let page = exporter.render();
    let (manual, _) =
        include_str!("../../docs/monitoring.md").split_once("### Metrics of many groups").unwrap();
    assert_eq!(names(&page), names(manual));
    let dashboard = include_str!("../../examples/kv/monitoring/dashboard.json");
    let of_archive = names(include_str!("../../docs/archive.md"));
    assert!(names(dashboard).is_subset(&(&names(&page) | &of_archive)));
}

#[simulated]
async fn metrics_name_the_replica_that_differs_and_follow_the_leader() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let (exporter, _installed) =
        (recorder.handle(), metrics::set_default_local_recorder(&recorder));
    let sum = |name: &str, labels: &str| sum(&exporter, name, labels);
    let (odd, config) = (Counter::default(), Config { program_version: 4, ..config() });
    let shared = odd.clone();
    let store = move |id| if id == 3 { shared.clone() } else { Counter::default() };
    let cluster = cluster_of(3, steady(config), store).await;
    let [first, third] = [1, 3].map(|id| cluster.mailbox(id).unwrap());
    let release = format!(r#"release="{}""#, env!("CARGO_PKG_VERSION"));
    until(&first, || sum("member_release", &release) == 3.0).await;
    assert_eq!(sum("member_program_version", r#"member="3""#), 4.0);
    assert_eq!((sum("replicas_differ", ""), sum("compared_index", "")), (0.0, 0.0));

    third.count().await;
    odd.0.fetch_add(1, Ordering::Relaxed);
    // On a busy machine, a member can miss a comparison.
    let complete = async { while !first.compare().await.unwrap().left_out.is_empty() {} };
    within_limit(complete).await;
    until(&first, || sum("replicas_differ", "") == 3.0 && sum("member_agrees", "") == 2.0).await;
    let since = first.difference().unwrap().since as f64;
    assert_eq!(sum("replicas_differ_since_index", r#"node="1""#), since);
    assert!(sum("compared_index", r#"node="1""#) >= since);
    assert_eq!((sum("member_differs", r#"member="3""#), sum("member_differs", "")), (1.0, 1.0));

    first.transfer_leadership(2).await.unwrap();
    let has_moved = |name| sum(name, "") == sum(name, r#"node="2""#) && sum(name, "") > 0.0;
    until(&first, || has_moved("member_differs") && has_moved("member_release")).await;
    insist(|| first.remove(3)).await;
    let per_member = ["member_differs", "member_release", "member_program_version"];
    until(&first, || per_member.iter().all(|name| sum(name, r#"member="3""#) == 0.0)).await;
}

/// A tracing subscriber that sends the fields of each event and span of one target to a channel.
pub(crate) struct Events(pub(crate) mpsc::Sender<String>, pub(crate) &'static str);

impl Events {
    fn send(&self, name: &str, record: impl FnOnce(&mut dyn tracing::field::Visit)) {
        let mut line = name.to_owned();
        record(&mut |field: &tracing::field::Field, value: &dyn std::fmt::Debug| {
            line += &format!(" {field}={value:?}");
        });
        // The global subscriber outlives its test, so the receiver may be gone.
        let _ = self.0.send(line);
    }
}

impl tracing::Subscriber for Events {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        metadata.target() == self.1
    }

    fn event(&self, event: &tracing::Event<'_>) {
        self.send(event.metadata().level().as_str(), |visit| event.record(visit));
    }

    fn new_span(&self, span: &span::Attributes<'_>) -> span::Id {
        self.send(span.metadata().name(), |visit| span.record(visit));
        span::Id::from_u64(1)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

#[test]
fn a_line_becomes_an_event_of_tracing_with_its_fields() {
    let (events, seen) = mpsc::channel();
    let logger = raftline::tracing_logger().new(slog::o!("node" => 1, "zone" => "a"));
    tracing::subscriber::with_default(Events(events, "raftline"), || {
        slog::warn!(logger, "lost"; "node" => 2, "reason" => "a\nb");
    });
    let event = r#"WARN message=lost node=2 reason="a\nb" more="zone=a node=1""#;
    assert_eq!(seen.try_recv().unwrap(), event);
}

/// The subscriber is global, because the leader's span begins on its own thread. No other test has
/// these node ids.
#[simulated(multi_thread)]
async fn a_proposal_has_a_span_on_the_follower_and_on_the_leader() {
    let (dir, (events, seen)) = (tempfile::tempdir().unwrap(), mpsc::channel());
    let leader = crate::raftctl::start(71, dir.path(), false, None);
    let follower = crate::raftctl::start(72, dir.path(), false, Some(&leader));
    follower.voters(2).await;
    tracing::subscriber::set_global_default(Events(events, "raftline::proposal")).unwrap();
    let index = follower.propose_indexed("a").await.unwrap().index;
    let lines: Vec<String> = seen.try_iter().collect();
    for line in [
        "propose node=72 leader=71",
        "lead node=71 from=72",
        &format!("TRACE message=applied index={index}"),
    ] {
        assert!(lines.iter().any(|seen| seen == line), "{line}");
    }
    leader.crash().await;
    follower.crash().await;
}
