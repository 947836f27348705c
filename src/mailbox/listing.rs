//! Lists the members, with their protocol versions if the caller asks for them.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::FutureExt;

use super::{Call, Mailbox};
use crate::error::Result;
use crate::types::Member;

impl Mailbox {
    /// Lists the members. The list holds every change that was acknowledged before the call. While
    /// a new data directory replaces a lost one, the list has both under one node id.
    /// [`crate::Status::members`] says which members vote, and whether they keep up.
    ///
    /// ```no_run
    /// # async fn list(mailbox: raftline::Mailbox) -> raftline::Result<()> {
    /// let count = mailbox.members().await?.len();
    /// for (member, versions) in mailbox.members().with_versions().await? {
    ///     println!("node {} of {count} allows protocol version {:?}", member.node_id, versions.allowed);
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`Mailbox::read_index`].
    pub fn members(&self) -> Members<'_> {
        let list = Box::pin(async {
            self.catch_up().await?;
            let view = self.replica.view();
            let mut members = view.membership.as_ref().map_or_else(Vec::new, |m| m.members.clone());
            for member in &mut members {
                // The membership of a hosted group has no addresses, so take that of the member's
                // node.
                self.replica.locate(member.node_id, &mut member.addr);
            }
            Ok(members)
        });
        Members { mailbox: self, list }
    }
}

/// The future of [`Mailbox::members`].
#[must_use = "it does nothing unless it is awaited"]
pub struct Members<'a> {
    mailbox: &'a Mailbox,
    list: Call<'a, Vec<Member>>,
}

/// The protocol versions of a member. [`manual::upgrading`](crate::manual::upgrading) explains them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Versions {
    /// The version that the cluster uses, and so this member.
    pub used: u32,
    /// The newest version that the member allows. None if this node does not lead, or the member is
    /// silent.
    pub allowed: Option<u32>,
}

impl Members<'_> {
    /// Each member with its protocol versions.
    ///
    /// # Errors
    /// As [`Mailbox::read_index`].
    pub async fn with_versions(self) -> Result<Vec<(Member, Versions)>> {
        let members = self.list.await?;
        let status = self.mailbox.status().await?;
        let with_versions = |member: Member| {
            // Match by incarnation, the random id of a data directory, because two members can have
            // the same node id.
            let incarnation = member.incarnation.to_string();
            let reported = status.members.iter().find(|m| m.incarnation == incarnation);
            (member, Versions { used: status.protocol, allowed: reported.and_then(|m| m.protocol) })
        };
        Ok(members.into_iter().map(with_versions).collect())
    }
}

impl Future for Members<'_> {
    type Output = Result<Vec<Member>>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.list.poll_unpin(cx)
    }
}

impl fmt::Debug for Members<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Members").finish_non_exhaustive()
    }
}
