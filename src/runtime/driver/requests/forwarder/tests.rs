//! What happens to forwarded requests while the leader is silent.

use std::time::Duration;

use super::*;
use crate::call::reply::{Waiter, reply};
use crate::config::Config;
use crate::consensus::node::event::{Again, Applied, Event, Proposal};
use crate::runtime::driver::tests::{FakeTransport, Wire, membership};
use crate::types::sessions::{Sender, SessionId};

/// The leader never responds. If it is cut off, it does not even accept a connection.
fn setup(cut_off: bool) -> (Arc<ReplicaHandle>, Forwarder) {
    let replica = ReplicaHandle::for_tests(Config::default()).joined(membership(1, &[1, 2]));
    let transport = Arc::new(FakeTransport::new(if cut_off { Wire::Hangs } else { Wire::Takes }));
    (
        replica.clone(),
        Forwarder {
            replica,
            link: crate::runtime::driver::replica_handle::link::direct(transport),
        },
    )
}

fn leader() -> Leader {
    Leader { id: 2, addr: "n2:1".to_owned() }
}

fn proposal(data: &'static [u8]) -> (Proposal, Waiter<Applied>) {
    let (reply, waiter) = reply(None);
    let data = Bytes::from_static(data);
    (Proposal { data, keyed: false, reply, again: Again::Never }, waiter)
}

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn commands_that_wait_for_a_silent_leader_come_back_when_another_one_leads() {
    for cut_off in [false, true] {
        let (replica, forwarder) = setup(cut_off);
        let session = SessionId { origin: 1, start: 2, token: 3 };
        let ((mut numbered, _a), (mut plain, _b)) = (proposal(b"a"), proposal(b"b"));
        plain.again = Again::Allowed;
        numbered.again = Again::Of(Arc::new(Sender { session, settled: 5 }), 7);
        forwarder.forward(&leader(), Forward::Propose(vec![plain, numbered]));
        // The command without a number comes back only if it was never sent.
        for (leader_id, count) in [(2, 0), (0, 0), (3, 1 + usize::from(cut_off))] {
            replica.status.send_modify(|s| s.leader_id = leader_id);
            tokio::time::sleep(SECOND).await;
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
    let (_, forwarder) = setup(true);
    let (proposal, proposed) = proposal(b"a");
    forwarder.forward(&leader(), Forward::Propose(vec![proposal]));
    let (reply, transferred) = reply(None);
    forwarder.forward(&leader(), Forward::Transfer { to: None, reply });
    let answers = tokio::join!(proposed.wait(SECOND), transferred.wait(SECOND));
    assert!(matches!(answers, (Err(Error::Timeout), Err(Error::Timeout))), "{answers:?}");
}
