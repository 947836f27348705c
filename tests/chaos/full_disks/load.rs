//! Writes and reads through all nodes, and checks the answers against the outcomes of the writes.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use futures::future::try_join_all;
use support::deadline::Deadline;
use tokio::time::sleep;

use super::calls::{Call, Failed, Reply};
use super::rows::{Found, ROW_BYTES};
use crate::Failure;

/// For how long a call is retried, which covers an election or a restart.
const RETRY_FOR: Duration = Duration::from_secs(15);
/// A failed snapshot shows in the health until its retry, up to a minute later.
const HEALTHY_WITHIN: Duration = Duration::from_secs(90);
pub(super) const PAUSE: Duration = Duration::from_millis(50);
/// The groups under load, and the databases that a node keeps open. One more group is quiet, so a
/// read of it has to open its database.
pub(crate) const BUSY_GROUPS: usize = 2;
/// Concurrent inserts: one for each node and busy group.
const BURST: usize = 6;
const ROWS_PER_DELETE: usize = (1 << 20) / ROW_BYTES as usize;

/// The rows of a group. All others must be absent.
#[derive(Clone, Debug, Default)]
struct Ledger {
    acknowledged: BTreeSet<u32>,
    unknown: BTreeSet<u32>,
}

#[derive(Debug)]
pub(super) struct Load {
    nodes: Vec<(u64, String)>,
    groups: Vec<Ledger>,
    next_id: u32,
}

impl Load {
    pub(super) fn new(nodes: Vec<(u64, String)>, has_groups: bool) -> Self {
        let count = if has_groups { BUSY_GROUPS + 1 } else { 1 };
        Self { nodes, groups: vec![Ledger::default(); count], next_id: 0 }
    }

    pub(super) fn stored_bytes(&self) -> u64 {
        self.groups.iter().map(|group| group.acknowledged.len() as u64 * ROW_BYTES).sum()
    }

    /// The node id and the group of each replica.
    pub(super) fn replicas(&self) -> impl Iterator<Item = (u64, usize)> {
        (0..self.groups.len()).flat_map(|group| self.nodes.iter().map(move |node| (node.0, group)))
    }

    fn new_ids(&mut self, count: u32) -> Range<u32> {
        self.next_id += count;
        self.next_id - count..self.next_id
    }

    pub(super) async fn call(
        &self,
        node: u64,
        group: usize,
        call: &Call,
    ) -> Result<Reply, Failure> {
        let (_, http) = self.nodes.iter().find(|(id, _)| *id == node).ok_or("no such node")?;
        let place = || format!("{call:?} at node {node}, group {group}");
        let reply = call.send(http, group).await.map_err(|e| format!("{}: {e}", place()))?;
        match reply.iter().flatten().find(|(_, is_intact)| !is_intact) {
            Some((id, _)) => Err(format!("{}: row {id} is damaged", place()).into()),
            None => Ok(reply),
        }
    }

    async fn retry(
        &self,
        (node, group): (u64, usize),
        call: &Call,
        is_final: fn(&Reply) -> bool,
    ) -> Result<Option<Found>, Failure> {
        let limit = if matches!(call, Call::Health) { HEALTHY_WITHIN } else { RETRY_FOR };
        let deadline = Deadline::new(limit);
        loop {
            let reply = self.call(node, group, call).await?;
            if is_final(&reply) {
                return Ok(reply.ok());
            }
            deadline.check(format_args!("{call:?} at node {node}, group {group}: {reply:?}"))?;
            sleep(PAUSE).await;
        }
    }

    /// Waits until this call has succeeded at each replica.
    pub(super) async fn await_all(&self, call: &Call) -> Result<(), Failure> {
        for replica in self.replicas() {
            self.retry(replica, call, Reply::is_ok).await?;
        }
        Ok(())
    }

    fn record(&mut self, group: usize, id: u32, reply: &Reply) {
        let ledger = &mut self.groups[group];
        match reply {
            Ok(_) => ledger.acknowledged.extend([id]),
            Err(Failed::MaybeApplied(_)) => ledger.unknown.extend([id]),
            Err(Failed::DiskFull(_) | Failed::NotReady(_) | Failed::NotApplied(_)) => {}
        }
    }

    /// Sends [`BURST`] inserts and the reads of one replica at once. Returns the replies to the
    /// inserts.
    pub(super) async fn burst(&mut self) -> Result<Vec<Reply>, Failure> {
        let busy: Vec<_> = self.replicas().filter(|(_, group)| *group < BUSY_GROUPS).collect();
        let reader = busy[self.next_id as usize / BURST % busy.len()];
        let plan: Vec<_> = self.new_ids(BURST as u32).zip(busy.into_iter().cycle()).collect();
        let insert = async |&(id, (node, group))| self.call(node, group, &Call::Insert(id)).await;
        let inserts = try_join_all(plan.iter().map(insert));
        let (replies, _) = tokio::try_join!(inserts, self.read(reader))?;
        for (&(id, (_, group)), reply) in plan.iter().zip(&replies) {
            self.record(group, id, reply);
        }
        Ok(replies)
    }

    /// Inserts until each group has acknowledged a row through each node.
    pub(super) async fn await_writes(&mut self) -> Result<(), Failure> {
        for (node, group) in self.replicas().collect::<Vec<_>>() {
            let deadline = Deadline::new(RETRY_FOR);
            loop {
                let id = self.new_ids(1).start;
                let reply = self.call(node, group, &Call::Insert(id)).await?;
                self.record(group, id, &reply);
                let Err(e) = reply else { break };
                deadline
                    .check(format_args!("inserts fail at node {node}, group {group}: {e:?}"))?;
                sleep(PAUSE).await;
            }
        }
        Ok(())
    }

    /// Checks that a tiny command that writes this many bytes is refused.
    pub(super) async fn write_too_much(&mut self, node: u64, bytes: u64) -> Result<(), Failure> {
        let call = Call::Generate(self.new_ids(bytes.div_ceil(ROW_BYTES).try_into()?));
        match self.call(node, 0, &call).await? {
            Err(Failed::DiskFull(_)) => Ok(()),
            reply => Err(format!("{call:?} at node {node} got no DiskFull, but {reply:?}").into()),
        }
    }

    /// Deletes the oldest three quarters of each group, in pieces.
    pub(super) async fn delete_most(&mut self, node: u64) -> Result<(), Failure> {
        for group in 0..self.groups.len() {
            let ids = Vec::from_iter(self.groups[group].acknowledged.iter().copied());
            for piece in ids[..ids.len() * 3 / 4].chunks(ROWS_PER_DELETE) {
                let range = piece[0]..piece[piece.len() - 1] + 1;
                self.retry((node, group), &Call::Delete(range.clone()), Reply::is_ok).await?;
                self.groups[group].acknowledged.retain(|id| !range.contains(id));
            }
        }
        Ok(())
    }

    /// A stale read must succeed at the first attempt. A linearizable one must see the last
    /// acknowledged row, or name the disk as the cause of its failure. Returns whether it succeeded.
    async fn read(&self, (node, group): (u64, usize)) -> Result<bool, Failure> {
        let id = *self.groups[group].acknowledged.last().ok_or("the group has no row")?;
        if let Err(e) = self.call(node, group, &Call::ReadStale(id..id + 1)).await? {
            return Err(format!("a stale read fails at node {node}, group {group}: {e:?}").into());
        }
        let is_final = |reply: &Reply| {
            reply.is_ok() || matches!(reply, Err(Failed::NotReady(text)) if text.contains("disk"))
        };
        let found = self.retry((node, group), &Call::Read(id..id + 1), is_final).await?;
        if found.as_ref().is_some_and(Vec::is_empty) {
            return Err(format!("a read at node {node}, group {group} misses row {id}").into());
        }
        Ok(found.is_some())
    }

    /// Reads at each replica. Returns how many have answered the linearizable read.
    pub(super) async fn read_everywhere(&self) -> Result<usize, Failure> {
        let answers = try_join_all(self.replicas().map(|replica| self.read(replica))).await?;
        Ok(answers.into_iter().filter(|has_answered| *has_answered).count())
    }

    /// Checks all rows of each replica. The first replica decides the unknown outcomes, so the
    /// others must be equal to it, and so must all in a later audit.
    pub(super) async fn audit(&mut self) -> Result<(), Failure> {
        for (node, group) in self.replicas().collect::<Vec<_>>() {
            let found = self.retry((node, group), &Call::List, Reply::is_ok).await?;
            let found: BTreeSet<u32> = found.into_iter().flatten().map(|(id, _)| id).collect();
            let Ledger { acknowledged, unknown } = &mut self.groups[group];
            acknowledged.extend(std::mem::take(unknown).intersection(&found));
            let Some(id) = found.symmetric_difference(acknowledged).next() else { continue };
            let fault = match found.contains(id) {
                true => "is present, but was refused, deleted, or absent from another replica",
                false => "is absent, but was acknowledged, or present in another replica",
            };
            return Err(format!("row {id} at node {node}, group {group} {fault}").into());
        }
        Ok(())
    }
}
