//! Node 3 has a wrong state, and takes that of node 2, which does not lead (R34).

use super::cluster::Cluster;
use crate::call::reply::{Reply, Waiter, reply};
use crate::consensus::node::event::{Event, Freshness, Purpose, ResyncStep, SnapshotEvent};
use crate::consensus::node::integrity::resync::sources;
use crate::error::{Error, Result};
use crate::status::comparison::Difference;
use crate::testing::stepped::disk::File;
use crate::types::sessions::Sessions;
use crate::types::{Index, NodeId};

const TICKET: u64 = 77;

fn ask<T>(c: &mut Cluster, id: NodeId, event: impl FnOnce(Reply<T>) -> Event) -> Result<T> {
    let (reply, mut waiter) = reply(None);
    c.event(id, event(reply));
    waiter.answer().expect("an answer")
}

/// Replicates a command that has a session, and lets every follower learn of its commit.
fn write(c: &mut Cluster, command: &str) {
    c.persist(1, command);
    c.drive(1);
    c.stabilize();
    c.tick_leader(2);
}

/// A cluster in which node 3 differs, also in its newest snapshot.
fn differing(durable: bool) -> Cluster {
    let mut c = Cluster::new(1).bootstrap(3, durable);
    c.elect(1);
    write(&mut c, "a");
    c.at(3).store.state = vec!["wrong".to_owned()];
    ask(&mut c, 3, |reply| {
        Event::Snapshot(SnapshotEvent::Take { purpose: Purpose::Resync, reply })
    })
    .expect("a snapshot");
    c
}

fn pause(c: &mut Cluster) -> (Index, Waiter<()>) {
    let (outcome, decided) = reply(None);
    let step = |reply| Event::Resync(ResyncStep::Pause { ticket: TICKET, outcome, reply });
    (ask(c, 3, step).expect("a pause"), decided)
}

fn offer(c: &mut Cluster) -> (File, Sessions) {
    let position =
        ask(c, 2, |reply| Event::Snapshot(SnapshotEvent::Take { purpose: Purpose::Resync, reply }))
            .expect("a snapshot")
            .position;
    let step = |reply| Event::Resync(ResyncStep::Sessions { index: position.index, reply });
    let sessions = ask(c, 2, step).expect("its sessions");
    (c.at(2).disk.file(position).expect("its file").clone(), sessions)
}

/// Returns the index of the snapshot.
fn deliver(c: &mut Cluster, (file, sessions): (File, Sessions)) -> Index {
    let (meta, sessions) = (Box::new(file.meta.clone()), Box::new(sessions));
    let index = meta.position.index;
    c.at(3).disk.add_file(file);
    c.event(3, Event::Resync(ResyncStep::Install { ticket: TICKET, source: 1, meta, sessions }));
    index
}

fn state(c: &mut Cluster, id: NodeId) -> String {
    c.at(id).store.state.join(" ")
}

#[test]
fn r34_the_log_stays_and_the_store_continues_above_the_snapshot() {
    let mut c = differing(false);
    let (_, mut decided) = pause(&mut c);
    write(&mut c, "b");
    let offered = offer(&mut c);
    // From here on, the quorum needs node 3.
    c.isolate(2);
    write(&mut c, "c");
    c.read(3, Freshness::Stale, "read");
    assert_eq!((state(&mut c, 1), state(&mut c, 3)), ("a b c".into(), "wrong".into()));
    let index = deliver(&mut c, offered);
    assert!(matches!(decided.answer(), Some(Ok(()))));
    assert_eq!(state(&mut c, 3), "a b c");
    let (_, read) = c.answers().pop().expect("the read is answered");
    assert!(matches!(read, Ok(super::calls::Answer::Applied(read)) if read.data == b"a b c"));
    let disk = &c.at(3).disk;
    assert_eq!((disk.durable.compacted.index, disk.durable.last_index()), (index, index + 1));
    assert_eq!(Vec::from_iter(disk.files.keys().map(|(index, _)| *index)), [index]);
    c.restart(3);
    c.tick_all(15);
    assert_eq!(state(&mut c, 3), "a b c");
    let sessions = c.core(1).sessions.current.clone();
    assert_eq!(c.core(3).sessions.current, sessions);
}

#[test]
fn r34_a_snapshot_waits_for_its_entry_and_splits_the_job_that_holds_it() {
    let mut c = differing(false);
    let (_, mut decided) = pause(&mut c);
    c.isolate(3);
    write(&mut c, "b");
    let offered = offer(&mut c);
    write(&mut c, "c");
    deliver(&mut c, offered);
    assert!(decided.answer().is_none());
    c.cut.clear();
    c.tick_leader(4);
    assert_eq!(state(&mut c, 3), "a b c");
}

#[test]
fn r34_a_crash_at_any_write_leaves_the_old_state_or_the_new_one() {
    for (durable, writes) in [false, true].into_iter().flat_map(|d| (0..3).map(move |w| (d, w))) {
        let mut c = differing(durable);
        let (_, _decided) = pause(&mut c);
        write(&mut c, "b");
        let offered = offer(&mut c);
        c.at(3).disk_held = true;
        let index = deliver(&mut c, offered);
        assert_eq!(state(&mut c, 3), "wrong", "the Store waits for the record");
        c.at(3).disk.sync(writes);
        c.restart(3);
        c.tick_all(15);
        assert_eq!(state(&mut c, 3), if writes == 0 { "wrong b" } else { "a b" });
        let compacted = c.at(3).disk.durable.compacted.index;
        assert_eq!(compacted == index, writes > 0, "an older snapshot must not fit the log");
    }
}

#[test]
fn r34_an_idle_cluster_gets_an_entry_because_the_snapshot_must_be_newer_than_the_store() {
    let mut c = differing(true);
    let (_, mut decided) = pause(&mut c);
    let (file, sessions) = offer(&mut c);
    let (meta, sessions) = (Box::new(file.meta), Box::new(sessions));
    c.event(3, Event::Resync(ResyncStep::Install { ticket: TICKET, source: 1, meta, sessions }));
    assert!(matches!(decided.answer(), Some(Err(Error::NotReady { .. }))));

    let (above, _decided) = pause(&mut c);
    let advance = |reply| Event::Resync(ResyncStep::Advance { above, reply });
    assert!(matches!(ask(&mut c, 2, advance), Err(Error::NoLeader)));
    assert_eq!([(); 2].map(|()| ask(&mut c, 1, advance).expect("it leads")), [above + 1; 2]);
    c.tick_leader(4);
    let offered = offer(&mut c);
    assert_eq!((deliver(&mut c, offered), state(&mut c, 3)), (above + 1, "a".into()));
}

#[test]
fn r34_a_pause_ends_before_it_holds_up_the_cluster() {
    type Cause = fn(&mut Cluster);
    let elected: Cause = |c| {
        c.transfer(1, Some(3), "transfer");
        c.drive(1);
        c.stabilize();
    };
    let backlogged: Cause = |c| c.core(3).config.max_apply_lag = 1;
    let stopped: Cause = |c| c.event(3, Event::Stop);
    for (cause, text) in [(elected, "leader"), (backlogged, "max_apply_lag"), (stopped, "down")] {
        let mut c = differing(false);
        let (_, mut decided) = pause(&mut c);
        write(&mut c, "b");
        cause(&mut c);
        c.drive(3);
        let error = decided.answer().expect("it ends").expect_err("without an installation");
        assert!(error.to_string().contains(text), "{error}");
        assert_eq!(state(&mut c, 3), "wrong b");
    }
}

#[test]
fn r34_a_cancelled_resync_installs_nothing_and_its_ticket_expires() {
    let mut c = differing(false);
    let (_, decided) = pause(&mut c);
    let confirm = |c: &mut Cluster, ticket| {
        ask(c, 3, |reply| Event::Resync(ResyncStep::Confirm { ticket, reply })).is_ok()
    };
    assert_eq!([confirm(&mut c, TICKET), confirm(&mut c, 1)], [true, false]);
    write(&mut c, "b");
    let offered = offer(&mut c);
    drop(decided);
    deliver(&mut c, offered);
    assert_eq!((state(&mut c, 3), confirm(&mut c, TICKET)), ("wrong b".into(), false));
}

#[test]
fn r34_a_leader_in_the_minority_is_no_source() {
    let known = |majority: &[NodeId]| Difference { majority: majority.to_vec(), ..<_>::default() };
    assert_eq!(sources(None, 3, 1).expect("the leader"), [1]);
    assert_eq!(sources(Some(&known(&[2, 4, 5])), 3, 1).expect("a majority"), [2, 4, 5]);
    assert_eq!(sources(Some(&known(&[2, 4, 5])), 2, 4).expect("a majority"), [5, 4]);
    let refusal = sources(Some(&known(&[])), 3, 1).expect_err("no majority");
    assert!(refusal.to_string().contains("resync_from"), "{refusal}");
}

#[test]
fn r34_the_sessions_of_the_source_are_installed_with_its_snapshot() {
    let mut c = differing(false);
    let (_, _decided) = pause(&mut c);
    write(&mut c, "b");
    let (file, sessions) = offer(&mut c);
    assert!(!sessions.is_blank());
    let index = deliver(&mut c, (file, sessions.clone()));
    let step = |reply| Event::Resync(ResyncStep::Sessions { index, reply });
    assert_eq!(ask(&mut c, 3, step).expect("its sessions"), sessions);
}

#[test]
fn r34_a_snapshot_of_another_log_or_beyond_a_stalled_log_is_refused() {
    for (is_stalled, text) in [(false, "does not belong"), (true, "does not reach")] {
        let mut c = differing(false);
        let (_, mut decided) = pause(&mut c);
        if is_stalled {
            c.isolate(3);
        }
        write(&mut c, "b");
        let (mut file, sessions) = offer(&mut c);
        file.meta.position.term += u64::from(!is_stalled);
        let (meta, sessions) = (Box::new(file.meta), Box::new(sessions));
        let install = ResyncStep::Install { ticket: TICKET, source: 1, meta, sessions };
        c.event(3, Event::Resync(install));
        for _ in 0..11 * c.core(3).limits.election_tick {
            c.tick_leader(1);
            c.tick(3);
        }
        let error = decided.answer().expect("it ends").expect_err("without an installation");
        assert!(error.to_string().contains(text), "{error}");
    }
}
