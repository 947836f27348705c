//! The bytes that mark a value of the default codec in a format other than the first.

/// Data in any format after format 1 begins with this byte, followed by the format number. No
/// MessagePack value begins with this byte.
pub(super) const LATER_FORMAT: u8 = 0xc1;
pub(super) const READABLE: u8 = 2;
/// What precedes the MessagePack value in format 2.
pub(super) const READABLE_PREFIX: [u8; 2] = [LATER_FORMAT, READABLE];
/// What follows a value whose long lists of bytes are packed.
pub(super) const PACKED_SUFFIX: [u8; 2] = [LATER_FORMAT, 3];
