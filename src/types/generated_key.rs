//! The form of the idempotency keys that a `Client` generates (R65).
//!
//! Such a key is [`PREFIX`], the low 32 bits of the time in milliseconds, and random bytes. The time
//! only makes the recent keys of all clients neighbours in the index of a database. No decision
//! depends on it.
//!
//! Commands that must be applied in order form a *chain*. Each but the first has the key of the
//! first, followed by its position as a big-endian `u16`.
//!
//! A generated key is *short-lived* if its attempts have [`SHORT_LIVED`] set in their `since`. The
//! mark is not in the key, because a watcher may pass the key of a change to `propose_once`.
//!
//! `since` is a number that a client sends with each attempt: a log index that was committed before
//! its first attempt. It is 0 for a command that no client has sent. The *horizon* is the log index
//! up to which keys may have been forgotten. An unknown key whose `since` is below it is refused.

use super::Index;

const PREFIX: [u8; 3] = [0xff, 0xc1, 0];
/// The length of a generated key. No UUID or common hash has 19 bytes, or the 21 of a key in a
/// chain.
pub(crate) const LENGTH: usize = 19;
/// All attempts with one key must agree on this bit of `since`: one without it is not checked
/// against the horizon of the short-lived keys.
pub(crate) const SHORT_LIVED: Index = 1 << 63;

#[cfg(any(test, feature = "client", feature = "testing"))]
pub(crate) fn key_at(millis: u32, random: [u8; 12]) -> [u8; LENGTH] {
    let mut key = [0; LENGTH];
    key[..3].copy_from_slice(&PREFIX);
    key[3..7].copy_from_slice(&millis.to_be_bytes());
    key[7..].copy_from_slice(&random);
    key
}

/// The key at this position of the chain that begins with `first`, at position 0.
pub(crate) fn chained(first: &[u8; LENGTH], position: u16) -> Vec<u8> {
    match position {
        0 => first.to_vec(),
        _ => [&first[..], &position.to_be_bytes()[..]].concat(),
    }
}

/// Whether a `Client` has generated this key. It then never comes with another command.
pub(crate) fn is_generated(key: &[u8]) -> bool {
    split(key).is_some()
}

/// Whether an attempt asks for a short-lived key. `since` must have the mark, which is its highest
/// bit, and an index above 0 in its other bits.
pub(crate) fn is_short_lived(key: &[u8], since: Index) -> bool {
    since > SHORT_LIVED && is_generated(key)
}

/// The key before this one in its chain. Only the commands of clients, which have a `since`, form
/// chains.
pub(crate) fn previous(key: &[u8], since: Index) -> Option<Vec<u8>> {
    let (first, position) = split(key).filter(|_| since > 0)?;
    // The first key of a chain, at position 0, has no predecessor.
    Some(chained(first, position.checked_sub(1)?))
}

/// The inverse of [`chained`].
fn split(key: &[u8]) -> Option<(&[u8; LENGTH], u16)> {
    let (first, rest) = key.split_first_chunk::<LENGTH>()?;
    let position = if rest.is_empty() { 0 } else { u16::from_be_bytes(rest.try_into().ok()?) };
    first.starts_with(&PREFIX).then_some((first, position))
}
