//! The shape of the source, asserted: the imports between units, what the pure part may name, and
//! the forbidden words. ARCHITECTURE.md gives the reasons.

#[path = "architecture/cycles.rs"]
mod cycles;
#[path = "architecture/messages.rs"]
mod messages;
#[path = "architecture/real_time.rs"]
mod real_time;
#[path = "architecture/rules.rs"]
mod rules;
#[path = "architecture/scan.rs"]
mod scan;

use std::collections::BTreeSet;
use std::sync::LazyLock;

use scan::{Source, sources};

/// A unit imports only from units of lower rows; units of one row never import each other.
const LAYERS: &[&[&str]] = &[
    &["base"],
    &["types", "storage::vfs"],
    &["error"],
    &["config", "status", "call::reply"],
    &["store", "storage::log", "storage::snapshot", "call::retry"],
    &["transport"],
    &["storage::log::memory", "storage::log::wal", "storage::snapshot::dir", "transport::memory"],
    &["consensus::node"],
    &["consensus::replica", "offline", "import"],
    &["runtime::host", "consensus::multi_raft"],
    &["runtime::driver", "transport::grpc"],
    &["runtime::cluster"],
    &["mailbox"],
    &["admin"],
    &["raft"],
    &["state::typed"],
    &["state::redb", "state::sqlite"],
    &["archive"],
    &["groups"],
    &["client", "service"],
    &["testing", "bin"],
];

/// `(unit, what it never knows although the table would let it)`.
const NEVER_KNOWS: &[(&str, &[&str])] = &[
    (
        "consensus::node",
        &[
            "store",
            "storage::vfs",
            "storage::snapshot",
            "storage::snapshot::dir",
            "storage::log::memory",
            "storage::log::wal",
        ],
    ),
    ("consensus::node", &["transport", "transport::memory"]),
    ("offline", &["store", "transport", "transport::memory", "storage::log::memory"]),
    (
        "runtime::host",
        &[
            "store",
            "storage::log",
            "storage::log::memory",
            "storage::log::wal",
            "storage::snapshot::dir",
            "transport::memory",
        ],
    ),
    ("runtime::driver", &["storage::log::memory", "storage::log::wal", "transport::memory"]),
    (
        "runtime::cluster",
        &["storage::log::memory", "storage::log::wal", "transport::memory", "transport::grpc"],
    ),
    (
        "mailbox",
        &["storage::log::memory", "storage::log::wal", "transport::memory", "transport::grpc"],
    ),
    (
        "admin",
        &["storage::log::memory", "storage::log::wal", "transport::memory", "transport::grpc"],
    ),
    (
        "transport::grpc",
        &["store", "storage::log", "storage::log::memory", "storage::log::wal", "consensus::node"],
    ),
    ("transport::memory", &["store", "storage::log", "storage::vfs"]),
];

/// Where the engine may be named: an upgrade of it touches these places.
const ENGINE: &[&str] = &["consensus::node", "storage::log", "base::logger", "types"];
/// Where its messages may be named beside those.
const ENGINE_MESSAGES: &[&str] = &["transport::convert"];

/// What `node` must not name: clocks, tasks, files, sockets, and orders that differ between runs.
const IMPURE: &[&str] = &[
    "tokio",
    "Instant",
    "SystemTime",
    "std::fs",
    "std::net",
    "std::thread",
    "std::env",
    "std::process",
    "RandomState",
    "HashMap",
    "HashSet",
    "rand",
    "getrandom",
    "thread_rng",
];

/// What no code outside of tests may say.
const FORBIDDEN: &[&str] = &["todo!", "unimplemented!", "dbg!", "panic!", "println!", "eprintln!"];
/// Words that no type is named after: they say nothing.
const EMPTY_NAMES: &[&str] = &["Manager", "Helper", "Util", "Inner"];

fn row_of(unit: &str) -> Option<usize> {
    LAYERS.iter().position(|row| row.contains(&unit))
}

/// The unit that a module path falls into: the longest row entry that is a prefix of it.
fn unit_of(path: &[String]) -> Option<String> {
    (1..=path.len()).rev().map(|n| path[..n].join("::")).find(|unit| row_of(unit).is_some())
}

/// What is wrong with the imports of one file.
fn layer_faults(source: &Source, modules: &BTreeSet<Vec<String>>) -> Vec<String> {
    // The root, and the folders that only declare their units.
    let prefix = format!("{}::", source.module.join("::"));
    let is_folder = unit_of(&source.module).is_none()
        && LAYERS.iter().copied().flatten().any(|unit| unit.starts_with(&prefix));
    if source.module.is_empty() || is_folder {
        return Vec::new();
    }
    let Some(unit) = unit_of(&source.module) else {
        return vec![format!("{}: not in the layer table", source.name)];
    };
    let row = row_of(&unit).unwrap_or(0);
    let mut faults = Vec::new();
    for path in source.product.imports(modules) {
        let text = path.join("::");
        let Some(target) = unit_of(&path) else {
            faults.push(format!("{}: imports crate::{text}, which no row has", source.name));
            continue;
        };
        if target == unit {
            continue;
        }
        if row_of(&target).is_none_or(|other| other >= row) {
            faults.push(format!("{}: {unit} must not import {target} ({text})", source.name));
        }
        let known = NEVER_KNOWS.iter().filter(|(name, _)| *name == unit);
        if known.clone().any(|(_, what)| what.contains(&target.as_str())) {
            faults.push(format!("{}: {unit} never knows {target} ({text})", source.name));
        }
    }
    faults
}

fn naming_faults(source: &Source, word: &str, homes: &[&str]) -> Vec<String> {
    let module = source.module.join("::");
    let home = homes.iter().any(|h| module == *h || module.starts_with(&format!("{h}::")));
    if home || !source.product.names(word) {
        return Vec::new();
    }
    vec![format!("{}: names {word}; only {homes:?} may", source.name)]
}

fn purity_faults(source: &Source) -> Vec<String> {
    if source.module.first().is_none_or(|m| m != "consensus") {
        return Vec::new();
    }
    let impure = IMPURE.iter().filter(|word| source.product.names(word));
    impure.map(|word| format!("{}: it is pure and must not name {word}", source.name)).collect()
}

fn word_faults(source: &Source) -> Vec<String> {
    let mut faults = Vec::new();
    // Suites for tests fail the way tests do.
    let suite = source.module.first().is_some_and(|m| m == "testing");
    for word in FORBIDDEN.iter().filter(|word| !suite && source.product.names(word)) {
        faults.push(format!("{}: says {word}", source.name));
    }
    for name in &source.product.types {
        if EMPTY_NAMES.iter().any(|empty| name.contains(empty)) {
            faults.push(format!("{}: the name {name} says nothing", source.name));
        }
    }
    for name in &source.product.functions {
        if name.starts_with("get_") {
            faults.push(format!("{}: {name}: a getter is named after what it gives", source.name));
        }
    }
    faults
}

/// The lifetime bounds that `#[async_trait]` adds keep rustc from caching its proofs of `Send`, so
/// each method proves it again for every type that its future holds. Public traits keep the macro,
/// because programs implement them with it.
fn async_trait_faults(source: &Source) -> Vec<String> {
    let fault = |name| {
        format!("{}: {name} is private: return a BoxFuture, without #[async_trait]", source.name)
    };
    source.all.private_async_traits.iter().map(fault).collect()
}

fn assert_clean(faults: Vec<String>) {
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

fn sources_in(dir: &str) -> Vec<Source> {
    sources(&support::root().join(dir))
}

fn library() -> &'static [Source] {
    static LIBRARY: LazyLock<Vec<Source>> = LazyLock::new(|| sources_in("src"));
    assert!(LIBRARY.len() > 20, "the sources were not found");
    &LIBRARY
}

fn tests() -> &'static [Source] {
    static TESTS: LazyLock<Vec<Source>> = LazyLock::new(|| sources_in("tests"));
    &TESTS
}

#[test]
fn every_file_imports_from_lower_rows_only() {
    let sources = library();
    let modules = sources.iter().map(|s| s.module.clone()).collect();
    assert_clean(sources.iter().flat_map(|s| layer_faults(s, &modules)).collect());
}

#[test]
fn the_table_is_the_one_that_people_read() {
    let path = support::root().join("ARCHITECTURE.md");
    let text = std::fs::read_to_string(path).expect("ARCHITECTURE.md");
    let written: Vec<_> = text.lines().map(|line| line.split_whitespace().collect()).collect();
    for (n, row) in LAYERS.iter().enumerate() {
        let number = n.to_string();
        let wanted: Vec<_> = [number.as_str()].into_iter().chain(row.iter().copied()).collect();
        assert!(written.contains(&wanted), "ARCHITECTURE.md lacks the row {wanted:?}");
    }
}

#[test]
fn every_unit_of_the_table_exists() {
    let sources = library();
    for unit in LAYERS.iter().copied().flatten() {
        let exists = sources.iter().any(|s| s.module.join("::") == *unit);
        // A program has no module of its own.
        let is_program = *unit == "bin" && support::root().join("src/bin").is_dir();
        assert!(is_program || exists, "the table names {unit}, which is not there");
    }
}

#[test]
fn node_is_pure() {
    assert_clean(library().iter().flat_map(purity_faults).collect());
}

#[test]
fn the_engine_is_named_in_few_places() {
    let sources = library();
    let messages = [ENGINE, ENGINE_MESSAGES].concat();
    let engine = sources.iter().flat_map(|s| naming_faults(s, "raft_rs", ENGINE));
    let eraftpb = sources.iter().flat_map(|s| naming_faults(s, "eraftpb", &messages));
    assert_clean(engine.chain(eraftpb).collect());
}

#[test]
fn no_forbidden_word_is_said() {
    assert_clean(library().iter().flat_map(word_faults).collect());
}

#[test]
fn no_private_trait_uses_async_trait() {
    // The programs in `tests/released` are written as those of users are.
    let own = tests().iter().filter(|s| s.module.first().is_none_or(|m| m != "released"));
    assert_clean(own.chain(library()).flat_map(async_trait_faults).collect());
}

#[test]
fn no_test_waits_by_the_clock() {
    // A restore waits for the clock that numbers terms, Windows for a virus scanner, a digest for
    // its rate limit, and a database for descriptors, its WAL or its readers. The recorder of
    // metrics has a periodic task.
    let waits = [
        "base/system/mod.rs",
        "vfs/real/busy.rs",
        "applier/digest.rs",
        "database/budget.rs",
        "database/calls.rs",
        "database/reads.rs",
        "redb/space/mod.rs",
        "service/prometheus.rs",
    ];
    let sleepers = tests().iter().chain(library()).filter(|s| s.all.names("thread::sleep"));
    let sleepers = sleepers.filter(|source| !waits.iter().any(|w| source.name.ends_with(w)));
    assert_clean(sleepers.map(|source| format!("{}: thread::sleep", source.name)).collect());
}

/// Every rule fails on a text that breaks it: a rule that cannot fail is no rule.
mod rules_can_fail {
    use super::*;

    fn file(module: &str, text: &str) -> Source {
        let module = module.split("::").map(str::to_owned).collect();
        Source::new("a.rs".to_owned(), module, text)
    }

    fn layers(module: &str, text: &str) -> Vec<String> {
        let modules =
            ["storage::log", "storage::log::wal", "storage::log::memory", "consensus::node"]
                .map(|m| m.split("::").map(str::to_owned).collect());
        layer_faults(&file(module, text), &BTreeSet::from(modules))
    }

    #[test]
    fn upward_imports_are_found_in_every_spelling() {
        assert!(
            layers(
                "consensus::node",
                "use crate::storage::log::LogBatch; use crate::{error::Error};"
            )
            .is_empty()
        );
        for text in [
            "use crate::runtime::driver::inbox::Inbox;",
            "use crate::{types::Index, runtime::driver};",
            "use crate::{types::{Index, Term}, raft::{Raft}};",
            "fn f() { crate::mailbox::open() }",
            "use super::replica::Replica;",
            "use crate::store::Store;",
            "use crate::Error;",
            "use crate::runtime::driver::*;",
            "use crate::runtime::driver as d;",
            "mod inline { use super::super::replica::Replica; }",
            "fn f() { info!(logger, [crate::mailbox::open::<u8>()]) }",
            "macro_rules! m { () => { use $crate::{types::Index, runtime::driver}; } }",
            "#[derive(crate::runtime::driver::X)] struct S;",
        ] {
            assert_eq!(layers("consensus::node", text).len().min(1), 1, "{text}");
        }
    }

    #[test]
    fn siblings_and_children_seen_from_above_are_found() {
        assert_eq!(layers("storage::log::wal", "use super::memory::MemoryLog;").len(), 1);
        assert_eq!(layers("storage::log", "pub use wal::Wal;").len(), 1);
        assert_eq!(layers("storage::log", "pub use self::wal::Wal;").len(), 1);
        assert!(layers("storage::log::wal::record", "use super::super::LogBatch;").is_empty());
        assert!(layers("consensus::node::gate", "use super::event::Event;").is_empty());
        assert_eq!(layers("surprise", "").len(), 1);
    }

    #[test]
    fn tests_and_comments_do_not_count() {
        let text = "// use crate::raft::Raft;\n#[cfg(test)]\nmod tests { use crate::raft::Raft; }";
        assert!(layers("consensus::node", text).is_empty());
        assert!(layers("consensus::node", "const A: &str = \"crate::raft\";").is_empty());
    }

    #[test]
    fn sleeps_are_found_in_test_code() {
        let source = file("raft", "#[cfg(test)] fn f() { std::thread::sleep(d) }");
        assert!(source.all.names("thread::sleep") && !source.product.names("thread::sleep"));
    }

    #[test]
    fn async_trait_is_found_on_private_traits_only() {
        let faults = |text| async_trait_faults(&file("raft", text)).len();
        assert_eq!(faults("#[async_trait] trait A {}"), 1);
        assert_eq!(faults("#[async_trait(?Send)] pub(crate) trait A {}"), 1);
        assert_eq!(faults("#[async_trait::async_trait] pub(super) trait A {}"), 1);
        assert_eq!(faults("#[cfg(test)] mod tests { #[async_trait] trait A {} }"), 1);
        assert_eq!(faults("#[async_trait] pub trait A {} #[async_trait] impl A for B {}"), 0);
        assert_eq!(faults("trait A { fn f(&self) -> BoxFuture<'_, ()>; }"), 0);
    }

    #[test]
    fn impurity_and_forbidden_words_are_found() {
        let impure = |module, text| purity_faults(&file(module, text)).len();
        assert_eq!(impure("consensus::node::reads", "fn f() { std::time::Instant::now(); }"), 1);
        assert_eq!(impure("consensus::node", "use std::fs;"), 1);
        assert_eq!(impure("consensus::node", "fn instant(brand: u8) {}"), 0);
        let engine = |module, text| naming_faults(&file(module, text), "raft_rs", ENGINE).len();
        assert_eq!(engine("runtime::driver", "use raft_rs::RawNode;"), 1);
        assert_eq!(engine("consensus::node::gate", "use raft_rs::X;"), 0);
        let words = file("raft", "struct PeerManager; fn get_x() { panic!() }");
        assert_eq!(word_faults(&words).len(), 3);
    }
}
