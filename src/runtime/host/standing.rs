//! What a node reports about its start (its *standing*): how far the start has come, and what its
//! Store held before the log changed it. Peers compare these contents, so that an empty node does
//! not erase the only copy of a database (R48). `peer_request::info` encodes the report.
//!
//! The *contents* are a fingerprint of such data, for example of a database that existed before the
//! cluster. `raft::contents` computes them at a start, and `cluster` compares those of the peers.

use std::fmt;

/// A fingerprint of what a Store holds before the log has changed it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Contents {
    /// The length of its snapshot in bytes. 0 if that is known to hold nothing.
    pub(crate) size: u64,
    /// The hash of that snapshot.
    pub(crate) hash: u64,
    /// The Store's digest, which is the same if snapshots differ only in order; or else `hash`.
    pub(crate) digest: u64,
    /// Identifies the program. Only the digests and sizes of one program are comparable (R33).
    pub(crate) program: u64,
}

impl Contents {
    /// By how many bytes the snapshot of an empty Store may differ between versions of a program.
    pub(crate) const MARGIN: u64 = 1024;

    /// Whether both are known to be the same state.
    pub(crate) fn equals(&self, other: &Self) -> bool {
        (self.size, self.hash) == (other.size, other.hash)
            || (self.program, self.digest) == (other.program, other.digest)
    }

    /// Whether `these` contents win over `other` at a bootstrap (R48): both come from the same
    /// program, they are different states, and `these` are larger. False if either is unknown.
    pub(crate) fn exceed(these: Option<Self>, other: Option<Self>) -> bool {
        let exceeds =
            |(a, b): (Self, Self)| a.program == b.program && a.size > b.size && !a.equals(&b);
        these.zip(other).is_some_and(exceeds)
    }

    /// The inverse of `Display`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.split('-').map(|digits| u64::from_str_radix(digits, 16).ok());
        let mut next = || numbers.next().flatten();
        Some(Self { size: next()?, hash: next()?, digest: next()?, program: next()? })
    }
}

impl fmt::Display for Contents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { size, hash, digest, program } = self;
        write!(f, "{size:x}-{hash:x}-{digest:x}-{program:x}")
    }
}

/// A fingerprint of the state with which a Store begins, as the initial members exchange it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InitialState {
    /// The bytes of its snapshot.
    pub(crate) size: u64,
    pub(crate) hash: u32,
    /// Identifies the program. Only the hashes of one program are comparable (R33).
    pub(crate) program: u32,
}

impl From<Contents> for InitialState {
    fn from(Contents { size, digest, program, .. }: Contents) -> Self {
        Self { size, hash: digest as u32, program: program as u32 }
    }
}

/// How far the start of a node is, and what it brings along.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Standing {
    /// Whether the node has finished computing `own`. Until then, None there means "not yet".
    pub(crate) is_measured: bool,
    /// Whether the node is a member, and has finished determining `initial`.
    pub(crate) is_settled: bool,
    /// The contents with which its Store has begun this run. A settled node reports them only if
    /// its program supplies them at every start.
    pub(crate) own: Option<Contents>,
    /// Whether that Store keeps its state across restarts.
    pub(crate) is_durable: bool,
    /// The initial contents of its cluster.
    pub(crate) initial: Option<Contents>,
    /// Whether it is meant not to vote (`Config::auto_promote`).
    pub(crate) is_learner: bool,
    /// Without a cluster: how many of the `places` in its answer are on its own list. They come first.
    pub(crate) listed: usize,
    /// Whether the address of the node that has asked is on its list.
    pub(crate) lists_sender: bool,
}
