//! Backups that replace the state of the running cluster (R27), through the real files.
//!
//! The checks of a run need a history that never goes back. So a backup here holds one command, which changes only
//! the digest of the state, and a Store applies it in place of a restore. If a node misses the entry, takes it twice or
//! lacks its file, the run fails.

use std::time::UNIX_EPOCH;

use bytes::Bytes;

use super::marks::Mark;
use super::schedule::SECOND;
use super::stopping::Cause;
use super::subject::{Act, Op};
use super::world::{What, World};
use crate::node::effect::Committed;
use crate::node::event::Event;
use crate::reply::reply;
use crate::types::{BackupId, Index, Membership, NodeId, Position};

impl World {
    /// Gives a backup to every member. If all have it, asks for its entry twice, each time a while later.
    pub(super) fn send_backup(&mut self, number: u64) {
        let Some(members) = self.churn.newest().filter(|_| self.subject.mixed) else { return };
        let mut backup = BackupId { membership: members.index, number };
        let body = Bytes::from(Op { id: !number, key: 0, act: Act::Add(0) }.encode());
        if self.stage(&members, backup, &body).is_none() {
            backup.number = 0;
        }
        self.oracle.backups.push(body);
        for latest in [SECOND / 2, 4 * SECOND] {
            let delay = self.chance.fault.below(latest);
            self.schedule.after(delay, What::Replace(backup));
        }
    }

    fn stage(&mut self, members: &Membership, backup: BackupId, body: &[u8]) -> Option<()> {
        for member in &members.members {
            let r = self.at(member.node_id).running().filter(|r| r.raft_id == member.raft_id)?;
            let position = Position { index: members.index, term: 1 };
            let mut writer = r.snapshots.create(position, members.clone()).ok()?;
            writer.write(body).ok()?;
            r.snapshots.keep_backup(backup, writer).ok()?;
        }
        Some(())
    }

    pub(super) fn ask_to_replace(&mut self, backup: BackupId) {
        if let Some(leader) = self.leader().filter(|_| !self.healed) {
            self.request(leader, Event::ReplaceState { backup, reply: reply(None).0 });
        }
    }

    /// The Store of a node reaches the entry.
    pub(super) fn reach_backup(
        &mut self,
        id: NodeId,
        epoch: u64,
        index: Index,
        backup: BackupId,
    ) -> Result<(), Cause> {
        let Some(r) = self.alive(id, epoch) else { return Ok(()) };
        let body = r.snapshots.open_backup(backup).and_then(|reader| reader.read_all());
        let body = body.map_err(|e| Cause::Files(e.into()))?;
        let data = [&(body.len() as u32).to_le_bytes(), &*body].concat().into();
        let term = self.oracle.committed.get(&index).map_or(0, |entry| entry.term);
        let before = self.oracle.contexts.range(..index).next_back();
        let time = before.and_then(|(_, context)| context.time.duration_since(UNIX_EPOCH).ok());
        let time = time.unwrap_or_default().as_millis() as u64;
        self.hit(Mark::StateReplaced);
        self.apply(
            id,
            epoch,
            vec![Committed { index, term, time, protocol: 1, data, replies: Vec::new() }],
        )
    }
}
