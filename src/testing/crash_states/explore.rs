//! Explores the crash states of one workload. After every disk operation it simulates several power
//! losses and recovers from each. From some recovered states it continues and crashes again. A
//! *life* is one process, from its start to its crash.

use std::collections::HashSet;
use std::sync::Arc;

use super::choices::choices;
use super::life::{Allowed, Life};
use super::report::{Counts, catching};
use super::script::{Step, random_step};
use crate::base::rng::Rng;
use crate::testing::vfs::FaultyVfs;
use crate::testing::vfs::disk::{Choice, Disk, Op};

/// How thorough the search is.
#[derive(Clone, Copy, Debug)]
pub(super) struct Effort {
    /// Approximate number of crash states tried after each disk operation of the first process.
    pub(super) first: usize,
    /// The same limit for later processes.
    pub(super) later: usize,
    /// One in `dig` recovered states is continued and crashed again.
    pub(super) dig: u64,
    /// After one in `kill` disk operations, a process kill is tried too. The page cache survives
    /// it.
    pub(super) kill: u64,
    /// Maximum number of consecutive processes.
    pub(super) lives: usize,
    /// The number of random steps in a workload without a script.
    pub(super) steps: u64,
}

/// The search.
pub(super) struct Explorer {
    rng: Rng,
    effort: Effort,
    segment: u64,
    /// The kind of operation that the disk acknowledges but drops. If set, the search must fail.
    pub(super) lie: Option<&'static str>,
    pub(super) counts: Counts,
    /// The hashes of all disks that were recovered.
    pub(super) images: HashSet<u64>,
}

impl Explorer {
    pub(super) fn new(seed: u64, segment: u64, effort: Effort) -> Self {
        let (counts, images) = Default::default();
        Self { rng: Rng::new(seed), effort, segment, lie: None, counts, images }
    }

    /// Runs a workload and tries its crash states. Without a script, the workload is random.
    pub(super) fn explore(&mut self, disk: Disk, script: Option<&[Step]>) -> Result<(), String> {
        self.live(disk, Allowed::nothing(), script, 0)
    }

    /// Runs one process on this disk, and tries a power loss after each of its changes.
    fn live(
        &mut self,
        disk: Disk,
        allowed: Allowed,
        script: Option<&[Step]>,
        life_number: usize,
    ) -> Result<(), String> {
        let vfs = FaultyVfs::recording(disk.clone());
        vfs.state().lie = self.lie;
        let mut life = Life::new(&vfs, self.segment, allowed);
        let lived = catching(|| self.take_steps(&mut life, script, life_number));
        let marks = std::mem::take(&mut life.marks);
        let [started, refused] = life.full;
        self.counts.add("starts on a full disk", started);
        self.counts.add("starts refused for lack of space", refused);
        drop(life);
        lived.map_err(|e| format!("life {life_number}: {e}"))?;
        self.crash_everywhere(disk, &vfs.take_ops(), &marks, life_number)
    }

    fn take_steps(
        &mut self,
        life: &mut Life,
        script: Option<&[Step]>,
        life_number: usize,
    ) -> Result<(), String> {
        life.open().map_err(|end| format!("at the start: {}", end.describe()))?;
        if let Some(script) = script {
            return script.iter().try_for_each(|step| life.live_through(step));
        }
        let steps = if life_number == 0 { self.effort.steps } else { self.rng.below(4) };
        for _ in 0..steps {
            let step = random_step(&mut self.rng, &life.allowed);
            life.live_through(&step)?;
        }
        Ok(())
    }

    fn crash_everywhere(
        &mut self,
        mut disk: Disk,
        ops: &[Op],
        marks: &[(usize, Arc<Allowed>)],
        life_number: usize,
    ) -> Result<(), String> {
        let bound = if life_number == 0 { self.effort.first } else { self.effort.later };
        let mut seen = HashSet::new();
        for at in 0..=ops.len() {
            let op = at.checked_sub(1).and_then(|i| ops.get(i));
            if let Some(op) = op {
                disk.apply(op);
                self.counts.add(op.kind(), 1);
            }
            let (mark, allowed) = allowed_at(marks, at);
            let context = |choice: &Choice, error: String| {
                let from = at.saturating_sub(4);
                format!(
                    "{error}\n  after a loss of power in life {life_number} after change {at} of \
                     {}: {choice:?}\n  the last changes: {:?}",
                    ops.len(),
                    ops.get(from..at).unwrap_or_default().iter().map(Op::kind).collect::<Vec<_>>()
                )
            };
            for choice in choices(&disk, bound, &mut self.rng) {
                let state = disk.crash(&choice);
                let fingerprint = state.fingerprint();
                if !seen.insert((fingerprint, mark)) {
                    continue;
                }
                self.images.insert(fingerprint);
                for fate in &choice.fates {
                    self.counts.add(fate.name(), 1);
                }
                self.check(state, allowed, life_number).map_err(|e| context(&choice, e))?;
            }
            let kills = life_number + 1 < self.effort.lives && self.rng.one_in(self.effort.kill);
            if kills {
                // Only the process ends, not the machine, so the page cache stays.
                self.counts.add("kills", 1);
                self.live(disk.clone(), allowed.clone(), None, life_number + 1)
                    .map_err(|e| context(&Choice::default(), format!("{e}\n  after a kill")))?;
            }
        }
        Ok(())
    }

    /// Checks that a crash state recovers, twice in a row. Sometimes continues the workload from
    /// it.
    fn check(&mut self, state: Disk, allowed: &Allowed, life_number: usize) -> Result<(), String> {
        let lives = ["after the first life", "after the second", "after a later one"];
        self.counts.add(lives[life_number.min(2)], 1);
        let (found, dropped) = catching(|| recover(&state, self.segment, allowed))?;
        self.counts.add("tails dropped", dropped.into());
        if life_number + 1 < self.effort.lives && self.rng.one_in(self.effort.dig) {
            self.live(state, found, None, life_number + 1)?;
        }
        Ok(())
    }
}

/// Recovers, loses everything unsynced, and recovers again: both results must be equal. Returns the
/// result, and whether a tail was dropped.
fn recover(disk: &Disk, segment: u64, allowed: &Allowed) -> Result<(Allowed, bool), String> {
    let vfs = FaultyVfs::on(disk.clone());
    let mut life = Life::new(&vfs, segment, allowed.clone());
    life.open().map_err(super::life::End::describe)?;
    let (found, dropped) = (life.allowed.clone(), life.tail.is_some());
    drop(life);
    let vfs = FaultyVfs::on(vfs.disk().crash(&Choice::default()));
    let mut life = Life::new(&vfs, segment, found.clone());
    life.open().map_err(|end| format!("recovered again: {}", end.describe()))?;
    match life.tail {
        None => Ok((found, dropped)),
        Some(tail) => Err(format!("a tail was dropped twice: {tail}")),
    }
}

/// Returns the index in `marks` and the states that recovery may find after `at` disk operations.
/// Between the return of a call and the next disk operation, only the acknowledged state is
/// allowed.
fn allowed_at(marks: &[(usize, Arc<Allowed>)], at: usize) -> (usize, &Allowed) {
    let until = marks.partition_point(|(from, _)| *from <= at);
    let here = marks[..until].iter().enumerate().rev();
    let idle = here.take_while(|(_, (from, _))| *from == at).find(|(_, (_, a))| a.is_idle());
    let (number, (_, allowed)) = idle.unwrap_or((until - 1, &marks[until - 1]));
    (number, allowed)
}
