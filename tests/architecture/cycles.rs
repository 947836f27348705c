//! Modules with the same parent form no import cycle.

use std::collections::BTreeSet;

use super::scan::Source;
use super::{assert_clean, library};

/// The one import that may close a cycle. `Core` holds this state for all components of the node,
/// and Rust can keep its fields private to `integrity` only if it is defined there.
const EXEMPT: [&str; 2] =
    ["consensus::node::core", "consensus::node::integrity::soundness::Soundness"];

/// The imports that lie on a cycle, or on a path between two cycles. An import by a submodule
/// counts for its ancestor beside the imported module.
fn cyclic_imports<'a>(sources: impl Iterator<Item = &'a Source> + Clone) -> Vec<String> {
    let modules = sources.clone().map(|source| source.module.clone()).collect();
    let mut edges = BTreeSet::new();
    for Source { module, product, .. } in sources {
        for path in product.imports(&modules) {
            if [module.join("::"), path.join("::")] == EXEMPT {
                continue;
            }
            let Some(last) = module.iter().zip(&path).position(|(a, b)| a != b) else { continue };
            edges.insert((module[..=last].join("::"), path[..=last].join("::")));
        }
    }
    loop {
        let (importers, imported): (BTreeSet<_>, BTreeSet<_>) = edges.iter().cloned().unzip();
        let before = edges.len();
        edges.retain(|(from, to)| imported.contains(from) && importers.contains(to));
        if edges.len() == before {
            return edges.iter().map(|(from, to)| format!("{from} imports {to}")).collect();
        }
    }
}

#[test]
fn no_modules_import_each_other() {
    let is_exempt = |name: &String| name == "testing";
    let product = library().iter().filter(|source| !source.module.first().is_some_and(is_exempt));
    assert_clean(cyclic_imports(product));
}

#[test]
fn a_cycle_through_a_submodule_is_found() {
    let sources = [
        ("a", "use crate::b::B;"),
        ("b::child", "use super::B; use crate::{c::C, d::D};"),
        ("d", "use super::b::B;"),
    ]
    .map(|(module, text)| {
        Source::new(String::new(), module.split("::").map(str::to_owned).collect(), text)
    });
    assert_eq!(cyclic_imports(sources.iter()), ["b imports d", "d imports b"]);
    assert!(cyclic_imports(sources[..2].iter()).is_empty());
}
