//! The rows for commands and for `apply` in docs/changing.md.

use super::{base, compatible, fails};

/// A version of `base` with the command `Double`.
macro_rules! doubling {
    ($name:ident $version:literal $commands:tt $($needs:tt)*) => {
        program! {
            $name $version {
                #[derive(Default)] struct State { total: u64 }
                enum Command { Double, Add { by: u64 }, Reset }
            }
            |s| -> u64 {
                Add { by } => { s.total += by; s.total },
                Reset => take(&mut s.total),
                Double => { s.total *= 2; s.total },
            }
            $commands $($needs)*
        }
    };
}
doubling!(gated_variant 2 [Add { by: 2 }, Double, Add { by: 3 }] needs Double);
doubling!(early_variant 2 [Add { by: 2 }, Double, Add { by: 3 }]);
doubling!(proposing 0 [Add { by: 2 }, Double]);
doubling!(not_proposing 0 [Add { by: 2 }]);

#[test]
fn a_new_variant_needs_the_new_version() {
    compatible(&base::version(), &gated_variant::version());
    let parts = ["unknown variant `Double`", "must return 2 from StateMachine::needs"];
    fails(base::version().reads(&early_variant::version()), (2, None), &parts);
}

#[test]
fn a_variant_can_be_removed_only_if_no_log_holds_it() {
    let parts = ["unknown variant `Double`", "keep a variant as long as a log"];
    fails(base::version().reads(&proposing::version()), (2, None), &parts);
    compatible(&proposing::version(), &not_proposing::version());
    compatible(&not_proposing::version(), &base::version());
}

/// A version of `base` whose `Add` has the field `twice`.
macro_rules! twice {
    ($name:ident $version:literal ($($attribute:meta)?) $factor:literal $($needs:tt)*) => {
        program! {
            $name $version {
                #[derive(Default)] struct State { total: u64 }
                enum Command { Add { by: u64, $(#[$attribute])? twice: bool }, Reset }
            }
            |s| -> u64 {
                Add { by, twice } => { s.total += if twice { $factor * by } else { by }; s.total },
                Reset => take(&mut s.total),
            }
            [Add { by: 2, twice: false }, Add { by: 3, twice: true }, Reset] $($needs)*
        }
    };
}
twice!(gated_field 2 (serde(default)) 2 needs Add { twice: true, .. });
twice!(early_field 2 (serde(default)) 2);
twice!(no_default 2 () 2 needs Add { twice: true, .. });
twice!(unused_required 0 () 1);
twice!(unused_optional 0 (serde(default)) 1);
program! {
    retired 1 {
        #[derive(Default)] struct State { total: u64 }
        enum Command {
            Add {
                by: u64,
                #[serde(default, skip_serializing, rename = "twice")]
                _twice: serde::de::IgnoredAny,
            },
            Reset,
        }
    }
    |s| -> u64 { Add { by, .. } => { s.total += by; s.total }, Reset => take(&mut s.total) }
    [Add { by: 2, _twice: serde::de::IgnoredAny }, Reset]
}

#[test]
fn a_new_field_needs_the_new_version_where_it_matters() {
    compatible(&base::version(), &gated_field::version());
    let command = r#"command: {"Add": {"by": 3, "twice": true}}"#;
    let parts = ["does not know fields", "twice", command, "must need program version 2"];
    fails(base::version().reads(&early_field::version()), (2, None), &parts);
}

#[test]
fn a_new_field_without_a_default_is_caught() {
    let parts = ["missing field `twice`", "#[serde(default)]"];
    fails(no_default::version().reads(&base::version()), (1, None), &parts);
}

#[test]
fn a_field_is_removed_in_two_releases_and_must_be_declared() {
    const FIELD: &str = "command.Add.twice";
    compatible(&unused_required::version(), &unused_optional::version());
    let (old, new) = (unused_optional::version(), base::version());
    fails(new.reads(&old), (1, Some(FIELD)), &[r#".ignore("command.Add.twice")"#]);
    fails(unused_required::version().reads(&new), (1, None), &["missing field `twice`"]);
    let old = old.ignoring(FIELD);
    fails(new.ignoring(FIELD).reads(&old), (2, None), &["twice", "IgnoredAny"]);
    compatible(&old, &retired::version().ignoring(FIELD));
}

/// A version of `base` with other names in Rust.
macro_rules! renamed {
    ($name:ident $variant:meta, $field:meta) => {
        program! {
            $name 2 {
                #[derive(Default)] struct State { total: u64 }
                enum Command { Add { #[$field] step: u64 }, #[$variant] Clear }
            }
            |s| -> u64 { Add { step } => { s.total += step; s.total }, Clear => take(&mut s.total) }
            [Add { step: 2 }, Clear]
        }
    };
}
renamed!(with_rename serde(rename = "Reset"), serde(rename = "by"));
renamed!(field_aliased serde(rename = "Reset"), serde(alias = "by"));
renamed!(field_defaulted serde(rename = "Reset"), serde(default));
renamed!(variant_aliased serde(alias = "Reset"), serde(rename = "by"));

#[test]
fn a_field_and_a_variant_that_keep_their_stored_names_are_compatible() {
    compatible(&base::version(), &with_rename::version());
}

#[test]
fn a_renamed_field_with_an_alias_or_a_default_is_caught_in_both_directions() {
    for new in [field_aliased::version(), field_defaulted::version()] {
        let parts = ["recorded:     2", r#"no such field, but {"step": "#, "serde(rename"];
        fails(new.reads(&base::version()), (1, Some("command.Add.by")), &parts);
        fails(base::version().reads(&new), (1, None), &["missing field `by`", "serde(rename"]);
    }
}

#[test]
fn a_renamed_variant_with_an_alias_is_caught_in_both_directions() {
    let (old, new) = (base::version(), variant_aliased::version());
    fails(new.reads(&old), (2, Some("command.Reset")), &[r#"this program: "Clear""#]);
    fails(old.reads(&new), (2, None), &["unknown variant `Clear`", "an alias does not help"]);
}

program! {
    other_effect 2 {
        #[derive(Default)] struct State { total: u64 }
        enum Command { Add { by: u64 }, Reset }
    }
    |s| -> u64 { Add { by } => { s.total += by; s.total }, Reset => std::mem::replace(&mut s.total, 1) }
    [Add { by: 2 }, Reset]
}

program! {
    gated_effect 2 {
        #[derive(Default)] struct State { total: u64 }
        enum Command { Add { by: u64 }, Reset, ResetToOne }
    }
    |s| -> u64 {
        Add { by } => { s.total += by; s.total },
        Reset => take(&mut s.total),
        ResetToOne => std::mem::replace(&mut s.total, 1),
    }
    [Add { by: 2 }, ResetToOne, Add { by: 1 }, Reset] needs ResetToOne
}

#[test]
fn a_changed_apply_is_caught_where_only_the_state_differs() {
    let (old, new) = (base::version(), other_effect::version());
    let both = "from the recorded snapshot: 0\n  from the log: 1";
    fails(new.reads(&old), (2, Some("state.total")), &[both, "must keep its effect"]);
    fails(old.reads(&new), (2, Some("state.total")), &["must need program version 2"]);
}

#[test]
fn new_behaviour_in_a_gated_command_is_compatible() {
    compatible(&base::version(), &gated_effect::version());
}

program! {
    changed_later 3 {
        #[derive(Default)] struct State { total: u64 }
        enum Command { Add { by: u64 }, Reset, ResetToOne }
    }
    |s| -> u64 { Add { by } => { s.total += by; s.total }, Reset | ResetToOne => take(&mut s.total) }
    [Reset]
}

#[test]
fn a_later_program_is_checked_against_the_gated_commands_too() {
    let checked = changed_later::version().reads(&gated_effect::version());
    fails(checked, (2, Some("state.total")), &[r#"command: "ResetToOne""#]);
}
