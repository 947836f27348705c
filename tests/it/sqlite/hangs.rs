//! Commands that never end.

use futures::future::join_all;
use raftline::{Error, Index, Mailbox};

use super::cluster::{read, write};
use super::rollouts::{Site, put};
use crate::support::{
    Calls, assert_contains, assert_err, crash_all, steady, stop_all, within_limit,
};

/// The commands of one entry. The second one is endless, and discards the error of its interrupt.
fn entry() -> [String; 3] {
    let endless = "INSERT INTO days VALUES(2); ignore WITH RECURSIVE t(n) AS \
        (SELECT 1 UNION ALL SELECT n FROM t) SELECT count(*) FROM t";
    ["INSERT INTO days VALUES(1)", endless, "INSERT INTO days VALUES(3)"].map(String::from)
}

/// The entry that the health of all these replicas names, with this way out.
async fn hanging(replicas: [Mailbox; 3], way: &str) -> Index {
    let all = join_all(replicas.iter().map(|replica| replica.reports("command 2 of entry"))).await;
    assert_contains(&all[0].health, &["command-hangs", way]);
    let (_, rest) = all[0].health.split_once("of entry ").unwrap();
    rest.split(' ').next().unwrap().parse().unwrap()
}

#[real(clock, multi_thread)]
async fn r35_an_endless_command_is_named_and_one_restart_skips_only_that() {
    let mut site = Site::new(3);
    site.config = steady(site.config);
    let start = |site: &Site| [1, 2, 3].map(|id| site.raft::<1>(id, 1));
    let nodes = start(&site);
    join_all(nodes.iter().map(|node| node.0.voters(3))).await;
    write(&nodes[0], "SELECT 1").await;
    let (handle, replicas) = (nodes[0].1.clone(), nodes.each_ref().map(|n| n.0.mailbox.clone()));
    tokio::spawn(async move { handle.propose_many(entry()).await });
    let index = hanging(replicas, "Config::skip_apply").await;
    crash_all(nodes.map(|node| node.0)).await;

    // A replay leaves a second note, about the whole entry.
    let nodes = start(&site);
    hanging(nodes.each_ref().map(|node| node.0.mailbox.clone()), "Config::skip_apply").await;
    stop_all(nodes.map(|node| node.0)).await;

    site.config.skip_apply = vec![index];
    let [one, two] = [1, 2].map(|id| site.raft::<1>(id, 1));
    one.0.reports("node 3 may have finished the command").await;
    let nodes = [one, two, site.raft::<1>(3, 1)];
    for node in &nodes {
        assert_eq!(read(node, "SELECT * FROM days").await, "1: 1 3");
    }
    stop_all(nodes.map(|node| node.0)).await;
}

#[real(clock, multi_thread)]
async fn r35_a_group_skips_an_endless_command_while_its_nodes_run() {
    let mut site = Site::new(3);
    site.config = steady(site.config);
    let hosts = [1, 2, 3].map(|id| site.groups::<1>(id, 0));
    join_all(hosts.iter().map(|host| host.0.voters(3))).await;
    let groups = join_all(hosts.iter().map(|host| put(host, "a", "SELECT 1"))).await;
    let (group, replicas) = (groups[0].clone(), [0, 1, 2].map(|n| groups[n].mailbox().unwrap()));
    tokio::spawn(async move { group.propose_many(entry()).await });
    let index = hanging(replicas, "raftctl retry --group").await;
    let way = format!("--group k/a --skip {index}");
    let is_named = async || hosts[0].2.group("k/a").await.unwrap().cause.contains(&way);
    within_limit(async { while !is_named().await {} }).await;
    assert!(hosts[0].2.retry("k/a", &[index + 1]).await.unwrap().is_empty());
    assert_eq!(hosts[0].2.retry("k/a", &[index]).await.unwrap().len(), 3);
    for group in &groups {
        assert_eq!(group.query("SELECT * FROM days".into()).await.unwrap(), "1 3");
    }
    stop_all(hosts.map(|host| host.0)).await;
}

#[real(clock, multi_thread)]
async fn an_endless_query_ends_at_its_deadline() {
    let site = Site::new(1);
    let node = site.raft::<1>(1, 1);
    write(&node, "SELECT 1").await;
    let endless =
        "WITH RECURSIVE t(n) AS (SELECT 1 UNION ALL SELECT n FROM t) SELECT count(*) FROM t";
    let handle = node.1.with_timeout(std::time::Duration::from_millis(200));
    assert_err!(within_limit(handle.query(endless.to_owned())).await, Error::Timeout);
    node.0.stop().await;
}
