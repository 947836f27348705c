//! Tests the oracle with histories that no real node produces. Each check must fail when its rule
//! is broken. The bug zoo covers the checks that a deliberate defect can trigger. The rest is here,
//! together with both sides of every rule that has an exception.

use bytes::Bytes;

use crate::config::Config;
use crate::consensus::node::inspect::NodeState;
use crate::consensus::node::{Boot, Node};
use crate::consensus::replica::batch::Batch;
use crate::error::{Error, Result};
use crate::storage::log::{LogBatch, Recovered, SnapshotRecord};
use crate::store::{Command, Context};
use crate::testing::contain::contained;
use crate::testing::sim::disk_model::{Contents, DiskModel, Write};
use crate::testing::sim::life::CLUSTER;
use crate::testing::sim::machine::{LogJob, incarnation};
use crate::testing::sim::marks::Marks;
use crate::testing::sim::oracle::Oracle;
use crate::types::{
    ConfState, Entry, EntryKind, HardState, Identity, Index, Member, Membership, Message,
    MessageType, Position, RaftId, SnapshotMeta, Term, eraftpb,
};

/// Checks that `work` panics with this text.
pub(super) fn assert_panics(text: &str, work: impl FnOnce()) {
    match contained(work) {
        Ok(()) => panic!("nothing said {text:?}"),
        Err(panicked) => {
            assert!(panicked.text.contains(text), "{text:?} was wanted, and not {panicked}");
        }
    }
}

pub(super) fn membership(index: Index, voters: &[RaftId]) -> Membership {
    let member = |id: &RaftId| Member {
        node_id: *id,
        raft_id: *id,
        incarnation: incarnation(*id, 0),
        addr: format!("n{id}:1"),
        metadata: Bytes::new(),
        learner_only: false,
    };
    Membership {
        cluster_id: CLUSTER,
        index,
        conf_state: ConfState { voters: voters.to_vec(), ..ConfState::default() },
        members: voters.iter().map(member).collect(),
        next_raft_id: 9,
        protocol: crate::base::protocol::NEWEST,
    }
}

fn entry(index: Index, term: Term, data: &'static [u8]) -> Entry {
    let data = Bytes::from_static(data);
    Entry { term, index, kind: EntryKind::Normal, data, context: Bytes::new() }
}

/// The empty entry of the engine. An envelope without commands would do as well.
const NOTHING: &[u8] = b"";

/// A node in this term that holds these entries above the bootstrap entry and knows that they are
/// committed.
fn node(raft_id: RaftId, term: Term, entries: &[Entry], voters: &[RaftId]) -> Node {
    let boot = Boot {
        overhead: Default::default(),
        identity: Identity {
            node_id: raft_id,
            incarnation: incarnation(raft_id, 0),
            cluster: Some((CLUSTER, raft_id)),
            boot: 1,
        },
        hard_state: HardState { term, vote: 0, commit: 1 + entries.len() as u64 },
        compacted: Position { index: 1, term: 1 },
        entries: entries.to_vec(),
        membership: Some(membership(1, voters)),
        snapshot: None,
        snapshot_lost: false,
        store_applied: None,
        dropped_tail: None,
        sessions: Default::default(),
        soundness: Default::default(),
        speaks: crate::base::protocol::NEWEST,
        token: 1,
    };
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    Node::new(&Config::default(), boot, 1, &logger).expect("a node starts")
}

/// Everything that one oracle has seen.
struct Seen {
    oracle: Oracle,
    marks: Marks,
}

impl Seen {
    /// Three voters, whose disks hold the bootstrap record.
    fn three() -> Self {
        let (mut oracle, mut marks) = (Oracle::default(), Marks::default());
        oracle.membership(&membership(1, &[1, 2, 3]), &mut marks);
        let mut seen = Self { oracle, marks };
        for id in 1..=3 {
            seen.oracle.new_disk(id, incarnation(id, 0));
            seen.writes(id, bootstrap_batch());
        }
        seen
    }

    fn begins(&mut self, id: u64, job: LogJob) {
        self.oracle.write_begins(id, &job, &mut self.marks);
    }

    fn writes(&mut self, id: u64, batch: LogBatch) {
        self.begins(id, LogJob::Append { number: 1, batch });
        self.oracle.write_is_done(id, 1);
    }

    fn writes_entry(&mut self, id: u64, e: Entry) {
        self.writes(id, entries(e));
    }

    /// Three voters, of which the first `count` have this entry on disk.
    fn holding(count: u64, e: &Entry) -> Self {
        let mut seen = Self::three();
        (1..=count).for_each(|id| seen.writes_entry(id, e.clone()));
        seen
    }

    /// Checks a [`node`] in this state.
    fn check(&mut self, id: u64, term: Term, entries: &[Entry], voters: &[RaftId]) {
        self.oracle.check_node(0, id, 0, &node(id, term, entries, voters), &mut self.marks);
    }

    fn publishes(&mut self, index: Index, voters: &[RaftId]) {
        self.oracle.membership(&membership(index, voters), &mut self.marks);
    }

    fn emits(&mut self, index: Index, command: &[u8]) {
        let indices = std::iter::once(index);
        self.oracle.emitted(1, indices, &batch(index, &[command]), &mut self.marks);
    }

    fn answers(&mut self, id: u64, commands: &[&[u8]], answers: Vec<Result<Vec<u8>>>) {
        self.oracle.answered(id, &batch(2, commands), &answers, &mut self.marks);
    }
}

fn bootstrap_batch() -> LogBatch {
    LogBatch {
        reset: Some(Position { index: 1, term: 1 }),
        hard_state: Some(HardState { term: 1, vote: 0, commit: 1 }),
        membership: Some(membership(1, &[1, 2, 3]).encode()),
        ..LogBatch::default()
    }
}

fn batch<'a>(index: Index, commands: &[&'a [u8]]) -> Batch<'a> {
    let context = Context::at(index, 1, 0);
    let proposals: Vec<Command<'a>> =
        commands.iter().map(|data| Command::new(data, context)).collect();
    Batch {
        counts: vec![proposals.len()].into(),
        proposals: proposals.into(),
        last: index,
        bytes: 0,
    }
}

fn entries(entry: Entry) -> LogBatch {
    LogBatch { entries: vec![entry], ..LogBatch::default() }
}

fn state(term: Term, vote: RaftId, commit: Index) -> LogBatch {
    let hard_state = Some(HardState { term, vote, commit });
    LogBatch { hard_state, ..LogBatch::default() }
}

#[test]
fn two_leaders_of_one_term_are_seen() {
    let mut seen = Seen::three();
    seen.check(1, 4, &[], &[1]);
    seen.check(2, 5, &[], &[2]);
    assert_panics("I1:", || seen.check(3, 4, &[], &[3]));
}

#[test]
fn a_leader_holds_every_entry_committed_up_to_its_term() {
    let held = [entry(2, 1, NOTHING)];
    let known_in_term_five = || {
        let mut seen = Seen::holding(2, &held[0]);
        seen.check(1, 5, &held, &[1, 2, 3]);
        seen
    };
    // The node leads in a later term than the one in which it starts.
    known_in_term_five().check(3, 3, &[], &[3]);
    for term in [4, 5, 8] {
        assert_panics("I4:", || known_in_term_five().check(3, term, &[], &[3]));
    }
    known_in_term_five().check(3, 8, &held, &[3]);
}

#[test]
fn what_is_committed_is_on_the_disks_of_a_quorum_and_stays_as_it_is() {
    let held = [entry(2, 1, NOTHING)];
    let mut seen = Seen::three();
    seen.writes_entry(2, held[0].clone());
    assert_panics("I6: entry 2 of term 1 is committed and on no quorum", || {
        seen.check(1, 1, &held, &[1, 2, 3])
    });
    let mut seen = Seen::holding(3, &held[0]);
    seen.check(1, 1, &held, &[1, 2, 3]);
    let other = [entry(2, 2, NOTHING)];

    assert_panics("I6: node 3 commits another entry 2", || seen.check(3, 2, &other, &[1, 2, 3]));
    // An entry that a lost disk had acknowledged still counts, because its member never votes
    // again: every majority without it overlaps with this one. The new member on that machine does
    // not count for it.
    let mut seen = Seen::holding(2, &held[0]);
    seen.oracle.new_disk(2, incarnation(2, 1));
    seen.check(1, 1, &held, &[1, 2, 3]);
    let mut seen = Seen::three();
    seen.writes_entry(1, held[0].clone());
    seen.oracle.new_disk(2, incarnation(2, 1));
    seen.writes(2, bootstrap_batch());
    seen.writes_entry(2, held[0].clone());
    assert_panics("I6:", || seen.check(1, 1, &held, &[1, 2, 3]));
    assert_panics("I6: node 1 applies 9, which no node committed", || seen.emits(9, b"x"));
}

#[test]
fn a_leader_needs_a_quorum_of_both_halves() {
    let leads = |seen: &Seen, conf: &ConfState| {
        let probe = node(1, 5, &[], &[1, 2, 3]).inspect();
        seen.oracle.require_votes(1, &probe, conf);
    };
    let simple = ConfState { voters: vec![1, 2, 3], ..ConfState::default() };
    let joint = ConfState { voters: vec![1, 2], voters_outgoing: vec![1, 3, 4], ..simple.clone() };
    let mut seen = Seen::three();
    assert_panics("I1: node 1 leads term 5 without", || leads(&seen, &simple));
    seen.writes(2, state(5, 1, 1));
    leads(&seen, &simple);
    assert_panics("I1: node 1 leads term 5 without", || leads(&seen, &joint));
    seen.writes(3, state(5, 1, 1));
    leads(&seen, &joint);
}

#[test]
fn terms_and_indices_of_a_running_node_never_decrease() {
    let mut seen = Seen::three();
    seen.check(1, 5, &[], &[1, 2, 3]);
    assert_panics("I7: node 1: term 4 after 5", || seen.check(1, 4, &[], &[1, 2, 3]));
    let old = node(1, 5, &[], &[1, 2, 3]).inspect();
    let (oracle, up) = (Oracle::default(), |p| p + 1);
    for (later, text) in [
        (NodeState { commit: up(old.commit), ..old }, "I7: node 1: commit"),
        (NodeState { emitted: up(old.emitted), ..old }, "I7: node 1 emits again"),
        (NodeState { compacted: up(old.compacted), ..old }, "come back"),
    ] {
        oracle.forward_only(1, &old, &later);
        assert_panics(text, || oracle.forward_only(1, &later, &old));
    }
    for (broken, text) in [
        (NodeState { compacted: up(old.emitted), ..old }, "compacted above"),
        (NodeState { emitted: up(old.commit), ..old }, "emitted above"),
        (NodeState { commit: up(old.last), ..old }, "commit above"),
    ] {
        oracle.bounds(1, &old);
        assert_panics(text, || oracle.bounds(1, &broken));
    }
}

fn message(kind: MessageType, term: Term, index: Index) -> Message {
    let mut m = eraftpb::Message::default();
    m.set_msg_type(kind);
    (m.from, m.to, m.term, m.index) = (1, 2, term, index);
    Message::new(m)
}

#[test]
fn a_message_is_sent_only_after_its_state_is_durable() {
    use MessageType as T;
    let mut seen = Seen::three();
    seen.writes(1, state(5, 2, 1));
    seen.writes_entry(1, entry(2, 1, NOTHING));
    let leaves = |kind, term, index, stalled, held| {
        seen.oracle.leaves(1, &message(kind, term, index), stalled, held);
    };
    leaves(T::MsgAppendResponse, 5, 2, false, Some(1));
    leaves(T::MsgRequestVoteResponse, 5, 0, false, None);
    leaves(T::MsgAppend, 5, 2, false, Some(1));
    assert_panics("R12:", || leaves(T::MsgHeartbeat, 5, 0, true, None));
    assert_panics("I9: node 1: MsgHeartbeatResponse of term 6 leaves", || {
        leaves(T::MsgHeartbeatResponse, 6, 0, false, None)
    });
    assert_panics("I9: node 1: its vote of term 5 is not durable", || {
        leaves(T::MsgRequestVote, 5, 2, false, None)
    });
    assert_panics("I9: node 1 acknowledges 3, durable 2", || {
        leaves(T::MsgAppendResponse, 5, 3, false, Some(5))
    });
    // The disk has another entry at that index.
    assert_panics("I9: node 1 acknowledges 2 of Some(4), durable another", || {
        leaves(T::MsgAppendResponse, 5, 2, false, Some(4))
    });
}

#[test]
fn an_index_and_a_term_name_one_entry_on_every_disk() {
    let mut seen = Seen::three();
    seen.writes_entry(1, entry(2, 1, b"a"));
    seen.writes_entry(2, entry(2, 1, b"a"));
    seen.begins(3, LogJob::Append { number: 1, batch: entries(entry(2, 1, b"b")) });
    assert_panics("I3: node 3 holds another entry at (2, 1)", || {
        seen.oracle.write_is_done(3, 1);
    });
}

#[test]
fn a_log_is_written_in_order() {
    let written = |batch: LogBatch| Seen::three().writes(1, batch);
    assert_panics("R10: entry below the compaction point", || written(entries(entry(1, 1, b""))));
    assert_panics("entries leave a gap", || written(entries(entry(3, 1, b""))));
    assert_panics("I7:", || written(state(0, 0, 1)));
    assert_panics("I7:", || written(state(1, 0, 0)));
    let mut seen = Seen::three();
    seen.writes(1, state(4, 2, 1));
    assert_panics("I2:", || seen.writes(1, state(4, 3, 1)));
    let compacts = |seen: &mut Seen| {
        seen.begins(1, LogJob::Compact(Position { index: 2, term: 1 }));
        seen.oracle.write_is_done(1, 1);
    };
    assert_panics("R10: compaction without a snapshot record", || compacts(&mut Seen::three()));
    let mut seen = Seen::three();
    let record = SnapshotRecord { position: Position { index: 1, term: 1 }, installing: false };
    seen.writes(1, LogBatch { snapshot: Some(record), ..LogBatch::default() });
    assert_panics("R10: compaction above the snapshot", || compacts(&mut seen));
}

#[test]
fn a_recovery_finds_what_was_acknowledged_and_nothing_else() {
    let contents = |entries: Vec<Entry>| {
        Contents::of(&Recovered {
            hard_state: HardState { term: 1, vote: 0, commit: 1 },
            compacted: Position { index: 1, term: 1 },
            membership: bootstrap_batch().membership,
            entries,
            ..Recovered::default()
        })
    };
    let [a, b, c] = [entry(2, 1, b"a"), entry(3, 1, b"b"), entry(4, 1, b"c")];
    let mut model = DiskModel::default();
    let write = |e: &Entry| Write::Batch(entries(e.clone()));
    model.begin(Write::Batch(bootstrap_batch()));
    model.begin(write(&a));
    model.done(2);
    model.begin(write(&b));
    model.done(1);
    model.begin(write(&c));
    for (left, survived) in [(vec![&a, &b], Some(0)), (vec![&a, &b, &c], Some(1)), (vec![&a], None)]
    {
        let found = contents(left.into_iter().cloned().collect());
        assert_eq!(model.clone().recovered(&found).ok(), survived);
    }
    let strange = contents(vec![a.clone(), entry(3, 1, b"x")]);
    assert!(model.clone().recovered(&strange).is_err(), "it was never written");
    // A flipped bit may cost the last write, but no more.
    assert!(model.lacks_only_last_write(&contents(vec![a])));
    assert!(!model.lacks_only_last_write(&contents(vec![])));
    assert!(!model.lacks_only_last_write(&contents(vec![entry(2, 1, b"x"), b])));
}

#[test]
fn a_store_is_given_what_is_durable_and_the_same_everywhere() {
    let committed = || {
        let held = [entry(2, 1, NOTHING)];
        let mut seen = Seen::holding(2, &held[0]);
        seen.check(1, 1, &held, &[1, 2, 3]);
        seen
    };
    let mut seen = committed();
    seen.emits(2, b"a");
    assert_panics("I5: node 1 applies something else at 2", || seen.emits(2, b"b"));
    // The entry is about to be replaced. A crash in between would lose it.
    seen.begins(1, LogJob::Append { number: 1, batch: entries(entry(2, 3, b"")) });
    assert_panics("R3: node 1 applies 2 before it is durable", || seen.emits(2, b"a"));
    let mut seen = committed();
    seen.publishes(2, &[1, 2, 3, 4]);
    assert_panics("R7: node 1: record of 1, the Store hears of 2", || seen.emits(2, b"a"));
}

#[test]
fn replicas_answer_alike_and_all_of_an_entry() {
    let ok = |text: &str| Ok(text.as_bytes().to_vec());
    let mut seen = Seen::three();
    seen.answers(1, &[b"a", b"b"], vec![ok("1"), ok("2")]);
    seen.answers(2, &[b"a", b"b"], vec![ok("1"), ok("2")]);
    assert_panics("I5: the Store of node 3 answers the command \"b\" at index 2 with", || {
        seen.answers(3, &[b"a", b"b"], vec![ok("1"), Err(Error::rejected("no"))])
    });
    assert_panics("I5: node 3 answers a part of entry 2", || {
        seen.answers(3, &[b"a"], vec![ok("1")])
    });
}

#[test]
fn memberships_agree_and_ids_are_never_used_again() {
    let mut seen = Seen::three();
    seen.publishes(4, &[1, 2]);
    seen.publishes(4, &[1, 2]);
    assert_panics("I13: two memberships at index 4", || seen.publishes(4, &[1, 3]));
    let mut reused = membership(5, &[1, 2]);
    reused.members[1].incarnation = incarnation(2, 1);
    assert_panics("I13: raft id 2 is used again", || {
        seen.oracle.membership(&reused, &mut seen.marks)
    });
}

#[test]
fn a_membership_is_what_its_entry_leads_to() {
    // A change that adds a fourth voter, in raft's own encoding.
    let step = crate::base::pb::ConfChangeSingle { change_type: 0, node_id: 4 };
    let change = crate::base::pb::ConfChangeV2 { changes: vec![step], ..Default::default() };
    let data = prost::Message::encode_to_vec(&change).into();
    let entry = Entry { kind: EntryKind::ConfChangeV2, data, ..entry(2, 1, NOTHING) };
    let mut seen = Seen::three();
    seen.oracle.appends(&entry, &node(1, 1, &[], &[1, 2, 3]));
    let possible =
        |seen: &Seen| seen.oracle.possible().map(|c| c.voters.clone()).collect::<Vec<_>>();
    assert_eq!(possible(&seen), [[1, 2, 3, 4]], "a log may still bring it into force");
    (1..=3).for_each(|id| seen.writes_entry(id, entry.clone()));
    seen.check(1, 1, &[entry], &[1, 2, 3]);
    assert_eq!((possible(&seen).len(), seen.oracle.ledger.changes()), (1, 1));
    assert_panics("I13: the change at 2 leads elsewhere", || seen.publishes(2, &[1, 2, 3]));
    seen.publishes(2, &[1, 2, 3, 4]);
    assert_eq!(possible(&seen).len(), 0, "it is in force");
}

#[test]
fn a_snapshot_is_consistent_and_arrives_unchanged() {
    let at = |index| Position { index, term: 1 };
    let mut seen = Seen::three();
    seen.publishes(4, &[1, 2]);
    seen.oracle.captured(at(4), &membership(4, &[1, 2]));
    assert_panics("has another membership", || {
        seen.oracle.captured(at(3), &membership(4, &[1, 2]))
    });
    assert_panics("has another membership", || {
        seen.oracle.captured(at(5), &membership(1, &[1, 2, 3]))
    });
    seen.oracle.captured_state(1, 5, 77);
    seen.oracle.captured_state(2, 5, 77);
    assert_panics("I5: the Store of node 3 differs in its snapshot at 5", || {
        seen.oracle.captured_state(3, 5, 78)
    });
    seen.oracle.restored(3, 5, [77, 77]);
    for states in [[78, 77], [77, 78], [0, 0]] {
        assert_panics("I5: node 3 restores another state at 5", || {
            seen.oracle.restored(3, 5, states)
        });
    }
    assert_panics("I5:", || seen.oracle.restored(3, 6, [77, 77]));
    let membership = membership(1, &[1, 2, 3]);
    let meta = SnapshotMeta { position: at(5), membership, size: 0, crc32: 0 };
    assert_panics("R11: node 3 restores", || seen.oracle.installs(3, &meta));
    let record = SnapshotRecord { position: at(5), installing: true };
    seen.writes(3, LogBatch { snapshot: Some(record), ..LogBatch::default() });
    seen.oracle.installs(3, &meta);
}

/// The artificial nodes have the roles that the tests assume.
#[test]
fn a_sole_voter_leads_at_its_start_and_one_of_three_does_not() {
    assert!(node(1, 4, &[], &[1]).inspect().leads);
    assert!(!node(1, 4, &[], &[1, 2, 3]).inspect().leads);
    let held = [entry(2, 1, NOTHING)];
    let p = node(1, 4, &held, &[1, 2, 3]).inspect();
    assert_eq!((p.term, p.commit, p.emitted, p.last, p.compacted), (4, 2, 2, 2, 1));
}
