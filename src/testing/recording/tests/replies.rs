//! The rows for replies in docs/changing.md.

use super::{compatible, fails};

/// A program whose command `Get` has this reply.
macro_rules! replying {
    ($name:ident $version:literal $variants:tt $reply:expr $(, $gated:ident => $other:expr)?) => {
        program! {
            $name $version {
                #[derive(Default)] struct State {}
                enum Command { Get, $($gated)? }
                enum Reply $variants
            }
            |_s| -> Reply { Get => $reply, $($gated => $other)? }
            [Get, $($gated)?] $(needs $gated)?
        }
    };
}
replying!(old 1 { Found { size: u8 } } Reply::Found { size: 1 });
replying!(added 2 { Found { size: u8, #[serde(default)] age: u8 } } Reply::Found { size: 1, age: 5 });
replying!(no_default 2 { Found { size: u8, age: u8 } } Reply::Found { size: 1, age: 5 });
replying!(removed 3 { Found { size: u8 } } Reply::Found { size: 1 });
replying!(gated 2 { Found { size: u8 }, Busy } Reply::Found { size: 1 }, Try => Reply::Busy);
replying!(early 2 { Found { size: u8 }, Busy } Reply::Busy);
replying!(unused 2 { Found { size: u8 }, Busy } Reply::Found { size: 1 });
replying!(aliased 2 { Found { #[serde(alias = "size")] len: u8 } } Reply::Found { len: 1 });
replying!(
    renamed 2 { #[serde(rename = "Found")] Hit { #[serde(rename = "size")] len: u8 } }
    Reply::Hit { len: 1 }
);

replying!(blank 2 { Found { size: u64, #[serde(default)] age: Option<u8> } } Reply::Found { size: 1, age: None });
replying!(zero 2 { Found { size: u8, #[serde(default)] age: Option<u8> } } Reply::Found { size: 1, age: Some(0) });
replying!(optional 2 { Found { size: Option<u8> } } Reply::Found { size: Some(1) });

#[test]
fn a_reply_that_would_hold_a_node_needs_another_reply_format() {
    for new in [added::version, zero::version, optional::version] {
        let parts = ["a node would be held", "Checks::reply_format", "Recording::reply_format"];
        fails(new().reads(&old::version()), (1, None), &parts);
        fails(new().ignoring("reply").reads(&old::version()), (1, None), &parts);
        compatible(&old::version(), &new().reformatted());
    }
}

#[test]
fn a_new_blank_field_needs_only_a_default() {
    compatible(&old::version(), &blank::version());
    fails(no_default::version().reads(&old::version()), (1, None), &["missing field `age`"]);
}

#[test]
fn a_field_is_removed_after_it_has_a_default() {
    const FIELD: &str = "reply.Found.age";
    fails(removed::version().reads(&added::version()), (1, Some(FIELD)), &["recorded:     5"]);
    fails(no_default::version().reads(&removed::version()), (1, None), &["missing field `age`"]);
    let (old, new) = (added::version().ignoring(FIELD), removed::version().ignoring(FIELD));
    fails(new.reads(&old), (1, None), &["Checks::reply_format"]);
    compatible(&old, &new.reformatted());
}

#[test]
fn a_new_variant_must_come_from_a_gated_command() {
    compatible(&old::version(), &gated::version());
    fails(old::version().reads(&early::version()), (1, None), &["unknown variant `Busy`"]);
}

#[test]
fn a_variant_can_be_removed_only_if_no_command_returns_it() {
    compatible(&unused::version(), &removed::version());
    fails(removed::version().reads(&early::version()), (1, None), &["keep a variant"]);
}

#[test]
fn a_field_and_a_variant_must_keep_their_stored_names() {
    compatible(&old::version(), &renamed::version());
    let at = (1, Some("reply.Found.size"));
    fails(aliased::version().reads(&old::version()), at, &["serde(rename"]);
}
