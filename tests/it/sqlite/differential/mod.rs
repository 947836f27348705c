//! Random schemas and commands on plain SQLite, and on replicas that restart, restore and batch
//! differently. `RAFTLINE_SEED=n` repeats one seed, and `RAFTLINE_SEEDS=n` runs more.

mod draw;

use raftline::Error;
use raftline::testing::rng::Rng;
use rusqlite::Connection;

use super::{Replica, select};
use crate::support::sized;
use draw::Schema;

const ROUNDS: usize = 5;
const COMMANDS: usize = 100;

/// One transaction. None if it has failed.
fn on_plain(db: &Connection, script: &str) -> Option<String> {
    let reply = in_transaction(db, script);
    // Older versions of FTS5 keep a setting in the connection through a rollback.
    if script.contains("(texts, rank)") {
        db.execute_batch("PRAGMA writable_schema = RESET").unwrap();
    }
    reply
}

fn in_transaction(db: &Connection, script: &str) -> Option<String> {
    let (tx, mut values) = (db.unchecked_transaction().unwrap(), Vec::new());
    for sql in script.split("; ") {
        select(&|sql| db.prepare_cached(sql), sql, &mut values).ok()?;
        // A trigger has rolled it back, and the error was discarded.
        if db.is_autocommit() {
            return None;
        }
    }
    tx.commit().ok().map(|()| values.join(" "))
}

/// Returns the number of commands that were not refused.
async fn run(seed: u64) -> usize {
    let rng = &mut Rng::new(seed);
    let schema = Schema::draw(rng);
    let case = format!("RAFTLINE_SEED={seed}\n{}", schema.sql);
    let plain = Connection::open_in_memory().unwrap();
    let start = "PRAGMA foreign_keys = ON; CREATE TABLE s(id INTEGER PRIMARY KEY AUTOINCREMENT)";
    plain.execute_batch(&format!("{start}; {}", schema.sql)).expect(&case);
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let (mut replicas, mut applied) = (Vec::new(), 0);
    for dir in &dirs {
        replicas.push(Replica::with(dir.path(), &schema.sql).await);
    }
    for _ in 0..ROUNDS {
        let scripts: Vec<_> = (0..COMMANDS).map(|_| schema.command(rng)).collect();
        let scripts: Vec<_> = scripts.iter().map(String::as_str).collect();
        let expected: Vec<_> = scripts.iter().map(|script| on_plain(&plain, script)).collect();
        applied += expected.iter().flatten().count();
        let contents = on_plain(&plain, &schema.contents).expect(&case);
        let mut digests = Vec::new();
        for (replica, most) in replicas.iter_mut().zip([1, 8, COMMANDS as u64]) {
            let size = 1 + rng.below(most) as usize;
            for (batch, expected) in scripts.chunks(size).zip(expected.chunks(size)) {
                for (n, reply) in replica.batch(batch).await.iter().enumerate() {
                    let runs = matches!(reply, Ok(_) | Err(Error::Rejected(_)));
                    assert!(runs, "{case}{batch:#?}: {reply:?}");
                    let (done, plain) = (&batch[..=n], expected[n].as_ref());
                    assert_eq!(reply.as_ref().ok(), plain, "{case}{done:#?}: {reply:?}");
                }
            }
            assert_eq!(replica.read(&schema.contents).await, contents, "{case}");
            digests.push(replica.digest().await);
        }
        assert_eq!(digests, [digests[0]; 3], "{case}");
        let n = 1 + rng.below(2) as usize;
        drop(replicas.remove(n));
        replicas.insert(n, Replica::open(dirs[n].path()).await);
        let (index, snapshot) = (replicas[0].index, replicas[0].snapshot().await);
        replicas[3 - n].restore(index, &snapshot).await.expect(&case);
    }
    applied
}

#[simulated]
async fn r53_replicas_answer_as_plain_sqlite_does() {
    let number = |name| std::env::var(name).ok().map(|value| value.parse::<u64>().unwrap());
    let all = 0..number("RAFTLINE_SEEDS").unwrap_or(sized(1, 2));
    for seed in number("RAFTLINE_SEED").map_or(all, |seed| seed..seed + 1) {
        let applied = run(seed).await;
        assert!(applied > ROUNDS * COMMANDS / 4, "RAFTLINE_SEED={seed}: only {applied} applied");
    }
}
