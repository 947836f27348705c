//! Resyncs: a node takes the state of another one (R34). This models `admin::resync`, with the real
//! files of both nodes. The states are equal, so every check of the oracle must still hold.

use super::marks::Mark;
use super::schedule::{MS, SECOND, Time};
use super::world::{What, World};
use crate::call::reply::{Reply, Waiter, reply};
use crate::consensus::node::event::{Event, Purpose, ResyncStep, SnapshotEvent};
use crate::types::sessions::Sessions;
use crate::types::{Index, NodeId, SnapshotMeta};

/// A resync is cancelled after this time.
const PATIENCE: Time = 8 * SECOND;

/// One attempt. Dropping it cancels it.
#[derive(Debug)]
pub(super) struct Resync {
    id: NodeId,
    epoch: u64,
    source: NodeId,
    ticket: u64,
    deadline: Time,
    outcome: Waiter<()>,
    stage: Stage,
}

/// What a resync waits for.
#[derive(Debug)]
enum Stage {
    Pause(Waiter<Index>),
    Advance(Waiter<Index>),
    /// The Store of the source must apply this index.
    Apply(Index),
    Snapshot(Waiter<SnapshotMeta>),
    Sessions(Box<SnapshotMeta>, Vec<u8>, Waiter<Sessions>),
    Install,
}

impl World {
    pub(super) fn begin_resync(&mut self, ticket: u64) {
        let mut ids = self.ids(|m| m.node().is_some_and(|node| node.members().is_some()));
        let Some(id) = self.one_of(&ids) else { return };
        ids.retain(|other| *other != id);
        let Some(source) = self.one_of(&ids) else { return };
        self.note(|| format!("node {id} begins a resync from node {source}"));
        let (outcome, decided) = reply(None);
        let paused = self.ask_step(id, |reply| ResyncStep::Pause { ticket, outcome, reply });
        let (epoch, deadline) = (self.at(id).epoch, self.now() + PATIENCE);
        let (outcome, stage) = (decided, Stage::Pause(paused));
        self.continue_resync(Box::new(Resync {
            id,
            epoch,
            source,
            ticket,
            deadline,
            outcome,
            stage,
        }));
    }

    pub(super) fn continue_resync(&mut self, mut resync: Box<Resync>) {
        if matches!(resync.outcome.answer(), Some(Ok(()))) {
            return self.hit(Mark::Resynced);
        }
        let goes_on = !self.faults_stopped && self.now() < resync.deadline;
        if !goes_on || self.step_resync(&mut resync).is_none() {
            return self.hit(Mark::ResyncAbandoned);
        }
        let longest = self.chance.fault.pick(&[MS, 50 * MS, 500 * MS]);
        let delay = MS + self.chance.fault.below(longest);
        self.schedule.after(delay, What::Resync(resync));
    }

    /// None if the resync has failed. It continues although the node may have ended the pause,
    /// because the real one learns of that late, too.
    fn step_resync(&mut self, resync: &mut Resync) -> Option<()> {
        let &mut Resync { id, epoch, source, ticket, .. } = resync;
        self.alive(id, epoch)?;
        resync.stage = match &mut resync.stage {
            Stage::Pause(paused) => {
                let Some(above) = paused.answer() else { return Some(()) };
                let (above, leader) = (above.ok()?, self.leader()?);
                Stage::Advance(self.ask_step(leader, |reply| ResyncStep::Advance { above, reply }))
            }
            Stage::Advance(advanced) => {
                let Some(index) = advanced.answer() else { return Some(()) };
                Stage::Apply(index.ok()?)
            }
            Stage::Apply(index) if self.at(source).running()?.applied < *index => return Some(()),
            Stage::Apply(_) => {
                let (reply, taken) = reply(None);
                self.request(
                    source,
                    Event::Snapshot(SnapshotEvent::Take { purpose: Purpose::Resync, reply }),
                );
                Stage::Snapshot(taken)
            }
            Stage::Snapshot(taken) => {
                let Some(meta) = taken.answer() else { return Some(()) };
                let files = &self.at(source).running()?.snapshots;
                let reader = files.open_snapshot(meta.ok()?.position).ok()?;
                let (meta, body) = (reader.meta().clone(), reader.read_all().ok()?);
                let index = meta.position.index;
                let known = self.ask_step(source, |reply| ResyncStep::Sessions { index, reply });
                Stage::Sessions(Box::new(meta), body, known)
            }
            Stage::Sessions(meta, body, known) => {
                let Some(sessions) = known.answer() else { return Some(()) };
                let sessions = Box::new(sessions.ok()?);
                let mut file = self.alive(id, epoch)?.snapshots.receive(*meta.clone()).ok()?;
                file.write(body).ok()?;
                let meta = Box::new(file.finish().ok()?);
                self.complete(
                    id,
                    epoch,
                    Event::Resync(ResyncStep::Install { ticket, source, meta, sessions }),
                );
                Stage::Install
            }
            Stage::Install => return Some(()),
        };
        Some(())
    }

    fn ask_step<T>(&mut self, id: NodeId, step: impl FnOnce(Reply<T>) -> ResyncStep) -> Waiter<T> {
        let (reply, waiter) = reply(None);
        self.request(id, Event::Resync(step(reply)));
        waiter
    }
}
