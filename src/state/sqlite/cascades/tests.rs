#![expect(clippy::unwrap_used, reason = "tests")]

use super::*;
use crate::state::sqlite::guard::{Call, Mode};
use crate::state::sqlite::rules::Rules;
use crate::state::sqlite::{errors, schema, verify};

const SQLX: &str = "PRAGMA foreign_keys = ON; BEGIN; /* raftline: f */";
const SQLX_AFTER_OFF: &str =
    "PRAGMA foreign_keys = ON; BEGIN; /* raftline: f, perhaps without foreign keys */";
const WRAPPED: &str = "/* raftline: f, in a transaction */";
const UNWRAPPED: &str = "/* raftline: f, without a transaction */";
const PLAIN: &str = "/* raftline: f */";

const ON: &str = "PRAGMA foreign_keys = ON;";
const OFF: &str = "PRAGMA foreign_keys = OFF;";
const DEFER: &str = "PRAGMA defer_foreign_keys = ON;";
const REBUILD: &str = "CREATE TABLE wider(id INTEGER PRIMARY KEY, name);
    INSERT INTO wider SELECT id, '' FROM users;
    DROP TABLE IF EXISTS main.`Users`;
    ALTER TABLE wider RENAME TO users;";
const REFILL: &str = "DELETE FROM users; INSERT INTO users VALUES(1);";

#[derive(Debug, PartialEq)]
enum OrderRow {
    Kept,
    Changed,
    Refused,
}

/// As [`migrate_in`], under the last version in which a rebuild cascades as in its tool.
fn migrate(file: &[&str], actions: [&str; 2], is_new: bool) -> OrderRow {
    migrate_in(SAFE_REBUILDS - 1, file, actions, is_new)
}

/// Runs a file on a user with an order and an invoice, whose keys have these actions.
fn migrate_in(protocol: u32, file: &[&str], [order, invoice]: [&str; 2], is_new: bool) -> OrderRow {
    let mut db = Connection::open_in_memory().unwrap();
    db.execute_batch(&format!(
        "BEGIN;
         CREATE TABLE users(id INTEGER PRIMARY KEY);
         CREATE TABLE orders(user REFERENCES users ON DELETE {order});
         CREATE TABLE invoices(user REFERENCES users ON DELETE {invoice});
         INSERT INTO users VALUES(1); INSERT INTO orders VALUES(1); INSERT INTO invoices VALUES(1)"
    ))
    .unwrap();
    let guard = Guard::install(&mut db).unwrap();
    let call = Call { mode: Mode::Migration, rules: Rules::Current, ..Call::default() };
    let work = || guard.restrict(call, || run(&db, &guard, &file.concat(), is_new, protocol)).0;
    if let Err(error) = errors::watching(Rules::Current, work).0 {
        assert!(error.to_string().contains("would delete or change rows"), "{file:?}: {error}");
        return OrderRow::Refused;
    }
    verify::import(&db).unwrap();
    let is_kept = schema::has_object(&db, "orders").unwrap()
        && db.prepare("SELECT 1 FROM orders WHERE user = 1").unwrap().exists([]).unwrap();
    if is_kept { OrderRow::Kept } else { OrderRow::Changed }
}

#[test]
fn r53_a_file_cascades_only_where_its_tool_does() {
    for (file, expected) in [
        (&[ON, REBUILD][..], OrderRow::Kept),
        (&[WRAPPED, OFF, ON, REBUILD], OrderRow::Kept),
        (&[WRAPPED, ON, REFILL], OrderRow::Kept),
        (&[WRAPPED, ON, "REPLACE INTO users VALUES(1)"], OrderRow::Kept),
        (&[WRAPPED, ON, "BEGIN;", REBUILD, "COMMIT"], OrderRow::Kept),
        (&[WRAPPED, "COMMIT;", ON, "BEGIN;", REBUILD], OrderRow::Changed),
        (&[UNWRAPPED, ON, REBUILD], OrderRow::Changed),
        (&[UNWRAPPED, DEFER, OFF, REBUILD, ON], OrderRow::Kept),
        (&[UNWRAPPED, "SAVEPOINT a;", ON, REBUILD, "RELEASE a"], OrderRow::Refused),
        (&[SQLX, REBUILD], OrderRow::Changed),
        (&[SQLX, REFILL], OrderRow::Changed),
        (&[SQLX, OFF, REBUILD], OrderRow::Changed),
        (&[SQLX, "COMMIT;", OFF, "BEGIN;", REBUILD, "COMMIT;", ON, "BEGIN"], OrderRow::Kept),
        (&[SQLX, OFF, "BEGIN;", REBUILD, "COMMIT;", ON], OrderRow::Refused),
        (&[SQLX, REBUILD, "VACUUM"], OrderRow::Refused),
        (&[SQLX_AFTER_OFF, REBUILD], OrderRow::Refused),
        (&[SQLX_AFTER_OFF, REFILL], OrderRow::Kept),
        (&[PLAIN, REBUILD], OrderRow::Kept),
        (&[PLAIN, ON, REBUILD], OrderRow::Refused),
        (&[PLAIN, ON, REFILL, REBUILD], OrderRow::Changed),
    ] {
        for action in ["CASCADE", "SET NULL", "SET DEFAULT"] {
            assert_eq!(migrate(file, [action; 2], false), expected, "{action}: {file:?}");
        }
    }
}

#[test]
fn a_key_that_stops_the_tool_saves_the_rows_of_other_tables() {
    for stop in ["RESTRICT", "NO ACTION", "NO ACTION DEFERRABLE INITIALLY DEFERRED"] {
        for file in [&[SQLX, REBUILD][..], &[SQLX, DEFER, REBUILD], &[UNWRAPPED, ON, REBUILD]] {
            assert_eq!(
                migrate(file, ["CASCADE", stop], false),
                OrderRow::Refused,
                "{stop}: {file:?}"
            );
            assert_eq!(migrate(file, ["CASCADE", stop], true), OrderRow::Kept, "{stop}: {file:?}");
        }
    }
    let actions = ["CASCADE", "RESTRICT"];
    assert_eq!(migrate(&[SQLX, REFILL], actions, false), OrderRow::Kept);
    assert_eq!(migrate(&[SQLX, DEFER, REFILL], actions, false), OrderRow::Changed);
    assert_eq!(migrate(&[UNWRAPPED, ON, DEFER, REFILL], actions, false), OrderRow::Kept);
}

#[test]
fn a_file_that_its_tool_refuses_still_runs_if_it_harms_no_row() {
    assert_eq!(migrate(&[SQLX, REBUILD], ["RESTRICT", "NO ACTION"], false), OrderRow::Kept);
    let file = [SQLX, "BEGIN; DROP TABLE invoices; COMMIT"];
    assert_eq!(migrate(&file, ["CASCADE"; 2], false), OrderRow::Kept);
}

#[test]
fn r53_a_rebuild_that_loses_rows_is_refused_even_if_its_tool_would_run_it() {
    const RENAMED_FIRST: &str = "ALTER TABLE users RENAME TO old;
        CREATE TABLE users(id INTEGER PRIMARY KEY); INSERT INTO users SELECT * FROM old;
        DROP TABLE old;";
    const NO_INVOICES: &str = "DROP TABLE invoices;";
    for (file, expected) in [
        (&[SQLX, REBUILD][..], OrderRow::Refused),
        (&[SQLX, OFF, REBUILD, ON], OrderRow::Refused),
        (&[SQLX, RENAMED_FIRST], OrderRow::Refused),
        (&[SQLX, NO_INVOICES, REBUILD, "ALTER TABLE orders RENAME TO sales"], OrderRow::Refused),
        (
            &[SQLX, NO_INVOICES, REBUILD, "ALTER TABLE orders RENAME user TO buyer"],
            OrderRow::Refused,
        ),
        (&[UNWRAPPED, ON, REBUILD], OrderRow::Refused),
        (&[WRAPPED, "COMMIT;", ON, "BEGIN;", REBUILD], OrderRow::Refused),
        // The two ways out that the refusal names.
        (&[SQLX, "COMMIT;", OFF, "BEGIN;", REBUILD, "COMMIT;", ON, "BEGIN"], OrderRow::Kept),
        (&[SQLX, "DELETE FROM orders; DELETE FROM invoices;", REBUILD], OrderRow::Changed),
        // These are no rebuilds, or leave no table with fewer rows.
        (&[SQLX, REFILL], OrderRow::Changed),
        (&[SQLX, "DROP TABLE users; DROP TABLE orders;", NO_INVOICES], OrderRow::Changed),
        (&[SQLX, REBUILD, "DROP TABLE orders;", NO_INVOICES], OrderRow::Changed),
    ] {
        for action in ["CASCADE", "SET NULL", "SET DEFAULT"] {
            let found = migrate_in(SAFE_REBUILDS, file, [action; 2], false);
            assert_eq!(found, expected, "{action}: {file:?}");
        }
    }
    assert_eq!(
        migrate_in(SAFE_REBUILDS, &[SQLX, REBUILD], ["CASCADE"; 2], true),
        OrderRow::Changed
    );
}

#[test]
fn r53_a_rebuild_runs_if_it_puts_back_the_rows_of_all_children_and_grandchildren() {
    const SAVE: &str = "DROP TABLE invoices; CREATE TABLE saved AS SELECT * FROM orders;";
    const ITEMS: &str = "CREATE UNIQUE INDEX one ON orders(user);
        CREATE TABLE items(of REFERENCES orders(user) ON DELETE CASCADE); INSERT INTO items VALUES(1);";
    const PUT_BACK: &str = "INSERT INTO orders SELECT * FROM saved;";
    for (file, expected) in [
        (&[SQLX, SAVE, REBUILD, PUT_BACK][..], OrderRow::Kept),
        (&[SQLX, SAVE, ITEMS, REBUILD, PUT_BACK], OrderRow::Refused),
        (&[SQLX, SAVE, ITEMS, REBUILD, PUT_BACK, "INSERT INTO items VALUES(1)"], OrderRow::Kept),
    ] {
        assert_eq!(migrate_in(SAFE_REBUILDS, file, ["CASCADE"; 2], false), expected, "{file:?}");
    }
}
