//! An embeddable Raft library, built on [raft-rs](https://docs.rs/raft). It keeps the state of your
//! application on several machines. Implement [`StateMachine`] or [`Store`], call [`Raft::start`] on
//! each machine, and your application is a replicated, durable, linearizable service.
//!
//! **The [manual] explains how to build, deploy and operate such a service.** Begin with the
//! [tutorial](manual::tutorial) or the [concepts](manual::concepts).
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
//!         self.0 = self.0.saturating_add(step); // on every node, in the same order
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
//! # What you call first
//!
//! 1. Implement [`StateMachine`] for a state in your own types, or [`Store`] for one in bytes.
//! 2. Create the node with [`Raft::typed`] or [`Raft::new`]. Most programs set only the directory,
//!    the address and [`Tls`] in its [`Config`].
//! 3. Run it with [`Raft::start`], on every machine and at every start.
//! 4. Write with [`Handle::propose`] and read with [`Handle::read`], on any node. The [`Mailbox`]
//!    has these calls in bytes, and those for health, members and backups.
//! 5. After an [`Error`], [`Error::outcome`] says whether your write took effect.
//!
//! Then [take the service to production](manual::production). If something goes wrong, see
//! [troubleshooting](manual::troubleshooting) and the [FAQ](manual::faq).
//!
//! # Features
//!
//! Databases, clients, groups, the archive, `service` and the test kit are off by default. The
//! manual [lists all features](manual::settings#features-of-the-crate).
//!
//! # What you may need later
//!
//! | you want to | items |
//! | --- | --- |
//! | write code that takes any handle | [`TypedHandle`], [`Locator`], [`Queries`] |
//! | choose how fresh a read must be | [`Consistency`] |
//! | follow what is applied | [`Handle::changes`], [`Mailbox::changes`], [`Cursor`] |
//! | act at a time, fence, or work on the leader | [`StateMachine::wake`], [`Token`], [`Mailbox::while_leading`] |
//! | keep your state in another database | [`DurableStore`] |
//! | stream large snapshots | [`Capture`], [`Snapshot`] |
//! | see how the cluster is | [`Mailbox::health`], [`Mailbox::members`], [`Status`], [`StatusPage`] |
//! | check that the replicas are equal | [`Mailbox::compare`], [`Checks`], [`DigestView`] |
//! | log through `tracing` or `log` | [`tracing_logger`] |
//! | only elect a leader | [`Raft::election`] |
//! | start a cluster with data that you have | [`import()`], then [`offline::restore_backup`] |
//! | inspect or recover data directories | [`offline`] |
//! | bring your own network, log or file layer | [`transport`], [`log`], [`vfs`], [`engine`] |

// On docs.rs, each item shows the feature that it needs.
#![cfg_attr(docsrs, feature(doc_cfg))]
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
#[cfg(feature = "service")]
pub mod service;
#[cfg(feature = "typed")]
mod state;
mod status;
mod storage;
mod store;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod transport;
mod types;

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
pub use config::{Checks, Config, Durability, Secret, Tls};
pub use error::{Error, Leader, Outcome, Result, StorageError};
#[cfg(feature = "groups")]
pub use groups::{Group, Groups, Kind, Shards};
pub use import::import;
pub use mailbox::listing::{Members, Versions};
pub use mailbox::{Answer, Consistency, Mailbox};
pub use raft::Raft;
#[doc(no_inline)]
pub use slog::Logger;
#[cfg(feature = "typed")]
pub use state::typed::{Handle, Locator, Queries, StateMachine, TypedHandle};
pub use status::comparison::{Comparison, Difference, LeftOut};
pub use status::{
    Cause, Finding, HealthReport, LeaderChange, Level, MemberStatus, Replication, Role, Status,
    StoreState, VotingRole,
};
pub use store::cursor::Cursor;
pub use store::digest::{DigestView, StateHasher};
pub use store::durable::{Durable, DurableStore, Mark};
pub use store::feed::{Change, ChangesError, Missed};
pub use store::space::OutOfSpace;
pub use store::stream::{BoxError, Capture, Snapshot};
pub use store::token::Token;
pub use store::{Command, Context, Store};
#[cfg(feature = "client")]
pub use transport::grpc::outside::ClientIdentity;
pub use types::{
    ClusterId, Incarnation, Index, Member, MemberRole, Message, NodeId, Progress, RaftId, Term,
};

/// The types of Raft itself, for a [`log`] or a [`transport`] of your own and for [`offline`] tools.
pub mod engine {
    #[doc(inline)]
    pub use crate::types::{
        ConfState, Entry, EntryKind, HardState, Identity, Incarnation, Membership, Message,
        Position, RaftId, SnapshotMeta,
    };
}

/// The wire messages that a [`transport`] of your own passes on, and the gRPC service of
/// [`Raft::mounted`].
///
/// Any release may give these messages further fields and kinds. So end their literals with
/// `..Default::default()` and their patterns with `..`, and give a `match` on a kind the arm `_`.
pub mod pb {
    // The other messages are for raftctl and the tests, and may change in any release.
    #[doc(hidden)]
    pub use crate::base::pb::*;
    #[doc(inline)]
    pub use crate::base::pb::{Hello, Request, Response};

    /// The kinds of a [`Request`].
    pub mod request {
        #[doc(inline)]
        pub use crate::base::pb::request::Kind;
    }

    /// The gRPC service between nodes.
    pub mod raft_server {
        #[doc(inline)]
        pub use crate::base::pb::raft_server::RaftServer;
        #[doc(hidden)]
        pub use crate::base::pb::raft_server::{Raft, SERVICE_NAME};
    }
}

// Only rustdoc sees this module, so an edit of a page does not rebuild the library. It shows the
// copies whose links build.rs has converted, and runs the examples of the originals.
#[cfg(doc)]
#[doc = include_str!(concat!(env!("OUT_DIR"), "/manual.md"))]
pub mod manual {
    macro_rules! pages {
        ($($name:ident: $path:literal,)*) => {$(
            #[cfg(not(doctest))]
            #[doc = include_str!(concat!(env!("OUT_DIR"), "/", stringify!($name), ".md"))]
            pub mod $name {}

            // The examples need the features that the package in `tests` turns on.
            #[cfg(all(doctest, feature = "internal", feature = "cli"))]
            #[doc = include_str!($path)]
            mod $name {}
        )*};
    }

    pages! {
        readme: "../README.md",
        changelog: "../CHANGELOG.md",
        security: "../SECURITY.md",
        archive: "../docs/archive.md",
        autoscaling: "../docs/autoscaling.md",
        backups: "../docs/backups.md",
        bootstrap: "../docs/bootstrap.md",
        changing: "../docs/changing.md",
        clients: "../docs/clients.md",
        coming_from: "../docs/coming-from.md",
        comparing: "../docs/comparing.md",
        concepts: "../docs/concepts.md",
        control_plane: "../docs/control-plane.md",
        databases: "../docs/databases.md",
        election: "../docs/election.md",
        embedding: "../docs/embedding.md",
        faq: "../docs/faq.md",
        glossary: "../docs/glossary.md",
        groups: "../docs/groups.md",
        groups_operations: "../docs/groups-operations.md",
        guarantees: "../docs/guarantees.md",
        kubernetes: "../docs/kubernetes.md",
        monitoring: "../docs/monitoring.md",
        operations: "../docs/operations.md",
        overload: "../docs/overload.md",
        performance: "../docs/performance.md",
        planning: "../docs/planning.md",
        platforms: "../docs/platforms.md",
        production: "../docs/production.md",
        raftctl: "../docs/raftctl.md",
        recovery: "../docs/recovery.md",
        settings: "../docs/settings.md",
        sqlite: "../docs/sqlite.md",
        stores: "../docs/stores.md",
        testing: "../docs/testing.md",
        timers: "../docs/timers.md",
        tls: "../docs/tls.md",
        troubleshooting: "../docs/troubleshooting.md",
        not_serving: "../docs/not-serving.md",
        tutorial: "../docs/tutorial.md",
        upgrading: "../docs/upgrading.md",
        watching: "../docs/watching.md",
    }
}
