//! The values that travel in borrowed fields of an `InfoAnswer`.
//!
//! Each value uses a field that has no other meaning in that kind of answer. Each function here
//! writes or reads one of them. An example of `reason` is
//! `standing listed=2 measured=true durable=true`.
//!
//! | field | in the answer of | carries |
//! | --- | --- | --- |
//! | `reason` | any node | a [`Standing`] as words, of which a reader ignores the unknown ones |
//! | `boot`, `raft_id` | a node in a bootstrap | an [`InitialState`] |
//! | `boot` | a node whose directory is not open | 1 if the directory may hold data |
//! | `leader_id`, `leader_addr` | a node without a cluster | its claim to bootstrap one (R47) |
//! | `addr` | a node that was asked for it | its address for clients |

use std::fmt;

use crate::base::pb::{Founder, InfoAnswer};
use crate::runtime::host::standing::{Contents, InitialState, Standing};
use crate::types::NodeId;

/// The first word of a [`Standing`].
const PREFIX: &str = "standing";

/// The part of the answer to `Info` that does not depend on a cluster.
pub(crate) fn node_answer(
    node_id: NodeId,
    boot: u64,
    addr: String,
    standing: Standing,
) -> InfoAnswer {
    InfoAnswer { node_id, boot, addr, reason: standing.to_string(), ..InfoAnswer::default() }
}

/// As [`node_answer`], before the data directory is open.
pub(crate) fn unopened_answer(may_hold_data: bool, addr: String, standing: Standing) -> InfoAnswer {
    node_answer(0, may_hold_data.into(), addr, standing)
}

/// Reads the flag of an [`unopened_answer`].
pub(crate) fn may_hold_data(info: &InfoAnswer) -> bool {
    info.boot > 0
}

/// Adds that the node is about to bootstrap a cluster of one.
pub(crate) fn with_claim(info: InfoAnswer) -> InfoAnswer {
    InfoAnswer { leader_id: info.node_id, leader_addr: info.addr.clone(), ..info }
}

/// Whether a node without a cluster has answered [`with_claim`].
pub(crate) fn has_claim(info: &InfoAnswer) -> bool {
    info.leader_id != 0
}

/// The answer to [`Question::ClientAddr`](super::Question::ClientAddr).
pub(crate) fn client_addr_answer(node_id: NodeId, addr: String) -> InfoAnswer {
    InfoAnswer { node_id, addr, ..InfoAnswer::default() }
}

/// The address in a [`client_addr_answer`]. None if another node has answered.
#[cfg(feature = "client")]
pub(crate) fn client_addr_in(info: InfoAnswer, asked: NodeId) -> Option<String> {
    (info.node_id == asked).then_some(info.addr)
}

/// The answer of a node that takes part in a bootstrap.
pub(crate) fn founder_answer(
    founder: Founder,
    state: Option<InitialState>,
    standing: Standing,
) -> InfoAnswer {
    InfoAnswer {
        node_id: founder.node_id,
        founder: Some(founder),
        reason: standing.to_string(),
        // One is added, so that an empty snapshot differs from an unknown state.
        boot: state.map_or(0, |state| state.size + 1),
        // The program is in the upper 32 bits, and the hash in the lower.
        raft_id: state.map_or(0, |state| u64::from(state.program) << 32 | u64::from(state.hash)),
        ..InfoAnswer::default()
    }
}

impl InitialState {
    /// The state in a `founder_answer`. None if the node has reported none, so that `boot` is 0.
    pub(crate) fn of(info: &InfoAnswer) -> Option<Self> {
        let size = info.boot.checked_sub(1)?;
        Some(Self { size, hash: info.raft_id as u32, program: (info.raft_id >> 32) as u32 })
    }
}

impl Standing {
    /// The standing in an answer. None if its `reason` holds none.
    pub(crate) fn of(info: &InfoAnswer) -> Option<Self> {
        let words = info.reason.strip_prefix(PREFIX)?;
        let value =
            |name| words.split(' ').find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
        let is_set = |name| value(name) == Some("true");
        Some(Self {
            is_measured: is_set("measured"),
            is_settled: is_set("settled"),
            own: value("own").and_then(Contents::parse),
            initial: value("initial").and_then(Contents::parse),
            is_durable: is_set("durable"),
            is_learner: is_set("learner"),
            listed: value("listed").and_then(|count| count.parse().ok()).unwrap_or(0),
            lists_sender: is_set("lists-sender"),
        })
    }
}

impl fmt::Display for Standing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flags = [
            ("measured", self.is_measured),
            ("settled", self.is_settled),
            ("durable", self.is_durable),
            ("learner", self.is_learner),
            ("lists-sender", self.lists_sender),
        ];
        let Self { own, initial, listed, .. } = self;

        write!(f, "{PREFIX} listed={listed}")?;
        for (name, is_set) in flags {
            if is_set {
                write!(f, " {name}=true")?;
            }
        }
        if let Some(own) = own {
            write!(f, " own={own}")?;
        }
        if let Some(initial) = initial {
            write!(f, " initial={initial}")?;
        }
        Ok(())
    }
}
