//! A replica of a group writes its records again, so that the shared log can drop the old ones.

use std::sync::mpsc;

use super::cluster::Cluster;
use crate::call::reply::reply;
use crate::consensus::node::event::{Event, Purpose, SnapshotEvent};

/// Sends the message of each line that is logged as an error.
struct Errors(mpsc::Sender<String>);

impl slog::Drain for Errors {
    type Ok = ();
    type Err = mpsc::SendError<String>;

    fn log(&self, record: &slog::Record<'_>, _: &slog::OwnedKVList) -> Result<(), Self::Err> {
        if record.level().is_at_least(slog::Level::Error) {
            self.0.send(record.msg().to_string())?;
        }
        Ok(())
    }
}

#[test]
fn r36_a_rewrite_replaces_a_sound_snapshot_and_logs_no_error() {
    let mut c = Cluster::new(1).led(1);
    c.write(3);
    let (reply, _waiter) = reply(None);
    c.event(1, Event::Snapshot(SnapshotEvent::Take { purpose: Purpose::Backup, reply }));
    let (sender, errors) = mpsc::channel();
    c.core(1).logger = slog::Logger::root(slog::Fuse(Errors(sender)), slog::o!());

    c.node(1).rewrite();
    assert!(c.core(1).cache().snapshot_is_lost());
    c.tick_all(2);

    assert!(!c.core(1).cache().snapshot_is_lost(), "a new snapshot has been taken");
    assert_eq!(errors.try_iter().collect::<Vec<_>>(), Vec::<String>::new());
}
