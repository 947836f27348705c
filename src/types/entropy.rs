//! [`Entropy`], the secret from which SQL draws the random numbers of one log entry (R80).

use std::{fmt, io};

use sha2::{Digest as _, Sha256};

/// 16 random bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Entropy(pub(crate) [u8; Self::SIZE]);

impl Entropy {
    pub(crate) const SIZE: usize = 16;

    /// # Errors
    /// If the random generator of the operating system fails.
    pub(crate) fn from_system() -> io::Result<Self> {
        let high = crate::base::system::random()?;
        let low = crate::base::system::random()?;
        Ok(Self((u128::from(high) << 64 | u128::from(low)).to_le_bytes()))
    }

    /// Uses these bytes as the state of a generator, and draws the next ones from it. A result
    /// reveals neither the state nor any other result.
    pub(crate) fn draw(&mut self) -> Self {
        let hash = Sha256::digest(self.0);
        self.0 = std::array::from_fn(|at| hash[at]);
        Self(std::array::from_fn(|at| hash[Self::SIZE + at]))
    }
}

/// Omits the bytes, which a program may otherwise log with a command.
impl fmt::Debug for Entropy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Entropy")
    }
}

#[test]
fn r80_a_result_is_not_the_state_of_its_generator() {
    let mut generator = Entropy([7; Entropy::SIZE]);
    let mut first = generator.draw();
    assert_ne!(first, generator);
    let second = generator.draw();
    assert!(second != first && second != first.draw());
}
