//! Runs the commands of raftctl about the archive. raftctl polls each for its progress and result.

use std::fmt::Display;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use tokio::time::timeout;

use super::{History, Source};
use crate::admin::overview::json;
use crate::admin::wire::{ArchiveTask, OnArchive, PROGRESS, RESULT};
use crate::archive::member::Member;
use crate::error::Result;
use crate::storage::snapshot::CHUNK;

/// A poll is answered with the progress after this time.
const POLL: Duration = Duration::from_secs(1);
/// A command is cancelled if raftctl does not poll for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

pub(in crate::archive) async fn execute(member: &Member, command: OnArchive) -> Result<Bytes> {
    let root = member.root()?;
    let (history, task) = match command {
        OnArchive::Next(id) => return member.commands.exchange(id, Bytes::new()).await,
        OnArchive::Begin(source, is_forced, task, group) => {
            let source = match &*source {
                "own" => Source::Own,
                "other" => Source::OnlyOther,
                _ => Source::Cluster(source),
            };
            let group = Some(group.into_string()).filter(|name| !name.is_empty());
            (History { source, group, is_forced, ..root.history() }, task)
        }
    };
    let id = member.commands.begin(&root, |mut polls| async move {
        let (mut running, mut output) = (pin!(run(&history, task)), None);
        while let Ok(Some((_, reply))) = timeout(IDLE_TIMEOUT, polls.recv()).await {
            if output.is_none() {
                output = match timeout(POLL, &mut running).await.ok().transpose() {
                    Ok(output) => output.map(Bytes::from),
                    Err(error) => return drop(reply.send(Err(error))),
                };
            }
            let answer = match &mut output {
                None => [PROGRESS, history.progress().as_bytes()].concat(),
                Some(rest) if rest.is_empty() => return drop(reply.send(Ok(Bytes::new()))),
                Some(rest) => [RESULT, &rest.split_to(rest.len().min(CHUNK))].concat(),
            };
            if reply.send(Ok(answer.into())).is_err() {
                return;
            }
        }
    })?;
    Ok(json(&id).into())
}

/// Returns a text and its facts, as a JSON array.
async fn run(history: &History, task: ArchiveTask) -> Result<String> {
    fn one(value: impl Display + Serialize) -> String {
        json(&(value.to_string(), value))
    }
    fn many(values: &[impl Display + Serialize]) -> String {
        json(&(Vec::from_iter(values.iter().map(ToString::to_string)).join("\n"), values))
    }
    Ok(match task {
        ArchiveTask::Ranges => json(&history.outline().await?),
        ArchiveTask::Commands(around, count) => {
            many(&history.commands(around.parse()?, count as usize).await?)
        }
        ArchiveTask::Restore(to) => one(history.restore(to.parse()?).await?),
        ArchiveTask::Verify => one(history.verify().await?),
    })
}
