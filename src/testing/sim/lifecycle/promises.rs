//! Acts on what health and `may_stop` promise, while links are cut and a replica is behind (R62).
//!
//! It ends a run. Time passes without ticks of the world, which would heal the faults.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::sleep;

use super::network::Network;
use super::world::World;
use crate::base::lock::lock;
use crate::base::rng::Rng;
use crate::mailbox::Mailbox;
use crate::types::NodeId;

/// Health notices a fault within this time.
pub(super) const NOTICE: Duration = Duration::from_secs(4);
/// How many writes a node misses. With most settings, it then needs a snapshot.
pub(super) const MISSED_WRITES: u64 = 18;
/// How often a write is tried through each remaining node.
pub(super) const ATTEMPTS: usize = 3;

/// Cuts up to two links, in one direction or both.
pub(super) fn cut_links(network: &Network, addrs: &[String], rng: &mut Rng) {
    for _ in 0..rng.below(3) {
        let [from, to] = [(); 2].map(|()| &addrs[rng.below(addrs.len() as u64) as usize]);
        match rng.one_in(3) {
            _ if from == to => {}
            true => network.links.cut_one_way(from, to),
            false => network.links.cut(from, to),
        }
    }
}

/// Nodes that may be stopped together, according to the health of any node or to `may_stop`.
pub(super) async fn promised(nodes: &BTreeMap<NodeId, Mailbox>, rng: &mut Rng) -> Vec<NodeId> {
    let mut ids: Vec<NodeId> = nodes.keys().copied().collect();
    let first = rng.below(ids.len() as u64) as usize;
    ids.rotate_left(first);
    let spare = |node: &Mailbox| {
        let status = node.watch().borrow().clone();
        node.health().spare.max(status.health().spare)
    };
    let spare = nodes.values().filter_map(spare).max().unwrap_or(0);
    if spare > 0 && rng.one_in(2) {
        ids.truncate(spare);
        return ids;
    }
    let asked = &nodes[&rng.pick(&ids)];
    for id in ids {
        // No Store fails here, so no group is down in a way that would excuse a restart.
        let answer =
            if rng.one_in(2) { asked.may_stop(id).await } else { asked.may_restart(id).await };
        if answer.is_ok() {
            return vec![id];
        }
    }
    Vec::new()
}

impl World {
    pub(super) async fn act_on_promises(&mut self) {
        if self.rng.one_in(5) {
            return self.remove_beside_a_stop().await;
        }
        if self.rng.one_in(2) {
            self.leave_behind().await;
        }
        cut_links(&self.network, &self.addrs(), &mut self.rng);
        sleep(NOTICE + Duration::from_millis(self.rng.below(3_000))).await;
        let stopped = promised(&self.mailboxes(), &mut self.rng).await;
        for id in &stopped {
            self.note("promised stops", *id);
            self.power_off(*id).await;
        }
        let is_kept = stopped.is_empty() || self.takes_a_write().await;
        assert!(is_kept, "R62: no write succeeds without {stopped:?}: {}", self.describe());
    }

    /// A voter has announced its stop when another one is to be removed.
    async fn remove_beside_a_stop(&mut self) {
        let (stopping, removed) = (self.any(), self.any());
        let nodes = self.mailboxes();
        let Some(node) = nodes.get(&stopping).filter(|_| stopping != removed) else { return };
        self.note("removals beside a stop", removed);
        // Every voter must be known to be fit, because an unfit one may always be removed.
        sleep(NOTICE).await;
        node.replica.announce_stop();
        sleep(Duration::from_millis(self.rng.below(2_000))).await;
        if node.remove(removed).await.is_ok() {
            self.power_off(removed).await;
        }
        self.power_off(stopping).await;
        assert!(self.takes_a_write().await, "R62: a removal ends the writes: {}", self.describe());
    }

    async fn leave_behind(&mut self) {
        let id = self.any();
        self.note("laggards", id);
        self.power_off(id).await;
        // Its leader keeps the log for a member that it has just heard.
        sleep(NOTICE).await;
        for _ in 0..MISSED_WRITES {
            assert!(self.takes_a_write().await, "L3: {}", self.describe());
        }
        *lock(&self.network.drops_snapshots) = true;
        let network = self.network.clone();
        let logger = self.trace.logger(id);
        self.at(id).start(&network, logger);
    }

    fn mailboxes(&self) -> BTreeMap<NodeId, Mailbox> {
        self.machines.iter().filter_map(|(id, machine)| Some((*id, machine.mailbox()?))).collect()
    }

    async fn takes_a_write(&mut self) -> bool {
        let nodes: Vec<Mailbox> = self.mailboxes().into_values().collect();
        for attempt in 0..ATTEMPTS * nodes.len() {
            let number = self.counts.of("writes");
            self.counts.add("writes", 1);
            if nodes[attempt % nodes.len()].propose(number.to_be_bytes().to_vec()).await.is_ok() {
                return true;
            }
        }
        false
    }
}
