//! A program that would change or drop what callers were told is held, and the operator gets out by
//! the text of the error (R77). The simulation of deploys covers clusters of several nodes.

use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use raftline::groups::Kind;
use raftline::sqlite::{self, Transaction};
use raftline::typed::{Codec, Handle, Machine, MessagePack};
use raftline::{
    Cause, Checks, Client, Command, Config, Context, Error, Groups, Queries, Raft, Result,
    ServeOptions, StateMachine, Store,
};
use serde::{Deserialize, Serialize};

use crate::raftctl::{config_of, raftctl};
use crate::support::{
    ANY_PORT, Calls as _, DEADLINE, Running, Spawn as _, assert_contains, assert_err, assert_fails,
    isolated, logger, on_disk, pause, within_limit,
};

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Draw {
    amount: u64,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct WithFee {
    amount: u64,
    #[serde(default)]
    fee: Option<u64>,
}

/// Adds up the draws of at most `LIMIT`. It knows no fees.
#[derive(Default, Serialize, Deserialize)]
struct Sum<const LIMIT: u64>(u64);

impl<const LIMIT: u64> StateMachine for Sum<LIMIT> {
    type Command = Draw;
    type Reply = u64;

    fn apply(&mut self, Draw { amount }: Draw, _: &Context) -> u64 {
        self.0 += if amount <= LIMIT { amount } else { 0 };
        self.0
    }
}

impl<const LIMIT: u64> Queries for Sum<LIMIT> {
    type Query = Draw;
    type Answer = u64;

    fn query(&self, _: Draw) -> u64 {
        self.0
    }
}

/// Gives the same replies, so that only the field of its commands is a difference.
#[derive(Default, Serialize, Deserialize)]
struct Charging(u64);

impl StateMachine for Charging {
    type Command = WithFee;
    type Reply = u64;

    fn apply(&mut self, WithFee { amount, .. }: WithFee, _: &Context) -> u64 {
        self.0 += amount;
        self.0
    }
}

impl Queries for Charging {
    type Query = WithFee;
    type Answer = u64;

    fn query(&self, _: WithFee) -> u64 {
        self.0
    }
}

const SOME: Draw = Draw { amount: 40 };

fn version(program_version: u32, dir: &Path) -> Config {
    Config { program_version, ..config_of(1, dir, true) }
}

fn start<M: StateMachine + Default>(config: Config, checks: Checks) -> (Running, Handle<M>) {
    let (raft, handle) = Raft::typed(ANY_PORT, M::default(), logger(), config).unwrap();
    (raft.with_checks(checks).spawn_lead(1), handle)
}

/// The arguments of the raftctl command that an error names.
fn advice(error: &Error) -> String {
    let text = error.to_string();
    text.split_once("`raftctl ").unwrap().1.split_once('`').unwrap().0.to_owned()
}

#[real(sockets, multi_thread)]
async fn r77_a_node_outlives_its_program_until_the_operator_has_accepted_the_replay() {
    let dir = tempfile::tempdir().unwrap();
    let (old, sum) = start::<Sum<99>>(version(1, dir.path()), Checks::default());
    assert_eq!(sum.propose(SOME).await.unwrap(), 40);
    old.stop().await;

    let (raft, sum) =
        Raft::typed(ANY_PORT, Sum::<30>::default(), logger(), version(2, dir.path())).unwrap();
    let (addr, reader) = (raft.listen_addr().unwrap().to_owned(), sum.clone());
    let program = async move { reader.query(SOME).await };
    let node = tokio::spawn(raft.start_with(1, [addr.clone()], program));
    let error = sum.propose(SOME).await.unwrap_err();
    assert_contains(
        &error,
        &["has replayed entry", "previous binary", "delete the data directory"],
    );
    assert!(!error.to_string().contains('\n'));
    assert_eq!(sum.mailbox().status().await.unwrap().program_version, 1);

    let accepted = raftctl(dir.path(), &addr, &advice(&error), 0).await;
    assert_eq!(accepted["accepted"], serde_json::json!([1]));
    assert_err!(within_limit(node).await.unwrap(), Error::NotReady { .. });

    let (node, sum) = start::<Sum<30>>(version(2, dir.path()), Checks::default());
    assert_eq!(sum.query(SOME).await.unwrap(), 0);
    node.stop().await;
}

/// A release that takes this fee from each deposit, which no reply shows.
macro_rules! bank {
    ($release:ident $fee:literal) => {
        mod $release {
            use super::{Context, Deserialize, Queries, Serialize, StateMachine};

            #[derive(Default, Serialize, Deserialize)]
            pub(super) struct Balance(u64);

            impl StateMachine for Balance {
                type Command = u64;
                type Reply = ();

                fn apply(&mut self, amount: u64, _: &Context) {
                    self.0 += amount.saturating_sub($fee);
                }
            }

            impl Queries for Balance {
                type Query = ();
                type Answer = u64;

                fn query(&self, (): ()) -> u64 {
                    self.0
                }
            }
        }
    };
}
bank!(free 0);
bank!(costly 30);

#[real(sockets, multi_thread)]
async fn r57_a_replay_that_changes_only_the_state_is_held() {
    let dir = tempfile::tempdir().unwrap();
    let (node, balance) = start::<free::Balance>(version(1, dir.path()), Checks::default());
    balance.propose(1000).await.unwrap();
    node.stop().await;

    // A held node keeps the earlier copy, so it is held again.
    for _ in 0..2 {
        let (node, balance) = start::<costly::Balance>(version(2, dir.path()), Checks::default());
        assert_err!(balance.query(()).await, Error::NotReady { cause: Some(Cause::Held), .. });
        node.stop().await;
    }
    for number in [1, 2] {
        let (node, balance) =
            start::<free::Balance>(version(number, dir.path()), Checks::default());
        assert_eq!(balance.query(()).await.unwrap(), 1000);
        node.stop().await;
    }

    let (node, balance) = start::<costly::Balance>(version(3, dir.path()), Checks::default());
    let error = balance.query(()).await.unwrap_err();
    raftctl(dir.path(), &node.addr, &advice(&error), 0).await;
    assert_eq!(balance.query(()).await.unwrap(), 970);
    node.stop().await;
}

#[real(sockets, multi_thread)]
async fn r57_a_group_whose_replay_changes_only_its_state_is_held() {
    async fn deposit<M>(config: Config) -> Result<u64>
    where
        M: Queries<Command = u64, Reply = (), Query = (), Answer = u64> + Default,
    {
        let mut node = Groups::new(ANY_PORT, logger(), config)?;
        let kind = node.typed("balance", |_| M::default());
        let program = async {
            let group = kind.open("a").await?;
            let before = group.query(()).await?;
            group.propose(1000).await.map(|()| before)
        };
        node.start_with(1, [""; 0], async { Result::Ok(program.await) }).await?
    }
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(deposit::<free::Balance>(version(1, dir.path())).await.unwrap(), 0);
    let changed = deposit::<costly::Balance>(version(2, dir.path())).await;
    assert_err!(changed, Error::NotReady { cause: Some(Cause::Held), .. });
    assert_eq!(deposit::<free::Balance>(version(2, dir.path())).await.unwrap(), 1000);
}

/// Writes one entry of three commands, of which the second has a fee.
async fn charge(dir: &Path) {
    let (node, charging) = start::<Charging>(version(2, dir), Checks::default());
    node.until(|status| status.protocol >= 8).await;
    let commands = [None, Some(7), None].map(|fee| WithFee { amount: 1, fee });
    assert!(charging.propose_many(commands).await.iter().all(Result::is_ok));
    node.stop().await;
}

#[real(sockets, multi_thread)]
async fn r77_an_entry_pauses_at_an_unknown_field_and_goes_on_once_that_is_accepted() {
    let dir = tempfile::tempdir().unwrap();
    charge(dir.path()).await;
    for accepts in [false, true] {
        let (node, sum) = start::<Sum<99>>(version(3, dir.path()), Checks::default());
        let error = sum.query(SOME).await.unwrap_err();
        assert_contains(&error, &["Draw.fee", "IgnoredAny"]);
        node.until(|status| status.health().problems.iter().any(|p| p.cause == Cause::Held)).await;
        if accepts {
            raftctl(dir.path(), &node.addr, &advice(&error), 0).await;
            assert_eq!(sum.query(SOME).await.unwrap(), 3);
        }
        node.stop().await;
    }

    let (node, sum) = start::<Sum<99>>(version(3, dir.path()), Checks::default());
    assert_eq!(sum.query(SOME).await.unwrap(), 3, "the consent is durable");
    node.stop().await;

    let (node, sum) = start::<Sum<99>>(version(4, dir.path()), Checks::default());
    assert_fails(sum.query(SOME).await, "Draw.fee");
    node.stop().await;
}

#[simulated]
async fn r77_the_setting_consents_to_a_dropped_field_and_an_old_entry_needs_no_consent() {
    let dir = tempfile::tempdir().unwrap();
    charge(dir.path()).await;
    let consent = Checks::default().accept_changed_replay(3);
    let (node, sum) = start::<Sum<99>>(version(3, dir.path()), consent);
    assert_eq!(sum.query(SOME).await.unwrap(), 3);
    node.stop().await;

    let command = MessagePack::encode(&WithFee { amount: 1, fee: Some(7) }).unwrap();
    let context = Context::new(1, UNIX_EPOCH).with_protocol(7);
    let mut sum = Machine::<Sum<99>>::new(Sum::default());
    let reply = sum.apply_commands(&[Command::new(&command, context)]).await.remove(0);
    assert_eq!(reply.unwrap(), MessagePack::encode(&1).unwrap());
}

struct Draws;

impl sqlite::StateMachine for Draws {
    type Command = Draw;
    type Reply = u64;
    const MIGRATIONS: &[(u32, &str)] = &[(1, "CREATE TABLE draws(amount INTEGER)")];

    fn apply(&self, tx: &Transaction, _: Draw, _: &Context) -> Result<u64> {
        tx.execute("INSERT INTO draws VALUES(1)", [])?;
        Ok(tx.query_row("SELECT count(*) FROM draws", [], |row| row.get::<_, u32>(0))?.into())
    }
}

struct Fees;

impl sqlite::StateMachine for Fees {
    type Command = WithFee;
    type Reply = u64;
    const MIGRATIONS: &[(u32, &str)] = Draws::MIGRATIONS;

    fn apply(&self, tx: &Transaction, draw: WithFee, context: &Context) -> Result<u64> {
        if draw.fee.is_some() { Ok(0) } else { Draws.apply(tx, SOME, context) }
    }
}

#[simulated(multi_thread)]
async fn r77_a_database_commits_no_command_without_its_field() {
    fn open<M: sqlite::StateMachine>(
        dir: &Path,
        file: &str,
        state: M,
    ) -> (Running, Handle<sqlite::Sqlite<M>>) {
        let store = sqlite::open(dir.join(file), state).unwrap();
        let reader = store.reader();
        let raft = isolated(store, Config { program_version: 1, ..on_disk(dir.join("log")) });
        let handle = reader.handle(raft.mailbox());
        (raft.spawn_lead(1), handle)
    }
    let dir = tempfile::tempdir().unwrap();
    let (node, fees) = open(dir.path(), "first", Fees);
    node.until(|status| status.protocol >= 8).await;
    assert_eq!(fees.propose(WithFee { amount: 1, fee: Some(7) }).await.unwrap(), 0);
    node.stop().await;

    // An empty database replays the log, as one does that has fallen behind.
    let (node, draws) = open(dir.path(), "second", Draws);
    node.reports("Draw.fee").await;
    assert_fails(draws.with_timeout(Duration::from_millis(100)).propose(SOME).await, "Draw.fee");
    node.stop().await;
    let (node, fees) = open(dir.path(), "second", Fees);
    assert_eq!(fees.propose(WithFee::default()).await.unwrap(), 1);
    node.stop().await;
}

#[real(sockets, multi_thread)]
async fn r77_a_node_refuses_a_field_of_a_newer_client_unless_it_has_its_default() {
    let dir = tempfile::tempdir().unwrap();
    let (raft, sum) = Raft::typed(ANY_PORT, Sum::<99>(0), logger(), on_disk(&dir)).unwrap();
    let addr = sum.serve_clients(ANY_PORT, ServeOptions::default()).unwrap();
    let node = raft.spawn_lead(1);
    let client = Client::<Charging>::new([addr.to_string()], None).unwrap().with_timeout(DEADLINE);

    let draw = |fee| WithFee { amount: 1, fee };
    assert_eq!(client.propose(draw(None)).await.unwrap(), 1);
    for fee in [Some(0), Some(7)] {
        for refused in [client.propose(draw(fee)).await, client.query(draw(fee)).await] {
            assert!(matches!(&refused, Err(Error::Invalid(text)) if text.contains("Draw.fee")));
        }
    }
    assert_eq!(client.query(draw(None)).await.unwrap(), 1);
    node.stop().await;
}

#[real(sockets, multi_thread)]
async fn r77_only_the_group_whose_replay_has_changed_is_held() {
    fn host<const LIMIT: u64>(config: Config) -> (Groups, Kind<Sum<LIMIT>>) {
        let mut node = Groups::new(ANY_PORT, logger(), config).unwrap();
        let sums = node.typed("sum", |_| Sum::<LIMIT>(0));
        (node, sums)
    }
    let dir = tempfile::tempdir().unwrap();
    let (node, sums) = host::<99>(version(1, dir.path()));
    let addr = node.listen_addr().unwrap().to_owned();
    let fill = async {
        sums.open("big").await?.propose(SOME).await?;
        sums.open("small").await?.propose(Draw { amount: 5 }).await
    };
    node.start_with(1, [addr], fill).await.unwrap();

    let (node, sums) = host::<30>(version(2, dir.path()));
    let (addr, mailbox) = (node.listen_addr().unwrap().to_owned(), node.mailbox());
    let program = async {
        let big = sums.open("big").await?;
        let error = big.query(SOME).await.unwrap_err();
        assert_contains(&error, &["has replayed entry"]);
        assert_eq!(sums.open("small").await?.propose(Draw { amount: 1 }).await?, 6);
        while mailbox.ready().is_err() {
            pause().await;
        }
        assert_eq!(mailbox.status().await?.program_version, 1, "the old binary still starts");

        raftctl(dir.path(), &addr, &advice(&error), 0).await;
        big.propose(Draw { amount: 1 }).await
    };
    assert_eq!(node.start_with(1, [addr.clone()], program).await.unwrap(), 1);
}

#[simulated]
async fn r77_health_names_a_field_that_is_never_written_after_the_first_command() {
    #[derive(Default, Serialize, Deserialize)]
    struct User {
        #[serde(skip_serializing)]
        hash: Option<u64>,
    }
    impl StateMachine for User {
        type Command = u64;
        type Reply = Option<u64>;

        fn apply(&mut self, hash: u64, _: &Context) -> Option<u64> {
            self.hash.replace(hash)
        }
    }
    let dir = tempfile::tempdir().unwrap();
    for before in [None, Some(7)] {
        let (node, user) = start::<User>(on_disk(&dir), Checks::default());
        assert_eq!(user.propose(7).await.unwrap(), before);
        node.reports("`User` reads a field that it never writes").await;
        node.stop().await;
    }
}

/// A counter with these further fields, under this name.
macro_rules! ledger {
    ($name:ident $number:ty { $($field:ident: $value:expr)? }) => {
        #[derive(Default, Serialize, Deserialize)]
        struct $name { total: $number, $($field: String)? }

        impl StateMachine for $name {
            type Command = Draw;
            type Reply = Self;

            fn apply(&mut self, Draw { amount }: Draw, _: &Context) -> Self {
                self.total += amount as $number;
                $(self.$field = $value.to_owned();)?
                Self { total: self.total, $($field: String::new())? }
            }
        }

        impl Queries for $name {
            type Query = ();
            type Answer = $number;

            fn query(&self, (): ()) -> $number {
                self.total
            }
        }
    };
}
ledger!(Noted u32 { note: "paid" });
ledger!(Narrow u32 {});
ledger!(Wide i64 {});

#[simulated]
async fn r33_a_renamed_type_and_a_wider_integer_hold_no_node() {
    let dir = tempfile::tempdir().unwrap();
    let (node, narrow) = start::<Narrow>(version(1, dir.path()), Checks::default());
    narrow.propose(SOME).await.unwrap();
    node.stop().await;

    let (node, wide) = start::<Wide>(version(2, dir.path()), Checks::default());
    assert_eq!(wide.propose(SOME).await.unwrap().total, 80);
    node.stop().await;
}

/// Returns a backup whose state has a field that [`Narrow`] lacks.
async fn noted_backup(dir: &Path) -> std::path::PathBuf {
    let backup = dir.join("backup");
    let (node, noted) = start::<Noted>(version(1, &dir.join("noted")), Checks::default());
    noted.propose(SOME).await.unwrap();
    node.backup(std::fs::File::create(&backup).unwrap()).await.unwrap();
    node.stop().await;
    backup
}

#[simulated(multi_thread)]
async fn r77_a_backup_that_would_hold_the_nodes_is_refused_until_they_consent() {
    let dir = tempfile::tempdir().unwrap();
    let backup = noted_backup(dir.path()).await;
    let config = version(3, &dir.path().join("narrow"));

    let (node, narrow) = start::<Narrow>(config.clone(), Checks::default());
    narrow.propose(Draw { amount: 1 }).await.unwrap();
    let error = node.restore_foreign(&backup).await.unwrap_err();
    assert_contains(&error, &["Narrow.note", "IgnoredAny", "Checks::accept_changed_replay"]);
    assert_eq!(narrow.query(()).await.unwrap(), 1);
    node.stop().await;

    let (node, narrow) = start::<Narrow>(config, Checks::default().accept_changed_replay(3));
    narrow.propose(Draw { amount: 1 }).await.unwrap();
    node.restore_foreign(&backup).await.unwrap();
    assert_eq!(narrow.query(()).await.unwrap(), 40);
    node.stop().await;
}

#[simulated(multi_thread)]
async fn r77_a_backup_that_would_hold_its_replicas_becomes_no_group() {
    let dir = tempfile::tempdir().unwrap();
    let backup = noted_backup(dir.path()).await;
    let mut node = Groups::new(ANY_PORT, logger(), version(3, &dir.path().join("host"))).unwrap();
    let kind = node.typed("narrow", |_| Narrow::default());
    let addr = node.listen_addr().unwrap().to_owned();
    let program = async {
        assert_fails(kind.create_from("copy", &backup).await.map(drop), "Narrow.note");
        kind.list().await
    };
    assert!(node.start_with(1, [addr], program).await.unwrap().is_empty());
}
