//! Locks with leases, and configuration values.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use raftline::sqlite::{Queries, StateMachine, Transaction};
use raftline::{Context, Result, Token};
use rusqlite::OptionalExtension;
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize, clap::Subcommand)]
pub(crate) enum Command {
    /// Take a lock, or renew it. The new fencing token is greater than that of every earlier holder.
    Acquire { name: String, owner: String, seconds: u32 },
    /// Release a lock.
    Release { name: String, token: Token },
    /// Set a configuration value, or delete it.
    Set { key: String, value: Option<String> },
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Reply {
    Acquired(Token),
    Done,
    Expired(Vec<String>),
}

/// From this program version on, a renewal replaces the token. A restore brings back an old holder
/// with its old token, although a later holder has already used a greater one.
pub(crate) const RENEWS_TOKENS: u32 = 2;

pub(crate) struct Locks;

impl StateMachine for Locks {
    type Command = Command;
    type Reply = Reply;
    const MIGRATIONS: &[(u32, &str)] = &[(
        1,
        "CREATE TABLE locks(name TEXT PRIMARY KEY, owner TEXT, token TEXT, expires INTEGER);
         CREATE INDEX by_expiry ON locks(expires);
         CREATE TABLE config(key TEXT PRIMARY KEY, value TEXT)",
    )];

    fn apply(&self, tx: &Transaction, command: Command, context: &Context) -> Result<Reply> {
        match command {
            Command::Acquire { name, owner, seconds } => {
                let sql =
                    "INSERT INTO locks VALUES(?1, ?2, ?3, unixepoch() + ?4 + 1) ON CONFLICT DO
                    UPDATE SET expires = excluded.expires, token = iif(?5, ?3, token)
                    WHERE owner = ?2 RETURNING token";
                let renews_token = context.program_version() >= RENEWS_TOKENS;
                let values = (name, owner, context.token().to_string(), seconds, renews_token);
                let token = tx.query_row(sql, values, |row| row.get(0)).optional()?;
                schedule_probe(tx, context)?;
                return Ok(Reply::Acquired(token.ok_or("the lock has another owner")?));
            }
            Command::Release { name, token } => {
                let sql = "DELETE FROM locks WHERE name = ? AND token = ?";
                if tx.execute(sql, [name, token.to_string()])? == 0 {
                    return Err("the lock is not held with this token".into());
                }
            }
            Command::Set { key, value: Some(value) } => {
                tx.execute("REPLACE INTO config VALUES(?, ?)", [key, value])?;
            }
            Command::Set { key, value: None } => {
                tx.execute("DELETE FROM config WHERE key = ?", [key])?;
            }
        }
        Ok(Reply::Done)
    }

    fn next_wake(&self, tx: &Transaction) -> Result<Option<SystemTime>> {
        time(tx, "SELECT min(expires) FROM locks")
    }

    fn wake(&self, tx: &Transaction, context: &Context) -> Result<Option<Reply>> {
        let probe = time(tx, "SELECT min(expires) FROM locks WHERE name IS NULL")?;
        // No holder could renew during an outage, so that time does not count.
        if let Some(outage @ 1..) = probe.map(|probe| context.outage_since(probe).as_secs()) {
            tx.execute("UPDATE locks SET expires = expires + ?", [outage as i64])?;
        }
        let sql = "DELETE FROM locks WHERE expires <= unixepoch() RETURNING name";
        let mut due = tx.prepare(sql)?;
        let names = due.query_map([], |row| row.get(0))?.filter_map(Result::transpose);
        let names: Vec<String> = names.collect::<Result<_, _>>()?;
        schedule_probe(tx, context)?;
        Ok((!names.is_empty()).then_some(Reply::Expired(names)))
    }
}

/// The probe is a lock without a name. If it expires late, there was an outage.
fn schedule_probe(tx: &Transaction, context: &Context) -> Result<()> {
    tx.execute("DELETE FROM locks WHERE name IS NULL", [])?;
    if let Some(probe) = Locks.next_wake(tx)?.and_then(|end| context.next_probe(end)) {
        let seconds = probe.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        tx.execute("INSERT INTO locks(expires) VALUES(?)", [seconds as i64])?;
    }
    Ok(())
}

fn time(tx: &Transaction, sql: &str) -> Result<Option<SystemTime>> {
    let seconds: Option<i64> = tx.query_row(sql, [], |row| row.get(0))?;
    Ok(seconds.map(|seconds| UNIX_EPOCH + Duration::from_secs(seconds.unsigned_abs())))
}

/// The query is a prefix. The answer maps `locks/NAME` to an owner, and `config/KEY` to a value.
impl Queries for Locks {
    type Query = String;
    type Answer = BTreeMap<String, String>;

    fn query(&self, tx: &Transaction, prefix: String) -> Result<Self::Answer> {
        let sql = "SELECT * FROM (SELECT 'locks/' || name AS path, owner FROM locks
            UNION ALL SELECT 'config/' || key, value FROM config) WHERE instr(path, ?) = 1";
        let mut select = tx.prepare_cached(sql)?;
        Ok(select.query_map([prefix], |row| row.try_into())?.collect::<Result<_, _>>()?)
    }
}
