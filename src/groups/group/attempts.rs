//! The attempts of one call of a handle.
//!
//! A handle from a stale lookup can name a group that was deleted earlier. The call then looks the
//! name up again, and goes on with the group that has the name now (R50).
//!
//! `Target` and `Group` make one `Attempts` for each call. They pass each answer to `answered`, and
//! each error to `recover`, which decides whether the call is repeated. `lookup` explains when a
//! lookup counts as stale.

use std::borrow::Cow;
use std::time::Duration;

use bytes::Bytes;

use super::{Target, router};
use crate::base::zoo::{self, Bug};
use crate::call::reply::clock::Time;
use crate::error::{Error, Outcome, Result};
use crate::groups::directory::Directory;
use crate::groups::lookup::Lookup;
use crate::mailbox::{Answer, Consistency, Mailbox};
use crate::status::gate::{Call, Verdict};
use crate::types::Index;

pub(super) struct Attempts<'a> {
    /// The group to call now, with the rest of the timeout.
    pub(super) target: Cow<'a, Target>,
    /// False for a watcher, which must not bring its group back.
    pub(super) may_create: bool,
    began: Time,
    timeout: Duration,
}

impl Target {
    /// The group that this handle names now.
    pub(in crate::groups) fn current(&self) -> Cow<'_, Self> {
        match self.lookup.as_ref().and_then(|lookup| lookup.group.get()) {
            Some(&id) if id != self.id => Cow::Owned(Self { id, ..self.clone() }),
            Some(_) | None => Cow::Borrowed(self),
        }
    }

    pub(super) fn attempts(&self) -> Attempts<'_> {
        Attempts {
            target: self.current(),
            may_create: true,
            began: Time::now(),
            timeout: self.timeout,
        }
    }
}

impl Attempts<'_> {
    /// A quorum of the group has answered, so the handle keeps naming it.
    pub(super) fn confirm(&self) {
        if let Some(lookup) = &self.target.lookup {
            lookup.group.get_or_init(|| self.target.id);
        }
    }

    /// Returns the answer. If it is linearizable, a quorum has answered, which confirms the group.
    pub(super) fn answered<T>(&self, answer: T, consistency: Consistency) -> T {
        if consistency == Consistency::Linearizable {
            self.confirm();
        }
        answer
    }

    /// Waits until the replica on this node is as fresh as `consistency` asks, and returns the
    /// index that it has reached. Returns None if the caller must ask another replica.
    pub(super) async fn read_locally(
        &mut self,
        replica: &Mailbox,
        consistency: Consistency,
    ) -> Result<Option<Index>> {
        match self.target.settle(replica.read(None, consistency.into()).await) {
            Ok(read) => Ok(read.map(|read| self.answered(read.index, consistency))),
            Err(error) => self.recover(error).await.map(|()| None),
        }
    }

    /// Answers a query through the router.
    pub(super) async fn read_elsewhere(
        &mut self,
        query: Bytes,
        consistency: Consistency,
    ) -> Result<Answer> {
        loop {
            match router::query(&self.target, Some(query.clone()), consistency.into()).await {
                Ok(answer) => return Ok(self.answered(answer.into(), consistency)),
                Err(error) => self.recover(error).await?,
            }
        }
    }

    /// Takes the error of an attempt. Returns `Ok` if the call goes on with another group. A timeout
    /// becomes the state for which the local replica makes all calls wait, if there is one.
    pub(super) async fn recover(&mut self, error: Error) -> Result<()> {
        match error {
            Error::NoSuchGroup { .. } => return Box::pin(self.look_again()).await,
            Error::Timeout => {
                let local = self.target.hosted();
                let state = local.and_then(|it| it.replica.find(Call::Read, Verdict::Waits));
                return Err(state.map_or(error, Error::from));
            }
            _ if error.outcome() == Outcome::Applied => self.confirm(),
            _ => {}
        }
        Err(error)
    }

    /// Handles a group that turns out to be deleted. Waits until the deletion is complete, and
    /// looks the name up again if the handle may be stale. Returns `Ok` if `target` now names
    /// another group, and otherwise `NoSuchGroup` or the error of the lookup.
    pub(super) async fn look_again(&mut self) -> Result<()> {
        let old = self.target.id;
        let name = &*self.target.name;
        self.directory().await_deleted(old).await?;

        let Some(lookup) = &self.target.lookup else { return Err(self.target.no_such_group()) };
        let found = match self.may_be_stale(lookup) {
            true if lookup.creates && self.may_create => {
                self.directory().create(name, 0, None).await.map_err(unsent)?
            }
            true => self.directory().find(name).await?.unwrap_or(old),
            false => old,
        };

        // Clones of the handle share the lookup, so the first result counts for all of them.
        let id = *lookup.group.get_or_init(|| found);
        if id == old {
            return Err(self.target.no_such_group());
        }

        let timeout = self.directory().timeout;
        self.target = Cow::Owned(Target { id, timeout, ..Target::clone(&self.target) });
        Ok(())
    }

    /// Whether the group may have been deleted before this lookup. Only a recent lookup counts,
    /// because a handle that has long been unused must not create a deleted group again.
    fn may_be_stale(&self, lookup: &Lookup) -> bool {
        let Target { shared, id, .. } = &*self.target;
        let age = self.began.saturating_duration_since(lookup.began);
        lookup.group.get().is_none()
            && age <= shared.config.request_timeout
            && !zoo::has(Bug::StaleLookupFinal)
            && !shared.notices.has_outlived(*id, lookup)
    }

    fn directory(&self) -> Directory<'_> {
        let timeout = self.timeout.saturating_sub(self.began.elapsed());
        Directory { shared: &self.target.shared, kind: &self.target.kind, timeout }
    }
}

/// The error after a failed creation. Whether the group was created or not, the caller's command
/// was not sent, so the outcome must not be unknown.
fn unsent(error: Error) -> Error {
    if error.outcome() == Outcome::NotApplied { error } else { Error::Timeout }
}
