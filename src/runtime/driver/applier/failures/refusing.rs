//! Agrees with the other members on an entry for which the Store has no space (R58).
//!
//! The command is either tried again, or *refused*: no replica applies it, and its caller gets
//! `DiskFull`. [`Refusals`](crate::consensus::replica::skip::refusal::Refusals) makes the
//! decisions, and this module does their IO. The numbers are R58's steps among the members:
//!
//! | step | what happens | where |
//! | --- | --- | --- |
//! | 1 | The batch is repeated entry by entry, to find the command. | [`Failures::on_shortage`] |
//! | 2 | This member asks the others, and may try again if it has room. | [`Failures::negotiate`] |
//! | 3, 4 | Once all lack space, it *reports* that durably, which binds it. | the same |
//! | 5, 6 | It proposes a refusal or another attempt, and the log decides. | the same |
//! | 7 | It records a refusal, and goes on. | [`Failures::await_decision`] |
//!
//! A [`Lack`] says at which command of an entry a member has run out of space. It becomes a report
//! when it names a ballot.
//!
//! A *position* is the number of a command in its entry, from 1, or `ALL` for the whole entry, or
//! `WAKE` for the call of `Store::wake` that precedes the commands when a timer of the Store is
//! due. A *ballot* numbers the decisions that the log makes about one entry.

use std::time::UNIX_EPOCH;

use slog::warn;

use super::Failures;
use super::notes::Note;
use super::recording::on_disk;
use super::shortage::Shortage;
use super::skipping::{ask, name_of};
use crate::base::lock::lock;
use crate::base::protocol::REFUSALS;
use crate::base::tasks::join_all;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::envelope::Decision;
use crate::consensus::replica::batch::Answers;
use crate::consensus::replica::skip::ALL;
use crate::consensus::replica::skip::refusal::{Lack, Situation, Step};
use crate::error::{Error, Result};
use crate::runtime::driver::applier::queries::Reader;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::store::skipping::{Handling, WAKE, command_at};
use crate::store::space::Room;
use crate::store::{Command, Store};
use crate::types::{Index, NodeId, RaftId};

/// Asks the other members about the entry at `index` (R58, step 2).
///
/// A `proposed` decision goes to this node and to every current member, so that it reaches the
/// leader. The result lists only those that were members at the entry, if they are known.
async fn poll(replica: &ReplicaHandle, index: Index, proposed: Option<Decision>) -> Situation {
    let view = replica.view();
    let Some((membership, (_, own))) = view.membership.as_ref().zip(view.cluster()) else {
        return Situation::default();
    };
    if let Some(decision) = proposed {
        replica.propose_decision(decision);
    }

    let asked: Vec<_> =
        membership.members.iter().filter(|m| m.raft_id != own && m.has_joined()).collect();
    let timeout = replica.config.election_timeout();
    let questions: Vec<_> =
        asked.iter().map(|m| ask(replica, m, index, proposed, timeout)).collect();
    let answers = join_all(questions).await;

    let answer = |(id, node): (RaftId, NodeId)| {
        let found = asked.iter().zip(&answers).find(|(member, _)| member.raft_id == id);
        (node, found.and_then(|(_, answer)| answer.clone()))
    };
    let members = lock(&replica.failures.log).members_at(index);
    let knows_members = members.is_some();
    let members = members.unwrap_or_else(|| asked.iter().map(|m| (m.raft_id, m.node_id)).collect());
    let mut others: Vec<_> = members.into_iter().filter(|(id, _)| *id != own).map(answer).collect();
    if zoo::has(Bug::SilentLeftOut) {
        others.retain(|(_, answer)| answer.is_some());
    }
    Situation { others, knows_members, ..Situation::default() }
}

impl Failures {
    /// Handles a write that was rolled back, or not begun, for lack of space (R58, step 1).
    ///
    /// `rest` holds the commands from the first unapplied one on. `named` is the position of the
    /// cause, if the Store has named one. `deadline` is when the Store wants to be woken.
    pub(crate) async fn on_shortage(
        &mut self,
        rest: &[Command<'_>],
        named: Option<u32>,
        shortage: Shortage,
        store: &impl Store,
        deadline: Option<u64>,
    ) {
        let Some((first, last)) = rest.first().zip(rest.last()) else { return };

        // After the first failure, any entry of the batch may be the cause. The entries are applied
        // again one at a time, and only a failure among those attempts counts as a lack.
        if first.room == Room::Ample {
            self.space.tight_through = last.context.index;
            return;
        }

        // Find the position that does not fit. The Store has committed `done` commands of the
        // entry.
        let index = first.context.index;
        let done = store.applied_commands().unwrap_or(0);
        let next = rest.iter().find(|c| c.context.offset > done && !c.handling.is_withheld());
        let is_due = |millis| {
            let entry_time = first.context.time.duration_since(UNIX_EPOCH);
            entry_time.is_ok_and(|time| time.as_millis() >= u128::from(millis))
        };
        // Whether the failed attempt included a wake.
        let has_woken = done == 0 && !first.waking.is_withheld() && deadline.is_some_and(is_due);
        let position = match next {
            // The command was allowed to use the reserve, as a delete is. The wake before it may
            // have used that space up, so the wake is blamed.
            Some(_) if has_woken && first.room == Room::Reserve => WAKE,
            Some(next) => named.unwrap_or(if done > 0 { next.context.offset } else { ALL }),
            // No command is left to refuse: the Store only has to record its applied index. No
            // command has the position 0.
            None => 0,
        };

        self.space.shortage = shortage;
        let lack = self.skips.refusals.failed(index, position, done);
        // This lack is not a report yet, so its note may fail. The next run then has to assume that
        // it may have applied the entry, which only prevents a refusal (R58, step 3).
        if let Err(error) = self.note_lack(index, lack).await
            && self.note_warnings.admit().is_some()
        {
            warn!(self.shared.replica.logger, "cannot record in the data directory that an entry does not fit"; "error" => %error);
        }
        self.skips.refusals.set_lack(index, lack);
        self.publish_skips();
    }

    /// Records a lack durably. Unlike [`Failures::write_notes`], it does not wait for disk space.
    async fn note_lack(&mut self, index: Index, lack: Lack) -> Result<()> {
        let note = self.skips.refusals.note(index, lack);
        let notes = self.notes.clone();
        on_disk(move || notes.change(&[note], &[])).await
    }

    /// Waits until this entry may be tried again, a command of it is refused, or a snapshot covers
    /// it. `protocol` is the protocol version of the entry.
    ///
    /// # Errors
    /// `ShuttingDown`; `Storage` if a refusal cannot be recorded.
    pub(super) async fn await_decision(
        &mut self,
        index: Index,
        protocol: u32,
        reader: &mut Reader<'_, impl Store>,
    ) -> Result<()> {
        self.space.tight_through = self.space.tight_through.max(index);

        // Steps 2 to 6 of R58. Meanwhile, queries overtake the jobs that wait behind this entry.
        self.shared.queue.begin_overtaking();
        let refused = self.negotiate(index, protocol < REFUSALS, reader).await?;
        self.end_overtaking(reader).await;

        // Step 7: the refusal is durable before it takes effect, so that every replay repeats it.
        if let Some(position) = refused
            && !zoo::has(Bug::RefusalUnrecorded)
        {
            let compacted = lock(&self.shared.replica.failures.log).compacted.min(reader.applied);
            let obsolete = self.skips.refusals.take_compacted(compacted);
            self.write_notes(vec![Note::Refused { index, position }], obsolete).await?;
            warn!(self.shared.replica.logger, "a command fits on the disk of no replica, and is refused";
                "index" => index, "command" => name_of(command_at(position)));
        }

        self.skips.refusals.resume(index, refused);
        self.publish_skips();
        Ok(())
    }

    /// Runs steps 2 to 6 of R58. Returns the position of the command that the log has refused. None
    /// means that the entry is tried again, or that a snapshot covers it.
    ///
    /// `is_old` is true if the entry is below protocol version 5, in which refusals begin.
    async fn negotiate(
        &mut self,
        index: Index,
        is_old: bool,
        reader: &mut Reader<'_, impl Store>,
    ) -> Result<Option<u32>> {
        let shared = self.shared.clone();
        let mut proposed = None;
        while !shared.queue.covers(index) {
            // Step 2: ask the members. The question also carries this node's proposal, if any.
            let asking = Box::pin(poll(&shared.replica, index, proposed));
            let mut situation = self.reading_during(asking, reader).await?;
            situation.is_old = is_old;

            // An entry that can never be refused may use the disk reserve. That counts as new
            // room once, and so allows another attempt.
            let gains_reserve = self.space.obligatory < index
                && situation.is_obligatory(self.skips.refusals.lack(index));
            situation.has_room = gains_reserve || shared.has_room(self.space.shortage);

            let step = self.skips.refusals.step(
                index,
                &situation,
                &lock(&shared.replica.failures.log).decisions,
            );
            let why = match step {
                // There is room before a report (step 2), or the log has decided (step 6).
                Step::Resume(refused) => {
                    if gains_reserve {
                        self.space.obligatory = index;
                    }
                    return Ok(refused);
                }
                // Steps 3 and 4: the report is durable before another member can see it.
                Step::Report(lack) => match self.note_lack(index, lack).await {
                    Ok(()) => {
                        self.skips.refusals.set_lack(index, lack);
                        self.publish_skips();
                        continue;
                    }
                    Err(error) => format!("this node cannot record its report: {error}"),
                },
                // Step 5: the first proposal is sent at once, and later ones after a pause.
                Step::Propose(decision) => {
                    let is_first = proposed.is_none();
                    proposed = Some(decision);
                    if is_first {
                        continue;
                    }
                    "the log has not decided yet".to_owned()
                }
                Step::Wait(why) => why,
            };

            let has_reported =
                self.skips.refusals.lack(index).is_some_and(|lack| lack.ballot.is_some());
            self.report_wait(
                index,
                has_reported,
                &format!("Entry {index} is not refused, because {why}"),
            );
            self.pause(reader).await?;
        }
        Ok(None)
    }

    /// Gives the callers of refused commands their error, and reports a withheld migration.
    pub(crate) fn explain_withheld(&self, batch: &[Command<'_>], answers: &mut Answers) {
        let reserve = self.shared.replica.config.disk_reserve;
        for (command, answer) in batch.iter().zip(answers) {
            if command.handling == Handling::Refused && !zoo::has(Bug::RefusalAsRejection) {
                // The node id 0 means that the command has fitted on no member.
                *answer = Err(Error::DiskFull { node: 0, free: self.shared.free_space(), reserve });
            }
            #[cfg(feature = "sqlite")]
            if command.handling.is_withheld() {
                self.report_to_schema(command);
            }
        }
    }

    /// Reports a skipped or refused command to the schema, in case it is a migration. Each attempt
    /// at a migration delays all writes, so a refused one is repeated only with a quarter more free
    /// space.
    #[cfg(feature = "sqlite")]
    fn report_to_schema(&self, command: &Command<'_>) {
        let Some(schema) = self.shared.replica.database.schema() else { return };
        if command.handling == Handling::Skipped {
            return schema.on_withheld(command, None);
        }

        let Shortage { needed, free, .. } = self.space.shortage;
        let wanted = needed.max(free.saturating_add(free / 4));
        let disk = self.shared.disk.clone();
        let has_room = move || disk.measure().is_some_and(|space| space.free >= wanted);
        schema.on_withheld(command, Some(Box::new(has_room)));
    }
}
