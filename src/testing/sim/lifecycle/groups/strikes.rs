//! The faults that hit a sleeping cluster while no call is made, and the checks G4, G7 and G8.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::Instant;

use super::journal::Write;
use super::machine::{Machine, addr_of};
use super::world::{NAMES, World};
use crate::base::lock::lock;
use crate::error::Error;
use crate::status::{Level, Status};
use crate::storage::log::shared::GroupId;
use crate::transport::memory::Faults;
use crate::types::NodeId;

/// For each group, the nodes of its replicas before the strike.
type Placement = BTreeMap<GroupId, Vec<NodeId>>;

/// The links of an isolated node that are cut.
#[derive(Clone, Copy, PartialEq)]
enum Cut {
    Both,
    Incoming,
    Outgoing,
}

impl World {
    pub(super) async fn strike(&mut self) {
        let listed = self.listed().await.expect("a cluster at rest answers");
        let placed = |id: &GroupId| (*id, self.replicas(*id).into_keys().collect());
        let (placement, id): (Placement, _) = (listed.keys().map(placed).collect(), self.any());
        let max_delay = Duration::from_millis(self.rng.pick(&[0, 5, 20]));
        self.setup.network.links.set_faults(Faults { max_delay, ..Faults::default() });
        let mut cut = None;
        let (groups, all): (Vec<GroupId>, Vec<_>) =
            (listed.keys().copied().collect(), listed.clone().into_iter().collect());
        match self.rng.below(19) {
            0 => self.kill(id).await,
            1 => self.stop_gently(id, &groups).await,
            2 | 3 => cut = Some(self.isolate(id)),
            4 => return self.restart(&[id], &placement).await,
            5 => return self.restart(&self.ids(), &placement).await,
            6 | 7 => return self.fail_a_leader(&placement).await,
            8 => return self.set_a_timer(id).await,
            9 => return self.wipe(id).await,
            10 => return self.flood(id).await,
            11..=13 if !all.is_empty() => {
                let (group, name) = self.rng.pick(&all);
                return self.crash_during_moves(group, name).await;
            }
            14 => return self.lose(id, &groups).await,
            15 => return self.remove(id, &groups).await,
            16 => return self.start_alone(id, &groups).await,
            17 => return self.lose_a_majority(&all).await,
            18 if self.rng.one_in(10) => return self.idle().await,
            _ => return self.grow(),
        }
        let (struck, timeout) = (Instant::now(), self.setup.config.election_timeout());
        if matches!(cut, Some(Cut::Both | Cut::Incoming)) {
            // Its leaders step down as soon as the others are silent, without a check of the quorum.
            let deadline = struck + timeout * 3 / 2;
            self.demand_until(deadline, |world| world.check_deposed(&placement, id)).await;
        }
        // A leader that still hears its followers wakes when they miss it, and then checks its quorum.
        let mut minorities = placement.clone();
        minorities.retain(|_, nodes| nodes.len() == 2 && nodes.contains(&id));
        self.demand_until(struck + timeout * 5 / 2, |world| {
            world.check_leaders(&minorities, Some(id))
        })
        .await;
        self.demand_until(struck + timeout * 3, |world| {
            world.check_leaders(&placement, Some(id)).and(world.check_deposed(&placement, id))
        })
        .await;
        // A node that is heard and hears nothing is not silent, so leaders wait for its answer.
        let is_heard = cut == Some(Cut::Incoming);
        let check_sleep = |world: &Self| if is_heard { Ok(()) } else { world.check_sleep(id) };
        self.demand(10, check_sleep).await;
        if self.rng.one_in(3) {
            return self.return_slowly(id).await;
        }
        // The node misses a write in each group, and must catch up without a call when it is back.
        for (group, name) in listed {
            let mut others = placement[&group].iter().filter(|node| **node != id);
            if let Some(other) = others.next().filter(|_| others.next().is_some()) {
                self.insist(*other, |c, world| c.write(name, world.write(None), false)).await;
            }
        }
        self.demand(10, check_sleep).await;
    }

    /// Brings a node back over slow links, so that the messages of several ticks arrive together.
    async fn return_slowly(&mut self, id: NodeId) {
        self.note("slow returns", id);
        let links = self.setup.network.links.clone();
        links.heal();
        links.set_faults(Faults { max_delay: Duration::from_millis(600), ..Faults::default() });
        self.start(id);
        let until = Instant::now() + self.setup.config.election_timeout() * 4;
        while Instant::now() < until {
            self.tick(400).await;
        }
    }

    /// Waits for a condition, for at most this many election timeouts.
    pub(super) async fn demand(
        &mut self,
        timeouts: u32,
        check: impl Fn(&Self) -> Result<(), String>,
    ) {
        let deadline = Instant::now() + self.setup.config.election_timeout() * timeouts;
        self.demand_until(deadline, check).await;
    }

    async fn demand_until(
        &mut self,
        deadline: Instant,
        check: impl Fn(&Self) -> Result<(), String>,
    ) {
        loop {
            self.tick(100).await;
            let Err(violation) = check(self) else { return };
            assert!(Instant::now() < deadline, "{violation}{}", self.describe());
        }
    }

    /// G4, for a cluster that has lost this node.
    fn check_leaders(&self, placement: &Placement, lost: Option<NodeId>) -> Result<(), String> {
        for (group, nodes) in placement {
            let mut replicas = self.replicas(*group);
            replicas.retain(|id, _| lost != Some(*id));
            let has_majority =
                2 * nodes.iter().filter(|id| lost != Some(**id)).count() > nodes.len();
            let leader = replicas.values().find(|status| status.is_leader()).map(|s| s.id);
            let is_led = leader.is_some_and(|id| replicas.values().all(|s| s.leader_id == id));
            if has_majority != is_led {
                return Err(format!("G4: the leader of the group {group} is {leader:?}"));
            }
        }
        Ok(())
    }

    /// G4: a node that is cut off leads no group with other members.
    fn check_deposed(&self, placement: &Placement, id: NodeId) -> Result<(), String> {
        let leads = |group| self.replicas(group).get(&id).is_some_and(Status::is_leader);
        match placement.iter().find(|(group, nodes)| nodes.len() > 1 && leads(**group)) {
            Some((group, _)) => {
                Err(format!("G4: the group {group} is led by a node that is cut off"))
            }
            None => Ok(()),
        }
    }

    /// G5: a silent node keeps no group awake.
    fn check_sleep(&self, silent: NodeId) -> Result<(), String> {
        let is_awake = |machine: &Machine| {
            machine.process.as_ref().is_some_and(|p| p.hub.counts.awake.load(Relaxed) > 0)
        };
        let awake = self.machines.iter().find(|(id, machine)| **id != silent && is_awake(machine));
        awake.map_or(Ok(()), |(id, _)| Err(format!("G5: node {id} stays awake")))
    }

    fn isolate(&mut self, id: NodeId) -> Cut {
        self.note("isolations", id);
        let cut = self.rng.pick(&[Cut::Both, Cut::Incoming, Cut::Outgoing]);
        let (links, own) = (&self.setup.network.links, addr_of(id));
        for other in self.ids().into_iter().filter(|other| *other != id).map(addr_of) {
            if cut != Cut::Incoming {
                links.cut_one_way(&own, &other);
            }
            if cut != Cut::Outgoing {
                links.cut_one_way(&other, &own);
            }
        }
        cut
    }

    /// Restarts nodes before anybody misses their pulses.
    async fn restart(&mut self, ids: &[NodeId], placement: &Placement) {
        let leader = |group: &GroupId| {
            let leader = self.replicas(*group).into_values().find(Status::is_leader)?;
            ids.contains(&leader.id).then_some((*group, leader.id, leader.term))
        };
        let ended: Vec<_> = placement.keys().filter_map(leader).collect();
        for id in ids {
            self.kill(*id).await;
        }
        ids.iter().for_each(|id| self.start(*id));
        // The survivors know at once. Without that, only an election timeout would end their lease.
        self.demand(1, |world| {
            let is_followed = |&&(group, id, term): &&(GroupId, NodeId, _)| {
                world.replicas(group).values().any(|s| (s.leader_id, s.term) == (id, term))
            };
            ended
                .iter()
                .find(is_followed)
                .map_or(Ok(()), |old| Err(format!("G4: {old:?} is followed")))
        })
        .await;
        self.demand(3, |world| world.check_leaders(placement, None)).await;
    }

    /// G8: the Store of a sleeping leader fails, and its node keeps running.
    async fn fail_a_leader(&mut self, placement: &Placement) {
        let groups: Vec<GroupId> = placement.keys().copied().collect();
        let Some(group) = (!groups.is_empty()).then(|| self.rng.pick(&groups)) else { return };
        let Some(id) = self.replicas(group).into_values().find(Status::is_leader).map(|s| s.id)
        else {
            return;
        };
        self.note("failed replicas", id);
        let hosted = self.machines[&id].process.as_ref().and_then(|p| p.hub.hosted(group));
        hosted.iter().for_each(|h| h.replica.fatal.report(Error::fatal("as planned")));
        drop(hosted);
        let mut others = placement.clone();
        let own = Placement::from_iter(others.remove_entry(&group));
        self.demand(3, |world| {
            let health = world.machines[&id].status().health;
            if world.machines[&id].status().health().level != Level::Unavailable {
                return Err(format!("G8: a replica has failed on node {id}, which says: {health}"));
            }
            world.check_deposed(&own, id)?;
            world.check_leaders(&own, Some(id)).and(world.check_leaders(&others, None))
        })
        .await;
        self.kill(id).await;
    }

    /// G7: a timer that is due long after its group has fallen asleep.
    async fn set_a_timer(&mut self, id: NodeId) {
        self.note("timers", id);
        let (name, delay) = (self.rng.pick(&NAMES), Duration::from_secs(4));
        self.insist(id, |client, world| client.write(name, world.write(Some(delay)), false)).await;
        let due = Instant::now() + delay + self.setup.config.election_timeout();
        while Instant::now() < due {
            self.tick(300).await;
        }
        for id in self.ids() {
            let alarm = self.peek(id, name).await.and_then(|state| state.alarm);
            assert!(alarm.is_none(), "G7: the timer of {name} is late{}", self.describe());
        }
    }

    /// G6: one group fills so many segments that the records of the sleeping ones are carried.
    async fn flood(&mut self, id: NodeId) {
        self.note("floods", id);
        let (name, size) = (self.rng.pick(&NAMES), self.setup.config.log_segment_size as usize);
        for _ in 0..24 {
            let large = |write| Write { padding: "f".repeat(size), ..write };
            self.insist(id, |c, world| c.write(name, large(world.write(None)), false)).await;
        }
    }

    /// Replaces the disk of a node by an empty one, if every group can afford that.
    async fn wipe(&mut self, id: NodeId) {
        let groups: Vec<GroupId> = lock(&self.ledger).groups.keys().copied().collect();
        let is_safe = |group: &GroupId| [0, 3, 4, 5].contains(&self.replicas(*group).len());
        if groups.iter().all(is_safe) && self.machines.len() >= 3 {
            self.kill(id).await;
            self.note("wipes", id);
            *self.at(id) = Machine::default();
            self.start(id);
            self.await_repair(id).await;
        }
    }

    /// G8: once a wiped node says that it is healthy, each group can afford to lose another node.
    async fn await_repair(&mut self, id: NodeId) {
        let deadline = Instant::now() + Duration::from_secs(60);
        while self.machines[&id].status().health().level != Level::Healthy {
            assert!(Instant::now() < deadline, "G6: node {id} is not repaired{}", self.describe());
            self.tick(20).await;
        }
        let groups: Vec<GroupId> = lock(&self.ledger).groups.keys().copied().collect();
        for group in groups {
            let votes = |s: Status| s.members.iter().any(|m| m.id == id && m.voter);
            let is_whole = self.machines[&id].replica(group).is_none_or(votes);
            assert!(is_whole, "G8: node {id} is healthy before its repair{}", self.describe());
        }
    }
}
