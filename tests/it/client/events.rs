//! The events that a node makes of its changes for each watcher.

use raftline::{ClientCall, ClientOperation};

use super::limits::{connect, watch};
use super::*;

/// A watcher gets the numbers that end in the digit of its metadata, as text.
fn own_numbers(call: &ClientCall, change: &Change<List>) -> Option<String> {
    let number = change.command?.to_string();
    number.ends_with(call.metadata.get("digit")?.to_str().ok()?).then_some(number)
}

fn watcher(addr: &str, digit: &str) -> Client<List> {
    let client = client_of(addr);
    client.set_metadata("digit", digit).unwrap();
    client
}

async fn next(
    events: &mut (impl Stream<Item = Result<(String, Cursor), ChangesError>> + Unpin),
) -> (String, Cursor) {
    within_limit(events.next()).await.unwrap().unwrap()
}

#[real(sockets)]
async fn each_watcher_gets_its_own_events_once_although_its_node_fails() {
    let network = MemoryNetwork::new(1);
    let options = ServeOptions::default().map_changes(own_numbers);
    let start = |id| Node::start(&network, id, 1, volatile(), options.clone());
    let mut nodes = Vec::from([1, 2, 3].map(start));
    one_cluster(nodes.iter().map(|node| &node.running), 3).await;
    let watchers = ["1", "2"].map(|digit| watcher(&nodes[2].addr, digit));
    for client in &watchers {
        until_members(client, &[1, 2, 3]).await;
    }
    let (_, start) = watchers[0].query_with(Query::All, Consistency::Linearizable).await.unwrap();
    let [mut ones, mut twos] = watchers.each_ref().map(|client| client.events(start));

    let mut positions = Vec::new();
    for ten in [10, 20, 30, 40] {
        if ten == 30 {
            nodes.remove(2).running.crash().await;
        }
        for number in ten..ten + 4 {
            watchers[0].propose(number).await.unwrap();
        }
        let (one, position) = next(&mut ones).await;
        assert_eq!([one, next(&mut twos).await.0], [ten + 1, ten + 2].map(|n| n.to_string()));
        positions.push(position);
    }
    assert_eq!(next(&mut watchers[0].events(positions[1])).await.0, "31");

    let mistyped = within_limit(watchers[0].events::<bool>(start).next()).await;
    assert_fails(mistyped.unwrap(), "the event cannot be decoded");
}

#[real(sockets)]
async fn r66_nothing_leads_around_the_events_or_the_filter() {
    let node = Node::alone(volatile(), trusting().map_changes(own_numbers)).await;
    assert_fails(client_of(&node.addr).changes(0).next().await.unwrap(), "call `events`");
    let twice = trusting().map_changes(own_numbers).map_changes(own_numbers);
    assert_fails(node.handle.serve_clients(ANY_PORT, twice), "set twice");

    let options = ServeOptions::default()
        .authorize(|call| async move {
            let is_refused =
                call.operation == ClientOperation::Watch && call.metadata.contains_key("digit");
            if is_refused { Err("only events".to_owned()) } else { Ok(()) }
        })
        .map_changes(own_numbers)
        .filter_changes(|_, change: &Change<List>| change.command != Some(11));
    let node = Node::alone(volatile(), options).await;
    for number in [11, 21] {
        node.handle.propose(number).await.unwrap();
    }
    let client = watcher(&node.addr, "1");
    assert_eq!(next(&mut client.events(0)).await.0, "21");
    assert_fails(client.changes(0).next().await.unwrap(), "only events");
    assert_eq!(commands(client_of(&node.addr).changes(0), 1).await, [21]);
}

#[real(sockets)]
async fn a_node_without_events_names_the_callback() {
    let node = Node::alone(volatile(), trusting()).await;
    let refusal = connect(&node.addr).await.watch_events(watch(0)).await;
    assert_fails(refusal, "set ServeOptions::map_changes");
}

#[real(sockets)]
async fn an_event_for_another_language_is_plain_message_pack_without_its_change() {
    let loopback = |_: &ClientCall, _: &Change<List>| Some(std::net::Ipv4Addr::LOCALHOST);
    let node = Node::alone(volatile(), ServeOptions::default().map_changes(loopback)).await;
    node.handle.propose(7).await.unwrap();
    let mut request = tonic::Request::new(watch(0));
    request.metadata_mut().insert("raftline-format", "plain".parse().unwrap());
    let responses = connect(&node.addr).await.watch_events(request).await.unwrap().into_inner();
    let mut filled =
        responses.map(Result::unwrap).filter(|r| std::future::ready(!r.events.is_empty()));
    let response = within_limit(filled.next()).await.unwrap();
    assert_eq!(response.events[0].value, [0x94, 127, 0, 0, 1][..]);
    assert_eq!(response.changes, []);
}
