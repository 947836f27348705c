//! Compares the directories that are left of a cluster: which members they belong to, which log is
//! the most advanced, and what may be lost.
//!
//! Logs are compared as voters do it (Raft paper, section 5.4.1): first by the term of the last
//! entry, then by length. A state that is known to differ comes last (R49). This code only reads.

use std::collections::BTreeSet;
use std::fmt;

use super::report::Report;
use super::{described, listed};
use crate::types::{Membership, NodeId, Position, RaftId};

/// The contents of several data directories of one cluster, returned by [`super::survey`].
/// `Display` describes them.
#[derive(Debug)]
#[non_exhaustive]
pub struct Survey {
    /// A report for each directory, in the order of the arguments.
    pub reports: Vec<Report>,
    /// The newest membership in these directories.
    pub membership: Option<Membership>,
    /// The quorums that the cluster needs: one, or two during a joint configuration.
    pub quorums: Vec<Quorum>,
    /// The index in `reports` of the directory with the most advanced log, from which to recover.
    /// One whose state [differs](Report::differs) is chosen last.
    /// None if the directories do not belong together or none is usable.
    pub best: Option<usize>,
    /// Why the directories do not belong together. Empty if they do.
    pub conflicts: Vec<String>,
}

/// A group of voters of which the cluster needs a majority.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Quorum {
    /// The voters whose directory was given and is intact.
    pub present: Vec<NodeId>,
    /// All other voters.
    pub missing: Vec<NodeId>,
}

/// What to do with the remaining directories.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Advice {
    /// The directories hold a majority of the voters: start these nodes. This says nothing about
    /// the state in their Stores.
    Start,
    /// The majority is missing. If it is permanently lost, recover from the directory with this
    /// index in `reports`.
    Recover(usize),
    /// The directories do not belong together, or none is usable.
    Neither,
}

impl Quorum {
    /// How many voters are a majority.
    pub fn needed(&self) -> usize {
        (self.present.len() + self.missing.len()) / 2 + 1
    }

    /// Whether the present voters are a majority.
    pub fn is_met(&self) -> bool {
        self.present.len() >= self.needed()
    }
}

impl Report {
    /// The raft id of the directory, if a node would start from it, and it is the directory that
    /// this membership records for that id.
    fn member(&self, m: &Membership) -> Option<RaftId> {
        let known =
            m.by_raft(self.place()?.1).filter(|_| self.starts && self.membership.is_some())?;
        (known.incarnation == self.identity?.incarnation).then_some(known.raft_id)
    }

    /// The sort key for choosing a directory. Greater is better, and the fields count in their
    /// order. The first tuple decides what a recovery loses: whether the state is not known to
    /// differ, the last term, and the last index. The commit index and the index of the membership
    /// only break ties.
    fn rank(&self) -> ((bool, u64, u64), u64, u64) {
        let last = self.log.last;
        let commit = self.log.hard_state.commit;
        let membership = self.membership.as_ref().map_or(0, |m| m.index);
        ((!self.differs, last.term, last.index), commit, membership)
    }
}

impl Survey {
    pub(super) fn of(reports: Vec<Report>) -> Self {
        let conflicts = conflicts(&reports);
        let memberships = reports.iter().filter(|r| r.starts).filter_map(|r| r.membership.as_ref());
        let membership = memberships.max_by_key(|m| m.index).cloned();
        let mut survey = Self { reports, membership, quorums: Vec::new(), best: None, conflicts };
        let Some(m) = survey.membership.clone().filter(|_| survey.conflicts.is_empty()) else {
            return survey;
        };

        let groups = [&m.conf_state.voters, &m.conf_state.voters_outgoing];
        let groups = groups.into_iter().filter(|group| !group.is_empty());
        survey.quorums = groups.map(|group| survey.quorum(&m, group)).collect();

        let usable =
            survey.reports.iter().enumerate().filter(|(_, report)| report.member(&m).is_some());
        // `max_by_key` returns the last of equal items, so `rev` makes it the first directory.
        survey.best = usable.rev().max_by_key(|(_, report)| report.rank()).map(|(i, _)| i);
        survey
    }

    fn quorum(&self, m: &Membership, voters: &[RaftId]) -> Quorum {
        let mut quorum = Quorum::default();
        for id in voters {
            let node = m.by_raft(*id).map_or(*id, |member| member.node_id);
            let is_present = self.reports.iter().any(|report| report.member(m) == Some(*id));
            if is_present {
                quorum.present.push(node);
            } else {
                quorum.missing.push(node);
            }
        }
        quorum
    }

    /// Whether the directory with this index is as sound as the best one, and its log as advanced.
    pub(super) fn is_best(&self, i: usize) -> bool {
        let position = |i: usize| self.reports.get(i).map(|report| report.rank().0);
        self.best.is_some_and(|best| position(best) == position(i))
    }

    /// Whether the present voters are enough for every majority that the cluster needs.
    #[doc(alias = "has_quorum")]
    pub fn has_majority(&self) -> bool {
        !self.quorums.is_empty() && self.quorums.iter().all(Quorum::is_met)
    }

    /// What to do next.
    pub fn advice(&self) -> Advice {
        match self.best {
            _ if !self.conflicts.is_empty() => Advice::Neither,
            Some(_) if self.has_majority() => Advice::Start,
            Some(best) => Advice::Recover(best),
            None => Advice::Neither,
        }
    }

    /// Which writes may be lost, and which may take effect late, if the cluster is recovered from
    /// the directory with this index.
    pub fn losses(&self, i: usize) -> Vec<String> {
        let Some(report) = self.reports.get(i) else { return Vec::new() };
        let last = report.log.last;
        let commit = report.log.hard_state.commit;
        let mut losses = Vec::new();

        if report.differs {
            let doubt = "ITS STATE DIFFERS from that of a quorum, and becomes the state of the \
                new cluster. A backup may hold a better one.";
            losses.push(doubt.to_owned());
        }

        let missing = self.voters(|quorum| &quorum.missing);
        if !missing.is_empty() {
            let missing = nodes(&missing);
            let Position { index, term } = last;
            losses.push(format!(
                "What only {missing} had beyond index {index} (term {term}) is lost for good, \
                 acknowledged or not."
            ));
        }

        for other in self.reports.iter().enumerate().filter(|(at, _)| *at != i).map(|(_, r)| r) {
            let dir = other.dir.display();
            let Position { index, term } = other.log.last;
            if !other.starts {
                losses.push(format!("{dir} is damaged; any later entries in it are lost."));
            } else if (term, index) > (last.term, last.index) {
                losses.push(format!(
                    "{dir} is more advanced: its log ends at index {index} of term {term}. What it \
                     holds beyond this one is lost."
                ));
            } else if index > last.index {
                losses.push(format!(
                    "{dir} holds entries up to index {index}, of the older term {term}; those that \
                     this one lacks are lost."
                ));
            }
        }

        if commit < last.index {
            losses.push(format!(
                "Entries {} to {} of this directory are not known to be committed. They count as \
                 committed from now on: commands that got an error or no response may take \
                 effect.",
                commit + 1,
                last.index
            ));
        }

        for index in &report.log.pending_restores {
            losses.push(format!(
                "Entry {index} restores a backup, and takes effect even if that restore was \
                 reported to have failed: THE WHOLE STATE GOES BACK to the backup, and every \
                 write between the backup and this entry is undone. To keep the state, list \
                 {index} in Config::skip_apply before the node starts."
            ));
        }

        if let Some(index) = report.in_store {
            losses.push(format!(
                "The state up to index {index} is only in the Store of this node, which was not \
                 checked. If its files are lost, recover from another directory."
            ));
        }
        if let Some(tail) = &report.log.dropped_tail {
            losses.push(format!("The unfinished end of its log is dropped: {tail}."));
        }
        losses
    }

    /// The present or the missing voters of all quorums, in order and each once.
    pub(super) fn voters(&self, which: fn(&Quorum) -> &Vec<NodeId>) -> Vec<NodeId> {
        let all: BTreeSet<NodeId> = self.quorums.iter().flat_map(which).copied().collect();
        all.into_iter().collect()
    }
}

/// The reasons why directories do not belong together.
fn conflicts(reports: &[Report]) -> Vec<String> {
    let mut found = Vec::new();
    for (i, a) in reports.iter().enumerate() {
        for b in reports.iter().take(i) {
            let dir = b.dir.display();
            let other = a.dir.display();
            let incarnation = |r: &Report| r.identity.map(|identity| identity.incarnation);
            if a.identity.is_some() && incarnation(a) == incarnation(b) {
                found.push(format!(
                    "{dir} and {other} are copies of one directory: pass only the newer one"
                ));
            }
            if let (Some((ours, _)), Some((theirs, _))) = (b.place(), a.place())
                && ours != theirs
            {
                found.push(format!(
                    "{dir} belongs to cluster {ours}, {other} to {theirs}: name directories of one \
                     cluster only"
                ));
            }
        }
    }
    found
}

/// Formats node ids for messages, as in `node 1` or `nodes 1 and 2`.
pub(super) fn nodes(ids: &[NodeId]) -> String {
    format!("{} {}", if ids.len() == 1 { "node" } else { "nodes" }, listed(ids))
}

impl fmt::Display for Survey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for report in &self.reports {
            writeln!(f, "{report}\n")?;
        }
        for conflict in &self.conflicts {
            writeln!(f, "{conflict}.")?;
        }

        for quorum in &self.quorums {
            let found = quorum.present.len();
            let needed = quorum.needed();
            let all = found + quorum.missing.len();
            write!(f, "Found {found} of {all} voters, {needed} are needed")?;
            match quorum.missing.as_slice() {
                [] => writeln!(f, ".")?,
                one @ [_] => writeln!(f, "; {} is missing.", nodes(one))?,
                many => writeln!(f, "; {} are missing.", nodes(many))?,
            }
        }

        match self.advice() {
            Advice::Start => write!(
                f,
                "They are a majority: start these nodes. The others can be replaced afterwards.\n\
                 Only their files were checked, not whether their states are equal. Run `raftctl \
                 compare` once they are up."
            ),
            Advice::Recover(best) => {
                let Some(report) = self.reports.get(best) else { return Ok(()) };
                writeln!(
                    f,
                    "They are not a majority. If the missing ones can come back, wait for them: \
                     then no recovery is needed.\nIf they are permanently lost, recover from {}, the \
                     most advanced{} (its log ends at {}). Then:",
                    report.dir.display(),
                    if self.reports.iter().any(|r| r.differs) && !report.differs {
                        " that does not differ"
                    } else {
                        ""
                    },
                    described(report.log.last)
                )?;
                let lines: Vec<_> = self.losses(best).iter().map(|l| format!("  - {l}")).collect();
                write!(f, "{}", lines.join("\n"))
            }
            Advice::Neither => write!(f, "No cluster can be recovered from these as they are."),
        }
    }
}
