//! The alarms that the driver raises, on top of those of the node.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use litemap::LiteMap;
use slog::{info, warn};

use super::ReplicaHandle;
use crate::base::lock::lock;
use crate::config::Durability;
use crate::error::{Error, Result};
use crate::status::alarm::{Alarm, Kind};
use crate::status::{Level, Status};

/// The detail of each alarm that is raised.
#[derive(Debug, Default)]
pub(super) struct Alarms {
    raised: Mutex<LiteMap<Kind, String>>,
    /// Whether [`Kind::RestoredAlone`] is raised. Every call checks it, so it takes no lock.
    refuses_calls: AtomicBool,
}

impl Alarms {
    /// Adds the raised alarms to a status of the node.
    pub(super) fn complete(&self, status: &mut Status) {
        let raised = lock(&self.raised);
        if raised.is_empty() {
            return;
        }
        let mut all = status.alarms();
        all.retain(|alarm| !raised.contains_key(&alarm.kind));
        let node = status.id;
        all.extend(raised.iter().map(|(kind, d)| Alarm { kind: *kind, node, detail: d.clone() }));
        status.set_alarms(&all);
    }
}

impl ReplicaHandle {
    /// The alarm for a lost quorum and its detail, if `offline::recover` is not for this group.
    pub(super) fn instead_of_recovery(&self) -> Option<(Kind, &'static str)> {
        if self.host.config.durability == Durability::Volatile {
            let detail = "with Durability::Volatile, a voter that restarts loses its state, and \
                cannot rejoin without a quorum of the others";
            Some((Kind::VolatileNoQuorum, detail))
        } else if self.host.whole.get().is_some() {
            Some((
                Kind::GroupNoQuorum,
                "this group takes no write without a quorum of its replicas",
            ))
        } else {
            let detail =
                "without a quorum of the catalogue, no group is created, moved or repaired";
            self.host
                .has_groups
                .load(Ordering::Relaxed)
                .then_some((Kind::CatalogueNoQuorum, detail))
        }
    }

    /// Raises an alarm with this detail, or clears it.
    pub(crate) fn set_alarm(&self, kind: Kind, detail: Option<String>) {
        let before = match detail.clone() {
            Some(detail) => lock(&self.alarms.raised).insert(kind, detail),
            None => lock(&self.alarms.raised).remove(&kind),
        };
        if kind == Kind::RestoredAlone {
            self.alarms.refuses_calls.store(detail.is_some(), Ordering::Release);
        }
        match (&before, &detail) {
            _ if before == detail => return,
            (None, Some(reason)) if kind.level() != Level::Unavailable => {
                warn!(self.host.logger, "this node has a health problem: {}", kind.summary();
                    "reason" => reason)
            }
            (None, Some(reason)) => {
                warn!(self.host.logger, "this node is unavailable"; "reason" => reason)
            }
            (Some(reason), None) => {
                info!(self.host.logger, "a health alarm has cleared"; "problem" => reason)
            }
            _ => {}
        }
        self.status.send_modify(|status| {
            let mut others = status.alarms();
            others.retain(|alarm| alarm.kind != kind);
            status.set_alarms(&others);
            self.alarms.complete(status);
        });
    }

    /// Raises an alarm that every start goes through, so it is not logged.
    #[cfg(feature = "groups")]
    pub(crate) fn start_with_alarm(&self, kind: Kind, detail: &str) {
        lock(&self.alarms.raised).insert(kind, detail.to_owned());
    }

    /// Checks that this node may serve calls.
    ///
    /// # Errors
    /// `NotReady` while this node must serve neither writes nor reads.
    pub(crate) fn check_serving(&self) -> Result<()> {
        if !self.alarms.refuses_calls.load(Ordering::Acquire) {
            return Ok(());
        }
        self.alarm(Kind::RestoredAlone).map_or(Ok(()), |reason| Err(Error::NotReady { reason }))
    }

    /// The detail of this alarm, if the driver has raised it.
    pub(crate) fn alarm(&self, kind: Kind) -> Option<String> {
        lock(&self.alarms.raised).get(&kind).cloned()
    }
}
