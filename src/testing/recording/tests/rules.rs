//! Rules that depend on the agreed version of the program.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::{Recording, Version, base, compatible, fails};
use crate::{Context, StateMachine};

/// `base`, which from version `SINCE` on adds at most 2, and counts those commands in a new field.
#[derive(Default, Serialize, Deserialize)]
struct Capped<const SINCE: u32> {
    total: u64,
    #[serde(default)]
    capped: u64,
}

#[derive(Serialize, Deserialize)]
enum Command {
    Add { by: u64 },
    Reset,
}

impl<const SINCE: u32> StateMachine for Capped<SINCE> {
    type Command = Command;
    type Reply = u64;

    fn apply(&mut self, command: Command, context: &Context) -> u64 {
        let Command::Add { mut by } = command else { return std::mem::take(&mut self.total) };
        if context.program_version() >= SINCE && by > 2 {
            by = 2;
            self.capped += 1;
        }
        self.total += by;
        self.total
    }
}

fn capped<const SINCE: u32>(version: u32) -> Version {
    let commands = || vec![Command::Add { by: 2 }, Command::Reset, Command::Add { by: 3 }];
    Version::new(move || Recording::typed(version, Capped::<SINCE>::default), commands)
}

const THIRD_REPLY: (u64, Option<&str>) = (3, Some("reply"));

#[test]
fn a_rule_behind_the_new_version_is_compatible_also_if_versions_are_left_out() {
    for version in [2, 3, 20] {
        compatible(&base::version(), &capped::<2>(version));
        compatible(&capped::<2>(2), &capped::<2>(version));
    }
}

#[test]
fn a_rule_without_a_condition_or_behind_the_old_version_is_caught_in_both_directions() {
    for new in [capped::<0>(2), capped::<1>(2)] {
        fails(new.reads(&base::version()), THIRD_REPLY, &["if context.program_version() >= N"]);
        fails(base::version().reads(&new), THIRD_REPLY, &["if context.program_version() >= 2"]);
    }
}

#[test]
fn a_later_program_must_keep_both_rules() {
    let recorded = capped::<2>(2);
    fails(capped::<0>(3).reads(&recorded), THIRD_REPLY, &["cluster was at program version 1"]);
    fails(capped::<3>(3).reads(&recorded), THIRD_REPLY, &["cluster was at program version 2"]);
}

#[test]
fn the_old_rule_can_go_with_the_file_of_the_version_that_changed_it() {
    compatible(&capped::<2>(3), &capped::<0>(4));
}

#[test]
fn a_file_of_an_earlier_release_is_checked_at_its_own_version() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let path = root.join("src/testing/recording/tests/format-1.rec");
    (capped::<2>(2).check)(&path, None, 0).unwrap();
    fails(
        (capped::<1>(2).check)(&path, None, 0),
        THIRD_REPLY,
        &["cluster was at program version 1"],
    );
}
