//! What happens to forwarded requests while the leader is silent or far away.

use std::time::Duration;

use super::*;
use crate::call::reply::{Waiter, reply};
use crate::config::Config;
use crate::consensus::node::event::{Again, Applied, Event, Proposal};
use crate::runtime::driver::replica_handle::link::{Sent, direct};
use crate::runtime::driver::tests::{FakeTransport, Wire, membership};
use crate::transport::{Held, SnapshotStream};
use crate::types::deadline::Deadline;
use crate::types::sessions::{Sender, SessionId};
use crate::types::{Message, RaftId};

/// The leader never responds. If it is cut off, it does not even accept a connection.
fn setup(cut_off: bool) -> (Arc<ReplicaHandle>, Forwarder) {
    let replica = ReplicaHandle::for_tests(Config::default()).joined(membership(1, &[1, 2]));
    let transport = Arc::new(FakeTransport::new(if cut_off { Wire::Hangs } else { Wire::Takes }));
    (replica.clone(), Forwarder::new(replica, direct(transport)))
}

fn leader() -> Leader {
    Leader { id: 2, addr: "n2:1".to_owned() }
}

fn proposal(data: &'static [u8]) -> (Proposal, Waiter<Applied>) {
    let (reply, waiter) = reply(None);
    let data = Bytes::from_static(data);
    (Proposal::new(data, reply, Again::Never, Deadline::UNKNOWN), waiter)
}

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn commands_that_wait_for_a_silent_leader_come_back_when_another_one_leads() {
    for cut_off in [false, true] {
        let (replica, mut forwarder) = setup(cut_off);
        let session = SessionId { origin: 1, start: 2, token: 3 };
        let ((mut numbered, _a), (mut plain, _b)) = (proposal(b"a"), proposal(b"b"));
        plain.again = Again::Allowed;
        numbered.again = Again::Of(Arc::new(Sender { session, settled: 5 }), 7);
        forwarder.forward(&leader(), Forward::Propose(vec![plain, numbered]));
        // The command without a number comes back only if it was never sent.
        for (leader_id, count) in [(2, 0), (0, 0), (3, 1 + usize::from(cut_off))] {
            replica.status.send_modify(|s| s.leader_id = leader_id);
            sleep(SECOND).await;
            let back: Vec<_> =
                replica.posted().retries.into_iter().flat_map(|r| r.events).collect();
            assert_eq!(back.len(), count, "leader {leader_id}, cut off: {cut_off}");
            let fits =
                |e: &Event| matches!(e, Event::Propose(p) if p.reply.is_in_doubt() != cut_off);
            assert!(back.iter().all(fits));
        }
    }
}

/// A leader whose machine is gone accepts no connection, so the deadlines of the callers come first.
#[tokio::test(start_paused = true)]
async fn a_timeout_before_there_is_a_connection_means_not_applied() {
    let (_, mut forwarder) = setup(true);
    let (proposal, proposed) = proposal(b"a");
    forwarder.forward(&leader(), Forward::Propose(vec![proposal]));
    let (reply, transferred) = reply(None);
    forwarder.forward(&leader(), Forward::Transfer { to: None, reply });
    let answers = tokio::join!(proposed.wait(SECOND), transferred.wait(SECOND));
    assert!(matches!(answers, (Err(Error::Timeout), Err(Error::Timeout))), "{answers:?}");
}

/// Fails each request after [`DISTANCE`]. Records when it was sent, and how many commands it had.
#[derive(Debug, Default)]
struct Distant(Mutex<Vec<(Instant, usize)>>);

const DISTANCE: Duration = Duration::from_millis(160);

impl Link for Distant {
    fn reach<'a>(&'a self, _: &'a Leader, _: Duration) -> Sent<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    fn call<'a>(
        &'a self,
        _: &'a Leader,
        request: pb::Request,
        _: Duration,
    ) -> Sent<'a, pb::Response> {
        let Some(Kind::Propose(propose)) = request.kind else { unreachable!() };
        lock(&self.0).push((Instant::now(), propose.commands.len()));
        Box::pin(async {
            sleep(DISTANCE).await;
            Ok(pb::Response::default())
        })
    }

    fn snapshot_held(&self, _: RaftId, _: u64) -> Sent<'_, Held> {
        unreachable!()
    }

    fn send_snapshot(&self, _: Message, _: SnapshotStream) -> Sent<'_, ()> {
        unreachable!()
    }
}

#[tokio::test(start_paused = true)]
async fn r63_single_commands_for_a_distant_leader_share_few_evenly_spaced_requests() {
    let link = Arc::new(Distant::default());
    let mut forwarder = Forwarder::new(setup(false).0, link.clone());
    let began = Instant::now();
    let mut waiters = Vec::new();
    for _ in 0..1000 {
        let (proposal, waiter) = proposal(b"a");
        waiters.push(waiter);
        forwarder.forward(&leader(), Forward::Propose(vec![proposal]));
        sleep(Duration::from_millis(1)).await;
    }
    sleep(SECOND).await;
    let sent = lock(&link.0);
    assert_eq!(sent[0], (began, 1), "a lone command does not wait");
    assert_eq!(sent.iter().map(|(_, count)| count).sum::<usize>(), waiters.len());
    assert!(sent.windows(2).all(|pair| pair[1].0 - pair[0].0 <= DISTANCE / 5), "a long pause");
    assert!(sent.windows(25).all(|run| run[24].0 - run[0].0 >= DISTANCE), "too many are open");
}

#[tokio::test(start_paused = true)]
async fn r63_large_ordered_commands_of_two_turns_share_no_request() {
    let link = Arc::new(Distant::default());
    let mut forwarder = Forwarder::new(setup(false).0, link.clone());
    let began = Instant::now();
    let _waiters = [proposal(b""), proposal(b"")].map(|(mut large, waiter)| {
        large.data = vec![0; 100 << 10].into();
        forwarder.forward(&leader(), Forward::Propose(vec![large]));
        waiter
    });
    sleep(SECOND).await;
    assert_eq!(*lock(&link.0), [(began, 1); 2]);
}

#[tokio::test(start_paused = true)]
async fn r63_a_second_batch_leaves_once_it_is_as_large_as_the_open_one() {
    let link = Arc::new(Distant::default());
    let mut forwarder = Forwarder::new(setup(false).0, link.clone());
    let began = Instant::now();
    let mut waiters = Vec::new();
    for count in [3, 1, 1, 1] {
        let (turn, callers): (Vec<_>, Vec<_>) = (0..count).map(|_| proposal(b"a")).unzip();
        waiters.extend(callers);
        forwarder.forward(&leader(), Forward::Propose(turn));
        tokio::task::yield_now().await;
    }
    sleep(SECOND).await;
    assert_eq!(*lock(&link.0), [(began, 3); 2]);
}

#[tokio::test(start_paused = true)]
async fn a_request_lasts_until_its_caller_has_gone() {
    let (replica, mut forwarder) = setup(false);
    let (reply, mut waiter) = replica.admit_command(b"a").expect("the node is idle");
    forwarder.forward(&leader(), Forward::Propose(vec![Proposal { reply, ..proposal(b"a").0 }]));
    sleep(60 * SECOND).await;
    assert!(waiter.answer().is_none());
    drop(waiter);
    sleep(6 * SECOND).await;
    assert_eq!(replica.admission.in_flight(), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_numbered_command_leaves_its_leader_only_when_the_probes_fail() {
    let (replica, mut forwarder) = setup(false);
    replica.status.send_modify(|s| s.leader_id = 2);
    let session = SessionId { origin: 1, start: 2, token: 3 };
    let (mut numbered, _waiter) = proposal(b"a");
    numbered.again = Again::Of(Arc::new(Sender { session, settled: 5 }), 7);
    let began = Instant::now();
    forwarder.forward(&leader(), Forward::Propose(vec![numbered]));
    sleep(60 * SECOND).await;
    assert!(replica.posted().retries.is_empty());
    replica.calls.probed(Path::Forward, began, Err("silent".to_owned()));
    sleep(6 * SECOND).await;
    assert_eq!(replica.posted().retries.len(), 1);
}
