//! Lets the Store wait for the node's consent before it drops a field (R77).

use std::sync::atomic::Ordering::Relaxed;

use futures::future::BoxFuture;

use crate::config::LONGEST_TIMEOUT;
use crate::consensus::node::event::{ComparisonEvent, Event};
use crate::error::{Error, Result};
use crate::runtime::driver::applier::Applier;
use crate::store::consent::{Consent, Dropping};

impl Consent for Applier {
    fn ask(&self, dropping: Dropping) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let Self { replica, watchdog, slow_calls, .. } = self;
            if dropping.is_of_newer_snapshot(replica.config.program_version) {
                return Ok(());
            }

            let Dropping { index, fields, .. } = dropping;
            while index > watchdog.may_drop_through.load(Relaxed) {
                let fields = fields.clone();
                let event =
                    |reply| Event::Comparison(ComparisonEvent::Dropping { index, fields, reply });
                watchdog.is_asking.store(true, Relaxed);
                let answer = slow_calls.unwatched(replica.ask(LONGEST_TIMEOUT, event)).await;
                watchdog.is_asking.store(false, Relaxed);
                match answer {
                    Ok(through) => watchdog.may_drop_through.store(through.max(index), Relaxed),
                    Err(Error::Timeout) => {}
                    // The node drops the question when it stops.
                    Err(_) => {
                        watchdog.is_given_up.store(true, Relaxed);
                        return Err(Error::ShuttingDown);
                    }
                }
            }
            Ok(())
        })
    }
}

impl Applier {
    /// Call it after a call of the Store, whose error is no failure if the node has stopped it.
    ///
    /// # Errors
    /// `ShuttingDown` in that case.
    pub(crate) fn settle_dropping(&self) -> Result<()> {
        if self.watchdog.is_given_up.load(Relaxed) { Err(Error::ShuttingDown) } else { Ok(()) }
    }
}
