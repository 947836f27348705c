//! Reports the terms that a recovery or a restore has put ahead of the clock (R50). If the replicas
//! of such a group are lost, its successor must still begin above them.

use std::convert::Infallible;

use slog::debug;
use tokio::time::sleep;

use crate::base::system::wall_clock;
use crate::consensus::multi_raft::catalogue::records::{Command, Entry, Leap};
use crate::groups::catalogue::propose;
use crate::groups::shared::GroupsState;
use crate::offline::numbering;

/// The pause between two rounds, in election timeouts. A round reads the status of every replica.
const PAUSE_TIMEOUTS: u32 = 30;

pub(super) async fn run(shared: &GroupsState) -> Infallible {
    loop {
        sleep(shared.config.election_timeout() * PAUSE_TIMEOUTS).await;
        for leap in unreported(shared) {
            if let Err(error) = propose(&shared.root, Command::Leap(leap)).await {
                debug!(shared.hub.host.logger, "a term is not recorded yet"; "reason" => %error);
                break;
            }
        }
    }
}

fn unreported(shared: &GroupsState) -> Vec<Leap> {
    let (catalogue, clock) = (shared.catalogue.read(), numbering::term_of(wall_clock()));
    let leap = |entry: &Entry| {
        let term = shared.hub.hosted(entry.id)?.group.status.borrow().term;
        catalogue.is_leap(entry, term, clock).then_some(Leap { group: entry.id, term })
    };
    catalogue.entries().filter_map(leap).collect()
}
