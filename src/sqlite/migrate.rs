//! Proposes the migrations of a program, before the first call that could need them.
//!
//! The command carries the SQL of every migration up to the new one. So a replay of the log runs
//! what ran the first time, even if a failed migration was fixed in the meantime.

use std::sync::atomic::Ordering;

use super::failure::Failure;
use super::readers::Shared;
use super::schema::{Applied, Migrations};
use super::{Sqlite, StateMachine};
use crate::error::{Error, Outcome, Result};
use crate::lock::lock;
use crate::typed::{Codec, Handle, MessagePack};

/// The migrations that a cluster may run once every member has this program version.
pub(super) fn up_to(known: Migrations, version: u32) -> Vec<Applied> {
    let due = known.iter().take_while(|(needs, _)| *needs <= version);
    // Line ends depend on the checkout, and would become part of the schema.
    due.map(|(needs, sql)| (*needs, sql.replace("\r\n", "\n"))).collect()
}

pub(super) fn decode(payload: &[u8]) -> Result<Vec<Applied>, String> {
    MessagePack::decode(payload).map_err(|reason| format!("not a list of migrations: {reason}"))
}

/// The version of the last migration that this node has applied, and that of the next one.
fn pending<M: StateMachine>(shared: &Shared<M>) -> Result<Option<(Option<u32>, u32)>> {
    let (done, missing) =
        M::MIGRATIONS.split_at_checked(shared.migrated.load(Ordering::Acquire)).unwrap_or_default();
    let Some((next, _)) = missing.first() else { return Ok(None) };
    match &*lock(&shared.failed_migration) {
        Some(failure) => Err(failure.error()),
        None => Ok(Some((done.last().map(|(version, _)| *version), *next))),
    }
}

pub(super) async fn run<M: StateMachine, C: Codec>(handle: &Handle<Sqlite<M>, C>) -> Result<()> {
    let Some((last, next)) = pending(&handle.pool()?.readers)? else { return Ok(()) };
    // A new cluster agrees on its program version only shortly after its start.
    let mailbox = handle.mailbox();
    mailbox.await_versions(0, last.unwrap_or(next)).await?;
    let version = mailbox.program_version();
    if version < next {
        return Ok(());
    }
    let payload = MessagePack::encode(&up_to(M::MIGRATIONS, version)).map_err(Error::Invalid)?;
    match handle.propose_reserved(&payload, version).await {
        Ok(_) | Err(Error::ReplyLost) => mailbox.read_index().await.map(drop),
        Err(Error::Rejected(reason)) => {
            let pool = handle.pool()?;
            let mut failure = lock(&pool.readers.failed_migration);
            Err(failure.get_or_insert_with(|| Failure::report(mailbox, reason)).error())
        }
        // The caller's own command has not been proposed.
        Err(error) if error.outcome() == Outcome::Unknown => {
            Err(Error::NotReady { reason: format!("migration {next} has not finished: {error}") })
        }
        Err(error) => Err(error),
    }
}
