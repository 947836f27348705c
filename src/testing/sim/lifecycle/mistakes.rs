//! An operator's mistakes, which the nodes must refuse (L5). There are no faults meanwhile: a node
//! cannot detect a mistake while it reaches no other node.

use std::time::Duration;

use tokio::time::sleep;

use super::machine::{Call, Machine};
use super::world::World;
use crate::error::Error;
use crate::status::Role;
use crate::testing::vfs::FaultyVfs;
use crate::types::NodeId;

/// How long a node has to refuse a mistake, or to do damage.
const OBSERVED: Duration = Duration::from_secs(8);
const INTERVAL: Duration = Duration::from_millis(50);

impl World {
    /// Starts a machine that the world does not supervise.
    pub(super) fn start_stray(
        &mut self,
        id: NodeId,
        addr: String,
        call: Call,
        disk: FaultyVfs,
    ) -> Machine {
        let mut machine = Machine { disk, ..Machine::new(id, addr, self.config.clone(), call) };
        machine.start(&self.network, self.trace.logger(100 + id));
        machine
    }

    /// Two empty nodes have the same node id, different lists, or too few members.
    pub(super) async fn bootstrap_with_conflicting_settings(&mut self) {
        self.begin("conflicting settings", 0, 0);
        let addrs = [self.new_addr(), self.new_addr(), self.new_addr()];
        let (field, second_id, listed, min_members) =
            self.rng.pick(&[("id", 1, 2, 1), ("peers", 2, 3, 1), ("min_members", 2, 2, 3)]);
        let usual = std::mem::replace(&mut self.config.min_members, min_members);
        let mut errors = Vec::new();
        let pair = [(1, &addrs[0], 2), (second_id, &addrs[1], listed)].map(|(id, addr, listed)| {
            let call = Call::Start(addrs[..listed].to_vec());
            self.start_stray(id, addr.clone(), call, FaultyVfs::new())
        });
        self.config.min_members = usual;
        for mut machine in pair {
            errors.push(refusal(&mut machine).await);
        }
        let names_it = |e: &Error| matches!(e, Error::Config { field: f, .. } if *f == field);
        assert!(errors.iter().flatten().any(names_it), "L5: a wrong {field} gives {errors:?}");
    }

    /// A new machine asks to join under the node id of a running member.
    pub(super) async fn mistype_node_id(&mut self, id: NodeId) {
        self.begin("mistyped ids", id, 0);
        let (addr, call) = (self.new_addr(), Call::Start(self.addrs()));
        let error = refusal(&mut self.start_stray(id, addr, call, FaultyVfs::new())).await;
        assert!(matches!(error, Some(Error::Membership(_))), "L5: a used id gives {error:?}");
    }

    /// A node that has lost its disk is started without the addresses of the others. `lead` must
    /// fail, and `start` must join, because the members still connect to it.
    pub(super) async fn start_alone(&mut self, id: NodeId) {
        self.begin("starts without a list", id, 0);
        while !self.machines.values().any(|machine| machine.status().role == Role::Leader) {
            sleep(self.config.heartbeat).await;
        }
        let addr = self.at(id).addr.clone();
        let mut stray = self.start_stray(id, addr.clone(), Call::Lead, FaultyVfs::new());
        let error = refusal(&mut stray).await;
        assert!(matches!(error, Some(Error::ClusterExists { .. })), "L5: lead gives {error:?}");
        self.at(id).call = Call::Start(vec![addr]);
        self.at(id).config.peers.clear();
        self.converge().await;
        self.update_lists();
    }

    /// An old copy of a member's directory starts at another address. It must not take the place of
    /// the member.
    pub(super) async fn start_old_copy(&mut self, id: NodeId) {
        self.begin("old copies", id, 0);
        let copy = self.at(id).disk.fork();
        for _ in 0..2 {
            self.power_off(id).await;
            self.converge().await;
        }
        let (addr, call) = (self.new_addr(), Call::Start(self.addrs()));
        let mut stray = self.start_stray(id, addr, call, copy);
        observe(|| {
            let mut members = self.machines.values().flat_map(|machine| machine.status().members);
            let has_moved = members.any(|member| member.addr == stray.addr);
            assert!(!has_moved, "L5: a copy of node {id} has replaced its address");
        })
        .await;
        stray.kill().await;
    }

    /// A second directory is recovered, too, and both nodes start with their old lists.
    pub(super) async fn recover_two(&mut self, first: NodeId, second: NodeId) {
        self.begin("double recoveries", second, 0);
        self.recover_directory(second);
        for id in [first, second] {
            self.at(id).call = Call::Start(self.addrs());
            self.start_now(id);
        }
        let leads = |id| self.machines[&id].status().role == Role::Leader;
        observe(|| assert!(!(leads(first) && leads(second)), "L5: two recovered nodes lead")).await;
        self.at(second).kill().await;
    }
}

/// Repeats a check for the time of [`OBSERVED`].
pub(super) async fn observe(check: impl Fn()) {
    for _ in 0..OBSERVED.as_millis() / INTERVAL.as_millis() {
        sleep(INTERVAL).await;
        check();
    }
}

/// The error with which a node ends. None if it is still running after [`OBSERVED`].
async fn refusal(machine: &mut Machine) -> Option<Error> {
    observe(|| assert!(machine.status().role != Role::Leader, "L5: node {} leads", machine.id))
        .await;
    let ended = machine.process.as_mut()?.result.try_recv();
    machine.kill().await;
    ended.ok()?.err()
}
