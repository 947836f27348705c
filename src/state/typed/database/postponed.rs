//! Keeps a wake that has fitted on no replica from delaying each command (R58).
//!
//! A refusal costs a failed write on every member, and a round of the log. So that wake runs again
//! only at the no-ops of the leader, which become rarer while the deadline stays due (R38).
//!
//! A *wake* is a call of the state machine's timer, which runs before the commands of an entry once
//! its deadline is due. A *no-op* is an entry without a command of the program, which the leader
//! appends for a due deadline. The *fingerprint* identifies a wake by its deadline and the version
//! of the program. `batch` calls `reason` before each wake.
//!
//! Invariant: the wait is a record of the database, so a restart and a snapshot keep it.

use std::time::SystemTime;

use super::Records;
use crate::base::protocol::REFUSALS;
use crate::error::Result;
use crate::store::Command;
use crate::store::skipping::Handling;
use crate::store::wake::skip::fingerprint;

/// The record with the fingerprint of the wake. No record of the idempotency keys has this name.
const RECORD: &[u8] = b"w";
const REASON: &str = "it fits on the disk of no replica: free some space";

/// Call it if a wake is due before `first`, the first command of an entry. Returns why the wake
/// must wait, if it must. It also writes or removes the record.
pub(super) fn reason(
    records: &mut impl Records,
    first: &Command<'_>,
    deadline: Option<SystemTime>,
) -> Result<Option<&'static str>> {
    // In an entry of an older protocol version, no wake is refused for lack of space.
    let Some(deadline) = deadline.filter(|_| first.context.protocol >= REFUSALS) else {
        return Ok(None);
    };
    let wake = fingerprint(deadline, first.context.program).to_be_bytes();
    // The members have agreed that the wake before this entry fits on no disk.
    if first.waking == Handling::Refused {
        records.set_record(RECORD, &wake)?;
        return Ok(Some(REASON));
    }

    match records.record(RECORD)? {
        Some(refused) if refused == wake && !first.is_no_op => Ok(Some(REASON)),
        // This is a no-op or another wake, so the wait is over.
        Some(_) => {
            records.remove_record(RECORD)?;
            Ok(None)
        }
        None => Ok(None),
    }
}
