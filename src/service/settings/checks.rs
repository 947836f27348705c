//! Combines the checks of the settings with those that a program has given its node.
//!
//! Both have a share in them: a program raises `reply_format` in its code, and an operator sets
//! `isolate_minority` in a file. So they are combined key by key, and the settings come first.

use super::Settings;
use crate::config::Checks;

impl Settings {
    /// Returns `of_program` with each value of these settings that is set, and the keys for which
    /// that has replaced a choice of the program. A value is set if a source has written it, or if
    /// it is not the default.
    pub(in crate::service) fn checks_over(
        &self,
        of_program: Checks,
    ) -> (Checks, Vec<&'static str>) {
        let default = Checks::default();
        let mut replaced = Vec::new();

        macro_rules! combine {
            ($($key:ident),*) => {
                Checks { $($key: {
                    let is_written = self.written_checks.iter().any(|key| key == stringify!($key));
                    let is_set = is_written || self.checks.$key != default.$key;
                    let value = if is_set { self.checks.$key } else { of_program.$key };
                    if of_program.$key != default.$key && of_program.$key != value {
                        replaced.push(stringify!($key));
                    }
                    value
                }),* }
            };
        }

        let checks = combine!(
            compare_every,
            compare_rate,
            isolate_minority,
            reply_format,
            accept_changed_replay,
            scrub_every,
            scrub_rate
        );
        (checks, replaced)
    }
}
