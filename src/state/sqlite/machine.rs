//! The program's state machine without its type.
//!
//! The writer, the readers and their queue hardly use that type. Without it they are compiled once,
//! and not again for each state machine of a program.
//!
//! Invariant: the database of a `Sqlite<M>` is opened with an `M`.

use std::any::Any;
use std::time::SystemTime;

use super::schema::{Extend, Migrations};
use super::{StateMachine, Transaction};
use crate::error::{Error, Result};

pub(super) struct Machine {
    value: Box<dyn Any + Send + Sync>,
    pub(super) migrations: Migrations,
    pub(super) extend: Extend,
    pub(super) next_wake: fn(&Self, &Transaction<'_>) -> Result<Option<SystemTime>>,
}

impl Machine {
    pub(super) fn new<M: StateMachine>(machine: M) -> Self {
        Self {
            value: Box::new(machine),
            migrations: M::MIGRATIONS,
            extend: M::extend,
            next_wake: |machine, tx| machine.typed::<M>()?.next_wake(tx),
        }
    }

    /// Returns the state machine, for the calls that take or return the program's types.
    ///
    /// # Errors
    /// `Fatal` if it is no `M`, which only a bug in the library can cause.
    pub(super) fn typed<M: StateMachine>(&self) -> Result<&M> {
        self.value.downcast_ref().ok_or_else(another_type)
    }
}

fn another_type() -> Error {
    Error::fatal("the database was opened with another type of state machine")
}
