//! The outbox of the manual.

#[path = "../../../../examples/outbox/account.rs"]
#[expect(clippy::print_stderr, reason = "it reports a failure")]
mod account;

use std::collections::BTreeMap;

use account::{Account, Command, Webhook, deliver};
use raftline::testing::cluster::Cluster;
use raftline::{BoxError, Token};
use tokio::sync::watch;

use super::eventually;
use crate::support::{config, within_limit};

/// Drops duplicates by their id, and loses its first response to each.
#[derive(Clone, Default)]
struct Receiver(watch::Sender<BTreeMap<Token, String>>);

#[raftline::async_trait]
impl Webhook for Receiver {
    async fn post(&self, id: Token, text: String) -> Result<(), BoxError> {
        let is_new = self.0.send_if_modified(|all| all.insert(id, text).is_none());
        if is_new { Err("the connection was reset".into()) } else { Ok(()) }
    }
}

#[simulated]
async fn transfers_and_webhooks_count_once_while_each_node_crashes() {
    let receiver = Receiver::default();
    let mut posted = receiver.0.subscribe();
    let mut cluster = Cluster::groups(1, config(), move |_, mut node| {
        let accounts = node.typed("account", |_| Account::default());
        // Twice, as if an old leader had not noticed the new one.
        (0..2).for_each(|_| drop(tokio::spawn(deliver(accounts.clone(), receiver.clone()))));
        (node, accounts)
    });
    cluster.start(3).await.unwrap();
    for id in 1..=3 {
        for name in ["a", "b"] {
            let account = cluster.handle(id).unwrap().open(name).await.unwrap();
            let pay = |to: &str| Command::Transfer { to: to.to_owned(), amount: 10 };
            for (step, command) in (0..).zip([Command::Deposit(20), pay("shop"), pay("#bad")]) {
                account.propose_once([id as u8, step], command).await.unwrap().unwrap();
            }
        }
        cluster.crash(id).await.unwrap();
        cluster.restart(id).unwrap();
    }
    for (name, balance) in [("a", 30), ("b", 30), ("shop", 60)] {
        let account = cluster.handle(1).unwrap().open(name).await.unwrap();
        let is_done = async || account.query(()).await.unwrap().1.is_none();
        eventually(&cluster.mailbox(1).unwrap(), is_done).await;
        assert_eq!(account.query(()).await.unwrap().0, balance, "{name}");
    }
    let posted = within_limit(posted.wait_for(|all| all.len() >= 6)).await.unwrap();
    assert_eq!(Vec::from_iter(posted.values()), ["shop got 10"; 6]);
}

#[test]
fn the_manual_shows_code_that_is_tested() {
    let words = |text: &str| text.replace("pub(crate)", "").split_whitespace().collect::<String>();
    for (start, page, code) in [
        (
            "struct Account",
            include_str!("../../../../docs/election.md"),
            include_str!("../../../../examples/outbox/account.rs"),
        ),
        (
            "async fn split",
            include_str!("../../../../docs/groups.md"),
            include_str!("splitting.rs"),
        ),
    ] {
        let (_, rest) = page.split_once(start).unwrap();
        let (block, _) = rest.split_once("```").unwrap();
        assert!(words(code).contains(&words(block)), "no test has {block}");
    }
}
