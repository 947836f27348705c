//! The typed API: `StateMachine` and `Handle`.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use futures::{FutureExt, StreamExt};
use raftline::typed::{Codec, Handle, Machine, MessagePack};
use raftline::{Config, Context, Error, Outcome, Raft, Result, StateMachine, Status};
use serde::{Deserialize, Serialize};

use crate::support::{
    ANY_PORT, Calls, DEADLINE, Running, Spawn, assert_contains, assert_err, assert_fails, isolated,
    logger, on_disk, volatile,
};

#[derive(Default, Serialize, Deserialize)]
struct Stock(BTreeMap<String, u64>);

#[derive(Serialize, Deserialize)]
enum Command {
    Put { what: String, count: u64 },
    Take { what: String, count: u64 },
}

impl StateMachine for Stock {
    type Command = Command;
    type Reply = std::result::Result<u64, String>;

    fn apply(&mut self, command: Command, _: &Context) -> Self::Reply {
        let (what, left) = match command {
            Command::Put { what, count } => {
                let left = self.0.get(&what).unwrap_or(&0) + count;
                (what, left)
            }
            Command::Take { what, count } => {
                let held = self.0.get(&what).copied().unwrap_or(0);
                let left = held.checked_sub(count).ok_or(format!("only {held} left"))?;
                (what, left)
            }
        };
        self.0.insert(what, left);
        Ok(left)
    }
}

/// The same program, one version later.
#[derive(Default, Serialize, Deserialize)]
struct NextStock(BTreeMap<String, u64>);

#[derive(Serialize, Deserialize)]
enum NextCommand {
    Put { what: String, count: u64 },
    Clear,
}

impl StateMachine for NextStock {
    type Command = NextCommand;
    type Reply = std::result::Result<u64, String>;

    fn apply(&mut self, command: NextCommand, _: &Context) -> Self::Reply {
        match command {
            NextCommand::Put { what, count } => *self.0.entry(what).or_default() += count,
            NextCommand::Clear => self.0.clear(),
        }
        Ok(self.0.len() as u64)
    }

    fn needs(command: &NextCommand) -> u32 {
        if matches!(command, NextCommand::Clear) { 2 } else { 0 }
    }
}

fn start<M: StateMachine + Default>(dir: &Path) -> (Handle<M>, Running) {
    start_with(Config { snapshot_entries: 5, program_version: 2, ..on_disk(dir) })
}

fn start_with<M: StateMachine + Default>(config: Config) -> (Handle<M>, Running) {
    let (raft, handle) = Raft::typed(ANY_PORT, M::default(), logger(), config).unwrap();
    (handle, raft.spawn_lead(1))
}

/// A leader whose calls time out after 50 ms.
async fn with_short_timeout<M: StateMachine + Default>(config: Config) -> (Handle<M>, Running) {
    let (handle, node) =
        start_with(Config { request_timeout: Duration::from_millis(50), ..config });
    node.with_timeout(DEADLINE).until(|s| s.leader_id == 1).await;
    (handle, node)
}

fn put(what: &str, count: u64) -> Command {
    Command::Put { what: what.to_owned(), count }
}

#[simulated(multi_thread)]
async fn commands_replies_and_state_keep_their_types_through_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let (stock, node) = start::<Stock>(dir.path());
    assert_eq!(stock.propose(put("tea", 9)).await.unwrap(), Ok(9));
    let take = |count| Command::Take { what: "tea".to_owned(), count };
    assert_eq!(stock.propose(take(10)).await.unwrap(), Err("only 9 left".to_owned()));
    for _ in 0..7 {
        stock.propose(take(1)).await.unwrap().unwrap();
    }
    node.stop().await;
    let (stock, node) = start::<Stock>(dir.path());
    assert_eq!(stock.read(|s| s.0.clone()).await.unwrap(), BTreeMap::from([("tea".to_owned(), 2)]));
    node.stop().await;
}

#[simulated(multi_thread)]
async fn bytes_that_are_no_command_never_enter_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let (stock, node) = start::<Stock>(dir.path());
    let error = stock.mailbox().propose("tea").await.unwrap_err();
    assert!(error.outcome() == Outcome::NotApplied && error.to_string().contains("not a command"));
    assert_fails(stock.mailbox().query(Vec::new()).await, "Handle::read");
    node.stop().await;
}

/// The older program must not skip the command: its state would differ from that of the others.
#[simulated(multi_thread)]
async fn an_older_program_stops_at_a_command_that_it_does_not_know() {
    let dir = tempfile::tempdir().unwrap();
    let (stock, node) = start::<NextStock>(dir.path());
    stock.propose(NextCommand::Put { what: "tea".to_owned(), count: 1 }).await.unwrap().unwrap();
    assert_eq!(stock.propose(NextCommand::Clear).await.unwrap(), Ok(0));
    node.stop().await;
    let (stock, node) = start::<Stock>(dir.path());
    let error = node.error().await;
    assert!(matches!(error, Error::StoreFailed { .. }), "{error:?}");
    assert_contains(&error, &["an older or newer version of this one"]);
    drop(stock);
    let (stock, node) = start::<NextStock>(dir.path());
    assert_eq!(stock.read(|s| s.0.len()).await.unwrap(), 0);
    node.stop().await;
}

#[simulated(multi_thread)]
async fn a_node_runs_beside_a_program_and_ends_with_it() {
    let dir = tempfile::tempdir().unwrap();
    let raft = || Raft::typed(ANY_PORT, Stock::default(), logger(), on_disk(&dir)).unwrap();
    for left in 1..=3 {
        let (raft, stock) = raft();
        let answer = raft.start_with(1, [""; 0], stock.propose(put("tea", 1))).await.unwrap();
        assert_eq!(answer, Ok(left));
    }
    // If the node fails, `start_with` returns even though the program never would.
    let (other, _stock) = raft();
    let error = other.start_with(2, [""; 0], std::future::pending::<Result<()>>()).await;
    assert!(matches!(error, Err(Error::DataDir { .. })), "{error:?}");
}

/// One of two nodes, with this version of the program. It resumes if `dir` has data.
fn start_version(id: u64, dir: &Path, addr: &str, leader: &str, version: u32) -> Version {
    let config = Config { program_version: version, ..on_disk(dir.join(id.to_string())) };
    let (raft, stock) = Raft::typed(addr, NextStock::default(), logger(), config).unwrap();
    Version { stock, node: if id == 1 { raft.spawn_lead(id) } else { raft.spawn_join(id, leader) } }
}

struct Version {
    stock: Handle<NextStock>,
    node: Running,
}

impl Version {
    async fn upgrade(self, id: u64, dir: &Path, version: u32) -> Self {
        let addr = self.node.stop().await;
        start_version(id, dir, &addr, &addr, version)
    }

    /// Waits until both members are voters, and the cluster's program version is `version`.
    async fn knows(&self, version: u32) {
        let voters = |s: &Status| s.members.iter().filter(|m| m.voter).count();
        let both = |s: &Status| voters(s) == 2 && s.program_version == version;
        self.stock.mailbox().until(both).await;
    }
}

#[simulated(multi_thread)]
async fn a_new_command_waits_until_every_member_knows_it() {
    let dir = tempfile::tempdir().unwrap();
    let one = start_version(1, dir.path(), ANY_PORT, "", 1);
    let two = start_version(2, dir.path(), ANY_PORT, &one.node.addr, 1);
    one.knows(1).await;
    let two = two.upgrade(2, dir.path(), 2).await;
    two.knows(1).await;
    let mut early = Box::pin(two.stock.propose(NextCommand::Clear));
    assert!(early.as_mut().now_or_never().is_none(), "node 1 does not know it yet");
    let one = one.upgrade(1, dir.path(), 2).await;
    assert_eq!(early.await.unwrap(), Ok(0));
    one.knows(2).await;
    let late = start_version(3, dir.path(), ANY_PORT, &two.node.addr, 1);
    let error = late.node.error().await;
    assert!(matches!(error, Error::Membership(_)), "it is not even let in: {error:?}");
    let back = one.upgrade(1, dir.path(), 1).await;
    let advice = ["start a newer version of the program", "docs/changing.md#undo-a-release"];
    assert_contains(back.node.error().await, &advice);
    two.node.task.abort();
}

#[simulated(multi_thread)]
async fn a_command_that_a_member_does_not_know_is_refused_at_the_deadline() {
    let dir = tempfile::tempdir().unwrap();
    let (stock, node) = with_short_timeout::<NextStock>(on_disk(&dir)).await;
    let error = assert_err!(stock.propose(NextCommand::Clear).await, Error::NotReady { .. });
    assert_contains(&error, &["needs version 2 of the program"]);
    node.stop().await;
}

/// A `Machine` works with any constructor of [`Raft`], not only with `typed`.
#[simulated(multi_thread)]
async fn a_machine_is_a_store_like_any_other() {
    let machine = Machine::<Stock, MessagePack>::new(Stock::default());
    let node = isolated(machine.clone(), volatile()).spawn_lead(1);
    let stock = machine.handle(node.mailbox.clone());
    assert_eq!(stock.propose(put("tea", 1)).await.unwrap(), Ok(1));
    assert_eq!(stock.peek(|s| s.0["tea"]).unwrap(), 1);
    node.stop().await;
}

/// Counts its commands, and answers with what each has under the key 0.
#[derive(Default, Serialize, Deserialize)]
struct Patches(u64);

impl StateMachine for Patches {
    type Command = HashMap<u8, Option<Option<u8>>>;
    type Reply = Option<Option<Option<u8>>>;

    fn apply(&mut self, command: Self::Command, _: &Context) -> Self::Reply {
        self.0 += 1;
        command.get(&0).copied()
    }
}

#[simulated(multi_thread)]
async fn nested_options_arrive_unchanged_in_commands_and_replies() {
    let dir = tempfile::tempdir().unwrap();
    let (patches, node) = start::<Patches>(dir.path());
    for value in [Some(None), None] {
        assert_eq!(patches.propose([(0, value)].into()).await.unwrap(), Some(value));
    }
    assert_eq!(patches.read(|p| p.0).await.unwrap(), 2);
    assert!(MessagePack::decode::<u8>(&[0xc1, 3, 7]).unwrap_err().contains("format 3"));
    node.stop().await;
}

#[simulated(multi_thread)]
async fn a_repeated_command_counts_once_in_whatever_order_its_map_is_encoded() {
    let dir = tempfile::tempdir().unwrap();
    for _ in 0..3 {
        let (patches, node) = start::<Patches>(dir.path());
        let command = (1..100).map(|n| (n, None)).collect();
        assert_eq!(patches.propose_once("key", command).await.unwrap(), None);
        assert_eq!(patches.read(|p| p.0).await.unwrap(), 1);
        patches.mailbox().snapshot_now().await.unwrap();
        node.stop().await;
    }
}

#[simulated(multi_thread)]
async fn changes_go_on_where_a_read_has_ended() {
    let dir = tempfile::tempdir().unwrap();
    let (stock, node) = start::<Stock>(dir.path());
    // From here on the feed keeps commands, so an index that is too low would show the first one.
    let _kept = stock.mailbox().changes(0);
    stock.propose(put("tea", 1)).await.unwrap().unwrap();
    let (tea, index) = stock.read_indexed(|s| s.0["tea"]).await.unwrap();
    let mut changes = stock.mailbox().changes(index);
    stock.propose(put("tea", 2)).await.unwrap().unwrap();
    stock.propose(put("tea", 3)).await.unwrap().unwrap();
    let next = MessagePack::decode(&changes.next().await.unwrap().unwrap().command).unwrap();
    assert!(tea == 1 && matches!(next, Command::Put { count: 2, .. }));
    node.stop().await;
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "state")]
enum Host {
    Up {
        ip: IpAddr,
    },
    /// serde can serialize this variant, but not deserialize it.
    Huge {
        id: u128,
    },
}

#[derive(Default, Serialize, Deserialize)]
struct Hosts(Vec<Host>);

#[derive(Serialize, Deserialize)]
enum Add {
    Host(Host),
    Ip(IpAddr),
    Id(u128),
}

impl StateMachine for Hosts {
    type Command = Add;
    type Reply = Option<Host>;

    fn apply(&mut self, command: Add, _: &Context) -> Option<Host> {
        self.0.push(match command {
            Add::Host(host) => host,
            Add::Ip(ip) => Host::Up { ip },
            Add::Id(id) => Host::Huge { id },
        });
        self.0.first().cloned()
    }
}

#[simulated(multi_thread)]
async fn a_tagged_address_travels_in_commands_replies_and_snapshots() {
    let dir = tempfile::tempdir().unwrap();
    let up = Host::Up { ip: [10, 0, 0, 1].into() };
    let (hosts, node) = start::<Hosts>(dir.path());
    assert_eq!(hosts.propose(Add::Host(up.clone())).await.unwrap(), Some(up.clone()));
    hosts.mailbox().snapshot_now().await.unwrap();
    node.stop().await;
    let (hosts, node) = start::<Hosts>(dir.path());
    assert_eq!(hosts.read(|hosts| hosts.0.clone()).await.unwrap(), [up]);
    node.stop().await;
}

#[simulated(multi_thread)]
async fn r20_the_log_stays_if_the_state_cannot_be_read_back() {
    let dir = tempfile::tempdir().unwrap();
    let (hosts, node) = start::<Hosts>(dir.path());
    assert_eq!(hosts.propose(Add::Id(1)).await.unwrap_err().outcome(), Outcome::Applied);
    assert_fails(hosts.mailbox().snapshot_now().await, "u128");
    let status = hosts.mailbox().reports("u128").await;
    assert!(status.snapshot <= 1, "{status:?}");
    node.stop().await;
    let (hosts, node) = start::<Hosts>(dir.path());
    assert_eq!(hosts.read(|hosts| hosts.0.len()).await.unwrap(), 1);
    node.stop().await;
}

#[simulated]
async fn no_reader_sees_an_entry_that_ends_at_an_undecodable_command() {
    let (mut machine, good) = (Machine::<Stock>::new(Stock::default()), put("tea", 1));
    let raft = Raft::new(ANY_PORT, machine.clone(), logger(), volatile()).unwrap();
    let (handle, good) = (machine.handle(raft.mailbox()), MessagePack::encode(&good).unwrap());
    let command = |data| raftline::Command::new(data, Context::new(1, std::time::UNIX_EPOCH));
    let mut replies =
        raftline::Store::apply_commands(&mut machine, &[&good[..], b"?"].map(command)).await;
    assert_err!(replies.pop().unwrap(), Error::StoreFailed { index: 1, .. });
    assert_err!(handle.peek(|stock| stock.0.len()), Error::ShuttingDown);
}
