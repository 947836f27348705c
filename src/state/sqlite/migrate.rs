//! Proposes the migrations of a program, before the first call that could need them.
//!
//! The command carries the SQL of every migration up to the new one. So a replay of the log runs
//! what ran the first time, even if a failed migration was fixed in the meantime.
//!
//! Invariants:
//! - A migration is proposed only once every member has its version. The exception is an empty
//!   database in a cluster that cannot agree on any version. No older program has served it, and
//!   one that does not know the migrations stops at them.
//! - A node proposes one at a time, and only after it has applied all that is committed. So a slow
//!   migration is not queued again by each caller.

use std::sync::Arc;

use super::progress::{self, Progress};
use super::schema::{Applied, Migrations};
use super::{Sqlite, StateMachine};
use crate::base::protocol::GROUP_IDENTITY;
use crate::call::reply::clock::{self, Time};
use crate::error::{Error, Outcome, Result};
use crate::mailbox::Mailbox;
use crate::state::typed::{Codec, Handle, MessagePack, database};

/// The migrations that a cluster may run once every member has this program version.
pub(super) fn up_to(known: Migrations, version: u32) -> Vec<Applied> {
    let due = known.iter().take_while(|(needs, _)| *needs <= version);
    // Line ends depend on the checkout, and would become part of the schema.
    due.map(|(needs, sql)| (*needs, sql.replace("\r\n", "\n"))).collect()
}

pub(super) fn decode(payload: &[u8]) -> Result<Vec<Applied>, String> {
    MessagePack::decode(payload).map_err(|reason| format!("not a list of migrations: {reason}"))
}

pub(super) async fn run<M: StateMachine, C: Codec>(handle: &Handle<Sqlite<M>, C>) -> Result<()> {
    let migrator = {
        let progress = &handle.pool()?.readers.progress;
        if progress.count() == M::MIGRATIONS.len() {
            return Ok(());
        }
        let mailbox = handle.mailbox();
        let deadline = Time::now() + mailbox.timeout();
        Migrator { known: M::MIGRATIONS, progress: progress.clone(), mailbox, deadline }
    };
    // Boxed, so that it does not enlarge the future of every call.
    Box::pin(migrator.run()).await
}

/// One call that has found the schema older than the program.
struct Migrator<'a> {
    known: Migrations,
    progress: Arc<Progress>,
    mailbox: &'a Mailbox,
    deadline: Time,
}

impl Migrator<'_> {
    async fn run(self) -> Result<()> {
        let Some(next) = self.due() else { return Ok(()) };
        self.mailbox.check_caller()?;
        let unfinished =
            |why| Error::NotReady { reason: format!("migration {next} has not finished: {why}") };
        let Some(_turn) = clock::timeout(self.bounded().timeout(), self.progress.turn.lock()).await
        else {
            return Err(unfinished("an earlier call still waits for it".to_owned()));
        };
        match self.propose().await {
            // The caller's own command has not been proposed.
            Err(error) if error.outcome() == Outcome::Unknown => Err(unfinished(error.to_string())),
            result => result,
        }
    }

    /// The version of the next migration. None if the call should go on with the present schema.
    fn due(&self) -> Option<u32> {
        let count = self.progress.count();
        let (next, _) = self.known.get(count)?;
        let may_be_agreed = match self.mailbox.program_version() {
            0 => self.progress.patience.get().is_none_or(|end| Time::now() < *end),
            agreed => agreed >= *next,
        };
        (count == 0 || may_be_agreed).then_some(*next)
    }

    async fn propose(&self) -> Result<()> {
        if self.due().is_none() {
            return Ok(());
        }
        let index = self.bounded().read_index().await?;
        self.await_agreement().await?;
        let Some(next) = self.due() else { return Ok(()) };
        self.progress.check()?;
        let own = self.mailbox.group.config.program_version;
        // One of many groups gets its version from the catalogue, and must not run ahead of it (R51).
        let group = &self.mailbox.group;
        let is_agreed = self.mailbox.program_version() > 0
            || (group.is_further() && group.view().protocol() >= GROUP_IDENTITY);
        let proposed = if !is_agreed && self.progress.count() == 0 && own >= next {
            database::propose_first(&self.bounded(), &self.payload(own)?, index).await
        } else {
            self.bounded().await_versions(0, next).await?;
            let payload = self.payload(self.mailbox.program_version())?;
            database::propose_reserved(&self.bounded(), &payload).await
        };
        match proposed {
            Ok(()) | Err(Error::ReplyLost) => self.bounded().read_index().await.map(drop),
            Err(Error::Rejected(reason)) => Err(progress::failure(&reason)),
            Err(error) => Err(error),
        }
    }

    /// A new cluster agrees on its program version shortly after its start, unless a member is
    /// silent. Only the calls of the first election timeout wait for that.
    async fn await_agreement(&self) -> Result<()> {
        let patience = self.mailbox.group.config.election_timeout();
        let end = *self.progress.patience.get_or_init(|| Time::now() + patience);
        let left = end.min(self.deadline).saturating_duration_since(Time::now());
        match self.mailbox.with_timeout(left).wait_for(|status| status.program_version > 0).await {
            Err(Error::Timeout) if end <= self.deadline => Ok(()),
            waited => waited.map(drop),
        }
    }

    fn payload(&self, version: u32) -> Result<Vec<u8>> {
        MessagePack::encode(&up_to(self.known, version)).map_err(Error::Invalid)
    }

    /// The mailbox, with the rest of the deadline.
    fn bounded(&self) -> Mailbox {
        self.mailbox.with_timeout(self.deadline.saturating_duration_since(Time::now()))
    }
}
