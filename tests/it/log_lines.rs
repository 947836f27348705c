//! What the log of a node names, and how its fields reach `tracing`.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::mpsc;

use proc_macro2::{TokenStream, TokenTree};
use raftline::{Config, Raft};
use slog::{Drain, Logger};

use crate::monitoring::Events;
use crate::support::{ANY_PORT, Calls, Journal, Spawn, assert_contains, on_disk};

/// The macros of slog that take fields.
const MACROS: [&str; 10] =
    ["crit", "error", "warn", "info", "debug", "trace", "log", "o", "b", "kv"];

/// Collects each `"name" =>` among the arguments of those macros.
fn find_fields(code: TokenStream, is_line: bool, names: &mut BTreeSet<String>) {
    let tokens: Vec<TokenTree> = code.into_iter().collect();
    for (at, token) in tokens.iter().enumerate() {
        match (&tokens[..at], token, &tokens[at + 1..]) {
            ([.., TokenTree::Ident(name), TokenTree::Punct(mark)], TokenTree::Group(group), _) => {
                let is_line = mark.as_char() == '!' && MACROS.contains(&name.to_string().as_str());
                find_fields(group.stream(), is_line, names);
            }
            (_, TokenTree::Group(group), _) => find_fields(group.stream(), false, names),
            (_, TokenTree::Literal(name), [TokenTree::Punct(a), TokenTree::Punct(b), ..])
                if is_line && [a.as_char(), b.as_char()] == ['=', '>'] =>
            {
                names.insert(name.to_string().trim_matches('"').to_owned());
            }
            _ => {}
        }
    }
}

fn find_fields_below(path: &Path, names: &mut BTreeSet<String>) {
    if path.is_dir() {
        path.read_dir().unwrap().for_each(|entry| find_fields_below(&entry.unwrap().path(), names));
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        find_fields(std::fs::read_to_string(path).unwrap().parse().unwrap(), false, names);
    }
}

/// The event of `tracing` for the line that `log` writes.
fn event(log: impl FnOnce(Logger)) -> String {
    let (events, seen) = mpsc::channel();
    let subscriber = Events(events, "raftline");
    tracing::subscriber::with_default(subscriber, || log(raftline::tracing_logger()));
    seen.try_recv().unwrap()
}

#[test]
fn every_field_in_the_sources_reaches_tracing_under_its_own_name() {
    let mut names = BTreeSet::new();
    find_fields_below(&::support::root().join("src"), &mut names);
    assert!(names.contains("group") && names.contains("remedy"), "the search has failed");

    // The last name is not one of the library, and shows that a missing one is found.
    let names = names.into_iter().chain(["zone".to_owned()]).map(|name| &*name.leak());
    let arrives = |name: &'static str| {
        event(|logger| slog::warn!(logger, "a"; name => 1)) == format!("WARN message=a {name}=1")
    };
    let missing: Vec<&str> = names.filter(|name| !arrives(name)).collect();
    assert_eq!(missing, ["zone"], "add the others to src/base/logger/to_tracing.rs");
}

#[test]
fn a_field_that_repeats_that_of_its_logger_reaches_tracing_once() {
    let log = |logger: Logger| slog::warn!(logger.new(slog::o!("node" => 1)), "a"; "node" => 1);
    assert_eq!(event(log), "WARN message=a node=1");
}

/// The log of one run of a lone node, from its start until it uses this program version.
async fn log_of_run(dir: &Path, program_version: u32) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    let lines =
        slog_term::FullFormat::new(slog_term::PlainSyncDecorator::new(file.reopen().unwrap()));
    let logger = Logger::root(lines.build().fuse(), slog::o!());
    let config = Config { program_version, ..on_disk(dir) };
    let node = Raft::new(ANY_PORT, Journal::default(), logger, config).unwrap().spawn_lead(1);

    node.until(|status| status.program_version == program_version).await;
    // A later write makes it durable that the entry with the version is committed.
    node.put("a").await;
    node.put("b").await;
    node.stop().await;
    std::fs::read_to_string(file.path()).unwrap()
}

fn lines<'a>(log: &'a str, part: &str) -> Vec<&'a str> {
    log.lines().filter(|line| line.contains(part)).collect()
}

#[simulated]
async fn the_start_names_the_program_version_and_the_release() {
    let dir = tempfile::tempdir().unwrap();
    let log = log_of_run(dir.path(), 47).await;
    let release = concat!("release: ", env!("CARGO_PKG_VERSION"));
    assert_contains(lines(&log, "INFO starts,")[0], &["program_version: 47", release]);
}

#[simulated]
async fn a_rise_of_the_program_version_is_logged_and_its_replay_is_not() {
    const RISE: &str = "a newer program version";
    let dir = tempfile::tempdir().unwrap();
    log_of_run(dir.path(), 1).await;

    let log = log_of_run(dir.path(), 47).await;
    let rises = lines(&log, RISE);
    assert_eq!(rises.len(), 1, "{log}");
    assert_contains(rises[0], &["program_version: 47", "before: 1"]);

    let log = log_of_run(dir.path(), 47).await;
    assert!(!log.contains(RISE), "{log}");
}
