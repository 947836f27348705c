//! What a run does. Every choice is a knob, whose value comes from the seed. A plan is written as
//! one line, and its knobs are turned off one at a time to reduce a failure.

use std::fmt;
use std::str::FromStr;

use crate::base::rng::Rng;

macro_rules! knobs {
    ($($knob:ident $name:literal $calm:literal $doc:literal;)*) => {
        /// A choice that a run makes.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[cfg_attr(not(any(test, feature = "internal")), expect(unnameable_types, reason = "not for users"))]
        pub enum Knob {
            $(#[doc = concat!("`", $name, "`: ", $doc)] $knob,)*
        }

        impl Knob {
            /// All knobs.
            pub const ALL: &'static [Self] = &[$(Self::$knob,)*];

            /// The name in the line of a plan.
            pub fn name(self) -> &'static str {
                match self { $(Self::$knob => $name,)* }
            }

            /// The value in a run without faults.
            pub fn calm(self) -> u64 {
                match self { $(Self::$knob => $calm,)* }
            }
        }
    };
}

knobs! {
    Nodes "nodes" 3 "Voters that the cluster is founded with.";
    Spares "spares" 0 "Machines that may join later.";
    Seconds "seconds" 60 "Virtual seconds of the first phase.";
    Clients "clients" 3 "Clients, each with one operation in flight.";
    ThinkMs "think_ms" 200 "Mean pause of a client between two operations.";
    Keys "keys" 8 "Keys of the workload.";
    Reads "reads" 40 "Percent of operations that read.";
    TimeoutMs "timeout_ms" 3000 "A client's deadline.";
    SnapshotEntries "snapshot_entries" 1000 "Entries between two snapshots.";
    Trailing "trailing" 200 "Entries kept below a snapshot.";
    SegmentKib "segment_kib" 16 "Size of a log segment.";
    MessageBytes "message_bytes" 65536 "Largest append.";
    Inflight "inflight" 64 "Appends in flight to a peer.";
    ApplyLag "apply_lag" 1048576 "Bytes that the Store may be behind.";
    LatencyUs "latency_us" 400 "Mean one-way latency.";
    DiskUs "disk_us" 150 "Mean time of a sync.";
    StoreUs "store_us" 30 "Mean time of a Store's call.";
    DurableStore "durable_store" 0 "0: in memory; n: durable, with a sync once in n applies.";
    Loss "loss" 0 "Per mille of messages that are lost.";
    Duplicate "duplicate" 0 "Per mille of messages that arrive twice. Half of the copies come up to three election timeouts later.";
    Reorder "reorder" 0 "Per mille of messages that may be overtaken.";
    SlowLink "slow_link" 0 "Per mille of messages that take a hundred times as long.";
    Cut "cut" 0 "Mean milliseconds between partitions.";
    OneWay "one_way" 0 "Mean milliseconds between cuts of one direction.";
    Bridge "bridge" 0 "Mean milliseconds between partitions in which only one node reaches all others.";
    Clog "clog" 0 "Mean milliseconds between links on which all messages are late for a while.";
    Kill "kill" 0 "Mean milliseconds between kills of a process.";
    Power "power" 0 "Mean milliseconds between losses of power.";
    KillLeader "kill_leader" 0 "Mean milliseconds between kills of the leader.";
    Blackout "blackout" 0 "Mean milliseconds between losses of power of all machines at once.";
    Pause "pause" 0 "Mean milliseconds between pauses of a process.";
    Skew "skew" 0 "Percent by which clocks run fast or slow.";
    Stall "stall" 0 "Mean milliseconds between stalls of a disk.";
    DiskError "disk_error" 0 "Mean milliseconds between IO errors.";
    DiskFull "disk_full" 0 "Mean milliseconds between full disks.";
    Rot "rot" 0 "Mean milliseconds between flipped bits on disks.";
    Wipe "wipe" 0 "Mean milliseconds between lost disks.";
    Rollback "rollback" 0 "Mean milliseconds between copies of disks that are taken or restored.";
    StoreError "store_error" 0 "Mean milliseconds between Stores that fail.";
    StorePanic "store_panic" 0 "Mean milliseconds between Stores that panic.";
    StoreHang "store_hang" 0 "Mean milliseconds between Stores that hang for a while.";
    Transfer "transfer" 0 "Mean milliseconds between transfers of leadership.";
    Join "join" 0 "Mean milliseconds between machines that join.";
    Remove "remove" 0 "Mean milliseconds between removals.";
    RemoveLeader "remove_leader" 0 "Mean milliseconds between removals of the leader.";
    Move "move" 0 "Mean milliseconds between changes of an address.";
    Add "add" 0 "Mean milliseconds between machines that are added before they join.";
    Promote "promote" 0 "Mean milliseconds between promotions of learners.";
    Demote "demote" 0 "Mean milliseconds between demotions of voters.";
    Replace "replace" 0 "Mean milliseconds between replacements of a member by a spare machine.";
    Set "set" 0 "Mean milliseconds between changes of all members at once.";
    Swap "swap" 0 "Mean milliseconds between exchanges of addresses by two machines.";
    InChange "in_change" 0 "Mean milliseconds between crashes with a committed, unapplied membership change.";
    Burst "burst" 0 "Mean milliseconds between bursts of proposals.";
    Shutdown "shutdown" 0 "Mean milliseconds between clean shutdowns.";
    Silent "silent" 0 "Percent of the links that lose messages without an error for the sender.";
    LongDeadlines "long_deadlines" 0 "Percent of the operations whose clients wait for minutes.";
    AddressBook "address_book" 0 "1: messages go to the address that the sender knows; 0: to the receiver.";
    HealSome "heal_some" 0 "1: only a majority is healed, even if members change; 0: then all are.";
    Readmit "readmit" 0 "Percent of lost disks whose machine joins again at once, without a removal.";
    AutoPromote "auto_promote" 1 "1: a new member is promoted by itself; 0: only by a call.";
    RemoveDead "remove_dead" 0 "0: never; n: seconds after which a leader removes a voter that is silent.";
    LittleRoom "little_room" 0 "Mean milliseconds between disks that are nearly full for a while.";
    Unequal "unequal" 0 "1: every second machine has other limits than the rest; 0: all have the same.";
    Old "old" 0 "Percent of the machines that begin with an earlier release; 0: the cluster was founded by the current one.";
    Upgrade "upgrade" 0 "Mean milliseconds between machines that are started with another release.";
    Keyed "keyed" 0 "Percent of the writes that have a key. Some of them come again.";
    InboxBytes "inbox_bytes" 0 "0: no limit; n: bytes of peers' messages that may wait for a node.";
    Syncs "syncs" 0 "1: a durable Store is synced in place of periodic snapshots; 0: it is copied.";
    Restore "restore" 0 "Mean milliseconds between backups that replace the state. Your Store gets them only if it is durable and its `restores_at_any_index` is true.";
    Oldest "oldest" 1 "The protocol version at which the cluster begins, if `old` is not 0. At most 8.";
    StayMixed "stay_mixed" 0 "1: every second machine is never upgraded; 0: all are, at the latest when the faults end.";
    WrongClock "wrong_clock" 0 "0: all clocks are right; n: the clock of node n jumps an hour ahead and behind.";
    Weights "weights" 0 "1: the founding members have different leader weights; 0: none has one.";
    Resync "resync" 0 "Mean milliseconds between resyncs, in which a node takes the state of another one.";
    Timers "timers" 0 "1: the simulator's own Store is a typed state with leases that expire; no seed draws it.";
    SlowCapture "slow_capture" 0 "0: snapshots block nothing; n: milliseconds for which one blocks the Store.";
    Failover "failover" 0 "1: nodes see that the process of a peer exits or starts; 2: they also take broken connections for exits.";
    CommandUs "command_us" 0 "Time that each command takes a Store until the faults end, so that bursts overload it.";
    // These test the library alone, and have no effect with a user's Store.
    Lasting "lasting" 0 "1: the faults last for a while after the first phase, and a sound majority must serve.";
    HangsAt "hangs_at" 0 "n: while the faults last, the bulk lanes of one machine hang at a message of n bytes.";
    Bandwidth "bandwidth" 0 "n: while the faults last, the bulk lanes of one machine carry n bytes per second.";
    SyncMs "sync_ms" 0 "n: while the faults last, each sync of one machine takes n milliseconds.";
    Pipelines "pipelines" 0 "1: half of the bursts are several lists and commands in a row, some of whose futures are dropped.";
    Freezes "freezes" 0 "1: the wall clocks agree, and half of the pauses stop all processes.";
}

/// The knobs that are faults. Each can be off.
pub(super) const FAULTS: &[Knob] = &[
    Knob::Loss,
    Knob::Duplicate,
    Knob::Reorder,
    Knob::SlowLink,
    Knob::Cut,
    Knob::OneWay,
    Knob::Bridge,
    Knob::Clog,
    Knob::Kill,
    Knob::Power,
    Knob::KillLeader,
    Knob::Blackout,
    Knob::Pause,
    Knob::Skew,
    Knob::Stall,
    Knob::DiskError,
    Knob::DiskFull,
    Knob::Rot,
    Knob::Wipe,
    Knob::Rollback,
    Knob::StoreError,
    Knob::StorePanic,
    Knob::StoreHang,
    Knob::Transfer,
    Knob::Join,
    Knob::Remove,
    Knob::RemoveLeader,
    Knob::Move,
    Knob::Add,
    Knob::Promote,
    Knob::Demote,
    Knob::Replace,
    Knob::Set,
    Knob::Swap,
    Knob::InChange,
    Knob::Burst,
    Knob::Shutdown,
    Knob::LittleRoom,
    Knob::Upgrade,
    Knob::Restore,
    Knob::Resync,
];

/// The knobs that change the members.
const CHURN: &[Knob] = &[
    Knob::Join,
    Knob::Add,
    Knob::Remove,
    Knob::RemoveLeader,
    Knob::Replace,
    Knob::Set,
    Knob::Promote,
    Knob::Demote,
    Knob::Swap,
    Knob::Wipe,
    Knob::Rollback,
    Knob::InChange,
];

/// A complete description of a run. The same plan gives the same run on every machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The seed of all random decisions.
    pub seed: u64,
    values: Vec<u64>,
    /// The numbers of the faults that are left out.
    pub(super) left_out: Vec<u64>,
}

impl Plan {
    /// A run without faults.
    pub fn calm(seed: u64) -> Self {
        let values = Knob::ALL.iter().map(|k| k.calm()).collect();
        Self { seed, values, left_out: Vec::new() }
    }

    /// A run with a random mix of faults. Many kinds are off (swarm testing).
    pub fn draw(seed: u64) -> Self {
        let mut plan = Self::calm(seed);
        let mut rng = Rng::new(seed ^ 0x5eed_0f91_a45e_11e5);
        plan.draw_shape(&mut rng);
        plan.draw_faults(&mut rng);
        plan.draw_world(&mut rng);
        plan.draw_releases(&mut rng);
        plan.set(Knob::Syncs, rng.below(2));
        if !plan.faults().is_empty() && rng.one_in(3) {
            plan.set(Knob::Restore, 2000 + rng.below(15_000));
        }
        if plan.get(Knob::Old) > 0 {
            plan.set(Knob::Oldest, rng.pick(&[1, 2, 4, 6, 7, 7, 7]));
            plan.set(Knob::StayMixed, rng.below(2));
        }
        if !plan.faults().is_empty() && rng.one_in(3) {
            plan.set(Knob::WrongClock, 1 + rng.below(plan.get(Knob::Nodes)));
        }
        plan.set(Knob::Weights, (!plan.faults().is_empty() && rng.one_in(4)).into());
        if !plan.faults().is_empty() && rng.one_in(3) {
            plan.set(Knob::Resync, 2000 + rng.below(10_000));
        }
        plan.set(Knob::SlowCapture, rng.pick(&[0, 0, 0, 0, 0, 0, 200, 800]));
        plan.set(Knob::Failover, rng.pick(&[0, 1, 1, 2]));
        if plan.get(Knob::Burst) > 0 {
            plan.set(Knob::CommandUs, rng.pick(&[0, 5000, 30_000]));
        }
        plan.draw_lasting(&mut rng);
        plan.set(Knob::Pipelines, (plan.get(Knob::Burst) > 0).into());
        let may_freeze = plan.get(Knob::Pause) > 0 && plan.get(Knob::WrongClock) == 0;
        plan.set(Knob::Freezes, (may_freeze && rng.one_in(2)).into());
        plan
    }

    /// The other runs are healed in the midst of their activity, which finds other faults.
    fn draw_lasting(&mut self, rng: &mut Rng) {
        if rng.one_in(4) {
            return;
        }
        self.set(Knob::Lasting, 1);
        match rng.below(5) {
            0 | 1 => self.set(Knob::HangsAt, rng.pick(&[1, 300, 1400])),
            2 => self.set(Knob::Bandwidth, rng.pick(&[1000, 3000, 20_000])),
            3 => self.set(Knob::SyncMs, 100 + rng.below(1900)),
            _ => {}
        }
    }

    fn draw_shape(&mut self, rng: &mut Rng) {
        let nodes = rng.pick(&[1, 2, 3, 3, 3, 3, 4, 5, 5, 7]);
        self.set(Knob::Nodes, nodes);
        self.set(Knob::Seconds, 40 + rng.below(50));
        self.set(Knob::Clients, 1 + rng.below(5));
        self.set(Knob::ThinkMs, 50 + rng.below(400));
        self.set(Knob::Keys, 2 + rng.below(12));
        self.set(Knob::Reads, 20 + rng.below(50));
        self.set(Knob::TimeoutMs, 500 + rng.below(5000));
        if rng.below(4) > 0 {
            self.set(Knob::SnapshotEntries, 4 + rng.below(60));
            self.set(Knob::Trailing, rng.below(20));
        }
        self.set(Knob::SegmentKib, rng.pick(&[1, 2, 4, 8, 64]));
        self.set(Knob::MessageBytes, rng.pick(&[1, 300, 4096, 65536]));
        self.set(Knob::Inflight, rng.pick(&[1, 2, 8, 64]));
        self.set(Knob::ApplyLag, rng.pick(&[500, 4000, 1 << 20]));
        self.set(Knob::LatencyUs, rng.pick(&[100, 400, 3000, 20_000]));
        self.set(Knob::DiskUs, rng.pick(&[50, 300, 5000, 30_000]));
        self.set(Knob::StoreUs, rng.pick(&[10, 100, 10_000]));
        self.set(Knob::DurableStore, rng.pick(&[0, 0, 1, 3, 10]));
    }

    fn draw_faults(&mut self, rng: &mut Rng) {
        let level = rng.below(10);
        let drawn_later = [Knob::Restore, Knob::Resync];
        for &knob in FAULTS.iter().filter(|k| !CHURN.contains(k) && !drawn_later.contains(k)) {
            // A tenth of the runs have no faults, some have a few kinds, and some have most of
            // them.
            let on = match level {
                0 => false,
                1..4 => rng.one_in(6),
                4..8 => rng.one_in(3),
                _ => rng.below(3) > 0,
            };
            let value = match knob {
                Knob::Loss | Knob::Duplicate | Knob::Reorder | Knob::SlowLink => {
                    rng.pick(&[2, 20, 100])
                }
                Knob::Skew => 1 + rng.below(30),
                // See `draw_releases`.
                Knob::Upgrade => continue,
                Knob::Burst | Knob::Transfer => 2000 + rng.below(20_000),
                Knob::Rot | Knob::Wipe | Knob::Rollback => 10_000 + rng.below(50_000),
                _ => rng.pick(&[3000, 8000, 20_000]) + rng.below(5000),
            };
            if on {
                self.set(knob, value);
            }
        }
        // In practice, membership changes cause the most trouble.
        if level > 0 && rng.below(3) > 0 {
            self.draw_churn(rng);
        }
        // So does a power failure of all machines at once.
        if level > 0 && rng.one_in(5) {
            self.set(Knob::Blackout, 5000 + rng.below(20_000));
        }
        if [Knob::Join, Knob::Add, Knob::Replace].iter().any(|k| self.get(*k) > 0) {
            self.set(Knob::Spares, 1 + rng.below(3));
        }
    }

    /// Membership changes, new roles and new addresses during the whole run.
    fn draw_churn(&mut self, rng: &mut Rng) {
        for &knob in CHURN {
            let on = match knob {
                Knob::Join | Knob::Remove | Knob::Set => true,
                Knob::Wipe | Knob::Replace | Knob::InChange => rng.below(3) > 0,
                _ => rng.one_in(2),
            };
            let value = match knob {
                Knob::Wipe | Knob::Rollback => 8000 + rng.below(30_000),
                Knob::InChange => 1000 + rng.below(8000),
                _ => 2000 + rng.below(12_000),
            };
            if on {
                self.set(knob, value);
            }
        }
        self.set(Knob::Readmit, rng.pick(&[0, 50, 100, 100]));
        if rng.one_in(4) {
            self.set(Knob::AutoPromote, 0);
            self.set(Knob::Promote, 1000 + rng.below(4000));
        }
        if rng.one_in(4) {
            self.set(Knob::RemoveDead, 10 + rng.below(5));
        }
    }

    /// Conditions that are not faults, but differ between environments.
    fn draw_world(&mut self, rng: &mut Rng) {
        self.set(Knob::Silent, rng.pick(&[0, 50, 100]));
        self.set(Knob::LongDeadlines, rng.pick(&[0, 2, 20]));
        self.set(Knob::AddressBook, rng.below(2));
        self.set(Knob::HealSome, rng.below(2));
        self.set(Knob::InboxBytes, rng.pick(&[0, 0, 500, 5000]));
        self.set(Knob::Unequal, rng.below(2));
        self.set(Knob::Keyed, rng.pick(&[0, 0, 0, 30]));
    }

    /// Some clusters are upgraded while they run.
    fn draw_releases(&mut self, rng: &mut Rng) {
        if rng.one_in(3) {
            self.set(Knob::Old, rng.pick(&[30, 70, 100]));
            self.set(Knob::Upgrade, 1000 + rng.below(8000));
        }
    }

    /// The value of a knob.
    #[doc(hidden)]
    pub fn get(&self, knob: Knob) -> u64 {
        self.values.get(knob as usize).copied().unwrap_or(0)
    }

    /// Sets the value of a knob.
    #[doc(hidden)]
    pub fn set(&mut self, knob: Knob, value: u64) {
        self.values[knob as usize] = value;
    }

    /// The same plan with another value for a knob.
    #[must_use]
    #[doc(hidden)]
    pub fn with(mut self, knob: Knob, value: u64) -> Self {
        self.set(knob, value);
        self
    }

    /// Whether the plan has membership changes.
    pub fn has_churn(&self) -> bool {
        let more = [Knob::Rot, Knob::RemoveDead];
        CHURN.iter().chain(&more).any(|k| self.get(*k) > 0)
    }

    /// The kinds of faults that are on.
    #[doc(hidden)]
    pub fn faults(&self) -> Vec<Knob> {
        FAULTS.iter().copied().filter(|k| self.get(*k) > 0).collect()
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "seed={}", self.seed)?;
        for &knob in Knob::ALL.iter().filter(|k| self.get(**k) != k.calm()) {
            write!(f, " {}={}", knob.name(), self.get(knob))?;
        }
        if !self.left_out.is_empty() {
            let all: Vec<String> = self.left_out.iter().map(u64::to_string).collect();
            write!(f, " left_out={}", all.join(","))?;
        }
        Ok(())
    }
}

impl FromStr for Plan {
    type Err = String;

    /// Parses the line of a plan, or the number of a seed.
    fn from_str(line: &str) -> Result<Self, String> {
        const WANTED: &str =
            "wanted is a seed, such as 7, or a plan, such as seed=7 nodes=3 kill=2000";
        let wanted = |what: String| format!("{what}; {WANTED}");
        if let Ok(seed) = line.trim().parse() {
            return Ok(Self::draw(seed));
        }
        if !line.contains('=') {
            return Err(wanted(format!("{line:?} is neither a seed nor a plan")));
        }
        let mut plan = Self::calm(0);
        for word in line.split_whitespace() {
            let Some((name, value)) = word.split_once('=') else {
                return Err(wanted(format!("{word:?} has no value")));
            };
            let bad = |e| wanted(format!("{word:?}: {value:?} is not a number: {e}"));
            if name == "left_out" {
                let all: Result<Vec<u64>, _> = value.split(',').map(str::parse).collect();
                plan.left_out = all.map_err(bad)?;
                continue;
            }
            let value = value.parse().map_err(bad)?;
            if name == "seed" {
                plan.seed = value;
                continue;
            }
            let Some(knob) = Knob::ALL.iter().find(|k| k.name() == name) else {
                let all: Vec<&str> = Knob::ALL.iter().map(|k| k.name()).collect();
                let all = all.join(", ");
                return Err(format!("{name:?} is no knob; there are seed, {all}, left_out"));
            };
            plan.set(*knob, value);
        }
        Ok(plan)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_plan_survives_its_line() {
        for seed in 0..200 {
            let mut plan = Plan::draw(seed);
            plan.left_out = vec![3, seed];
            assert_eq!(plan.to_string().parse::<Plan>().unwrap(), plan, "seed {seed}");
        }
        assert_eq!("7".parse(), Ok(Plan::draw(7)));
        for (line, complaint) in [
            ("seed=1 nonsense=2", "\"nonsense\" is no knob; there are seed, nodes, "),
            ("4x", "\"4x\" is neither a seed nor a plan; wanted is a seed, such as 7, or a plan"),
            ("seed=1 nodes", "\"nodes\" has no value; wanted is"),
            ("seed=x", "\"seed=x\": \"x\" is not a number: "),
            ("left_out=1,,2", "\"left_out=1,,2\": \"1,,2\" is not a number: "),
        ] {
            let error = line.parse::<Plan>().unwrap_err();
            assert!(error.starts_with(complaint), "{error}");
        }
    }

    #[test]
    fn every_knob_is_explained() {
        let page = include_str!("knobs.md");
        for knob in Knob::ALL {
            let calm = format!("| `{}` | {} | ", knob.name(), knob.calm());
            let begin =
                if FAULTS.contains(knob) { format!("| `{}` | ", knob.name()) } else { calm };
            assert!(page.contains(&begin), "{begin} is missing from knobs.md");
        }
    }

    #[test]
    fn seeds_draw_different_mixes() {
        let plans: Vec<Plan> = (0..1000).map(Plan::draw).collect();
        let share = |f: &dyn Fn(&Plan) -> bool| plans.iter().filter(|p| f(p)).count();
        assert!(share(&|p| p.faults().is_empty()) > 50, "some runs have no fault");
        assert!(share(&Plan::has_churn) > 400, "members come and go in many");
        assert!(share(&|p| p.get(Knob::Blackout) > 0) > 200, "a fifth goes dark at once");
        assert!(share(&|p| p.get(Knob::Wipe) > 0) > 50, "disks are lost in some");
    }
}
