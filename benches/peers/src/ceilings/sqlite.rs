//! Three bare SQLite writers, each with the upserts of one replica, and without a log or a network.

use std::path::Path;
use std::time::{Duration, Instant};

use peers::Result;
use rusqlite::Connection;

use crate::cluster::{NODES, data_dir};
use crate::kv::KEYS;
use crate::table;

/// The durability and the cache of raftline, and a checkpoint after as much WAL.
const SETTINGS: [(&str, &str); 4] = [
    ("journal_mode", "WAL"),
    ("synchronous", "NORMAL"),
    ("cache_size", "-16384"),
    ("wal_autocheckpoint", "10240"),
];

/// Gives a connection those settings.
pub fn configure(db: &Connection) -> Result<()> {
    Ok(SETTINGS.iter().try_for_each(|(name, value)| db.pragma_update(None, name, value))?)
}

fn write(path: &Path, batch: usize, value: &[u8], window: Duration) -> Result<f64> {
    let mut db = Connection::open(path)?;
    configure(&db)?;
    db.execute(table::CREATE, [])?;
    let mut state = 1_u64;
    let mut commit = |count: usize| {
        let tx = db.transaction()?;
        for _ in 0..count {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            tx.prepare_cached(table::UPSERT)?.execute((((state >> 33) % KEYS) as i64, value))?;
        }
        tx.commit()
    };
    let mut rate = 0.0;
    // The first round is the warm-up.
    for window in [window / 2, window] {
        let (begin, mut rows) = (Instant::now(), 0);
        while begin.elapsed() <= window {
            commit(batch)?;
            rows += batch;
        }
        rate = rows as f64 / begin.elapsed().as_secs_f64();
    }
    Ok(rate)
}

/// The mean rate of the writers, with one row of each client in a transaction.
pub fn rows_per_second(clients: usize, payload: usize, window: Duration) -> Result<f64> {
    let (dir, value) = (data_dir()?, vec![b'x'; payload]);
    let write = &|n: u64| write(&dir.path().join(n.to_string()), clients, &value, window);
    std::thread::scope(|scope| {
        let writers: Vec<_> = (0..NODES).map(|n| scope.spawn(move || write(n))).collect();
        let rates = writers.into_iter().map(|w| w.join().map_err(|_| "a writer has panicked")?);
        Ok(rates.sum::<Result<f64>>()? / NODES as f64)
    })
}
