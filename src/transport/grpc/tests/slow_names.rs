//! A resolver that answers only when the test lets it.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Mutex, mpsc};

use futures::FutureExt;
use tokio::time::{pause, resume, timeout};

use super::*;
use crate::base::lock::lock;
use crate::transport::grpc::lookup::{Found, IfSlow, find};

type Script = Arc<Mutex<mpsc::Receiver<Found>>>;

static SCRIPTS: Mutex<BTreeMap<&str, Script>> = Mutex::new(BTreeMap::new());

/// Blocks until the test gives the result. None if the address has no script.
pub(in crate::transport::grpc) fn scripted(addr: &str) -> Option<Found> {
    let script = lock(&SCRIPTS).get(addr)?.clone();
    let found = lock(&script).recv();
    Some(found.unwrap_or_else(|_| Err("the test has ended".to_owned())))
}

/// Returns a function that ends one look-up of this address.
fn script(addr: &'static str) -> impl Fn(&str) {
    let (results, script) = mpsc::channel();
    lock(&SCRIPTS).insert(addr, Arc::new(Mutex::new(script)));
    move |at| results.send(Ok(vec![at.parse().unwrap()])).unwrap()
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_connection_waits_for_a_look_up_beyond_its_own_timeout() {
    let one = node(1);
    let two = node(2);
    let answer = script("first.test:1");
    let mut reaching = pin!(one.transport.reach("first.test:1", LONG * 2));
    pause();
    timeout(LONG, &mut reaching).await.unwrap_err();
    resume();
    answer(&two.addr);
    reaching.await.unwrap();
}

#[tokio::test]
#[ignore = "real sockets"]
async fn places_waits_for_the_look_up_and_the_call_after_it_does_not() {
    let one = node(1);
    let two = node(2);
    let answer = script("places.test:1");
    let mut places = pin!(one.transport.places("places.test:1"));
    pause();
    timeout(LONG, &mut places).await.unwrap_err();
    resume();
    answer(&two.addr);
    one.transport.call(&places.await[0], info(), LONG).await.unwrap();
}

#[tokio::test]
#[ignore = "real threads"]
async fn callers_share_one_look_up_whose_result_replaces_the_previous() {
    let addr = "shared.test:1";
    let answer = script("shared.test:1");
    for at in ["127.0.0.1:1", "127.0.0.1:2"] {
        let mut all = Vec::from_iter((0..20).map(|_| find(addr, IfSlow::Wait).boxed()));
        assert!(all.iter_mut().all(|one| one.now_or_never().is_none()));
        answer(at);
        all.push(find(addr, IfSlow::UsePrevious).boxed());
        for one in all {
            assert_eq!(timeout(LONG, one).await.unwrap(), Ok(vec![at.parse().unwrap()]));
        }
    }
}
