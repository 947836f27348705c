//! Decides whether a node serves a call (R92). docs/not-serving.md has the table for users.
//!
//! The part that finds a [`State`] publishes it in a [`Gate`]: that of its node, or that of its
//! replica. Every entry point then asks [`Gate::admit`]. Nothing else outside the core decides on
//! these states. The core keeps its own checks, because a state can begin while a call is queued.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU16, Ordering};

use super::Cause;
use crate::base::lock::lock;
use crate::base::zoo::{self, Bug};
use crate::error::{Error, Result};

/// The kinds of calls, in the order of the columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    Write,
    /// A read of the program, whatever its consistency.
    Read,
    /// A read of the library itself, such as that of a restore.
    OwnRead,
    /// A look at the local state, which does not pass through the core.
    Peek,
    /// The changes of the local Store.
    Feed,
    /// Whatever another replica can do instead: a backup, a routed call, or one of a client.
    Source,
    Ready,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Serves,
    /// The call goes on, and waits for the end of the state. It fails with its cause at the
    /// deadline, or once the core knows that only an operator can help.
    Waits,
    Refuses,
}

/// Whose calls a state concerns, and who asks. Every state concerns the readiness of its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sort {
    /// A single `Raft`. With many groups, the search for a name that no group has.
    Single,
    /// One of many groups.
    Hosted,
    /// As who asks: the catalogue.
    Any,
}

struct Row {
    cause: Cause,
    sort: Sort,
    verdicts: [Verdict; 7],
    needs_operator: bool,
    /// Whether raftctl must reach the node, so that it keeps running if its program fails.
    keeps_node: bool,
}

macro_rules! table {
    ($($(#[$doc:meta])* $state:ident $cause:ident $sort:ident [$($cell:ident)*] $needs:literal $keeps:literal;)*) => {
        /// Why a node may not serve a call. If several apply, the first one is reported.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[cfg_attr(not(all(feature = "archive", feature = "groups")), allow(dead_code, reason = "the table is whole in every build"))]
        pub(crate) enum State { $($(#[$doc])* $state,)* }

        const ROWS: &[Row] = {
            use Verdict::{Refuses as R, Serves as S, Waits as W};
            &[$(Row {
                cause: Cause::$cause,
                sort: Sort::$sort,
                verdicts: [$($cell),*],
                needs_operator: $needs,
                keeps_node: $keeps,
            }),*]
        };
    };
}

// The cells: write, read, own read, peek, feed, source, ready. Then `needs_operator`, `keeps_node`.
table! {
    /// A second cluster has the same origin or members (R56). The finding names its own cause.
    Forked RestoredAlone Any [R R R R S S R] true false;
    /// Its program would change what callers were told (R77).
    Held Held Any [W W W R W R R] true true;
    /// Its state differs from that of the others (R49).
    Isolated Isolated Any [W W W R W R R] true true;
    /// Its state differs, and the settings or a rollout keep it from being isolated.
    Differs ReplicaDiffers Any [S S S S S R S] true false;
    /// A quorum opposes its changed replay, or that of one of its groups (R57).
    Opposed ReplayDiffers Any [S S S S S S R] true false;
    /// Another replica of this node is held.
    GroupHeld Held Any [S S S S S S S] true true;
    /// The cluster has begun empty, and its archive has the history of a former one (R86).
    FormerHistory AwaitsRestore Single [R R S R S S R] true true;
    /// It has begun empty, and cannot read its archive.
    ArchiveUnread AwaitsRestore Single [W W S S S S R] false true;
    /// It has begun empty, and has not looked into its archive yet.
    NewCluster AwaitsRestore Single [W W S S S S R] false false;
    /// A restore of all groups has begun, and has not ended (R86).
    RestoreUnfinished RestoreUnfinished Hosted [R R S R S S R] true true;
    /// The check of its replay may yet hold it.
    Replaying StoreBehind Any [W W W S W S R] false false;
    /// The same check, where it cannot hold the node, and only delays a rollout (R57).
    Checking StoreBehind Any [S S S S S S R] false false;
    LeaderHeld Held Any [W S S S S S S] false false;
    /// The cluster has not risen to the protocol version in which commands are written (R22).
    OldProtocol OldProtocol Any [W S S S S S S] false false;
}

/// The states of a cluster that may await a restore.
pub(crate) const EMPTY_START: [State; 3] =
    [State::FormerHistory, State::ArchiveUnread, State::NewCluster];

/// The states of a replay that is opposed, or is still being checked.
pub(crate) const REPLAY: [State; 2] = [State::Opposed, State::Checking];

impl State {
    fn row(self) -> &'static Row {
        &ROWS[self as usize]
    }

    fn bit(self) -> u16 {
        1 << self as u16
    }

    pub(crate) fn because(self, reason: impl Into<String>) -> Refusal {
        let Row { cause, needs_operator, .. } = *self.row();
        Refusal { state: self, cause, needs_operator, reason: reason.into() }
    }

    fn verdict(self, sort: Sort, call: Call) -> Verdict {
        let row = self.row();
        let is_of_node = sort == Sort::Any && call == Call::Ready;
        let applies = row.sort == Sort::Any || row.sort == sort || is_of_node;
        let is_forgotten = self == Self::Forked && zoo::has(Bug::ForkServes);
        if applies && !is_forgotten { row.verdicts[call as usize] } else { Verdict::Serves }
    }
}

/// A state that is in force. Its reason names the way out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) state: State,
    pub(crate) cause: Cause,
    pub(crate) needs_operator: bool,
    pub(crate) reason: String,
}

impl Refusal {
    /// Whether a write would wait in vain at a leader in this state. A follower forwards it.
    pub(crate) fn ends_writes_of_leader(&self) -> bool {
        self.state == State::Held && self.needs_operator
    }

    /// Whether a second member would end this state, and both would then serve a fork (R56).
    pub(crate) fn refuses_joins(&self) -> bool {
        self.cause == Cause::MemberElsewhere
    }
}

/// Whether such a call waits or is refused in these states, which a replica is about to publish.
pub(crate) fn stops(refusals: &[Refusal], call: Call) -> bool {
    refusals.iter().any(|refusal| refusal.state.verdict(Sort::Any, call) != Verdict::Serves)
}

impl From<Refusal> for Error {
    fn from(Refusal { cause, needs_operator, reason, .. }: Refusal) -> Self {
        Self::NotReady { reason, cause: Some(cause), needs_operator }
    }
}

/// The states that are in force. A call takes the lock only if at least one state is set.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    bits: AtomicU16,
    refusals: Mutex<Vec<Refusal>>,
}

impl Gate {
    /// Changes the states that are in force.
    pub(crate) fn change(&self, change: impl FnOnce(&mut Vec<Refusal>)) {
        let mut refusals = lock(&self.refusals);
        change(&mut refusals);
        refusals.sort_by_key(|refusal| refusal.state);
        let bits = refusals.iter().fold(0, |bits, refusal| bits | refusal.state.bit());
        self.bits.store(bits, Ordering::Release);
    }

    /// Ends these states, and begins this one.
    pub(crate) fn replace(&self, ended: &[State], begun: Option<Refusal>) {
        self.change(|refusals| {
            refusals.retain(|refusal| !ended.contains(&refusal.state));
            refusals.extend(begun);
        });
    }

    #[inline]
    pub(crate) fn has(&self, states: &[State]) -> bool {
        let bits = self.bits.load(Ordering::Acquire);
        states.iter().any(|state| bits & state.bit() != 0)
    }

    /// The first state that has this verdict for a call.
    #[inline]
    pub(crate) fn find(&self, sort: Sort, call: Call, verdict: Verdict) -> Option<Refusal> {
        if self.bits.load(Ordering::Acquire) == 0 {
            return None;
        }
        self.first(&|state| state.verdict(sort, call) == verdict)
    }

    /// # Errors
    /// `NotReady` with the cause, if the call is refused at once.
    #[inline]
    pub(crate) fn admit(&self, sort: Sort, call: Call) -> Result<()> {
        self.find(sort, call, Verdict::Refuses).map_or(Ok(()), |refusal| Err(refusal.into()))
    }

    /// The first state for which raftctl must be able to reach the node.
    pub(crate) fn awaits_raftctl(&self) -> Option<Refusal> {
        self.first(&|state| state.row().keeps_node)
    }

    #[cold]
    fn first(&self, is_wanted: &dyn Fn(State) -> bool) -> Option<Refusal> {
        lock(&self.refusals).iter().find(|refusal| is_wanted(refusal.state)).cloned()
    }
}
