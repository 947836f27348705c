//! A log that tests the lifetimes of keys. Memory and databases must give the same verdicts (R65).

use crate::store::{Command, Context};
use crate::types::Index;
use crate::types::generated_key::{SHORT_LIVED, chained, key_at};

const QUARTER: u64 = 15 * 60 * 1000;
const DAY: u64 = 96 * QUARTER;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    New,
    Known,
    Refused,
}

#[derive(Debug)]
pub(crate) struct Step {
    context: Context,
    key: Vec<u8>,
    since: Index,
    pub(crate) verdict: Verdict,
}

impl Step {
    pub(crate) fn command(&self) -> Command<'_> {
        Command { since: self.since, ..Command::new(b"x", self.context).with_key(&self.key) }
    }
}

/// The entries from index 2 on. Only the first has protocol version 5. At the end, one key is left.
pub(crate) fn steps() -> Vec<Step> {
    use Verdict::{Known, New, Refused};
    let link = |name: u8, position: u16| chained(&key_at(0, [name; 12]), position);
    let key = |name: u8| link(name, 0);
    let short = |since: Index| since | SHORT_LIVED;
    let late = QUARTER + 1;
    let rows = [
        (0, key(1), short(1), New),
        (0, key(2), 1, New),
        (0, b"order".to_vec(), 1, New),
        // Entries 5 and 6 hold a short-lived chain.
        (0, key(3), short(1), New),
        (0, link(3, 1), short(1), New),
        (0, link(3, 3), short(1), Refused),
        (QUARTER, key(3), short(1), Known),
        (late, key(3), short(1), Refused),
        (late, link(3, 1), short(5), Refused),
        // A new key removes the chain from a database, too.
        (late, key(4), short(6), New),
        (late, key(3), short(1), Refused),
        (late, link(3, 2), short(6), Refused),
        (late, key(5), short(5), Refused),
        // The mark meant nothing in version 5.
        (late, key(1), short(1), Known),
        // The horizon of the other keys has not moved.
        (late, key(6), 1, New),
        (late, b"other".to_vec(), 1, New),
        (DAY, key(2), 1, Known),
        (DAY, b"order".to_vec(), 1, Known),
        // The time is set back, and the key counts from then.
        (DAY, key(7), short(19), New),
        (2 * QUARTER, key(8), short(20), New),
        (3 * QUARTER, key(7), short(19), Known),
        (3 * QUARTER + 1, key(7), short(19), Refused),
        (2 * DAY, key(9), short(23), New),
        (2 * DAY, key(2), 1, Refused),
    ];
    let mut steps = Vec::new();
    for (index, (millis, key, since, verdict)) in (2..).zip(rows) {
        let protocol = if steps.is_empty() { 5 } else { 6 };
        let context = Context { protocol, ..Context::at(index, 1, DAY + millis) };
        steps.push(Step { context, key, since, verdict });
    }
    steps
}
