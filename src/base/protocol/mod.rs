//! Protocol versions: one number for everything that nodes send to each other and write to disk.
//!
//! A release reads every version up to [`NEWEST`], and speaks and writes those from [`FLOOR`] on.
//! The version that a cluster uses is part of its replicated membership. It rises by itself once
//! every member can read the next one, and never falls. [`manual::upgrading`](crate::manual::upgrading)
//! says how to hold one back.
//!
//! The other constants name the version from which a stored entry has a certain result. They are
//! compared with the version of an *entry*, so that an old log replays to the same state.
//!
//! A release adds a version only if a feature needs it, because a cluster that uses the new version
//! cannot go back to an earlier release.

use std::time::Duration;

/// The newest version that this release reads and writes.
pub(crate) const NEWEST: u32 = 9;

/// The lowest version that a peer must speak, and in which commands are written. Data of a lower
/// version is raised to this one before the first new command (R22).
pub(crate) const FLOOR: u32 = 8;

/// The oldest protocol version. It is assumed when data or a peer specifies no version.
pub(crate) const OLDEST: u32 = 1;

/// The lifetime of an idempotency key in agreed time, also if its command was skipped. All replicas
/// must expire keys alike, so it is part of the protocol. Documented in docs/guarantees.md.
pub(crate) const KEY_TTL: Duration = Duration::from_secs(24 * 3600);

/// The first protocol version in which a single command can be skipped. An older entry can only be
/// skipped whole (R35).
pub(crate) const SKIPS_BY_COMMAND: u32 = 3;

/// The first protocol version in which an entry can set the agreed time back.
pub(crate) const TIME_RESETS: u32 = 3;

/// The first protocol version in which typed commands are compared, and snapshots hold their digests.
pub(crate) const COMMAND_DIGESTS: u32 = 5;

/// The first protocol version in which the keys that clients generate evict no others, and can form
/// chains (R65).
pub(crate) const GENERATED_KEYS: u32 = 5;

/// The first protocol version in which a client can mark a generated key as short-lived (R65).
pub(crate) const SHORT_KEYS: u32 = 6;

/// The first protocol version whose commands can be refused for lack of space (R58), and whose wakes
/// can be skipped (R35).
pub(crate) const REFUSALS: u32 = 5;

/// The first protocol version in which `DROP TABLE` cascades in a migration from a folder.
#[cfg(feature = "sqlite")]
pub(crate) const CASCADING_DROPS: u32 = 5;

/// The first protocol version in which a migration from a folder cascades only where its tool does.
#[cfg(feature = "sqlite")]
pub(crate) const TOOL_CASCADES: u32 = 6;

/// The first protocol version in which a migration is refused if the rebuild of a table cascades.
#[cfg(feature = "sqlite")]
pub(crate) const SAFE_REBUILDS: u32 = 8;

/// The first protocol version in which a migration checks only the tables that it can have changed.
#[cfg(feature = "sqlite")]
pub(crate) const LOCAL_CHECKS: u32 = 8;

/// The first protocol version in which no new constraint tests rows against a node's own clock.
#[cfg(feature = "sqlite")]
pub(crate) const AGREED_CONSTRAINTS: u32 = 8;

/// The first protocol version in which state machines are woken at their deadlines.
pub(crate) const WAKES: u32 = 3;

/// The first protocol version in which a command with a key can carry a client's `since` (R39).
pub(crate) const KEY_HORIZON: u32 = 3;

/// The first protocol version in which no program drops a stored field without consent (R77).
pub(crate) const STRICT_FIELDS: u32 = 8;

/// The first protocol version in which that also holds inside a field that is read by an alias.
#[cfg(feature = "typed")]
pub(crate) const FIELDS_UNDER_ALIASES: u32 = 9;

/// The first protocol version with groups.
#[cfg(all(feature = "groups", feature = "typed"))]
pub(crate) const GROUPS: u32 = 3;

/// The first protocol version in which the first entry of a group holds its initial state (R85).
pub(crate) const INITIAL_STATES: u32 = 8;

/// The first protocol version in which tokens name their group, and the catalogue records the terms
/// of deleted groups and the programs of the nodes (R50, R51).
pub(crate) const GROUP_IDENTITY: u32 = 4;

/// The first protocol version in which the reply to a typed command can hold `Some(None)`.
#[cfg(feature = "typed")]
pub(crate) const NIL_IN_SOME: u32 = 5;

/// The first protocol version in which a reply can hold a unit struct beside `Some(None)`.
#[cfg(feature = "typed")]
pub(crate) const NIL_UNITS: u32 = 8;

/// The first protocol version in which the long lists of bytes in a typed reply are packed.
#[cfg(feature = "typed")]
pub(crate) const PACKED_REPLIES: u32 = 8;

/// The first protocol version in which a restored `Raft` has the tokens of a group (R61).
pub(crate) const TOKEN_FLOOR: u32 = 5;

/// Whether a single `Raft` in this term may have taken over the state of a group. That holds for
/// the terms from 2^20 to below 2^32, which only a restore or a recovery reaches (R61). Fencing
/// tokens depend on this range, so it must never change.
pub(crate) fn may_follow_a_group(term: u64) -> bool {
    (1 << 20..1 << 32).contains(&term)
}

/// The first protocol version in which `Context::next_probe` returns a time.
pub(crate) const PROBES: u32 = 4;

/// The first protocol version whose entries a database applies by the rules of R53. Older entries
/// have the results that they had in 0.3.0.
#[cfg(any(feature = "redb", feature = "sqlite"))]
pub(crate) const DATABASE_RULES: u32 = 4;

/// The first protocol version in which a variant that bincode does not know stops a node (R76).
#[cfg(feature = "bincode")]
pub(crate) const LATER_VARIANTS: u32 = 8;

/// The first protocol version in which a database stores the digest of a command with its key.
#[cfg(any(feature = "redb", feature = "sqlite"))]
pub(crate) const DATABASE_DIGESTS: u32 = 8;

/// The first protocol version in which an entry can carry random bytes of its leader (R80).
pub(crate) const ENTROPY: u32 = 8;

/// The first protocol version in which the digests of replies and of compared states ignore the
/// names of types and the widths of integers (R33). For a comparison, the leader decides by the
/// version of the cluster.
pub(crate) const BARE_DIGESTS: u32 = 9;

/// The first protocol version in which every member reports whether its Store takes wakes (R38). It
/// is compared with the version of the cluster.
pub(crate) const WAKE_REPORTS: u32 = 9;

/// The first protocol version in which every leader keeps the order of a list that is sent again
/// (R14). It is compared with the version of the cluster.
pub(crate) const RESUMABLE_LISTS: u32 = 9;

/// The first protocol version in which a hosted group stores the term of its restore (R81). An older
/// member would refuse all new cursors of that group. It is compared with the version of the group.
pub(crate) const DATED_RESTORES: u32 = 9;

/// The first protocol version in which the key of a client has a hash of its name (R39). It is
/// compared with the version of the cluster.
#[cfg(feature = "client")]
pub(crate) const NAMED_KEYS: u32 = 9;

/// The first release that reads version 1, version 2, and so on. Not every release adds a version.
const RELEASES: [Release; NEWEST as usize] = [
    Release(0x0001_0000),
    Release(0x0002_0000),
    Release(0x0003_0000),
    Release(0x0004_0000),
    Release(0x0005_0000),
    Release(0x0006_0000),
    Release(0x0007_0000),
    Release(0x0009_0000),
    Release(0x000a_0000),
];

/// A release number: one byte each for major and minor, then two for the patch. So `0x0003_0001` is
/// 0.3.1, and 0 means unknown. Data in a new protocol version records the first release that reads
/// it, so that an older release can name that release in its error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Release(pub(crate) u32);

impl Release {
    /// This release.
    pub(crate) const OWN: Self = Self(
        number(env!("CARGO_PKG_VERSION_MAJOR")) << 24
            | number(env!("CARGO_PKG_VERSION_MINOR")) << 16
            | number(env!("CARGO_PKG_VERSION_PATCH")),
    );

    /// The release as `major.minor.patch`.
    pub(crate) fn number(self) -> String {
        let [major, minor, high, low] = self.0.to_be_bytes();
        format!("{major}.{minor}.{}", u16::from_be_bytes([high, low]))
    }

    /// The release as `major.minor`.
    pub(crate) fn series(self) -> String {
        let [major, minor, ..] = self.0.to_be_bytes();
        format!("{major}.{minor}")
    }

    /// The first release that reads this version.
    pub(crate) fn of(version: u32) -> Self {
        let known = (version as usize).checked_sub(1).and_then(|at| RELEASES.get(at));
        known.copied().unwrap_or(Self(0))
    }
}

impl std::fmt::Display for Release {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            0 => f.write_str("a newer release of raftline"),
            _ => write!(f, "raftline {} or newer", self.number()),
        }
    }
}

/// A reply cannot be written in the protocol version of its entry. The text is stored as the reply
/// to a key, so it must not change.
#[cfg(feature = "typed")]
#[derive(Debug)]
pub(crate) struct NeedsProtocol {
    /// The subject of the message.
    pub(crate) what: String,
    pub(crate) needed: u32,
    pub(crate) used: u32,
}

#[cfg(feature = "typed")]
impl std::fmt::Display for NeedsProtocol {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} needs protocol version {}, and the cluster uses {}: upgrade every member, and do \
             not hold the version back with Config::max_protocol",
            self.what, self.needed, self.used
        )
    }
}

const fn number(digits: &str) -> u32 {
    match u32::from_str_radix(digits, 10) {
        Ok(number) => number,
        Err(_) => 0,
    }
}

/// Reads a protocol version from a field, in which 0 stands for version 1.
pub(crate) fn or_oldest(field: u32) -> u32 {
    field.max(OLDEST)
}

/// The protocol version needed to read a normal log entry. It is the first byte of the payload.
pub(crate) fn of_entry(payload: &[u8]) -> u32 {
    payload.first().map_or(OLDEST, |version| u32::from(*version))
}

/// The error text for data in a `version` above `spoken`, the newest that this program reads.
pub(crate) fn too_new(version: u32, spoken: u32, needs: Release) -> String {
    format!(
        "was written with protocol version {version}, and this program reads versions up to {spoken}: start \
         this node with {needs}"
    )
}

/// The error text for a node whose newest version, `spoken`, is below the cluster's, `needed`.
pub(crate) fn too_old(spoken: u32, needed: u32) -> String {
    format!(
        "this cluster uses protocol version {needed}, and the node speaks versions up to {spoken}: start \
         the node with {}; it keeps its data directory",
        Release::of(needed)
    )
}

#[cfg(test)]
pub(crate) mod released;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_version_names_this_release_or_an_earlier_one() {
        let named = Release::of(NEWEST);
        let own = Release::OWN;
        assert!(
            named.0 <= own.0,
            "protocol version {NEWEST} names release {}, but Cargo.toml has only {}",
            named.number(),
            own.number()
        );
    }

    /// Otherwise an error would advise a release that cannot read the version.
    #[test]
    fn each_version_names_a_later_release_than_the_one_before() {
        for version in OLDEST..NEWEST {
            let next = Release::of(version + 1);
            assert!(
                Release::of(version).0 < next.0,
                "protocol version {} names release {}, which is too early",
                version + 1,
                next.number()
            );
        }
    }

    #[test]
    fn each_version_names_the_release_to_install() {
        assert_eq!(Release::of(1).to_string(), "raftline 0.1.0 or newer");
        assert_eq!(Release::of(4).to_string(), "raftline 0.4.0 or newer");
        assert_eq!(Release(0x0102_0304).to_string(), "raftline 1.2.772 or newer");
        for unknown in [0, NEWEST + 1, u32::MAX] {
            assert_eq!(Release::of(unknown).to_string(), "a newer release of raftline");
        }
    }
}
