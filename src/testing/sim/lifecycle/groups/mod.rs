//! Deterministic simulation of whole nodes with many groups: the catalogue, the shared log, sleep,
//! routing, and the life of each replica.
//!
//! A run alternates between two phases. In the first, clients create, call and delete groups through
//! all nodes, and an operator adds and drains nodes and moves replicas, under faults. In the second, all groups sleep, one thing fails, and **no call is
//! made**, because a call would hide a missed wake-up.
//!
//! | | what must hold |
//! | --- | --- |
//! | G1 | the history of each group is linearizable; no write is applied twice, and no refused one |
//! | G2 | a group ends only by a delete, and no call that begins after the delete has returned succeeds |
//! | G3 | a term of a group has one leader; a node ends only if it was asked to, or its disk failed |
//! | G4 | within three election timeouts, a group with a healthy majority has a leader, and a minority has none |
//! | G5 | at rest, all replicas sleep and are equal, only pulses are sent, and every node is healthy |
//! | G6 | at rest, the replicas are those that the catalogue lists, and the log is within its bound |
//! | G7 | the timer of a sleeping group fires |
//! | G8 | a replica that has failed or is still empty makes its node unhealthy, and stops nothing else |
//! | G9 | a move removes the old replica only once the new one votes, and unlists it only once a majority knows |
//! | G10 | at rest, nothing is left to move, the zones are used, and the preferred leaders lead |
//! | G11 | a lost node is replaced without a call; one that shuts down hands its groups over first |
//! | G12 | a replica that has slept restarts with all its writes; a recovery loses none that a survivor has |
//! | R62 | if health says that a node may fail, or `may_stop` agrees, every group takes writes without it |

mod clients;
mod disasters;
pub mod flawed;
mod journal;
mod ledger;
mod machine;
mod moves;
mod promises;
mod rest;
mod strikes;
pub mod tenants;
mod world;

use std::ops::Range;

use crate::testing::crash_states::Report;
use world::World;

/// Runs these seeds on `jobs` threads, until one fails. With `twice`, it also checks that a second
/// run of each seed sends the same messages at the same times.
pub fn check(seeds: Range<u64>, jobs: usize, twice: bool) -> Report {
    super::check_of::<World>(seeds, jobs, twice)
}

/// The faults, calls and log lines of one seed.
pub fn trace(seed: u64) -> String {
    super::trace_of::<World>(seed)
}
