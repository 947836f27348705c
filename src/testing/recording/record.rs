//! Turns the user's commands into logs, and records what the program does with them.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::file::{Checkpoint, Data, Entry, Log, Recorded, Wakes};
use super::program::{Fault, Part, Program, Replica, Session};
use super::{RecordingError, check, invalid};
use crate::testing::store_suite::timetable::Timetable;
use crate::types::Index;

/// A log has at most this many snapshots after the initial one. A longer log has fewer than one for
/// each entry.
const MAX_SNAPSHOTS: usize = 50;
/// There is a snapshot after each of this many first wakes, and then only after each such number of
/// them.
const WAKES_PER_SNAPSHOT: usize = 16;
const ENTRIES_PER_TERM: u64 = 16;
/// The agreed time before the first entry, in milliseconds: 2025-01-01.
const START_MILLIS: u64 = 1_735_689_600_000;
/// The milliseconds between entries, in turn, so that short and long timeouts both expire. The
/// first one is odd, so that rounding shows.
const PAUSES: [u64; 7] = [1, 0, 250, 1_000, 30, 10_000, 60_000];

/// An encoded command.
pub(super) struct Proposal {
    /// Its position among the user's commands, from 1.
    pub(super) index: Index,
    pub(super) data: Vec<u8>,
    pub(super) needs: u32,
}

/// Records the program, and checks it against its own recording: otherwise a later version would be
/// blamed for an `apply` that is not deterministic.
pub(super) fn run(
    program: &Program,
    proposals: Vec<Proposal>,
) -> Result<Arc<Recorded>, RecordingError> {
    let version = program.version;
    if proposals.is_empty() {
        return Err(invalid("there are no commands: pass at least one of each kind"));
    }
    if let Some(Proposal { index, needs, .. }) = proposals.iter().find(|p| p.needs > version) {
        return Err(invalid(format!(
            "command {index} needs version {needs}, and the program has version {version}, so it \
             could never be proposed: raise the version of the program"
        )));
    }
    let recorded = program.run(async move |session| record(session, &proposals).await);
    let recorded = Arc::new(recorded.map_err(|fault| invalid(fault.to_string()))?);
    check::run_own(program, recorded.clone()).map_err(|fault| {
        invalid(format!("the program does not reproduce its own recording\n  {fault}"))
    })?;
    Ok(recorded)
}

async fn record(session: Session<'_>, proposals: &[Proposal]) -> Result<Recorded, Fault> {
    let takes_keys = session.open().await?.takes_keys();
    let Program { version, queries, reply_format, .. } = session.program;
    let needed = proposals.iter().map(|p| p.needs);
    let versions: BTreeSet<u32> = needed.chain([0, version.saturating_sub(1), *version]).collect();
    let mut logs = Vec::new();
    for needs in versions {
        let allowed = || proposals.iter().filter(move |p| p.needs <= needs);
        logs.push(log(session, needs, false, allowed().map(|p| (p.index, p)).collect()).await?);
        if takes_keys {
            // The second round repeats each key, and gets the remembered replies.
            let rounds = [0, proposals.len() as u64].into_iter();
            let twice = rounds.flat_map(|skip| allowed().map(move |p| (p.index + skip, p)));
            logs.push(log(session, needs, true, twice.collect()).await?);
        }
    }
    Ok(Recorded { version: *version, queries: queries.clone(), logs, reply_format: *reply_format })
}

async fn log(
    session: Session<'_>,
    needs: u32,
    has_keys: bool,
    proposals: Vec<(Index, &Proposal)>,
) -> Result<Log, Fault> {
    let mut replica = session.open().await?;
    let mut snapshots = vec![checkpoint(&replica, 0).await?];
    let mut entries = Vec::new();
    let mut millis = START_MILLIS;
    let interval = proposals.len().div_ceil(MAX_SNAPSHOTS);
    for (&(index, proposal), pause) in proposals.iter().zip(PAUSES.into_iter().cycle()) {
        millis += pause;
        let entry = Entry {
            index,
            term: 1 + index / ENTRIES_PER_TERM,
            millis,
            key: has_keys.then(|| format!("key-{}", proposal.index).into_bytes()),
            command: session.own(Part::Command, index, proposal.data.clone())?,
            is_wake: false,
            digest: None,
        };
        let reply = replica.apply(&entry, needs).await?;
        entries.push((Entry { digest: replica.reply_digest(), ..entry }, reply));
        if (proposals.len() - entries.len()).is_multiple_of(interval) {
            snapshots.push(checkpoint(&replica, index).await?);
        }
    }

    let wakes = match entries.last() {
        Some((last, _)) => wakes(&mut replica, last, needs).await?,
        None => None,
    };
    Ok(Log { needs, has_keys, entries, snapshots, wakes })
}

/// Runs the timers that are pending after the entry `last`. None if there are none.
async fn wakes(
    replica: &mut Replica<'_>,
    last: &Entry,
    version: u32,
) -> Result<Option<Wakes>, Fault> {
    let mut wakes = Wakes { entries: Vec::new(), snapshots: Vec::new() };
    let mut timetable = Timetable::after(last.millis);
    let mut index = last.index;
    while let Some(late) = timetable.next(replica.deadline().await?).filter(|late| late.is_wake) {
        index += 1;
        let entry = Entry {
            index,
            term: last.term,
            millis: late.millis,
            key: None,
            command: Data::default(),
            is_wake: true,
            digest: None,
        };
        let reply = replica.apply(&entry, version).await?;
        wakes.entries.push((Entry { digest: replica.reply_digest(), ..entry }, reply));

        let count = wakes.entries.len();
        if late.is_jump || count < WAKES_PER_SNAPSHOT || count.is_multiple_of(WAKES_PER_SNAPSHOT) {
            let snapshot = checkpoint(replica, index).await?;
            if late.is_jump {
                timetable.weigh(snapshot.state.bytes.len());
            }
            wakes.snapshots.push(snapshot);
        }
    }

    let Some(newest) = wakes.snapshots.last() else { return Ok(None) };
    if newest.index < index {
        wakes.snapshots.push(checkpoint(replica, index).await?);
    }
    Ok(Some(wakes))
}

async fn checkpoint(replica: &Replica<'_>, index: Index) -> Result<Checkpoint, Fault> {
    Ok(Checkpoint { index, state: replica.snapshot().await?, answers: replica.answers().await? })
}
