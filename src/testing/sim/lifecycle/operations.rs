//! What an operator does to a cluster, as the manual describes it.

use std::io::{self, Cursor, Write};
use std::path::Path;
use std::sync::{Arc, Mutex};

use super::machine::{Call, Machine};
use super::network::NAME;
use super::world::World;
use crate::base::lock::lock;
use crate::offline::{self, RecoverOptions};
use crate::storage::vfs::Vfs;
use crate::testing::vfs::FaultyVfs;
use crate::types::NodeId;

/// The number of operations after the bootstrap.
const OPERATIONS: usize = 4;
/// A write with which a Store begins. No client makes it.
pub(super) const CONTENTS: u64 = 1 << 40;
/// The longest time with faults in one operation.
pub(super) const FAULT_SECONDS: u64 = 6;

impl World {
    /// Panics if a rule is broken.
    pub(super) async fn run(&mut self) {
        if self.rng.one_in(4) {
            self.bootstrap_with_conflicting_settings().await;
        }
        self.bootstrap().await;
        for _ in 0..OPERATIONS {
            self.converge().await;
            self.update_lists();
            let (id, size) = (self.any(), self.machines.len());
            match self.rng.below(14) {
                0 if size > 1 => self.leave(id).await,
                1 | 2 if size > 1 => self.remove(id).await,
                3 if size > 1 => self.rejoin(id).await,
                4 if size > 2 => self.replace_disk(id).await,
                5 => self.move_machines(id).await,
                6 => self.restore(id).await,
                7 => self.recover(id).await,
                8 => self.mistype_node_id(id).await,
                9 if size > 1 => self.start_old_copy(id).await,
                10 | 11 if size > 1 => self.resync(id).await,
                _ => self.join(),
            }
        }
        self.converge().await;
        if self.checks.scrub_every.is_some() {
            let id = self.any();
            self.rot(id).await;
            self.converge().await;
        }
        if self.machines.len() > 2 {
            self.act_on_promises().await;
        }
    }

    pub(super) fn new_addr(&mut self) -> String {
        self.names += 1;
        format!("host{}:1", self.names)
    }

    /// Adds a machine with an empty disk, under a node id that was never used.
    pub(super) fn add_machine(&mut self) -> NodeId {
        let (addr, id) = (self.new_addr(), self.counts.of("machines") + 1);
        self.counts.add("machines", 1);
        let mut machine = Machine::new(id, addr, self.config.clone(), Call::Lead);
        machine.database = self.has_databases.then(Arc::default);
        self.machines.insert(id, machine);
        id
    }

    /// Gives each machine the current addresses for its next start, with either way to start.
    pub(super) fn update_lists(&mut self) {
        let addrs = self.addrs();
        for machine in self.machines.values_mut() {
            let others: Vec<_> = addrs.iter().filter(|a| **a != machine.addr).cloned().collect();
            machine.config.bootstrap_expect = None;
            machine.config.peers.clone_from(&others);
            machine.call = match self.rng.below(3) {
                0 if !others.is_empty() => Call::Join(others),
                _ => Call::Start(addrs.clone()),
            };
        }
    }

    async fn bootstrap(&mut self) {
        let size = self.rng.pick(&[1, 2, 3, 3, 3, 4, 5]);
        (0..size).for_each(|_| _ = self.add_machine());
        let (addrs, kind) = (self.addrs(), self.rng.below(4));
        // With seeds or a common name, one of four or five machines is not an initial member.
        let expect = if size > 3 { size - 1 } else { size };
        for machine in self.machines.values_mut() {
            (machine.call, machine.config.bootstrap_expect) = match kind {
                0 => (Call::Start(addrs.clone()), Some(expect)),
                1 if size > 1 => (Call::Start(vec![NAME.to_owned()]), Some(expect)),
                2 if machine.id == 1 => (Call::Lead, None),
                2 => (Call::Join(addrs[..1].to_vec()), None),
                _ => (Call::Start(addrs.clone()), None),
            };
        }
        let has_trial = size > 1 && self.rng.one_in(if kind == 2 { 2 } else { 6 });
        let stale = if has_trial { Some(self.run_trial_cluster().await) } else { None };
        self.begin("bootstraps", 1, 2 * FAULT_SECONDS);
        // R48: the contents with which one Store begins reach all.
        let has_contents = self.rng.one_in(4);
        if has_contents {
            let id = if kind == 2 || expect < size { 1 } else { self.any() };
            self.note("initial contents", id);
            self.at(id).contents = vec![CONTENTS];
            // With seeds, that node may start too late to be an initial member.
            self.history = if kind == 0 && expect < size { Vec::new() } else { vec![CONTENTS] };
        }
        // A lost disk is survived only if the cluster begins with three voters.
        let mut may_lose_disk = size > 2 && kind != 2 && !has_contents;
        while self.has_faults() && may_lose_disk {
            self.tick().await;
            if self.rng.one_in(60) {
                let id = self.any();
                self.wipe(id).await;
                may_lose_disk = false;
            }
        }
        if let Some(stale) = stale {
            self.serve_beside(stale).await;
        }
    }

    pub(super) async fn wipe(&mut self, id: NodeId) {
        self.note("lost disks", id);
        self.power_off(id).await;
        self.at(id).disk = FaultyVfs::new();
        self.at(id).database = self.has_databases.then(Arc::default);
    }

    fn join(&mut self) {
        let id = self.add_machine();
        self.update_lists();
        self.begin("joins", id, FAULT_SECONDS);
    }

    async fn leave(&mut self, id: NodeId) {
        self.begin("leaves", id, FAULT_SECONDS);
        self.at(id).is_leaving = true;
        while self.machines.contains_key(&id) {
            self.call(id, |mailbox| async move { mailbox.leave().await }).await;
        }
    }

    async fn remove(&mut self, id: NodeId) {
        self.begin("removals", id, FAULT_SECONDS);
        self.at(id).is_leaving = true;
        // The leader may stop after it has reported the commit, and before it has recorded it.
        let leader = self.at(id).status().leader_id;
        self.plan_disk_fault(leader, 6);
        self.retry(|mailbox| async move { mailbox.remove(id).await }).await;
        while self.machines.contains_key(&id) {
            self.tick().await;
        }
    }

    /// A node with `Config::rejoin` leaves. When it is restarted, it joins as a new member.
    async fn rejoin(&mut self, id: NodeId) {
        let incarnation = |machine: &Machine| {
            let own = machine.status().members.into_iter().find(|member| member.id == id);
            own.map(|member| member.incarnation)
        };
        let old = incarnation(self.at(id));
        self.power_off(id).await;
        (self.at(id).is_leaving, self.at(id).config.rejoin) = (true, true);
        self.begin("rejoins", id, FAULT_SECONDS);
        loop {
            match incarnation(self.at(id)) {
                now if now == old => {
                    self.call(id, |mailbox| async move { mailbox.leave().await }).await;
                }
                Some(_) => break,
                None => self.tick().await,
            }
        }
        self.converge().await;
        self.power_off(id).await;
        (self.at(id).is_leaving, self.at(id).config.rejoin) = (false, false);
    }

    async fn replace_disk(&mut self, id: NodeId) {
        self.wipe(id).await;
        if self.rng.one_in(2) {
            self.start_alone(id).await;
        }
        self.begin("replacements", id, FAULT_SECONDS);
    }

    /// One machine gets a new address, or two exchange theirs.
    async fn move_machines(&mut self, id: NodeId) {
        let other = self.any();
        let (old, new) = match other == id {
            true => (String::new(), self.new_addr()),
            false => (self.at(id).addr.clone(), self.at(other).addr.clone()),
        };
        for (id, addr) in [(other, old), (id, new)] {
            self.power_off(id).await;
            self.at(id).addr = addr;
        }
        self.begin("moves", id, FAULT_SECONDS);
    }

    /// Takes a backup, writes more, and restores the backup into the running cluster.
    async fn restore(&mut self, id: NodeId) {
        self.begin("backups", id, 2);
        self.writes = false;
        let take = |mailbox: crate::mailbox::Mailbox| async move {
            let file = File::default();
            mailbox.backup(file.clone()).await.map(|_| lock(&file.0).clone())
        };
        let backup = self.retry(take).await;
        let (before, first_new) = (self.history.clone(), self.counts.of("writes"));
        self.writes = true;
        self.converge().await;
        let overwritten = self.history.clone();
        self.begin("restores", id, FAULT_SECONDS);
        self.writes = false;
        self.retry(|mailbox| {
            let backup = Cursor::new(backup.clone());
            async move { mailbox.restore_from(backup).await }
        })
        .await;
        self.history.clear();
        self.converge().await;
        // An earlier write with an unknown outcome may have been applied just before the backup.
        let is_backup = self.history.starts_with(&before) && overwritten.starts_with(&self.history);
        let is_old = self.history.iter().all(|write| *write < first_new || *write == CONTENTS);
        assert!(is_backup && is_old, "L4: {:?} is restored for {before:?}", self.history);
        self.writes = true;
    }

    /// All machines but one lose their disks. That one is recovered, and the others join it.
    async fn recover(&mut self, id: NodeId) {
        let others: Vec<NodeId> = self.machines.keys().copied().filter(|o| *o != id).collect();
        for id in others.iter().copied().chain([id]) {
            self.power_off(id).await;
        }
        self.cluster = None;
        self.recover_directory(id);
        if let Some(second) = others.first().filter(|_| self.rng.one_in(2)) {
            self.recover_two(id, *second).await;
        }
        for other in others {
            self.wipe(other).await;
        }
        self.begin("recoveries", id, FAULT_SECONDS);
    }

    pub(super) fn recover_directory(&mut self, id: NodeId) {
        let disk: Arc<dyn Vfs> = Arc::new(self.at(id).disk.clone());
        let options = RecoverOptions { force: true, ..RecoverOptions::default() };
        let recovered = offline::recover_named(&disk, Path::new("/data"), id, &options);
        recovered.unwrap_or_else(|e| panic!("L3: node {id} cannot be recovered: {e}"));
    }
}

/// A backup in memory.
#[derive(Clone, Default)]
pub(super) struct File(pub(super) Arc<Mutex<Vec<u8>>>);

impl Write for File {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        lock(&self.0).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
