//! The state of one tenant. It knows nothing of other tenants, or of groups.

use std::collections::BTreeMap;

use raftline::{Context, Queries, StateMachine};
use serde::{Deserialize, Serialize};

/// The total of each meter.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Usage(BTreeMap<String, u64>);

/// Adds an amount to a meter, which begins at 0.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Add {
    pub(crate) meter: String,
    pub(crate) amount: u64,
}

impl StateMachine for Usage {
    type Command = Add;
    /// The new total. None if it would overflow: then nothing has changed.
    type Reply = Option<u64>;

    fn apply(&mut self, Add { meter, amount }: Add, _: &Context) -> Option<u64> {
        let total = self.0.entry(meter).or_default();
        *total = total.checked_add(amount)?;
        Some(*total)
    }
}

impl Queries for Usage {
    type Query = ();
    type Answer = Self;

    fn query(&self, (): ()) -> Self {
        self.clone()
    }
}
