use crate::folder::{Files, JOURNAL, migrations};
use crate::header::Headers;
use crate::text;
use crate::tool::Tool::{self, *};

fn files(tool: Tool, paths: &str) -> Files {
    let sql = match tool {
        Dbmate => "-- migrate:up transaction:false",
        Goose => "-- +goose up",
        SqlMigrate => "-- +migrate Up",
        _ => "",
    };
    paths.split(' ').map(|path| (path.to_owned(), sql.into())).collect()
}

fn order(files: &Files, tool: Tool) -> Result<String, String> {
    Ok(migrations(files, tool)?.into_iter().map(|(path, _)| path).collect::<Vec<_>>().join(" "))
}

#[track_caller]
fn assert_fails(result: Result<String, String>, part: &str) {
    assert!(result.as_ref().is_err_and(|why| why.contains(part)), "{result:?}: {part}");
}

#[test]
fn each_tool_has_its_own_order_and_passes_over_its_own_files() {
    for (tool, run, others) in [
        (Dbmate, "10_a.sql 9_a.sql", "old/1_a.sql"),
        (Diesel, "20170124012402_a/up.sql 2017-03-01-120000_a/up.sql", "1_a/down.sql"),
        (Drizzle, "1_a/migration.sql 2_a/migration.sql", "1_a/snapshot.json"),
        (Flyway, "V1__a.sql V1_2__a.sql b/V1.10__a.sql V2.sql V10__a.sql", "U1__a.sql"),
        (GolangMigrate, "9_a.up.sql 10_a.up.sql", "9_a.down.sql"),
        (Goose, "9_a.sql 10_a.sql", "embed.go 9_a_test.go"),
        (Plain, "1.sql 1.2-a.sql 9_2fa.sql 10_a.sql 2024-03-01_a.sql", "1.down.sql 1.sql~"),
        (Prisma, "20240301120000_a/migration.sql 20240402_a/migration.sql", "migration_lock.toml"),
        (Refinery, "V1__a.sql U2__a.sql V10__a.sql", "mod.rs"),
        (RusqliteMigration, "9-a/up.sql 10-a/up.sql", "9-a/down.sql"),
        (SqlMigrate, "9-a.sql 9-b.sql 10-a.sql a.sql", "bindata.go"),
        (Sqlx, "9_a.sql 10_a.up.sql", "10_a.down.sql fixtures/users.sql"),
    ] {
        let files = files(tool, &format!("{run} {others} README.md Thumbs.db"));
        assert_eq!(order(&files, tool).as_deref(), Ok(run));
    }
}

#[test]
fn a_folder_is_refused_rather_than_guessed() {
    for (tool, paths, part) in [
        (Sqlx, "1_a.sql 01_b.sql", "same version"),
        (Flyway, "V1__a.sql V1.0__b.sql", "same version"),
        (Plain, "1_a_up.sql 1_a_down.sql", "same version"),
        (Plain, "20240301120000_a.sql 20240402_b.sql", "ambiguous"),
        (Plain, "20240301_a.sql 2024-04-02_b.sql", "ambiguous"),
        (Plain, "2024-03-01-120000_a.sql 2024-03-01-1300_b.sql", "ambiguous"),
        (Plain, "31-12-2023_a.sql 01-01-2024_b.sql", "ambiguous"),
        (Plain, "1_a.sql schema.sql", "schema.sql is not named"),
        (Sqlx, "1_a.sql 2_a.SQL", "2_a.SQL is not named"),
        (Flyway, "V1__a.sql R__views.sql", "R__views.sql is not named"),
        (Diesel, "1_a/migration.sql", "another tool"),
        (Sqlx, "1_a/up.sql", "no migration"),
        (Sqlx, "0000_a.sql meta/_journal.json", "drizzle"),
        (Goose, "1_a.sql 2_a.go", "only SQL"),
        (Refinery, "V1__a.sql V2__a.rs", "only SQL"),
    ] {
        assert_fails(order(&files(tool, paths), tool), part);
    }
}

#[test]
fn drizzle_runs_what_its_journal_lists() {
    let with = |journal: &str| {
        let mut files = files(Drizzle, "1_a.sql 1_b.sql 2_abandoned.sql");
        files.insert(JOURNAL.to_owned(), journal.into());
        order(&files, Drizzle)
    };
    let both = with(r#"{"entries": [{"idx": 0, "tag": "1_b"}, {"tag":"1_a"}]}"#);
    assert_eq!(both.as_deref(), Ok("1_b.sql 1_a.sql"));
    assert_fails(with(r#"{"entries": [{"tag": "3_a"}]}"#), "missing");
    assert_fails(with(r#"{"entries": [{"tag": "1_a"}"#), "incomplete");
}

#[test]
fn a_file_is_read_as_its_tool_reads_it() {
    let read = |tool, sql: &str| {
        let sql = text::migration(sql.as_bytes(), tool)?;
        Ok::<_, String>(Headers::new(&Files::new(), tool).of("f", &sql) + &sql)
    };
    for (tool, sql, end) in [
        (Drizzle, "a--> statement-breakpoint b", "*/a; b"),
        (SqlMigrate, "a;\n-- +migrate Up\nb", "*/\n-- +migrate Up\nb"),
        (Sqlx, "a", "ON; BEGIN; /* raftline: f */a"),
        (Sqlx, "-- no-transaction", "ON; /* raftline: f */-- no-transaction"),
    ] {
        assert!(read(tool, sql).is_ok_and(|text| text.ends_with(end)), "{sql}");
    }
    assert!(read(Sqlx, "-- Up\na;\n-- Down\n-- b").is_ok());
    assert_fails(read(Sqlx, "-- Up\na;\n-- Down\nb"), "would run");
    assert_fails(read(Goose, "a"), "lacks");
    assert_fails(read(Sqlx, "-- migrate:up"), "name the tool");
    assert_fails(read(Goose, "-- +goose Up\n-- +goose ENVSUB ON"), "variables");
    assert_fails(read(Flyway, "SELECT ${a}"), "variables");
}

#[test]
fn the_header_says_whether_the_tool_ignores_the_pragma() {
    let (inside, outside) = (", in a transaction", ", without a transaction");
    let files = Files::from([
        ("1/metadata.toml".to_owned(), "run_in_transaction = true".into()),
        ("2/metadata.toml".to_owned(), "run_in_transaction = false".into()),
    ]);
    for (tool, path, marker, note) in [
        (Dbmate, "f", "-- migrate:up\n-- migrate:down transaction:false", inside),
        (Dbmate, "f", "-- migrate:up transaction:false", outside),
        (Diesel, "1/up.sql", "", inside),
        (Diesel, "2/up.sql", "", outside),
        (Drizzle, "f", "", inside),
        (Flyway, "f", "", ""),
        (Goose, "f", "-- +goose Up", inside),
        (Goose, "f", "-- +goose NO TRANSACTION", outside),
        (Plain, "f", "", ""),
        (Prisma, "f", "", outside),
        (SqlMigrate, "f", "-- +migrate Up", inside),
        (SqlMigrate, "f", "-- +migrate Up notransaction", outside),
    ] {
        let mut headers = Headers::new(&files, tool);
        let sql = format!("{marker}\nPRAGMA FOREIGN_KEYS = ON");
        assert_eq!(headers.of(path, &sql), format!("/* raftline: {path}{note} */"), "{tool:?}");
        assert_eq!(headers.of(path, marker), format!("/* raftline: {path} */"));
    }
}

#[test]
fn a_file_of_sqlx_can_leave_foreign_keys_off_for_the_next() {
    let files = Files::new();
    let mut headers = Headers::new(&files, Sqlx);
    for (sql, is_off) in [
        ("CREATE TRIGGER t BEGIN a; END; PRAGMA foreign_keys = OFF", false),
        ("-- no-transaction\nPRAGMA foreign_keys = OFF;", true),
        ("PRAGMA foreign_keys = ON", true),
        ("COMMIT; /* Again. */ PRAGMA foreign_keys = ON; BEGIN", false),
    ] {
        headers.of("f", sql);
        assert_eq!(headers.of("next", "").contains("without foreign keys"), is_off, "{sql}");
    }
}

#[test]
fn encodings_and_line_ends_do_not_matter() {
    let sql = "-- a\nSELECT 'é\n';\n";
    for end in ["\n", "\r\n", "\r"] {
        let saved = format!("\u{feff}{}", sql.replace('\n', end));
        let little = saved.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big = saved.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [little, big, saved.into_bytes()] {
            assert_eq!(text::decode(&bytes).as_deref(), Ok(sql));
        }
    }
    // Stored migrations depend on these texts.
    for (saved, sql) in
        [("\u{feff}\u{feff}a", "a"), ("'\u{feff}\u{fffd}\r'\r\n", "'\u{feff}\u{fffd}\r'\n")]
    {
        assert_eq!(text::decode(saved.as_bytes()).as_deref(), Ok(sql));
    }
    for bytes in [&b"'\xe9'"[..], b"a\0b\0", b"\xff\xfea", b"\xff\xfe\0\xd8"] {
        assert_fails(text::decode(bytes), "save it as UTF-8");
    }
}
