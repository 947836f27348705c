//! The versions of SQLite, and the version of the program while a migration is pending.

use super::cluster::Cluster;
use crate::consensus::node::event::{Database, Event};
use crate::status::Level;

#[test]
fn every_member_names_an_older_sqlite_and_stays_healthy() {
    let mut c = Cluster::new(1).led(3);
    let runs = |sqlite| Event::Database(Database { sqlite, ..Database::default() });
    // Node 3 reports none.
    c.event(1, runs(3_037_002));
    c.event(2, runs(3_040_001));
    c.tick_all(10);
    for id in 1..=3 {
        let health = c.node(id).status().health();
        assert_eq!((health.level, health.problems.len()), (Level::Healthy, 1), "{health}");
        assert!(health.to_string().contains("node 1 runs SQLite 3.37.2 and node 2 runs 3.40.1"));
    }
    c.event(1, runs(3_040_001));
    c.tick_all(10);
    assert!((1..=3).all(|id| c.node(id).status().health().problems.is_empty()));
}

#[test]
fn the_program_version_does_not_pass_a_pending_migration_unless_the_database_is_empty() {
    for (schema, pending, raised) in
        [(10, Some(20), 10), (10, Some(21), 20), (20, None, 20), (0, Some(10), 20)]
    {
        let mut c = Cluster::new(1).led(3);
        c.event(1, Event::Database(Database { sqlite: 0, schema, pending }));
        (1..=3).for_each(|id| c.core(id).limits.program = 20);
        c.tick_all(10);
        assert_eq!(c.node(2).status().program_version, raised, "{schema} {pending:?}");
    }
}
