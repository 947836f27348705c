//! The metrics of groups. Each runtime has one thread, so the nodes use the recorder of their test.

use metrics_exporter_prometheus::PrometheusBuilder;

use super::{Site, counting, eventually, stop};
use crate::monitoring::{names, sum};
use crate::soundness::until_outvoted;

#[simulated]
async fn the_metrics_of_a_kind_show_its_writes_differences_and_elections() {
    let recorder = PrometheusBuilder::new().set_buckets(&[1.0]).unwrap().build_recorder();
    let (exporter, _installed) =
        (recorder.handle(), metrics::set_default_local_recorder(&recorder));
    let of_kind = |name, more| sum(&exporter, name, &format!(r#"kind="counter"{more}"#));
    let (_site, mut nodes, tasks) = counting(3).await;
    let first = nodes[0].running.mailbox.clone();
    let group = nodes[2].counters.open("a").await.unwrap();
    for name in ["commit_seconds_count", "apply_seconds_count", "log_bytes", "compared_age_seconds"]
    {
        eventually(&first, async || of_kind(name, "") > 0.0).await;
    }
    group.mailbox().unwrap().snapshot_now().await.unwrap();
    assert!(of_kind("snapshots_total", r#",event="taken""#) > 0.0);
    nodes[0].cluster.prefer_leader("counter/a", 3).await.unwrap();
    tasks.only(|node| node == 3).await;

    nodes[2].counts.of("a").spoil();
    until_outvoted(&group.mailbox().unwrap()).await;
    let third = r#",member="3""#;
    let shown = [("replicas_differ", ""), ("member_agrees", ""), ("member_differs", third)];
    let figures = || shown.map(|(name, more)| of_kind(name, more));
    eventually(&first, async || figures() == [3.0, 2.0, 1.0]).await;
    assert_eq!(sum(&exporter, "replicas_differ", ""), 3.0, "no other kind differs");
    nodes.pop().unwrap().running.crash().await;
    for (name, more) in
        [("member_silent", third), ("leader_changes_total", ""), ("elections_total", "")]
    {
        eventually(&first, async || of_kind(name, more) > 0.0).await;
    }
    nodes[0].counters.delete("a").await.unwrap();
    eventually(&first, async || figures() == [0.0; 3]).await;

    let page = exporter.render();
    assert_eq!(names(&page), names(include_str!("../../../../docs/monitoring.md")));
    let known = &names(&page) | &names(include_str!("../../../../docs/archive.md"));
    assert!(names(include_str!("../../../../examples/kv/monitoring/alerts.yml")).is_subset(&known));
    stop(nodes).await;
}

#[simulated]
async fn the_metrics_count_stores_that_hang_or_fail_on_a_node_that_stays_ready() {
    let recorder = PrometheusBuilder::new().set_buckets(&[1.0]).unwrap().build_recorder();
    let (exporter, _installed) =
        (recorder.handle(), metrics::set_default_local_recorder(&recorder));
    let of_kind = |name| sum(&exporter, name, r#"kind="faulty""#);
    let (site, nodes) = Site::start(1, 1).await;
    for (name, command) in [("a", "hang"), ("b", "hang"), ("c", "fail")] {
        let group = nodes[0].faulty.open(name).await.unwrap();
        tokio::spawn(async move { group.propose(command).await });
    }
    let (node, shown) = (&nodes[0].running.mailbox, ["store_hangs", "replicas_failed"]);
    eventually(node, async || shown.map(of_kind) == [2.0, 1.0]).await;
    eventually(node, async || of_kind("longest_hang_seconds") > 0.0).await;
    let of_node = |name| sum(&exporter, name, "");
    eventually(node, async || ["health", "ready"].map(of_node) == [3.0, 1.0]).await;
    site.release.add_permits(2);
    nodes[0].faulty.delete("c").await.unwrap();
    eventually(node, async || shown.map(of_kind) == [0.0; 2]).await;
    stop(nodes).await;
}
