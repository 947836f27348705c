//! The context of a ReadIndex round: 24 bytes that no other round carries.
//!
//! If a context is used twice, raft-rs answers the second round with the index of the first one,
//! and the read is stale (H3). So a context names the node that asks, the current run of that node,
//! and a counter that grows with every attempt, including retries (R15).
//!
//! ```text
//! bytes  0..8   raft id of the requester, u64 LE
//! bytes  8..16  nonce of the requester's run, u64 LE
//! bytes 16..24  counter of the attempt, u64 LE
//! ```

use crate::types::RaftId;

/// Identifies one attempt to learn the read index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ReadContext {
    /// The raft id of the node that asks. Not 0.
    pub(crate) raft_id: RaftId,
    /// Differs after every restart of the node, so that no context is ever reused.
    pub(crate) nonce: u64,
    /// Grows with every ReadIndex request of this node.
    pub(crate) counter: u64,
}

impl ReadContext {
    /// Encodes the context.
    pub(crate) fn encode(self) -> Vec<u8> {
        [self.raft_id, self.nonce, self.counter].map(u64::to_le_bytes).concat()
    }

    /// Decodes a context. None unless there are exactly 24 bytes and the raft id is not 0.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (&[raft_id, nonce, counter], []) = bytes.as_chunks() else { return None };
        let [raft_id, nonce, counter] = [raft_id, nonce, counter].map(u64::from_le_bytes);
        (raft_id != 0).then_some(Self { raft_id, nonce, counter })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_three_little_endian_numbers() {
        let context = ReadContext { raft_id: 1, nonce: 0x0203, counter: u64::MAX };
        let bytes = context.encode();
        assert_eq!(bytes[..8], [1, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(bytes[8..16], [3, 2, 0, 0, 0, 0, 0, 0]);
        assert_eq!(bytes[16..], [255; 8]);
        assert_eq!(ReadContext::decode(&bytes), Some(context));
    }

    #[test]
    fn other_lengths_and_raft_id_0_are_refused() {
        for len in 0..=32 {
            assert_eq!(ReadContext::decode(&vec![1; len]).is_some(), len == 24, "{len} bytes");
        }
        assert_eq!(ReadContext::decode(&[0; 24]), None);
    }
}
