//! Finds the group of a name, and finds it again if the node's catalogue was stale (R50).
//!
//! A node answers `open` without a quorum, and the first call of the handle confirms the group. If
//! that is gone instead, the same node decides whether it was deleted before the `open`.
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
    of_node: wire::Lookup,
    ended: Instant,
    /// Set once the handle names a group for good: None if that is the first one.
    replacement: OnceLock<Option<Calls>>,
}

impl Calls {
    /// The calls of a group of this kind. With `gone`, it repeats that lookup.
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

    /// A quorum of the group has answered, so the handle keeps naming it.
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
                // After a watcher's lookup, a command may still have to create the group.
                Err(Error::NoSuchGroup { .. }) if creates => None,
                // Whatever became of the creation, the caller's command was not sent.
                Err(error) if error.outcome_unknown() => return Err(Error::Timeout),
                Err(error) => return Err(error),
            };
            lookup.replacement.get_or_init(|| found);
        }

        match self.current() {
            Cow::Owned(other) => Ok(other.rest(began)),
            Cow::Borrowed(_) => Err(error),
        }
    }
}
