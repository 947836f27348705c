//! Fault injection: the kinds of fault, their seeded order, and a timeline of what was injected.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use raftline::testing::rng::Rng;
use tokio::time::sleep;

use crate::Failure;
use crate::cluster::Cluster;
use crate::link::Mode;

/// Minimum duration of a fault. It exceeds the election timeout, which is 400 to 800 ms.
const SHORTEST: Duration = Duration::from_millis(900);
/// Status timeout when looking for the leader. A slower node is paused or busy, and is ignored.
const STATUS: Duration = Duration::from_millis(300);
/// Interval between repeated connection resets.
const BETWEEN: Duration = Duration::from_millis(350);
/// Maximum time for which a fault is repeated while it has no effect.
const LONGEST: Duration = Duration::from_secs(30);

/// The kinds of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(crate) enum Kind {
    KillLeader,
    KillFollower,
    KillMajority,
    KillAll,
    PauseLeader,
    PauseFollower,
    PauseMajority,
    PauseAll,
    StopLeader,
    StopFollower,
    /// Isolates the leader from all other nodes, in both directions.
    CutLeader,
    CutFollower,
    /// Partitions the cluster with the leader in the minority.
    CutInTwo,
    /// Cuts only the leader's outgoing links.
    CutLeaderOut,
    /// Cuts only the leader's incoming links.
    CutLeaderIn,
    /// Cuts one pair of nodes in both directions. The other nodes still reach both.
    CutOnePair,
    /// Cuts each directed link with a probability of one in three.
    CutAtRandom,
    Delay,
    Throttle,
    Reset,
    /// Resets connections, but still delivers their data, after that of newer connections.
    Reorder,
}

impl Kind {
    /// The faults that only cut links. Network namespaces support these, too.
    pub(crate) const CUTS: &[Self] = &[
        Self::CutLeader,
        Self::CutFollower,
        Self::CutInTwo,
        Self::CutLeaderOut,
        Self::CutLeaderIn,
        Self::CutOnePair,
        Self::CutAtRandom,
    ];
    const OTHERS: &[Self] = &[
        Self::KillLeader,
        Self::KillFollower,
        Self::KillMajority,
        Self::KillAll,
        Self::PauseLeader,
        Self::PauseFollower,
        Self::PauseMajority,
        Self::PauseAll,
        Self::StopLeader,
        Self::StopFollower,
        Self::Delay,
        Self::Throttle,
        Self::Reset,
        Self::Reorder,
    ];

    /// Every kind.
    pub(crate) fn all() -> Vec<Self> {
        [Self::CUTS, Self::OTHERS].concat()
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = format!("{self:?}");
        for (n, letter) in name.char_indices() {
            if n > 0 && letter.is_ascii_uppercase() {
                f.write_str("-")?;
            }
            write!(f, "{}", letter.to_ascii_lowercase())?;
        }
        Ok(())
    }
}

/// The injected faults and their times.
#[derive(Debug, Default)]
pub(crate) struct Timeline {
    pub(crate) entries: Vec<(Duration, String)>,
    pub(crate) counts: BTreeMap<Kind, usize>,
}

/// Returns `faults` kinds in random order. Every kind occurs once before any is repeated.
pub(crate) fn deal(kinds: &[Kind], faults: usize, rng: &mut Rng) -> Vec<Kind> {
    let mut dealt = Vec::new();
    while dealt.len() < faults {
        let mut deck = kinds.to_vec();
        while !deck.is_empty() && dealt.len() < faults {
            let n = rng.below(deck.len() as u64);
            dealt.push(deck.swap_remove(usize::try_from(n).unwrap_or(0)));
        }
    }
    dealt
}

impl Timeline {
    /// Injects one fault, keeps it for a while, and then heals the cluster.
    ///
    /// # Errors
    /// If a node misbehaves, for example by exiting unexpectedly.
    pub(crate) async fn inflict(
        &mut self,
        kind: Kind,
        cluster: &mut Cluster,
        rng: &mut Rng,
        now: impl Fn() -> Duration,
    ) -> Result<(), Failure> {
        cluster.alive()?;
        let hold = SHORTEST + Duration::from_millis(rng.below(1_500));
        let text = strike(kind, cluster, rng).await?;
        self.note(now(), kind, &text);
        match kind {
            Kind::Reset => reset(cluster, rng, hold, || true).await,
            Kind::Reorder => {
                let late = cluster.network.late();
                let reordered = || cluster.network.late() > late;
                reset(cluster, rng, hold, reordered).await;
            }
            _ => sleep(hold / 2).await,
        }
        // Sometimes add a second, overlapping fault.
        if rng.one_in(4) {
            let kind =
                [Kind::KillLeader, Kind::KillFollower, Kind::PauseLeader][rng.below(3) as usize];
            let text = strike(kind, cluster, rng).await?;
            self.note(now(), kind, &format!("{text}, on top"));
        }
        sleep(hold / 2).await;
        cluster.alive()?;
        cluster.heal()?;
        self.entries.push((now(), "healed".to_owned()));
        Ok(())
    }

    fn note(&mut self, at: Duration, kind: Kind, text: &str) {
        *self.counts.entry(kind).or_default() += 1;
        self.entries.push((at, format!("{kind}: {text}")));
    }
}

/// Repeatedly resets a random half of the links: for at least `hold`, and then until `effect`
/// returns true or [`LONGEST`] has passed.
async fn reset(cluster: &Cluster, rng: &mut Rng, hold: Duration, effect: impl Fn() -> bool) {
    let links = cluster.network.links();
    let mut held = Duration::ZERO;
    while held < hold || !effect() && held < LONGEST {
        sleep(BETWEEN).await;
        held += BETWEEN;
        for (from, to) in links.iter().filter(|_| rng.one_in(2)) {
            cluster.network.reset(*from, *to);
        }
    }
}

/// Starts a fault. Returns a description of the affected nodes or links.
async fn strike(kind: Kind, cluster: &mut Cluster, rng: &mut Rng) -> Result<String, Failure> {
    let mut order = cluster.ids();
    shuffle(&mut order, rng);
    if let Some(leader) = cluster.leader(STATUS).await {
        order.retain(|id| *id != leader);
        order.insert(0, leader);
    }
    let (first, second) = (&order[..1], &order[1..2]);
    let majority = &order[..order.len() / 2 + 1];
    let cut = if rng.one_in(3) { Mode::Refuse } else { Mode::Hold };
    match kind {
        Kind::KillLeader => signal(cluster, first, Cluster::kill),
        Kind::KillFollower => signal(cluster, second, Cluster::kill),
        Kind::KillMajority => signal(cluster, majority, Cluster::kill),
        Kind::KillAll => signal(cluster, &order, Cluster::kill),
        Kind::PauseLeader => signal(cluster, first, Cluster::pause),
        Kind::PauseFollower => signal(cluster, second, Cluster::pause),
        Kind::PauseMajority => signal(cluster, majority, Cluster::pause),
        Kind::PauseAll => signal(cluster, &order, Cluster::pause),
        Kind::StopLeader => cluster.stop(first[0]).await.map(|()| format!("{first:?}")),
        Kind::StopFollower => cluster.stop(second[0]).await.map(|()| format!("{second:?}")),
        Kind::CutLeader => change(cluster, cut, |a, b| a == order[0] || b == order[0]),
        Kind::CutFollower => change(cluster, cut, |a, b| a == order[1] || b == order[1]),
        Kind::CutInTwo => {
            let minority = &order[..order.len() / 2];
            change(cluster, cut, |a, b| minority.contains(&a) != minority.contains(&b))
        }
        Kind::CutLeaderOut => change(cluster, cut, |a, _| a == order[0]),
        Kind::CutLeaderIn => change(cluster, cut, |_, b| b == order[0]),
        Kind::CutOnePair => {
            let pair = &order[..2];
            change(cluster, cut, |a, b| pair.contains(&a) && pair.contains(&b))
        }
        Kind::CutAtRandom => change(cluster, cut, |_, _| rng.one_in(3)),
        Kind::Delay => {
            let mode = Mode::Delay(Duration::from_millis(5 + rng.below(120)));
            change(cluster, mode, |_, _| rng.one_in(2))
        }
        Kind::Throttle => {
            change(cluster, Mode::Throttle(2_000 + rng.below(30_000)), |_, _| rng.one_in(2))
        }
        Kind::Reset => Ok("half of the links, again and again".to_owned()),
        Kind::Reorder => change(cluster, Mode::Late(Duration::from_millis(600)), |_, _| true),
    }
}

fn shuffle(ids: &mut [u64], rng: &mut Rng) {
    for n in (1..ids.len()).rev() {
        ids.swap(n, usize::try_from(rng.below(n as u64 + 1)).unwrap_or(0));
    }
}

type Signal = fn(&mut Cluster, u64) -> Result<(), Failure>;

fn signal(cluster: &mut Cluster, ids: &[u64], send: Signal) -> Result<String, Failure> {
    ids.iter().try_for_each(|id| send(cluster, *id))?;
    Ok(format!("{ids:?}"))
}

/// Sets `mode` on the links that `chosen` selects. Returns a description.
fn change(
    cluster: &mut Cluster,
    mode: Mode,
    mut chosen: impl FnMut(u64, u64) -> bool,
) -> Result<String, Failure> {
    let mut links = cluster.network.links();
    links.retain(|(from, to)| chosen(*from, *to));
    let mut text = Vec::new();
    for (from, to) in links {
        cluster.network.set(from, to, mode)?;
        text.push(format!("{from}>{to}"));
    }
    Ok(format!("{mode:?} {}", text.join(" ")))
}
