//! The rows for the state in docs/changing.md: what they prescribe passes, and the mistakes fail.

use super::{base, compatible, fails};

program! {
    gated_field 2 {
        #[derive(Default)] struct State { total: u64, #[serde(default)] adds: Option<u64> }
        enum Command { Add { by: u64 }, Reset, StartCounting }
    }
    |s| -> u64 {
        Add { by } => { s.adds = s.adds.map(|n| n + 1); s.total += by; s.total },
        Reset => take(&mut s.total),
        StartCounting => *s.adds.get_or_insert(0),
    }
    [Add { by: 2 }, StartCounting, Reset, Add { by: 3 }] needs StartCounting
}

#[test]
fn a_new_field_that_waits_for_a_gated_command_is_compatible() {
    compatible(&base::version(), &gated_field::version());
}

program! {
    early_field 2 {
        #[derive(Default)] struct State { total: u64, #[serde(default)] resets: u64 }
        enum Command { Add { by: u64 }, Reset }
    }
    |s| -> u64 {
        Add { by } => { s.total += by; s.total },
        Reset => { s.resets += 1; take(&mut s.total) },
    }
    [Add { by: 2 }, Reset, Add { by: 3 }]
}

#[test]
fn a_new_field_that_old_commands_fill_is_caught_in_both_directions() {
    let (old, new) = (base::version(), early_field::version());
    let at = (2, Some("state.resets"));
    let both = "from the recorded snapshot: 0\n  from the log: 1\n  command: \"Reset\"";
    fails(new.reads(&old), at, &["entry 2: state.resets differs", both, "old nodes drop"]);
    fails(old.reads(&new), at, &["recorded:     1, and before that 0", "old nodes drop"]);
}

program! {
    no_default 2 {
        #[derive(Default)] struct State { total: u64, limit: u64 }
        enum Command { Add { by: u64 }, Reset }
    }
    |s| -> u64 { Add { by } => { s.total += by; s.total }, Reset => take(&mut s.total) }
    [Add { by: 2 }]
}

#[test]
fn a_new_field_without_a_default_is_caught() {
    let parts = ["missing field `limit`", r#"recorded: {"total": 3}"#, "#[serde(default)]"];
    fails(no_default::version().reads(&base::version()), (3, None), &parts);
}

/// A version of `base` whose field is called `sum`.
macro_rules! renamed {
    ($name:ident $version:literal $attribute:meta) => {
        program! {
            $name $version {
                #[derive(Default)] struct State { #[$attribute] sum: u64 }
                enum Command { Add { by: u64 }, Reset }
            }
            |s| -> u64 { Add { by } => { s.sum += by; s.sum }, Reset => take(&mut s.sum) }
            [Add { by: 2 }, Reset, Add { by: 4 }]
        }
    };
}
renamed!(with_rename 2 serde(rename = "total"));
renamed!(with_default 2 serde(default));
renamed!(with_alias 2 serde(alias = "total"));

#[test]
fn a_field_that_keeps_its_stored_name_is_compatible() {
    compatible(&base::version(), &with_rename::version());
}

#[test]
fn a_renamed_field_with_only_a_default_is_caught() {
    let both = "recorded:     3\n  this program: no such field, but {\"sum\": 0}";
    let parts = ["entry 3: state.total differs", both, r#"#[serde(rename = "old name")]"#];
    fails(with_default::version().reads(&base::version()), (3, Some("state.total")), &parts);
}

#[test]
fn ignoring_the_old_name_does_not_hide_a_lost_value() {
    let new = with_default::version().ignoring("state.total");
    fails(new.reads(&base::version()), (3, None), &["a node would be held", "State.total"]);
}

#[test]
fn a_renamed_field_with_an_alias_is_caught_in_both_directions() {
    let (old, new) = (base::version(), with_alias::version());
    fails(new.reads(&old), (3, Some("state.total")), &["with an alias old nodes cannot read"]);
    fails(old.reads(&new), (3, None), &["missing field `total`", "an alias does not help"]);
}

/// A version of `base` with a field that nothing reads.
macro_rules! unused {
    ($name:ident $version:literal $($attribute:meta)?) => {
        program! {
            $name $version {
                #[derive(Default)] struct State { total: u64, $(#[$attribute])? last: u64 }
                enum Command { Add { by: u64 }, Reset }
            }
            |s| -> u64 {
                Add { by } => { s.last = by; s.total += by; s.total },
                Reset => take(&mut s.total),
            }
            [Add { by: 2 }, Reset, Add { by: 3 }]
        }
    };
}
unused!(required 0);
unused!(optional 0 serde(default));
program! {
    retired 1 {
        #[derive(Default)]
        struct State {
            total: u64,
            #[serde(default, skip_serializing, rename = "last")]
            _last: serde::de::IgnoredAny,
        }
        enum Command { Add { by: u64 }, Reset }
    }
    |s| -> u64 { Add { by } => { s.total += by; s.total }, Reset => take(&mut s.total) }
    [Add { by: 2 }, Reset, Add { by: 3 }]
}

#[test]
fn a_field_is_removed_in_two_releases_and_must_be_declared() {
    compatible(&required::version(), &optional::version());
    let (old, new) = (optional::version(), base::version());
    let at = (3, Some("state.last"));
    fails(new.reads(&old), at, &["this program: no such field", r#".ignore("state.last")"#]);
    fails(old.reads(&new), at, &[r#".ignore("state.last")"#]);
    let old = old.ignoring("state.last");
    let parts = ["a node would be held", "State.last", "IgnoredAny"];
    fails(new.ignoring("state.last").reads(&old), (3, None), &parts);
    compatible(&old, &retired::version().ignoring("state.last"));
}

#[test]
fn a_field_that_is_removed_in_one_release_stops_the_old_program() {
    let old = required::version().ignoring("state.last");
    fails(
        old.reads(&base::version()),
        (3, None),
        &["missing field `last`", "only after a release"],
    );
}

/// A program that stores the variants of `Mode`.
macro_rules! modes {
    ($name:ident $version:literal $mode:tt $close:ident $($freeze:ident $(needs $gated:pat)?)?) => {
        program! {
            $name $version {
                #[derive(Default)] struct State { mode: Option<Mode> }
                enum Mode $mode
                enum Command { Close, $($freeze)? }
            }
            |s| -> () { Close => s.mode = Some(Mode::$close), $($freeze => s.mode = Some(Mode::$freeze))? }
            [Close, $($freeze)?] $($(needs $gated)?)?
        }
    };
}
modes!(closed 1 { Closed } Closed);
modes!(frozen 2 { Closed, Frozen } Closed Frozen needs Frozen);
modes!(frozen_early 2 { Closed, Frozen } Frozen);
modes!(shut_renamed 2 { #[serde(rename = "Closed")] Shut } Shut);
modes!(shut_aliased 2 { #[serde(alias = "Closed")] Shut } Shut);
modes!(thawed 3 { Closed } Closed);

#[test]
fn a_new_variant_must_come_from_a_gated_command() {
    compatible(&closed::version(), &frozen::version());
    let parts = ["unknown variant `Frozen`", "must return 2 from StateMachine::needs"];
    fails(closed::version().reads(&frozen_early::version()), (1, None), &parts);
}

#[test]
fn a_renamed_variant_must_keep_its_stored_name() {
    compatible(&closed::version(), &shut_renamed::version());
    let (old, new) = (closed::version(), shut_aliased::version());
    let both = "recorded:     \"Closed\"\n  this program: \"Shut\"";
    fails(new.reads(&old), (1, Some("state.mode.Closed")), &["state.mode differs", both]);
    fails(old.reads(&new), (1, None), &["unknown variant `Shut`"]);
}

program! {
    variant_gone 3 {
        #[derive(Default)] struct State { mode: Option<Mode> }
        enum Mode { Closed }
        enum Command { Close, Frozen }
    }
    |s| -> () { Close | Frozen => s.mode = Some(Mode::Closed) }
    [Close]
}

#[test]
fn a_variant_can_be_removed_only_if_no_snapshot_holds_it() {
    let parts = ["recorded state: unknown variant `Frozen`", "keep a variant"];
    fails(variant_gone::version().reads(&frozen::version()), (2, None), &parts);
    // The program that has the variant, and never stores it.
    compatible(&unused_variant::version(), &thawed::version());
}

modes!(unused_variant 2 { Closed, Frozen } Closed);
