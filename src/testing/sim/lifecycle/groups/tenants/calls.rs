//! The calls of clients. Each records what it has seen in the history.

use std::io::Cursor;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::sleep;

use super::super::super::operations::File;
use super::super::ledger::Ledger;
use super::account::{Account, NAMES, Write, kind_of, rows_in};
use super::history::{Answer, Call, History, Interval, OPEN};
use crate::base::lock::lock;
use crate::error::{Error, Outcome, Result};
use crate::groups::{Group, Kind};
use crate::storage::log::shared::GroupId;

/// The name of a group, and the bytes of its backup.
pub(super) type Backup = (&'static str, Arc<[u8]>);

/// Calls one name through one node.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) kind: Kind<Account>,
    pub(super) name: &'static str,
    /// For the trace.
    pub(super) label: String,
    pub(super) history: Arc<Mutex<History>>,
    pub(super) backups: Arc<Mutex<Vec<Backup>>>,
    pub(super) ledger: Arc<Mutex<Ledger>>,
}

impl Client {
    fn now(&self) -> u64 {
        lock(&self.history).now()
    }

    /// Ends a call, and adds it to the counts and the trace.
    fn end(&self, began: u64, what: &'static str, detail: impl std::fmt::Debug) -> Interval {
        let interval = Interval(began, self.now());
        lock(&self.ledger).results.push((what, format!("{} {interval:?}: {detail:?}", self.label)));
        interval
    }

    fn require(&self, holds: bool, otherwise: &str) {
        if !holds {
            lock(&self.ledger).violation.get_or_insert(format!("{otherwise}: {}", self.label));
        }
    }

    fn answered(&self, began: u64, what: &'static str, call: Call, group: GroupId, rows: String) {
        let interval = self.end(began, what, (group, rows.lines().next_back()));
        lock(&self.history).of(self.name).answers.push(Answer { interval, call, group, rows });
    }

    fn missed(&self, began: u64, group: Option<GroupId>) {
        let interval = self.end(began, "misses", group);
        lock(&self.history).of(self.name).misses.push((interval, group));
    }

    /// Makes a write, or else a query. Returns false for `NoSuchGroup`.
    async fn ask(&self, began: u64, group: &Group<Account>, write: Option<Write>) -> Result<bool> {
        let number = write.as_ref().map(|write| write.number);
        let result = match write {
            Some(write) if write.number % 4 == 0 => {
                lock(&self.history).keyed.insert(write.number);
                group.propose_once(write.number.to_be_bytes(), write).await
            }
            Some(write) => group.propose(write).await,
            None => group.query(()).await,
        };
        match (result, number) {
            (Ok(rows), Some(number)) => {
                let own = format!("{number} {} ", group.id());
                let last = rows.lines().next_back();
                let is_own = last.is_some_and(|row| row.starts_with(&own));
                self.require(is_own, "T2: a write gets the reply of another write or group");
                // The history of a cluster that replaces a lost one is not judged as a whole.
                let is_outdated = last.is_some_and(|row| lock(&self.history).is_outdated(row));
                self.require(!is_outdated, "T11: a group begins below the catalogue");
                self.answered(began, "acknowledged writes", Call::Write, group.id(), rows);
            }
            (Ok(rows), None) => self.answered(began, "reads", Call::Read, group.id(), rows),
            (Err(error), _) => {
                let refused = number.filter(|_| error.outcome() == Outcome::NotApplied);
                lock(&self.history).refused.extend(refused);
                let is_full = matches!(error, Error::DiskFull { .. });
                let what = if is_full { "refusals of full disks" } else { "failed calls" };
                self.end(began, what, (number, group.id(), &error));
                return if matches!(error, Error::NoSuchGroup { .. }) {
                    Ok(false)
                } else {
                    Err(error)
                };
            }
        }
        Ok(true)
    }

    /// Opens or gets the group, and makes the first call on the handle. None if there is no group.
    pub(super) async fn visit(
        self,
        creates: bool,
        write: Option<Write>,
    ) -> Result<Option<Group<Account>>> {
        let began = self.now();
        let found = match creates {
            true => self.kind.open(self.name).await.map(Some),
            false => self.kind.get(self.name).await,
        };
        if let Some(group) = found.inspect_err(|e| _ = self.end(began, "failed lookups", e))?
            && self.ask(began, &group, write).await?
        {
            return Ok(Some(group));
        }
        let interval = Interval(began, self.now());
        lock(&self.history).of(self.name).vain_opens.extend(creates.then_some(interval));
        self.missed(began, None);
        Ok(None)
    }

    /// Keeps a handle for a while, and calls it again.
    pub(super) async fn linger(self, pause: Duration, write: Option<Write>) -> Result<()> {
        let Some(group) = self.clone().visit(false, None).await? else { return Ok(()) };
        let id = group.id();
        sleep(pause).await;
        let began = self.now();
        if !self.ask(began, &group, write).await? {
            self.missed(began, Some(id));
        }
        self.require(group.id() == id, "T1: a handle reaches a later group");
        Ok(())
    }

    pub(super) async fn list(self) -> Result<()> {
        let (began, listed) = (self.now(), self.kind.list().await?);
        let interval = self.end(began, "lists", &listed);
        for name in NAMES.into_iter().filter(|name| kind_of(name) == kind_of(self.name)) {
            if !listed.iter().any(|listed| listed == name) {
                lock(&self.history).of(name).misses.push((interval, None));
            }
        }
        Ok(())
    }

    pub(super) async fn delete(self) -> Result<()> {
        let (began, result) = (self.now(), self.kind.delete(self.name).await);
        let what = if result.is_ok() { "deletes" } else { "failed deletes" };
        let interval = self.end(began, what, &result);
        let mut history = lock(&self.history);
        history.of(self.name).deletes.extend(effect(interval, &result));
        if let Ok(()) | Err(Error::NoSuchGroup { .. }) = result {
            history.of(self.name).misses.push((interval, None));
            return Ok(());
        }
        result
    }

    pub(super) async fn back_up(self) -> Result<()> {
        let Some(group) = self.clone().visit(false, None).await? else { return Ok(()) };
        let (began, file) = (self.now(), File::default());
        let taken = async { group.mailbox()?.backup(file.clone()).await };
        taken.await.inspect_err(|e| _ = self.end(began, "failed backups", e))?;
        let bytes = lock(&file.0);
        self.answered(began, "backups", Call::Read, group.id(), rows_in(&bytes));
        lock(&self.backups).push((self.name, bytes[..].into()));
        Ok(())
    }

    /// Returns the id of the restored group.
    pub(super) async fn restore(self, (source, bytes): Backup) -> Result<GroupId> {
        let (began, rows) = (self.now(), rows_in(&bytes));
        let result = self.kind.restore_from(self.name, Cursor::new(bytes)).await.map(|g| g.id());
        self.require(result.is_err() || source == self.name, "T3: a foreign backup is restored");
        match &result {
            Ok(group) => self.answered(began, "restores", Call::Restore, *group, rows.clone()),
            Err(error) => _ = self.end(began, "failed restores", error),
        }
        let restore = effect(Interval(began, self.now()), &result).map(|interval| (interval, rows));
        lock(&self.history).of(self.name).restores.extend(restore);
        result
    }
}

/// When a call with this result may have taken effect.
fn effect<T>(interval: Interval, result: &Result<T>) -> Option<Interval> {
    match result {
        Ok(_) => Some(interval),
        Err(error) => {
            (error.outcome() != Outcome::NotApplied).then_some(Interval(interval.0, OPEN))
        }
    }
}
