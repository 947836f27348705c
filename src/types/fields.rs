//! Reads and writes the fields of protobuf messages, for the few that every write passes through.
//! The generated code costs several times as much.
//!
//! `transport::convert::direct` uses this for Raft messages, and `consensus::node::envelope` for
//! the metadata of entries. In protobuf, a field begins with its *key*, `number << 3 | wire type`.
//! Keys, lengths and numbers are *varints*: 7 bits in each byte, lowest first, with 0x80 set in all
//! bytes but the last. So field 2 with the value 300 is `10 ac 02`.

use bytes::Bytes;
use prost::encoding::encoded_len_varint;

// The wire types of protobuf.
const NUMBER: u64 = 0;
const BYTES: u64 = 2;

/// Takes encoded bytes, or only counts them.
pub(crate) trait Sink: Sized {
    fn varint(&mut self, value: u64);

    fn raw(&mut self, bytes: &[u8]);

    /// Writes a numeric field. As in protobuf, 0 is omitted.
    #[inline]
    fn number(&mut self, field: u64, value: u64) {
        if value != 0 {
            self.varint(field << 3 | NUMBER);
            self.varint(value);
        }
    }

    /// Writes a field of bytes. As in protobuf, an empty one is omitted.
    #[inline]
    fn bytes(&mut self, field: u64, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.begin(field, bytes.len());
            self.raw(bytes);
        }
    }

    /// As [`Sink::bytes`], for bytes that a sink may keep instead of copying them.
    #[inline]
    fn shared(&mut self, field: u64, bytes: &Bytes) {
        self.bytes(field, bytes);
    }

    /// Writes the key and the length of a field of bytes or of a nested message.
    #[inline]
    fn begin(&mut self, field: u64, length: usize) {
        self.varint(field << 3 | BYTES);
        self.varint(length as u64);
    }

    /// Writes a nested message.
    fn part(&mut self, field: u64, part: &impl Part);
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

    /// A short part is written first, and its length afterwards: moving it by a byte costs less than
    /// counting it.
    fn part(&mut self, field: u64, part: &impl Part) {
        self.varint(field << 3 | BYTES);
        if !part.is_short() {
            let length = part.length();
            self.varint(length as u64);
            // A large field would otherwise fill the buffer exactly, and the next one would move it.
            self.reserve(length);
            return part.write(self);
        }

        // One byte is reserved for the length. From 128 on, a second one is inserted afterwards.
        self.push(0);
        let start = self.len();
        part.write(self);
        let length = self.len() - start;
        let [low, high] = two_bytes(length as u64);
        if length < 0x80 {
            self[start - 1] = low & 0x7f;
        } else {
            self[start - 1] = low;
            self.insert(start, high);
        }
    }
}

/// A sink that only counts bytes.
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
        self.begin(field, length);
        self.0 += length;
    }
}

/// A protobuf message. `proto/raft.proto` has the numbers of its fields.
pub(crate) trait Part {
    fn write(&self, out: &mut impl Sink);

    /// True only if the message has far fewer than 16,384 bytes, so that its length certainly fits
    /// into a varint of two bytes.
    fn is_short(&self) -> bool {
        false
    }

    fn length(&self) -> usize {
        let mut length = Length(0);
        self.write(&mut length);
        length.0
    }
}

/// The fields of a protobuf message that are not read yet. They are read in the order of their
/// numbers, in which encoders write them. Any other input makes [`Fields::end`] fail.
pub(crate) struct Fields<'a>(pub(crate) &'a [u8]);

impl<'a> Fields<'a> {
    /// Skips the key of the next field, if it is this one.
    #[inline(always)]
    fn skip_key(&mut self, field: u64, kind: u64) -> bool {
        let key = field << 3 | kind;
        let rest = match *self.0 {
            [low, ref rest @ ..] if key < 0x80 && u64::from(low) == key => rest,
            [low, high, ref rest @ ..] if key >= 0x80 && [low, high] == two_bytes(key) => rest,
            _ => return false,
        };
        self.0 = rest;
        true
    }

    /// The value of this field; 0 if another one is next. None if the bytes are invalid.
    #[inline(always)]
    pub(crate) fn number(&mut self, field: u64) -> Option<u64> {
        if self.skip_key(field, NUMBER) { self.varint() } else { Some(0) }
    }

    /// The bytes or the message in this field. `Some(None)` if another field is next, and `None` if
    /// the input is invalid.
    #[inline(always)]
    pub(crate) fn bytes(&mut self, field: u64) -> Option<Option<&'a [u8]>> {
        if !self.skip_key(field, BYTES) {
            return Some(None);
        }
        let length = usize::try_from(self.varint()?).ok()?;
        self.0.split_off(..length).map(Some)
    }

    /// None unless all bytes were read.
    #[inline(always)]
    pub(crate) fn end(&self) -> Option<()> {
        self.0.is_empty().then_some(())
    }

    #[inline(always)]
    fn varint(&mut self) -> Option<u64> {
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
}

/// The varint of a number from 128 to 16,383.
#[inline(always)]
fn two_bytes(number: u64) -> [u8; 2] {
    [number as u8 | 0x80, (number >> 7) as u8]
}

/// The number that `bytes` begin with, and the rest.
fn long_number(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let mut number = 0;
    for at in 0..9 {
        let byte = *bytes.get(at)?;
        number |= u64::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            return Some((number, &bytes[at + 1..]));
        }
    }
    // The tenth byte has room for one bit.
    let last = bytes.get(9).filter(|byte| **byte < 2)?;
    Some((number | u64::from(*last) << 63, &bytes[10..]))
}
