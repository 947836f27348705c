//! The part of a node's admission that clients outside the cluster may use (R39).
//!
//! Invariant: a request counts against the share for as long as it counts against the limits of the
//! node, even if its caller has given up.
//!
//! *Admission* is the node's limit on the number and the bytes of its pending requests. Clients get
//! only a *share* of it, so that they cannot crowd out the program's own calls. For example, with a
//! limit of 65,536 requests and three members, the clients of each member may have 65,536 / 2 / 3 =
//! 10,922 pending requests.

use super::Mailbox;
use crate::call::reply::admission::Permit;
use crate::error::Result;

impl Mailbox {
    /// The same handle, whose requests and those of its clones stay within [`Mailbox::share_of`].
    #[cfg(feature = "client")]
    pub(crate) fn for_clients(&self) -> Self {
        // The two zeros are unused limits. `admit_to_share` passes the real ones with each request,
        // because they depend on the number of members.
        Self { share: Some(crate::call::reply::admission::Admission::new(0, 0)), ..self.clone() }
    }

    /// The part of a limit of the node that its clients may use. The leader also admits what the
    /// clients of the other members propose, and half of its limit must stay free.
    pub(crate) fn share_of(&self, limit: u64) -> u64 {
        let members = self.replica.view().membership.as_ref().map_or(0, |m| m.members.len());
        (limit / 2 / members.max(1) as u64).max(1)
    }

    /// Admits a request to the share, if this handle has one. The request must hold the permit.
    pub(super) fn admit_to_share(&self, bytes: usize) -> Result<Option<Permit>> {
        let Some(share) = &self.share else { return Ok(None) };
        let config = &self.replica.config;
        let limits = [config.max_pending_requests, config.max_uncommitted_size];
        let [max_count, max_bytes] = limits.map(|limit| self.share_of(limit));
        share.admit_within(bytes as u64, max_count, max_bytes).map(Some)
    }
}
