//! Written by `tests/released/surface`. Do not edit.

use crate::*;

use raftline::AlarmKind as _;
use raftline::Archive as _;
use raftline::Cause as _;
use raftline::ClientCall as _;
use raftline::ClientIdentity as _;
use raftline::ClientOperation as _;
use raftline::Finding as _;
use raftline::Group as _;
use raftline::Handle as _;
use raftline::HealthReport as _;
use raftline::Kind as _;
use raftline::Locator as _;
use raftline::Shards as _;
use raftline::TypedHandle as _;
use raftline::archive as _;
use raftline::archive::Archive as _;
use raftline::archive::ArchivedCommand as _;
use raftline::archive::History as _;
use raftline::archive::Past as _;
use raftline::archive::PastStore as _;
use raftline::archive::Point as _;
use raftline::archive::Range as _;
use raftline::archive::RangeEnd as _;
use raftline::archive::Restored as _;
use raftline::archive::RestoredState as _;
use raftline::archive::Verified as _;
use raftline::groups::Leadership as _;
use raftline::groups::Origin as _;
use raftline::groups::read_backup as _;
use raftline::groups::read_backup_with_codec as _;
use raftline::offline::GroupReport as _;
use raftline::offline::group_entries as _;
use raftline::offline::inspect_group as _;
use raftline::typed::Locator as _;
use raftline::typed::TypedHandle as _;
