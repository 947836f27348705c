//! Keeps a copy of a data directory from taking over the history of its original.
//!
//! The copy of a single node elects itself with a higher term, which readers would follow. So the
//! ledger has the address of such a node, and the next archiver asks it first (R59).

use std::time::Duration;

use super::Archiver;
use crate::archive::format::{Fetch, Kind};
use crate::error::{Error, Leader, Result};
use crate::types::Term;

/// An original that takes longer to answer counts as gone.
const ANSWER_TIME: Duration = Duration::from_secs(5);

/// The error of an archiver that finds the ledger of a later term although it still leads.
pub(super) fn taken_over(term: Term) -> Error {
    let reason = format!(
        "a copy of this cluster has started with the same archive, and has taken over its history \
         in term {term}. Give this cluster another destination; or stop the copy, and restart this \
         leader until its term is higher"
    );
    Error::NotReady { reason }
}

impl Archiver {
    /// Fails unless this node may continue the history. `begun` is the last term in which it has.
    pub(super) async fn check_succession(&self, begun: Term) -> Result<()> {
        let written = self.ledger.id.term;
        if written == begun {
            return Ok(());
        }
        if written > self.term && begun == self.term {
            return Err(taken_over(written));
        }
        if self.tenure.original.get().is_none() && self.finds_original().await {
            self.tenure.original.get_or_init(|| self.ledger.sole_addr.clone());
        }
        let reason = match self.tenure.original.get() {
            Some(addr) => format!(
                "the node at {addr} has the same identity, and writes this history: give the \
                 copy another destination, or none"
            ),
            None if written < self.term => return Ok(()),
            None => format!(
                "the archive has term {written}, and is ahead of this cluster. Its data directories \
                 are older copies, or a copy of them has written there: give it another destination"
            ),
        };
        Err(Error::NotReady { reason })
    }

    async fn finds_original(&self) -> bool {
        if self.ledger.sole_addr.is_empty() || self.sole_addr().is_empty() {
            return false;
        }
        let peer = Leader { id: self.own_id(), addr: self.ledger.sole_addr.clone() };
        let answer = self.send(&peer, Kind::Fetch(Fetch::default()), ANSWER_TIME).await;
        // After a restart this node answers itself.
        let own = self.member.notice.borrow().chapter.term;
        answer.is_ok_and(|answer| answer.polled_in > own)
    }

    /// Empty unless this node is the only member.
    pub(super) fn sole_addr(&self) -> String {
        match self.members().len() {
            1 => self.root.group.view().addr_of(self.own_id()),
            _ => String::new(),
        }
    }
}
