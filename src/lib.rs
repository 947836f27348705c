//! Keeps the state of your program on several machines at once. Implement [`StateMachine`] for your state,
//! call [`Raft::start`] on each machine, and your program is a replicated, durable, linearizable
//! service.
//!
//! ```
//! use raftline::{Config, Context, Raft, Result, StateMachine};
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Default, Serialize, Deserialize)]
//! struct Counter(u64);
//!
//! impl StateMachine for Counter {
//!     type Command = u64;
//!     type Reply = u64;
//!     fn apply(&mut self, step: u64, _: &Context) -> u64 {
//!         self.0 += step; // on every node, in the same order
//!         self.0
//!     }
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<()> {
//!     let config = Config { data_dir: Some("target/total".into()), ..Config::default() };
//!     let logger = raftline::tracing_logger(); // silent until you install a subscriber of `tracing`
//!     let (raft, counter) = Raft::typed("127.0.0.1:0", Counter(0), logger, config)?;
//!     let nodes: Vec<String> = vec![]; // the addresses of all nodes; an empty list: this node alone
//!     println!("the total is {}", raft.start_with(1, nodes, counter.propose(5)).await?);
//!     Ok(())
//! }
//! ```
//!
//! # The five items that matter
//!
//! 1. [`StateMachine`]: your state, in your own types. [`Store`]: the same in bytes, when you want to decide how the
//!    state is stored.
//! 2. [`Raft`]: a node that is about to start. [`Raft::start`] is the right call at every start.
//! 3. [`Mailbox`]: the handle of a running node. Writes, reads, status, members; on any node.
//! 4. [`Config`]: directory, addresses, timers and limits. The default is durable and bounded.
//! 5. [`Error`]: what went wrong, and whether your write took effect ([`Error::outcome`]).
//!
//! # The rest, by group
//!
//! | you want to | items |
//! | --- | --- |
//! | call a state machine in your own types | [`Handle`]; for code that takes any handle, [`TypedHandle`] and [`Locator`] |
//! | run a group for each tenant or shard | `Groups`, `Kind` and `Group`, with the feature `groups` |
//! | call a cluster from outside | `Client` and `Handle::serve_clients`, with the feature `client` |
//! | choose how fresh a read must be | [`Consistency`], [`Answer`] |
//! | follow what is applied | [`Mailbox::changes`], [`Change`], [`Missed`]; typed: [`typed::Handle::changes`], [`Cursor`] |
//! | act at a time, fence, or work on the leader | [`StateMachine::wake`], [`Token`], [`Mailbox::while_leading`] |
//! | keep your state in a database | `sqlite` and `redb`, with the features of those names; for any other, [`DurableStore`], [`Durable`], [`Mark`] |
//! | take and restore snapshots piece by piece | [`Capture`], [`Snapshot`], [`BoxError`] |
//! | see how the cluster is | [`Status`], [`MemberStatus`], [`Mailbox::health`], [`HealthReport`], [`Level`], [`Role`], [`StatusPage`] |
//! | check that the replicas are equal | [`Mailbox::compare`], [`Comparison`], [`Difference`], [`Checks`], [`DigestView`] |
//! | log through `tracing` or `log` | [`tracing_logger`] |
//! | know who leads | [`Raft::election`], [`LeaderChange`] |
//! | see who belongs to the cluster | [`Member`], [`Members`], [`Versions`], [`Progress`] |
//! | back up continuously, and go back to a time | `Archive` and `Mailbox::history`, with the feature `archive` |
//! | start a cluster with data that you have | [`import()`], then [`offline::restore_backup`] |
//! | inspect or recover data directories | [`offline`] |
//! | test your `Store` and your program | `testing`, with the feature of that name |
//! | bring your own network, log or file layer | [`transport`], [`log`], [`vfs`] |
//!
//! The repository has a manual: `README.md` lists its pages.

#![cfg_attr(not(feature = "sqlite"), forbid(unsafe_code))]
#![warn(clippy::self_named_module_files)]

mod admin;
#[cfg(feature = "archive")]
pub mod archive;
mod base;
mod call;
#[cfg(feature = "client")]
mod client;
mod config;
mod consensus;
mod error;
#[cfg(feature = "groups")]
pub mod groups;
mod import;
mod mailbox;
pub mod offline;
mod raft;
mod runtime;
#[cfg(feature = "typed")]
mod state;
mod status;
mod storage;
mod store;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod transport;
mod types;

pub use base::pb;
#[cfg(feature = "redb")]
pub use state::redb;
#[cfg(feature = "sqlite")]
pub use state::sqlite;
#[cfg(feature = "typed")]
pub use state::typed;
pub use storage::{log, vfs};

pub use admin::resync::Resynced;
pub use admin::status_page::StatusPage;
#[doc(hidden)]
pub use admin::wire as admin_wire;
#[cfg(feature = "archive")]
pub use archive::Archive;
pub use async_trait::async_trait;
pub use base::logger::to_tracing::tracing_logger;
#[cfg(all(feature = "client", feature = "groups"))]
pub use client::groups::{ClientGroup, ClientKind, ClientShards};
#[cfg(feature = "client")]
pub use client::{Client, ClientCall, ClientOperation, ServeOptions};
pub use config::{Checks, Config, Durability, Tls};
pub use error::{Error, Leader, Outcome, Result, StorageError};
#[cfg(feature = "groups")]
pub use groups::{Group, Groups, Kind, Shards};
pub use import::import;
pub use mailbox::listing::{Members, Versions};
pub use mailbox::{Answer, Consistency, Mailbox};
pub use raft::Raft;
#[cfg(feature = "typed")]
pub use state::typed::{Handle, Locator, Queries, StateMachine, TypedHandle};
pub use status::comparison::{Comparison, Difference, LeftOut};
pub use status::{
    AlarmKind, Cause, Finding, Health, HealthReport, LeaderChange, Level, MemberStatus, Problem,
    Replication, Role, Status, StoreState, VotingRole,
};
pub use store::cursor::Cursor;
pub use store::digest::{DigestView, StateHasher};
pub use store::durable::{Durable, DurableStore, Mark};
pub use store::feed::{Change, ChangesError, Missed};
pub use store::space::OutOfSpace;
pub use store::stream::{BoxError, Capture, Snapshot};
pub use store::token::Token;
pub use store::{Command, Committed, Context, Store};
#[cfg(feature = "client")]
pub use transport::grpc::outside::ClientIdentity;
pub use types::{
    ClusterId, ConfState, Entry, EntryKind, HardState, Identity, Incarnation, Index, Member,
    MemberRole, Membership, Message, NodeId, Position, Progress, RaftId, SnapshotMeta, Term,
};

/// The examples of the manual compile, and run where they can.
#[cfg(doctest)]
mod manual {
    #[doc = include_str!("../README.md")]
    struct Readme;
    #[doc = include_str!("../docs/tutorial.md")]
    struct Tutorial;
    #[doc = include_str!("../docs/embedding.md")]
    struct Embedding;
    #[doc = include_str!("../docs/coming-from.md")]
    struct ComingFrom;
    #[doc = include_str!("../docs/stores.md")]
    struct Stores;
    #[cfg(feature = "redb")]
    #[doc = include_str!("../docs/databases.md")]
    struct Databases;
    #[cfg(feature = "sqlite")]
    #[doc = include_str!("../docs/sqlite.md")]
    struct Sqlite;
    #[cfg(feature = "archive")]
    #[doc = include_str!("../docs/archive.md")]
    struct Archive;
    #[doc = include_str!("../docs/bootstrap.md")]
    struct Bootstrap;
    #[doc = include_str!("../docs/guarantees.md")]
    struct Guarantees;
    #[doc = include_str!("../docs/election.md")]
    struct Election;
    #[doc = include_str!("../docs/timers.md")]
    struct Timers;
    #[doc = include_str!("../docs/watching.md")]
    struct Watching;
    #[doc = include_str!("../docs/operations.md")]
    struct Operations;
    #[doc = include_str!("../docs/monitoring.md")]
    struct Monitoring;
    #[doc = include_str!("../docs/upgrading.md")]
    struct Upgrading;
    #[doc = include_str!("../docs/changing.md")]
    struct Changing;
    #[doc = include_str!("../docs/recovery.md")]
    struct Recovery;
    #[doc = include_str!("../docs/comparing.md")]
    struct Comparing;
    #[doc = include_str!("../docs/clients.md")]
    struct Clients;
    #[doc = include_str!("../docs/groups.md")]
    struct Groups;
    #[doc = include_str!("../docs/tls.md")]
    struct Certificates;
    #[doc = include_str!("../docs/testing.md")]
    struct Testing;
    #[doc = include_str!("../docs/internals/reliability.md")]
    struct Reliability;
}
