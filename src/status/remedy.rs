//! The actions that a remedy can name, as calls of the library or as commands of `raftctl`.
//!
//! The health uses it to word the same advice for a program and for an operator.

use crate::types::NodeId;

/// The reader of a remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// The author of the program, who calls the library.
    Program,
    /// An operator, who has `raftctl`.
    Operator,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Action {
    AddVoter,
    Remove(NodeId),
    Replace(NodeId),
    Transfer,
    SetAddresses,
    Recover,
}

impl Audience {
    /// The remedy for a `node` that gets no snapshot because the state of `leader` differs from
    /// that of the quorum. It names the safest action first. `flags` is appended to the `raftctl`
    /// command, for example to name a group.
    pub(crate) fn instead_of_snapshot(self, node: NodeId, leader: NodeId, flags: &str) -> String {
        let resync = match self {
            Self::Program => format!("Mailbox::resync_from({node}, {leader})"),
            Self::Operator => format!("`raftctl resync {node} --from {leader}{flags}`"),
        };
        format!(
            "start a voter that agrees with the quorum, or fix the network to it: that voter \
             becomes the leader and sends the snapshot. Only if none comes back, use {resync}. \
             That copies the state of node {leader}, which may be wrong, to node {node}, which \
             keeps its old state as a backup"
        )
    }

    /// The call or the command that performs this action.
    pub(super) fn name(self, action: Action) -> String {
        match (action, self) {
            (Action::AddVoter, Self::Program) => "Mailbox::add_voter".into(),
            (Action::AddVoter, Self::Operator) => "raftctl add ID ADDR".into(),
            (Action::Remove(id), Self::Program) => format!("Mailbox::remove({id})"),
            (Action::Remove(id), Self::Operator) => {
                format!("raftctl remove {id}")
            }
            (Action::Replace(id), Self::Program) => format!("Mailbox::replace({id}, another)"),
            (Action::Replace(id), Self::Operator) => {
                format!("raftctl replace {id} NEW")
            }
            (Action::Transfer, Self::Program) => "Mailbox::transfer_leadership".into(),
            (Action::Transfer, Self::Operator) => "raftctl transfer ID".into(),
            (Action::SetAddresses, Self::Program) => "raftline::offline::set_addresses".into(),
            (Action::SetAddresses, Self::Operator) => "raftctl addresses".into(),
            (Action::Recover, Self::Program) => "raftline::offline::recover".into(),
            (Action::Recover, Self::Operator) => "raftctl recover".into(),
        }
    }
}
