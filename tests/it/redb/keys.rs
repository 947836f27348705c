//! Keys that are equal although their bytes differ.

use std::cmp::Ordering;

use raftline::redb::{AnyTable, ReadableTable, StateMachine, TableDefinition, Transaction};
use raftline::{Context, Raft, Result};

use crate::support::{ANY_PORT, Spawn, logger, on_disk, stop_all};

const USERS: TableDefinition<NoCase, &str> = TableDefinition::new("users");

#[derive(Debug)]
struct NoCase;

impl redb::Value for NoCase {
    type SelfType<'a> = &'a str;
    type AsBytes<'a> = &'a str;

    fn fixed_width() -> Option<usize> {
        None
    }

    fn from_bytes<'a>(data: &'a [u8]) -> &'a str
    where
        Self: 'a,
    {
        std::str::from_utf8(data).unwrap()
    }

    fn as_bytes<'a, 'b: 'a>(value: &'a &'b str) -> &'a str
    where
        Self: 'b,
    {
        value
    }

    fn type_name() -> redb::TypeName {
        redb::TypeName::new("NoCase")
    }
}

impl redb::Key for NoCase {
    fn compare(a: &[u8], b: &[u8]) -> Ordering {
        a.to_ascii_lowercase().cmp(&b.to_ascii_lowercase())
    }
}

/// Runs the words `key=value`, `key=` (a removal) and `refuse`, and replies with all rows.
struct Users;

impl StateMachine for Users {
    type Command = String;
    type Reply = String;
    const TABLES: &[&dyn AnyTable] = &[&USERS];

    fn apply(&self, tx: &Transaction, script: String, _: &Context) -> Result<String> {
        let mut users = tx.open_table(USERS)?;
        for word in script.split_whitespace() {
            match word.split_once('=').ok_or("refused")? {
                (key, "") => users.remove(key)?,
                (key, value) => users.insert(key, value)?,
            };
        }
        let rows = users.iter()?.map(Result::unwrap);
        Ok(rows.map(|(key, value)| [key.value(), "=", value.value(), " "].concat()).collect())
    }
}

#[simulated]
async fn a_row_keeps_its_key_through_a_refusal_and_a_replacement() {
    let dir = tempfile::tempdir().unwrap();
    let (raft, users) = Raft::redb(ANY_PORT, Users, logger(), on_disk(&dir)).unwrap();
    let running = raft.spawn_start(1, &[]);
    users.propose("Alice=1 Bob=2".into()).await.unwrap();
    users.propose("bob=22 ALICE= alice=3 refuse".into()).await.unwrap_err();
    assert_eq!(users.propose(String::new()).await.unwrap(), "Alice=1 Bob=2 ");
    assert_eq!(users.propose("BOB=222".into()).await.unwrap(), "Alice=1 Bob=222 ");
    stop_all([running]).await;
}
