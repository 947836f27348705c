//! The list of rows, each with its work, its size and its floor.

use futures::future::LocalBoxFuture;
use peers::Result;
use peers::results::Op;

use super::cell::Cell;
use super::lifecycle::Via::{Library, Raftctl};
use super::lists::{by_bytes, by_rows};
use super::meter::Cost;
use super::processes::{Traffic, etcd_call, etcd_writes, slow_link};
use super::records::Keys::{Ascending, Random};
use super::records::{InMemory, InRedb, InSqlite};
use super::report::Measure::{self, Cpu, Elapsed, Io, WriteCalls};
use super::timers::Passing;
use super::values::Form::{Bytes, List, Structs};
use super::values::Place::{Follower, Leader, LeaderWithTls};
use super::{floors, groups, kv, lifecycle, lists, plain, schemas, timers, values, watchers};
use crate::variants::Variant::{Etcd, RaftlineClient};

pub const MB: u64 = 1_000_000;
/// The unit of the rows whose size `--sqlite-mb` sets.
pub const DATABASE: &str = "bytes of database";
const VALUE: &str = "bytes a value";
const ROUND_TRIP: &str = "ms a round trip";
const SYNCED: &str = "three synced files, two sockets";

type Work = for<'a> fn(&'a Cell) -> LocalBoxFuture<'a, Result<Cost>>;

pub struct Row {
    pub name: &'static str,
    /// The larger size. The smaller is a tenth of it.
    pub size: u64,
    pub unit: &'static str,
    /// How many times more work the larger size is.
    pub work: u32,
    pub measures: &'static [Measure],
    pub raftline: Work,
    /// What the floor is.
    pub beside: &'static str,
    pub floor: Work,
}

/// Each row has the fields of [`Row`] in their order. Work is a function, and its arguments after
/// the cell.
macro_rules! rows {
    ($($name:literal, $size:expr, $unit:expr, $work:literal, $measures:expr,
        ($raftline:expr $(, $ours:expr)*), $beside:expr, ($floor:expr $(, $theirs:expr)*);)*) => {
        &[$(Row {
            name: $name,
            size: $size,
            unit: $unit,
            work: $work,
            measures: &$measures,
            raftline: |cell| Box::pin($raftline(cell $(, $ours)*)),
            beside: $beside,
            floor: |cell| Box::pin($floor(cell $(, $theirs)*)),
        }),*]
    };
}

pub const ROWS: &[Row] = rows! {
    // One call of a lone caller, on three nodes.
    "store-write-4k", 4000, VALUE, 10, [Cpu],
        (values::store_write), SYNCED, (floors::replicated_write);
    "store-write-64k", 64_000, VALUE, 10, [Cpu],
        (values::store_write), SYNCED, (floors::replicated_write);
    "store-write-1m", MB, VALUE, 10, [Cpu, Io],
        (values::store_write), SYNCED, (floors::replicated_write);
    "client-write-4k", 4000, VALUE, 10, [Cpu],
        (values::client_write, List), "etcd", (etcd_call, Op::Put);
    "client-write-64k", 64_000, VALUE, 10, [Cpu],
        (values::client_write, List), "etcd", (etcd_call, Op::Put);
    "client-write-1m", MB, VALUE, 10, [Cpu],
        (values::client_write, List), "etcd", (etcd_call, Op::Put);
    "client-answer", MB, VALUE, 10, [Cpu],
        (values::client_answer, List), "etcd", (etcd_call, Op::Get);
    "tls-write", 64_000, VALUE, 10, [Cpu],
        (values::write, LeaderWithTls), "without TLS", (values::write, Leader);
    "follower-write", 64_000, VALUE, 10, [Cpu],
        (values::write, Follower), "on the leader", (values::write, Leader);
    "group-write", 64_000, VALUE, 10, [Cpu],
        (groups::write), "a `Raft`", (values::write, Leader);

    // Values near `Config::max_entry_size`.
    "huge-client-write", 7 * MB, VALUE, 10, [Cpu],
        (values::client_write, List), SYNCED, (floors::replicated_write);
    "huge-tls-write", 7 * MB, VALUE, 10, [Cpu],
        (values::write, LeaderWithTls), "without TLS", (values::write, Leader);
    "huge-group-write", 7 * MB, VALUE, 10, [Cpu],
        (groups::write), "a `Raft`", (values::write, Leader);
    "huge-sqlite-write", 7 * MB, VALUE, 10, [Cpu],
        (lists::replicated::<InSqlite>, by_bytes),
        "three plain", (lists::plain::<rusqlite::Connection>, by_bytes);

    // A `Vec<u8>`, and structs.
    "vec-command", MB, VALUE, 10, [Cpu],
        (values::client_write, List), "`serialize_bytes`", (values::client_write, Bytes);
    "vec-answer", MB, VALUE, 10, [Cpu],
        (values::client_answer, List), "`serialize_bytes`", (values::client_answer, Bytes);
    "vec-reply", MB, VALUE, 10, [Cpu],
        (values::reply, List), "`serialize_bytes`", (values::reply, Bytes);
    "vec-group-answer", MB, VALUE, 10, [Cpu],
        (groups::remote_answer, List), "`serialize_bytes`", (groups::remote_answer, Bytes);
    "vec-compare", 30 * MB, "bytes of state", 10, [Cpu],
        (values::compare, List), "`serialize_bytes`", (values::compare, Bytes);
    "structs-write", MB, VALUE, 10, [Cpu],
        (values::client_write, Structs), "`serialize_bytes`", (values::client_write, Bytes);
    "structs-answer", MB, VALUE, 10, [Cpu],
        (values::client_answer, Structs), "`serialize_bytes`", (values::client_answer, Bytes);

    // Small writes of many callers.
    "propose-once", 50_000, "writes", 10, [Cpu],
        (values::small_writes, 3, true), "`propose`", (values::small_writes, 3, false);
    "voters-5", 50_000, "writes", 10, [Cpu],
        (values::small_writes, 5, false), "three voters", (values::small_writes, 3, false);
    "voters-7", 50_000, "writes", 10, [Cpu],
        (values::small_writes, 7, false), "three voters", (values::small_writes, 3, false);
    "archive-write", 50_000, "writes", 10, [Cpu, Io],
        (values::archived_writes), "no archive", (values::small_writes, 3, false);
    "archive-replay", 50_000, "writes", 10, [Cpu],
        (values::replay), "decode and apply", (values::decode_and_apply);

    // One row of a database.
    "sqlite-write-small", 1280, VALUE, 10, [Cpu, Io],
        (lists::replicated::<InSqlite>, by_bytes),
        "three plain", (lists::plain::<rusqlite::Connection>, by_bytes);
    "sqlite-write-64k", 64_000, VALUE, 10, [Cpu, Io],
        (lists::replicated::<InSqlite>, by_bytes),
        "three plain", (lists::plain::<rusqlite::Connection>, by_bytes);
    "sqlite-write-rows", 100, "rows a command", 1, [Cpu, Io, WriteCalls],
        (lists::replicated::<InSqlite>, by_rows),
        "plain SQLite", (lists::plain::<rusqlite::Connection>, by_rows);
    "redb-write-small", 1280, VALUE, 10, [Cpu],
        (lists::replicated::<InRedb>, by_bytes),
        "three plain", (lists::plain::<redb5::Database>, by_bytes);
    "redb-write-64k", 64_000, VALUE, 10, [Cpu],
        (lists::replicated::<InRedb>, by_bytes),
        "three plain", (lists::plain::<redb5::Database>, by_bytes);

    // A whole `StateMachine`.
    "state-snapshot", 2_000_000, "entries", 10, [Cpu, Io],
        (lifecycle::snapshot), "encode and write", (plain::encode);
    "state-restart", 2_000_000, "entries", 10, [Cpu, Io],
        (lifecycle::restart), "read and decode", (plain::decode);
    "state-member", 2_000_000, "entries", 10, [Cpu],
        (lifecycle::member::<InMemory>, Random), "read and decode", (plain::decode);
    "state-compare", 500_000, "entries", 10, [Cpu],
        (lifecycle::compare), "encode and write", (plain::encode);
    "state-backup", 500_000, "entries", 10, [Cpu],
        (lifecycle::backup::<InMemory>, Library), "encode and write", (plain::encode);
    "state-restore", 2_000_000, "entries", 10, [Cpu],
        (lifecycle::restore::<InMemory>, Random, Library), "read and decode", (plain::decode);
    "raftctl-backup", 500_000, "entries", 10, [Cpu],
        (lifecycle::backup::<InMemory>, Raftctl), "encode and write", (plain::encode);
    "raftctl-restore", 500_000, "entries", 10, [Cpu],
        (lifecycle::restore::<InMemory>, Random, Raftctl), "read and decode", (plain::decode);
    "inspect-directory", 500_000, "entries", 10, [Cpu, Io],
        (lifecycle::inspect), "read the file", (plain::read);
    "inspect-backup", 500_000, "entries", 10, [Cpu, Io],
        (lifecycle::inspect_backup), "read the file", (plain::read);

    // A whole database.
    "redb-backup", 200_000, "rows", 10, [Cpu],
        (lifecycle::backup::<InRedb>, Library), "one plain fill", (plain::fill_redb);
    "redb-restore", 200_000, "rows", 10, [Cpu],
        (lifecycle::restore::<InRedb>, Random, Library), "one plain fill", (plain::fill_redb);
    "redb-member", 200_000, "rows", 10, [Cpu],
        (lifecycle::member::<InRedb>, Random), "one plain fill", (plain::fill_redb);
    "sqlite-bootstrap", 85 * MB, DATABASE, 10, [Cpu, Io],
        (lifecycle::bootstrap::<InSqlite>, Random), "one plain fill", (plain::fill_sqlite);
    "sqlite-keys-import", 85 * MB, DATABASE, 10, [Io, Cpu],
        (lifecycle::import, Random), "ascending keys", (lifecycle::import, Ascending);
    "sqlite-keys-restore", 85 * MB, DATABASE, 10, [Io, Cpu],
        (lifecycle::restore::<InSqlite>, Random, Library),
        "ascending keys", (lifecycle::restore::<InSqlite>, Ascending, Library);
    "sqlite-keys-member", 85 * MB, DATABASE, 10, [Io, Cpu],
        (lifecycle::member::<InSqlite>, Random),
        "ascending keys", (lifecycle::member::<InSqlite>, Ascending);
    "sqlite-migration", 85 * MB, DATABASE, 1, [Cpu, Io],
        (schemas::upgrade), "plain SQLite", (schemas::plain_upgrade);

    // Many groups.
    "tenant-new", 120, "migrations", 10, [Cpu],
        (schemas::new_tenant), "plain SQLite", (schemas::plain_new_tenant);
    "tenants-restart", 100, "groups", 10, [Cpu],
        (schemas::restart_tenants), "plain open and write", (schemas::plain_closed_tenants);
    "tenants-closed", 100, "groups", 10, [Cpu],
        (schemas::closed_tenants), "plain open and write", (schemas::plain_closed_tenants);
    "groups-create", 1000, "groups", 10, [Cpu],
        (groups::create), SYNCED, (floors::replicated_writes);
    "groups-restart", 1000, "groups", 10, [Cpu],
        (groups::restart), SYNCED, (floors::replicated_writes);
    "groups-list", 1000, "groups", 10, [Cpu],
        (groups::list), "encode and decode", (groups::code_names);

    // Watchers and time.
    "watch-local", 200, "watchers", 10, [Cpu],
        (watchers::local), "a channel, and decode", (watchers::channel);
    "watch-client", 200, "watchers", 10, [Cpu],
        (watchers::clients), "sockets, and decode", (watchers::sockets);
    "timers-set", 100_000, "timers", 10, [Cpu],
        (timers::commands, timers::Command::Set),
        "plain commands", (timers::commands, timers::Command::Count);
    "timers-fire", 100_000, "timers", 10, [Cpu],
        (timers::fire), "plain commands", (timers::commands, timers::Command::Count);
    "simulate-sleep", 3000, "seconds", 10, [Cpu],
        (timers::simulation, Passing::Sleep), "three tasks that tick", (timers::ticks);
    "simulate-advance", 86_400, "seconds", 1, [Cpu],
        (timers::simulation, Passing::Advance), "a sleep of a second", (timers::election_timeout);

    // The example `kv`. Its floors have responses of about the same size.
    "kv-load", 20_000, "lines", 10, [Cpu],
        (kv::load), "etcd", (etcd_writes);
    "kv-health", 10_000, "requests", 10, [Cpu],
        (kv::get, "GET /health"), "a socket", (floors::exchanges, 200);
    "kv-metrics", 3000, "requests", 10, [Cpu],
        (kv::get, "GET /metrics"), "a socket", (floors::exchanges, 16_000);
    "kv-put", MB, VALUE, 10, [Cpu],
        (kv::put), SYNCED, (floors::replicated_write);

    // A `Client` and three nodes, all far apart.
    "link-write", 80, ROUND_TRIP, 10, [Elapsed],
        (slow_link, RaftlineClient, Traffic::Write), "etcd", (slow_link, Etcd, Traffic::Write);
    "link-read", 80, ROUND_TRIP, 10, [Elapsed],
        (slow_link, RaftlineClient, Traffic::Read), "etcd", (slow_link, Etcd, Traffic::Read);
    "link-upload", 80, ROUND_TRIP, 10, [Elapsed],
        (slow_link, RaftlineClient, Traffic::Upload), "etcd", (slow_link, Etcd, Traffic::Upload);
};
