//! The checks of the log that many groups share.
//!
//! Each case writes random records until the log carries, and then runs one of [`CHECKS`]. The
//! rules are those of any log. Also, no replica that was dropped comes back, and the index of the
//! catalogue never falls.

pub(crate) mod model;
pub(crate) mod run;

use std::path::Path;

use self::model::{Call, Model};
use self::run::{DIR, Run, require};
use super::choices::choices;
use super::{Options, Outcome, Report, SEGMENTS, run_cases, split_case};
use crate::base::rng::Rng;
use crate::error::StorageError;
use crate::storage::log::LogStorage;
use crate::storage::log::shared::SharedLog;
use crate::storage::vfs::Vfs;
use crate::testing::vfs::disk::Disk;
use crate::testing::vfs::{CrashStyle, Fault, FaultyVfs};

type Check = fn(&mut Case, Run) -> Result<(), String>;

const CHECKS: [(&str, Check); 5] = [
    ("restarts", Case::restarts),
    ("crash states", Case::crash_states),
    ("flipped bits", Case::flips),
    ("failing calls", Case::failing_calls),
    ("a full disk", Case::full_disk),
];

/// Runs `cases` cases of the checks of a shared log. Each ten in a row have every check, with the
/// rules of Unix and of Windows.
pub fn shared_log(options: &Options, cases: u64) -> Report {
    run_cases(options.jobs, options.cases(cases), u64::MAX, |number| {
        let (workload, system, empty) = split_case(number);
        let (name, check) = CHECKS[(workload % CHECKS.len() as u64) as usize];
        let segment = SEGMENTS[(workload % SEGMENTS.len() as u64) as usize];
        let rng = Rng::new(options.seed.wrapping_mul(0x9e37_79b9).wrapping_add(number));
        let mut case = Case { rng, segment, outcome: Outcome::default() };
        let result = case.carrying(&empty).and_then(|run| check(&mut case, run));
        let failure =
            result.err().map(|e| format!("{name}, {system}, segments of {segment} bytes: {e}"));
        Outcome { failure, ..case.outcome }
    })
}

struct Case {
    rng: Rng,
    segment: u64,
    outcome: Outcome,
}

fn text(error: StorageError) -> String {
    error.to_string()
}

impl Case {
    fn count(&mut self, name: &'static str) {
        self.outcome.counts.add(name, 1);
    }

    /// A log that has begun to carry.
    fn carrying(&mut self, vfs: &FaultyVfs) -> Result<Run, String> {
        let mut run = Run::start(vfs, self.segment).map_err(text)?;
        for _ in 0..1000 {
            run.walk(&mut self.rng, 10)?;
            if run.wal.usage().carried > 0 {
                let more = self.rng.below(100);
                return run.walk(&mut self.rng, more).map(|()| run);
            }
        }
        Err(format!("nothing is ever carried: {:?}", run.wal.usage()))
    }

    /// Starts on this disk, and checks that it holds an allowed state: before the first change,
    /// after it, and after one more power loss.
    fn recover(&mut self, vfs: &FaultyVfs, allowed: &[Model]) -> Result<Run, String> {
        let mut run = Run::load(vfs, self.segment).map_err(|e| format!("refused: {e}"))?;
        require(&run.model, allowed)?;
        run.wal.identify(&super::script::identity(2)).map_err(text)?;
        run.verify(&mut self.rng).map_err(|e| format!("after the first change: {e}"))?;
        let again = Run::load(&vfs.crash(CrashStyle::LoseAll), self.segment);
        let again = again.map_err(|e| format!("refused the second time: {e}"))?;
        require(&again.model, std::slice::from_ref(&run.model))?;
        Ok(run)
    }

    fn restarts(&mut self, mut run: Run) -> Result<(), String> {
        for _ in 0..30 {
            let bound = self.rng.pick(&[2, 40]);
            let calls = self.rng.below(bound);
            run.walk(&mut self.rng, calls)?;
            run.verify(&mut self.rng)?;
            if self.rng.one_in(2) {
                run.wal.close().map_err(text)?;
            }
            let (Run { vfs, wal, model }, before) = (&run, run.wal.usage());
            self.outcome.counts.add("carried bytes", wal.usage().carried);
            self.count("restarts");
            run = self.recover(&vfs.duplicate(), std::slice::from_ref(model))?;
            if run.wal.usage().live != before.live {
                return Err(format!("a start finds {:?}, after {before:?}", run.wal.usage()));
            }
        }
        Ok(())
    }

    fn crash_states(&mut self, run: Run) -> Result<(), String> {
        self.life(run.vfs.duplicate().disk(), std::slice::from_ref(&run.model), 0)
    }

    /// Runs one process on this disk, and tries power losses after each of its changes. Some of
    /// the resulting disks get another process.
    fn life(&mut self, mut disk: Disk, allowed: &[Model], depth: u32) -> Result<(), String> {
        let vfs = FaultyVfs::recording(disk.clone());
        let mut run = Run::start(&vfs, self.segment).map_err(|e| format!("refused: {e}"))?;
        require(&run.model, allowed)?;
        // For each call: the number of changes at its end, what is allowed until then, and then.
        let mut marks = vec![(vfs.recorded(), allowed.to_vec(), run.model.clone())];
        for _ in 0..if depth == 0 { 12 } else { 2 } {
            let call = run.model.random_call(&mut self.rng);
            let during = run.allowed(&call);
            run.call(&call).map_err(text)?;
            marks.push((vfs.recorded(), during, run.model.clone()));
        }
        self.outcome.counts.add("carried bytes in crash states", run.wal.usage().carried);
        drop(run);
        for (at, op) in vfs.take_ops().iter().enumerate() {
            disk.apply(op);
            let Some((end, during, after)) = marks.iter().find(|(end, ..)| at < *end) else {
                break;
            };
            let allowed = if at + 1 == *end { std::slice::from_ref(after) } else { during };
            let context = |e| format!("{e}\n  in life {depth} after change {at}, {}", op.kind());
            for choice in choices(&disk, if depth == 0 { 6 } else { 2 }, &mut self.rng) {
                let state = disk.crash(&choice);
                self.outcome.images.insert(state.fingerprint());
                self.count("crash states");
                self.recover(&FaultyVfs::on(state.clone()), allowed).map_err(context)?;
                if depth < 2 && self.rng.one_in(80) {
                    self.life(state, allowed, depth + 1).map_err(context)?;
                }
            }
            if depth < 2 && self.rng.one_in(25) {
                // Only the process ends, so the page cache stays.
                self.count("kills");
                self.life(disk.clone(), allowed, depth + 1).map_err(context)?;
            }
        }
        Ok(())
    }

    /// Flips one bit of a segment.
    fn flip(&mut self, vfs: &FaultyVfs) -> Result<(), String> {
        let mut names = vfs.list(Path::new(DIR)).map_err(|e| e.to_string())?;
        names.retain(|name| name.starts_with("wal-"));
        let path = Path::new(DIR).join(&names[self.rng.below(names.len() as u64) as usize]);
        let mut bytes = vfs.contents(&path).unwrap_or_default();
        let bit = self.rng.below(bytes.len() as u64 * 8) as usize;
        bytes.get_mut(bit / 8).into_iter().for_each(|byte| *byte ^= 1 << (bit % 8));
        vfs.set_contents(&path, bytes);
        Ok(())
    }

    /// Damage gives an error or the right answer, whether it is found by a start, by a read, or by
    /// carrying. It fails no write.
    fn flips(&mut self, mut run: Run) -> Result<(), String> {
        run.wal.close().map_err(text)?;
        for round in 0..120 {
            let vfs = run.vfs.fork();
            let mut expected = run.model.clone();
            if round % 8 == 0 {
                let mut running = Run::start(&vfs, self.segment).map_err(text)?;
                (0..8).try_for_each(|_| self.flip(&vfs))?;
                for _ in 0..4 {
                    self.read_damaged(&mut running)?;
                    running.walk(&mut self.rng, 25)?;
                }
                running.wal.close().map_err(text)?;
                expected = running.model;
            } else {
                self.flip(&vfs)?;
            }
            match Run::load(&vfs, self.segment) {
                Ok(found) => require(&found.model, &[expected]).map(|()| self.count("harmless"))?,
                Err(StorageError::Corrupt { .. }) => self.count("refused starts"),
                Err(error) => return Err(format!("damage is reported as: {error}")),
            }
        }
        Ok(())
    }

    fn read_damaged(&mut self, run: &mut Run) -> Result<(), String> {
        for (id, (_, expected)) in run.model.replicas.iter().filter(|(_, (l, _))| !l.is_dropping) {
            match run.wal.load_replica(*id) {
                Ok(found) if found == *expected => {}
                Err(StorageError::Corrupt { .. }) => self.count("refused reads"),
                other => return Err(format!("a damaged replica is loaded as {other:?}")),
            }
            let log = &expected.recovered;
            let read = run.wal.read_back_of(*id, log.compacted.index + 1);
            if read.and_then(|read| read().ok()).is_some_and(|e| !log.entries.starts_with(&e)) {
                return Err("damaged entries are read back".to_owned());
            }
        }
        Ok(())
    }

    /// Makes random calls until one fails. Returns the states that a start may find then.
    fn until_failure(&mut self, run: &mut Run, calls: u64) -> Result<Vec<Model>, String> {
        for _ in 0..calls {
            let call = run.model.random_call(&mut self.rng);
            let Err(error) = run.call(&call) else { continue };
            if error.is_out_of_files() {
                self.count("retries");
                run.vfs.set_out_of_files(false);
                run.verify(&mut self.rng)?;
                run.call(&call).map_err(|e| format!("the retry fails: {e}"))?;
                continue;
            }
            if error.lacks_file() {
                run.verify(&mut self.rng)?;
                return Ok(run.allowed(&call));
            }
            let next = run.call(&Call::Carry);
            if !matches!((&error, &next), (StorageError::Io { .. }, Err(StorageError::Poisoned))) {
                return Err(format!("the call after \"{error}\" returns {next:?}"));
            }
            self.count("poisoned logs");
            return Ok(run.allowed(&call));
        }
        Ok(vec![run.model.clone()])
    }

    fn failing_calls(&mut self, run: Run) -> Result<(), String> {
        for nth in 1..=60 {
            let vfs = run.vfs.fork();
            let mut failing = Run::start(&vfs, self.segment).map_err(text)?;
            match self.rng.pick(&[None, Some(Fault::Io), Some(Fault::Full), Some(Fault::Short)]) {
                Some(fault) => vfs.fail_at(nth, fault),
                None => vfs.set_out_of_files(true),
            }
            let allowed = self.until_failure(&mut failing, 20)?;
            let seed = self.rng.next_u64();
            let after =
                if nth % 2 == 0 { vfs.duplicate() } else { vfs.crash(CrashStyle::Seeded(seed)) };
            self.recover(&after, &allowed).map_err(|e| format!("call {nth} fails: {e}"))?;
        }
        Ok(())
    }

    /// Starts and writes on a disk that is nearly full, or becomes full.
    fn full_disk(&mut self, mut run: Run) -> Result<(), String> {
        for _ in 0..12 {
            let vfs = run.vfs.duplicate();
            let bound = self.rng.pick(&[self.segment, 6 * self.segment]);
            vfs.leave_room(Some(self.rng.below(bound)));
            let mut allowed = vec![run.model.clone()];
            for _ in 0..3 {
                match Run::start(&vfs, self.segment) {
                    Ok(mut full) => {
                        self.count("starts on a full disk");
                        require(&full.model, &allowed)?;
                        full.verify(&mut self.rng)?;
                        let calls = self.rng.pick(&[0, 1, 30]);
                        allowed = self.until_failure(&mut full, calls)?;
                    }
                    Err(StorageError::Io { source, .. })
                        if crate::storage::vfs::is_full(&source) => {}
                    Err(error) => return Err(format!("refused: {error}")),
                }
            }
            let vfs = vfs.crash(CrashStyle::Seeded(self.rng.next_u64()));
            vfs.leave_room(None);
            run = self.recover(&vfs, &allowed)?;
            run.walk(&mut self.rng, 30)?;
        }
        Ok(())
    }
}
