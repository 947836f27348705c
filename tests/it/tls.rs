//! Nodes whose connections are protected by certificates.

use std::path::Path;

use ::support::certificates::certificates;
use raftline::{Config, Error, Level, MemberStatus, Raft, Status, Tls};

use crate::grpc::config_of;
use crate::support::{
    ANY_PORT, Calls, Journal, Running, Spawn, assert_contains, assert_err, config, listen,
    listen_at, logger, one_cluster,
};

/// Starts a node on a free port. It joins the cluster of `seed`, or bootstraps one.
pub(crate) fn start(root: &Path, id: u64, tls: Option<&Tls>, seed: Option<&Running>) -> Running {
    let peers = Vec::from_iter(seed.map(|seed| seed.addr.clone()));
    listen(Config { tls: tls.cloned(), ..config_of(root, id) }).spawn_start(id, &peers)
}

/// Nodes 1 and 2 as voters.
pub(crate) async fn pair(root: &Path, tls: Option<&Tls>) -> [Running; 2] {
    let one = start(root, 1, tls, None);
    one.voters(1).await;
    let two = start(root, 2, tls, Some(&one));
    two.voters(2).await;
    [one, two]
}

#[real(tls, multi_thread)]
async fn nodes_with_certificates_are_a_cluster_and_others_stay_out() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let tls = certificates(&root.join("tls"), "127.0.0.1");
    let [one, two] = pair(root, Some(&tls)).await;
    for node in [&one, &two] {
        node.put(b"secret".to_vec()).await;
    }
    assert_eq!(two.count().await, 2);

    let strangers = certificates(&root.join("other"), "127.0.0.1");
    for (id, tls, words) in [
        (3, None, "this node requires TLS: set Config::tls"),
        (4, Some(strangers), "is not signed by the CA"),
    ] {
        let stranger = start(root, id, tls.as_ref(), Some(&one));
        let status = stranger.until(|s| s.waiting.contains(words)).await;
        assert_eq!(status.health().level, Level::Unavailable);
        stranger.stop().await;
    }
    assert_eq!(one.members().await.unwrap().len(), 2);
}

/// A rolling change: first to TLS with `allow_plain`, then to TLS only. The cluster keeps serving.
#[real(tls, multi_thread)]
async fn a_running_cluster_changes_to_tls() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let required = certificates(&root.join("tls"), "127.0.0.1");
    let mut both = required.clone();
    both.allow_plain = true;
    let mut nodes = pair(root, None).await.map(Some);
    let mut written = 0;
    for tls in [both, required] {
        let hinted = tls.allow_plain;
        for (node, id) in nodes.iter_mut().zip(1..) {
            let addr = node.take().unwrap().stop().await;
            let config = Config { tls: Some(tls.clone()), ..config_of(root, id) };
            let again = listen_at(&addr, config).spawn_start(id, &[]);
            again.voters(2).await;
            again.put(b"x".to_vec()).await;
            *node = Some(again);
            written += 1;
        }
        for node in nodes.iter().flatten() {
            assert_eq!(node.count().await, written);
            let hint =
                "this node still accepts connections without it (to finish the change to TLS";
            let healthy = |s: &Status| s.health().level == Level::Healthy;
            node.until(|s| healthy(s) && s.health.contains(hint) == hinted).await;
        }
    }
}

#[real(tls, multi_thread)]
async fn a_node_reports_that_its_certificate_is_for_another_host() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let tls = certificates(&root.join("tls"), "kv-9");
    let node = start(root, 1, Some(&tls), None);
    let status =
        node.until(|s| !s.certificate.is_empty() && s.health().level == Level::Degraded).await;
    let words = "node 1 must show a certificate for 127.0.0.1, and shows one for kv-9";
    assert!(status.health.contains(words), "{}", status.health);
}

#[real(tls, multi_thread)]
async fn a_leader_whose_ca_is_removed_is_replaced_and_gets_no_more_writes() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let [old, new] = ["old", "new"].map(|ca| certificates(&root.join(ca), "127.0.0.1"));
    let [old_ca, new_ca] = [&old, &new].map(|tls| std::fs::read_to_string(&tls.ca).unwrap());
    for tls in [&old, &new] {
        std::fs::write(&tls.ca, format!("{old_ca}{new_ca}")).unwrap();
    }
    let one = start(root, 1, Some(&old), None);
    one.voters(1).await;
    let others = [2, 3].map(|id| start(root, id, Some(&new), Some(&one)));
    one_cluster(&others, 3).await;
    std::fs::write(&new.ca, new_ca).unwrap();
    let shut_out = |m: &MemberStatus| m.unreachable.contains("is not signed by the CA");
    for node in &others {
        let replaced = |s: &Status| s.leader_id > 1 && s.members.iter().any(shut_out);
        node.until(replaced).await;
    }
    for node in &others {
        node.put(b"secret".to_vec()).await;
    }
    let left = one.until(|s| s.leader_id == 0).await;
    others[1].until(|s| s.applied > left.applied).await;
}

#[test]
fn a_missing_certificate_is_reported_at_once() {
    let tls = Some(Tls::new("/nowhere/cert.pem", "/nowhere/key.pem", "/nowhere/ca.pem"));
    let config = Config { tls, ..config() };
    let raft = Raft::new(ANY_PORT, Journal::default(), logger(), config);
    let error = assert_err!(raft, Error::Config { field: "tls", .. });
    assert_contains(error, &["/nowhere/cert.pem"]);
}
