//! A failed migration, as callers and the health of the node see it.

use crate::error::Error;
use crate::mailbox::Mailbox;
use crate::status::alarm::Kind;

/// A migration that has failed. The health of the node shows it until this value is dropped.
pub(super) struct Failure {
    mailbox: Mailbox,
    reason: String,
}

impl Failure {
    pub(super) fn report(mailbox: &Mailbox, reason: String) -> Self {
        mailbox.group.set_alarm(Kind::MigrationFailed, Some(reason.clone()));
        Self { mailbox: mailbox.clone(), reason }
    }

    pub(super) fn error(&self) -> Error {
        Error::Invalid(format!(
            "{}. This call had no effect. Fix the migration, give it a higher version, and \
             deploy that program",
            self.reason
        ))
    }
}

impl Drop for Failure {
    fn drop(&mut self) {
        self.mailbox.group.set_alarm(Kind::MigrationFailed, None);
    }
}
