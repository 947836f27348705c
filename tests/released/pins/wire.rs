//! The bytes of each message of `proto/raft.proto`. The fields of a message have distinct values, so
//! two that swap their numbers change the bytes.

use raftline::pb::*;

use super::Pins;

fn pin<M: prost::Message + Default + PartialEq>(pins: &mut Pins, name: &str, message: M) -> M {
    let bytes = message.encode_to_vec();
    assert!(M::decode(&bytes[..]).unwrap() == message, "{name}");
    pins.add_bytes(name, &bytes);
    message
}

/// Pins a message with all its fields, and returns it. `_` stands for the name of the field,
/// brackets for a `Vec`, and braces for `Some`. `..` stands for the fields that a release lacks.
macro_rules! pin {
    ($pins:ident => $type:ident { $($field:ident: $value:tt),* }) => {
        pin($pins, stringify!($type), $type { $($field: value!($field, $value)),* })
    };
    ($pins:ident => $type:ident { $($field:ident: $value:tt),* } ..) => {
        pin($pins, stringify!($type), $type { $($field: value!($field, $value),)* ..Default::default() })
    };
}

macro_rules! value {
    ($field:ident, _) => { stringify!($field).into() };
    ($field:ident, [$($item:expr),*]) => { vec![$($item),*] };
    ($field:ident, {$value:expr}) => { Some($value) };
    ($field:ident, $value:expr) => { $value };
}

/// Above 32 bits, so that a narrower type changes the bytes.
const BIG: u64 = 1 << 40;
const NEGATIVE: i64 = -15;

fn records(pins: &mut Pins) -> (Member, Membership, SnapshotHeader) {
    let conf = pin!(pins => ConfState {
        voters: [1, BIG], learners: [2], voters_outgoing: [3], learners_next: [4], auto_leave: true
    });
    let member = pin!(pins => Member {
        node_id: BIG, raft_id: 2, incarnation: _, addr: _, metadata: _, learner_only: true
    });
    let session =
        pin!(pins => Session { origin: 1, start: 2, token: BIG, settled: 4, applied: [5, 6] });
    let sessions = pin!(pins => Sessions {
        index: 1, sessions: [session], time: BIG, program: 4, keyed: true, commands: 6
    } ..);
    let membership = pin!(pins => Membership {
        cluster_id: _, index: BIG, conf_state: {conf}, members: [member.clone()], next_raft_id: 5,
        protocol: 6, sessions: [sessions.clone()]
    });
    let header = pin!(pins => SnapshotHeader {
        index: 1, term: 2, membership: {membership.clone()}, size: BIG, crc32: 5, release: 6,
        sessions: {sessions}
    });
    let run = pin!(pins => Run { origin: 1, start: 2, token: BIG, settled: 4, first: 5, count: 6 });
    pin!(pins => Notes { runs: [run], time: BIG, program: 3, keyed: true });
    let single = pin!(pins => ConfChangeSingle { change_type: 1, node_id: BIG });
    pin!(pins => ConfChangeV2 { transition: 2, changes: [single], context: _ });
    pin!(pins => MembershipChange { upsert: [member.clone()], next_raft_id: BIG });
    let kept = pin!(pins => Kept { key: _, time: BIG, check: 3, answer: {kept::Answer::Reply("r".into())} });
    pin(pins, "Kept rejected", Kept { answer: Some(kept::Answer::Rejected("r".into())), ..kept });
    (member, membership, header)
}

fn streams(pins: &mut Pins, header: SnapshotHeader) {
    let hello = pin!(pins => Hello {
        protocol: 1, cluster_id: _, from: BIG, to: 4, from_node: 5, from_incarnation: _,
        to_incarnation: _, from_boot: 8, from_addr: _, newest: 10, group: 11
    });
    let entry = pin!(pins => Entry { entry_type: 1, term: 2, index: BIG, data: _, context: _ });
    let message = pin!(pins => Message {
        msg_type: 1, to: 2, from: 3, term: 4, log_term: 5, index: BIG, entries: [entry], commit: 8,
        commit_term: 9, snapshot: {header}, request_snapshot: 11, reject: true, reject_hint: 13,
        context: _, priority: NEGATIVE, applied: 16, health: 17, protocol: 18, program: 19
    });
    pin!(pins => Welcome { hello: {hello.clone()} });
    let batch = Batch { hello: Some(hello.clone()), lane: 3, ..Batch::default() };
    pin(pins, "Batch", Batch { messages: vec![message.clone()], ..batch });
    let start = pin!(pins => SnapshotStart { hello: {hello}, message: {message} });
    pin(pins, "Chunk start", Chunk { part: Some(chunk::Part::Start(start)) });
    pin(pins, "Chunk data", Chunk { part: Some(chunk::Part::Data("data".into())) });
    let other = pin!(pins => OtherCluster { ours: _, theirs: _ });
    use refusal::Kind;
    for (name, kind) in [
        ("protocol", Kind::Protocol(1)),
        ("cluster", Kind::Cluster(other)),
        ("receiver", Kind::Receiver("r".into())),
        ("removed", Kind::Removed(BIG)),
        ("sender", Kind::Sender("s".into())),
        ("busy", Kind::Busy("b".into())),
        ("malformed", Kind::Malformed("m".into())),
    ] {
        pin(pins, &format!("Refusal {name}"), Refusal { kind: Some(kind) });
    }
}

fn changes(pins: &mut Pins, member: Member) {
    use change::Kind;
    let add = pin!(pins => AddMember { node_id: BIG, addr: _, added: true });
    let describe =
        pin!(pins => Description { node_id: BIG, addr: {String::new()}, metadata: {"m".into()} });
    for (name, kind) in [
        ("remove", Kind::Remove(BIG)),
        ("update", Kind::Update(member)),
        ("add_learner", Kind::AddLearner(add.clone())),
        ("add_voter", Kind::AddVoter(add)),
        ("promote", Kind::Promote(BIG)),
        ("demote", Kind::Demote(BIG)),
        ("replace", Kind::Replace(Replace { old: BIG, new: 2 })),
        ("set", Kind::Set(MemberSet { voters: vec![1, BIG], learners: vec![2] })),
        ("describe", Kind::Describe(describe)),
        ("leave", Kind::Leave(Departure { node_id: BIG, incarnation: "i".into() })),
    ] {
        pin(pins, &format!("Change {name}"), Change { kind: Some(kind), boot: 11 });
    }
}

fn requests(pins: &mut Pins, founder: Founder, membership: Membership, header: SnapshotHeader) {
    use request::Kind;
    use restore::Step;
    let restore = |step| Restore { membership: 1, number: BIG, to: 3, step: Some(step) };
    for (name, step) in [
        ("begin", Step::Begin(header)),
        ("piece", Step::Piece(Piece { offset: BIG, data: "data".into() })),
        ("finish", Step::Finish(true)),
        ("cancel", Step::Cancel(true)),
        ("commit", Step::Commit(0)),
    ] {
        pin(pins, &format!("Restore {name}"), restore(step));
    }
    let request = pin!(pins => Request {
        cluster_id: _, kind: {Kind::Info(Info {})}, group: BIG,
        restore: {Box::new(restore(Step::Commit(BIG)))}, order: _
    });
    let join = pin!(pins => Join {
        node_id: BIG, incarnation: _, addr: _, learner_only: true, protocol: 5, program: 6
    });
    let propose = pin!(pins => Propose {
        commands: ["a".into(), "".into()], session: {Session::default()}, numbers: [3, BIG], keyed: [4]
    } ..);
    let found = pin!(pins => Found { from: {founder}, propose: {membership} });
    for (name, kind) in [
        ("join", Kind::Join(join)),
        ("propose", Kind::Propose(propose)),
        ("change", Kind::Change(Change { kind: None, boot: 1 })),
        ("transfer", Kind::Transfer(Transfer { to: BIG })),
        ("found", Kind::Found(Box::new(found))),
    ] {
        pin(pins, &format!("Request {name}"), Request { kind: Some(kind), ..request.clone() });
    }
}

fn responses(pins: &mut Pins, founder: Founder, membership: Membership) {
    use response::Kind;
    let info = pin!(pins => InfoAnswer {
        node_id: BIG, cluster_id: _, leader_id: 3, leader_addr: _, membership: {membership.clone()},
        founder: {founder}, reason: _, places: ["place".into()], raft_id: 9, boot: 10, addr: _
    });
    let joined = pin!(pins => Joined { cluster_id: _, raft_id: BIG, membership: {membership} });
    let disk = pin!(pins => DiskFull { node: 1, free: BIG, reserve: 3 });
    let refused = pin!(pins => Refused {
        code: 1, message: _, leader_id: 3, leader_addr: _, disk: {disk}, limit: BIG
    } ..);
    let outcomes = [
        outcome::Kind::Reply("reply".into()),
        outcome::Kind::Rejected("rejected".into()),
        outcome::Kind::Refused(refused.clone()),
    ];
    let outcomes = outcomes.map(|kind| Outcome { index: BIG, kind: Some(kind) }).into();
    let waits = pin!(pins => Progress { joined: true, matched: 2, last: BIG });
    for (name, kind) in [
        ("info", Kind::Info(info)),
        ("joined", Kind::Joined(joined)),
        ("proposed", Kind::Proposed(Proposed { outcomes })),
        ("done", Kind::Done(Done { index: BIG, waits: Some(waits) })),
        ("refused", Kind::Refused(refused)),
    ] {
        pin(pins, &format!("Response {name}"), Response { kind: Some(kind) });
    }
    for code in (0..64).filter_map(|number| refused::Code::try_from(number).ok()) {
        pins.add(format!("Refused code {}", code.as_str_name()), code as i32);
    }
}

pub(crate) fn pins() -> Pins {
    let mut all = Pins::default();
    let pins = &mut all;
    let (member, membership, header) = records(pins);
    let founder = pin!(pins => Founder {
        node_id: BIG, incarnation: _, addr: _, expect: 4, addrs: ["seed".into()],
        agreed: {membership.clone()}, heard: ["heard".into()], protocol: 8
    });
    streams(pins, header.clone());
    changes(pins, member);
    requests(pins, founder.clone(), membership.clone(), header);
    responses(pins, founder, membership);
    all
}
