//! Each call of the file layer fails in turn (R5).
//!
//! The log must stop at once and must not touch any file after that. The next process must find
//! everything that was acknowledged, even if the power fails before it starts.

use super::life::{Allowed, End, LOG_DIR, Life, SNAPSHOT_DIR};
use super::report::{Counts, Outcome, run_cases};
use super::script::{Step, identity, scripts, vote};
use super::{Options, Report, SEGMENTS, split_case};
use crate::error::StorageError;
use crate::storage::log::LogStorage;
use crate::testing::vfs::{CrashStyle, Fault, FaultyVfs};
use crate::types::Position;

const FAULTS: [(Fault, &str); 4] = [
    (Fault::Io, "IO error"),
    (Fault::Full, "disk full"),
    (Fault::Short, "half-way"),
    (Fault::PowerOff, "power off"),
];
/// How many outcomes of unsynced data are tried for each call.
const FATES: u64 = 6;

/// The workloads: the scripts, each with a clean shutdown at its end.
fn workloads() -> Vec<(&'static str, Vec<Step>)> {
    let mut all = scripts();
    all.iter_mut().for_each(|(_, steps)| steps.push(Step::Close));
    all
}

struct Rig<'a> {
    steps: &'a [Step],
    segment: u64,
    empty: FaultyVfs,
}

impl Rig<'_> {
    /// Runs the workload until a call fails. Returns what recovery may find then.
    fn run(&self, vfs: &FaultyVfs) -> Result<Allowed, String> {
        let mut life = Life::new(vfs, self.segment, Allowed::nothing());
        life.injects_faults = false;
        match life.open().and_then(|()| self.steps.iter().try_for_each(|step| life.run(step))) {
            Ok(()) => Ok(life.allowed.clone()),
            Err(end) => self.stopped(life, end, vfs),
        }
    }

    /// Checks the log after a failure: the error names the file. If it was an error of the log, the
    /// log is poisoned and leaves its files alone, unless it only lacks space for a new one.
    fn stopped(&self, mut life: Life, end: End, vfs: &FaultyVfs) -> Result<Allowed, String> {
        let error = match end {
            End::Failed(error @ StorageError::Io { .. }) => error,
            end => return Err(format!("no IO error: {}", end.describe())),
        };
        let StorageError::Io { path, .. } = &error else { return Err(error.to_string()) };
        if path.starts_with(SNAPSHOT_DIR) || error.lacks_file() {
            return Ok(life.allowed.clone());
        }
        if !path.starts_with(LOG_DIR) {
            return Err(format!("it names no file of the log: {error}"));
        }
        let Some(wal) = &mut life.wal else { return Ok(life.allowed.clone()) };
        let calls = vfs.calls();
        let results = [
            wal.append(&[vote(9, 9)]),
            wal.compact(Position { index: 1, term: 1 }),
            wal.identify(&identity(9)),
            wal.close(),
            wal.load().map(drop),
        ];
        for result in results {
            if !matches!(result, Err(StorageError::Poisoned)) {
                return Err(format!("after {error}, not poisoned: {result:?}"));
            }
        }
        if vfs.calls() != calls {
            return Err(format!("after {error}, the files were touched again"));
        }
        Ok(life.allowed.clone())
    }

    /// The next process must find an allowed state and continue. After a power loss, everything
    /// must still be there.
    fn check(&self, vfs: &FaultyVfs, allowed: &Allowed) -> Result<(), String> {
        let mut life = Life::new(vfs, self.segment, allowed.clone());
        life.open().map_err(End::describe)?;
        let log = life.allowed.log();
        if log.identity.is_some() {
            let term = log.hard_state.term + 1;
            life.run(&Step::Append(vec![vote(term, 3)])).map_err(End::describe)?;
        }
        let found = life.allowed.clone();
        drop(life);
        let vfs = vfs.crash(CrashStyle::LoseAll);
        let mut life = Life::new(&vfs, self.segment, found);
        life.open().map_err(|end| format!("after continuing: {}", end.describe()))
    }

    /// Injects a fault into call number `call`. Returns whether the workload reached that call.
    fn fail(&self, call: u64, fault: Fault, counts: &mut Counts) -> Result<bool, String> {
        let vfs = self.empty.duplicate();
        vfs.fail_at(call, fault);
        let allowed = self.run(&vfs)?;
        // Count calls instead of errors, because the log may work around a full disk.
        let met = vfs.calls() >= call;
        vfs.disarm();
        let mut states = 0;
        // If only the process ends, the page cache survives.
        if fault != Fault::PowerOff {
            self.check(&vfs.duplicate(), &allowed).map_err(|e| format!("after a kill: {e}"))?;
            states += 1;
        }
        let seeded = (0..FATES).map(|fate| CrashStyle::Seeded(call * FATES + fate));
        for style in [CrashStyle::KeepAll, CrashStyle::LoseAll].into_iter().chain(seeded) {
            self.check(&vfs.crash(style), &allowed).map_err(|e| format!("{style:?}: {e}"))?;
            states += 1;
        }
        counts.add("states recovered", states);
        Ok(met)
    }
}

/// Each call of each workload, or one in `stride`, fails in each way. A case is one workload with
/// one segment size, one kind of failure and one system.
pub fn io_faults(options: &Options) -> Report {
    let workloads = workloads();
    let total = workloads.len() * SEGMENTS.len() * FAULTS.len() * 2;
    run_cases(options.jobs, options.cases(total as u64), u64::MAX, |case| {
        let mut outcome = Outcome::default();
        let (case, system, empty) = split_case(case);
        let case = usize::try_from(case).unwrap_or(usize::MAX);
        let (fault, fault_name) = FAULTS[case % FAULTS.len()];
        let segment = SEGMENTS[case / FAULTS.len() % SEGMENTS.len()];
        let workload = workloads.get(case / FAULTS.len() / SEGMENTS.len());
        let Some((name, steps)) = workload else { return outcome };
        let rig = Rig { steps, segment, empty };
        for call in (1u64..).step_by(options.stride.max(1)) {
            match rig.fail(call, fault, &mut outcome.counts) {
                Ok(true) => outcome.counts.add(fault_name, 1),
                Ok(false) => break,
                Err(e) => {
                    outcome.failure = Some(format!(
                        "{name}, {system}, segments of {segment} bytes, {fault_name} at call \
                         {call}: {e}"
                    ));
                    break;
                }
            }
        }
        outcome
    })
}
