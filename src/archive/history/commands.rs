//! Runs the commands of raftctl about the archive. raftctl polls each for its progress and result.
//!
//! A command may take hours, so it runs in a task of its own. The first request, `Begin`, returns
//! the id of that task. Each later request is a *poll*, and gets one of three answers:
//! - `PROGRESS` and a text, while the command runs;
//! - `RESULT` and the next chunk of its output;
//! - no bytes, after the last chunk.

use std::fmt::Display;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use tokio::time::timeout;

use super::unfinished::{Handover, RestoreAction};
use super::{History, Source};
use crate::admin::overview::json;
use crate::admin::wire::{ArchiveTask, OnArchive, PROGRESS, RESULT};
use crate::archive::member::Member;
use crate::error::Result;
use crate::status::alarm::Kind;
use crate::storage::snapshot::CHUNK;

/// A poll is answered with the progress after this time.
const POLL: Duration = Duration::from_secs(1);
/// A command is cancelled if raftctl does not poll for this long, except a restore that has begun.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// What the task gets in place of a poll if raftctl was interrupted. It answers whether its restore
/// goes on without raftctl.
const LEAVE: &[u8] = b"leave";

/// Begins a command and returns its id, or passes a poll on to a command that has begun.
pub(in crate::archive) async fn execute(member: &Member, command: OnArchive) -> Result<Bytes> {
    let root = member.root()?;
    let (history, task) = match command {
        OnArchive::Next(id) => return member.commands.exchange(id, Bytes::new()).await,
        OnArchive::Leave(id) => return member.commands.exchange(id, LEAVE.into()).await,
        OnArchive::Abandon => return root.history().abandon().await.map(|()| json(&true).into()),
        OnArchive::Begin(
            source,
            is_forced,
            accepts_changed_replies,
            skips_missing,
            task,
            group,
        ) => {
            let source = match &*source {
                "own" => Source::Own,
                "other" => Source::OnlyOther,
                _ => Source::Cluster(source),
            };
            let group = Some(group.into_string()).filter(|name| !name.is_empty());
            let history = History {
                source,
                group,
                is_forced,
                accepts_changed_replies,
                skips_missing,
                ..root.history()
            };
            (history, task)
        }
    };

    let id = member.commands.begin(&root, |mut polls| async move {
        let handover = Handover::default();
        let mut running = pin!(run(&history, task, handover.clone()));
        let mut output = None;
        while let Ok(Some((request, reply))) = timeout(IDLE_TIMEOUT, polls.recv()).await {
            if request == LEAVE {
                let goes_on = handover.leave();
                drop(reply.send(Ok(json(&goes_on).into())));
                return;
            }

            // Wait for the result for up to `POLL`. A timeout leaves `output` at None.
            if output.is_none() {
                output = match timeout(POLL, &mut running).await.ok().transpose() {
                    Ok(output) => output.map(Bytes::from),
                    Err(error) => {
                        drop(reply.send(Err(error)));
                        return;
                    }
                };
            }

            let answer = match &mut output {
                None => [PROGRESS, history.progress().as_bytes()].concat(),
                Some(rest) if rest.is_empty() => {
                    drop(reply.send(Ok(Bytes::new())));
                    return;
                }
                Some(rest) => [RESULT, &rest.split_to(rest.len().min(CHUNK))].concat(),
            };
            // A failed send does not end the task. An interrupted raftctl has dropped this poll,
            // and still sends `LEAVE` to ask whether its restore goes on.
            drop(reply.send(Ok(answer.into())));
        }
    })?;
    Ok(json(&id).into())
}

/// Runs one command. Returns a JSON array of two items: a text for people, and the same result as
/// data.
async fn run(history: &History, task: ArchiveTask, handover: Handover) -> Result<String> {
    fn one(value: impl Display + Serialize) -> String {
        json(&(value.to_string(), value))
    }
    fn many(values: &[impl Display + Serialize]) -> String {
        json(&(Vec::from_iter(values.iter().map(ToString::to_string)).join("\n"), values))
    }

    // A new, empty cluster reminds the operator of an earlier cluster's history (`former.rs`).
    let former = history.mailbox.replica.alarm(Kind::FormerHistory);
    let note = former.filter(|_| matches!(history.source, Source::Own));
    let note = note.map(|note| format!("\nNote: {note}.")).unwrap_or_default();

    Ok(match task {
        ArchiveTask::Ranges => {
            let (text, outline) = history.outline().await?;
            json(&(text, outline.ranges))
        }
        ArchiveTask::Outline => json(&history.outline().await?),
        ArchiveTask::Commands(around, count) => {
            many(&history.commands(around.parse()?, count as usize).await?)
        }
        ArchiveTask::Restore(to) => {
            let restored = history.attend(RestoreAction::Restore(to.parse()?), handover).await?;
            json(&(format!("{restored}{note}"), restored))
        }
        ArchiveTask::Resume => one(history.attend(RestoreAction::Resume, handover).await?),
        ArchiveTask::Undo => one(history.attend(RestoreAction::Undo, handover).await?),
        ArchiveTask::Rehearse(to) => {
            let rehearsed = history.rehearse(to.parse()?).await?;
            json(&(format!("{rehearsed}{note}"), rehearsed))
        }
        ArchiveTask::Verify => {
            let verified = history.verify().await?;
            json(&(format!("{verified}{note}"), verified))
        }
    })
}
