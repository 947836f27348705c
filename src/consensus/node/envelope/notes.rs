//! Writes and reads `pb::Notes` without the generated code, because every replica reads them for
//! every entry. Invariants:
//! - The bytes are those that the generated encoder writes.
//! - Input that this code does not expect is left to the generated decoder, so the result is always
//!   the one that the generated decoder would return.
//!
//! The *notes* are the metadata that a leader puts behind the commands of an entry. A *run* in them
//! is a range of consecutive sequence numbers. The numbers below are the protobuf field numbers.

use prost::{DecodeError, Message as _};

use crate::base::pb::{Notes, Run};
use crate::types::fields::{Fields, Part, Sink};

impl Part for Notes {
    fn write(&self, out: &mut impl Sink) {
        let Self { runs, time, program, keyed } = self;
        runs.iter().for_each(|run| out.part(1, run));
        out.number(2, *time);
        out.number(3, (*program).into());
        out.number(4, (*keyed).into());
    }
}

impl Part for Run {
    fn write(&self, out: &mut impl Sink) {
        let Self { origin, start, token, settled, first, count } = *self;
        out.number(1, origin);
        out.number(2, start);
        out.number(3, token);
        out.number(4, settled);
        out.number(5, first);
        out.number(6, count.into());
    }

    fn is_short(&self) -> bool {
        true
    }
}

/// Decodes notes. `runs` must be empty, and only lends its capacity.
pub(super) fn decode(bytes: &[u8], runs: Vec<Run>) -> Result<Notes, DecodeError> {
    plain(Fields(bytes), runs).map_or_else(|| Notes::decode(bytes), Ok)
}

/// Decodes notes whose fields come in the order of their numbers. None for any other input.
fn plain(mut rest: Fields<'_>, mut runs: Vec<Run>) -> Option<Notes> {
    while let Some(bytes) = rest.bytes(1)? {
        runs.push(run(Fields(bytes))?);
    }
    let time = rest.number(2)?;
    let program = rest.number(3)?.try_into().ok()?;
    let keyed = rest.number(4)? != 0;
    rest.end().map(|()| Notes { runs, time, program, keyed })
}

fn run(mut rest: Fields<'_>) -> Option<Run> {
    let run = Run {
        origin: rest.number(1)?,
        start: rest.number(2)?,
        token: rest.number(3)?,
        settled: rest.number(4)?,
        first: rest.number(5)?,
        count: rest.number(6)?.try_into().ok()?,
    };
    rest.end().map(|()| run)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn any_notes() -> impl Strategy<Value = Notes> {
        let number = || (any::<u64>(), 0..=64u32).prop_map(|(n, by)| n.unbounded_shr(by));
        let run = prop::array::uniform6(number()).prop_map(|[a, b, c, d, e, f]| Run {
            origin: a,
            start: b,
            token: c,
            settled: d,
            first: e,
            count: f as u32,
        });
        (prop::collection::vec(run, 0..3), number(), number(), any::<bool>()).prop_map(
            |(runs, time, program, keyed)| Notes { runs, time, program: program as u32, keyed },
        )
    }

    proptest! {
        #[test]
        fn the_bytes_are_those_of_the_generated_code(notes in any_notes()) {
            let mut bytes = Vec::new();
            notes.write(&mut bytes);
            prop_assert_eq!(&bytes, &notes.encode_to_vec());
            prop_assert_eq!(bytes.len(), notes.length());
            prop_assert_eq!(plain(Fields(&bytes), Vec::new()), Some(notes));
        }

        #[test]
        fn damaged_bytes_are_decoded_as_by_the_generated_code(notes in any_notes(), byte: u8) {
            let whole = notes.encode_to_vec();
            for at in 0..whole.len() {
                let changed = [&whole[..at], &[byte], &whole[at + 1..]].concat();
                for bytes in [&changed[..], &whole[..at]] {
                    prop_assert_eq!(decode(bytes, Vec::new()), Notes::decode(bytes));
                }
            }
        }
    }
}
