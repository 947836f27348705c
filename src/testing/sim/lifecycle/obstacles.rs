//! The writes that the Store of one machine cannot apply.

use crate::error::Error;
use crate::store::Command;
use crate::store::space::OutOfSpace;
use crate::types::Index;

/// Why a Store cannot apply a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// The Store returns a fatal error.
    Bug,
    /// The Store returns [`OutOfSpace`], which may name the command.
    NoSpace { names_command: bool },
}

/// What a scenario shares with the Stores of one machine, across their restarts.
#[derive(Clone, Debug, Default)]
pub(super) struct Obstacle {
    /// The number of the write that cannot be applied.
    pub(super) write: Option<(u64, Cause)>,
    /// The entry of that write, once the Store has tried it.
    pub(super) met_at: Option<Index>,
    /// Whether the Store has returned a fatal error since its node was started.
    pub(super) has_failed: bool,
}

impl Obstacle {
    /// The offset in this batch at which the Store stops, and its error.
    pub(super) fn meet(&mut self, batch: &[Command<'_>]) -> Option<(usize, Error)> {
        assert!(!self.has_failed, "R3: a Store is called after its failure");
        let (write, cause) = self.write?;
        let at = batch.iter().position(|command| command.data == write.to_be_bytes())?;
        let context = batch[at].context;
        self.met_at = Some(context.index);
        self.has_failed = cause == Cause::Bug;
        let error = match cause {
            Cause::Bug => Error::fatal("the Store has a bug"),
            Cause::NoSpace { names_command } => {
                let position = names_command.then_some(context.offset);
                OutOfSpace { position, ..OutOfSpace::default() }.into()
            }
        };
        Some((at, error))
    }
}
