//! The part of a resync that runs on the node whose state is replaced.
//!
//! That node is the *target*, and the member whose state it takes is the *source*. One attempt has
//! these steps (R34):
//! 1. The target gives up leadership, if it has it.
//! 2. It copies its old state to a backup file.
//! 3. It *pauses* its Store, which then gets no further job. A random *ticket* identifies that
//!    pause and the download.
//! 4. It lets the leader's log advance beyond the paused Store, and downloads a snapshot that
//!    covers this index. So the applied index never goes back.
//! 5. It checks the snapshot, and hands it to the node, which decides whether the Store restores
//!    it.
//!
//! Invariants:
//! - A source has answered before the node gives up leadership, and again before the pause.
//! - The backup of the old state is durable before the Store is paused.
//! - The node gets a snapshot only after its file is durable and has passed
//!   `Store::check_snapshot`.
//! - The backup stays if and only if the state may have been replaced, or the node stops. So the
//!   work runs in a task that outlives its caller, and cannot be cancelled while a backup is
//!   renamed or after the node has received the snapshot.

use std::convert::Infallible;
use std::path::PathBuf;

use futures::future::Shared;
use futures::{FutureExt, TryStreamExt};
use slog::{info, warn};
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::files::{self, Partial};
use super::wire::{self, Open, Step};
use super::{Resynced, await_applied};
use crate::admin::chunks::on_thread;
use crate::base::lock::lock;
use crate::base::logger::ALWAYS;
use crate::call::reply::reply;
use crate::call::retry::Retry;
use crate::config::{Durability, LONGEST_TIMEOUT};
use crate::consensus::node::event::{Event, Purpose, ResyncStep};
use crate::consensus::node::integrity::resync::sources;
use crate::consensus::replica::batch::reason_of;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::runtime::driver::data_dir::random_number;
use crate::storage::snapshot::CHUNK;
use crate::store::stream::Snapshot;
use crate::types::{Index, NodeId, SnapshotMeta, sessions};

/// How often a resync is attempted before it fails. Each attempt uses the next possible source.
const MAX_ATTEMPTS: usize = 4;

/// One resync of this node, across its attempts.
struct Target {
    /// Its deadline limits each wait for a peer or for the log.
    mailbox: Mailbox,
    id: NodeId,
    /// The source that the operator has named.
    named: Option<NodeId>,
    /// The backup of the old state, once an attempt has written it.
    backup: Option<PathBuf>,
    /// Completes when the caller has gone away.
    cancelled: Shared<oneshot::Receiver<()>>,
}

/// Replaces the state of this node. Dropping the future cancels the resync.
///
/// # Errors
/// `Unknown` if the state may have been replaced; otherwise `Invalid` or `NotReady`.
pub(super) async fn run(mailbox: Mailbox, named: Option<NodeId>) -> Result<Resynced> {
    let caller = mailbox.replica.host.caller().ok_or(Error::ShuttingDown)?;
    let (_caller_guard, cancelled) = oneshot::channel();
    let ended = caller.run(replace(mailbox, named, cancelled)).await;
    ended.ok_or_else(|| Error::unknown("the node has stopped during its resync"))?
}

/// The task behind [`run`].
async fn replace(
    mailbox: Mailbox,
    named: Option<NodeId>,
    cancelled: oneshot::Receiver<()>,
) -> Result<Resynced> {
    let id = mailbox.watch().borrow().id;
    let logger = mailbox.replica.logger.clone();
    let mailbox = Mailbox::new(mailbox.replica);
    let mut target = Target { mailbox, id, named, backup: None, cancelled: cancelled.shared() };

    let (index, source) = match target.retry().await {
        Ok(installing) => installing,
        Err(error) => {
            target.remove_backup().await;
            let is_final = matches!(error, Error::Invalid(_));
            let why = wire::reason(error);
            warn!(logger, "a resync has failed, and the state is unchanged"; "reason" => &why);
            let reason = format!("the state of node {id} was not replaced: {why}");
            return Err(if is_final { Error::Invalid(reason) } else { Error::not_ready(reason) });
        }
    };

    let Target { mailbox, backup, .. } = target;
    await_applied(&mailbox.with_timeout(LONGEST_TIMEOUT), index).await.map_err(|error| {
        Error::unknown(format!(
            "node {id} has not finished restoring the state of node {source} ({error}): see its \
             log"
        ))
    })?;
    info!(logger, #ALWAYS, "a resync has replaced the state"; "index" => index, "source" => source,
        "backup" => backup.as_ref().map(|path| path.display().to_string()));
    Ok(Resynced { index, source, backup })
}

impl Target {
    /// Repeats the attempt until one succeeds, or up to `MAX_ATTEMPTS` times. Returns the index and
    /// the source of the snapshot, once its installation can no longer be cancelled.
    async fn retry(&mut self) -> Result<(Index, NodeId)> {
        let mut attempts = 0;
        loop {
            let error = match self.attempt(attempts).await {
                Ok(installing) => return Ok(installing),
                Err(error) => error,
            };

            attempts += 1;
            let is_final =
                matches!(error, Error::Invalid(_) | Error::Overloaded { .. } | Error::ShuttingDown);
            if is_final || attempts == MAX_ATTEMPTS || self.is_cancelled() {
                return Err(error);
            }
            let replica = &self.mailbox.replica;
            info!(replica.logger, "a resync will be tried again"; "reason" => %error);
            sleep(replica.config.election_timeout()).await;
        }
    }

    fn is_cancelled(&self) -> bool {
        self.cancelled.clone().now_or_never().is_some()
    }

    /// Runs `work`, and drops it if the caller goes away.
    async fn unless_cancelled<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            biased;
            _ = self.cancelled.clone() => {
                Err(Error::not_ready("the resync was cancelled"))
            }
            ended = work => ended,
        }
    }

    /// Makes this node a follower whose Store has applied everything that it has proposed.
    async fn step_down(&self, attempts: usize) -> Result<()> {
        // Check first that a source answers, so that a resync which must fail does not move
        // leadership. A leader without a known difference has no source yet. Its source will be its
        // successor, which must be running to take over.
        if !self.sources()?.is_empty() {
            self.running_source(attempts).await?;
        }

        // Tell the named source and this node of the operator's choice. This node may lag so far
        // that it first needs a snapshot from the leader, and a leader that differs sends one only
        // if it is named (R49).
        if let Some(source) = self.named {
            let replica = &self.mailbox.replica;
            let target = self.id;
            replica.inbox.complete(Event::Resync(ResyncStep::Name { source, target }));
            // The answer is not needed: the later steps fail if the source sends no snapshot.
            drop(wire::send(replica, source, 0, Step::Name(target)).await?);
        }

        files::require_space(&self.mailbox.replica, 0).await?;
        self.mailbox.resign().await?;

        // Let the leader's log advance, and apply it up to there. A former leader must answer its
        // proposers before its Store is paused. The new entry also makes the backup a new snapshot,
        // and not an old file of the same index.
        let commit = self.mailbox.status().await?.commit;
        await_applied(&self.mailbox, self.advance(commit).await?).await
    }

    /// Steps down, keeps a backup, pauses the Store, and downloads a snapshot for it (R34). Returns
    /// as [`Target::retry`] does.
    async fn attempt(&mut self, attempts: usize) -> Result<(Index, NodeId)> {
        self.unless_cancelled(self.step_down(attempts)).await?;

        if self.backup.is_none() && self.mailbox.replica.config.durability == Durability::Fsync {
            let is_in_group = self.mailbox.replica.is_hosted();
            let no_backup = |error| no_backup(error, is_in_group);
            let copy = async { self.copy_state().await.map_err(no_backup) };
            let mut file = self.unless_cancelled(copy).await?;
            let number = random_number()? as u32;
            let kept = file.take(move |dir, writer| dir.keep_replaced_state(writer, number));
            self.backup = Some(kept.await.map_err(no_backup)?);
        }

        let source = self.unless_cancelled(self.running_source(attempts)).await?;
        let ticket = random_number()?;
        let (outcome, decided) = reply(None);
        let pause = |reply| Event::Resync(ResyncStep::Pause { ticket, outcome, reply });
        let paused = self.mailbox.ask(pause).await?;

        // `transfer` ends only with an error. After a successful download it waits for ever, and
        // the node reports through `decided` whether it installs the snapshot. The node can also
        // end the pause earlier, which cancels the download.
        let mut index = 0;
        let transfer = async {
            let above = self.unless_cancelled(self.advance(paused)).await?;
            let download = self.unless_cancelled(self.download(source, ticket, above));
            index = download.await.map_err(|error| match error {
                Error::Invalid(_) | Error::ShuttingDown => error,
                error => Error::not_ready(format!(
                    "no snapshot from node {source}: {}",
                    wire::reason(error)
                )),
            })?;
            std::future::pending::<Result<Infallible>>().await
        };
        tokio::select! {
            biased;
            outcome = decided.wait(LONGEST_TIMEOUT) => outcome?,
            Err(error) = transfer => return Err(error),
        }
        Ok((index, source))
    }

    /// The members whose state this node may take.
    fn sources(&self) -> Result<Vec<NodeId>> {
        let leader = self.mailbox.watch().borrow().leader_id;
        match self.named {
            Some(source) => Ok(vec![source]),
            None => {
                sources(lock(&self.mailbox.replica.replicas).difference.as_ref(), self.id, leader)
            }
        }
    }

    /// The first possible source that answers. Each attempt begins with another one.
    async fn running_source(&self, attempts: usize) -> Result<NodeId> {
        let sources = self.sources()?;
        let mut silent = Vec::new();
        for &source in sources.iter().cycle().skip(attempts).take(sources.len()) {
            let answer = wire::send(&self.mailbox.replica, source, 0, Step::Probe(true)).await;
            match answer.and_then(wire::decode_result) {
                Ok(_) => return Ok(source),
                Err(Error::ShuttingDown) => return Err(Error::ShuttingDown),
                Err(error) => silent.push(format!("node {source}: {}", wire::reason(error))),
            }
        }

        if silent.is_empty() {
            return Err(Error::NoLeader);
        }
        let silent = silent.join("; ");
        let reason = format!("the source does not answer ({silent}): start it, and try again");
        Err(Error::not_ready(reason))
    }

    /// Returns an index above `above` that the leader's log has reached.
    async fn advance(&self, above: Index) -> Result<Index> {
        let replica = &self.mailbox.replica;
        let mut retry = Retry::every(replica.config.heartbeat).within(self.mailbox.timeout());
        loop {
            let answer = match replica.leader() {
                None => Err(Error::NoLeader),
                Some(leader) if leader.id == self.id => {
                    Err(Error::not_ready("that node is the leader again"))
                }
                Some(leader) => wire::send(replica, leader.id, 0, Step::Advance(above)).await,
            };
            match answer.and_then(wire::decode_result) {
                Ok(response) => return Ok(response.index),
                Err(error) if replica.leads() || !retry.wait().await => return Err(error),
                Err(_) => {}
            }
        }
    }

    /// Copies a new snapshot of the Store to a temporary file.
    async fn copy_state(&self) -> Result<Partial> {
        let replica = &self.mailbox.replica;
        let reader = self.mailbox.open_newest_snapshot(Purpose::Resync).await?;
        // Three files of about this size are needed: the backup, the snapshot of the source, and
        // the copy that a database restores it into.
        files::require_space(replica, reader.file_len().saturating_mul(3)).await?;

        let mut file = Partial::create(replica, reader.meta().clone()).await?;
        let mut body = files::chunks(reader, CHUNK);
        let unreadable = |error: std::io::Error| Error::not_ready(error.to_string());
        while let Some(chunk) = body.try_next().await.map_err(unreadable)? {
            file.write(chunk).await?;
        }
        Ok(file)
    }

    /// Removes the backup of a state that was not replaced, so that failures do not fill the disk.
    async fn remove_backup(&mut self) {
        let Some(path) = self.backup.take() else { return };
        let replica = &self.mailbox.replica;
        let removed = files::on_disk(replica, move |dir| dir.drop_replaced_state(&path)).await;
        if let Err(error) = removed {
            warn!(replica.logger, "the backup of a failed resync could not be removed";
                "error" => %error);
        }
    }

    /// Downloads a snapshot that covers `index`, and hands it to the node. Returns its index.
    async fn download(&self, source: NodeId, ticket: u64, index: Index) -> Result<Index> {
        let mailbox = &self.mailbox;
        let replica = &mailbox.replica;

        // The source responds without a header until its snapshot is ready.
        let open = Step::Open(Open { node: self.id, index, is_named: self.named.is_some() });
        let (header, record) = loop {
            let response = wire::ask(mailbox, source, ticket, open).await?;
            match response.header {
                Some(header) => break (header, response.data),
                None => sleep(replica.config.heartbeat).await,
            }
        };

        let meta = SnapshotMeta::from_pb(header).map_err(Error::not_ready)?;
        // A file at a lower index could replace a local snapshot.
        if meta.position.index < index {
            return Err(Error::not_ready(format!("its snapshot does not cover index {index}")));
        }
        let index = meta.position.index;
        let size = meta.size;
        let sessions = Box::new(sessions::recorded(record, index).map_err(Error::not_ready)?);
        // The file, and the copy that a database restores it into.
        files::require_space(replica, size.saturating_mul(2)).await?;

        info!(replica.logger, "receiving the snapshot of a resync"; "from" => source,
            "index" => index, "bytes" => size);
        let mut file = Partial::create(replica, meta.clone()).await?;
        let mut offset = 0;
        loop {
            let chunk = wire::ask(mailbox, source, ticket, Step::Read(offset)).await?.data;
            if chunk.is_empty() {
                break;
            }
            offset += chunk.len() as u64;
            file.write(chunk).await?;
        }

        self.check(&mut file, &meta, source).await?;
        if file.take(|_, writer| writer.finish()).await? != meta {
            return Err(Error::not_ready("another file of the same name is in use"));
        }

        let install = ResyncStep::Install { ticket, source, meta: Box::new(meta), sessions };
        replica.inbox.complete(Event::Resync(install));
        Ok(index)
    }

    /// Checks that the Store can read a snapshot, because a failed restore would stop the node.
    async fn check(&self, file: &mut Partial, meta: &SnapshotMeta, source: NodeId) -> Result<()> {
        let reader = file.read_back().await?;
        if (reader.meta().size, reader.meta().crc32) != (meta.size, meta.crc32) {
            return Err(Error::not_ready("it was damaged in transit"));
        }

        let check = self.mailbox.replica.check_snapshot;
        let index = meta.position.index;
        let size = meta.size;
        let read = move || {
            let mut snapshot = Snapshot::new(index, size, reader.into_body());
            let checked = check(&mut snapshot).map_err(reason_of);
            let read_failure = snapshot.failure().map(String::from);
            Ok((checked, read_failure))
        };
        // An error of reading the file comes first, because it says nothing about the program, and
        // another attempt may succeed.
        match on_thread("check", read).await?? {
            (_, Some(reason)) => Err(Error::not_ready(reason)),
            (Err(why), None) => Err(Error::Invalid(format!(
                "its program cannot read the snapshot of node {source} ({why}): run the same \
                 version of the program on both"
            ))),
            (Ok(()), None) => Ok(()),
        }
    }
}

fn no_backup(error: Error, is_in_group: bool) -> Error {
    let otherwise = if is_in_group {
        "repeat the resync: if the Store fails again, it rebuilds without a backup"
    } else {
        "stop the node, move its data directory and its Store aside, and start it again"
    };
    let reason = format!(
        "its old state cannot be kept as a backup: {}. If that cannot be fixed, {otherwise}",
        wire::reason(error)
    );
    Error::not_ready(reason)
}
