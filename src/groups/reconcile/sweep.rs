//! Discards the drafts that no call of `create_from` completes, so that their names become free.
//!
//! The founder does that after a restart or a dropped call, and the leader of the catalogue if the
//! founder stays silent. A discard that comes too late changes nothing.

use std::collections::BTreeMap;
use std::convert::Infallible;

use slog::debug;
use tokio::time::{Instant, sleep};

use crate::consensus::multi_raft::catalogue::records::Command;
use crate::groups::catalogue::propose;
use crate::groups::shared::GroupsState;
use crate::storage::log::shared::GroupId;

/// A draft is discarded when its founder has been silent for this many further election timeouts.
const SILENT_ELECTIONS: u32 = 3;

pub(super) async fn run(shared: &GroupsState) -> Infallible {
    let GroupsState { hub, root, config, .. } = shared;
    let patience = config.election_timeout() * SILENT_ELECTIONS;
    let mut silent_since: BTreeMap<GroupId, Instant> = BTreeMap::new();
    loop {
        sleep(config.heartbeat * 2).await;

        let before = std::mem::take(&mut silent_since);
        let mut due = Vec::new();
        for entry in shared.catalogue.read().drafts() {
            if let Some(call) = shared.own_draft(entry) {
                if !shared.drafts.is_running(call) {
                    due.push(entry.id);
                }
            } else if root.replica.leads() && !entry.founders.iter().any(|node| hub.hears(*node)) {
                let since = before.get(&entry.id).copied().unwrap_or_else(Instant::now);
                silent_since.insert(entry.id, since);
                if since.elapsed() >= patience {
                    due.push(entry.id);
                }
            }
        }

        for group in due {
            if let Err(error) = propose(root, Command::Discard(group)).await {
                debug!(hub.host.logger, "an unfinished group is not removed yet"; "reason" => %error);
                break;
            }
        }
    }
}
