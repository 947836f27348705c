//! Executes the requests of `raftctl`, which arrive as short text commands on the Raft port.
//!
//! Invariant: unless every connection shows a certificate, or `Config::admin_without_tls` is set, a
//! command can only read the status. The steps of a resync and of a restore are requests of
//! members, which need only the cluster id: see SECURITY.md.

pub(crate) mod replicas;
pub(crate) mod transfer;

use std::str::FromStr;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use slog::info;

use crate::base::logger::ALWAYS;
use crate::base::pb::{self, outcome, refused::Code, response};
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::runtime::driver::requests::handler::Orders;
use crate::types::NodeId;
use transfer::{Transfers, download, upload};

/// The maximum length of the text of a request, in bytes.
const MAX_ORDER: usize = 4096;
/// The prefix of a request that carries a chunk of an uploaded backup. The first line of such a
/// request is the command, and the rest is the chunk.
const UPLOAD: &[u8] = b"upload ";
/// The prefix of the commands about groups.
const GROUPS: &[u8] = b"groups ";

/// The handler of `raftctl` requests on one node.
#[derive(Debug)]
pub(crate) struct Remote {
    mailbox: Mailbox,
    may_act: bool,
    download: Transfers,
    upload: Transfers,
    resyncs: super::resync::Service,
}

impl Remote {
    /// Creates the handler. `own_listener` means that the library accepts the connections, so that
    /// it knows whether they use TLS.
    pub(crate) fn new(mailbox: Mailbox, own_listener: bool) -> Self {
        let config = &mailbox.group.host.config;
        let certified = own_listener && config.tls.as_ref().is_some_and(|tls| !tls.allow_plain);
        let may_act = certified || config.admin_without_tls;
        let (download, upload, resyncs) =
            (Transfers::new(1), Transfers::new(1), Default::default());
        Self { mailbox, may_act, download, upload, resyncs }
    }

    async fn execute(&self, order: &[u8]) -> Result<Bytes> {
        if let Some(order) = order.strip_prefix(GROUPS) {
            let reason = "this node runs a single Raft, not Groups, or has not started yet";
            let groups =
                self.mailbox.group.operations().ok_or(Error::Invalid(reason.to_owned()))?;
            return groups.execute(order, self.may_act).await;
        }
        let mut lines =
            order.splitn(if order.starts_with(UPLOAD) { 2 } else { 1 }, |b| *b == b'\n');
        let (order, piece) = (lines.next().unwrap_or_default(), lines.next());
        let order = std::str::from_utf8(order).ok().filter(|order| order.len() <= MAX_ORDER);
        let words: Vec<&str> = order.unwrap_or_default().split(' ').collect();
        match words[..] {
            ["view"] => Ok(self.mailbox.view_as_leader().into()),
            ["trouble"] => Ok(self.mailbox.trouble().into()),
            ["overview"] => Ok(self.mailbox.overview(&[]).await.into()),
            _ if !self.may_act => Err(read_only()),
            ["piece", id] => self.download.next_piece(number(id)?).await,
            ["upload", id] => {
                let chunk = Bytes::copy_from_slice(piece.ok_or_else(unknown)?);
                self.upload.exchange(number(id)?, chunk).await
            }
            ["within", seconds, ref action @ ..] => {
                let mailbox = self.mailbox.with_timeout(Duration::from_secs(number(seconds)?));
                info!(mailbox.group.host.logger, #ALWAYS, "executing a raftctl command"; "order" => ?action.join(" "));
                Ok(Bytes::from(match *action {
                    ["compare"] => replicas::compare(&mailbox).await?,
                    ["resync", id, ref from @ ..] if from.len() <= 1 => {
                        let from = from.first().map(|from| number(from)).transpose()?;
                        replicas::resync(&self.mailbox, number(id)?, from, mailbox.timeout())
                            .await?
                    }
                    _ => self.act(mailbox, action).await?.to_string(),
                }))
            }
            _ => Err(unknown()),
        }
    }

    /// Executes a `raftctl` action. Returns the index of a snapshot, the id of a download or an
    /// upload, or 0.
    async fn act(&self, mailbox: Mailbox, action: &[&str]) -> Result<u64> {
        match *action {
            ["add-voter", id, addr] => mailbox.add_voter(number(id)?, addr).await?,
            ["add-learner", id, addr] => mailbox.add_learner(number(id)?, addr).await?,
            ["remove", id] => mailbox.remove(number(id)?).await?,
            ["replace", old, new] => mailbox.replace(number(old)?, number(new)?).await?,
            ["promote", id] => mailbox.promote(number(id)?).await?,
            ["demote", id] => mailbox.demote(number(id)?).await?,
            ["transfer"] => mailbox.transfer_leadership(None).await?,
            ["transfer", to] => mailbox.transfer_leadership(number::<NodeId>(to)?).await?,
            ["address", id, addr] => {
                mailbox.update_member(number(id)?, Some(addr.into()), None).await?
            }
            ["prefer", id, weight] => {
                mailbox.set_leader_weight(number(id)?, number(weight)?).await?
            }
            ["reset-time"] => mailbox.reset_time().await?,
            ["snapshot"] => return mailbox.snapshot_now().await,
            ["backup"] => {
                let open = async move { mailbox.open_backup().await };
                return self.download.begin(&self.mailbox, |requests| download(open, requests));
            }
            ["restore"] | ["restore", "foreign"] => {
                let foreign = action.len() > 1;
                let restore =
                    move |file| async move { mailbox.restore_stream(file, foreign).await };
                return self.upload.begin(&self.mailbox, |requests| upload(restore, requests));
            }
            _ => return Err(unknown()),
        }
        Ok(0)
    }
}

pub(crate) fn read_only() -> Error {
    Error::Invalid(
        "this node refuses backups, comparisons and changes from raftctl, because it accepts \
         connections without TLS: set Config::admin_without_tls, or Config::tls without \
         allow_plain, and restart it"
            .to_owned(),
    )
}

pub(crate) fn number<T: FromStr>(word: &str) -> Result<T> {
    word.parse().map_err(|_| unknown())
}

pub(crate) fn unknown() -> Error {
    Error::Invalid(
        "this node does not understand the command: check it, or use the raftctl of its release"
            .to_owned(),
    )
}

#[async_trait]
impl Orders for Remote {
    async fn restore(&self, step: pb::Restore) -> response::Kind {
        super::restore::member::respond(&self.mailbox.group, step).await
    }

    async fn carry_out(&self, order: &[u8]) -> response::Kind {
        // These come from members, like the steps of a restore, and must name the cluster.
        if order.starts_with(super::resync::ORDER) {
            return self.resyncs.respond(&self.mailbox, order).await;
        }
        match self.execute(order).await {
            Ok(reply) => {
                let outcome = pb::Outcome { index: 0, kind: Some(outcome::Kind::Reply(reply)) };
                response::Kind::Proposed(pb::Proposed { outcomes: vec![outcome] })
            }
            Err(error) => {
                let code =
                    if error.outcome_unknown() { Code::UnknownOutcome } else { Code::Invalid };
                let (code, message) = (code.into(), error.to_string());
                response::Kind::Refused(pb::Refused { code, message, ..pb::Refused::default() })
            }
        }
    }
}
