//! Proposes [`Command::Upgrade`] once every member knows it.
//!
//! This program is released together with the library, so the protocol version of the cluster shows
//! that. Your own program would raise `Config::program_version`, and read
//! `Status::program_version`.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use raftline::{Error, Mailbox, Result, Status};

use crate::queue::{Command, RAISED_INDEX};

/// Every member of a cluster with this protocol version knows the command.
const PROTOCOL: u32 = 3;
/// How long a cluster that was bootstrapped from a backup may take to raise its version, in
/// milliseconds.
const RISE_MS: u64 = 3000;
const RETRY: Duration = Duration::from_millis(100);

/// Whether this process has seen the command applied. A repeated one changes nothing.
static DONE: AtomicBool = AtomicBool::new(false);

/// Upgrades an idle cluster, too, because a backup may be restored before the next command.
pub(crate) async fn when_possible(mailbox: Mailbox) {
    // An error is reported to the next caller of `before_command`.
    while mailbox.wait_for(knows_upgrade).await.is_err() || propose(&mailbox).await.is_err() {
        tokio::time::sleep(RETRY).await;
    }
}

/// Makes sure that the next command follows the upgrade, if the cluster is ready for it.
pub(crate) async fn before_command(mailbox: &Mailbox) -> Result<()> {
    if DONE.load(Ordering::Relaxed) {
        return Ok(());
    }
    // Right after a bootstrap from an old backup, a command would get an id that was handed out
    // before.
    let is_decided = |s: &Status| {
        let may_rise = s.commit >= RAISED_INDEX && s.up_ms < RISE_MS;
        knows_upgrade(s) || (s.commit > 0 && !may_rise)
    };
    if knows_upgrade(&mailbox.wait_for(is_decided).await?) {
        propose(mailbox).await?;
    }
    Ok(())
}

fn knows_upgrade(status: &Status) -> bool {
    status.protocol >= PROTOCOL
}

async fn propose(mailbox: &Mailbox) -> Result<()> {
    if !DONE.load(Ordering::Relaxed) {
        let command = serde_json::to_vec(&Command::Upgrade).map_err(Error::fatal)?;
        match mailbox.propose(command).await {
            Ok(_) | Err(Error::ReplyLost { .. }) => DONE.store(true, Ordering::Relaxed),
            // The caller's own command was not proposed.
            Err(error) if error.outcome_unknown() => return Err(Error::Timeout),
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
