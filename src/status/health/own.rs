//! Problems of the reporting node itself: its Store, disk, snapshots and directory. They are added
//! to the problems of the cluster.

use super::{Cause, Finding, HealthReport, Level, time};
use crate::status::remedy::Action;
use crate::status::{Audience, MemberStatus, Role, Status, StoreState};

/// Adds this node's problems to `health`. `worsen` changes the level and the summary only if the
/// new level is worse, so among problems of one level the first one here gives the summary. `disk`
/// is the exception: a nearly full disk always does.
pub(super) fn add(status: &Status, audience: Audience, health: &mut HealthReport) {
    let runs = !matches!(status.role, Role::Stopped | Role::Starting);
    if runs {
        store(status, health);
        incoming_snapshot(status, health);
    }

    // Only a hint: a migration to TLS has reached its last step.
    if runs && status.plain_unneeded {
        let what = "every member speaks TLS, and this node still accepts connections without it";
        let remedy =
            "to finish the change to TLS, restart it with allow_plain: false in Config::tls";
        health.problems.push(Finding::new(Cause::Tls, status.id, what, remedy));
    }

    if !status.elsewhere.is_empty() {
        let remedy = "if this node is in the wrong cluster, back it up and start it on the right \
            directory, or on an empty one; otherwise stop the other cluster if it is obsolete, or \
            correct the addresses";
        let summary = "this node has found a second cluster";
        health.worsen(Level::Degraded, summary);
        // Operators search for the words of this summary. If another problem has kept its own
        // summary, they go into the text of this problem.
        let what = match health.summary == summary {
            true => status.elsewhere.clone(),
            false => format!("{summary}: {}", status.elsewhere),
        };
        health.problems.insert(0, Finding::new(Cause::SecondCluster, status.id, what, remedy));
    }

    shared_addr(status, health);
    disk(status, audience, health);
    if !status.snapshot_failure.is_empty() {
        let what = format!("no snapshot could be taken: {}", status.snapshot_failure);
        let remedy = "the log grows until a snapshot succeeds: fix the cause; the node retries \
            automatically";
        health.problems.push(Finding::new(Cause::SnapshotFailed, status.id, what, remedy));
        health.worsen(Level::Degraded, "this node cannot take a snapshot");
    }

    if !status.certificate.is_empty() {
        let remedy =
            "replace the files that Config::tls names: they are read again while the node runs";
        health.problems.push(Finding::new(Cause::Tls, status.id, &status.certificate, remedy));
        health.worsen(
            Level::Degraded,
            "the secret or the certificate of this node has to be renewed",
        );
    }
}

/// Reports two running members that have the same address. That happens if a member with data
/// restarts at the address of another one. A leader cannot refuse such a restart, because members
/// may exchange their addresses.
fn shared_addr(status: &Status, health: &mut HealthReport) {
    // A new leader counts every member as reachable, even one whose address another node has taken.
    // So a member counts as running only if it was also heard within the last second.
    let runs = |member: &&MemberStatus| {
        member.reachable == Some(true)
            && (member.id == status.id || member.last_contact_ms.is_some_and(|ms| ms < 1000))
    };
    let running = || status.members.iter().filter(runs).filter(|member| !member.addr.is_empty());
    let twin = |a: &MemberStatus| running().find(|b| b.id > a.id && b.addr == a.addr);
    let Some((a, b)) = running().find_map(|a| Some((a, twin(a)?))) else { return };

    let what = format!("nodes {} and {} both run at {}", a.id, b.id, a.addr);
    let remedy = "restart one of the two nodes at a different address";
    health.problems.push(Finding::new(Cause::SharedAddress, b.id, what, remedy));
    health.worsen(Level::Degraded, "two members have the same address");
}

fn store(status: &Status, health: &mut HealthReport) {
    let since = time(status.store_ms);
    let applied = status.applied;
    let commit = status.commit;
    // No further voter may fail, although the cluster is large enough to tolerate a failure.
    let was_last_spare = health.spare == Some(0) && status.members.len() > 2;

    let (level, summary, what, remedy) = match status.store {
        StoreState::Current => return,
        StoreState::Restoring => (
            Level::Unavailable,
            "this node cannot answer yet: its Store restores a snapshot",
            format!("the Store restores the snapshot at index {}, for {since}", status.snapshot),
            "wait until it is done, and do not restart another node until then",
        ),
        StoreState::Replaying => (
            Level::Unavailable,
            "this node cannot answer yet: its Store applies the log since the last snapshot",
            format!("the Store has applied {applied} of {commit} entries, in {since}"),
            "wait until it is done, and do not restart another node until then",
        ),
        StoreState::Behind => (
            if was_last_spare { Level::AtRisk } else { Level::Degraded },
            "the Store of this node does not keep up",
            format!(
                "the Store has applied {applied} of {commit} entries, and has lagged for {since}"
            ),
            "if the node has just started, wait until its Store has caught up; otherwise make \
             Store::apply faster, or write less",
        ),
        StoreState::Hanging => (
            Level::Unavailable,
            match status.role {
                Role::Leader => "this node is the leader and cannot answer: its Store hangs",
                _ => "this node cannot answer: its Store hangs",
            },
            format!(
                "the Store has finished nothing for {since}, and has applied {applied} of \
                 {commit} entries"
            ),
            "find out what Store::apply waits for, such as a lock, a lost mount or a slow call; \
             unless it waits for disk space, restart the process if it stays blocked",
        ),
    };

    health.problems.insert(0, Finding::new(Cause::StoreBehind, status.id, what, remedy));
    health.worsen(level, summary);
}

fn incoming_snapshot(status: &Status, health: &mut HealthReport) {
    let Some(percent) = status.receives_percent else { return };
    let what = format!("a snapshot is on its way to this node, {percent} % received");
    let remedy = "wait until the snapshot has been received and restored";
    health.problems.insert(0, Finding::new(Cause::StoreBehind, status.id, what, remedy));
    let summary = "this node cannot answer yet: it is behind the log and receives a snapshot";
    health.worsen(Level::Unavailable, summary);
}

fn disk(status: &Status, audience: Audience, health: &mut HealthReport) {
    if status.disk_short || status.disk_lacks > 0 {
        let free_kib = status.disk_free.map_or(0, |free| free >> 10);
        let lacking_kib = status.disk_lacks >> 10;
        let limit = match status.disk_short {
            true => ", less than its reserve".to_owned(),
            false => format!(": a command of {lacking_kib} KiB would have used its reserve"),
        };
        let what = format!("the log of this node can write {free_kib} KiB more{limit}");
        let remedy = format!(
            "free some space on the disk of its data directory, or enlarge it; if this node is \
             the leader, transfer leadership to a node with free space: {}",
            audience.name(Action::Transfer)
        );
        health.problems.insert(0, Finding::new(Cause::DiskFull, status.id, what, remedy));

        let refused = if status.disk_short { "proposals" } else { "large proposals" };
        let refuses_all = status.is_leader() && status.disk_short;
        let level = if refuses_all { Level::Unavailable } else { Level::AtRisk };
        health.level = health.level.max(level);
        health.summary = match status.is_leader() {
            true => {
                format!("this node is the leader and refuses {refused}: its disk is nearly full")
            }
            false => "the disk of this node is nearly full".to_owned(),
        };
    }

    if status.disk_stalled {
        let what = "the disk has not finished a write for longer than a heartbeat".to_owned();
        let remedy = "check the disk of this machine; if this node is the leader, another voter \
            takes over after one to two election timeouts";
        health.problems.insert(0, Finding::new(Cause::DiskStalled, status.id, what, remedy));
        health.level = health.level.max(Level::AtRisk);
        if health.problems.len() == 1 {
            health.summary = "this node is blocked by its disk".to_owned();
        }
    }
}
