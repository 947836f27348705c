//! Draws schemas and commands.

use raftline::testing::rng::Rng;

/// A part of a schema, the statements that use it, and the queries for its contents.
///
/// In each text, `{a|b}` is one of the choices, `#` a small number, and `@` a word.
struct Part(&'static str, &'static [&'static str], &'static str);

const NOTES: Part = Part(
    "CREATE TABLE notes(id INTEGER PRIMARY KEY {|AUTOINCREMENT},
         name TEXT {|COLLATE NOCASE} {|UNIQUE|UNIQUE ON CONFLICT REPLACE}, body, n DEFAULT 0 CHECK (n < 20))",
    &[
        "INSERT INTO notes(name, body) VALUES('@#', '@ @ @') RETURNING id",
        "INSERT OR {ABORT|FAIL|IGNORE|REPLACE|ROLLBACK} INTO notes VALUES(#, '@', '@ @', #), (#, '@#', '@', #)",
        "discard INSERT OR {ABORT|FAIL} INTO notes VALUES(#, '@#', '@ @', 0), (#, '@', '@', #)",
        "INSERT INTO notes VALUES(#, '@#', '@', 0) ON CONFLICT(id) DO UPDATE SET body = '@ @' RETURNING *",
        "UPDATE notes SET {body = '@ @'|n = n + #|id = #|name = '@'} WHERE id {=|=|>} #; SELECT changes()",
        "DELETE FROM notes WHERE id {=|=|% 9 =} # RETURNING name",
        "DELETE FROM notes WHERE id = # RETURNING id => SAVEPOINT item",
        "SELECT id FROM notes WHERE name {GLOB '@*'|LIKE '@%'|> '@'} LIMIT 3",
    ],
    "SELECT * FROM notes; SELECT * FROM sqlite_sequence",
);

const OPTIONAL: &[Part] = &[
    Part(
        "CREATE TABLE audit(id, what);
         CREATE TRIGGER logged AFTER {INSERT|UPDATE} ON notes BEGIN
             INSERT INTO audit VALUES(new.id, new.name);
             SELECT RAISE({ABORT|FAIL|ROLLBACK}, 'no') WHERE new.n = #;
         END",
        &["DELETE FROM audit WHERE id < #"],
        "SELECT rowid, * FROM audit",
    ),
    Part(
        "CREATE VIRTUAL TABLE words USING fts5(body, content = notes, content_rowid = id);
         CREATE TRIGGER w1 AFTER INSERT ON notes BEGIN INSERT INTO words(rowid, body) VALUES(new.id, new.body); END;
         CREATE TRIGGER w2 AFTER DELETE ON notes BEGIN
             INSERT INTO words(words, rowid, body) VALUES('delete', old.id, old.body); END;
         CREATE TRIGGER w3 AFTER UPDATE ON notes BEGIN
             INSERT INTO words(words, rowid, body) VALUES('delete', old.id, old.body);
             INSERT INTO words(rowid, body) VALUES(new.id, new.body); END;
         {|CREATE TRIGGER touched AFTER UPDATE OF body ON notes BEGIN UPDATE notes SET n = 1 WHERE id = new.id; END}",
        &["SELECT rowid, body FROM words('@')", "INSERT INTO words(words) VALUES('rebuild')"],
        "SELECT * FROM words_docsize",
    ),
    Part(
        "CREATE VIRTUAL TABLE texts USING fts5(body {||, prefix = 2|, detail = column|, tokenize = trigram});
         CREATE VIRTUAL TABLE terms USING fts5vocab(texts, {row|col})",
        &[
            "{INSERT|REPLACE} INTO texts(rowid, body) VALUES({#|NULL}, '@ @ @#')",
            "INSERT INTO texts SELECT body FROM notes LIMIT 3",
            "{DELETE FROM texts|UPDATE texts SET body = '@'} WHERE {rowid = #|texts MATCH '@'}",
            "SELECT rowid, rank FROM texts('{@|@ OR @|@*|e-@}') ORDER BY rank, rowid LIMIT 3",
            "SELECT count(*) FROM terms",
            "INSERT INTO texts(texts, rank) VALUES({'automerge', #|'merge', #|'pgsz', 6#|'rank', 'bm25(#)'})",
        ],
        "SELECT rowid, * FROM texts; SELECT * FROM terms",
    ),
    Part(
        "CREATE VIRTUAL TABLE pages USING {fts3|fts4}(body);
         INSERT INTO pages(pages) VALUES('automerge={0|2|2}')",
        &[
            "INSERT INTO pages VALUES('@ @ @#')",
            "REPLACE INTO pages(docid, body) VALUES(#, '@ @'), (#, '@'), (#, '@')",
            "DELETE FROM pages WHERE docid = #",
            "SELECT docid FROM pages WHERE body MATCH '@ @'",
            "INSERT INTO pages(pages) VALUES('automerge=#')",
        ],
        "SELECT docid, * FROM pages; SELECT docid FROM pages WHERE body MATCH 'red OR fox'",
    ),
    Part(
        "CREATE VIRTUAL TABLE boxes USING {rtree|rtree_i32}(id, low, high {|, +label})",
        &[
            "{INSERT|REPLACE} INTO boxes(id, low, high) VALUES(#, #, # + 8)",
            "INSERT INTO boxes(low, high) SELECT n, n + # FROM notes",
            "{DELETE FROM boxes|UPDATE boxes SET high = high + 1} WHERE low > #",
            "SELECT id FROM boxes WHERE low < # LIMIT 3{|| => DELETE FROM boxes WHERE id = #}",
        ],
        "SELECT * FROM boxes",
    ),
    Part(
        "CREATE TABLE events(id PRIMARY KEY, body, at, kind AS (json_extract(body, '$[0]')) {VIRTUAL|STORED},
             wrapped TEXT {|GENERATED ALWAYS} AS (json_array(id, body)) STORED) {|WITHOUT ROWID};
         CREATE INDEX by_event ON events({kind|date(at)|id / 3.0})",
        &[
            "REPLACE INTO events VALUES(#, {json('[#]')|'[#.1]'|json_array('@')|'['}, {'2001-01-01'|#}) RETURNING *",
            "UPDATE events SET {id = #|body = json('[#]')} WHERE kind = # AND date('now') > '2000'",
            "DELETE FROM events WHERE id = # RETURNING wrapped",
        ],
        "SELECT * FROM events",
    ),
    Part(
        "CREATE TABLE tags(name TEXT, PRIMARY KEY(name {||COLLATE NOCASE}));
         CREATE TABLE links(tag TEXT REFERENCES tags DEFERRABLE INITIALLY DEFERRED,
             note REFERENCES notes ON DELETE {CASCADE|SET NULL|NO ACTION} {|DEFERRABLE INITIALLY DEFERRED})",
        &[
            "INSERT INTO links VALUES({'@'|'RED'}, {#|NULL}){|; INSERT OR IGNORE INTO tags SELECT lower(tag) FROM links}",
            "DELETE FROM tags WHERE name = '@'{|; DELETE FROM links WHERE tag NOT IN tags}",
            "DELETE FROM links WHERE note < #",
        ],
        "SELECT * FROM tags; SELECT rowid, * FROM links",
    ),
];

pub(super) struct Schema {
    pub(super) sql: String,
    /// Reads everything.
    pub(super) contents: String,
    statements: Vec<&'static str>,
}

impl Schema {
    pub(super) fn draw(rng: &mut Rng) -> Self {
        let optional = OPTIONAL.iter().filter(|_| rng.one_in(2));
        let parts: Vec<_> = [&NOTES].into_iter().chain(optional).collect();
        Self {
            sql: parts.iter().map(|part| fill(part.0, rng) + ";\n").collect(),
            contents: parts.iter().map(|part| part.2).collect::<Vec<_>>().join("; "),
            statements: parts.iter().flat_map(|part| part.1).copied().collect(),
        }
    }

    pub(super) fn command(&self, rng: &mut Rng) -> String {
        let steps = (0..=rng.below(3)).map(|_| {
            let statement = rng.pick(&self.statements);
            let step = match rng.below(8) {
                0 => format!("SAVEPOINT s; {statement}{{|; RELEASE s|; ROLLBACK TO s}}"),
                _ => statement.to_owned(),
            };
            fill(&step, rng)
        });
        let mut steps: Vec<_> = steps.collect();
        // The library looks for an indexed 'now' at the end of a command, so it comes last. It
        // accepts a command that removes such a row again, which SQLite does not.
        if self.sql.contains("events") && rng.one_in(30) {
            steps.push(fill("UPDATE events SET at = 'now' WHERE id = #", rng));
        }
        steps.join("; ")
    }
}

fn fill(template: &str, rng: &mut Rng) -> String {
    if let Some((before, rest)) = template.split_once('{') {
        let (choices, after) = rest.split_once('}').unwrap();
        let choice = rng.pick(&choices.split('|').collect::<Vec<_>>());
        return fill(&[before, choice, after].concat(), rng);
    }
    let filled = template.chars().map(|sign| match sign {
        '#' => rng.below(16).to_string(),
        '@' => rng.pick(&["red", "fox", "owl", "sea", "elm", "ink"]).to_owned(),
        other => other.to_string(),
    });
    filled.collect()
}
