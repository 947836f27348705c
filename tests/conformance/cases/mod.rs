//! The cases, and the cells in which each one runs.
//!
//! The cases of one state and way share a cluster. Each accepts the items that earlier ones have
//! left, and ends with all nodes running and connected.

mod archive;
mod changes;
mod operations;
mod outcomes;
mod pauses;
mod state;
mod status;
mod versions;

use std::time::Duration;

use futures::future::LocalBoxFuture;
use raftline::Checks;

use crate::site::Site;
use crate::{State, Way};

pub(crate) struct Case {
    pub(crate) name: &'static str,
    pub(crate) scope: Scope,
    pub(crate) run: fn(&mut Site) -> LocalBoxFuture<'_, ()>,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Scope {
    All,
    /// As `All`, but the case blocks a thread of a node.
    Blocking,
    Typed,
    /// As `Typed`, but the case lets the clock jump, which only a simulation can.
    Jump,
    Operation,
    /// An operation whose result depends on elapsed time for these states. Their cells are
    /// benchmarks, which run only with `--bench`.
    Timed(&'static [State]),
    /// An operation on a new cluster, whose log is too short to be trimmed when a group pauses.
    ShortLog,
    /// An operation, on nodes that verify their files all the time.
    Files,
    /// On nodes with an archive: with one group, and with a group that can move.
    Archive,
    /// It does not depend on the sort of state, and runs for `StateMachine` in these ways.
    Once(&'static [Way]),
}

macro_rules! cases {
    ($($module:ident::$name:ident: $scope:expr,)*) => {
        &[$(Case {
            name: stringify!($name),
            scope: $scope,
            run: |site| Box::pin($module::$name(site)),
        }),*]
    };
}

/// In the order in which they run. Those that need a steady leader come first.
pub(crate) const CASES: &[Case] = cases![
    outcomes::outcomes: Scope::All,
    outcomes::many: Scope::All,
    outcomes::keys: Scope::All,
    status::watched_group_sleeps: Scope::Once(&[Way::Routed]),
    outcomes::reads: Scope::All,
    changes::changes: Scope::All,
    changes::lost_replies: Scope::Typed,
    changes::reads_then_changes: Scope::All,
    changes::unreached_index: Scope::All,
    changes::timers: Scope::Typed,
    state::slow_query: Scope::Blocking,
    state::nested_option: Scope::Operation,
    state::changed_replay: Scope::ShortLog,
    pauses::slow_digests: Scope::Timed(&[State::Sqlite, State::Redb]),
    pauses::slow_snapshot: Scope::Timed(&[State::Store, State::Sqlite, State::Redb]),
    operations::backup: Scope::Operation,
    operations::compare: Scope::Operation,
    operations::resync: Scope::Operation,
    outcomes::no_quorum: Scope::All,
    changes::changes_across_crashes: Scope::All,
    outcomes::many_across_a_crash: Scope::All,
    outcomes::version_gates: Scope::Typed,
    status::silent_member: Scope::Once(&[Way::Raft, Way::Local]),
    status::no_placeholder_address: Scope::Once(&[Way::Local]),
    operations::restore: Scope::Operation,
    versions::program_version: Scope::All,
    versions::replayed_versions: Scope::ShortLog,
    changes::late_timers: Scope::Jump,
    operations::damaged_snapshot: Scope::Files,
    archive::past_states: Scope::Archive,
];

impl Scope {
    pub(crate) fn has_cell(self, state: State, way: Way) -> bool {
        match self {
            Self::Once(ways) => state == State::Machine && ways.contains(&way),
            Self::Archive => matches!(way, Way::Raft | Way::Routed),
            Self::Jump => !way.has_client() && !support::harness::wants_real_time(),
            _ => true,
        }
    }

    pub(crate) fn is_timed(self, state: State) -> bool {
        matches!(self, Self::Timed(states) if states.contains(&state))
    }

    /// Whether the cell needs sockets or threads, and so cannot be simulated.
    pub(crate) fn is_real(self, way: Way) -> bool {
        way.has_client() || matches!(self, Self::Blocking | Self::Timed(_))
    }

    /// Why the case does not apply, if so.
    pub(crate) fn exemption(self, state: State, way: Way) -> Option<&'static str> {
        match (self, state, way) {
            (_, State::Store, Way::Client) => Some("a Store on one Raft has no Client"),
            (Self::Typed | Self::Jump, State::Store, _) => {
                Some("a Store has neither timers nor `needs`")
            }
            (
                Self::Operation | Self::Timed(_) | Self::ShortLog | Self::Files,
                _,
                Way::Routed | Way::Client | Way::ClientGroup,
            ) => Some("operations are calls of the Mailbox of a replica"),
            _ => None,
        }
    }

    pub(crate) fn checks(self) -> Checks {
        Checks::default().scrub_every((self == Self::Files).then_some(Duration::ZERO))
    }
}
