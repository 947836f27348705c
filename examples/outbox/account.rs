//! An account, and the task that carries out its outbox. docs/election.md#an-outbox explains both.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raftline::groups::{Kind, Leadership};
use raftline::{BoxError, Consistency, Context, Error, Queries, StateMachine, Token};
use serde::{Deserialize, Serialize};

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Account {
    balance: u64,
    /// The work that is not confirmed yet, by the token of the command that caused it.
    outbox: BTreeMap<Token, Work>,
    /// The transfers that have arrived.
    received: BTreeSet<Token>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Work {
    Pay { to: String, amount: u64 },
    Webhook(String),
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Command {
    Deposit(u64),
    Transfer { to: String, amount: u64 },
    // Only the outbox proposes the rest.
    Receive { id: Token, amount: u64 },
    Done(Token),
    Refund(Token),
}

impl StateMachine for Account {
    type Command = Command;
    type Reply = Result<(), String>;

    fn apply(&mut self, command: Command, context: &Context) -> Result<(), String> {
        match command {
            Command::Deposit(amount) => self.credit(amount),
            Command::Transfer { to, amount } => {
                self.balance = self.balance.checked_sub(amount).ok_or("overdrawn")?;
                self.outbox.insert(context.token(), Work::Pay { to, amount });
            }
            Command::Receive { id, amount } => {
                if self.received.insert(id) {
                    self.credit(amount);
                    self.outbox.insert(context.token(), Work::Webhook(format!("got {amount}")));
                }
            }
            Command::Done(id) => drop(self.outbox.remove(&id)),
            Command::Refund(id) => {
                if let Some(Work::Pay { amount, .. }) = self.outbox.remove(&id) {
                    self.credit(amount);
                }
            }
        }
        Ok(())
    }
}

impl Account {
    fn credit(&mut self, amount: u64) {
        self.balance = self.balance.saturating_add(amount);
    }
}

impl Queries for Account {
    type Query = ();
    /// The balance, and the oldest work.
    type Answer = (u64, Option<(Token, Work)>);

    fn query(&self, (): ()) -> Self::Answer {
        (self.balance, self.outbox.first_key_value().map(|(id, work)| (*id, work.clone())))
    }
}

/// The service that is notified, as by an HTTP POST with the id in the header `Idempotency-Key`.
#[raftline::async_trait]
pub(crate) trait Webhook: Send + Sync {
    async fn post(&self, id: Token, text: String) -> Result<(), BoxError>;
}

/// Every node runs this, until it stops.
pub(crate) async fn deliver(accounts: Kind<Account>, webhook: impl Webhook) {
    accounts.while_leading(|leadership| retry(leadership, &accounts, &webhook)).await;
}

async fn retry(leadership: Leadership<Account>, accounts: &Kind<Account>, webhook: &dyn Webhook) {
    while let Err(error) = work(&leadership, accounts, webhook).await {
        eprintln!("the outbox of {:?} will try again: {error}", leadership.group().name());
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

async fn work(
    leadership: &Leadership<Account>,
    accounts: &Kind<Account>,
    webhook: &dyn Webhook,
) -> Result<(), BoxError> {
    let account = leadership.group();
    loop {
        let ((_, oldest), index) = account.query_with((), Consistency::Linearizable).await?;
        let Some((id, work)) = oldest else {
            leadership.changed(index).await; // the group sleeps meanwhile
            continue;
        };
        let end = match work {
            Work::Webhook(text) => {
                webhook.post(id, format!("{} {text}", account.name())).await?;
                Command::Done(id)
            }
            Work::Pay { to, amount } => match accounts.open(&to).await {
                Err(Error::Invalid(_)) => Command::Refund(id), // no group can have this name
                to => {
                    to?.propose(Command::Receive { id, amount }).await??;
                    Command::Done(id)
                }
            },
        };
        account.propose(end).await??;
    }
}
