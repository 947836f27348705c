//! Rolling upgrades: when the leader raises the protocol version of the cluster, and the version of
//! the user's program (R22).
//!
//! Invariants:
//! - A leader raises a protocol version below `FLOOR` to that one without asking, because the
//!   handshake admits no peer that cannot read it. No command is appended or forwarded before that.
//! - Any other version is raised only if every member that has joined is active, and has
//!   reported in its last heartbeat response that it supports the new version.
//! - The protocol version is raised by an entry that older releases refuse to apply
//!   ([`envelope::raise`]). So a member that is downgraded at that very moment stops, with an error
//!   that names the release it needs.
//! - A leader uses a version only after it has applied the entry that raised it. So every entry of
//!   that version comes after that entry in the log.
//! - The version of the program is raised in the same way, by an entry without commands (`program`).
//!   Only its first raise, before the first command of a cluster, may leave out a silent member.
//! - One of many groups takes both versions from the catalogue, whatever its members report (R51).

use crate::base::protocol::FLOOR;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::database;
use crate::consensus::node::envelope;
use crate::consensus::node::peers::Versions;
use crate::error::Error;
use crate::types::{Index, Member, RaftId};

/// On a leader, the versions of a member, if it has reported them.
pub(in crate::consensus::node) fn of(core: &Core, id: RaftId) -> Option<Versions> {
    let own = Versions { protocol: core.limits.protocol, program: offered_program(core) };
    let versions = if id == core.raft_id() { Some(own) } else { core.peers[id].versions };
    versions.filter(|_| core.is_leader())
}

/// The program version that this member reports. While its replay may stop the rollout, that is the
/// version of the cluster, so that the old program can still start (R57). `Config::max_program_version`
/// lowers it too.
pub(in crate::consensus::node) fn offered_program(core: &Core) -> u32 {
    let waits_for_groups = core.hosting.replays.is_some();
    if core.soundness.is_checking_replay() || core.keeps_history() || waits_for_groups {
        core.limits.program.min(core.sessions.current.program())
    } else {
        let cap = core.config.max_program_version.unwrap_or(u32::MAX);
        core.limits.program.min(cap.max(core.sessions.current.program()))
    }
}

/// Forgets the versions of silent members, which may come back with a different program.
pub(super) fn forget_silent(core: &mut Core) {
    let oldest = core.tick.saturating_sub(core.limits.election_tick);
    for (_, peer) in core.peers.iter_mut().filter(|(_, peer)| peer.heard < Some(oldest)) {
        peer.versions = None;
    }
}

/// Whether this leader can raise a version now.
#[cfg(feature = "groups")]
pub(in crate::consensus::node) fn is_behind(core: &Core) -> bool {
    next_protocol(core).is_some() || next_program(core).is_some()
}

/// The protocol version to which this leader can raise the cluster now, if any.
fn next_protocol(core: &Core) -> Option<u32> {
    // Commands wait for this raise, so neither a silent member nor a low disk may prevent it. A
    // group must not rise before the catalogue records its terms, or its tokens could fall (R50).
    if core.is_outdated() {
        let may_rise = !core.hosting.is_hosted() || core.hosting.agreed.protocol >= FLOOR;
        return may_rise.then_some(FLOOR);
    }

    // The entry makes every log start a new segment, which needs disk space.
    let is_full = |m: &Member| core.peers[m.raft_id].disk_low;
    let is_newest = core.limits.protocol <= core.protocol();
    if is_newest || core.disk.refuses_commands() || core.members().iter().any(is_full) {
        return None;
    }

    let common = if zoo::has(Bug::RaisedTooEarly) {
        core.members().iter().filter_map(|m| Some(of(core, m.raft_id)?.protocol)).max()
    } else if core.hosting.is_hosted() {
        Some(core.hosting.agreed.protocol.min(core.limits.protocol))
    } else {
        lowest(core, |versions| versions.protocol)
    };
    common.filter(|version| *version > core.protocol())
}

/// Whether the version of the program follows the reports of the members, not only the catalogue.
pub(super) fn follows_members(core: &Core) -> bool {
    !core.hosting.is_hosted() || zoo::has(Bug::GroupRunsAhead)
}

/// The version to which this leader can raise the program now, if any.
pub(super) fn next_program(core: &Core) -> Option<u32> {
    let of_members = if follows_members(core) { lowest(core, |v| v.program) } else { None };
    program_above_current(core, of_members)
}

/// The first version of a new cluster that no longer waits for its other members: the lowest one
/// that a member has reported. None if the cluster has a version, or a member reports none.
pub(super) fn first_program(core: &Core) -> Option<u32> {
    if core.sessions.current.program() > 0 || core.hosting.is_hosted() {
        return None;
    }
    let reports = core.members().iter().filter_map(|member| of(core, member.raft_id));
    program_above_current(core, reports.map(|versions| versions.program).min())
}

/// The version to raise the program to, if `of_members` is the one that the members have reached.
fn program_above_current(core: &Core, of_members: Option<u32>) -> Option<u32> {
    let known = core.sessions.current.program();
    let agreed = core.hosting.agreed;
    if core.limits.program <= known || core.is_outdated() || core.disk.refuses_commands() {
        return None;
    }

    let common = of_members.unwrap_or(0).max(agreed.program.min(core.limits.program));
    Some(database::limit_program(core, common)).filter(|v| *v > known)
}

/// Raises the protocol version if all members support a newer one. Returns whether that was
/// proposed.
pub(super) fn raise_protocol(core: &mut Core) -> bool {
    let Some(version) = next_protocol(core) else { return false };
    let proposed = core.propose_data(envelope::raise(version));
    if let Err(error) = &proposed {
        slog::warn!(core.logger, "cannot raise the protocol version yet";
            "version" => version, "reason" => %error);
    }
    proposed.is_ok()
}

/// The lowest version among the members that have joined. None if one is unknown or silent.
pub(super) fn lowest(core: &Core, version: impl Fn(Versions) -> u32) -> Option<u32> {
    let joined = core.members().iter().filter(|m| m.has_joined()).map(|m| m.raft_id);
    // None sorts before every version, so one unknown version makes the minimum None.
    joined.map(|id| of(core, id).filter(|_| core.is_active(id)).map(&version)).min()?
}

/// Applies an entry that raises the protocol version. Returns whether the membership changed.
pub(in crate::consensus::node) fn apply_raise(core: &mut Core, version: u32, index: Index) -> bool {
    let Some(m) = &mut core.membership else { return false };
    slog::info!(core.logger, "the cluster uses a newer protocol version from now on: its members \
        can no longer be downgraded to an earlier release";
        "version" => version, "before" => m.protocol);
    m.index = index;
    m.protocol = m.protocol.max(version);
    true
}

/// Logs it if the entry or the snapshot at this index raises the program version of the cluster. A
/// restart does not repeat the line for a commit that it knows, because the time would suggest a
/// rollout. A node that gets the cluster's state for the first time logs it once.
pub(in crate::consensus::node) fn log_program(core: &Core, version: u32, index: Index) {
    let before = core.sessions.current.program();
    if version > before && index > core.commit_at_start {
        slog::info!(core.logger, "the cluster uses a newer program version from now on: its \
            members can no longer run an older one";
            "program_version" => version, "before" => before, "index" => index);
    }
}

/// Warns if `Config::max_program_version` no longer keeps the way back open.
pub(in crate::consensus::node) fn warn_of_passed_cap(core: &Core) {
    let version = core.sessions.current.program();
    if core.config.max_program_version.is_some_and(|cap| cap < version) && !core.hosting.is_hosted()
    {
        slog::warn!(core.logger, "Config::max_program_version is below the version of the cluster, \
            so no program of that version can come back: raise or remove the setting";
            "program_version" => version);
    }
}

/// Fails if the cluster runs a newer program, whose commands this one may not understand.
pub(in crate::consensus::node) fn check_program(core: &Core, version: u32) -> Result<(), Error> {
    let own = core.limits.program;
    if own < version { Err(too_old(own, version)) } else { Ok(()) }
}

/// The error of a program that is too old for its cluster.
pub(crate) fn too_old(own: u32, version: u32) -> Error {
    Error::Config {
        field: "program_version",
        reason: format!(
            "every member of this cluster runs version {version} of the program or a newer one, \
             and this node runs version {own}: start a newer version of the program. The data \
             directory is unchanged. Do not give the old code a higher number, as after a revert: \
             the replicas would diverge. To undo a release, see docs/changing.md#undo-a-release"
        ),
    }
}
