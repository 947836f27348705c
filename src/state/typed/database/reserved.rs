//! Proposes the commands that a backend needs for itself, such as the migrations of SQLite. They
//! begin with [`RESERVED`], and [`Transaction::apply_reserved`] applies them.
//!
//! [`Transaction::apply_reserved`]: super::Transaction::apply_reserved

use std::time::Duration;

use super::RESERVED;
use crate::error::Result;
use crate::mailbox::Mailbox;

/// Proposes `payload` as a command of the backend, and waits for its outcome.
pub(crate) async fn propose_reserved(mailbox: &Mailbox, payload: &[u8]) -> Result<()> {
    let data = [RESERVED, payload].concat().into();
    mailbox.check(&data)?;
    // Other calls wait for this command. So it has no deadline at which it could be shed (R69), and
    // is not bound to the term of the caller that happens to send it (R78).
    let mailbox = mailbox.in_term(None);
    let waiter = mailbox.post(data, Duration::MAX)?;
    mailbox.await_proposal(waiter, mailbox.timeout()).await.map(drop)
}
