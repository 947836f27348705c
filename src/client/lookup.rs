//! Finds the group of a name, and finds it again if the node's catalogue was stale (R50).
//!
//! A node answers `open` from its own copy of the catalogue, without a quorum. So it may return a
//! group that is already deleted. The first call of the handle shows whether the group exists. If
//! that call fails with `NoSuchGroup`, the client repeats the lookup, and the node that made the
//! first one decides:
//! - If the group was deleted before the `open`, the catalogue was stale. The handle switches to
//!   the group that has the name now, and the call is repeated there.
//! - If the group was deleted after the `open`, the error stands.
//!
//! Invariants:
//! - A handle changes its group at most once, and never after that group has answered it.
//! - A call goes to the new group only if none of its attempts can have been applied.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use tokio::time::Instant;

use super::Calls;
use super::calls::check_size;
use super::retries::{Attempt, Effect};
use super::wire::{self, find_group_request::Find};
use crate::error::{Error, Result};

/// One call of `open` that no quorum has confirmed.
#[derive(Debug)]
pub(super) struct Lookup {
    /// The node's record of the lookup, which the client only passes back.
    of_node: wire::Lookup,
    /// When the response arrived.
    ended: Instant,
    /// Empty while the handle may still switch groups. Then it holds the calls of the new group, or
    /// None if the handle keeps its first group.
    replacement: OnceLock<Option<Calls>>,
}

impl Calls {
    /// Looks a group of this kind up, and returns the calls for it. `gone` describes an earlier
    /// lookup whose group has turned out not to exist. A lookup with `gone` is final.
    pub(super) async fn find(
        &self,
        kind: &str,
        find: Find,
        gone: Option<wire::Gone>,
    ) -> Result<Self> {
        let effect = match find {
            Find::Open(_) | Find::Shard(_) => Effect::Writes,
            Find::Get(_) | Find::ToDelete(_) => Effect::Reads,
        };
        let send = |Attempt { node, timeout_ms, .. }| {
            let request = wire::FindGroupRequest {
                kind: kind.to_owned(),
                find: Some(find.clone()),
                cluster_id: node.cluster_id.clone(),
                timeout_ms,
                unconfirmed: gone.is_none() && matches!(find, Find::Open(_)),
                gone,
            };
            async move {
                check_size(&node, &request)?;
                node.service().find_group(request).await.map_err(|status| node.failure(&status))
            }
        };

        let mut group = self.call(effect, send).await?.into_inner();
        let lookup = group.lookup.take().filter(|_| gone.is_none()).map(|of_node| {
            Arc::new(Lookup { of_node, ended: Instant::now(), replacement: OnceLock::new() })
        });
        let index = self.nodes.indices.of(group.id);
        Ok(Self { group: Some(Arc::new(group)), lookup, index, ..self.clone() })
    }

    /// The calls of the group that this handle names now.
    pub(super) fn current(&self) -> Cow<'_, Self> {
        match self.lookup.as_ref().and_then(|lookup| lookup.replacement.get()) {
            Some(Some(other)) => Cow::Owned(other.with_timeout(self.timeout)),
            Some(None) | None => Cow::Borrowed(self),
        }
    }

    /// Ties the handle to its group, because a quorum of that group has answered. It has no effect
    /// if the handle has switched already.
    pub(super) fn confirm(&self) {
        if let Some(lookup) = &self.lookup {
            lookup.replacement.get_or_init(|| None);
        }
    }

    /// Handles the error of a call that started at `began`. If the lookup of the group was stale,
    /// returns the calls of the group that has the name now, with the rest of the timeout. Otherwise
    /// it returns the error.
    pub(super) async fn look_again(
        &self,
        error: Error,
        find: fn(String) -> Find,
        began: Instant,
    ) -> Result<Self> {
        let (Some(group), Some(lookup)) = (&self.group, &self.lookup) else { return Err(error) };
        if !matches!(error, Error::NoSuchGroup { .. }) {
            return Err(error);
        }

        if lookup.replacement.get().is_none() {
            let age_ms = began.saturating_duration_since(lookup.ended).as_millis() as u64;
            let gone = wire::Gone { id: group.id, lookup: Some(lookup.of_node), age_ms };
            let rest = self.rest(began);
            let find = find(group.name.clone());
            let creates = matches!(find, Find::Open(_));
            let found = match rest.find(&group.kind, find, Some(gone)).await {
                Ok(found) => Some(found),
                // The error stands, so the handle keeps its first group for good. A watcher's
                // lookup, which creates nothing, must not decide that: a later command may still
                // have to create the group.
                Err(Error::NoSuchGroup { .. }) if creates => None,
                // Whatever became of the creation, the caller's command was not sent.
                Err(error) if error.outcome_unknown() => return Err(Error::Timeout),
                Err(error) => return Err(error),
            };
            lookup.replacement.get_or_init(|| found);
        }

        // `current` returns an owned value only if the handle has switched to another group.
        match self.current() {
            Cow::Owned(other) => Ok(other.rest(began)),
            Cow::Borrowed(_) => Err(error),
        }
    }
}
