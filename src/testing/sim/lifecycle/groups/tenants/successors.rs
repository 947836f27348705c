//! T4 across clusters: all disks are lost, and a new cluster restores some of the backups.

use std::io::Cursor;
use std::time::Duration;

use tokio::time::sleep;

use super::super::machine::Machine;
use super::Tenants;
use super::calls::{Backup, Client};
use crate::base::lock::lock;
use crate::base::system::wall_clock;
use crate::consensus::multi_raft::catalogue::terms::LAG;
use crate::groups::floor::MAX_AHEAD;
use crate::store::Context;
use crate::store::token::Token;
use crate::types::{NodeId, Term};

/// The elections in quick succession by which a term may be ahead of the clock.
const QUICK_ELECTIONS: Term = 3;

fn seconds_ahead(token: Token) -> u64 {
    Context::of(token, 0).term.saturating_sub(wall_clock().as_secs())
}

impl Tenants {
    /// In some runs, replaces the cluster once or twice. It discards the history.
    pub(super) async fn lose_the_cluster(&mut self) {
        let backups = lock(&self.backups).clone();
        if backups.is_empty() {
            return;
        }
        for _ in 0..self.world.rng.pick(&[0, 0, 0, 0, 1, 2]) {
            let highest = self.last_tokens().into_iter().max().unwrap_or_default();
            self.wipe_all(highest).await;
            let backup = self.world.rng.pick(&backups.iter().collect::<Vec<_>>()).clone();
            self.start_successor(&backup).await;
            self.refill(&backup).await;
            for token in self.last_tokens() {
                assert!(token > highest, "T4: a new cluster gives {token} after {highest}");
                let ahead = seconds_ahead(token);
                assert!(ahead <= QUICK_ELECTIONS, "T4: for {ahead} s, a successor repeats {token}");
            }
        }
    }

    /// The newest token of each answer.
    fn last_tokens(&self) -> Vec<Token> {
        let history = lock(&self.history);
        let answers = history.names.values().flat_map(|calls| &calls.answers);
        let rows = answers.filter_map(|answer| answer.rows.lines().next_back());
        rows.filter_map(|row| row.split(' ').find_map(|word| word.parse().ok())).collect()
    }

    /// Empties all machines, and waits until the clock has reached the term of this token.
    async fn wipe_all(&mut self, highest: Token) {
        self.world.note("lost clusters", 0);
        for id in self.world.ids() {
            self.world.kill(id).await;
            *self.world.at(id) = Machine { release: Some(self.release), ..Machine::default() };
        }
        self.history = Default::default();
        lock(&self.history).versions.insert(0, self.release.version);
        self.world.ledger = Default::default();
        let ahead = seconds_ahead(highest);
        assert!(ahead < MAX_AHEAD, "T4: {highest} is {ahead} s ahead of the clock");
        sleep(Duration::from_secs(ahead)).await;
    }

    /// Starts the nodes, restores one backup, and writes under every name.
    async fn start_successor(&mut self, backup: &Backup) {
        let restored = backup.0;
        let serves_early = self.world.rng.one_in(3);
        if serves_early {
            sleep(Duration::from_secs(LAG)).await;
        }
        self.heal();
        let id = self.world.any();
        if serves_early {
            let names = self.names();
            let name = self.world.rng.pick(&names);
            self.insist_on_write("T4", id, name).await;
        } else if self.world.rng.one_in(2) {
            self.insist("T4", (id, restored), |client, _| client.visit(true, None)).await;
        }
        self.restore_foreign(id, backup).await;
        for name in self.names() {
            let id = self.world.any();
            self.insist_on_write("T4", id, name).await;
        }
    }

    /// The restored group loses all replicas while its term is still near the clock, if the cluster
    /// survives that.
    async fn refill(&mut self, backup: &Backup) {
        self.pass(3).await;
        let id = self.world.any();
        let group = self.insist_on_write("T4", id, backup.0).await;
        let holders = self.world.replicas(group);
        let (lost, left): (Vec<_>, Vec<_>) =
            self.world.ids().into_iter().partition(|id| holders.contains_key(id));
        if lost.len() >= left.len() || lost.len() != self.world.setup.replicas {
            return;
        }
        self.world.note("lost groups", left[0]);
        self.lose_nodes(&lost, left[0]).await;
        self.restore_foreign(left[0], backup).await;
        self.insist_on_write("T4", left[0], backup.0).await;
    }

    async fn restore_foreign(&mut self, id: NodeId, backup: &Backup) {
        let name = backup.0;
        let restore = |client: Client, _: &mut Self| {
            let bytes = Cursor::new(backup.1.clone());
            async move { client.kind.restore_foreign_from(name, bytes).await.map(drop) }
        };
        self.insist("T3", (id, name), restore).await;
    }
}
