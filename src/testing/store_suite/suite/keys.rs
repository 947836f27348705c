//! Idempotency keys, for a durable Store whose `remembers_answers` is true.
//!
//! The commands of the log get keys, and a reference Store applies them. Then repeats are inserted
//! into the same entries, and the scenarios run again. Indices and times stay the same, so the
//! repeats must change no answer and no state. Finally, the keys come with other commands.

use super::super::replica::Fault;
use super::super::script::Proposal;
use super::{Law, Suite, nondeterminism};
use crate::store::Store;
use crate::testing::MIN_KEY_LIFETIME;
use crate::testing::text::Answer;

const IGNORED: &str = "it ignores the key when a command is repeated. For a known Command::key, \
    return the stored reply or rejection and change nothing";
const LOST_IN_A_RESTART: &str = "it forgets keys in a restart. Write each answer in the transaction \
    that applies its command";
const NOT_IN_SNAPSHOTS: &str = "it forgets keys when it restores a snapshot. Put the remembered \
    answers into the snapshot, and restore them";
const SURVIVE_A_RESTORE: &str = "it keeps its old keys when it restores a snapshot. Replace the \
    remembered answers with those of the snapshot";
const REUSE_SUCCEEDS: &str = "it reports success for another command under a known key, although it \
    does not apply that command. Store a hash of the command with its answer, and reject a command \
    that has another hash";

/// Attributes a failure to the keys: the same scenario has passed without them.
fn because(cause: &'static str) -> impl Fn(Fault) -> Fault {
    move |(law, text)| match law {
        Law::Total => (law, format!("with idempotency keys, {text}")),
        _ => (Law::KeysAreRemembered, format!("remembers_answers is true, but {cause}: {text}")),
    }
}

impl<S: Store, F: FnMut(usize) -> S> Suite<'_, F> {
    /// Changes the script, so it runs last.
    pub(super) async fn keys(&mut self) -> Result<(), Fault> {
        self.add_keys();
        self.trace = self.first_life().await?;
        self.twin().await.map_err(nondeterminism)?;
        self.add_repeats();
        self.twin().await.map_err(because(IGNORED))?;
        self.in_batches().await.map_err(because(IGNORED))?;
        self.crashes_durable().await.map_err(because(LOST_IN_A_RESTART))?;
        let snapshots = self.snapshots().await?;
        let last = self.script.entries.len();
        for cut in [last.saturating_sub(1), self.rng.below(last as u64) as usize] {
            let Some(snapshot) = snapshots.get(cut) else { continue };
            self.restored(snapshot, cut).await.map_err(because(NOT_IN_SNAPSHOTS))?;
            self.replaced(snapshot, cut).await.map_err(because(SURVIVE_A_RESTORE))?;
        }
        self.reused_keys().await
    }

    /// Adds pairs of different commands with one key to the last entry. The second of each pair
    /// must be rejected.
    async fn reused_keys(&mut self) -> Result<(), Fault> {
        // The library compares the commands of a typed state, unless the state declines that.
        if self.fresh().await?.store.internals().is_some() {
            return Ok(());
        }
        let Some(last) = self.script.entries.iter().rposition(|entry| !entry.is_wake) else {
            return Ok(());
        };

        let entry = &mut self.script.entries[last];
        let pairs = entry.commands.windows(2).filter(|pair| pair[0].differs_from(&pair[1]));
        let mut added = Vec::new();
        for (number, pair) in pairs.enumerate() {
            for mut command in pair.iter().cloned() {
                command.key = Some(format!("reused-{number}").into_bytes());
                added.push(command);
            }
        }
        let before = entry.commands.len();
        entry.commands.extend(added);

        let trace = self.first_life().await?;
        let mut seconds = trace.answers[last].iter().skip(before + 1).step_by(2);
        if seconds.any(|answer| matches!(answer, Answer::Ok(_))) {
            let text = format!("remembers_answers is true, but {REUSE_SUCCEEDS}");
            return Err((Law::KeysAreRemembered, text));
        }
        Ok(())
    }

    /// Gives most commands a key. The other history gets the same keys, for other commands.
    fn add_keys(&mut self) {
        let script = &mut self.script;
        script.entries.retain(|entry| entry.elapsed() < MIN_KEY_LIFETIME);
        let mut keys = Vec::new();
        for command in script.entries.iter_mut().flat_map(|entry| &mut entry.commands) {
            if keys.is_empty() || !self.rng.one_in(4) {
                let key = format!("key-{}", keys.len()).into_bytes();
                command.key = Some(key.clone());
                keys.push(key);
            }
        }
        for command in script.others.iter_mut().flat_map(|entry| &mut entry.commands) {
            command.key = keys.pop();
        }
    }

    /// Inserts repeats into the entries, and their first answers into the trace. The last entry
    /// repeats every key.
    fn add_repeats(&mut self) {
        let mut known: Vec<(Proposal, Answer)> = Vec::new();
        let last = self.script.entries.last().map(|entry| entry.index);
        for (entry, answers) in self.script.entries.iter_mut().zip(&mut self.trace.answers) {
            let mut all = Vec::new();
            for first in entry.commands.drain(..).zip(answers.drain(..)) {
                known.extend(first.0.key.is_some().then(|| first.clone()));
                all.push(first);
                all.extend(match self.rng.below(4) {
                    0 => known.last().cloned(),
                    1 => known.get(self.rng.below(known.len() as u64) as usize).cloned(),
                    _ => None,
                });
            }
            if Some(entry.index) == last {
                all.append(&mut known);
            }
            (entry.commands, *answers) = all.into_iter().unzip();
        }
    }
}
