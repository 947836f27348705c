//! The workload in SQL: the table and the statements that every variant on SQLite runs, and the
//! check that each replica holds the acknowledged writes.

use std::sync::{Arc, Mutex, PoisonError};

use peers::Result;
use serde::{Deserialize, Serialize};

pub const CREATE: &str =
    "CREATE TABLE kv(key INTEGER PRIMARY KEY, value BLOB NOT NULL, writes INTEGER NOT NULL)";
/// The counter reveals a lost or repeated write. It also makes each write change its page: SQLite
/// skips an update that stores the same bytes again.
pub const UPSERT: &str = "INSERT INTO kv VALUES(?1, ?2, 1) \
    ON CONFLICT(key) DO UPDATE SET value = excluded.value, writes = writes + 1";
pub const SELECT: &str = "SELECT value FROM kv WHERE key = ?1";
/// Returns the fields of [`Sums`].
pub const SUMS: &str = "SELECT coalesce(sum(writes), 0) AS writes, \
    coalesce(sum(writes * key), 0) AS keys, \
    coalesce(sum(writes * length(value)), 0) AS bytes FROM kv";

/// Sums over a set of writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sums {
    pub writes: i64,
    pub keys: i64,
    pub bytes: i64,
}

impl Sums {
    fn plus(self, other: Self) -> Self {
        Self {
            writes: self.writes + other.writes,
            keys: self.keys + other.keys,
            bytes: self.bytes + other.bytes,
        }
    }
}

/// What the clients in one process have written, and what its replica holds.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Audit {
    proposed: i64,
    acknowledged: Sums,
    stored: Sums,
}

/// Counts the writes of the clients in this process; clones share the count.
#[derive(Clone, Default)]
pub struct Ledger(Arc<Mutex<Audit>>);

impl Ledger {
    /// Runs the write of a value of `bytes` bytes under `key`, and counts it.
    pub async fn count<T, E>(
        &self,
        key: i64,
        bytes: usize,
        write: impl Future<Output = std::result::Result<T, E>>,
    ) -> std::result::Result<T, E> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).proposed += 1;
        let reply = write.await?;
        let mut audit = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let one = Sums { writes: 1, keys: key, bytes: bytes as i64 };
        audit.acknowledged = audit.acknowledged.plus(one);
        Ok(reply)
    }

    /// The counts so far, beside the result of [`SUMS`] on the local replica.
    pub fn audit(&self, stored: Sums) -> Audit {
        Audit { stored, ..*self.0.lock().unwrap_or_else(PoisonError::into_inner) }
    }
}

/// Checks that every replica holds exactly the acknowledged writes. A write that failed may have
/// taken effect, so after a failure the replicas must only agree on a possible number of writes.
pub fn verify(audits: &[Audit]) -> Result<()> {
    let proposed: i64 = audits.iter().map(|audit| audit.proposed).sum();
    let acknowledged = audits.iter().map(|a| a.acknowledged).fold(Sums::default(), Sums::plus);
    let stored: Vec<_> = audits.iter().map(|audit| audit.stored).collect();
    let is_possible = |sums: &Sums| match proposed == acknowledged.writes {
        true => *sums == acknowledged,
        false => (acknowledged.writes..=proposed).contains(&sums.writes),
    };
    if stored.iter().all(|sums| is_possible(sums) && Some(sums) == stored.first()) {
        return Ok(());
    }
    Err(format!(
        "the rows differ from the writes: {proposed} proposed, {acknowledged:?} acknowledged, and \
         the replicas hold {stored:?}"
    )
    .into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWO: Sums = Sums { writes: 2, keys: 14, bytes: 6 };
    const THREE: Sums = Sums { writes: 3, keys: 15, bytes: 9 };

    /// A leader that has acknowledged [`TWO`], and a follower.
    fn is_accepted(proposed: i64, leader: Sums, follower: Sums) -> bool {
        let leader = Audit { proposed, acknowledged: TWO, stored: leader };
        verify(&[leader, Audit { stored: follower, ..Audit::default() }]).is_ok()
    }

    #[test]
    fn every_replica_must_hold_exactly_the_acknowledged_writes() {
        assert!(is_accepted(2, TWO, TWO));
        assert!(!is_accepted(2, TWO, Sums::default()));
        assert!(!is_accepted(2, THREE, THREE));
        let other_key = Sums { keys: 13, ..TWO };
        assert!(!is_accepted(2, other_key, other_key));
    }

    #[test]
    fn a_failed_write_is_on_all_replicas_or_on_none() {
        assert!(is_accepted(3, TWO, TWO));
        assert!(is_accepted(3, THREE, THREE));
        assert!(!is_accepted(3, THREE, TWO));
        assert!(!is_accepted(3, Sums::default(), Sums::default()));
    }
}
