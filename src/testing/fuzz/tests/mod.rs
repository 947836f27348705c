//! Runs the fuzz functions on the stored inputs: the corpus, which is generated from valid inputs,
//! and every input that ever failed. `RAFTLINE_BLESS=1` generates the corpus again.

mod seeds;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use super::{TARGETS, Target, gate};
use crate::base::rng::{Rng, sized};
use crate::store::panic_text;

/// How many random inputs each function gets.
const RANDOM: u64 = 60;

fn stored(target: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fuzz").join(target)
}

/// The inputs by file name.
fn inputs(target: &str) -> BTreeMap<String, Vec<u8>> {
    let dir = stored(target);
    let list = std::fs::read_dir(&dir).unwrap_or_else(|e| panic!("{}: {e}", dir.display()));
    list.map(|entry| {
        let path = entry.unwrap_or_else(|e| panic!("{e}")).path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        (name, std::fs::read(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display())))
    })
    .collect()
}

/// Runs one input. Returns the text of a panic.
fn run(target: Target, data: &[u8]) -> Result<(), String> {
    catch_unwind(AssertUnwindSafe(|| target(data))).map_err(|panic| panic_text(&*panic))
}

#[test]
fn every_stored_input_is_survived() {
    for &(name, target) in TARGETS {
        for (file, data) in inputs(name) {
            run(target, &data).unwrap_or_else(|e| panic!("tests/fuzz/{name}/{file}: {e}"));
        }
    }
}

#[test]
fn the_stored_seeds_are_those_that_the_generator_writes() {
    for &(name, _) in TARGETS {
        let seeds = seeds::of(name);
        assert!(!seeds.is_empty(), "{name} has no seeds");
        if std::env::var_os("RAFTLINE_BLESS").is_some() {
            bless(name, &seeds);
        }
        let all = inputs(name);
        let found = all.iter().filter(|(file, _)| file.starts_with("seed-"));
        let found: BTreeMap<_, _> = found.map(|(f, d)| (f.clone(), d.clone())).collect();
        let names = |m: &BTreeMap<String, Vec<u8>>| m.keys().cloned().collect::<Vec<_>>();
        assert_eq!(names(&found), names(&seeds), "{name}: RAFTLINE_BLESS=1 writes them anew");
        for (file, data) in &seeds {
            let same = found[file] == *data;
            assert!(same, "tests/fuzz/{name}/{file}: RAFTLINE_BLESS=1 writes it anew");
        }
    }
}

fn bless(target: &str, seeds: &BTreeMap<String, Vec<u8>>) {
    let dir = stored(target);
    std::fs::create_dir_all(&dir).unwrap_or_else(|e| panic!("{e}"));
    for file in inputs(target).into_keys().filter(|f| f.starts_with("seed-")) {
        std::fs::remove_file(dir.join(file)).unwrap_or_else(|e| panic!("{e}"));
    }
    for (file, data) in seeds {
        std::fs::write(dir.join(file), data).unwrap_or_else(|e| panic!("{e}"));
    }
}

/// If the corpus never led to a leader, the fuzzer would hardly find one.
#[test]
fn the_corpus_of_the_gate_sees_every_role() {
    let runs: Vec<_> = inputs("gate").values().map(|d| serde_json::json!(gate::run(d))).collect();
    for name in runs[0].as_object().expect("counters by name").keys() {
        assert!(runs.iter().any(|seen| seen[name] != 0), "never met: {name}");
    }
}

#[test]
fn an_input_repeats_its_run() {
    for (file, data) in inputs("gate").into_iter().step_by(sized(4, 1)) {
        assert_eq!(gate::run(&data), gate::run(&data), "{file}");
    }
}

#[test]
fn random_inputs_are_survived() {
    let given = std::env::var("RAFTLINE_SEED").ok().and_then(|s| s.parse::<u64>().ok());
    let count = std::env::var("RAFTLINE_SEEDS").ok().and_then(|s| s.parse::<u64>().ok());
    let seeds = match given {
        Some(seed) => seed..seed + 1,
        None => 0..count.unwrap_or(RANDOM),
    };
    for seed in seeds {
        for &(name, target) in TARGETS {
            let data = random(seed);
            run(target, &data)
                .unwrap_or_else(|e| panic!("{name} with RAFTLINE_SEED={seed}: {e}\n{data:?}"));
        }
    }
}

fn random(seed: u64) -> Vec<u8> {
    let mut rng = Rng::new(seed);
    let len = rng.below(400);
    (0..len).map(|_| rng.next_u64() as u8).collect()
}
