//! Power losses: at every call of every workload, with every outcome for unsynced data.

use super::*;
use crate::rng::Rng;
use crate::testing::log_suite::random_batch;
use crate::testing::vfs::{CrashStyle, Fault};

/// How many outcomes are tried for each call of a workload. Before a release, many more are.
const FATES: u64 = 16;
/// Random sequences of calls, with many crashes each.
const WALKS: u64 = 200;
const CRASHES_PER_WALK: usize = 12;

fn styles() -> impl Iterator<Item = CrashStyle> {
    let seeded = (0..FATES).map(CrashStyle::Seeded);
    [CrashStyle::KeepAll, CrashStyle::LoseAll].into_iter().chain(seeded)
}

/// Runs a workload until a call fails. Returns the states that recovery may find then: the last
/// acknowledged one, and those that the failed call passes through.
fn run_until_failure(vfs: &FaultyVfs, steps: &[Step]) -> (Vec<Recovered>, bool) {
    let Ok((wal, ..)) = load(vfs) else { return (vec![Recovered::default()], true) };
    run_on(wal, steps)
}

fn run_on(mut wal: Wal, steps: &[Step]) -> (Vec<Recovered>, bool) {
    let mut acknowledged = Recovered::default();
    for step in steps {
        let states = step.states(&acknowledged);
        if step.run(&mut wal).is_err() {
            let mut allowed = vec![acknowledged];
            allowed.extend(states);
            return (allowed, true);
        }
        acknowledged.clone_from(states.last().unwrap());
    }
    (vec![acknowledged], false)
}

/// Recovers twice, then appends. Recovery must return one of the allowed states.
fn check_recovery(vfs: &FaultyVfs, allowed: &[Recovered], what: &str) {
    let (wal, found, _) = load(vfs).unwrap_or_else(|e| panic!("{what}: {e}"));
    assert!(allowed.contains(&found), "{what}: found {found:?}, allowed {allowed:?}");
    drop(wal);
    // The state that was found must now be as durable as an acknowledged one.
    let again = vfs.crash(CrashStyle::LoseAll);
    let (mut wal, second, tail) = load(&again).unwrap_or_else(|e| panic!("{what}, again: {e}"));
    assert_eq!(second, found, "{what}: recovery twice differs");
    assert_eq!(tail, None, "{what}: a dropped tail is dropped once");
    if found.identity.is_none() {
        return;
    }
    let last = found.compacted.index + found.entries.len() as u64;
    let step = Step::Append(vec![entries(last + 1, last + 2, 7, 700), vote(7, 7)]);
    step.run(&mut wal).unwrap();
    drop(wal);
    let (_, third, _) = load(&again.crash(CrashStyle::LoseAll)).unwrap();
    assert_eq!(third, *step.states(&found).last().unwrap(), "{what}: what was added");
}

#[test]
fn every_loss_of_power_leaves_what_was_acknowledged_and_at_most_what_was_issued() {
    let mut states = 0;
    for (name, steps, empty) in scripts_on_both_systems() {
        for call in 1.. {
            let vfs = empty();
            vfs.fail_at(call, Fault::PowerOff);
            let (allowed, failed) = run_until_failure(&vfs, &steps);
            for style in styles() {
                let what = format!("{name}: power off at call {call}, {style:?}");
                check_recovery(&vfs.crash(style), &allowed, &what);
                states += 1;
            }
            if !failed {
                break;
            }
        }
    }
    assert!(states > 3000, "{states} states");
}

/// After a long transfer, a compaction frees so many segments that a thread removes them, while the
/// log fills the spare ones again. The order of the calls differs from run to run, and every order
/// must pass.
#[test]
fn a_loss_of_power_while_a_thread_removes_segments_loses_nothing() {
    const FREED: u64 = 14;
    let segment = |index| Step::Append(vec![entries(index, index, 1, 1200)]);
    let mut steps = vec![Step::Identify(1), Step::Append(vec![vote(1, 1)])];
    steps.extend((1..=FREED + 1).map(segment));
    steps.push(Step::Append(vec![snapshot(at(FREED, 1), false)]));
    steps.push(Step::Compact(at(FREED, 1)));
    steps.extend((FREED + 2..FREED + 8).map(segment));
    for call in 1.. {
        let vfs = FaultyVfs::new();
        let options = WalOptions { segment_size: SEGMENT, prepare_ahead: true };
        let mut wal = Wal::open(Arc::new(vfs.clone()), dir(), options).unwrap();
        wal.load().unwrap();
        let off = vfs.calls() + call;
        vfs.fail_at(call, Fault::PowerOff);
        let (allowed, failed) = run_on(wal, &steps);
        for style in styles().take(6) {
            let what = format!("power off at call {call}, {style:?}");
            check_recovery(&vfs.crash(style), &allowed, &what);
        }
        if vfs.calls() < off {
            assert!(!failed, "a call has failed with the power on");
            vfs.disarm();
            let files = vfs.list(dir()).unwrap();
            assert!(files.len() < FREED as usize, "{files:?}");
            break;
        }
    }
}

/// A power loss during recovery, at any of its calls, changes nothing.
#[test]
fn recovery_may_be_interrupted_anywhere() {
    for (name, steps) in scripts() {
        let vfs = FaultyVfs::new();
        run_until_failure(&vfs, &steps);
        let total = vfs.calls();
        for call in (1..=total).step_by(3) {
            let vfs = FaultyVfs::new();
            vfs.fail_at(call, Fault::PowerOff);
            let (allowed, _) = run_until_failure(&vfs, &steps);
            for seed in 0..2 {
                let crashed = vfs.crash(CrashStyle::Seeded(seed));
                for inner in 1.. {
                    let again = crashed.fork();
                    again.fail_at(inner, Fault::PowerOff);
                    let done = load(&again).is_ok();
                    let what = format!("{name}: call {call}, seed {seed}, recovery call {inner}");
                    check_recovery(&again.crash(CrashStyle::Seeded(inner)), &allowed, &what);
                    if done {
                        break;
                    }
                }
            }
        }
    }
}

/// Many crashes of one directory, with random calls in between: power losses, killed processes and
/// failed calls, also during recovery. A write that one recovery dropped must not reappear in a
/// later one. A write that one recovery returned must stay. No term or vote may go back.
#[test]
fn a_long_life_with_many_crashes_loses_nothing() {
    let mut tails = 0;
    for seed in 0..WALKS {
        let mut rng = Rng::new(seed);
        let mut vfs = FaultyVfs::SYSTEMS[seed as usize % 2]();
        let mut allowed = vec![Recovered::default()];
        for crash in 0..CRASHES_PER_WALK {
            let what = format!("seed {seed}, crash {crash}");
            if rng.one_in(3) {
                // Recovery, which may be interrupted.
                let fault = random_fault(&mut rng);
                vfs.fail_at(1 + rng.below(40), fault);
                if let Ok((_, found, _)) = load(&vfs) {
                    assert!(allowed.contains(&found), "{what}: {found:?}, allowed {allowed:?}");
                    allowed = vec![found];
                }
                vfs = restart(vfs, fault, &mut rng);
            }
            let (mut wal, found, tail) = load(&vfs).unwrap_or_else(|e| panic!("{what}: {e}"));
            tails += usize::from(tail.is_some());
            assert!(allowed.contains(&found), "{what}: found {found:?}, allowed {allowed:?}");
            let fault = random_fault(&mut rng);
            vfs.fail_at(1 + rng.below(40), fault);
            allowed = live(&mut wal, found, &mut rng);
            drop(wal);
            vfs = restart(vfs, fault, &mut rng);
        }
    }
    assert!(tails > WALKS as usize / 2, "only {tails} dropped tails");
}

fn random_fault(rng: &mut Rng) -> Fault {
    match rng.below(5) {
        0 => Fault::Io,
        1 | 2 => Fault::Short,
        _ => Fault::PowerOff,
    }
}

/// The disk that the next process finds. If the process was only killed, the page cache is still
/// there.
fn restart(vfs: FaultyVfs, fault: Fault, rng: &mut Rng) -> FaultyVfs {
    vfs.disarm();
    if fault == Fault::PowerOff || rng.one_in(2) {
        return vfs.crash(CrashStyle::Seeded(rng.next_u64()));
    }
    vfs
}

/// Makes random calls until one fails. Returns the states that recovery may find then.
fn live(wal: &mut Wal, mut model: Recovered, rng: &mut Rng) -> Vec<Recovered> {
    for boot in 1.. {
        let last = model.compacted.index + model.entries.len() as u64;
        let step = match (model.identity, model.snapshot) {
            (None, _) => Step::Identify(boot),
            (_, Some(s)) if rng.one_in(5) && s.position.index <= last => Step::Compact(s.position),
            _ if rng.one_in(20) => Step::Identify(boot),
            _ => {
                let mut after = model.clone();
                let batches = (0..=rng.below(3)).map(|_| {
                    let batch = random_batch(rng, &after, 2500);
                    apply(&mut after, &batch);
                    batch
                });
                Step::Append(batches.collect())
            }
        };
        let states = step.states(&model);
        if step.run(wal).is_err() {
            let mut allowed = vec![model];
            allowed.extend(states);
            return allowed;
        }
        model.clone_from(states.last().unwrap());
    }
    vec![model]
}

/// A sync fails and the process ends. The next process recovers a write from the page cache that is
/// not on disk, and the power fails while it writes that again. This must not be reported as
/// damage.
#[test]
fn a_loss_of_power_while_an_unproven_write_is_taken_over_is_no_damage() {
    let mut found = [0, 0];
    for seed in 0..200 {
        let vfs = FaultyVfs::new();
        let (mut wal, ..) = load(&vfs).unwrap();
        wal.identify(&identity(1)).unwrap();
        wal.append(&[vote(1, 1)]).unwrap();
        wal.append(&[entries(1, 2, 1, 300)]).unwrap();
        vfs.fail_at(2, Fault::Short);
        wal.append(&[entries(3, 3, 1, 700)]).unwrap_err();
        drop(wal);
        // The last calls of a start write the new segment, cut the old one, and write the identity.
        let whole = vfs.fork();
        drop(load(&whole).unwrap());
        for back in 0..24 {
            let (vfs, spent) = (vfs.duplicate(), whole.calls());
            vfs.fail_at(spent - back, Fault::PowerOff);
            drop(load(&vfs));
            let crashed = vfs.crash(CrashStyle::Seeded(seed));
            let (_, recovered, _) =
                load(&crashed).unwrap_or_else(|e| panic!("seed {seed}, call -{back}: {e}"));
            assert!((2..=3).contains(&recovered.entries.len()));
            found[recovered.entries.len() - 2] += 1;
        }
    }
    assert!(found[0] > 50 && found[1] > 50, "{found:?}");
}

/// The same as `a_long_life_with_many_crashes_loses_nothing`, but at most starts the disk is full
/// or nearly full.
#[test]
fn a_long_life_on_a_full_disk_loses_nothing() {
    let (mut refused, mut begun) = (0, 0);
    for seed in 0..WALKS {
        let mut rng = Rng::new(seed);
        let mut vfs = FaultyVfs::SYSTEMS[seed as usize % 2]();
        let mut allowed = vec![Recovered::default()];
        for crash in 0..CRASHES_PER_WALK {
            let what = format!("seed {seed}, crash {crash}");
            let some = [0, rng.below(400), rng.below(SEGMENT), rng.below(4 * SEGMENT)];
            vfs.leave_room(if rng.one_in(5) { None } else { Some(rng.pick(&some)) });
            let loaded = match load(&vfs) {
                Err(e) if super::super::is_full(&e) => {
                    refused += 1;
                    vfs.leave_room(None);
                    load(&vfs)
                }
                loaded => loaded,
            };
            let (mut wal, found, _) = loaded.unwrap_or_else(|e| panic!("{what}: {e}"));
            begun += 1;
            assert!(allowed.contains(&found), "{what}: found {found:?}, allowed {allowed:?}");
            let fault = random_fault(&mut rng);
            vfs.fail_at(1 + rng.below(60), fault);
            if rng.one_in(3) {
                // The process ends at once, so the next one must find the same state.
                allowed = vec![found];
            } else {
                allowed = live(&mut wal, found, &mut rng);
            }
            drop(wal);
            vfs = restart(vfs, fault, &mut rng);
        }
    }
    assert!(refused > 0 && begun > refused, "{refused} refused, {begun} begun");
}
