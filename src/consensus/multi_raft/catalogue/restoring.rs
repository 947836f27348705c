//! The record of the last restore of many groups (R60).
//!
//! `groups::restoring` proposes the steps, and `Catalogue::apply` passes them here. In the record,
//! `left` counts the groups that are not done, and a `cause` that is not empty stops the restore. A
//! *claim* says that a node is about to change a group. A group is *kept* if another call has
//! restored it meanwhile, so that this restore must leave it.
//!
//! Invariant: an unfinished record ends only when its last group is done, when the operator abandons
//! it, or when a restore that has seen it takes its place.

use super::Catalogue;
use crate::base::internal::groups::restore_step::Step;
use crate::base::internal::groups::{
    RestoreBegin, RestoreClaim, RestoreStep, RestoreStop, Restoring,
};

impl Catalogue {
    /// The last restore of many groups, unless it was abandoned.
    pub(crate) fn last_restore(&self) -> Option<&Restoring> {
        self.restoring.as_ref()
    }

    pub(crate) fn unfinished_restore(&self) -> Option<&Restoring> {
        self.last_restore().filter(|record| record.left > 0)
    }

    /// Whether the cluster has had a group or a restore of many, and so awaits no restore (R86).
    ///
    /// A record of no groups restores nothing. It marks a cluster as in service, or, if it names a
    /// former cluster and precedes all groups, as one that awaits the history of that cluster even
    /// after single groups were restored.
    pub(crate) fn is_in_service(&self) -> bool {
        match self.last_restore() {
            Some(record) => record.total > 0 || record.cluster.is_empty() || record.last_group > 0,
            None => self.last_group > 0,
        }
    }

    /// Whether the restore with this id may begin a further group.
    pub(crate) fn may_restore(&self, id: u64) -> bool {
        self.unfinished_restore().is_some_and(|record| record.id == id && record.cause.is_empty())
    }

    /// A step of any other restore than the recorded one changes nothing.
    pub(super) fn step_restore(&mut self, RestoreStep { id, step }: RestoreStep) {
        let is_for_any = matches!(step, Some(Step::Keep(_)));
        let record = self.restoring.as_mut().filter(|r| (is_for_any || r.id == id) && r.left > 0);
        match (step, record) {
            (Some(Step::Begin(begin)), _) => self.begin_restore(id, begin),
            (Some(Step::Claim(claim)), Some(record)) => record.add_claim(claim),
            (Some(Step::Keep(name)), Some(record)) => record.keep(name),
            (Some(Step::Done(name)), Some(record)) => record.add_done(name),
            (Some(Step::Stop(RestoreStop { node, cause })), Some(record)) => {
                // The node 0 stands for the operator. The first cause stays.
                let counts = node == 0 || record.nodes.contains(&node);
                if counts && record.cause.is_empty() {
                    record.cause = cause;
                }
                record.nodes.retain(|other| *other != node);
            }
            (Some(Step::Abandon(_)), Some(_)) => self.restoring = None,
            (None, _) | (_, None) => {}
        }
    }

    /// Records a new restore, if its proposer has seen the unfinished one (`follows`) or there is
    /// none. With `resumes`, the groups that the unfinished restore has done stay done.
    fn begin_restore(&mut self, id: u64, RestoreBegin { record, follows, resumes }: RestoreBegin) {
        let is_repeated = self.last_restore().is_some_and(|old| old.id == id);
        if is_repeated || self.unfinished_restore().map_or(0, |old| old.id) != follows {
            return;
        }

        let record = record.unwrap_or_default();
        let new = Restoring { id, total: record.left, last_group: self.last_group, ..record };
        self.restoring = Some(match self.restoring.take().filter(|old| old.left > 0) {
            Some(old) if resumes => {
                let Restoring { left, nodes, cause, arguments, .. } = new;
                Restoring { id, total: old.total.max(left), left, nodes, cause, arguments, ..old }
            }
            // The new restore replaces an unfinished one. It inherits `undo_after`, so that an undo
            // leads back to the state before both, and not to half a restore.
            Some(old) => {
                let kept = if new.is_undo { old.kept } else { Vec::new() };
                Restoring { undo_after: old.undo_after, kept, ..new }
            }
            None => new,
        });
    }
}

impl Restoring {
    fn add_claim(&mut self, claim: RestoreClaim) {
        if self.cause.is_empty() && !self.kept.contains(&claim.name) {
            self.claims.insert(claim.name.clone(), claim);
        }
    }

    fn keep(&mut self, name: String) {
        if let Err(place) = self.kept.binary_search(&name) {
            self.kept.insert(place, name);
        }
    }

    fn add_done(&mut self, name: String) {
        self.claims.remove(&name);
        let Err(place) = self.done.binary_search(&name) else { return };
        self.done.insert(place, name);
        self.left -= 1;
        if self.left == 0 {
            *self = Self { id: self.id, total: self.total, ..Self::default() };
        }
    }
}

#[test]
fn r60_a_resume_inherits_the_claims_and_a_halted_or_former_restore_adds_none() {
    let begin = |follows| {
        let record = Some(Restoring { left: 4, ..Restoring::default() });
        Step::Begin(RestoreBegin { record, follows, resumes: true })
    };
    let claim = |name: &str| Step::Claim(RestoreClaim { name: name.into(), ..Default::default() });
    let mut catalogue = Catalogue::default();
    for (id, step) in [
        (1, begin(0)),
        (1, claim("begun")),
        (1, claim("done")),
        (1, Step::Done("done".into())),
        (1, Step::Stop(RestoreStop { node: 0, cause: "halted".into() })),
        (1, claim("halted")),
        (2, begin(1)),
        (1, claim("late")),
        (0, Step::Keep("alone".into())),
        (2, claim("alone")),
    ] {
        catalogue.step_restore(RestoreStep { id, step: Some(step) });
    }
    assert!(catalogue.may_restore(2) && !catalogue.may_restore(1));
    assert_eq!(
        Vec::from_iter(catalogue.restoring.unwrap_or_default().claims.into_keys()),
        ["begun"]
    );
}
