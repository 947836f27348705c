//! Carries out the calls of a `Group` in bytes, and chooses the replica that gets each.
//!
//! `Group` and the service for clients call a `Target`. If this node has a replica that can serve,
//! the call goes to its `Mailbox`. Otherwise, or if that replica stops before the call has had an
//! effect, `router` sends the call to another node.
//!
//! Each call has two layers:
//! - `read`, `propose` and `propose_many` loop over *attempts*. The handle may come from a stale
//!   catalogue, and name a group that is deleted. `Attempts::recover` then looks the name up again,
//!   and returns `Ok` if the call is to be repeated at the group that has the name now (R50). It
//!   returns any other error, which ends the loop. `Attempts::answered` and `confirm` record that
//!   the group has answered, after which the handle never changes to another group.
//! - `try_read`, `try_propose` and `try_propose_many` make one attempt at one group.
//!
//! A command may need a newer program than some nodes run. A call is *gated* when it has waited for
//! that version.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;

use super::router;
use crate::call::reply::clock::{self, Time};
use crate::consensus::node::envelope::KeyUse;
use crate::error::{Error, Outcome, Result};
use crate::groups::lookup::Lookup;
use crate::groups::names;
use crate::groups::shared::GroupsState;
use crate::mailbox::leading::{Binding, Place};
use crate::mailbox::{Answer, Consistency, Mailbox};
use crate::runtime::driver::multi_raft_io::hosted::Hosted;
use crate::runtime::driver::replica_handle::Check;
use crate::state::typed::remote::{self, Encoded, Replies};
use crate::status::gate;
use crate::storage::log::shared::GroupId;
use crate::types::RaftId;

/// A group without the type of its state, so that its code is built only once.
#[derive(Clone)]
pub(in crate::groups) struct Target {
    pub(in crate::groups) shared: Arc<GroupsState>,
    pub(in crate::groups) id: GroupId,
    pub(in crate::groups) kind: Arc<str>,
    pub(in crate::groups) name: Arc<str>,
    /// `Store::check` of the kind, which validates a command before it is routed.
    pub(in crate::groups) check: Check,
    pub(in crate::groups) timeout: Duration,
    /// Set if `id` was read from this node's catalogue, which may be stale. A later lookup may then
    /// replace the id, so use [`Target::current`]. None if `id` is final.
    pub(in crate::groups) lookup: Option<Arc<Lookup>>,
    /// The term in which the commands of this handle must be appended, if any (R78).
    pub(in crate::groups) binding: Binding,
}

impl Target {
    /// The replica on this node, unless it still waits for its first snapshot.
    pub(super) fn hosted(&self) -> Option<Arc<Hosted>> {
        let hosted = self.shared.hub.hosted(self.id)?;
        hosted.replica.view().membership.is_some().then_some(hosted)
    }

    /// The replica on this node, if it can serve calls. It cannot in these cases:
    /// - A move adds or removes it, so it may be gone before a call has its answer.
    /// - Its Store hangs while another replica leads.
    /// - It is a follower and a disk of this node is full, so it may miss entries.
    /// - Its state differs from that of the majority (R49).
    pub(super) fn serving(&self) -> Option<Arc<Hosted>> {
        let stays = |hosted: &Arc<Hosted>| !hosted.is_moving.load(Ordering::Relaxed);
        let is_full = self.shared.hub.disks.is_full();
        let keeps_up = |h: &Arc<Hosted>| !h.is_stuck() && (!is_full || h.replica.leads());
        self.hosted()
            .filter(|h| stays(h) && keeps_up(h) && h.replica.admit(gate::Call::Source).is_ok())
    }

    /// As `serving`, for a read. None also if the local Store is behind, and the read would have to
    /// wait for it while another replica leads and can answer.
    pub(super) fn reading(&self, consistency: Consistency) -> Option<Arc<Hosted>> {
        self.serving().filter(|hosted| !hosted.lags_for(consistency.into()))
    }

    /// The Mailbox of this replica, if there is one, with the timeout and the binding of this target.
    pub(super) fn mailbox(&self, hosted: Option<Arc<Hosted>>) -> Option<Mailbox> {
        let mut mailbox = Mailbox::new(hosted?.replica.clone());
        (mailbox.timeout, mailbox.binding) = (self.timeout, self.binding);
        Some(mailbox)
    }

    pub(in crate::groups) fn place(&self) -> Place {
        Place::new(&self.shared.hub.host, self.id)
    }

    /// The local replica that takes a command, and whether the command is bound to a term. It must
    /// then go to no other node, even if that replica is moving away (R78).
    fn proposing(&self) -> (Option<Mailbox>, bool) {
        let is_bound = self.binding.term(self.place()).is_some();
        (self.mailbox(if is_bound { self.hosted() } else { self.serving() }), is_bound)
    }

    /// The outcome of a bound command that no local replica takes.
    async fn term_is_over<T>(&self) -> Result<T> {
        let refused = Err(Error::NotLeader { leader: None });
        self.binding.await_drop(self.place(), &refused, self.timeout).await;
        refused
    }

    pub(in crate::groups) fn no_such_group(&self) -> Error {
        Error::NoSuchGroup { name: names::full(&self.kind, &self.name) }
    }

    /// The error for a caller that needs a replica on this node, when none runs.
    pub(super) fn not_here(&self) -> Error {
        match self.shared.exists(self.id) {
            true => Error::NotHere { name: names::full(&self.kind, &self.name) },
            false => self.no_such_group(),
        }
    }

    /// Interprets the result of a call to the replica on this node.
    /// - `Ok(None)`: the call had no effect because the replica has stopped. Ask another replica.
    /// - `NoSuchGroup`: the call had no effect, and the group is deleted.
    /// - Any other result is passed on.
    pub(super) fn settle<T>(&self, result: Result<T>) -> Result<Option<T>> {
        match result {
            Err(e) if e.outcome() == Outcome::NotApplied && !self.shared.exists(self.id) => {
                Err(self.no_such_group())
            }
            Err(Error::ShuttingDown) => Ok(None),
            other => other.map(Some),
        }
    }

    /// Answers a query in bytes. Without one, it returns only the index of a linearizable read.
    pub(in crate::groups) async fn read(
        &self,
        query: Option<Bytes>,
        consistency: Consistency,
    ) -> Result<Answer> {
        let mut call = self.attempts();
        loop {
            match call.target.try_read(query.clone(), consistency).await {
                Ok(answer) => return Ok(call.answered(answer, consistency)),
                Err(error) => call.recover(error).await?,
            }
        }
    }

    async fn try_read(&self, query: Option<Bytes>, consistency: Consistency) -> Result<Answer> {
        let began = Time::now();
        if let Some(hosted) = self.reading(consistency) {
            let read = hosted.read(query.clone(), consistency.into(), Some(self.timeout));
            let read = clock::timeout(self.timeout, read).await;

            // A replica that is behind or leaderless gives up after `request_timeout`. That is
            // *early* if the caller has a longer timeout, which has not ended yet.
            let is_early =
                || (self.shared.config.request_timeout..self.timeout).contains(&began.elapsed());
            // The empty arms go on to the router: the replica has stopped, has given up early, or
            // has refused the read for overload while the caller has most of its time left (R70).
            match self.settle(read.unwrap_or(Err(Error::Timeout))) {
                Ok(Some(answer)) => return Ok(answer.into()),
                Ok(None) => {}
                Err(error) if error.is_retryable() && is_early() => {}
                Err(error) if router::is_shed_early(self, began, &error) => {}
                Err(error) => return Err(error),
            }
        }

        let rest = Self { timeout: self.timeout.saturating_sub(began.elapsed()), ..self.clone() };
        router::query(&rest, query, consistency.into()).await.map(Answer::from)
    }

    /// Whether the replica on that other node answers a read in time, so that its Store works.
    pub(in crate::groups) async fn is_served_by(&self, node: RaftId) -> bool {
        router::probe(self, node).await
    }

    /// Proposes a command. `key` is its idempotency key, with the `since` of
    /// [`Mailbox::propose_since`]. Unless `since` is 0, the command is rejected if the group may
    /// have forgotten a key that it got after that index (R39).
    pub(in crate::groups) async fn propose(
        &self,
        key: Option<(&[u8], KeyUse)>,
        command: Encoded,
    ) -> Result<Answer> {
        let Encoded { bytes: data, program, .. } = command;
        let mut call = self.attempts();
        loop {
            match call.target.try_propose(key, &data, program).await {
                // A commit involves a quorum, so it confirms the group as a linearizable read does.
                Ok(answer) => return Ok(call.answered(answer, Consistency::Linearizable)),
                Err(error) => call.recover(error).await?,
            }
        }
    }

    async fn try_propose(
        &self,
        key: Option<(&[u8], KeyUse)>,
        data: &Bytes,
        program: u32,
    ) -> Result<Answer> {
        let (local, is_bound) = self.proposing();
        if let Some(mailbox) = local {
            let proposed = async {
                let mailbox = self.gated(mailbox, program).await?;
                match key {
                    Some((key, used)) => mailbox.propose_since(key, used, data.clone()).await,
                    None => mailbox.propose_indexed(data.clone()).await,
                }
            };
            if let Some(reply) = self.settle(proposed.await)? {
                return Ok(reply);
            }
        }

        if is_bound {
            return self.term_is_over().await;
        }
        Box::pin(router::propose(self, key, data.clone(), program)).await.map(Answer::from)
    }

    /// Proposes commands in order, and returns an outcome for each.
    pub(super) async fn propose_many(&self, commands: Vec<Encoded>) -> Replies {
        let program = remote::version(&commands);
        let mut call = self.attempts();
        let needed = remote::needed(&commands);
        let commands: Vec<Bytes> = commands.into_iter().map(|c| c.bytes).collect();

        let is_gone = |reply: &Result<_>| matches!(reply, Err(Error::NoSuchGroup { .. }));
        loop {
            let mut replies = call.target.try_propose_many(&commands, &needed, program).await;

            // Whether this command has had an effect, or may have had one.
            let is_sent =
                |r: &Result<_>| !r.as_ref().is_err_and(|e| e.outcome() == Outcome::NotApplied);
            let may_repeat = !replies.iter().any(is_sent);
            if !may_repeat {
                call.confirm();
            }
            if !replies.iter().any(is_gone) {
                return replies;
            }

            // The commands go to a new group of this name only if none of them may have been
            // applied.
            let mut error = match Box::pin(call.look_again()).await {
                Ok(()) if may_repeat => continue,
                Err(Error::NoSuchGroup { .. }) => return replies,
                result => result.err(),
            };
            // `NoSuchGroup` would be wrong now: the lookup has failed, or has found a new group
            // that the commands cannot be repeated at. `Error` is not `Clone`, so only the first
            // such command gets the error of the lookup. The others get `Dropped`.
            for reply in replies.iter_mut().filter(|reply| is_gone(reply)) {
                *reply = Err(error.take().unwrap_or(Error::Dropped));
            }
            return replies;
        }
    }

    /// Proposes the commands at the local replica, and routes those that it has not taken. `needed`
    /// has the program version of each command. If the wait for the version fails, `none_sent` uses
    /// it to give the error to the command that needs the newest version.
    async fn try_propose_many(&self, commands: &[Bytes], needed: &[u32], program: u32) -> Replies {
        let (local, is_bound) = self.proposing();
        let local = match local {
            Some(mailbox) => self.settle(self.gated(mailbox, program).await),
            None => Ok(None),
        };
        let local = match local {
            Ok(local) => local,
            Err(error) => return remote::none_sent(needed, error),
        };

        let mut replies = Vec::with_capacity(commands.len());
        if let Some(mailbox) = local {
            replies = mailbox.propose_many(commands.to_vec()).await;

            // If the replica has stopped, the last replies are `ShuttingDown`. They are removed, so
            // that those commands are routed below. That is not done after an unknown outcome: an
            // earlier command could then be applied after a later one.
            let has_stopped = |r: &Result<_>| matches!(r, Err(Error::ShuttingDown));
            let is_in_doubt = replies.iter().any(|r| r.as_ref().is_err_and(Error::outcome_unknown));
            if !is_in_doubt {
                while replies.pop_if(|reply| has_stopped(reply)).is_some() {}
            }
        }

        let rest = commands.get(replies.len()..).unwrap_or_default();
        if is_bound && !rest.is_empty() {
            replies.push(self.term_is_over().await);
            replies.resize_with(commands.len(), || Err(Error::Dropped));
        } else if !rest.is_empty() {
            replies.extend(Box::pin(router::propose_many(self, rest, program)).await);
        }
        replies
    }

    /// Waits until every member can apply a command that needs this version of the program, and
    /// until the schema of a database is migrated. Returns the Mailbox with the rest of its
    /// timeout.
    async fn gated(&self, mut mailbox: Mailbox, program: u32) -> Result<Mailbox> {
        mailbox.timeout = mailbox.await_program(program).await?;
        let hosted = self.shared.hub.hosted(self.id);
        if let Some(migration) = hosted.and_then(|h| h.service.migration(mailbox.timeout)) {
            migration.await?;
        }
        Ok(mailbox)
    }
}
