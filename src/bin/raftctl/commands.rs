//! The command line of the commands that every running cluster has, with one group or with many.
//! `running.rs` carries them out.

use std::path::PathBuf;

use raftline::NodeId;

use super::state;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Show the health of the cluster, and how to fix its problems.
    Status,
    /// List the members, as the leader sees them.
    Members,
    /// Print the status whenever the health, the leader, the members or their versions change.
    Watch,
    #[command(flatten)]
    Change(Change),
    #[command(flatten)]
    State(state::Command),
    /// Write a backup of the state to a file, and verify it. With many groups, it backs up every
    /// group unless you give --group.
    Backup {
        /// A file, a named pipe, a device, or `-` for standard output. A backup of all groups needs
        /// a new directory.
        file: PathBuf,
        /// With many groups: back up without a quorum. A group without a leader is read from its
        /// most up-to-date replica, which may lack the last writes.
        #[arg(long)]
        survivors: bool,
        /// With --survivors: the replica of a group without a leader first applies the rest of its
        /// log, which may hold acknowledged writes. This changes the replica, so the lost nodes
        /// must never run again.
        #[arg(long, requires = "survivors")]
        whole_logs: bool,
        /// Do not ask before an existing file is replaced.
        #[arg(long)]
        yes: bool,
    },
    /// Replaces the state of the running cluster. `main` builds this variant when `restore` is
    /// given no directory.
    #[command(skip)]
    Restore {
        backup: PathBuf,
        foreign: bool,
        replace: bool,
        drop_failed: bool,
        resume: bool,
        force: bool,
        yes: bool,
    },
}

/// The commands that change the members or the leader.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Change {
    /// Add a member, and wait until it is a voter. Start the new node with an empty data directory.
    Add {
        id: NodeId,
        /// The Raft address of the new member, host:port.
        #[arg(value_parser = address)]
        addr: String,
        /// Add the member as a learner, which replicates the log but does not vote.
        #[arg(long)]
        learner: bool,
    },
    /// Remove a member permanently. With many groups, the node is drained first.
    Remove {
        id: NodeId,
        /// With many groups: do not drain the node, because it is permanently lost. Groups that
        /// have no quorum without the node then need `recover-groups`.
        #[arg(long)]
        force: bool,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Remove a member, and give its vote to a learner in the same step.
    Replace {
        old: NodeId,
        new: NodeId,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Promote a learner to a voter.
    Promote { id: NodeId },
    /// Demote a voter to a learner.
    Demote { id: NodeId },
    /// Transfer leadership to the given voter, or to the most suitable voter. With --group, the
    /// leadership of that group stays on the node until `unpin`.
    Transfer { to: Option<NodeId> },
    /// Set the leader weight of a member (default 0). The healthy voter with the highest weight
    /// leads.
    Prefer { id: NodeId, weight: u32 },
    /// Change the address at which the other nodes reach a member. A running member may overwrite
    /// it with the address that it advertises.
    SetAddress {
        id: NodeId,
        #[arg(value_parser = address)]
        addr: String,
    },
}

/// Rejects whitespace, which separates the arguments of a request. The node validates the rest.
fn address(text: &str) -> Result<String, &'static str> {
    if text.is_empty() || text.contains(char::is_whitespace) {
        return Err("an address is host:port, without spaces");
    }
    Ok(text.to_owned())
}
