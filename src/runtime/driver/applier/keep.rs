//! Keeps the state as a backup, before the snapshot of a member that differs replaces it (R49).
//!
//! The comparison of the replicas may be wrong about which side is right, so the old state must not
//! be lost. The node sends `Job::Keep`, and accepts the snapshot only after a report of success.
//!
//! Invariant: each `Job::Keep` produces exactly one `ComparisonEvent::Kept`, unless the Store's view hangs.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;

use futures::FutureExt;
use slog::{error, warn};

use super::Task;
use super::capture::write_view;
use crate::consensus::node::event::{ComparisonEvent, Event};
use crate::consensus::replica::batch::{panicked, reason_of};
use crate::error::{Error, Result};
use crate::runtime::driver::data_dir::random_number;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::store::Store;
use crate::types::{Membership, Position};

impl<S: Store> Task<S> {
    /// Captures the state, and writes it as a backup in the background.
    pub(super) async fn keep(&mut self, position: Position, membership: Membership) {
        let lack = self.shared.disk.lack();
        let has_space = lack.is_none();
        let captured = match lack {
            Some(reason) => Ok(Err(Error::fatal(reason))),
            None => {
                self.name_writer(&membership);
                let call = AssertUnwindSafe(async { self.store.capture().await }).catch_unwind();
                self.shared.slow_calls.watch("capture", position.index, 0, call).await
            }
        };

        self.in_background(move |dir, replica| {
            let write = |capture: Result<_>| {
                let writer = write_view(dir, position, membership, capture?, |_| Ok(()))?;
                Ok(dir.keep_replaced_state(writer, random_number()? as u32)?)
            };
            let kept =
                captured.and_then(|capture| catch_unwind(AssertUnwindSafe(|| write(capture))));

            // The Store itself has failed if there was space, and the error is not one of the disk.
            // `groups::survey` reads `unkept_at` to find such replicas.
            let is_damaged = has_space && !matches!(kept, Ok(Ok(_) | Err(Error::Storage(_))));
            replica.unkept_at.store(if is_damaged { position.index } else { 0 }, Relaxed);

            let panic = |panic: Box<_>| Err(panicked("capture", &*panic));
            report(replica, kept.map_or_else(panic, |kept: Result<_>| kept.map_err(reason_of)));
        });
    }
}

fn report(replica: &ReplicaHandle, kept: Result<PathBuf, String>) {
    match &kept {
        Ok(path) => warn!(replica.logger, "this replica differs from its leader, and needs a \
            snapshot; its own state is kept as a backup"; "backup" => %path.display()),
        Err(reason) => error!(replica.logger, "this replica differs from its leader, and takes no \
            snapshot until its own state is kept as a backup: fix the cause, or replace the node. \
            In a group, `raftctl resync` rebuilds the replica without a backup";
            "error" => reason),
    }
    replica.inbox.complete(Event::Comparison(ComparisonEvent::Kept(kept.is_ok())));
}
