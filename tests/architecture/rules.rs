//! The pages in docs/internals/rules define every rule that a comment, a test or a page cites, and
//! docs/internals/rules.md lists them all. What these pages and ARCHITECTURE.md name is there: files,
//! functions, defects of the zoo, fields of the configuration.
//!
//! The pages are read by how a name is written between backticks: `a/b.rs` is a file, `name()` a function
//! of the file named before it, `some-words` a defect, `Config::x` a field.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use super::assert_clean;

/// Where rules are cited and names are looked up, beside the pages in the root.
const PLACES: [&str; 6] = ["src", "tests", "benches", "examples", "docs", "proto"];
/// Files that people read; the rest is data.
const TEXTS: [&str; 6] = ["rs", "md", "txt", "proto", "toml", "sh"];
const INDEX: &str = "docs/internals/rules.md";
const RULES: &str = "docs/internals/rules/";
const ARCHITECTURE: &str = "ARCHITECTURE.md";
const SCRIPTS: &str = "src/consensus/node/testscripts";

/// Texts by their path below the root of the package.
type Texts = BTreeMap<String, String>;

fn texts() -> Texts {
    let root = support::root();
    let mut found = Texts::new();
    collect(root, "", false, &mut found);
    PLACES.iter().for_each(|place| collect(root, &format!("{place}/"), true, &mut found));
    assert!(found.len() > 100 && found.contains_key(INDEX), "the texts were not found");
    found
}

fn collect(root: &Path, below: &str, deep: bool, found: &mut Texts) {
    for entry in fs::read_dir(root.join(below)).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let (path, is_dir) = (format!("{below}{name}"), entry.path().is_dir());
        if is_dir && deep && name != "target" {
            collect(root, &format!("{path}/"), true, found);
        } else if !is_dir && is_text(&name) {
            let text = fs::read_to_string(entry.path()).unwrap_or_else(|e| panic!("{path}: {e}"));
            found.insert(path, text);
        }
    }
}

fn is_text(name: &str) -> bool {
    name.rsplit_once('.').is_some_and(|(_, ending)| TEXTS.contains(&ending))
}

/// Whether a word is the id of a rule: R, H or I, a number, and at most one small letter.
fn is_rule(word: &str) -> bool {
    let Some(rest) = word.strip_prefix(['R', 'H', 'I']) else { return false };
    let number = rest.strip_suffix(|c: char| c.is_ascii_lowercase()).unwrap_or(rest);
    !number.is_empty() && number.chars().all(|c| c.is_ascii_digit())
}

fn headings(text: &str) -> impl Iterator<Item = &str> {
    let marked = text.lines().filter(|line| line.starts_with('#'));
    marked.map(|line| line.trim_start_matches('#').trim())
}

/// Each heading of the pages of rules, with the name of its file.
fn sections(texts: &Texts) -> Vec<(&str, &str)> {
    let pages = texts.iter().filter_map(|(path, text)| Some((path.strip_prefix(RULES)?, text)));
    pages.flat_map(|(file, text)| headings(text).map(move |heading| (file, heading))).collect()
}

fn link_to(file: &str, heading: &str) -> String {
    format!("{file}#{}", heading.to_lowercase().replace(' ', "-"))
}

/// Rules to which the index has no link.
fn index_faults(texts: &Texts) -> Vec<String> {
    let rules = sections(texts).into_iter().filter(|(_, heading)| is_rule(heading));
    let links = rules.map(|(file, id)| format!("[{id}](rules/{})", link_to(file, id)));
    let missing = links.filter(|link| !texts[INDEX].contains(link.as_str()));
    missing.map(|link| format!("{INDEX}: lacks {link}")).collect()
}

/// Rules that are cited and not defined, or defined twice.
fn citation_faults(texts: &Texts) -> Vec<String> {
    let mut defined = BTreeSet::new();
    let mut faults = Vec::new();
    for (_, id) in sections(texts).into_iter().filter(|(_, heading)| is_rule(heading)) {
        if !defined.insert(id) {
            faults.push(format!("{RULES}: defines {id} twice"));
        }
    }
    for (path, text) in texts {
        for (line, number) in text.lines().zip(1..) {
            let words = line.split(|c: char| !c.is_alphanumeric() && c != '_');
            for id in words.filter(|word| is_rule(word) && !defined.contains(word)) {
                faults.push(format!("{path}:{number}: cites {id}, which {RULES} does not define"));
            }
        }
    }
    faults
}

/// Links to a heading of the rules that is not there.
fn link_faults(texts: &Texts) -> Vec<String> {
    let mut known = BTreeSet::new();
    known.extend(headings(&texts[INDEX]).map(|heading| link_to("rules.md", heading)));
    for (file, heading) in sections(texts) {
        known.insert(format!("rules/{}", link_to(file, heading)));
    }
    let mut faults = Vec::new();
    for (path, text) in texts.iter().filter(|(path, _)| path.ends_with(".md")) {
        for (link, _) in text.split("](").skip(1).filter_map(|rest| rest.split_once(')')) {
            let start = link.find("rules/").or_else(|| link.find("rules.md"));
            let target = match (path.strip_prefix(RULES), start) {
                (_, Some(start)) => link[start..].to_owned(),
                (Some(file), None) if link.starts_with('#') => format!("rules/{file}{link}"),
                (Some(_), None) if !link.contains('/') => format!("rules/{link}"),
                _ => continue,
            };
            if target.contains(".md#") && !known.contains(&target) {
                faults.push(format!("{path}: links to {target}, which is not there"));
            }
        }
    }
    faults
}

/// What a page names between backticks and is not there.
fn name_faults(page: &str, texts: &Texts) -> Vec<String> {
    let mut faults = Vec::new();
    let mut file: Option<(&String, &String)> = None;
    let mut fenced = false;
    for (line, number) in texts[page].lines().zip(1..) {
        fenced ^= line.starts_with("```");
        if line.starts_with('#') {
            file = None;
        }
        for name in line.split('`').skip(1).step_by(2).filter(|_| !fenced) {
            let known = if let Some(function) = name.strip_suffix("()") {
                file.is_some_and(|(_, text)| has_function(text, function))
            } else if is_text(name) && !name.contains(' ') {
                file = texts
                    .get_key_value(name)
                    .or_else(|| texts.get_key_value(&format!("{SCRIPTS}/{name}")));
                file.is_some()
            } else if let Some(field) = name.strip_prefix("Config::") {
                texts["src/config/mod.rs"].contains(&format!("pub {field}:"))
            } else if name.contains('-') && name.chars().all(|c| c.is_ascii_lowercase() || c == '-')
            {
                texts["src/base/zoo.rs"].contains(&format!("\"{name}\""))
            } else {
                true
            };
            if !known {
                let of =
                    file.filter(|_| name.ends_with("()")).map(|(path, _)| format!(" of {path}"));
                let of = of.unwrap_or_default();
                faults.push(format!("{page}:{number}: names {name}{of}, which is not there"));
            }
        }
    }
    faults
}

fn has_function(text: &str, name: &str) -> bool {
    ['(', '<'].iter().any(|next| text.contains(&format!("fn {name}{next}")))
}

/// The folders of `src` that the table in ARCHITECTURE.md does not name.
fn tree_faults(texts: &Texts) -> Vec<String> {
    let rows = texts[ARCHITECTURE].lines().filter_map(|line| line.split('|').nth(1));
    let named: BTreeSet<&str> = rows.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
    let folders =
        texts.keys().filter_map(|path| Some(path.strip_prefix("src/")?.split_once('/')?.0));
    let missing: BTreeSet<&str> = folders.filter(|folder| !named.contains(folder)).collect();
    missing.iter().map(|folder| format!("{ARCHITECTURE}: the tree lacks src/{folder}")).collect()
}

#[test]
fn every_rule_that_is_cited_is_defined() {
    let texts = texts();
    assert_clean([citation_faults(&texts), link_faults(&texts)].concat());
}

#[test]
fn what_the_pages_name_is_there() {
    let texts = texts();
    let mut pages = vec![INDEX, ARCHITECTURE, "docs/internals/paths.md"];
    pages.extend(texts.keys().map(String::as_str).filter(|path| path.starts_with(RULES)));
    assert_clean(pages.into_iter().flat_map(|page| name_faults(page, &texts)).collect());
}

#[test]
fn the_index_lists_every_rule() {
    assert_clean(index_faults(&texts()));
}

#[test]
fn the_tree_is_the_one_on_the_disk() {
    assert_clean(tree_faults(&texts()));
}

/// Every check fails on texts that break it. Their ids are real ones, because this file is checked, too.
mod checks_can_fail {
    use super::*;

    const PAGE: &str = "docs/internals/rules/a.md";

    fn with(changes: &[(&str, &str)]) -> Texts {
        let texts = [
            (INDEX, "[R1](rules/a.md#r1)"),
            (PAGE, "# Rules\n### R1\n`src/a.rs` `f()`, `s.txt`, `a-bug`, `Config::x`, `X::y`"),
            (
                ARCHITECTURE,
                "[R1](docs/internals/rules/a.md#r1)\n| `base`, `config`, `consensus` | `d` |",
            ),
            ("src/a.rs", "// R1 and R1.\nfn f<T>() {}"),
            ("src/config/mod.rs", "pub x: u64"),
            ("src/base/zoo.rs", "\"a-bug\""),
            ("src/consensus/node/testscripts/s.txt", ""),
        ];
        let all = texts.iter().chain(changes);
        all.map(|(path, text)| ((*path).to_owned(), (*text).to_owned())).collect()
    }

    fn faults(path: &str, text: &str) -> Vec<String> {
        let texts = with(&[(path, text)]);
        let names = [name_faults(PAGE, &texts), name_faults(ARCHITECTURE, &texts)].concat();
        [citation_faults(&texts), link_faults(&texts), names, tree_faults(&texts)].concat()
    }

    #[test]
    fn a_rule_that_is_not_defined_is_found() {
        for id in ["R2", "H6b", "I1"] {
            let found = faults("src/a.rs", &format!("fn f() {{}} // {id}: because"));
            assert_eq!(found, [format!("src/a.rs:1: cites {id}, which {RULES} does not define")]);
        }
        assert!(faults("src/a.rs", "fn f() {} // R, I, Ra, R1_x, xR2, RFC7").is_empty());
        assert_eq!(faults(PAGE, "### R1\n### R1").len(), 1, "defined twice");
        assert_eq!(faults("docs/b.md", "[R1](rules/a.md#r1) [R1](rules/a.md#r3)").len(), 1);
    }

    #[test]
    fn a_broken_link_between_rules_is_found() {
        let links = "## R1\n[a](#r1) [b](a.md#r1) [c](#r2) [d](b.md#r1) [e](../rules.md#r1)";
        assert_eq!(faults(PAGE, links).len(), 3);
    }

    #[test]
    fn a_rule_that_the_index_lacks_is_found() {
        let found = index_faults(&with(&[(PAGE, "## R1\n## R2")]));
        assert_eq!(found, [format!("{INDEX}: lacks [R2](rules/a.md#r2)")]);
    }

    #[test]
    fn a_name_that_is_not_there_is_found() {
        for name in ["src/c.rs", "t.txt", "f()", "b-bug", "Config::y"] {
            let found = faults(PAGE, &format!("### R1\n`{name}`"));
            assert!(found.len() == 1 && found[0].contains(name), "{name}: {found:?}");
        }
        assert_eq!(faults(PAGE, "### R1\n`src/a.rs` `g()`").len(), 1);
        assert_eq!(faults(PAGE, "### R1\n`src/a.rs`\n## Next\n`f()`").len(), 1, "of which file?");
    }

    #[test]
    fn a_tree_that_is_out_of_date_is_found() {
        assert_eq!(faults("src/d/mod.rs", ""), [format!("{ARCHITECTURE}: the tree lacks src/d")]);
    }
}
