//! Wakes, tokens, tasks on the leader, and typed changes.

mod outages;
mod watching;
mod wrapped;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures::{FutureExt, StreamExt};
use raftline::offline;
use raftline::testing::cluster::Cluster;
use raftline::testing::sim::{self, Knob, Plan};
use raftline::typed::{Codec, Handle, Machine, MessagePack};
use raftline::{Config, Context, Mailbox, StateMachine, Store, Token};
use serde::{Deserialize, Serialize};

use crate::support::{
    Calls, Running, Spawn, assert_contains, cluster_of, config, insist, isolated, on_disk, steady,
    volatile, within_limit,
};

/// A lease with this name makes `wake` panic, unless the program is fixed.
const POISON: &str = "poison";
/// `wake` renews a lease with this name for no time, so it is always due.
const STUCK: &str = "stuck";
/// A lease with this name makes `next_wake` panic.
const UNCOUNTABLE: &str = "uncountable";
const HOUR: u64 = 3_600_000;

#[derive(Debug, Default, Serialize, Deserialize)]
struct Leases<const FIXED: bool = false> {
    ends: BTreeMap<String, SystemTime>,
    wakes: u64,
}

/// The leases that a command has found or a wake has ended, with the token and the seed.
type Reply = (Vec<String>, Token, u64);

fn lease(name: &str, millis: u64) -> (String, u64) {
    (name.to_owned(), millis)
}

impl<const FIXED: bool> StateMachine for Leases<FIXED> {
    type Command = (String, u64);
    type Reply = Reply;

    fn apply(&mut self, (name, millis): (String, u64), context: &Context) -> Reply {
        let found = self.ends.keys().cloned().collect();
        self.ends.insert(name, context.time + Duration::from_millis(millis));
        (found, context.token(), context.seed())
    }

    fn next_wake(&self) -> Option<SystemTime> {
        assert!(!self.ends.contains_key(UNCOUNTABLE), "cannot count");
        self.ends.values().min().copied()
    }

    fn wake(&mut self, context: &Context) -> Option<Reply> {
        assert!(FIXED || !self.ends.contains_key(POISON), "poisoned");
        self.wakes += 1;
        self.ends.entry(STUCK.to_owned()).and_modify(|end| *end = context.time.max(*end));
        let due = self.ends.iter().filter(|(name, end)| **end <= context.time && *name != STUCK);
        let ended: Vec<String> = due.map(|(name, _)| name.clone()).collect();
        self.ends.retain(|name, _| !ended.contains(name));
        (!ended.is_empty()).then(|| (ended, context.token(), context.seed()))
    }
}

/// Starts a cluster of one node that keeps its changes.
fn single<const FIXED: bool>(config: Config) -> (Running, Handle<Leases<FIXED>>) {
    let machine = Machine::new(Leases::default());
    let raft = isolated(machine.clone(), config);
    let handle = machine.handle(raft.mailbox());
    handle.mailbox().keep_changes();
    (raft.spawn_lead(1), handle)
}

/// Starts three voters. Returns their handles, in the order of their ids.
async fn three() -> (Cluster<Machine<Leases>>, Vec<Handle<Leases>>) {
    let machines: Vec<Machine<Leases>> = (0..3).map(|_| Machine::new(Leases::default())).collect();
    let stores = machines.clone();
    let cluster = cluster_of(3, steady(config()), move |id| stores[id as usize - 1].clone()).await;
    let handle =
        |(machine, id): (&Machine<Leases>, _)| machine.handle(cluster.mailbox(id).unwrap());
    let handles: Vec<_> = machines.iter().zip(1..).map(handle).collect();
    for handle in &handles {
        handle.mailbox().keep_changes();
        handle.mailbox().until(|s| s.protocol >= 3).await;
    }
    (cluster, handles)
}

/// Waits until a node has counted 20 more ticks.
async fn let_tick(mailbox: &Mailbox) {
    let end = mailbox.status().await.unwrap().up_ms + 20 * config().heartbeat.as_millis() as u64;
    mailbox.until(|s| s.up_ms >= end).await;
}

#[simulated(multi_thread)]
async fn r38_a_lease_ends_without_a_call_also_if_its_leader_crashes() {
    let (mut cluster, mut handles) = three().await;
    let leader = cluster.leader().await.unwrap();
    handles.remove(leader as usize - 1);
    let ((), start) = handles[0].read_indexed(|_| ()).await.unwrap();
    let (_, granted, _) = handles[0].propose(lease("a", 200)).await.unwrap();
    cluster.crash(leader).await.unwrap();
    let mut replies = Vec::new();
    for handle in &handles {
        let mut changes = handle.changes(start);
        let grant = within_limit(changes.next()).await.unwrap().unwrap();
        let wake = within_limit(changes.next()).await.unwrap().unwrap();
        assert!(wake.context.time >= grant.context.time + Duration::from_millis(200));
        assert_eq!((grant.command, wake.command), (Some(lease("a", 200)), None));
        replies.push(wake.reply.unwrap());
    }
    assert_eq!(replies[0], replies[1]);
    assert!(replies[0].0 == ["a"] && replies[0].1 > granted, "{replies:?}");
}

#[simulated(multi_thread)]
async fn r38_one_entry_serves_a_deadline_and_an_idle_node_appends_none() {
    let dir = tempfile::tempdir().unwrap();
    let (node, handle) = single::<false>(on_disk(&dir));
    node.until(|s| s.protocol >= 3).await;
    handle.propose(lease("later", HOUR)).await.unwrap();
    handle.propose(lease("soon", 1)).await.unwrap();
    let wake = within_limit(handle.changes(0).skip(2).next()).await.unwrap().unwrap();
    let_tick(&node).await;
    assert_eq!(node.status().await.unwrap().last_index, wake.context.index);
    let bytes = node.changes(0);
    node.stop().await;
    assert_eq!(bytes.count().await, 2, "the feed of bytes has only the commands");
    let kinds: Vec<_> =
        offline::entries(&dir, ..).unwrap().map(|entry| entry.unwrap().kind).collect();
    assert!(kinds.ends_with(&["commands", "commands", "wake"]), "{kinds:?}");
}

#[simulated]
async fn r38_wakes_once_before_an_entry_however_entries_are_batched() {
    let log = [(2, 0, "a", 10), (3, 9, "b", 1), (4, 10, "c", 0), (4, 10, "d", 5), (5, 10, "e", 5)];
    let data = log.map(|(_, _, name, millis)| MessagePack::encode(&lease(name, millis)).unwrap());
    let commands = log.iter().zip(&data).map(|((index, millis, ..), data)| {
        let time = UNIX_EPOCH + Duration::from_millis(*millis);
        raftline::Command::new(data, Context::new(*index, time))
    });
    let commands: Vec<_> = commands.collect();
    for size in [1, commands.len()] {
        let (mut machine, mut found) = (Machine::<Leases>::new(Leases::default()), Vec::new());
        for batch in commands.chunks(size) {
            let replies = machine.apply_commands(batch).await.into_iter().map(Result::unwrap);
            found.extend(replies.map(|r| MessagePack::decode::<Reply>(&r).unwrap().0.concat()));
        }
        assert_eq!(found, ["", "a", "", "c", "d"]);
    }
}

#[simulated(multi_thread)]
async fn r38_a_deadline_that_stays_in_the_past_is_reported_and_does_not_flood_the_log() {
    let (node, handle) = single::<false>(volatile());
    node.until(|s| s.protocol >= 3).await;
    handle.propose(lease(STUCK, 0)).await.unwrap();
    let status = node.reports("next_wake stays in the past").await;
    assert_contains(&status.health, &["degraded", "timer-overdue"]);
    let wakes = handle.read(|leases| leases.wakes).await.unwrap();
    let ticks = node.status().await.unwrap().up_ms / config().heartbeat.as_millis() as u64;
    assert!((2..8 + ticks / 50).contains(&wakes), "{wakes} wakes in {ticks} ticks");
    handle.propose(lease(STUCK, HOUR)).await.unwrap();
    node.until(|s| !s.health.contains("timer-overdue")).await;
    node.stop().await;
}

#[simulated(multi_thread)]
async fn a_panic_in_wake_stops_the_node_and_a_fixed_program_continues() {
    let dir = tempfile::tempdir().unwrap();
    let (node, handle) = single::<false>(on_disk(&dir));
    node.until(|s| s.protocol >= 3).await;
    handle.propose(lease(POISON, 0)).await.unwrap();
    assert_contains(node.error().await, &["wake panicked: poisoned", "Do not skip"]);
    let (node, handle) = single::<true>(on_disk(&dir));
    let wake = within_limit(handle.changes(0).skip(1).next()).await.unwrap().unwrap();
    assert_eq!(wake.reply.unwrap().0, [POISON]);
    node.stop().await;
}

#[simulated(multi_thread)]
async fn r35_a_skipped_wake_stays_skipped_until_the_version_of_the_program_rises() {
    let dir = tempfile::tempdir().unwrap();
    let (node, handle) = single::<false>(on_disk(&dir));
    node.until(|s| s.protocol >= 5).await;
    handle.propose(lease(POISON, 0)).await.unwrap();
    let raftline::Error::StoreFailed { index, .. } = node.error().await else { panic!() };
    let (node, handle) = single::<false>(Config { skip_apply: vec![index], ..on_disk(&dir) });
    assert_eq!(handle.propose(lease("a", HOUR)).await.unwrap().0, [POISON]);
    node.snapshot_now().await.unwrap();
    node.stop().await;
    // A new member has only the snapshot.
    for file in dir.path().read_dir().unwrap().map(Result::unwrap) {
        if file.file_name().to_string_lossy().starts_with("skip") {
            std::fs::remove_file(file.path()).unwrap();
        }
    }
    let (node, handle) = single::<false>(on_disk(&dir));
    assert_eq!(handle.propose(lease("b", HOUR)).await.unwrap().0, ["a", POISON]);
    node.stop().await;
    let (node, handle) = single::<true>(Config { program_version: 2, ..on_disk(&dir) });
    node.until(|s| s.program_version == 2).await;
    assert_eq!(handle.propose(lease("c", HOUR)).await.unwrap().0, ["a", "b"]);
    node.stop().await;
}

/// Proposes leases for an hour in one entry.
async fn propose_together(mailbox: &Mailbox, names: &[&str]) -> Vec<raftline::Result<Vec<u8>>> {
    let encode = |name: &&str| MessagePack::encode(&lease(name, HOUR)).unwrap();
    mailbox.propose_many(names.iter().map(encode).collect::<Vec<_>>()).await
}

#[simulated(multi_thread)]
async fn a_panic_in_next_wake_names_the_command_and_a_skip_keeps_the_others() {
    let dir = tempfile::tempdir().unwrap();
    let (node, handle) = single::<false>(on_disk(&dir));
    node.until(|s| s.protocol >= 3).await;
    handle.propose(lease("first", HOUR)).await.unwrap();
    let index = node.status().await.unwrap().last_index + 1;
    propose_together(&node, &["a", UNCOUNTABLE, "b"]).await;
    assert_contains(node.error().await, &["next_wake panicked: cannot count"]);
    assert_contains(single::<false>(on_disk(&dir)).0.error().await, &["command 2 of 3"]);
    let (node, handle) = single::<false>(Config { skip_apply: vec![index], ..on_disk(&dir) });
    assert_eq!(handle.propose(lease("c", HOUR)).await.unwrap().0, ["a", "b", "first"]);
    let changes: Vec<_> = handle.changes(index - 1).take(2).collect().await;
    let tokens = changes.into_iter().map(|change| change.unwrap().reply.unwrap().1.to_bytes());
    let offsets: Vec<u8> = tokens.map(|bytes| bytes[Token::SIZE - 1]).collect();
    assert_eq!(offsets, [1, 3], "a skip does not change the tokens of the others");
    node.stop().await;
}

#[simulated(multi_thread)]
async fn r37_tokens_grow_across_restores() {
    let [dir, founded] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let backup = tempfile::NamedTempFile::new().unwrap();
    let (node, handle) = single::<false>(on_disk(&dir));
    let mut tokens = vec![Token::default(), handle.propose(lease("a", HOUR)).await.unwrap().1];
    node.backup(backup.reopen().unwrap()).await.unwrap();
    for reply in propose_together(&node, &["b", "c"]).await {
        tokens.push(MessagePack::decode::<Reply>(&reply.unwrap()).unwrap().1);
    }
    node.restore(backup.path()).await.unwrap();
    tokens.push(handle.propose(lease("a", HOUR)).await.unwrap().1);
    let addr = node.stop().await;
    offline::restore_backup(backup.path(), &founded, 1, &addr).unwrap();
    let (node, handle) = single::<false>(on_disk(&founded));
    tokens.push(handle.propose(lease("a", HOUR)).await.unwrap().1);
    node.stop().await;
    assert!(tokens.is_sorted_by(|a, b| a < b), "{tokens:?}");
    assert!(tokens.is_sorted_by_key(ToString::to_string));
    assert!(tokens.is_sorted_by_key(|token| token.to_bytes()));
    for token in tokens {
        assert_eq!(token.to_string().parse::<Token>().unwrap(), token);
        assert_eq!(Token::from_bytes(token.to_bytes()), token);
    }
}

/// Programs store both, and a later release must yield them again when it replays the log.
#[test]
fn r37_the_text_of_a_token_and_the_seed_never_change() {
    let context = Context::new(26, UNIX_EPOCH + Duration::from_secs(1));
    assert_eq!(context.token().to_string(), "0000000000000001-000000000000001a-00000001");
    assert_eq!(context.seed(), 0x3199_441c_eba6_285d);
    for text in ["", "1-1a-1", "0000000000000001-000000000000001A-00000001"] {
        assert_contains(text.parse::<Token>().unwrap_err(), &["not a token"]);
    }
}

/// Records when a task begins and when it is dropped.
struct Duty(Arc<Mutex<Vec<(&'static str, u64)>>>, u64);

impl Drop for Duty {
    fn drop(&mut self) {
        self.0.lock().unwrap().push(("ends", self.1));
    }
}

#[simulated(multi_thread)]
async fn a_task_runs_once_in_each_term_that_its_node_leads() {
    let (mut cluster, _) = three().await;
    let (first, second) = (cluster.mailbox(1).unwrap(), cluster.mailbox(2).unwrap());
    let lead = async |mailbox: &Mailbox, id| {
        insist(|| mailbox.transfer_leadership(id)).await;
        mailbox.until(|s| s.role == raftline::Role::Leader).await.term
    };
    let events = Arc::new(Mutex::new(Vec::new()));
    let mut duty = Box::pin(first.while_leading(|term| {
        events.lock().unwrap().push(("begins", term));
        let duty = Duty(events.clone(), term);
        async move {
            let _duty = duty;
            std::future::pending().await
        }
    }));
    let mut poll = || {
        assert!(tokio::task::unconstrained(&mut duty).now_or_never().is_none());
        std::mem::take(&mut *events.lock().unwrap())
    };
    let old = lead(&first, 1).await;
    assert_eq!((poll(), poll()), (vec![("begins", old)], vec![]));
    lead(&second, 2).await;
    first.until(|s| s.term > old).await;
    let new = lead(&first, 1).await;
    assert_eq!(poll(), [("ends", old), ("begins", new)], "lost and regained between two polls");
    lead(&second, 2).await;
    first.until(|s| s.term > new).await;
    assert_eq!(poll(), [("ends", new)]);
    cluster.stop(1).await.unwrap();
    within_limit(duty).await;
}

#[test]
fn r38_the_simulator_serves_deadlines_under_faults() {
    for seed in sim::seeds(::support::seed_count(1)) {
        let plan = Plan::draw(seed).with(Knob::Timers, 1).with(Knob::Seconds, 15);
        sim::run(&plan).unwrap_or_else(|failure| panic!("{failure}"));
    }
}
