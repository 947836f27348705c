//! Replaces the state of a running cluster by a backup (R27).
//!
//! The node that was asked sends the file to every member, and then asks the leader for the entry
//! that names it. [`member`] is the other end. Invariant: the entry is asked for only after every
//! member has confirmed that the whole file is durable there, and that its program can read it
//! (`Store::check_snapshot`).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use slog::{info, warn};

use super::member;
use crate::admin::chunks::Chunks;
use crate::base::pb::restore::Step;
use crate::base::pb::{self, refused::Code, response::Kind as Answer};
use crate::base::tasks::join_all;
use crate::call::retry::Retry;
use crate::consensus::replica::{forward, outcomes};
use crate::error::{Error, Leader, Result};
use crate::runtime::driver::data_dir::random_number;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::driver::replica_handle::link::Link;
use crate::types::{Index, Member, Membership, SnapshotMeta};

/// A function that returns true once the caller of the restore no longer waits.
type GivenUp<'a> = &'a (dyn Fn() -> bool + Sync);

/// How many election timeouts the leader gets, beyond `Config::request_timeout`, to commit a
/// restore. For a backup of another cluster it first raises the term, which takes an election.
const ELECTIONS: u32 = 10;

/// One attempt to restore a backup. It runs in the node's runtime.
pub(crate) struct Restore {
    replica: Arc<ReplicaHandle>,
    membership: Membership,
    /// The way to the members, if they are those of another group than that of `replica`.
    link: Option<Arc<dyn Link>>,
    /// A random number that identifies this attempt and its file. It is never 0, which stands for
    /// an entry without a file.
    number: u64,
    /// Whether a member has refused a step for lack of disk space.
    lacks_space: AtomicBool,
}

impl Restore {
    /// Prepares a restore into this membership. The caller must pass the current one: the leader
    /// refuses the entry for any other.
    ///
    /// # Errors
    /// `Membership` if a member has no data directory yet.
    pub(crate) fn new(
        replica: Arc<ReplicaHandle>,
        membership: Membership,
        link: Option<Arc<dyn Link>>,
    ) -> Result<Self> {
        if let Some(Member { node_id, .. }) = membership.members.iter().find(|m| !m.has_joined()) {
            return Err(Error::Membership(format!(
                "every member needs the backup, and node {node_id} has not joined: start it or \
                 remove it"
            )));
        }

        let number = random_number()?.max(1);
        Ok(Self { replica, membership, link, number, lacks_space: AtomicBool::new(false) })
    }

    /// Sends the backup to every member, and returns the index of the restore entry once it is
    /// committed. If `given_up` returns true before the leader is asked, nothing is replaced.
    ///
    /// # Errors
    /// `Unknown` if the entry may be committed; after any other error it is not.
    pub(super) async fn run(
        self,
        meta: SnapshotMeta,
        body: Chunks,
        given_up: impl Fn() -> bool + Sync,
    ) -> Result<Index> {
        info!(self.replica.logger, "sending a backup to all members"; "bytes" => meta.size);

        let mut has_sent_file = false;
        let steps = async {
            self.ask_all(Step::Begin(meta.to_pb()), &given_up).await?;
            self.send(body, &given_up).await?;
            has_sent_file = true;
            self.ask_all(Step::Finish(true), &given_up).await?;
            self.ask_leader(self.number, &given_up).await
        };
        let replaced = steps.await;

        if replaced.is_err() {
            // A member that misses the cancellation removes its part of the file later.
            join_all(self.membership.members.iter().map(|m| self.ask(m, Step::Cancel(true)))).await;

            // Members delete a complete file only when the membership ends. That is also needed
            // after a lack of space, because the file of an earlier attempt may be what fills the
            // disk.
            if has_sent_file || self.lacks_space.load(Ordering::Relaxed) {
                self.drop_files().await;
            }
        }
        replaced
    }

    /// Ends this membership, so that no backup that was sent to it can be restored any more (R60).
    #[cfg(feature = "groups")]
    pub(crate) async fn fence(self) -> Result<()> {
        let replica = self.replica.clone();
        let caller = replica.host.caller().ok_or(Error::ShuttingDown)?;
        let ended = caller.spawn(async move { self.end_membership().await });
        ended.await.map_err(|_| Error::ShuttingDown)?
    }

    /// Appends a restore entry that names no file, unless the membership has changed already.
    /// Every restore entry counts as a change of the membership, and a backup is valid only for the
    /// membership that it was sent to (R27).
    async fn end_membership(&self) -> Result<()> {
        // The number 0 names no file. `Membership` means that this membership has ended already.
        match self.ask_leader(0, &|| false).await {
            Ok(_) | Err(Error::Membership(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Makes the members delete their backup files.
    async fn drop_files(&self) {
        if let Err(error) = self.end_membership().await {
            warn!(self.replica.logger, "could not make the members delete the backup file: \
                it stays until the next restore or membership change"; "reason" => %error);
        }
    }

    /// Sends the chunks of the backup to every member.
    async fn send(&self, mut body: Chunks, given_up: GivenUp<'_>) -> Result<()> {
        let mut offset = 0;
        while !given_up() {
            let data = body.next().await?;
            if data.is_empty() {
                return Ok(());
            }
            let end = offset + data.len() as u64;
            self.ask_all(Step::Piece(pb::Piece { offset, data }), given_up).await?;
            offset = end;
        }
        Err(Error::Timeout)
    }

    /// Runs one step on every member. Steps are idempotent, so they are retried after a lost
    /// answer.
    async fn ask_all(&self, step: Step, given_up: GivenUp<'_>) -> Result<()> {
        let config = &self.replica.config;
        let step = &step;
        let ask_with_retries = |member| async move {
            let timeout = config.request_timeout;
            let mut retry = Retry::every(config.heartbeat);
            loop {
                let Err(error) = self.ask(member, step.clone()).await else { return Ok(()) };
                // For how long this kind of error is retried. Zero means not at all.
                let limit = match error {
                    Error::Unreachable { .. } => timeout,
                    // A lost response has already used up one timeout, so allow a second for the
                    // retry.
                    Error::Unknown { .. } => timeout * 2,
                    Error::Overloaded { .. } if given_up() => return Err(Error::Timeout),
                    // The member is still checking the backup, which takes as long as a restore.
                    Error::Overloaded { .. } if matches!(step, Step::Finish(_)) => {
                        retry = Retry::every(config.heartbeat);
                        Duration::MAX
                    }
                    // The member has a part of another backup, whose sender may have crashed.
                    Error::Overloaded { .. } => timeout + member::takeover(config),
                    _ => Duration::ZERO,
                };

                retry = retry.within(limit);
                if !retry.wait().await {
                    return Err(refused(member, error));
                }
            }
        };

        let results = join_all(self.membership.members.iter().map(ask_with_retries)).await;
        results.into_iter().collect()
    }

    /// Asks the leader for the entry that restores the file with this number. Returns its index.
    async fn ask_leader(&self, number: u64, given_up: GivenUp<'_>) -> Result<Index> {
        let config = &self.replica.config;
        let limit = config.request_timeout + config.election_timeout() * ELECTIONS;
        let mut retry = Retry::every(config.heartbeat).within(limit);
        let mut rotation = self.membership.members.iter().cycle();
        loop {
            if given_up() {
                return Err(Error::Timeout);
            }

            // `replica` does not know the leader of another group, so its members take turns.
            let leader = match self.link {
                Some(_) => rotation.next(),
                None => self.replica.leader().and_then(|l| self.membership.by_node(l.id)),
            };
            let answer = match leader {
                Some(leader) => self.ask(leader, Step::Commit(number)).await,
                None => Err(Error::NoLeader),
            };

            let may_retry = answer.as_ref().is_err_and(outcomes::may_retry);
            if !may_retry || !retry.wait().await {
                return answer;
            }
        }
    }

    async fn send_to(&self, peer: &Leader, request: pb::Request) -> Result<Answer> {
        let timeout = self.replica.config.request_timeout;
        let Some(link) = &self.link else { return self.replica.send(peer, request, timeout).await };
        let cluster_id = self.membership.cluster_id.to_bytes().to_vec().into();
        forward::response(
            peer,
            link.call(peer, pb::Request { cluster_id, ..request }, timeout).await,
        )
    }

    /// Runs one step on one member, once. Returns the index of the entry for `Step::Commit`, and
    /// otherwise 0. This node serves its own steps without the transport.
    async fn ask(&self, member: &Member, step: Step) -> Result<Index> {
        let begins = matches!(step, Step::Begin(_));
        let to = member.raft_id;
        let membership = self.membership.index;
        let request = pb::Restore { membership, number: self.number, to, step: Some(step) };

        let view = self.replica.view();
        if self.link.is_none() && view.cluster().is_some_and(|(_, me)| me == to) {
            return match member::serve(&self.replica, request).await {
                Err(Error::DiskFull { reserve, .. }) if begins => {
                    self.lacks_space.store(true, Ordering::Relaxed);
                    Err(member::no_space(reserve))
                }
                result => result,
            };
        }

        let peer = view.reach(Leader { id: member.node_id, addr: member.addr.clone() });
        let request = pb::Request { restore: Some(Box::new(request)), ..pb::Request::default() };
        match self.send_to(&peer, request).await? {
            Answer::Done(done) => Ok(done.index),
            Answer::Refused(refused) if refused.code() == Code::Invalid => {
                Err(Error::Invalid(refused.message))
            }
            Answer::Refused(refused) => {
                self.lacks_space.fetch_or(refused.disk.is_some(), Ordering::Relaxed);
                Err(outcomes::error(&refused, 0, 0))
            }
            _ => Err(Error::unknown("the member sent an unexpected response")),
        }
    }
}

/// The error of a restore in which this member has failed a step.
fn refused(member: &Member, error: Error) -> Error {
    let node = member.node_id;
    let why = match error {
        Error::Invalid(why) => {
            return Error::Invalid(format!(
                "the program of node {node} cannot read the state in the backup, so nothing was \
                 replaced: {why}"
            ));
        }
        Error::Overloaded { .. } => "another backup is being restored".to_owned(),
        Error::Membership(why) | Error::WrongCluster(why) => why,
        Error::Unknown { reason } | Error::Unreachable { reason, .. } => {
            format!("that node does not answer ({reason}): start it or remove it")
        }
        other => other.to_string(),
    };
    Error::not_ready(format!(
        "every member needs the backup, and node {node} did not take it: {why}"
    ))
}
