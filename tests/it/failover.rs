//! R40 over real sockets. The election timeout is longer than any test may run, so only the
//! transport's reports can cause an election. Windows refuses a connection too slowly for them.
#![cfg(unix)]

use std::path::Path;

use raftline::{Config, Raft};

use crate::grpc::config_of;
use crate::support::{
    ANY_PORT, Calls, Journal, Running, Spawn, crash_all, listen_at, number, one_cluster,
};

fn listen(id: u64, addr: &str, root: &Path) -> Raft<Journal> {
    listen_at(addr, Config { election_tick: 1 << 20, min_members: 3, ..config_of(root, id) })
}

/// Starts three nodes at these addresses, with the ids 1 to 3.
async fn start(addrs: &[String], root: &Path) -> Vec<Running> {
    let rafts: Vec<_> = (1..).zip(addrs).map(|(id, addr)| listen(id, addr, root)).collect();
    let peers: Vec<String> =
        rafts.iter().map(|raft| raft.listen_addr().unwrap().to_owned()).collect();
    let nodes = (1..).zip(rafts).map(|(id, raft)| raft.spawn_start(id, &peers)).collect();
    one_cluster(&nodes, 3).await;
    nodes
}

#[real(sockets, multi_thread)]
async fn r40_no_election_waits_for_the_timeout_when_processes_start_and_exit() {
    let root = tempfile::tempdir().unwrap();
    let mut nodes = start(&vec![ANY_PORT.to_owned(); 3], root.path()).await;
    let addrs: Vec<_> = nodes.iter().map(|node| node.addr.clone()).collect();
    for node in &nodes {
        node.put("before").await;
    }

    let leader = nodes[0].status().await.unwrap().leader_id;
    nodes.remove(leader as usize - 1).crash().await;
    assert_eq!(number(&nodes[0].put("after").await), 4);

    crash_all(nodes).await;
    let nodes = start(&addrs, root.path()).await;
    assert_eq!(nodes[0].count().await, 4);
    // The last node to shut down would wait an election timeout for a successor.
    crash_all(nodes).await;
}

#[real(sockets, multi_thread)]
async fn r14_lists_survive_the_death_of_the_leader_in_their_order() {
    let root = tempfile::tempdir().unwrap();
    let mut nodes = start(&vec![ANY_PORT.to_owned(); 3], root.path()).await;
    nodes[0].until(|status| status.protocol >= 9).await;
    let leader = nodes[0].status().await.unwrap().leader_id;
    let leader = nodes.remove(leader as usize - 1);

    let lists = async {
        let mut counts = Vec::new();
        for _ in 0..20 {
            let answers = nodes[0].propose_many(vec!["a"; 50]).await;
            counts.extend(answers.iter().map(|answer| number(answer.as_ref().unwrap())));
        }
        counts
    };
    let death = async {
        leader.count().await;
        leader.crash().await;
    };
    let (counts, ()) = tokio::join!(lists, death);
    assert_eq!(counts, Vec::from_iter(1..=1000));
    crash_all(nodes).await;
}
