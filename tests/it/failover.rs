//! The exit of a leader's process, over real sockets. Windows refuses a connection too slowly for
//! the transport to report it (R40).
#![cfg(unix)]

use std::path::Path;
use std::time::Duration;

use raftline::{Config, Raft};

use crate::grpc::config_of;
use crate::support::{
    ANY_PORT, Calls, Journal, Running, Spawn, crash_all, listen_at, number, one_cluster, steady,
};

/// Makes the election timeout longer than any test may run, so that only the transport's reports can
/// cause an election. Nothing then ends a split vote, so a tick must outlast the pauses of a busy machine.
fn without_timeout(config: Config) -> Config {
    Config { election_tick: 1 << 20, heartbeat: Duration::from_millis(500), ..config }
}

/// Starts three nodes at these addresses, with the ids 1 to 3.
async fn start(addrs: &[String], root: &Path, timing: fn(Config) -> Config) -> Vec<Running> {
    let config = |id| timing(Config { min_members: 3, ..config_of(root, id) });
    let rafts: Vec<Raft<Journal>> =
        (1..).zip(addrs).map(|(id, addr)| listen_at(addr, config(id))).collect();
    let peers: Vec<String> =
        rafts.iter().map(|raft| raft.listen_addr().unwrap().to_owned()).collect();
    let nodes = (1..).zip(rafts).map(|(id, raft)| raft.spawn_start(id, &peers)).collect();
    one_cluster(&nodes, 3).await;
    nodes
}

#[real(sockets, multi_thread)]
async fn r40_no_election_waits_for_the_timeout_when_processes_start_and_exit() {
    let root = tempfile::tempdir().unwrap();
    let mut nodes = start(&vec![ANY_PORT.to_owned(); 3], root.path(), without_timeout).await;
    let addrs: Vec<_> = nodes.iter().map(|node| node.addr.clone()).collect();
    for node in &nodes {
        node.put("before").await;
    }

    let leader = nodes[0].status().await.unwrap().leader_id;
    nodes.remove(leader as usize - 1).crash().await;
    assert_eq!(number(&nodes[0].put("after").await), 4);

    crash_all(nodes).await;
    let nodes = start(&addrs, root.path(), without_timeout).await;
    assert_eq!(nodes[0].count().await, 4);
    // The last node to shut down would wait an election timeout for a successor.
    crash_all(nodes).await;
}

#[real(sockets, multi_thread)]
async fn r14_lists_survive_the_death_of_the_leader_in_their_order() {
    let root = tempfile::tempdir().unwrap();
    let mut nodes = start(&vec![ANY_PORT.to_owned(); 3], root.path(), steady).await;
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
