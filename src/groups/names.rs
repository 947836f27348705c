//! The names of kinds, groups and shards. No name is ever part of a path.

use std::hash::Hasher;

use crate::error::{Error, Result};

/// The longest name of a kind and of a group, in bytes.
const MAX_KIND: usize = 64;
const MAX_NAME: usize = 256;
/// The first character of the name of a shard, and of no other name.
const SHARD: char = '#';

/// Checks the name of a kind, or of a zone.
pub(super) fn check_plain(field: &'static str, kind: &str) -> Result<()> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    if (1..=MAX_KIND).contains(&kind.len()) && kind.chars().all(is_plain) {
        return Ok(());
    }
    let shown: String = kind.chars().take(MAX_KIND).collect();
    let reason =
        format!("{shown:?} must be 1 to {MAX_KIND} ASCII letters, digits, '-', '_' or '.'");
    Err(Error::Config { field, reason })
}

/// Checks the name of a group that may exist.
pub(super) fn check(name: &str) -> Result<()> {
    if !(1..=MAX_NAME).contains(&name.len()) {
        let length = name.len();
        return Err(Error::Invalid(format!(
            "the name of a group must have 1 to {MAX_NAME} bytes, not {length}"
        )));
    }
    if name.chars().any(char::is_control) {
        return Err(Error::Invalid(format!(
            "the name of a group must not contain control characters: {name:?}"
        )));
    }
    Ok(())
}

/// Checks the name of a group that a caller may create.
pub(super) fn check_new(name: &str) -> Result<()> {
    check(name)?;
    if is_shard(name) {
        let reason = format!(
            "only the name of a shard begins with '{SHARD}': use Kind::shards for {name:?}"
        );
        return Err(Error::Invalid(reason));
    }
    Ok(())
}

pub(super) fn is_shard(name: &str) -> bool {
    name.starts_with(SHARD)
}

pub(super) fn check_shard(number: u32, count: u32) -> Result<()> {
    let reason = match count.checked_sub(1) {
        Some(last) if number <= last => return Ok(()),
        Some(last) => format!("there is no shard {number}: the shards are numbered 0 to {last}"),
        None => "a kind has at least one shard: pass a number above 0 to Kind::shards".to_owned(),
    };
    Err(Error::Invalid(reason))
}

/// The name holds the count, so that a program with another count finds no shard, and is refused.
pub(crate) fn of_shard(number: u32, count: u32) -> String {
    format!("{SHARD}{number}-of-{count}")
}

/// Checks the name of a group from a backup. Returns the number of shards that it names, or 0.
pub(super) fn check_restored(name: &str) -> Result<u32> {
    let numbers = name.strip_prefix(SHARD).and_then(|name| name.split_once("-of-"));
    let numbers = numbers.and_then(|(n, count)| Some((n.parse().ok()?, count.parse().ok()?)));
    match numbers {
        Some((number, count)) if number < count && of_shard(number, count) == name => Ok(count),
        Some(_) | None => check_new(name).map(|()| 0),
    }
}

/// The shard of a key: FNV-1a, then the finalizer of MurmurHash3, modulo the count. Stored data
/// depends on it, so it never changes.
pub(crate) fn shard_of(key: &[u8], count: u32) -> u32 {
    let mut hasher = fnv::FnvHasher::default();
    hasher.write(key);

    let mut hash = hasher.finish();
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^= hash >> 33;
    u32::try_from(hash % u64::from(count.max(1))).unwrap_or(0)
}

/// How errors and log lines name a group.
pub(super) fn full(kind: &str, name: &str) -> String {
    format!("{kind}/{name}")
}

/// The kind and the name in a [`full`] name.
pub(super) fn split(full: &str) -> Result<(&str, &str)> {
    let shown: String = full.chars().take(MAX_NAME).collect();
    let reason = format!("a group is named with its kind, as in account/shop-17, not as {shown:?}");
    let (kind, name) = full.split_once('/').ok_or(Error::Invalid(reason))?;
    check_plain("kind", kind)?;
    check(name)?;
    Ok((kind, name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shard_of_a_key_never_changes_and_keys_spread_evenly() {
        let shards = [&b""[..], b"a", b"shop-17"].map(|key| shard_of(key, 1000));
        assert_eq!(shards, [342, 315, 389]);
        let mut counts = [0; 16];
        (0..16_000_u64).for_each(|key| counts[shard_of(&key.to_be_bytes(), 16) as usize] += 1);
        assert!(counts.iter().all(|count| (900..1100).contains(count)), "{counts:?}");
    }

    #[test]
    fn bad_names_are_refused() {
        for name in ["", "a\nb", "\u{1b}[2J", "#0-of-4", &"x".repeat(257)] {
            assert!(matches!(check_new(name), Err(Error::Invalid(_))), "{name:?}");
        }
        for name in ["a", "../..", "zoë@example.com", "a/b #1", &"x".repeat(256)] {
            assert!(check_new(name).is_ok(), "{name:?}");
        }
        assert!(
            ["", "a/b", "ä", &"k".repeat(65)].iter().all(|kind| check_plain("kind", kind).is_err())
        );
    }
}
