//! Which requests a `Client` makes, and how long it waits for their responses.

use futures::future::try_join_all;
use raftline::Groups;
use wire::query_outcome::Result as Ended;

use super::*;

/// The response to a batch of any sort.
fn outcomes<const N: usize>(all: [(u32, Ended); N]) -> Vec<u8> {
    let all = all.map(|(position, result)| wire::QueryOutcome { position, result: Some(result) });
    wire::QueryBatchResponse { outcomes: all.into() }.encode_to_vec()
}

fn number(number: u8) -> Ended {
    Ended::Response(wire::QueryResponse { answer: vec![number].into(), index: 9, date: 0 })
}

fn refusal(kind: Kind) -> Ended {
    let failure = Some(wire::Failure { kind: kind.into(), ..Default::default() });
    Ended::Refusal(wire::Refusal { code: Code::Aborted.into(), failure, ..Default::default() })
}

fn unconfirmed(id: u64) -> Vec<u8> {
    wire::Group { id, lookup: Some(wire::Lookup::default()), ..Default::default() }.encode_to_vec()
}

#[real(sockets, paused)]
async fn concurrent_queries_share_a_request_and_an_answer_may_come_in_parts() {
    let script: Script = |method, _, _| match method {
        // 200 takes two bytes in MessagePack.
        "QueryBatch" => Act::Sends(|| {
            outcomes([(0, Ended::Part(vec![0xcc].into())), (1, number(1)), (0, number(200))])
        }),
        _ => Act::After(0),
    };
    let (_, client) = Balancer::start(script).await;
    client.query(()).await.unwrap();
    assert_eq!(try_join_all((0..3).map(|_| client.query(()))).await.unwrap(), [7, 200, 1]);
}

#[real(sockets, paused)]
async fn r39_a_response_that_keeps_arriving_is_awaited() {
    let script: Script = |method, _, request| match (method, request) {
        ("Describe", 0) => Act::After(0),
        // It waits behind the large response.
        ("Describe", _) => Act::After(NEVER),
        _ => Act::Trickles(5),
    };
    let (balancer, client) = Balancer::start(script).await;
    assert_eq!(tokio::try_join!(client.query(()), client.propose(0)).unwrap(), (7, 7));
    assert_eq!((balancer.count("Query"), balancer.count("Propose")), (1, 1));
}

#[real(sockets, paused)]
async fn r68_many_commands_share_a_request_unless_the_cluster_takes_no_chains() {
    let script: Script = |method, _, request| match (method, request) {
        ("ProposeChain", 1) => {
            Act::Sends(|| outcomes([(2, number(2)), (0, number(0)), (1, number(1))]))
        }
        ("ProposeChain", _) => Act::Refuses(Code::Unimplemented),
        _ => Act::After(0),
    };
    let (balancer, client) = Balancer::start(script).await;
    let replies = client.propose_many(0..7).await;
    assert_eq!(Vec::from_iter(replies.into_iter().map(Result::unwrap)), [0, 1, 2, 7, 7, 7, 7]);
    assert_eq!(balancer.count("ProposeChain"), 2);
}

#[real(sockets, paused)]
async fn r68_the_rest_of_a_lost_chain_is_unknown_and_no_later_command_is_sent() {
    let script: Script = |method, _, _| match method {
        "ProposeChain" => Act::Sends(|| outcomes([(0, number(0))])),
        "Propose" => Act::Fails(Kind::KeyExpired, Code::Aborted),
        _ => Act::After(0),
    };
    let (_, client) = Balancer::start(script).await;
    let replies = client.propose_many(0..4).await;
    let [Ok(0), Err(second), Err(third), Err(Error::Dropped)] = &replies[..] else {
        panic!("{replies:?}");
    };
    assert!(second.outcome_unknown() && third.outcome_unknown(), "{replies:?}");
}

#[real(sockets, paused)]
async fn r68_a_command_keeps_its_key_after_its_chain_is_refused() {
    let script: Script = |method, _, _| match method {
        "ProposeChain" => Act::Fails(Kind::Overloaded, Code::ResourceExhausted),
        _ => Act::After(0),
    };
    let (balancer, client) = Balancer::start(script).await;
    assert!(client.propose_many(0..2).await.iter().all(Result::is_ok));
    let bodies = balancer.bodies.lock().unwrap();
    let [_describe, chain, first, second] = &bodies[..] else { panic!("{bodies:?}") };
    for alone in [first, second] {
        let key = wire::ProposeRequest::decode(&alone[5..]).unwrap().key;
        assert!(chain.windows(key.len()).any(|bytes| key == bytes));
    }
}

#[real(sockets, paused)]
async fn r68_a_refused_command_does_not_inherit_the_doubt_of_the_one_before_it() {
    let script: Script = |method, _, request| match (method, request) {
        ("ProposeChain", _) => {
            Act::Sends(|| outcomes([(0, refusal(Kind::Unknown)), (1, refusal(Kind::Invalid))]))
        }
        ("Propose", 2..) => Act::Fails(Kind::Invalid, Code::InvalidArgument),
        _ => Act::After(0),
    };
    let (_, client) = Balancer::start(script).await;
    let replies = client.propose_many(0..2).await;
    assert!(matches!(replies[..], [Ok(7), Err(Error::Invalid(_))]), "{replies:?}");
}

#[real(sockets, paused)]
async fn r50_a_handle_repeats_its_lookup_only_until_its_group_has_answered() {
    let script: Script = |method, _, request| match (method, request) {
        ("FindGroup", 1) => Act::Sends(|| unconfirmed(1)),
        ("FindGroup", _) => Act::Sends(|| unconfirmed(2)),
        ("ReadIndex", _) => Act::Sends(Vec::new),
        ("Propose", 3) | ("Query", _) => Act::Fails(Kind::NoSuchGroup, Code::NotFound),
        _ => Act::After(0),
    };
    let (balancer, _) = Balancer::start(script).await;
    let sevens = Client::<Groups>::new([&balancer.addr], None).unwrap().kind::<Seven>("seven");
    let stale = sevens.open("a").await.unwrap();
    assert_eq!((stale.propose(0).await.unwrap(), stale.id()), (7, 2));

    sleep(Duration::from_secs(2)).await;
    let current = sevens.open("a").await.unwrap();
    current.propose(0).await.unwrap();
    assert_eq!(balancer.count("ReadIndex"), 2, "one for each group");
    for handle in [stale, current] {
        assert_err!(handle.query(()).await, Error::NoSuchGroup { .. });
    }
    assert_eq!(balancer.count("FindGroup"), 3);
}

#[real(sockets, paused)]
async fn r39_a_slow_upload_is_sent_once_while_its_node_is_reachable() {
    let script: Script = |method, _, request| match (method, request) {
        ("Describe", 0) => Act::After(0),
        // It waits behind the upload.
        ("Describe", _) => Act::After(NEVER),
        ("Propose", _) => Act::After(3),
        _ => Act::Sends(Vec::new),
    };
    let (balancer, _) = Balancer::start(script).await;
    let client = Client::<Groups>::new([&balancer.addr], None).unwrap();
    let group = client.kind::<raftline::groups::Raw>("bytes").open("a").await.unwrap();
    assert_eq!(group.propose(vec![0_u8; 200_000]).await.unwrap(), SEVEN);
    assert_eq!(balancer.count("Propose"), 1);
}
