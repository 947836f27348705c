//! What a call asks for, and what it gets.

use crate::consensus::node::event::{Applied, Freshness};
use crate::types::Index;

/// How fresh the answer of a query must be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Consistency {
    /// It sees every write that was acknowledged, by any node, before the call began. Costs one
    /// round of heartbeats, shared by all reads of the moment. The default.
    #[default]
    Linearizable,
    /// It sees at least this log index, such as that of one's own write. Waits until the local
    /// Store has applied it, and contacts no other node.
    AtLeast(Index),
    /// Whatever the local Store holds. Contacts no other node, and waits for no index.
    Stale,
}

/// An answer of the Store, and the log index that it belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Answer {
    /// The bytes that the Store returned.
    pub data: Vec<u8>,
    /// Of a proposal: the index of its entry; many proposals can share one. Of a query: every
    /// write up to this index is in the answer.
    pub index: Index,
}

impl Answer {
    /// Creates an answer, for a mock in your tests.
    pub fn new(data: Vec<u8>, index: Index) -> Self {
        Self { data, index }
    }
}

impl From<Applied> for Answer {
    fn from(a: Applied) -> Self {
        Self::new(a.data, a.index)
    }
}

impl From<Consistency> for Freshness {
    fn from(consistency: Consistency) -> Self {
        match consistency {
            Consistency::Linearizable => Self::Linearizable,
            Consistency::AtLeast(index) => Self::AtLeast(index),
            Consistency::Stale => Self::Stale,
        }
    }
}
