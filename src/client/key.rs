//! The idempotency key of a client's command, and the choice of its lifetime (R65).
//!
//! The replicas remember a key for up to 24 hours. They forget a *short-lived* key after 15
//! minutes, which suits a key that only the attempts of one call use. A request *marks* its key as
//! short-lived with the top bit of its field `since`.
//!
//! Invariant: the first attempt decides whether a key is short-lived. Otherwise a delayed attempt
//! without the mark could be applied after a marked one has expired.

use std::borrow::Cow;
use std::sync::OnceLock;
use std::time::Duration;

use crate::store::idempotency::generated::SHORT_TTL;
use crate::types::Index;
use crate::types::generated_key::SHORT_LIVED;

/// The longest timeout of a call whose key is short-lived. The key of any other call lasts a day.
/// The margin covers the age of `since`, and steps of the agreed time. Documented in
/// docs/guarantees.md.
const MAX_SHORT_TIMEOUT: Duration = SHORT_TTL.saturating_sub(Duration::from_secs(5 * 60));

#[derive(Clone, Debug)]
pub(super) struct Key<'a> {
    pub(super) bytes: Cow<'a, [u8]>,
    /// Empty until the first attempt has decided it.
    is_short_lived: OnceLock<bool>,
}

impl<'a> Key<'a> {
    /// A key of the program, which may come again in a later call.
    pub(super) fn given(bytes: &'a [u8]) -> Self {
        Self { bytes: bytes.into(), is_short_lived: OnceLock::from(false) }
    }

    /// A key for the attempts of one call.
    pub(super) fn generated(bytes: impl Into<Cow<'a, [u8]>>) -> Self {
        Self { bytes: bytes.into(), is_short_lived: OnceLock::new() }
    }

    /// The field `since` for an attempt of a call with this timeout: `index`, which was committed
    /// before the attempt (R39), and the mark of a short-lived key.
    pub(super) fn since(&self, index: Index, timeout: Duration) -> u64 {
        let decide = || timeout <= MAX_SHORT_TIMEOUT;
        let mark = if *self.is_short_lived.get_or_init(decide) { SHORT_LIVED } else { 0 };
        // With a `since` of 0, the replicas would not check whether they may have forgotten the
        // key.
        index.max(1) | mark
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn r65_the_first_attempt_decides_whether_a_key_is_short_lived() {
        let (short, long) = (Duration::ZERO, Duration::MAX);
        for (timeouts, expected) in [([long, short], 7), ([short, long], 7 | SHORT_LIVED)] {
            let key = Key::generated(b"key");
            let attempts = timeouts.map(|timeout| key.since(7, timeout));
            assert_eq!(attempts, [expected; 2]);
        }
    }
}
