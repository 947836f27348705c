//! Snapshots that are being sent to peers, chunk by chunk, through the real files of both sides. However a
//! transfer ends, its sender is told exactly once (H7), and is told whether its own file was the reason.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::marks::Mark;
use super::plan::Knob;
use super::schedule::Time;
use super::world::{What, World};
use crate::error::StorageError;
use crate::node::event::{Event, Transferred};
use crate::snapshot::SnapshotReader;
use crate::snapshot::dir::SnapshotWriter;
use crate::types::{Index, Message, NodeId, Position, RaftId};

/// The size of a chunk in bytes. It is small, so that transfers take several steps.
const CHUNK: usize = 512;

pub(super) struct Transfer {
    pub(super) from: NodeId,
    from_epoch: u64,
    to: NodeId,
    to_epoch: u64,
    peer: RaftId,
    sender: RaftId,
    message: Message,
    position: Position,
    reader: SnapshotReader,
    /// The number of the sender's file.
    file: u64,
    writer: Option<SnapshotWriter>,
    /// If the connection broke silently, the time at which the sender gives up.
    gives_up: Option<Time>,
}

#[derive(Default)]
pub(super) struct Transfers {
    open: BTreeMap<u64, Transfer>,
    count: u64,
    /// What each receiver has kept of a transfer that broke off, with the number of the sender's file (R24).
    partial: BTreeMap<NodeId, (u64, SnapshotWriter)>,
}

impl Transfers {
    /// The indices of the snapshots that a machine is sending.
    pub(super) fn in_use(&self, id: NodeId) -> BTreeSet<Index> {
        self.open.values().filter(|t| t.from == id).map(|t| t.position.index).collect()
    }

    /// Whether a machine is receiving a snapshot.
    pub(super) fn receiving(&self, id: NodeId) -> bool {
        self.open.values().any(|t| t.to == id && t.writer.is_some())
    }

    /// Whether a node is sending a snapshot to this peer (I16).
    pub(super) fn is_open(&self, from: NodeId, peer: RaftId) -> bool {
        self.open.values().any(|t| t.from == from && t.peer == peer)
    }
}

impl World {
    pub(super) fn send_snapshot(&mut self, id: NodeId, peer: RaftId, message: Message) {
        self.oracle.leaves(id, &message, self.is_stalled(id), None);
        let epoch = self.at(id).epoch;
        let transfer = match self.open_transfer(id, peer, message) {
            Ok(transfer) => transfer,
            Err(how) => return self.transferred(id, epoch, peer, how),
        };
        self.hit(Mark::SnapshotSent);
        self.transfers.count += 1;
        let number = self.transfers.count;
        let latency = self.latency(id, transfer.to);
        self.transfers.open.insert(number, transfer);
        self.schedule.after(latency, What::Chunk(number));
    }

    fn transferred(&mut self, id: NodeId, epoch: u64, to: RaftId, how: Transferred) {
        self.marks.hit_if(Mark::SnapshotLost, matches!(how, Transferred::Unreadable(_)));
        self.complete(id, epoch, Event::SnapshotSent { to, how });
    }

    fn open_transfer(
        &mut self,
        id: NodeId,
        peer: RaftId,
        mut message: Message,
    ) -> Result<Transfer, Transferred> {
        let broken = || Transferred::Broken;
        let to = self.route(id, peer).ok_or_else(broken)?;
        let there = self.machines.get(&to).filter(|m| m.raft_id == Some(peer));
        let to_epoch = there.ok_or_else(broken)?.epoch;
        if self.is_too_old(id, to) {
            return Err(Transferred::Broken);
        }
        let position = message.snapshot.as_deref().ok_or_else(broken)?.position;
        let from_epoch = self.at(id).epoch;
        let sender = self.at(id).raft_id.ok_or_else(broken)?;
        let r = self.at(id).running().ok_or_else(broken)?;
        let unreadable = |_| Transferred::Unreadable(position);
        let (mut reader, file) = r.snapshots.open_numbered(position).map_err(unreadable)?;
        let kept = self.transfers.partial.remove(&to).filter(|(of, _)| *of == file);
        let writer = kept.map(|(_, writer)| writer);
        if let Some((bytes, crc32)) = writer.as_ref().map(SnapshotWriter::written) {
            reader.skip(bytes, crc32);
            self.hit(Mark::TransferResumed);
        }
        // The metadata in the file is announced, like in the driver.
        message.announce(reader.meta());
        Ok(Transfer {
            from: id,
            from_epoch,
            to,
            to_epoch,
            peer,
            sender,
            message,
            position,
            reader,
            file,
            writer,
            gives_up: None,
        })
    }

    /// The next chunk arrives, or the transfer ends.
    pub(super) fn chunk(&mut self, number: u64) {
        let Some(mut transfer) = self.transfers.open.remove(&number) else { return };
        let how = match self.step_transfer(&mut transfer) {
            Ok(true) => {
                let latency = self.latency(transfer.from, transfer.to);
                self.transfers.open.insert(number, transfer);
                return self.schedule.after(latency, What::Chunk(number));
            }
            Ok(false) => Transferred::Arrived,
            Err(Transferred::Broken) if self.waits_on(&mut transfer) => {
                let at = transfer.gives_up.unwrap_or(0);
                self.transfers.open.insert(number, transfer);
                return self.schedule.at(at, What::Chunk(number));
            }
            Err(how) => {
                self.hit(Mark::TransferBroken);
                how
            }
        };
        let Transfer { from, from_epoch, peer, .. } = transfer;
        self.transferred(from, from_epoch, peer, how);
    }

    /// Whether the sender has not noticed yet that the transfer broke. On a silent link it notices
    /// only when its deadline passes.
    fn waits_on(&mut self, t: &mut Transfer) -> bool {
        let silent = self.is_silent(t.from, t.to);
        let sends = self.alive(t.from, t.from_epoch).is_some();
        if !silent || !sends || t.gives_up.is_some() {
            return false;
        }
        t.writer = None;
        let patience = self.config.request_timeout.as_micros() as Time;
        t.gives_up = Some(self.now() + patience);
        true
    }

    /// Returns whether the transfer is complete. An error says how else it ended.
    fn step_transfer(&mut self, t: &mut Transfer) -> Result<bool, Transferred> {
        let cut = self.net.is_cut(t.from, t.to) || self.net.is_cut(t.to, t.from);
        let sends = self.alive(t.from, t.from_epoch).is_some();
        // A transfer is too short to meet many partitions, so a link that loses messages breaks it, too.
        let lossy = !self.healed && t.writer.is_some() && self.plan.get(Knob::Loss) > 0;
        if cut || (lossy && self.chance.net.one_in(4)) || !sends || t.gives_up.is_some() {
            self.transfers.partial.extend(t.writer.take().map(|writer| (t.to, (t.file, writer))));
            return Err(Transferred::Broken);
        }
        let unreadable = |error| {
            let damaged = matches!(error, StorageError::Corrupt { .. });
            let intact = !self.nemesis.is_rotten(t.from);
            assert!(!(damaged && intact), "R24: node {} finds damage in an intact file", t.from);
            Transferred::Unreadable(t.position)
        };
        let chunk = t.reader.next_chunk(CHUNK).map_err(unreadable)?;
        if t.writer.is_none() {
            // One report is enough for the sender to pin the snapshot (R24).
            self.complete(t.from, t.from_epoch, Event::SnapshotProgress { to: t.peer, percent: 1 });
        }
        self.take_chunk(t, chunk).ok_or(Transferred::Broken)
    }

    /// The receiver's part. None if the transfer broke off.
    fn take_chunk(&mut self, t: &mut Transfer, chunk: Option<Bytes>) -> Option<bool> {
        let to = self.alive(t.to, t.to_epoch)?;
        if t.writer.is_none() {
            let meta = t.message.snapshot.clone()?;
            t.writer = Some(to.snapshots.receive(*meta).ok()?);
        }
        if let Some(bytes) = chunk {
            t.writer.as_mut()?.write(&bytes).ok()?;
            return Some(true);
        }
        t.writer.take()?.finish().ok()?;
        to.input.deliver(t.sender, vec![t.message.clone()], usize::MAX);
        self.wake(t.to);
        Some(false)
    }

    /// A process has ended. The file that it was writing is lost, and its transfers break off.
    pub(super) fn transfers_break(&mut self, id: NodeId) {
        self.transfers.partial.remove(&id);
        for t in self.transfers.open.values_mut().filter(|t| t.to == id) {
            t.writer = None;
        }
    }
}
