//! Callers behind a load balancer, and the checks of what they were answered.
//!
//! The balancer uses the nodes that are ready, and drains one before it is stopped. A call is sent
//! once. Only while nodes may refuse it is it repeated, with its key.

use std::cell::{Cell, RefCell};
use std::time::{Duration, SystemTime};

use futures::future::try_join_all;
use support::deadline::Deadline;
use tokio::sync::RwLock;
use tokio::time::sleep;

use super::calls::{Admin, Call};
use super::seats::{Command, Outcome, ROW, Receipt, Release, Sales};
use crate::Failure;
use crate::cluster::TIMEOUT;

const CALLERS: u32 = 3;
/// Between two calls of a caller, and between two probes.
pub(super) const PAUSE: Duration = Duration::from_millis(40);
/// How long the balancer holds a call while no node is ready, as during a change of the leader.
const HOLD: Duration = Duration::from_secs(3);
/// An audit repeats one in this many calls with its key.
const REPEAT_EVERY: usize = 37;

#[derive(Clone, Debug)]
struct Acknowledged {
    key: String,
    command: Command,
    receipt: Receipt,
}

pub(super) struct Backend {
    pub(super) http: String,
    /// Each call holds it for reading, so a writer drains the node.
    pub(super) in_use: RwLock<()>,
}

#[derive(Default)]
pub(super) struct Load {
    backends: Vec<Backend>,
    turn: Cell<usize>,
    /// Each call holds it for reading, so a writer pauses the load.
    pub(super) running: RwLock<()>,
    pub(super) may_refuse: Cell<bool>,
    calls: RefCell<Vec<Acknowledged>>,
}

impl Load {
    pub(super) fn new(nodes: Vec<(u64, String)>) -> Self {
        let backend = |(_, http)| Backend { http, in_use: RwLock::default() };
        Self { backends: nodes.into_iter().map(backend).collect(), ..Self::default() }
    }

    pub(super) fn backend(&self, id: u64) -> &Backend {
        &self.backends[id as usize - 1]
    }

    pub(super) fn count(&self, matches: impl Fn(Outcome) -> bool) -> usize {
        self.calls.borrow().iter().filter(|call| matches(call.receipt.outcome)).count()
    }

    /// Ends only if a call fails.
    pub(super) async fn run(&self) -> Result<(), Failure> {
        try_join_all((0..CALLERS).map(|caller| self.buy_rows(caller))).await.map(drop)
    }

    /// Each row has one caller, which therefore knows the right answers.
    async fn buy_rows(&self, caller: u32) -> Result<(), Failure> {
        let mut version = 0;
        for first in (caller * ROW..u32::MAX).step_by((CALLERS * ROW) as usize) {
            let mut commands =
                Vec::from_iter((first..first + ROW).chain([first]).map(Command::Buy));
            commands.extend(
                (version >= Release::NewCommand.version()).then_some(Command::Refund(first)),
            );
            for (step, command) in (1..).zip(commands) {
                sleep(PAUSE).await;
                let _running = self.running.read().await;
                let key = format!("{first}-{step}");
                let receipt = self.call(&Call::Propose { key: key.clone(), command }).await?;
                let is_limited = step == ROW && receipt.version == Release::ChangedRule.version();
                let is_right = match receipt.outcome {
                    Outcome::Sold(_) => step <= ROW && !is_limited,
                    Outcome::TooMany => is_limited,
                    Outcome::Taken => step == ROW + 1,
                    Outcome::Refunded => step == ROW + 2,
                };
                if !is_right || receipt.version < version {
                    let text = format!("after version {version}, {command:?} got {receipt:?}");
                    return Err(text.into());
                }
                version = receipt.version;
                self.calls.borrow_mut().push(Acknowledged { key, command, receipt });
            }
        }
        Ok(())
    }

    async fn call(&self, call: &Call) -> Result<Receipt, Failure> {
        let deadline = Deadline::new(TIMEOUT);
        loop {
            let could_refuse = self.may_refuse.get();
            match self.balance(call).await {
                Err(e) if could_refuse || self.may_refuse.get() => deadline.check(e)?,
                result => return result.map_err(|e| format!("a call has failed: {e}").into()),
            }
            sleep(PAUSE).await;
        }
    }

    async fn balance(&self, call: &Call) -> Result<Receipt, Failure> {
        let deadline = Deadline::new(HOLD);
        loop {
            let turn = self.turn.replace(self.turn.get() + 1);
            let Backend { http, in_use } = &self.backends[turn % self.backends.len()];
            if let Ok(_in_use) = in_use.try_read() {
                match Admin::Ready.send(http).await {
                    Ok(()) => return call.send(http).await,
                    Err(e) => deadline.check(format_args!("no node is ready: {e}"))?,
                }
            }
            sleep(PAUSE).await;
        }
    }

    /// Checks the state of each replica, and the answers to some keys.
    pub(super) async fn audit(&self) -> Result<(), Failure> {
        let _paused = self.running.write().await;
        self.check_sales(None).await?;
        let sample =
            Vec::from_iter(self.calls.borrow().iter().rev().step_by(REPEAT_EVERY).cloned());
        let repeat = |Acknowledged { key, command, receipt }| async move {
            let again = self.call(&Call::Propose { key, command }).await?;
            // The text may have been reworded.
            let result = |r: &Receipt| (r.outcome, r.version, r.time);
            if result(&again) != result(&receipt) {
                let text = format!("{command:?} got {receipt:?}, and its retry {again:?}");
                return Err(text.into());
            }
            Ok(())
        };
        try_join_all(sample.into_iter().map(repeat)).await.map(drop)
    }

    /// Checks that each replica has exactly the sales of the receipts, up to this agreed time.
    pub(super) async fn check_sales(&self, until: Option<SystemTime>) -> Result<(), Failure> {
        for id in (1..).take(self.backends.len()) {
            self.check_node(id, until).await?;
        }
        Ok(())
    }

    pub(super) async fn check_node(
        &self,
        id: u64,
        until: Option<SystemTime>,
    ) -> Result<(), Failure> {
        self.check_found(id, &Call::List.send(&self.backend(id).http).await?, until)
    }

    pub(super) fn check_found(
        &self,
        id: u64,
        found: &Sales,
        until: Option<SystemTime>,
    ) -> Result<(), Failure> {
        let mut expected = Sales::new();
        for Acknowledged { command, receipt, .. } in self.calls.borrow().iter() {
            if until.is_none_or(|until| receipt.time <= until) {
                receipt.outcome.apply(command.seat(), &mut expected);
            }
        }
        let mut seats = expected.keys().chain(found.keys());
        if let Some(seat) = seats.find(|seat| expected.get(seat) != found.get(seat)) {
            let text = format!(
                "callers saw seat {seat} as {:?}, and node {id} has {:?}",
                expected.get(seat),
                found.get(seat)
            );
            return Err(text.into());
        }
        Ok(())
    }
}
