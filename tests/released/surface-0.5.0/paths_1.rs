//! Written by `tests/released/surface`. Do not edit.

use crate::*;

use raftline::OutOfSpace as _;
use raftline::Secret as _;
use raftline::archive::Gap as _;
use raftline::archive::Rehearsed as _;
use raftline::engine as _;
use raftline::engine::ConfState as _;
use raftline::engine::Entry as _;
use raftline::engine::EntryKind as _;
use raftline::engine::HardState as _;
use raftline::engine::Identity as _;
use raftline::engine::Incarnation as _;
use raftline::engine::Membership as _;
use raftline::engine::Message as _;
use raftline::engine::Position as _;
use raftline::engine::RaftId as _;
use raftline::engine::SnapshotMeta as _;
use raftline::import as _;
use raftline::redb::convert as _;
use raftline::service as _;
use raftline::service::Flags as _;
use raftline::service::IdempotencyKey as _;
use raftline::service::Node as _;
use raftline::service::OUTCOME_HEADER as _;
use raftline::service::Service as _;
use raftline::service::Settings as _;
use raftline::service::SettingsError as _;
use raftline::service::backup_routes as _;
use raftline::service::exit_code as _;
use raftline::service::install_metrics as _;
use raftline::service::parse_args as _;
use raftline::service::read_file as _;
use raftline::service::routes as _;
use raftline::sqlite::convert as _;
use raftline::sqlite::migrations as _;
use raftline::typed::OldState as _;
