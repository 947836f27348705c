//! Checks that a protobuf message can be decoded within a memory limit.
//!
//! Two bytes on the wire can take hundreds in memory (an empty message inside a batch), so a limit
//! on the encoded size alone would let the input exhaust the memory. Before decoding, this module
//! walks the tags, adds up the memory cost, and refuses a message above the limit.
//!
//! A `Shape` describes one message type for that walk: its size in memory, and which of its fields
//! are messages themselves. For example, a batch of 2 MiB can hold a million empty messages. Its
//! limit is 64 MiB + 16 × 2 MiB, and the walk refuses it once the sizes of the messages add up to
//! more.

use super::pb;

/// The memory that any message may take, regardless of its encoded size.
const BASE_COST: usize = 64 << 20;
/// The additional memory allowed per encoded byte. The smallest real log entries need twelve.
const COST_PER_BYTE: usize = 16;
/// The size of a `Bytes` or `String` in memory.
const FIELD_COST: usize = 32;

// The wire types of protobuf. They are the low three bits of a tag, below the field number.
const VARINT: u64 = 0;
const FIXED_64: u64 = 1;
const LENGTH_DELIMITED: u64 = 2;
const FIXED_32: u64 = 5;

/// The memory layout of a message type.
#[derive(Debug)]
pub(crate) struct Shape {
    /// Bytes in memory per instance, summed over all types that it is converted to.
    size: usize,
    /// The nested messages, by field number.
    parts: &'static [(u64, &'static Shape)],
}

/// The shape of a message without nested messages that need a shape.
pub(crate) const fn leaf(size: usize) -> Shape {
    Shape { size, parts: &[] }
}

/// The shape of a message with these nested messages.
pub(crate) const fn of(size: usize, parts: &'static [(u64, &'static Shape)]) -> Shape {
    Shape { size, parts }
}

// The parts of the header of a snapshot, which comes from peers and from backups. `transport::shape`
// has the other messages, and explains the numbers.
static CONF_STATE: Shape = leaf(size_of::<pb::ConfState>() * 3);
pub(crate) static MEMBER: Shape = leaf(size_of::<pb::Member>() * 2);
static SESSION: Shape = leaf(size_of::<pb::Session>() * 2);
static SESSIONS: Shape = of(size_of::<pb::Sessions>() * 2, &[(2, &SESSION)]);
pub(crate) static MEMBERSHIP: Shape =
    of(size_of::<pb::Membership>() * 2, &[(3, &CONF_STATE), (4, &MEMBER), (7, &SESSIONS)]);
pub(crate) static HEADER: Shape =
    of(size_of::<pb::SnapshotHeader>() * 2, &[(3, &MEMBERSHIP), (7, &SESSIONS)]);

/// Checks that the decoded message would stay within the memory limit.
pub(crate) fn check(wire: &[u8], shape: &'static Shape) -> Result<(), String> {
    let bound = BASE_COST + COST_PER_BYTE * wire.len();
    let mut left = bound;
    walk(wire, shape, &mut left)
        .ok_or_else(|| format!("truncated, not protobuf, or more than {bound} bytes in memory"))
}

/// Subtracts the memory cost of the message from `left`. Returns `None` if the message is truncated
/// or costs more. The shapes have no cycle, so they bound the recursion.
fn walk(mut wire: &[u8], shape: &'static Shape, left: &mut usize) -> Option<()> {
    while !wire.is_empty() {
        let tag = varint(&mut wire)?;
        match tag & 7 {
            VARINT => {
                varint(&mut wire)?;
                // Charge for one `u64`, because the field may be an element of a repeated field.
                *left = left.checked_sub(size_of::<u64>())?;
            }
            FIXED_64 => wire = wire.get(8..)?,
            LENGTH_DELIMITED => {
                let len = usize::try_from(varint(&mut wire)?).ok()?;
                let (body, rest) = wire.split_at_checked(len)?;
                wire = rest;
                match shape.parts.iter().find(|(field, _)| *field == tag >> 3) {
                    Some((_, part)) => {
                        *left = left.checked_sub(part.size)?;
                        walk(body, part, left)?;
                    }
                    // Packed numbers grow up to eightfold, within COST_PER_BYTE.
                    None => *left = left.checked_sub(FIELD_COST)?,
                }
            }
            FIXED_32 => wire = wire.get(4..)?,
            _ => return None,
        }
    }
    Some(())
}

fn varint(wire: &mut &[u8]) -> Option<u64> {
    prost::encoding::decode_varint(wire).ok()
}
