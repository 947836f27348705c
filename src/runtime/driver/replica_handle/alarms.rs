//! The alarms of a replica: those of its node, and those that the driver raises.
//!
//! An *alarm* is a health problem of some `Kind`, with a text. The node (the pure core) publishes
//! its alarms with its status. Tasks of the driver raise and clear theirs with `set_alarm`. This
//! file merges both into the health report, and decides whether the node is ready for calls
//! (`ready`).

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use litemap::LiteMap;
use slog::{info, warn};
use tokio::time::Instant;

use super::ReplicaHandle;
use crate::base::lock::lock;
use crate::config::Durability;
use crate::error::{Error, Result};
use crate::runtime::host::Phase;
use crate::status::alarm::{Alarm, Kind};
use crate::status::gate::{Call, Verdict};
use crate::status::{
    Audience, BRIEF_OUTAGE, Caveats, HealthReport, Level, Role, Status, lacks_quorum,
    may_have_lost_quorum,
};
use crate::storage::log::FreeSpace;

/// The alarms that an ordinary start or restart of a peer raises. They are warnings only if they last.
const OFTEN_BRIEF: [Kind; 4] =
    [Kind::PeersSilent, Kind::GroupsDegraded, Kind::GroupsAtRisk, Kind::GroupsUnavailable];

#[derive(Debug, Default)]
pub(super) struct Alarms {
    /// The alarms in the last status that the node has published.
    pub(super) of_node: Mutex<Vec<Alarm>>,
    /// The detail of each alarm that the driver has raised.
    raised: Mutex<LiteMap<Kind, String>>,
    /// The details of the alarms about the groups, without the texts of the program.
    public: Mutex<LiteMap<Kind, String>>,
    /// When each of [`OFTEN_BRIEF`] was last raised, until its warning is due.
    unwarned: Mutex<LiteMap<Kind, Instant>>,
    /// With many groups: how many failures the weakest one tolerates.
    groups_spare: Mutex<Option<usize>>,
    /// With many groups: replicas with which the node has started have not caught up yet.
    groups_behind: AtomicBool,
    /// With many groups: `RestoreUnfinished` comes from a catalogue that has caught up.
    knows_restores: AtomicBool,
}

impl ReplicaHandle {
    /// The health in the published status.
    pub(crate) fn health(&self, audience: Audience) -> HealthReport {
        let status = self.status.borrow().clone();
        self.health_in(&status, audience)
    }

    pub(crate) fn health_in(&self, status: &Status, audience: Audience) -> HealthReport {
        self.caveats(status).apply(status.health_for(audience, &self.alarms(status)))
    }

    /// The status and the health, without the texts of the program's errors and panics.
    pub(crate) fn public(&self, status: Status, audience: Audience) -> (Status, HealthReport) {
        let alarms = self.alarms(&status);
        let status =
            status.into_public(alarms, |kind| lock(&self.alarms.public).get(&kind).cloned());
        let health = self.caveats(&status).apply(status.health_for(audience, &status.alarms));
        (status, health)
    }

    /// Sets what [`ReplicaHandle::public`] shows for an alarm about the groups.
    #[cfg(feature = "groups")]
    pub(crate) fn set_public_detail(&self, kind: Kind, detail: Option<String>) {
        lock(&self.alarms.public).extend(detail.map(|detail| (kind, detail)));
    }

    /// What the health report must add to the status: fewer tolerated failures (`spare`) because of
    /// a weaker hosted group or of links that are not known to work, replicas that are not
    /// compared, and the time that the archive can restore.
    pub(super) fn caveats(&self, status: &Status) -> Caveats {
        let of_groups = *lock(&self.alarms.groups_spare);
        let known = lock(&self.replicas);
        let knows_more = !known.unproven_links.is_empty() || !known.held.is_empty();
        let of_links = (knows_more && status.is_leader()).then(|| known.spare(status));
        let restorable_until = self.restorable_until.load(Ordering::Relaxed);
        Caveats {
            spare: of_groups.into_iter().chain(of_links).min(),
            uncompared: known.uncompared.filter(|_| status.role != Role::Stopped),
            restorable_until_ms: (restorable_until > 0).then_some(restorable_until),
        }
    }

    #[cfg(feature = "groups")]
    pub(crate) fn set_groups_spare(&self, spare: Option<usize>) {
        let before = std::mem::replace(&mut *lock(&self.alarms.groups_spare), spare);
        if before != spare {
            // The empty change computes the health again, and publishes it.
            self.set_status(|_| ());
        }
    }

    #[cfg(feature = "groups")]
    pub(crate) fn set_groups_behind(&self, are_behind: bool) {
        self.alarms.groups_behind.store(are_behind, Ordering::Relaxed);
    }

    #[cfg(feature = "groups")]
    pub(crate) fn set_knows_restores(&self) {
        self.alarms.knows_restores.store(true, Ordering::Release);
    }

    /// Whether the catalogue may lack an unfinished restore (R86).
    fn may_miss_restore(&self) -> bool {
        self.is_catalogue() && !self.alarms.knows_restores.load(Ordering::Acquire)
    }

    /// Fails while this node waits for its promotion. A rollout that went on to the next machine
    /// could lose the quorum (R17, R62).
    fn check_no_pending_vote(&self, status: &Status) -> Result<()> {
        let view = self.view();
        let Some(membership) = &view.membership else { return Ok(()) };
        let Some(own) = membership.by_node(status.id) else { return Ok(()) };

        // With many groups, `may_stop` counts only the replicas of nodes that are ready.
        let has_groups = self.host.has_groups.load(Ordering::Relaxed);
        let reason = match membership.voter_blocking(own).map(|voter| voter.node_id) {
            Some(old) => format!(
                "this node does not vote while node {old} is a voter at the same address: remove \
                 node {old} if its data is lost, or start it at another address"
            ),
            None if status.role != Role::Learner || own.learner_only || has_groups => return Ok(()),
            None => "this node does not vote yet: wait until the leader promotes it. If its state \
                differs, resync it. If it cannot keep up, demote it, so that it serves as a learner"
                .to_owned(),
        };
        Err(Error::not_ready(reason))
    }

    /// Makes the node unready and unfit, while it still serves calls (R62).
    #[cfg(any(feature = "service", all(feature = "internal", not(test))))]
    pub(crate) fn announce_stop(&self) {
        self.host.is_about_to_stop.store(true, Ordering::Relaxed);
        self.inbox.complete(crate::consensus::node::event::Event::AboutToStop);
    }

    /// As `Mailbox::ready`.
    pub(crate) fn ready(&self) -> Result<()> {
        let is_about_to_stop = self.host.is_about_to_stop.load(Ordering::Relaxed);
        if is_about_to_stop || self.host.phase() >= Phase::Stopping {
            return Err(Error::ShuttingDown);
        }

        let mut status = self.status.borrow().clone();
        let is_loading = self.host.is_loading.load(Ordering::Relaxed);
        let reserve = self.config.disk_reserve;
        let space = status.disk_free.map(|free| FreeSpace { free, reserve });
        let mut drops_entries = space.is_some_and(FreeSpace::is_critical);
        if self.host.has_groups.load(Ordering::Relaxed) {
            // The level of the leader includes its groups. With a full disk, calls go to other
            // replicas, and the catalogue uses the reserve.
            status.leader_says = None;
            status.disk_short = false;
            drops_entries = space.is_some_and(FreeSpace::is_exhausted);
        }

        let mut alarms = self.alarms(&status);
        alarms.retain(|alarm| alarm.kind != Kind::GroupsUnavailable);
        let health = status.health_for(Audience::Program, &alarms);
        let is_behind = lock(&self.replicas).is_catching_up
            || self.alarms.groups_behind.load(Ordering::Relaxed);

        // A state that ends by itself is named last, because it may only wait for another problem.
        let refusal = self.find(Call::Ready, Verdict::Refuses);
        let reason = match (health.level, refusal) {
            _ if drops_entries => "the disk of this node is full: free some space".to_owned(),
            (_, Some(refusal)) if refusal.needs_operator => return Err(refusal.into()),
            (Level::Unavailable, None) => health.summary,
            (Level::Unavailable, _) if !status.has_leader() => health.summary,
            (_, Some(refusal)) => return Err(refusal.into()),
            _ if is_loading => "the replicas of this node are starting".to_owned(),
            _ if is_behind => "this node has not caught up since its start".to_owned(),
            _ if self.may_miss_restore() => {
                "the catalogue of this node has not caught up since its start".to_owned()
            }
            _ => return self.check_no_pending_vote(&status),
        };
        Err(Error::not_ready(reason))
    }

    /// The details of a hung command, a failed migration and a full disk, which a summary leaves out.
    #[cfg(feature = "groups")]
    pub(crate) fn database_details(&self) -> String {
        let raised = lock(&self.alarms.raised);
        let kinds = [Kind::CommandHangs, Kind::MigrationFailed, Kind::StoreDiskFull];
        let details = kinds.map(|kind| raised.get(&kind));
        details.into_iter().flatten().flat_map(|detail| [": ", detail]).collect()
    }

    /// All alarms that go with the published status.
    pub(crate) fn alarms(&self, status: &Status) -> Vec<Alarm> {
        let of_node = lock(&self.alarms.of_node).clone();
        self.with_raised(status, of_node)
    }

    /// Adds the driver's alarms to those of the node. An alarm of the driver replaces one of its
    /// kind.
    pub(super) fn with_raised(&self, status: &Status, mut all: Vec<Alarm>) -> Vec<Alarm> {
        let alarm = |kind, detail: &str| Alarm { kind, node: status.id, detail: detail.to_owned() };
        let raised = lock(&self.alarms.raised);
        all.retain(|alarm| !raised.contains_key(&alarm.kind));
        all.extend(raised.iter().map(|(kind, detail)| alarm(*kind, detail)));

        let is_starved = all.iter().any(|alarm| alarm.kind == Kind::SnapshotWithheld);
        let no_quorum =
            self.instead_of_recovery(status).filter(|_| !is_starved && lacks_quorum(status));
        all.extend(no_quorum.map(|(kind, detail)| alarm(kind, detail)));
        all
    }

    /// The alarm to show for a lost quorum, with its detail, where the usual advice to run
    /// `offline::recover` does not apply: for a volatile cluster, a hosted group and the catalogue.
    fn instead_of_recovery(&self, status: &Status) -> Option<(Kind, &'static str)> {
        if self.config.durability == Durability::Volatile {
            let detail = "with Durability::Volatile, a voter that restarts loses its state, and \
                cannot rejoin without a quorum of the others";
            Some((Kind::VolatileNoQuorum, detail))
        } else if self.is_hosted() {
            let detail = "this group takes no write without a quorum of its replicas";
            Some((Kind::GroupNoQuorum, detail))
        } else {
            let detail =
                "without a quorum of the catalogue, no group is created, moved or repaired";
            let is_due = self.is_catalogue() && may_have_lost_quorum(status);
            is_due.then_some((Kind::CatalogueNoQuorum, detail))
        }
    }

    /// Raises an alarm with this detail, or clears it.
    pub(crate) fn set_alarm(&self, kind: Kind, detail: Option<String>) {
        let before = match detail.clone() {
            Some(detail) => lock(&self.alarms.raised).insert(kind, detail),
            None => lock(&self.alarms.raised).remove(&kind),
        };

        match (&before, &detail) {
            _ if before == detail => return,
            (None, Some(reason)) if OFTEN_BRIEF.contains(&kind) => {
                lock(&self.alarms.unwarned).insert(kind, Instant::now());
                info!(self.logger, "{}", kind.summary(); "reason" => reason)
            }
            (None, Some(reason)) if kind == Kind::ContentsKept => {
                info!(self.logger, "{}", kind.summary(); "reason" => reason)
            }
            (None, Some(reason)) => self.warn_of(kind, reason),
            (Some(reason), None) => {
                info!(self.logger, "a health alarm has cleared"; "problem" => reason)
            }
            _ => {}
        }
        // The empty change computes the health again, and publishes it.
        self.set_status(|_| ());
    }

    /// Logs the warnings that [`Self::set_alarm`] has put off. Called periodically.
    pub(crate) fn warn_of_lasting_alarms(&self) {
        for (kind, reason) in self.take_lasting_alarms() {
            self.warn_of(kind, &reason);
        }
    }

    fn take_lasting_alarms(&self) -> Vec<(Kind, String)> {
        let mut lasting = Vec::new();
        lock(&self.alarms.unwarned).retain(|kind, since| {
            let is_due = since.elapsed() > BRIEF_OUTAGE;
            if is_due {
                lasting.push(*kind);
            }
            !is_due
        });
        lasting.into_iter().filter_map(|kind| Some((kind, self.alarm(kind)?))).collect()
    }

    fn warn_of(&self, kind: Kind, reason: &str) {
        if kind.level() == Level::Unavailable {
            warn!(self.logger, "this node is unavailable"; "reason" => reason);
        } else {
            warn!(self.logger, "this node has a health problem: {}", kind.summary();
                "reason" => reason);
        }
    }

    /// Raises an alarm that every start goes through, so it is not logged.
    #[cfg(feature = "groups")]
    pub(crate) fn start_with_alarm(&self, kind: Kind, detail: &str) {
        lock(&self.alarms.raised).insert(kind, detail.to_owned());
    }

    /// The detail of this alarm, if the driver has raised it.
    pub(crate) fn alarm(&self, kind: Kind) -> Option<String> {
        lock(&self.alarms.raised).get(&kind).cloned()
    }
}

#[cfg(feature = "groups")]
#[test]
fn r60_a_catalogue_that_has_not_caught_up_does_not_rule_out_a_restore() {
    let replica = ReplicaHandle::for_tests(crate::config::Config::default());
    assert!(!replica.may_miss_restore());
    replica.host.has_groups.store(true, Ordering::Relaxed);
    assert!(replica.may_miss_restore());
    replica.set_knows_restores();
    assert!(!replica.may_miss_restore());
}

#[test]
fn r62_only_a_learner_that_awaits_its_vote_in_a_single_raft_is_held_back() {
    let is_held_back = |role, learner_only, has_groups| {
        let mut membership = crate::runtime::driver::tests::membership(1, &[2, 3]);
        let own = crate::types::Member { learner_only, ..crate::types::Member::numbered(1) };
        membership.members.push(own);
        let replica = ReplicaHandle::for_tests(crate::config::Config::default()).joined(membership);
        replica.host.has_groups.store(has_groups, Ordering::Relaxed);
        replica.check_no_pending_vote(&Status { id: 1, role, ..Status::default() }).is_err()
    };
    assert!(is_held_back(Role::Learner, false, false));
    assert!(!is_held_back(Role::Follower, false, false));
    assert!(!is_held_back(Role::Learner, true, false));
    assert!(!is_held_back(Role::Learner, false, true));
}

#[cfg(test)]
#[tokio::test(start_paused = true)]
async fn an_alarm_that_a_restart_raises_is_one_warning_if_it_lasts() {
    let replica = ReplicaHandle::for_tests(crate::config::Config::default());
    replica.set_alarm(Kind::PeersSilent, Some("lasts".to_owned()));
    replica.set_alarm(Kind::GroupsAtRisk, Some("passes".to_owned()));
    assert!(replica.take_lasting_alarms().is_empty());
    replica.set_alarm(Kind::GroupsAtRisk, None);
    tokio::time::advance(BRIEF_OUTAGE * 2).await;
    assert_eq!(replica.take_lasting_alarms(), [(Kind::PeersSilent, "lasts".to_owned())]);
    assert!(replica.take_lasting_alarms().is_empty());
}
