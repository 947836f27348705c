//! What a node decides about a state in SQLite: how far the version of the program may rise, and
//! which members run an older SQLite than others.
//!
//! Invariant: the version does not rise past a migration that has not run, unless the database is
//! empty. So the old program still starts if that migration fails.

use super::core::Core;
use super::event::Database;
use super::peers::MAX_LISTED;
use crate::base::internal::OlderSqlite;
use crate::status::alarm::{Alarm, Kind};
use crate::types::Member;

pub(super) fn on_changed(core: &mut Core, database: Database) {
    core.database = database;
    core.status_changed = true;
}

/// The version to which this leader may raise the program, if all members run `common`. Migrations
/// are numbered like program versions: if one up to `common` has not run yet, the result is the
/// last one that has. That limit does not apply while the state is empty.
pub(super) fn limit_program(core: &Core, common: u32) -> u32 {
    let Database { schema, pending, .. } = core.database;
    // A Store that lags may be empty although the state is not.
    let is_empty = schema == 0 && core.store.applied >= core.election.inherited;
    match pending {
        Some(pending) if pending <= common && !is_empty => schema,
        _ => common,
    }
}

/// On a leader, the members that report an older SQLite than another one.
pub(super) fn compare(core: &Core) -> Vec<OlderSqlite> {
    let version = |member: &Member| {
        let version = if member.raft_id == core.raft_id() {
            core.database.sqlite
        } else {
            core.peers[member.raft_id].report.as_ref()?.report.sqlite
        };
        // Version 0 means that the member reports no SQLite.
        (version > 0).then_some((version, member.node_id))
    };
    let versions = || core.members().iter().filter_map(version);

    let (newest, reference) = versions().max().unwrap_or_default();
    let older = versions().filter(|(version, _)| *version < newest).take(MAX_LISTED);
    older.map(|(version, node)| OlderSqlite { node, version, reference, newest }).collect()
}

impl OlderSqlite {
    pub(super) fn alarm(&self) -> Alarm {
        let Self { node, version, reference, newest } = *self;
        let [version, newest] = [version, newest]
            .map(|n| format!("{}.{}.{}", n / 1_000_000, n / 1000 % 1000, n % 1000));
        let detail = format!(
            "node {node} runs SQLite {version} and node {reference} runs {newest}, so node {node} \
             would drop a write whose SQL needs the newer one"
        );
        Alarm { kind: Kind::OlderSqlite, node, detail }
    }
}
