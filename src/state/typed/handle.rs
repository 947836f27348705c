//! Proposals and reads in the types of a [`StateMachine`].

use std::fmt;
use std::sync::TryLockError;

use super::codec::{Checked, decode_stored, encode_checked};
use super::{Codec, Machine, MessagePack, Replicated, StateMachine, depth, lost_reply};
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::types::Index;

/// Proposes commands to a replicated [`StateMachine`], and reads it. Cheap to clone.
pub struct Handle<M, C = MessagePack> {
    pub(super) mailbox: Mailbox,
    pub(super) shared: Machine<M, C>,
}

impl<M, C> Clone for Handle<M, C> {
    fn clone(&self) -> Self {
        Self { mailbox: self.mailbox.clone(), shared: self.shared.clone() }
    }
}

impl<M, C> fmt::Debug for Handle<M, C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handle").field("mailbox", &self.mailbox).finish_non_exhaustive()
    }
}

impl<M: Replicated, C: Codec> Handle<M, C> {
    /// Replicates a command, and returns the reply of [`StateMachine::apply`].
    ///
    /// # Errors
    /// As [`Mailbox::propose`]: [`Error::outcome`] reports whether the command took effect.
    /// `NotReady` if a member runs a program that is too old for the command
    /// ([`StateMachine::needs`]), or a release that cannot decode it. `Invalid` if the command
    /// changes when it is encoded and decoded again.
    pub async fn propose(&self, command: M::Command) -> Result<M::Reply> {
        let (mailbox, command) = self.prepare(command).await?;
        Self::decode(&mailbox.propose(command).await?)
    }

    /// Like [`Handle::propose`], with an idempotency key that makes retries safe: see
    /// [`Mailbox::propose_once`]. Only the key is compared, so a different command with a known key
    /// gets the reply to the first one.
    ///
    /// # Errors
    /// As [`Mailbox::propose_once`].
    #[doc(alias = "idempotency")]
    pub async fn propose_once(
        &self,
        key: impl AsRef<[u8]>,
        command: M::Command,
    ) -> Result<M::Reply> {
        let (mailbox, command) = self.prepare(command).await?;
        Self::decode(&mailbox.propose_once(key, command).await?.data)
    }

    /// Encodes a command, and waits until every member can read it. Returns a mailbox with the rest
    /// of the deadline.
    async fn prepare(&self, command: M::Command) -> Result<(Mailbox, Vec<u8>)> {
        let program = M::required_version(&command);
        let Checked { bytes, protocol } = match encode_checked::<_, C>(&command) {
            Ok(checked) => checked,
            Err(reason) => {
                // Dropping a deeply nested value also recurses, and needs the larger stack.
                depth::with_stack(depth::MAX_STORED_DEPTH, || drop(command));
                return Err(Error::Invalid(format!("the command cannot be encoded: {reason}")));
            }
        };
        let left = self.mailbox.await_versions(protocol, program).await?;
        // After the gate, so that a command follows the migration that it needs.
        M::migrate(self).await?;
        Ok((self.mailbox.with_timeout(left), bytes))
    }

    fn decode(reply: &[u8]) -> Result<M::Reply> {
        decode_stored::<_, C>(reply).map_err(|reason| lost_reply("decoded", &reason))
    }

    /// The mailbox of the node, for status, membership, leadership and shutdown.
    pub fn mailbox(&self) -> &Mailbox {
        &self.mailbox
    }

    /// As [`Mailbox::with_timeout`].
    #[cfg(feature = "groups")]
    pub(crate) fn with_timeout(&self, timeout: std::time::Duration) -> Self {
        Self { mailbox: self.mailbox.with_timeout(timeout), shared: self.shared.clone() }
    }

    /// As [`Mailbox::for_clients`].
    #[cfg(feature = "client")]
    pub(crate) fn for_clients(&self) -> Self {
        Self { mailbox: self.mailbox.for_clients(), ..self.clone() }
    }
}

impl<M: StateMachine, C: Codec> Handle<M, C> {
    /// Reads this node's state linearizably: `inspect` sees every write that was acknowledged
    /// before the call. Keep it short, because it blocks applies on this node.
    ///
    /// # Errors
    /// As [`Mailbox::read_index`].
    pub async fn read<R>(&self, inspect: impl FnOnce(&M) -> R) -> Result<R> {
        Ok(self.read_indexed(inspect).await?.0)
    }

    /// Like [`Handle::read`], and also returns the log index of the state that `inspect` saw. Pass
    /// it to [`Handle::changes`] to receive all later commands.
    ///
    /// # Errors
    /// As [`Handle::read`].
    pub async fn read_indexed<R>(&self, inspect: impl FnOnce(&M) -> R) -> Result<(R, Index)> {
        let least = self.mailbox.read_index().await?;
        let state = self.shared.state.read().map_err(|_| Error::ShuttingDown)?;
        Ok((inspect(&state.machine), state.index.max(least)))
    }

    /// Reads this node's state without contacting the leader, so the result may be stale.
    ///
    /// # Errors
    /// `ShuttingDown` if [`StateMachine::apply`] has panicked: the state may be inconsistent, and
    /// the node is stopping.
    /// `Reentrant` if [`StateMachine::apply`] of the same node calls it.
    #[doc(alias = "stale_read")]
    pub fn peek<R>(&self, inspect: impl FnOnce(&M) -> R) -> Result<R> {
        // Detect a call from inside `apply`: only the Store takes the write lock, so if the Store
        // is the caller and the lock is taken, waiting for it would deadlock.
        if matches!(self.shared.state.try_read(), Err(TryLockError::WouldBlock)) {
            self.mailbox.check_caller()?;
        }
        Ok(inspect(&self.shared.state.read().map_err(|_| Error::ShuttingDown)?.machine))
    }
}
