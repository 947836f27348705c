//! Acts on what health and `may_stop` promise, while links are cut and a replica is behind (R62).

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::sleep;

use super::super::promises::{ATTEMPTS, MISSED_WRITES, NOTICE, cut_links, promised};
use super::machine::addr_of;
use super::world::World;
use crate::base::lock::lock;
use crate::storage::log::shared::GroupId;

impl World {
    pub(super) async fn act_on_promises(&mut self) {
        let listed = Vec::from_iter(self.listed().await.expect("a cluster at rest answers"));
        if !listed.is_empty() && self.rng.one_in(2) {
            let (group, name) = self.rng.pick(&listed);
            self.leave_behind(group, name).await;
        }
        let addrs: Vec<String> = self.ids().into_iter().map(addr_of).collect();
        cut_links(&self.setup.network, &addrs, &mut self.rng);
        sleep(NOTICE + Duration::from_millis(self.rng.below(3_000))).await;
        let running = self.machines.iter().filter_map(|(id, m)| Some((*id, m.process.as_ref()?)));
        let nodes: BTreeMap<_, _> = running.map(|(id, p)| (id, p.root.clone())).collect();
        let stopped = promised(&nodes, &mut self.rng).await;
        let mut affected = listed;
        affected.retain(|(group, _)| self.replicas(*group).keys().any(|id| stopped.contains(id)));
        for id in &stopped {
            self.note("promised stops", *id);
            self.kill(*id).await;
        }
        for (_, name) in affected {
            let is_kept = self.takes_a_write(name).await;
            assert!(is_kept, "R62: {name} takes no write without {stopped:?}{}", self.describe());
        }
    }

    async fn leave_behind(&mut self, group: GroupId, name: &'static str) {
        let holders = Vec::from_iter(self.replicas(group).into_keys());
        if holders.len() < 3 {
            return;
        }
        let id = self.rng.pick(&holders);
        self.note("laggards", id);
        self.kill(id).await;
        sleep(self.setup.config.election_timeout() * 2).await;
        for _ in 0..MISSED_WRITES {
            assert!(self.takes_a_write(name).await, "G4: {name} is down{}", self.describe());
        }
        *lock(&self.setup.network.drops_snapshots) = true;
        self.start(id);
    }

    async fn takes_a_write(&mut self, name: &'static str) -> bool {
        for id in self.ids().repeat(ATTEMPTS) {
            let Some(client) = self.client(id) else { continue };
            if client.write(name, self.write(None), false).await.is_ok() {
                return true;
            }
        }
        false
    }
}
