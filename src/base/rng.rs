//! A small seeded generator: the same seed gives the same run everywhere.
//!
//! It is SplitMix64 (Steele, Lea, Flood: Fast splittable pseudorandom number generators). The seeds
//! of tests and scripts depend on its sequence, so the sequence must not change.

#![cfg_attr(
    not(any(test, feature = "testing")),
    expect(unreachable_pub, reason = "users get it with the feature `testing`")
)]

/// The generator.
#[derive(Clone, Debug)]
pub struct Rng(u64);

impl Rng {
    /// A generator with this seed.
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// The next 64 bits.
    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// A number below `bound`; 0 for a bound of 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.next_u64().checked_rem(bound).unwrap_or(0)
    }
}

#[cfg(any(test, feature = "testing"))]
impl Rng {
    /// True once in `n` times on average.
    pub fn one_in(&mut self, n: u64) -> bool {
        self.below(n) == 0
    }

    /// One of these, which must not be none.
    pub fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.below(from.len() as u64) as usize]
    }
}

/// How many seeds a slow test runs. `.ci/run more-seeds` sets `RAFTLINE_SEEDS` to run more.
#[cfg(test)]
pub(crate) fn seed_count(default: u64) -> u64 {
    std::env::var("RAFTLINE_SEEDS").ok().and_then(|count| count.parse().ok()).unwrap_or(default)
}

/// The size of a slow test. `.ci/run full-sizes` sets `RAFTLINE_FULL` to select the full one.
#[cfg(test)]
pub(crate) fn sized<T>(small: T, full: T) -> T {
    if std::env::var_os("RAFTLINE_FULL").is_some() { full } else { small }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_fixes_the_sequence() {
        let sequence = |seed| {
            let mut rng = Rng::new(seed);
            (0..4).map(|_| rng.below(1000)).collect::<Vec<_>>()
        };
        assert_eq!(sequence(7), sequence(7));
        assert_ne!(sequence(7), sequence(8));
        assert_eq!(Rng::new(1).below(0), 0);
    }
}
