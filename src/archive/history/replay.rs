//! Rebuilds a past state in a Store of its own.
//!
//! `Reading::replay` takes a *lineage*: the base (backup) of one group, and the pieces (runs of
//! entries) after it. It downloads the base to a scratch directory, restores a new Store from it,
//! and applies the entries up to the lineage's point. Restores, rehearsals and `History::open` all
//! use it.
//!
//! Invariants (R55):
//! - The Store gets each command as the live one did: with its time, token, key, skip, random
//!   bytes and agreed program version. No clock is read.
//! - A Store that has applied entries, or a `Machine` that is in use, is refused before any change.
//! - A failure or a panic of that Store ends only the call.

use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::{FutureExt, TryStreamExt};

use super::Reading;
use super::lineage::Lineage;
use super::scratch::Scratch;
use crate::archive::format::{Entry, Mark, reason};
use crate::archive::program::DIRECTORY;
use crate::base::protocol::NEWEST;
use crate::consensus::node::effect::Committed;
use crate::consensus::replica::batch::{Batch, examine, panicked};
use crate::consensus::replica::whole_state::check_restore;
use crate::error::{Error, Result, StorageError};
use crate::runtime::driver::applier::thread::lend;
use crate::runtime::driver::data_dir::blocking;
use crate::storage::snapshot::SnapshotReader;
use crate::storage::vfs::OpenMode;
use crate::store::consent::{self, Standing};
use crate::store::idempotency::IdempotentStore;
use crate::store::stream::Snapshot;
use crate::store::{Store, digest};
use crate::types::digest::ReplyDigest;
use crate::types::entropy::Entropy;
use crate::types::{Index, Membership, Position};

/// A replay needs this many times the size of its base on disk: for a file, the Store and its WAL.
pub(super) const SPACE_FACTOR: u64 = 3;

/// The program's Store behind the wrapper that handles idempotency keys, as on a live node.
type Wrapped = IdempotentStore<dyn Store>;

/// A rebuilt past state.
pub(super) struct Replayed {
    pub(super) store: Wrapped,
    /// It holds the files of the Store, and so is dropped after the Store.
    pub(super) scratch: Arc<Scratch>,
    /// The membership of the base, with the newest protocol version since.
    pub(super) membership: Membership,
    pub(super) index: Index,
    /// The time of the last command, or else of the base.
    pub(super) time: u64,
    consent: Arc<Standing>,
}

impl Replayed {
    /// Calls the Store, on a thread of its own if it blocks. The Store may move to that thread, so
    /// this takes `self` and returns it with the result. After an error the state is gone.
    pub(super) async fn call<T: Send + 'static>(
        mut self,
        call: impl for<'a> FnOnce(&'a mut Wrapped) -> BoxFuture<'a, Result<T>> + Send + 'static,
    ) -> Result<(Self, T)> {
        let result;
        let consent = self.consent.clone();
        (self.store, result) = lend(self.store, self.scratch.clone(), |store| {
            AssertUnwindSafe(consent::scope(consent, call(store))).catch_unwind().boxed()
        })
        .await?;
        Ok((self, result.map_err(|panic| Error::Invalid(panicked("the Store", &*panic)))??))
    }
}

impl Reading {
    /// Fails if this program cannot replay the lineage.
    pub(super) fn check_fit(&self, lineage: &Lineage<'_>) -> Result<()> {
        lineage.check_whole()?;
        if !self.options.is_forced {
            lineage.check_base()?;
        }

        let configured = self.member.root()?.replica.config.program_version;
        let own = self.member.program.version(&lineage.group.name)?.max(configured);
        let needed = lineage.program_version;
        if own < needed {
            return Err(Error::Invalid(format!(
                "this history needs version {needed} of the program, and this node runs version {own}: upgrade it"
            )));
        }
        Ok(())
    }

    /// Restores the base of the lineage, and applies its commands up to the point.
    pub(super) async fn replay(&self, lineage: &Lineage<'_>) -> Result<Replayed> {
        self.rebuild(lineage).await.map_err(|error| match error {
            Error::NotReady { .. } | Error::Overloaded { .. } | Error::ShuttingDown => error,
            other => Error::Invalid(format!(
                "{} cannot be rebuilt: {}",
                lineage.group.title(),
                reason(other)
            )),
        })
    }

    async fn rebuild(&self, lineage: &Lineage<'_>) -> Result<Replayed> {
        self.check_fit(lineage)?;
        let lineage = &lineage.with_places().await?;
        let mut state = self.restore_base(lineage).await?;

        let group = lineage.id;
        let compares = !(self.options.accepts_changed_replies || self.options.is_forced);
        let mut pieces = lineage.entries(self);
        let mut done = 0;
        while let Some(mut entries) = pieces.try_next().await? {
            done += 1;
            self.report(format_args!(
                "replaying {}: piece {done} of {}",
                lineage.group.title(),
                lineage.places.len()
            ));

            entries.retain(|entry| !lineage.is_after(entry.mark.index, entry.time));
            let Some(last) = entries.last() else { continue };
            let protocol =
                entries.iter().map(|e| e.protocol).fold(state.membership.protocol, u32::max);
            if protocol > NEWEST {
                return Err(Error::Invalid(
                    "a newer release has written it: upgrade raftline".to_owned(),
                ));
            }

            state.index = last.mark.index;
            state.time = last.time;
            state.membership.protocol = protocol;
            (state, ()) =
                state.call(move |store| apply(store, group, entries, compares).boxed()).await?;
        }
        Ok(state)
    }

    async fn restore_base(&self, lineage: &Lineage<'_>) -> Result<Replayed> {
        let Lineage { group, base, .. } = lineage;
        let member = &self.member;
        let scratch =
            Scratch::new(member, &group.name, base.size.saturating_mul(SPACE_FACTOR)).await?;
        let reader = self.download(lineage, &scratch).await?;
        self.report(format_args!("loading the base of {}: {} MiB", group.title(), base.size >> 20));
        self.load_backup(scratch, reader, base.time).await
    }

    /// Opens a Store, and restores it from this file of the scratch directory.
    pub(super) async fn load_backup(
        &self,
        scratch: Arc<Scratch>,
        reader: SnapshotReader,
        time: u64,
    ) -> Result<Replayed> {
        let store = self.member.program.open(&scratch.site).await?;
        if store.applied().is_some_and(|applied| applied > 0) {
            let reason =
                "its Store is not empty: open a new one in the directory that the factory gets";
            return Err(Error::Invalid(reason.to_owned()));
        }
        if store.internals().is_some_and(|typed| !typed.claim()) {
            let reason = "its Store is a clone of a Machine that is in use, and a replay would \
                overwrite that state. The closure of Service::store or with_archive, or the \
                StoreFactory, must call Machine::new each time";
            return Err(Error::Invalid(reason.to_owned()));
        }

        let meta = reader.meta().clone();
        let store = IdempotentStore::new(store, Arc::default());
        let index = meta.position.index;
        let membership = meta.membership;
        let mut snapshot = Snapshot::new(index, meta.size, reader.into_body()).of_replica();
        let accepts = self.options.accepts_changed_replies || self.options.is_forced;
        let version = self.member.root()?.replica.config.program_version;
        let consent = Arc::new(Standing {
            accepts,
            version,
            advice: "drop them with --accept-changed-replies",
        });
        let state = Replayed { store, scratch, membership, index, time, consent };
        let restored = state.call(|store| {
            Box::pin(async move {
                store.belongs_to(DIRECTORY).await?;
                let result = store.restore_from(&mut snapshot).await;
                check_restore(&snapshot, Ok(result)).map_err(|failed| failure(failed.of_snapshot()))
            })
        });
        let (state, ()) = restored.await?;

        // The Store has the state now, so the file of the backup only takes space.
        let vfs = state.scratch.vfs.clone();
        let path = state.scratch.files.path(meta.position);
        blocking(move || Ok(vfs.remove(&path).map_err(StorageError::io("remove", &path))?)).await?;
        Ok(state)
    }

    /// Writes the parts of the base to one file in the scratch directory, and opens that file.
    async fn download(
        &self,
        lineage @ Lineage { group, base, .. }: &Lineage<'_>,
        scratch: &Arc<Scratch>,
    ) -> Result<SnapshotReader> {
        let position = Position { index: base.mark.index, term: base.mark.term };
        let mut end = 0;
        for number in 0..base.parts.len() {
            self.report(format_args!(
                "reading the base of {}: {} of {} MiB",
                group.title(),
                end >> 20,
                base.size >> 20
            ));

            let part = lineage.part(self, number).await?;
            let scratch = scratch.clone();
            let offset = end;
            end += part.len() as u64;

            let write = move || {
                let path = scratch.files.path(position);
                let mode = if offset == 0 { OpenMode::Create } else { OpenMode::Write };
                let file = scratch.vfs.open(&path, mode);
                let written = file.and_then(|mut file| file.write_all_at(&part, offset));
                Ok(written.map_err(StorageError::io("write", &path))?)
            };
            blocking(write).await?;
        }

        // This also checks that the head of the base has the position that the ledger names.
        let scratch = scratch.clone();
        blocking(move || Ok(scratch.files.open_snapshot(position)?)).await
    }
}

/// Applies archived entries to the Store.
///
/// With `compares`, each reply must be as it was, whichever program has given it. That also holds
/// across a new `Checks::reply_format`: a history spans many releases, and any may change a rule.
async fn apply(store: &mut Wrapped, group: u64, entries: Vec<Entry>, compares: bool) -> Result<()> {
    let is_plain = |entry: &Entry| entry.skipped.is_empty() && entry.refused.is_empty();
    // An entry with skipped or refused commands forms a run of its own, because `mark` and `refuse`
    // take the positions in a batch of one entry.
    for run in entries.chunk_by(|a, b| is_plain(a) && is_plain(b)) {
        let committed = Vec::from_iter(run.iter().map(committed));
        let mut done = 0;
        while let Some(first) = run.get(done) {
            // A batch takes as many entries as its limits allow, and has one item in `counts` for
            // each.
            let mut batch = Batch::new(&committed[done..], &BTreeSet::new(), 0, group)?;
            batch.mark(&first.skipped.iter().copied().collect(), false);
            batch.refuse(&first.refused.iter().copied().collect());
            let answers = store.apply_commands(&batch.proposals).await;
            if let (_, Some(failed)) = examine(&batch.proposals, Ok(answers)) {
                return Err(failure(failed.into_error(None)));
            }

            let applied = &run[done..done + batch.counts.len()];
            for Entry { mark: Mark { index, .. }, replies, .. } in applied {
                let now = Entry::replies_at(*index, digest::of_last_batch(store));
                let agree = |(then, now)| {
                    ReplyDigest::from_bits(then).agrees_with(ReplyDigest::from_bits(now))
                };
                if compares && !replies.zip(now).is_none_or(agree) {
                    return Err(Error::Invalid(format!(
                        "the commands at index {index} get other replies than they did, so `apply` has \
                         changed or is not deterministic. Use a program that keeps the rules of that \
                         time behind Context::program_version. If only the form of the replies has \
                         changed, or you want the new results, use --accept-changed-replies, or \
                         History::accept_changed_replies"
                    )));
                }
            }

            done += batch.counts.len();
            tokio::task::yield_now().await;
        }
    }
    Ok(())
}

fn committed(
    &Entry { mark: Mark { term, index }, time, protocol, program, ref data, ref entropy, .. }: &Entry,
) -> Committed {
    Committed {
        index,
        term,
        time,
        protocol,
        program,
        entropy: entropy.first_chunk().copied().map(Entropy),
        is_suspect: false,
        estimate: Default::default(),
        data: data.clone(),
        replies: Default::default(),
    }
}

/// Rewords a failure of the Store, because the remedy for a live Store does not apply.
fn failure(error: Error) -> Error {
    let Error::StoreFailed { index, reason, .. } = error else { return error };
    Error::Invalid(format!(
        "the Store fails at index {index}: {reason}. Use a program that understands that history"
    ))
}
