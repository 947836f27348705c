//! Proposes the commands that a backend needs for itself, such as the migrations of SQLite. They
//! begin with [`RESERVED`], and [`Transaction::apply_reserved`] applies them.
//!
//! [`Transaction::apply_reserved`]: super::Transaction::apply_reserved

use std::time::Duration;

use super::RESERVED;
use crate::consensus::node::envelope::{self, V2};
use crate::consensus::node::event::{Again, Event, Proposal};
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::types::Index;
use crate::types::deadline::Deadline;

/// Proposes `payload` as a command of the backend, and waits for its outcome.
pub(crate) async fn propose_reserved(mailbox: &Mailbox, payload: &[u8]) -> Result<()> {
    let data = [RESERVED, payload].concat().into();
    mailbox.check(&data)?;
    // Other calls wait for this command, so it has no deadline at which it could be shed (R69).
    let waiter = mailbox.post(data, Duration::MAX)?;
    mailbox.await_proposal(waiter, mailbox.timeout()).await.map(drop)
}

/// Proposes the first command of a cluster that has not agreed on a program version. This node has
/// applied the log up to `index`.
///
/// Until the log holds a key, `Mailbox::propose_once` of release 0.3 waits for that agreement. So
/// this command has a key, and does not wait.
pub(crate) async fn propose_first(mailbox: &Mailbox, payload: &[u8], index: Index) -> Result<()> {
    // Wait for the protocol version of the envelope, but for no version of the program.
    let left = mailbox.await_versions(V2, 0).await?;

    let key = [RESERVED, &index.to_be_bytes()].concat();
    let data =
        envelope::with_key(&key, 0, &[RESERVED, payload].concat()).map_err(Error::Invalid)?;

    let (reply, waiter) = mailbox.replica.admit_command(&data)?;
    let proposal =
        Proposal { data, keyed: true, reply, again: Again::Allowed, deadline: Deadline::UNKNOWN };
    mailbox.replica.inbox.request(Event::Propose(proposal));
    mailbox.explain(waiter.wait(left).await).map(drop)
}
