//! Moves snapshots between machines, chunk by chunk, through the real files of both sides.
//! [`transfer`] makes the decisions. However a transfer ends, its sender gets one event (H7).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::lasting::Defect;
use super::marks::Mark;
use super::plan::Knob;
use super::schedule::{SECOND, Time};
use super::world::{What, World};
use crate::consensus::node::event::{Event, SnapshotEvent, Transferred};
use crate::consensus::replica::transfer::{self, Receiver, Receiving};
use crate::error::StorageError;
use crate::storage::snapshot::SnapshotReader;
use crate::storage::snapshot::dir::SnapshotWriter;
use crate::types::{Index, Message, NodeId, RaftId};

/// The size of a chunk in bytes. It is small, so that transfers take several steps.
const CHUNK: usize = 512;

struct Transfer {
    from: NodeId,
    from_epoch: u64,
    to: NodeId,
    to_epoch: u64,
    peer: RaftId,
    reader: SnapshotReader,
    /// None after the receiver has closed the stream, or its process has ended.
    receiving: Option<Receiving<SnapshotWriter>>,
    /// If the connection broke silently, the time at which the sender gives up.
    gives_up: Option<Time>,
}

impl Transfer {
    fn has_file(&self) -> bool {
        self.receiving.as_ref().is_some_and(|receiving| receiving.file.is_some())
    }
}

#[derive(Default)]
pub(super) struct Transfers {
    open: BTreeMap<u64, Transfer>,
    count: u64,
    receivers: BTreeMap<NodeId, Receiver<SnapshotWriter>>,
}

impl Transfers {
    /// The indices of the snapshots that a machine is sending.
    pub(super) fn in_use(&self, id: NodeId) -> BTreeSet<Index> {
        let sent = self.open.values().filter(|t| t.from == id);
        sent.map(|t| t.reader.meta().position.index).collect()
    }

    /// Whether a machine is receiving a snapshot.
    pub(super) fn receiving(&self, id: NodeId) -> bool {
        self.open.values().any(|t| t.to == id && t.has_file())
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
        if let (Transferred::Unreadable(position), Some(r)) = (how, self.alive(id, epoch)) {
            r.snapshots.forget_number(position);
        }
        self.complete(id, epoch, Event::Snapshot(SnapshotEvent::Sent { to, how }));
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
        let opened = r.snapshots.open_numbered(position);
        let (mut reader, file) = opened.map_err(|e| transfer::read_failed(position, &e))?;
        let receiver = self.transfers.receivers.entry(to).or_default();
        // Simulated snapshots are small, so even those of one chunk are resumed.
        if transfer::offer(&mut message, reader.meta(), file, 0) {
            let held = receiver.held(sender, file).map_err(|_| broken())?;
            if transfer::resume(&mut message, held) {
                reader.skip(held.bytes, held.crc32);
                self.marks.hit(Mark::TransferResumed);
            }
        }
        let (receiving, _displaced) = receiver.accept(sender, message).map_err(|_| broken())?;
        let (from, receiving, gives_up) = (id, Some(receiving), None);
        Ok(Transfer { from, from_epoch, to, to_epoch, peer, reader, receiving, gives_up })
    }

    /// The next chunk arrives, or the transfer ends.
    pub(super) fn chunk(&mut self, number: u64) {
        let Some(mut transfer) = self.transfers.open.remove(&number) else { return };
        let continues = self.step_transfer(&mut transfer);
        if let Some(mut ended) = transfer.receiving.take_if(|_| continues != Ok(true)) {
            self.transfers.receivers.entry(transfer.to).or_default().release(&mut ended);
        }
        let how = match continues {
            Ok(true) => {
                let mut latency = self.latency(transfer.from, transfer.to);
                if let Some(Defect::Bandwidth(rate)) = self.defect_of(&[transfer.from, transfer.to])
                {
                    latency += CHUNK as Time * SECOND / rate;
                }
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
        let timeout = self.config.request_timeout.as_micros() as Time;
        t.gives_up = Some(self.now() + timeout);
        true
    }

    /// Returns whether the transfer continues, or how it has failed.
    fn step_transfer(&mut self, t: &mut Transfer) -> Result<bool, Transferred> {
        // A real chunk is larger than any packet.
        let hangs = matches!(self.defect_of(&[t.from, t.to]), Some(Defect::HangsAt(_)));
        let cut = hangs || !self.net.is_open(t.from, t.to);
        let sends = self.alive(t.from, t.from_epoch).is_some();
        // A transfer is too short to meet many partitions, so a lossy link breaks it, too.
        let lossy = !self.faults_stopped && t.has_file() && self.plan.get(Knob::Loss) > 0;
        if cut || (lossy && self.chance.net.one_in(4)) || !sends || t.gives_up.is_some() {
            return Err(Transferred::Broken);
        }
        let position = t.reader.meta().position;
        let unreadable = |error| {
            let damaged = matches!(error, StorageError::Corrupt { .. });
            let intact = !self.nemesis.rotten.contains(&t.from);
            assert!(!(damaged && intact), "R24: node {} finds damage in an intact file", t.from);
            transfer::read_failed(position, &error)
        };
        let chunk = t.reader.next_chunk(CHUNK).map_err(unreadable)?;
        if !t.has_file() {
            // One report is enough for the sender to pin the snapshot (R24).
            self.complete(
                t.from,
                t.from_epoch,
                Event::Snapshot(SnapshotEvent::Progress { to: t.peer, percent: 1 }),
            );
        }
        self.take_chunk(t, chunk).ok_or(Transferred::Broken)
    }

    /// The receiver's part. None if the transfer broke off.
    fn take_chunk(&mut self, t: &mut Transfer, chunk: Option<Bytes>) -> Option<bool> {
        let to = self.alive(t.to, t.to_epoch)?;
        let receiving = t.receiving.as_mut()?;
        if receiving.file.is_none() {
            receiving.open(|meta| to.snapshots.receive(meta)).ok()?;
        }
        if let Some(bytes) = chunk {
            return receiving.write(|file| file.write(&bytes)).ok().map(|()| true);
        }
        let message = receiving.finish(SnapshotWriter::finish).ok()?;
        to.input.deliver(receiving.from, &mut vec![message], usize::MAX);
        self.wake(t.to);
        Some(false)
    }

    /// A process has ended. The file that it was writing is lost, and its transfers break off.
    pub(super) fn transfers_break(&mut self, id: NodeId) {
        self.transfers.receivers.remove(&id);
        for t in self.transfers.open.values_mut().filter(|t| t.to == id) {
            t.receiving = None;
        }
    }
}
