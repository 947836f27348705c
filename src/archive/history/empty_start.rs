//! Decides whether a cluster that has begun empty may serve calls, or awaits a restore (R86).
//!
//! `watch` runs on every node. It ends the wait of its own node if the destination has no other
//! cluster. The wait of all nodes ends with the first command or group, a restore, or
//! `History::abandon`, which the event loop and `groups` notice.
//!
//! Invariant: a node that has found a former history does not look again, so a destination that is
//! unmounted later does not open the cluster.

use std::convert::Infallible;
use std::future::pending;

use futures::FutureExt;
use slog::debug;
use tokio::time::{sleep, timeout};

use super::former::{Former, latest, others};
use crate::archive::format::reason;
use crate::archive::member::Member;
use crate::consensus::node::event::{Event, RestoreEvent};
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::status::alarm::Kind;
use crate::status::gate::{EMPTY_START, State};

/// A destination that has not answered after this many election timeouts is reported. The leader of
/// a cluster that may serve waits as long for a first command, which makes its own record needless.
const PATIENCE: u32 = 5;

const NEW_CLUSTER: &str =
    "If this cluster is meant to be new, run `raftctl restore --abandon --yes`";

pub(in crate::archive) async fn watch(member: &Member, root: &Mailbox) -> Infallible {
    let replica = &root.replica;
    let mut status = root.watch();
    tokio::select! {
        biased;
        () = status.wait_for(|_| !replica.may_await_restore()).map(drop) => {
            // The check may have raised its alarm just after the wait had ended.
            replica.set_alarm(Kind::AwaitsRestore, None);
            return pending().await;
        }
        () = check(member, root) => {}
    }

    if replica.is_catalogue() {
        replica.end_wait_for_restore();
    } else {
        replica.inbox.complete(Event::Restore(RestoreEvent::NoFormerHistory));
    }
    // Without this record, each restart before the first command would wait for the destination.
    loop {
        sleep(replica.config.election_timeout() * PATIENCE).await;
        if replica.leads() && mark(member, root, None).await {
            return pending().await;
        }
    }
}

/// Returns once the destination is known to have no other cluster.
async fn check(member: &Member, root: &Mailbox) {
    let replica = &root.replica;
    let pause = replica.config.election_timeout();
    let hint = replica.config.raftctl_hint();
    let report = |cause: &str| {
        let text = format!(
            "this cluster has begun empty, and serves no calls until it has looked for the history \
             of a former one in its archive: {cause}. Fix the destination. {NEW_CLUSTER}{hint}"
        );
        advance(root, State::ArchiveUnread, text);
    };

    // A node that has restarted or joined may not know the first command yet.
    while root.catch_up().await.is_err() {
        sleep(replica.config.heartbeat).await;
    }

    let Former { cluster, note } = loop {
        let mut search = Box::pin(find(member));
        let found = match timeout(pause * PATIENCE, &mut search).await {
            Ok(found) => found,
            Err(_) => {
                if replica.host.gate.has(&[State::NewCluster]) {
                    report("the destination does not answer");
                }
                search.await
            }
        };
        match found {
            Ok(None) => return,
            Ok(Some(former)) => break former,
            Err(error) => report(&reason(error)),
        }
        sleep(pause).await;
    };

    let text = format!(
        "no call is served, because {note}{hint}. {NEW_CLUSTER}, or restart it with a destination \
         of its own"
    );
    advance(root, State::FormerHistory, text);
    while replica.is_catalogue() && !mark(member, root, Some(&cluster)).await {
        sleep(pause).await;
    }
    pending().await
}

/// Publishes why the cluster still waits, unless the wait has ended meanwhile.
fn advance(root: &Mailbox, state: State, text: String) {
    root.replica.host.gate.change(|refusals| {
        let current = refusals.iter_mut().filter(|refusal| EMPTY_START.contains(&refusal.state));
        current.for_each(|refusal| *refusal = state.because(&text));
    });
    root.replica.set_alarm(Kind::AwaitsRestore, Some(text));
}

async fn find(member: &Member) -> Result<Option<Former>> {
    let destination = member.archive.objects.brief();
    latest(&destination, &others(member, &destination).await?, u64::MAX).await
}

/// Records in the log whether the cluster awaits the history of a former one. Returns whether that
/// has succeeded.
async fn mark(member: &Member, root: &Mailbox, former: Option<&str>) -> bool {
    let marked: Result<(), Error> = async {
        match member.program.journal(root.timeout())? {
            Some(journal) => journal.mark_start(former).await,
            None => root.begin_service().await,
        }
    }
    .await;
    if let Err(error) = &marked {
        debug!(root.replica.logger, "the start of the cluster is not recorded yet"; "reason" => %error);
    }
    marked.is_ok()
}
