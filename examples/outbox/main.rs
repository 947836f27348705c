//! A transfer between two groups and a webhook, both through an outbox: see docs/election.md#an-outbox.
//!
//! `cargo run --example outbox --features groups`
#![allow(clippy::print_stdout, reason = "an example")]

#[expect(clippy::print_stderr, reason = "it reports a failure")]
mod account;

use account::{Account, Command, Webhook, deliver};
use raftline::{BoxError, Config, Error, Groups, Token};
use tokio::sync::mpsc;

/// A channel stands in for the other service.
#[raftline::async_trait]
impl Webhook for mpsc::Sender<(Token, String)> {
    async fn post(&self, id: Token, text: String) -> Result<(), BoxError> {
        Ok(self.send((id, text)).await?)
    }
}

#[tokio::main]
async fn main() -> raftline::Result<()> {
    let dir = tempfile::tempdir()?;
    let config = Config { data_dir: Some(dir.path().into()), ..Config::default() };
    let mut node = Groups::new("127.0.0.1:0", raftline::tracing_logger(), config)?;
    let accounts = node.typed("account", |_name| Account::default());
    let (webhook, mut posted) = mpsc::channel::<(Token, String)>(1);
    tokio::spawn(deliver(accounts.clone(), webhook));
    let program = async {
        let ada = accounts.open("ada").await?;
        for command in [Command::Deposit(100), Command::Transfer { to: "bob".into(), amount: 30 }] {
            ada.propose(command).await?.map_err(Error::Rejected)?;
        }
        let (id, text) = posted.recv().await.ok_or(Error::ShuttingDown)?;
        println!("webhook {id}: {text}");
        for name in ["ada", "bob"] {
            println!("{name} has {}", accounts.open(name).await?.query(()).await?.0);
        }
        Ok(())
    };
    node.start_with(1, [""; 0], program).await
}
