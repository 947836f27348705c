//! A message or an alert that cites a page of the manual names a section that exists, and the manual
//! explains every health code.

use std::fs;
use std::path::Path;

use super::{assert_clean, library};

const ALERTS: &str = "examples/kv/monitoring/alerts.yml";

fn read(path: impl AsRef<Path>) -> String {
    let path = support::root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|e| panic!("{path:?}: {e}"))
}

fn anchor(heading: &str) -> String {
    let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    words.replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), "")
}

/// The pages that a line cites within a sentence, each with its anchor if it has one.
fn citations(line: &str) -> impl Iterator<Item = &str> {
    let words = line.split([' ', '(']).filter(|word| word.starts_with("docs/"));
    let ends = |c: char| !c.is_alphanumeric() && !"/.#-_".contains(c);
    let paths = words.filter_map(move |word| word.split(ends).next());
    paths.map(|path| path.trim_end_matches('.')).filter(|path| path.contains(".md"))
}

fn names_a_section(citation: &str) -> bool {
    citation.split_once('#').is_some_and(|(page, wanted)| {
        read(page).lines().any(|line| line.starts_with("##") && anchor(line) == wanted)
    })
}

fn citation_faults(name: &str, text: &str) -> Vec<String> {
    let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    let broken = code.flat_map(citations).filter(|citation| !names_a_section(citation));
    broken.map(|citation| format!("{name}: {citation} names no section")).collect()
}

/// The variants of `Cause`, in lower case. A macro declares it, with one variant on each line.
fn causes() -> Vec<String> {
    let file = read("src/types/cause.rs");
    let (_, lists) = file.split_once("\ncauses! {").expect("the call of the macro");
    let names = lists.lines().filter_map(|line| line.trim().strip_suffix(','));
    names.filter(|name| name.chars().all(char::is_alphanumeric)).map(str::to_lowercase).collect()
}

#[test]
fn a_message_that_cites_a_page_names_its_section() {
    let files = library().iter().map(|source| source.name.as_str()).chain([ALERTS]);
    assert_clean(files.flat_map(|name| citation_faults(name, &read(name))).collect());
}

#[test]
fn a_missing_or_unknown_section_is_found() {
    for (section, faults) in [("", 1), ("#nowhere", 1), ("#alerts", 0)] {
        let text = format!("\"See docs/monitoring.md{section}. Or (docs/monitoring.md{section})\"");
        assert_eq!(citation_faults("a.rs", &text).len(), 2 * faults, "{text}");
    }
}

#[test]
fn every_alert_has_a_runbook() {
    for rule in read(ALERTS).split("- alert: ").skip(1) {
        assert!(rule.contains("runbook: docs/"), "{rule}");
    }
}

#[test]
fn the_manual_explains_every_health_code() {
    let mut codes = causes();
    let page = read("docs/troubleshooting.md");
    let (_, tables) = page.split_once("## Health codes").expect("the section");
    let rows = tables.lines().filter_map(|line| line.strip_prefix("| `")?.split_once('`'));
    let mut explained: Vec<String> = rows.map(|(code, _)| code.replace('-', "")).collect();
    codes.sort();
    explained.sort();
    assert_eq!(explained, codes);
}
