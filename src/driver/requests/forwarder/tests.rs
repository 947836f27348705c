//! What became of a forwarded request, for each way in which the transport can answer.

use std::collections::VecDeque;
use std::sync::Mutex;

use async_trait::async_trait;

use super::*;
use crate::config::Config;
use crate::driver::inbox::Classes;
use crate::node::event::Applied;
use crate::pb::refused::Code;
use crate::reply::{Waiter, reply};
use crate::transport::{Handler, Peers, SnapshotStream};
use crate::types::sessions::{Sender, SessionId};
use crate::types::{ClusterId, Identity, Incarnation, Message};

type Answer = Result<pb::Response, TransportError>;

/// Answers calls from a list, and counts them. When the list has ended, it is silent.
#[derive(Debug, Default)]
struct Scripted {
    answers: Mutex<VecDeque<Answer>>,
    calls: Mutex<Vec<pb::Request>>,
    /// There is no connection, ever.
    cut_off: bool,
}

#[async_trait]
impl Transport for Scripted {
    fn start(&self, _handler: Arc<dyn Handler>) -> std::io::Result<()> {
        Ok(())
    }

    fn set_peers(&self, _peers: Peers) {}

    fn send(&self, _messages: Vec<Message>) {}

    async fn send_snapshot(
        &self,
        _message: Message,
        _body: SnapshotStream,
    ) -> Result<(), TransportError> {
        Ok(())
    }

    async fn reach(&self, _addr: &str, _timeout: Duration) -> Result<(), TransportError> {
        if self.cut_off { std::future::pending().await } else { Ok(()) }
    }

    async fn call(&self, _addr: &str, request: pb::Request, _timeout: Duration) -> Answer {
        self.calls.lock().unwrap().push(request);
        let answer = self.answers.lock().unwrap().pop_front();
        let Some(answer) = answer else { return std::future::pending().await };
        answer
    }

    async fn close(&self) {}
}

struct Setup {
    shared: Arc<Shared>,
    transport: Arc<Scripted>,
    forwarder: Forwarder,
}

fn setup(answers: impl IntoIterator<Item = Answer>) -> Setup {
    setup_with(Scripted {
        answers: Mutex::new(answers.into_iter().collect()),
        ..Scripted::default()
    })
}

fn setup_with(transport: Scripted) -> Setup {
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let shared = Arc::new(Shared::new(Config::default(), logger, |_| Ok(())));
    let identity = Identity {
        node_id: 1,
        incarnation: Incarnation::from_u128(1),
        cluster: Some((ClusterId::from_u128(9), 1)),
        boot: 1,
    };
    shared.update_view(|view| view.identity = Some(identity));
    let transport = Arc::new(transport);
    let forwarder = Forwarder::new(shared.clone(), transport.clone());
    Setup { shared, transport, forwarder }
}

fn leader() -> Leader {
    Leader { id: 2, addr: "n2:1".to_owned() }
}

fn proposal(data: &'static [u8]) -> (Proposal, Waiter<Applied>) {
    let (reply, waiter) = reply(None);
    let data = Bytes::from_static(data);
    (Proposal { data, keyed: false, reply, again: Again::Never }, waiter)
}

fn proposed(outcomes: Vec<pb::Outcome>) -> Answer {
    Ok(outcomes::respond(pb::response::Kind::Proposed(pb::Proposed { outcomes })))
}

fn applied(index: u64) -> pb::Outcome {
    outcomes::outcome(Ok(Applied { index, data: vec![7] }), None)
}

fn refused(code: Code) -> pb::Refused {
    pb::Refused { code: code.into(), ..pb::Refused::default() }
}

/// What came back to the inbox.
fn returned(shared: &Shared) -> Vec<Event> {
    let mut classes = Classes::default();
    shared.inbox.take(&mut classes);
    classes.requests
}

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn each_proposal_of_a_batch_gets_its_own_outcome() {
    let none = pb::outcome::Kind::Refused(refused(Code::NoLeader));
    let s = setup([proposed(vec![
        applied(5),
        outcomes::outcome(Err(Error::rejected("no")), None),
        pb::Outcome { index: 0, kind: Some(none) },
    ])]);
    let ((a, wa), (b, wb), (c, _wc)) = (proposal(b"a"), proposal(b"b"), proposal(b"c"));
    s.forwarder.clone().propose(leader(), vec![a, b, c]).await;
    assert_eq!(wa.wait(SECOND).await.unwrap().index, 5);
    assert!(matches!(wb.wait(SECOND).await, Err(Error::Rejected(_))));
    // The one that surely was not applied is tried again, with its caller still waiting.
    assert!(matches!(&returned(&s.shared)[..], [Event::Propose(p)] if &p.data[..] == b"c"));
}

#[tokio::test(start_paused = true)]
async fn what_was_lost_after_sending_is_unknown_and_never_sent_again() {
    let lost = TransportError::Lost { addr: "n2:1".to_owned(), reason: "reset".to_owned() };
    for answer in [Err(lost), proposed(Vec::new()), Ok(pb::Response { kind: None })] {
        let s = setup([answer]);
        let (p, waiter) = proposal(b"a");
        s.forwarder.clone().propose(leader(), vec![p]).await;
        assert!(waiter.wait(SECOND).await.unwrap_err().outcome_unknown());
        assert!(returned(&s.shared).is_empty());
        assert_eq!(s.transport.calls.lock().unwrap().len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn what_was_never_sent_comes_back_unclaimed_after_a_pause() {
    let unreachable =
        TransportError::Unreachable { addr: "n2:1".to_owned(), reason: "refused".to_owned() };
    let s = setup([Err(unreachable)]);
    let (p, waiter) = proposal(b"a");
    let before = Instant::now();
    s.forwarder.clone().propose(leader(), vec![p]).await;
    assert!(before.elapsed() >= s.forwarder.pause());
    let events = returned(&s.shared);
    assert_eq!(events.len(), 1);
    // Its claim was taken back: giving up now is definite.
    assert!(matches!(waiter.wait(SECOND).await, Err(Error::Timeout)));
    let Some(Event::Propose(p)) = events.into_iter().next() else { panic!("no proposal") };
    s.forwarder.clone().propose(leader(), vec![p]).await;
    assert_eq!(s.transport.calls.lock().unwrap().len(), 1, "who gave up is not asked for again");
}

/// R23: every replica recognises such a command, so it is sent again until its outcome is known.
#[tokio::test(start_paused = true)]
async fn a_command_with_a_number_comes_back_when_its_outcome_is_in_doubt() {
    let numbered = || {
        let session = SessionId { origin: 1, start: 2, token: 3 };
        let (mut p, waiter) = proposal(b"a");
        p.again = Again::Of(Arc::new(Sender { session, settled: 5 }), 7);
        p.keyed = true;
        (p, waiter)
    };
    let lost = TransportError::Lost { addr: "n2:1".to_owned(), reason: "reset".to_owned() };
    let late = outcomes::outcome(Err(Error::Overloaded { what: "x", bound: 1 }), None);
    let s = setup([Err(lost), proposed(vec![late]), proposed(vec![applied(9)])]);
    let (mut p, waiter) = numbered();
    for _ in 0..2 {
        s.forwarder.clone().propose(leader(), vec![p]).await;
        let Some(Event::Propose(back)) = returned(&s.shared).pop() else { panic!("it is lost") };
        assert!(back.reply.is_in_doubt());
        p = back;
    }
    s.forwarder.clone().propose(leader(), vec![p]).await;
    assert_eq!(waiter.wait(SECOND).await.unwrap().index, 9);
    for request in s.transport.calls.lock().unwrap().iter() {
        let Some(Kind::Propose(sent)) = &request.kind else { panic!("{request:?}") };
        assert_eq!((&sent.numbers[..], &sent.keyed[..]), (&[7][..], &[0][..]));
    }

    // The leader has applied it before, and only the own Store knows the reply.
    let s = setup([proposed(vec![outcomes::outcome(Err(Error::ReplyLost), None)])]);
    let (mut p, waiter) = numbered();
    let twin = p.reply.twin();
    s.forwarder.clone().propose(leader(), vec![p]).await;
    assert!(returned(&s.shared).is_empty());
    twin.send(Ok(Applied { index: 4, data: Vec::new() }));
    assert_eq!(waiter.wait(SECOND).await.unwrap().index, 4);
}

#[tokio::test(start_paused = true)]
async fn commands_that_wait_for_a_silent_leader_come_back_when_another_one_leads() {
    for cut_off in [false, true] {
        let s = setup_with(Scripted { cut_off, ..Scripted::default() });
        let session = SessionId { origin: 1, start: 2, token: 3 };
        let ((mut numbered, _a), (mut plain, _b)) = (proposal(b"a"), proposal(b"b"));
        plain.again = Again::Allowed;
        numbered.again = Again::Of(Arc::new(Sender { session, settled: 5 }), 7);
        s.forwarder.forward(leader(), Forward::Propose(vec![plain, numbered]));
        // The command without a number comes back only if it was never sent.
        for (leader_id, count) in [(2, 0), (0, 0), (3, 1 + usize::from(cut_off))] {
            s.shared.status.send_modify(|s| s.leader_id = leader_id);
            tokio::time::sleep(SECOND).await;
            let back = returned(&s.shared);
            assert_eq!(back.len(), count, "leader {leader_id}, cut off: {cut_off}");
            let fits =
                |e: &Event| matches!(e, Event::Propose(p) if p.reply.is_in_doubt() != cut_off);
            assert!(back.iter().all(fits));
        }
    }
}

/// A leader whose machine is gone answers no attempt to connect: its callers' deadlines come first.
#[tokio::test(start_paused = true)]
async fn who_gives_up_before_there_is_a_connection_hears_that_nothing_was_done() {
    let s = setup_with(Scripted { cut_off: true, ..Scripted::default() });
    let (p, proposed) = proposal(b"a");
    let (reply_change, changed) = reply::<Changed>(None);
    let (reply_transfer, transferred) = reply::<()>(None);
    let forwarder = || s.forwarder.clone();
    let asked = futures::future::join3(
        forwarder().propose(leader(), vec![p]),
        forwarder().change(leader(), Change::Remove { node_id: 3 }, reply_change),
        forwarder().transfer(leader(), None, reply_transfer),
    );
    tokio::select! {
        _ = asked => panic!("there is no connection"),
        (a, b, c) = futures::future::join3(
            proposed.wait(SECOND), changed.wait(SECOND), transferred.wait(SECOND)
        ) => assert!(matches!(
            (a, b, c), (Err(Error::Timeout), Err(Error::Timeout), Err(Error::Timeout))
        )),
    }
}

#[tokio::test(start_paused = true)]
async fn a_definite_refusal_of_the_leader_reaches_the_caller() {
    let s = setup([Ok(outcomes::respond(pb::response::Kind::Refused(refused(Code::Overloaded))))]);
    let (p, waiter) = proposal(b"a");
    s.forwarder.clone().propose(leader(), vec![p]).await;
    assert!(matches!(waiter.wait(SECOND).await, Err(Error::Overloaded { .. })));
}

#[tokio::test(start_paused = true)]
async fn changes_and_transfers_are_carried_and_come_back_when_nobody_leads() {
    let not_leader =
        || Ok(outcomes::respond(pb::response::Kind::Refused(refused(Code::NotLeader))));
    let s = setup([not_leader(), not_leader()]);
    let (reply_change, _w) = reply(None);
    s.forwarder.clone().change(leader(), Change::Remove { node_id: 3 }, reply_change).await;
    let (reply_transfer, _w) = reply(None);
    s.forwarder.clone().transfer(leader(), Some(3), reply_transfer).await;
    let events = returned(&s.shared);
    assert!(matches!(
        &events[..],
        [
            Event::Change { change: Change::Remove { node_id: 3 }, .. },
            Event::Transfer { to: Some(3), .. }
        ]
    ));
}

#[test]
fn batches_are_split_below_the_message_size_and_a_lone_one_passes() {
    let proposals = |n: usize| (0..n).map(|_| proposal(&[0; 84]).0).collect::<Vec<_>>();
    let sizes = |most| split(proposals(5), most).iter().map(Vec::len).collect::<Vec<_>>();
    assert_eq!(sizes(250), [2, 2, 1]);
    assert_eq!(sizes(10), [1, 1, 1, 1, 1]);
    assert_eq!(sizes(1000), [5]);
}

/// Forwards three commands that need a request each, or one for all. Returns their outcomes, the number of
/// requests, and the number of commands that came back.
async fn in_order(answers: Vec<Answer>, large: bool) -> (Vec<Option<Outcome>>, usize, usize) {
    let s = setup(answers);
    let data =
        Bytes::from(vec![0; if large { s.shared.config.message_size() as usize / 2 } else { 1 }]);
    let command = |_| proposal(b"");
    let (mut all, waiters): (Vec<_>, Vec<_>) = (0..3).map(command).unzip();
    all.iter_mut().for_each(|p| p.data = data.clone());
    s.forwarder.forward(leader(), Forward::Propose(all));
    tokio::time::advance(SECOND).await;
    tokio::time::timeout(SECOND, std::future::pending::<()>()).await.unwrap_err();
    let outcome = |mut w: Waiter<Applied>| {
        Some(w.answer()?.map_or_else(|e| e.outcome(), |_| Outcome::Applied))
    };
    let outcomes = waiters.into_iter().map(outcome).collect();
    let back = match &returned(&s.shared)[..] {
        [Event::ProposeAll(all)] => all.len(),
        other => other.len(),
    };
    let requests = s.transport.calls.lock().unwrap().len();
    (outcomes, requests, back)
}

#[tokio::test(start_paused = true)]
async fn no_command_is_sent_or_sent_again_once_that_could_change_the_order() {
    use Outcome::{Applied, NotApplied, Unknown};
    let not_leader = || outcomes::outcome(Err(Error::NotLeader { leader: None }), None);
    let lost = Err(TransportError::Lost { addr: String::new(), reason: String::new() });
    let after_a_refusal = vec![proposed(vec![applied(5)]), proposed(vec![not_leader()])];
    assert_eq!(in_order(after_a_refusal, true).await, (vec![Some(Applied), None, None], 2, 2));
    let expected = vec![Some(Unknown), Some(NotApplied), Some(NotApplied)];
    assert_eq!(in_order(vec![lost], true).await, (expected, 1, 0));
    let overtaken = vec![proposed(vec![not_leader(), applied(5), not_leader()])];
    assert_eq!(
        in_order(overtaken, false).await,
        (vec![Some(NotApplied), Some(Applied), None], 1, 1)
    );
}
