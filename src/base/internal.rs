//! The private wire messages and records, generated from `proto/internal.proto`. Their methods are
//! in the modules that use them.
#![allow(unreachable_pub, unnameable_types, unused_qualifications, clippy::all)]

include!("../../proto/raftline.internal.rs");

/// Generated from `proto/internal_groups.proto`.
#[cfg(feature = "groups")]
#[allow(dead_code, reason = "enums come with conversions from and to their names")]
pub(crate) mod groups {
    include!("../../proto/raftline.internal.groups.rs");
}
