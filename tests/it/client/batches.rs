//! Concurrent commands, which a `Client` sends together and to the leader.

use std::sync::Mutex;

use prost::Message;
use raftline::ClientOperation as Operation;
use wire::failure::Kind;
use wire::outcome;

use super::limits::{append, connect, kind};
use super::*;

fn batch(requests: impl IntoIterator<Item = wire::ProposeRequest>) -> wire::ProposeBatchRequest {
    let requests = requests.into_iter().flat_map(|r| r.encode_length_delimited_to_vec()).collect();
    wire::ProposeBatchRequest { requests, ..Default::default() }
}

/// The first outcomes of a batch, by position: None for a reply.
async fn outcomes(
    node: &Node,
    batch: wire::ProposeBatchRequest,
    count: usize,
) -> Vec<Option<Kind>> {
    let responses = connect(&node.addr).await.propose_batch(batch).await.unwrap().into_inner();
    let all = responses.flat_map(|response| futures::stream::iter(response.unwrap().outcomes));
    let mut first: Vec<_> = within_limit(all.take(count).collect()).await;
    first.sort_by_key(|outcome| outcome.position);
    let kind = |outcome: wire::Outcome| match outcome.result.unwrap() {
        outcome::Result::Response(_) => None,
        outcome::Result::Refusal(refusal) => Some(refusal.failure.unwrap().kind()),
    };
    first.into_iter().map(kind).collect()
}

#[real(sockets)]
async fn each_of_many_concurrent_commands_gets_its_own_reply() {
    let mut small = ServeOptions::default();
    small.max_message_size = 1024;
    for (options, count) in [(ServeOptions::default(), 3000), (small, 300)] {
        let node = Node::alone(volatile(), options).await;
        // All calls begin at once, so the last one waits for all others.
        let client = client_of(&node.addr).with_timeout(4 * DEADLINE);
        let lengths = join_all((0..count).map(|number| client.propose(number))).await;
        let lengths: Vec<_> = lengths.into_iter().map(Result::unwrap).collect();
        let list = node.list().await;
        assert_eq!(list.len() as u64, count);
        assert!(lengths.into_iter().map(|length| list[length - 1]).eq(0..count));
    }
}

#[real(sockets)]
async fn r39_a_waiting_or_bad_command_does_not_affect_the_rest_of_its_batch() {
    let config = Config { request_timeout: 4 * DEADLINE, ..volatile() };
    let node = Node::alone(config, ServeOptions::default()).await;
    let bad = wire::ProposeRequest { command: vec![0xc1].into(), ..append(2) };
    let mixed = batch([append(NEW), append(1), bad, append(1)]);
    assert_eq!(outcomes(&node, mixed, 3).await, [None, Some(Kind::Invalid), None]);

    let foreign = wire::ProposeBatchRequest { cluster_id: "other".into(), ..batch([append(3)]) };
    let status = connect(&node.addr).await.propose_batch(foreign).await.unwrap_err();
    assert_eq!(kind(&status), Kind::WrongCluster);
    let mut cut = batch([4, 5].map(append));
    cut.requests.truncate(cut.requests.len() - 1);
    for malformed in [cut, batch((0..257).map(append))] {
        let status = connect(&node.addr).await.propose_batch(malformed).await.unwrap_err();
        assert_eq!(kind(&status), Kind::Invalid);
    }
    assert_eq!(node.list().await, [1]);
}

#[real(sockets)]
async fn r39_each_command_of_a_batch_is_authorized_and_counted() {
    let asked = Mutex::new(0);
    let mut options = ServeOptions::default().authorize(move |_| {
        *asked.lock().unwrap() += 1;
        std::future::ready(if *asked.lock().unwrap() == 2 { Err("no".into()) } else { Ok(()) })
    });
    options.max_calls = 3;
    let node = Node::alone(volatile(), options).await;
    let expected = [None, Some(Kind::Invalid), None, Some(Kind::Overloaded)];
    assert_eq!(outcomes(&node, batch((0..4).map(append)), 4).await, expected);
    assert_eq!(node.list().await, [0, 2]);
}

#[real(sockets)]
async fn concurrent_commands_go_to_the_leader_unless_that_bypasses_a_proxy() {
    static SEEN: Mutex<Vec<(u64, Operation, bool)>> = Mutex::new(Vec::new());
    let (network, proxy) = (MemoryNetwork::new(1), Proxy::new().await);
    let nodes = [1, 2].map(|id| {
        let options = ServeOptions::default().authorize(move |call| async move {
            SEEN.lock().unwrap().push((id, call.operation, call.metadata.contains_key("proxied")));
            Ok(())
        });
        Node::start(&network, id, 1, steady(volatile()), options)
    });
    one_cluster(nodes.iter().map(|node| &node.running), 2).await;
    proxy.lead_to(&nodes[1].addr);
    let clients @ [proxied, direct] = &[&proxy.addr, &nodes[1].addr].map(|addr| client_of(addr));
    proxied.set_metadata("proxied", "yes").unwrap();
    join_all(clients.iter().map(|client| until_members(client, &[1, 2]))).await;
    let has_seen = |call| SEEN.lock().unwrap().contains(&call);
    within_limit(async {
        while !has_seen((1, Operation::Propose, false)) {
            for client in clients {
                futures::future::try_join_all((0..4).map(|n| client.propose(n))).await.unwrap();
            }
        }
    })
    .await;
    direct.query(Query::All).await.unwrap();
    assert!(has_seen((2, Operation::Query, false)) && !has_seen((1, Operation::Propose, true)));
}

#[real(sockets)]
async fn r68_many_commands_are_applied_once_and_in_order_although_replies_are_lost() {
    let proxy = Proxy::new().await;
    let node = Node::alone(volatile(), behind(&proxy)).await;
    proxy.lead_to(&node.addr);
    let client = client_of(&proxy.addr);
    let mut changes = node.handle.changes(0);
    client.query(Query::All).await.unwrap();
    proxy.set(Mode::LosesResponses);
    let interruption = async {
        // On a busy machine, the first attempt may end before it has reached the log.
        drop(tokio::time::timeout(Duration::from_secs(5), changes.next()).await);
        proxy.set(Mode::Refuses);
        client.with_timeout(Duration::from_millis(20)).query(Query::All).await.unwrap_err();
        proxy.set(Mode::Passes);
    };
    let (replies, ()) = tokio::join!(client.propose_many(0..300), interruption);
    assert!(replies.into_iter().map(Result::unwrap).eq(1..=300));
    assert_eq!(node.list().await, Vec::from_iter(0..300));
}
