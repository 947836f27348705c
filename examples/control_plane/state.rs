//! The state of the control plane of `docs/control-plane.md`: leases, and the owner of each shard.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use raftline::{Context, Queries, StateMachine, Token};
use serde::{Deserialize, Serialize};

pub(crate) const SHARDS: u32 = 64;
pub(crate) const HEARTBEAT: Duration = Duration::from_secs(3);
pub(crate) const LEASE: Duration = Duration::from_secs(15);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Plane {
    /// When the lease of each live data node ends.
    pub(crate) leases: BTreeMap<String, SystemTime>,
    /// The same leases, sorted by time, because `next_wake` runs after every entry.
    ends: BTreeSet<(SystemTime, String)>,
    probe: Option<SystemTime>,
    pub(crate) owners: BTreeMap<u32, (String, Token)>,
    /// The token that was issued last.
    pub(crate) newest: Option<Token>,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Command {
    Heartbeat {
        node: String,
    },
    /// `newest` is the last token that the sender knows of.
    Assign {
        shards: Vec<(u32, String)>,
        newest: Option<Token>,
    },
}

/// With a token, the data node gains the shard. Without one, it loses the shard.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Move {
    pub(crate) node: String,
    pub(crate) shard: u32,
    pub(crate) token: Option<Token>,
}

impl Plane {
    fn renew(&mut self, node: String, end: SystemTime) {
        if let Some(old) = self.leases.insert(node.clone(), end) {
            self.ends.remove(&(old, node.clone()));
        }
        self.ends.insert((end, node));
    }

    fn assign(&mut self, shards: BTreeMap<u32, String>, token: Token) -> Vec<Move> {
        let mut moves = Vec::new();
        for (shard, node) in shards {
            let old = self.owners.insert(shard, (node.clone(), token));
            let loser = old.map(|(old, _)| old).filter(|old| *old != node);
            moves.extend(loser.map(|node| Move { node, shard, token: None }));
            moves.push(Move { node, shard, token: Some(token) });
            self.newest = Some(token);
        }
        moves
    }

    fn schedule_probe(&mut self, context: &Context) {
        self.probe = self.ends.first().and_then(|(end, _)| context.next_probe(*end));
    }
}

impl StateMachine for Plane {
    type Command = Command;
    type Reply = Vec<Move>;

    fn apply(&mut self, command: Command, context: &Context) -> Vec<Move> {
        let moves = match command {
            Command::Heartbeat { node } => {
                self.renew(node, context.time + LEASE);
                Vec::new()
            }
            Command::Assign { shards, newest } => {
                // If a restore may have brought back old tokens, every owner gets a new one.
                let stale = self.owners.iter().filter(|_| newest != self.newest);
                let mut all: BTreeMap<_, _> =
                    stale.map(|(shard, (node, _))| (*shard, node.clone())).collect();
                // A lease may have ended since the rebalancer read the state.
                all.extend(shards.into_iter().filter(|(_, node)| self.leases.contains_key(node)));
                self.assign(all, context.token())
            }
        };
        self.schedule_probe(context);
        moves
    }

    fn next_wake(&self) -> Option<SystemTime> {
        self.ends.first().map(|(end, _)| *end).into_iter().chain(self.probe).min()
    }

    fn wake(&mut self, context: &Context) -> Option<Vec<Move>> {
        // No data node could send a heartbeat during an outage, so that time does not count.
        let outage = self.probe.map_or(Duration::ZERO, |probe| context.outage_since(probe));
        if !outage.is_zero() {
            self.leases.values_mut().for_each(|end| *end += outage);
            self.ends = self.leases.iter().map(|(node, end)| (*end, node.clone())).collect();
        }
        while self.ends.first().is_some_and(|(end, _)| *end <= context.time) {
            let (_, node) = self.ends.pop_first()?;
            self.leases.remove(&node);
        }
        self.schedule_probe(context);

        let mut moves = Vec::new();
        self.owners.retain(|shard, (node, _)| {
            let is_live = self.leases.contains_key(node);
            if !is_live {
                moves.push(Move { node: node.clone(), shard: *shard, token: None });
            }
            is_live
        });
        (!moves.is_empty()).then_some(moves)
    }
}

/// The shards of one data node, with their tokens.
impl Queries for Plane {
    type Query = String;
    type Answer = BTreeMap<u32, Token>;

    fn query(&self, node: String) -> Self::Answer {
        let own = self.owners.iter().filter(|(_, (owner, _))| *owner == node);
        own.map(|(shard, (_, token))| (*shard, *token)).collect()
    }
}
