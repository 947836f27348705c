//! The calls of clients. Each records its result in the ledger, which checks it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::journal::{Journal, Write};
use super::ledger::{Before, Ledger};
use crate::base::lock::lock;
use crate::error::{Error, Outcome, Result};
use crate::groups::Kind;
use crate::mailbox::Mailbox;
use crate::state::typed::MessagePack;
use crate::state::typed::remote::{decode_reply, encode_command};
use crate::storage::log::shared::GroupId;

/// A client of one node.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) journals: Kind<Journal>,
    pub(super) ledger: Arc<Mutex<Ledger>>,
}

impl Client {
    /// What is known now of each group. The first call of a handle may reach a later one than `id`.
    fn before(&self, id: GroupId, name: &'static str) -> impl Fn(GroupId) -> Before + use<> {
        let mut ledger = lock(&self.ledger);
        ledger.of(id, name);
        let known: BTreeMap<_, _> =
            ledger.groups.range(id..).map(|(id, history)| (*id, history.before())).collect();
        move |id| known.get(&id).copied().unwrap_or_default()
    }

    pub(super) async fn write(self, name: &'static str, write: Write, has_key: bool) -> Result<()> {
        let group = self.journals.open(name).await?;
        let (before, number) = (self.before(group.id(), name), write.number);
        let result = match group.mailbox() {
            _ if has_key => group.propose_once(number.to_be_bytes(), write).await,
            Ok(mailbox) if number % 4 == 0 => propose_unnumbered(&mailbox, write).await,
            _ => group.propose(write).await,
        };
        let mut ledger = lock(&self.ledger);
        ledger.check(group.id(), name, |history| match &result {
            Ok(index) => history.wrote(before(group.id()), number, *index),
            Err(error) if error.outcome() == Outcome::NotApplied => history.refused(number),
            Err(_) => {}
        });
        let what = match (&result, group.mailbox().is_ok()) {
            (Ok(_), true) => "acknowledged writes",
            (Ok(_), false) => "routed writes",
            (Err(_), _) => "failed writes",
        };
        ledger.results.push((what, format!("{number} to {name} ({}): {result:?}", group.id())));
        result.map(drop)
    }

    pub(super) async fn read(self, name: &'static str) -> Result<()> {
        let Some(group) = self.journals.get(name).await? else { return Ok(()) };
        let before = self.before(group.id(), name);
        let writes = group.query(()).await?;
        let mut ledger = lock(&self.ledger);
        ledger.check(group.id(), name, |history| history.read(before(group.id()), &writes));
        ledger.results.push(("reads", format!("{name} has {} writes", writes.len())));
        Ok(())
    }

    pub(super) async fn delete(self, name: &'static str) -> Result<()> {
        let known = lock(&self.ledger).named(name);
        *lock(&self.ledger).deletes.entry(name).or_default() += 1;
        let result = self.journals.delete(name).await;
        let mut ledger = lock(&self.ledger);
        if matches!(result, Ok(()) | Err(Error::NoSuchGroup { .. })) {
            known.into_iter().for_each(|id| ledger.of(id, name).is_deleted = true);
            ledger.results.push(("deletes", format!("{name}: {result:?}")));
        }
        result
    }
}

/// Proposes a command without a sequence number, so that no session hides a second copy of it.
async fn propose_unnumbered(mailbox: &Mailbox, write: Write) -> Result<usize> {
    let command = encode_command::<Journal, MessagePack>(write, true)?.bytes;
    let reply = mailbox.propose_many([command]).await.pop().expect("each command has an outcome");
    decode_reply::<Journal, MessagePack>(&reply?)
}
