//! Reads and writes the fields of protobuf messages, for the few that every write passes through.
//! The generated code costs several times as much.

use prost::encoding::{decode_varint, encoded_len_varint};

// The wire types of protobuf.
pub(crate) const NUMBER: u64 = 0;
pub(crate) const BYTES: u64 = 2;

/// Takes encoded bytes, or only counts them.
pub(crate) trait Sink: Sized {
    fn varint(&mut self, value: u64);

    fn raw(&mut self, bytes: &[u8]);

    #[inline]
    fn number(&mut self, field: u64, value: u64) {
        if value != 0 {
            self.varint(field << 3 | NUMBER);
            self.varint(value);
        }
    }

    #[inline]
    fn bytes(&mut self, field: u64, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.varint(field << 3 | BYTES);
            self.varint(bytes.len() as u64);
            self.raw(bytes);
        }
    }

    fn part(&mut self, field: u64, part: &impl Part) {
        self.varint(field << 3 | BYTES);
        self.varint(part.length() as u64);
        part.write(self);
    }
}

impl Sink for Vec<u8> {
    #[inline]
    fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.push(value as u8);
    }

    fn raw(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

struct Length(usize);

impl Sink for Length {
    fn varint(&mut self, value: u64) {
        self.0 += encoded_len_varint(value);
    }

    fn raw(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }

    fn part(&mut self, field: u64, part: &impl Part) {
        let length = part.length();
        self.varint(field << 3 | BYTES);
        self.varint(length as u64);
        self.0 += length;
    }
}

/// A protobuf message. `proto/raft.proto` has the numbers of its fields.
pub(crate) trait Part {
    fn write(&self, out: &mut impl Sink);

    fn length(&self) -> usize {
        let mut length = Length(0);
        self.write(&mut length);
        length.0
    }
}

/// The fields of a protobuf message that are not read yet.
pub(crate) struct Fields<'a>(pub(crate) &'a [u8]);

impl<'a> Fields<'a> {
    /// The number and the wire type of the next field.
    #[inline(always)]
    pub(crate) fn key(&mut self) -> Option<(u64, u64)> {
        self.number().map(|key| (key >> 3, key & 7))
    }

    #[inline(always)]
    pub(crate) fn number(&mut self) -> Option<u64> {
        let number;
        (number, self.0) = match *self.0 {
            [low @ ..0x80, ref rest @ ..] => (low.into(), rest),
            [low, high @ ..0x80, ref rest @ ..] => {
                (u64::from(low & 0x7f) | u64::from(high) << 7, rest)
            }
            _ => long_number(self.0)?,
        };
        Some(number)
    }

    #[inline(always)]
    pub(crate) fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.number()?).ok()?;
        self.0.split_off(..length)
    }
}

/// The number that `bytes` begin with, and the rest.
fn long_number(mut bytes: &[u8]) -> Option<(u64, &[u8])> {
    Some((decode_varint(&mut bytes).ok()?, bytes))
}
