//! Nodes whose connections are protected by certificates.

use std::path::Path;

use raftline::{Config, Error, Level, Mailbox, MemberStatus, Raft, Result, Status, Tls};
use tokio::task::JoinHandle;

use crate::certificates::certificates;
use crate::support::{Journal, Put, config, logger, number};

pub(crate) struct Node {
    pub(crate) mailbox: Mailbox,
    ends: JoinHandle<Result<()>>,
    pub(crate) addr: String,
}

impl Node {
    pub(crate) fn start(
        root: &Path,
        id: u64,
        addr: &str,
        tls: Option<Tls>,
        peers: Vec<String>,
    ) -> Self {
        let data_dir = Some(root.join(id.to_string()));
        let config = Config { data_dir, tls, ..config() };
        let raft = Raft::new(addr, Journal::default(), logger(), config).unwrap();
        let addr = raft.listen_addr().unwrap().to_owned();
        Self { mailbox: raft.mailbox(), ends: tokio::spawn(raft.start(id, peers)), addr }
    }

    async fn stop(self) -> String {
        self.mailbox.shutdown().await.unwrap();
        self.ends.await.unwrap().unwrap();
        self.addr
    }
}

pub(crate) async fn until_voters(node: &Node, count: usize) {
    let voters = |s: &Status| s.members.iter().filter(|m| m.voter).count();
    node.mailbox.wait_for(|s| voters(s) == count && s.leader_id != 0).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_with_certificates_are_a_cluster_and_others_stay_out() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let tls = certificates(&root.join("tls"), "127.0.0.1");
    let one = Node::start(root, 1, "127.0.0.1:0", Some(tls.clone()), Vec::new());
    until_voters(&one, 1).await;
    let seeds = vec![one.addr.clone()];
    let two = Node::start(root, 2, "127.0.0.1:0", Some(tls), seeds.clone());
    until_voters(&two, 2).await;
    for node in [&one, &two] {
        node.mailbox.put(b"secret".to_vec()).await;
    }
    assert_eq!(number(&two.mailbox.query(Vec::new()).await.unwrap()), 2);

    let strangers = certificates(&root.join("other"), "127.0.0.1");
    for (id, tls, words) in [
        (3, None, "this node requires TLS: set Config::tls"),
        (4, Some(strangers), "is not signed by the CA"),
    ] {
        let stranger = Node::start(root, id, "127.0.0.1:0", tls, seeds.clone());
        let said = stranger.mailbox.wait_for(|s| s.waiting.contains(words)).await.unwrap();
        assert_eq!(said.health().level, Level::Unavailable);
        stranger.stop().await;
    }
    assert_eq!(one.mailbox.members().await.unwrap().len(), 2);
}

/// A rolling change: first to TLS with `allow_plain`, then to TLS only. The cluster keeps serving.
#[tokio::test(flavor = "multi_thread")]
async fn a_running_cluster_changes_to_tls() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let required = certificates(&root.join("tls"), "127.0.0.1");
    let mut both = required.clone();
    both.allow_plain = true;
    let one = Node::start(root, 1, "127.0.0.1:0", None, Vec::new());
    until_voters(&one, 1).await;
    let two = Node::start(root, 2, "127.0.0.1:0", None, vec![one.addr.clone()]);
    until_voters(&two, 2).await;
    let mut nodes = [Some(one), Some(two)];
    let mut written = 0;
    for tls in [both, required] {
        let hinted = tls.allow_plain;
        for (node, id) in nodes.iter_mut().zip(1..) {
            let addr = node.take().unwrap().stop().await;
            let again = Node::start(root, id, &addr, Some(tls.clone()), Vec::new());
            until_voters(&again, 2).await;
            again.mailbox.put(b"x".to_vec()).await;
            *node = Some(again);
            written += 1;
        }
        for node in nodes.iter().flatten() {
            assert_eq!(number(&node.mailbox.query(Vec::new()).await.unwrap()), written);
            let hint =
                "this node still accepts connections without it (to finish the change to TLS";
            let healthy = |s: &Status| s.health().level == Level::Healthy;
            let told = node.mailbox.wait_for(|s| healthy(s) && s.health.contains(hint) == hinted);
            told.await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_certificate_is_for_another_host_says_so_itself() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let tls = certificates(&root.join("tls"), "kv-9");
    let node = Node::start(root, 1, "127.0.0.1:0", Some(tls), Vec::new());
    let told =
        node.mailbox.wait_for(|s| !s.certificate.is_empty() && s.health().level == Level::Degraded);
    let told = told.await.unwrap();
    let words = "node 1 must show a certificate for 127.0.0.1, and shows one for kv-9";
    assert!(told.health.contains(words), "{}", told.health);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_ca_is_removed_is_replaced_and_gets_no_more_writes() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let [old, new] = ["old", "new"].map(|ca| certificates(&root.join(ca), "127.0.0.1"));
    let [old_ca, new_ca] = [&old, &new].map(|tls| std::fs::read_to_string(&tls.ca).unwrap());
    for tls in [&old, &new] {
        std::fs::write(&tls.ca, format!("{old_ca}{new_ca}")).unwrap();
    }
    let one = Node::start(root, 1, "127.0.0.1:0", Some(old), Vec::new());
    until_voters(&one, 1).await;
    let join = |id| Node::start(root, id, "127.0.0.1:0", Some(new.clone()), vec![one.addr.clone()]);
    let others = [join(2), join(3)];
    for node in &others {
        until_voters(node, 3).await;
    }
    std::fs::write(&new.ca, new_ca).unwrap();
    let shut_out = |m: &MemberStatus| m.unreachable.contains("is not signed by the CA");
    for node in &others {
        let replaced = |s: &Status| s.leader_id > 1 && s.members.iter().any(shut_out);
        node.mailbox.wait_for(replaced).await.unwrap();
    }
    for node in &others {
        node.mailbox.put(b"secret".to_vec()).await;
    }
    let left = one.mailbox.wait_for(|s| s.leader_id == 0).await.unwrap();
    others[1].mailbox.wait_for(|s| s.applied > left.applied).await.unwrap();
}

#[test]
fn a_certificate_that_is_not_there_is_told_at_once() {
    let tls = Some(Tls::new("/nowhere/cert.pem", "/nowhere/key.pem", "/nowhere/ca.pem"));
    let config = Config { tls, ..config() };
    match Raft::new("127.0.0.1:0", Journal::default(), logger(), config) {
        Err(Error::Config { field: "tls", reason }) => {
            assert!(reason.contains("/nowhere/cert.pem"))
        }
        other => panic!("{other:?}"),
    }
}
