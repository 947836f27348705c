//! Comparisons and snapshots do not pause the writes.

use std::cell::Cell;
use std::time::{Duration, Instant};

use raftline::Index;

use super::state::{LONG, await_agreement};
use crate::State;
use crate::hooks::{self, Point};
use crate::model::Command::{Hook, Push, Resize};
use crate::site::{CAPTURE_RATE, COMPARE_RATE, Site, unique};

const HANDOVER: &str = "transferring leadership before a snapshot";
/// A `StateMachine` of this size takes turns. The others are read through a view at any size.
const LARGE: usize = 9 << 20;
/// On a starved machine, a transfer can fail, a follower seem to be down, or a write come late.
const ATTEMPTS: u32 = 5;

/// Writes go on while the replicas hash a view of their states, and no comparison moves the leader.
pub(super) async fn slow_digests(site: &mut Site) {
    match site.state {
        State::Store => stop_digests(site).await,
        State::Machine => {
            site.write(Resize(LARGE)).await;
            await_agreement(site).await;
        }
        State::Sqlite | State::Redb => {
            overtake(site, COMPARE_RATE, async || await_agreement(site).await).await;
        }
    }
    let has_transferred = site.replicas.iter().any(|id| site.log.count(*id, HANDOVER) > 0);
    assert!(!has_transferred);
    site.write(Resize(0)).await;
}

/// The leader applies writes during its snapshot, or hands over first if it cannot.
pub(super) async fn slow_snapshot(site: &mut Site) {
    if site.state == State::Machine {
        return hand_over(site).await;
    }
    let leader = site.replica(site.nodes.leader().await).await.with_timeout(LONG);
    overtake(site, CAPTURE_RATE, async || leader.snapshot_now().await.unwrap()).await;
    site.write(Resize(0)).await;
}

async fn hand_over(site: &Site) {
    for _ in 0..ATTEMPTS {
        site.write(Resize(LARGE)).await;
        site.settle().await;
        let leader = site.replica(site.nodes.leader().await).await.with_timeout(LONG);
        let before = leader.status().await.unwrap();
        leader.snapshot_now().await.unwrap();
        let after = leader.status().await.unwrap();
        // A state counts as large until its next snapshot.
        site.write(Resize(0)).await;
        site.settle().await;
        leader.snapshot_now().await.unwrap();
        if before.is_leader() && after.term > before.term {
            return;
        }
    }
    panic!("the leader takes the snapshot without a transfer");
}

/// Compares the replicas, and stops the digest of each until a write has succeeded.
async fn stop_digests(site: &Site) {
    let number = unique();
    site.write(Hook(Some(number))).await;
    for _ in 0..ATTEMPTS {
        site.settle().await;
        let mut hook = hooks::set(Point::Digest, number);
        let written = Cell::new(0);
        let write = async {
            while let Some(_stop) = hook.recv().await {
                if site.calls.propose(Push(1)).await.is_err() {
                    return;
                }
                written.set(written.get() + 1);
            }
        };
        let has_passed = tokio::select! {
            _ = await_agreement(site) => written.get() >= site.replicas.len(),
            () = write => false,
        };
        drop(hook);
        if has_passed {
            return site.write(Hook(None)).await;
        }
    }
    panic!("writes wait for the digests");
}

/// Checks that all replicas apply a later write during `read`, which returns the index of its state.
///
/// No code of the model runs while a database is read, so no hook can stop that. But its rate limit
/// gives the earliest end. A write that comes later proves nothing, and the state is then doubled.
async fn overtake(site: &Site, rate: u64, read: impl AsyncFn() -> Index) {
    for seconds in (0..ATTEMPTS).map(|attempt| 1_u64 << attempt) {
        site.write(Resize((rate * seconds) as usize)).await;
        site.settle().await;
        // The limit allows a short burst.
        let least = Duration::from_secs(seconds) * 9 / 10;
        let began = Instant::now();
        let write = async {
            let mut applied = 0;
            let mut ticks = tokio::time::interval(least / 5);
            loop {
                ticks.tick().await;
                let written = site.calls.propose_indexed(Push(1)).await;
                site.settle().await;
                if began.elapsed() >= least {
                    return applied;
                }
                applied = written.map_or(applied, |(_, index)| index);
            }
        };
        let timed = async { (read().await, began.elapsed()) };
        let ((index, took), applied) = tokio::join!(timed, write);
        if took >= least && applied > index {
            return;
        }
    }
    panic!("writes wait while the state is read, or its rate is not limited");
}
