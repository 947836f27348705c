//! Backups that replace the state of the running cluster (R27). Each is the state of a running
//! Store, and goes through the real files.

use std::io::Cursor;

use super::applier::state_of;
use super::marks::Mark;
use super::schedule::SECOND;
use super::stopping::Cause;
use super::world::{What, World};
use crate::call::reply::reply;
use crate::consensus::node::event::Work;
use crate::consensus::node::event::{Event, RestoreEvent};
use crate::consensus::replica::whole_state::{check_backup_index, check_restore};
use crate::store::skipping::resumes;
use crate::store::stream::Snapshot;
use crate::types::{BackupId, Index, Membership, NodeId, Position};

impl World {
    /// Takes a backup and stages it on every member. Requests its entry twice, after random delays,
    /// so that the restore discards writes.
    pub(super) fn send_backup(&mut self, number: u64) {
        let Some(members) = self.churn.newest().filter(|_| self.takes_backups()) else { return };
        let Some(id) = self.any_up() else { return };
        let Some(r) = self.machines.get_mut(&id).and_then(|m| m.running()) else { return };
        // Such a Store refuses a capture, so an operator would get no backup from it either.
        if resumes(&*r.store) {
            return;
        }
        let capture = state_of(&*r.store);
        let body = self.caller.must(id, "capture", None, capture);
        let body = body.unwrap_or_else(|e| panic!("capture fails in the Store: {e}"));
        let mut backup = BackupId { membership: members.index, number };
        if self.stage(&members, backup, &body).is_none() {
            backup.number = 0;
        }
        self.oracle.backups.insert(number, body);
        for latest in [SECOND / 2, 4 * SECOND] {
            let delay = self.chance.fault.below(latest);
            self.schedule.after(delay, What::Replace(backup));
        }
    }

    fn takes_backups(&self) -> bool {
        let mut running = self.machines.values().filter_map(|m| m.process());
        self.subject.mixed
            || running.any(|r| r.store.applied().is_some() && r.store.restores_at_any_index())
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
        if let Some(leader) = self.leader().filter(|_| !self.faults_stopped) {
            self.request(
                leader,
                Event::Restore(RestoreEvent::ReplaceState { backup, reply: reply(None).0 }),
            );
        }
    }

    /// The Store of a node restores the backup that the entry at `index` names.
    pub(super) fn restore_backup(
        &mut self,
        id: NodeId,
        epoch: u64,
        index: Index,
        backup: BackupId,
    ) -> Result<(), Cause> {
        let Some(r) = self.machines.get_mut(&id).and_then(|m| m.running()) else { return Ok(()) };
        let body = match r.snapshots.open_backup(backup).and_then(|reader| reader.read_all()) {
            Err(_) if r.jobs.covers(index) => return Ok(()),
            body => body.map_err(|e| Cause::Files(e.into()))?,
        };
        self.oracle.restores_backup(id, index, backup.number, &body);
        self.clients.first_restore.get_or_insert(self.stats.events);
        let mut snapshot = Snapshot::new(index, body.len() as u64, Cursor::new(body));
        let restored = self.caller.must(id, "restore", None, r.store.restore_from(&mut snapshot));
        let failed = |error| Cause::Store(error, None);
        check_restore(&snapshot, Ok(restored)).map_err(|e| failed(e.of_backup(None)))?;
        check_backup_index(index, r.store.applied()).map_err(failed)?;
        r.applied = index;
        self.note(|| format!("the Store of node {id} restores a backup at {index}"));
        self.hit(Mark::StateReplaced);
        self.compare_state(id, "after restoring a backup");
        self.report_deadline(id);
        self.complete(id, epoch, Event::Applied { index, batch: Work::default() });
        Ok(())
    }
}
