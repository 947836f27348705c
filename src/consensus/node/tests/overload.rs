//! R69: a leader holds commands before its log, and refuses those that would come too late.

use std::time::Duration;

use super::cluster::Cluster;
use crate::call::reply::{Waiter, reply};
use crate::consensus::node::effect::Job;
use crate::consensus::node::envelope;
use crate::consensus::node::event::{Again, Applied, Event, Freshness, Proposal, Read, StoreEvent};
use crate::error::Error;
use crate::status::StoreState;
use crate::types::NodeId;
use crate::types::deadline::Deadline;

/// A portion is then 13 commands.
const PER_COMMAND: Duration = Duration::from_millis(10);

/// Three nodes that have measured their Stores. Those now work only when a test lets them.
fn measured() -> Cluster {
    let mut c = Cluster::new(1).led(3);
    c.machines.values_mut().for_each(|m| m.store.per_command = PER_COMMAND);
    for count in [1, 8] {
        offer(&mut c, "first", count, Again::Allowed, None);
    }
    c.tick_all(4);
    c.machines.values_mut().for_each(|m| m.store_held = true);
    c
}

/// Proposes commands on node 1. At its next tick, their callers have `millis` left.
fn offer(
    c: &mut Cluster,
    name: &str,
    count: usize,
    again: Again,
    millis: Option<u64>,
) -> Vec<Waiter<Applied>> {
    let next_tick = c.at(1).next_tick();
    let after = |millis| Deadline::after(next_tick, Duration::from_millis(millis));
    let deadline = millis.map_or(Deadline::UNKNOWN, after);
    let proposal = |number| {
        let (reply, waiter) = reply(None);
        let data = format!("{name}{number}").into();
        (Proposal::new(data, reply, again.clone(), deadline), waiter)
    };
    let (proposals, waiters) = (0..count).map(proposal).unzip();
    c.event(1, Event::ProposeAll(proposals));
    c.stabilize();
    waiters
}

/// How many commands wait for the Store of node 1.
fn backlog(c: &mut Cluster) -> usize {
    let commands = |job: &Job| match job {
        Job::Apply(entries) => entries.iter().flat_map(|e| envelope::commands(&e.data)).count(),
        _ => 0,
    };
    c.at(1).jobs.iter().map(commands).sum()
}

/// Lets the Store of a node apply this many batches.
fn work(c: &mut Cluster, id: NodeId, batches: usize) {
    for _ in 0..batches {
        c.run_store(id, 1);
        c.drive(id);
        c.stabilize();
    }
}

/// Lets the Store of node 1 apply this many batches, of which the last one ends at a tick. Ticks are
/// days apart here, and the leader would take that pause for the work of a running batch.
fn work_until_tick(c: &mut Cluster, batches: usize) {
    work(c, 1, batches - 1);
    c.run_store(1, 1);
    c.tick_leader(1);
}

/// Lets the Store of node 1 apply everything, and returns the commands with this name.
fn finish(c: &mut Cluster, name: &str) -> Vec<String> {
    work(c, 1, 100);
    c.at(1).store.state.iter().filter(|command| command.starts_with(name)).cloned().collect()
}

fn names(name: &str, count: usize) -> Vec<String> {
    (0..count).map(|number| format!("{name}{number}")).collect()
}

/// How many of these calls were shed.
fn shed(waiters: &mut [Waiter<Applied>]) -> usize {
    let answers = waiters.iter_mut().filter_map(Waiter::answer);
    answers.filter(|answer| answer.as_ref().is_err_and(|error| error.is_shed())).count()
}

#[test]
fn r69_a_burst_waits_before_the_log_and_is_applied_although_its_callers_have_gone() {
    let mut c = measured();
    drop(offer(&mut c, "a", 300, Again::Allowed, Some(5000)));
    assert_eq!(backlog(&mut c), 26);
    work(&mut c, 1, 2);
    c.tick_leader(1);
    assert_eq!(finish(&mut c, "a"), names("a", 300));
}

#[test]
fn r69_an_overloaded_leader_refuses_only_what_is_near_its_deadline_and_certainly_not_applied() {
    let mut c = measured();
    let mut late = offer(&mut c, "late", 400, Again::Allowed, Some(500));
    let mut patient = offer(&mut c, "patient", 400, Again::Allowed, Some(1500));
    let mut unknown = offer(&mut c, "unknown", 10, Again::Never, None);
    let (reply, mut retry) = reply(None);
    assert!(reply.begin());
    reply.doubt();
    let deadline = Deadline::after(c.at(1).next_tick(), Duration::ZERO);
    let data = "retry".into();
    c.event(1, Event::Propose(Proposal::new(data, reply, Again::Never, deadline)));

    work_until_tick(&mut c, 4);
    let refused = shed(&mut late);
    assert!(refused > 200, "{refused}");
    assert_eq!((shed(&mut patient), shed(&mut unknown)), (0, 0));
    assert!(retry.answer().is_none());
    let health = c.node(1).status().health;
    assert!(health.starts_with("degraded") && health.contains("[store-overloaded 1]"), "{health}");
    assert!(health.contains(&format!("{refused} were refused")), "{health}");
    assert_eq!(finish(&mut c, "late"), names("late", 400 - refused));

    c.machines.values_mut().for_each(|m| m.store_held = false);
    c.tick_all(60);
    assert!(c.node(1).status().health.starts_with("healthy"));
}

#[test]
fn r69_a_queue_that_just_fits_its_deadlines_is_not_shed() {
    let mut c = measured();
    // After four batches, the rest takes 0.6 s.
    let mut calls = offer(&mut c, "a", 112, Again::Allowed, Some(600));
    work_until_tick(&mut c, 4);
    assert!(c.node(1).awaits_store());
    assert_eq!(shed(&mut calls), 0);
}

#[test]
fn r69_callers_that_need_nearly_all_their_time_are_refused_only_after_a_command_has_come_late() {
    for (earlier_millis, refused) in [(270, 0), (0, 13)] {
        let mut c = measured();
        // After four batches, 26 of these are in the log. If the Store is about to finish 13 of
        // them, the held commands need another 260 ms.
        let _earlier = offer(&mut c, "earlier", 78, Again::Allowed, Some(earlier_millis));
        let mut held = offer(&mut c, "held", 13, Again::Allowed, Some(270));
        work_until_tick(&mut c, 4);
        assert_eq!(backlog(&mut c), 26);
        assert_eq!(shed(&mut held), refused);
    }
}

#[test]
fn r69_one_long_batch_justifies_no_refusal() {
    for earlier_batches in 0..3 {
        let mut c = measured();
        let mut calls = offer(&mut c, "a", 200, Again::Allowed, Some(2500));
        work(&mut c, 1, earlier_batches);
        c.at(1).store.per_command = 20 * PER_COMMAND;
        work_until_tick(&mut c, 1);
        assert_eq!(shed(&mut calls), 0, "{earlier_batches}");
    }
}

#[test]
fn r69_slow_syncs_neither_keep_the_batches_small_nor_shed_a_burst() {
    for syncs in [[2, 400], [400, 400]] {
        let mut c = Cluster::new(1).led(1);
        for millis in syncs {
            c.at(1).store.per_batch = Duration::from_millis(millis);
            c.write(20);
        }
        c.at(1).store_held = true;
        let mut calls = offer(&mut c, "a", 1000, Again::Allowed, Some(3000));
        work_until_tick(&mut c, 3);
        assert_eq!(shed(&mut calls), 0, "{syncs:?}");
        work(&mut c, 1, 8);
        assert_eq!(c.at(1).store.state.last().map(String::as_str), Some("a999"), "{syncs:?}");
    }
}

#[test]
fn r69_the_held_rest_of_a_list_fails_if_a_new_leader_overwrites_its_beginning() {
    let mut c = measured();
    c.isolate(1);
    let mut list = offer(&mut c, "list", 100, Again::Never, Some(5000));
    while c.leader() == Some(1) {
        [2, 3].into_iter().for_each(|id| c.tick(id));
        c.stabilize();
    }
    c.cut.clear();
    c.machines.values_mut().for_each(|m| m.store_held = false);
    c.tick_all(4);
    let is_dropped = |waiter: &mut Waiter<_>| matches!(waiter.answer(), Some(Err(Error::Dropped)));
    assert!(list.iter_mut().all(is_dropped));
}

#[test]
fn r69_other_commands_pass_a_list_unless_it_needs_all_its_time() {
    for (millis, is_passed) in [(60_000, true), (7000, false)] {
        let mut c = measured();
        let _list = offer(&mut c, "list", 300, Again::Never, Some(millis));
        let _other = offer(&mut c, "other", 1, Again::Allowed, Some(5000));
        c.tick_leader(1);
        assert_eq!(finish(&mut c, "list"), names("list", 300));
        assert_eq!(c.at(1).store.state.last().is_some_and(|last| last != "other0"), is_passed);
    }
}

#[test]
fn r69_the_fastest_voter_sets_the_pace() {
    let mut c = measured();
    c.at(2).store_held = false;
    let _calls = offer(&mut c, "a", 300, Again::Allowed, None);
    c.tick_leader(40);
    assert_eq!(backlog(&mut c), 300);
}

#[test]
fn r69_a_leader_that_stops_appends_the_burst_that_it_holds() {
    let mut c = measured();
    let _calls = offer(&mut c, "a", 300, Again::Allowed, Some(5000));
    c.event(1, Event::Stop);
    c.stabilize();
    assert_eq!(finish(&mut c, "a"), names("a", 300));
}

#[test]
fn r15_a_barrier_passes_only_a_store_without_work_whose_callers_read_it() {
    for (is_read_by_callers, has_work) in [(true, false), (true, true), (false, false)] {
        let mut c = Cluster::new(1).led(3);
        c.write(1);
        c.tick_all(4);
        c.at(1)
            .replica
            .as_mut()
            .expect("a running node")
            .node_mut()
            .set_read_by_callers(is_read_by_callers);
        c.at(1).store_held = true;
        c.write(has_work.into());

        let (reply, mut waiter) = reply(None);
        c.event(1, Event::Read(Read::new(None, Freshness::Linearizable, reply)));
        c.stabilize();
        let index = waiter.answer().map(|answer| answer.expect("a barrier").index);
        assert_eq!(index, (is_read_by_callers && !has_work).then(|| c.core(1).commit()));
    }
}

#[test]
fn r15_a_stale_read_passes_a_backlog_but_no_short_queue() {
    let mut c = Cluster::new(1).led(3);
    c.tick_all(4);
    c.at(2).store_held = true;
    let answered = |c: &mut Cluster| {
        c.read(2, Freshness::QUEUED, "barrier");
        c.read(2, Freshness::Stale, "stale");
        c.drive(2);
        work(c, 2, 1);
        let reads = c.answers().into_iter().map(|(call, _)| call.name);
        Vec::from_iter(reads.filter(|name| !name.starts_with("propose")))
    };
    c.write(1);
    c.tick_all(4);
    assert_eq!(answered(&mut c), [""; 0]);
    work(&mut c, 2, 2);
    assert_eq!(c.answers().len(), 2);

    c.write(1);
    while c.node(2).status().store != StoreState::Behind {
        c.event(2, Event::Store(StoreEvent::Busy));
        c.tick_all(1);
        assert!(c.core(2).tick < 100, "the Store never counts as behind");
    }
    assert_eq!(answered(&mut c), ["stale"]);
}
