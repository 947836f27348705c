//! The protocol for clients, byte for byte.

use tonic::Status;

use super::failure;
use super::wire::{find_group_request::Find, watch_request::After, *};
use crate::base::protocol::released::{BIG, assert_bytes, assert_messages};
use crate::error::Error;
use crate::store::feed::Missed;

fn group() -> Option<Group> {
    Some(Group { kind: "k".into(), name: "n".into(), id: BIG, lookup: None })
}

/// gRPC derives the path of a call from these lines.
#[test]
fn the_services_have_the_released_calls() {
    let client = "package raftline.client.v1;
        service Cluster {
        rpc Describe(DescribeRequest) returns (DescribeResponse);
        rpc Propose(ProposeRequest) returns (ProposeResponse);
        rpc Query(QueryRequest) returns (QueryResponse);
        rpc Watch(WatchRequest) returns (stream WatchResponse);
        rpc FindGroup(FindGroupRequest) returns (Group);
        rpc ListGroups(ListGroupsRequest) returns (ListGroupsResponse);
        rpc DeleteGroup(GroupRequest) returns (DeleteGroupResponse);
        rpc ReadIndex(GroupRequest) returns (ReadIndexResponse);";
    let raft = "package raftline.v1;
        service Raft {
        rpc Exchange(stream Batch) returns (stream Welcome);
        rpc Snapshot(stream Chunk) returns (SnapshotReceived);
        rpc Call(Request) returns (Response);";
    let files = [include_str!("../../proto/client.proto"), include_str!("../../proto/raft.proto")];
    for (released, file) in [client, raft].into_iter().zip(files) {
        for line in released.lines().map(str::trim) {
            assert!(file.lines().any(|own| own.trim() == line), "{line}");
        }
    }
}

#[test]
fn proposals_and_queries_have_the_released_bytes() {
    let described = DescribeResponse {
        max_batch: 0,
        max_query_batch: 0,
        max_chain: 0,
        takes_short_keys: false,
        max_request_bytes: 0,
        spared_intervals: 0,
        cluster_id: "c".into(),
        leader_id: 2,
        members: vec![Member { id: BIG, addr: "a".into() }],
        index: BIG,
        max_message_size: 5,
        interval_ms: 6,
    };
    assert_messages(&[described], "1c0a016310021a0a088080808080201201612080808080802028053006");
    let propose = ProposeRequest {
        command: "command".into(),
        key: "key".into(),
        since: BIG,
        required_version: 5,
        cluster_id: "c".into(),
        timeout_ms: 7,
        group: group(),
    };
    let released = "\
        2b0a07636f6d6d616e6412036b65791880808080802028053201633807420d0a016b12016e18808080808020";
    assert_messages(&[propose], released);
    let released = "0a0a017210808080808020";
    assert_messages(&[ProposeResponse { reply: "r".into(), index: BIG, date: 0 }], released);
    let query = QueryRequest {
        query: "q".into(),
        at_least: Some(0),
        cluster_id: "c".into(),
        timeout_ms: 4,
        group: group(),
    };
    assert_messages(&[query], "190a017110001a016320042a0d0a016b12016e18808080808020");
    let released = "0a0a016110808080808020";
    assert_messages(&[QueryResponse { answer: "a".into(), index: BIG, date: 0 }], released);
}

#[test]
fn watches_have_the_released_bytes() {
    let request =
        |after| WatchRequest { after: Some(after), cluster_id: "c".into(), group: None, date: 0 };
    let released = "0508001a0163061201701a0163";
    assert_messages(&[After::Index(0), After::Position("p".into())].map(request), released);
    let change = |result| Change {
        reply_lost: false,
        command: Some("".into()),
        result: Some(result),
        key: Some("k".into()),
        token: "t".into(),
        time_ms: BIG,
        program_version: 0,
        position: "p".into(),
    };
    let results = [change::Result::Reply("r".into()), change::Result::Rejected("no".into())];
    let response = WatchResponse {
        changes: results.map(change).into(),
        position: "end".into(),
        events: Vec::new(),
    };
    let released = "\
        340a150a0012017222016b2a0174308080808080203a01700a160a001a026e6f22016b2a0174308080808080\
        203a01701203656e64";
    assert_messages(&[response], released);
}

#[test]
fn short_keys_and_program_versions_have_the_released_bytes() {
    let described = DescribeResponse { takes_short_keys: true, ..DescribeResponse::default() };
    assert_messages(&[described], "025801");
    assert_messages(&[Change { program_version: 3, ..Change::default() }], "024003");
}

#[test]
fn calls_about_groups_have_the_released_bytes() {
    let finds = [
        Find::Get("g".into()),
        Find::Open("o".into()),
        Find::Shard(Shard { number: 1, count: 2 }),
        Find::ToDelete("d".into()),
    ];
    let find = |find| FindGroupRequest {
        kind: "k".into(),
        find: Some(find),
        cluster_id: "c".into(),
        timeout_ms: 7,
        unconfirmed: false,
        gone: None,
    };
    let released = "\
        0b0a016b12016732016338070b0a016b1a016f32016338070e0a016b22040801100232016338070b0a016b2a\
        01643201633807";
    assert_messages(&finds.map(find), released);
    let list = ListGroupsRequest { kind: "k".into(), cluster_id: "c".into(), timeout_ms: 3 };
    assert_messages(&[list], "080a016b1201631803");
    let released = "060a01610a0162";
    assert_messages(&[ListGroupsResponse { names: vec!["a".into(), "b".into()] }], released);
    let released = "140a0d0a016b12016e188080808080201201631803";
    assert_messages(
        &[GroupRequest { group: group(), cluster_id: "c".into(), timeout_ms: 3, stale: false }],
        released,
    );
    assert_messages(&[ReadIndexResponse { index: BIG }], "0708808080808020");
}

/// Each status is its code, the length of its trailer, and the trailer.
#[test]
fn failures_have_the_released_codes_and_trailers() {
    use failure::Failure as F;
    let failures = [
        F::Error(Error::unknown("")),
        F::Applied(Error::rejected(""), BIG),
        F::Applied(Error::reply_lost(), 2),
        F::Error(Error::Invalid(String::new())),
        F::Error(Error::TooLarge { size: 3, limit: 4 }),
        F::Error(Error::NoLeader),
        F::Error(Error::not_ready(String::new())),
        F::Error(Error::Timeout),
        F::Error(Error::Overloaded { what: "", bound: 4 }),
        F::Error(Error::DiskFull { node: 5, free: 3, reserve: 4 }),
        F::Error(Error::WrongCluster(String::new())),
        F::KeyExpired(2),
        F::Missed(Missed { through: 2 }),
        F::Error(Error::NoSuchGroup { name: String::new() }),
    ];
    let encode = |status: Status| {
        let trailer = status.metadata().get_bin("raftline-failure-bin").expect("a trailer");
        let trailer = trailer.to_bytes().expect("base64");
        [&[status.code() as u8, trailer.len() as u8], &trailer[..]].concat()
    };
    let statuses = failures.map(Status::from);
    let again = statuses.each_ref().map(|status| Status::from(F::of(status).expect("a failure")));
    let bytes = statuses.map(encode).concat();
    let released = "\
        040009090801108080808080200d04080210020302080303060804180320040e0208050e0208060e02080708\
        04080820040e0808091803200428050902080a0a04080b10020f04080c10020502080d";
    assert_bytes(&bytes, released);
    assert_eq!(again.map(encode).concat(), bytes);
}
