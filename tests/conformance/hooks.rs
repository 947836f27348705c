//! Lets a case stop a query or a digest of the model, or change one of its rules. All clusters share
//! the process, so a state or a command names its hook by a unique number.

use std::collections::BTreeMap;
use std::sync::{Mutex, mpsc};

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Point {
    Query,
    Digest,
    Rule,
}

/// The model continues once this is dropped.
pub(crate) type Stop = mpsc::Sender<()>;

static HOOKS: Mutex<BTreeMap<(Point, u64), UnboundedSender<Stop>>> = Mutex::new(BTreeMap::new());

/// The hook is set until the receiver is dropped.
pub(crate) fn set(point: Point, number: u64) -> UnboundedReceiver<Stop> {
    let (sender, receiver) = unbounded_channel();
    HOOKS.lock().unwrap().insert((point, number), sender);
    receiver
}

fn find(point: Point, number: Option<u64>) -> Option<UnboundedSender<Stop>> {
    HOOKS.lock().unwrap().get(&(point, number?)).filter(|hook| !hook.is_closed()).cloned()
}

pub(crate) fn is_set(point: Point, number: Option<u64>) -> bool {
    find(point, number).is_some()
}

/// Blocks while the case holds the [`Stop`].
pub(crate) fn pass(point: Point, number: Option<u64>) {
    let (stop, dropped) = mpsc::channel();
    if find(point, number).is_some_and(|hook| hook.send(stop).is_ok()) {
        dropped.recv().unwrap_err();
    }
}
