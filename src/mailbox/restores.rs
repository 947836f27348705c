//! The calls of a cluster that has begun empty, and may await a restore (R86).

use std::pin::pin;
use std::time::Duration;

use super::{Call, Mailbox, await_status};
use crate::call::reply::clock::{self, Time};
use crate::error::Error;
use crate::runtime::host::Phase;
use crate::status::gate::{self, Sort, Verdict};

impl Mailbox {
    /// On group 0, waits until the cluster is known to await no restore. Returns what is left of the
    /// timeout. It fails at once if the archive has a former history.
    pub(crate) fn await_service(&self) -> Call<'_, Duration> {
        Box::pin(async move {
            let began = Time::now();
            let mut status = self.replica.status.subscribe();
            let mut limit = pin!(clock::sleep(self.timeout));
            let gate = &self.replica.host.gate;
            while let Some(waiting) = gate.find(Sort::Single, gate::Call::Read, Verdict::Waits) {
                if self.replica.host.phase() >= Phase::Stopping {
                    return Err(Error::ShuttingDown);
                }
                match await_status(&mut status, limit.as_mut()).await {
                    Err(Error::Timeout) if status.borrow().has_leader() => {
                        return Err(waiting.into());
                    }
                    changed => self.explain(changed)?,
                }
            }
            gate.admit(Sort::Single, gate::Call::Read)?;
            Ok(self.timeout.saturating_sub(began.elapsed()))
        })
    }

    /// Lets a single Raft serve calls without a restore, on all its members and for good.
    #[cfg(feature = "archive")]
    pub(crate) async fn begin_service(&self) -> crate::error::Result<()> {
        use crate::call::retry::Retry;
        use crate::consensus::node::event::{Event, RestoreEvent};
        use crate::runtime::host::peer_request::Question;

        let event = |reply| Event::Restore(RestoreEvent::BeginService { reply });
        let mut retry = Retry::every(self.replica.config.heartbeat).within(self.timeout);
        loop {
            let mailbox = self.with_timeout(retry.remaining());
            match mailbox.ask_leader(event, Question::BeginService).await {
                // The leader refuses it while another entry is not committed.
                Err(Error::NotLeader { .. }) if retry.wait().await => {}
                Err(error) => return Err(error),
                // The read brings the commit to the followers at once.
                Ok(()) => return mailbox.catch_up().await.map(drop),
            }
        }
    }
}
