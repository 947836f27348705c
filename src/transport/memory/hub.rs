//! The shared state of a memory network: the listeners, the cut links and the injected faults.
//!
//! A *listener* is a transport that has started at an address. A *link* is one direction between
//! two addresses. Every `MemoryTransport` asks the hub for a route and a delay before it calls the
//! handler of another one.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use litemap::LiteMap;

use super::lock;
use crate::base::rng::Rng;
use crate::transport::Handler;

/// The maximum extra delay of a reordered message.
const REORDER: Duration = Duration::from_millis(10);

/// The faults of every link. Snapshots and requests are delayed, but not dropped, duplicated or
/// reordered, as on a real connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Faults {
    /// The shortest delay.
    pub min_delay: Duration,
    /// The longest delay.
    pub max_delay: Duration,
    /// The percentage of messages that are lost.
    pub drop_percent: u8,
    /// The percentage of messages that arrive twice.
    pub duplicate_percent: u8,
    /// The percentage of messages that later ones may overtake.
    pub reorder_percent: u8,
}

/// The hub that connects [`MemoryTransport`](super::MemoryTransport)s by address.
#[derive(Clone)]
pub struct MemoryNetwork {
    hub: Arc<Mutex<Hub>>,
}

pub(super) struct Hub {
    random: Rng,
    faults: Faults,
    /// The cut links, as (from, to).
    cuts: BTreeSet<(String, String)>,
    /// How often each link was cut. Messages sent before the latest cut are lost.
    cut_times: LiteMap<(String, String), u64>,
    pub(super) listeners: LiteMap<String, Listener>,
    /// How many listeners have started. The last one has this number as its `run`.
    pub(super) runs: u64,
}

/// The delay of one copy of a message.
#[derive(Clone, Copy)]
pub(super) struct Delay {
    pub(super) duration: Duration,
    pub(super) may_be_overtaken: bool,
}

/// A started transport, as a sender sees it.
#[derive(Clone)]
pub(super) struct Listener {
    pub(super) handler: Arc<dyn Handler>,
    /// Distinguishes this listener from earlier ones at the same address.
    pub(super) run: u64,
    /// How often the link from the sender to this listener was cut.
    pub(super) cuts: u64,
    /// How often the listening node has called `set_peers`.
    pub(super) peer_changes: u64,
}

impl Listener {
    /// Whether both are the same listener, with no link cut and no restart in between.
    pub(super) fn same(&self, other: &Self) -> bool {
        (self.run, self.cuts) == (other.run, other.cuts)
    }
}

impl fmt::Debug for MemoryNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hub = self.hub();
        f.debug_struct("MemoryNetwork")
            .field("listeners", &hub.listeners.keys().collect::<Vec<_>>())
            .field("cuts", &hub.cuts)
            .field("faults", &hub.faults)
            .finish()
    }
}

impl MemoryNetwork {
    /// Creates a network without faults. The seed determines the faults that are injected later.
    pub fn new(seed: u64) -> Self {
        let hub = Hub {
            random: Rng::new(seed),
            faults: Faults::default(),
            cuts: BTreeSet::new(),
            cut_times: LiteMap::new(),
            listeners: LiteMap::new(),
            runs: 0,
        };
        Self { hub: Arc::new(Mutex::new(hub)) }
    }

    /// Cuts the link between two addresses, both ways.
    pub fn cut(&self, a: &str, b: &str) {
        self.cut_one_way(a, b);
        self.cut_one_way(b, a);
    }

    /// Cuts the link from `from` to `to`. The other direction stays open.
    pub fn cut_one_way(&self, from: &str, to: &str) {
        let link = (from.to_owned(), to.to_owned());
        let mut hub = self.hub();
        *hub.cut_times.entry(link.clone()).or_default() += 1;
        hub.cuts.insert(link);
    }

    /// Restores the link between two addresses, in both directions.
    #[doc(alias = "repair", alias = "reconnect")]
    pub fn mend(&self, a: &str, b: &str) {
        let mut hub = self.hub();
        hub.cuts.remove(&(a.to_owned(), b.to_owned()));
        hub.cuts.remove(&(b.to_owned(), a.to_owned()));
    }

    /// Restores every link and removes all other faults.
    pub fn heal(&self) {
        let mut hub = self.hub();
        hub.cuts.clear();
        hub.faults = Faults::default();
    }

    /// Applies these faults to every message from now on.
    pub fn set_faults(&self, faults: Faults) {
        self.hub().faults = faults;
    }

    pub(super) fn hub(&self) -> MutexGuard<'_, Hub> {
        lock(&self.hub)
    }

    /// The listener at `to`. None if no node listens there, or the link from `from` is cut.
    pub(super) fn route(&self, from: &str, to: &str) -> Option<Listener> {
        let hub = self.hub();
        let link = (from.to_owned(), to.to_owned());
        let listener = hub.listeners.get(to).filter(|_| !hub.cuts.contains(&link))?;
        Some(Listener { cuts: hub.cut_times.get(&link).copied().unwrap_or(0), ..listener.clone() })
    }

    pub(super) fn delay(&self) -> Duration {
        self.hub().delay()
    }
}

impl Hub {
    fn delay(&mut self) -> Duration {
        let spread = self.faults.max_delay.saturating_sub(self.faults.min_delay);
        self.faults.min_delay + up_to(&mut self.random, spread)
    }

    /// Draws the delay of each copy of a message. A lost message has no copy, and a duplicated one
    /// has two.
    pub(super) fn draw_delays(&mut self) -> Vec<Delay> {
        let faults = self.faults;
        if happens(&mut self.random, faults.drop_percent) {
            return Vec::new();
        }

        let copies = 1 + usize::from(happens(&mut self.random, faults.duplicate_percent));
        let mut delays = Vec::with_capacity(copies);
        for _ in 0..copies {
            let delay = self.delay();
            let reorder = happens(&mut self.random, faults.reorder_percent);
            let more = if reorder { up_to(&mut self.random, REORDER) } else { Duration::ZERO };
            delays.push(Delay { duration: delay + more, may_be_overtaken: reorder });
        }
        delays
    }
}

fn happens(random: &mut Rng, percent: u8) -> bool {
    percent > 0 && random.below(100) < u64::from(percent)
}

fn up_to(random: &mut Rng, most: Duration) -> Duration {
    let nanos = u64::try_from(most.as_nanos()).unwrap_or(u64::MAX);
    if nanos == 0 { Duration::ZERO } else { Duration::from_nanos(random.below(nanos) + 1) }
}
