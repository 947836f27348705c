//! Finds settings that are valid, but were probably mistyped. Each such *doubt* is logged as a
//! warning when the node starts.
//!
//! No such setting is refused, because a running deployment may depend on how it is read.
//!
//! For example, `request_timeout = 5` is read as 5 milliseconds, although 5 seconds were probably
//! meant.

use std::path::Path;

use super::sources::Sources;
use crate::config::paths::check_expanded;

/// Settings for which a number without a unit was probably meant in a larger unit.
struct Suspects {
    keys: &'static [&'static str],
    /// Smaller numbers get a warning, except for 0, which is the same in every unit.
    below: f64,
    /// The unit in which a plain number is read.
    read_as: &'static str,
    /// The unit that the warning suggests.
    example: &'static str,
}

const SUSPECTS: [Suspects; 4] = [
    Suspects {
        keys: &["heartbeat", "slow_apply"],
        below: 10.0,
        read_as: "milliseconds",
        example: "s",
    },
    Suspects {
        keys: &["request_timeout", "http_header_timeout", "stop_delay", "drain_timeout"],
        below: 1000.0,
        read_as: "milliseconds",
        example: "s",
    },
    // These last for hours or days, so a large number may count seconds too.
    Suspects {
        keys: &["archive_keep", "remove_dead_after", "checks.compare_every", "checks.scrub_every"],
        below: f64::INFINITY,
        read_as: "milliseconds",
        example: "s",
    },
    Suspects {
        keys: &[
            "disk_reserve",
            "max_apply_lag",
            "max_committed_size_per_ready",
            "max_entry_size",
            "max_size_per_msg",
            "max_uncommitted_size",
            "snapshot_bytes",
            "snapshot_trailing_bytes",
        ],
        below: 1024.0,
        read_as: "bytes",
        example: "MiB",
    },
];

/// Describes each number that probably lacks its unit, with its key and its source.
pub(super) fn of_units(sources: &Sources) -> Vec<String> {
    let mut doubts = Vec::new();
    for Suspects { keys, below, read_as, example } in SUSPECTS {
        for key in keys {
            if let Some(number) = sources.number(key).filter(|n| *n > 0.0 && *n < below) {
                let reason = format!(
                    "it is read as {number} {read_as}: add the intended unit, as in \
                     \"{number}{example}\""
                );
                doubts.push(sources.describe(key, &reason));
            }
        }
    }
    doubts
}

/// A warning if the path has quotes or a variable, which only a shell would have resolved. It names
/// the directory that is really used.
pub(super) fn of_data_dir(dir: &Path) -> Option<String> {
    let why = check_expanded(&dir.to_string_lossy()).err()?;
    let used = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
    Some(format!(
        "data_dir is read as {}, although {why}. Stop the node and move its data when you correct \
         the setting, or it starts empty",
        used.display()
    ))
}
