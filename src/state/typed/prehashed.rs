//! The hasher for tables whose keys are digests already.

use std::hash::{BuildHasherDefault, Hasher};

use crate::types::digest::mix_bytes;

pub(super) type AsItIs = BuildHasherDefault<Word>;

#[derive(Default)]
pub(super) struct Word(u64);

impl Hasher for Word {
    fn write(&mut self, bytes: &[u8]) {
        self.0 = mix_bytes(self.0, bytes);
    }

    #[inline]
    fn write_u64(&mut self, digest: u64) {
        self.0 = digest;
    }

    #[inline]
    fn finish(&self) -> u64 {
        self.0
    }
}
