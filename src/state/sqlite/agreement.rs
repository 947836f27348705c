//! Finds out how many migrations all members know, before `migrate` proposes them. A member that
//! lacks a migration would stop at its entry (R54).
//!
//! The members compare digests, because a number proves nothing: it may be below the version of the
//! old program, and a migration that has failed may have been edited.
//!
//! `poll` collects an `Answer` from each other member, and `Agreement::count` takes the minimum.
//! For example, the state has had 4 migrations, and this program has 6. One member answers with the
//! same 6 digests, and another with the first 5. The count is 5, so one migration is proposed.
//!
//! Two kinds of version occur here. A *program version* is the `Config::program_version` of a
//! node. A migration has a *number*, which `Migrations` calls its version. A program may use the
//! same values for both, but need not.
//!
//! A *"down" part* is the half of a migration file that undoes it, which `text` cuts off. The
//! *catalogue* is the state of group 0, which decides the migrations that other groups may run.

use std::ops::Range;

use bytes::Bytes;

use super::schema::Migrations;
use super::{text, tokens};
use crate::base::pb::response;
use crate::base::tasks::join_all;
use crate::error::Leader;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::driver::replica_handle::database::Allowed;
use crate::runtime::host::peer_request::{Question, reply_in};
use crate::types::digest::mix_bytes;
use crate::types::{Member, NodeId};

/// A digest of eight bytes for each migration, which its comments and its layout do not change.
///
/// It covers the text that is proposed, without the "down" part.
pub(super) fn digests(migrations: Migrations) -> Bytes {
    let digest = |(version, sql): &(u32, &str)| {
        let sql = &text::proposed(sql);
        let mix = |digest, token: tokens::Token<'_>| mix_bytes(digest, token.meaning().as_bytes());
        tokens::of(sql).filter(|token| !token.is(";")).fold(u64::from(*version), mix).to_le_bytes()
    };
    migrations.iter().flat_map(digest).collect()
}

/// What a member has answered.
pub(super) enum Answer {
    Digests(Bytes),
    /// Its database has no handle. Its program has at least this version.
    Version(u32),
    /// It has not answered, or its answer cannot be used.
    Silent,
}

impl Answer {
    /// Whether the member has other migrations at these positions, and not only fewer or more.
    pub(super) fn contradicts(&self, own: &[u8], among: Range<usize>) -> bool {
        let Self::Digests(theirs) = self else { return false };
        theirs.chunks(8).zip(own.chunks(8)).take(among.end).skip(among.start).any(|(a, b)| a != b)
    }
}

/// Asks all other members at once, and returns their ids and their answers.
pub(super) async fn poll(replica: &ReplicaHandle) -> (Vec<NodeId>, Vec<Answer>) {
    let view = replica.view();
    let own_id = view.identity.map_or(0, |identity| identity.node_id);
    let members = view.membership.iter().flat_map(|membership| &membership.members);
    let (nodes, asked): (Vec<_>, Vec<_>) = members
        .filter(|m| m.node_id != own_id && m.has_joined())
        .map(|m| (m.node_id, ask(replica, m)))
        .unzip();
    (nodes, join_all(asked).await)
}

async fn ask(replica: &ReplicaHandle, member: &Member) -> Answer {
    let request = Question::Migrations { to: member.raft_id }.encode();
    let to = replica.view().reach(Leader { id: member.node_id, addr: member.addr.clone() });
    match replica.send(&to, request, replica.config.election_timeout()).await {
        // The question travels inside a request for the member's `Info`. A member that cannot
        // answer the question returns that `Info`, and is judged by its program version. Only a
        // leader knows the version of each member. Otherwise the agreed version of the cluster
        // stands in, because every member runs at least that.
        Ok(response::Kind::Info(info)) if info.raft_id == member.raft_id => {
            let status = replica.status.borrow();
            let listed = status.members.iter().rfind(|m| m.id == member.node_id);
            let version = listed.and_then(|m| m.program_version).unwrap_or(status.program_version);
            Answer::Version(version)
        }
        Ok(other) => reply_in(other).map_or(Answer::Silent, Answer::Digests),
        Err(_) => Answer::Silent,
    }
}

/// What this node knows without the answers.
pub(super) struct Agreement {
    /// The migrations of this program. `digests` has eight bytes for each.
    pub(super) known: Migrations,
    pub(super) digests: Bytes,
    /// How many migrations the state has had.
    pub(super) done: usize,
    /// The version of this program.
    pub(super) own: u32,
    /// The program version that the cluster has agreed on.
    pub(super) agreed: u32,
    pub(super) allowed: Allowed,
}

impl Agreement {
    /// How many migrations the state may have.
    pub(super) fn count(&self, answers: &[Answer]) -> usize {
        let allowed = match self.allowed {
            Allowed::UpTo(version) => self.up_to(version),
            Allowed::Confirmed => self.known.len(),
        };
        answers.iter().map(|answer| self.known_by(answer)).fold(allowed, usize::min)
    }

    /// How many migrations count as confirmed by the member that gave this answer.
    fn known_by(&self, answer: &Answer) -> usize {
        match answer {
            Answer::Digests(theirs) => {
                let pending = self.digests.chunks(8).zip(theirs.chunks(8)).skip(self.done);
                self.done + pending.take_while(|(own, other)| own == other).count()
            }
            // The member has sent no digests. A group does not wait for such a member (R51).
            _ if self.allowed != Allowed::Confirmed => self.known.len(),
            // Nor does a new cluster, which no older program has served.
            _ if self.done == 0 && self.agreed == 0 => self.known.len(),
            // An empty database serves no call, so it does not wait for the member either (R54). It
            // gets the migrations that the agreed version implies, and at least the first, which
            // every program is taken to have.
            _ if self.done == 0 => self.implied_by(self.agreed).max(1),
            Answer::Version(version) => self.implied_by(*version),
            Answer::Silent => 0,
        }
    }

    /// How many migrations a member is known to have, given only its program version.
    ///
    /// A member whose program is at least as new as this one has the migrations with numbers up to
    /// its program version. For an older program, that holds only if migrations are numbered by the
    /// program version that adds them. This is assumed if the number of the last migration equals
    /// the version of this program.
    ///
    /// For example, this program has the migrations 1 and 2. If its version is 2, a member with
    /// version 1 has one migration. If its version is 6, a member with version 5 may lack either,
    /// so the result is 0.
    fn implied_by(&self, program_version: u32) -> usize {
        let is_numbered_by_program = self.known.last().is_some_and(|(last, _)| *last == self.own);
        let is_as_new = program_version >= self.own;
        if is_numbered_by_program || is_as_new { self.up_to(program_version) } else { 0 }
    }

    /// The number of migrations whose version is at most `version`.
    fn up_to(&self, version: u32) -> usize {
        self.known.partition_point(|(number, _)| *number <= version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_the_first(own: u32, agreed: u32, allowed: Allowed) -> Agreement {
        let known: Migrations = &[(1, "a"), (2, "b")];
        Agreement { known, digests: digests(known), done: 1, own, agreed, allowed }
    }

    #[test]
    fn a_member_of_an_earlier_release_is_judged_by_the_version_of_its_program() {
        for (own, agreed, theirs, is_due) in
            [(2, 1, 1, false), (2, 1, 2, true), (6, 5, 5, false), (6, 5, 6, true)]
        {
            let agreement = after_the_first(own, agreed, Allowed::Confirmed);
            assert_eq!(agreement.count(&[Answer::Version(theirs)]) == 2, is_due, "{own} {theirs}");
        }
    }

    #[test]
    fn r54_a_member_that_would_run_a_down_part_holds_back_only_that_migration() {
        let known: Migrations = &[(1, "a"), (2, "b;\n-- +goose Down\nc"), (3, "d")];
        for (done, count) in [(1, 1), (2, 3)] {
            let whole = Answer::Digests(digests(&[(1, "a"), (2, "b; c"), (3, "d")]));
            let rest = after_the_first(3, 1, Allowed::Confirmed);
            let agreement = Agreement { known, digests: digests(known), done, ..rest };
            assert_eq!(whole.contradicts(&agreement.digests, done..3), count == done);
            assert_eq!(agreement.count(&[whole]), count);
        }
    }

    #[test]
    fn r51_a_group_follows_the_catalogue_unless_a_member_has_another_migration() {
        let edited = Answer::Digests(digests(&[(1, "a"), (2, "c")]));
        assert_eq!(after_the_first(6, 5, Allowed::UpTo(1)).count(&[]), 1);
        assert_eq!(after_the_first(6, 5, Allowed::UpTo(2)).count(&[Answer::Silent]), 2);
        assert_eq!(after_the_first(6, 5, Allowed::UpTo(2)).count(&[edited]), 1);
    }
}
